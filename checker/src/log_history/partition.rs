//! The lineage of one partition: its batches, its replicas and its leaders.

use super::elections::Elections;
use super::log::Log;
use super::log_model::Runs;
use super::replica::Replica;
use super::terms::Terms;
use super::tree::{Comparison, Tree};
use crate::evidence::history::SimTime;
use crate::evidence::ledger::{LedgerEntry, Lost};
use crate::evidence::summary::{PartitionSummary, ReplicaSummary};
use broker_types::observation::{Appended, TransactionMarker};
use broker_types::{NodeId, Offset, ReplicaRole, TopicIdPartition};
use std::ops::Range;

#[derive(Clone, Debug, Default)]
pub(crate) struct Partition {
    pub(crate) tree: Tree,
    pub(crate) replicas: Vec<Replica>,
    pub(crate) store: super::store::Store,
    pub(crate) terms: Terms,
    pub(crate) elections: Elections,
    /// The offsets that log cleaners have removed, each with the time of the first one that did.
    removed: Vec<(Range<Offset>, SimTime)>,
}

impl Partition {
    pub(crate) fn find(&self, node: NodeId) -> Option<&Replica> {
        self.replicas.iter().find(|replica| replica.node == node)
    }

    pub(crate) fn find_mut(&mut self, node: NodeId) -> Option<&mut Replica> {
        self.replicas.iter_mut().find(|replica| replica.node == node)
    }

    pub(crate) fn log<'a>(&'a self, path: &'a Runs) -> Log<'a> {
        Log { tree: &self.tree, path }
    }

    /// The index of the replica of `node`. A new incarnation starts with the log of the one before; where that ends is unknown
    /// until it reports it.
    pub(crate) fn replica(&mut self, node: NodeId, incarnation: u32) -> usize {
        let index = self.replicas.iter().position(|replica| replica.node == node).unwrap_or_else(|| {
            self.replicas.push(Replica::new(node, incarnation));
            self.replicas.len() - 1
        });
        let replica = &mut self.replicas[index];
        if replica.incarnation != incarnation {
            (replica.incarnation, replica.is_end_known, replica.led) = (incarnation, false, None);
            (replica.high_watermark, replica.settled, replica.following) = (Offset::ZERO, Offset::ZERO, None);
        }
        index
    }

    /// Extends the path of a replica by a batch. Returns how it compares with the tree, unless that is full.
    pub(crate) fn append(&mut self, at: SimTime, index: usize, batch: &Appended) -> Option<Comparison> {
        let replica = &mut self.replicas[index];
        let written = (batch.role == ReplicaRole::Leader).then_some(at);
        let comparison = self.tree.add(batch, written, &mut replica.hint);
        replica.log.extend(batch.last + 1, Some(batch.leader_epoch));
        replica.truncated_to = None;
        if comparison == Some(Comparison::New) || written.is_some() {
            self.terms.appended(batch);
        }
        comparison
    }

    /// The leader `node` has reported the decision in a marker that it has appended.
    pub(crate) fn decided(&mut self, node: NodeId, marker: &TransactionMarker) {
        if let Some(epoch) = self.find(node).and_then(|replica| replica.log.written_in(marker.offset)) {
            self.tree.decided(marker.producer, epoch, marker.offset, marker.commit);
        }
    }

    /// A log cleaner has removed the records at these offsets.
    pub(crate) fn remove(&mut self, at: SimTime, mut offsets: Range<Offset>) {
        let mut index = self.removed.partition_point(|(known, _)| known.end <= offsets.start);
        while !offsets.is_empty() {
            let next = self.removed.get(index).map_or(offsets.end..offsets.end, |(known, _)| known.clone());
            if offsets.start < next.start {
                self.removed.insert(index, (offsets.start..next.start.min(offsets.end), at));
                index += 1;
            }
            (offsets.start, index) = (next.end, index + 1);
        }
    }

    pub(crate) fn was_removed(&self, offset: Offset) -> bool {
        self.removed
            .get(self.removed.partition_point(|(known, _)| known.end <= offset))
            .is_some_and(|(known, _)| known.contains(&offset))
    }

    /// What the checks of a history need. `None` if nothing was lost or removed.
    pub(crate) fn summary(&self, id: TopicIdPartition, ledger: &[LedgerEntry]) -> Option<PartitionSummary> {
        let losses = ledger.iter().filter_map(|entry| match &entry.lost {
            Lost::Records { partition, offsets, .. } if *partition == id => Some((entry.at, offsets.clone())),
            _ => None,
        });
        let replicas = self.replicas.iter().map(|Replica { node, past, .. }| ReplicaSummary {
            node: *node,
            starts: past.starts.clone(),
            compactions: past.compactions.clone(),
        });
        let summary = PartitionSummary {
            lost: losses.flat_map(|(at, offsets)| self.terms.lost_batches(&self.tree, at, offsets)).collect(),
            removed: self.removed.clone(),
            replicas: replicas.filter(|one| !one.starts.is_empty() || !one.compactions.is_empty()).collect(),
        };
        (summary != PartitionSummary::default()).then_some(summary)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_offset_keeps_the_time_of_its_first_removal() {
        let mut partition = Partition::default();
        for (at, from, to) in [(1, 2, 4), (2, 6, 7), (3, 0, 9), (4, 1, 3), (5, 20, 21), (6, 10, 12)] {
            partition.remove(SimTime(at), Offset(from)..Offset(to));
        }
        let removed: Vec<_> = partition.removed.iter().map(|(one, at)| (one.start.0, one.end.0, at.0)).collect();
        assert_eq!(removed, [(0, 2, 3), (2, 4, 1), (4, 6, 3), (6, 7, 2), (7, 9, 3), (10, 12, 6), (20, 21, 5)]);
    }
}
