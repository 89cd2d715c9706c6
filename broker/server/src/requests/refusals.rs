//! Responses to requests, or parts of them, that are refused before they reach their handler.

use crate::protocol::{controller_api, quorum_api};
use broker_core::{group, transaction};
use broker_types::ErrorCode;
use broker_wire::messages::groups::{OffsetDeleteTopicResult, PartitionResult};
use broker_wire::messages::transactions::{DescribedProducers, DescribedProducersPartition};
use broker_wire::messages::*;
use broker_wire::{Request, Response};

/// Takes the items that fail a check out of one list of a request. Returns a response for each.
pub(super) fn split<B: Clone, T>(
    body: &mut B,
    request: fn(B) -> Request,
    list: fn(&mut B) -> &mut Vec<T>,
    mut check: impl FnMut(&T) -> Result<(), ErrorCode>,
) -> Vec<Response> {
    let (mut kept, mut responses) = (Vec::new(), Vec::new());
    for item in std::mem::take(list(body)) {
        let Err(error) = check(&item) else {
            kept.push(item);
            continue;
        };
        let mut one = body.clone();
        list(&mut one).push(item);
        responses.push(refused(&request(one), error));
    }
    *list(body) = kept;
    responses
}

/// Whether it would change topics or settings, but has none.
pub(super) fn changes_nothing(request: &Request) -> bool {
    match request {
        Request::CreateTopics(body) => body.topics.is_empty(),
        Request::CreatePartitions(body) => body.topics.is_empty(),
        Request::DeleteTopics(body) => body.topics.is_empty() && body.topic_names.is_empty(),
        Request::AlterConfigs(body) => body.resources.is_empty(),
        Request::IncrementalAlterConfigs(body) => body.resources.is_empty(),
        _ => false,
    }
}

/// Adds one of the responses of [`split`] to that of the rest.
pub(super) fn merge(response: &mut Response, part: Response) {
    macro_rules! lists {
        ($($api:ident: $($field:tt).+,)*) => {
            match (response, part) {
                $((Response::$api(body), Response::$api(part)) => body.$($field).+.extend(part.$($field).+),)*
                (response, part) => tracing::error!(api = %response.api_key(), part = %part.api_key(), "cannot merge responses"),
            }
        };
    }
    lists! {
        ListOffsets: topics, OffsetForLeaderEpoch: topics, DeleteRecords: topics, DescribeProducers: topics,
        CreateTopics: topics, CreatePartitions: results, DeleteTopics: responses, DescribeConfigs: results,
        AlterConfigs: responses, IncrementalAlterConfigs: responses, OffsetCommit: topics, TxnOffsetCommit: topics,
        OffsetDelete: topics, OffsetFetch: groups.0, DescribeGroups: groups, ConsumerGroupDescribe: groups,
        DeleteGroups: results, DescribeTransactions: transactions,
    }
}

/// A response that has nothing but `error`, in each place where the API has one.
pub(super) fn refused(request: &Request, error: ErrorCode) -> Response {
    let code = error.code();
    macro_rules! only_code {
        ($api:ident, $body:ident) => {
            Response::$api($body::default().with_error_code(code))
        };
    }
    match request {
        Request::OffsetDelete(body) if error == ErrorCode::TopicAuthorizationFailed => {
            let topics = body.topics.iter().map(|topic| OffsetDeleteTopicResult {
                name: topic.name.clone(),
                partitions: topic.partitions.iter().map(|&partition| PartitionResult { partition, error }).collect(),
            });
            Response::OffsetDelete(OffsetDeleteResponse {
                error: ErrorCode::None,
                throttle_time_ms: 0,
                topics: topics.collect(),
            })
        }
        _ if request.is_about_groups() || request.api_key() == ApiKey::WriteTxnMarkers => {
            group::refused(request, error)
        }
        _ if request.is_about_transactions() || request.api_key() == ApiKey::InitProducerId => {
            transaction::refused(request, error)
        }
        Request::Vote(_) | Request::BeginQuorumEpoch(_) | Request::EndQuorumEpoch(_) => {
            quorum_api::refused(request, error)
        }
        Request::FetchSnapshot(_) => only_code!(FetchSnapshot, FetchSnapshotResponse),
        Request::Envelope(_) => {
            Response::Envelope(EnvelopeResponse::default().with_error_code(code).with_response_data(None))
        }
        Request::SaslHandshake(_) => only_code!(SaslHandshake, SaslHandshakeResponse),
        Request::SaslAuthenticate(_) => only_code!(SaslAuthenticate, SaslAuthenticateResponse),
        Request::DescribeAcls(_) => only_code!(DescribeAcls, DescribeAclsResponse),
        Request::DescribeCluster(_) => only_code!(DescribeCluster, DescribeClusterResponse),
        Request::DescribeClientQuotas(_) => only_code!(DescribeClientQuotas, DescribeClientQuotasResponse),
        Request::DescribeUserScramCredentials(_) => {
            only_code!(DescribeUserScramCredentials, DescribeUserScramCredentialsResponse)
        }
        Request::ListConfigResources(_) => only_code!(ListConfigResources, ListConfigResourcesResponse),
        Request::ListPartitionReassignments(_) => {
            only_code!(ListPartitionReassignments, ListPartitionReassignmentsResponse)
        }
        Request::DescribeLogDirs(_) => {
            Response::DescribeLogDirs(DescribeLogDirsResponse { throttle_time_ms: 0, error, results: Vec::new() })
        }
        Request::DescribeConfigs(body) => {
            let results = body.resources.iter().map(|one| {
                let result = describe_configs_response::DescribeConfigsResult::default()
                    .with_error_code(code)
                    .with_error_message(None);
                result.with_resource_type(one.resource_type).with_resource_name(one.resource_name.clone())
            });
            Response::DescribeConfigs(DescribeConfigsResponse::default().with_results(results.collect()))
        }
        _ => for_each_partition(request, error).unwrap_or_else(|| controller_api::refused(request, &error.into())),
    }
}

fn for_each_partition(request: &Request, error: ErrorCode) -> Option<Response> {
    let code = error.code();
    Some(match request {
        Request::ListOffsets(body) => {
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
        // The oldest versions have no error for the whole request.
        Request::Fetch(body) => {
            use fetch_response::{FetchableTopicResponse, PartitionData};
            let topics = body.topics.iter().map(|topic| {
                let partitions = topic
                    .partitions
                    .iter()
                    .map(|one| PartitionData::default().with_partition_index(one.partition).with_error_code(code));
                FetchableTopicResponse::default()
                    .with_topic(topic.topic.clone())
                    .with_topic_id(topic.topic_id)
                    .with_partitions(partitions.collect())
            });
            Response::Fetch(FetchResponse::default().with_error_code(code).with_responses(topics.collect()))
        }
        Request::OffsetForLeaderEpoch(body) => {
            use offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
            let topics = body.topics.iter().map(|topic| {
                let partitions = topic
                    .partitions
                    .iter()
                    .map(|one| EpochEndOffset::default().with_partition(one.partition).with_error_code(code));
                OffsetForLeaderTopicResult::default()
                    .with_topic(topic.topic.clone())
                    .with_partitions(partitions.collect())
            });
            Response::OffsetForLeaderEpoch(OffsetForLeaderEpochResponse::default().with_topics(topics.collect()))
        }
        Request::DeleteRecords(body) => {
            use delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
            let failed = DeleteRecordsPartitionResult::default().with_low_watermark(-1).with_error_code(code);
            let topics = body.topics.iter().map(|topic| {
                let partitions =
                    topic.partitions.iter().map(|one| failed.clone().with_partition_index(one.partition_index));
                DeleteRecordsTopicResult::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
            });
            Response::DeleteRecords(DeleteRecordsResponse::default().with_topics(topics.collect()))
        }
        Request::DescribeProducers(body) => {
            let one = |&partition: &i32| DescribedProducersPartition {
                partition,
                error,
                error_message: None,
                producers: Vec::new(),
            };
            let topics = body.topics.iter().map(|topic| DescribedProducers {
                topic: topic.topic.clone(),
                partitions: topic.partitions.iter().map(one).collect(),
            });
            Response::DescribeProducers(DescribeProducersResponse { throttle_time_ms: 0, topics: topics.collect() })
        }
        Request::AlterReplicaLogDirs(body) => {
            use alter_replica_log_dirs_response::{AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult};
            let one = |index: &i32| {
                AlterReplicaLogDirPartitionResult::default().with_partition_index(*index).with_error_code(code)
            };
            let results = body.dirs.iter().flat_map(|dir| &dir.topics).map(|topic| {
                AlterReplicaLogDirTopicResult::default()
                    .with_topic_name(topic.name.clone())
                    .with_partitions(topic.partitions.iter().map(one).collect())
            });
            Response::AlterReplicaLogDirs(AlterReplicaLogDirsResponse::default().with_results(results.collect()))
        }
        _ => return None,
    })
}
