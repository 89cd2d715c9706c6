//! The faults of the swarm that pass by themselves and lose nothing, for the cluster of an application.

use crate::swarm::grammar;
use crate::swarm::grammar::values::Values;
use crate::swarm::random::Dice;
use crate::swarm::safety::Safety;
use reports::{Effect, FaultKind as K};
use scenarios_file::{Action, Scenario, Target};
use std::time::Duration;

/// These have no length, but they end.
const OPERATIONS: [K; 4] = [K::Restart, K::RollingRestart, K::ElectLeader, K::Reassign];
/// These faults lose data, or need an operator's repair.
const LASTING_DAMAGE: [K; 4] = [K::PowerLoss, K::Wipe, K::DamageFile, K::Reconfigure];
/// Faults with these effects break a disk, need an object store, change the times of records, or hit our own clients.
const LEFT_OUT: [Effect; 6] = [
    Effect::FailsDisk,
    Effect::HitsStore,
    Effect::ChangesClock,
    Effect::EndsClient,
    Effect::PausesClient,
    Effect::RestartsClient,
];

pub(crate) fn kinds() -> Vec<K> {
    let ends = |word: &grammar::Word<K>| word.has_length() || OPERATIONS.contains(&word.kind);
    let kinds = grammar::steps().into_iter().filter(ends).map(|word| word.kind);
    kinds.filter(|kind| !LASTING_DAMAGE.contains(kind) && !LEFT_OUT.contains(&kind.effect())).collect()
}

/// `None` if the scenario has no use for this kind of fault.
pub(crate) fn draw(kind: K, scenario: &Scenario, node: Target, length: Duration, dice: &mut Dice) -> Option<Action> {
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
    let action = grammar::step(kind).draw("on = { event = 'appended' }", &mut values, permits)?.steps.pop()?.action;
    (action.lasts().is_some() || OPERATIONS.contains(&kind)).then_some(action)
}
