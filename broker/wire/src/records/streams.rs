//! The values of the records of streams groups (KIP-1071), byte for byte as Kafka writes them.

use crate::schema::{Nullable, schema};
use broker_types::TopicName;
use std::sync::Arc;
use std::time::Duration;

schema! {
    pub struct StreamsGroupMetadataValue [0..=0, flexible 0..] {
        pub epoch: i32,
        pub metadata_hash: i64,
        /// The epoch of the topology, if all its topics exist.
        pub validated_topology_epoch: Option<i32> [0.., tag 0],
        /// The settings on which the assignment depends.
        pub assignment_configs: Vec<KeyValue> [0.., tag 1],
    }

    pub struct KeyValue {
        pub key: Arc<str>,
        pub value: Arc<str>,
    }

    pub struct StreamsGroupMemberMetadataValue [0..=0, flexible 0..] {
        pub instance: Option<Arc<str>>,
        pub rack: Option<Arc<str>>,
        pub client_id: Arc<str>,
        pub client_host: Arc<str>,
        pub rebalance_timeout: Option<Duration>,
        pub topology_epoch: i32,
        /// Members of one process share their state directory.
        pub process: Arc<str>,
        /// Where it answers interactive queries.
        pub endpoint: Nullable<Endpoint>,
        pub tags: Vec<KeyValue>,
    }

    pub struct Endpoint {
        pub host: Arc<str>,
        pub port: u16,
    }

    #[derive(Default)]
    pub struct Tasks [0..=0, flexible 0..] {
        pub active: Vec<TaskIds>,
        pub standby: Vec<TaskIds>,
        pub warmup: Vec<TaskIds>,
    }

    pub struct TaskIds {
        pub subtopology: Arc<str>,
        pub partitions: Vec<i32>,
    }

    pub struct StreamsGroupCurrentMemberAssignmentValue [0..=0, flexible 0..] {
        pub member_epoch: i32,
        pub previous_member_epoch: i32,
        /// 1 if stable, 2 with tasks to revoke, 3 while it waits for tasks of others.
        pub state: i8,
        pub active: Vec<OwnedTasks>,
        pub standby: Vec<OwnedTasks>,
        pub warmup: Vec<OwnedTasks>,
        pub revoking_active: Vec<OwnedTasks>,
        pub revoking_standby: Vec<OwnedTasks>,
        pub revoking_warmup: Vec<OwnedTasks>,
    }

    pub struct OwnedTasks {
        pub subtopology: Arc<str>,
        pub partitions: Vec<i32>,
        /// For each task, the member epoch in which it was assigned.
        pub assignment_epochs: Vec<i32> [0.., tag 0],
    }

    pub struct Topology [0..=0, flexible 0..] {
        pub epoch: i32,
        pub subtopologies: Vec<Subtopology>,
    }

    /// A part of an application that has one task for each partition of its sources.
    #[derive(Default)]
    pub struct Subtopology {
        pub id: Arc<str>,
        pub sources: Vec<TopicName>,
        pub source_patterns: Vec<Arc<str>>,
        pub changelogs: Vec<InternalTopic>,
        pub repartition_sinks: Vec<TopicName>,
        pub repartition_sources: Vec<InternalTopic>,
        pub copartitioned: Vec<CopartitionGroup>,
    }

    pub struct InternalTopic {
        pub name: TopicName,
        /// 0 if the broker derives the number.
        pub partitions: i32,
        /// 0 or -1 for the broker's default.
        pub replication_factor: i16,
        pub configs: Vec<KeyValue>,
    }

    /// Topics that need the same number of partitions, by their positions in the lists of the subtopology.
    pub struct CopartitionGroup {
        pub sources: Vec<i16>,
        pub source_patterns: Vec<i16>,
        pub repartition_sources: Vec<i16>,
    }
}
