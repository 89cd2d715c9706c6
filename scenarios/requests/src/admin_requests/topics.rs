//! CreateTopics, CreatePartitions and DeleteTopics.

use super::round::{PARTITIONS, Round};
use crate::client::{Caller, ask};
use broker_types::lean::LeanSet;
use broker_types::{ErrorCode as E, NodeId, TopicName};
use broker_wire::messages::convert::{from_error_code, from_uuid, text, to_topic_name, to_uuid};
use broker_wire::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use broker_wire::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig};
use broker_wire::messages::delete_topics_request::DeleteTopicState;
use broker_wire::messages::{BrokerId, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest};

pub(super) const TIMEOUT_MS: i32 = 5000;
/// `max.message.bytes` of a round's topic.
pub(super) const MAX_BATCH_BYTES: usize = 500;

pub(super) fn topic(name: &str, partitions: i32, replicas: i16) -> CreatableTopic {
    CreatableTopic::default()
        .with_name(to_topic_name(&name.into()))
        .with_num_partitions(partitions)
        .with_replication_factor(replicas)
}

fn config(key: &str, value: Option<&str>) -> Vec<CreatableTopicConfig> {
    vec![CreatableTopicConfig::default().with_name(text(key)).with_value(value.map(text))]
}

pub(super) fn brokers(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

fn replication_factor(round: &Round<'_>) -> usize {
    round.caller.scene.bootstrap.len().min(3)
}

/// The number of brokers that are registered and not fenced.
fn unfenced(round: &Round<'_>) -> usize {
    round.caller.scene.shared.view(|view| view.unfenced.values().filter(|is_unfenced| **is_unfenced).count())
}

pub(super) async fn create(round: &mut Round<'_>) -> Option<()> {
    let replicas = replication_factor(round);
    let new = topic(round.topic.as_str(), PARTITIONS, replicas as i16).with_configs(
        [config("cleanup.policy", Some("delete")), config("max.message.bytes", Some(&MAX_BATCH_BYTES.to_string()))]
            .concat(),
    );
    let created =
        ask!(round, CreateTopics, CreateTopicsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(vec![new]))
            .topics
            .pop()?;
    // Too few brokers are active.
    if matches!(from_error_code(created.error_code), E::InvalidReplicationFactor | E::InvalidReplicaAssignment) {
        return None;
    }
    round.expect_code("CreateTopics", created.error_code, E::None)?;
    round.topic_id = from_uuid(created.topic_id);
    round.caller.expect(
        "the size of a new topic",
        (created.num_partitions, created.replication_factor as usize),
        (PARTITIONS, replicas),
    )?;
    let first = round.caller.scene.shared.view(|view| view.partition(round.topic.as_str(), 0).cloned());
    let placed = first.filter(|first| first.reassigned <= 1)?.replicas;
    round.caller.expect("the different replicas of a new partition", LeanSet::from_iter(placed).len(), replicas)
}

pub(super) async fn refusals(round: &mut Round<'_>) -> Option<()> {
    let (own, new) = (round.topic.to_string(), format!("{}-new", round.topic));
    let assigned = |all: &[(i32, &[i32])]| {
        let one = |(index, ids): &(i32, &[i32])| {
            CreatableReplicaAssignment::default().with_partition_index(*index).with_broker_ids(brokers(ids))
        };
        topic(&new, -1, -1).with_assignments(all.iter().map(one).collect())
    };
    let too_many = round.caller.scene.bootstrap.len() as i16 + 1;
    for (what, topics, error) in [
        ("an existing name", vec![topic(&own, 1, 1)], E::TopicAlreadyExists),
        ("a colliding name", vec![topic(&own.replace('.', "_"), 1, 1)], E::InvalidTopicException),
        ("an empty name", vec![topic("", 1, 1)], E::InvalidTopicException),
        ("the name `..`", vec![topic("..", 1, 1)], E::InvalidTopicException),
        ("a slash in the name", vec![topic("a/b", 1, 1)], E::InvalidTopicException),
        ("a name of 250 characters", vec![topic(&"a".repeat(250), 1, 1)], E::InvalidTopicException),
        ("the name of the metadata log", vec![topic(TopicName::METADATA, 1, 1)], E::InvalidRequest),
        ("the same name twice", vec![topic(&new, 1, 1); 2], E::InvalidRequest),
        ("no partitions", vec![topic(&new, 0, 1)], E::InvalidPartitions),
        ("a million partitions", vec![topic(&new, 1_000_000, 1)], E::PolicyViolation),
        ("no replicas", vec![topic(&new, 1, 0)], E::InvalidReplicationFactor),
        ("more replicas than brokers", vec![topic(&new, 1, too_many)], E::InvalidReplicationFactor),
        ("an unknown key", vec![topic(&new, 1, 1).with_configs(config("color", Some("red")))], E::InvalidConfig),
        ("a key without a value", vec![topic(&new, 1, 1).with_configs(config("segment.ms", None))], E::InvalidConfig),
        ("an assignment and a size", vec![assigned(&[(0, &[1])]).with_num_partitions(1)], E::InvalidRequest),
        ("a gap in the assignment", vec![assigned(&[(0, &[1]), (2, &[1])])], E::InvalidReplicaAssignment),
        ("the same replica twice", vec![assigned(&[(0, &[1, 1])])], E::InvalidReplicaAssignment),
        ("an empty list of replicas", vec![assigned(&[(0, &[])])], E::InvalidReplicaAssignment),
        ("one partition twice", vec![assigned(&[(0, &[1]), (0, &[1])])], E::InvalidReplicaAssignment),
        ("an assignment and a factor", vec![assigned(&[(0, &[1])]).with_replication_factor(1)], E::InvalidRequest),
        ("a negative number of partitions", vec![topic(&new, -2, 1)], E::InvalidPartitions),
        ("a negative factor", vec![topic(&new, 1, -2)], E::InvalidReplicationFactor),
        ("an unknown broker", vec![assigned(&[(0, &[1, 999])])], E::InvalidReplicaAssignment),
        ("uneven partitions", vec![assigned(&[(0, &[1]), (1, &[1, 2])])], E::InvalidReplicaAssignment),
    ] {
        round.use_controller();
        let body = CreateTopicsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(topics);
        let result = ask!(round, CreateTopics, body).topics.pop()?;
        round.expect_code(&format!("CreateTopics with {what}"), result.error_code, error)?;
    }
    more_partitions(round).await
}

async fn more_partitions(round: &mut Round<'_>) -> Option<()> {
    let replicas: Vec<i32> = (1..=replication_factor(round) as i32).rev().collect();
    for (what, added, assigned, error) in [
        ("the present number", 0, None, E::InvalidPartitions),
        ("too few assignments", 2, Some(&replicas[..]), E::InvalidReplicaAssignment),
        ("too few replicas", 1, Some(&replicas[1..]), E::InvalidReplicaAssignment),
        ("an assignment", 1, Some(&replicas[..]), E::None),
    ] {
        let assignments = assigned.map(|ids| vec![CreatePartitionsAssignment::default().with_broker_ids(brokers(ids))]);
        let more = CreatePartitionsTopic::default()
            .with_name(to_topic_name(&round.topic))
            .with_count(PARTITIONS + added)
            .with_assignments(assignments);
        let result = ask!(
            round,
            CreatePartitions,
            CreatePartitionsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(vec![more])
        )
        .results
        .pop()?;
        // The removal of a broker can change the replication factor. The creation counts as the first assignment.
        let is_moved =
            |view: &scenarios_runner::cluster::View| Some(view.partition(round.topic.as_str(), 0)?.reassigned > 1);
        if round.caller.scene.shared.view(is_moved)?
            || error.is_none() && unfenced(round) < round.caller.scene.bootstrap.len().max(2)
        {
            return None;
        }
        // A new partition needs a replica for its ISR. A broker that shuts down is not fenced yet, but may not join one.
        let has_isr = round.caller.scene.shared.view(|view| replicas.iter().any(|id| view.is_active(NodeId(*id))));
        if error.is_none() && !has_isr && from_error_code(result.error_code) == E::InvalidReplicaAssignment {
            return None;
        }
        round.expect_code(&format!("CreatePartitions with {what}"), result.error_code, error)?;
    }
    let added = round.caller.scene.shared.view(|view| view.partition(round.topic.as_str(), PARTITIONS).cloned());
    if added.as_ref().is_some_and(|added| added.reassigned > 1) {
        return None;
    }
    let placed = added.map(|added| added.replicas);
    round.caller.expect(
        "the replicas of an assigned partition",
        placed.iter().flatten().map(|node| node.0).collect(),
        replicas,
    )
}

pub(super) async fn delete(round: &mut Round<'_>) -> Option<()> {
    round.use_controller();
    let is_disabled = round.setting("delete.topic.enable").is_some_and(|value| value.eq_ignore_ascii_case("false"));
    let by_id = DeleteTopicState::default().with_topic_id(to_uuid(round.topic_id));
    for (what, times, error) in
        [("the same id twice", 2, E::InvalidRequest), ("an id", 1, E::None), ("a deleted id", 1, E::UnknownTopicId)]
    {
        let body = DeleteTopicsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(vec![by_id.clone(); times]);
        let result = ask!(round, DeleteTopics, body).responses.pop()?;
        round.expect_code(
            &format!("DeleteTopics with {what}"),
            result.error_code,
            if is_disabled { E::TopicDeletionDisabled } else { error },
        )?;
    }
    (!is_disabled).then_some(())
}

/// Deletes the topic of a round that ended early. `None` if it may still exist.
pub(super) async fn clean_up(caller: &mut Caller, name: &TopicName) -> Option<()> {
    let topics = vec![DeleteTopicState::default().with_name(Some(to_topic_name(name)))];
    let result =
        ask!(caller, DeleteTopics, DeleteTopicsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(topics))
            .responses
            .pop()?;
    matches!(from_error_code(result.error_code), E::None | E::UnknownTopicOrPartition).then_some(())
}
