//! What would shorten a wait. Each cure follows from one link of its chain.

use super::cluster::{Absence, How};
use super::partitions::{Lack, out_of_sync};
use super::{BACKOFF, Cluster, Reason, Timer};
use crate::account::{Claim, Cure, LinkKind};
use crate::accounting::spans::{Span, length};
use broker_types::lean::LeanSet;
use broker_types::{CoordinatorKind, NodeId, TopicIdPartition};
use std::time::Duration;

/// Kafka's default of `request.timeout.ms`.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Coordinators look for old transactions every ten seconds, so a lower timeout need not shorten a shorter wait.
const SHORTEST_TRANSACTION: Duration = Duration::from_secs(12);

impl Reason {
    /// The longest time for which one of the causes, at any depth, passes a test.
    fn longest(&self, is_wanted: &dyn Fn(&Reason) -> bool) -> Duration {
        let own = if is_wanted(self) { length(self.span) } else { Duration::ZERO };
        self.because.iter().map(|cause| cause.longest(is_wanted)).fold(own, Duration::max)
    }

    /// The cure for the timer that has ended this wait.
    fn cure_of_timer(&self) -> Option<Cure> {
        let abandoned = self.longest(&|reason| {
            matches!(reason.claim, Some(Claim::OpenTransaction { .. }))
                && reason.because.iter().any(|cause| matches!(cause.claim, Some(Claim::Host { .. })))
        });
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
        if self.have_restarts_overlapped(id, wait) {
            return Some(Cure::SequentialRestarts);
        }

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
            return self.cure_of_clients(wait);
        }

        // Another replica would take over only after the fencing.
        let session = Duration::from_millis(self.timeline.scenery.session_ms);
        let has_spare = self.facts.brokers().any(|node| self.is_running(node, middle));
        (has_spare && length(wait.span) > session + BACKOFF).then_some(Cure::MoreReplicas)
    }

    /// The change that shortens a wait for a group or a transaction.
    pub(crate) fn cure_of_clients(&self, wait: &Reason) -> Option<Cure> {
        let session = Duration::from_millis(self.timeline.scenery.session_ms);
        for ((kind, name), home) in &self.timeline.coordinated {
            if self.state_at(*home, wait.span.0).is_none_or(|state| state.replicas.len() > 1) {
                continue;
            }
            let outage =
                wait.longest(&|reason| matches!(&reason.claim, Some(Claim::Coordinator { of, .. }) if of == name));
            match kind {
                _ if outage < (session + BACKOFF).max(length(wait.span) / 2) => {}
                CoordinatorKind::Group => return Some(Cure::OffsetsReplicas),
                CoordinatorKind::Transaction => return Some(Cure::TransactionReplicas),
                _ => {}
            }
        }
        wait.cure_of_timer()
    }

    /// Whether an operator shut a replica down while another replica was still away for its own restart.
    fn have_restarts_overlapped(&self, id: TopicIdPartition, wait: &Reason) -> bool {
        let Some(state) = self.state_at(id, wait.span.0) else { return false };
        let start = (wait.span.0, wait.span.0 + BACKOFF);
        let absences = state.replicas.iter().flat_map(|node| self.absences(*node, *node, start));
        let faults: Vec<_> = absences.flat_map(|(_, absence)| self.faults_behind(absence)).collect();

        let has_spare = state.replicas.len() > self.timeline.min_isr_at(id, wait.span.0) as usize;
        has_spare
            && faults
                .iter()
                .all(|fault| matches!(fault.kind.as_str(), "shutdown" | "restart") && fault.nodes.len() == 1)
            && faults.iter().any(|fault| fault.nodes != faults[0].nodes)
    }

    fn is_silent(&self, absence: Absence) -> bool {
        let mut faults = self.faults_behind(absence).into_iter();
        !matches!(absence.how, How::Down(_)) || faults.any(|fault| matches!(fault.kind.as_str(), "power-loss" | "wipe"))
    }

    /// A producer that waits for a silent leader does not notice that the partition works again.
    pub(crate) fn cure_of_writers(&self, id: TopicIdPartition, wait: &Reason) -> Option<Cure> {
        let first = self.obstacles(id, LinkKind::NoLeader, wait.span).first().map(|obstacle| obstacle.lack);
        let is_silent = matches!(first, Some(Lack::LeaderAway(absence)) if self.is_silent(absence));
        match self.cure(id, wait)? {
            cure if !is_silent || cure == Cure::FasterFencing => Some(cure),
            Cure::LowerMinIsr => Some(Cure::LowerMinIsrAndTimeout),
            cure => (length(wait.span) >= REQUEST_TIMEOUT + BACKOFF).then_some(cure),
        }
    }

    /// A further replica stands in for one that is down. Whatever hinders a running one can hinder it, too.
    fn cure_of_shortage(&self, id: TopicIdPartition, window: Span) -> Option<Cure> {
        // Two replicas in sync still survive the loss of one, so a higher minimum is what stops the writes.
        if self.states_during(id, window).all(|(_, state)| state.isr.len() >= 2) {
            return Some(Cure::LowerMinIsr);
        }
        let missing = out_of_sync(self.state_at(id, window.0)?);
        missing.iter().all(|node| self.absences(*node, *node, window).next().is_some()).then_some(Cure::MoreReplicas)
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
