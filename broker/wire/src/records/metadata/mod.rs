//! The records of `__cluster_metadata`, byte for byte as Kafka writes them (KIP-500, KIP-746).
//!
//! A record's value is a frame: frame version 1, the record's type and its version, each as an unsigned varint, then
//! the fields. We write the versions that Kafka 4.3 writes at its own metadata.version (level 30), and read all that it
//! reads. The records of delegation tokens are not supported: a log that holds one is refused,
//! because a controller that skipped a record would lead with incomplete state (KAFKA-14275).

mod security;
#[cfg(test)]
pub(crate) mod tests;

pub use security::*;

use crate::schema::{self, Field, Reader, RecordError, Writer, codes, schema};
use crate::spliced::PutKafka;
use broker_types::{
    BrokerEpoch, BrokerId, DirectoryId, LeaderEpoch, NodeId, PartitionEpoch, ProducerId, TopicId, TopicName, Uuid,
};
use bytes::{Bytes, BytesMut};
use std::fmt;
use std::sync::Arc;

/// The name of the feature whose level determines which records the log may hold.
pub const METADATA_VERSION: &str = "metadata.version";

/// One record of the metadata log.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum MetadataRecord {
    RegisterBroker(RegisterBrokerRecord),
    UnregisterBroker(UnregisterBrokerRecord),
    Topic(TopicRecord),
    Partition(PartitionRecord),
    Config(ConfigRecord),
    PartitionChange(PartitionChangeRecord),
    RemoveTopic(RemoveTopicRecord),
    FeatureLevel(FeatureLevelRecord),
    ProducerIds(ProducerIdsRecord),
    BrokerRegistrationChange(BrokerRegistrationChangeRecord),
    NoOp,
    BeginTransaction { name: Option<Arc<str>> },
    EndTransaction,
    AbortTransaction { reason: Option<Arc<str>> },
    RegisterController(RegisterControllerRecord),
    UserScramCredential(UserScramCredentialRecord),
    ClientQuota(ClientQuotaRecord),
    AccessControlEntry(AccessControlEntryRecord),
    RemoveAccessControlEntry(RemoveAccessControlEntryRecord),
    RemoveUserScramCredential(RemoveUserScramCredentialRecord),
}

schema! {
    /// A broker's process joined the cluster. Replaces any registration of the same id.
    pub struct RegisterBrokerRecord [0..=4, flexible 0..] {
        pub broker: BrokerId [then unused bool 2..],
        /// A random id that the process chose when it started.
        pub incarnation: Uuid,
        /// Identifies this registration: the offset of its first record.
        pub broker_epoch: BrokerEpoch,
        pub endpoints: Vec<Endpoint>,
        pub features: Vec<SupportedFeature>,
        pub rack: Option<Arc<str>>,
        /// A new incarnation starts fenced.
        pub fenced: bool,
        pub in_controlled_shutdown: bool [1..],
        /// The online log directories (KIP-858).
        pub log_dirs: Vec<DirectoryId> [3.., tag 0],
        /// Log directories that take no new replicas (KIP-1066). `None` until the broker reports them.
        pub cordoned_log_dirs: Option<Vec<DirectoryId>> [4.., tag 1],
    }

    /// One listener of a node.
    pub struct Endpoint {
        pub name: Arc<str>,
        pub host: Arc<str>,
        pub port: u16,
        /// Kafka's number: 0 plaintext, 1 SSL, 2 SASL plaintext, 3 SASL SSL.
        pub security_protocol: i16,
    }

    /// The levels of one feature that a node supports, both inclusive.
    pub struct SupportedFeature {
        pub name: Arc<str>,
        pub min: i16,
        pub max: i16,
    }

    /// A broker was removed from the cluster.
    pub struct UnregisterBrokerRecord [0..=0, flexible 0..] {
        pub broker: BrokerId,
        /// The registration that ends.
        pub broker_epoch: BrokerEpoch,
    }

    /// A topic was created.
    pub struct TopicRecord [0..=0, flexible 0..] {
        pub name: TopicName,
        pub id: TopicId,
    }

    /// The complete state of a partition.
    pub struct PartitionRecord [0..=2, flexible 0..] {
        pub partition: i32 [index],
        pub topic: TopicId,
        /// The preferred leader comes first. Kafka up to 3.x wrote null for some of these lists when they were empty.
        pub replicas: Vec<BrokerId> [nullable],
        pub isr: Vec<BrokerId> [nullable],
        /// Replicas that a reassignment removes.
        pub removing: Vec<BrokerId> [nullable],
        /// Replicas that a reassignment adds.
        pub adding: Vec<BrokerId> [nullable],
        pub leader: Option<BrokerId>,
        pub recovery: LeaderRecoveryState [0.., tag 0],
        pub leader_epoch: LeaderEpoch,
        pub partition_epoch: PartitionEpoch,
        /// The log directory of each replica, in the order of `replicas`. Empty before version 1.
        pub directories: Vec<DirectoryId> [1..],
        /// Eligible leader replicas (KIP-966).
        pub elr: Vec<BrokerId> [2.., tag 1],
        /// The last known eligible leader replicas (KIP-966).
        pub last_known_elr: Vec<BrokerId> [2.., tag 2],
    }

    /// A configuration value was set or removed.
    pub struct ConfigRecord [0..=0, flexible 0..] {
        pub resource: ConfigResource,
        pub key: Arc<str>,
        /// `None` removes the value.
        pub value: Option<Arc<str>>,
    }

    /// The parts of a partition that changed; `None` means unchanged. Adds one to the partition epoch.
    pub struct PartitionChangeRecord [0..=2, flexible 0..] {
        pub partition: i32 [index],
        pub topic: TopicId,
        pub isr: Option<Vec<BrokerId>> [0.., tag 0],
        /// `Some(None)` if the partition lost its leader. A leader adds one to the leader epoch, even the same one.
        pub leader: Option<Option<BrokerId>> [0.., tag 1],
        pub replicas: Option<Vec<BrokerId>> [0.., tag 2],
        pub removing: Option<Vec<BrokerId>> [0.., tag 3],
        pub adding: Option<Vec<BrokerId>> [0.., tag 4],
        pub recovery: Option<LeaderRecoveryState> [0.., tag 5],
        pub elr: Option<Vec<BrokerId>> [2.., tag 6],
        pub last_known_elr: Option<Vec<BrokerId>> [2.., tag 7],
        /// In the order of the replicas.
        pub directories: Option<Vec<DirectoryId>> [1.., tag 8],
    }

    /// A topic was deleted, with its partitions and its configuration.
    pub struct RemoveTopicRecord [0..=0, flexible 0..] {
        pub topic: TopicId,
    }

    /// A feature's level was finalized (KIP-584). The first record of each log sets metadata.version.
    pub struct FeatureLevelRecord [0..=0, flexible 0..] {
        pub name: Arc<str>,
        /// 0 removes the feature.
        pub level: i16,
    }

    /// A block of producer ids was allocated (KIP-730).
    pub struct ProducerIdsRecord [0..=0, flexible 0..] {
        /// The broker that got the block. `None` in a snapshot.
        pub broker: Option<BrokerId>,
        /// The broker's registration. `None` in a snapshot.
        pub broker_epoch: Option<BrokerEpoch>,
        /// The first id of the *next* block: the allocated one ends before it.
        pub next: ProducerId,
    }

    /// A broker was fenced or unfenced, started to shut down, or its directories changed.
    pub struct BrokerRegistrationChangeRecord [0..=3, flexible 0..] {
        pub broker: BrokerId,
        pub broker_epoch: BrokerEpoch,
        /// `None` means unchanged.
        pub fenced: Option<bool> [0.., tag 0],
        /// `false` means unchanged.
        pub in_controlled_shutdown: bool [1.., tag 1],
        /// The online log directories. Empty means unchanged.
        pub log_dirs: Vec<DirectoryId> [2.., tag 2],
        /// `None` means unchanged.
        pub cordoned_log_dirs: Option<Vec<DirectoryId>> [3.., tag 3],
    }

    /// A controller's endpoints (KIP-919). Replaces any registration of the same id.
    pub struct RegisterControllerRecord [0..=0, flexible 0..] {
        pub controller: NodeId,
        /// A random id that the process chose when it started.
        pub incarnation: Uuid [then unused bool 0..],
        pub endpoints: Vec<Endpoint>,
        pub features: Vec<SupportedFeature>,
    }

    struct NoOpRecord [0..=0, flexible 0..] {}

    struct BeginTransactionRecord [0..=0, flexible 0..] {
        name: Option<Arc<str>> [0.., tag 0],
    }

    struct EndTransactionRecord [0..=0, flexible 0..] {}

    struct AbortTransactionRecord [0..=0, flexible 0..] {
        reason: Option<Arc<str>> [0.., tag 0],
    }
}

/// The recovery state of a partition whose leader may have been elected uncleanly (KIP-704).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
#[repr(i8)]
pub enum LeaderRecoveryState {
    /// The leader holds everything acknowledged, or has recovered from the loss.
    #[default]
    Recovered = 0,
    /// The leader was elected uncleanly and has not recovered yet.
    Recovering = 1,
}

/// The kind of a configured resource.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[repr(i8)]
pub enum ConfigResourceType {
    Topic = 2,
    Broker = 4,
    BrokerLogger = 8,
    ClientMetrics = 16,
    Group = 32,
}

codes! { LeaderRecoveryState { Recovered = 0 Recovering = 1 } }

/// A configured resource: a topic by name, a broker by its id in digits, or all brokers by the empty name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ConfigResource {
    pub kind: ConfigResourceType,
    pub name: Arc<str>,
}

const FRAME_VERSION: u32 = 1;

impl MetadataRecord {
    /// The record's type, and the version that we write.
    #[must_use]
    pub(crate) fn key_and_version(&self) -> (u32, i16) {
        match self {
            MetadataRecord::RegisterBroker(_) => (0, 4),
            MetadataRecord::UnregisterBroker(_) => (1, 0),
            MetadataRecord::Topic(_) => (2, 0),
            MetadataRecord::Partition(_) => (3, 2),
            MetadataRecord::Config(_) => (4, 0),
            MetadataRecord::PartitionChange(_) => (5, 2),
            MetadataRecord::RemoveTopic(_) => (9, 0),
            MetadataRecord::FeatureLevel(_) => (12, 0),
            MetadataRecord::ProducerIds(_) => (15, 0),
            // Kafka writes the lowest version that holds the change.
            MetadataRecord::BrokerRegistrationChange(r) if r.cordoned_log_dirs.is_some() => (17, 3),
            MetadataRecord::BrokerRegistrationChange(r) if !r.log_dirs.is_empty() => (17, 2),
            MetadataRecord::BrokerRegistrationChange(r) => (17, i16::from(r.in_controlled_shutdown)),
            MetadataRecord::NoOp => (20, 0),
            MetadataRecord::BeginTransaction { .. } => (23, 0),
            MetadataRecord::EndTransaction => (24, 0),
            MetadataRecord::AbortTransaction { .. } => (25, 0),
            MetadataRecord::RegisterController(_) => (27, 0),
            MetadataRecord::UserScramCredential(_) => (11, 0),
            MetadataRecord::ClientQuota(_) => (14, 0),
            MetadataRecord::AccessControlEntry(_) => (18, 0),
            MetadataRecord::RemoveAccessControlEntry(_) => (19, 0),
            MetadataRecord::RemoveUserScramCredential(_) => (22, 0),
        }
    }

    /// Appends the record's frame, the value of one log record.
    pub fn encode(&self, out: &mut BytesMut) {
        let (key, version) = self.key_and_version();
        out.put_uvarint(FRAME_VERSION);
        out.put_uvarint(key);
        out.put_uvarint(version as u32);
        let written = match self {
            MetadataRecord::RegisterBroker(r) => schema::write(r, version, out),
            MetadataRecord::UnregisterBroker(r) => schema::write(r, version, out),
            MetadataRecord::Topic(r) => schema::write(r, version, out),
            MetadataRecord::Partition(r) => schema::write(r, version, out),
            MetadataRecord::Config(r) => schema::write(r, version, out),
            MetadataRecord::PartitionChange(r) => schema::write(r, version, out),
            MetadataRecord::RemoveTopic(r) => schema::write(r, version, out),
            MetadataRecord::FeatureLevel(r) => schema::write(r, version, out),
            MetadataRecord::ProducerIds(r) => schema::write(r, version, out),
            MetadataRecord::BrokerRegistrationChange(r) => schema::write(r, version, out),
            MetadataRecord::NoOp => schema::write(&NoOpRecord {}, version, out),
            MetadataRecord::BeginTransaction { name } => {
                schema::write(&BeginTransactionRecord { name: name.clone() }, version, out)
            }
            MetadataRecord::EndTransaction => schema::write(&EndTransactionRecord {}, version, out),
            MetadataRecord::AbortTransaction { reason } => {
                schema::write(&AbortTransactionRecord { reason: reason.clone() }, version, out)
            }
            MetadataRecord::RegisterController(r) => schema::write(r, version, out),
            MetadataRecord::UserScramCredential(r) => schema::write(r, version, out),
            MetadataRecord::ClientQuota(r) => schema::write(r, version, out),
            MetadataRecord::AccessControlEntry(r) => schema::write(r, version, out),
            MetadataRecord::RemoveAccessControlEntry(r) => schema::write(r, version, out),
            MetadataRecord::RemoveUserScramCredential(r) => schema::write(r, version, out),
        };
        written.expect("flexible versions limit no string, and the written version has every field");
    }

    /// Decodes one record's frame. The whole value must be one record.
    ///
    /// # Errors
    /// See [`RecordError`].
    pub fn decode(value: &Bytes) -> Result<MetadataRecord, RecordError> {
        let mut from = Reader::record(value.clone());
        let frame = from.uvarint()?;
        if frame != FRAME_VERSION {
            return Err(RecordError::FrameVersion(frame));
        }
        let key = from.uvarint()?;
        let version = i16::try_from(from.uvarint()?).unwrap_or(i16::MAX);
        let record = match key {
            0 => MetadataRecord::RegisterBroker(from.message(version)?),
            1 => MetadataRecord::UnregisterBroker(from.message(version)?),
            2 => MetadataRecord::Topic(from.message(version)?),
            3 => MetadataRecord::Partition(from.message(version)?),
            4 => MetadataRecord::Config(from.message(version)?),
            5 => MetadataRecord::PartitionChange(from.message(version)?),
            9 => MetadataRecord::RemoveTopic(from.message(version)?),
            12 => MetadataRecord::FeatureLevel(from.message(version)?),
            15 => MetadataRecord::ProducerIds(from.message(version)?),
            17 => MetadataRecord::BrokerRegistrationChange(from.message(version)?),
            20 => from.message(version).map(|NoOpRecord {}| MetadataRecord::NoOp)?,
            23 => {
                let BeginTransactionRecord { name } = from.message(version)?;
                MetadataRecord::BeginTransaction { name }
            }
            24 => from.message(version).map(|EndTransactionRecord {}| MetadataRecord::EndTransaction)?,
            25 => {
                let AbortTransactionRecord { reason } = from.message(version)?;
                MetadataRecord::AbortTransaction { reason }
            }
            27 => MetadataRecord::RegisterController(from.message(version)?),
            11 => MetadataRecord::UserScramCredential(from.message(version)?),
            14 => MetadataRecord::ClientQuota(from.message(version)?),
            18 => MetadataRecord::AccessControlEntry(from.message(version)?),
            19 => MetadataRecord::RemoveAccessControlEntry(from.message(version)?),
            22 => MetadataRecord::RemoveUserScramCredential(from.message(version)?),
            other => return Err(RecordError::UnknownType(other.into())),
        };
        match from.left() {
            0 => Ok(record),
            left => Err(RecordError::TrailingBytes { left }),
        }
    }
}

impl PartitionChangeRecord {
    /// A record without changes.
    #[must_use]
    pub fn new(topic: TopicId, partition: i32) -> Self {
        PartitionChangeRecord {
            partition,
            topic,
            isr: None,
            leader: None,
            replicas: None,
            removing: None,
            adding: None,
            recovery: None,
            elr: None,
            last_known_elr: None,
            directories: None,
        }
    }

    /// Whether the record changes nothing. Such a record is never written.
    #[must_use]
    pub fn is_no_op(&self) -> bool {
        *self == PartitionChangeRecord::new(self.topic, self.partition)
    }
}

impl BrokerRegistrationChangeRecord {
    /// A record without changes.
    #[must_use]
    pub fn new(broker: BrokerId, broker_epoch: BrokerEpoch) -> Self {
        BrokerRegistrationChangeRecord {
            broker,
            broker_epoch,
            fenced: None,
            in_controlled_shutdown: false,
            log_dirs: Vec::new(),
            cordoned_log_dirs: None,
        }
    }
}

/// [`PartitionChangeRecord::leader`]: -2 is "unchanged", -1 is "no leader".
impl Field for Option<Option<BrokerId>> {
    const MIN_SIZE: usize = 4;

    fn write(&self, to: &mut Writer<'_>) {
        self.map_or(-2, |leader| leader.map_or(-1, |id| id.0)).write(to);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        match i32::read(from)? {
            -2 => Ok(None),
            -1 => Ok(Some(None)),
            id if id >= 0 => Ok(Some(Some(NodeId(id)))),
            _ => Err(from.invalid()),
        }
    }
}

/// [`BrokerRegistrationChangeRecord::fenced`]: 1 is "fence", -1 is "unfence".
impl Field for Option<bool> {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        let code: i8 = match self {
            Some(true) => 1,
            None => 0,
            Some(false) => -1,
        };
        code.write(to);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        match i8::read(from)? {
            1 => Ok(Some(true)),
            0 => Ok(None),
            -1 => Ok(Some(false)),
            _ => Err(from.invalid()),
        }
    }
}

impl LeaderRecoveryState {
    /// Kafka's number.
    #[must_use]
    pub fn code(self) -> i8 {
        self as i8
    }
}

impl ConfigResourceType {
    /// The kind with this number on the wire.
    #[must_use]
    pub fn from_code(code: i8) -> Option<Self> {
        Some(match code {
            2 => ConfigResourceType::Topic,
            4 => ConfigResourceType::Broker,
            8 => ConfigResourceType::BrokerLogger,
            16 => ConfigResourceType::ClientMetrics,
            32 => ConfigResourceType::Group,
            _ => return None,
        })
    }
}

impl ConfigResource {
    #[must_use]
    pub fn topic(name: &TopicName) -> Self {
        ConfigResource { kind: ConfigResourceType::Topic, name: name.0.clone() }
    }

    #[must_use]
    pub fn broker(broker: BrokerId) -> Self {
        ConfigResource { kind: ConfigResourceType::Broker, name: broker.to_string().into() }
    }

    /// The defaults of all brokers. A broker's own configuration overrides them.
    #[must_use]
    pub fn all_brokers() -> Self {
        ConfigResource { kind: ConfigResourceType::Broker, name: "".into() }
    }
}

impl fmt::Display for ConfigResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {:?}", self.kind, &*self.name)
    }
}

impl Field for ConfigResource {
    const MIN_SIZE: usize = 2;

    fn write(&self, to: &mut Writer<'_>) {
        (self.kind as i8).write(to);
        self.name.write(to);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        let kind = ConfigResourceType::from_code(Field::read(from)?).ok_or(from.invalid())?;
        Ok(ConfigResource { kind, name: Field::read(from)? })
    }
}
