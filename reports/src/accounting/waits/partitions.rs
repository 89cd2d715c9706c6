//! What kept a partition from answering, or from committing records.

use super::cluster::{Absence, How};
use super::{BACKOFF, Cluster, End, INSTANT, Reason, Timer};
use crate::FaultLine;
use crate::account::{Claim, HostState, LinkKind};
use crate::accounting::spans::{Span, gaps, joined, of_op, overlap};
use crate::fault::phrase;
use broker_types::observation::PartitionChanged;
use broker_types::{NodeId, Observation, TopicIdPartition};
use checker::{Conditions, OpKind};
use std::time::Duration;

/// What a partition must not lack if it is to commit records.
pub(super) const FOR_COMMITS: &[LinkKind] = &[LinkKind::NoLeader, LinkKind::BelowMinimum, LinkKind::MemberAway];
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

impl Obstacle<'_> {
    /// Whether the same words still describe the obstacle in the partition's next state.
    fn goes_on_in(&self, next: &PartitionChanged) -> bool {
        match self.lack {
            Lack::Leader => candidates(self.state) == candidates(next) && self.state.replicas == next.replicas,
            Lack::Minimum(_) => out_of_sync(self.state) == out_of_sync(next),
            Lack::LeaderAway(_) | Lack::MemberAway(_) => true,
        }
    }
}

/// The replicas that a clean election can choose (KIP-966).
fn candidates(state: &PartitionChanged) -> Vec<NodeId> {
    let eligible = [&state.isr[..], &state.elr].concat();
    if eligible.is_empty() { state.last_known_elr.to_vec() } else { eligible }
}

pub(super) fn out_of_sync(state: &PartitionChanged) -> Vec<NodeId> {
    state.replicas.iter().copied().filter(|node| !state.isr.contains(node)).collect()
}

impl<'a> Cluster<'a> {
    pub(super) fn obstacles(&self, id: TopicIdPartition, kind: LinkKind, window: Span) -> Vec<Obstacle<'a>> {
        let mut all: Vec<Obstacle<'a>> = Vec::new();
        for (held, state) in self.states_during(id, (Duration::ZERO, Duration::MAX)) {
            let lacks = if overlap(held, window).is_some() { self.lacks(state, kind, held) } else { Vec::new() };
            for (span, lack) in lacks {
                let Some(span) = overlap(span, window) else { continue };
                match all
                    .iter_mut()
                    .rfind(|known| known.lack == lack && known.span.1 == span.0 && known.goes_on_in(state))
                {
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
    pub(crate) fn times_of(&self, id: TopicIdPartition, kind: LinkKind) -> Vec<Span> {
        // A leader that fails right after its election has served nobody.
        let bridge = if kind == LinkKind::NoLeader { BLINK } else { Duration::ZERO };
        let obstacles = self.obstacles(id, kind, (Duration::ZERO, self.end)).into_iter();
        let longer = joined(obstacles.map(|obstacle| (obstacle.span.0, obstacle.span.1 + bridge)).collect());
        longer.into_iter().map(|(from, to)| (from, to - bridge)).collect()
    }

    /// Explains one of those times.
    pub(crate) fn wait_of_partition(&self, id: TopicIdPartition, kind: LinkKind, span: Span) -> Reason {
        let needed = if kind == LinkKind::NoLeader { "a working leader" } else { "enough replicas in sync" };
        let mut wait = Reason::wait(span, format!("{} waits for {needed}", self.timeline.partition_name(id)));
        wait.because = self.reasons(id, &[kind], span);
        wait.finished()
    }

    pub(super) fn reasons(&self, id: TopicIdPartition, kinds: &[LinkKind], window: Span) -> Vec<Reason> {
        let obstacles = kinds.iter().flat_map(|kind| self.obstacles(id, *kind, window));
        obstacles.flat_map(|obstacle| self.explain(obstacle)).collect()
    }

    /// The times in which the leader had records that it could not commit. Readers get only committed records.
    pub(super) fn uncommitted(&self, id: TopicIdPartition, window: Span) -> Vec<Reason> {
        let stalls = self.facts.digests.logs.get(&id).into_iter().flat_map(|log| log.stalls());
        let reasons = stalls.filter_map(|stall| overlap(stall, window)).map(|span| {
            let because = Reason::first_of(
                span,
                &[&|rest| self.reasons(id, FOR_COMMITS, rest), &|rest| self.slow_replication(id, rest), &|rest| {
                    self.catch_ups(id, rest)
                }],
            );
            let partition = self.timeline.partition_name(id);
            let mut reason = Reason::new(Claim::Uncommitted { partition }, span, because);
            reason.end_with_last_cause();
            reason.or_unknown()
        });
        reasons.collect()
    }

    /// A leader also waits for a replica that has reached its high watermark, so that the replica can join the ISR.
    fn catch_ups(&self, id: TopicIdPartition, window: Span) -> Vec<Reason> {
        let all = self.facts.digests.logs.get(&id).into_iter().flat_map(|log| &log.catch_ups);
        let reasons = all.filter_map(|&(node, span)| {
            let claim =
                Claim::CatchingUp { partition: self.timeline.partition_name(id), node: self.timeline.node_name(node) };
            Some(Reason::new(claim, overlap(span, window)?, Vec::new()))
        });
        reasons.collect()
    }

    /// The faults between a leader and the members of its ISR.
    fn slow_replication(&self, id: TopicIdPartition, window: Span) -> Vec<Reason> {
        let mut found = Vec::new();
        for (span, state) in self.states_during(id, window) {
            let Some(leader) = state.leader else { continue };
            found.extend(state.isr.iter().flat_map(|member| self.hindrances(*member, leader, span)));
            found.extend(self.hit_messages(&["Fetch"], Some(leader), span));
            if self.facts.has_limited_bandwidth {
                found.extend(self.moves_between(leader, &state.isr, span));
            }
        }
        found
    }

    /// The reassignments that copied a partition from this leader to one of these followers.
    fn moves_between(&self, leader: NodeId, followers: &[NodeId], window: Span) -> Vec<Reason> {
        let states = self.partitions.keys().flat_map(|id| self.states_during(*id, window));
        let moves = states.filter(|(_, state)| state.leader == Some(leader)).filter_map(|(span, state)| {
            let node = state.adding.iter().find(|node| followers.contains(node) && !state.isr.contains(node))?;
            let partition = self.timeline.partition_name(state.partition);
            Some(Reason::new(Claim::Reassignment { partition, node: self.timeline.node_name(*node) }, span, Vec::new()))
        });
        moves.collect()
    }

    /// All that kept a partition from committing records.
    pub(super) fn without_commits(&self, id: TopicIdPartition, window: Span) -> Vec<Reason> {
        Reason::first_of(window, &[&|rest| self.reasons(id, FOR_COMMITS, rest), &|rest| self.uncommitted(id, rest)])
    }

    /// A leader that does not hear from the controller goes on accepting records, which no reader will get.
    pub(super) fn stale_leaders(&self, id: TopicIdPartition, window: Span) -> Vec<Reason> {
        let writes = self.facts.digests.logs.get(&id).into_iter().flat_map(|log| &log.stale_writes);
        let reasons = writes.filter_map(|&(node, span)| {
            let span = overlap(span, window)?;
            let partition = self.timeline.partition_name(id);
            let claim = Claim::StaleLeader { partition, node: self.timeline.node_name(node) };
            Some(Reason::new(claim, span, self.of_replicas(&[node], None, span)))
        });
        reasons.collect()
    }

    fn explain(&self, obstacle: Obstacle<'_>) -> Vec<Reason> {
        let Obstacle { lack, span, state } = obstacle;
        let mut reasons = match lack {
            Lack::LeaderAway(absence) | Lack::MemberAway(absence) => self.absent_replica(obstacle, absence),
            Lack::Leader => vec![self.without_candidate(state, span)],
            Lack::Minimum(minimum) => vec![self.without_followers(state, minimum, span)],
        };
        for reason in &mut reasons {
            reason.because.extend(self.without_controller(reason.span));
        }
        if let Some(last) = reasons.iter_mut().rfind(|reason| reason.is_shown()) {
            last.end = self.end_of(obstacle);
        }
        reasons
    }

    fn absent_replica(&self, obstacle: Obstacle<'_>, absence: Absence) -> Vec<Reason> {
        let reasons = self.states_of(absence, obstacle.span).into_iter().map(|(span, state)| {
            let partition = self.timeline.partition_name(obstacle.state.partition);
            let node = self.timeline.node_name(absence.node);
            let claim = match obstacle.lack {
                Lack::LeaderAway(_) => Claim::Leader { partition, node, state },
                _ => Claim::Follower { partition, node, state },
            };
            Reason::new(claim, span, self.blame_for(absence))
        });
        reasons.collect()
    }

    fn without_candidate(&self, state: &PartitionChanged, span: Span) -> Reason {
        let partition = self.timeline.partition_name(state.partition);
        let candidates = candidates(state);
        let mut because = self.of_replicas(&candidates, None, span);

        for &node in state.replicas.iter().filter(|node| !candidates.contains(node)) {
            let claim = Claim::OutOfSync { partition: partition.clone(), node: self.timeline.node_name(node) };
            because.extend(self.unavailable(node, node, span));
            for running in gaps(self.absences(node, node, span).map(|(time, _)| time).collect(), span) {
                let faults = self.of_replicas(&[node], candidates.first().copied(), running);
                because.push(Reason::new(claim.clone(), running, faults));
            }
        }
        Reason::new(Claim::NoLeader { partition, candidates: self.names(&candidates) }, span, because)
    }

    fn without_followers(&self, state: &PartitionChanged, minimum: u32, span: Span) -> Reason {
        let missing = out_of_sync(state);
        let mut because = self.of_replicas(&missing, state.leader, span);
        because.extend(self.change_of_minimum(span.0).map(|fault| self.blame(fault)));

        let partition = self.timeline.partition_name(state.partition);
        Reason::new(Claim::BelowMinimum { partition, minimum, missing: self.names(&missing) }, span, because)
    }

    fn change_of_minimum(&self, at: Duration) -> Option<&FaultLine> {
        let mut changes = self.faults_during((at.saturating_sub(INSTANT), at + INSTANT));
        changes.find(|fault| fault.hit.keys.iter().any(|key| key == "min.insync.replicas"))
    }

    /// What kept replicas from their leader or from the controller.
    pub(super) fn of_replicas(&self, nodes: &[NodeId], leader: Option<NodeId>, span: Span) -> Vec<Reason> {
        let mut found = Vec::new();
        for &node in nodes {
            let peers = || leader.into_iter().chain(self.timeline.voters.iter().copied());
            let mut own = Reason::wait(span, String::new());
            peers().for_each(|peer| own.explain_rest(&|rest| self.unavailable(node, peer, rest)));
            peers().for_each(|peer| own.explain_rest(&|rest| self.hindrances(node, peer, rest)));
            found.append(&mut own.because);
        }
        found
    }

    fn end_of(&self, Obstacle { lack, span, state }: Obstacle<'_>) -> Option<End> {
        let next = self.state_at(state.partition, span.1)?;
        let election = next.leader.map(|leader| format!("{} becomes leader", self.timeline.node_name(leader)));
        let absence = match lack {
            Lack::Leader => return election.map(End::event),
            Lack::Minimum(minimum) if next.isr.len() >= minimum as usize => {
                return Some(End::event("the ISR is large enough again"));
            }
            Lack::Minimum(_) => {
                let is_enough = next.isr.len() >= self.timeline.min_isr_at(state.partition, span.1) as usize;
                let change = phrase(self.change_of_minimum(span.1)?, self.timeline);
                return is_enough.then(|| End::event(format!("{change}, so the ISR is large enough")));
            }
            Lack::LeaderAway(absence) | Lack::MemberAway(absence) => absence,
        };

        let name = self.timeline.node_name(absence.node);
        let former = self.state_at(state.partition, span.1 - Duration::from_nanos(1))?.leader;
        let is_fenced = |node: &NodeId| {
            let mut facts = self.seen_during((span.1, span.1 + INSTANT));
            facts.any(|(_, fact)| matches!(fact, Observation::BrokerFenced(fact) if fact.broker == *node))
        };
        let is_back = self.absences(absence.node, absence.node, (span.1, span.1 + BLINK)).next().is_none();
        let has_started =
            matches!(absence.how, How::Down(started) if started <= span.1 && span.1 < started + INSTANT * 3);
        let has_left = !next.isr.contains(&absence.node) && next.replicas.contains(&absence.node);

        let mut end = if has_started {
            End::event(format!("{name} runs again"))
        } else if absence.span.1 <= span.1 && is_back {
            let is_cut = matches!(self.states_of(absence, span).last(), Some((_, HostState::CutOffFrom(_))));
            End::event(format!("{name} is {}", if is_cut { "reachable again" } else { "back" }))
        } else if let Some(node) = [absence.node].into_iter().chain(former).find(is_fenced) {
            self.fencing(node, span.1)
        } else if next.leader != former {
            return election.map(End::event);
        } else if has_left && matches!(absence.how, How::Down(started) if started <= span.1) {
            End::event(format!("{name} leaves the ISR"))
        } else if has_left {
            Timer::ReplicaLag.ends(format!("{name} leaves the ISR"))
        } else {
            return None;
        };

        // So soon after its election, a controller only catches up on what was due earlier.
        if !self.without_controller((span.1.saturating_sub(BACKOFF), span.1)).is_empty() {
            end.timer = None;
        }
        if let Some(election) = election
            && next.leader != former
        {
            end.text = format!("{}, and {election}", end.text);
        }
        Some(end)
    }

    /// A broker that shuts down asks to be fenced. Any other has been silent for its session.
    fn fencing(&self, node: NodeId, at: Duration) -> End {
        let text = format!("the controller fences {}", self.timeline.node_name(node));
        let mut earlier = self.seen_during((at.saturating_sub(BACKOFF), at + INSTANT));
        let has_asked =
            earlier.any(|(_, fact)| matches!(fact, Observation::BrokerShuttingDown(fact) if fact.broker == node));
        if has_asked { End::event(text) } else { Timer::BrokerSession.ends(text) }
    }

    fn names(&self, nodes: &[NodeId]) -> Vec<String> {
        nodes.iter().map(|node| self.timeline.node_name(*node)).collect()
    }
}
