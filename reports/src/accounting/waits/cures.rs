//! What would shorten a wait. Each cure follows from one link of its chain.

use super::cluster::How;
use super::partitions::Lack;
use super::{BACKOFF, Cluster, Reason, Timer};
use crate::account::{Cure, LinkKind};
use crate::accounting::spans::{Span, length};
use broker_types::lean::LeanSet;
use broker_types::{NodeId, TopicIdPartition};
use std::time::Duration;

/// Kafka's default of `request.timeout.ms`.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Coordinators look for old transactions every ten seconds, so a lower timeout need not shorten a shorter wait.
const SHORTEST_TRANSACTION: Duration = Duration::from_secs(12);

impl Reason {
    /// The cure for the timer that has ended this wait.
    pub fn cure_of_timer(&self) -> Option<Cure> {
        let abandoned: Duration = self.times_of(LinkKind::OpenTransaction).into_iter().map(length).sum();
        match self.timer() {
            _ if abandoned > SHORTEST_TRANSACTION => Some(Cure::TransactionTimeout),
            Some(Timer::BrokerSession) => Some(Cure::FasterFencing),
            Some(Timer::MemberSession) => Some(Cure::SessionTimeout),
            _ => None,
        }
    }

    fn has(&self, kind: LinkKind, at: Duration) -> bool {
        let holds = self.kind == kind && (self.span.0..self.span.1).contains(&at);
        holds || self.because.iter().any(|cause| cause.has(kind, at))
    }
}

impl Cluster<'_> {
    /// The change of the cluster that shortens a wait for a partition.
    pub fn cure(&self, id: TopicIdPartition, wait: &Reason) -> Option<Cure> {
        // A cure for one part helps only if no other part outlasts it.
        if let Some(&last) = wait.times_of(LinkKind::BelowMinimum).last().filter(|last| last.1 + BACKOFF > wait.span.1)
        {
            return self.cure_of_shortage(id, last);
        }

        let middle = wait.span.0 + length(wait.span) / 2;
        let has_replica = self.state_at(id, middle)?.replicas.iter().any(|node| self.is_running(*node, middle));
        if wait.has(LinkKind::NoMajority, middle) {
            return if has_replica { self.cure_of_quorum(middle) } else { None };
        }
        if has_replica {
            return wait.cure_of_timer();
        }

        // Another replica would take over only after the fencing.
        let session = Duration::from_millis(self.timeline.scenery.session_ms);
        let has_spare = self.facts.brokers().any(|node| self.is_running(node, middle));
        (has_spare && length(wait.span) > session + BACKOFF).then_some(Cure::MoreReplicas)
    }

    /// Whether a client would have waited for the old leader all the time, because its connection was not closed.
    pub fn hides_new_leader(&self, id: TopicIdPartition, window: Span) -> bool {
        let first = self.obstacles(id, LinkKind::NoLeader, window).first().map(|obstacle| obstacle.lack);
        length(window) < REQUEST_TIMEOUT + BACKOFF
            && matches!(first, Some(Lack::LeaderAway(absence)) if self.is_silent(absence))
    }

    /// A further replica stands in for one that is down. Whatever hinders a running one can hinder it, too.
    fn cure_of_shortage(&self, id: TopicIdPartition, window: Span) -> Option<Cure> {
        let state = self.state_at(id, window.0)?;
        let mut missing = state.replicas.iter().filter(|node| !state.isr.contains(node));
        missing.all(|node| self.absences(*node, *node, window).next().is_some()).then_some(Cure::MoreReplicas)
    }

    fn cure_of_quorum(&self, at: Duration) -> Option<Cure> {
        let quorum = self.quorum_at(at);

        // One of two racks has at least half of the voters, however many there are.
        if let Some(rack) = self.rack_of_all(&quorum.lost)
            && self.facts.racks.values().collect::<LeanSet<_>>().len() == 2
            && self.facts.racks.iter().all(|(node, own)| own != rack || !self.is_running(*node, at))
        {
            return Some(Cure::ThirdRack);
        }

        let are_stopped = quorum.lost.iter().all(|node| !self.is_running(*node, at));
        let was_any_spared = quorum.lost.len() < quorum.voters.len().max(2);
        (are_stopped && was_any_spared).then_some(Cure::MoreControllers)
    }

    fn is_running(&self, node: NodeId, at: Duration) -> bool {
        let mut stops = self.absences(node, node, (at, at + Duration::from_nanos(1)));
        stops.all(|(_, stop)| matches!(stop.how, How::Down(started) if started <= at))
    }
}
