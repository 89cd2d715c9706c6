//! Retention, compaction and snapshots of the metadata. Each needs several settings together before it happens in a short run.

use crate::swarm::random::Dice;
use crate::swarm::safety::Safety;
use crate::swarm::themes::Theme;
use scenarios_file::{Action, AlterConfig, Config, ConfigValue, Proportion, Scenario, Step, Trigger, Workload};
use scenarios_runner::partition_rules;
use std::time::Duration;

/// The shares of mixed draws in which logs are cleaned up, and in which the metadata log is, in percent.
const CHANCE: u64 = 45;
const SNAPSHOT_CHANCE: u64 = 25;
/// The share of the other draws in which an idle controller writes records. Each makes all nodes fetch twice.
const IDLE_RECORDS_CHANCE: u64 = 10;
pub(crate) const IDLE_INTERVAL: &str = "metadata.max.idle.interval.ms";

/// Keys that decide what may be removed, or that would stop the cleaner for a whole run. Only this module draws them.
pub(crate) const KEYS: &[&str] = &[
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "log.retention.minutes",
    "log.retention.hours",
    "log.cleaner.enable",
    // `admin-churn` uses this key as a counter.
    "file.delete.delay.ms",
    "io.max.bytes.per.second",
];

pub(crate) fn add(scenario: &mut Scenario, dice: &mut Dice, safety: Safety, theme: Option<&Theme>) {
    let run = scenario.run.duration.0.as_millis() as u64;
    if theme.map_or(dice.percent(SNAPSHOT_CHANCE), |theme| theme.snapshots) {
        let config = &mut scenario.cluster.config;
        match dice.percent(60) {
            true => set(config, "metadata.log.max.snapshot.interval.ms", dice.spread(run / 40, run / 4)),
            false => set(config, "metadata.log.max.record.bytes.between.snapshots", dice.spread(1000, 10_000)),
        }
        set(config, dice.of(["metadata.max.retention.ms", "metadata.max.retention.bytes"]), dice.spread(1, run / 4));
        set(config, "metadata.log.segment.ms", dice.spread(run / 40, run / 4));
    } else if !dice.percent(IDLE_RECORDS_CHANCE) {
        set(&mut scenario.cluster.config, IDLE_INTERVAL, 0);
    }

    if !theme.map_or(dice.percent(CHANCE), |theme| theme.cleanup) {
        return;
    }
    let config = &mut scenario.cluster.config;
    set(config, "log.cleaner.backoff.ms", dice.spread(run / 100, run / 10));
    set(config, "log.retention.check.interval.ms", dice.spread(run / 50, run / 10));
    set(config, "log.initial.task.delay.ms", dice.spread(1, 2000));
    // This also makes the coordinators' topics roll.
    set(config, "log.roll.ms", dice.spread(run / 50, run / 6));
    config.insert("log.cleaner.min.cleanable.ratio".to_owned(), dice.of(["0.01", "0.1", "0.5"]).into());
    // A pass then ends inside a segment.
    if dice.percent(40) {
        set(config, "log.cleaner.dedupe.buffer.size", dice.spread(96, 400));
    }
    // A pass then writes several segments, because their indexes do not fit into one.
    if dice.percent(40) {
        set(config, "log.index.size.max.bytes", dice.between(36, 60));
    }
    // A replica that has lost data can miss a deletion.
    if matches!(safety, Safety::KeptPages | Safety::Flushed) && dice.percent(70) {
        set(config, "log.cleaner.delete.retention.ms", dice.spread(run / 50, run / 3));
    }
    for index in 0..scenario.topics.len() {
        let config = policy(scenario, &scenario.topics[index].name, dice, safety);
        let topic = scenario.topics[index].name.clone();
        if !config.is_empty() && dice.percent(20) {
            let at = Trigger::At(Duration::from_millis(dice.between(run / 8, run / 2)).into());
            let change = AlterConfig { topic: Some(topic), node: None, config };
            scenario.steps.push(Step { trigger: at, action: Action::AlterConfig(change), required: false });
        } else {
            scenario.topics[index].config.extend(config);
        }
    }
    for index in 0..scenario.workloads.len() {
        if let Workload::Produce(produce) = &scenario.workloads[index]
            && partition_rules::may_be_compacted(scenario, &produce.topic)
            && let Workload::Produce(produce) = &mut scenario.workloads[index]
        {
            produce.tombstones = Proportion::percent(dice.of([0, 10, 30]));
        }
    }
}

/// The settings by which one topic is cleaned up; none if it keeps everything.
fn policy(scenario: &Scenario, topic: &str, dice: &mut Dice, safety: Safety) -> Config {
    let run = scenario.run.duration.0.as_millis() as u64;
    let mut config = Config::new();
    let is_compacted = has_keys(scenario, topic) && dice.percent(75);
    // Accounts are state, and slow readers miss what has expired.
    let has_accounts =
        scenario.workloads.iter().any(|one| matches!(one, Workload::Transfer(one) if one.topic == topic));
    let expires = safety.allows_losses() && !has_accounts && dice.percent(if is_compacted { 30 } else { 80 });
    if is_compacted {
        config.insert("cleanup.policy".to_owned(), if expires { "compact,delete" } else { "compact" }.into());
        if dice.percent(20) {
            set(&mut config, "min.compaction.lag.ms", dice.spread(run / 50, run / 4));
        }
    }
    match dice.percent(60) {
        _ if !expires => {}
        true => set(&mut config, "retention.ms", dice.spread(run / 10, run / 2)),
        false => set(&mut config, "retention.bytes", dice.spread(500, 20_000)),
    }
    config
}

/// Whether all records of a topic have keys, and its readers need only the last record of each.
fn has_keys(scenario: &Scenario, topic: &str) -> bool {
    scenario.workloads.iter().all(|workload| match workload {
        Workload::Produce(one) => one.topic != topic || one.keys > 0,
        Workload::ListAppend(one) => one.topics.iter().all(|own| own != topic),
        Workload::Transform(one) => one.to != topic,
        _ => true,
    })
}

pub(crate) fn set(config: &mut Config, key: &str, value: u64) {
    config.insert(key.to_owned(), ConfigValue::Integer(value as i64));
}
