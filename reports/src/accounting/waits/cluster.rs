//! The states of partitions and nodes over time, and the faults behind them.

use super::{End, INSTANT, Reason};
use crate::account::{Claim, HostState, LinkKind};
use crate::accounting::Facts;
use crate::accounting::spans::{Span, of_op, overlap};
use crate::fault::{is_cut, merged, phrase};
use crate::{FaultLine, Timeline};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::PartitionChanged;
use broker_types::{NodeId, Observation, TopicIdPartition};
use checker::Conditions;
use std::cell::OnceCell;
use std::time::Duration;

/// The faults that make a node's disk slow, or fail.
const OF_DISKS: [&str; 8] =
    ["slow-disk", "stall-disk", "stall-syncs", "full-disk", "read-error", "write-error", "sync-error", "bit-rot"];

/// The faults of a broker's access to the object store.
const OF_STORES: [&str; 7] =
    ["slow-store", "stall-store", "store-outage", "cut-objects", "object-rot", "lose-objects", "late-store-metadata"];

/// The names of the hosts of some clients.
pub(super) type Hosts = LeanSet<String>;

/// The registrations of a partition, each with the time for which it held.
type States<'a> = Vec<(Span, &'a PartitionChanged)>;

pub(in crate::accounting) struct Cluster<'a> {
    pub timeline: &'a Timeline,
    pub facts: &'a Facts,
    pub end: Duration,
    pub partitions: LeanMap<TopicIdPartition, States<'a>>,
    /// Only those that had an effect.
    pub(super) faults: Vec<FaultLine>,
    /// When nodes had no process, or stood still.
    pub(super) stops: Vec<Absence>,
    /// Each InitProducerId operation with its transactional id.
    pub(super) producers: Vec<(&'a checker::Op, &'a str)>,
    /// The partitions to which each client has sent records.
    pub(super) written: OnceCell<LeanSet<(String, TopicIdPartition)>>,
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
    pub fn new(timeline: &'a Timeline, facts: &'a Facts) -> Self {
        let last_op = timeline.history.ops.last().map(|op| of_op(op).1);
        let end = last_op.max(facts.observed.last().map(|seen| seen.at)).unwrap_or_default();
        let mut faults = merged(&timeline.faults);
        faults.retain(|fault| fault.effects.values().any(|count| *count > 0) || is_cut(fault) || fault.kind == "pause");

        let producers = timeline.history.ops.iter().filter_map(|op| match &op.kind {
            checker::OpKind::InitProducer(init) => Some((op, init.transactional_id.as_str())),
            _ => None,
        });
        let tenures = checker::tenures(&timeline.history, &timeline.context);
        let mut cluster = Cluster {
            timeline,
            facts,
            end,
            partitions: registrations(facts, end),
            faults,
            stops: Vec::new(),
            tenures,
            producers: producers.collect(),
            written: OnceCell::new(),
        };
        cluster.stops = cluster.find_stops();
        cluster
    }

    fn find_stops(&self) -> Vec<Absence> {
        let processes = &self.timeline.processes;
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

        for (index, pause) in self.faults.iter().enumerate().filter(|(_, fault)| fault.kind == "pause") {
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
    pub(super) fn seen_during(&self, (from, to): Span) -> impl Iterator<Item = (Duration, &'a Observation)> {
        let later = &self.facts.observed[self.facts.observed.partition_point(|seen| seen.at < from)..];
        later.iter().take_while(move |seen| seen.at <= to).map(|seen| (seen.at, &seen.fact))
    }

    pub(crate) fn states_during(
        &self,
        id: TopicIdPartition,
        window: Span,
    ) -> impl Iterator<Item = (Span, &'a PartitionChanged)> {
        let states = self.partitions.get(&id).into_iter().flatten();
        states.filter_map(move |(span, state)| Some((overlap(*span, window)?, *state)))
    }

    pub(crate) fn state_at(&self, id: TopicIdPartition, at: Duration) -> Option<&'a PartitionChanged> {
        self.states_during(id, (at, Duration::MAX)).next().filter(|(span, _)| span.0 == at).map(|(_, state)| state)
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

    /// The last link of a chain.
    pub(super) fn blame(&self, fault: &FaultLine) -> Reason {
        let reason = Reason::plain(LinkKind::Fault, self.span(fault), phrase(fault, self.timeline));
        Reason { step: fault.step, ..reason }
    }

    /// Each time within `window` in which a broker was down, stood still, or was cut off from `peer`.
    pub(super) fn absences(&self, node: NodeId, peer: NodeId, window: Span) -> impl Iterator<Item = (Span, Absence)> {
        let cuts = self.faults.iter().enumerate().filter(move |(_, fault)| joins(fault, node, peer) && is_cut(fault));
        let cuts = cuts.map(move |(index, cut)| Absence { node, span: self.span(cut), how: How::CutFrom(peer, index) });
        let stops = self.stops.iter().copied().filter(move |stop| stop.node == node);
        stops.chain(cuts).filter_map(move |absence| Some((overlap(absence.span, window)?, absence)))
    }

    pub(super) fn faults_behind(&self, absence: Absence) -> Vec<&FaultLine> {
        let started = match absence.how {
            How::Paused(index) | How::CutFrom(_, index) => return vec![&self.faults[index]],
            How::Down(started) => started,
        };

        // A process can also end by itself, for an error of its disk.
        let own = self.faults_during((absence.span.0, started)).filter(|fault| fault.nodes.contains(&absence.node));
        let (stopping, others): (Vec<_>, Vec<_>) = own.partition(|fault| crate::fault::ends_process(fault));
        if stopping.is_empty() {
            return others.into_iter().filter(|fault| OF_DISKS.contains(&fault.kind.as_str())).collect();
        }
        stopping
    }

    pub(super) fn blame_for(&self, absence: Absence) -> Vec<Reason> {
        self.faults_behind(absence).into_iter().map(|fault| self.blame(fault)).collect()
    }

    /// Splits the part `span` of an absence where the node's state changes.
    pub(super) fn states_of(&self, absence: Absence, span: Span) -> Vec<(Span, HostState)> {
        let started = match absence.how {
            How::Paused(_) => return vec![(span, HostState::Paused)],
            How::CutFrom(peer, _) => return vec![(span, HostState::CutOffFrom(self.peer_name(peer)))],
            How::Down(started) => started,
        };

        let faults = self.faults_behind(absence);
        let wipes = |fault: &&FaultLine| fault.kind == "wipe" && fault.hit.directory.is_none() && fault.from <= span.0;
        let has_filled_up = |(at, node): &(Duration, NodeId)| *node == absence.node && *at <= absence.span.0 + INSTANT;
        let down = if faults.iter().any(wipes) {
            HostState::Wiped
        } else if faults.is_empty() && self.facts.full_disks.iter().any(has_filled_up) {
            HostState::DiskFull
        } else {
            HostState::Down
        };
        let parts = [((span.0, started), down), ((started, span.1), HostState::Starting)];
        parts.into_iter().filter_map(|(part, state)| Some((overlap(part, span)?, state))).collect()
    }

    /// The times within `window` in which a broker could not answer `peer`.
    pub(super) fn unavailable(&self, node: NodeId, peer: NodeId, window: Span) -> Vec<Reason> {
        let mut reasons = Vec::new();
        for (span, absence) in self.absences(node, peer, window) {
            for (span, state) in self.states_of(absence, span) {
                let claim = Claim::Host { host: self.timeline.node_name(node), state };
                reasons.push(Reason::new(claim, span, self.blame_for(absence)));
            }
        }
        reasons
    }

    fn peer_name(&self, peer: NodeId) -> String {
        if peer == Conditions::CLIENTS { "the clients".to_owned() } else { self.timeline.node_name(peer) }
    }

    /// The faults of a running node's disk and threads, and of its link to `peer`.
    pub(super) fn hindrances(&self, node: NodeId, peer: NodeId, window: Span) -> Vec<Reason> {
        let name = self.timeline.node_name(node);
        let found = self.faults_during(window).filter_map(|fault| {
            let name = name.clone();
            let claim = match fault.kind.as_str() {
                _ if joins(fault, node, peer) && !is_cut(fault) => {
                    Claim::LinkFault { node: name, peer: self.peer_name(peer) }
                }
                _ if !fault.nodes.contains(&node) => return None,
                "delay-threads" => Claim::DelayedThreads { node: name },
                kind if OF_DISKS.contains(&kind) => Claim::DiskFault { node: name },
                _ => return None,
            };
            self.hindered_by(fault, claim, window)
        });
        found.collect()
    }

    pub(super) fn store_faults(&self, node: NodeId, window: Span) -> Vec<Reason> {
        let claim = Claim::StoreFault { node: self.timeline.node_name(node) };
        let faults = self.faults_during(window).filter(|fault| OF_STORES.contains(&fault.kind.as_str()));
        let own = faults.filter(|fault| fault.nodes.contains(&node));
        own.filter_map(|fault| self.hindered_by(fault, claim.clone(), window)).collect()
    }

    /// The late, lost and refused messages of these APIs. Without a `server`, those of any node count.
    pub(super) fn hit_messages(&self, apis: &[&str], server: Option<NodeId>, window: Span) -> Vec<Reason> {
        let found = self.faults_during(window).filter_map(|fault| {
            let messages = fault.hit.messages.as_ref()?;
            if messages.api != "any request" && !apis.contains(&messages.api.as_str()) {
                return None;
            }
            if messages.servers.as_ref().zip(server).is_some_and(|(servers, server)| !servers.contains(&server)) {
                return None;
            }
            self.hindered_by(fault, Claim::MessageFault { api: messages.api.clone() }, window)
        });
        found.collect()
    }

    fn hindered_by(&self, fault: &FaultLine, claim: Claim, window: Span) -> Option<Reason> {
        let span = overlap(self.span(fault), window)?;
        let end = (self.span(fault).1 <= window.1).then(|| End::event(format!("the fault {} ends", fault.kind)));
        Some(Reason { end, ..Reason::new(claim, span, vec![self.blame(fault)]) })
    }
}

/// Whether a fault has hit the link between two nodes, in either direction.
pub(super) fn joins(fault: &FaultLine, node: NodeId, peer: NodeId) -> bool {
    fault.links.iter().any(|link| *link == (node, peer) || *link == (peer, node))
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
