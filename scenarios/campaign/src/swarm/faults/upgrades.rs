//! An upgrade among the faults of a draw: a whole one, one that stops halfway, or one that is rolled back.

use crate::swarm::random::Dice;
use crate::swarm::safety::{Safety, VICTIM};
use scenarios_file::{Action, NoArguments, RollingRestart, Scenario, SimDuration, Step, Target, Targets, Trigger};

pub(crate) fn add(scenario: &mut Scenario, dice: &mut Dice, safety: Safety) {
    // An upgrade needs every node.
    scenario.run.heal = scenarios_file::Heal::All;

    // Kafka prescribes no order.
    let cluster = &scenario.cluster;
    let mut nodes: Vec<Target> =
        (1..=cluster.controllers).map(Target::Controller).chain((1..=cluster.brokers).map(Target::Broker)).collect();
    let all = nodes.len();
    nodes.rotate_left(dice.between(0, all as u64 - 1) as usize);

    // During other faults, a shutdown can end uncleanly.
    nodes.retain(|node| safety != Safety::OneVictim || *node == VICTIM || matches!(node, Target::Controller(_)));
    if dice.percent(40) {
        nodes.truncate(dice.between(1, all as u64 - 1) as usize);
    }

    let is_whole = nodes.len() == all;
    let roll =
        RollingRestart { nodes: Targets(nodes), pause: SimDuration::from_millis(dice.spread(10, 2000)), down: None };
    let last = match dice.percent(35) {
        true => Some(Action::RollingRollback(roll.clone())),
        false => is_whole.then_some(Action::UpgradeFeatures(NoArguments {})),
    };

    // The second step waits for the first.
    let at = SimDuration::from_millis(dice.spread(300, scenario.run.duration.0.as_millis() as u64 / 4));
    let step = |action| Step { trigger: Trigger::At(at), action, required: false };
    scenario.steps.extend([Action::RollingUpgrade(roll)].into_iter().chain(last).map(step));
}
