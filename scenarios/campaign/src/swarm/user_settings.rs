//! A team's own cluster in a draw. Nothing that is drawn overrides its settings, or the defaults that it leaves to Kafka.
//!
//! Such a draw allows no loss, so it has only faults that safe settings survive on every supported version of Kafka:
//! either no broker loses its page cache, or the faults are one sequence of [`last_replica`].

use crate::swarm::cluster::settings;
use crate::swarm::faults::last_replica::{self, Weakness};
use crate::swarm::random::Dice;
use crate::swarm::safety::Safety;
use scenarios_file::{
    Action, Allowed, AutoOffsetReset, Config, ConfigScope, Heal, NodeChange, Scenario, SimDuration, Step, Target,
    Trigger, Workload, config_keys,
};
use scenarios_runner::phases::provokes_difference;

/// The tag of a draw whose faults are a sequence of [`last_replica`].
const SEQUENCE: &str = "last-replica";
/// The replication factor of topics, unless the settings have `default.replication.factor`.
const REPLICAS: u32 = 3;
/// Kafka's default of `broker.session.timeout.ms`.
const SESSION_MS: u32 = 9000;
/// The time in which clients find a new leader and write to it.
const WRITES_MS: u64 = 5000;

fn number(kept: &Config, key: &str) -> Option<u32> {
    kept.get(key)?.to_string().parse().ok()
}

/// Whether only topics have this key, so that a cluster has no value for it.
fn is_only_of_topics(name: &str) -> bool {
    config_keys(ConfigScope::Topic).any(|key| key.name == name && !key.broker_keys.contains('.'))
}

/// Gives a draw the `kept` settings, if there are any. `None` if safe settings could lose records in the draw.
pub(crate) fn apply(mut scenario: Scenario, kept: &Config, dice: &mut Dice) -> Option<Scenario> {
    if kept.is_empty() {
        return Some(scenario);
    }
    let safety = Safety::of(&scenario).filter(|safety| !safety.allows_losses())?;
    let replicas = number(kept, "default.replication.factor").unwrap_or(REPLICAS);
    // The clients and faults of a storm fit only the short timeouts of its own brokers.
    if scenario.cluster.brokers < replicas.max(REPLICAS) || crate::swarm::stress::is_storm(&scenario) {
        return None;
    }

    if !scenario.actions().all(|action| Safety::KeptPages.permits_action(action, &scenario.cluster)) {
        // Without a quorum, the controller would fence no broker.
        if scenario.cluster.is_combined() {
            return None;
        }
        replace_faults(&mut scenario, kept, dice);
    }
    scenario.tags.retain(|tag| tag != safety.tag());
    scenario.tags.push(Safety::KeptPages.tag().to_owned());

    // Before transaction version 2, a late request can tear a transaction, whatever the settings are (KAFKA-17754).
    if has_transactions(&scenario) {
        scenario.steps.retain(|step| step.action.word() != "delay-request");
        scenario.nemesis.retain(|rule| rule.pool().word != "delay-request");
    }
    // The dropped directory could hold the only replica that is in sync.
    let drops_logs =
        |action: &Action| matches!(action, Action::Reconfigure(edit) if edit.change == NodeChange::DropDirectory);
    scenario.steps.retain(|step| !drops_logs(&step.action));
    set_replicas(&mut scenario, replicas);
    adopt(&mut scenario, kept);
    crate::swarm::faults::drop_idle_nemeses(&mut scenario);
    crate::swarm::expect(&mut scenario, Allowed::NoLoss);
    Some(scenario)
}

fn replace_faults(scenario: &mut Scenario, kept: &Config, dice: &mut Dice) {
    let session = u64::from(number(kept, "broker.session.timeout.ms").unwrap_or(SESSION_MS));
    let first = dice.between(1000, 4000);
    let second = first + session + WRITES_MS;
    let down = SimDuration::from_millis(session + WRITES_MS + dice.between(500, 4000));

    let stages = dice.of([Weakness::LowMinimum, Weakness::UncleanElection]).stages(down);
    scenario.steps.clear();
    for (at, actions) in [first, second].map(SimDuration::from_millis).into_iter().zip(stages) {
        let steps = actions.into_iter().map(|action| Step { trigger: Trigger::At(at), action, required: false });
        scenario.steps.extend(steps);
    }
    scenario.nemesis.clear();
    scenario.tags.retain(|tag| tag != SEQUENCE);
    scenario.tags.push(SEQUENCE.to_owned());
    scenario.run.heal = Heal::All;
    scenario.run.duration = SimDuration::from_millis(second + session + WRITES_MS);
    last_replica::shorten_write_back(scenario);
}

fn set_replicas(scenario: &mut Scenario, replicas: u32) {
    let created = scenario.steps.iter_mut().filter_map(|step| match &mut step.action {
        Action::CreateTopic(topic) => Some(topic),
        _ => None,
    });
    for topic in scenario.topics.iter_mut().chain(created).filter(|topic| topic.replication_factor != replicas) {
        topic.replication_factor = replicas;
        topic.replicas.clear();
    }
    let shrinks = |action: &Action| matches!(action, Action::Reassign(to) if to.replicas.len() < replicas as usize);
    scenario.steps.retain(|step| !shrinks(&step.action));
}

fn adopt(scenario: &mut Scenario, kept: &Config) {
    let of_steps = scenario.steps.iter_mut().filter_map(|step| match &mut step.action {
        Action::AlterConfig(change) => Some(&mut change.config),
        Action::CreateTopic(topic) => Some(&mut topic.config),
        _ => None,
    });
    for config in scenario.topics.iter_mut().map(|topic| &mut topic.config).chain(of_steps) {
        config.retain(|drawn, _| is_only_of_topics(drawn));
    }
    scenario.steps.retain(|step| !matches!(&step.action, Action::AlterConfig(change) if change.config.is_empty()));
    scenario.cluster.config.clear();
    // The drawn timers would understate how long the team's clients wait.
    scenario.omit_timers();
    scenario.adopt_cluster(kept);
}

/// Removes the faults under which our broker is safer than Kafka, because their runs would be inconclusive.
/// `None` if the draw is about such a situation.
pub(crate) fn avoid_differences(mut scenario: Scenario) -> Option<Scenario> {
    // These clients recreate topics and replace reassignments.
    if scenario
        .workloads
        .iter()
        .any(|workload| matches!(workload, Workload::AdminChurn(_) | Workload::AdminRequests(_)))
    {
        return None;
    }
    // Kafka skips the marker for a partition without a leader.
    if has_transactions(&scenario) && scenario.tags.iter().any(|tag| tag == SEQUENCE) {
        return None;
    }

    let Scenario { cluster, topics, workloads, steps, nemesis, .. } = &mut scenario;
    // Kafka mishandles a reassignment that removes an absent replica, or that replaces a running one.
    let mut may_reassign = topics.iter().all(|topic| topic.replication_factor == cluster.brokers);
    steps.retain(|step| match &step.action {
        Action::Reassign(_) => std::mem::take(&mut may_reassign),
        action => !provokes_difference(action, cluster),
    });
    nemesis.retain(|rule| {
        let action = rule.draw(Target::AnyNode, None, &mut |_| 0);
        !matches!(action, Action::Reassign(_)) && !provokes_difference(&action, cluster)
    });

    for workload in workloads {
        if let Workload::ShareConsume(group) = workload {
            group.auto_offset_reset = AutoOffsetReset::Earliest;
        }
    }
    crate::swarm::faults::drop_idle_nemeses(&mut scenario);
    Some(scenario)
}

fn has_transactions(scenario: &Scenario) -> bool {
    scenario.workloads.iter().any(|workload| workload.transactional().is_some())
}

fn has_tiered_topic(scenario: &Scenario) -> bool {
    let is_tiered = |config: &Config| config.contains_key("remote.storage.enable");
    scenario.topics.iter().any(|topic| is_tiered(&topic.config))
        || scenario.actions().any(|action| match action {
            Action::AlterConfig(change) => is_tiered(&change.config),
            Action::CreateTopic(topic) => is_tiered(&topic.config),
            _ => false,
        })
}

/// Whether a draw still has the settings, and can run with them.
pub(crate) fn fits(scenario: &Scenario, kept: &Config) -> bool {
    kept.is_empty()
        || kept.iter().all(|(key, value)| {
            key == scenarios_file::KafkaVersion::KEY || scenario.cluster.config.get(key) == Some(value)
        }) && (scenario.cluster.has_store() || !has_tiered_topic(scenario))
            && settings::can_run(scenario)
            && scenario.to_toml().parse::<Scenario>().is_ok()
}
