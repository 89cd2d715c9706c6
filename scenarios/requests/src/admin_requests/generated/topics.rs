//! A topic that is created, extended, moved and deleted.

use super::OPERATIONS;
use crate::admin_requests::round::Round;
use crate::admin_requests::topics::{TIMEOUT_MS, brokers, topic};
use crate::client::ask;
use broker_types::lean::LeanSet;
use broker_types::{ErrorCode as E, NodeId};
use broker_wire::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use broker_wire::messages::convert::{from_uuid, to_topic_name};
use broker_wire::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use broker_wire::messages::create_topics_request::CreatableReplicaAssignment;
use broker_wire::messages::delete_topics_request::DeleteTopicState;
use broker_wire::messages::metadata_request::MetadataRequestTopic;
use broker_wire::messages::{
    AlterPartitionReassignmentsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    ListPartitionReassignmentsRequest, MetadataRequest,
};
use reports::FaultKind;

/// The replicas of each partition. Empty while the topic does not exist.
type Model = Vec<Replicas>;

#[derive(Clone)]
enum Replicas {
    Known(Vec<i32>),
    /// The controller has placed this many.
    Placed(usize),
}

impl Replicas {
    fn len(&self) -> usize {
        match self {
            Replicas::Known(ids) => ids.len(),
            Replicas::Placed(count) => *count,
        }
    }
}

pub(crate) async fn play(round: &mut Round<'_>) -> Option<()> {
    // An operator who drains a broker moves every topic.
    if round.caller.has_step(&[FaultKind::AddBroker, FaultKind::RemoveBroker])
        || round.setting("delete.topic.enable").is_some()
    {
        return Some(());
    }
    let mut model = vec![Replicas::Placed(round.caller.scene.bootstrap.len().min(3)); 2];
    for _ in 0..OPERATIONS / 2 {
        round.use_controller();
        match round.caller.below(6) {
            0 => create(round, &mut model).await,
            1..=3 if model.is_empty() => create(round, &mut model).await,
            1 => delete(round, &mut model).await,
            2 | 4 => extend(round, &mut model).await,
            _ => reassign(round, &mut model).await,
        }?;
        compare(round, &mut model).await?;
    }
    (!model.is_empty()).then_some(())
}

/// Like [`Round::expect_code`]. A placement may be refused unless all brokers are active.
fn expect(round: &Round<'_>, request: &str, found: i16, expected: E) -> Option<()> {
    let is_refusal = [E::InvalidReplicationFactor, E::InvalidReplicaAssignment].map(E::code).contains(&found);
    let has_faults = round.caller.scenario.actions().next().is_some() || round.caller.scenario.network.loss.ppm > 0;
    (found == expected.code() || !is_refusal || !has_faults).then_some(())?;
    round.expect_code(request, found, expected)
}

fn draw_replicas(round: &mut Round<'_>, count: usize) -> Vec<i32> {
    let mut left: Vec<i32> = (1..=round.caller.scene.bootstrap.len() as i32).collect();
    (0..count).map(|_| left.remove(round.caller.below(left.len()))).collect()
}

fn draw_factor(round: &mut Round<'_>) -> usize {
    // The guarantees of a run can rest on two replicas.
    (2 + round.caller.below(2)).min(round.caller.scene.bootstrap.len())
}

/// Draws new partitions. Also returns their assignment, unless it is left to the controller.
fn draw_partitions(round: &mut Round<'_>, count: usize, factor: usize) -> (Model, Option<Vec<Vec<i32>>>) {
    if round.caller.below(2) == 0 {
        return (vec![Replicas::Placed(factor); count], None);
    }
    let assigned: Vec<_> = (0..count).map(|_| draw_replicas(round, factor)).collect();
    (assigned.iter().cloned().map(Replicas::Known).collect(), Some(assigned))
}

async fn create(round: &mut Round<'_>, model: &mut Model) -> Option<()> {
    let (count, factor, is_trial) = (1 + round.caller.below(3), draw_factor(round), round.caller.below(5) == 0);
    let (new, assigned) = draw_partitions(round, count, factor);
    let one = |(index, ids): (i32, &Vec<i32>)| {
        CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(brokers(ids))
    };
    let asked = match &assigned {
        Some(all) => topic(round.topic.as_str(), -1, -1).with_assignments((0..).zip(all).map(one).collect()),
        None => topic(round.topic.as_str(), count as i32, factor as i16),
    };
    let body = CreateTopicsRequest::default().with_timeout_ms(TIMEOUT_MS).with_validate_only(is_trial);
    let result = ask!(round, CreateTopics, body.with_topics(vec![asked])).topics.pop()?;
    let error = if model.is_empty() { E::None } else { E::TopicAlreadyExists };
    expect(round, &format!("CreateTopics of {count} partitions on {assigned:?}"), result.error_code, error)?;
    if error.is_none() && !is_trial {
        round.caller.expect(
            "whether a new topic has its predecessor's id",
            from_uuid(result.topic_id) == round.topic_id,
            false,
        )?;
        (*model, round.topic_id) = (new, from_uuid(result.topic_id));
    }
    Some(())
}

async fn extend(round: &mut Round<'_>, model: &mut Model) -> Option<()> {
    let is_uneven = model.iter().any(|replicas| replicas.len() != model[0].len());
    if is_uneven && !round.caller.scene.shared.behavior().extends_like_partition_0 {
        return Some(());
    }
    let (added, is_trial) = (round.caller.below(3), round.caller.below(5) == 0);
    let (new, assigned) = draw_partitions(round, added, model.first()?.len());
    let one = |ids: &Vec<i32>| CreatePartitionsAssignment::default().with_broker_ids(brokers(ids));
    let more = CreatePartitionsTopic::default()
        .with_name(to_topic_name(&round.topic))
        .with_count((model.len() + added) as i32)
        .with_assignments(assigned.as_ref().map(|all| all.iter().map(one).collect()));
    let body = CreatePartitionsRequest::default().with_timeout_ms(TIMEOUT_MS).with_validate_only(is_trial);
    let result = ask!(round, CreatePartitions, body.with_topics(vec![more])).results.pop()?;
    let error = if added == 0 { E::InvalidPartitions } else { E::None };
    expect(round, &format!("CreatePartitions of {added} more on {assigned:?}"), result.error_code, error)?;
    model.extend(new.into_iter().filter(|_| !is_trial));
    Some(())
}

async fn delete(round: &mut Round<'_>, model: &mut Model) -> Option<()> {
    let topics = vec![DeleteTopicState::default().with_name(Some(to_topic_name(&round.topic)))];
    let body = DeleteTopicsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(topics);
    let result = ask!(round, DeleteTopics, body).responses.pop()?;
    model.clear();
    round.expect_code("DeleteTopics", result.error_code, E::None)
}

/// Moves a partition, or cancels a move that has ended. Sometimes a second move replaces the first.
async fn reassign(round: &mut Round<'_>, model: &mut Model) -> Option<()> {
    let (index, name) = (round.caller.below(model.len() + 1), to_topic_name(&round.topic));
    let moves = if round.caller.scene.shared.behavior().can_replace_reassignment { 2 } else { 1 };
    for is_second in (0..=round.caller.below(moves)).map(|turn| turn > 0) {
        let factor = draw_factor(round);
        let target = (is_second || round.caller.below(5) > 0).then(|| draw_replicas(round, factor));
        let error = match (model.get_mut(index), &target) {
            (None, _) => E::UnknownTopicOrPartition,
            (_, None) => E::NoReassignmentInProgress,
            (Some(replicas), Some(target)) => {
                *replicas = Replicas::Known(target.clone());
                E::None
            }
        };
        let one = ReassignablePartition::default()
            .with_partition_index(index as i32)
            .with_replicas(target.as_deref().map(brokers));
        let topics = vec![ReassignableTopic::default().with_name(name.clone()).with_partitions(vec![one])];
        let body = AlterPartitionReassignmentsRequest::default().with_topics(topics);
        let result = ask!(round, AlterPartitionReassignments, body).responses.pop()?.partitions.pop()?;
        expect(round, &format!("the reassignment of partition {index} to {target:?}"), result.error_code, error)?;
    }
    loop {
        round.use_informed_broker().await?;
        let listed =
            ask!(round, ListPartitionReassignments, ListPartitionReassignmentsRequest::default().with_topics(None));
        round.expect_code("ListPartitionReassignments", listed.error_code, E::None)?;
        if listed.topics.iter().all(|topic| topic.name != name) {
            return Some(());
        }
        round.pause().await;
    }
}

async fn compare(round: &mut Round<'_>, model: &mut Model) -> Option<()> {
    round.use_informed_broker().await?;
    let topics = vec![MetadataRequestTopic::default().with_name(Some(to_topic_name(&round.topic)))];
    let body = MetadataRequest::default().with_allow_auto_topic_creation(false).with_topics(Some(topics));
    let found = ask!(round, Metadata, body).topics.pop()?;
    round.caller.expect(&format!("the partitions of {}", round.topic), found.partitions.len(), model.len())?;
    for one in found.partitions {
        let what = format!("the replicas of {}-{}", round.topic, one.partition_index);
        let ids: Vec<i32> = one.replica_nodes.iter().map(|id| id.0).collect();
        match std::mem::replace(model.get_mut(one.partition_index as usize)?, Replicas::Known(ids.clone())) {
            Replicas::Known(expected) => round.caller.expect(&what, ids, expected)?,
            Replicas::Placed(count) => {
                round.caller.expect(&format!("the number of {what}"), LeanSet::from_iter(&ids).len(), count)?;
                expect_spread(round, &what, &ids)?;
            }
        }
    }
    Some(())
}

/// Replicas are on as many racks as possible. A broker that shuts down is left out, so only a run without faults shows that.
fn expect_spread(round: &Round<'_>, what: &str, ids: &[i32]) -> Option<()> {
    let scenario = &round.caller.scenario;
    if scenario.actions().next().is_some() || scenario.network.loss.ppm > 0 {
        return Some(());
    }
    let racks = |nodes: &mut dyn Iterator<Item = NodeId>| {
        nodes.map(|node| scenario.cluster.rack_of(node)).collect::<LeanSet<_>>().len()
    };
    let expected = racks(&mut scenario.cluster.broker_ids()).min(ids.len());
    round.caller.expect(&format!("the racks of {what}"), racks(&mut ids.iter().copied().map(NodeId)), expected)
}
