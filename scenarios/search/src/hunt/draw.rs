//! The faults of one run. The runs take all kinds in turn, so that a short hunt has each.

use super::aim::{Draw, Moment, Subject, WORK};
use super::lengths::SHORT;
use crate::swarm::{Dice, passing};
use broker_wire::ApiKey::{Fetch, Metadata};
use scenarios_file::{Action, Step};

/// The last one of so many turns hits the cluster, and the others hit the application.
const ROUND: u64 = 3;

/// Which of `count` kinds of traffic a turn has. Each place in a round gets each, and later passes shift them.
pub(super) fn traffic(turn: u64, count: usize) -> usize {
    (turn + 2 * (turn / ROUND) + turn / 50) as usize % count
}

pub(super) fn steps(seed: u64, turn: u64, subject: &Subject) -> Vec<Step> {
    let mut draw = Draw { dice: Dice::new(seed, "hunt"), subject };
    let in_turn = |all: &[String], turn: u64| Some(all[turn.checked_rem(all.len() as u64)? as usize].clone());

    // A system has more episodes than a short hunt has runs, so each run takes one of its own and one of Kafka.
    let of_system = in_turn(&subject.system.episodes(&mut draw.dice, subject.may_restart), turn);
    let mut steps = subject.parse(of_system.as_deref().unwrap_or_default());
    if turn % ROUND == ROUND - 1
        && let Some(of_cluster) = draw.of_cluster(turn / ROUND).filter(|steps| !steps.is_empty())
    {
        return [steps, of_cluster].concat();
    }

    let (episodes, turn) = (draw.episodes(), turn - turn / ROUND);
    let Some(first) = in_turn(&episodes, turn) else { return steps };
    steps.extend(subject.parse(&first));

    // A fatal error means that the request had no effect. That can be false if another fault has caused a retry.
    let is_fatal = |step: &Step| matches!(&step.action, Action::RefuseRequests(fault) if !fault.error.is_retriable());
    if of_system.is_some() || steps.iter().any(is_fatal) {
        return steps;
    }
    let second = if turn >= episodes.len() as u64 && draw.dice.percent(60) {
        draw.dice.pick(episodes).filter(|second| *second != first)
    } else if subject.is_simulated && turn >= 12 && draw.dice.percent(35) {
        // What a client does after a failover depends on which broker takes over, so a hunt needs many of them.
        draw.stop_broker("crash", SHORT)
    } else {
        None
    };
    steps.extend(subject.parse(&second.unwrap_or_default()).into_iter().filter(|step| !is_fatal(step)));
    steps
}

/// The kinds of fault that a longer hunt is sure to draw, if its cluster allows them.
pub(super) fn kinds(subject: &Subject) -> Vec<&'static str> {
    let mut draw = Draw { dice: Dice::new(0, "kinds"), subject };
    let episodes = [draw.episodes(), subject.system.episodes(&mut draw.dice, subject.may_restart)].concat();
    let steps = episodes.iter().flat_map(|episode| subject.parse(episode));
    steps.map(|step| step.action.word()).chain(passing::words()).chain(["power-loss"]).collect()
}

/// A rolling upgrade that begins at an early request. It ends with the features, with a rollback, or after the first broker.
pub(super) fn upgrade(seed: u64, subject: &Subject) -> Vec<Step> {
    const ALL: &str = "{ nodes = ['any broker', 'any controller'], pause = '0s' }";
    let mut draw = Draw { dice: Dice::new(seed, "upgrade"), subject };
    let Some((api, nth)) = draw.request(&WORK).or_else(|| draw.request(&[Fetch, Metadata])) else { return Vec::new() };
    let actions = match draw.dice.between(1, 3) {
        1 => vec![format!("rolling-upgrade = {ALL}"), "upgrade-features = {}".to_owned()],
        2 => ["upgrade", "rollback"].map(|word| format!("{word} = {{ node = 'event-node' }}")).into(),
        _ => vec!["upgrade = { node = 'event-node' }".to_owned()],
    };
    subject.parse(&actions.iter().map(|action| Moment::Request(api, nth.div_ceil(4)).step(action)).collect::<String>())
}

/// Delays for the threads of a Java application, in each second run.
pub(super) fn thread_delays(seed: u64, k: u64, subject: &Subject) -> Vec<Step> {
    // Longer delays get fewer sites, so that the application still does its work.
    let (delays, one_in) = Dice::new(seed, "threads").of([("5ms", 2), ("20ms", 2), ("20ms", 4), ("100ms", 8)]);
    let step = format!("[[step]]\nat = '0s'\nslow-command = {{ delays = '{delays}', one-in = {one_in} }}\n");
    if k % 2 == 1 { subject.parse(&step) } else { Vec::new() }
}

#[cfg(test)]
mod tests;
