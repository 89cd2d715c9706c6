//! Removes contradictions from loaded groups.
//!
//! A cleaner can remove a record in favor of a later one, which an unclean election then loses. The keys of one group can
//! therefore be from different moments, or be missing.

use super::{Draft, Protocol, Roster};
use broker_types::lean::LeanSet;
use broker_types::{GroupId, MemberId, WallTime};
use std::cmp::Reverse;
use std::sync::Arc;

impl<P: Protocol> Roster<P> {
    /// `None` for the parts of a deleted group, which a new group of that name must not inherit.
    pub(in crate::group) fn mended(&self, name: &GroupId) -> Option<Arc<Self>> {
        let (mut draft, displaced) = (Draft::new(name, self.exists().then(|| self.clone())?), self.displaced());
        let orphans = self.current.keys().chain(self.targets.keys()).filter(|id| !self.members.contains_key(*id));
        orphans.chain(displaced.iter().copied()).for_each(|id| draft.remove_member(id));
        let reached = self.current.values().map(|current| current.epoch).fold(self.assignment_epoch(), i32::max);
        let lags = reached > self.assignment_epoch();
        if lags {
            draft.set_assignment_epoch(reached, WallTime(0));
        }
        // A new epoch makes the coordinator assign everything again.
        if reached >= self.epoch() && (reached > self.epoch() || lags || !displaced.is_empty()) {
            draft.set_epoch(reached + 1, draft.hash());
        }
        Some(Arc::new(draft.group))
    }

    /// The members that have something of a member in a later epoch. They have to join again.
    fn displaced(&self) -> Vec<&MemberId> {
        let mut members: Vec<_> = self.current.keys().collect();
        members.sort_by_key(|id| Reverse(self.member_epoch(id)));
        let mut taken = LeanSet::new();
        members.retain(|id| {
            let collides = self.claims_of(id).any(|claim| taken.contains(&claim));
            if !collides {
                taken.extend(self.claims_of(id));
            }
            collides
        });
        members
    }
}
