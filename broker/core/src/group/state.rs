//! What the log of a coordinator describes.
//!
//! Compaction removes old records and keeps their order, so replay meets them without their context: offsets before their
//! group, and tombstones of things that never existed.

pub(super) mod consumer_group;
mod mend;
mod pending;

use crate::coordinator::{Batch, Replay, Transactional};
use broker_types::lean::LeanCollect;
use broker_types::observation::{CoordinatorFact, StoredOffset};
use broker_types::{GroupId, MemberId, Observation, ProducerId, TopicPartition};
use broker_wire::records::groups::{GroupMetadataValue, GroupRecord, OffsetCommitValue};
use consumer_group::ConsumerGroup;
use imbl::{OrdMap, OrdSet};
use pending::{Key, PendingOffsets};
use std::collections::BTreeSet;
use std::sync::Arc;

pub type CommittedOffset = Arc<OffsetCommitValue>;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Group {
    /// `None` if the group uses another protocol, or only has offsets.
    pub(super) classic: Option<Arc<GroupMetadataValue>>,
    /// All records of a KIP-848 group. Read it with [`Group::consumer`].
    pub(super) consumer: Option<Arc<ConsumerGroup>>,
    /// By topic and partition.
    pub(super) offsets: OrdMap<Key, CommittedOffset>,
    /// Offsets in open transactions.
    pub(super) pending: PendingOffsets,
}

impl Group {
    fn is_gone(&self) -> bool {
        self.classic.is_none() && self.consumer.is_none() && self.offsets.is_empty() && self.pending.is_empty()
    }

    /// The partitions with a committed or a pending offset, each once.
    pub(super) fn partitions(&self) -> impl Iterator<Item = &Key> {
        self.offsets.keys().chain(self.pending.keys().filter(|key| !self.offsets.contains_key(*key)))
    }

    /// The KIP-848 group, if it is one.
    pub(super) fn consumer(&self) -> Option<&ConsumerGroup> {
        self.consumer.as_deref().filter(|group| group.exists())
    }

    /// The generation or group epoch.
    pub(super) fn epoch(&self) -> Option<i32> {
        self.consumer().map(ConsumerGroup::epoch).or(self.classic.as_ref().map(|value| value.generation))
    }

    /// The members of either protocol.
    pub(super) fn member_ids(&self) -> BTreeSet<MemberId> {
        match self.consumer() {
            Some(group) => group.member_ids().cloned().lean_collect(),
            None => {
                self.classic.iter().flat_map(|value| &value.members).map(|member| member.member.clone()).lean_collect()
            }
        }
    }

    fn apply_to_consumer_group(&mut self, record: &GroupRecord) {
        let mut group = self.consumer.take().unwrap_or_default();
        Arc::make_mut(&mut group).apply(record);
        self.consumer = Some(group).filter(|group| **group != ConsumerGroup::default());
    }
}

/// All groups of one partition. A clone shares all of its data.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Groups {
    groups: OrdMap<GroupId, Group>,
    /// The partitions for which each open transaction has written offsets.
    transactions: OrdMap<ProducerId, OrdSet<(GroupId, Key)>>,
    consumer_members: usize,
}

impl Groups {
    /// The number of members of all KIP-848 groups.
    pub(super) fn consumer_members(&self) -> usize {
        self.consumer_members
    }

    pub(super) fn groups(&self) -> &OrdMap<GroupId, Group> {
        &self.groups
    }

    pub(super) fn get(&self, name: &GroupId) -> Option<&Group> {
        self.groups.get(name)
    }

    pub(super) fn classic_groups(&self) -> impl Iterator<Item = (&GroupId, &Arc<GroupMetadataValue>)> {
        let groups = self.groups.iter().filter(|(_, group)| group.consumer().is_none());
        groups.filter_map(|(name, group)| Some((name, group.classic.as_ref()?)))
    }

    pub(super) fn consumer_groups(&self) -> impl Iterator<Item = (&GroupId, &ConsumerGroup)> {
        self.groups.iter().filter_map(|(name, group)| Some((name, group.consumer()?)))
    }

    /// Whether the record is about an offset that was committed before.
    pub(super) fn has_offset_of(&self, record: &GroupRecord) -> bool {
        let GroupRecord::OffsetCommit { group, topic, partition, .. } = record else { return false };
        self.get(group).is_some_and(|group| group.offsets.contains_key(&(topic.clone(), *partition)))
    }

    /// The committed offsets, and the pending ones that can still take effect, in the order of the log.
    pub(super) fn stored_offsets(&self) -> Vec<CoordinatorFact> {
        let mut facts = Vec::new();
        for (name, group) in &self.groups {
            let committed = group.offsets.iter().map(|(key, value)| (key, None, value));
            let pending = group.pending.values().map(|(key, producer, value)| (key, Some(producer), value));
            for ((topic, partition), producer, value) in committed.chain(pending) {
                let partition = TopicPartition { topic: topic.clone(), partition: *partition };
                facts.push(stored(name.clone(), partition, value, producer));
            }
        }
        facts
    }

    /// Changes a group. It exists as long as it has anything.
    fn update(&mut self, name: &GroupId, change: impl FnOnce(&mut Group)) {
        let mut group = self.groups.get(name).cloned().unwrap_or_default();
        self.consumer_members -= group.consumer().map_or(0, ConsumerGroup::size);
        change(&mut group);
        self.consumer_members += group.consumer().map_or(0, ConsumerGroup::size);
        if group.is_gone() {
            self.groups.remove(name);
        } else {
            self.groups.insert(name.clone(), group);
        }
    }

    fn apply_in_transaction(&mut self, producer: ProducerId, record: &GroupRecord) {
        let GroupRecord::OffsetCommit { group, topic, partition, value: Some(value) } = record else { return };
        let key = (topic.clone(), *partition);
        self.transactions.entry(producer).or_default().insert((group.clone(), key.clone()));
        self.update(group, |group| group.pending.add(key, producer, Arc::new(value.clone())));
    }

    fn end_transaction(&mut self, producer: ProducerId, is_committed: bool) {
        for (name, key) in self.transactions.remove(&producer).unwrap_or_default() {
            self.update(&name, |group| {
                if let Some(value) = group.pending.end(&key, producer, is_committed) {
                    group.offsets.insert(key, value);
                }
            });
        }
    }

    fn apply(&mut self, record: &GroupRecord) {
        match record {
            GroupRecord::OffsetCommit { group, topic, partition, value } => self.update(group, |group| {
                let key = (topic.clone(), *partition);
                if let Some(value) = value {
                    group.pending.replace(&key);
                    group.offsets.insert(key, Arc::new(value.clone()));
                } else {
                    group.pending.delete(&key);
                    group.offsets.remove(&key);
                }
            }),
            GroupRecord::GroupMetadata { group, value } => {
                self.update(group, |group| group.classic = value.clone().map(Arc::new));
            }
            GroupRecord::ConsumerGroupMetadata { group, .. }
            | GroupRecord::ConsumerGroupPartitionMetadata { group, .. }
            | GroupRecord::ConsumerGroupMemberMetadata { group, .. }
            | GroupRecord::ConsumerGroupTargetAssignmentMetadata { group, .. }
            | GroupRecord::ConsumerGroupTargetAssignmentMember { group, .. }
            | GroupRecord::ConsumerGroupCurrentMemberAssignment { group, .. }
            | GroupRecord::ConsumerGroupRegularExpression { group, .. } => {
                self.update(group, |group| group.apply_to_consumer_group(record));
            }
        }
    }
}

/// The changes of offsets in a batch.
pub(super) fn offsets_in(batch: &Batch<GroupRecord>) -> Vec<CoordinatorFact> {
    let producer = match batch.transaction {
        Some(Transactional::Marker { producer, marker, .. }) => {
            return vec![CoordinatorFact::Marker { producer: producer.id, commit: marker.commit }];
        }
        Some(Transactional::Records(producer)) => Some(producer.id),
        None => None,
    };
    let facts = batch.records.iter().filter_map(|record| {
        let GroupRecord::OffsetCommit { group, topic, partition, value } = record else { return None };
        let (group, partition) = (group.clone(), TopicPartition { topic: topic.clone(), partition: *partition });
        Some(match value {
            Some(value) => stored(group, partition, value, producer),
            None => CoordinatorFact::OffsetDeleted { group, partition },
        })
    });
    facts.collect()
}

fn stored(
    group: GroupId,
    partition: TopicPartition,
    value: &OffsetCommitValue,
    producer: Option<ProducerId>,
) -> CoordinatorFact {
    CoordinatorFact::Offset(StoredOffset { group, partition, topic: value.topic_id, offset: value.offset, producer })
}

impl Replay for Groups {
    type Record = GroupRecord;

    fn replay(&mut self, batch: &Batch<GroupRecord>) -> Vec<Observation> {
        match batch.transaction {
            None => batch.records.iter().for_each(|record| self.apply(record)),
            Some(Transactional::Records(producer)) => {
                batch.records.iter().for_each(|record| self.apply_in_transaction(producer.id, record));
            }
            Some(Transactional::Marker { producer, marker, .. }) => self.end_transaction(producer.id, marker.commit),
        }
        Vec::new()
    }
}
