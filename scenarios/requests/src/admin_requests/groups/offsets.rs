//! Committed offsets, and what administrators do with groups of either protocol.

use crate::admin_requests::round::{PARTITIONS, Round};
use crate::client::ask;
use broker_types::{CoordinatorKind, ErrorCode as E, LeaderEpoch, Offset};
use broker_wire::messages::groups::*;

/// The newest version with names of topics.
const BY_NAME: i16 = 9;
/// The member id and the generation of a client outside the group.
pub(crate) const OUTSIDER: (&str, i32) = ("", -1);

pub(crate) fn offset(partition: i32, offset: i64) -> OffsetCommitPartition {
    OffsetCommitPartition {
        partition,
        offset: Some(Offset(offset)),
        leader_epoch: Some(LeaderEpoch(0)),
        metadata: None,
    }
}

pub(crate) async fn commit(
    round: &mut Round<'_>,
    sender: (&str, i32),
    offset: OffsetCommitPartition,
    error: E,
) -> Option<()> {
    commit_with_version(round, BY_NAME, sender, offset, error).await
}

pub(crate) async fn commit_with_version(
    round: &mut Round<'_>,
    version: i16,
    (member, epoch): (&str, i32),
    one: OffsetCommitPartition,
    error: E,
) -> Option<()> {
    let what = format!("OffsetCommit of member {member:?} in epoch {epoch} for partition {}", one.partition);
    let body = OffsetCommitRequest {
        group: round.group.clone(),
        generation_or_member_epoch: epoch,
        member: member.into(),
        group_instance: None,
        retention_time_ms: None,
        topics: vec![OffsetCommitTopic { topic: TopicRef::Name(round.topic.clone()), partitions: vec![one] }],
    };
    let result = ask!(round, OffsetCommit, body, version).topics.pop()?.partitions.pop()?;
    round.expect(&what, result.error, error)
}

/// Fetches all offsets of the group.
pub(crate) async fn expect_offsets(round: &mut Round<'_>, expected: &[(i32, i64)]) -> Option<()> {
    let groups = OffsetFetchGroups(vec![OffsetFetchGroup {
        group: round.group.clone(),
        member: None,
        member_epoch: None,
        topics: None,
    }]);
    let (version, require_stable) = (round.caller.pick(&[7, 8, 9, 10])?, round.caller.below(2) == 0);
    let result = ask!(round, OffsetFetch, OffsetFetchRequest { groups, require_stable }, version).groups.0.pop()?;
    round.expect("OffsetFetch", result.error, E::None)?;
    let found: Vec<_> = result
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .map(|one| (one.partition, one.offset, one.leader_epoch))
        .collect();
    let expected = expected.iter().map(|(index, at)| (*index, Some(Offset(*at)), Some(LeaderEpoch(0))));
    round.caller.expect(&format!("the offsets of group {}", round.group), found, expected.collect())
}

pub(crate) async fn delete_offset(round: &mut Round<'_>, partition: i32, error: E) -> Option<()> {
    let topics = vec![OffsetDeleteTopic { name: round.topic.clone(), partitions: vec![partition] }];
    let result = ask!(round, OffsetDelete, OffsetDeleteRequest { group: round.group.clone(), topics });
    let found = result.topics.iter().flat_map(|topic| &topic.partitions).next().map_or(result.error, |one| one.error);
    round.expect("OffsetDelete", found, error)
}

pub(crate) async fn delete_group(round: &mut Round<'_>, error: E) -> Option<()> {
    let result = ask!(round, DeleteGroups, DeleteGroupsRequest { groups: vec![round.group.clone()] }).results.pop()?;
    round.expect("DeleteGroups", result.error, error)
}

pub(crate) async fn expect_listed(round: &mut Round<'_>, state: &str, kind: &str, expected: bool) -> Option<()> {
    let listed = ask!(round, ListGroups, ListGroupsRequest { states: vec![state.into()], types: vec![kind.into()] });
    round.expect("ListGroups", listed.error, E::None)?;
    let is_listed = listed.groups.iter().any(|one| one.group == round.group);
    // A broker that has stopped coordinating leaves the group out without an error.
    let still = ask!(
        round,
        DescribeGroups,
        DescribeGroupsRequest { groups: vec![round.group.clone()], include_authorized_operations: true },
        5
    )
    .groups
    .pop()?;
    round.expect("DescribeGroups", still.error, E::None)?;
    round.caller.expect(&format!("whether {} is among the {state} {kind} groups", round.group), is_listed, expected)
}

/// Removes a static member, as an administrator does.
pub(crate) async fn remove(round: &mut Round<'_>, instance: &str, error: E) -> Option<()> {
    let members =
        LeavingMembers(vec![LeavingMember { member: "".into(), group_instance: Some(instance.into()), reason: None }]);
    let result = ask!(round, LeaveGroup, LeaveGroupRequest { group: round.group.clone(), members });
    round.expect(
        &format!("LeaveGroup for instance {instance}"),
        result.members.first().map_or(result.error, |one| one.error),
        error,
    )
}

/// The group has the static member `one`, which reads the topic and has committed offset 7. Ends by deleting the group.
pub(crate) async fn with_member(round: &mut Round<'_>, kind: &str) -> Option<()> {
    commit(round, OUTSIDER, offset(0, 1), E::UnknownMemberId).await?;
    commit(round, ("stranger", 1), offset(0, 2), E::UnknownMemberId).await?;
    delete_offset(round, 0, E::GroupSubscribedToTopic).await?;
    delete_group(round, E::NonEmptyGroup).await?;
    expect_listed(round, "empty", kind, false).await?;
    remove(round, "stranger", E::UnknownMemberId).await?;
    remove(round, "one", E::None).await?;
    expect_listed(round, "empty", kind, true).await?;
    commit(round, OUTSIDER, offset(1, 8), E::None).await?;
    expect_offsets(round, &[(0, 7), (1, 8)]).await?;
    delete_group(round, E::None).await?;
    expect_offsets(round, &[]).await
}

pub(crate) async fn without_members(round: &mut Round<'_>) -> Option<()> {
    round.use_coordinator(CoordinatorKind::Group).await?;
    delete_group(round, E::GroupIdNotFound).await?;
    delete_offset(round, 0, E::GroupIdNotFound).await?;
    commit(round, ("stranger", 1), offset(0, 1), E::GroupIdNotFound).await?;
    commit(round, OUTSIDER, offset(0, 5), E::None).await?;
    commit(round, OUTSIDER, offset(1, 6), E::None).await?;
    commit(round, OUTSIDER, offset(0, 3), E::None).await?;
    commit(round, OUTSIDER, offset(PARTITIONS, 1), E::UnknownTopicOrPartition).await?;
    commit(round, ("stranger", 1), offset(0, 1), E::UnknownMemberId).await?;
    let limit = round.number("offset.metadata.max.bytes", 4096) as usize;
    if limit < 30_000 {
        let large = OffsetCommitPartition { metadata: Some("m".repeat(limit + 1).into()), ..offset(0, 9) };
        commit(round, OUTSIDER, large, E::OffsetMetadataTooLarge).await?;
    }
    expect_offsets(round, &[(0, 3), (1, 6)]).await?;
    expect_listed(round, "Empty", "consumer", false).await?;
    delete_offset(round, PARTITIONS, E::UnknownTopicOrPartition).await?;
    delete_offset(round, 0, E::None).await?;
    expect_offsets(round, &[(1, 6)]).await?;
    if round.caller.below(2) == 0 {
        delete_group(round, E::None).await?;
    } else {
        delete_offset(round, 1, E::None).await?;
    }
    expect_offsets(round, &[]).await
}
