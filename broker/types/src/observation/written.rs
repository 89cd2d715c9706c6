//! What the log of a coordinator contains, with the place of each fact.

use super::{GroupChanged, MemberChanged, MemberGone, Observation, OffsetCommitted, TransactionChanged};
use crate::{CoordinatorKind, GroupId, LeaderEpoch, Offset, ProducerId, TopicId, TopicPartition};
use serde::{Deserialize, Serialize};
use std::fmt;

/// One change of a coordinator's state.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum CoordinatorFact {
    Group(GroupChanged),
    Member(MemberChanged),
    MemberGone(MemberGone),
    /// The sender of a commit was accepted. The offset itself is a [`CoordinatorFact::Offset`].
    Commit(OffsetCommitted),
    Offset(StoredOffset),
    /// A group's offset is deleted, also in open transactions.
    OffsetDeleted {
        group: GroupId,
        partition: TopicPartition,
    },
    /// A marker ends the transaction in which a producer has stored offsets.
    Marker {
        producer: ProducerId,
        commit: bool,
    },
    Transaction(TransactionChanged),
    /// The whole state of a share partition after a write; `None` if it is deleted. `writer` is the epoch of the leader that wrote.
    Share {
        key: super::ShareKey,
        state: Option<Box<super::StoredShare>>,
        writer: Option<LeaderEpoch>,
    },
    /// This is a streams group. The partitions of its members are the sources of their active tasks, by the metadata of the moment.
    Topology(GroupId),
}

impl CoordinatorFact {
    /// The fact behind a coordinator's report. `None` for other observations.
    #[must_use]
    pub fn of(report: &Observation) -> Option<Self> {
        Some(match report {
            Observation::GroupChanged(fact) => Self::Group(fact.clone()),
            Observation::MemberChanged(fact) => Self::Member(fact.clone()),
            Observation::MemberGone(fact) => Self::MemberGone(fact.clone()),
            Observation::OffsetCommitted(fact) => Self::Commit(fact.clone()),
            Observation::TransactionChanged(fact) => Self::Transaction(fact.clone()),
            _ => return None,
        })
    }
}

/// A group's offset, as its record has it.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct StoredOffset {
    pub group: GroupId,
    pub partition: TopicPartition,
    /// The topic that had this name. `None` in records of older versions.
    pub topic: Option<TopicId>,
    /// Negative if the client committed no offset.
    pub offset: Offset,
    /// The offset counts only when this producer's transaction is committed.
    pub producer: Option<ProducerId>,
}

/// A batch that a coordinator is about to append.
///
/// Adjacent batches may become one in the log. If the append fails, the next batch uses the same offsets.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct CoordinatorWrote {
    pub kind: CoordinatorKind,
    /// The partition of the coordinator's topic.
    pub partition: i32,
    pub leader_epoch: LeaderEpoch,
    pub base: Offset,
    /// Last offset, inclusive.
    pub last: Offset,
    pub facts: Box<[CoordinatorFact]>,
}

impl fmt::Display for CoordinatorWrote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CoordinatorWrote { kind, partition, leader_epoch, base, last, .. } = self;
        write!(f, "coordinator writes offsets {base} to {last} of {}-{partition} in epoch {leader_epoch}", kind.topic())
    }
}

/// The state that a coordinator has loaded.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct CoordinatorRestored {
    pub kind: CoordinatorKind,
    /// The partition of the coordinator's topic.
    pub partition: i32,
    pub leader_epoch: LeaderEpoch,
    /// End of the loaded log, exclusive.
    pub end: Offset,
    /// These lead from an empty state to the loaded one.
    pub facts: Box<[CoordinatorFact]>,
}

impl fmt::Display for CoordinatorRestored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CoordinatorRestored { kind, partition, end, facts, .. } = self;
        write!(f, "coordinator restored {} facts from {}-{partition} below offset {end}", facts.len(), kind.topic())
    }
}
