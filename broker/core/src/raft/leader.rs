//! The leader: appends records, answers fetches, advances the high watermark, and resigns when no majority fetches.

use super::quorum_state::ElectionState;
use super::{
    BeginQuorumEpochRequest, FetchOutcome, FetchRequest, FetchResponse, LogRange, LogView, Output, PeerResponse,
    ProposedBatch, Raft, RaftConfig, ReplicaDescription, ReplicaKey, Reply, Request, RequestId, Response, Role, SendId,
    retry_backoff,
};
use broker_planted::{Bug, planted};
use broker_types::lean::LeanMap;
use broker_types::observation::QuorumLeader;
use broker_types::{
    DirectoryId, ErrorCode, LeaderEpoch, MonoTime, NodeId, Observation, Offset, OffsetAndEpoch, ReplicaRole,
};
use std::collections::VecDeque;
use std::time::Duration;

#[derive(Clone, PartialEq, Debug)]
pub(super) struct Leader {
    /// The time of its election.
    since: MonoTime,
    /// Offset of the epoch's first record, LeaderChange. The high watermark does not move until it can pass this
    /// record.
    epoch_start: Offset,
    voters: LeanMap<NodeId, VoterProgress>,
    /// Replicas that fetch without being voters. At most `max_observers`.
    observers: LeanMap<ReplicaKey, Progress>,
    /// Fetches that wait for records or for a new high watermark, oldest first. At most one of each replica, and at
    /// most `max_parked_fetches`.
    parked: VecDeque<ParkedFetch>,
    /// The lowest high watermark that a parked fetch may have seen.
    sent_high_watermark: Offset,
}

/// A replica's position in the log.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
struct Progress {
    /// The end of its log, exclusive, from its last fetch that matched this log. A voter has flushed everything below.
    /// `None` before the first such fetch.
    end: Option<Offset>,
    /// The time of that fetch.
    last_fetch: Option<MonoTime>,
    /// The leader's log end at that time.
    end_at_last_fetch: Offset,
    /// The last time at which it had the leader's whole log.
    last_caught_up: Option<MonoTime>,
}

/// A voter's position, and whether it follows this leader.
#[derive(Clone, PartialEq, Debug)]
struct VoterProgress {
    /// Its key as configured.
    key: ReplicaKey,
    progress: Progress,
    /// The time of its last fetch in this epoch, even if the fetch was refused: it followed this leader then.
    contact: Option<MonoTime>,
    /// The directory id in that fetch.
    disk: Option<DirectoryId>,
    /// The voter has fetched with two directory ids in this epoch.
    has_changed_disk: bool,
    begin: Begin,
}

/// The state of BeginQuorumEpoch to one voter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Begin {
    /// To be sent at `at` unless the voter fetches before.
    Due {
        at: MonoTime,
        failures: u32,
    },
    Asked {
        id: SendId,
        failures: u32,
    },
}

#[derive(Clone, PartialEq, Debug)]
struct ParkedFetch {
    id: RequestId,
    replica: Option<ReplicaKey>,
    from: Offset,
    deadline: MonoTime,
}

impl Progress {
    /// Records a fetch from `from`, which matches the leader's log up to `log_end`.
    fn fetched(&mut self, now: MonoTime, from: Offset, log_end: Offset) {
        if from >= log_end {
            self.last_caught_up = Some(now);
        } else if self.last_fetch.is_some() && from >= self.end_at_last_fetch {
            // It has everything that the leader had at its previous fetch.
            self.last_caught_up = self.last_caught_up.max(self.last_fetch);
        }
        self.end = Some(from);
        self.end_at_last_fetch = log_end;
        self.last_fetch = Some(now);
    }

    fn describe(&self, replica: ReplicaKey) -> ReplicaDescription {
        let Progress { end, last_fetch, last_caught_up, .. } = *self;
        ReplicaDescription { replica, log_end: end, last_fetch, last_caught_up }
    }
}

impl VoterProgress {
    /// Whether `key` names another disk than the voter's last fetch did.
    fn has_other_disk(&self, key: ReplicaKey) -> bool {
        self.disk.zip(key.directory).is_some_and(|(last, next)| last != next)
    }
}

impl Leader {
    fn new(config: &RaftConfig, now: MonoTime, epoch_start: Offset, high_watermark: Offset) -> Self {
        let voter = |key: ReplicaKey| VoterProgress {
            key,
            progress: Progress::default(),
            contact: None,
            disk: None,
            has_changed_disk: false,
            begin: Begin::Due { at: now, failures: 0 },
        };
        let others = config.voters.keys().filter(|key| key.id != config.node);
        Leader {
            since: now,
            epoch_start,
            voters: others.map(|key| (key.id, voter(key))).collect(),
            observers: LeanMap::new(),
            parked: VecDeque::new(),
            sent_high_watermark: high_watermark,
        }
    }

    /// Follows a change of the voters. A new one keeps the position that it had as an observer.
    pub(super) fn adopt_voters(&mut self, config: &RaftConfig, now: MonoTime) {
        self.voters.retain(|id, _| config.voters.contains_id(*id));
        for key in config.voters.keys().filter(|key| key.id != config.node) {
            let progress = self.observers.remove(&key).unwrap_or_default();
            let begin = Begin::Due { at: now, failures: 0 };
            let new = VoterProgress {
                key,
                progress,
                contact: Some(now),
                disk: key.directory,
                has_changed_disk: false,
                begin,
            };
            self.voters.entry(key.id).or_insert(new).key = key;
        }
    }

    /// Whether a record of this epoch is committed.
    pub(super) fn has_committed(&self, high_watermark: Offset) -> bool {
        high_watermark > self.epoch_start
    }

    pub(super) fn disk_of(&self, voter: NodeId) -> Option<DirectoryId> {
        self.voters.get(&voter)?.disk
    }

    /// Whether an observer had the whole log within this time.
    pub(super) fn has_caught_up(&self, observer: ReplicaKey, now: MonoTime, within: Duration) -> bool {
        self.observers.get(&observer).and_then(|one| one.last_caught_up).is_some_and(|at| now.since(at) <= within)
    }

    pub(super) fn wakeup(&self, config: &RaftConfig) -> MonoTime {
        let begin = self.voters.values().filter_map(|voter| match voter.begin {
            Begin::Due { at, .. } => Some(at),
            Begin::Asked { .. } => None,
        });
        let parked = self.parked.iter().map(|parked| parked.deadline);
        begin.chain(parked).chain(self.check_quorum_deadline(config)).min().unwrap_or(MonoTime::NEVER)
    }

    /// The end of one and a half fetch timeouts in which no majority, including this node, has fetched. `None` for a
    /// single voter.
    fn check_quorum_deadline(&self, config: &RaftConfig) -> Option<MonoTime> {
        let needed = config.voters.majority() - usize::from(config.is_voter());
        let mut contacts: Vec<MonoTime> =
            self.voters.values().map(|voter| voter.contact.unwrap_or(self.since)).collect();
        contacts.sort_by(|a, b| b.cmp(a));
        let oldest_needed = contacts.get(needed.checked_sub(1)?)?;
        Some(*oldest_needed + config.fetch_timeout * 3 / 2)
    }

    /// The largest offset up to which a majority has flushed its log, exclusive. `None` before a majority has fetched.
    fn majority_end(&self, config: &RaftConfig, own_end: Offset) -> Option<Offset> {
        let mut ends: Vec<Offset> = self.voters.values().filter_map(|voter| voter.progress.end).collect();
        if config.is_voter() || planted(Bug::K14) {
            ends.push(own_end);
        }
        ends.sort_by(|a, b| b.cmp(a));
        ends.get(config.voters.majority() - 1).copied()
    }

    /// The other voters, longest log first. Voters that never fetched are last.
    pub(super) fn preferred_successors(&self) -> Vec<ReplicaKey> {
        let mut voters: Vec<(Option<Offset>, ReplicaKey)> =
            self.voters.values().map(|voter| (voter.progress.end, voter.key)).collect();
        voters.sort_by(|a, b| b.0.cmp(&a.0).then(a.1.cmp(&b.1)));
        voters.into_iter().map(|(_, key)| key).collect()
    }

    pub(super) fn into_parked(self) -> impl Iterator<Item = RequestId> {
        self.parked.into_iter().map(|parked| parked.id)
    }

    pub(super) fn describe(
        &self,
        config: &RaftConfig,
        log_end: Offset,
    ) -> (Vec<ReplicaDescription>, Vec<ReplicaDescription>) {
        let own =
            |key| ReplicaDescription { replica: key, log_end: Some(log_end), last_fetch: None, last_caught_up: None };
        let voter = |key: ReplicaKey| self.voters.get(&key.id).map_or(own(key), |voter| voter.progress.describe(key));
        let observers = self.observers.iter().map(|(key, progress)| progress.describe(*key)).collect();
        (config.voters.keys().map(voter).collect(), observers)
    }

    pub(super) fn check_invariants(&self, config: &RaftConfig, log: &LogView, epoch: LeaderEpoch) {
        let (start, end) = (self.epoch_start, log.end());
        let first = log.epochs().last();
        assert!(
            first.is_some_and(|first| first.epoch == epoch && first.start == start),
            "leader of {epoch:?} from {start}, log {log:?}"
        );
        for (id, voter) in &self.voters {
            let reported = voter.progress.end;
            assert!(
                reported.is_none_or(|reported| reported <= end),
                "{id:?} has {reported:?}, the leader ends at {end}"
            );
        }
        assert!(self.parked.len() <= config.max_parked_fetches, "{} parked fetches", self.parked.len());
        assert!(self.observers.len() <= config.max_observers, "{} observers", self.observers.len());
        assert!(self.parked.iter().all(|parked| parked.from == end), "a parked fetch has records: {:?}", self.parked);
    }
}

impl Raft {
    /// Starts to lead after winning the election. The epoch's first record is written at once, because records of
    /// earlier epochs can only be committed together with one of this epoch.
    pub(super) fn become_leader(&mut self, now: MonoTime, granting: Vec<NodeId>, out: &mut Vec<Output>) {
        let state = ElectionState { leader: Some(self.config.node), ..self.state.state() };
        let (epoch, at) = (state.epoch, self.log.end());
        let leader = Leader::new(&self.config, now, at, self.high_watermark);
        self.elections_lost = 0;
        self.enter(state, Role::Leader(leader), out);
        self.log.append(epoch, 1);
        let voters = self.config.voters.ids().collect();
        out.push(Output::AppendLeaderChange { at, epoch, leader: self.config.node, voters, granting });
        out.push(Output::BecameLeader { epoch, start: at });
        self.state.emit(Output::Observe(Observation::QuorumLeader(QuorumLeader { epoch, start: at })), out);
    }

    pub(super) fn propose(&mut self, epoch: LeaderEpoch, batches: &[ProposedBatch], out: &mut Vec<Output>) {
        let current = self.state.current();
        if !matches!(self.role, Role::Leader(_)) || epoch != current.epoch {
            out.extend(batches.iter().map(|batch| Output::ProposalRefused { batch: batch.id, current }));
            return;
        }
        for batch in batches {
            let at = self.log.end();
            let end = self.log.append(epoch, i64::from(batch.records));
            out.push(Output::Append { batch: batch.id, at, last: end + -1, epoch });
        }
    }

    pub(super) fn tick_leader(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let Role::Leader(leader) = &mut self.role else { return };
        if leader.check_quorum_deadline(&self.config).is_some_and(|deadline| now >= deadline) {
            // A majority may have elected another leader, and clients of this one would see stale metadata
            // (KAFKA-15489).
            if !planted(Bug::K05) {
                return self.resign(now, out);
            }
            leader.voters.values_mut().for_each(|voter| voter.contact = Some(now));
        }
        self.maybe_advance_high_watermark(out);
        self.answer_parked(now, out);
        if !self.may_stand() && !planted(Bug::K15) {
            return self.resign(now, out);
        }
        self.announce(now, out);
    }

    /// Advances the high watermark to what a majority has flushed, if that includes a record of this epoch. An older
    /// record can still be replaced by a leader with a newer epoch in its log, even if a majority has it (Raft §5.4.2).
    fn maybe_advance_high_watermark(&mut self, out: &mut Vec<Output>) {
        let Role::Leader(leader) = &self.role else { return };
        // Only flushed records count. A power loss could remove others after they were reported as committed.
        let own_end = if planted(Bug::K02) { self.log.end() } else { self.log.flushed_end() };
        let Some(to) = leader.majority_end(&self.config, own_end) else { return };
        if to > self.high_watermark && (to > leader.epoch_start || to == leader.epoch_start && planted(Bug::K18)) {
            self.advance_high_watermark(to, ReplicaRole::Leader, out);
        }
    }

    fn answer_parked(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let (end, high_watermark) = (self.log.end(), self.high_watermark);
        let Role::Leader(leader) = &mut self.role else { return };
        let advanced = leader.sent_high_watermark < high_watermark;
        leader.sent_high_watermark = high_watermark;
        let (ready, waiting) = std::mem::take(&mut leader.parked)
            .into_iter()
            .partition(|parked| advanced || parked.from < end || parked.deadline <= now);
        leader.parked = waiting;
        let ready: VecDeque<ParkedFetch> = ready;
        for parked in ready {
            self.answer_fetch(parked.id, parked.from, out);
        }
    }

    fn answer_fetch(&mut self, id: RequestId, from: Offset, out: &mut Vec<Output>) {
        let to = self.log.end();
        let outcome = if from < to { FetchOutcome::Records(LogRange { from, to }) } else { FetchOutcome::Nothing };
        let response = self.fetch_response(None, outcome);
        self.reply(id, response, out);
    }

    fn fetch_response(&self, error: Option<ErrorCode>, outcome: FetchOutcome<LogRange>) -> Reply {
        Response::Fetch(FetchResponse {
            error,
            current: self.state.current(),
            high_watermark: self.high_watermark,
            log_start: self.log.start(),
            outcome,
        })
    }

    pub(super) fn fetch_error(&self, error: ErrorCode) -> Reply {
        self.fetch_response(Some(error), FetchOutcome::Nothing)
    }

    pub(super) fn on_fetch(&mut self, now: MonoTime, id: RequestId, request: &FetchRequest, out: &mut Vec<Output>) {
        let epoch = self.state.epoch();
        if request.epoch == epoch && self.may_be_from_former_disk(request) {
            self.resign(now, out);
        }
        let refusal = if request.epoch < epoch {
            Some(ErrorCode::FencedLeaderEpoch)
        } else if request.epoch > epoch {
            Some(ErrorCode::UnknownLeaderEpoch)
        } else if !matches!(self.role, Role::Leader(_)) {
            Some(ErrorCode::NotLeaderOrFollower)
        } else {
            None
        };
        if let Some(error) = refusal {
            let response = self.fetch_error(error);
            self.reply(id, response, out);
            return;
        }
        self.note_contact(now, request);
        let from = OffsetAndEpoch { offset: request.fetch_offset, epoch: request.last_fetched_epoch };
        let outcome = self.log.read_after(from);
        if let FetchOutcome::Diverging(_) | FetchOutcome::Snapshot(_) = outcome {
            let response = self.fetch_response(None, outcome);
            self.reply(id, response, out);
            return;
        }
        self.note_progress(now, request);
        self.maybe_advance_high_watermark(out);
        let advanced = request.high_watermark.is_some_and(|known| known < self.high_watermark);
        if outcome != FetchOutcome::Nothing || advanced || request.max_wait == Duration::ZERO {
            self.answer_fetch(id, from.offset, out);
        } else {
            self.park(now, id, request, out);
        }
    }

    /// A late fetch from a voter's former disk would acknowledge records that the new disk lacks. Directory ids have no
    /// order, so the leader accepts one change of a voter's id, to an empty log. After any other change, only a new
    /// epoch can fence the former disk.
    fn may_be_from_former_disk(&self, request: &FetchRequest) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let Some(key) = request.replica.filter(|key| self.config.voters.contains(*key)) else { return false };
        leader.voters.get(&key.id).is_some_and(|voter| {
            voter.has_other_disk(key) && (voter.has_changed_disk || request.fetch_offset > Offset::ZERO)
        })
    }

    /// Records that a voter is alive and follows this leader, even if its log differs.
    fn note_contact(&mut self, now: MonoTime, request: &FetchRequest) {
        let quiet = self.config.fetch_timeout / 2;
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(key) = request.replica.filter(|key| self.config.voters.contains(*key)) else { return };
        if let Some(voter) = leader.voters.get_mut(&key.id) {
            voter.has_changed_disk |= voter.has_other_disk(key);
            (voter.contact, voter.disk) = (Some(now), key.directory);
            if let Begin::Due { .. } = voter.begin {
                voter.begin = Begin::Due { at: now + quiet, failures: 0 };
            }
        }
    }

    fn note_progress(&mut self, now: MonoTime, request: &FetchRequest) {
        let log_end = self.log.end();
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(key) = request.replica else { return };
        if self.config.voters.contains(key) {
            if let Some(voter) = leader.voters.get_mut(&key.id) {
                voter.progress.fetched(now, request.fetch_offset, log_end);
            }
            return;
        }
        if key.id == self.config.node {
            return;
        }
        let idle = |progress: &Progress| now.since(progress.last_fetch.unwrap_or(now)) >= RaftConfig::OBSERVER_SESSION;
        leader.observers.retain(|_, progress| !idle(progress));
        if !leader.observers.contains_key(&key) && leader.observers.len() >= self.config.max_observers {
            let oldest = leader.observers.iter().min_by_key(|(_, progress)| progress.last_fetch).map(|(key, _)| *key);
            if let Some(oldest) = oldest {
                leader.observers.remove(&oldest);
            }
        }
        if self.config.max_observers > 0 {
            leader.observers.entry(key).or_default().fetched(now, request.fetch_offset, log_end);
        }
    }

    fn park(&mut self, now: MonoTime, id: RequestId, request: &FetchRequest, out: &mut Vec<Output>) {
        let deadline = now + request.max_wait.min(self.config.fetch_max_wait);
        let Role::Leader(leader) = &mut self.role else { return };
        // A replica sends one fetch at a time. An older one belongs to a connection that it has closed.
        let stale = request.replica.and_then(|key| leader.parked.iter().position(|parked| parked.replica == Some(key)));
        let stale = stale.and_then(|at| leader.parked.remove(at));
        let from = request.fetch_offset;
        let full = leader.parked.len() >= self.config.max_parked_fetches;
        if !full {
            leader.parked.push_back(ParkedFetch { id, replica: request.replica, from, deadline });
        }
        if let Some(stale) = stale {
            self.answer_fetch(stale.id, stale.from, out);
        }
        if full {
            self.answer_fetch(id, from, out);
        }
    }

    /// Sends BeginQuorumEpoch to the voters that do not fetch.
    fn announce(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let Role::Leader(leader) = &self.role else { return };
        let due: Vec<(ReplicaKey, u32)> = leader
            .voters
            .values()
            .filter_map(|voter| match voter.begin {
                Begin::Due { at, failures } if at <= now => Some((voter.key, failures)),
                _ => None,
            })
            .collect();
        for (key, failures) in due {
            let request =
                BeginQuorumEpochRequest { leader: self.config.node, epoch: self.state.epoch(), voter: Some(key) };
            let id = self.send(key.id, Request::BeginQuorumEpoch(request), out);
            if let Role::Leader(leader) = &mut self.role
                && let Some(voter) = leader.voters.get_mut(&key.id)
            {
                voter.begin = Begin::Asked { id, failures };
            }
        }
    }

    pub(super) fn on_begin_quorum_epoch_response(
        &mut self,
        now: MonoTime,
        from: NodeId,
        id: SendId,
        response: Option<PeerResponse>,
        out: &mut Vec<Output>,
    ) {
        let quiet = self.config.fetch_timeout / 2;
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(voter) = leader.voters.get_mut(&from) else { return };
        let failures = match voter.begin {
            Begin::Asked { id: asked, failures } if asked == id => failures,
            _ => return,
        };
        let (at, failures) = match &response {
            Some(Response::BeginQuorumEpoch(response)) if response.error.is_none() => (now + quiet, 0),
            _ => (now + retry_backoff(&self.config, failures + 1, &mut self.rng), failures.saturating_add(1)),
        };
        let recent_fetch = voter.contact.map_or(at, |fetched| fetched + quiet);
        voter.begin = Begin::Due { at: at.max(recent_fetch), failures };
        if let Some(Response::BeginQuorumEpoch(response)) = response {
            self.learn(now, response.current, out);
        }
    }
}
