//! The error responses to requests that a node answers by itself.

use crate::messages::transactions::{DescribedProducers, DescribedProducersPartition};
use crate::messages::*;
use broker_types::ErrorCode;

pub(crate) fn envelope(_: &EnvelopeRequest, error: ErrorCode) -> Response {
    Response::Envelope(EnvelopeResponse::default().with_error_code(error.code()).with_response_data(None))
}

pub(crate) fn describe_log_dirs(_: &DescribeLogDirsRequest, error: ErrorCode) -> Response {
    Response::DescribeLogDirs(DescribeLogDirsResponse { throttle_time_ms: 0, error, results: Vec::new() })
}

pub(crate) fn describe_configs(body: &DescribeConfigsRequest, error: ErrorCode) -> Response {
    let results = body.resources.iter().map(|one| {
        let result = describe_configs_response::DescribeConfigsResult::default()
            .with_error_code(error.code())
            .with_error_message(None);
        result.with_resource_type(one.resource_type).with_resource_name(one.resource_name.clone())
    });
    Response::DescribeConfigs(DescribeConfigsResponse::default().with_results(results.collect()))
}

pub(crate) fn list_offsets(body: &ListOffsetsRequest, error: ErrorCode) -> Response {
    use list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
    let one = |partition: i32| ListOffsetsPartitionResponse {
        partition,
        error,
        timestamp: None,
        offset: None,
        leader_epoch: None,
    };
    let topics = body.topics.iter().map(|topic| ListOffsetsTopicResponse {
        name: topic.name.clone(),
        partitions: topic.partitions.iter().map(|asked| one(asked.partition)).collect(),
    });
    Response::ListOffsets(ListOffsetsResponse { throttle_time_ms: 0, topics: topics.collect() })
}

pub(crate) fn fetch(body: &FetchRequest, error: ErrorCode) -> Response {
    use fetch_response::{FetchableTopicResponse, PartitionData};
    let topics = body.topics.iter().map(|topic| {
        let partitions = topic
            .partitions
            .iter()
            .map(|one| PartitionData::default().with_partition_index(one.partition).with_error_code(error.code()));
        FetchableTopicResponse::default()
            .with_topic(topic.topic.clone())
            .with_topic_id(topic.topic_id)
            .with_partitions(partitions.collect())
    });
    Response::Fetch(FetchResponse::default().with_error_code(error.code()).with_responses(topics.collect()))
}

pub(crate) fn offset_for_leader_epoch(body: &OffsetForLeaderEpochRequest, error: ErrorCode) -> Response {
    use offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
    let topics = body.topics.iter().map(|topic| {
        let partitions = topic
            .partitions
            .iter()
            .map(|one| EpochEndOffset::default().with_partition(one.partition).with_error_code(error.code()));
        OffsetForLeaderTopicResult::default().with_topic(topic.topic.clone()).with_partitions(partitions.collect())
    });
    Response::OffsetForLeaderEpoch(OffsetForLeaderEpochResponse::default().with_topics(topics.collect()))
}

pub(crate) fn delete_records(body: &DeleteRecordsRequest, error: ErrorCode) -> Response {
    use delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
    let failed = DeleteRecordsPartitionResult::default().with_low_watermark(-1).with_error_code(error.code());
    let topics = body.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|one| failed.clone().with_partition_index(one.partition_index));
        DeleteRecordsTopicResult::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
    });
    Response::DeleteRecords(DeleteRecordsResponse::default().with_topics(topics.collect()))
}

pub(crate) fn describe_producers(body: &DescribeProducersRequest, error: ErrorCode) -> Response {
    let one =
        |&partition: &i32| DescribedProducersPartition { partition, error, error_message: None, producers: Vec::new() };
    let topics = body.topics.iter().map(|topic| DescribedProducers {
        topic: topic.topic.clone(),
        partitions: topic.partitions.iter().map(one).collect(),
    });
    Response::DescribeProducers(DescribeProducersResponse { throttle_time_ms: 0, topics: topics.collect() })
}

pub(crate) fn alter_replica_log_dirs(body: &AlterReplicaLogDirsRequest, error: ErrorCode) -> Response {
    use alter_replica_log_dirs_response::{AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult};
    let one = |index: &i32| {
        AlterReplicaLogDirPartitionResult::default().with_partition_index(*index).with_error_code(error.code())
    };
    let results = body.dirs.iter().flat_map(|dir| &dir.topics).map(|topic| {
        AlterReplicaLogDirTopicResult::default()
            .with_topic_name(topic.name.clone())
            .with_partitions(topic.partitions.iter().map(one).collect())
    });
    Response::AlterReplicaLogDirs(AlterReplicaLogDirsResponse::default().with_results(results.collect()))
}
