//! Creates `__remote_log_metadata` and writes to it. As in Kafka, the broker is an ordinary client of this topic.

use super::BACKOFF;
use crate::drivers::channel::Backoff;
use crate::drivers::forward::forward;
use crate::mailbox::peers;
use crate::node::Node;
use crate::protocol::{controller_api, timestamp};
use crate::remote::RemoteError;
use broker_core::metadata::{MetadataImage, required_settings};
use broker_types::{BrokerId, ErrorCode, LeaderEpoch, Offset, TopicIdPartition, TopicName};
use broker_wire::messages::convert::{from_error_code, text, to_topic_name};
use broker_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use broker_wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use broker_wire::messages::list_offsets_request::ListOffsetsPartition;
use broker_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use broker_wire::messages::{CreateTopicsRequest, IncrementalAlterConfigsRequest, ListOffsetsRequest, ProduceRequest};
use broker_wire::record_batch::{Compression, RecordBatchBuilder};
use broker_wire::records::remote::{RemoteRecord, home_of};
use broker_wire::{Request, Response};
use std::sync::Arc;
use std::time::Duration;

const PRODUCE_VERSION: i16 = 9;
/// With all special timestamps.
const LIST_OFFSETS_VERSION: i16 = 11;

pub(super) fn name() -> TopicName {
    TopicName::REMOTE_METADATA.into()
}

/// Returns when the topic exists.
pub(super) async fn create(node: &Arc<Node>) {
    let (settings, mut backoff) = (&node.config.tiering, Backoff::new(BACKOFF, Duration::from_secs(10)));
    let (retention, min_isr) = (settings.retention_ms.to_string(), settings.min_isr.to_string());
    let own = [("retention.ms", &*retention), ("retention.bytes", "-1"), ("min.insync.replicas", &min_isr)];
    let configs = required_settings(TopicName::REMOTE_METADATA).iter().chain(&own);
    let configs: Vec<_> = configs
        .map(|(key, value)| CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value))))
        .collect();
    let topic = CreatableTopic::default().with_name(to_topic_name(&name())).with_configs(configs);
    let topic = topic.with_num_partitions(settings.partitions).with_replication_factor(settings.replicas);
    let request =
        Request::CreateTopics(CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000));
    let exists = |image: &Arc<MetadataImage>| image.topic_by_name(&name()).is_some();
    let has_brokers = |image: &Arc<MetadataImage>| {
        exists(image)
            || image.brokers().values().filter(|broker| broker.is_active()).count() >= settings.replicas as usize
    };
    // With too few brokers, the controller's refusal explains why nothing is copied.
    node.env.until(node.env.mono() + Duration::from_secs(10), node.metadata.clone().wait_for(has_brokers)).await;
    while !exists(&node.image()) {
        let failed = |error: ErrorCode| controller_api::refused(&request, &error.into());
        if let Response::CreateTopics(response) =
            forward(node, None, controller_api::version(&request), request.clone(), true, failed).await
            && let Some(topic) = response.topics.first()
            && !matches!(from_error_code(topic.error_code), ErrorCode::None | ErrorCode::TopicAlreadyExists)
        {
            let (error, message) =
                (from_error_code(topic.error_code), topic.error_message.as_deref().unwrap_or_default());
            tracing::warn!(%error, "nothing is tiered until {} can be created: {message}", name());
        }
        backoff.pause(&*node.env).await;
    }
}

/// Changes one of its settings.
pub(super) async fn set(node: &Arc<Node>, key: &str, value: &str) -> Result<(), RemoteError> {
    const TOPIC: i8 = 2;
    let change = AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)));
    let resource = AlterConfigsResource::default().with_resource_type(TOPIC).with_resource_name(text(name().as_str()));
    let body = IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![change])]);
    let request = Request::IncrementalAlterConfigs(body);

    let failed = |error: ErrorCode| controller_api::refused(&request, &error.into());
    let answer = match forward(node, None, controller_api::version(&request), request.clone(), false, failed).await {
        Response::IncrementalAlterConfigs(mut body) => body.responses.pop(),
        _ => None,
    };
    let answer = answer.ok_or(refused(ErrorCode::UnknownServerError))?;
    match from_error_code(answer.error_code) {
        ErrorCode::None => Ok(()),
        error => Err(RemoteError::NotRecorded(answer.error_message.as_deref().unwrap_or(error.name()).to_owned())),
    }
}

pub(super) fn partitions(node: &Node) -> Result<Vec<TopicIdPartition>, RemoteError> {
    let image = node.image();
    let topic = image.topic_by_name(&name()).ok_or(refused(ErrorCode::UnknownTopicOrPartition))?;
    Ok(topic.partitions.keys().map(|&partition| TopicIdPartition { topic: topic.id, partition }).collect())
}

/// The partition that lists the segments of `partition`, and its leader.
pub(super) fn home(node: &Node, partition: TopicIdPartition) -> Result<(TopicIdPartition, BrokerId), RemoteError> {
    let image = node.image();
    let topic = image.topic_by_name(&name()).ok_or(refused(ErrorCode::UnknownTopicOrPartition))?;
    let home = TopicIdPartition { topic: topic.id, partition: home_of(partition, topic.partitions.len() as u32) };
    Ok((home, image.partition(home).and_then(|home| home.leader).ok_or(refused(ErrorCode::LeaderNotAvailable))?))
}

/// Waits until this broker has read what is committed now about the segments of a partition.
pub(super) async fn catch_up(node: &Node, partition: TopicIdPartition) -> Result<(), RemoteError> {
    if !node.config.settings.remote_storage {
        return Err(RemoteError::NoStore);
    }
    catch_up_with(node, home(node, partition)?.0).await
}

/// The same for all segments that `home` lists.
pub(super) async fn catch_up_with(node: &Node, home: TopicIdPartition) -> Result<(), RemoteError> {
    read_until(node, home, offset_of(node, home, timestamp::LATEST).await?).await
}

/// Asks the leader of `home` for its start or its end.
pub(super) async fn offset_of(node: &Node, home: TopicIdPartition, timestamp: i64) -> Result<Offset, RemoteError> {
    let leader =
        node.image().partition(home).and_then(|home| home.leader).ok_or(refused(ErrorCode::LeaderNotAvailable))?;
    let asked = ListOffsetsPartition { partition: home.partition, current_leader_epoch: None, timestamp };
    let found = list_offset(node, leader, ListOffsetsRequest::one(-1, 0, name(), asked)).await.map_err(refused)?;
    Ok(found.map_or(Offset::ZERO, |(offset, _)| offset))
}

/// Writes a record, and waits until this broker has read it. It is sent once: a repeated one could bring a deleted segment back.
pub(super) async fn record(node: &Node, record: &RemoteRecord) -> Result<(), RemoteError> {
    let (home, leader) = home(node, record.id().partition())?;
    let mut batch = RecordBatchBuilder::new(Compression::None);
    let pushed = record.encode().ok().and_then(|value| batch.push(node.env.wall().0, None, Some(&value), &[]).ok());
    let batch = pushed.and_then(|()| batch.build().ok()).ok_or(refused(ErrorCode::InvalidRecord))?;
    let data = PartitionProduceData::default().with_index(home.partition).with_records(Some(batch.into_bytes()));
    let data = TopicProduceData::default().with_name(to_topic_name(&name())).with_partition_data(vec![data]);
    let timeout = i32::try_from(node.config.settings.request_timeout.as_millis()).unwrap_or(i32::MAX);
    let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(timeout).with_topic_data(vec![data]);
    let answer =
        match peers::ask(&node.peers, leader, PRODUCE_VERSION, Request::Produce(request)).await.map_err(refused)? {
            Response::Produce(mut body) => body.responses.pop().and_then(|mut topic| topic.partition_responses.pop()),
            _ => None,
        };
    let answer = answer.ok_or(refused(ErrorCode::UnknownServerError))?;
    match from_error_code(answer.error_code) {
        ErrorCode::None => read_until(node, home, Offset(answer.base_offset) + 1).await,
        error => Err(refused(error)),
    }
}

/// Sends a request for one partition.
pub(super) async fn list_offset(
    node: &Node,
    leader: BrokerId,
    request: ListOffsetsRequest,
) -> Result<Option<(Offset, Option<LeaderEpoch>)>, ErrorCode> {
    let answer = match peers::ask(&node.peers, leader, LIST_OFFSETS_VERSION, Request::ListOffsets(request)).await? {
        Response::ListOffsets(mut body) => body.topics.pop().and_then(|mut topic| topic.partitions.pop()),
        _ => None,
    };
    let answer = answer.ok_or(ErrorCode::UnknownServerError)?;
    if answer.error.is_none() {
        Ok(answer.offset.map(|offset| (offset, answer.leader_epoch)))
    } else {
        Err(answer.error)
    }
}

async fn read_until(node: &Node, home: TopicIdPartition, end: Offset) -> Result<(), RemoteError> {
    let deadline = node.env.mono() + node.config.settings.request_timeout;
    node.env.until(deadline, node.remote.catalog.reaches(home, end)).await.ok_or(refused(ErrorCode::RequestTimedOut))
}

fn refused(error: ErrorCode) -> RemoteError {
    RemoteError::Refused(TopicName::REMOTE_METADATA, error)
}
