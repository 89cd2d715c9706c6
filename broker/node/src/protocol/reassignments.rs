//! AlterPartitionReassignments (KIP-455) between the wire and the controller.

use super::refusal::message;
use broker_core::controller::{ControllerRequest, Reassignment, Refusal};
use broker_types::{NodeId, TopicPartition};
use broker_wire::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use broker_wire::messages::convert::{from_topic_name, to_topic_name};
use broker_wire::messages::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse};

pub(super) fn request(body: &AlterPartitionReassignmentsRequest) -> ControllerRequest {
    let partitions = body.topics.iter().flat_map(|topic| {
        let name = from_topic_name(&topic.name);
        topic.partitions.iter().map(move |one| Reassignment {
            partition: TopicPartition { topic: name.clone(), partition: one.partition_index },
            // A negative id stays in the list, so that it is refused.
            replicas: one.replicas.as_ref().map(|replicas| replicas.iter().map(|id| NodeId(id.0)).collect()),
        })
    });
    ControllerRequest::AlterPartitionReassignments {
        partitions: partitions.collect(),
        may_change_factor: body.allow_replication_factor_change,
    }
}

pub(super) fn response(results: Vec<(TopicPartition, Result<(), Refusal>)>) -> AlterPartitionReassignmentsResponse {
    let mut topics: Vec<ReassignableTopicResponse> = Vec::new();
    for (partition, result) in results {
        let name = to_topic_name(&partition.topic);
        if topics.last().is_none_or(|topic| topic.name != name) {
            topics.push(ReassignableTopicResponse::default().with_name(name));
        }
        let wire = ReassignablePartitionResponse::default().with_partition_index(partition.partition);
        topics.last_mut().expect("just pushed").partitions.push(match result {
            Ok(()) => wire.with_error_message(None),
            Err(refusal) => wire.with_error_code(refusal.error.code()).with_error_message(message(&refusal)),
        });
    }
    AlterPartitionReassignmentsResponse::default().with_error_message(None).with_responses(topics)
}

pub(super) fn refused(refusal: &Refusal) -> AlterPartitionReassignmentsResponse {
    AlterPartitionReassignmentsResponse::default()
        .with_error_code(refusal.error.code())
        .with_error_message(message(refusal))
}
