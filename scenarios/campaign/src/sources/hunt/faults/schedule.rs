//! The faults of one run. The runs take all kinds in turn, so that a short hunt has each.

use super::application::is_fatal;
use super::durations::SHORT;
use super::timing::{Draw, Episode, Moment, Subject, WORK};
use crate::swarm::Dice;
use crate::swarm::faults::transient;
use broker_wire::ApiKey::{Fetch, Metadata};
use reports::FaultKind;
use scenarios_file::{
    Action, CommandDelays, NoArguments, NodeOnly, RollingRestart, SimDuration, Step, Target, Targets,
};

/// The last one of so many turns hits the cluster, and the others hit the application.
const ROUND: u64 = 3;

/// Which of `count` kinds of traffic a turn has. Each place in a round gets each, and later passes shift them.
pub(crate) fn traffic(turn: u64, count: usize) -> usize {
    (turn + 2 * (turn / ROUND) + turn / 50) as usize % count
}

/// The input has all its shapes in one of so many turns. In the first 50 turns, these have a backlog.
const SHAPED_EVERY: u64 = 18;
/// The first of these turns. It kills the application after a commit, so a new process also has to find its position.
const FIRST_SHAPED: u64 = 4;

pub(crate) fn steps(seed: u64, turn: u64, subject: &Subject) -> Vec<Step> {
    let mut steps = faults(seed, turn, subject);
    if turn % SHAPED_EVERY == FIRST_SHAPED {
        steps.extend(shapes(subject));
    }
    steps
}

fn shapes(subject: &Subject) -> Episode {
    subject
        .shapes
        .iter()
        .map(|shape| {
            crate::steps::at(SimDuration::default(), Action::ShapeInput(scenarios_file::ShapeInput { by: *shape }))
        })
        .collect()
}

fn faults(seed: u64, turn: u64, subject: &Subject) -> Vec<Step> {
    let mut draw = Draw::new(seed, "hunt", subject);
    let in_turn = |all: &[Episode], turn: u64| Some(all[turn.checked_rem(all.len() as u64)? as usize].clone());

    // A system has more episodes than a short hunt has runs, so each run takes one of its own and one of Kafka.
    let of_system = in_turn(&subject.system.episodes(&mut draw.dice, subject.may_restart), turn);
    let mut steps = of_system.clone().unwrap_or_default();
    if turn % ROUND == ROUND - 1
        && let Some(of_cluster) = draw.of_cluster(turn / ROUND).filter(|steps| !steps.is_empty())
    {
        return [steps, of_cluster].concat();
    }

    let turn = turn - turn / ROUND;
    draw.pass = turn / Draw::new(0, "count", subject).episodes().len().max(1) as u64;
    let episodes = draw.episodes();
    let Some(first) = in_turn(&episodes, turn) else { return steps };
    steps.extend(first.iter().cloned());

    // A fatal error means that the request had no effect. That can be false if another fault has caused a retry.
    if of_system.is_some() || steps.iter().any(is_fatal) {
        return steps;
    }
    let second = if turn >= episodes.len() as u64 && draw.dice.percent(60) {
        draw.dice.pick(episodes).filter(|second| *second != first)
    } else if subject.is_simulated && turn >= 12 && draw.dice.percent(35) {
        // What a client does after a failover depends on which broker takes over, so a hunt needs many of them.
        draw.stop_broker(Action::Crash, SHORT)
    } else {
        None
    };
    steps.extend(second.into_iter().flatten().filter(|step| !is_fatal(step)));
    steps
}

/// The kinds of fault that a longer hunt is sure to draw, if its cluster allows them.
pub(crate) fn kinds(subject: &Subject) -> Vec<&'static str> {
    let mut draw = Draw::new(0, "kinds", subject);
    let mut episodes = [draw.episodes(), subject.system.episodes(&mut draw.dice, subject.may_restart)].concat();
    episodes.push(shapes(subject));
    let kinds = episodes.iter().flatten().map(|step| step.action.kind());
    kinds.chain(transient::kinds()).chain([FaultKind::PowerLoss]).map(FaultKind::word).collect()
}

/// A rolling upgrade that begins at an early request. It ends with the features, with a rollback, or after the first broker.
pub(crate) fn upgrade(seed: u64, subject: &Subject) -> Vec<Step> {
    let mut draw = Draw::new(seed, "upgrade", subject);
    let Some((api, nth)) = draw.request(&WORK).or_else(|| draw.request(&[Fetch, Metadata])) else { return Vec::new() };
    let all = RollingRestart {
        nodes: Targets(vec![Target::AnyBroker, Target::AnyController]),
        pause: SimDuration::default(),
        down: None,
    };
    let first = NodeOnly { node: Target::EventNode };
    let actions = match draw.dice.between(1, 3) {
        1 => vec![Action::RollingUpgrade(all), Action::UpgradeFeatures(NoArguments {})],
        2 => vec![Action::Upgrade(first.clone()), Action::Rollback(first)],
        _ => vec![Action::Upgrade(first)],
    };
    actions.into_iter().map(|action| Moment::Request(api, nth.div_ceil(4)).step(action)).collect()
}

/// Delays for the threads of a Java application, in each second run.
pub(crate) fn thread_delays(seed: u64, k: u64) -> Option<Step> {
    // Longer delays get fewer sites, so that the application still does its work.
    let (millis, one_in) = Dice::new(seed, "threads").of([(5, 2), (20, 2), (20, 4), (100, 8)]);
    let mut fault = CommandDelays::new(None, None, None);
    fault.threads.delays = Some(SimDuration::from_millis(millis));
    fault.threads.one_in = Some(one_in);
    (k % 2 == 1).then(|| crate::steps::at(SimDuration::default(), Action::SlowCommand(fault)))
}

#[cfg(test)]
mod tests;
