//! The follower: sends one fetch at a time, and appends the records or truncates its log.

use super::quorum_state::ElectionState;
use super::{
    Fault, FetchOutcome, FetchRequest, FetchedRecords, Output, PeerResponse, Raft, RaftConfig, Request, Response, Role,
    SendId, Shutdown, retry_backoff,
};
use broker_planted::{Bug, planted};
use broker_types::observation::{QuorumEpoch, QuorumFollower};
use broker_types::{ErrorCode, LeaderEpoch, MonoTime, NodeId, Observation, Offset, OffsetAndEpoch, ReplicaRole};
use broker_wire::records::control::Voters;
use rand_core::Rng;
use std::sync::Arc;
use std::time::Duration;

#[derive(Clone, PartialEq, Debug)]
pub(super) struct Follower {
    leader: NodeId,
    /// Without a response until then, a voter asks for pre-votes. An observer asks any voter who leads, and keeps its leader until it
    /// hears of another one, as in Kafka: its broker still needs to send heartbeats to the controller.
    deadline: MonoTime,
    /// The time of the leader's last response to a fetch in this epoch.
    last_response: Option<MonoTime>,
    /// Whether the leader has resigned. Late responses of it change nothing.
    resigned: bool,
    fetch: FetchState,
}

/// The state of the one fetch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum FetchState {
    /// To be sent at `at`, or when the log is flushed if that is later, after `failures` failures in a row.
    Ready { at: MonoTime, failures: u32 },
    /// Sent at `since`.
    Asked { id: SendId, since: MonoTime, failures: u32 },
}

impl FetchState {
    pub(super) fn wakeup(&self) -> MonoTime {
        match self {
            FetchState::Ready { at, .. } => *at,
            FetchState::Asked { .. } => MonoTime::NEVER,
        }
    }
}

impl Follower {
    /// Whether the leader responded recently and has not resigned. Such a leader must not be replaced.
    pub(super) fn has_live_leader(&self, now: MonoTime, config: &RaftConfig) -> bool {
        !self.resigned && self.last_response.is_some_and(|at| now.since(at) < config.fetch_timeout)
    }

    /// The leader resigned. An election starts at `deadline` if that is before the fetch timeout.
    pub(super) fn leader_resigned(&mut self, deadline: MonoTime) {
        self.resigned = true;
        self.deadline = self.deadline.min(deadline);
    }
}

/// After this many fetches in a row without a response, an observer asks the voters for the leader.
const SILENT_FETCHES: u32 = 4;

/// The result of one fetch.
enum Fetched {
    /// The log or the high watermark changed. Fetch again at once.
    Progress,
    /// There was nothing new.
    Idle,
    /// The driver copies a snapshot. Fetch again after a pause, so that the leader sees that this replica is alive.
    Waiting,
    /// The response was unusable. Fetch again after a pause.
    Failed,
    /// The machine has stopped.
    Over,
}

impl Raft {
    pub(super) fn become_follower(&mut self, now: MonoTime, epoch: LeaderEpoch, leader: NodeId, out: &mut Vec<Output>) {
        let role = Role::Follower(Follower {
            leader,
            deadline: now + self.config.fetch_timeout,
            last_response: None,
            resigned: false,
            fetch: FetchState::Ready { at: now, failures: 0 },
        });
        let raised = epoch > self.state.epoch();
        let voted = if raised { None } else { self.state.state().voted };
        self.elections_lost = 0;
        self.enter(ElectionState { epoch, leader: Some(leader), voted }, role, out);
        if raised {
            self.state.emit(Output::Observe(Observation::QuorumEpoch(QuorumEpoch { epoch })), out);
        }
        self.state.emit(Output::Observe(Observation::QuorumFollower(QuorumFollower { epoch, leader })), out);
    }

    pub(super) fn wakeup_follower(&self, role: &Follower) -> MonoTime {
        let may_leave = self.may_stand() && self.shutdown == Shutdown::No;
        let deadline = if may_leave { role.deadline } else { MonoTime::NEVER };
        if self.may_fetch(role.leader) { role.fetch.wakeup().min(deadline) } else { deadline }
    }

    /// A voter's fetch offset acknowledges that everything before it is flushed. A broker's fetch acknowledges
    /// nothing, so it need not wait for the disk.
    fn may_fetch(&self, leader: NodeId) -> bool {
        !self.must_flush() || (self.log.is_flushed() || planted(Bug::K02)) && self.may_follow(leader)
    }

    pub(super) fn tick_follower(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let Role::Follower(role) = &self.role else { return };
        let (leader, deadline, fetch) = (role.leader, role.deadline, role.fetch);
        let is_voter = self.may_stand();
        if now >= deadline && is_voter && self.shutdown == Shutdown::No {
            if planted(Bug::K06) {
                return self.become_candidate(now, out);
            }
            self.become_prospective(now, out);
            return;
        }
        let FetchState::Ready { at, failures } = fetch else { return };
        if now < at || !self.may_fetch(leader) {
            return;
        }
        let id = if now >= deadline && !is_voter {
            self.ask_any_voter(out)
        } else {
            let request = self.next_fetch();
            Some(self.send(leader, Request::Fetch(request), out))
        };
        let Some(id) = id else { return };
        if let Role::Follower(role) = &mut self.role {
            role.fetch = FetchState::Asked { id, since: now, failures };
        }
    }

    /// An observer asks a random voter who leads.
    pub(super) fn ask_any_voter(&mut self, out: &mut Vec<Output>) -> Option<SendId> {
        let others: Vec<NodeId> = self
            .config
            .voters
            .ids()
            .chain(self.config.bootstrap.iter().copied())
            .filter(|id| *id != self.config.node)
            .collect();
        let pick = self.rng.next_u64().checked_rem(others.len() as u64)?;
        let to = others[pick as usize];
        let request = FetchRequest { max_wait: Duration::ZERO, ..self.next_fetch() };
        Some(self.send(to, Request::Fetch(request), out))
    }

    fn next_fetch(&self) -> FetchRequest {
        FetchRequest {
            replica: Some(self.config.replica()),
            epoch: self.state.epoch(),
            fetch_offset: self.log.end(),
            last_fetched_epoch: self.log.last_epoch(),
            high_watermark: Some(self.high_watermark),
            max_wait: self.config.fetch_max_wait,
        }
    }

    pub(super) fn on_fetch_response(
        &mut self,
        now: MonoTime,
        from: NodeId,
        id: SendId,
        response: Option<PeerResponse>,
        out: &mut Vec<Output>,
    ) {
        let Role::Follower(role) = &self.role else { return };
        // Only the response to the current fetch may change the log. An earlier one refers to a log that was truncated
        // or extended since (Z08), or comes from a former leader (KAFKA-13207).
        let (since, failures) = match role.fetch {
            FetchState::Asked { id: asked, since, failures } if asked == id => (since, failures),
            _ => return,
        };
        if role.leader != from {
            self.on_news(now, failures, response, out);
            return;
        }
        let is_silent = response.is_none();
        let fetched = match response {
            Some(Response::Fetch(response)) => {
                let current = response.current;
                if self.fail_if_forgotten(from, current, out) || self.learn(now, current, out) {
                    return;
                }
                match response.error {
                    Some(error) => self.on_fetch_refused(error, current.epoch, current.leader, now),
                    None if current.epoch != self.state.epoch() => Fetched::Failed,
                    None => {
                        self.note_response(now);
                        self.on_fetched(from, response.high_watermark, response.outcome, out)
                    }
                }
            }
            _ => Fetched::Failed,
        };
        let failures = if matches!(fetched, Fetched::Failed) { failures.saturating_add(1) } else { 0 };
        let at = match fetched {
            Fetched::Over => return,
            Fetched::Progress => now,
            // A leader normally holds a fetch until there are records. If it does not, the pause prevents a tight loop.
            Fetched::Idle => now.max(since + self.config.retry_backoff),
            Fetched::Waiting => now + self.config.fetch_timeout / 8,
            Fetched::Failed => now + retry_backoff(&self.config, failures, &mut self.rng),
        };
        let is_voter = self.may_stand();
        if let Role::Follower(role) = &mut self.role {
            role.fetch = FetchState::Ready { at, failures };
            if is_silent && is_voter && planted(Bug::K16) {
                role.deadline = at + self.config.fetch_timeout;
            }
            if is_silent && !is_voter && failures >= SILENT_FETCHES {
                // There may be a new leader, of which only the voters know. As in Kafka, do not wait for the fetch timeout.
                role.deadline = role.deadline.min(at);
            }
        }
    }

    /// Another voter has told this observer who leads, or did not answer. The records are fetched from the leader.
    fn on_news(&mut self, now: MonoTime, failures: u32, response: Option<PeerResponse>, out: &mut Vec<Output>) {
        let current = if let Some(Response::Fetch(response)) = response { Some(response.current) } else { None };
        if current.is_some_and(|current| self.learn(now, current, out)) {
            return;
        }
        let still_leads = current == Some(self.state.current());
        let retry = now + retry_backoff(&self.config, failures.saturating_add(1), &mut self.rng);
        let timeout = self.config.fetch_timeout;
        let Role::Follower(role) = &mut self.role else { return };
        role.fetch = if still_leads && !role.resigned {
            role.deadline = now + timeout;
            FetchState::Ready { at: now, failures: 0 }
        } else {
            FetchState::Ready { at: retry, failures: failures.saturating_add(1) }
        };
    }

    fn note_response(&mut self, now: MonoTime) {
        let timeout = self.config.fetch_timeout;
        if let Role::Follower(role) = &mut self.role
            && !role.resigned
        {
            role.last_response = Some(now);
            role.deadline = now + timeout;
        }
    }

    fn on_fetch_refused(
        &mut self,
        error: ErrorCode,
        epoch: LeaderEpoch,
        leader: Option<NodeId>,
        now: MonoTime,
    ) -> Fetched {
        let gave_up = error == ErrorCode::NotLeaderOrFollower && leader.is_none() && epoch == self.state.epoch();
        let voter = self.may_stand();
        let pause = retry_backoff(&self.config, 3, &mut self.rng);
        if let Role::Follower(role) = &mut self.role
            && gave_up
            && !role.resigned
        {
            // Its EndQuorumEpoch may be lost or late. A voter keeps its deadline. An observer asks the voters for the
            // next leader after a pause, because they may still name this one.
            let deadline = if voter { role.deadline } else { now + pause };
            role.leader_resigned(deadline);
        }
        Fetched::Failed
    }

    fn on_fetched(
        &mut self,
        leader: NodeId,
        high_watermark: Offset,
        outcome: FetchOutcome<FetchedRecords>,
        out: &mut Vec<Output>,
    ) -> Fetched {
        if let FetchOutcome::Nothing | FetchOutcome::Records(_) = outcome {
            self.maybe_rejoin(high_watermark, out);
        }
        let fetched = match outcome {
            FetchOutcome::Nothing => Fetched::Idle,
            FetchOutcome::Records(records) => self.append_fetched(leader, &records, out),
            // After one truncation the rest may still differ from the leader's log, so this response must not advance
            // the high watermark.
            FetchOutcome::Diverging(shared) => return self.truncate_divergence(leader, shared, out),
            FetchOutcome::Snapshot(snapshot) => {
                out.push(Output::NeedSnapshot { from: leader, snapshot });
                return Fetched::Waiting;
            }
        };
        if let Fetched::Failed = fetched {
            return fetched;
        }
        // The leader's high watermark may be beyond this log, or, at a new leader, below the one seen before.
        let to = high_watermark.min(self.log.end());
        if to > self.high_watermark {
            self.advance_high_watermark(to, ReplicaRole::Follower, out);
            return Fetched::Progress;
        }
        fetched
    }

    /// Replaces a log that lacks the end of a snapshot. Whatever else it has beyond its high watermark contradicts committed records.
    pub(super) fn load_snapshot(
        &mut self,
        now: MonoTime,
        snapshot: OffsetAndEpoch,
        voters: Option<Arc<Voters>>,
        out: &mut Vec<Output>,
    ) {
        let Role::Follower(role) = &mut self.role else { return };
        if snapshot.offset <= self.high_watermark || snapshot.epoch > self.state.epoch() || self.log.has(snapshot) {
            return;
        }
        // The response to a fetch in flight refers to the old log.
        role.fetch = FetchState::Ready { at: now, failures: 0 };
        self.log.restart_at(snapshot);
        out.push(Output::LoadSnapshot(snapshot));
        self.restart_voters(voters, out);
        self.advance_high_watermark(snapshot.offset, ReplicaRole::Follower, out);
    }

    /// Appends the batches that continue the log without a gap. Their epochs must not decrease, nor exceed the
    /// leader's.
    fn append_fetched(&mut self, leader: NodeId, records: &FetchedRecords, out: &mut Vec<Output>) -> Fetched {
        let epoch = self.state.epoch();
        let at = self.log.end();
        let mut batches = 0;
        for batch in &records.batches {
            let Some(batch_epoch) = batch.leader_epoch else { break };
            let follows = batch.base_offset == self.log.end() && batch.last_offset_delta >= 0;
            if !follows || batch_epoch < self.log.last_epoch() || batch_epoch > epoch {
                break;
            }
            self.log.append(batch_epoch, batch.offset_count());
            batches += 1;
        }
        if batches < records.batches.len() {
            let refused = records.batches.get(batches);
            tracing::warn!(
                node = %self.config.node, %leader, %epoch, %at, batches, ?refused,
                "fetched batch does not continue the log"
            );
        }
        if batches == 0 {
            return Fetched::Failed;
        }
        out.push(Output::AppendFetched { records: records.id, batches, at, end: self.log.end() });
        self.read_voters(&records.voters, out);
        Fetched::Progress
    }

    /// Truncates to the end of what both logs have. `shared` is the leader's largest epoch that is not above our last
    /// one, and its end. If this log lacks that epoch, it is truncated to the end of its next lower epoch, and the next
    /// fetch compares that one (KIP-279).
    fn truncate_divergence(&mut self, leader: NodeId, shared: OffsetAndEpoch, out: &mut Vec<Output>) -> Fetched {
        let ours = self.log.end_for_epoch(shared.epoch);
        let to = if ours.epoch == shared.epoch { ours.offset.min(shared.offset) } else { ours.offset };
        let to = to.max(self.log.start());
        let (epoch, from, high_watermark) = (self.state.epoch(), self.log.end(), self.high_watermark);
        if to >= from {
            tracing::warn!(
                node = %self.config.node, %leader, %epoch, ?shared, log_end = %from,
                "the leader reports a divergence beyond the log end"
            );
            return Fetched::Failed;
        }
        if to < high_watermark {
            self.fail(Fault::TruncationBelowHighWatermark { leader, epoch, to, high_watermark }, out);
            return Fetched::Over;
        }
        self.log.truncate(to);
        out.push(Output::Truncate { to });
        self.truncate_voters(to, out);
        Fetched::Progress
    }
}
