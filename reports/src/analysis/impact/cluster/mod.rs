//! The states of partitions and nodes over time, and the faults behind them.

mod obstacles;

use std::time::Duration;

use broker_types::lean::LeanMap;
use broker_types::observation::PartitionChanged;
use broker_types::{NodeId, Observation, TopicIdPartition};
use checker::{Conditions, SessionId};

use super::spans::{INSTANT, Span, of_op, overlap};
use super::{Facts, HostState};
use crate::model::{Effect, FaultKind, FaultLine, RunRecord, merged};
pub(super) use obstacles::{Lack, Obstacle, candidates, out_of_sync};

/// The registrations of a partition, each with the time for which it held.
type States<'a> = Vec<(Span, &'a PartitionChanged)>;

pub(super) struct Cluster<'a> {
    pub run: &'a RunRecord,
    pub facts: &'a Facts,
    pub end: Duration,
    pub partitions: LeanMap<TopicIdPartition, States<'a>>,
    /// Only those that had an effect.
    pub(super) faults: Vec<FaultLine>,
    /// When nodes had no process, or were paused.
    pub(super) stops: Vec<Absence>,
    /// The facts about timers that have run out, by the partition that they concern. A fencing concerns none.
    timeouts: LeanMap<Option<TopicIdPartition>, Vec<(Duration, &'a Observation)>>,

    /// Which member of each group consumed each partition, and when.
    pub tenures: Vec<(&'a str, TopicIdPartition, Vec<checker::Tenure>)>,
}

/// A time in which a node could not answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Absence {
    pub(super) node: NodeId,
    pub(super) span: Span,
    pub(super) how: How,
}

/// Each number is an index in [`Cluster::faults`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum How {
    /// Its next process has started at this time. That of a broker works only when it is unfenced.
    Down(Duration),
    Paused(usize),
    CutFrom(NodeId, usize),
}

impl<'a> Cluster<'a> {
    pub fn new(run: &'a RunRecord, facts: &'a Facts) -> Self {
        let last_op = run.history.ops.last().map(|op| of_op(op).1);
        let end = last_op.max(facts.observed.last().map(|seen| seen.at)).unwrap_or_default();
        let mut faults = merged(&run.faults);
        faults.retain(|fault| {
            fault.has_effect() || fault.kind.effect() == Effect::CutsLinks || fault.kind == FaultKind::Pause
        });

        let tenures = checker::tenures(&run.history, &run.context);
        let mut timeouts = LeanMap::<_, Vec<_>>::new();
        for seen in &facts.observed {
            let partition = match &seen.fact {
                Observation::Fencing(_) => None,
                Observation::ReplicasLagging(lagging) => Some(lagging.partition),
                _ => continue,
            };
            timeouts.entry(partition).or_default().push((seen.at, &seen.fact));
        }
        let partitions = registrations(facts, end);
        let mut cluster = Cluster { run, facts, end, partitions, faults, stops: Vec::new(), timeouts, tenures };
        cluster.stops = cluster.find_stops();
        cluster
    }

    fn find_stops(&self) -> Vec<Absence> {
        let processes = &self.run.processes;
        let mut stops = Vec::new();
        for (index, stop) in processes.iter().enumerate().filter(|(_, change)| !change.is_running) {
            let node = stop.node;
            let start = processes[index..].iter().find(|later| later.node == node && later.is_running);
            let started = start.map_or(self.end, |start| start.at);
            let unfenced = self.seen_during((started, self.end)).find_map(|(at, fact)| {
                matches!(fact, Observation::BrokerUnfenced(fact) if fact.broker == node).then_some(at)
            });
            let next_stop = processes[index + 1..].iter().find(|later| later.node == node && !later.is_running);
            let until = unfenced.into_iter().chain(next_stop.map(|next| next.at)).min().unwrap_or(self.end);
            stops.push(Absence { node, span: (stop.at, until), how: How::Down(started) });
        }

        for (index, pause) in self.faults.iter().enumerate().filter(|(_, fault)| fault.kind == FaultKind::Pause) {
            for &node in &pause.nodes {
                // A pause holds only the process that it has hit.
                let mut changes = processes.iter().filter(|change| change.node == node);
                let had_process =
                    changes.clone().rfind(|last| last.at <= pause.from).is_none_or(|last| last.is_running);
                let ended = changes.find(|next| next.at > pause.from).map_or(self.end, |next| next.at);
                if had_process {
                    let span = (pause.from, ended.min(self.span(pause).1));
                    stops.push(Absence { node, span, how: How::Paused(index) });
                }
            }
        }
        stops
    }

    /// The facts about brokers and partitions. Both ends are inclusive.
    fn seen_during(&self, (from, to): Span) -> impl Iterator<Item = (Duration, &'a Observation)> {
        let later = &self.facts.observed[self.facts.observed.partition_point(|seen| seen.at < from)..];
        later.iter().take_while(move |seen| seen.at <= to).map(|seen| (seen.at, &seen.fact))
    }

    /// The expired timers of a partition's followers, or of the brokers' sessions. Both ends are inclusive.
    pub(super) fn timeouts_during(
        &self,
        partition: Option<TopicIdPartition>,
        (from, to): Span,
    ) -> impl Iterator<Item = (Duration, &'a Observation)> {
        self.timeouts.get(&partition).into_iter().flatten().copied().filter(move |(at, _)| (from..=to).contains(at))
    }

    pub(super) fn states_during(
        &self,
        id: TopicIdPartition,
        window: Span,
    ) -> impl Iterator<Item = (Span, &'a PartitionChanged)> {
        let states = self.partitions.get(&id).into_iter().flatten();
        states.filter_map(move |(span, state)| Some((overlap(*span, window)?, *state)))
    }

    pub(super) fn state_at(&self, id: TopicIdPartition, at: Duration) -> Option<&'a PartitionChanged> {
        self.states_during(id, (at, Duration::MAX)).next().filter(|(span, _)| span.0 == at).map(|(_, state)| state)
    }

    /// The members of a group that have consumed a partition, in order of time.
    pub(super) fn owners(&self, group: &str, id: TopicIdPartition) -> Vec<(Span, SessionId)> {
        let time = |at: checker::SimTime| Duration::from_nanos(at.0);
        let own = self.tenures.iter().filter(|(name, partition, _)| *name == group && *partition == id);
        let tenures = own.flat_map(|(.., tenures)| tenures);
        tenures.map(|tenure| ((time(tenure.from), tenure.until.map_or(self.end, time)), tenure.session)).collect()
    }

    /// The time in which a fault had its effect.
    pub(super) fn span(&self, fault: &FaultLine) -> Span {
        let hit = fault.hit.messages.as_ref().and_then(|messages| messages.at);
        (hit.unwrap_or(fault.from), fault.to.unwrap_or(self.end))
    }

    /// Both ends are inclusive, because some faults take no time.
    pub(super) fn faults_during(&self, window: Span) -> impl Iterator<Item = &FaultLine> {
        self.faults.iter().filter(move |fault| self.span(fault).0 <= window.1 && self.span(fault).1 >= window.0)
    }

    /// Each time within `window` in which a broker was down, was paused, or was cut off from `peer`.
    pub(super) fn absences(&self, node: NodeId, peer: NodeId, window: Span) -> impl Iterator<Item = (Span, Absence)> {
        let cuts = self
            .faults
            .iter()
            .enumerate()
            .filter(move |(_, fault)| fault.joins(node, peer) && fault.kind.effect() == Effect::CutsLinks);
        let cuts = cuts.map(move |(index, cut)| Absence { node, span: self.span(cut), how: How::CutFrom(peer, index) });
        let stops = self.stops.iter().copied().filter(move |stop| stop.node == node);
        stops.chain(cuts).filter_map(move |absence| Some((overlap(absence.span, window)?, absence)))
    }

    pub(super) fn faults_behind(&self, absence: Absence) -> Vec<&FaultLine> {
        let started = match absence.how {
            How::Paused(index) | How::CutFrom(_, index) => return vec![&self.faults[index]],
            How::Down(started) => started,
        };

        let own = self.faults_during((absence.span.0, started)).filter(|fault| fault.nodes.contains(&absence.node));
        let (earlier, later): (Vec<_>, Vec<_>) = own.partition(|fault| fault.from <= absence.span.0 + INSTANT);
        let stops = |fault: &&FaultLine| {
            matches!(fault.kind.effect(), Effect::EndsNode | Effect::StopsNode | Effect::RemovesBroker)
        };
        let mut faults: Vec<_> = earlier.iter().copied().filter(stops).collect();
        if faults.is_empty() {
            // A process can also end by itself, for an error of its disk.
            faults.extend(earlier.into_iter().filter(|fault| fault.kind.effect() == Effect::FailsDisk));
        }

        // A later fault keeps the node down, unless it is the restart that brings the node back.
        faults.extend(later.into_iter().filter(stops).filter(|fault| fault.from + INSTANT < started));
        faults
    }

    /// Splits the part `span` of an absence where the node's state changes.
    pub(super) fn states_of(&self, absence: Absence, span: Span) -> Vec<(Span, HostState)> {
        let started = match absence.how {
            How::Paused(_) => return vec![(span, HostState::Paused)],
            How::CutFrom(peer, _) => return vec![(span, HostState::CutOffFrom(self.peer_name(peer)))],
            How::Down(started) => started,
        };

        let faults = self.faults_behind(absence);
        let wipes =
            |fault: &&FaultLine| fault.kind == FaultKind::Wipe && fault.hit.directory.is_none() && fault.from <= span.0;
        let has_filled_up = |(at, node): &(Duration, NodeId)| *node == absence.node && *at <= absence.span.0 + INSTANT;
        let down = if faults.iter().any(wipes) {
            HostState::Wiped
        } else if faults.iter().all(|fault| absence.span.0 < fault.from)
            && self.facts.full_disks.iter().any(has_filled_up)
        {
            HostState::DiskFull
        } else {
            HostState::Down
        };
        let parts = [((span.0, started), down), ((started, span.1), HostState::Starting)];
        parts.into_iter().filter_map(|(part, state)| Some((overlap(part, span)?, state))).collect()
    }

    fn peer_name(&self, peer: NodeId) -> String {
        if peer == Conditions::CLIENTS { "the clients".to_owned() } else { self.run.node_name(peer) }
    }
}

fn registrations(facts: &Facts, end: Duration) -> LeanMap<TopicIdPartition, States<'_>> {
    let close = |states: &mut States<'_>, at| {
        if let Some((span, _)) = states.last_mut() {
            span.1 = span.1.min(at);
        }
    };

    let mut partitions: LeanMap<TopicIdPartition, States<'_>> = LeanMap::new();
    for seen in &facts.observed {
        match &seen.fact {
            Observation::PartitionChanged(fact) => {
                let states = partitions.entry(fact.partition).or_default();
                if states.last().is_none_or(|(_, last)| last.partition_epoch < fact.partition_epoch) {
                    close(states, seen.at);
                    states.push(((seen.at, end), fact));
                }
            }
            Observation::TopicDeleted(fact) => {
                for (_, states) in partitions.iter_mut().filter(|(id, _)| id.topic == fact.topic) {
                    close(states, seen.at);
                }
            }
            _ => {}
        }
    }
    partitions
}
