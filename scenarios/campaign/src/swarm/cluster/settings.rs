//! Values for the broker and topic keys that work.
//!
//! A key's type, default and unit give its range. Numbers are drawn below their defaults, so that limits are reached and
//! periodic work happens within a short run.

use crate::swarm::random::Dice;
use crate::swarm::safety::Safety;
use crate::swarm::themes::Theme;
use broker_core::metadata::{Support, TopicKey};
use broker_node::{KafkaKey, KeyState};
use scenarios_file::{
    Config, ConfigKey, ConfigScope, ConfigValue, GroupAssignor, GroupMembership, GroupProtocol, Scenario, config_keys,
};

/// Ranges for the keys with these endings. Below them, Kafka cannot serve the workloads either, or runs become slow.
const RANGES: &[(&str, u64, u64)] = &[
    ("connections.max.idle.ms", 5000, 60_000),
    ("max.connections", 500, 1000),
    ("max.connections.per.ip", 100, 1000),
    ("max.size", 50, 100),
    ("max.partition.max.record.locks", 2000, 10_000),
    ("max.record.locks", 100, 200),
    ("max.record.lock.duration.ms", 30_000, 60_000),
    ("share.sessions", 100, 200),
    ("min.record.lock.duration.ms", 1000, 1000),
    ("share.heartbeat.interval.ms", 200, 1000),
    ("streams.heartbeat.interval.ms", 200, 1000),
    ("max.message.bytes", 1 << 16, 1 << 20),
    ("message.max.bytes", 1 << 16, 1 << 20),
    ("request.max.bytes", 1 << 20, 1 << 22),
    ("queued.max.request.bytes", 1 << 22, 1 << 24),
    ("internal.segment.bytes", 1 << 15, 1 << 16),
    ("metadata.log.segment.bytes", 1 << 23, 1 << 24),
    ("dedupe.buffer.size", 96, 2048),
    ("io.buffer.size", 256, 1 << 16),
    ("snapshot.max.bytes", 256, 4096),
    ("segment.bytes", 1 << 20, 1 << 21),
    ("index.bytes", 36, 1024),
    ("index.size.max.bytes", 36, 1024),
    ("before.max.ms", 3_600_000, 7_200_000),
    ("after.max.ms", 3_600_000, 7_200_000),
    ("replica.lag.time.max.ms", 2000, 15_000),
    ("broker.session.timeout.ms", 4000, 9000),
    ("retention.minutes", 1, 1),
    ("retention.check.interval.ms", 200, 4000),
    ("consumer.heartbeat.interval.ms", 200, 2000),
    ("min.heartbeat.interval.ms", 100, 200),
    // An id that expires during each rebalance never commits anything.
    ("transactional.id.expiration.ms", 15_000, 40_000),
];

/// Keys with these endings decide whether Kafka may lose or forget something.
pub(crate) const DECIDE_SAFETY: &[&str] = &[
    "unclean.leader.election.enable",
    "min.insync.replicas",
    "min.isr",
    "replication.factor",
    "flush.messages",
    "flush.interval.messages",
    "expiration.ms",
    "retention.minutes",
];

/// Keys that only have an effect together, and so are also drawn together: the share of draws in percent, and the keys.
const TOGETHER: &[(u64, &[&str])] = &[
    (60, &["broker.session.timeout.ms", "broker.heartbeat.interval.ms", "replica.lag.time.max.ms"]),
    (40, &["log.roll.ms", "log.index.interval.bytes", "log.flush.offset.checkpoint.interval.ms"]),
    (40, &["group.consumer.heartbeat.interval.ms", "group.consumer.min.heartbeat.interval.ms"]),
    (45, &["offsets.retention.minutes", "offsets.retention.check.interval.ms"]),
    (25, &["producer.id.expiration.ms", "producer.id.expiration.check.interval.ms"]),
    (35, &["transactional.id.expiration.ms", "transaction.remove.expired.transaction.cleanup.interval.ms"]),
    (25, &["log.cleaner.dedupe.buffer.size", "controller.quorum.fetch.snapshot.max.bytes"]),
    (30, &["unclean.leader.election.enable", "unclean.leader.election.interval.ms"]),
];

pub(crate) fn add(scenario: &mut Scenario, dice: &mut Dice, safety: Safety, theme: Option<&Theme>) {
    add_fitting(scenario, &theme.map(|theme| theme.settings(dice)).unwrap_or_default());
    let config = &mut scenario.cluster.config;
    let min_isr = if safety == Safety::OneVictim { 2 } else { dice.of([1, 1, 2, 2, 2, 2, 3]) };
    config.insert("min.insync.replicas".to_owned(), ConfigValue::Integer(min_isr));
    if safety == Safety::Flushed {
        config.insert("log.flush.interval.messages".to_owned(), ConfigValue::Integer(1));
    }
    if !scenario.cluster.racks.is_empty() && dice.percent(70) {
        let selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
        config.insert("replica.selector.class".to_owned(), selector.into());
    }

    // A draw with a theme is short, so its brokers must time out soon.
    let groups = TOGETHER.iter().enumerate().filter(|(index, (chance, _))| match theme {
        Some(_) => *index == 0 || dice.percent(chance / 4),
        None => dice.percent(*chance),
    });
    let together: Vec<&str> = groups.flat_map(|(_, (_, names))| *names).copied().collect();
    let chance = if theme.is_some() { dice.of([0, 0, 5, 10]) } else { dice.of([0, 5, 10, 30]) };
    let mut drawn = Vec::new();
    for key in keys(ConfigScope::Broker, safety).filter(|key| !config.contains_key(key.name)) {
        if together.contains(&key.name) || dice.percent(chance) {
            drawn.extend(entry(key, dice));
        }
    }
    add_fitting(scenario, &drawn);

    for topic in &mut scenario.topics {
        for _ in 0..dice.of([0, 0, 1, 2, 5]) {
            topic.config.extend(of_topic(dice, safety));
        }
    }
    for side in ["leader", "follower"] {
        if dice.percent(theme.map_or(15, |theme| if theme.throttles { 60 } else { 0 })) {
            add_throttle(scenario, side, dice);
        }
    }
}

/// Adds those of the settings with which the scenario can run. Most can, so they are tried in halves.
pub(crate) fn add_fitting(scenario: &mut Scenario, settings: &[(String, ConfigValue)]) {
    scenario.cluster.config.extend(settings.iter().cloned());
    if settings.is_empty() || can_run(scenario) {
        return;
    }

    settings.iter().for_each(|(key, _)| _ = scenario.cluster.config.remove(key));
    if settings.len() > 1 {
        settings.chunks(settings.len().div_ceil(2)).for_each(|half| add_fitting(scenario, half));
    }
}

/// Throttles all replicas of the scenario's topics. Below this range of rates, they would not catch up before the run ends.
fn add_throttle(scenario: &mut Scenario, side: &str, dice: &mut Dice) {
    let rate = ConfigValue::Integer(dice.spread(16 << 10, 256 << 10).cast_signed());
    scenario.cluster.config.insert(format!("{side}.replication.throttled.rate"), rate);
    for topic in &mut scenario.topics {
        topic.config.insert(format!("{side}.replication.throttled.replicas"), "*".into());
    }
}

/// Whether the nodes start with their settings, and accept the workloads.
pub(crate) fn can_run(scenario: &Scenario) -> bool {
    let is_new = |members: &GroupMembership| members.protocol == GroupProtocol::Consumer;
    let is_mixed = |one: &GroupMembership| {
        scenario.memberships().any(|(_, other)| other.group == one.group && is_new(&other) != is_new(one))
    };
    let may_refuse_members = scenario.cluster.config.contains_key("group.consumer.migration.policy")
        && scenario.memberships().any(|(_, one)| is_mixed(&one));
    // A defect that Kafka shares: docs/findings/coordinator-forgets-assignors.md.
    let may_forget_assignor = scenario.memberships().any(|(_, one)| {
        let is_cooperative =
            |other: GroupMembership| other.group == one.group && other.protocol == GroupProtocol::Cooperative;
        one.protocol == GroupProtocol::Classic
            && one.assignor != Some(GroupAssignor::Uniform)
            && scenario.memberships().any(|(_, other)| is_cooperative(other))
    });
    // Otherwise followers get one batch for each wait, and no workload can finish.
    let starves_followers = ["replica.fetch.min.bytes", "replica.fetch.max.bytes"]
        .iter()
        .all(|key| scenario.cluster.config.contains_key(*key));
    // An answer waits for its commit. With less than half of a session left for that, members expire for ever.
    let interval = scenario
        .cluster
        .config
        .get("group.consumer.heartbeat.interval.ms")
        .and_then(|ms| ms.to_string().parse::<u128>().ok());
    let starves_members = interval.is_some_and(|ms| {
        scenario.memberships().any(|(_, one)| is_new(&one) && one.session_timeout.0.as_millis() < 2 * ms)
    });
    !starves_followers
        && !starves_members
        && !may_refuse_members
        && !may_forget_assignor
        && scenarios_runner::cluster::refused_by_nodes(scenario).is_none()
        && scenarios_runner::phases::refused_workloads(scenario).is_empty()
}

/// One setting of a topic, or none.
pub(crate) fn of_topic(dice: &mut Dice, safety: Safety) -> Config {
    dice.pick(keys(ConfigScope::Topic, safety)).and_then(|key| entry(key, dice)).into_iter().collect()
}

/// One broker key that can change at run time.
pub(crate) fn of_running_broker(dice: &mut Dice, safety: Safety) -> Option<Config> {
    let can_change = |name: &str| TopicKey::of_broker_key(name).is_some_and(|(key, _)| key.is_dynamic(name));
    let key = dice.pick(keys(ConfigScope::Broker, safety).filter(|key| can_change(key.name)))?;
    Some([entry(key, dice)?].into_iter().collect())
}

pub(crate) fn keys(scope: ConfigScope, safety: Safety) -> impl Iterator<Item = &'static ConfigKey> {
    config_keys(scope).filter(move |key| {
        let works = match scope {
            ConfigScope::Topic => TopicKey::find(key.name).is_some_and(|key| key.support == Support::Used),
            ConfigScope::Broker => {
                let row = KafkaKey::all().binary_search_by_key(&key.name, |row| row.name).map(|at| KafkaKey::all()[at]);
                row.is_ok_and(|row| row.state == KeyState::Works && !row.is_for_security())
            }
        };
        let is_cleanup = super::cleanup::KEYS.iter().any(|ending| key.name.ends_with(ending));
        works
            && !is_cleanup
            && !is_of_tiers(key.name)
            && (safety.allows_losses() || !DECIDE_SAFETY.iter().any(|ending| key.name.ends_with(ending)))
    })
}

/// `None` if the key takes free text, or a scenario file cannot have the value.
pub(crate) fn entry(key: &ConfigKey, dice: &mut Dice) -> Option<(String, ConfigValue)> {
    let value = match key.kind {
        "BOOLEAN" => ConfigValue::Boolean(key.default != "true"),
        "INT" | "SHORT" | "LONG" => {
            let (least, most) = range(key);
            ConfigValue::Integer(dice.spread(least, most).try_into().ok()?)
        }
        "DOUBLE" => dice.of(["0.01", "0.1", "0.5", "0.9"]).into(),
        _ => match key.valid.split_once('[') {
            Some((_, words)) => dice.pick(words.trim_end_matches(']').split(", "))?.into(),
            None if key.default.contains(',') => dice.pick(key.default.split(','))?.into(),
            None => return None,
        },
    };
    scenarios_file::is_usable_setting(key, &value).then(|| (key.name.to_owned(), value))
}

fn range(key: &ConfigKey) -> (u64, u64) {
    if let Some((_, least, most)) = RANGES.iter().find(|(ending, ..)| key.name.ends_with(ending)) {
        return (*least, *most);
    }
    match (key.name.rsplit('.').next(), key.default.parse::<u64>()) {
        // Short timers depend on each other, but their defaults are at least a factor of four apart.
        (Some("ms"), Ok(default @ ..=45_000)) => (default / 3, default),
        (Some("ms"), _) => (1000, 30_000),
        (Some("bytes"), _) => (64, 1 << 14),
        _ => (1, 5),
    }
}

/// Only tiers.rs draws these keys.
fn is_of_tiers(name: &str) -> bool {
    name.contains("remote.") || name.contains(".tiered.")
}
