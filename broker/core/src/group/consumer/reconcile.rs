//! One step of a member towards its target: first it revokes what it must give up, then it gets a new epoch and all free
//! partitions of its target.

use super::{Assignment, ConsumerGroup, Owned, Partitions};
use crate::metadata::MetadataImage;
use broker_types::MemberId;
use broker_types::lean::LeanCollect;
use broker_types::planted::{Bug, planted};
use broker_wire::records::groups::MemberState;

impl ConsumerGroup {
    /// The part of a member's target that it still subscribes to.
    pub(super) fn wanted(&self, id: &MemberId, image: &MetadataImage) -> Partitions {
        let (Some(member), Some(target)) = (self.members.get(id), self.targets.get(id)) else {
            return Partitions::new();
        };
        let topics: std::collections::BTreeSet<_> =
            self.topics_of(member).filter_map(|name| image.topic_ids().get(name)).lean_collect();
        target.iter().filter(|partition| topics.contains(&partition.topic)).copied().lean_collect()
    }

    /// Removes partitions that other members may still consume.
    pub(super) fn retain_free(&self, id: &MemberId, partitions: &mut Partitions) {
        for (_, other) in self.current.iter().filter(|(other, _)| *other != id) {
            if partitions.is_empty() {
                return;
            }
            if planted(Bug::N01) {
                partitions.retain(|partition| !other.assigned.contains_key(partition));
                continue;
            }
            other.all().for_each(|(partition, _)| {
                partitions.remove(partition);
            });
        }
    }

    /// The next assignment of a member. `owned` is what it holds now; `None` if it does not report that.
    pub(super) fn reconcile(&self, id: &MemberId, wanted: &Partitions, owned: Option<&Partitions>) -> Assignment {
        let current = self.current.get(id).map(|current| (**current).clone()).unwrap_or_default();
        let holds_any = |partitions: &Owned| {
            !partitions.is_empty() && owned.is_none_or(|owned| partitions.keys().any(|one| owned.contains(one)))
        };
        if holds_any(&current.revoking) {
            return current;
        }
        let (mut assigned, dropped): (Owned, Owned) =
            current.assigned.iter().partition(|(partition, _)| wanted.contains(partition));
        if holds_any(&dropped) {
            // The epoch stays, because the member may still commit offsets for these partitions.
            return Assignment { state: MemberState::UnrevokedPartitions, assigned, revoking: dropped, ..current };
        }
        let missing: Partitions =
            wanted.iter().filter(|partition| !assigned.contains_key(partition)).copied().lean_collect();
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
