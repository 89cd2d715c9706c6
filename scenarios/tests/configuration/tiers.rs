//! The keys and requests of tiered storage.

use super::cluster::{Cluster, ONE, Setup, TWO};
use super::effects::shows;
use super::requests::ask;
use broker_types::ErrorCode;
use broker_wire::messages::convert::text;
use broker_wire::messages::*;
use broker_wire::{Request, Response};
use sim::{DurationRange, Fault, StoreFault};

/// Each batch is a segment.
macro_rules! tiered {
    ($setup:expr, $more:literal) => {
        $setup.with(concat!(
            "remote.log.storage.system.enable=true\nremote.log.manager.task.interval.ms=500\nlog.roll.ms=1\n",
            "rlmm.config.remote.log.metadata.topic.num.partitions=1\n",
            "rlmm.config.remote.log.metadata.topic.replication.factor=1\n",
            $more
        ))
    };
}
pub(super) const KEPT: Setup = tiered!(ONE, "");
pub(super) const OFFLOADED: Setup = tiered!(ONE, "log.local.retention.bytes=0");
pub(super) const TOPIC: (i8, &str) = (2, "t");

/// Writes four records, and returns the number of segments in the store five seconds later.
pub(super) async fn fill(c: &Cluster) -> usize {
    assert!(c.accepts(TOPIC, "remote.storage.enable", "true").await);
    for number in 0..4 {
        assert_eq!(c.write(number * 10, 10).await, ErrorCode::None);
    }
    c.sleep(5000).await;
    c.world.objects("").keys().filter(|name| name.ends_with(".log")).count()
}

pub(super) async fn list(c: &Cluster, version: i16, timestamp: i64) -> Result<i64, ErrorCode> {
    let asked = list_offsets_request::ListOffsetsPartition { partition: 0, current_leader_epoch: None, timestamp };
    let found = ask!(c, ListOffsets, version, ListOffsetsRequest::one(-1, 0, "t".into(), asked))
        .topics
        .remove(0)
        .partitions
        .remove(0);
    if found.error.is_none() { Ok(found.offset.map_or(-1, |offset| offset.0)) } else { Err(found.error) }
}

pub(super) async fn has_records(c: &Cluster, offset: i64) -> bool {
    let partition =
        fetch_request::FetchPartition::default().with_partition_max_bytes(1 << 20).with_fetch_offset(offset);
    let topic = fetch_request::FetchTopic::default().with_topic(TopicName(text("t"))).with_partitions(vec![partition]);
    let body = ask!(c, Fetch, 12, FetchRequest::default().with_topics(vec![topic]));
    body.responses[0].partitions[0].records.as_ref().is_some_and(|records| !records.is_empty())
}

async fn fill_and_slow_down(c: &Cluster, ms: u64) {
    assert_eq!(fill(c).await, 4);
    c.world.install(Fault::Store(c.host(1), StoreFault::Slow(DurationRange::millis(ms, ms))));
}

#[test]
fn keys_govern_tiered_storage() {
    shows!("remote.log.storage.system.enable=true", ONE, |c| c.accepts(TOPIC, "remote.storage.enable", "true").await);
    shows!("remote.log.manager.task.interval.ms=60000", KEPT, |c| fill(c).await == 0);
    shows!("remote.log.manager.copy.max.bytes.per.second=1", KEPT, |c| fill(c).await == 1);
    shows!("log.local.retention.bytes=0", KEPT, |c| fill(c).await > 0 && list(c, 8, -4).await == Ok(4));
    shows!("log.local.retention.ms=100", KEPT, |c| fill(c).await > 0 && list(c, 8, -4).await == Ok(4));
    shows!("remote.log.manager.fetch.max.bytes.per.second=1", OFFLOADED, |c| {
        fill(c).await > 0 && has_records(c, 0).await && !has_records(c, 3).await
    });
    shows!("remote.fetch.max.wait.ms=10000", OFFLOADED, |c| {
        fill_and_slow_down(c, 1000).await;
        has_records(c, 0).await
    });
    shows!("remote.list.offsets.request.timeout.ms=500", OFFLOADED, |c| {
        fill_and_slow_down(c, 1000).await;
        list(c, 9, 0).await == Err(ErrorCode::RequestTimedOut)
    });
    shows!("remote.log.reader.max.pending.tasks=1", OFFLOADED, |c| {
        fill_and_slow_down(c, 1000).await;
        assert!(!has_records(c, 0).await && !has_records(c, 3).await);
        c.sleep(3000).await;
        !has_records(c, 3).await
    });
    let behind = tiered!(
        TWO,
        "log.local.retention.bytes=300\nrlmm.config.remote.log.metadata.topic.replication.factor=2\nrlmm.config.remote.log.metadata.topic.min.isr=1"
    );
    shows!("follower.fetch.last.tiered.offset.enable=true", behind, |c| {
        c.lose(2).await;
        assert_eq!((fill(c).await, list(c, 8, -4).await), (3, Ok(1)));
        c.world.start(c.host(2));
        c.sleep(10_000).await;
        let has = |base: i64| c.world.disk_snapshot(c.host(2)).read(&format!("/data/t-0/{base:020}.log")).is_some();
        has(3) && !has(1)
    });
}

#[test]
fn list_offsets_knows_both_tiers_from_the_versions_of_kafka() {
    tiered!(ONE, "log.local.retention.bytes=300").run("", |c| {
        Box::pin(async move {
            assert_eq!([list(c, 11, -5).await, list(c, 11, -6).await], [Ok(-1); 2]);
            fill(c).await;
            assert_eq!([list(c, 7, -2).await, list(c, 7, 0).await, list(c, 7, -3).await], [Ok(0), Ok(0), Ok(3)]);
            for (query, version, offset) in [(-4, 8, 1), (-5, 9, 2), (-6, 11, 3)] {
                assert_eq!(
                    [list(c, version - 1, query).await, list(c, version, query).await],
                    [Err(ErrorCode::UnsupportedVersion), Ok(offset)]
                );
            }
            true
        })
    });
}

#[test]
fn a_topic_can_stop_copying() {
    assert!(KEPT.run("", |c| Box::pin(async {
        c.accepts(TOPIC, "remote.log.copy.disable", "true").await && fill(c).await == 0
    })));
}

#[test]
fn settings_that_contradict_tiering_are_refused() {
    assert!(OFFLOADED.run("", |c| {
        Box::pin(async move {
            fill(c).await;
            for (key, value, is_legal) in [
                ("cleanup.policy", "compact", false),
                ("local.retention.ms", "-1", false),
                ("local.retention.ms", "604800001", false),
                ("local.retention.ms", "604800000", true),
                ("remote.log.copy.disable", "true", false),
                ("remote.storage.enable", "false", false),
                ("remote.log.delete.on.disable", "true", true),
                ("remote.storage.enable", "false", true),
            ] {
                assert_eq!(c.accepts(TOPIC, key, value).await, is_legal, "{key}={value}");
            }
            c.sleep(5000).await;
            c.world.objects("").keys().all(|name| name.starts_with("identity-")) && list(c, 7, -2).await == Ok(4)
        })
    }));
}

#[test]
fn a_slow_read_waits_for_a_slow_consumer_and_holds_no_place_meanwhile() {
    assert!(OFFLOADED.run("remote.log.reader.max.pending.tasks=1", |c| Box::pin(async {
        fill_and_slow_down(c, 300).await;
        assert!(!has_records(c, 0).await);
        c.sleep(3000).await;
        c.world.heal();
        assert!(has_records(c, 3).await);
        c.world.install(Fault::Store(c.host(1), StoreFault::Stall));
        c.sleep(60_000).await;
        has_records(c, 0).await
    })));
}
