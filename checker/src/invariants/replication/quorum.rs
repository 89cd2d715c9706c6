//! Elections of the metadata quorum (KRaft, KIP-595).

use crate::evidence::conditions::VoterList;
use crate::evidence::history::SimTime;
use crate::evidence::rule::Rule;
use crate::findings::{Findings, Source};
use crate::registry::{QUORUM_EPOCH_MONOTONE, QUORUM_LEADER_PER_EPOCH, QUORUM_ROLES, QUORUM_VOTE};
use broker_types::lean::LeanMap;
use broker_types::observation::{QuorumCandidate, QuorumEpoch, QuorumProspective, QuorumResigned, QuorumVote};
use broker_types::{LeaderEpoch, NodeId};

/// One incarnation of a node.
type Process = (NodeId, u32);

/// Leaders, votes and epochs, as nodes reported them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Quorum {
    leaders: LeanMap<LeaderEpoch, KnownLeader>,
    winners: LeanMap<LeaderEpoch, Process>,
    /// When the winner of the highest epoch won.
    newest_since: SimTime,
    votes: LeanMap<(NodeId, LeaderEpoch), NodeId>,
    epochs: LeanMap<NodeId, LeaderEpoch>,
    /// The epoch in which each node last asked for pre-votes, and its incarnation.
    prospective: LeanMap<NodeId, (LeaderEpoch, u32)>,
    /// The epoch in which each node was last a candidate, and its incarnation.
    candidates: LeanMap<NodeId, (LeaderEpoch, u32)>,
}

#[derive(Clone, Copy, Debug)]
struct KnownLeader {
    leader: NodeId,
    /// The node that reported it first.
    reported_by: NodeId,
}

impl Quorum {
    pub(crate) fn vote_of(&self, voter: NodeId, epoch: LeaderEpoch) -> Option<NodeId> {
        self.votes.get(&(voter, epoch)).copied()
    }

    pub(crate) fn has_won(&self, node: NodeId, epoch: LeaderEpoch) -> bool {
        self.winners.get(&epoch).is_some_and(|(winner, _)| *winner == node)
    }

    /// Whether `node` has had the highest epoch of all leaders from `time` on.
    pub(crate) fn was_newest_since(&self, node: NodeId, time: SimTime) -> bool {
        self.newest_since <= time && self.winners.values().next_back().is_some_and(|(winner, _)| *winner == node)
    }

    /// The reporting node follows `leader`, or leads itself.
    pub(crate) fn has_leader(&mut self, source: Source<'_>, out: &mut Findings, epoch: LeaderEpoch, leader: NodeId) {
        out.opportunity(QUORUM_LEADER_PER_EPOCH, 1);
        let known = *self.leaders.entry(epoch).or_insert(KnownLeader { leader, reported_by: source.node });
        if known.leader != leader {
            out.violation(QUORUM_LEADER_PER_EPOCH, source, || {
                let name = |node: NodeId| source.ctx.node_name(node);
                let (by, at) = (name(known.reported_by), source.time());
                vec![
                    format!("{} reported {} as leader of quorum epoch {epoch} at {at}", source.name(), name(leader)),
                    format!("{by} had reported {} as leader of that epoch", name(known.leader)),
                ]
            });
        }
    }

    pub(crate) fn votes_for(&self, candidate: NodeId, epoch: LeaderEpoch, voters: &VoterList) -> usize {
        voters.iter().filter(|(voter, _)| self.votes.get(&(*voter, epoch)) == Some(&candidate)).count()
    }

    /// An epoch is won once, by a candidate that a majority voted for.
    pub(crate) fn became_leader(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        epoch: LeaderEpoch,
        voters: &VoterList,
    ) {
        self.has_leader(source, out, epoch, source.node);
        out.opportunity(QUORUM_ROLES, 1);
        let leads = || format!("became leader in quorum epoch {epoch}");
        if self.candidates.get(&source.node) != Some(&(epoch, source.incarnation)) {
            wrong_role(source, out, leads, || "it was not a candidate in that epoch".to_owned());
        }
        let votes = self.votes_for(source.node, epoch, voters);
        if !voters.is_empty() && votes * 2 <= voters.len() {
            wrong_role(source, out, leads, || format!("{votes} of {} voters voted for it", voters.len()));
        }
        if self.winners.keys().all(|earlier| *earlier < epoch) {
            self.newest_since = source.at;
        }
        let winner = (source.node, source.incarnation);
        let known = *self.winners.entry(epoch).or_insert(winner);
        if known != winner && known.0 == winner.0 {
            out.violation(QUORUM_LEADER_PER_EPOCH, source, || {
                vec![
                    format!("{} {} at {}", source.name(), leads(), source.time()),
                    "it had already won that epoch before it restarted".to_owned(),
                ]
            });
        }
    }

    /// A request for pre-votes changes no epoch (KIP-996).
    pub(crate) fn became_prospective(&mut self, source: Source<'_>, out: &mut Findings, fact: &QuorumProspective) {
        let epoch = fact.epoch;
        out.opportunity(QUORUM_ROLES, 1);
        if let Some(known) = self.epochs.get(&source.node).filter(|known| **known != epoch) {
            let asked = || format!("asked for pre-votes in quorum epoch {epoch}");
            wrong_role(source, out, asked, || format!("its epoch was {known}"));
        }
        self.prospective.insert(source.node, (epoch, source.incarnation));
    }

    /// A candidate has asked for pre-votes in the epoch before.
    pub(crate) fn became_candidate(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        fact: &QuorumCandidate,
        voters: &VoterList,
    ) {
        let epoch = fact.epoch;
        out.opportunity(QUORUM_ROLES, 1);
        let may_resume = !source.ctx.requires(Rule::CandidateAsksAgainAfterRestart);
        let has_asked = self.prospective.get(&source.node).is_some_and(|(before, incarnation)| {
            before.next() == epoch && (*incarnation == source.incarnation || may_resume)
        });
        // Its file has its own vote, even if it has since asked for pre-votes for the next epoch.
        let resumes = may_resume
            && self
                .candidates
                .get(&source.node)
                .is_some_and(|(stood_in, incarnation)| *stood_in == epoch && *incarnation != source.incarnation);
        if voters.len() > 1 && !has_asked && !resumes {
            let stands = || format!("became candidate in quorum epoch {epoch}");
            wrong_role(source, out, stands, || "it had not asked for pre-votes in the epoch before".to_owned());
        }
        self.candidates.insert(source.node, (epoch, source.incarnation));
    }

    /// Only a leader resigns.
    pub(crate) fn resigned(&mut self, source: Source<'_>, out: &mut Findings, fact: &QuorumResigned) {
        let epoch = fact.epoch;
        out.opportunity(QUORUM_ROLES, 1);
        if !self.has_won(source.node, epoch) {
            let resigned = || format!("resigned as leader of quorum epoch {epoch}");
            wrong_role(source, out, resigned, || "it had not won that epoch".to_owned());
        }
    }

    /// A voter votes for one candidate in an epoch, also across restarts.
    pub(crate) fn voted(&mut self, source: Source<'_>, out: &mut Findings, fact: &QuorumVote) {
        let &QuorumVote { epoch, candidate } = fact;
        out.opportunity(QUORUM_VOTE, 1);
        let known = *self.votes.entry((source.node, epoch)).or_insert(candidate);
        if known != candidate {
            out.violation(QUORUM_VOTE, source, || {
                let (candidate, known) = (source.ctx.node_name(candidate), source.ctx.node_name(known));
                vec![
                    format!("{} voted for {candidate} in quorum epoch {epoch} at {}", source.name(), source.time()),
                    format!("it had voted for {known} in that epoch"),
                ]
            });
        }
    }

    /// A node's epoch never decreases, also across restarts.
    pub(crate) fn entered(&mut self, source: Source<'_>, out: &mut Findings, fact: &QuorumEpoch) {
        let epoch = fact.epoch;
        out.opportunity(QUORUM_EPOCH_MONOTONE, 1);
        let known = *self.epochs.entry(source.node).or_insert(epoch);
        if epoch < known {
            out.violation(QUORUM_EPOCH_MONOTONE, source, || {
                let (node, at) = (source.name(), source.time());
                vec![format!("{node} entered quorum epoch {epoch} at {at}, but it was in epoch {known} before")]
            });
        }
        self.epochs.insert(source.node, epoch.max(known));
    }

    /// The epoch of a node that has voted still counts, because that node may not start without it.
    pub(crate) fn observer_lost_epoch(&mut self, node: NodeId) {
        if self.votes.keys().all(|(voter, _)| *voter != node) {
            self.epochs.remove(&node);
        }
    }

    /// A node lost its disk, and with it its epoch. Its votes still count, except those for itself in elections that it has not
    /// won: only the process that is gone could have used them.
    pub(crate) fn node_wiped(&mut self, node: NodeId) {
        self.epochs.remove(&node);
        let has_won = |epoch: &LeaderEpoch| self.winners.get(epoch).is_some_and(|(winner, _)| *winner == node);
        self.votes.retain(|(voter, epoch), candidate| (*voter, *candidate) != (node, node) || has_won(epoch));
    }
}

fn wrong_role(source: Source<'_>, out: &mut Findings, did: impl Fn() -> String, wrong: impl FnOnce() -> String) {
    out.violation(QUORUM_ROLES, source, || vec![format!("{} {} at {}", source.name(), did(), source.time()), wrong()]);
}
