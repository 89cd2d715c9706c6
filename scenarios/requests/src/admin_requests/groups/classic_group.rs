//! A static member of a classic group, and requests that do not fit it.

use super::offsets::{commit, offset, with_member};
use crate::admin_requests::round::Round;
use crate::client::ask;
use broker_types::{CoordinatorKind, ErrorCode as E};
use broker_wire::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolPartitions, ConsumerProtocolSubscription,
};
use broker_wire::messages::groups::*;
use std::time::Duration;

pub(crate) async fn join(
    round: &mut Round<'_>,
    what: &str,
    body: JoinGroupRequest,
    error: E,
) -> Option<JoinGroupResponse> {
    let version = round.caller.pick(&[5, 7, 9])?;
    let joined = ask!(round, JoinGroup, body, version);
    round.expect(&format!("JoinGroup {what}"), joined.error, error).map(|()| joined)
}

async fn beat(round: &mut Round<'_>, member: &str, generation: i32, instance: &str, error: E) -> Option<()> {
    let body = HeartbeatRequest {
        group: round.group.clone(),
        generation,
        member: member.into(),
        group_instance: Some(instance.into()),
    };
    let result = ask!(round, Heartbeat, body);
    round.expect(&format!("Heartbeat of {member} as {instance} in generation {generation}"), result.error, error)
}

/// The shortest and the longest session.
fn limits(round: &Round<'_>) -> (Duration, Duration) {
    (round.time("group.min.session.timeout.ms", 6000), round.time("group.max.session.timeout.ms", 1_800_000))
}

/// Returns a valid first JoinGroup.
pub(crate) async fn begin(round: &mut Round<'_>) -> Option<JoinGroupRequest> {
    round.use_coordinator(CoordinatorKind::Group).await?;
    let (min, max) = limits(round);
    let session_timeout = Duration::from_secs(20).max(min).min(max);
    round.end_before(session_timeout);
    let subscription = ConsumerProtocolSubscription {
        topics: vec![round.topic.clone()],
        user_data: None,
        owned: Vec::new(),
        generation: None,
        rack: None,
    };
    let valid = JoinGroupRequest {
        group: round.group.clone(),
        session_timeout,
        rebalance_timeout: Some(session_timeout),
        member: "".into(),
        group_instance: Some("one".into()),
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupProtocol { name: "range".into(), metadata: subscription.encode(3).ok()? }],
        reason: None,
    };
    if min > max {
        return join(round, "while no session timeout is valid", valid, E::InvalidSessionTimeout).await.and(None);
    }
    Some(valid)
}

pub(crate) async fn membership(round: &mut Round<'_>) -> Option<()> {
    let (valid, (min, _)) = (begin(round).await?, limits(round));
    if let Some(session_timeout) = min.checked_sub(Duration::from_millis(1)) {
        join(
            round,
            "with a short session",
            JoinGroupRequest { session_timeout, ..valid.clone() },
            E::InvalidSessionTimeout,
        )
        .await?;
    }
    join(
        round,
        "of an unknown member",
        JoinGroupRequest { member: "stranger".into(), ..valid.clone() },
        E::UnknownMemberId,
    )
    .await?;
    let JoinGroupResponse { member, generation, leader, .. } =
        join(round, "of the first member", valid.clone(), E::None).await?;
    round.caller.expect("the leader of a group of one", &leader, &member)?;
    commit(round, (member.as_str(), generation), offset(0, 1), E::RebalanceInProgress).await?;
    let again = join(round, "again", JoinGroupRequest { member: member.clone(), ..valid.clone() }, E::None).await?;
    round.caller.expect("the generation after a repeated JoinGroup", again.generation, generation)?;
    sync(round, &again).await?;
    beat(round, member.as_str(), generation, "one", E::None).await?;
    beat(round, member.as_str(), generation - 1, "one", E::IllegalGeneration).await?;
    beat(round, member.as_str(), generation, "two", E::UnknownMemberId).await?;
    commit(round, (member.as_str(), generation), offset(0, 7), E::None).await?;
    for other in [generation - 1, generation + 1] {
        commit(round, (member.as_str(), other), offset(0, 2), E::IllegalGeneration).await?;
    }
    if round.number("group.max.size", 2) > 1 {
        let other =
            JoinGroupRequest { protocol_type: "connect".into(), group_instance: Some("two".into()), ..valid.clone() };
        join(round, "with another protocol type", other, E::InconsistentGroupProtocol).await?;
        let next = join(round, "of a restarted member", valid, E::None).await?;
        round.caller.expect("the generation after the restart of a static member", next.generation, generation)?;
        beat(round, member.as_str(), generation, "one", E::FencedInstanceId).await?;
    }
    with_member(round, "classic").await
}

async fn sync(round: &mut Round<'_>, joined: &JoinGroupResponse) -> Option<()> {
    let partitions = vec![ConsumerProtocolPartitions { topic: round.topic.clone(), partitions: vec![0, 1] }];
    let assignment = ConsumerProtocolAssignment { partitions, user_data: None }.encode(3).ok()?;
    for (ahead, protocol, error) in [
        (1, "range", E::IllegalGeneration),
        (0, "other", E::InconsistentGroupProtocol),
        (0, "range", E::None),
        (0, "range", E::None),
    ] {
        let body = SyncGroupRequest {
            group: round.group.clone(),
            generation: joined.generation + ahead,
            member: joined.member.clone(),
            group_instance: Some("one".into()),
            protocol_type: Some("consumer".into()),
            protocol: Some(protocol.into()),
            assignments: vec![SyncGroupAssignment { member: joined.member.clone(), assignment: assignment.clone() }],
        };
        let result = ask!(round, SyncGroup, body);
        round.expect(&format!("SyncGroup with protocol {protocol}, {ahead} generations ahead"), result.error, error)?;
        round.caller.expect(
            "whether SyncGroup has the assignment",
            result.assignment == assignment,
            error.is_none(),
        )?;
    }
    Some(())
}
