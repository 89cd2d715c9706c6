//! Counts completed rebalances for the metrics.

use broker_types::lean::LeanMap;
use broker_types::observation::GroupChanged;
use broker_types::{GroupId, GroupState, Observation};

/// The epoch in which each group of one coordinator was last stable.
#[derive(Default)]
pub(super) struct Rebalances(LeanMap<GroupId, i32>);

impl Rebalances {
    /// Returns the number of rebalances that one step completed. A group is also reported as stable when it is loaded, and
    /// when a static member returns.
    pub(super) fn completed<'a>(&mut self, facts: impl Iterator<Item = &'a Observation>) -> u64 {
        let (mut count, mut is_loading) = (0, false);
        for fact in facts {
            match fact {
                Observation::CoordinatorLoaded(_) => is_loading = true,
                Observation::GroupChanged(GroupChanged { group, epoch, state: GroupState::Stable, .. }) => {
                    let is_new = self.0.insert(group.clone(), *epoch) != Some(*epoch);
                    count += u64::from(is_new && !is_loading);
                }
                Observation::GroupChanged(GroupChanged {
                    group, state: GroupState::Empty | GroupState::Dead, ..
                }) => {
                    self.0.remove(group);
                }
                _ => {}
            }
        }
        count
    }
}
