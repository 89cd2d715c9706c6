//! Kafka's topic keys: their types, ranges and defaults, and what this broker does with them (KIP-226).
//!
//! Everything that concerns the configuration of topics uses this table: the controller checks values with it,
//! DescribeConfigs lists it, and brokers read the values for replicas, logs and produced batches through [`TopicConfigs`].

use super::MetadataImage;
use broker_types::{BrokerId, TopicName};
use broker_wire::records::metadata::ConfigResource;
use imbl::OrdMap;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The type of a key and its valid values.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Values {
    Bool,
    /// Kafka's type INT: minimum and maximum, inclusive.
    Int(i32, i32),
    /// An INT with a special value beside its range: the value, minimum and maximum.
    IntOr(i32, i32, i32),
    /// Kafka's type LONG: minimum, inclusive.
    Long(i64),
    /// A decimal between 0 and 1.
    Ratio,
    /// Any decimal.
    Decimal,
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// A list of these words.
    ListOf(&'static [&'static str]),
    /// A list of anything.
    AnyList,
    /// A list of `partition:broker`, or `*`.
    Replicas,
    /// Where a share group begins.
    Start,
}

/// What this broker does with a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Support {
    /// A change takes effect with the next append, election or cleanup.
    Used,
    /// Only the default is accepted, for this reason.
    DefaultOnly(&'static str),
}

/// One of Kafka's topic keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TopicKey {
    pub name: &'static str,
    pub values: Values,
    pub support: Support,
    /// `None` if the key has no value unless it is set.
    pub default: Option<&'static str>,
    /// The broker keys that set the default for all topics, with their units: an hour is 3,600,000 of the topic key's
    /// milliseconds. If `server.properties` has several, the first one wins. Only the first can change while a broker runs.
    pub synonyms: &'static [(&'static str, i64)],
}

use Support::{DefaultOnly, Used};
use Values::{AnyList, Bool, Decimal, Int, IntOr, ListOf, Long, OneOf, Ratio, Replicas};

pub const UNCLEAN_LEADER_ELECTION: &str = "unclean.leader.election.enable";

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;
const MAX: i32 = i32::MAX;
const FOREVER: Option<&str> = Some("9223372036854775807");

/// Kafka 4.3's topic keys, sorted by name.
pub const TOPIC_KEYS: [TopicKey; 34] = [
    key("cleanup.policy", ListOf(&["compact", "delete"]), Used, Some("delete"), &[("log.cleanup.policy", 1)]),
    key("compression.gzip.level", IntOr(-1, 1, 9), Used, Some("-1"), &[("compression.gzip.level", 1)]),
    key("compression.lz4.level", Int(1, 17), Used, Some("9"), &[("compression.lz4.level", 1)]),
    key(
        "compression.type",
        OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]),
        Used,
        Some("producer"),
        &[("compression.type", 1)],
    ),
    key("compression.zstd.level", Int(-131_072, 22), Used, Some("3"), &[("compression.zstd.level", 1)]),
    key("delete.retention.ms", Long(0), Used, Some("86400000"), &[("log.cleaner.delete.retention.ms", 1)]),
    key("file.delete.delay.ms", Long(0), Used, Some("60000"), &[("log.segment.delete.delay.ms", 1)]),
    key("flush.messages", Long(1), Used, FOREVER, &[("log.flush.interval.messages", 1)]),
    key("flush.ms", Long(0), Used, FOREVER, &[("log.flush.interval.ms", 1), ("log.flush.scheduler.interval.ms", 1)]),
    key("follower.replication.throttled.replicas", Replicas, Used, Some(""), &[]),
    key("index.interval.bytes", Int(0, MAX), Used, Some("4096"), &[("log.index.interval.bytes", 1)]),
    // Replaces `segment.bytes`, without its minimum of 1 MiB. Kafka has it for tests.
    key("internal.segment.bytes", Int(i32::MIN, MAX), Used, None, &[]),
    key("leader.replication.throttled.replicas", Replicas, Used, Some(""), &[]),
    key("local.retention.bytes", Long(-2), Used, Some("-2"), &[("log.local.retention.bytes", 1)]),
    key("local.retention.ms", Long(-2), Used, Some("-2"), &[("log.local.retention.ms", 1)]),
    key("max.compaction.lag.ms", Long(1), Used, FOREVER, &[("log.cleaner.max.compaction.lag.ms", 1)]),
    key("max.message.bytes", Int(0, MAX), Used, Some("1048588"), &[("message.max.bytes", 1)]),
    key("message.timestamp.after.max.ms", Long(0), Used, Some("3600000"), &[("log.message.timestamp.after.max.ms", 1)]),
    key("message.timestamp.before.max.ms", Long(0), Used, FOREVER, &[("log.message.timestamp.before.max.ms", 1)]),
    key(
        "message.timestamp.type",
        OneOf(&["CreateTime", "LogAppendTime"]),
        Used,
        Some("CreateTime"),
        &[("log.message.timestamp.type", 1)],
    ),
    key("min.cleanable.dirty.ratio", Ratio, Used, Some("0.5"), &[("log.cleaner.min.cleanable.ratio", 1)]),
    key("min.compaction.lag.ms", Long(0), Used, Some("0"), &[("log.cleaner.min.compaction.lag.ms", 1)]),
    key("min.insync.replicas", Int(1, MAX), Used, Some("1"), &[("min.insync.replicas", 1)]),
    key(
        "preallocate",
        Bool,
        DefaultOnly("segments cannot be preallocated yet"),
        Some("false"),
        &[("log.preallocate", 1)],
    ),
    key("remote.log.copy.disable", Bool, Used, Some("false"), &[]),
    key("remote.log.delete.on.disable", Bool, Used, Some("false"), &[]),
    key("remote.storage.enable", Bool, Used, Some("false"), &[]),
    key("retention.bytes", Long(i64::MIN), Used, Some("-1"), &[("log.retention.bytes", 1)]),
    key(
        "retention.ms",
        Long(-1),
        Used,
        Some("604800000"),
        &[("log.retention.ms", 1), ("log.retention.minutes", MINUTE), ("log.retention.hours", HOUR)],
    ),
    key("segment.bytes", Int(1 << 20, MAX), Used, Some("1073741824"), &[("log.segment.bytes", 1)]),
    key("segment.index.bytes", Int(4, MAX), Used, Some("10485760"), &[("log.index.size.max.bytes", 1)]),
    key("segment.jitter.ms", Long(0), Used, Some("0"), &[("log.roll.jitter.ms", 1), ("log.roll.jitter.hours", HOUR)]),
    key("segment.ms", Long(1), Used, Some("604800000"), &[("log.roll.ms", 1), ("log.roll.hours", HOUR)]),
    key(UNCLEAN_LEADER_ELECTION, Bool, Used, Some("false"), &[(UNCLEAN_LEADER_ELECTION, 1)]),
];

/// Kafka 4.3's broker keys for its log cleaner. They can change while a broker runs, but topics have no keys for them.
pub(crate) const CLEANER_KEYS: [TopicKey; 6] = [
    broker_only(Long(0), "15000", &[("log.cleaner.backoff.ms", 1)]),
    broker_only(Long(i64::MIN), "134217728", &[("log.cleaner.dedupe.buffer.size", 1)]),
    broker_only(Ratio, "0.9", &[("log.cleaner.io.buffer.load.factor", 1)]),
    broker_only(Int(0, MAX), "524288", &[("log.cleaner.io.buffer.size", 1)]),
    broker_only(Decimal, "1.7976931348623157E308", &[("log.cleaner.io.max.bytes.per.second", 1)]),
    broker_only(Int(0, MAX), "1", &[("log.cleaner.threads", 1)]),
];

/// The broker keys that limit replication and moves between log directories, in bytes per second. Without a value, there is no limit.
pub const THROTTLE_KEYS: [TopicKey; 3] = [
    throttle_key(&[("follower.replication.throttled.rate", 1)]),
    throttle_key(&[("leader.replication.throttled.rate", 1)]),
    throttle_key(&[("replica.alter.log.dirs.io.max.bytes.per.second", 1)]),
];

/// The other broker keys that can change while a broker runs.
const BROKER_KEYS: [TopicKey; 11] = [
    broker_only(Bool, "false", &[("follower.fetch.last.tiered.offset.enable", 1)]),
    broker_only(Int(0, MAX), "1000", &[("group.consumer.assignment.interval.ms", 1)]),
    broker_only(Int(0, MAX), "1000", &[("group.share.assignment.interval.ms", 1)]),
    broker_only(Int(0, MAX), "1000", &[("group.streams.assignment.interval.ms", 1)]),
    broker_only(Int(0, MAX), "2147483647", &[("max.connections", 1)]),
    broker_only(Int(0, MAX), "2147483647", &[("max.connections.per.ip", 1)]),
    broker_only(Int(1, MAX), "86400000", &[("producer.id.expiration.ms", 1)]),
    broker_only(Int(1, MAX), "500", &[("remote.fetch.max.wait.ms", 1)]),
    broker_only(Long(1), "30000", &[("remote.list.offsets.request.timeout.ms", 1)]),
    broker_only(Long(1), "9223372036854775807", &[("remote.log.manager.copy.max.bytes.per.second", 1)]),
    broker_only(Long(1), "9223372036854775807", &[("remote.log.manager.fetch.max.bytes.per.second", 1)]),
];

const fn throttle_key(broker_key: &'static [(&'static str, i64); 1]) -> TopicKey {
    key(broker_key[0].0, Long(0), Used, None, broker_key)
}

const fn broker_only(values: Values, default: &'static str, broker_key: &'static [(&'static str, i64); 1]) -> TopicKey {
    key(broker_key[0].0, values, Used, Some(default), broker_key)
}

const fn key(
    name: &'static str,
    values: Values,
    support: Support,
    default: Option<&'static str>,
    synonyms: &'static [(&'static str, i64)],
) -> TopicKey {
    TopicKey { name, values, support, default, synonyms }
}

impl TopicKey {
    /// The topic key with this name.
    #[must_use]
    pub fn find(name: &str) -> Option<&'static TopicKey> {
        TOPIC_KEYS.binary_search_by(|key| key.name.cmp(name)).ok().map(|index| &TOPIC_KEYS[index])
    }

    /// The topic keys, and the broker keys that can change while a broker runs but have no topic key.
    pub fn all() -> impl Iterator<Item = &'static TopicKey> {
        TOPIC_KEYS.iter().chain(&CLEANER_KEYS).chain(&THROTTLE_KEYS).chain(&BROKER_KEYS)
    }

    /// The topic key whose default is set by the broker key `name`, and the unit of that broker key. Also finds the others of
    /// [`Self::all`].
    #[must_use]
    pub fn of_broker_key(name: &str) -> Option<(&'static TopicKey, i64)> {
        Self::all().find_map(|key| {
            let synonym = key.synonyms.iter().find(|(synonym, _)| *synonym == name)?;
            Some((key, synonym.1))
        })
    }

    /// Whether the broker key `name` sets the default and can change while a broker runs.
    #[must_use]
    pub fn is_dynamic(&self, name: &str) -> bool {
        self.synonyms.first().is_some_and(|(synonym, _)| *synonym == name)
    }

    /// Checks a value of this key, or of a broker key with this unit.
    ///
    /// # Errors
    /// A message for people: the value is invalid, or not supported yet.
    pub fn check(&self, value: &str, unit: i64) -> Result<(), String> {
        let own = in_topic_unit(value, unit);
        self.values.check(&own).map_err(|expected| format!("invalid value `{value}`; expected {expected}"))?;
        match (self.support, self.default) {
            (DefaultOnly(reason), Some(default)) if !own.eq_ignore_ascii_case(default) => {
                Err(format!("invalid value `{value}`; only the default `{default}` is supported: {reason}"))
            }
            _ => Ok(()),
        }
    }
}

/// Converts a broker key's value to the unit of the topic key. Negative numbers have meanings of their own in any unit.
fn in_topic_unit(value: &str, unit: i64) -> Cow<'_, str> {
    let value = value.trim();
    match value.parse::<i64>() {
        Ok(number) if unit != 1 && number > 0 => number.saturating_mul(unit).to_string().into(),
        _ => value.into(),
    }
}

/// Reads `partition:broker`.
pub(crate) fn listed_replica(element: &str) -> Option<(i32, i32)> {
    let (partition, broker) = element.trim().split_once(':')?;
    let number = |text: &str| text.parse().ok().filter(|_| text.bytes().all(|byte| byte.is_ascii_digit()));
    number(partition).zip(number(broker))
}

impl Values {
    /// # Errors
    /// A description of the valid values, if `value` is not one of them.
    pub fn check(self, value: &str) -> Result<(), String> {
        let elements = || value.split(',').map(str::trim).filter(|element| !element.is_empty());
        let int = |least: i32, most: i32| value.parse().is_ok_and(|number: i32| (least..=most).contains(&number));
        let (is_valid, expected) = match self {
            Bool => {
                (value.eq_ignore_ascii_case("true") || value.eq_ignore_ascii_case("false"), "true or false".to_owned())
            }
            Int(least, most) => (int(least, most), format!("a whole number from {least} to {most}")),
            IntOr(special, least, most) => (
                int(least, most) || int(special, special),
                format!("a whole number from {least} to {most}, or {special}"),
            ),
            Long(least) => {
                (value.parse().is_ok_and(|number: i64| number >= least), format!("a whole number, {least} or more"))
            }
            Ratio => (
                value.parse().is_ok_and(|number: f64| (0.0..=1.0).contains(&number)),
                "a decimal from 0 to 1".to_owned(),
            ),
            Decimal => (value.parse::<f64>().is_ok(), "a decimal".to_owned()),
            OneOf(words) => (words.contains(&value), format!("one of {}", words.join(", "))),
            ListOf(words) => {
                (elements().all(|element| words.contains(&element)), format!("a list of {}", words.join(", ")))
            }
            AnyList => (true, String::new()),
            Values::Start => {
                (super::Start::parse(value).is_some(), "latest, earliest or by_duration:PnDTnHnMn.nS".to_owned())
            }
            Replicas => (
                value.trim() == "*" || elements().all(|element| listed_replica(element).is_some()),
                "a list of `partition:broker`, or `*`".to_owned(),
            ),
        };
        if is_valid { Ok(()) } else { Err(expected) }
    }

    #[must_use]
    pub(crate) fn is_list(self) -> bool {
        matches!(self, ListOf(_) | AnyList | Replicas)
    }
}

/// The place of a value. The first place that has one wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum ConfigSource {
    Topic,
    /// Set for one group.
    Group,
    /// Set for one broker while it runs.
    Broker,
    /// Set for all brokers while they run.
    AllBrokers,
    /// `server.properties`
    File,
    Default,
}

impl ConfigSource {
    /// Kafka's number on the wire.
    #[must_use]
    pub fn code(self) -> i8 {
        match self {
            ConfigSource::Topic => 1,
            ConfigSource::Broker => 2,
            ConfigSource::AllBrokers => 3,
            ConfigSource::File => 4,
            ConfigSource::Default => 5,
            ConfigSource::Group => 8,
        }
    }
}

/// The value that one place has for a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConfigValue<'a> {
    /// In the unit of the topic key.
    pub value: Cow<'a, str>,
    pub source: ConfigSource,
    /// The key and its value as they were set there. `None` for a default that no broker key has.
    pub original: Option<(&'static str, &'a str)>,
}

type Layer<'a> = Option<&'a OrdMap<Arc<str>, Arc<str>>>;

/// The configuration of one topic on one broker, read from all places that can set it.
#[derive(Clone, Copy)]
pub struct TopicConfigs<'a> {
    topic: Layer<'a>,
    broker: Layer<'a>,
    all_brokers: Layer<'a>,
    image: &'a MetadataImage,
    file: &'a BTreeMap<String, String>,
}

impl<'a> TopicConfigs<'a> {
    /// `file` is the broker's `server.properties`.
    #[must_use]
    pub fn new(
        image: &'a MetadataImage,
        topic: &TopicName,
        broker: BrokerId,
        file: &'a BTreeMap<String, String>,
    ) -> Self {
        TopicConfigs { topic: image.config(&ConfigResource::topic(topic)), ..Self::of_broker(image, broker, file) }
    }

    /// The configuration of a topic that has these values of its own.
    #[must_use]
    pub(crate) fn with_own(self, values: &'a OrdMap<Arc<str>, Arc<str>>) -> Self {
        TopicConfigs { topic: Some(values), ..self }
    }

    /// The broker's defaults for topics.
    #[must_use]
    pub fn of_broker(image: &'a MetadataImage, broker: BrokerId, file: &'a BTreeMap<String, String>) -> Self {
        TopicConfigs {
            topic: None,
            broker: image.config(&ConfigResource::broker(broker)),
            all_brokers: image.config(&ConfigResource::all_brokers()),
            image,
            file,
        }
    }

    /// All values for a key. The first one is in effect.
    pub fn values(self, key: &'static TopicKey) -> impl Iterator<Item = ConfigValue<'a>> {
        let set = |layer: Layer<'a>, name: &'static str, source| {
            let value = &**layer?.get(name)?;
            Some(ConfigValue { value: value.trim().into(), source, original: Some((name, value)) })
        };
        let dynamic = key.synonyms.first().map(|(name, _)| *name);
        let in_file = key.synonyms.iter().filter_map(move |(name, unit)| {
            let value = self.file.get(*name)?;
            let source = ConfigSource::File;
            Some(ConfigValue { value: in_topic_unit(value, *unit), source, original: Some((*name, value)) })
        });
        let default = key.default.map(|value| ConfigValue {
            value: value.into(),
            source: ConfigSource::Default,
            original: key.synonyms.last().filter(|(_, unit)| *unit == 1).map(|(name, _)| (*name, value)),
        });
        set(self.topic, key.name, ConfigSource::Topic)
            .into_iter()
            .chain(dynamic.and_then(|name| set(self.broker, name, ConfigSource::Broker)))
            .chain(dynamic.and_then(|name| set(self.all_brokers, name, ConfigSource::AllBrokers)))
            .chain(self.implied_minimum(key))
            .chain(in_file)
            .chain(default)
    }

    /// With eligible leaders, Kafka always stores a `min.insync.replicas` for the cluster. We store none that is 1 (decision 0014),
    /// so it is implied, unless the file of this broker has a higher one.
    fn implied_minimum(self, key: &'static TopicKey) -> Option<ConfigValue<'a>> {
        let is_implied = key.name == "min.insync.replicas"
            && self.image.features().contains_key(super::ELIGIBLE_LEADERS)
            && self.all_brokers.is_none_or(|values| !values.contains_key(key.name))
            && self.file.get(key.name).is_none_or(|value| value.trim() == "1");
        is_implied.then(|| ConfigValue {
            value: "1".into(),
            source: ConfigSource::AllBrokers,
            original: Some((key.name, "1")),
        })
    }

    /// The value of a number; `None` if the key has no default and is not set. A value that is not a number is skipped: the
    /// controller accepts none, but the metadata log may come from another one.
    ///
    /// # Panics
    /// If the table has no such key.
    #[must_use]
    pub fn maybe_number(self, name: &str) -> Option<i64> {
        self.values(known(name)).find_map(|value| value.value.parse().ok())
    }

    /// The value of a number with a default.
    ///
    /// # Panics
    /// If the table has no such key, or it has no default.
    #[must_use]
    pub fn number(self, name: &str) -> i64 {
        self.maybe_number(name).expect("a key with a default")
    }

    /// The value of any key with a default.
    ///
    /// # Panics
    /// If the table has no such key, or it has no default.
    #[must_use]
    pub fn text(self, name: &str) -> Cow<'a, str> {
        self.values(known(name)).next().expect("a key with a default").value
    }

    /// The value of a boolean.
    #[must_use]
    pub fn is_on(self, name: &str) -> bool {
        self.text(name).eq_ignore_ascii_case("true")
    }

    /// Whether `cleanup.policy` contains `delete` or `compact`.
    #[must_use]
    pub fn has_policy(self, wanted: &str) -> bool {
        self.text("cleanup.policy").split(',').any(|policy| policy.trim() == wanted)
    }
}

/// One of [`TopicKey::all`].
fn known(name: &str) -> &'static TopicKey {
    TopicKey::find(name)
        .or_else(|| TopicKey::all().skip(TOPIC_KEYS.len()).find(|key| key.name == name))
        .expect("a key of the tables")
}
