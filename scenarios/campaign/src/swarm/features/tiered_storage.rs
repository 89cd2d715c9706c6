//! Tiered storage, with the faults of its store. It needs several settings together before anything is copied in a short run.

use crate::swarm::cluster::cleanup::set;
use crate::swarm::random::Dice;
use crate::swarm::safety::{DESTROY_DISKS, Safety, VICTIM};
use crate::swarm::{faults, grammar};
use reports::{Effect, FaultKind as K};
use scenarios_file::{Action, AlterConfig, Config, Heal, Scenario, Step, Trigger, Workload};
use scenarios_runner::partition_rules::may_be_compacted;
use std::time::Duration;

/// The share of mixed draws with a store, in percent.
pub(crate) const CHANCE: u64 = 25;
const TIERED: &str = "remote.storage.enable";

pub(crate) fn add(scenario: &mut Scenario, dice: &mut Dice, safety: Safety, is_calm: bool) {
    // No follower can be rebuilt while `__remote_log_metadata` lacks its brokers.
    if scenario.run.heal != Heal::All {
        return;
    }
    let run = scenario.run.duration.0.as_millis() as u64;
    let config = &mut scenario.cluster.config;
    config.insert("remote.log.storage.system.enable".to_owned(), "true".into());
    config.insert("follower.fetch.last.tiered.offset.enable".to_owned(), dice.of(["true", "false"]).into());
    set(config, "remote.log.manager.task.interval.ms", dice.spread(run / 80, run / 15));
    // The end of a run waits for several of these checks.
    if !config.contains_key("log.retention.check.interval.ms") {
        set(config, "log.retention.check.interval.ms", run / 10);
    }
    for (key, least, most) in [
        ("remote.fetch.max.wait.ms", 10, 1000),
        ("remote.list.offsets.request.timeout.ms", 5000, 30_000),
        ("remote.log.manager.copy.max.bytes.per.second", 500, 50_000),
        ("remote.log.manager.fetch.max.bytes.per.second", 50_000, 500_000),
        ("remote.log.reader.max.pending.tasks", 4, 20),
    ] {
        if dice.percent(15) {
            set(config, key, dice.spread(least, most));
        }
    }
    for index in 0..scenario.topics.len() {
        if !may_be_compacted(scenario, &scenario.topics[index].name) && dice.percent(85) {
            tier(scenario, index, dice, safety);
        }
    }
    if !is_calm {
        add_faults(scenario, dice, safety);
    }
    if safety.allows_losses() {
        // As for the metadata log: Kafka promises nothing once `__remote_log_metadata` has lost a committed record.
        let is_harmless = |action: &Action| !DESTROY_DISKS.contains(&action.kind()) && action.kind() != K::Reconfigure;
        scenario.steps.retain(|step| is_harmless(&step.action));
        scenario.nemesis.retain(|rule| is_harmless(&rule.draw(VICTIM, None, &mut |_| 0)));
    }
    if !is_calm && dice.percent(25) {
        mistype_store(scenario, dice, safety);
    }
    if dice.percent(if is_calm { 60 } else { 15 }) {
        slow_down_consumers(scenario, dice);
    }
    faults::drop_idle_nemeses(scenario);
}

fn mistype_store(scenario: &mut Scenario, dice: &mut Dice, safety: Safety) {
    let run = scenario.run.duration.0.as_millis() as u64;
    let head = format!("required = false\nat = '{}ms'", dice.between(run / 4, run * 3 / 4));
    faults::add_fault(scenario, grammar::step(K::Reconfigure), &head, &[("change", "store".into())], dice, safety);
}

/// They fall behind the local retention, and then read from both tiers.
fn slow_down_consumers(scenario: &mut Scenario, dice: &mut Dice) {
    for workload in &mut scenario.workloads {
        if let Workload::Consume(consume) = workload {
            consume.fetching.poll_pause = Some(Duration::from_millis(dice.between(2000, 8000)).into());
        }
    }
}

fn tier(scenario: &mut Scenario, index: usize, dice: &mut Dice, safety: Safety) {
    let (run, name) = (scenario.run.duration.0.as_millis() as u64, scenario.topics[index].name.clone());
    let has_accounts = scenario.workloads.iter().any(|one| matches!(one, Workload::Transfer(one) if one.topic == name));
    let (may_lose, config) = (safety.allows_losses() && !has_accounts, &mut scenario.topics[index].config);
    set(config, "segment.ms", dice.spread(run / 40, run / 8));
    // Both are below each total limit that is drawn.
    match dice.percent(50) {
        true => set(config, "local.retention.ms", dice.spread(run / 50, run / 10)),
        false => set(config, "local.retention.bytes", dice.spread(1, 500)),
    }
    if may_lose && dice.percent(40) {
        set(config, "retention.bytes", dice.spread(1000, 20_000));
    }
    let mut switch = |at: u64, value: &str| {
        let config = Config::from([
            (TIERED.to_owned(), value.into()),
            ("remote.log.delete.on.disable".to_owned(), "true".into()),
        ]);
        let action = Action::AlterConfig(AlterConfig { topic: Some(name.clone()), node: None, config });
        scenario.steps.push(Step { trigger: Trigger::At(Duration::from_millis(at).into()), action, required: false });
    };
    match dice.percent(15) {
        true => switch(dice.between(run / 8, run / 3), "true"),
        false => _ = config.insert(TIERED.to_owned(), "true".into()),
    }
    if may_lose && dice.percent(15) {
        switch(dice.between(run / 3, run / 2), "false");
        if dice.percent(60) {
            switch(dice.between(run / 2, run * 3 / 4), "true");
        }
    }
}

/// Moves and elections make followers rebuild their logs, and then lead.
fn add_faults(scenario: &mut Scenario, dice: &mut Dice, safety: Safety) {
    let words = grammar::steps()
        .into_iter()
        .map(|word| (word, true))
        .chain(grammar::nemeses().into_iter().map(|word| (word, false)));
    for (word, is_step) in words {
        let chance = match word.kind {
            K::Reassign | K::ElectLeader => 25,
            kind if kind.effect() == Effect::HitsStore => 12,
            _ => continue,
        };
        if dice.percent(chance) {
            let head =
                if is_step { format!("required = false\n{}", faults::trigger(scenario, dice)) } else { String::new() };
            faults::add_fault(scenario, word, &head, &[], dice, safety);
        }
    }
}
