//! Removes contradictions from loaded groups.
//!
//! A cleaner can remove a record in favor of a later one, which an unclean election then loses. The keys of one group can
//! therefore be from different moments, or be missing.

use super::consumer_group::ConsumerGroup;
use super::{Group, Groups};
use broker_types::lean::LeanSort;
use broker_types::{GroupId, MemberId, WallTime};
use broker_wire::records::groups::{
    ConsumerGroupMetadataValue, ConsumerGroupTargetAssignmentMetadataValue, GroupRecord,
};
use std::cmp::Reverse;
use std::collections::BTreeSet;

impl Groups {
    pub(in crate::group) fn mend(&mut self) {
        let records: Vec<_> = self.consumer_groups().flat_map(|(name, group)| corrections(name, group)).collect();
        records.iter().for_each(|record| self.apply(record));
        // Otherwise a new group of that name would inherit these parts.
        let is_partial = |group: &Group| group.consumer.is_some() && group.consumer().is_none();
        for (name, _) in self.groups.clone().iter().filter(|(_, group)| is_partial(group)) {
            self.update(name, |group| group.consumer = None);
        }
    }
}

fn corrections(name: &GroupId, known: &ConsumerGroup) -> Vec<GroupRecord> {
    let mut records = Vec::new();
    let displaced = displaced(known);
    let orphans = known.current.keys().chain(known.targets.keys()).filter(|id| !known.members.contains_key(*id));
    for id in orphans.chain(displaced.iter().copied()) {
        let (group, member) = (name.clone(), id.clone());
        records.push(GroupRecord::ConsumerGroupCurrentMemberAssignment { group, member, value: None });
        let (group, member) = (name.clone(), id.clone());
        records.push(GroupRecord::ConsumerGroupTargetAssignmentMember { group, member, value: None });
        let (group, member) = (name.clone(), id.clone());
        records.push(GroupRecord::ConsumerGroupMemberMetadata { group, member, value: None });
    }
    let reached = known.current.values().map(|current| current.epoch).fold(known.assignment_epoch(), i32::max);
    let lags = reached > known.assignment_epoch();
    if lags {
        let value =
            ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch: reached, assignment_timestamp: WallTime(0) };
        records.push(GroupRecord::ConsumerGroupTargetAssignmentMetadata { group: name.clone(), value: Some(value) });
    }
    // A new epoch makes the coordinator assign all partitions again.
    if reached >= known.epoch() && (reached > known.epoch() || lags || !displaced.is_empty()) {
        let value = known.metadata.clone().map(|former| ConsumerGroupMetadataValue { epoch: reached + 1, ..former });
        records.push(GroupRecord::ConsumerGroupMetadata { group: name.clone(), value });
    }
    records
}

/// The members that have a partition of a member in a later epoch. They have to join again.
fn displaced(known: &ConsumerGroup) -> Vec<&MemberId> {
    let mut members: Vec<_> = known.current.iter().filter(|(id, _)| known.members.contains_key(*id)).collect();
    members.lean_sort_by_key(|(_, current)| Reverse(current.epoch));
    let mut taken = BTreeSet::new();
    members.retain(|(_, current)| {
        let collides = current.all().any(|(partition, _)| taken.contains(partition));
        if !collides {
            taken.extend(current.all().map(|(partition, _)| *partition));
        }
        collides
    });
    members.into_iter().map(|(id, _)| id).collect()
}
