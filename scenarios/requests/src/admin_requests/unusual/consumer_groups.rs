//! KIP-848 groups whose members use old request versions, and groups that have reached their size limit.

use super::classic_groups::{WITHOUT_RESERVATION, sync, sync_request};
use super::share_groups;
use crate::admin_requests::groups::classic_group;
use crate::admin_requests::groups::consumer_group::{beat, begin, join};
use crate::admin_requests::groups::offsets::{commit_with_version, expect_offsets, offset};
use crate::admin_requests::round::Round;
use crate::client::ask;
use broker_types::ErrorCode as E;
use broker_wire::messages::groups::{
    ConsumerGroupHeartbeatRequest as Beat, JoinGroupRequest, LeaveGroupRequest, LeavingMember, LeavingMembers,
    SyncGroupRequest,
};
use broker_wire::messages::share::ShareGroupHeartbeatRequest;
use bytes::Bytes;

/// The last version of OffsetCommit without member epochs.
const WITHOUT_EPOCH: i16 = 8;

pub(super) async fn old_versions(round: &mut Round<'_>) -> Option<()> {
    let classic = JoinGroupRequest { group_instance: None, ..classic_group::begin(round).await? };
    let first = begin(round).await?;
    commit_with_version(round, WITHOUT_EPOCH, ("stranger", 1), offset(0, 1), E::IllegalGeneration).await?;
    beat(round, "with an empty instance id", Beat { instance: Some("".into()), ..first.clone() }, E::InvalidRequest)
        .await?;
    let dynamic_pause = Beat { member_epoch: -2, instance: None, ..first.clone() };
    beat(round, "of a dynamic member that leaves for a while", dynamic_pause, E::InvalidRequest).await?;

    let farewell = Beat { member_epoch: -1, instance: None, ..first.clone() };
    beat(round, "that leaves an unknown group", farewell, E::GroupIdNotFound).await?;

    let by_pattern =
        Beat { subscribed_topics: None, subscribed_regex: Some(round.topic.as_str().into()), ..first.clone() };
    let epoch = join(round, by_pattern.clone()).await?;
    commit_with_version(round, WITHOUT_EPOCH, ("first", epoch), offset(0, 2), E::UnsupportedVersion).await?;
    expect_offsets(round, &[]).await?;

    let unchanged = Beat { member_epoch: epoch, subscribed_regex: None, owned: None, ..by_pattern.clone() };
    let error = ask!(round, ConsumerGroupHeartbeat, unchanged, 0).error;
    round.expect("ConsumerGroupHeartbeat v0 with a timeout and no subscription", error, E::None)?;

    // The same process returns after a pause whose first response it has missed, and then replaces its pattern.
    for _ in 0..2 {
        beat(round, "that leaves for a while", Beat { member_epoch: -2, ..by_pattern.clone() }, E::None).await?;
    }
    let epoch = join(round, by_pattern.clone()).await?;
    let pattern = Some(format!("({})", round.topic).into());
    let changed = Beat { member_epoch: epoch, subscribed_regex: pattern, owned: None, ..by_pattern };
    beat(round, "with another pattern", changed, E::None).await?;
    if round.number("group.consumer.max.size", 3) < 3 || round.setting("group.consumer.migration.policy").is_some() {
        return Some(());
    }

    // Before KIP-1082, the coordinator chose the member id.
    let result = ask!(round, ConsumerGroupHeartbeat, Beat { member: "".into(), instance: None, ..first }, 0);
    round.expect("ConsumerGroupHeartbeat v0 without a member id", result.error, E::None)?;
    let has_id = result.member.is_some_and(|member| !member.as_str().is_empty());
    round.caller.expect("whether the coordinator has chosen a member id", has_id, true)?;
    old_classic_member(round, classic).await
}

/// A process with the classic protocol takes the instance id of a running KIP-848 member, as in a rollback.
pub(super) async fn replaced_by_classic_member(round: &mut Round<'_>) -> Option<()> {
    let classic = classic_group::begin(round).await?;
    let first = begin(round).await?;
    if round.number("group.consumer.max.size", 3) < 3 || round.setting("group.consumer.migration.policy").is_some() {
        return Some(());
    }
    let other = Beat { member: "second".into(), instance: None, ..first.clone() };
    let epoch = join(round, first.clone()).await?;
    let error = ask!(round, ConsumerGroupHeartbeat, other, 0).error;
    round.expect("ConsumerGroupHeartbeat v0 with a member id", error, E::None)?;

    classic_group::join(round, "with the instance id of a KIP-848 member", classic, E::None).await?;
    beat(round, "of a replaced member", Beat { member_epoch: epoch, ..first }, E::FencedInstanceId).await.map(drop)
}

async fn old_classic_member(round: &mut Round<'_>, valid: JoinGroupRequest) -> Option<()> {
    let worker = JoinGroupRequest { protocol_type: "connect".into(), ..valid.clone() };
    classic_group::join(round, "of a worker into a KIP-848 group", worker, E::InconsistentGroupProtocol).await?;
    let joined = ask!(round, JoinGroup, valid.clone(), WITHOUT_RESERVATION);
    round.expect("JoinGroup v3 into a KIP-848 group", joined.error, E::None)?;
    let mut stranger = valid.clone();
    stranger.protocols[0].name = "sticky".into();
    classic_group::join(round, "without a common assignor", stranger, E::InconsistentGroupProtocol).await?;

    let fitting = SyncGroupRequest { assignments: Vec::new(), ..sync_request(&valid, &joined, Bytes::new()) };
    for (what, body) in [
        ("with another protocol type", SyncGroupRequest { protocol_type: Some("connect".into()), ..fitting.clone() }),
        ("with another assignor", SyncGroupRequest { protocol: Some("sticky".into()), ..fitting }),
    ] {
        sync(round, what, body, E::InconsistentGroupProtocol).await?;
    }

    let leaving = LeavingMember { member: joined.member, group_instance: None, reason: None };
    let members = LeavingMembers(vec![leaving; 2]);
    let result = ask!(round, LeaveGroup, LeaveGroupRequest { group: round.group.clone(), members });
    let first_error = result.members.first().map_or(result.error, |member| member.error);
    round.expect("LeaveGroup that names a member twice", first_error, E::None)
}

/// Applies to clusters in which one kind of group has room for only one member, or cannot change its protocol.
pub(super) async fn full_groups(round: &mut Round<'_>) -> Option<()> {
    let classic = classic_group::begin(round).await?;
    let second_classic = JoinGroupRequest { group_instance: Some("two".into()), ..classic.clone() };
    let first = begin(round).await?;
    let second = Beat { member: "second".into(), instance: None, ..first.clone() };
    match round.caller.below(3) {
        0 if round.number("group.max.size", 2) == 1 => {
            let joined = classic_group::join(round, "of the first member", classic, E::None).await?;
            classic_group::join(round, "into a full group", second_classic, E::GroupMaxSizeReached).await?;
            if round.setting("group.consumer.migration.policy") == Some("disabled") {
                beat(round, "into a classic group that cannot change", second, E::GroupIdNotFound).await?;
            }
            super::classic_groups::leave(round, 3, &joined.member, E::None).await
        }
        1 if round.number("group.consumer.max.size", 2) == 1 => {
            join(round, first).await?;
            beat(round, "into a full group", second, E::GroupMaxSizeReached).await?;
            classic_group::join(round, "into a full KIP-848 group", second_classic, E::GroupMaxSizeReached).await?;
            Some(())
        }
        2 if round.number("group.share.max.size", 2) == 1 => {
            let first = share_groups::first_heartbeat(round);
            share_groups::beat(round, "that joins", first.clone(), E::None).await?;
            let second = ShareGroupHeartbeatRequest { member: "second".into(), ..first };
            share_groups::beat(round, "into a full group", second, E::GroupMaxSizeReached).await.map(drop)
        }
        _ => Some(()),
    }
}
