//! The first member of a streams group (KIP-1071), and heartbeats that do not fit it.

use crate::admin_requests::round::Round;
use crate::client::ask;
use broker_types::{CoordinatorKind, ErrorCode as E};
use broker_wire::messages::groups::Nullable;
use broker_wire::messages::streams::{
    Endpoint, StreamsGroupHeartbeatRequest as Beat, StreamsGroupHeartbeatResponse, Subtopology, TaskIds, Topology,
};
use std::time::Duration;

pub(crate) async fn beat(
    round: &mut Round<'_>,
    what: &str,
    body: Beat,
    error: E,
) -> Option<StreamsGroupHeartbeatResponse> {
    let result = ask!(round, StreamsGroupHeartbeat, body);
    round.expect(&format!("StreamsGroupHeartbeat {what}"), result.error, error).map(|()| result)
}

fn first_heartbeat(round: &Round<'_>) -> Beat {
    let part = Subtopology { id: "0".into(), sources: vec![round.topic.clone()], ..Subtopology::default() };
    Beat {
        topology: Nullable(Some(Topology { epoch: 0, subtopologies: vec![part] })),
        rebalance_timeout: Some(Duration::from_secs(30)),
        process: Some("one".into()),
        endpoint: Nullable(Some(Endpoint { host: "one".into(), port: 80 })),
        active: Some(Vec::new()),
        standby: Some(Vec::new()),
        warmup: Some(Vec::new()),
        ..Beat::new(round.group.clone(), "first".into(), 0)
    }
}

/// Sends a first heartbeat, and checks its error. Returns `false` if the cluster has no streams groups.
pub(crate) async fn expect_join(round: &mut Round<'_>, what: &str, error: E) -> Option<bool> {
    match ask!(round, StreamsGroupHeartbeat, first_heartbeat(round)).error {
        E::UnsupportedVersion => Some(false),
        found => round.expect(&format!("StreamsGroupHeartbeat {what}"), found, error).map(|()| true),
    }
}

/// Joins, and sends heartbeats until the member has tasks. Returns its epoch.
pub(crate) async fn join(round: &mut Round<'_>) -> Option<i32> {
    let mut result = beat(round, "that joins", first_heartbeat(round), E::None).await?;
    round.caller.env.sleep(round.time("group.streams.initial.rebalance.delay.ms", 3000)).await;
    let since = round.caller.scene.now();
    while result.active.iter().flatten().next().is_none() {
        let body = Beat::new(round.group.clone(), "first".into(), result.member_epoch);
        result = beat(round, "that waits for tasks", body, E::None).await?;
        round.wait_for("the first assignment", since).await?;
    }
    Some(result.member_epoch)
}

pub(crate) async fn leave(round: &mut Round<'_>) -> Option<()> {
    let body = Beat::new(round.group.clone(), "first".into(), -1);
    beat(round, "that leaves", body, E::None).await.map(drop)
}

pub(crate) async fn membership(round: &mut Round<'_>) -> Option<()> {
    round.use_coordinator(CoordinatorKind::Group).await?;
    round.end_before(round.time("group.streams.session.timeout.ms", 45_000));
    let group = round.group.clone();
    let later = |epoch| Beat::new(group.clone(), "first".into(), epoch);

    // Settings and the release of Kafka decide whether there are such groups.
    let unknown = ask!(round, StreamsGroupHeartbeat, later(1)).error;
    if unknown == E::UnsupportedVersion {
        return Some(());
    }
    round.expect("StreamsGroupHeartbeat for an unknown group", unknown, E::GroupIdNotFound)?;

    let valid = first_heartbeat(round);
    let first = || valid.clone();
    let all = vec![TaskIds { subtopology: "0".into(), partitions: vec![0, 1] }];
    for (what, body) in [
        ("without a member id", Beat { member: "".into(), ..first() }),
        ("with an empty rack", Beat { rack: Some("".into()), ..first() }),
        ("with epoch -3", later(-3)),
        ("without a timeout", Beat { rebalance_timeout: None, ..first() }),
        ("without a topology", Beat { topology: Nullable(None), ..first() }),
        ("with a topology after the join", Beat { member_epoch: 1, ..first() }),
        ("that joins with tasks", Beat { active: Some(all.clone()), ..first() }),
        ("with one list of tasks", Beat { active: Some(Vec::new()), ..later(1) }),
    ] {
        beat(round, what, body, E::InvalidRequest).await?;
    }

    let has_tasks = |result: &StreamsGroupHeartbeatResponse| result.active.iter().flatten().next().is_some();
    let mut result = beat(round, "that joins", first(), E::None).await?;
    let delay = round.time("group.streams.initial.rebalance.delay.ms", 3000);
    if round.caller.scene.shared.behavior().has_known_timers && !delay.is_zero() {
        round.caller.expect("whether a new streams group assigns tasks before its delay", has_tasks(&result), false)?;
    }

    round.caller.env.sleep(delay).await;
    let since = round.caller.scene.now();
    while !has_tasks(&result) {
        result = beat(round, "that waits for tasks", later(result.member_epoch), E::None).await?;
        round.wait_for("the first assignment", since).await?;
    }
    round.caller.expect("the tasks of an only member", result.active, Some(all))?;

    let epoch = result.member_epoch;
    beat(round, "with a future epoch", later(epoch + 1), E::FencedMemberEpoch).await?;
    beat(round, "of an unknown member", Beat { member: "second".into(), ..later(epoch) }, E::UnknownMemberId).await?;
    if round.has_current_rules() {
        unsupported_changes(round, first(), later(epoch)).await?;
    }
    leave(round).await
}

/// Features of KIP-1071 that brokers lack so far, and changes that a running group does not allow.
async fn unsupported_changes(round: &mut Round<'_>, first: Beat, later: Beat) -> Option<()> {
    let tasks = |partition| Some(vec![TaskIds { subtopology: "0".into(), partitions: vec![partition] }]);
    let reporting = Beat { active: Some(Vec::new()), standby: Some(Vec::new()), warmup: Some(Vec::new()), ..later };
    let other = Subtopology { id: "1".into(), sources: vec![round.topic.clone()], ..Subtopology::default() };
    let topology = Nullable(Some(Topology { epoch: 0, subtopologies: vec![other] }));
    for (what, body) in [
        ("of a static member", Beat { instance: Some("one".into()), ..reporting.clone() }),
        ("with task offsets", Beat { task_offsets: Some(Vec::new()), ..reporting.clone() }),
        ("with the end offsets of tasks", Beat { task_end_offsets: Some(Vec::new()), ..reporting.clone() }),
        ("with a warm-up task", Beat { warmup: tasks(0), ..reporting.clone() }),
        ("with a task that does not exist", Beat { active: tasks(7), ..reporting }),
        ("with another topology", Beat { topology, ..first }),
    ] {
        beat(round, what, body, E::InvalidRequest).await?;
    }
    Some(())
}
