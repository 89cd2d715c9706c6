//! The keys and requests of share groups.

use super::cluster::{BROKER_PORT, Cluster, ONE, Setup, TWO};
use super::effects::shows;
use super::requests::{ask, batch};
use crate::world::Raw;
use broker_types::{ErrorCode as E, LeaderEpoch, Offset, TopicId, Uuid};
use broker_wire::messages::share::*;
use broker_wire::messages::share_state::*;
use broker_wire::{Request, Response};
use std::time::Duration;

macro_rules! shared {
    ($setup:expr, $more:literal) => {
        $setup.with(concat!(
            "share.coordinator.state.topic.num.partitions=1\nshare.coordinator.state.topic.replication.factor=1\n",
            $more
        ))
    };
}
const SHARED: Setup = shared!(ONE, "");
const STATES: &str = "__share_group_state";
const ACCEPT: &[i8] = &[1];
const RELEASE: &[i8] = &[2];

async fn heartbeat(c: &Cluster, member: &str, member_epoch: i32) -> ShareGroupHeartbeatResponse {
    c.partitions("__consumer_offsets").await;
    let subscribed_topics = Some(vec!["t".into()]);
    ask!(
        c,
        ShareGroupHeartbeat,
        1,
        ShareGroupHeartbeatRequest {
            group: "g".into(),
            member: member.into(),
            member_epoch,
            rack: None,
            subscribed_topics
        }
    )
}

/// Writes batches of one record, and lets the group start before them.
async fn fill(c: &Cluster, records: usize) -> TopicId {
    assert!(c.group_accepts("share.auto.offset.reset", "earliest").await);
    c.partitions(STATES).await;
    assert_eq!(heartbeat(c, "a", 0).await.error, E::None);
    for _ in 0..records {
        c.produce(-1, &batch(c.now(), 1).build().unwrap()).await;
    }
    c.sleep(2000).await;
    Uuid(c.metadata("t").await.topics[0].topic_id.as_u128())
}

/// A member, the epoch of its session, and what it acknowledges.
type Fetch = (&'static str, i32, &'static [(i64, i64, &'static [i8])]);

/// The answer to each fetch, as its errors and the offsets that it acquired. Each member has its own connection.
async fn fetch(c: &Cluster, records: usize, fetches: &'static [Fetch]) -> Vec<String> {
    let topic = fill(c, records).await;
    c.as_client(move |env| async move {
        let (mut connections, mut answers) = (std::collections::BTreeMap::new(), Vec::new());
        for &(member, session_epoch, batches) in fetches {
            let new = Raw::open(&env, ("node-1", BROKER_PORT)).await.unwrap();
            let batches = batches.iter().map(|&(first, last, kinds)| AcknowledgementBatch {
                first: Offset(first),
                last: Offset(last),
                kinds: kinds.into(),
            });
            let request = Request::ShareFetch(ShareFetchRequest {
                group: Some("g".into()),
                member: Some(member.into()),
                session_epoch,
                max_wait: Duration::from_secs(2),
                min_bytes: 1,
                max_bytes: 1 << 20,
                max_records: 500,
                batch_size: 500,
                acquire_mode: 0,
                renews: false,
                topics: OfTopic::list([(topic, AcknowledgedPartition { partition: 0, batches: batches.collect() })]),
                forgotten: Vec::new(),
            });
            let response = connections.entry(member).or_insert(new).ask(2, &request, Duration::from_secs(20)).await;
            let Some(Response::ShareFetch(body)) = response else { panic!("{response:?}") };
            let part = OfTopic::entries(&body.topics).next().map(|(_, part)| part.clone()).unwrap_or_default();
            let errors = [body.error, part.error, part.acknowledge_error].into_iter().filter(|error| !error.is_none());
            let acquired = part.acquired.iter().map(|range| format!("{}-{} x{}", range.first, range.last, range.count));
            answers.push(errors.map(|error| error.name().to_owned()).chain(acquired).collect::<Vec<_>>().join(" "));
        }
        answers
    })
    .await
}

async fn store(c: &Cluster, topic: TopicId, [state_epoch, leader_epoch]: [i32; 2]) -> Option<E> {
    let state = WrittenState {
        partition: 0,
        state_epoch,
        leader_epoch: Some(LeaderEpoch(leader_epoch)),
        start: Some(Offset(0)),
        settled: None,
        batches: Vec::new(),
    };
    let body = WriteShareGroupStateRequest { group: "g".into(), topics: OfTopic::list([(topic, state)]) };
    c.ask(1, Request::WriteShareGroupState(body)).await.share_state_error()
}

/// Whether the coordinator has deleted its first record, some seconds after a few writes.
async fn prunes(c: &Cluster) -> bool {
    fetch(c, 1, &[("a", 0, &[]), ("a", 1, &[(0, 0, ACCEPT)])]).await;
    c.sleep(6000).await;
    let asked = broker_wire::messages::list_offsets_request::ListOffsetsPartition {
        partition: 0,
        current_leader_epoch: None,
        timestamp: -2,
    };
    ask!(c, ListOffsets, 8, broker_wire::messages::ListOffsetsRequest::one(-1, 0, STATES.into(), asked)).topics[0]
        .partitions[0]
        .offset
        > Some(Offset(0))
}

#[test]
fn bad_acknowledgements_change_nothing() {
    const STEPS: &[Fetch] = &[
        ("a", 0, &[]),
        ("b", 1, &[]),
        ("b", 0, &[]),
        ("b", 1, &[(0, 0, ACCEPT)]),
        ("a", 7, &[(0, 0, ACCEPT)]),
        ("a", 1, &[(0, 1, ACCEPT), (1, 2, ACCEPT)]),
        ("a", 2, &[(2, 1, ACCEPT)]),
        ("a", 3, &[(0, 2, &[1, 1])]),
        ("a", 4, &[(0, 0, &[9])]),
        ("a", 5, &[(0, i64::MAX, ACCEPT)]),
        ("a", 6, &[(0, 2, RELEASE)]),
    ];
    SHARED.run("", |c| {
        Box::pin(async {
            let answers = fetch(c, 3, STEPS).await;
            assert_eq!(
                answers[..5],
                ["0-2 x1", "SHARE_SESSION_NOT_FOUND", "", "INVALID_RECORD_STATE", "INVALID_SHARE_SESSION_EPOCH"]
            );
            assert_eq!(answers[5..10], ["INVALID_REQUEST"; 5]);
            assert_eq!(answers[10], "0-2 x2");
            assert_eq!(heartbeat(c, "a", 99).await.error, E::FencedMemberEpoch);
            true
        })
    });
}

#[test]
fn a_share_coordinator_fences_old_epochs() {
    SHARED.run("", |c| {
        Box::pin(async {
            let topic = fill(c, 0).await;
            let topics = OfTopic::list([(topic, InitialState { partition: 0, state_epoch: 50, start: None })]);
            ask!(c, InitializeShareGroupState, 0, InitializeShareGroupStateRequest { group: "g".into(), topics });
            assert_eq!(store(c, topic, [50, 5]).await, None);
            assert_eq!(store(c, topic, [50, 4]).await, Some(E::FencedLeaderEpoch));
            assert_eq!(store(c, topic, [49, 5]).await, Some(E::FencedStateEpoch));
            assert_eq!(store(c, Uuid(77), [50, 5]).await, Some(E::UnknownTopicOrPartition));
            true
        })
    });
}

#[test]
fn keys_govern_share_groups() {
    const TWO_MEMBERS: &[Fetch] = &[("a", 0, &[]), ("b", 0, &[])];
    shows!("group.share.heartbeat.interval.ms=7000", SHARED, |c| heartbeat(c, "a", 0)
        .await
        .heartbeat_interval
        .as_secs()
        == 7);
    shows!("group.share.session.timeout.ms=6000", shared!(ONE, "group.share.min.session.timeout.ms=6000"), |c| {
        let epoch = heartbeat(c, "a", 0).await.member_epoch;
        c.sleep(7000).await;
        heartbeat(c, "a", epoch).await.error == E::UnknownMemberId
    });
    shows!("group.share.max.size=1", SHARED, |c| heartbeat(c, "a", 0).await.error.is_none()
        && heartbeat(c, "b", 0).await.error == E::GroupMaxSizeReached);
    shows!("group.share.assignment.interval.ms=0", SHARED, |c| heartbeat(c, "a", 0).await.member_epoch
        < heartbeat(c, "b", 0).await.member_epoch);
    shows!("group.share.max.share.sessions=1", shared!(ONE, "group.share.max.size=1"), |c| fetch(c, 1, TWO_MEMBERS)
        .await[1]
        == "SHARE_SESSION_LIMIT_REACHED");
    shows!(
        "group.share.record.lock.duration.ms=1000",
        shared!(ONE, "group.share.min.record.lock.duration.ms=1000"),
        |c| fetch(c, 1, TWO_MEMBERS).await[1] == "0-0 x2"
    );
    shows!("group.share.partition.max.record.locks=100", SHARED, |c| fetch(c, 120, TWO_MEMBERS).await
        == ["0-99 x1", ""]);
    shows!("group.share.delivery.count.limit=2", SHARED, |c| {
        fetch(c, 1, &[("a", 0, &[]), ("a", 1, &[(0, 0, RELEASE)]), ("a", 2, &[(0, 0, RELEASE)])]).await
            == ["0-0 x1", "0-0 x2", ""]
    });
    shows!("group.share.min.assignment.interval.ms=500", ONE, |c| !c
        .group_accepts("share.assignment.interval.ms", "100")
        .await);
    shows!("group.share.max.assignment.interval.ms=20000", ONE, |c| c
        .group_accepts("share.assignment.interval.ms", "20000")
        .await);
    shows!("group.share.min.heartbeat.interval.ms=1000", ONE, |c| c
        .group_accepts("share.heartbeat.interval.ms", "1000")
        .await);
    shows!("group.share.max.heartbeat.interval.ms=20000", ONE, |c| c
        .group_accepts("share.heartbeat.interval.ms", "20000")
        .await);
    shows!("group.share.min.session.timeout.ms=20000", ONE, |c| c
        .group_accepts("share.session.timeout.ms", "20000")
        .await);
    shows!("group.share.max.session.timeout.ms=90000", ONE, |c| c
        .group_accepts("share.session.timeout.ms", "90000")
        .await);
    shows!("group.share.min.record.lock.duration.ms=1000", ONE, |c| c
        .group_accepts("share.record.lock.duration.ms", "1000")
        .await);
    shows!("group.share.max.record.lock.duration.ms=90000", ONE, |c| c
        .group_accepts("share.record.lock.duration.ms", "90000")
        .await);
    shows!("group.share.min.delivery.count.limit=4", ONE, |c| !c
        .group_accepts("share.delivery.count.limit", "3")
        .await);
    shows!("group.share.max.delivery.count.limit=20", ONE, |c| c
        .group_accepts("share.delivery.count.limit", "20")
        .await);
    shows!("group.share.min.partition.max.record.locks=500", ONE, |c| !c
        .group_accepts("share.partition.max.record.locks", "200")
        .await);
    shows!("group.share.max.partition.max.record.locks=9000", ONE, |c| c
        .group_accepts("share.partition.max.record.locks", "9000")
        .await);
}

#[test]
fn keys_govern_share_coordinators() {
    const PRUNING: Setup = shared!(ONE, "share.coordinator.state.topic.prune.interval.ms=1000");
    shows!("share.coordinator.state.topic.num.partitions=3", SHARED, |c| c.partitions(STATES).await.len() == 3);
    shows!("share.coordinator.state.topic.replication.factor=2", shared!(TWO, ""), |c| c.partitions(STATES).await[0]
        .replica_nodes
        .len()
        == 2);
    shows!("share.coordinator.state.topic.min.isr=1", SHARED, |c| c.topic_config(STATES, "min.insync.replicas").await
        == "1");
    shows!("share.coordinator.state.topic.segment.bytes=2000000", SHARED, |c| c
        .topic_config(STATES, "segment.bytes")
        .await
        == "2000000");
    shows!("share.coordinator.snapshot.update.records.per.snapshot=1", PRUNING, |c| prunes(c).await);
    shows!("share.coordinator.cold.partition.snapshot.interval.ms=1000", PRUNING, |c| prunes(c).await);
    shows!(
        "share.coordinator.state.topic.prune.interval.ms=1000",
        shared!(ONE, "share.coordinator.snapshot.update.records.per.snapshot=1"),
        |c| prunes(c).await
    );
    shows!(
        "share.coordinator.write.timeout.ms=500",
        shared!(TWO, "share.coordinator.state.topic.replication.factor=2"),
        |c| {
            let coordinator = c.partitions(STATES).await[0].leader_id.0;
            c.world.crash(c.host(3 - coordinator));
            let (began, topics) = (c.now(), OfTopic::list([(Uuid(7), StateToDelete { partition: 0 })]));
            let request = Request::DeleteShareGroupState(DeleteShareGroupStateRequest { group: "g".into(), topics });
            let error = c.ask_at(coordinator, BROKER_PORT, 0, request).await.share_state_error();
            error == Some(E::CoordinatorNotAvailable) && c.now() - began < 1000
        }
    );
}

#[test]
fn all_sessions_of_a_broker_together_have_a_limit() {
    assert!(SHARED.run("", |c| Box::pin(async {
        let topic = fill(c, 0).await;
        let open = move |member: i32| {
            let partitions = (1..=10_000).map(|partition| AcknowledgedPartition { partition, batches: Vec::new() });
            Request::ShareFetch(ShareFetchRequest {
                group: Some("g".into()),
                member: Some(member.to_string().as_str().into()),
                session_epoch: 0,
                max_wait: Duration::ZERO,
                min_bytes: 1,
                max_bytes: 1,
                max_records: 1,
                batch_size: 1,
                acquire_mode: 0,
                renews: false,
                topics: OfTopic::list(partitions.map(|one| (topic, one))),
                forgotten: Vec::new(),
            })
        };
        c.as_client(move |env| async move {
            let (mut connections, mut errors) = (Vec::new(), Vec::new());
            for member in 0..53 {
                let mut connection = Raw::open(&env, ("node-1", BROKER_PORT)).await.unwrap();
                let response = connection.ask(2, &open(member), Duration::from_secs(20)).await;
                let Some(Response::ShareFetch(body)) = response else { panic!("{response:?}") };
                connections.push(connection);
                errors.push(body.error);
            }
            errors[51..] == [E::None, E::ShareSessionLimitReached]
        })
        .await
    })));
}
