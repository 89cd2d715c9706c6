//! What kept a partition from answering, or from committing records.

use super::cluster::{Absence, How};
use super::{BACKOFF, Cluster, End, INSTANT, Reason, Timer};
use crate::account::LinkKind;
use crate::accounting::spans::{Span, joined, length, of_op, overlap};
use crate::text::list;
use broker_types::observation::PartitionChanged;
use broker_types::{NodeId, Observation, TopicIdPartition};
use checker::{Conditions, OpKind};
use std::time::Duration;

/// Two times without a leader that are this close count as one.
const BLINK: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lack {
    Leader,
    LeaderAway(Absence),
    /// The ISR is smaller than this.
    Minimum(u32),
    MemberAway(Absence),
}

/// One time in which a partition lacked something, with its registration at the start.
#[derive(Clone, Copy)]
pub(super) struct Obstacle<'a> {
    pub(super) lack: Lack,
    pub(super) span: Span,
    state: &'a PartitionChanged,
}

impl Lack {
    fn kind(self) -> LinkKind {
        match self {
            Lack::Leader | Lack::LeaderAway(_) => LinkKind::NoLeader,
            Lack::Minimum(_) => LinkKind::BelowMinimum,
            Lack::MemberAway(_) => LinkKind::MemberAway,
        }
    }
}

impl<'a> Cluster<'a> {
    pub(super) fn obstacles(&self, id: TopicIdPartition, kind: LinkKind, window: Span) -> Vec<Obstacle<'a>> {
        let mut all: Vec<Obstacle<'a>> = Vec::new();
        for (held, state) in self.states_during(id, (Duration::ZERO, Duration::MAX)) {
            let lacks = if overlap(held, window).is_some() { self.lacks(state, kind, held) } else { Vec::new() };
            for (span, lack) in lacks {
                let Some(span) = overlap(span, window) else { continue };
                match all.iter_mut().rfind(|known| known.lack == lack && known.span.1 == span.0) {
                    Some(known) => known.span.1 = span.1,
                    None => all.push(Obstacle { lack, span, state }),
                }
            }
        }
        all
    }

    fn lacks(&self, state: &PartitionChanged, kind: LinkKind, held: Span) -> Vec<(Span, Lack)> {
        match (kind, state.leader) {
            (LinkKind::NoLeader, None) => {
                vec![((self.last_write(state.partition, held).unwrap_or(held.0), held.1), Lack::Leader)]
            }
            (LinkKind::NoLeader, Some(leader)) => {
                let absences = self.absences(leader, Conditions::CLIENTS, held);
                absences.map(|(span, absence)| (span, Lack::LeaderAway(absence))).collect()
            }
            (LinkKind::BelowMinimum, Some(_)) if state.isr.len() < state.replicas.len() => self.shortages(state, held),
            (LinkKind::MemberAway, Some(leader)) => {
                let followers = state.isr.iter().filter(|member| **member != leader);
                let absences = followers.flat_map(|member| self.absences(*member, leader, held));
                absences.map(|(span, absence)| (span, Lack::MemberAway(absence))).collect()
            }
            _ => Vec::new(),
        }
    }

    /// A leader that is cut off from the controller does not learn of its end, and can go on acknowledging records.
    fn last_write(&self, partition: TopicIdPartition, span: Span) -> Option<Duration> {
        let ops = &self.timeline.history.ops;
        let inside = ops[ops.partition_point(|op| of_op(op).0 < span.0)..].iter().take_while(|op| of_op(op).0 < span.1);
        let written = inside.filter(
            |op| matches!(&op.kind, OpKind::Send(send) if send.partition == partition && send.offset.is_some()),
        );
        written.map(|op| of_op(op).1).filter(|at| *at < span.1).max()
    }

    fn shortages(&self, state: &PartitionChanged, held: Span) -> Vec<(Span, Lack)> {
        let former = self.timeline.former_min_isr.iter().filter(|(_, id, _)| *id == state.partition);
        let last = (self.end, state.partition, self.timeline.context.rules(state.partition).min_isr);

        let mut found = Vec::new();
        let mut since = Duration::ZERO;
        for &(until, _, minimum) in former.chain([&last]) {
            if state.isr.len() < minimum as usize {
                found.extend(overlap(held, (since, until)).map(|span| (span, Lack::Minimum(minimum))));
            }
            since = until;
        }
        found
    }

    /// All times of a partition without a working leader, or below its minimum.
    pub fn times_of(&self, id: TopicIdPartition, kind: LinkKind) -> Vec<Span> {
        // A leader that fails right after its election has served nobody.
        let bridge = if kind == LinkKind::NoLeader { BLINK } else { Duration::ZERO };
        let obstacles = self.obstacles(id, kind, (Duration::ZERO, self.end)).into_iter();
        let longer = joined(obstacles.map(|obstacle| (obstacle.span.0, obstacle.span.1 + bridge)).collect());
        longer.into_iter().map(|(from, to)| (from, to - bridge)).collect()
    }

    /// Explains one of those times.
    pub fn wait_of_partition(&self, id: TopicIdPartition, kind: LinkKind, span: Span) -> Reason {
        let needed = if kind == LinkKind::NoLeader { "a working leader" } else { "enough replicas in sync" };
        let mut wait = Reason::wait(span, format!("{} waited for {needed}", self.timeline.partition_name(id)));
        wait.because = self.reasons(id, &[kind], span);
        wait.finished()
    }

    pub(super) fn reasons(&self, id: TopicIdPartition, kinds: &[LinkKind], window: Span) -> Vec<Reason> {
        let obstacles = kinds.iter().flat_map(|kind| self.obstacles(id, *kind, window));
        obstacles.map(|obstacle| self.explain(obstacle)).collect()
    }

    fn explain(&self, obstacle: Obstacle<'_>) -> Reason {
        let Obstacle { lack, span, state } = obstacle;
        let name = self.timeline.partition_name(state.partition);
        let away = |absence: Absence, role: &str| {
            let node = self.timeline.node_name(absence.node);
            (format!("{node}, {role} of {name}, {}", self.describe(absence, span.1)), self.blame_for(absence))
        };

        let ((text, mut because), task) = match lack {
            Lack::LeaderAway(absence) => (away(absence, "the leader"), "replace it"),
            Lack::MemberAway(absence) => (away(absence, "in the ISR"), "shrink the ISR"),
            Lack::Leader => (self.without_candidate(state, span), "elect a leader"),
            Lack::Minimum(minimum) => (self.without_followers(state, minimum, span), "extend the ISR"),
        };
        because.extend(self.without_controller(span, task));
        let end = self.end_of(obstacle, &because);
        Reason { end, ..Reason::new(lack.kind(), span, text, because) }
    }

    fn without_candidate(&self, state: &PartitionChanged, span: Span) -> (String, Vec<Reason>) {
        let mut candidates = [&state.isr[..], &state.elr].concat();
        if candidates.is_empty() {
            candidates = state.last_known_elr.to_vec();
        }
        let name = self.timeline.partition_name(state.partition);
        let mut text = match &candidates[..] {
            [] => format!("no replica of {name} could be elected"),
            _ => format!("only {} could lead {name}", self.names(&candidates)),
        };

        let has_run = |node: &NodeId| {
            let away = joined(self.absences(*node, *node, span).map(|(time, _)| time).collect());
            away.into_iter().map(length).sum::<Duration>() + BACKOFF < length(span)
        };
        let others: Vec<NodeId> = state.replicas.iter().copied().filter(|node| !candidates.contains(node)).collect();
        let running: Vec<NodeId> = others.iter().copied().filter(has_run).collect();
        if !running.is_empty() {
            text += &format!(", because {} ran, but had left the ISR", self.names(&running));
        }

        let mut because = self.faults_of_replicas(&candidates, None, span);
        because.extend(self.faults_of_replicas(&others, candidates.first().copied(), (span.0, span.0 + INSTANT)));
        (text, because)
    }

    fn without_followers(&self, state: &PartitionChanged, minimum: u32, span: Span) -> (String, Vec<Reason>) {
        let missing: Vec<NodeId> = state.replicas.iter().copied().filter(|node| !state.isr.contains(node)).collect();
        let name = self.timeline.partition_name(state.partition);
        let text = format!(
            "{name} commits nothing with fewer than {minimum} replicas in sync, and lacked {}",
            self.names(&missing)
        );

        let mut because = self.faults_of_replicas(&missing, state.leader, span);
        let changes = self.faults_during((span.0.saturating_sub(INSTANT), span.0 + INSTANT));
        let raises = changes.filter(|fault| fault.hit.keys.iter().any(|key| key == "min.insync.replicas"));
        because.extend(raises.map(|fault| self.blame(fault)));
        (text, because)
    }

    /// The faults that kept replicas from their leader or from the controller.
    fn faults_of_replicas(&self, nodes: &[NodeId], leader: Option<NodeId>, span: Span) -> Vec<Reason> {
        // A controlled shutdown leaves the ISR before its process ends.
        let window = (span.0.saturating_sub(INSTANT), span.1);
        let mut faults = Vec::new();
        for &node in nodes {
            for peer in self.timeline.voters.iter().copied().chain(leader) {
                faults.extend(self.absences(node, peer, window).flat_map(|(_, absence)| self.blame_for(absence)));
            }
            let hindrances = self.hindrances(node, leader.unwrap_or(node), window);
            faults.extend(hindrances.into_iter().flat_map(|hindrance| hindrance.because));
        }
        faults.dedup();
        faults
    }

    fn end_of(&self, Obstacle { lack, span, state }: Obstacle<'_>, because: &[Reason]) -> Option<End> {
        let next = self.state_at(state.partition, span.1)?;
        let absence = match lack {
            Lack::Leader => return Some(End::event(format!("{} was elected", self.timeline.node_name(next.leader?)))),
            Lack::Minimum(minimum) => {
                return (next.isr.len() >= minimum as usize).then(|| End::event("the ISR was large enough again"));
            }
            Lack::LeaderAway(absence) | Lack::MemberAway(absence) => absence,
        };

        // No timer of the controller runs out so soon after its election.
        let mut elections = because.iter().filter(|cause| cause.kind == LinkKind::NoController);
        if let Some(election) = elections.find(|cause| cause.span.1 + BACKOFF >= span.1) {
            return election.end.clone();
        }

        let name = self.timeline.node_name(absence.node);
        let is_fenced = |node| {
            let mut facts = self.seen_during((span.1, span.1 + INSTANT));
            facts.any(|(_, fact)| matches!(fact, Observation::BrokerFenced(fact) if fact.broker == node))
        };
        let has_started =
            matches!(absence.how, How::Down(started) if started <= span.1 && span.1 < started + INSTANT * 3);
        if absence.span.1 <= span.1 || has_started {
            Some(End::event(format!("{name} was back")))
        } else if let Some(node) = [absence.node].into_iter().chain(state.leader).find(|node| is_fenced(*node)) {
            Some(self.fencing(node, span.1))
        } else if next.leader == state.leader
            && !next.isr.contains(&absence.node)
            && next.replicas.contains(&absence.node)
        {
            Some(Timer::ReplicaLag.ends(format!("the leader removed {name} from the ISR")))
        } else {
            None
        }
    }

    /// A broker that shuts down asks to be fenced. Any other has been silent for its session.
    fn fencing(&self, node: NodeId, at: Duration) -> End {
        let text = format!("the controller fenced {}", self.timeline.node_name(node));
        let mut earlier = self.seen_during((at.saturating_sub(BACKOFF), at + INSTANT));
        let has_asked =
            earlier.any(|(_, fact)| matches!(fact, Observation::BrokerShuttingDown(fact) if fact.broker == node));
        if has_asked { End::event(text) } else { Timer::BrokerSession.ends(text) }
    }

    fn names(&self, nodes: &[NodeId]) -> String {
        list(&nodes.iter().map(|node| self.timeline.node_name(*node)).collect::<Vec<_>>())
    }
}
