//! Reassignments that must not change the replication factor (KIP-860).

use crate::workload::admin_requests::round::Round;
use crate::workload::admin_requests::topics::brokers;
use crate::workload::caller::ask;
use broker_types::ErrorCode as E;
use broker_wire::messages::AlterPartitionReassignmentsRequest;
use broker_wire::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use broker_wire::messages::convert::to_topic_name;

pub(super) async fn with_fixed_factor(round: &mut Round<'_>) -> Option<()> {
    let state = round.caller.scene.shared.view(|view| view.partition(round.topic.as_str(), 0).cloned())?;
    let replicas: Vec<i32> = state.replicas.iter().map(|replica| replica.0).collect();
    // The removal of a broker reassigns the partitions of all topics.
    if replicas.len() < 2 || round.caller.scenario.actions().any(|action| action.word() == "remove-broker") {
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
