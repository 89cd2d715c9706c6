//! What replicas need from the broker's metadata image and settings.

use crate::config::Config;
use crate::storage::{IoLimits, LogConfig};
use broker_core::log::Retention;
use broker_core::log::compaction::Compaction;
use broker_core::metadata::{MetadataImage, PartitionRegistration, TopicConfigs};
use broker_core::partition::{PartitionMetadata, TopicConfig};
use broker_types::{BrokerEpoch, TopicName};
use std::time::Duration;

pub(super) fn partition_metadata(
    image: &MetadataImage,
    config: &Config,
    topic: &TopicName,
    registration: &PartitionRegistration,
    local_broker_epoch: BrokerEpoch,
) -> PartitionMetadata {
    let eligible = registration.replicas.iter().filter_map(|id| {
        let broker = image.broker(*id)?;
        (broker.is_active() && !registration.is_lost(*id)).then_some((*id, broker.epoch))
    });
    PartitionMetadata {
        leader: registration.leader,
        leader_epoch: registration.leader_epoch,
        partition_epoch: registration.partition_epoch,
        isr: registration.isr.clone().into(),
        replicas: registration.replicas.clone().into(),
        eligible: eligible.collect(),
        local_broker_epoch,
        topic: topic_config(TopicConfigs::new(image, topic, config.node_id, &config.given), image.cleans_up()),
    }
}

fn topic_config(configs: TopicConfigs<'_>, compacted: bool) -> TopicConfig {
    TopicConfig {
        min_insync_replicas: u32::try_from(configs.number("min.insync.replicas")).unwrap_or(1),
        max_message_bytes: u32::try_from(configs.number("max.message.bytes")).unwrap_or(u32::MAX),
        flush_messages: not_negative(configs.number("flush.messages")),
        flush_interval: Duration::from_millis(not_negative(configs.number("flush.ms"))),
        compacted,
        producer_id_expiration: Some(Duration::from_millis(not_negative(configs.number("producer.id.expiration.ms")))),
    }
}

pub(super) fn log_config(image: &MetadataImage, config: &Config, topic: &TopicName) -> LogConfig {
    let configs = TopicConfigs::new(image, topic, config.node_id, &config.given);
    let segment_bytes = configs.maybe_number("internal.segment.bytes").unwrap_or(configs.number("segment.bytes"));
    // The cleaner cannot reach the active segment (KIP-354).
    let max_lag = if configs.has_policy("compact") { configs.number("max.compaction.lag.ms") } else { i64::MAX };
    LogConfig {
        segment_bytes: not_negative(segment_bytes),
        segment_ms: Duration::from_millis(not_negative(configs.number("segment.ms").min(max_lag))),
        segment_jitter: Duration::from_millis(not_negative(configs.number("segment.jitter.ms"))),
        segment_index_bytes: not_negative(configs.number("segment.index.bytes")),
        index_interval_bytes: not_negative(configs.number("index.interval.bytes")),
    }
}

const TIERED: &str = "remote.storage.enable";

/// What may be removed from the logs of a topic. A tiered one has [`Tiering`] instead.
#[derive(Clone, Copy)]
pub(super) struct Policy {
    pub(super) retention: Retention,
    pub(super) compaction: Option<Compaction>,
}

pub(super) fn policy(image: &MetadataImage, config: &Config, topic: &TopicName) -> Policy {
    let configs = TopicConfigs::new(image, topic, config.node_id, &config.given);
    if configs.is_on(TIERED) {
        return Policy { retention: Retention::default(), compaction: None };
    }
    // An earlier release accepted `compact` for this topic, and the cleaner drops records without a key.
    let has_keys = topic.as_str() != TopicName::REMOTE_METADATA;
    let compaction = || Compaction {
        min_dirty_ppm: millionths(&configs.text("min.cleanable.dirty.ratio")),
        min_lag_ms: configs.number("min.compaction.lag.ms"),
        max_lag_ms: configs.number("max.compaction.lag.ms"),
        delete_retention_ms: configs.number("delete.retention.ms"),
    };
    Policy {
        retention: retention(configs, ["retention.ms", "retention.bytes"]),
        compaction: (configs.has_policy("compact") && has_keys).then(compaction),
    }
}

fn retention(configs: TopicConfigs<'_>, keys: [&str; 2]) -> Retention {
    let deletes = |key: &str| key.starts_with("local.") || configs.has_policy("delete");
    let [ms, bytes] = keys.map(|key| Some(configs.number(key)).filter(|limit| *limit >= 0 && deletes(key)));
    Retention { ms, bytes: bytes.map(not_negative) }
}

#[derive(Clone, Copy)]
pub(super) struct Tiering {
    pub(super) copies: bool,
    /// Of both tiers together.
    pub(super) total: Retention,
    pub(super) local: Retention,
}

pub(super) fn tiering(image: &MetadataImage, config: &Config, topic: &TopicName) -> Option<Tiering> {
    const LIKE_TOTAL: i64 = -2;
    let configs =
        Some(TopicConfigs::new(image, topic, config.node_id, &config.given)).filter(|configs| configs.is_on(TIERED))?;
    let keys = [["retention.ms", "local.retention.ms"], ["retention.bytes", "local.retention.bytes"]];
    Some(Tiering {
        copies: !configs.is_on("remote.log.copy.disable"),
        total: retention(configs, keys.map(|[total, _]| total)),
        local: retention(
            configs,
            keys.map(|[total, local]| if configs.number(local) == LIKE_TOTAL { total } else { local }),
        ),
    })
}

/// How long the files of deleted segments stay.
pub(super) fn delete_delay(image: &MetadataImage, config: &Config, topic: &TopicName) -> Duration {
    let configs = TopicConfigs::new(image, topic, config.node_id, &config.given);
    Duration::from_millis(not_negative(configs.number("file.delete.delay.ms")))
}

/// The most bytes per second that are copied between log directories; `None` without a limit.
pub(super) fn move_rate(image: &MetadataImage, config: &Config) -> Option<u64> {
    let configs = TopicConfigs::of_broker(image, config.node_id, &config.given);
    configs.maybe_number("replica.alter.log.dirs.io.max.bytes.per.second").map(|rate| not_negative(rate).max(1))
}

/// The settings of the log cleaner. Its memory and its rate are divided among the threads.
pub(super) struct CleanerSettings {
    /// The number of logs that are cleaned at the same time.
    pub(super) threads: usize,
    pub(super) backoff: Duration,
    pub(super) map_bytes: u64,
    pub(super) load_ppm: u32,
    pub(super) io: IoLimits,
}

pub(super) fn cleaner(image: &MetadataImage, config: &Config) -> CleanerSettings {
    /// Kafka's limit for the map of one thread.
    const MAX_MAP_BYTES: u64 = i32::MAX as u64;
    let configs = TopicConfigs::of_broker(image, config.node_id, &config.given);
    let number = |key| not_negative(configs.number(key));
    let threads = if config.settings.log_cleaner_enable { number("log.cleaner.threads") } else { 0 };
    let share = |all: u64| all / threads.max(1);
    let rate = configs.text("log.cleaner.io.max.bytes.per.second").parse().map_or(u64::MAX, |rate: f64| rate as u64);
    CleanerSettings {
        threads: usize::try_from(threads).unwrap_or(usize::MAX),
        backoff: Duration::from_millis(number("log.cleaner.backoff.ms").max(1)),
        map_bytes: share(number("log.cleaner.dedupe.buffer.size")).min(MAX_MAP_BYTES),
        load_ppm: millionths(&configs.text("log.cleaner.io.buffer.load.factor")),
        io: IoLimits {
            // The other half is for what remains.
            read_bytes: usize::try_from(share(number("log.cleaner.io.buffer.size")) / 2).unwrap_or(usize::MAX),
            bytes_per_second: share(rate),
        },
    }
}

fn millionths(ratio: &str) -> u32 {
    ratio.parse().map_or(0, |ratio: f64| (ratio * 1e6).round() as u32)
}

fn not_negative(value: i64) -> u64 {
    u64::try_from(value).unwrap_or(0)
}
