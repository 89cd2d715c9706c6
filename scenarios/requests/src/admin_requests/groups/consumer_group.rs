//! A static member of a KIP-848 group, and requests that do not fit it.

use super::classic_group;
use super::offsets::{commit, offset, with_member};
use crate::admin_requests::patterns;
use crate::admin_requests::round::Round;
use crate::client::ask;
use broker_types::{CoordinatorKind, ErrorCode as E};
use broker_wire::consumer_protocol::ConsumerProtocolAssignment;
use broker_wire::messages::groups::{
    ConsumerGroupHeartbeatRequest as Beat, ConsumerGroupHeartbeatResponse, SyncGroupRequest, TopicPartitions,
};
use std::time::Duration;

pub(crate) async fn beat(
    round: &mut Round<'_>,
    what: &str,
    body: Beat,
    error: E,
) -> Option<ConsumerGroupHeartbeatResponse> {
    let result = ask!(round, ConsumerGroupHeartbeat, body);
    round.expect(&format!("ConsumerGroupHeartbeat {what}"), result.error, error).map(|()| result)
}

/// Returns a valid first heartbeat.
pub(crate) async fn begin(round: &mut Round<'_>) -> Option<Beat> {
    round.use_coordinator(CoordinatorKind::Group).await?;
    round.end_before(round.time("group.consumer.session.timeout.ms", 45_000));
    let first = Beat {
        group: round.group.clone(),
        member: "first".into(),
        member_epoch: 0,
        instance: Some("one".into()),
        rack: None,
        rebalance_timeout: Some(Duration::from_secs(30)),
        subscribed_topics: Some(vec![round.topic.clone()]),
        subscribed_regex: None,
        server_assignor: None,
        owned: Some(Vec::new()),
    };
    if round
        .setting("group.coordinator.rebalance.protocols")
        .is_some_and(|all| !all.to_lowercase().contains("consumer"))
    {
        return beat(round, "while the protocol is off", first, E::UnsupportedVersion).await.and(None);
    }
    Some(first)
}

/// Sends heartbeats until the member has partitions, which must be those of the round's topic. Returns its epoch.
pub(crate) async fn join(round: &mut Round<'_>, mut body: Beat) -> Option<i32> {
    let what = format!("of {} with the pattern {:?}", body.member, body.subscribed_regex);
    let since = round.caller.scene.now();
    loop {
        let result = beat(round, &what, body.clone(), E::None).await?;
        if let Some(assignment) = result.assignment.0.filter(|assignment| !assignment.partitions.is_empty()) {
            let all = vec![TopicPartitions { topic: round.topic_id, partitions: vec![0, 1] }];
            round.caller.expect(&format!("the assignment {what}"), assignment.partitions, all)?;
            return Some(result.member_epoch);
        }
        body.member_epoch = result.member_epoch;
        round.wait_for("the first assignment", since).await?;
    }
}

pub(crate) async fn membership(round: &mut Round<'_>) -> Option<()> {
    let first = begin(round).await?;
    let valid = || first.clone();
    for (what, body, error) in [
        ("without a member id", Beat { member: "".into(), ..valid() }, E::InvalidRequest),
        ("with an empty rack", Beat { rack: Some("".into()), ..valid() }, E::InvalidRequest),
        ("with epoch -3", Beat { member_epoch: -3, ..valid() }, E::InvalidRequest),
        ("without a timeout", Beat { rebalance_timeout: None, ..valid() }, E::InvalidRequest),
        ("without a subscription", Beat { subscribed_topics: None, ..valid() }, E::InvalidRequest),
        ("without a list of partitions", Beat { owned: None, ..valid() }, E::InvalidRequest),
        ("with an unknown assignor", Beat { server_assignor: Some("other".into()), ..valid() }, E::UnsupportedAssignor),
        ("for an unknown group", Beat { member_epoch: 1, ..valid() }, E::GroupIdNotFound),
    ] {
        beat(round, what, body, error).await?;
    }
    let epoch = join(round, valid()).await?;
    commit(round, ("first", epoch), offset(0, 7), E::None).await?;
    for other in [epoch - 1, epoch + 1] {
        commit(round, ("first", other), offset(0, 1), E::StaleMemberEpoch).await?;
    }
    let second = |member_epoch| Beat { member: "second".into(), member_epoch, ..valid() };
    beat(round, "with a future epoch", Beat { member_epoch: epoch + 1, ..valid() }, E::FencedMemberEpoch).await?;
    let has_room = round.number("group.consumer.max.size", 2) > 1;
    let unknown = if has_room { E::UnknownMemberId } else { E::GroupMaxSizeReached };
    beat(round, "of an unknown member", Beat { instance: None, ..second(epoch) }, unknown).await?;
    if has_room {
        beat(round, "with the instance of another member", second(epoch), E::FencedInstanceId).await?;
        beat(round, "that joins with an instance in use", second(0), E::UnreleasedInstanceId).await?;
        beat(round, "that leaves for a while", Beat { member_epoch: -2, ..valid() }, E::None).await?;
        join(round, second(0)).await?;
        beat(round, "of a replaced member", Beat { member_epoch: epoch, ..valid() }, E::FencedInstanceId).await?;
    }
    with_member(round, "consumer").await
}

/// A classic member takes the instance id of the only member. The group was stable, so the new member receives all
/// partitions without a rebalance.
pub(crate) async fn downgrade(round: &mut Round<'_>) -> Option<()> {
    let classic = classic_group::begin(round).await?;
    let first = begin(round).await?;
    round.end_before(classic.session_timeout);
    if round.number("group.consumer.max.size", 2) < 2 || round.setting("group.consumer.migration.policy").is_some() {
        return Some(());
    }
    join(round, first.clone()).await?;
    beat(round, "that leaves for a while", Beat { member_epoch: -2, ..first }, E::None).await?;

    let joined = classic_group::join(round, "in place of the last KIP-848 member", classic.clone(), E::None).await?;
    let body = SyncGroupRequest {
        group: classic.group,
        generation: joined.generation,
        member: joined.member,
        group_instance: classic.group_instance,
        protocol_type: None,
        protocol: None,
        assignments: Vec::new(),
    };
    let synced = ask!(round, SyncGroup, body, 3);
    round.expect("SyncGroup in place of the last KIP-848 member", synced.error, E::None)?;
    let topics = ConsumerProtocolAssignment::decode(&synced.assignment).map(|own| own.partitions).unwrap_or_default();
    let mut owned: Vec<i32> = topics.into_iter().flat_map(|topic| topic.partitions).collect();
    owned.sort_unstable();
    round.caller.expect("the partitions of a classic member that replaces the last other one", owned, vec![0, 1])
}

pub(crate) async fn pattern(round: &mut Round<'_>) -> Option<()> {
    let first = begin(round).await?;
    let with = |pattern: &str| Beat {
        subscribed_topics: Some(Vec::new()),
        subscribed_regex: Some(pattern.into()),
        ..first.clone()
    };
    for _ in 0..5 {
        let invalid = round.caller.pick(patterns::INVALID)?;
        beat(round, &format!("with the pattern {invalid}"), with(invalid), E::InvalidRegularExpression).await?;
    }
    let pattern = patterns::draw(round, true)?;
    let epoch = join(round, with(&pattern)).await?;
    commit(round, ("first", epoch), offset(0, 7), E::None).await?;
    with_member(round, "consumer").await
}
