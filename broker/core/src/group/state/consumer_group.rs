//! A group of the protocol of KIP-848, as its records describe it.
//!
//! [`ConsumerGroup`] has the latest record of each key in the log, and totals of them. Compaction keeps exactly these, so the
//! order in which a new coordinator finds them does not matter. What follows from them, such as the owner of a partition, is
//! computed when it is needed.

mod counts;

use crate::group::assignors::Partitions;
use broker_types::lean::LeanCollect;
use broker_types::{GroupState, MemberId, TopicId, TopicIdPartition, TopicName};
use broker_wire::messages::groups::TopicPartitions;
use broker_wire::records::groups::{
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataValue,
    ConsumerGroupRegularExpressionValue, ConsumerGroupTargetAssignmentMetadataValue, GroupRecord, MemberState,
    OwnedPartitions,
};
use counts::Counts;
use imbl::OrdMap;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(in crate::group) type MemberMetadata = ConsumerGroupMemberMetadataValue;

/// Partitions of a member, each with the member epoch in which it was assigned (KIP-1251).
pub(in crate::group) type Owned = BTreeMap<TopicIdPartition, i32>;

/// One group, as its records describe it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::group) struct ConsumerGroup {
    /// The group epoch and a hash of the subscribed topics. `None` if no such group exists.
    pub(in crate::group) metadata: Option<ConsumerGroupMetadataValue>,
    /// The subscription of each member.
    pub(in crate::group) members: OrdMap<MemberId, Arc<MemberMetadata>>,
    /// What each member owns now.
    pub(in crate::group) current: OrdMap<MemberId, Arc<Assignment>>,
    pub(in crate::group) target: Option<ConsumerGroupTargetAssignmentMetadataValue>,
    pub(in crate::group) targets: OrdMap<MemberId, Arc<Partitions>>,
    /// The topics that match each regular expression.
    pub(in crate::group) regexes: OrdMap<Arc<str>, Arc<ConsumerGroupRegularExpressionValue>>,
    /// There is a record of a kind that Kafka wrote until version 4.0.
    pub(in crate::group) has_topic_metadata: bool,
    counts: Counts,
}

/// The partitions of one member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::group) struct Assignment {
    /// The epoch that the member's next heartbeat must carry.
    pub(in crate::group) epoch: i32,
    /// Accepted as well, in case the response with the new epoch was lost.
    pub(in crate::group) previous_epoch: i32,
    pub(in crate::group) state: MemberState,
    /// The member may consume these, and need not revoke them.
    pub(in crate::group) assigned: Owned,
    /// The member must revoke these, and may still consume them.
    pub(in crate::group) revoking: Owned,
}

impl Default for Assignment {
    /// That of a new member.
    fn default() -> Self {
        let (assigned, revoking) = (Owned::new(), Owned::new());
        Assignment { epoch: 0, previous_epoch: 0, state: MemberState::Stable, assigned, revoking }
    }
}

impl Assignment {
    pub(in crate::group) fn from_value(value: &ConsumerGroupCurrentMemberAssignmentValue) -> Self {
        let read = |topics: &[OwnedPartitions]| {
            let mut owned = Owned::new();
            for topic in topics {
                for (position, partition) in topic.partitions.iter().enumerate() {
                    let epochs = topic.assignment_epochs.as_ref();
                    let epoch = epochs.and_then(|epochs| epochs.get(position)).copied().unwrap_or(value.member_epoch);
                    owned.insert(TopicIdPartition { topic: topic.topic, partition: *partition }, epoch);
                }
            }
            owned
        };
        Assignment {
            epoch: value.member_epoch,
            previous_epoch: value.previous_member_epoch,
            state: value.state,
            assigned: read(&value.assigned),
            revoking: read(&value.pending_revocation),
        }
    }

    pub(in crate::group) fn to_value(&self) -> ConsumerGroupCurrentMemberAssignmentValue {
        let write = |owned: &Owned| {
            let mut topics: Vec<OwnedPartitions> = Vec::new();
            for (TopicIdPartition { topic, partition }, epoch) in owned {
                if topics.last().is_none_or(|last| last.topic != *topic) {
                    let (partitions, assignment_epochs) = (Vec::new(), Some(Vec::new()));
                    topics.push(OwnedPartitions { topic: *topic, partitions, assignment_epochs });
                }
                let last = topics.last_mut().expect("it was just added");
                last.partitions.push(*partition);
                last.assignment_epochs.get_or_insert_default().push(*epoch);
            }
            topics
        };
        ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: self.state,
            assigned: write(&self.assigned),
            pending_revocation: write(&self.revoking),
        }
    }

    /// The partitions that this member owns, including those that it has to give up.
    pub(in crate::group) fn all(&self) -> impl Iterator<Item = (&TopicIdPartition, &i32)> {
        self.assigned.iter().chain(&self.revoking)
    }
}

/// Partitions in the form that messages and records have.
pub(in crate::group) fn by_topic<'a>(
    partitions: impl IntoIterator<Item = &'a TopicIdPartition>,
) -> Vec<TopicPartitions> {
    let mut topics: BTreeMap<TopicId, Vec<i32>> = BTreeMap::new();
    for TopicIdPartition { topic, partition } in partitions {
        topics.entry(*topic).or_default().push(*partition);
    }
    topics.into_iter().map(|(topic, partitions)| TopicPartitions { topic, partitions }).collect()
}

pub(in crate::group) fn partitions_of(topics: &[TopicPartitions]) -> Partitions {
    let of_topic = |one: &TopicPartitions| {
        let topic = one.topic;
        one.partitions.clone().into_iter().map(move |partition| TopicIdPartition { topic, partition })
    };
    topics.iter().flat_map(of_topic).lean_collect()
}

/// Sets the latest value of a key. `None` is a tombstone, maybe of something that never existed.
fn set<K: Ord + Clone, V>(map: &mut OrdMap<K, Arc<V>>, key: &K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key.clone(), Arc::new(value)),
        None => map.remove(key),
    };
}

impl ConsumerGroup {
    /// Applies a record of this group. Those of other kinds have no effect.
    pub(in crate::group) fn apply(&mut self, record: &GroupRecord) {
        match record {
            GroupRecord::ConsumerGroupMetadata { value, .. } => self.metadata.clone_from(value),
            GroupRecord::ConsumerGroupPartitionMetadata { value, .. } => self.has_topic_metadata = value.is_some(),
            GroupRecord::ConsumerGroupMemberMetadata { member, value, .. } => {
                self.counts.member(member, self.members.get(member), -1);
                set(&mut self.members, member, value.clone());
                self.counts.member(member, self.members.get(member), 1);
            }
            GroupRecord::ConsumerGroupTargetAssignmentMetadata { value, .. } => self.target.clone_from(value),
            GroupRecord::ConsumerGroupTargetAssignmentMember { member, value, .. } => {
                set(&mut self.targets, member, value.as_ref().map(|value| partitions_of(&value.partitions)));
            }
            GroupRecord::ConsumerGroupCurrentMemberAssignment { member, value, .. } => {
                self.counts.assignment(self.current.get(member), -1);
                set(&mut self.current, member, value.as_ref().map(Assignment::from_value));
                self.counts.assignment(self.current.get(member), 1);
            }
            GroupRecord::ConsumerGroupRegularExpression { regular_expression, value, .. } => {
                set(&mut self.regexes, regular_expression, value.clone());
            }
            GroupRecord::OffsetCommit { .. } | GroupRecord::GroupMetadata { .. } => {}
        }
    }

    /// Whether there is such a group. Otherwise, compaction has left parts of a deleted one.
    pub(in crate::group) fn exists(&self) -> bool {
        self.metadata.is_some()
    }

    pub(in crate::group) fn size(&self) -> usize {
        self.members.len()
    }

    pub(in crate::group) fn member_ids(&self) -> impl Iterator<Item = &MemberId> {
        self.members.keys()
    }

    pub(in crate::group) fn epoch(&self) -> i32 {
        self.metadata.as_ref().map_or(0, |value| value.epoch)
    }

    pub(in crate::group) fn assignment_epoch(&self) -> i32 {
        self.target.as_ref().map_or(0, |value| value.assignment_epoch)
    }

    /// Whether a member has everything that the target assignment gives it.
    pub(in crate::group) fn has_reached_target(&self, id: &MemberId) -> bool {
        let current = self.current.get(id);
        current.is_some_and(|it| it.state == MemberState::Stable && it.epoch == self.assignment_epoch())
    }

    pub(in crate::group) fn state(&self) -> GroupState {
        match () {
            () if self.members.is_empty() => GroupState::Empty,
            () if self.assignment_epoch() < self.epoch() => GroupState::Assigning,
            () if self.counts.stable.get(&self.assignment_epoch()) == Some(&self.size().cast_signed()) => {
                GroupState::Stable
            }
            () => GroupState::Reconciling,
        }
    }

    pub(in crate::group) fn find_instance(&self, instance: &str) -> Option<&MemberId> {
        let ((found, id), _) = self.counts.instances.get_next(&(Arc::from(instance), MemberId::from("")))?;
        (**found == *instance).then_some(id)
    }

    /// The regular expressions that members subscribe to.
    pub(in crate::group) fn used_regexes(&self) -> impl Iterator<Item = &Arc<str>> {
        self.counts.regexes.keys()
    }

    pub(in crate::group) fn uses_regex(&self, regex: &str) -> bool {
        self.counts.regexes.contains_key(regex)
    }

    /// The topics that a member consumes, by name and by regular expression.
    pub(in crate::group) fn topics_of<'a>(&'a self, member: &'a MemberMetadata) -> impl Iterator<Item = &'a TopicName> {
        let regex = member.subscribed_regex.as_ref().and_then(|regex| self.regexes.get(regex));
        member.subscribed_topics.iter().chain(regex.into_iter().flat_map(|resolved| &resolved.topics))
    }

    /// The topics that any member consumes.
    pub(in crate::group) fn subscribed_topics(&self) -> BTreeSet<TopicName> {
        let resolved = self.used_regexes().filter_map(|regex| self.regexes.get(regex));
        self.counts.topics.keys().chain(resolved.flat_map(|resolved| &resolved.topics)).cloned().lean_collect()
    }

    /// Checks what must hold after each step.
    pub(in crate::group) fn check_invariants(&self, name: &broker_types::GroupId) {
        let (epoch, assignment_epoch) = (self.epoch(), self.assignment_epoch());
        assert!(assignment_epoch <= epoch, "group {name}: assignment epoch {assignment_epoch} above {epoch}");
        let mut counts = Counts::default();
        self.members.iter().for_each(|(id, member)| counts.member(id, Some(member), 1));
        self.current.values().for_each(|current| counts.assignment(Some(current), 1));
        assert_eq!(self.counts, counts, "group {name}");
        let mut owners: BTreeMap<TopicIdPartition, &MemberId> = BTreeMap::new();
        for (id, current) in &self.current {
            assert!(self.members.contains_key(id), "group {name}: {id} has partitions, but is not a member");
            let reached = current.epoch;
            assert!(reached <= assignment_epoch, "group {name}: {id} is in epoch {reached}, after {assignment_epoch}");
            assert!(
                (current.state == MemberState::UnrevokedPartitions) != current.revoking.is_empty(),
                "group {name}: {id} is {:?} with partitions {:?} to revoke",
                current.state,
                current.revoking
            );
            for (partition, _) in current.all() {
                let other = owners.insert(*partition, id);
                assert!(other.is_none(), "group {name}: {partition} belongs to {other:?} and to {id}");
            }
        }
        for id in self.targets.keys() {
            assert!(self.members.contains_key(id), "group {name}: {id} has a target, but is not a member");
        }
    }
}
