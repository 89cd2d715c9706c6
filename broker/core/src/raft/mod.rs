//! One replica of `__cluster_metadata-0` under KRaft (KIP-595, with the pre-vote of KIP-996 and the check-quorum of
//! KAFKA-15489). It decides who leads the metadata quorum, what is appended to the log or truncated, and what is
//! committed.
//!
//! # Roles
//!
//! ```text
//!              election timeout             majority would vote           majority voted
//!  Unattached -----------------> Prospective --------------> Candidate -----------------> Leader
//!    ^   |  ^                      |  ^   ^                    |                            |
//!    |   |  +--- refused, no leader+  |   +--- lost, timed out-+                            | no majority fetched,
//!    |   |                            |                                                     | shutdown, Input::Resign
//!    |   +--> Follower ---------------+ fetch timeout (a voter)                             v
//!    +------- fetch timeout (an observer) ; election timeout ---------------------------- Resigned
//! ```
//!
//! In any role, a message with a larger epoch makes the replica a Follower if it names the leader, otherwise
//! Unattached. An Unattached, Prospective or Candidate replica that learns of a leader in its own epoch becomes a
//! Follower. A voter starts as Unattached, or as Resigned if `quorum-state` says that it led. An observer is either
//! Unattached (it asks random voters for the leader) or a Follower.
//!
//! # What makes it safe
//!
//! - **Epochs and votes are durable before any message depends on them.** Messages and observations that follow from a
//!   new epoch or vote wait inside the machine until [`Input::Persisted`]. A candidate's own vote counts only then. A
//!   crash therefore cannot revoke a vote that another node has seen.
//! - **Only flushed records count as replicated.** A fetch offset acknowledges everything before it, so a voter fetches
//!   only once its log is flushed. The leader counts its own log up to the flushed end. Partition data counts as soon
//!   as it is in the page cache; the metadata log does not (KAFKA-10533).
//! - **A leader does not lead again after a restart in the same epoch.** The end of its log may be lost, and a
//!   different record would get the same epoch and offset (KAFKA-10527).
//! - **The high watermark advances only past a record of the leader's own epoch**, the LeaderChange record at its
//!   beginning (Raft §5.4.2).
//! - **Nothing below the high watermark is truncated.** If a leader asks for it, the result is [`Output::Fault`] and
//!   the node stops.
//! - **A voter with a replaced disk does not vote until it has the committed log again** (`disks.rs`). The static voters
//!   of Kafka lack this protection.
//! - **The voters change one at a time** (`voter_changes.rs`). Once they are in the log, a new disk is another replica.
//!
//! # What the driver does
//!
//! 1. It opens `quorum-state` and the log, truncates a torn tail, builds [`Restored`], calls [`Raft::new`], then `step`
//!    with [`Input::Wakeup`].
//! 2. It executes outputs strictly in order. `Append`, `AppendFetched` and `Truncate` are finished (in the page cache)
//!    before the next output starts, in particular before the log is read for a `Reply`. `Persist` and `Flush` are
//!    started and completed by later inputs, at most one of each at a time. If any of them fails, the node stops,
//!    because the machine already relies on it.
//! 3. It calls `step(Input::Wakeup)` at the time of [`Raft::wakeup`]. Each such step moves that time forward.
//! 4. It completes each `Send` once, with [`Input::Response`], or with [`Input::SendFailed`] after an error or
//!    `request_timeout`. Each `Input::Request` gets one `Reply`, perhaps much later. A reply to a closed connection is
//!    dropped.
//! 5. It reports `LogLoaded`, `Appended` and `Truncated` itself, because only the driver has sizes and checksums. All
//!    other observations come as [`Output::Observe`].
//!
//! # Differences from Kafka
//!
//! - A voter that was a candidate restarts as Unattached, in Kafka as a candidate. It has voted for itself, so it can
//!   only win in a new epoch.
//! - A resigned leader becomes Unattached in its own epoch, so an isolated leader does not raise epochs.
//! - A follower that received EndQuorumEpoch grants pre-votes at once, so a leader that shuts down is replaced without
//!   waiting for timeouts.
//! - A new replica gets a snapshot only if the leader's log no longer starts at offset 0. While the driver copies it, the follower
//!   goes on fetching, which keeps it in contact with its leader.

mod disks;
mod election;
mod follower;
mod leader;
mod log_view;
mod messages;
mod quorum_state;
mod snapshots;
mod voter_changes;
mod voter_set;

pub use disks::KnownDisks;
pub use log_view::{EpochStart, LogView};
pub use messages::{
    BeginQuorumEpochRequest, EndQuorumEpochRequest, EpochResponse, FetchOutcome, FetchRequest, FetchResponse,
    FetchedRecords, LeaderAndEpoch, LogRange, PeerResponse, Reply, Request, Response, VoteRequest, VoteResponse,
};
pub use quorum_state::ElectionState;
pub use snapshots::{SnapshotConfig, Snapshots, StoredSnapshot};
pub use voter_changes::{VoterChange, VotersAt};
pub use voter_set::{ReplicaKey, VoterSet};

use broker_planted::{Bug, planted};
use broker_types::observation::{HighWatermark, QuorumEpoch, QuorumResigned};
use broker_types::{
    DirectoryId, ErrorCode, LeaderEpoch, MonoTime, NodeId, Observation, Offset, OffsetAndEpoch, ReplicaRole,
    TopicIdPartition,
};
use broker_wire::records::control::Voters;
use disks::Disks;
use election::{Nominee, Resigned, Unattached};
use follower::Follower;
use leader::Leader;
use quorum_state::QuorumState;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use std::sync::Arc;
use std::time::Duration;
use voter_changes::VoterHistory;

/// The configuration of one replica. Only the voters change.
#[derive(Clone, PartialEq, Debug)]
pub struct RaftConfig {
    /// This node.
    pub node: NodeId,
    /// The directory id of its metadata log.
    pub directory: DirectoryId,
    /// A node that is not among them is an observer. A Voters record in the log replaces them.
    pub voters: VoterSet,
    /// `controller.quorum.election.timeout.ms`: how long a voter waits without a leader before it asks for votes. The
    /// actual time is random, between one and two times this.
    pub election_timeout: Duration,
    /// `controller.quorum.fetch.timeout.ms`: how long a follower waits for a response from its leader before it asks
    /// for votes. A leader resigns if no majority has fetched for one and a half times this.
    pub fetch_timeout: Duration,
    /// `controller.quorum.election.backoff.max.ms`: the longest pause after a lost election.
    pub election_backoff_max: Duration,
    /// `controller.quorum.retry.backoff.ms`: the first pause after a failed request; doubled up to
    /// [`RaftConfig::MAX_RETRY_BACKOFF`].
    pub retry_backoff: Duration,
    /// The longest time that a leader may hold a fetch: sent with this replica's fetches, and applied to those of
    /// others.
    pub fetch_max_wait: Duration,
    /// Most fetches held at the same time. Further ones are answered at once.
    pub max_parked_fetches: usize,
    /// Most observers listed in DescribeQuorum. The one with the oldest fetch is removed first.
    pub max_observers: usize,
    /// The node is a controller.
    pub may_become_voter: bool,
    /// Further nodes that an observer asks for the leader, in case all voters that it knows are gone.
    pub bootstrap: Vec<NodeId>,
}

impl RaftConfig {
    /// The longest pause before a request is sent again.
    pub(crate) const MAX_RETRY_BACKOFF: Duration = Duration::from_secs(1);
    /// An observer is listed in DescribeQuorum for this long after its last fetch.
    pub(crate) const OBSERVER_SESSION: Duration = Duration::from_secs(300);

    /// Kafka's defaults.
    #[must_use]
    pub fn new(node: NodeId, directory: DirectoryId, voters: VoterSet) -> Self {
        RaftConfig {
            node,
            directory,
            voters,
            election_timeout: Duration::from_millis(1000),
            fetch_timeout: Duration::from_millis(2000),
            election_backoff_max: Duration::from_millis(1000),
            retry_backoff: Duration::from_millis(20),
            fetch_max_wait: Duration::from_millis(500),
            max_parked_fetches: 2000,
            max_observers: 10_000,
            may_become_voter: false,
            bootstrap: Vec::new(),
        }
    }

    #[must_use]
    pub fn replica(&self) -> ReplicaKey {
        ReplicaKey { id: self.node, directory: Some(self.directory) }
    }

    #[must_use]
    pub fn is_voter(&self) -> bool {
        self.voters.contains(self.replica())
    }
}

/// The state on disk at startup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Restored {
    /// The content of `quorum-state`; the default if there is no such file.
    pub quorum_state: ElectionState,
    pub log: LogView,
    /// End of what is certainly committed, exclusive: the end of the newest snapshot, or the log start. Kafka does not
    /// store the high watermark of this log.
    pub high_watermark: Offset,
}

/// Identifies a request from a peer. Chosen by the driver, never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RequestId(pub u64);

/// Identifies a request to a peer. Chosen by the machine, never reused until the process restarts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct SendId(pub u64);

/// Identifies record bytes that the driver holds. Chosen by the driver.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct BatchId(pub u64);

/// A batch that the active controller proposes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProposedBatch {
    pub id: BatchId,
    /// The number of its records, and so of its offsets. At least 1.
    pub records: u32,
}

/// An event for the machine.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Input {
    /// The time of [`Raft::wakeup`] has come, or the machine was just created.
    Wakeup,
    /// A peer sent a request.
    Request {
        /// Returned with the reply.
        id: RequestId,
        request: Request,
    },
    /// A peer responded to an [`Output::Send`].
    Response {
        from: NodeId,
        /// The id of the `Send`.
        id: SendId,
        /// A response of another kind than the request counts as a failure.
        response: PeerResponse,
    },
    /// An [`Output::Send`] failed, or got no response within the driver's request timeout.
    SendFailed {
        to: NodeId,
        /// The id of the `Send`.
        id: SendId,
    },
    /// The state of the last [`Output::Persist`] is on disk: written, synced, renamed, directory synced.
    Persisted,
    /// The last [`Output::Flush`] is done. Everything that was in the log when it was output is on disk.
    LogFlushed {
        /// `to` of that output.
        to: Offset,
    },
    /// The active controller proposes records. Either all batches are appended, in order, or all are refused.
    Propose { epoch: LeaderEpoch, batches: Vec<ProposedBatch> },
    /// The active controller cannot continue, and another one must be elected.
    Resign {
        /// The controller's epoch. The input is ignored if that epoch is over.
        epoch: LeaderEpoch,
    },
    /// The node is about to stop: hand over leadership and never ask for votes again. [`Output::ShutdownReady`]
    /// follows.
    Shutdown,
    /// This node has a durable snapshot of records that it has committed.
    SnapshotWritten(OffsetAndEpoch),
    /// The driver has copied the snapshot of an [`Output::NeedSnapshot`]. [`Output::LoadSnapshot`] follows in the same step, unless the
    /// log has these records by now.
    SnapshotFetched(OffsetAndEpoch),
    /// The log starts at the end of this snapshot from now on. The driver deletes the records below after this step.
    LogStartMoved(OffsetAndEpoch),
    /// Like [`Input::SnapshotFetched`], for a snapshot with a Voters record.
    SnapshotWithVotersFetched(OffsetAndEpoch, Arc<Voters>),
    /// The leader appends what [`Raft::voters_after`] has just returned.
    AppendVoters { epoch: LeaderEpoch, voters: Arc<Voters> },
}

/// An action for the driver. Actions take effect in the order in which they were returned.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Output {
    /// Write this to `quorum-state`, durably. [`Input::Persisted`] must follow before there is another `Persist`.
    Persist(ElectionState),
    /// Append a control batch with one LeaderChange record at the log's end.
    AppendLeaderChange {
        /// Its offset: the log end.
        at: Offset,
        epoch: LeaderEpoch,
        /// This node.
        leader: NodeId,
        voters: Vec<NodeId>,
        /// The voters whose votes had arrived when the leader was elected.
        granting: Vec<NodeId>,
    },
    /// Append this proposed batch at the log's end.
    Append {
        batch: BatchId,
        /// Its base offset: the log end.
        at: Offset,
        /// Its last offset, inclusive.
        last: Offset,
        /// Its leader epoch, to be written into the batch.
        epoch: LeaderEpoch,
    },
    /// A proposal will not be appended, because this node does not lead in its epoch.
    ProposalRefused {
        batch: BatchId,
        /// The current leader, if known.
        current: LeaderAndEpoch,
    },
    /// Append the first batches of a Fetch response, with unchanged bytes, at the log's end.
    AppendFetched {
        /// The bytes of the response.
        records: BatchId,
        /// The number of batches to append. At least 1.
        batches: usize,
        /// Base offset of the first: the log end.
        at: Offset,
        /// The new log end, exclusive.
        end: Offset,
    },
    /// Remove the end of the log, and the epoch entries that start at or after `to`.
    Truncate {
        /// The new log end, exclusive.
        to: Offset,
    },
    /// Flush the log (`sync_data`). [`Input::LogFlushed`] must follow before there is another `Flush`. Brokers do not
    /// flush.
    Flush { to: Offset },
    /// Send a request to a peer.
    Send {
        to: NodeId,
        /// Returned with the response.
        id: SendId,
        request: Request,
    },
    /// Respond to a peer.
    Reply { id: RequestId, response: Reply },
    /// Everything below `offset` is committed. It never decreases until the process restarts.
    HighWatermark {
        /// Exclusive.
        offset: Offset,
    },
    /// This node won an election. Its controller may decide requests once the high watermark is above `start` and
    /// everything below is replayed. Before that it may lack records of earlier epochs.
    BecameLeader {
        epoch: LeaderEpoch,
        /// Offset of the epoch's LeaderChange record.
        start: Offset,
    },
    /// This node no longer leads. Records above the high watermark may be kept or truncated.
    LostLeadership { epoch: LeaderEpoch },
    /// The known leader or the epoch changed.
    LeaderChanged { current: LeaderAndEpoch },
    /// The leader no longer has the records that follow this log, so its snapshot must be loaded. Repeated, with a
    /// pause, until the log start moves.
    NeedSnapshot { from: NodeId, snapshot: OffsetAndEpoch },
    /// Report a change. It has taken effect, and is durable if a crash could revoke it.
    Observe(Observation),
    /// After [`Input::Shutdown`]: leadership is handed over, and the node may stop.
    ShutdownReady,
    /// An assumption is broken. Stop the node: the machine ignores every further input.
    Fault(Fault),
    /// Store this durably before the next output starts.
    RememberDisks(KnownDisks),
    /// Make the fetched snapshot durable, remove the whole log, and continue at the snapshot's end with its metadata.
    LoadSnapshot(OffsetAndEpoch),
    /// Append a control batch with a Voters record at the log's end. If it `is_first`, a KRaftVersion record precedes it.
    AppendVoters { at: Offset, epoch: LeaderEpoch, voters: Arc<Voters>, is_first: bool },
    /// [`Raft::recorded_voters`] has changed.
    VotersChanged,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Fault {
    /// The leader's log lacks committed records: a voter lost its disk, or a disk confirmed a flush that it had not
    /// done.
    #[error(
        "truncating the metadata log to offset {to} would lose committed records: the high watermark is \
         {high_watermark} (requested by leader {leader} in epoch {epoch})"
    )]
    TruncationBelowHighWatermark {
        /// The leader whose log differs.
        leader: NodeId,
        epoch: LeaderEpoch,
        /// The log end after truncation, exclusive.
        to: Offset,
        /// This replica's high watermark, exclusive.
        high_watermark: Offset,
    },
    /// The voter that led a later epoch has started from nothing.
    #[error("node {leader} leads epoch {epoch}, but this node has followed it in the later epoch {followed}")]
    EpochForgotten { leader: NodeId, epoch: LeaderEpoch, followed: LeaderEpoch },
}

/// The role of a replica, for DescribeQuorum and for people.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum RaftRole {
    Unattached,
    /// Asks for pre-votes: whether it would be elected.
    Prospective,
    Candidate,
    /// Copies the leader's log.
    Follower,
    Leader,
    /// Gave up leadership, and waits for a new leader.
    Resigned,
}

/// The state of one replica, for DescribeQuorum and `inspect`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QuorumDescription {
    pub role: RaftRole,
    /// The leader, if known, and the epoch.
    pub current: LeaderAndEpoch,
    /// Its high watermark, exclusive.
    pub high_watermark: Offset,
    /// Its log end offset, exclusive.
    pub log_end: Offset,
    /// End of the flushed log, exclusive.
    pub flushed_end: Offset,
    /// All voters, including this one. Their positions are filled in only by the leader.
    pub voters: Vec<ReplicaDescription>,
    /// The observers that fetched recently. Empty unless this node leads.
    pub observers: Vec<ReplicaDescription>,
}

/// A replica's position, from its fetches.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplicaDescription {
    pub replica: ReplicaKey,
    /// The end of its log, exclusive; `None` before it fetched in this epoch.
    pub log_end: Option<Offset>,
    /// The time of its last fetch.
    pub last_fetch: Option<MonoTime>,
    /// The last time at which it had the leader's whole log.
    pub last_caught_up: Option<MonoTime>,
}

/// One replica of the metadata log. See the module's documentation.
#[derive(Clone, PartialEq, Debug)]
pub struct Raft {
    config: RaftConfig,
    /// Stream "NODE/raft". Drawn from only when a role begins or a request is retried.
    rng: ChaCha8Rng,
    /// Epoch, vote and leader, and the outputs that wait until they are durable.
    state: QuorumState,
    /// The log after all outputs so far.
    log: LogView,
    /// Everything below is committed. Exclusive, at most the log end. Never decreases until the process restarts.
    high_watermark: Offset,
    role: Role,
    /// Elections lost since the last known leader. The pause after a lost election grows with it.
    elections_lost: u32,
    /// Whether there was a first step.
    started: bool,
    shutdown: Shutdown,
    /// Once set, every input is ignored.
    fault: Option<Fault>,
    next_send: u64,
    disks: Disks,
    history: VoterHistory,
}

#[derive(Clone, PartialEq, Debug)]
enum Role {
    Unattached(Unattached),
    Prospective(Nominee),
    Candidate(Nominee),
    Follower(Follower),
    Leader(Leader),
    Resigned(Resigned),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Shutdown {
    No,
    /// This replica asks for no more votes.
    Requested,
    Ready,
}

impl Raft {
    /// A replica at startup. It needs a first step at once.
    #[must_use]
    pub fn new(config: RaftConfig, restored: Restored, rng: ChaCha8Rng, now: MonoTime) -> Raft {
        Raft::with_voters(config, restored, Vec::new(), rng, now)
    }

    /// Like [`Raft::new`], with the Voters records of the newest snapshot and of the log after it.
    #[must_use]
    pub fn with_voters(
        mut config: RaftConfig,
        restored: Restored,
        records: Vec<VotersAt>,
        mut rng: ChaCha8Rng,
        now: MonoTime,
    ) -> Raft {
        let history = VoterHistory::new(config.voters.clone(), records);
        config.voters = history.current();
        let Restored { mut quorum_state, log, high_watermark } = restored;
        let durable = quorum_state;
        // The log may be ahead if quorum-state was lost. Entering an epoch of the log a second time could give two
        // votes in it.
        if log.last_epoch() > quorum_state.epoch {
            quorum_state = ElectionState { epoch: log.last_epoch(), leader: None, voted: None };
        }
        let led_before = quorum_state.leader == Some(config.node) && config.is_voter();
        // The leader may have changed meanwhile. The current one announces itself, or an observer asks for it.
        quorum_state.leader = None;
        let role = if led_before {
            Role::Resigned(Resigned::restarted(&config, now, &mut rng))
        } else {
            Role::Unattached(Unattached::new(&config, now, &mut rng))
        };
        let high_watermark = high_watermark.max(log.start()).min(log.end());
        Raft {
            state: QuorumState::new(quorum_state, durable),
            config,
            rng,
            log,
            high_watermark,
            role,
            elections_lost: 0,
            started: false,
            shutdown: Shutdown::No,
            fault: None,
            next_send: 0,
            disks: Disks::default(),
            history,
        }
    }

    /// Applies one input and appends the resulting outputs to `out`. `now` never decreases.
    pub fn step(&mut self, now: MonoTime, input: Input, out: &mut Vec<Output>) {
        if self.fault.is_some() {
            return;
        }
        if !self.started {
            self.started = true;
            self.start(now, out);
        }
        match input {
            Input::Wakeup => {}
            Input::Request { id, request } => self.answer(now, id, request, out),
            Input::Response { from, id, response } => self.on_response(now, from, id, Some(response), out),
            Input::SendFailed { to, id } => self.on_response(now, to, id, None, out),
            Input::Persisted => {
                self.state.persisted(out);
                self.count_own_vote(now, out);
            }
            Input::LogFlushed { to: _ } => self.log.flushed(),
            Input::Propose { epoch, batches } => self.propose(epoch, &batches, out),
            Input::Resign { epoch } => {
                if epoch == self.state.epoch() && matches!(self.role, Role::Leader(_)) {
                    self.resign(now, out);
                }
            }
            Input::Shutdown => self.begin_shutdown(now, out),
            Input::SnapshotWritten(snapshot) => self.log.add_snapshot(snapshot),
            Input::SnapshotFetched(snapshot) => self.load_snapshot(now, snapshot, None, out),
            Input::SnapshotWithVotersFetched(snapshot, voters) => self.load_snapshot(now, snapshot, Some(voters), out),
            Input::AppendVoters { epoch, voters } => self.append_voters(now, epoch, voters, out),
            Input::LogStartMoved(snapshot) => {
                assert!(snapshot.offset <= self.high_watermark, "{snapshot:?} above {}", self.high_watermark);
                self.log.advance_start(snapshot);
                self.history.advance_start(snapshot.offset);
            }
        }
        if self.fault.is_none() {
            self.tick(now, out);
        }
    }

    /// When the machine next needs [`Input::Wakeup`]; `None` if it only waits for other inputs.
    #[must_use]
    pub fn wakeup(&self) -> Option<MonoTime> {
        if self.fault.is_some() {
            return None;
        }
        if !self.started {
            return Some(MonoTime(0));
        }
        let at = match &self.role {
            Role::Unattached(role) => self.wakeup_unattached(role),
            Role::Prospective(role) | Role::Candidate(role) => role.wakeup(),
            Role::Follower(role) => self.wakeup_follower(role),
            Role::Leader(role) => role.wakeup(&self.config),
            Role::Resigned(role) => role.wakeup(),
        };
        let at = if self.introduces_itself() { at.min(self.disks.wakeup()) } else { at };
        (at != MonoTime::NEVER).then_some(at)
    }

    #[must_use]
    pub fn describe(&self) -> QuorumDescription {
        let unknown = |replica| ReplicaDescription { replica, log_end: None, last_fetch: None, last_caught_up: None };
        let (voters, observers) = match &self.role {
            Role::Leader(leader) => leader.describe(&self.config, self.log.end()),
            _ => (self.config.voters.keys().map(unknown).collect(), Vec::new()),
        };
        QuorumDescription {
            role: self.role(),
            current: self.state.current(),
            high_watermark: self.high_watermark,
            log_end: self.log.end(),
            flushed_end: self.log.flushed_end(),
            voters,
            observers,
        }
    }

    #[must_use]
    pub fn role(&self) -> RaftRole {
        match self.role {
            Role::Unattached(_) => RaftRole::Unattached,
            Role::Prospective(_) => RaftRole::Prospective,
            Role::Candidate(_) => RaftRole::Candidate,
            Role::Follower(_) => RaftRole::Follower,
            Role::Leader(_) => RaftRole::Leader,
            Role::Resigned(_) => RaftRole::Resigned,
        }
    }

    /// The leader, if known, and the epoch.
    #[must_use]
    pub fn current(&self) -> LeaderAndEpoch {
        self.state.current()
    }

    /// End of the committed log, exclusive.
    #[must_use]
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// The log after all outputs so far.
    #[must_use]
    pub fn log(&self) -> &LogView {
        &self.log
    }

    #[must_use]
    pub fn config(&self) -> &RaftConfig {
        &self.config
    }

    /// Lets tests change a setting between two steps.
    pub fn config_mut(&mut self) -> &mut RaftConfig {
        &mut self.config
    }

    /// The id of the next request, for tests.
    pub fn next_send(&self) -> SendId {
        SendId(self.next_send)
    }

    /// The latest election state, which need not be durable yet. For tests.
    pub fn election_state(&self) -> ElectionState {
        self.state.state()
    }

    /// Checks what must hold after each step, by a scan of everything.
    ///
    /// # Panics
    ///
    /// When an invariant is broken.
    pub fn check_invariants(&self) {
        self.log.check_invariants();
        self.state.check_invariants();
        let (node, epoch, state) = (self.config.node, self.state.epoch(), self.state.state());
        let (start, end, high_watermark) = (self.log.start(), self.log.end(), self.high_watermark);
        assert!(
            start <= high_watermark && high_watermark <= end,
            "{node:?} {epoch:?}: high watermark {high_watermark} outside of the log {start}..{end}"
        );
        assert!(self.log.last_epoch() <= epoch, "{node:?}: log of {:?} in {epoch:?}", self.log.last_epoch());
        let leader_fits = match &self.role {
            Role::Leader(_) => state.leader == Some(node),
            Role::Follower(_) => state.leader.is_some_and(|leader| leader != node),
            // A prospective keeps the leader that stopped responding, and follows it again if it gets no majority.
            Role::Prospective(_) => state.leader != Some(node),
            Role::Unattached(_) | Role::Candidate(_) | Role::Resigned(_) => state.leader.is_none(),
        };
        assert!(leader_fits, "{node:?}: {state:?} does not fit {:?}", self.role());
        if let Role::Candidate(_) | Role::Leader(_) = &self.role {
            assert_eq!(state.voted, Some(self.config.replica()), "{node:?} is {:?} without its own vote", self.role());
        }
        if !self.may_stand() {
            let was_removed = matches!(self.role, Role::Resigned(_)) && self.history.is_recorded() || planted(Bug::K15);
            let fits = matches!(self.role, Role::Unattached(_) | Role::Follower(_)) || was_removed;
            assert!(fits, "{node:?} is an observer, yet {:?} with {state:?}", self.role());
        }
        if let Role::Leader(leader) = &self.role {
            assert!(self.state.is_durable(), "{node:?} leads {epoch:?} before its vote is durable");
            leader.check_invariants(&self.config, &self.log, epoch);
        }
    }
}

impl Raft {
    fn start(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let current = self.state.current();
        if current.epoch > LeaderEpoch(0) {
            self.state.emit(Output::Observe(Observation::QuorumEpoch(QuorumEpoch { epoch: current.epoch })), out);
        }
        out.push(Output::LeaderChanged { current });
        if let Role::Resigned(_) = self.role {
            if planted(Bug::K01) {
                return self.become_leader(now, Vec::new(), out);
            }
            self.state.emit(Output::Observe(Observation::QuorumResigned(QuorumResigned { epoch: current.epoch })), out);
        }
        if self.config.is_voter() && self.config.voters.len() == 1 {
            self.become_candidate(now, out);
        }
    }

    fn answer(&mut self, now: MonoTime, id: RequestId, request: Request, out: &mut Vec<Output>) {
        if self.state.is_overloaded() {
            // The disk is not responding. Send what is durable, and make no new promise.
            out.push(Output::Reply { id, response: self.not_available(&request) });
            return;
        }
        match request {
            Request::Vote(request) => self.on_vote(now, id, &request, out),
            Request::BeginQuorumEpoch(request) => self.on_begin_quorum_epoch(now, id, &request, out),
            Request::EndQuorumEpoch(request) => self.on_end_quorum_epoch(now, id, &request, out),
            Request::Fetch(request) => self.on_fetch(now, id, &request, out),
        }
    }

    fn not_available(&self, request: &Request) -> Reply {
        let error = Some(ErrorCode::BrokerNotAvailable);
        let current = LeaderAndEpoch { leader: None, epoch: self.state.durable_epoch() };
        match request {
            Request::Vote(_) => Response::Vote(VoteResponse { error, current, granted: false }),
            Request::BeginQuorumEpoch(_) => Response::BeginQuorumEpoch(EpochResponse { error, current }),
            Request::EndQuorumEpoch(_) => Response::EndQuorumEpoch(EpochResponse { error, current }),
            Request::Fetch(_) => Response::Fetch(FetchResponse {
                error,
                current,
                high_watermark: self.high_watermark,
                log_start: self.log.start(),
                outcome: FetchOutcome::Nothing,
            }),
        }
    }

    /// `response` is `None` after a failure. Each role ignores responses to requests of an earlier role.
    fn on_response(
        &mut self,
        now: MonoTime,
        from: NodeId,
        id: SendId,
        response: Option<PeerResponse>,
        out: &mut Vec<Output>,
    ) {
        if self.on_introduced(now, from, id, response.as_ref(), out) {
            return;
        }
        match &self.role {
            Role::Prospective(_) | Role::Candidate(_) => self.on_vote_response(now, from, id, response, out),
            Role::Unattached(_) => self.on_discovery_response(now, from, id, response, out),
            Role::Follower(_) => self.on_fetch_response(now, from, id, response, out),
            Role::Leader(_) => self.on_begin_quorum_epoch_response(now, from, id, response, out),
            Role::Resigned(_) => self.on_end_quorum_epoch_response(now, from, id, response, out),
        }
    }

    /// Does what is due at `now`. Called at the end of each step, so that no path can forget it.
    fn tick(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        loop {
            let role = self.role();
            match role {
                RaftRole::Unattached => self.tick_unattached(now, out),
                RaftRole::Prospective | RaftRole::Candidate => self.tick_election(now, out),
                RaftRole::Follower => self.tick_follower(now, out),
                RaftRole::Leader => self.tick_leader(now, out),
                RaftRole::Resigned => self.tick_resigned(now, out),
            }
            // A new role may have something to do at once. The loop ends, because each role starts with deadlines in
            // the future.
            if self.role() == role {
                break;
            }
        }
        self.introduce(now, out);
        self.state.maybe_write(out);
        if self.must_flush() {
            self.log.maybe_flush(out);
        }
        if self.shutdown == Shutdown::Requested && self.has_handed_over() {
            self.shutdown = Shutdown::Ready;
            out.push(Output::ShutdownReady);
        }
    }

    fn begin_shutdown(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        if self.shutdown != Shutdown::No {
            return;
        }
        self.shutdown = Shutdown::Requested;
        match self.role {
            Role::Leader(_) => self.resign(now, out),
            Role::Prospective(_) | Role::Candidate(_) => {
                let epoch = self.state.epoch();
                self.become_unattached(now, epoch, out);
            }
            _ => {}
        }
    }

    fn has_handed_over(&self) -> bool {
        match &self.role {
            Role::Resigned(role) => role.is_acknowledged(),
            Role::Leader(_) => false,
            _ => true,
        }
    }

    /// Replaces the role and the election state together. A leader's held fetches are refused.
    fn enter(&mut self, state: ElectionState, role: Role, out: &mut Vec<Output>) {
        let before = self.state.current();
        let left = std::mem::replace(&mut self.role, role);
        self.state.change(state);
        let current = self.state.current();
        if let Role::Leader(left) = left {
            out.push(Output::LostLeadership { epoch: before.epoch });
            for parked in left.into_parked() {
                let response = self.fetch_error(ErrorCode::NotLeaderOrFollower);
                self.state.emit(Output::Reply { id: parked, response }, out);
            }
        }
        if current != before {
            out.push(Output::LeaderChanged { current });
        }
    }

    /// Adopts a larger epoch, or a leader of the current one, that a peer reported. Returns whether this ended the
    /// role.
    fn learn(&mut self, now: MonoTime, reported: LeaderAndEpoch, out: &mut Vec<Output>) -> bool {
        let known = self.state.current();
        // The leader may be a voter in records that this log does not have yet.
        let leader = reported.leader.filter(|leader| *leader != self.config.node);
        if reported.epoch > known.epoch {
            match leader {
                Some(leader) => self.become_follower(now, reported.epoch, leader, out),
                None => self.become_unattached(now, reported.epoch, out),
            }
            return true;
        }
        if reported.epoch == known.epoch && known.leader.is_none() {
            let can_follow = matches!(self.role, Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_));
            if let Some(leader) = leader.filter(|_| can_follow) {
                self.become_follower(now, reported.epoch, leader, out);
                return true;
            }
        }
        if reported.epoch == known.epoch && known.leader.is_some() && leader.is_some() && leader != known.leader {
            tracing::error!(
                node = %self.config.node, epoch = %known.epoch, ?known.leader, other = ?leader,
                "two leaders in one epoch"
            );
        }
        false
    }

    fn advance_high_watermark(&mut self, to: Offset, role: ReplicaRole, out: &mut Vec<Output>) {
        let from = self.high_watermark;
        let (leader_epoch, log_end) = (self.state.epoch(), self.log.end());
        assert!(
            from < to && to <= log_end,
            "{:?} {leader_epoch:?}: high watermark from {from} to {to}, log end {log_end}",
            self.config.node
        );
        self.high_watermark = to;
        out.push(Output::HighWatermark { offset: to });
        out.push(Output::Observe(Observation::HighWatermark(HighWatermark {
            partition: TopicIdPartition::METADATA,
            leader_epoch,
            high_watermark: to,
            log_end,
            role,
        })));
    }

    /// Stops this replica if a node that has led its epoch now leads an earlier one. Returns whether it stopped.
    fn fail_if_forgotten(&mut self, former_leader: NodeId, reported: LeaderAndEpoch, out: &mut Vec<Output>) -> bool {
        let followed = self.state.epoch();
        if reported.leader == Some(former_leader) && reported.epoch < followed {
            self.fail(Fault::EpochForgotten { leader: former_leader, epoch: reported.epoch, followed }, out);
        }
        self.fault.is_some()
    }

    fn fail(&mut self, fault: Fault, out: &mut Vec<Output>) {
        self.fault = Some(fault);
        out.push(Output::Fault(fault));
    }

    fn send(&mut self, to: NodeId, request: Request, out: &mut Vec<Output>) -> SendId {
        let id = SendId(self.next_send);
        self.next_send += 1;
        self.state.emit(Output::Send { to, id, request }, out);
        id
    }

    fn reply(&mut self, id: RequestId, response: Reply, out: &mut Vec<Output>) {
        self.state.emit(Output::Reply { id, response }, out);
    }
}

/// A random duration from `base` to twice `base`.
fn jittered(rng: &mut ChaCha8Rng, base: Duration) -> Duration {
    base + below(rng, base)
}

/// A random duration from zero to `bound`, exclusive.
fn below(rng: &mut ChaCha8Rng, bound: Duration) -> Duration {
    let nanos = u64::try_from(bound.as_nanos()).unwrap_or(u64::MAX);
    // The upper half of the 128-bit product is as uniform as a remainder, without the division.
    Duration::from_nanos(((u128::from(rng.next_u64()) * u128::from(nanos)) >> 64) as u64)
}

/// The pause before a request is sent again that failed `failures` times in a row; at least 1.
fn retry_backoff(config: &RaftConfig, failures: u32, rng: &mut ChaCha8Rng) -> Duration {
    let doubled = config.retry_backoff.saturating_mul(1u32 << failures.clamp(1, 16).saturating_sub(1));
    let pause = doubled.min(RaftConfig::MAX_RETRY_BACKOFF);
    pause / 2 + below(rng, pause)
}
