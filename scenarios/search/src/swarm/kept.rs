//! A team's own settings in a draw. Nothing that is drawn overrides them.

use super::{cleanup, settings};
use scenarios_file::{Action, Allowed, Config, ConfigScope, Scenario, config_keys};

/// Whether two keys set the same thing: a topic's key and its defaults, or a time in two units.
fn overlap(drawn: &str, kept: &str) -> bool {
    let mut families =
        config_keys(ConfigScope::Topic).filter(|key| key.broker_keys.split(',').any(|name| name == kept));
    drawn == kept || families.any(|key| key.name == drawn || key.broker_keys.split(',').any(|name| name == drawn))
}

pub(super) fn apply(scenario: &mut Scenario, kept: &Config) {
    // A draw allows no loss only because of the settings that it has chosen.
    let decides_safety =
        |key: &str| settings::DECIDE_SAFETY.iter().chain(cleanup::KEYS).any(|ending| key.ends_with(ending));
    if kept.iter().any(|(key, value)| decides_safety(key) && scenario.cluster.config.get(key) != Some(value)) {
        super::expect(scenario, Allowed::Counted);
    }

    let of_steps = scenario.steps.iter_mut().filter_map(|step| match &mut step.action {
        Action::AlterConfig(change) => Some(&mut change.config),
        Action::CreateTopic(topic) => Some(&mut topic.config),
        _ => None,
    });
    for config in
        scenario.topics.iter_mut().map(|topic| &mut topic.config).chain(of_steps).chain([&mut scenario.cluster.config])
    {
        config.retain(|drawn, _| !kept.keys().any(|key| overlap(drawn, key)));
    }
    scenario.steps.retain(|step| !matches!(&step.action, Action::AlterConfig(change) if change.config.is_empty()));
    scenario.cluster.config.extend(kept.clone());
}

/// Whether a draw still has the settings, and can run with them.
pub(super) fn fits(scenario: &Scenario, kept: &Config) -> bool {
    kept.is_empty()
        || kept.iter().all(|(key, value)| scenario.cluster.config.get(key) == Some(value))
            && settings::can_run(scenario)
            && scenario.to_toml().parse::<Scenario>().is_ok()
}
