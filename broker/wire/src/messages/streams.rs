//! The messages of streams groups (KIP-1071).

use super::groups::Nullable;
use super::transactions::TransactionPartitions;
pub use crate::records::streams::{
    CopartitionGroup, Endpoint, InternalTopic, KeyValue, Subtopology, TaskIds, Tasks, Topology,
};
use crate::schema::schema;
use broker_types::{ErrorCode, GroupId, MemberId, TopicName};
use std::sync::Arc;
use std::time::Duration;

schema! {
    /// In optional fields, `None` means that nothing has changed since the last heartbeat.
    pub struct StreamsGroupHeartbeatRequest [0..=0, flexible 0..] {
        pub group: GroupId,
        pub member: MemberId,
        /// 0 to join, -1 to leave.
        pub member_epoch: i32,
        pub endpoints_epoch: i32,
        pub instance: Option<Arc<str>>,
        pub rack: Option<Arc<str>>,
        pub rebalance_timeout: Option<Duration>,
        /// Only when the member joins.
        pub topology: Nullable<Topology>,
        pub active: Option<Vec<TaskIds>>,
        pub standby: Option<Vec<TaskIds>>,
        pub warmup: Option<Vec<TaskIds>>,
        pub process: Option<Arc<str>>,
        pub endpoint: Nullable<Endpoint>,
        pub tags: Option<Vec<KeyValue>>,
        pub task_offsets: Option<Vec<TaskOffset>>,
        pub task_end_offsets: Option<Vec<TaskOffset>>,
        /// All members should stop.
        pub shuts_down: bool,
    }

    pub struct TaskOffset {
        pub subtopology: Arc<str>,
        pub partition: i32,
        pub offset: i64,
    }

    #[derive(Default)]
    pub struct StreamsGroupHeartbeatResponse [0..=0, flexible 0..] {
        pub throttle_time_ms: i32,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub member: MemberId,
        pub member_epoch: i32,
        pub heartbeat_interval: Duration,
        pub acceptable_recovery_lag: i32,
        pub task_offset_interval: Duration,
        /// Why the group does not work, or not yet.
        pub status: Vec<Status> [nullable],
        /// `None` if the tasks have not changed.
        pub active: Option<Vec<TaskIds>>,
        pub standby: Option<Vec<TaskIds>>,
        pub warmup: Option<Vec<TaskIds>>,
        pub endpoints_epoch: i32,
        /// `None` if the member has those of this epoch.
        pub endpoints: Option<Vec<EndpointPartitions>>,
    }

    pub struct Status {
        pub code: i8,
        pub detail: Arc<str>,
    }

    pub struct EndpointPartitions {
        pub endpoint: Endpoint,
        pub active: Vec<TransactionPartitions>,
        pub standby: Vec<TransactionPartitions>,
    }

    pub struct StreamsGroupDescribeRequest [0..=0, flexible 0..] {
        pub groups: Vec<GroupId>,
        pub include_authorized_operations: bool,
    }

    pub struct StreamsGroupDescribeResponse [0..=0, flexible 0..] {
        pub throttle_time_ms: i32,
        pub groups: Vec<DescribedStreamsGroup>,
    }

    pub struct DescribedStreamsGroup {
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub group: GroupId,
        pub state: Arc<str>,
        pub epoch: i32,
        pub assignment_epoch: i32,
        pub topology: Nullable<DescribedTopology>,
        pub members: Vec<DescribedStreamsMember>,
        /// `i32::MIN` if not requested.
        pub authorized_operations: i32,
    }

    pub struct DescribedTopology {
        pub epoch: i32,
        pub subtopologies: Option<Vec<DescribedSubtopology>>,
    }

    pub struct DescribedSubtopology {
        pub id: Arc<str>,
        pub sources: Vec<TopicName>,
        pub repartition_sinks: Vec<TopicName>,
        pub changelogs: Vec<InternalTopic>,
        pub repartition_sources: Vec<InternalTopic>,
    }

    pub struct DescribedStreamsMember {
        pub member: MemberId,
        pub member_epoch: i32,
        pub instance: Option<Arc<str>>,
        pub rack: Option<Arc<str>>,
        pub client_id: Arc<str>,
        pub client_host: Arc<str>,
        pub topology_epoch: i32,
        pub process: Arc<str>,
        pub endpoint: Nullable<Endpoint>,
        pub tags: Vec<KeyValue>,
        pub task_offsets: Vec<TaskOffset>,
        pub task_end_offsets: Vec<TaskOffset>,
        pub assignment: Tasks,
        pub target: Tasks,
        pub is_classic: bool,
    }
}

impl StreamsGroupHeartbeatRequest {
    /// A heartbeat that reports no change.
    #[must_use]
    pub fn new(group: GroupId, member: MemberId, member_epoch: i32) -> Self {
        StreamsGroupHeartbeatRequest {
            group,
            member,
            member_epoch,
            endpoints_epoch: 0,
            instance: None,
            rack: None,
            rebalance_timeout: None,
            topology: Nullable(None),
            active: None,
            standby: None,
            warmup: None,
            process: None,
            endpoint: Nullable(None),
            tags: None,
            task_offsets: None,
            task_end_offsets: None,
            shuts_down: false,
        }
    }
}

impl Status {
    pub const STALE_TOPOLOGY: i8 = 0;
    pub const MISSING_SOURCE_TOPICS: i8 = 1;
    pub const INCORRECTLY_PARTITIONED_TOPICS: i8 = 2;
    pub const MISSING_INTERNAL_TOPICS: i8 = 3;
    pub const SHUTDOWN_APPLICATION: i8 = 4;
    pub const ASSIGNMENT_DELAYED: i8 = 5;

    /// Cuts `detail` to the longest string of the protocol.
    #[must_use]
    pub fn new(code: i8, detail: &str) -> Self {
        Status { code, detail: crate::schema::shortened(detail).into() }
    }
}

impl Subtopology {
    /// The topics that its tasks read.
    pub fn inputs(&self) -> impl Iterator<Item = &TopicName> {
        self.sources.iter().chain(self.repartition_sources.iter().map(|topic| &topic.name))
    }

    /// All topics that it names.
    pub fn topics(&self) -> impl Iterator<Item = &TopicName> {
        self.inputs().chain(&self.repartition_sinks).chain(self.changelogs.iter().map(|topic| &topic.name))
    }
}

impl DescribedStreamsGroup {
    pub fn subtopologies(&self) -> impl Iterator<Item = &DescribedSubtopology> {
        self.topology.0.iter().flat_map(|topology| topology.subtopologies.iter().flatten())
    }
}
