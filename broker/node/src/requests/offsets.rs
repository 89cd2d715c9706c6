//! ListOffsets, OffsetForLeaderEpoch and DeleteRecords.

use super::{ask_replicas, max_wait, resolve};
use crate::mailbox::replicas::{OffsetAnswer, ReplicaMessage};
use crate::node::Node;
use crate::protocol::timestamp;
use broker_core::metadata::TopicConfigs;
use broker_core::partition::{OffsetQuery, OffsetRequest, ReadLimit};
use broker_types::lean::LeanSet;
use broker_types::{ErrorCode, LeaderEpoch, Offset, TopicIdPartition, TopicName};
use broker_wire::Response;
use broker_wire::messages::convert::{from_leader_epoch, from_offset, from_topic_name, to_leader_epoch};
use broker_wire::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use broker_wire::messages::{
    DeleteRecordsRequest, DeleteRecordsResponse, ListOffsetsRequest, ListOffsetsResponse, OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse, delete_records_response, offset_for_leader_epoch_response,
};
use std::sync::Arc;
use std::time::Duration;

/// One partition's part of a request.
struct Asked {
    topic: TopicName,
    partition: i32,
    current_leader_epoch: Option<LeaderEpoch>,
    /// An error if the request is invalid.
    query: Result<OffsetQuery, ErrorCode>,
}

/// Asks the replicas about all partitions with one message. Returns one answer for each, in order.
async fn ask(node: &Node, asked: Vec<Asked>) -> std::vec::IntoIter<OffsetAnswer> {
    ask_within(node, asked, Duration::ZERO).await
}

/// The same with a `timeout` for searches in the object store (KIP-1075).
async fn ask_within(node: &Node, asked: Vec<Asked>, timeout: Duration) -> std::vec::IntoIter<OffsetAnswer> {
    let image = node.image();
    let mut seen = LeanSet::new();
    let mut requests = Vec::new();
    let errors = asked.into_iter().map(|asked| {
        let query = asked.query?;
        let topic = resolve(&image, &asked.topic, None)?;
        let partition = TopicIdPartition { topic, partition: asked.partition };
        if !seen.insert(partition) {
            return Err(ErrorCode::InvalidRequest);
        }
        requests.push((partition, OffsetRequest { current_leader_epoch: asked.current_leader_epoch, query }));
        Ok(())
    });
    let errors: Vec<Result<(), ErrorCode>> = errors.collect();
    let answers = if requests.is_empty() {
        Ok(Vec::new())
    } else {
        ask_replicas(node, |reply| ReplicaMessage::Offsets { requests, timeout, reply }).await
    };
    let mut answers = answers.map(Vec::into_iter);
    let answers = errors.into_iter().map(|error| {
        error?;
        answers.as_mut().map_err(|error| *error)?.next().expect("one for each request")
    });
    answers.collect::<Vec<_>>().into_iter()
}

pub(super) async fn list_offsets(node: &Arc<Node>, version: i16, body: ListOffsetsRequest) -> Response {
    let limit = match (body.replica_id, body.isolation_level) {
        (0.., _) => ReadLimit::LogEnd,
        (_, 1) => ReadLimit::LastStableOffset,
        _ => ReadLimit::HighWatermark,
    };
    let asked = body.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|asked| Asked {
            topic: topic.name.clone(),
            partition: asked.partition,
            current_leader_epoch: asked.current_leader_epoch,
            query: offset_query(version, asked.timestamp, limit),
        })
    });
    let mut answers = ask_within(node, asked.collect(), body.timeout).await;
    let topics = body.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|asked| {
            let (found, error) = match answers.next().expect("one for each partition") {
                Ok(found) => (found, ErrorCode::None),
                Err(error) => (None, error),
            };
            ListOffsetsPartitionResponse {
                partition: asked.partition,
                error,
                timestamp: found.and_then(|found| found.timestamp),
                offset: found.map(|found| found.offset),
                leader_epoch: found.and_then(|found| found.leader_epoch),
            }
        });
        ListOffsetsTopicResponse { partitions: partitions.collect(), name: topic.name }
    });
    Response::ListOffsets(ListOffsetsResponse { throttle_time_ms: 0, topics: topics.collect() })
}

/// What a timestamp asks for. Each special timestamp is refused in versions that are older than it.
fn offset_query(version: i16, timestamp: i64, limit: ReadLimit) -> Result<OffsetQuery, ErrorCode> {
    Ok(match timestamp {
        timestamp::LATEST => OffsetQuery::Latest(limit),
        timestamp::EARLIEST => OffsetQuery::Earliest,
        timestamp::MAX if version >= 7 => OffsetQuery::Timestamp { timestamp: None, limit },
        timestamp::EARLIEST_LOCAL if version >= 8 => OffsetQuery::EarliestLocal,
        timestamp::LATEST_TIERED if version >= 9 => OffsetQuery::Tiered,
        timestamp::EARLIEST_PENDING_UPLOAD if version >= 11 => OffsetQuery::PendingUpload,
        0.. => OffsetQuery::Timestamp { timestamp: Some(timestamp), limit },
        _ => return Err(ErrorCode::UnsupportedVersion),
    })
}

/// Returns where leader epochs end (KIP-101, KIP-320).
pub(super) async fn offset_for_leader_epoch(node: &Arc<Node>, body: OffsetForLeaderEpochRequest) -> Response {
    let asked = body.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| Asked {
            topic: from_topic_name(&topic.topic),
            partition: partition.partition,
            current_leader_epoch: from_leader_epoch(partition.current_leader_epoch),
            query: Ok(OffsetQuery::EndOfEpoch(from_leader_epoch(partition.leader_epoch))),
        })
    });
    let mut answers = ask(node, asked.collect()).await;
    let topics = body.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|asked| {
            let wire = offset_for_leader_epoch_response::EpochEndOffset::default()
                .with_partition(asked.partition)
                .with_leader_epoch(-1)
                .with_end_offset(-1);
            match answers.next().expect("one for each partition") {
                Ok(Some(end)) => {
                    wire.with_leader_epoch(to_leader_epoch(end.leader_epoch)).with_end_offset(end.offset.0)
                }
                Ok(None) => wire,
                Err(error) => wire.with_error_code(error.code()),
            }
        });
        offset_for_leader_epoch_response::OffsetForLeaderTopicResult::default()
            .with_topic(topic.topic.clone())
            .with_partitions(partitions.collect())
    });
    Response::OffsetForLeaderEpoch(OffsetForLeaderEpochResponse::default().with_topics(topics.collect()))
}

/// The pauses between questions for the log starts of the followers.
const PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// Moves log starts up. Waits until every live replica has done so, because one that has not could lead next, and would
/// return the deleted records.
pub(super) async fn delete_records(node: &Arc<Node>, body: DeleteRecordsRequest) -> Response {
    let asked = body.topics.iter().flat_map(|topic| {
        let name = from_topic_name(&topic.name);
        let allowed = check_deletable(node, &name);
        topic.partitions.iter().map(move |asked| {
            let before = allowed.and(match (asked.offset, from_offset(asked.offset)) {
                // Everything up to the high watermark.
                (-1, _) => Ok(None),
                (_, before) => before.map(Some).ok_or(ErrorCode::OffsetOutOfRange),
            });
            let partition = asked.partition_index;
            let before = before.and_then(|before| super::segment_list::limit_deletion(node, &name, partition, before));
            let query = before.map(|before| OffsetQuery::DeleteRecords { before });
            Asked { topic: name.clone(), partition, current_leader_epoch: None, query }
        })
    });
    let mut answers: Vec<OffsetAnswer> = ask(node, asked.collect()).await.collect();
    await_followers(node, &body, &mut answers).await;
    let mut answers = answers.into_iter();
    let topics = body.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|asked| {
            let wire = delete_records_response::DeleteRecordsPartitionResult::default()
                .with_partition_index(asked.partition_index);
            match answers.next().expect("one for each partition") {
                Ok(found) => wire.with_low_watermark(found.map_or(-1, |found| found.offset.0)),
                Err(error) => wire.with_low_watermark(-1).with_error_code(error.code()),
            }
        });
        delete_records_response::DeleteRecordsTopicResult::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions.collect())
    });
    Response::DeleteRecords(DeleteRecordsResponse::default().with_topics(topics.collect()))
}

/// Refuses topics whose oldest records may hold the current value of a key: internal ones, and those that are only compacted.
fn check_deletable(node: &Node, topic: &TopicName) -> Result<(), ErrorCode> {
    if topic.is_internal() {
        return Err(ErrorCode::InvalidTopicException);
    }
    let image = node.image();
    resolve(&image, topic, None)?;
    let configs = TopicConfigs::new(&image, topic, node.config.node_id, &node.config.given);
    if configs.has_policy("compact") && !configs.has_policy("delete") {
        Err(ErrorCode::PolicyViolation)
    } else {
        Ok(())
    }
}

/// Waits for the followers of the partitions whose leaders have deleted the records. Replaces the answers by REQUEST_TIMED_OUT
/// if that takes too long, and by the leader's error if it changes.
async fn await_followers(node: &Node, body: &DeleteRecordsRequest, answers: &mut [OffsetAnswer]) {
    let deadline = node.env.mono() + max_wait(node, body.timeout_ms);
    let partitions = body.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| (from_topic_name(&topic.name), partition.partition_index))
    });
    let partitions: Vec<(TopicName, i32)> = partitions.collect();
    // The index of each partition that still waits, and its new log start.
    let starts = answers.iter().enumerate();
    let mut waiting: Vec<(usize, Offset)> =
        starts.filter_map(|(index, answer)| Some((index, answer.ok()??.offset))).collect();
    let mut pause = PAUSE;
    loop {
        let asked = waiting.iter().map(|(index, _)| Asked {
            topic: partitions[*index].0.clone(),
            partition: partitions[*index].1,
            current_leader_epoch: None,
            query: Ok(OffsetQuery::LowWatermark),
        });
        let mut found = ask(node, asked.collect()).await;
        waiting.retain(|(index, log_start)| match found.next().expect("one for each partition") {
            Ok(low) => low.is_none_or(|low| low.offset < *log_start),
            Err(error) => {
                answers[*index] = Err(error);
                false
            }
        });
        if waiting.is_empty() {
            return;
        }
        if node.env.mono() >= deadline {
            waiting.iter().for_each(|(index, _)| answers[*index] = Err(ErrorCode::RequestTimedOut));
            return;
        }
        node.env.sleep(pause).await;
        pause = (pause * 2).min(MAX_PAUSE);
    }
}
