//! When a group may have been deleted, as its clients see it.

use crate::log_history::facts::Batch;
use broker_types::lean::LeanMap;
use broker_types::observation::{CoordinatorFact, CoordinatorWrote};
use broker_types::{GroupId, GroupState, LeaderEpoch, Offset};

#[derive(Clone, Debug)]
struct Deletion {
    group: GroupId,
    epoch: LeaderEpoch,
    base: Offset,
    /// Whether the latest coordinator has it in its log. `None` until it is committed, or the next coordinator has loaded.
    is_in_log: Option<bool>,
}

/// The deletions of groups that were written, by partition of `__consumer_offsets`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deletions(LeanMap<i32, Vec<Deletion>>);

impl Deletions {
    pub(crate) fn wrote(&mut self, wrote: &CoordinatorWrote) {
        for fact in &wrote.facts {
            if let CoordinatorFact::Group(fact) = fact
                && fact.state == GroupState::Dead
            {
                let (group, epoch, base) = (fact.group.clone(), wrote.leader_epoch, wrote.base);
                self.0.entry(wrote.partition).or_default().push(Deletion { group, epoch, base, is_in_log: None });
            }
        }
    }

    /// The coordinator of `epoch` has reported its next deletion of `group` as committed.
    pub(crate) fn committed(&mut self, partition: i32, epoch: LeaderEpoch, group: &GroupId) {
        let mut open = self.0.entry(partition).or_default().iter_mut().filter(|deletion| deletion.is_in_log.is_none());
        if let Some(deletion) = open.find(|deletion| deletion.epoch == epoch && deletion.group == *group) {
            deletion.is_in_log = Some(true);
        }
    }

    /// A coordinator has loaded `path`, which is `None` if it is unknown. Returns the groups whose deletion may show only now.
    pub(crate) fn loaded(&mut self, partition: i32, path: Option<&[&Batch]>) -> Vec<GroupId> {
        let mut deleted = Vec::new();
        for deletion in self.0.entry(partition).or_default() {
            let is_in_log = path.map(|path| {
                let found = path.binary_search_by_key(&deletion.base, |batch| batch.base);
                found.is_ok_and(|index| path[index].epoch == deletion.epoch)
            });
            if deletion.is_in_log.is_none_or(|was_in_log| !was_in_log && is_in_log != Some(false)) {
                deleted.push(deletion.group.clone());
            }
            deletion.is_in_log = is_in_log.or(deletion.is_in_log).or(Some(false));
        }
        deleted
    }
}
