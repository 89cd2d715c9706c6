//! ListPartitionReassignments (KIP-455).

use crate::node::Node;
use broker_core::metadata::{PartitionRegistration, TopicImage};
use broker_types::lean::LeanSet;
use broker_wire::Response;
use broker_wire::messages::convert::{from_topic_name, to_broker_ids, to_topic_name};
use broker_wire::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use broker_wire::messages::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};

/// Lists the partitions whose replicas are being replaced, of all topics or of those asked for. Unknown topics are left out.
pub(super) fn list(node: &Node, body: &ListPartitionReassignmentsRequest) -> Response {
    let image = node.image();
    let topics: Vec<OngoingTopicReassignment> = match &body.topics {
        None => image.topics().values().filter_map(|topic| ongoing(topic, |_| true)).collect(),
        Some(asked) => {
            let found = asked.iter().filter_map(|asked| {
                let partitions: LeanSet<i32> = asked.partition_indexes.iter().copied().collect();
                ongoing(image.topic_by_name(&from_topic_name(&asked.name))?, |index| partitions.contains(&index))
            });
            found.collect()
        }
    };
    let response = ListPartitionReassignmentsResponse::default().with_error_message(None).with_topics(topics);
    Response::ListPartitionReassignments(response)
}

/// The reassignments of one topic; `None` without any.
fn ongoing(topic: &TopicImage, is_asked: impl Fn(i32) -> bool) -> Option<OngoingTopicReassignment> {
    let is_ongoing =
        |partition: &PartitionRegistration| !(partition.adding.is_empty() && partition.removing.is_empty());
    let partitions = topic.partitions.iter().filter(|(index, partition)| is_asked(**index) && is_ongoing(partition));
    let partitions = partitions.map(|(index, partition)| {
        OngoingPartitionReassignment::default()
            .with_partition_index(*index)
            .with_replicas(to_broker_ids(&partition.replicas))
            .with_adding_replicas(to_broker_ids(&partition.adding))
            .with_removing_replicas(to_broker_ids(&partition.removing))
    });
    let partitions: Vec<_> = partitions.collect();
    (!partitions.is_empty())
        .then(|| OngoingTopicReassignment::default().with_name(to_topic_name(&topic.name)).with_partitions(partitions))
}
