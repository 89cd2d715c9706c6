//! What ends the wait for a broker sooner.

use super::{Cluster, Cure, NOTABLE, Span, length, overlap};
use broker_types::{NodeId, Observation, TopicIdPartition};
use std::time::Duration;

/// A producer needs up to this long to notice that a partition works again.
const BACKOFF: Duration = Duration::from_millis(1500);
/// Kafka's default of `request.timeout.ms`.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Whether a time ended because of what happened `at`.
pub(super) fn ends_with(window: Span, at: Duration) -> bool {
    at > window.0 + NOTABLE * 2 && window.1.abs_diff(at) < BACKOFF
}

impl Cluster<'_> {
    /// Whether a client would have waited for the old leader all the time, because its connection was not closed.
    pub(super) fn hides_new_leader(&self, id: TopicIdPartition, window: Span) -> bool {
        let leader = self.states_during(id, window).next().and_then(|(_, state)| state.leader);
        let mut silent =
            self.faults_during(window).filter(|fault| !["crash", "shutdown", "restart"].contains(&fault.kind.as_str()));
        length(window) < REQUEST_TIMEOUT + BACKOFF
            && silent.any(|fault| leader.is_some_and(|node| fault.nodes.contains(&node)))
    }

    /// A further replica stands in for one that is down. Whatever hinders a running one can hinder it, too.
    pub(super) fn cure_of_shortage(&self, id: TopicIdPartition, window: Span) -> Option<Cure> {
        let (_, state) = self.states_during(id, window).next()?;
        let mut missing = state.replicas.iter().filter(|node| !state.isr.contains(node));
        missing.all(|node| self.away(*node, *node, window).next().is_some()).then_some(Cure::MoreReplicas)
    }

    pub(super) fn cure(&self, id: TopicIdPartition, window: Span) -> Option<Cure> {
        let middle = window.0 + length(window) / 2;
        let instant = (middle, middle + Duration::from_nanos(1));
        let (down, voters) = (self.times_down(&|_, started| Some(started)), &self.timeline.voters);
        let is_down =
            |node: &NodeId| down.iter().any(|(other, span)| other == node && overlap(*span, instant).is_some());
        let (_, state) = self.states_during(id, instant).next()?;
        let has_replica = !state.replicas.iter().all(is_down);

        let absent = voters.iter().filter(|voter| is_down(voter)).count();
        if absent * 2 >= voters.len().max(1) {
            return (has_replica && (absent < voters.len() || absent == 1)).then_some(Cure::MoreControllers);
        }
        if !has_replica {
            // Another replica would take over only after the fencing.
            let session = Duration::from_millis(self.timeline.scenery.session_ms);
            let mut others = self.timeline.nodes.iter().filter(|(_, name)| name.starts_with("broker"));
            return (length(window) > session + BACKOFF && others.any(|(node, _)| !is_down(node)))
                .then_some(Cure::MoreReplicas);
        }

        let mut last =
            self.facts.observed.iter().filter(|one| ends_with(window, one.at) && one.at <= window.1 + NOTABLE / 10);
        let is_fenced =
            last.any(|one| matches!(&one.fact, Observation::BrokerFenced(fact) if state.isr.contains(&fact.broker)));
        is_fenced.then_some(Cure::FasterFencing)
    }
}
