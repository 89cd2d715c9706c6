//! The keys that can be set for one group.
//!
//! The controller refuses values beyond the limits in its `server.properties`. These may have changed since, or differ
//! between nodes, so the coordinator also keeps the values within its own.

use super::topic_config::{Support, TopicKey, Values};
use super::{ConfigSource, ConfigValue, MetadataImage, TopicConfigs};
use broker_types::{BrokerId, GroupId, NodeId};
use broker_wire::records::metadata::{ConfigResource, ConfigResourceType};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(crate) const ASSIGNMENT_INTERVAL: &str = "consumer.assignment.interval.ms";
pub(crate) const HEARTBEAT_INTERVAL: &str = "consumer.heartbeat.interval.ms";
pub(crate) const SESSION_TIMEOUT: &str = "consumer.session.timeout.ms";

/// Kafka 4.3's group keys, sorted by name.
pub const GROUP_KEYS: [TopicKey; 17] = [
    key(ASSIGNMENT_INTERVAL, 0, "1000", &[("group.consumer.assignment.interval.ms", 1)]),
    key(HEARTBEAT_INTERVAL, 1, "5000", &[("group.consumer.heartbeat.interval.ms", 1)]),
    key(SESSION_TIMEOUT, 1, "45000", &[("group.consumer.session.timeout.ms", 1)]),
    key("share.assignment.interval.ms", 0, "1000", &[("group.share.assignment.interval.ms", 1)]),
    only_of_groups("share.auto.offset.reset", Values::Start, "latest"),
    key("share.delivery.count.limit", 2, "5", &[("group.share.delivery.count.limit", 1)]),
    key("share.heartbeat.interval.ms", 1, "5000", &[("group.share.heartbeat.interval.ms", 1)]),
    only_of_groups("share.isolation.level", Values::OneOf(&["read_committed", "read_uncommitted"]), "read_uncommitted"),
    key("share.partition.max.record.locks", 100, "2000", &[("group.share.partition.max.record.locks", 1)]),
    key("share.record.lock.duration.ms", 1000, "30000", &[("group.share.record.lock.duration.ms", 1)]),
    only_of_groups("share.renew.acknowledge.enable", Values::Bool, "true"),
    key("share.session.timeout.ms", 1, "45000", &[("group.share.session.timeout.ms", 1)]),
    key("streams.assignment.interval.ms", 0, "1000", &[("group.streams.assignment.interval.ms", 1)]),
    key("streams.heartbeat.interval.ms", 1, "5000", &[("group.streams.heartbeat.interval.ms", 1)]),
    key("streams.initial.rebalance.delay.ms", 0, "3000", &[("group.streams.initial.rebalance.delay.ms", 1)]),
    key("streams.num.standby.replicas", 0, "0", &[("group.streams.num.standby.replicas", 1)]),
    key("streams.session.timeout.ms", 1, "45000", &[("group.streams.session.timeout.ms", 1)]),
];

/// The lowest and the highest value of each group key: the broker keys that set them, with Kafka's defaults.
const LIMITS: [(&str, [(&str, i64); 2]); 13] = [
    ("streams.num.standby.replicas", [("", 0), ("group.streams.max.standby.replicas", 2)]),
    (
        "share.assignment.interval.ms",
        [("group.share.min.assignment.interval.ms", 0), ("group.share.max.assignment.interval.ms", 15000)],
    ),
    (
        "share.delivery.count.limit",
        [("group.share.min.delivery.count.limit", 2), ("group.share.max.delivery.count.limit", 10)],
    ),
    (
        "share.heartbeat.interval.ms",
        [("group.share.min.heartbeat.interval.ms", 5000), ("group.share.max.heartbeat.interval.ms", 15000)],
    ),
    (
        "share.partition.max.record.locks",
        [("group.share.min.partition.max.record.locks", 100), ("group.share.max.partition.max.record.locks", 4000)],
    ),
    (
        "share.record.lock.duration.ms",
        [("group.share.min.record.lock.duration.ms", 15000), ("group.share.max.record.lock.duration.ms", 60000)],
    ),
    (
        "share.session.timeout.ms",
        [("group.share.min.session.timeout.ms", 45000), ("group.share.max.session.timeout.ms", 60000)],
    ),
    (
        "streams.assignment.interval.ms",
        [("group.streams.min.assignment.interval.ms", 0), ("group.streams.max.assignment.interval.ms", 15000)],
    ),
    (
        "streams.heartbeat.interval.ms",
        [("group.streams.min.heartbeat.interval.ms", 5000), ("group.streams.max.heartbeat.interval.ms", 15000)],
    ),
    (
        "streams.session.timeout.ms",
        [("group.streams.min.session.timeout.ms", 45000), ("group.streams.max.session.timeout.ms", 60000)],
    ),
    (
        ASSIGNMENT_INTERVAL,
        [("group.consumer.min.assignment.interval.ms", 0), ("group.consumer.max.assignment.interval.ms", 15_000)],
    ),
    (
        HEARTBEAT_INTERVAL,
        [("group.consumer.min.heartbeat.interval.ms", 5000), ("group.consumer.max.heartbeat.interval.ms", 15_000)],
    ),
    (
        SESSION_TIMEOUT,
        [("group.consumer.min.session.timeout.ms", 45_000), ("group.consumer.max.session.timeout.ms", 60_000)],
    ),
];

/// Checks a value of a group key against the limits in `server.properties`.
///
/// # Errors
/// A message for people, if the value is too low or too high.
pub(crate) fn check_group_limits(key: &str, value: &str, properties: &BTreeMap<String, String>) -> Result<(), String> {
    let (Some([min, max]), Ok(value)) = (limits(key, properties), value.trim().parse::<i64>()) else { return Ok(()) };
    if value < min.1 {
        return Err(format!("{value} is less than {} ({})", min.0, min.1));
    }
    if value > max.1 {
        return Err(format!("{value} is more than {} ({})", max.0, max.1));
    }
    Ok(())
}

fn limits(key: &str, properties: &BTreeMap<String, String>) -> Option<[(&'static str, i64); 2]> {
    let (_, limits) = LIMITS.iter().find(|(limited, _)| *limited == key)?;
    Some(limits.map(|(name, default)| {
        (name, properties.get(name).and_then(|value| value.trim().parse().ok()).unwrap_or(default))
    }))
}

/// What a broker needs, besides the metadata, to find the settings of a share group or a streams group.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct GroupSettings {
    pub broker: BrokerId,
    /// Its `server.properties`.
    pub file: Arc<BTreeMap<String, String>>,
}

impl Default for GroupSettings {
    fn default() -> Self {
        GroupSettings { broker: NodeId(0), file: Arc::default() }
    }
}

impl GroupSettings {
    pub(crate) fn value<'a>(&'a self, image: &'a MetadataImage, group: &GroupId, name: &str) -> ConfigValue<'a> {
        let key = GROUP_KEYS.iter().find(|key| key.name == name).expect("a key of the table");
        let defaults = TopicConfigs::of_broker(image, self.broker, &self.file);
        let own = image.config(&ConfigResource { kind: ConfigResourceType::Group, name: group.0.clone() });
        own.map_or(defaults, |own| defaults.with_own(own)).values(key).next().expect("a key with a default")
    }

    pub(crate) fn number(&self, image: &MetadataImage, group: &GroupId, name: &str) -> i64 {
        let ConfigValue { value, source, .. } = self.value(image, group, name);
        let number: i64 = value.parse().unwrap_or(0);
        let limits = (source < ConfigSource::File).then(|| limits(name, &self.file)).flatten();
        limits.map_or(number, |[(_, min), (_, max)]| number.min(max).max(min))
    }

    pub(crate) fn duration(&self, image: &MetadataImage, group: &GroupId, name: &str) -> Duration {
        Duration::from_millis(self.number(image, group, name).unsigned_abs())
    }
}

const fn only_of_groups(name: &'static str, values: Values, default: &'static str) -> TopicKey {
    TopicKey { name, values, support: Support::Used, default: Some(default), synonyms: &[] }
}

const fn key(
    name: &'static str,
    min: i32,
    default: &'static str,
    synonyms: &'static [(&'static str, i64)],
) -> TopicKey {
    TopicKey { name, values: Values::Int(min, i32::MAX), support: Support::Used, default: Some(default), synonyms }
}
