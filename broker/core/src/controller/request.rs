//! Requests to the active controller and its responses.
//!
//! The names are Kafka's, and a wire `-1` is `None`. The response to a whole request is
//! `Result<ControllerResponse, Refusal>`. Requests about several topics or partitions have one result for each.

use super::{CredentialChange, FeatureUpdate, QuotaChange};
use crate::authorizer::AclFilter;
use crate::metadata::ConfigSource;
use broker_types::{
    BrokerEpoch, BrokerId, DirectoryId, ErrorCode, LeaderEpoch, NodeId, Offset, PartitionEpoch, ProducerId, TopicId,
    TopicIdPartition, TopicName, TopicPartition, Uuid,
};
use broker_wire::records::metadata::{Acl, ConfigResource, Endpoint, LeaderRecoveryState, SupportedFeature};
use std::sync::Arc;

/// Identifies a request. Chosen by the driver.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RequestId(pub u64);

/// Why a request, or one part of it, was refused.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Refusal {
    /// Kafka's error code; never `None`.
    pub error: ErrorCode,
    /// One sentence for people; empty where Kafka sends none.
    pub message: Box<str>,
}

impl Refusal {
    #[must_use]
    pub fn new(error: ErrorCode, message: impl Into<Box<str>>) -> Self {
        Refusal { error, message: message.into() }
    }
}

impl From<ErrorCode> for Refusal {
    fn from(error: ErrorCode) -> Self {
        Refusal { error, message: "".into() }
    }
}

/// A request to the active controller.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum ControllerRequest {
    /// Registers a broker process (KIP-631).
    RegisterBroker(RegisterBroker),
    /// Extends a broker's session and updates its state (KIP-631).
    BrokerHeartbeat(BrokerHeartbeat),
    /// Removes a broker from the cluster permanently.
    UnregisterBroker {
        broker: BrokerId,
    },
    /// Registers a controller's endpoints (KIP-919).
    RegisterController(RegisterController),
    CreateTopics {
        /// Each name may appear once.
        topics: Vec<NewTopic>,
        /// Check and place, but write nothing.
        validate_only: bool,
    },
    DeleteTopics {
        topics: Vec<TopicRef>,
    },
    CreatePartitions {
        /// Each name may appear once.
        topics: Vec<NewPartitions>,
        /// Check and place, but write nothing.
        validate_only: bool,
    },
    /// A leader proposes new ISRs (KIP-497, KIP-841, KIP-903).
    AlterPartition(AlterPartition),
    /// Allocates a block of producer ids to a broker (KIP-730).
    AllocateProducerIds {
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
    },
    /// Changes configuration values (KIP-133, KIP-339).
    IncrementalAlterConfigs {
        /// Each resource may appear once.
        resources: Vec<AlterConfigs>,
        /// Check, but write nothing.
        validate_only: bool,
    },
    /// Elects leaders (KIP-183, KIP-460).
    ElectLeaders {
        election: ElectionType,
        /// `None` for all partitions that need an election.
        partitions: Option<Vec<TopicPartition>>,
    },
    /// Changes the levels of features (KIP-584).
    UpdateFeatures {
        /// Each feature may appear once.
        updates: Vec<FeatureUpdate>,
        /// Check, but write nothing.
        validate_only: bool,
    },
    /// Starts, replaces or cancels moves of partitions (KIP-455).
    AlterPartitionReassignments {
        /// Each partition may appear once.
        partitions: Vec<Reassignment>,
        /// Whether a partition may end with another number of replicas (KIP-860).
        may_change_factor: bool,
    },
    /// Proposes this number of records without an effect. The driver may append control records in their place.
    ReserveOffsets(usize),
    /// Creates ACLs. One that exists counts as created.
    CreateAcls(Vec<Acl>),
    /// Deletes the ACLs that these filters match.
    DeleteAcls(Vec<AclFilter>),
    /// Sets and deletes SCRAM credentials (KIP-554). Each user may appear once.
    AlterCredentials(Vec<CredentialChange>),
    /// Sets and removes quotas (KIP-546).
    AlterQuotas {
        changes: Vec<QuotaChange>,
        validate_only: bool,
    },
    /// The heartbeat of a broker that has lost log directories (KIP-858).
    HeartbeatWithFailures {
        heartbeat: BrokerHeartbeat,
        failed: Vec<DirectoryId>,
    },
    /// A broker reports the log directories of its replicas (KIP-858).
    AssignReplicasToDirs {
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
        replicas: Vec<(TopicIdPartition, DirectoryId)>,
    },
}

impl ControllerRequest {
    /// Whether it changes topics or rights for a client. If the response is lost, the broker must not send such a request again
    /// on behalf of the client: the second attempt could fail because of the first (TOPIC_ALREADY_EXISTS), and the
    /// first may still arrive after it.
    #[must_use]
    pub fn changes_topics(&self) -> bool {
        match self {
            ControllerRequest::CreateTopics { validate_only, .. }
            | ControllerRequest::CreatePartitions { validate_only, .. }
            | ControllerRequest::IncrementalAlterConfigs { validate_only, .. } => !validate_only,
            ControllerRequest::AlterQuotas { validate_only, .. } => !validate_only,
            ControllerRequest::DeleteTopics { .. } | ControllerRequest::ReserveOffsets(_) => true,
            ControllerRequest::CreateAcls(_)
            | ControllerRequest::DeleteAcls(_)
            | ControllerRequest::AlterCredentials(_) => true,
            _ => false,
        }
    }

    /// Whether its response, even a refusal, depends on which topics exist and how many partitions they have.
    #[must_use]
    pub(crate) fn describes_topics(&self) -> bool {
        matches!(
            self,
            ControllerRequest::CreateTopics { .. }
                | ControllerRequest::CreatePartitions { .. }
                | ControllerRequest::DeleteTopics { .. }
        )
    }
}

/// See [`ControllerRequest::RegisterBroker`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct RegisterBroker {
    /// The broker's node id.
    pub broker: BrokerId,
    /// The cluster in its configuration.
    pub cluster_id: Arc<str>,
    /// A new random id for each process. It distinguishes a restarted broker from a repeated request.
    pub incarnation: Uuid,
    /// Where clients and brokers reach it; at least one.
    pub endpoints: Vec<Endpoint>,
    /// The supported feature levels.
    pub features: Vec<SupportedFeature>,
    pub rack: Option<Arc<str>>,
    /// Its online log directories.
    pub log_dirs: Vec<DirectoryId>,
    /// The epoch in its clean-shutdown file (KIP-966); `None` after an unclean stop.
    pub previous_epoch: Option<BrokerEpoch>,
}

/// See [`ControllerRequest::BrokerHeartbeat`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct BrokerHeartbeat {
    pub broker: BrokerId,
    /// The epoch its registration was given.
    pub broker_epoch: BrokerEpoch,
    /// Last metadata offset it has applied, inclusive; `None` before the first.
    pub metadata_offset: Option<Offset>,
    /// It wants to stay, or become, fenced.
    pub want_fence: bool,
    /// It wants to stop.
    pub want_shutdown: bool,
}

/// See [`ControllerRequest::RegisterController`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct RegisterController {
    /// The controller's node id.
    pub controller: NodeId,
    /// A new random id for each process.
    pub incarnation: Uuid,
    pub endpoints: Vec<Endpoint>,
    /// The supported feature levels.
    pub features: Vec<SupportedFeature>,
}

/// One topic to create.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct NewTopic {
    /// Not validated yet.
    pub name: TopicName,
    /// `None` for the default. Must be `None` with `assignments`.
    pub partitions: Option<i32>,
    /// `None` for the default. Must be `None` with `assignments`.
    pub replication_factor: Option<i16>,
    /// Replicas of each partition by index, preferred leader first. If empty, the controller places them.
    pub assignments: Vec<(i32, Vec<BrokerId>)>,
    /// Its configuration. `None` as a value is refused.
    pub configs: Vec<(Arc<str>, Option<Arc<str>>)>,
}

/// A topic as named in a request.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum TopicRef {
    /// This topic, and not a later one with the same name.
    Id(TopicId),
    /// The topic that has this name now.
    Name(TopicName),
}

/// Partitions to add to one topic.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct NewPartitions {
    pub name: TopicName,
    /// The new total number of partitions.
    pub count: i32,
    /// Replicas of each added partition. If `None`, the controller places them.
    pub assignments: Option<Vec<Vec<BrokerId>>>,
}

/// See [`ControllerRequest::AlterPartition`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct AlterPartition {
    /// The leader of all these partitions.
    pub broker: BrokerId,
    pub broker_epoch: BrokerEpoch,
    pub partitions: Vec<AlterOnePartition>,
}

/// One partition of an AlterPartition request.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct AlterOnePartition {
    pub partition: TopicIdPartition,
    /// The epoch in which the broker leads.
    pub leader_epoch: LeaderEpoch,
    /// The epoch of the registration on which the proposal is based.
    pub partition_epoch: PartitionEpoch,
    /// The proposed ISR. Each member has the broker epoch of its last fetch, if known (KIP-903).
    pub isr: Vec<(BrokerId, Option<BrokerEpoch>)>,
    /// Whether the leader is still recovering from an unclean election (KIP-704).
    pub recovery: LeaderRecoveryState,
}

/// Where one partition is to move.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Reassignment {
    pub partition: TopicPartition,
    /// The preferred leader first. `None` cancels the running move.
    pub replicas: Option<Vec<BrokerId>>,
}

/// Changes to one resource's configuration.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct AlterConfigs {
    pub resource: ConfigResource,
    /// Each key may appear once.
    pub changes: Vec<(Arc<str>, ConfigOp)>,
    /// Every other key returns to its default: AlterConfigs, the request before KIP-339.
    pub resets_others: bool,
}

/// One change of one configuration value.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum ConfigOp {
    Set(Arc<str>),
    /// Return to the default.
    Delete,
    /// Add elements to a list.
    Append(Arc<str>),
    /// Remove elements from a list.
    Subtract(Arc<str>),
}

/// The kind of a requested election.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum ElectionType {
    /// Elect the first replica, if it is in the ISR and alive.
    Preferred,
    /// Elect any live replica of a partition without a leader. This may lose acknowledged records.
    Unclean,
}

/// A deleted topic's id and name.
pub type DeletedTopic = (TopicId, TopicName);

/// The active controller's responses. Results have the order of the request.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum ControllerResponse {
    RegisterBroker {
        /// The offset of the registration's record.
        broker_epoch: BrokerEpoch,
    },
    BrokerHeartbeat(HeartbeatReply),
    UnregisterBroker,
    RegisterController,
    CreateTopics(Vec<(TopicName, Result<CreatedTopic, Refusal>)>),
    DeleteTopics(Vec<(TopicRef, Result<DeletedTopic, Refusal>)>),
    CreatePartitions(Vec<(TopicName, Result<(), Refusal>)>),
    AlterPartition(Vec<(TopicIdPartition, Result<AlteredPartition, ErrorCode>)>),
    /// The ids from `first` on, which no other broker ever gets.
    AllocateProducerIds {
        first: ProducerId,
        count: i32,
    },
    IncrementalAlterConfigs(Vec<(ConfigResource, Result<(), Refusal>)>),
    /// If the request named no partitions, only those that had an election.
    ElectLeaders(Vec<(TopicPartition, Result<(), Refusal>)>),
    /// All levels were changed.
    UpdateFeatures,
    /// The moves were started or cancelled. They may not have ended.
    AlterPartitionReassignments(Vec<(TopicPartition, Result<(), Refusal>)>),
    /// The offsets are committed.
    ReserveOffsets,
    CreateAcls(Vec<Result<(), Refusal>>),
    /// What each filter has matched.
    DeleteAcls(Vec<Result<Vec<Acl>, Refusal>>),
    /// One result for each user.
    AlterCredentials(Vec<(Arc<str>, Result<(), Refusal>)>),
    AlterQuotas(Vec<(crate::metadata::QuotaEntity, Result<(), Refusal>)>),
    /// Each replica has [`ErrorCode::None`], or the reason why it was not assigned.
    AssignReplicasToDirs(Vec<(TopicIdPartition, DirectoryId, ErrorCode)>),
}

/// A broker's state after its heartbeat.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct HeartbeatReply {
    /// Whether it has applied its own registration.
    pub caught_up: bool,
    pub fenced: bool,
    /// Whether it may stop: it leads nothing, and every live broker has applied that.
    pub should_shut_down: bool,
}

/// A topic that was created (or, with `validate_only`, could be).
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct CreatedTopic {
    /// Zero with `validate_only`.
    pub id: TopicId,
    pub partitions: i32,
    /// The number of replicas of its first partition.
    pub replication_factor: i16,
    pub configs: Vec<CreatedConfig>,
}

/// A value in effect for a new topic.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct CreatedConfig {
    pub key: &'static str,
    pub value: Arc<str>,
    pub source: ConfigSource,
}

/// A partition's registration after an accepted AlterPartition.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct AlteredPartition {
    pub leader: Option<BrokerId>,
    pub leader_epoch: LeaderEpoch,
    pub isr: Vec<BrokerId>,
    pub recovery: LeaderRecoveryState,
    /// Equal to the one in the request if nothing changed.
    pub partition_epoch: PartitionEpoch,
}
