//! The state that the metadata log describes. It changes only through [`MetadataImage::replay`].
//!
//! Controllers, brokers and snapshots all use this function, so equal logs give equal images (W-K6). A record that does
//! not fit is an error and never skipped: the node would continue with metadata that differs from all others
//! (KAFKA-14275).
//!
//! Each subject has a file, which replays its records and writes them for snapshots.

mod brokers;
mod configs;
mod features;
mod security;
mod topics;

pub use brokers::{BrokerRegistration, ControllerRegistration};
pub use security::{QuotaEntity, SecurityImage};
pub use topics::{LOST_DIRECTORY, PartitionRegistration, TopicImage, UNASSIGNED_DIRECTORY};

use broker_types::{
    BrokerEpoch, BrokerId, LeaderEpoch, NodeId, Offset, OffsetAndEpoch, ProducerId, TopicId, TopicIdPartition,
    TopicName,
};
use broker_wire::records::metadata::{ConfigResource, METADATA_VERSION, MetadataRecord, ProducerIdsRecord};
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use std::sync::Arc;

/// The cluster after a prefix of the metadata log.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct MetadataImage {
    /// End of the replayed log, exclusive, and the epoch of its last record. Never decreases.
    end: OffsetAndEpoch,
    /// The finalized level of each feature. Features at level 0 are absent.
    features: OrdMap<Arc<str>, i16>,
    brokers: OrdMap<BrokerId, Arc<BrokerRegistration>>,
    controllers: OrdMap<NodeId, Arc<ControllerRegistration>>,
    topics: OrdMap<TopicId, Arc<TopicImage>>,
    /// The ids of all `topics` by name.
    topics_by_name: OrdMap<TopicName, TopicId>,
    /// Every resource in it has at least one value. A topic's entry is removed with the topic.
    configs: OrdMap<ConfigResource, OrdMap<Arc<str>, Arc<str>>>,
    security: Arc<SecurityImage>,
    /// First producer id that is not allocated. Never decreases (KIP-730).
    next_producer_id: ProducerId,
    /// The image before the open metadata transaction, if there is one (KIP-868).
    before_transaction: Option<Arc<MetadataImage>>,
}

/// A record that does not fit the image. Fatal, because the log or this node's copy of it is broken.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ReplayError {
    #[error("record at offset {at} replayed on an image that ends at {end}")]
    OutOfOrder { at: Offset, end: Offset },
    #[error("record at offset {at} is about broker {broker} in epoch {broker_epoch}, which is not registered")]
    UnknownBroker { at: Offset, broker: BrokerId, broker_epoch: BrokerEpoch },
    #[error("record at offset {at} is about unknown topic {topic}")]
    UnknownTopic { at: Offset, topic: TopicId },
    #[error("record at offset {at} is about unknown partition {partition}")]
    UnknownPartition { at: Offset, partition: TopicIdPartition },
    #[error("record at offset {at} creates topic {name}, but its name or id exists")]
    TopicExists { at: Offset, name: TopicName },
    #[error("record at offset {at} decreases {what}")]
    Regression { at: Offset, what: &'static str },
    /// A transaction begins within another one, or ends without having begun.
    #[error("record at offset {at} begins or ends a metadata transaction in the wrong place")]
    Transaction { at: Offset },
}

impl Default for MetadataImage {
    fn default() -> Self {
        MetadataImage {
            end: OffsetAndEpoch { offset: Offset::ZERO, epoch: LeaderEpoch(0) },
            features: OrdMap::new(),
            brokers: OrdMap::new(),
            controllers: OrdMap::new(),
            topics: OrdMap::new(),
            topics_by_name: OrdMap::new(),
            configs: OrdMap::new(),
            security: Arc::default(),
            next_producer_id: ProducerId(0),
            before_transaction: None,
        }
    }
}

impl MetadataImage {
    /// The image of an empty log.
    #[must_use]
    pub fn new() -> Self {
        MetadataImage::default()
    }

    /// End of the replayed log, exclusive, and the epoch of its last record.
    #[must_use]
    pub fn end(&self) -> OffsetAndEpoch {
        self.end
    }

    /// Offset of the last replayed record; `None` on an empty log.
    #[must_use]
    pub fn last_offset(&self) -> Option<Offset> {
        (self.end.offset > Offset::ZERO).then(|| Offset(self.end.offset.0 - 1))
    }

    /// The finalized features and their levels.
    #[must_use]
    pub fn features(&self) -> &OrdMap<Arc<str>, i16> {
        &self.features
    }

    /// The finalized metadata.version; `None` before the log's first record.
    #[must_use]
    pub fn metadata_version(&self) -> Option<i16> {
        self.features.get(METADATA_VERSION).copied()
    }

    /// All registered brokers, by id.
    #[must_use]
    pub fn brokers(&self) -> &OrdMap<BrokerId, Arc<BrokerRegistration>> {
        &self.brokers
    }

    #[must_use]
    pub fn broker(&self, broker: BrokerId) -> Option<&BrokerRegistration> {
        self.brokers.get(&broker).map(Arc::as_ref)
    }

    /// Whether `broker` is registered, unfenced and not shutting down.
    #[must_use]
    pub fn is_active(&self, broker: BrokerId) -> bool {
        self.broker(broker).is_some_and(BrokerRegistration::is_active)
    }

    /// All registered controllers, by id.
    #[must_use]
    pub fn controllers(&self) -> &OrdMap<NodeId, Arc<ControllerRegistration>> {
        &self.controllers
    }

    /// All topics, by id.
    #[must_use]
    pub fn topics(&self) -> &OrdMap<TopicId, Arc<TopicImage>> {
        &self.topics
    }

    /// All topics' ids, by name.
    #[must_use]
    pub fn topic_ids(&self) -> &OrdMap<TopicName, TopicId> {
        &self.topics_by_name
    }

    #[must_use]
    pub fn topic(&self, id: TopicId) -> Option<&TopicImage> {
        self.topics.get(&id).map(Arc::as_ref)
    }

    /// The topic that has this name now.
    #[must_use]
    pub fn topic_by_name(&self, name: &TopicName) -> Option<&TopicImage> {
        self.topic(*self.topics_by_name.get(name)?)
    }

    #[must_use]
    pub fn partition(&self, partition: TopicIdPartition) -> Option<&PartitionRegistration> {
        self.topic(partition.topic)?.partitions.get(&partition.partition).map(Arc::as_ref)
    }

    /// Every partition, in the order of topic id and index.
    pub fn partitions(&self) -> impl Iterator<Item = (TopicIdPartition, &Arc<PartitionRegistration>)> {
        self.topics.values().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|(index, partition)| (TopicIdPartition { topic: topic.id, partition: *index }, partition))
        })
    }

    /// The values set for one resource, without inherited values and defaults.
    #[must_use]
    pub fn config(&self, resource: &ConfigResource) -> Option<&OrdMap<Arc<str>, Arc<str>>> {
        self.configs.get(resource)
    }

    /// Every resource with values of its own.
    #[must_use]
    pub fn configs(&self) -> &OrdMap<ConfigResource, OrdMap<Arc<str>, Arc<str>>> {
        &self.configs
    }

    /// First producer id that is not allocated.
    #[must_use]
    pub fn next_producer_id(&self) -> ProducerId {
        self.next_producer_id
    }

    /// The image without the changes of an open metadata transaction, which may still be aborted. Brokers use this one.
    #[must_use]
    pub fn visible(&self) -> &MetadataImage {
        self.before_transaction.as_deref().unwrap_or(self)
    }

    /// Replays the records of a committed batch, which begins at `base` and ends at `end`. `inspect` gets each record with the image
    /// before it.
    ///
    /// # Panics
    ///
    /// When the batch does not fit: this node disagrees with others on what is committed (KAFKA-14275).
    pub fn replay_batch(
        &mut self,
        base: Offset,
        records: &[MetadataRecord],
        end: OffsetAndEpoch,
        mut inspect: impl FnMut(&MetadataImage, &MetadataRecord),
    ) {
        assert!(base >= self.end.offset, "batch {base}..{} replayed on an image up to {}", end.offset, self.end.offset);
        for (index, record) in (0..).zip(records) {
            inspect(self, record);
            if let Err(error) = self.replay(record, base + index, end.epoch) {
                panic!("the metadata log cannot be replayed: {error}: {record:?}");
            }
        }
        // A control batch has an offset, but no records.
        self.end = end;
    }

    /// Replays the record at offset `at`, which was written in quorum epoch `epoch`.
    ///
    /// # Errors
    ///
    /// When the record does not fit. The image is then unchanged, and its owner must stop.
    pub fn replay(&mut self, record: &MetadataRecord, at: Offset, epoch: LeaderEpoch) -> Result<(), ReplayError> {
        if at < self.end.offset {
            return Err(ReplayError::OutOfOrder { at, end: self.end.offset });
        }
        match record {
            MetadataRecord::RegisterBroker(r) => self.replay_register_broker(r, at)?,
            MetadataRecord::UnregisterBroker(r) => {
                self.registered(r.broker, r.broker_epoch, at)?;
                self.brokers.remove(&r.broker);
            }
            MetadataRecord::BrokerRegistrationChange(r) => self.replay_registration_change(r, at)?,
            MetadataRecord::RegisterController(r) => self.replay_register_controller(r),
            MetadataRecord::Topic(r) => self.replay_topic(r, at)?,
            MetadataRecord::AccessControlEntry(r) => Arc::make_mut(&mut self.security).add_acl(r),
            MetadataRecord::RemoveAccessControlEntry(r) => Arc::make_mut(&mut self.security).remove_acl(r.id),
            MetadataRecord::UserScramCredential(r) => Arc::make_mut(&mut self.security).set_credential(r),
            MetadataRecord::RemoveUserScramCredential(r) => Arc::make_mut(&mut self.security).remove_credential(r),
            MetadataRecord::ClientQuota(r) => Arc::make_mut(&mut self.security).change_quota(r),
            MetadataRecord::RemoveTopic(r) => {
                let topic = self.topics.remove(&r.topic).ok_or(ReplayError::UnknownTopic { at, topic: r.topic })?;
                self.topics_by_name.remove(&topic.name);
                self.configs.remove(&ConfigResource::topic(&topic.name));
            }
            MetadataRecord::Partition(r) => {
                let topic = self.topics.get_mut(&r.topic).ok_or(ReplayError::UnknownTopic { at, topic: r.topic })?;
                let partition = Arc::new(PartitionRegistration::from_record(r));
                Arc::make_mut(topic).partitions.insert(r.partition, partition);
            }
            MetadataRecord::PartitionChange(r) => self.replay_partition_change(r, at)?,
            MetadataRecord::Config(r) => self.replay_config(r),
            MetadataRecord::FeatureLevel(r) => self.replay_feature(r),
            MetadataRecord::ProducerIds(r) => self.replay_producer_ids(r, at)?,
            MetadataRecord::NoOp => {}
            MetadataRecord::BeginTransaction { .. } => {
                if self.before_transaction.is_some() {
                    return Err(ReplayError::Transaction { at });
                }
                self.before_transaction = Some(Arc::new(self.clone()));
            }
            MetadataRecord::EndTransaction => {
                self.before_transaction.take().ok_or(ReplayError::Transaction { at })?;
            }
            MetadataRecord::AbortTransaction { .. } => {
                let before = self.before_transaction.take().ok_or(ReplayError::Transaction { at })?;
                *self = (*before).clone();
            }
        }
        self.end = OffsetAndEpoch { offset: at + 1, epoch };
        Ok(())
    }

    /// The ACLs, SCRAM credentials and quotas.
    #[must_use]
    pub fn security(&self) -> &SecurityImage {
        &self.security
    }

    fn replay_producer_ids(&mut self, r: &ProducerIdsRecord, at: Offset) -> Result<(), ReplayError> {
        if r.next < self.next_producer_id {
            return Err(ReplayError::Regression { at, what: "the next producer id" });
        }
        self.next_producer_id = r.next;
        Ok(())
    }

    /// The records of a snapshot (KIP-630). Replayed on an empty image, they give this image. An open transaction is
    /// left out, because the log after the snapshot has all of its records.
    #[must_use]
    pub fn to_records(&self) -> Vec<MetadataRecord> {
        let image = self.visible();
        let mut records = Vec::new();
        image.write_features(&mut records);
        image.write_nodes(&mut records);
        image.write_topics(&mut records);
        image.write_configs(&mut records);
        image.security.write(&mut records);
        if image.next_producer_id > ProducerId(0) {
            let next = image.next_producer_id;
            records.push(MetadataRecord::ProducerIds(ProducerIdsRecord { broker: None, broker_epoch: None, next }));
        }
        records
    }

    /// Rebuilds an image from the records of a snapshot that ends at `end`.
    ///
    /// # Errors
    ///
    /// When the records are not those of a snapshot.
    pub fn from_records<'a>(
        records: impl IntoIterator<Item = &'a MetadataRecord>,
        end: OffsetAndEpoch,
    ) -> Result<MetadataImage, ReplayError> {
        let mut image = MetadataImage::new();
        for record in records {
            // Records of a snapshot have no offsets.
            image.replay(record, Offset::ZERO, end.epoch)?;
            image.end.offset = Offset::ZERO;
        }
        image.end = end;
        Ok(image)
    }

    /// Checks what must hold between whole batches, by a scan of everything. For tests and simulation.
    ///
    /// # Panics
    ///
    /// When an index or one of the invariants W-R3, W-R4 and W-R5 is broken.
    pub fn check_invariants(&self) {
        self.check_invariants_since(&mut MetadataImage::default());
    }

    /// Whether a topic name of an earlier image no longer exists.
    #[must_use]
    pub fn lacks_topic_of(&self, earlier: &MetadataImage) -> bool {
        earlier.topics_by_name.diff(&self.topics_by_name).any(|item| matches!(item, DiffItem::Remove(..)))
    }

    /// Checks these partitions of a topic.
    fn check_topic<'a>(
        &self,
        topic: &TopicImage,
        partitions: impl Iterator<Item = (&'a i32, &'a Arc<PartitionRegistration>)>,
    ) {
        assert_eq!(self.topics_by_name.get(&topic.name), Some(&topic.id), "name {} has another id", topic.name);
        let ends = topic.partitions.get_min().zip(topic.partitions.get_max()).map(|(min, max)| (min.0, max.0 + 1));
        assert_eq!(ends.unwrap_or_default(), (0, topic.partitions.len() as i32), "{}: a gap", topic.name);
        for (index, partition) in partitions {
            let id = TopicIdPartition { topic: topic.id, partition: *index };
            partition.check_invariants(id);
            for member in &partition.isr {
                let active = self.broker(*member).is_some_and(|b| !b.fenced);
                let alone = partition.isr.len() == 1;
                assert!(active || alone, "{id}: {member} is fenced or unknown, but in isr {:?}", partition.isr);
            }
            if let Some(leader) = partition.leader {
                let live = self.broker(leader).is_some_and(|b| !b.fenced);
                assert!(live, "{id}: led by {leader}, which is fenced or unknown");
            }
        }
    }

    /// Checks the invariants of all that differs from `checked`. Then replaces `checked`.
    pub(crate) fn check_invariants_since(&self, checked: &mut MetadataImage) {
        // The state of a broker concerns any partition.
        if !self.brokers.ptr_eq(&checked.brokers) {
            checked.topics.clear();
        }
        assert_eq!(self.topics.len(), self.topics_by_name.len(), "topics by id and by name differ");
        for (resource, values) in changes(&checked.configs, &self.configs) {
            assert!(!values.is_empty(), "{resource} has an entry without values");
        }
        let none = OrdMap::new();
        for (id, topic) in changes(&checked.topics, &self.topics) {
            let former = checked.topics.get(id).map_or(&none, |former| &former.partitions);
            self.check_topic(topic, changes(former, &topic.partitions));
        }
        checked.clone_from(self);
    }
}

/// The entries of `new` that `old` does not have. The parts that both maps share are skipped.
fn changes<'a, K: Ord, V: PartialEq>(
    old: &'a OrdMap<K, V>,
    new: &'a OrdMap<K, V>,
) -> impl Iterator<Item = (&'a K, &'a V)> {
    old.diff(new).filter_map(|item| match item {
        DiffItem::Add(key, value) | DiffItem::Update { new: (key, value), .. } => Some((key, value)),
        DiffItem::Remove(..) => None,
    })
}
