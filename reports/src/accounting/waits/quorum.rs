//! When no controller could change the metadata, and why.

use super::cluster::{Absence, How};
use super::{Cluster, End, Reason};
use crate::account::LinkKind;
use crate::accounting::spans::Span;
use broker_types::lean::LeanSet;
use broker_types::{NodeId, Observation};
use std::time::Duration;

/// The voters at one moment.
#[derive(PartialEq)]
pub(super) struct Quorum {
    pub(super) voters: Vec<NodeId>,
    /// Those that the best connected voter cannot reach.
    pub(super) lost: Vec<NodeId>,
    absences: Vec<Absence>,
    has_leader: bool,
}

impl Quorum {
    pub(super) fn has_majority(&self) -> bool {
        self.lost.len() * 2 < self.voters.len().max(1)
    }
}

impl Cluster<'_> {
    /// The times within `window` in which no controller was active. `task` is what one had to do.
    pub(super) fn without_controller(&self, window: Span, task: &str) -> Vec<Reason> {
        let mut times = LeanSet::from_iter([window.0, window.1]);
        times.extend(self.facts.of_quorum.iter().map(|seen| seen.at));
        times.extend(self.timeline.processes.iter().map(|change| change.at));
        times.extend(self.faults_during(window).flat_map(|fault| <[Duration; 2]>::from(self.span(fault))));
        let times: Vec<Duration> = times.into_iter().filter(|at| (window.0..=window.1).contains(at)).collect();

        let mut causes: Vec<Reason> = Vec::new();
        for pair in times.windows(2) {
            let quorum = self.quorum_at(pair[0]);
            if quorum.has_leader {
                continue;
            }
            let cause = self.lack_of_leader(&quorum, (pair[0], pair[1]));
            match causes.last_mut() {
                Some(last) if last.span.1 == pair[0] && last.text == cause.text => {
                    last.span.1 = pair[1];
                    last.because.extend(cause.because);
                }
                _ => causes.push(cause),
            }
        }

        let mut reasons =
            Reason::grouped(LinkKind::NoController, &format!("no controller was active to {task}"), &causes);
        for reason in reasons.iter_mut().filter(|reason| self.quorum_at(reason.span.1).has_leader) {
            reason.end = Some(End::event("a controller was active again"));
        }
        reasons
    }

    fn lack_of_leader(&self, quorum: &Quorum, span: Span) -> Reason {
        let faults = quorum.absences.iter().flat_map(|absence| self.blame_for(*absence)).collect();
        if quorum.has_majority() {
            return Reason::new(LinkKind::NoController, span, "the voters had not elected one yet", faults);
        }

        let all = quorum.voters.len();
        let lost = quorum.lost.len();
        let text = match self.rack_of_all(&quorum.lost) {
            _ if all == 1 => "the only voter was away".to_owned(),
            Some(rack) => format!("that needs {} of {all} voters, and rack {rack} had {lost} of them", all / 2 + 1),
            None => format!("that needs {} of {all} voters, but had only {}", all / 2 + 1, all - lost),
        };
        Reason::new(LinkKind::NoMajority, span, text, faults)
    }

    pub(super) fn rack_of_all(&self, nodes: &[NodeId]) -> Option<&String> {
        let racks = &self.facts.racks;
        let rack = racks.get(nodes.first()?)?;
        nodes.iter().all(|node| racks.get(node) == Some(rack)).then_some(rack)
    }

    pub(super) fn quorum_at(&self, at: Duration) -> Quorum {
        let mut voters = self.timeline.voters.clone();
        let mut elected = None;
        for seen in self.facts.of_quorum.iter().take_while(|seen| seen.at <= at) {
            match &seen.fact {
                Observation::QuorumVoters(fact) => voters = fact.ids(),
                Observation::QuorumLeader(_) => elected = Some(seen),
                _ => elected = elected.filter(|leader| leader.node != seen.node),
            }
        }

        // A node votes before its broker is unfenced.
        let hidden_from = |from: NodeId| -> Vec<Absence> {
            let all = voters.iter().flat_map(|voter| self.absences(*voter, from, (at, at + Duration::from_nanos(1))));
            all.map(|(_, absence)| absence)
                .filter(|absence| !matches!(absence.how, How::Down(started) if started <= at))
                .collect()
        };
        let nodes = |absences: &[Absence]| -> Vec<NodeId> {
            voters.iter().copied().filter(|voter| absences.iter().any(|absence| absence.node == *voter)).collect()
        };
        let absences =
            voters.iter().map(|voter| hidden_from(*voter)).min_by_key(|all| nodes(all).len()).unwrap_or_default();

        let has_leader = elected.is_some_and(|leader| {
            let hidden = nodes(&hidden_from(leader.node));
            let mut changes = self.timeline.processes.iter().filter(|change| change.node == leader.node);
            let has_stopped = changes.any(|change| leader.at < change.at && change.at <= at);
            !has_stopped && !hidden.contains(&leader.node) && hidden.len() * 2 < voters.len()
        });

        // Without any fact about elections, nothing can be said against the controller.
        let is_unknown = self.facts.of_quorum.is_empty() || voters.is_empty();
        Quorum { lost: nodes(&absences), absences, has_leader: has_leader || is_unknown, voters }
    }
}
