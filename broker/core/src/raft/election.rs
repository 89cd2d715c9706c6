//! Elections: waiting for a leader, pre-votes, votes and resignation, and the responses to candidates.

use super::follower::FetchState;
use super::quorum_state::ElectionState;
use super::{
    BeginQuorumEpochRequest, EndQuorumEpochRequest, EpochResponse, LeaderAndEpoch, Output, PeerResponse, Raft,
    RaftConfig, ReplicaKey, Request, RequestId, Response, Role, SendId, Shutdown, VoteRequest, VoteResponse, below,
    jittered, retry_backoff,
};
use broker_planted::{Bug, planted};
use broker_types::lean::LeanMap;
use broker_types::observation::{QuorumCandidate, QuorumEpoch, QuorumProspective, QuorumResigned, QuorumVote};
use broker_types::{ErrorCode, LeaderEpoch, MonoTime, NodeId, Observation};
use rand_chacha::ChaCha8Rng;
use std::time::Duration;

/// The role without a leader.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Unattached {
    /// When a voter asks for pre-votes. An observer never does.
    deadline: MonoTime,
    /// An observer asks random voters for the leader. A voter waits for the leader's announcement or for `deadline`.
    discovery: FetchState,
}

/// The role of a replica that asks for pre-votes (Prospective) or votes (Candidate).
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Nominee {
    /// One per voter, this node included.
    ballots: LeanMap<NodeId, Ballot>,
    /// When the election is given up. Moves forward once a majority has refused.
    deadline: MonoTime,
    /// Whether a majority has refused.
    refused: bool,
}

/// The state of a request to one voter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Ballot {
    /// To be sent at `at`, after `failures` failed requests.
    Due {
        at: MonoTime,
        failures: u32,
    },
    Asked {
        id: SendId,
        failures: u32,
    },
    Granted,
    Refused,
    /// This node's own vote, which counts once it is durable.
    OwnNotDurable,
}

/// The role of a former leader, which informs the voters.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Resigned {
    /// When it takes part in elections again.
    deadline: MonoTime,
    /// The voters that have not acknowledged EndQuorumEpoch.
    unacknowledged: LeanMap<NodeId, Ballot>,
    /// All other voters, the longest log first.
    successors: Vec<ReplicaKey>,
}

impl Unattached {
    pub(super) fn new(config: &RaftConfig, now: MonoTime, rng: &mut ChaCha8Rng) -> Self {
        Unattached {
            deadline: now + jittered(rng, config.election_timeout),
            discovery: FetchState::Ready { at: now, failures: 0 },
        }
    }
}

impl Nominee {
    fn new(config: &RaftConfig, own: Ballot, now: MonoTime, rng: &mut ChaCha8Rng) -> Self {
        let ballot = |id| if id == config.node { own } else { Ballot::Due { at: now, failures: 0 } };
        Nominee {
            ballots: config.voters.ids().map(|id| (id, ballot(id))).collect(),
            deadline: now + jittered(rng, config.election_timeout),
            refused: false,
        }
    }

    pub(super) fn wakeup(&self) -> MonoTime {
        if self.refused { self.deadline } else { next_due(&self.ballots).min(self.deadline) }
    }

    fn count(&self, of: Ballot) -> usize {
        self.ballots.values().filter(|ballot| **ballot == of).count()
    }
}

impl Resigned {
    /// A voter that led before it was restarted.
    pub(super) fn restarted(config: &RaftConfig, now: MonoTime, rng: &mut ChaCha8Rng) -> Self {
        let successors = config.voters.keys().filter(|voter| voter.id != config.node).collect();
        Resigned::new(config, successors, now, rng)
    }

    fn new(config: &RaftConfig, successors: Vec<ReplicaKey>, now: MonoTime, rng: &mut ChaCha8Rng) -> Self {
        Resigned {
            deadline: now + jittered(rng, config.election_timeout),
            unacknowledged: successors.iter().map(|voter| (voter.id, Ballot::Due { at: now, failures: 0 })).collect(),
            successors,
        }
    }

    pub(super) fn wakeup(&self) -> MonoTime {
        next_due(&self.unacknowledged).min(self.deadline)
    }

    pub(super) fn is_acknowledged(&self) -> bool {
        self.unacknowledged.is_empty()
    }
}

fn next_due(ballots: &LeanMap<NodeId, Ballot>) -> MonoTime {
    let due = |ballot: &Ballot| if let Ballot::Due { at, .. } = ballot { Some(*at) } else { None };
    ballots.values().filter_map(due).min().unwrap_or(MonoTime::NEVER)
}

/// The voters whose request is due, each with its number of failures.
fn due_now(ballots: &LeanMap<NodeId, Ballot>, now: MonoTime) -> Vec<(NodeId, u32)> {
    let due = |(id, ballot): (&NodeId, &Ballot)| match ballot {
        Ballot::Due { at, failures } if *at <= now => Some((*id, *failures)),
        _ => None,
    };
    ballots.iter().filter_map(due).collect()
}

// ---- candidates

impl Raft {
    pub(super) fn become_unattached(&mut self, now: MonoTime, epoch: LeaderEpoch, out: &mut Vec<Output>) {
        let role = Role::Unattached(Unattached::new(&self.config, now, &mut self.rng));
        let raised = epoch > self.state.epoch();
        let voted = if raised { None } else { self.state.state().voted };
        self.enter(ElectionState { epoch, leader: None, voted }, role, out);
        if raised {
            self.state.emit(Output::Observe(Observation::QuorumEpoch(QuorumEpoch { epoch })), out);
        }
    }

    pub(super) fn become_prospective(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let nominee = Nominee::new(&self.config, Ballot::Granted, now, &mut self.rng);
        let state = self.state.state();
        self.enter(state, Role::Prospective(nominee), out);
        self.state.emit(Output::Observe(Observation::QuorumProspective(QuorumProspective { epoch: state.epoch })), out);
        self.count_votes(now, out);
    }

    /// Enters a new epoch and votes for itself. No request is sent, and its own vote does not count, until both are
    /// durable.
    pub(super) fn become_candidate(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let nominee = Nominee::new(&self.config, Ballot::OwnNotDurable, now, &mut self.rng);
        let (epoch, candidate) = (self.state.epoch().next(), self.config.replica());
        let state = ElectionState { epoch, leader: None, voted: Some(candidate) };
        self.enter(state, Role::Candidate(nominee), out);
        for fact in [
            Observation::QuorumEpoch(QuorumEpoch { epoch }),
            Observation::QuorumVote(QuorumVote { epoch, candidate: candidate.id }),
            Observation::QuorumCandidate(QuorumCandidate { epoch }),
        ] {
            self.state.emit(Output::Observe(fact), out);
        }
    }

    /// Counts a candidate's own vote if it is durable.
    pub(super) fn count_own_vote(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        if let Role::Candidate(nominee) = &mut self.role
            && self.state.is_durable()
            && let Some(own @ Ballot::OwnNotDurable) = nominee.ballots.get_mut(&self.config.node)
        {
            *own = Ballot::Granted;
            self.count_votes(now, out);
        }
    }

    fn count_votes(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let (nominee, stands) = match &mut self.role {
            Role::Prospective(nominee) => (nominee, false),
            Role::Candidate(nominee) => (nominee, true),
            _ => return,
        };
        let majority = self.config.voters.majority();
        let epoch = if stands { self.state.epoch() } else { self.state.epoch().next() };
        if nominee.count(Ballot::Granted) >= majority && self.disks.may_elect(self.log.end_and_epoch(), epoch, !stands)
        {
            if stands {
                let granted = |(id, ballot): (&NodeId, &Ballot)| (*ballot == Ballot::Granted).then_some(*id);
                let granting = nominee.ballots.iter().filter_map(granted).collect();
                self.rejoin(out);
                self.become_leader(now, granting, out);
            } else {
                self.become_candidate(now, out);
            }
            return;
        }
        let hopeless = nominee.count(Ballot::Refused) > self.config.voters.len() - majority;
        if hopeless && !nominee.refused {
            nominee.refused = true;
            // Two candidates that refused each other must not try again at the same time. The pause is random, and
            // longer after each loss.
            let pause = if stands {
                self.elections_lost += 1;
                let longest = self.config.retry_backoff.saturating_mul(1 << self.elections_lost.min(10));
                below(&mut self.rng, longest.min(self.config.election_backoff_max))
            } else {
                Duration::ZERO
            };
            nominee.deadline = nominee.deadline.min(now + pause);
        }
    }

    /// Sends the requests that are due, and gives up at the deadline.
    pub(super) fn tick_election(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let (nominee, pre_vote) = match &self.role {
            Role::Prospective(nominee) => (nominee, true),
            Role::Candidate(nominee) => (nominee, false),
            _ => return,
        };
        if now >= nominee.deadline {
            match (pre_vote, self.state.current()) {
                (false, _) => self.become_prospective(now, out),
                // The other voters still have the leader, so perhaps only this node's link was broken. Fetch again.
                (true, LeaderAndEpoch { leader: Some(leader), epoch }) => self.become_follower(now, epoch, leader, out),
                (true, LeaderAndEpoch { leader: None, epoch }) => self.become_unattached(now, epoch, out),
            }
            return;
        }
        if nominee.refused {
            return;
        }
        let due = due_now(&nominee.ballots, now);
        let keys: LeanMap<NodeId, ReplicaKey> = self.config.voters.keys().map(|key| (key.id, key)).collect();
        for (to, failures) in due {
            let request = VoteRequest {
                candidate: self.config.replica(),
                epoch: self.state.epoch(),
                log_end: self.log.end_and_epoch(),
                pre_vote,
                voter: keys.get(&to).map(|key| self.disks.address(*key)),
            };
            let id = self.send(to, Request::Vote(request), out);
            if let Role::Prospective(nominee) | Role::Candidate(nominee) = &mut self.role {
                nominee.ballots.insert(to, Ballot::Asked { id, failures });
            }
        }
    }

    pub(super) fn on_vote_response(
        &mut self,
        now: MonoTime,
        from: NodeId,
        id: SendId,
        response: Option<PeerResponse>,
        out: &mut Vec<Output>,
    ) {
        let (Role::Prospective(nominee) | Role::Candidate(nominee)) = &mut self.role else { return };
        let Some(ballot) = nominee.ballots.get_mut(&from) else { return };
        let failures = match *ballot {
            Ballot::Asked { id: asked, failures } if asked == id => failures,
            _ => return,
        };
        let epoch = self.state.epoch();
        *ballot = match &response {
            Some(Response::Vote(VoteResponse { error: None, current, granted })) if current.epoch == epoch => {
                if *granted {
                    Ballot::Granted
                } else {
                    Ballot::Refused
                }
            }
            // This node can never vote for us: it is not a voter, or has another disk than the one configured.
            Some(Response::Vote(VoteResponse {
                error: Some(ErrorCode::InconsistentVoterSet | ErrorCode::InvalidVoterKey),
                ..
            })) => Ballot::Refused,
            _ => Ballot::Due {
                at: now + retry_backoff(&self.config, failures + 1, &mut self.rng),
                failures: failures.saturating_add(1),
            },
        };
        if let Some(Response::Vote(VoteResponse { current, .. })) = response
            && self.learn(now, current, out)
        {
            return;
        }
        self.count_votes(now, out);
    }

    // ---- voting

    pub(super) fn on_vote(&mut self, now: MonoTime, id: RequestId, request: &VoteRequest, out: &mut Vec<Output>) {
        let error = self.compare_disks(now, request, out).or_else(|| self.vote_error(request));
        if error.is_none() && request.epoch > self.state.epoch() {
            self.become_unattached(now, request.epoch, out);
        }
        let granted = error.is_none() && self.would_vote(now, request);
        if granted && !request.pre_vote && self.state.state().voted.is_none() {
            self.vote(now, request.candidate, out);
        }
        let current = self.state.current();
        self.reply(id, Response::Vote(VoteResponse { error, current, granted }), out);
    }

    fn vote_error(&self, request: &VoteRequest) -> Option<ErrorCode> {
        let voters = &self.config.voters;
        if !(self.config.is_voter() && voters.contains(request.candidate) || self.is_known_by_disk(request.voter)) {
            Some(ErrorCode::InconsistentVoterSet)
        } else if request.epoch < self.state.epoch() {
            Some(ErrorCode::FencedLeaderEpoch)
        } else if request.candidate.id == self.config.node || self.is_out_of_reach(request.epoch) {
            Some(ErrorCode::InvalidRequest)
        } else {
            self.addressee_error(request.voter)
        }
    }

    /// Whether the sender has this replica's disk among its voters. Its log may have later Voters records than this one.
    fn is_known_by_disk(&self, voter: Option<ReplicaKey>) -> bool {
        self.config.may_become_voter && voter == Some(self.config.replica())
    }

    /// Whether no series of elections can have led to `epoch`. One request must not use up the epochs that remain.
    fn is_out_of_reach(&self, epoch: LeaderEpoch) -> bool {
        epoch.0 > (i32::MAX / 2).max(self.state.epoch().0.saturating_add(1000))
    }

    /// Refuses a request that was meant for another disk than this one (KIP-853).
    fn addressee_error(&self, voter: Option<ReplicaKey>) -> Option<ErrorCode> {
        let ours = voter.is_none_or(|voter| {
            let is_own_disk = voter.directory.is_none_or(|directory| directory == self.config.directory);
            voter.id == self.config.node && (is_own_disk || self.disks.are_tracked() && !self.history.is_recorded())
        });
        if ours { None } else { Some(ErrorCode::InvalidVoterKey) }
    }

    /// Whether this replica grants the vote. The request is in the current epoch and from another voter.
    fn would_vote(&self, now: MonoTime, request: &VoteRequest) -> bool {
        // Its log must be at least as long as ours, comparing the last epoch first. A majority of such votes proves
        // that it has every committed record (Raft §5.4.1).
        let epoch = LeaderEpoch(request.epoch.0.saturating_add(request.pre_vote.into()));
        let up_to_date = request.log_end >= self.log.end_and_epoch()
            && self.disks.may_elect(request.log_end, epoch, request.pre_vote);
        let state = self.state.state();
        match &self.role {
            Role::Leader(_) => false,
            // A follower with a live leader refuses. Otherwise a voter with a broken link could depose the leader again
            // and again (KIP-996).
            Role::Follower(follower) => request.pre_vote && up_to_date && !follower.has_live_leader(now, &self.config),
            Role::Candidate(_) | Role::Resigned(_) => request.pre_vote && up_to_date,
            Role::Unattached(_) | Role::Prospective(_) if request.pre_vote => up_to_date,
            Role::Unattached(_) | Role::Prospective(_) => match state.voted {
                Some(voted) => voted == request.candidate,
                None => state.leader.is_none() && up_to_date,
            },
        }
    }

    fn vote(&mut self, now: MonoTime, candidate: ReplicaKey, out: &mut Vec<Output>) {
        let state = ElectionState { voted: Some(candidate), ..self.state.state() };
        let role = Role::Unattached(Unattached::new(&self.config, now, &mut self.rng));
        self.enter(state, role, out);
        let fact = Observation::QuorumVote(QuorumVote { epoch: state.epoch, candidate: candidate.id });
        self.state.emit(Output::Observe(fact), out);
    }

    // ---- without a leader

    pub(super) fn wakeup_unattached(&self, role: &Unattached) -> MonoTime {
        if !self.may_stand() {
            return role.discovery.wakeup();
        }
        if self.shutdown == Shutdown::No { role.deadline } else { MonoTime::NEVER }
    }

    pub(super) fn tick_unattached(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let Role::Unattached(role) = &self.role else { return };
        if self.may_stand() {
            if now >= role.deadline && self.shutdown == Shutdown::No {
                self.become_prospective(now, out);
            }
            return;
        }
        let FetchState::Ready { at, failures } = role.discovery else { return };
        if now < at {
            return;
        }
        let Some(id) = self.ask_any_voter(out) else { return };
        if let Role::Unattached(role) = &mut self.role {
            role.discovery = FetchState::Asked { id, since: now, failures };
        }
    }

    /// Uses only the leader's id. The records are fetched from the leader.
    pub(super) fn on_discovery_response(
        &mut self,
        now: MonoTime,
        from: NodeId,
        id: SendId,
        response: Option<PeerResponse>,
        out: &mut Vec<Output>,
    ) {
        let Role::Unattached(role) = &mut self.role else { return };
        let failures = match role.discovery {
            FetchState::Asked { id: asked, failures, .. } if asked == id => failures.saturating_add(1),
            _ => return,
        };
        let at = now + retry_backoff(&self.config, failures, &mut self.rng);
        role.discovery = FetchState::Ready { at, failures };
        if let Some(Response::Fetch(response)) = response {
            // The only voter has led every epoch.
            let is_only = self.config.voters.ids().eq([from]) && !self.config.may_become_voter;
            if is_only && self.fail_if_forgotten(from, response.current, out) {
                return;
            }
            self.learn(now, response.current, out);
        }
    }

    // ---- a leader begins and ends

    pub(super) fn on_begin_quorum_epoch(
        &mut self,
        now: MonoTime,
        id: RequestId,
        request: &BeginQuorumEpochRequest,
        out: &mut Vec<Output>,
    ) {
        let error = self.announcement_error(request.leader, request.epoch, request.voter);
        if error.is_none() {
            let announced = LeaderAndEpoch { leader: Some(request.leader), epoch: request.epoch };
            let learnt = self.learn(now, announced, out);
            if !learnt && matches!(self.role, Role::Prospective(_)) {
                // The leader that had stopped responding is back.
                self.become_follower(now, request.epoch, request.leader, out);
            }
        }
        let current = self.state.current();
        self.reply(id, Response::BeginQuorumEpoch(EpochResponse { error, current }), out);
    }

    pub(super) fn on_end_quorum_epoch(
        &mut self,
        now: MonoTime,
        id: RequestId,
        request: &EndQuorumEpochRequest,
        out: &mut Vec<Output>,
    ) {
        let error = self.announcement_error(request.leader, request.epoch, None);
        if error.is_none() {
            self.learn(now, LeaderAndEpoch { leader: Some(request.leader), epoch: request.epoch }, out);
            let position = request.preferred_successors.iter().position(|key| key.id == self.config.node);
            let pause = self.succession_pause(position, request.preferred_successors.len());
            if let Role::Follower(follower) = &mut self.role {
                follower.leader_resigned(if planted(Bug::K17) { MonoTime::NEVER } else { now + pause });
            }
        }
        let current = self.state.current();
        self.reply(id, Response::EndQuorumEpoch(EpochResponse { error, current }), out);
    }

    /// How long a voter waits before it asks for votes after EndQuorumEpoch. The preferred successor does not wait;
    /// each later one waits twice as long as the one before.
    fn succession_pause(&self, position: Option<usize>, successors: usize) -> Duration {
        let position = position.unwrap_or(successors);
        if position == 0 {
            return Duration::ZERO;
        }
        let halvings = u32::try_from(successors.max(position) - position).unwrap_or(31).min(31);
        self.config.election_backoff_max / (1 << halvings)
    }

    fn announcement_error(&self, leader: NodeId, epoch: LeaderEpoch, voter: Option<ReplicaKey>) -> Option<ErrorCode> {
        let current = self.state.current();
        if !(self.config.voters.contains_id(leader) || current.leader == Some(leader) || self.is_known_by_disk(voter)) {
            Some(ErrorCode::InconsistentVoterSet)
        } else if epoch < current.epoch {
            Some(ErrorCode::FencedLeaderEpoch)
        } else if let Some(error) = self.addressee_error(voter) {
            Some(error)
        } else {
            let led_by_another = current.leader.is_some_and(|known| known != leader);
            let led_by_us = matches!(self.role, Role::Leader(_) | Role::Resigned(_)) || leader == self.config.node;
            let contradicts = epoch == current.epoch && (led_by_another || led_by_us);
            (contradicts || leader == self.config.node || self.is_out_of_reach(epoch))
                .then_some(ErrorCode::InvalidRequest)
        }
    }

    // ---- giving up leadership

    /// Gives up leadership and informs the voters. The epoch stays the same; only a candidate raises it.
    pub(super) fn resign(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let Role::Leader(leader) = &self.role else { return };
        let successors = leader.preferred_successors();
        let role = Resigned::new(&self.config, successors, now, &mut self.rng);
        let state = ElectionState { leader: None, ..self.state.state() };
        self.enter(state, Role::Resigned(role), out);
        self.state.emit(Output::Observe(Observation::QuorumResigned(QuorumResigned { epoch: state.epoch })), out);
    }

    pub(super) fn tick_resigned(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let Role::Resigned(role) = &self.role else { return };
        let epoch = self.state.epoch();
        if now >= role.deadline {
            self.become_unattached(now, epoch, out);
            return;
        }
        let due = due_now(&role.unacknowledged, now);
        let preferred_successors = if due.is_empty() { Vec::new() } else { role.successors.clone() };
        for (to, failures) in due {
            let request = EndQuorumEpochRequest {
                leader: self.config.node,
                epoch,
                preferred_successors: preferred_successors.clone(),
            };
            let id = self.send(to, Request::EndQuorumEpoch(request), out);
            if let Role::Resigned(role) = &mut self.role {
                role.unacknowledged.insert(to, Ballot::Asked { id, failures });
            }
        }
    }

    pub(super) fn on_end_quorum_epoch_response(
        &mut self,
        now: MonoTime,
        from: NodeId,
        id: SendId,
        response: Option<PeerResponse>,
        out: &mut Vec<Output>,
    ) {
        let Role::Resigned(role) = &mut self.role else { return };
        let failures = match role.unacknowledged.get(&from) {
            Some(Ballot::Asked { id: asked, failures }) if *asked == id => failures.saturating_add(1),
            _ => return,
        };
        match response {
            Some(Response::EndQuorumEpoch(response)) => {
                role.unacknowledged.remove(&from);
                self.learn(now, response.current, out);
            }
            _ => {
                let at = now + retry_backoff(&self.config, failures, &mut self.rng);
                role.unacknowledged.insert(from, Ballot::Due { at, failures });
            }
        }
    }
}
