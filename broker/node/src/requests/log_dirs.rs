//! DescribeLogDirs and AlterReplicaLogDirs (KIP-113).

use super::ask_replicas;
use crate::mailbox::replicas::{Placement, ReplicaMessage};
use crate::node::Node;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{ErrorCode, TopicIdPartition, TopicName};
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
use std::path::Path;

/// What Kafka reports if the size of a volume is unknown.
const UNKNOWN: i64 = -1;

pub(super) async fn describe(node: &Node, body: DescribeLogDirsRequest) -> Response {
    let wanted = body.topics.map(|topics| {
        let partitions = topics.into_iter().flat_map(|topic| {
            let name = topic.topic;
            topic.partitions.into_iter().map(move |partition| (name.clone(), partition))
        });
        partitions.collect::<LeanSet<_>>()
    });
    let mut logs = ask_replicas(node, ReplicaMessage::Placements).await;
    if let (Ok(logs), Some(wanted)) = (&mut logs, wanted) {
        logs.retain(|log| wanted.contains(&(log.name.topic.clone(), log.name.partition)));
    }
    let mut results = Vec::new();
    for index in 0..node.log_dirs.count() {
        let root = node.log_dirs.root(index);
        let mut result = DescribeLogDirsResult {
            error: ErrorCode::KafkaStorageError,
            log_dir: root.to_string_lossy().into(),
            topics: Vec::new(),
            total_bytes: UNKNOWN,
            usable_bytes: UNKNOWN,
            is_cordoned: false,
        };
        if node.log_dirs.is_online(index)
            && let (Ok(space), Ok(logs)) = (node.env.disk().space(root).await, &logs)
        {
            result.error = ErrorCode::None;
            result.topics = by_topic(logs.iter().filter(|log| log.directory == index));
            result.total_bytes = i64::try_from(space.total).unwrap_or(i64::MAX);
            result.usable_bytes = i64::try_from(space.free).unwrap_or(i64::MAX);
        }
        results.push(result);
    }
    Response::DescribeLogDirs(DescribeLogDirsResponse { throttle_time_ms: 0, error: ErrorCode::None, results })
}

fn by_topic<'a>(logs: impl Iterator<Item = &'a Placement>) -> Vec<DescribeLogDirsTopic> {
    let mut topics: LeanMap<TopicName, Vec<DescribeLogDirsPartition>> = LeanMap::new();
    for log in logs {
        topics.entry(log.name.topic.clone()).or_default().push(DescribeLogDirsPartition {
            partition: log.name.partition,
            size: i64::try_from(log.bytes).unwrap_or(i64::MAX),
            offset_lag: log.lag.unwrap_or(0),
            is_future: log.lag.is_some(),
        });
    }
    topics.into_iter().map(|(name, partitions)| DescribeLogDirsTopic { name, partitions }).collect()
}

/// Starts the moves, and does not wait for them.
pub(super) async fn alter(node: &Node, body: &AlterReplicaLogDirsRequest) -> Response {
    // If a partition is to move to several directories, the last one counts.
    let mut asked = LeanMap::new();
    for dir in &body.dirs {
        let target = (0..node.log_dirs.count()).find(|index| node.log_dirs.root(*index) == Path::new(&*dir.path));
        for topic in &dir.topics {
            let name = from_topic_name(&topic.name);
            asked.extend(topic.partitions.iter().map(|partition| ((name.clone(), *partition), target)));
        }
    }
    let image = node.image();
    let mut topics: LeanMap<TopicName, LeanMap<i32, ErrorCode>> = LeanMap::new();
    for ((name, index), target) in asked {
        let topic = image.topic_by_name(&name).filter(|topic| topic.partitions.contains_key(&index));
        let error = match (target, topic) {
            (None, _) => ErrorCode::LogDirNotFound,
            (Some(to), _) if !node.log_dirs.is_online(to) => ErrorCode::KafkaStorageError,
            (_, None) => ErrorCode::UnknownTopicOrPartition,
            (Some(to), Some(topic)) => {
                let partition = TopicIdPartition { topic: topic.id, partition: index };
                ask_replicas(node, |reply| ReplicaMessage::Move { partition, to, reply })
                    .await
                    .unwrap_or_else(|error| error)
            }
        };
        topics.entry(name).or_default().insert(index, error);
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
