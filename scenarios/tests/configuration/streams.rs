//! The keys and requests of streams groups.

use super::cluster::{Cluster, ONE, Setup};
use super::effects::shows;
use super::requests::ask;
use broker_types::ErrorCode as E;
use broker_wire::messages::streams::*;
use broker_wire::{Request, Response};
use std::time::Duration;

const AT_ONCE: Setup = ONE.with("group.streams.initial.rebalance.delay.ms=0");

fn internal(name: &str) -> InternalTopic {
    InternalTopic { name: name.into(), partitions: 0, replication_factor: 1, configs: Vec::new() }
}

/// It reads `t`.
fn stateless() -> Subtopology {
    Subtopology {
        id: "0".into(),
        sources: vec!["t".into()],
        source_patterns: Vec::new(),
        changelogs: Vec::new(),
        repartition_sinks: Vec::new(),
        repartition_sources: Vec::new(),
        copartitioned: Vec::new(),
    }
}

async fn join_with(c: &Cluster, member: &str, subtopologies: Vec<Subtopology>) -> StreamsGroupHeartbeatResponse {
    c.partitions("__consumer_offsets").await;
    let mut body = StreamsGroupHeartbeatRequest::new("g".into(), member.into(), 0);
    (body.rebalance_timeout, body.process) = (Some(Duration::from_secs(60)), Some(member.into()));
    [body.active, body.standby, body.warmup] = [const { Some(Vec::new()) }; 3];
    body.topology.0 = Some(Topology { epoch: 0, subtopologies });
    ask!(c, StreamsGroupHeartbeat, 0, body)
}

async fn join(c: &Cluster, member: &str) -> StreamsGroupHeartbeatResponse {
    join_with(c, member, vec![stateless()]).await
}

#[test]
fn an_invalid_topology_creates_no_group() {
    ONE.run("", |c| {
        Box::pin(async {
            let copartitioned = vec![CopartitionGroup {
                sources: vec![4],
                source_patterns: Vec::new(),
                repartition_sources: Vec::new(),
            }];
            for topology in [
                vec![stateless(), stateless()],
                vec![Subtopology { copartitioned, ..stateless() }],
                vec![Subtopology { sources: vec!["__consumer_offsets".into()], ..stateless() }],
                vec![Subtopology { changelogs: vec![internal("a b")], ..stateless() }],
                vec![Subtopology { repartition_sources: vec![internal("unwritten")], ..stateless() }],
                (0..1001).map(|id| Subtopology { id: id.to_string().into(), ..stateless() }).collect(),
            ] {
                assert_eq!(
                    join_with(c, "a", topology.clone()).await.error,
                    E::StreamsInvalidTopology,
                    "{:?}",
                    topology[0]
                );
            }
            assert!(!c.has_group().await);
            true
        })
    });
}

#[test]
fn keys_govern_streams_groups() {
    shows!("group.streams.heartbeat.interval.ms=7000", ONE, |c| join(c, "a").await.heartbeat_interval.as_secs() == 7);
    shows!("group.streams.session.timeout.ms=6000", ONE.with("group.streams.min.session.timeout.ms=6000"), |c| {
        let late = StreamsGroupHeartbeatRequest::new("g".into(), "a".into(), join(c, "a").await.member_epoch);
        c.sleep(7000).await;
        ask!(c, StreamsGroupHeartbeat, 0, late).error == E::UnknownMemberId
    });
    shows!("group.streams.max.size=1", ONE, |c| join(c, "a").await.error.is_none()
        && join(c, "b").await.error == E::GroupMaxSizeReached);
    shows!("group.streams.initial.rebalance.delay.ms=0", ONE, |c| join(c, "a")
        .await
        .active
        .is_some_and(|tasks| tasks.len() == 1));
    shows!("group.streams.assignment.interval.ms=0", AT_ONCE, |c| join(c, "a").await.member_epoch
        < join(c, "b").await.member_epoch);
    shows!("group.streams.num.standby.replicas=1", AT_ONCE, |c| {
        let mut standbys = 0;
        for member in ["a", "a", "b"] {
            let stateful = Subtopology { changelogs: vec![internal("g-changelog")], ..stateless() };
            standbys += join_with(c, member, vec![stateful]).await.standby.unwrap_or_default().len();
            c.sleep(2000).await;
        }
        standbys == 1
    });
    shows!("group.streams.max.standby.replicas=5", ONE, |c| c.group_accepts("streams.num.standby.replicas", "5").await);
    shows!("group.streams.min.assignment.interval.ms=500", ONE, |c| !c
        .group_accepts("streams.assignment.interval.ms", "100")
        .await);
    shows!("group.streams.max.assignment.interval.ms=20000", ONE, |c| c
        .group_accepts("streams.assignment.interval.ms", "20000")
        .await);
    shows!("group.streams.min.heartbeat.interval.ms=1000", ONE, |c| c
        .group_accepts("streams.heartbeat.interval.ms", "1000")
        .await);
    shows!("group.streams.max.heartbeat.interval.ms=20000", ONE, |c| c
        .group_accepts("streams.heartbeat.interval.ms", "20000")
        .await);
    shows!("group.streams.min.session.timeout.ms=20000", ONE, |c| c
        .group_accepts("streams.session.timeout.ms", "20000")
        .await);
    shows!("group.streams.max.session.timeout.ms=90000", ONE, |c| c
        .group_accepts("streams.session.timeout.ms", "90000")
        .await);
}
