//! The faults of the cluster in a hunt. They come from the swarm and its storms, and none loses a record with three
//! replicas, `acks=all` and a minimum ISR of 2.

use super::application::kill;
use super::durations::{FAILOVER, SHORT};
use super::timing::{Draw, Episode, Moment, WORK, WRITES};
use crate::steps::{self, node_down, node_fault};
use crate::swarm::faults::last_replica::Weakness;
use crate::swarm::faults::transient;
use crate::swarm::stress::Aimed;
use broker_wire::ApiKey::{EndTxn, Produce};
use reports::FaultKind;
use scenarios_file::{ACTIONS, Action, Cost, NodeDown, Scenario, Step, Target};
use scenarios_runner::phases::provokes_difference;
use std::time::Duration;

/// The most faults of the cluster in one run.
const MOST: u64 = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Turn {
    LonelyLeader,
    Gusts,
    /// The next few of the swarm's faults.
    Swarm,
    PowerLoss,
    Growth,
    KillInOutage,
}

/// The first ten turns have each kind of fault once. The others repeat the kinds that depend most on their timing.
/// The position decides the traffic, and that of `Growth` has a steady input.
const TURNS: [Turn; 16] = {
    use Turn::*;
    [
        LonelyLeader,
        Gusts,
        Swarm,
        PowerLoss,
        Growth,
        Swarm,
        Swarm,
        KillInOutage,
        Swarm,
        Swarm,
        Gusts,
        PowerLoss,
        LonelyLeader,
        Gusts,
        LonelyLeader,
        KillInOutage,
    ]
};

/// The swarm's faults in groups for one run each. A run can afford two that take a broker away.
fn swarm_groups(size: usize) -> Vec<Vec<FaultKind>> {
    let is_harmless =
        |kind: &FaultKind| ACTIONS.iter().any(|action| action.word == kind.word() && action.cost == Cost::Nothing);
    let (harmless, mut outages): (Vec<_>, Vec<_>) = transient::kinds().into_iter().partition(is_harmless);
    // Operators do this most often, so even a short hunt has it.
    outages.sort_by_key(|kind| *kind != FaultKind::RollingRestart);

    // Neighbors in these lists are alike, so a group takes distant ones.
    let count = outages.len().max(harmless.len()).div_ceil(2);
    let group = |first| [&outages, &harmless].into_iter().flat_map(move |all| all.iter().skip(first).step_by(count));
    let groups = (0..count).map(|first| Vec::from_iter(group(first).copied()));
    groups.flat_map(|group| Vec::from_iter(group.chunks(size).map(<[_]>::to_vec))).collect()
}

/// The unsafe settings of a cluster and its topics. Other settings survive their faults, so no run is spent on those.
pub(crate) fn weaknesses(scenario: &Scenario) -> Vec<Weakness> {
    let has = |key: &str, value: &str| {
        let mut configs = scenario.topics.iter().map(|topic| &topic.config).chain([&scenario.cluster.config]);
        configs.any(|config| config.get(key).is_some_and(|own| own.to_string() == value))
    };
    let all = [
        (Weakness::LowMinimum, has("min.insync.replicas", "1")),
        (Weakness::UncleanElection, has("unclean.leader.election.enable", "true")),
    ];
    let found = all.into_iter().filter(|(_, is_set)| *is_set && scenario.cluster.brokers >= 3);
    found.map(|(weakness, _)| weakness).collect()
}

impl Draw<'_> {
    /// The faults of the cluster in its `turn`. `None` if the application sends nothing.
    pub(crate) fn of_cluster(&mut self, mut turn: u64) -> Option<Vec<Step>> {
        // A power loss can spare all unsynced writes, so an unsafe setting gets half of the turns.
        if let Some(steps) = self.last_replica(turn / 2) {
            if turn % 2 == 1 {
                return Some(steps);
            }
            turn /= 2;
        }

        // Several faults can add up to more than the longest one.
        let count = if self.subject.longest > FAILOVER { MOST } else { 1 };
        let mut steps = match TURNS[turn as usize % TURNS.len()] {
            Turn::LonelyLeader => self.lonely_leader()?,
            Turn::Growth if !self.subject.growth.is_empty() => self.subject.growth.clone(),
            Turn::Gusts | Turn::Growth => (0..count).filter_map(|index| self.gust(index)).collect(),
            Turn::Swarm => self.of_swarm(turn, count),
            Turn::KillInOutage if self.subject.may_restart => self.kill_in_outage()?,
            Turn::PowerLoss | Turn::KillInOutage => {
                let length = self.length();
                self.stop_broker(Action::PowerLoss, length)?
            }
        };
        // Where our broker is safer than the user's Kafka, the run would be inconclusive.
        let cluster = &self.subject.scenario.cluster;
        if cluster.emulated_version().is_some() {
            steps.retain(|step| !provokes_difference(&step.action, cluster));
        }
        Some(self.leaving_a_broker(steps))
    }

    /// Exposes an unsafe setting. The first stage blocks the first write until the controller fences its brokers, so
    /// one of the next responses is the right moment for the second stage.
    fn last_replica(&mut self, turn: u64) -> Option<Episode> {
        let all = weaknesses(&self.subject.scenario);
        if all.is_empty() || !self.subject.uses(Produce) {
            return None;
        }
        let moments = [Moment::Request(Produce, 1), Moment::Response(Produce, self.dice.between(1, 3))];
        let stages = all[turn as usize % all.len()].stages(FAILOVER.into());
        let steps =
            |(moment, actions): (Moment, Vec<Action>)| actions.into_iter().map(move |action| moment.step(action));
        Some(moments.into_iter().zip(stages).flat_map(steps).collect())
    }

    /// Kafka promises nothing while all brokers are away, and not each client finds its way back from that.
    fn leaving_a_broker(&self, mut steps: Vec<Step>) -> Vec<Step> {
        let brokers = self.subject.scenario.cluster.brokers;
        let mut away = 0;
        steps.retain(|step| {
            let count = u32::from(step.action.cost() != Cost::Nothing);
            let fits = count == 0 || away == 0 || away + count < brokers;
            away += count;
            fits
        });
        steps
    }

    /// The first fault changes which requests follow, so the others come at times.
    fn moment_of(&mut self, index: u64) -> Option<Moment> {
        let time = if index > 0 { self.time() } else { None };
        time.map(Moment::Time).or_else(|| self.moment())
    }

    /// Hits the broker that gets a write, or else a commit or any request.
    fn at_broker(&mut self, is_early: bool, action: Action) -> Option<Episode> {
        let (api, nth) = [&WRITES[..], &WORK, &self.subject.apis()].into_iter().find_map(|apis| self.request(apis))?;
        Some(vec![Moment::Request(api, if is_early { nth.div_ceil(4) } else { nth }).step(action)])
    }

    pub(crate) fn stop_broker(&mut self, stop: fn(NodeDown) -> Action, down: Duration) -> Option<Episode> {
        self.at_broker(false, stop(node_down(Target::EventNode, down.into())))
    }

    /// The clients still reach a broker that the others replace. It begins early, so that the input outlasts that change.
    fn lonely_leader(&mut self) -> Option<Episode> {
        if self.subject.scenario.cluster.brokers < 2 {
            return self.stop_broker(Action::Crash, SHORT);
        }
        let lasts = self.length().max(FAILOVER).min(self.subject.longest);
        self.at_broker(true, steps::partition([Target::EventNode, Target::Rest], lasts.into()))
    }

    /// Work piles up in the application, and then it dies.
    fn kill_in_outage(&mut self) -> Option<Episode> {
        let at = self.time()?;
        let length = self.length();
        let later = at + Duration::from_millis(self.dice.between(1, length.min(FAILOVER).as_millis() as u64));
        let outage = Moment::Time(at).step(Action::Isolate(node_fault(Target::AnyBroker, length.into())));
        Some(vec![outage, Moment::Time(later.min(self.subject.scenario.run.duration.0)).step(kill())])
    }

    fn gust(&mut self, index: u64) -> Option<Step> {
        let moment = self.moment_of(index)?;
        let longest = (self.length() * 2).min(self.subject.longest);
        let aimed = Aimed {
            scenario: &self.subject.scenario,
            has_event_node: moment.has_node(),
            apis: self.subject.apis(),
            longest,
            // Before transaction version 2, a late request can end or join the next transaction (KAFKA-17754).
            may_delay_requests: !self.subject.uses(EndTxn),
        };
        Some(moment.step(aimed.draw(&mut self.dice)))
    }

    /// The group of the swarm's faults that follows those of the earlier turns.
    fn of_swarm(&mut self, turn: u64, count: u64) -> Vec<Step> {
        let swarms = |turns: &[Turn]| turns.iter().filter(|turn| **turn == Turn::Swarm).count();
        let earlier = turn as usize / TURNS.len() * swarms(&TURNS) + swarms(&TURNS[..turn as usize % TURNS.len()]);
        let groups = swarm_groups(count as usize);

        let steps = (0..).zip(&groups[earlier % groups.len()]).filter_map(|(index, kind)| {
            let moment = self.moment_of(index)?;
            let length = self.length();
            let node = if moment.has_node() { Target::EventNode } else { Target::AnyBroker };
            Some(moment.step(transient::draw(*kind, &self.subject.scenario, node, length, &mut self.dice)?))
        });
        steps.collect()
    }
}
