//! A team's own cluster in a draw. Nothing that is drawn overrides its settings, or the defaults that it leaves to Kafka.

use super::settings;
use scenarios_file::{Action, Allowed, Config, ConfigScope, Scenario, config_keys};

/// Whether only topics have this key, so that a cluster has no value for it.
fn is_only_of_topics(name: &str) -> bool {
    config_keys(ConfigScope::Topic).any(|key| key.name == name && !key.broker_keys.contains('.'))
}

/// Without any `kept` setting, there is no such cluster.
pub(crate) fn apply(scenario: &mut Scenario, kept: &Config) {
    if kept.is_empty() {
        return;
    }
    // A draw allows no loss only because of the settings that it has chosen.
    crate::swarm::expect(scenario, Allowed::Counted);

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
    scenario.adopt_cluster(kept);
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
        || kept.iter().all(|(key, value)| scenario.cluster.config.get(key) == Some(value))
            && (scenario.cluster.has_store() || !has_tiered_topic(scenario))
            && settings::can_run(scenario)
            && scenario.to_toml().parse::<Scenario>().is_ok()
}
