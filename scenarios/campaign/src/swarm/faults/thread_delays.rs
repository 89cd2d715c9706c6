//! Delays of threads, for nodes with the Java agent.

use crate::swarm::random::Dice;
use scenarios_file::{Action, NodeDelays, Scenario, SimDuration, Step, Target, Trigger};

/// In percent. The other draws keep the time limits of the judge.
const CHANCE: u64 = 40;

pub(crate) fn add(scenario: &mut Scenario, dice: &mut Dice) {
    if !dice.percent(CHANCE) {
        return;
    }

    // Longer delays get fewer sites, so that the node still does its work.
    let (millis, one_in) = dice.of([(2, 4), (10, 16), (50, 32), (300, 128)]);
    let mut nodes = Vec::from_iter((1..=scenario.cluster.brokers).map(Target::Broker));
    nodes.extend((1..=scenario.cluster.controllers).map(Target::Controller));
    if dice.percent(30) {
        nodes = Vec::from_iter(dice.pick(nodes));
    }

    for node in nodes {
        let at = SimDuration::from_millis(dice.spread(1, scenario.run.duration.0.as_millis() as u64 / 2));
        let action = Action::DelayThreads(NodeDelays::new(node, SimDuration::from_millis(millis), one_in));
        scenario.steps.push(Step { trigger: Trigger::At(at), action, required: false });
    }
}
