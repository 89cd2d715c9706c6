//! Follows the records of a partition's leader, and the controller's record of who may lead the partition.

use std::time::Duration;

use broker_types::observation::{Awaited, FencingReason, PartitionChanged, Waiter};
use broker_types::{NodeId, Observation, TopicIdPartition};

use super::tree::{Cause, End};
use super::{Causes, Explained, first_of};
use crate::analysis::impact::cluster::{Lack, Obstacle, candidates, out_of_sync};
use crate::analysis::impact::spans;
use crate::analysis::impact::spans::{BACKOFF, INSTANT, Span, gaps, length, overlap};
use crate::analysis::impact::{Claim, HostState, LinkKind};
use crate::analysis::timeline::faults;
use crate::model::waits::Host;
use crate::text;

impl Causes<'_> {
    /// Why a partition had no working leader, or was below its minimum.
    pub(in crate::analysis::impact) fn of_partition(
        &self,
        id: TopicIdPartition,
        kind: LinkKind,
        span: Span,
    ) -> Explained {
        let needed = if kind == LinkKind::NoLeader { "a working leader" } else { "enough replicas in sync" };
        let text = format!("{} waits for {needed}", self.run.partition_name(id));
        self.explain(text, span, &[&|window| self.lacks(id, kind, window)])
    }

    pub(super) fn without_leader(&self, id: TopicIdPartition, window: Span) -> Vec<Cause> {
        self.lacks(id, LinkKind::NoLeader, window)
    }

    pub(super) fn below_minimum(&self, id: TopicIdPartition, window: Span) -> Vec<Cause> {
        self.lacks(id, LinkKind::BelowMinimum, window)
    }

    /// All that kept a partition from committing records.
    pub(super) fn without_commits(&self, id: TopicIdPartition, window: Span) -> Vec<Cause> {
        first_of(window, &[&|rest| self.without_leader(id, rest), &|rest| self.uncommitted(id, None, rest)])
    }

    /// What the leaders of a partition waited for while they held records, or only the leader on `node`.
    pub(super) fn uncommitted(&self, id: TopicIdPartition, node: Option<NodeId>, window: Span) -> Vec<Cause> {
        let recorded = |rest| {
            let records = self.records(&Waiter::Leader(id));
            let records = records.filter(|record| node.is_none_or(|node| record.host == Host::Node(node)));
            self.follow(records, rest, &|record, span| {
                let Host::Node(leader) = record.host else { return Vec::new() };
                let replicas = if let Awaited::Replicas(replicas) = &record.awaited { &replicas[..] } else { &[] };
                let mut causes = self.replaced(id, leader, span);
                for span in gaps(causes.iter().map(|cause| cause.span).collect(), span) {
                    causes.push(self.stall(id, leader, replicas, span, record.longest));
                }
                causes
            })
        };
        first_of(window, &[&recorded, &|rest| self.below_minimum(id, rest)])
    }

    fn stall(&self, id: TopicIdPartition, leader: NodeId, replicas: &[NodeId], span: Span, took: Duration) -> Cause {
        let claim = Claim::Uncommitted {
            partition: self.run.partition_name(id),
            node: self.run.node_name(leader),
            replicas: self.names(replicas),
        };
        let mut cause = Cause::new(claim, span, Vec::new()).about(id);
        let of_followers = |rest| -> Vec<Cause> {
            replicas.iter().flat_map(|replica| self.of_follower(*replica, leader, rest, Some(took))).collect()
        };
        // A follower can fetch a record only after the leader's own disk has taken it.
        let slowed = |rest| self.slowed(leader, leader, rest, took);
        cause.because = first_of(span, &[&of_followers, &|rest| self.stalled_disk(leader, rest), &slowed]);
        cause.recovery.extend(replicas.iter().flat_map(|replica| self.failover(*replica, leader, id, span)));
        cause.recovery.extend(self.shrinks(id, replicas, span));
        cause.or_unknown()
    }

    /// Why a follower did not fetch from its leader. `took` is the longest time that the leader waited for one batch.
    pub(super) fn of_follower(&self, node: NodeId, leader: NodeId, window: Span, took: Option<Duration>) -> Vec<Cause> {
        let blocked = |rest| [self.unavailable(node, leader, rest), self.stalled_disk(node, rest)].concat();
        let slowed = |rest| self.slowed(node, leader, rest, took.unwrap_or(length(window)));
        let transfers = |rest| {
            let own = self.records(&Waiter::Follower).filter(|record| {
                record.host == Host::Node(node)
                    && matches!(record.awaited, Awaited::Transfer { leader: from, .. } if from == leader)
            });
            self.follow(own, rest, &|record, span| {
                let Awaited::Transfer { partition, bytes, .. } = record.awaited else { return Vec::new() };
                let state = self.cluster.state_at(partition, span.0);
                let claim = Claim::Transfer {
                    node: self.run.node_name(node),
                    leader: self.run.node_name(leader),
                    partition: self.run.partition_name(partition),
                    bytes,
                    is_reassignment: state.is_some_and(|state| state.adding.contains(&node)),
                };
                vec![Cause::new(claim, span, slowed(span)).about(partition)]
            })
        };
        first_of(window, &[&blocked, &|rest| self.hit_messages("Fetch", leader, rest), &transfers, &slowed])
    }

    /// The times in which a node acted as the leader of a partition, although the controller had replaced it.
    pub(super) fn replaced(&self, id: TopicIdPartition, node: NodeId, window: Span) -> Vec<Cause> {
        let others = self.cluster.states_during(id, window).filter(|(_, state)| state.leader != Some(node));
        let times = spans::joined(others.map(|(span, _)| span).collect());
        let causes = times.into_iter().map(|span| {
            let claim = Claim::StaleLeader { partition: self.run.partition_name(id), node: self.run.node_name(node) };
            let mut cause = Cause::new(claim, span, self.away_from_controller(node, span)).or_unknown();
            let fencings = self.fencings(node, id, (Duration::ZERO, span.0 + INSTANT));
            let replacement = fencings.into_iter().next_back().filter(|last| span.0 < last.span.1 + BACKOFF);
            cause.because.extend(replacement);
            cause
        });
        causes.filter(Cause::is_shown).collect()
    }

    /// What the cluster waited for before it could do without a broker that `peer` could not reach.
    pub(super) fn failover(&self, node: NodeId, peer: NodeId, id: TopicIdPartition, window: Span) -> Vec<Cause> {
        let mut causes = Vec::new();
        for (span, absence) in self.cluster.absences(node, peer, window) {
            causes.extend(self.fencings(node, id, (span.0, span.1 + INSTANT)));
            // With a controller, a broker is fenced within one session. One that has started again needs it to
            // register.
            let session = Duration::from_millis(self.run.scenery.session_ms);
            let states = self.cluster.states_of(absence, span);
            if length(span) > session + BACKOFF || states.iter().any(|(_, state)| *state == HostState::Starting) {
                causes.extend(self.without_controller(span));
            }
        }
        causes
    }

    /// The sessions of a broker that the controller has waited for in vain, and that ended within `window`.
    fn fencings(&self, node: NodeId, id: TopicIdPartition, window: Span) -> Vec<Cause> {
        let causes = self.cluster.timeouts_during(None, window).filter_map(|(at, fact)| {
            let Observation::Fencing(fencing) = fact else { return None };
            let FencingReason::Timer(timer) = fencing.reason else { return None };
            (fencing.broker == node).then(|| {
                let name = self.run.node_name(node);
                let mut text = format!("the controller fences {name}");
                let leader_at = |at| self.cluster.state_at(id, at)?.leader;
                if let Some(next) = leader_at(at + INSTANT).filter(|next| *next != node && leader_at(at) == Some(node))
                {
                    text += &format!("; {} becomes leader", self.run.node_name(next));
                }
                let span = (at.saturating_sub(timer.value).max(window.0), at);
                Cause {
                    end: Some(End::timer(text, timer)),
                    ..Cause::new(Claim::BrokerSession { node: name }, span, Vec::new())
                }
            })
        });
        causes.collect()
    }

    /// The times that a leader has given these followers to catch up, if they ended within `window`.
    fn shrinks(&self, id: TopicIdPartition, replicas: &[NodeId], window: Span) -> Vec<Cause> {
        let causes = self.cluster.timeouts_during(Some(id), window).filter_map(|(at, fact)| {
            let Observation::ReplicasLagging(lagging) = fact else { return None };
            lagging.replicas.iter().any(|node| replicas.contains(node)).then(|| {
                let replicas = self.names(&lagging.replicas);
                let text = format!("the leader asks to remove {} from the ISR", text::list(&replicas));
                let claim = Claim::Lagging { partition: self.run.partition_name(id), replicas };
                let lag = Cause::new(claim, (window.0, at), Vec::new());
                let end = Some(End::timer(text, lagging.timer));
                [vec![Cause { end, ..lag }], self.without_controller((at, window.1.max(at)))].concat()
            })
        });
        causes.flatten().collect()
    }

    fn lacks(&self, id: TopicIdPartition, kind: LinkKind, window: Span) -> Vec<Cause> {
        let obstacles = self.cluster.obstacles(id, kind, window).into_iter();
        obstacles.flat_map(|obstacle| self.of_obstacle(obstacle)).map(|cause| cause.about(id)).collect()
    }

    fn of_obstacle(&self, Obstacle { lack, span, state }: Obstacle<'_>) -> Vec<Cause> {
        let partition = self.run.partition_name(state.partition);
        let next = self.cluster.state_at(state.partition, span.1);
        let election = next.and_then(|next| next.leader).filter(|leader| Some(*leader) != state.leader);
        let election = election.map(|leader| End::event(format!("{} becomes leader", self.run.node_name(leader))));
        match lack {
            Lack::LeaderAway(absence) => {
                let recovery = self.failover(absence.node, checker::Conditions::CLIENTS, state.partition, span);
                let parts = self.cluster.states_of(absence, span).into_iter().map(|(part, state)| {
                    let claim =
                        Claim::Leader { partition: partition.clone(), node: self.run.node_name(absence.node), state };
                    let own =
                        recovery.iter().filter(|step| overlap(step.span, part).is_some() && step.span.1 <= part.1);
                    Cause { recovery: own.cloned().collect(), ..Cause::new(claim, part, self.blame_for(absence, part)) }
                });
                parts.collect()
            }
            Lack::Leader => {
                let candidates = candidates(state);
                let because = self.of_absent_replicas(&candidates, None, span);
                let claim = Claim::NoLeader { partition, candidates: self.names(&candidates) };
                let cause = Cause { end: election, ..Cause::new(claim, span, because) };
                vec![if candidates.is_empty() { cause } else { cause.or_unknown() }]
            }
            Lack::Minimum(minimum) => vec![self.shortage(state, minimum, span)],
        }
    }

    fn shortage(&self, state: &PartitionChanged, minimum: u32, span: Span) -> Cause {
        let missing = out_of_sync(state);
        let mut because = self.of_absent_replicas(&missing, state.leader, span);
        let change_at = |at: Duration| {
            let mut changes = self.cluster.faults_during((at.saturating_sub(INSTANT), at + INSTANT));
            changes.find(|fault| fault.hit.keys.iter().any(|key| key == "min.insync.replicas"))
        };
        because.extend(change_at(span.0).map(|fault| self.blame(fault, span)));

        let next = self.cluster.state_at(state.partition, span.1);
        let end = match (next, change_at(span.1)) {
            (Some(next), _) if next.isr.len() >= minimum as usize => Some(End::event("the ISR is large enough again")),
            (Some(next), Some(change)) if next.isr.len() >= self.run.min_isr_at(state.partition, span.1) as usize => {
                let change = faults::phrase(change, self.run);
                Some(End::event(format!("{change}, so the ISR is large enough")))
            }
            _ => None,
        };
        let partition = self.run.partition_name(state.partition);
        let claim = Claim::BelowMinimum { partition, minimum, missing: self.names(&missing) };
        Cause { end, ..Cause::new(claim, span, because) }.or_unknown()
    }

    /// Why replicas did not return to their leader. Without a leader, they have to return to the controller.
    fn of_absent_replicas(&self, nodes: &[NodeId], leader: Option<NodeId>, span: Span) -> Vec<Cause> {
        let own = |rest| -> Vec<Cause> {
            let of_node = |&node: &NodeId| {
                let following =
                    |rest| leader.map(|leader| self.of_follower(node, leader, rest, None)).unwrap_or_default();
                first_of(rest, &[&following, &|rest| self.away_from_controller(node, rest)])
            };
            nodes.iter().flat_map(of_node).collect()
        };
        // Only a controller can elect a replica that is back, or add it to the ISR.
        let mut causes = first_of(span, &[&own, &|rest| self.without_controller(rest)]);
        let is_starting = |cause: &&Cause| matches!(cause.claim, Some(Claim::Host { state: HostState::Starting, .. }));
        let starts: Vec<Span> = causes.iter().filter(is_starting).map(|cause| cause.span).collect();
        causes.extend(starts.into_iter().flat_map(|start| self.without_controller(start)));
        causes
    }

    /// The times in which a broker was down, or could not reach the controller that was active when `window` began.
    fn away_from_controller(&self, node: NodeId, window: Span) -> Vec<Cause> {
        self.unavailable(node, self.quorum_at(window.0).leader.unwrap_or(node), window)
    }

    fn names(&self, nodes: &[NodeId]) -> Vec<String> {
        nodes.iter().map(|node| self.run.node_name(*node)).collect()
    }
}
