//! Share groups (KIP-932) that an operator resets and deletes, and acknowledgements that do not fit the locks.

use crate::admin_requests::groups::offsets::{OUTSIDER, commit, delete_group, offset};
use crate::admin_requests::records::produce;
use crate::admin_requests::round::{PARTITIONS, Round};
use crate::client::ask;
use broker_types::{CoordinatorKind, ErrorCode as E, Offset};
use broker_wire::messages::share::*;
use broker_wire::record_batch::{Compression, RecordBatchBuilder};
use std::time::Duration;

/// The codes of acknowledgements.
const ACCEPT: i8 = 1;
const RENEW: i8 = 4;
/// The session epoch that closes a share session.
const CLOSE: i32 = -1;

pub(super) fn first_heartbeat(round: &Round<'_>) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        group: round.group.clone(),
        member: "first".into(),
        member_epoch: 0,
        rack: None,
        subscribed_topics: Some(vec![round.topic.clone()]),
    }
}

/// `None` also if share groups are off.
pub(super) async fn beat(
    round: &mut Round<'_>,
    what: &str,
    body: ShareGroupHeartbeatRequest,
    error: E,
) -> Option<ShareGroupHeartbeatResponse> {
    let result = ask!(round, ShareGroupHeartbeat, body);
    if result.error == E::UnsupportedVersion {
        return None;
    }
    round.expect(&format!("ShareGroupHeartbeat {what}"), result.error, error).map(|()| result)
}

pub(super) async fn expect_refused_join(round: &mut Round<'_>, group: &str, error: E) -> Option<()> {
    let body = first_heartbeat(round);
    beat(round, &format!("into {group}"), body, error).await.map(drop)
}

/// `None` if no other workload uses share groups, so that their coordinators may not exist.
pub(super) async fn begin(round: &mut Round<'_>) -> Option<()> {
    let count = round.caller.scene.shared.view(|view| view.partition_count(CoordinatorKind::Share.topic()));
    if count == 0 {
        return None;
    }
    round.use_coordinator(CoordinatorKind::Group).await?;
    round.end_before(round.time("group.share.session.timeout.ms", 45_000));
    Some(())
}

async fn reset(round: &mut Round<'_>, partition: i32, error: E) -> Option<()> {
    let partitions = vec![NewStart { partition, start: Some(Offset::ZERO) }];
    let topics = vec![NewStarts { name: round.topic.clone(), partitions }];
    let body = AlterShareGroupOffsetsRequest { group: round.group.clone(), topics };
    let result = ask!(round, AlterShareGroupOffsets, body);
    let of_partition = result.topics.iter().flat_map(|topic| &topic.partitions).next();
    let found = of_partition.map(|result| result.error).filter(|error| !error.is_none()).unwrap_or(result.error);
    round.expect(&format!("AlterShareGroupOffsets for partition {partition}"), found, error)
}

async fn delete_offsets(round: &mut Round<'_>, error: E) -> Option<()> {
    let topics = vec![TopicToForget { name: round.topic.clone() }];
    let body = DeleteShareGroupOffsetsRequest { group: round.group.clone(), topics };
    let result = ask!(round, DeleteShareGroupOffsets, body);
    round.expect("DeleteShareGroupOffsets", result.topics.first().map_or(result.error, |topic| topic.error), error)
}

pub(super) async fn administration(round: &mut Round<'_>) -> Option<()> {
    type Beat = ShareGroupHeartbeatRequest;
    begin(round).await?;
    let first = first_heartbeat(round);
    for (what, body) in [
        ("without a member id", Beat { member: "".into(), ..first.clone() }),
        ("with an empty rack", Beat { rack: Some("".into()), ..first.clone() }),
        ("with epoch -2", Beat { member_epoch: -2, ..first.clone() }),
        ("without a subscription", Beat { subscribed_topics: Some(Vec::new()), ..first.clone() }),
    ] {
        beat(round, what, body, E::InvalidRequest).await?;
    }

    let mut result = beat(round, "that joins", first.clone(), E::None).await?;
    let unchanged = |member_epoch| Beat { member_epoch, subscribed_topics: None, ..first.clone() };
    let since = round.caller.scene.now();
    while result.assignment.0.as_ref().is_none_or(|assignment| assignment.partitions.is_empty()) {
        round.wait_for("the first assignment", since).await?;
        result = beat(round, "that waits for partitions", unchanged(result.member_epoch), E::None).await?;
    }
    beat(round, "without a change", unchanged(result.member_epoch), E::None).await?;

    commit(round, OUTSIDER, offset(0, 1), E::GroupIdNotFound).await?;
    reset(round, 0, E::NonEmptyGroup).await?;
    delete_offsets(round, E::NonEmptyGroup).await?;
    delete_group(round, E::NonEmptyGroup).await?;
    beat(round, "that leaves", unchanged(-1), E::None).await?;
    reset(round, PARTITIONS, E::UnknownTopicOrPartition).await?;
    reset(round, 0, E::None).await?;
    if round.caller.below(2) == 0 {
        delete_offsets(round, E::None).await?;
    }
    delete_group(round, E::None).await?;
    delete_offsets(round, E::GroupIdNotFound).await
}

fn acknowledged(round: &Round<'_>, batches: &[(i64, i64, i8)]) -> Vec<OfTopic<AcknowledgedPartition>> {
    let batch = |&(first, last, kind): &(i64, i64, i8)| AcknowledgementBatch {
        first: Offset(first),
        last: Offset(last),
        kinds: vec![kind],
    };
    let partition = AcknowledgedPartition { partition: 0, batches: batches.iter().map(batch).collect() };
    vec![OfTopic { topic: round.topic_id, partitions: vec![partition] }]
}

async fn acknowledge(round: &mut Round<'_>, session_epoch: i32, batches: &[(i64, i64, i8)], error: E) -> Option<()> {
    let body = ShareAcknowledgeRequest {
        group: Some(round.group.clone()),
        member: Some("first".into()),
        session_epoch,
        renews: false,
        topics: acknowledged(round, batches),
    };
    let result = ask!(round, ShareAcknowledge, body);
    let of_partition = result.topics.iter().flat_map(|topic| &topic.partitions).next();
    let found = of_partition.map_or(result.error, |result| result.error);
    round.expect(&format!("ShareAcknowledge of {batches:?} in session epoch {session_epoch}"), found, error)
}

/// A member acquires the offsets 0 to 2, and acknowledges them wrongly before it does so correctly.
pub(super) async fn acknowledgements(round: &mut Round<'_>) -> Option<()> {
    begin(round).await?;
    reset(round, 0, E::None).await?;
    if round.caller.below(4) == 0 {
        return delete_group(round, E::None).await;
    }
    let name = round.topic.clone();
    round.continue_at_leader(name.as_str(), 0).await?;
    round.end_before(round.time("group.share.record.lock.duration.ms", 30_000));
    for offset in 0..3 {
        let mut batch = RecordBatchBuilder::new(Compression::None);
        batch.push(round.caller.env.wall().0, None, None, &[]).ok()?;
        produce(round, "no key and no value", -1, batch.build().ok()?.bytes().to_vec(), Ok(offset)).await?;
    }

    let open = ShareFetchRequest {
        group: Some(round.group.clone()),
        member: Some("first".into()),
        max_wait: Duration::from_millis(500),
        min_bytes: 1,
        max_bytes: 1024,
        max_records: 3,
        batch_size: 3,
        topics: acknowledged(round, &[]),
        ..ShareFetchRequest::default()
    };
    acknowledge(round, 0, &[], E::InvalidShareSessionEpoch).await?;
    let eager = ShareFetchRequest { topics: acknowledged(round, &[(0, 0, ACCEPT)]), ..open.clone() };
    let error = ask!(round, ShareFetch, eager).error;
    round.expect("ShareFetch that opens a session with acknowledgements", error, E::InvalidRequest)?;

    let result = ask!(round, ShareFetch, open.clone());
    let mut acquired = result.topics.iter().flat_map(|topic| &topic.partitions).flat_map(|result| &result.acquired);
    // The leader may still be loading the partition's state, or have no room for another session.
    if acquired.next().is_none_or(|records| (records.first, records.last) != (Offset(0), Offset(2))) {
        return Some(());
    }
    acknowledge(round, 7, &[(0, 2, ACCEPT)], E::InvalidShareSessionEpoch).await?;
    for (epoch, batches, error) in [
        (1, &[(2, 2, ACCEPT), (0, 1, ACCEPT)][..], E::InvalidRequest),
        (2, &[(2, 0, ACCEPT)], E::InvalidRequest),
        (3, &[(0, 2, RENEW)], E::InvalidRequest),
        (4, &[(0, 3, ACCEPT)], E::InvalidRequest),
        (5, &[(1, 1, ACCEPT)], E::None),
        (6, &[(0, 1, ACCEPT)], E::InvalidRecordState),
    ] {
        acknowledge(round, epoch, batches, error).await?;
    }

    let renewal = ShareFetchRequest {
        group: open.group,
        member: open.member,
        session_epoch: 7,
        renews: true,
        topics: acknowledged(round, &[(0, 0, RENEW)]),
        ..ShareFetchRequest::default()
    };
    let error = ask!(round, ShareFetch, renewal).error;
    round.expect("ShareFetch that renews a lock", error, E::None)?;
    acknowledge(round, CLOSE, &[(0, 0, ACCEPT), (2, 2, ACCEPT)], E::None).await
}
