//! What a stored history carries of the lineage: which batches were lost, and when each replica removed which records.

use super::history::SimTime;
use broker_types::{LeaderEpoch, NodeId, Offset, TopicIdPartition};
use serde::{Deserialize, Serialize};
use serde_with::{As, Same, Seq};
use std::collections::BTreeMap;
use std::ops::Range;

/// The part of the lineage that the checks of a history need, from [`crate::WhiteBox::lineage`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Lineage {
    /// Only those that have lost or removed something.
    #[serde(with = "As::<Seq<(Same, Same)>>")]
    pub(crate) partitions: BTreeMap<TopicIdPartition, PartitionSummary>,
    pub(crate) links: Vec<Link>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PartitionSummary {
    /// The batches behind the ledger's entries.
    pub(crate) lost: Vec<LostBatch>,
    /// The offsets that log cleaners have removed, ascending, each with the time of the first one that did.
    pub(crate) removed: Vec<(Range<Offset>, SimTime)>,
    pub(crate) replicas: Vec<ReplicaSummary>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct LostBatch {
    pub(crate) offsets: Range<Offset>,
    /// `None` if no replica has shown the batches at these offsets.
    pub(crate) epoch: Option<LeaderEpoch>,
    /// When its leader appended it; `None` if the leader failed before it could report that.
    pub(crate) written: Option<SimTime>,
    /// The time of its entry in the ledger.
    pub(crate) lost: SimTime,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct ReplicaSummary {
    pub(crate) node: NodeId,
    /// When its log start changed, and to what.
    pub(crate) starts: Vec<(SimTime, Offset)>,
    /// From when on it may lack compacted records below which offset. Both ascend.
    pub(crate) compactions: Vec<(SimTime, Offset)>,
}

/// Something that a loss can reach.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Scope<S = String> {
    Partition(TopicIdPartition),
    Group(S),
    TransactionalId(S),
}

impl Scope {
    pub(crate) fn as_ref(&self) -> Scope<&str> {
        match self {
            Scope::Partition(partition) => Scope::Partition(*partition),
            Scope::Group(name) => Scope::Group(name),
            Scope::TransactionalId(name) => Scope::TransactionalId(name),
        }
    }
}

/// `to` depends on `from`: it is stored in that partition, or that transactional id writes to it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct Link {
    pub(crate) from: Scope,
    pub(crate) to: Scope,
    /// A loss that has ended before this time does not pass through the link.
    pub(crate) since: SimTime,
}

impl Lineage {
    /// The offsets that log cleaners have removed, and when the first replica did.
    pub fn compacted(&self) -> impl Iterator<Item = (TopicIdPartition, &[(Range<Offset>, SimTime)])> {
        self.partitions.iter().map(|(id, summary)| (*id, &summary.removed[..]))
    }
}

impl PartitionSummary {
    /// Whether a replica had deleted `offset` by that time.
    pub(crate) fn had_deleted(&self, offset: Offset, by: SimTime) -> bool {
        self.replicas.iter().flat_map(|replica| &replica.starts).any(|(at, start)| *at <= by && offset < *start)
    }

    /// Whether compaction had removed `offset` by that time: at `node`, or else at any replica.
    pub(crate) fn had_compacted(&self, offset: Offset, node: Option<NodeId>, by: SimTime) -> bool {
        let removal = self.removed.get(self.removed.partition_point(|(offsets, _)| offsets.end <= offset));
        let has_passed = |replica: &ReplicaSummary| {
            let first = replica.compactions.partition_point(|(_, until)| *until <= offset);
            node.is_none_or(|node| node == replica.node)
                && replica.compactions.get(first).is_some_and(|(at, _)| *at <= by)
        };
        removal.is_some_and(|(offsets, at)| offsets.start <= offset && *at <= by)
            && self.replicas.iter().any(has_passed)
    }
}
