//! Finds the parts of a scenario that this version cannot run.

mod internal_topics;
mod operations;

use super::diagnostics::{Diagnostic, DiagnosticKind, Diagnostics};
use crate::Software;
use crate::grammar::action::event::EventKind;
use crate::grammar::action::external_clients::{GUEST_ACTIONS, OUTSIDE_ACTIONS};
use crate::grammar::action::{Action, Trigger};
use crate::grammar::client_kind::ClientKind;
use crate::grammar::cluster::Config;
use crate::grammar::kafka_configs::{ConfigScope, check_value};
use crate::grammar::scenario::Scenario;
use crate::layers::Layers;
use std::collections::BTreeMap;
use std::ops::Range;
use toml::de::{DeTable, DeValue};

/// One part of a path into a TOML document.
enum At<'a> {
    Key(&'a str),
    Item(usize),
}

/// Checks that this version can run a scenario that was read from `text`.
///
/// # Errors
///
/// Every step and setting that cannot run, with its position.
pub fn check_supported(file: &str, text: &str, scenario: &Scenario) -> Result<(), Diagnostics> {
    check_supported_for(ClientKind::Own, file, text, scenario)
}

pub fn check_supported_for(
    clients: ClientKind,
    file: &str,
    text: &str,
    scenario: &Scenario,
) -> Result<(), Diagnostics> {
    check_layers(clients, &Layers::new(file, text), scenario)
}

pub(crate) fn check_layers(clients: ClientKind, layers: &Layers, scenario: &Scenario) -> Result<(), Diagnostics> {
    let mut found = find_unsupported(scenario);
    match clients {
        ClientKind::Own | ClientKind::OwnWithServices => found.extend(needs_outside_clients(scenario)),
        ClientKind::Outside | ClientKind::Running => found.extend(needs_guests(scenario, 0)),
        ClientKind::Guests(instances) => found.extend(needs_guests(scenario, instances)),
    }
    if !matches!(clients, ClientKind::Guests(_) | ClientKind::OwnWithServices) {
        for (index, step) in scenario.steps.iter().enumerate().filter(|(_, step)| step.needs_services()) {
            let error = Diagnostic::new(DiagnosticKind::Unsupported, None, "this step needs services");
            found.push((
                vec![At::Key("step"), At::Item(index), At::Key(step.action.word())],
                error.help("run this file with `trial run FILE --system FILE`, or with `--kafka FILE`"),
            ));
        }
    }
    for (index, step) in scenario.steps.iter().enumerate() {
        if let Action::RollingUpgrade(roll) | Action::RollingRollback(roll) = &step.action
            && roll.down.is_some()
        {
            let path = vec![At::Key("step"), At::Item(index), At::Key(step.action.word()), At::Key("down")];
            found.push((
                path,
                Diagnostic::new(DiagnosticKind::Unsupported, None, "only `rolling-restart` has a `down`"),
            ));
        }
    }
    if found.is_empty() {
        return Ok(());
    }
    let document = layers.document();
    let errors = found.into_iter().map(|(path, mut diagnostic)| {
        diagnostic.span = document.as_ref().and_then(|document| locate(document.get_ref(), &path));
        diagnostic
    });
    Err(layers.diagnostics(errors.collect()))
}

/// Lines that name the scenario's settings without an effect, and those that a real cluster refuses.
pub fn config_warnings(scenario: &Scenario) -> Vec<String> {
    let mut lines = Vec::new();
    match scenario.cluster.software {
        Software::BuiltIn { .. } => {
            let properties = scenario.cluster.config.iter().map(|(key, value)| (key.clone(), value.to_string()));
            let warnings = broker_node::Config::warnings(&properties.collect());
            lines.extend(warnings.iter().map(|line| line.replace("no effect here", "no effect on our broker")));
        }
        // Apache Kafka receives every key.
        Software::Apache(_) => {}
        // The file of that broker decides its settings, so those of the scenario are refused and never used.
        Software::Described(_) => return lines,
    }

    let broken = broken_rule(scenario);
    lines.extend(broken.map(|rule| format!("the simulation uses a setting that a real cluster refuses: {rule}")));
    lines
}

/// The first of Kafka's rules that the settings break, in some order of the steps. Such a scenario runs all the same.
pub fn broken_rule(scenario: &Scenario) -> Option<String> {
    let changes = scenario.steps.iter().filter_map(|step| match &step.action {
        Action::AlterConfig(change) => Some((change.topic.as_ref(), &change.config)),
        _ => None,
    });
    let of_topics = scenario.all_topics().map(|topic| (Some(&topic.name), &topic.config));
    let all: Vec<_> = of_topics.chain([(None, &scenario.cluster.config)]).chain(changes).collect();
    let mut by_topic = BTreeMap::<_, Vec<_>>::new();
    all.iter().for_each(|(topic, config)| by_topic.entry(topic).or_default().push(config));
    for (topic, config) in &all {
        for earlier in &by_topic[topic] {
            let values = |key: &str| config.get(key).or(earlier.get(key)).map(ToString::to_string);
            for key in config.keys() {
                if let Err(problem) = broker_core::metadata::check_rules(key, &values) {
                    return Some(format!("{key}: {problem}"));
                }
            }
        }
    }
    None
}

fn needs_outside_clients(scenario: &Scenario) -> impl Iterator<Item = (Vec<At<'_>>, Diagnostic)> {
    scenario.steps.iter().enumerate().filter_map(|(index, step)| {
        let (key, word) = match &step.trigger {
            _ if step.needs_services() => return None,
            _ if OUTSIDE_ACTIONS.contains(&step.action.word()) => (step.action.word(), step.action.word().to_owned()),
            Trigger::On(on) if matches!(on.event, EventKind::Request | EventKind::Response) => {
                ("on", on.event.to_string())
            }
            _ => return None,
        };
        let error = Diagnostic::new(DiagnosticKind::Unsupported, None, format!("`{word}` needs external clients"));
        Some((
            vec![At::Key("step"), At::Item(index), At::Key(key)],
            error.help("run this file with `trial serve`, or add `-- COMMAND`"),
        ))
    })
}

/// The steps that need more than these instances of a command in the simulated world.
fn needs_guests(scenario: &Scenario, instances: u32) -> impl Iterator<Item = (Vec<At<'_>>, Diagnostic)> {
    scenario.steps.iter().enumerate().filter_map(move |(index, step)| {
        let (word, simulate) = (step.action.word(), "run this file with `trial run FILE -- COMMAND`");
        let (message, help) = match step.action.instance() {
            _ if step.needs_services() => return None,
            _ if instances == 0 && GUEST_ACTIONS.contains(&word) => {
                (format!("`{word}` needs a command in the simulation"), simulate.to_owned())
            }
            Some(_) if instances == 0 => {
                ("`instance` needs a command in the simulation".to_owned(), simulate.to_owned())
            }
            Some(number) if number > instances => {
                (format!("the command has no instance {number}"), format!("add `--instances {number}`"))
            }
            _ => return None,
        };
        let error = Diagnostic::new(DiagnosticKind::Unsupported, None, message);
        Some((vec![At::Key("step"), At::Item(index), At::Key(word)], error.help(help)))
    })
}

fn find_unsupported(scenario: &Scenario) -> Vec<(Vec<At<'_>>, Diagnostic)> {
    let mut found: Vec<(Vec<At<'_>>, Diagnostic)> = Vec::new();
    let places = (0..scenario.steps.len()).map(|index| ("step", index)).chain((0..).map(|index| ("nemesis", index)));
    for ((section, index), action) in places.zip(scenario.actions()) {
        let rule = scenario.nemesis.get(index).filter(|_| section == "nemesis");
        let pool = rule.map_or(Ok(()), |rule| operations::check_pool(scenario, rule));
        if let Err(why) = pool.and_then(|()| operations::check(scenario, &action)) {
            let error =
                Diagnostic::new(DiagnosticKind::Unsupported, None, format!("this `{}` cannot run", action.word()));
            found.push((vec![At::Key(section), At::Item(index), At::Key(action.word())], error.help(why)));
        }
    }
    for (key, problem) in unsupported_configs(ConfigScope::Broker, &scenario.cluster.config) {
        found.push((vec![At::Key("cluster"), At::Key("config"), At::Key(key)], problem));
    }
    for (index, topic) in scenario.topics.iter().enumerate() {
        for (key, problem) in unsupported_configs(ConfigScope::Topic, &topic.config) {
            found.push((vec![At::Key("topic"), At::Item(index), At::Key("config"), At::Key(key)], problem));
        }
    }
    found
}

/// The keys whose value the broker refuses, or the checks do not understand.
fn unsupported_configs(scope: ConfigScope, configs: &Config) -> impl Iterator<Item = (&str, Diagnostic)> {
    configs.iter().filter_map(move |(name, value)| {
        let problem = check_value(scope, name, &value.to_string()).err()?;
        let message = format!("unsupported value of `{name}`");
        Some((name.as_str(), Diagnostic::new(DiagnosticKind::Unsupported, None, message).help(problem)))
    })
}

/// The position of the last key in the path.
fn locate(document: &DeTable<'_>, path: &[At<'_>]) -> Option<Range<usize>> {
    let mut table = document;
    let mut list = None;
    let mut found = None;
    for step in path {
        match step {
            At::Key(key) => {
                let Some((name, value)) = table.get_key_value(*key) else {
                    // A dotted key without quotes.
                    let parts: Vec<_> = key.split('.').map(At::Key).collect();
                    return if parts.len() > 1 { locate(table, &parts).or(found) } else { found };
                };
                found = Some(name.span());
                match value.get_ref() {
                    DeValue::Table(inner) => table = inner,
                    DeValue::Array(items) => list = Some(items),
                    _ => {}
                }
            }
            At::Item(index) => match list.take()?.get(*index)?.get_ref() {
                DeValue::Table(inner) => table = inner,
                _ => return None,
            },
        }
    }
    found
}
