//! One replica of one partition, as a leader or as a follower.
//!
//! ```text
//!                metadata: this broker leads             metadata: another broker leads
//!   Unassigned ──────────────────────────────▶ Leader ◀────────────────────────────────▶ Follower
//!       └──────────────────────────────────────────────────────────────────────────────▶ ▲
//!   any role ── an append or the log directory failed, or the replica was removed ──▶ Offline
//! ```
//!
//! - A **leader** (`leader.rs`) appends what producers send. Each fetch of a follower shows how far that follower has
//!   copied the log. The high watermark is the end of what every in-sync replica has; producers with acks=all get their
//!   answer when it passes their records.
//! - The leader also decides who is in sync (`isr.rs`, `proposals.rs`). It proposes changes to the controller, which commits them
//!   (KIP-497).
//! - A **follower** (`follower.rs`) fetches from its leader and appends what it receives. If the leader reports that the
//!   two logs differ, the follower truncates its own and fetches again (KIP-101, KIP-279, KIP-320).
//! - `reads.rs` decides what a fetch may read, and answers questions about offsets.
//! - `verification.rs` keeps late batches from beginning a transaction that has already ended.
//!
//! A new leader epoch starts from nothing: the leader has no positions of its followers until they fetch in that epoch.
//! A change of the ISR within an epoch keeps them (KAFKA-13790).
//!
//! [`Replica::step`] is the only way in. Its driver executes the outputs at once and in order, and reports back with
//! inputs: [`Input::Appended`] when bytes are in the page cache, [`Input::Flushed`] when they are durable. A fetch that
//! finds too little waits in a [`Purgatory`](crate::purgatory::Purgatory) until [`Output::Moved`].
//!
//! Differences from Kafka: the high watermark in a fetch response already includes the fetch it answers; producer ids
//! expire by another clock (see [`ProducerState`](crate::log::ProducerState)); the leader waits before it repeats a
//! refused ISR change.

mod comparison;
mod follower;
mod io;
mod isr;
mod leader;
mod proposals;
mod reads;
mod verification;

pub use crate::log::{AppendOrigin, Ends, ReadLimit};
pub use io::{
    Acks, AlterPartitionResponse, BatchId, CommittedIsr, ConsumerFetch, FetchPosition, FetchResponse, FetchResult,
    FollowerFetch, FoundOffset, Input, Leadership, OffsetQuery, OffsetRequest, Output, PartitionMetadata, Produce,
    ProduceResult, ProposalId, Reach, Read, ReplicaConfig, RequestId, TopicConfig,
};
pub use verification::{TransactionalWrite, Verification};

use crate::log::{LogState, RecoveredLog};
use broker_planted::{Bug, planted};
use broker_types::observation::{
    Appended, BecameFollower, BecameLeader, HighWatermark, IsrCommitted, LogStart, TransactionMarker,
};
use broker_types::{
    AbortedTransaction, BatchSummary, BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, MonoTime, Observation, Offset,
    PartitionEpoch, ReplicaRole,
};
use follower::Follower;
use leader::{Leader, Waiter};
use std::collections::VecDeque;
use std::time::Duration;

/// The longest time between two searches for idle producers.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(600);

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Replica {
    config: ReplicaConfig,
    /// From the latest metadata.
    topic: TopicConfig,
    log: LogState,
    /// Epochs of the newest registration this replica has seen; `None` before the first. They never decrease.
    registration: Option<(LeaderEpoch, PartitionEpoch)>,
    local_broker_epoch: BrokerEpoch,
    role: Role,
    /// Appends without an answer yet, in log order. They fill the log from its end to its next offset.
    in_flight: VecDeque<InFlight>,
    /// The producers are being rebuilt from disk, as of this log end.
    reloading: Option<Offset>,
    /// The AlterPartition without an answer yet, even if its outcome no longer matters: never send two (KAFKA-12686).
    outstanding: Option<ProposalId>,
    last_proposal: u64,
    last_fetch: u64,
    /// A flush up to this offset was requested; never beyond the log's end.
    flush_requested: Offset,
    /// When the first append after `flush_requested` arrived.
    unflushed_since: Option<MonoTime>,
    next_expiry: MonoTime,
    /// The ends in the last `Moved`.
    reported_ends: Ends,
    /// The next `Moved` must release every waiting fetch, even if no end changed.
    release_all: bool,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Role {
    /// No metadata yet.
    Unassigned,
    Leader(Leader),
    Follower(Follower),
    /// The log is unusable or gone, until the broker restarts.
    Offline,
}

/// An append that is not in the page cache yet.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct InFlight {
    batch: BatchId,
    base: Offset,
    summary: BatchSummary,
    leader_epoch: LeaderEpoch,
    role: ReplicaRole,
    /// The produce request to answer, as long as this replica leads.
    waiter: Option<Waiter>,
}

impl Replica {
    /// Creates a replica from the log that storage found. It neither leads nor follows until [`Input::Metadata`].
    #[must_use]
    pub fn new(config: ReplicaConfig, found: RecoveredLog, now: MonoTime) -> Self {
        let log = LogState::recovered(found);
        let reported_ends = log.ends();
        let flush_requested = log.offsets().flushed_end;
        // Early, because loaded producers may be idle already, and the broker may not run for long.
        let next_expiry = now + expiry_interval(&config) / if log.producers().is_empty() { 1 } else { 16 };
        Replica {
            config,
            topic: TopicConfig::default(),
            log,
            registration: None,
            local_broker_epoch: BrokerEpoch::default(),
            role: Role::Unassigned,
            in_flight: VecDeque::new(),
            reloading: None,
            outstanding: None,
            last_proposal: 0,
            last_fetch: 0,
            flush_requested,
            unflushed_since: None,
            next_expiry,
            reported_ends,
            release_all: false,
        }
    }

    /// Adds the leader epochs of the records that a new replica has only in the object store.
    #[must_use]
    pub fn with_remote(mut self, epochs: &crate::log::LeaderEpochCache) -> Self {
        self.log.prepend(epochs);
        self.reported_ends = self.log.ends();
        self
    }

    /// Applies one input and appends the resulting outputs to `out`.
    pub fn step(&mut self, now: MonoTime, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Appended { through } => self.appended(now, through, out),
            Input::Produce(produce) => self.produce(now, produce, out),
            Input::FollowerFetch(fetch) => {
                let read = self.follower_fetch(now, &fetch, out);
                out.push(Output::Read(read));
            }
            Input::FollowerWasIdle { replica, at } => self.follower_was_idle(replica, at),
            Input::ConsumerFetch(fetch) => out.push(Output::Read(self.consumer_fetch(&fetch))),
            Input::Verify(producer) => out.push(Output::Verify(self.verify_producer(producer))),
            Input::FetchResponse(response) => self.fetch_response(now, response, out),
            Input::Flushed { to } => self.flushed(now, to, out),
            Input::Metadata(metadata) => self.metadata(now, *metadata, out),
            Input::AlterPartition(response) => self.alter_partition_response(now, response, out),
            Input::Offset(request) => self.offset_request(request, out),
            Input::LeaderOffsets { position, result } => self.leader_offsets(position, result, out),
            Input::ProducersReloaded { up_to, producers } => {
                if self.reloading == Some(up_to) {
                    self.reloading = None;
                    self.log.restore_producers(*producers);
                    self.release_all = true;
                    self.maybe_fetch(out);
                }
            }
            Input::Wakeup => self.wake(now, out),
            Input::AppendFailed { .. } | Input::LogDirFailed => self.go_offline(ErrorCode::KafkaStorageError, out),
            Input::Removed { error } => self.go_offline(error, out),
            Input::Expired { until } => {
                self.advance_log_start(until, out);
                self.report_log_start(out);
            }
            Input::Offloaded { until } => self.log.set_local_start(until),
            Input::Prefix { position, prefix } => self.rebuild(position, prefix, out),
            Input::TruncatedFurther { to } => self.truncated_further(to, out),
        }
        self.report_moved(out);
    }

    /// Returns when the replica next needs [`Input::Wakeup`]: sometimes too early, never too late.
    #[must_use]
    pub fn wakeup(&self) -> Option<MonoTime> {
        let expiry = (!self.log.producers().is_empty()).then_some(self.next_expiry);
        let role = match &self.role {
            Role::Leader(leader) => leader.wakeup(),
            Role::Unassigned | Role::Follower(_) => None,
            Role::Offline => return None,
        };
        let flush = self.unflushed_since.map(|since| since + self.topic.flush_interval);
        let at = |due: Option<MonoTime>| due.unwrap_or(MonoTime::NEVER);
        Some(at(expiry).min(at(role)).min(at(flush))).filter(|first| *first < MonoTime::NEVER)
    }

    /// Whether fetches that found nothing must be stepped again after `input`, even without [`Output::Moved`].
    #[must_use]
    pub fn ends_idle_fetches(&self, input: &Input) -> bool {
        match input {
            // The check for lagging followers keeps those that are at the log's end.
            Input::Wakeup | Input::ConsumerFetch(_) | Input::Offset(_) | Input::FollowerWasIdle { .. } => false,
            // A late request on an old connection can move a follower's position back.
            Input::FollowerFetch(fetch) => !fetch.waited && self.follower_that_repeats(fetch).is_none(),
            _ => true,
        }
    }

    /// The log without its bytes, for checkpoints, snapshots and inspection.
    #[must_use]
    pub fn log(&self) -> &LogState {
        &self.log
    }

    /// The configuration this replica was created with.
    #[must_use]
    pub fn config(&self) -> &ReplicaConfig {
        &self.config
    }

    /// `None` before the first metadata and after the log directory failed.
    #[must_use]
    pub fn role(&self) -> Option<ReplicaRole> {
        match self.role {
            Role::Leader(_) => Some(ReplicaRole::Leader),
            Role::Follower(_) => Some(ReplicaRole::Follower),
            Role::Unassigned | Role::Offline => None,
        }
    }

    /// Whether the log directory failed.
    #[must_use]
    pub fn is_offline(&self) -> bool {
        self.role == Role::Offline
    }

    /// The newest leader epoch this replica has seen.
    #[must_use]
    pub fn leader_epoch(&self) -> Option<LeaderEpoch> {
        self.registration.map(|(leader_epoch, _)| leader_epoch)
    }

    /// The newest partition epoch this replica has seen.
    #[must_use]
    pub fn partition_epoch(&self) -> Option<PartitionEpoch> {
        self.registration.map(|(_, partition_epoch)| partition_epoch)
    }

    /// The committed ISR by id; `None` unless this replica leads.
    #[must_use]
    pub fn isr(&self) -> Option<&[BrokerId]> {
        match &self.role {
            Role::Leader(leader) => Some(leader.isr.committed()),
            _ => None,
        }
    }

    /// The leadership, once the log is ready: all records of earlier epochs are committed and the producers are loaded.
    /// It changes only together with [`Output::Moved`].
    #[must_use]
    pub fn leadership(&self) -> Option<Leadership> {
        let Role::Leader(leader) = &self.role else { return None };
        let offsets = self.log.offsets();
        let is_ready = self.reloading.is_none() && (offsets.high_watermark >= leader.epoch_start || planted(Bug::R34));
        is_ready.then_some(Leadership {
            epoch: leader.epoch,
            log_start: offsets.log_start,
            high_watermark: offsets.high_watermark,
        })
    }

    /// Lets tests change a setting between two steps.
    pub fn config_mut(&mut self) -> &mut ReplicaConfig {
        &mut self.config
    }

    /// Panics with all numbers if an invariant is violated. Tests and simulated worlds call it after each step.
    pub fn check_invariants(&self) {
        self.check_invariants_within(Reach::Everything);
    }

    /// Checks only the invariants that inputs of this reach can violate.
    pub fn check_invariants_within(&self, reach: Reach) {
        match reach {
            Reach::Nothing => return,
            Reach::Progress => self.log.check_without_producers(),
            Reach::Everything => self.log.check_invariants(),
        }
        let offsets = self.log.offsets();
        let mut end = offsets.log_end;
        for append in &self.in_flight {
            assert!(append.base >= end, "{}: overlapping appends {:?}", self.config.partition, self.in_flight);
            end = append.summary.last_from(append.base) + 1;
        }
        assert_eq!(end, offsets.next, "{}: appends do not fill the log to its next offset", self.config.partition);
        if let Role::Leader(leader) = &self.role {
            leader.check_invariants(&self.config, &self.log);
        }
    }

    // ---- metadata and roles

    fn metadata(&mut self, now: MonoTime, metadata: PartitionMetadata, out: &mut Vec<Output>) {
        if self.role == Role::Offline {
            return;
        }
        self.topic = metadata.topic;
        if let Some(expiration) = self.topic.producer_id_expiration {
            self.config.producer_id_expiration = expiration;
            self.next_expiry = self.next_expiry.min(now + expiry_interval(&self.config));
        }
        self.local_broker_epoch = metadata.local_broker_epoch;
        let received = (metadata.leader_epoch, metadata.partition_epoch);
        let current = self.registration;
        if current.is_none_or(|(leader_epoch, _)| metadata.leader_epoch > leader_epoch) {
            self.registration = Some(received);
            if metadata.leader == Some(self.config.local) {
                self.become_leader(now, &metadata, out);
            } else {
                self.become_follower(&metadata, out);
            }
        } else if current.is_some_and(|current| received > current)
            && !(self.has_conflict(&metadata) && planted(Bug::C09))
        {
            // The leader epoch did not change: followers, positions and epoch cache stay as they are (KAFKA-13790).
            self.registration = Some(received);
            if let Role::Leader(leader) = &mut self.role {
                let (before, was_settled) = (leader.isr.committed().to_vec(), leader.isr.is_settled());
                leader.adopt_registration(now, &self.config, &metadata);
                if leader.isr.committed() != before || !was_settled {
                    let isr = leader.isr.committed().into();
                    self.observe_isr(isr, out);
                }
            }
        }
        // Fencing and topic configuration change without a new registration.
        if let Role::Leader(leader) = &mut self.role {
            leader.set_eligible(&metadata.eligible, &self.topic);
            self.maybe_flush(now, out);
            self.progress(now, out);
        } else {
            self.maybe_flush(now, out);
            self.maybe_fetch(out);
        }
    }

    /// Whether this leader's pending ISR change has failed, or will fail because of this registration.
    fn has_conflict(&self, metadata: &PartitionMetadata) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        match leader.isr.progress() {
            Some(isr::Progress::Sent(_)) => leader.isr.proposed() != isr::IsrState::new(&metadata.isr).committed(),
            progress => progress.is_some(),
        }
    }

    fn become_leader(&mut self, now: MonoTime, metadata: &PartitionMetadata, out: &mut Vec<Output>) {
        let epoch = metadata.leader_epoch;
        // Appends in flight belong to the log: either they arrive or the log goes offline.
        let start = self.log.offsets().next;
        // The epoch gets its entry before its first record. Otherwise an election without writes leaves no trace, and
        // this leader cannot report where the earlier epochs ended (KAFKA-7415).
        if self.log.assign_epoch(epoch, start) {
            out.push(Output::CheckpointEpochs);
        }
        let former = std::mem::replace(&mut self.role, Role::Unassigned);
        if !matches!(former, Role::Leader(_)) && !self.log.producers().is_empty() && planted(Bug::Z07) {
            self.log.restore_producers(crate::log::ProducerState::default());
        }
        let mut leader = Leader::new(now, &self.config, metadata, start);
        match former {
            // This replica led before and did not follow in between. Its log is complete and waiting requests are still
            // at their offsets. They are answered once the followers of this epoch have the records.
            Role::Leader(former) => leader.inherit(former),
            Role::Follower(_) => out.push(Output::StopFetching),
            Role::Unassigned | Role::Offline => {}
        }
        out.push(Output::Observe(Observation::BecameLeader(BecameLeader {
            partition: self.config.partition,
            leader_epoch: epoch,
            start,
            isr: metadata.isr.clone(),
        })));
        self.role = Role::Leader(leader);
        self.release_all = true;
    }

    fn become_follower(&mut self, metadata: &PartitionMetadata, out: &mut Vec<Output>) {
        // A follower's high watermark is one round trip behind the leader's. Records above it may already be
        // acknowledged, so the tail stays until the leader of this epoch reports where the logs differ (KIP-101).
        if self.in_flight.is_empty() && self.log.epochs().latest().is_some() && planted(Bug::R01) {
            self.truncate_to(self.log.offsets().high_watermark, out);
        }
        if let Role::Leader(leader) = &mut self.role {
            leader.step_down(self.log.offsets().log_start, out);
        }
        self.fail_waiting(ErrorCode::NotLeaderOrFollower, out);
        out.push(Output::Observe(Observation::BecameFollower(BecameFollower {
            partition: self.config.partition,
            leader_epoch: metadata.leader_epoch,
            leader: metadata.leader,
        })));
        self.role = Role::Follower(Follower::new(metadata));
        if metadata.leader.is_none() {
            out.push(Output::StopFetching);
        }
        self.release_all = true;
    }

    fn go_offline(&mut self, error: ErrorCode, out: &mut Vec<Output>) {
        if self.role == Role::Offline {
            return;
        }
        self.fail_waiting(error, out);
        if matches!(self.role, Role::Follower(_)) {
            out.push(Output::StopFetching);
        }
        self.role = Role::Offline;
        self.in_flight.clear();
        self.log.unreserve();
        self.reloading = None;
        self.release_all = true;
    }

    /// Answers all waiting produce requests with `error`, in the order of their offsets.
    fn fail_waiting(&mut self, error: ErrorCode, out: &mut Vec<Output>) {
        if let Role::Leader(leader) = &mut self.role {
            leader.answer_all(error, out);
        }
        for append in &mut self.in_flight {
            if let Some(waiter) = append.waiter.take() {
                out.push(refusal(waiter.request, error));
            }
        }
    }

    /// What the index of aborted transactions needs if this batch is appended next.
    fn aborted_by(&self, base: Offset, summary: &BatchSummary) -> Option<AbortedTransaction> {
        let in_flight = self.in_flight.iter().map(|append| (append.base, &append.summary));
        self.log.producers().aborted_by(base, summary, in_flight)
    }

    // ---- completions from the disk

    fn appended(&mut self, now: MonoTime, through: BatchId, out: &mut Vec<Output>) {
        let Some(position) = self.in_flight.iter().position(|append| append.batch == through) else { return };
        for append in self.in_flight.drain(..=position) {
            self.log.appended(append.base, &append.summary, now);
            let last = append.summary.last_from(append.base);
            out.push(Output::Observe(Observation::Appended(Appended {
                partition: self.config.partition,
                base: append.base,
                last,
                leader_epoch: append.leader_epoch,
                size: append.summary.size,
                crc: append.summary.crc,
                producer: append.summary.producer,
                is_transactional: append.summary.is_transactional,
                is_control: append.summary.is_control,
                role: append.role,
            })));
            if let (Some(producer), Some(marker), ReplicaRole::Leader) =
                (append.summary.producer, append.summary.marker, append.role)
            {
                out.push(Output::Observe(Observation::TransactionMarker(TransactionMarker {
                    partition: self.config.partition,
                    offset: append.base,
                    producer: producer.id,
                    producer_epoch: producer.epoch,
                    coordinator_epoch: marker.coordinator_epoch,
                    commit: marker.commit,
                })));
            }
            if let (Role::Leader(leader), Some(waiter)) = (&mut self.role, append.waiter) {
                // acks=all waits for the high watermark: until then the record is on this one disk only.
                let acks = if waiter.acks == Acks::All && planted(Bug::Z01) { Acks::Leader } else { waiter.acks };
                leader.park(append.base, last, Waiter { acks, ..waiter });
            }
        }
        self.maybe_flush(now, out);
        self.progress(now, out);
    }

    fn flushed(&mut self, now: MonoTime, to: Offset, out: &mut Vec<Output>) {
        self.log.flushed(to);
        if self.topic.flush_before_ack() {
            self.progress(now, out);
        }
    }

    /// Does everything that can follow from a longer log, a flush or a changed ISR.
    fn progress(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        match &mut self.role {
            Role::Leader(_) => {
                self.advance_leader_high_watermark(now, out);
                self.answer_ready(out);
            }
            Role::Follower(_) => {
                self.follow_high_watermark(out);
                self.maybe_fetch(out);
            }
            Role::Unassigned | Role::Offline => {}
        }
    }

    /// Requests a flush of everything that is not durable yet, after `flush.messages` records or `flush.ms`.
    fn maybe_flush(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let offsets = self.log.offsets();
        let unflushed = offsets.log_end - self.flush_requested.max(offsets.flushed_end);
        if unflushed <= 0 {
            self.unflushed_since = None;
            return;
        }
        let since = *self.unflushed_since.get_or_insert(now);
        if unflushed.unsigned_abs() >= self.topic.flush_messages || now - since >= self.topic.flush_interval {
            self.flush_requested = offsets.log_end;
            self.unflushed_since = None;
            out.push(Output::Flush { to: offsets.log_end });
        }
    }

    /// The end of what this replica counts as its own: what is in the page cache, as in Kafka, or only what is durable
    /// with `flush.messages` = 1.
    fn own_end(&self) -> Offset {
        if self.topic.flush_before_ack() { self.log.offsets().flushed_end } else { self.log.offsets().log_end }
    }

    /// Moves the log's start up to `to`, but not beyond the high watermark.
    fn advance_log_start(&mut self, to: Offset, out: &mut Vec<Output>) {
        if let Some(epochs_changed) = self.log.advance_log_start(to) {
            let log_start = self.log.offsets().log_start;
            self.flush_requested = self.flush_requested.max(log_start);
            out.push(Output::LogStartMoved { to: log_start });
            if epochs_changed {
                out.push(Output::CheckpointEpochs);
            }
            out.push(Output::Observe(Observation::LogStart(LogStart { partition: self.config.partition, log_start })));
            self.release_all = true;
        }
    }

    fn wake(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        if now >= self.next_expiry {
            self.next_expiry = now + expiry_interval(&self.config);
            self.log.expire_producers(now, self.config.producer_id_expiration);
        }
        self.maybe_flush(now, out);
        if matches!(self.role, Role::Leader(_)) {
            self.wake_leader(now, out);
        }
    }

    // ---- reports

    fn report_moved(&mut self, out: &mut Vec<Output>) {
        let ends = self.log.ends();
        if ends != self.reported_ends || self.release_all {
            out.push(Output::Moved { ends, all: self.release_all });
            self.reported_ends = ends;
            self.release_all = false;
        }
    }

    fn observe_high_watermark(&self, role: ReplicaRole, out: &mut Vec<Output>) {
        let offsets = self.log.offsets();
        out.push(Output::Observe(Observation::HighWatermark(HighWatermark {
            partition: self.config.partition,
            leader_epoch: self.leader_epoch().unwrap_or_default(),
            high_watermark: offsets.high_watermark,
            log_end: offsets.log_end,
            role,
        })));
    }

    fn observe_isr(&self, isr: Box<[BrokerId]>, out: &mut Vec<Output>) {
        let (leader_epoch, partition_epoch) = self.registration.unwrap_or_default();
        out.push(Output::Observe(Observation::IsrCommitted(IsrCommitted {
            partition: self.config.partition,
            leader_epoch,
            partition_epoch,
            isr,
        })));
    }
}

/// The answer to a request whose records were not appended, or whose fate is unknown.
fn refusal(request: RequestId, error: ErrorCode) -> Output {
    Output::Reply { request, result: ProduceResult::failed(error) }
}

fn expiry_interval(config: &ReplicaConfig) -> Duration {
    EXPIRY_INTERVAL.min(config.producer_id_expiration)
}
