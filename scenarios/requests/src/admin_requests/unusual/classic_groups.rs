//! Classic groups of other clients than consumers, members that change their protocols, and groups without a name.

use super::share_groups;
use crate::admin_requests::groups::classic_group::{begin, join};
use crate::admin_requests::groups::offsets::{commit, delete_offset, expect_offsets, offset};
use crate::admin_requests::groups::{consumer_group, streams_group};
use crate::admin_requests::round::Round;
use crate::client::ask;
use broker_core::coordinator::partition_of;
use broker_types::{CoordinatorKind, ErrorCode as E, MemberId};
use broker_wire::consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolPartitions};
use broker_wire::messages::groups::*;
use broker_wire::messages::share::ShareGroupHeartbeatRequest;
use bytes::Bytes;
use std::time::Duration;

/// The last version of JoinGroup in which a new member needs no second request (KIP-394).
pub(super) const WITHOUT_RESERVATION: i16 = 3;

/// The SyncGroup request of the member that has joined with `body`. As the leader, it assigns only to itself.
pub(super) fn sync_request(body: &JoinGroupRequest, joined: &JoinGroupResponse, assignment: Bytes) -> SyncGroupRequest {
    SyncGroupRequest {
        group: body.group.clone(),
        generation: joined.generation,
        member: joined.member.clone(),
        group_instance: body.group_instance.clone(),
        protocol_type: Some(body.protocol_type.clone()),
        protocol: body.protocols.first().map(|protocol| protocol.name.clone()),
        assignments: vec![SyncGroupAssignment { member: joined.member.clone(), assignment }],
    }
}

pub(super) async fn sync(round: &mut Round<'_>, what: &str, body: SyncGroupRequest, error: E) -> Option<Bytes> {
    let result = ask!(round, SyncGroup, body);
    round.expect(&format!("SyncGroup {what}"), result.error, error).map(|()| result.assignment)
}

/// Before version 3, the error of the only member is the error of the response.
pub(super) async fn leave(round: &mut Round<'_>, version: i16, member: &MemberId, error: E) -> Option<()> {
    let members = LeavingMembers(vec![LeavingMember { member: member.clone(), group_instance: None, reason: None }]);
    let result = ask!(round, LeaveGroup, LeaveGroupRequest { group: round.group.clone(), members }, version);
    let found = result.members.first().map_or(result.error, |member| member.error);
    round.expect(&format!("LeaveGroup v{version} of {member}"), found, error)
}

/// A worker of Kafka Connect has opaque subscriptions and assignments. No other kind of member may enter its group.
pub(super) async fn other_protocol_type(round: &mut Round<'_>) -> Option<()> {
    let consumer = begin(round).await?;
    let protocol = |name: &str| vec![JoinGroupProtocol { name: name.into(), metadata: Bytes::from_static(b"\xff") }];
    let worker = JoinGroupRequest {
        group_instance: None,
        protocol_type: "connect".into(),
        protocols: protocol("sessioned"),
        ..consumer
    };
    refused_joins(round, &worker).await?;

    let joined = ask!(round, JoinGroup, worker.clone(), WITHOUT_RESERVATION);
    round.expect("JoinGroup v3 of a worker", joined.error, E::None)?;
    let valid = sync_request(&worker, &joined, Bytes::from_static(b"\0\xff"));
    let as_consumer = SyncGroupRequest { protocol_type: Some("consumer".into()), ..valid.clone() };
    sync(round, "with another protocol type", as_consumer, E::InconsistentGroupProtocol).await?;
    let unnamed = SyncGroupRequest { protocol_type: None, protocol: None, ..valid.clone() };
    sync(round, "that names no protocol", unnamed, E::InconsistentGroupProtocol).await?;
    let assignment = sync(round, "of a worker", valid, E::None).await?;
    round.caller.expect("the assignment of a worker", &assignment[..], b"\0\xff")?;

    commit(round, (joined.member.as_str(), joined.generation), offset(0, 4), E::None).await?;
    delete_offset(round, 0, E::NonEmptyGroup).await?;
    if round.number("group.max.size", 2) > 1 {
        let stranger = JoinGroupRequest { protocols: protocol("eager"), ..worker.clone() };
        join(round, "without a common protocol", stranger, E::InconsistentGroupProtocol).await?;
        let reserved = join(round, "of a second worker", worker.clone(), E::MemberIdRequired).await?.member;
        leave(round, 3, &reserved, E::None).await?;
    }
    let first = consumer_group::begin(round).await?;
    consumer_group::beat(round, "into a group of workers", first, E::GroupIdNotFound).await?;
    share_groups::expect_refused_join(round, "a group of workers", E::GroupIdNotFound).await?;
    streams_group::expect_join(round, "into a group of workers", E::GroupIdNotFound).await?;

    leave(round, 1, &joined.member, E::None).await?;
    leave(round, 1, &joined.member, E::UnknownMemberId).await?;
    share_groups::expect_refused_join(round, "an empty classic group", E::GroupIdNotFound).await?;
    if streams_group::expect_join(round, "into an empty classic group", E::None).await? {
        join(round, "into a streams group", worker.clone(), E::InconsistentGroupProtocol).await?;
        streams_group::leave(round).await?;
        join(round, "into an empty streams group", worker, E::MemberIdRequired).await?;
    }
    expect_offsets(round, &[(0, 4)]).await
}

async fn refused_joins(round: &mut Round<'_>, valid: &JoinGroupRequest) -> Option<()> {
    let longest = round.time("group.max.session.timeout.ms", 1_800_000);
    if longest < Duration::from_secs(86_400) {
        let patient = JoinGroupRequest { session_timeout: longest + Duration::from_millis(1), ..valid.clone() };
        join(round, "with a long session", patient, E::InvalidSessionTimeout).await?;
    }
    for (what, body) in [
        ("without a protocol type", JoinGroupRequest { protocol_type: "".into(), ..valid.clone() }),
        ("without protocols", JoinGroupRequest { protocols: Vec::new(), ..valid.clone() }),
    ] {
        join(round, what, body, E::InconsistentGroupProtocol).await?;
    }
    Some(())
}

/// A static member restarts with another preferred assignor, as in a rolling upgrade (KAFKA-10284). Its assignor keeps
/// state in the assignment, so the group cannot change to the consumer protocol.
pub(super) async fn changed_protocols(round: &mut Round<'_>) -> Option<()> {
    let before = begin(round).await?;
    let partitions = vec![ConsumerProtocolPartitions { topic: round.topic.clone(), partitions: vec![0, 1] }];
    let user_data = Some(Bytes::from_static(b"state"));
    let assignment = ConsumerProtocolAssignment { partitions, user_data }.encode(3).ok()?;
    let first = join(round, "of the first member", before.clone(), E::None).await?;
    sync(round, "of the first member", sync_request(&before, &first, assignment.clone()), E::None).await?;
    commit(round, (first.member.as_str(), -1), offset(0, 1), E::IllegalGeneration).await?;
    commit_as_instance(round, E::FencedInstanceId).await?;
    if round.number("group.max.size", 2) == 1 {
        return Some(());
    }

    let mut after = before.clone();
    after.protocols.insert(0, JoinGroupProtocol { name: "sticky".into(), ..before.protocols[0].clone() });
    let second = join(round, "of a restarted member with another assignor", after.clone(), E::None).await?;
    round.caller.expect("the generation after a change of assignors", second.generation, first.generation + 1)?;
    sync(round, "of the former process", sync_request(&before, &first, assignment.clone()), E::FencedInstanceId)
        .await?;
    sync(round, "of the restarted member", sync_request(&after, &second, assignment), E::None).await?;

    let newcomer = ConsumerGroupHeartbeatRequest { instance: None, ..consumer_group::begin(round).await? };
    consumer_group::beat(round, "into a group with user data", newcomer, E::GroupIdNotFound).await?;
    leave(round, 2, &second.member, E::None).await
}

/// A consumer that assigns partitions itself has no member id, but can have the instance id of a member.
async fn commit_as_instance(round: &mut Round<'_>, error: E) -> Option<()> {
    let topic = OffsetCommitTopic { topic: TopicRef::Name(round.topic.clone()), partitions: vec![offset(0, 2)] };
    let body = OffsetCommitRequest {
        group: round.group.clone(),
        generation_or_member_epoch: -1,
        member: "".into(),
        group_instance: Some("one".into()),
        retention_time_ms: None,
        topics: vec![topic],
    };
    let result = ask!(round, OffsetCommit, body, 8).topics.pop()?.partitions.pop()?;
    round.expect("OffsetCommit with an instance id and no member id", result.error, error)
}

/// A second process takes a static member's instance id in the middle of a rebalance (KAFKA-8500).
pub(super) async fn replaced_during_rebalance(round: &mut Round<'_>) -> Option<()> {
    let body = begin(round).await?;
    let first = join(round, "of the first process", body.clone(), E::None).await?;
    if round.number("group.max.size", 2) == 1 {
        return Some(());
    }
    join(round, "of a second process before the assignment", body.clone(), E::None).await?;
    let rejoin = JoinGroupRequest { member: first.member, ..body };
    join(round, "of a replaced process", rejoin, E::FencedInstanceId).await.map(drop)
}

/// The leader assigns nothing to its only member, and a KIP-848 member then converts the group.
pub(super) async fn idle_member(round: &mut Round<'_>) -> Option<()> {
    let body = begin(round).await?;
    let joined = join(round, "of the first member", body.clone(), E::None).await?;
    let nothing = SyncGroupRequest { assignments: Vec::new(), ..sync_request(&body, &joined, Bytes::new()) };
    sync(round, "without assignments", nothing, E::None).await?;
    if round.number("group.consumer.max.size", 2) == 1 || round.setting("group.consumer.migration.policy").is_some() {
        return Some(());
    }
    let newcomer = ConsumerGroupHeartbeatRequest { instance: None, ..consumer_group::begin(round).await? };
    consumer_group::beat(round, "into a group with an idle member", newcomer, E::None).await.map(drop)
}

/// Only offsets may belong to a group without a name.
pub(super) async fn empty_names(round: &mut Round<'_>) -> Option<()> {
    let body = JoinGroupRequest { group: "".into(), group_instance: None, ..begin(round).await? };
    let beat = ConsumerGroupHeartbeatRequest { group: "".into(), ..consumer_group::begin(round).await? };
    let offsets = CoordinatorKind::Group.topic();
    let count = round.caller.scene.shared.view(|view| view.partition_count(offsets));
    round.use_leader(offsets, partition_of("", count as i32)).await?;

    let refused = join(round, "without a group", body.clone(), E::InvalidGroupId).await?;
    sync(round, "without a group", sync_request(&body, &refused, Bytes::new()), E::InvalidGroupId).await?;
    let heartbeat = HeartbeatRequest { group: "".into(), generation: 1, member: "first".into(), group_instance: None };
    let error = ask!(round, Heartbeat, heartbeat).error;
    round.expect("Heartbeat without a group", error, E::InvalidGroupId)?;
    let members = LeavingMembers(vec![LeavingMember { member: "first".into(), group_instance: None, reason: None }]);
    let error = ask!(round, LeaveGroup, LeaveGroupRequest { group: "".into(), members }).error;
    round.expect("LeaveGroup without a group", error, E::InvalidGroupId)?;

    consumer_group::beat(round, "without a group", beat, E::InvalidRequest).await?;
    let sharer = ShareGroupHeartbeatRequest { group: "".into(), ..share_groups::first_heartbeat(round) };
    share_groups::beat(round, "without a group", sharer, E::InvalidRequest).await?;
    super::transactions::empty_name(round).await
}
