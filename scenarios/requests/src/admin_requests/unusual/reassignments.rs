//! Reassignments that must not change the replication factor (KIP-860), and requests of operators about unknown
//! topics.

use crate::admin_requests::round::Round;
use crate::admin_requests::topics::brokers;
use crate::client::ask;
use broker_types::ErrorCode as E;
use broker_wire::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use broker_wire::messages::convert::to_topic_name;
use broker_wire::messages::elect_leaders_request::TopicPartitions;
use broker_wire::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use broker_wire::messages::{
    AlterPartitionReassignmentsRequest, ElectLeadersRequest, ListPartitionReassignmentsRequest,
};
use reports::FaultKind;

pub(super) async fn with_fixed_factor(round: &mut Round<'_>) -> Option<()> {
    let state = round.caller.scene.shared.view(|view| view.partition(round.topic.as_str(), 0).cloned())?;
    let replicas: Vec<i32> = state.replicas.iter().map(|replica| replica.0).collect();
    // The removal of a broker reassigns the partitions of all topics.
    if replicas.len() < 2 || round.caller.has_step(&[FaultKind::RemoveBroker]) {
        return Some(());
    }

    for (target, error) in [(&replicas[1..], E::InvalidReplicationFactor), (&replicas[..], E::None)] {
        let partitions = vec![ReassignablePartition::default().with_replicas(Some(brokers(target)))];
        let topic = ReassignableTopic::default().with_name(to_topic_name(&round.topic)).with_partitions(partitions);
        let body = AlterPartitionReassignmentsRequest::default().with_allow_replication_factor_change(false);
        let mut result = ask!(round, AlterPartitionReassignments, body.with_topics(vec![topic]));
        let found = result.responses.pop()?.partitions.pop()?.error_code;
        round.expect_code(
            &format!("the reassignment of {replicas:?} to {target:?} with a fixed factor"),
            found,
            error,
        )?;
    }
    Some(())
}

pub(super) async fn of_unknown_topics(round: &mut Round<'_>) -> Option<()> {
    let unknown = to_topic_name(&format!("{}-absent", round.topic).as_str().into());
    let partitions = vec![ReassignablePartition::default().with_replicas(Some(brokers(&[1])))];
    let topics = vec![ReassignableTopic::default().with_name(unknown.clone()).with_partitions(partitions)];
    let body = AlterPartitionReassignmentsRequest::default().with_topics(topics);
    let found = ask!(round, AlterPartitionReassignments, body).responses.pop()?.partitions.pop()?.error_code;
    round.expect_code("the reassignment of an unknown topic", found, E::UnknownTopicOrPartition)?;

    let topics = vec![TopicPartitions::default().with_topic(unknown.clone()).with_partitions(vec![0])];
    let body = ElectLeadersRequest::default().with_topic_partitions(Some(topics));
    let found = ask!(round, ElectLeaders, body).replica_election_results.pop()?.partition_result.pop()?.error_code;
    round.expect_code("ElectLeaders for an unknown topic", found, E::UnknownTopicOrPartition)?;

    // The removal of a broker reassigns the partitions of all topics.
    if round.caller.has_step(&[FaultKind::RemoveBroker]) {
        return Some(());
    }
    let named = |name| ListPartitionReassignmentsTopics::default().with_name(name).with_partition_indexes(vec![0, 99]);
    let topics = [unknown, to_topic_name(&round.topic)].map(named).into();
    let listed =
        ask!(round, ListPartitionReassignments, ListPartitionReassignmentsRequest::default().with_topics(Some(topics)));
    round.expect_code("ListPartitionReassignments by name", listed.error_code, E::None)?;
    round.caller.expect("the listed reassignments of topics that have none", listed.topics.len(), 0)
}
