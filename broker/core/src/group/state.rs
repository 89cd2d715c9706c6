//! What the log of a coordinator describes.
//!
//! Compaction removes old records and keeps their order, so replay meets them without their context: offsets before their
//! group, and tombstones of things that never existed.

pub(super) mod consumer_group;
mod pending;
pub(super) mod share_group;
pub(super) mod streams_group;

use super::roster::{Protocol, Roster};
use crate::coordinator::{Batch, Replay, Transactional};
use broker_types::lean::LeanSet;
use broker_types::observation::{CoordinatorFact, StoredOffset};
use broker_types::{GroupId, MemberId, Observation, ProducerId, TopicName, TopicPartition};
use broker_wire::records::groups::{GroupMetadataValue, GroupRecord, OffsetCommitValue};
use consumer_group::{ConsumerGroup, Consumers};
use imbl::{OrdMap, OrdSet};
use pending::{Key, PendingOffsets};
use share_group::{ShareGroup, Sharers};
use std::sync::Arc;
use streams_group::{Streams, StreamsGroup};

pub(crate) type CommittedOffset = Arc<OffsetCommitValue>;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Group {
    /// `None` if the group uses another protocol, or only has offsets.
    pub(super) classic: Option<Arc<GroupMetadataValue>>,
    /// All records of a KIP-848 group. Read it with [`Group::consumer`].
    pub(super) consumer: Option<Arc<ConsumerGroup>>,
    share: Option<Arc<ShareGroup>>,
    streams: Option<Arc<StreamsGroup>>,
    /// By topic and partition.
    pub(super) offsets: OrdMap<Key, CommittedOffset>,
    /// Offsets in open transactions.
    pub(super) pending: PendingOffsets,
}

/// A protocol with its place in a [`Group`].
pub(super) trait Stored: Protocol {
    fn of(group: &Group) -> Option<&Roster<Self>>;
}

impl Stored for Consumers {
    fn of(group: &Group) -> Option<&Roster<Self>> {
        group.consumer.as_deref().filter(|roster| roster.exists())
    }
}

impl Stored for Sharers {
    fn of(group: &Group) -> Option<&Roster<Self>> {
        group.share.as_deref().filter(|roster| roster.exists())
    }
}

impl Stored for Streams {
    fn of(group: &Group) -> Option<&Roster<Self>> {
        group.streams.as_deref().filter(|roster| roster.exists())
    }
}

/// Evaluates an expression for the roster of a group, whatever its protocol. `None` for a classic group.
macro_rules! with_roster {
    ($group:expr, |$roster:ident| $value:expr) => {
        match ($group.consumer(), $group.share(), $group.streams()) {
            (Some($roster), ..) => Some($value),
            (_, Some($roster), _) => Some($value),
            (.., Some($roster)) => Some($value),
            _ => None,
        }
    };
}
pub(super) use with_roster;

impl Group {
    fn is_gone(&self) -> bool {
        self.classic.is_none()
            && self.consumer.is_none()
            && self.share.is_none()
            && self.streams.is_none()
            && self.offsets.is_empty()
            && self.pending.is_empty()
    }

    /// The partitions with a committed or a pending offset, each once.
    pub(super) fn partitions(&self) -> impl Iterator<Item = &Key> {
        self.offsets.keys().chain(self.pending.keys().filter(|key| !self.offsets.contains_key(*key)))
    }

    /// The KIP-848 group, if it is one.
    pub(super) fn consumer(&self) -> Option<&ConsumerGroup> {
        Consumers::of(self)
    }

    pub(super) fn share(&self) -> Option<&ShareGroup> {
        Sharers::of(self)
    }

    pub(super) fn streams(&self) -> Option<&StreamsGroup> {
        Streams::of(self)
    }

    /// Kafka's name of its type. `None` for a classic group, and for one that only has offsets.
    pub(super) fn protocol(&self) -> Option<&'static str> {
        self.consumer()
            .map(|_| Consumers::NAME)
            .or(self.share().map(|_| Sharers::NAME))
            .or(self.streams().map(|_| Streams::NAME))
    }

    /// The number of members, unless it is a classic group.
    pub(super) fn size(&self) -> usize {
        with_roster!(self, |roster| roster.size()).unwrap_or(0)
    }

    /// The topics whose offsets are in use. `None` for a classic group.
    pub(super) fn subscribed_topics(&self) -> Option<LeanSet<TopicName>> {
        let Some(group) = self.streams() else { return self.consumer().map(ConsumerGroup::subscribed_topics) };
        Some(group.own.subtopologies().filter(|_| group.size() > 0).flat_map(|part| part.inputs()).cloned().collect())
    }

    /// The generation or group epoch.
    pub(super) fn epoch(&self) -> Option<i32> {
        with_roster!(self, |roster| roster.epoch()).or(self.classic.as_ref().map(|value| value.generation))
    }

    /// The members of any protocol.
    pub(super) fn member_ids(&self) -> LeanSet<MemberId> {
        with_roster!(self, |roster| roster.member_ids().cloned().collect()).unwrap_or_else(|| {
            self.classic.iter().flat_map(|value| &value.members).map(|member| member.member.clone()).collect()
        })
    }
}

fn apply_to<P: Protocol>(place: &mut Option<Arc<Roster<P>>>, record: &GroupRecord) {
    let mut roster = place.take().unwrap_or_default();
    P::apply(Arc::make_mut(&mut roster), record);
    *place = Some(roster).filter(|roster| **roster != Roster::default());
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
    /// The number of members of all groups but classic ones.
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
        let groups = self.groups.iter().filter(|(_, group)| group.protocol().is_none());
        groups.filter_map(|(name, group)| Some((name, group.classic.as_ref()?)))
    }

    /// Removes contradictions from loaded groups.
    pub(super) fn mend(&mut self) {
        for name in self.groups.clone().keys() {
            self.update(name, |group| {
                group.consumer = group.consumer.take().and_then(|roster| roster.mended(name));
                group.share =
                    group.share.take().filter(|_| group.consumer.is_none()).and_then(|roster| roster.mended(name));
                group.streams =
                    group.streams.take().filter(|_| group.protocol().is_none()).and_then(|roster| roster.mended(name));
            });
        }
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
            facts.extend(group.streams().map(|_| CoordinatorFact::Topology(name.clone())));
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
        self.consumer_members -= group.size();
        change(&mut group);
        self.consumer_members += group.size();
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
                self.update(group, |group| apply_to(&mut group.consumer, record));
            }
            GroupRecord::ShareGroupMetadata { group, .. }
            | GroupRecord::ShareGroupMemberMetadata { group, .. }
            | GroupRecord::ShareGroupTargetAssignmentMetadata { group, .. }
            | GroupRecord::ShareGroupTargetAssignmentMember { group, .. }
            | GroupRecord::ShareGroupCurrentMemberAssignment { group, .. }
            | GroupRecord::ShareGroupStatePartitionMetadata { group, .. } => {
                self.update(group, |group| apply_to(&mut group.share, record));
            }
            GroupRecord::StreamsGroupMetadata { group, .. }
            | GroupRecord::StreamsGroupMemberMetadata { group, .. }
            | GroupRecord::StreamsGroupTargetAssignmentMetadata { group, .. }
            | GroupRecord::StreamsGroupTargetAssignmentMember { group, .. }
            | GroupRecord::StreamsGroupCurrentMemberAssignment { group, .. }
            | GroupRecord::StreamsGroupTopology { group, .. } => {
                self.update(group, |group| apply_to(&mut group.streams, record));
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
        if let GroupRecord::StreamsGroupTopology { group, value: Some(_) } = record {
            return Some(CoordinatorFact::Topology(group.clone()));
        }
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
