//! The response to a request that fails as a whole.

use broker_types::ErrorCode;
use broker_wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use broker_wire::messages::find_coordinator_response::Coordinator;
use broker_wire::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use broker_wire::messages::{FetchResponse, FindCoordinatorResponse, ProduceResponse, Route};
use broker_wire::{Request, Response};

/// The first version of FindCoordinator that has several keys (KIP-699).
const SEVERAL_KEYS: i16 = 4;

/// Returns `None` if the response has no place for an error, or if there is no response.
pub(crate) fn response(request: &Request, version: i16, error: ErrorCode) -> Option<Response> {
    let code = error.code();
    Some(match request {
        Request::Produce(body) if body.acks != 0 => {
            let topics = body.topic_data.iter().map(|topic| {
                let partitions = topic.partition_data.iter().map(|one| {
                    let result = PartitionProduceResponse::default().with_index(one.index).with_error_code(code);
                    result.with_base_offset(-1).with_error_message(None)
                });
                let named = TopicProduceResponse::default().with_name(topic.name.clone()).with_topic_id(topic.topic_id);
                named.with_partition_responses(partitions.collect())
            });
            Response::Produce(ProduceResponse::default().with_responses(topics.collect()))
        }
        // A request of a fetch session may list no partition.
        Request::Fetch(body) if !body.topics.is_empty() => {
            let topics = body.topics.iter().map(|topic| {
                let partitions = topic.partitions.iter().map(|one| {
                    PartitionData::default()
                        .with_partition_index(one.partition)
                        .with_error_code(code)
                        .with_high_watermark(-1)
                });
                let named =
                    FetchableTopicResponse::default().with_topic(topic.topic.clone()).with_topic_id(topic.topic_id);
                named.with_partitions(partitions.collect())
            });
            Response::Fetch(FetchResponse::default().with_responses(topics.collect()))
        }
        Request::FindCoordinator(_) if version < SEVERAL_KEYS => {
            let response = FindCoordinatorResponse::default().with_error_code(code);
            Response::FindCoordinator(response.with_node_id((-1).into()).with_port(-1))
        }
        Request::FindCoordinator(body) => {
            let keys = body.coordinator_keys.iter().map(|key| {
                Coordinator::default()
                    .with_key(key.clone())
                    .with_error_code(code)
                    .with_node_id((-1).into())
                    .with_port(-1)
            });
            Response::FindCoordinator(FindCoordinatorResponse::default().with_coordinators(keys.collect()))
        }
        Request::InitProducerId(_)
        | Request::ListOffsets(_)
        | Request::ShareFetch(_)
        | Request::ShareAcknowledge(_) => request.refused(error)?,
        _ if request.route() != Route::Node => request.refused(error)?,
        _ => return None,
    })
}
