//! The replicas of all partitions.

use super::replica_set::ReplicaSet;
use crate::evidence::history::SimTime;
use broker_types::lean::LeanMap;
use broker_types::{CoordinatorKind, NodeId, Offset, TopicIdPartition};

#[derive(Clone, Debug, Default)]
pub(crate) struct Partitions {
    positions: LeanMap<TopicIdPartition, usize>,
    sets: Vec<ReplicaSet>,
    /// The positions of the sets that may have changed since [`Self::take_changes`], and a flag for each set.
    changed: Vec<usize>,
    is_changed: Vec<bool>,
    are_all_changed: bool,
    /// The end of the committed metadata before the latest registration of any partition.
    pub(crate) registered_after: Offset,
    /// The partition with the records of each coordinator.
    pub(crate) homes: LeanMap<(CoordinatorKind, i32), TopicIdPartition>,
    /// The partition looked up last: observations come in bursts.
    latest: Option<(TopicIdPartition, usize)>,
    /// Batches remembered, over all partitions.
    batches: usize,
    pub(crate) is_over_budget: bool,
}

impl Partitions {
    pub(crate) fn get(&mut self, id: TopicIdPartition) -> &mut ReplicaSet {
        let at = match self.latest {
            Some((latest, at)) if latest == id => at,
            _ => *self.positions.entry(id).or_insert_with(|| {
                self.sets.push(ReplicaSet::new(id, !self.is_over_budget));
                self.is_changed.push(false);
                self.sets.len() - 1
            }),
        };
        self.latest = Some((id, at));
        if !std::mem::replace(&mut self.is_changed[at], true) {
            self.changed.push(at);
        }
        &mut self.sets[at]
    }

    pub(crate) fn all(&self) -> &[ReplicaSet] {
        &self.sets
    }

    pub(crate) fn all_mut(&mut self) -> &mut [ReplicaSet] {
        self.are_all_changed = true;
        &mut self.sets
    }

    /// The partitions that may have changed since the last call. `None` if all may have.
    pub(crate) fn take_changes(&mut self) -> Option<Vec<TopicIdPartition>> {
        self.changed.iter().for_each(|at| self.is_changed[*at] = false);
        let ids = self.changed.drain(..).map(|at| self.sets[at].id()).collect();
        (!std::mem::take(&mut self.are_all_changed)).then_some(ids)
    }

    pub(crate) fn find(&self, id: TopicIdPartition) -> Option<&ReplicaSet> {
        self.positions.get(&id).map(|at| &self.sets[*at])
    }

    pub(crate) fn home(&self, coordinator: (CoordinatorKind, i32)) -> Option<&ReplicaSet> {
        self.find(*self.homes.get(&coordinator)?)
    }

    /// The replicas for which `is_it` holds may refuse everything from now on.
    pub(crate) fn stop_replicas(&mut self, at: SimTime, is_it: impl Fn(NodeId, TopicIdPartition) -> bool) {
        for set in self.all_mut() {
            let id = set.id();
            set.lineage
                .replicas
                .iter_mut()
                .filter(|replica| is_it(replica.node, id))
                .for_each(|replica| replica.stop(at));
        }
    }

    /// One more batch is remembered. Forgets all of them if there are more than `most`.
    pub(crate) fn count_batch(&mut self, most: usize) {
        self.batches += 1;
        if self.batches > most && !self.is_over_budget {
            self.is_over_budget = true;
            self.sets.iter_mut().for_each(ReplicaSet::forget_batches);
        }
    }
}
