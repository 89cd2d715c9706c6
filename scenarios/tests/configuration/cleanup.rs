//! The keys of retention, the log cleaner and snapshots. All times are simulated.

use super::cluster::{Cluster, ONE, Setup};
use super::effects::shows;
use broker_wire::messages::ApiKey;
use broker_wire::record_batch::{Compression, RecordBatchBuilder, split_batches};
use sim::TapVerdict::Pass;

const LOG: &str = "/data/t-0";
const METADATA: &str = "/data/__cluster_metadata-0";
const HOUR: i64 = 3_600_000;

/// Writes one batch for each key, a second apart and `age_ms` old. `-` is a tombstone for the key `a`.
async fn write(c: &Cluster, keys: &str, age_ms: i64) {
    for (number, key) in (0..).zip(keys.chars()) {
        let mut batch = RecordBatchBuilder::new(Compression::None);
        let (key, value) = if key == '-' { ('a', None) } else { (key, Some(&[7; 100][..])) };
        batch.push(c.now() - age_ms + number * 1000 - 60_000, Some(&[key as u8]), value, &[]).unwrap();
        assert_eq!(c.produce(-1, &batch.build().unwrap()).await.error_code, 0);
    }
}

/// The number of records that are left `ms` after these were written.
async fn left(c: &Cluster, keys: &str, age_ms: i64, ms: u64) -> i32 {
    write(c, keys, age_ms).await;
    c.sleep(ms).await;
    let batches = c.files(LOG, ".log").into_iter().flat_map(|file| split_batches(file).unwrap());
    batches.map(|batch| batch.header().record_count).sum()
}

#[test]
fn keys_govern_retention() {
    let checked = ONE.with("log.roll.ms=500\nlog.initial.task.delay.ms=0\nlog.retention.check.interval.ms=1000");
    shows!("log.retention.ms=1000", checked, |c| left(c, "abc", 0, 3000).await == 0);
    shows!("log.retention.minutes=10", checked, |c| left(c, "abc", HOUR, 3000).await == 0);
    shows!("log.retention.hours=1", checked, |c| left(c, "abc", 2 * HOUR, 3000).await == 0);
    shows!("log.retention.bytes=200", checked, |c| left(c, "abcd", 0, 3000).await == 2);
    let expired = ONE.with("log.retention.ms=1000\nlog.initial.task.delay.ms=0");
    shows!("log.retention.check.interval.ms=1000", expired, |c| left(c, "a", 0, 3000).await == 0);
    let expired = ONE.with("log.retention.ms=1000\nlog.retention.check.interval.ms=1000");
    shows!("log.initial.task.delay.ms=0", expired, |c| left(c, "a", 0, 3000).await == 0);
    let expired = ONE.with("log.retention.ms=1000\nlog.initial.task.delay.ms=0\nlog.retention.check.interval.ms=1000");
    shows!("log.segment.delete.delay.ms=100", expired, |c| {
        left(c, "a", 0, 4000).await == 0 && c.files(LOG, ".deleted").is_empty()
    });
    async fn rolls(c: &Cluster, apart_ms: i64) -> bool {
        for number in (0..10).rev() {
            write(c, "a", number * apart_ms).await;
        }
        c.files(LOG, ".log").len() > 1
    }
    shows!("log.roll.jitter.ms=100000", ONE.with("log.roll.ms=100000"), |c| rolls(c, 11_000).await);
    shows!("log.roll.jitter.hours=1", ONE.with("log.roll.hours=1"), |c| rolls(c, HOUR / 9 - 1000).await);
}

const COMPACTED: Setup = ONE.with("log.roll.ms=500\nlog.cleaner.backoff.ms=1000\nlog.cleanup.policy=compact");

/// Whether the first pass of the cleaner gets through ten keys.
async fn is_one_pass(c: &Cluster) -> bool {
    let mut batch = RecordBatchBuilder::new(Compression::None);
    (0..10).for_each(|key| batch.push(c.now() - HOUR, Some(&[key]), Some(&[7]), &[]).unwrap());
    c.produce(-1, &batch.build().unwrap()).await;
    write(c, "a", 0).await;
    for _ in 0..3000 {
        c.sleep(1).await;
        if let Some(checkpoint) = c.files("/data/cleaner-offset-checkpoint", "").pop().filter(|text| text.len() > 4) {
            return checkpoint.ends_with(b"t 0 10\n");
        }
    }
    panic!("the log was not cleaned");
}

#[test]
fn keys_govern_the_log_cleaner() {
    let rolled = ONE.with("log.roll.ms=500\nlog.cleaner.backoff.ms=1000");
    shows!("log.cleanup.policy=compact", rolled, |c| left(c, "aaab", 0, 3000).await == 2);
    let slow = ONE.with("log.roll.ms=500\nlog.cleanup.policy=compact");
    shows!("log.cleaner.backoff.ms=500", slow, |c| left(c, "aaab", 0, 2000).await == 2);
    shows!("log.cleaner.enable=false", COMPACTED, |c| left(c, "aaab", 0, 3000).await == 4);
    shows!("log.cleaner.threads=0", COMPACTED, |c| left(c, "aaab", 0, 3000).await == 4);
    shows!("log.cleaner.min.cleanable.ratio=1", COMPACTED, |c| left(c, "aaab", 0, 3000).await == 4);
    shows!("log.cleaner.min.compaction.lag.ms=3600000", COMPACTED, |c| left(c, "aaab", 0, 3000).await == 4);
    shows!("log.cleaner.io.max.bytes.per.second=10", COMPACTED, |c| left(c, "aaab", 0, 3000).await == 4);
    let never = ONE.with(
        "log.roll.ms=500\nlog.cleaner.backoff.ms=1000\nlog.cleanup.policy=compact\nlog.cleaner.min.cleanable.ratio=1",
    );
    shows!("log.cleaner.max.compaction.lag.ms=1000", never, |c| left(c, "aaab", 0, 3000).await == 2);
    let always = ONE.with(
        "log.roll.ms=500\nlog.cleaner.backoff.ms=1000\nlog.cleanup.policy=compact\nlog.cleaner.min.cleanable.ratio=0",
    );
    shows!("log.cleaner.delete.retention.ms=100", always, |c| {
        left(c, "a-b", 0, 3000).await == 2 && left(c, "cdefgh", -10_000, 3000).await == 7
    });
    shows!("log.cleaner.dedupe.buffer.size=100", COMPACTED, |c| !is_one_pass(c).await);
    let small = ONE.with(
        "log.roll.ms=500\nlog.cleaner.backoff.ms=1000\nlog.cleanup.policy=compact\nlog.cleaner.dedupe.buffer.size=1000",
    );
    shows!("log.cleaner.io.buffer.load.factor=0.1", small, |c| !is_one_pass(c).await);
    // A small buffer is written before the segment is complete.
    let slow = ONE.with("log.roll.ms=500\nlog.cleaner.backoff.ms=1000\nlog.cleanup.policy=compact\nlog.cleaner.io.max.bytes.per.second=1000");
    shows!("log.cleaner.io.buffer.size=64", slow, |c| {
        for key in ["a", "b", "c", "d", "e", "f"] {
            write(c, key, 0).await;
        }
        write(c, "g", -5000).await;
        let mut sizes = std::collections::BTreeSet::new();
        for _ in 0..1000 {
            c.sleep(10).await;
            sizes.extend(c.files(LOG, ".log.cleaned").iter().map(|file| file.len()));
        }
        sizes.len() > 2
    });
}

#[test]
fn keys_govern_snapshots() {
    async fn files(c: &Cluster, end: &str) -> usize {
        c.sleep(10_000).await;
        c.files(METADATA, end).len()
    }
    shows!("metadata.log.max.snapshot.interval.ms=2000", ONE, |c| files(c, ".checkpoint").await > 3);
    shows!("metadata.log.max.record.bytes.between.snapshots=300", ONE, |c| files(c, ".checkpoint").await > 3);
    shows!("metadata.log.segment.ms=2000", ONE, |c| files(c, ".log").await > 3);
    let often = ONE.with("metadata.log.max.snapshot.interval.ms=1000");
    shows!("metadata.max.retention.ms=1", often, |c| files(c, ".checkpoint").await <= 2);
    shows!("metadata.max.retention.bytes=1", often, |c| files(c, ".checkpoint").await <= 2);
    // This is the smallest size that the key accepts. Large values of a topic's setting fill it with few records.
    shows!("metadata.log.segment.bytes=8388608", ONE, |c| {
        let replicas = "1000000000:1000000000,".repeat(1400);
        while c.files(METADATA, ".log").iter().map(|file| file.len()).sum::<usize>() <= 8 << 20 {
            for last in 0..40 {
                let value = format!("{replicas}{last}:1");
                assert!(c.accepts((2, "t"), "leader.replication.throttled.replicas", &value).await);
            }
        }
        c.files(METADATA, ".log").len() == 2
    });
    let short = ONE.with("metadata.log.max.snapshot.interval.ms=1000\nmetadata.max.retention.ms=1");
    shows!("controller.quorum.fetch.snapshot.max.bytes=100", short, |c| {
        c.world.pause(c.host(1));
        c.sleep(10_000).await;
        c.world.resume(c.host(1));
        c.watch(super::cluster::CONTROLLER_PORT, ApiKey::FetchSnapshot, Pass, 5000).await.len() > 3
    });
}
