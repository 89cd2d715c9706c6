//! The list of what a run lost in ways that Kafka allows.
//!
//! The white box writes an entry when it has observed a loss, never because one was possible. A finding is allowed only
//! if it follows from an entry: `index/allowances.rs` decides that for the checks of the history.

pub(crate) mod coordinators;
mod reason;

pub use reason::Reason;

use crate::context::{Context, Excuse, ExcuseKind};
use crate::history::{SimTime, ValueId};
use broker_types::{NodeId, Offset, ProducerId, TopicIdPartition};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The end of a period that lasted until the end of the run. JavaScript can still represent it.
pub(crate) const NEVER: SimTime = SimTime(1 << 53);

/// One loss.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LedgerEntry {
    /// When it happened.
    pub at: SimTime,
    pub reason: Reason,
    pub lost: Lost,
    /// It concerns only operations that overlap the time from `since` to `until`, both inclusive.
    pub since: SimTime,
    pub until: SimTime,
}

/// What was lost.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Lost {
    /// Offsets that the former leader had, and the new `leader` did not.
    Records { partition: TopicIdPartition, offsets: Range<Offset>, leader: NodeId },
    /// The marker for these offsets of a producer. Its next marker decides them, if there is one.
    Marker { partition: TopicIdPartition, producer: ProducerId, offsets: Range<Offset> },
    /// The commits and assignments of a group.
    GroupState { group: String },
    /// The marker for offsets that a group committed in a transaction. They stay pending, and the group cannot fetch them.
    GroupMarker { group: String },
    /// The old offsets of a group.
    GroupOffsets { group: String },
    /// The coordinator's record of the open transaction and the epoch of a transactional id.
    TransactionState { id: String },
    /// The client's choice of when and how one transaction ends.
    TransactionEnd { id: String },
    /// The sequence numbers of a producer, before the batch at `offset`.
    ProducerState { partition: TopicIdPartition, producer: ProducerId, offset: Offset },
    /// The first attempt to write these values, or its response.
    Attempt { values: Vec<ValueId> },
    /// A leadership that `node` went on using.
    Leadership { partition: TopicIdPartition, node: NodeId },
    /// The same for the coordinator of a group.
    Coordinator { group: String, node: NodeId },
    /// The high watermark, until the new leader `node` had computed it again.
    HighWatermark { partition: TopicIdPartition, node: NodeId },
}

impl LedgerEntry {
    /// A loss that concerns the operations that were open at its time.
    pub(crate) fn instant(at: SimTime, reason: Reason, lost: Lost) -> Self {
        LedgerEntry { at, reason, lost, since: at, until: at }
    }

    pub(crate) fn overlaps(&self, (from, to): (SimTime, SimTime)) -> bool {
        from <= self.until && self.since <= to
    }

    /// What was lost, as a sentence without its time and its full stop.
    #[must_use]
    pub fn describe(&self, ctx: &Context) -> String {
        let range = |offsets: &Range<Offset>| match offsets.end.0.saturating_sub(1) {
            last if last == offsets.start.0 => format!("offset {last}"),
            last => format!("offsets {} to {last}", offsets.start),
        };
        let (name, node_name) = (|id: &TopicIdPartition| ctx.partition_name(*id), |id: &NodeId| ctx.node_name(*id));
        match &self.lost {
            Lost::Records { partition, offsets, leader } => {
                format!("{} became leader of {} without {}", node_name(leader), name(partition), range(offsets))
            }
            Lost::Marker { partition, producer, offsets } => {
                format!(
                    "the transaction of producer {producer} at {} of {} lost its marker",
                    range(offsets),
                    name(partition)
                )
            }
            Lost::GroupState { group } => format!("the coordinator of group {group} lost its latest records"),
            Lost::GroupMarker { group } => format!("offsets of group {group} lost the marker of their transaction"),
            Lost::GroupOffsets { group } => format!("offsets of group {group} expired while it had no members"),
            Lost::TransactionState { id } => {
                format!("the coordinator of transactional id {id} lost its latest records")
            }
            Lost::TransactionEnd { id } => format!("a late EndTxn ended a later transaction of {id}"),
            Lost::ProducerState { partition, producer, offset } => {
                format!("producer {producer} had expired in {} when it wrote offset {offset}", name(partition))
            }
            Lost::Attempt { .. } => "a producer without idempotence sent a batch again".to_owned(),
            Lost::Leadership { partition, node } => {
                format!("{} still acted as leader of {}", node_name(node), name(partition))
            }
            Lost::Coordinator { group, node } => {
                format!("{} still acted as coordinator of group {group}", node_name(node))
            }
            Lost::HighWatermark { partition, node } => {
                format!("{} led {} with an old high watermark", node_name(node), name(partition))
            }
        }
    }

    /// The entry as a period in which a whole partition is excused.
    pub(crate) fn as_excuse(&self) -> Option<(TopicIdPartition, Excuse)> {
        let (Lost::Records { partition, .. }
        | Lost::Leadership { partition, .. }
        | Lost::HighWatermark { partition, .. }) = self.lost
        else {
            return None;
        };
        let kind = match self.reason {
            Reason::LeaderPowerLoss => ExcuseKind::LeaderPowerLoss,
            Reason::UncleanElection => ExcuseKind::UncleanElection,
            Reason::LossBeyondBudget => ExcuseKind::LossBeyondBudget,
            Reason::HighWatermarkRecovering => ExcuseKind::HighWatermarkRecovering,
            _ => ExcuseKind::LeaderChange,
        };
        Some((
            partition,
            Excuse { kind, at: self.at, until: Some(self.until.max(self.at)).filter(|until| *until < NEVER) },
        ))
    }
}

impl Context {
    /// The reason of the first entry of the ledger that `applies`.
    pub(crate) fn listed(&self, applies: impl Fn(&LedgerEntry) -> bool) -> Option<Reason> {
        self.ledger.iter().flatten().find(|entry| applies(entry)).map(|entry| entry.reason)
    }

    /// Why the transaction that begins at `offset` may never end.
    pub(crate) fn hanging(&self, of: TopicIdPartition, offset: Offset) -> Option<Reason> {
        let is_it = |entry: &LedgerEntry| matches!(&entry.lost, Lost::Marker { partition, offsets, .. } if *partition == of && offsets.start == offset);
        self.listed(is_it).or_else(|| self.old_transactions())
    }

    /// Why a group cannot read `partition` beyond `position`: a transaction that hangs there, or among the group's offsets.
    #[must_use]
    pub fn blocked_group(&self, name: &str, partition: TopicIdPartition, position: Option<Offset>) -> Option<Reason> {
        self.listed(|entry| matches!(&entry.lost, Lost::GroupMarker { group } if group == name))
            .or_else(|| self.hanging(partition, position?))
    }
}
