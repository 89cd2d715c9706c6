//! DescribeLogDirs and AlterReplicaLogDirs. A broker has one log directory, so replicas cannot move.

use super::ask_replicas;
use crate::mailbox::replicas::{LogStats, ReplicaMessage};
use crate::node::Node;
use broker_types::{ErrorCode, TopicName};
use broker_wire::Response;
use broker_wire::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use broker_wire::messages::convert::{from_topic_name, to_topic_name};
use broker_wire::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use broker_wire::messages::{
    AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse, DescribeLogDirsRequest, DescribeLogDirsResponse,
};
use std::collections::{BTreeMap, BTreeSet};

/// What Kafka reports if the size of a volume is unknown.
const UNKNOWN: i64 = -1;

pub(super) async fn describe(node: &Node, body: DescribeLogDirsRequest) -> Response {
    let wanted = body.topics.map(|topics| {
        let partitions = topics.into_iter().flat_map(|topic| {
            let name = topic.topic;
            topic.partitions.into_iter().map(move |partition| (name.clone(), partition))
        });
        partitions.collect::<BTreeSet<_>>()
    });
    let log_dir = node.config.log_dir.to_string_lossy().into();
    let space = node.env.disk().space(&node.config.log_dir).await;
    let sizes = ask_replicas(node, ReplicaMessage::LogSizes).await;
    let result = match (space, sizes) {
        (Ok(space), Ok(sizes)) => {
            let mut topics: BTreeMap<TopicName, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
            for LogStats { partition: id, bytes: size, .. } in sizes {
                if wanted.as_ref().is_none_or(|wanted| wanted.contains(&(id.topic.clone(), id.partition))) {
                    let partition = id.partition;
                    let size = i64::try_from(size).unwrap_or(i64::MAX);
                    let described = DescribeLogDirsPartition { partition, size, offset_lag: 0, is_future: false };
                    topics.entry(id.topic).or_default().push(described);
                }
            }
            DescribeLogDirsResult {
                error: ErrorCode::None,
                log_dir,
                topics: topics
                    .into_iter()
                    .map(|(name, partitions)| DescribeLogDirsTopic { name, partitions })
                    .collect(),
                total_bytes: i64::try_from(space.total).unwrap_or(i64::MAX),
                usable_bytes: i64::try_from(space.free).unwrap_or(i64::MAX),
                is_cordoned: false,
            }
        }
        _ => DescribeLogDirsResult {
            error: ErrorCode::KafkaStorageError,
            log_dir,
            topics: Vec::new(),
            total_bytes: UNKNOWN,
            usable_bytes: UNKNOWN,
            is_cordoned: false,
        },
    };
    Response::DescribeLogDirs(DescribeLogDirsResponse {
        throttle_time_ms: 0,
        error: ErrorCode::None,
        results: vec![result],
    })
}

/// Accepts only the directory in which the replicas are.
pub(super) fn alter(node: &Node, body: &AlterReplicaLogDirsRequest) -> Response {
    let image = node.image();
    let mut topics: BTreeMap<TopicName, BTreeMap<i32, ErrorCode>> = BTreeMap::new();
    for dir in &body.dirs {
        let is_ours = node.config.log_dir.to_str() == Some(&*dir.path);
        for topic in &dir.topics {
            let name = from_topic_name(&topic.name);
            let known = image.topic_by_name(&name);
            for partition in &topic.partitions {
                let registration = known.and_then(|topic| topic.partitions.get(partition));
                let error = match registration {
                    _ if !is_ours => ErrorCode::LogDirNotFound,
                    None => ErrorCode::UnknownTopicOrPartition,
                    Some(registration) if registration.replicas.contains(&node.config.node_id) => ErrorCode::None,
                    Some(_) => ErrorCode::NotLeaderOrFollower,
                };
                // If a partition is to move to several directories, the last one counts.
                topics.entry(name.clone()).or_default().insert(*partition, error);
            }
        }
    }
    let results = topics.iter().map(|(name, partitions)| {
        let partitions = partitions.iter().map(|(partition, error)| {
            AlterReplicaLogDirPartitionResult::default().with_partition_index(*partition).with_error_code(error.code())
        });
        AlterReplicaLogDirTopicResult::default()
            .with_topic_name(to_topic_name(name))
            .with_partitions(partitions.collect())
    });
    Response::AlterReplicaLogDirs(AlterReplicaLogDirsResponse::default().with_results(results.collect()))
}
