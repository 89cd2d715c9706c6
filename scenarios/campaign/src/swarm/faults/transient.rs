//! The faults of the swarm that pass by themselves and lose nothing, for the cluster of an application.

use crate::swarm::grammar;
use crate::swarm::grammar::values::Values;
use crate::swarm::random::Dice;
use crate::swarm::safety::Safety;
use scenarios_file::{Action, STORE_ACTIONS, Scenario, Target};
use std::time::Duration;

/// These have no length, but they end.
const OPERATIONS: [&str; 4] = ["restart", "rolling-restart", "elect-leader", "reassign"];
/// Words with one of these parts lose data, need an operator's repair, change the times of records, or hit our own clients.
const LEFT_OUT: [&str; 10] = [
    "power-loss",
    "wipe",
    "bit-rot",
    "damage-file",
    "-error",
    "full-disk",
    "reconfigure",
    "clock-",
    "-client",
    "-producer",
];

pub(crate) fn words() -> Vec<&'static str> {
    let ends = |word: &grammar::Word| word.has_length() || OPERATIONS.contains(&word.name);
    let names = grammar::steps().into_iter().filter(ends).map(|word| word.name);
    names.filter(|name| !STORE_ACTIONS.contains(name) && !LEFT_OUT.iter().any(|part| name.contains(part))).collect()
}

/// `None` if the scenario has no use for this word.
pub(crate) fn draw(word: &str, scenario: &Scenario, node: Target, length: Duration, dice: &mut Dice) -> Option<Action> {
    let millis = |time: Duration| toml::Value::from(format!("{}ms", time.as_millis()));
    // With fewer replicas than before, writes could fail for good.
    let replicas = scenario.topics.iter().map(|topic| topic.replication_factor).max().unwrap_or(1);
    let any_broker = Target::AnyBroker.to_string();

    let mut values = Values::new(dice, scenario, Safety::KeptPages);
    values.node = Some(node.clone());
    values.fixed = vec![
        ("for", millis(length)),
        ("down", millis(length)),
        ("every", millis(length / 8)),
        ("pause", millis(Duration::ZERO)),
        ("replicas", vec![any_broker.clone(); replicas as usize].into()),
        ("between", vec![node.to_string(), Target::All.to_string()].into()),
        ("nodes", any_broker.into()),
    ];

    let permits = |drawn: &Scenario| {
        drawn.steps.iter().all(|step| Safety::KeptPages.permits_action(step.action.clone(), &drawn.cluster))
    };
    let action = grammar::step(word).draw("on = { event = 'appended' }", &mut values, permits)?.steps.pop()?.action;
    (action.lasts().is_some() || OPERATIONS.contains(&word)).then_some(action)
}
