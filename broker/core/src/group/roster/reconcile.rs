//! One step of a member towards its target: first it revokes what it must give up, then it gets a new epoch and all that is free
//! of its target.

use super::{Assignment, Owned, Protocol, Roster};
use broker_planted::{Bug, planted};
use broker_types::MemberId;
use broker_types::lean::{LeanMap, LeanSet};
use broker_wire::records::groups::MemberState;

impl<P: Protocol> Roster<P> {
    /// Removes the items for which other members must first give something up.
    pub(in crate::group) fn retain_free(&self, id: &MemberId, items: &mut LeanSet<P::Item>) {
        let Some(member) = self.members.get(id) else { return };
        let claims = items.iter().flat_map(|item| P::claims(member, item).map(|claim| (claim, item.clone())));
        let mut claims: LeanMap<_, _> = claims.collect();
        for (other, current) in self.current.iter().filter(|(other, _)| *other != id) {
            if claims.is_empty() {
                return;
            }
            let revoking = current.revoking.keys().filter(|_| !planted(Bug::N01));
            for held in current.assigned.keys().chain(revoking) {
                for item in P::claims(&self.members[other], held).filter_map(|claim| claims.remove(&claim)) {
                    items.remove(&item);
                }
            }
        }
    }

    /// The next assignment of a member. `owned` is what it holds now; `None` if it does not report that.
    pub(in crate::group) fn reconcile(
        &self,
        id: &MemberId,
        wanted: &LeanSet<P::Item>,
        owned: Option<&LeanSet<P::Item>>,
    ) -> Assignment<P::Item> {
        let current = self.current.get(id).map(|current| (**current).clone()).unwrap_or_default();
        let holds_any = |partitions: &Owned<_>| {
            !partitions.is_empty() && owned.is_none_or(|owned| partitions.keys().any(|one| owned.contains(one)))
        };
        if holds_any(&current.revoking) {
            return current;
        }
        let (mut assigned, dropped): (Owned<_>, Owned<_>) =
            current.assigned.clone().into_iter().partition(|(partition, _)| wanted.contains(partition));
        if holds_any(&dropped) {
            // The epoch stays, because the member may still commit offsets for these partitions.
            return Assignment { state: MemberState::UnrevokedPartitions, assigned, revoking: dropped, ..current };
        }
        let missing: LeanSet<_> =
            wanted.iter().filter(|partition| !assigned.contains_key(partition)).cloned().collect();
        let mut free = missing.clone();
        self.retain_free(id, &mut free);
        let epoch = self.assignment_epoch();
        let is_complete = free.len() == missing.len();
        assigned.extend(free.into_iter().map(|partition| (partition, epoch)));
        Assignment {
            epoch,
            previous_epoch: if current.epoch == epoch { current.previous_epoch } else { current.epoch },
            state: if is_complete { MemberState::Stable } else { MemberState::UnreleasedPartitions },
            assigned,
            revoking: Owned::new(),
        }
    }
}
