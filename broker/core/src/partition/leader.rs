//! The leader: appends, followers' positions, the high watermark, and answers to producers.

use super::isr::{IsrState, Progress};
use super::verification::{Verification, Verifications};
use super::{
    Acks, AppendOrigin, FollowerFetch, InFlight, Output, PartitionMetadata, Produce, ProduceResult, Read, ReadLimit,
    Replica, ReplicaConfig, RequestId, Role, TopicConfig, refusal,
};
use crate::log::{LogState, SequenceCheck};
use broker_planted::{Bug, planted};
use broker_types::observation::{Acknowledged, Mark};
use broker_types::{
    BatchSummary, BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, MonoTime, Observation, Offset, ProducerStamp,
    ReplicaRole,
};
use std::collections::VecDeque;
use std::time::Duration;

/// The state of one leader epoch.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Leader {
    pub(super) epoch: LeaderEpoch,
    /// The log's end when the epoch began. Earlier leaders may have committed everything below it, so a high watermark
    /// below it is still catching up.
    pub(super) epoch_start: Offset,
    pub(super) isr: IsrState,
    /// The other replicas, sorted by id.
    followers: Vec<FollowerProgress>,
    /// The number of replicas, this one included.
    replication_factor: usize,
    /// `min.insync.replicas`, at least 1 and at most the replication factor.
    pub(super) min_isr: usize,
    /// Requests with acks 0 and 1, which wait for this replica's own end; sorted by offset.
    local: VecDeque<Parked>,
    /// Requests with acks=all, which wait for the high watermark; sorted by offset.
    committed: VecDeque<Parked>,
    /// Not later than any deadline in `committed`.
    earliest_deadline: MonoTime,
    /// When to check next which followers lag.
    pub(super) next_isr_check: MonoTime,
    verifications: Verifications,
    /// The controller refused the last ISR change. Propose nothing before this time.
    pub(super) no_proposal_before: MonoTime,
}

/// The progress of one other replica. Everything here comes from its fetches in this leader epoch.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct FollowerProgress {
    pub(super) id: BrokerId,
    /// The replica has everything before this offset; `None` until it fetches.
    pub(super) log_end: Option<Offset>,
    /// The first offset in its log at the last fetch.
    pub(super) log_start: Offset,
    /// The incarnation that fetched last. Changes only together with `log_end`.
    pub(super) broker_epoch: Option<BrokerEpoch>,
    /// The last time at which it had everything that the leader had; `None` for never.
    last_caught_up: Option<MonoTime>,
    last_fetch_at: MonoTime,
    /// The leader's log end at that fetch.
    leader_end_at_last_fetch: Option<Offset>,
    /// Whether it belongs to the maximal ISR.
    pub(super) counts: bool,
    /// Its current broker epoch, if it is unfenced and not shutting down.
    eligible: Option<BrokerEpoch>,
}

/// The produce request that an append belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Waiter {
    pub(super) request: RequestId,
    pub(super) acks: Acks,
    pub(super) deadline: MonoTime,
}

/// A produce request whose records are in the log.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Parked {
    request: RequestId,
    base: Offset,
    last: Offset,
    deadline: MonoTime,
}

impl FollowerProgress {
    fn new(id: BrokerId) -> Self {
        FollowerProgress {
            id,
            log_end: None,
            log_start: Offset::ZERO,
            broker_epoch: None,
            last_caught_up: None,
            last_fetch_at: MonoTime::default(),
            leader_end_at_last_fetch: None,
            counts: false,
            eligible: None,
        }
    }

    /// Records a fetch from `fetch.offset` while the leader's log ended at `leader_end`.
    ///
    /// A follower has caught up if it has everything that the leader has now, or had at the follower's last fetch: a
    /// leader under load is always a little ahead.
    fn fetched(&mut self, now: MonoTime, fetch: &FollowerFetch, leader_end: Offset) {
        if fetch.offset >= leader_end {
            self.last_caught_up = Some(now);
        } else if self.leader_end_at_last_fetch.is_some_and(|end| fetch.offset >= end) {
            self.last_caught_up = self.last_caught_up.max(Some(self.last_fetch_at));
        }
        let keeps_position = self.log_end > Some(fetch.offset) && planted(Bug::R36);
        self.log_end = if keeps_position { self.log_end } else { Some(fetch.offset) };
        self.log_start = fetch.log_start;
        self.broker_epoch = fetch.broker_epoch;
        self.last_fetch_at = now;
        self.leader_end_at_last_fetch = Some(leader_end);
    }

    pub(super) fn is_caught_up(&self, now: MonoTime, leader_end: Offset, lag: Duration) -> bool {
        self.log_end == Some(leader_end) || self.last_caught_up.is_some_and(|at| now.since(at) <= lag)
    }

    /// Whether the incarnation that fetched may join the ISR: it is unfenced and not shutting down (KIP-841, KIP-903).
    /// Like Kafka, accepts a fetch without a broker epoch.
    pub(super) fn may_join(&self) -> bool {
        self.eligible.is_some_and(|current| self.broker_epoch.is_none_or(|fetched| fetched == current))
    }
}

impl Leader {
    pub(super) fn new(now: MonoTime, config: &ReplicaConfig, metadata: &PartitionMetadata, start: Offset) -> Self {
        let mut leader = Leader {
            epoch: metadata.leader_epoch,
            epoch_start: start,
            isr: IsrState::new(&metadata.isr),
            followers: Vec::with_capacity(metadata.replicas.len()),
            replication_factor: 1,
            min_isr: 1,
            local: VecDeque::new(),
            committed: VecDeque::new(),
            earliest_deadline: MonoTime::NEVER,
            next_isr_check: now + config.replica_lag_time_max / 2,
            verifications: Verifications::default(),
            no_proposal_before: now,
        };
        leader.adopt_registration(now, config, metadata);
        // Members of the ISR count as caught up now, the others as never.
        for follower in &mut leader.followers {
            follower.last_caught_up = follower.counts.then_some(now);
        }
        leader
    }

    /// Takes over the requests that waited in an earlier epoch of the same leader.
    pub(super) fn inherit(&mut self, former: Leader) {
        self.local = former.local;
        self.committed = former.committed;
        self.earliest_deadline = former.earliest_deadline;
    }

    /// Applies a registration that is newer than any pending ISR change, which it replaces (KAFKA-12686). Remaining
    /// followers keep their progress.
    pub(super) fn adopt_registration(&mut self, now: MonoTime, config: &ReplicaConfig, metadata: &PartitionMetadata) {
        self.isr = IsrState::new(&metadata.isr);
        self.replication_factor = metadata.replicas.len().max(1);
        let local = config.local;
        self.followers.retain(|follower| metadata.replicas.contains(&follower.id));
        for id in metadata.replicas.iter().copied().filter(|id| *id != local) {
            if let Err(at) = self.followers.binary_search_by_key(&id, |follower| follower.id) {
                self.followers.insert(at, FollowerProgress::new(id));
            }
        }
        self.recount(now);
    }

    /// Updates which followers count, after a change of the maximal ISR.
    pub(super) fn recount(&mut self, now: MonoTime) {
        for follower in &mut self.followers {
            let counts = self.isr.maximal_contains(follower.id);
            // A member that the controller added by itself also starts as caught up.
            if counts && follower.last_caught_up.is_none() {
                follower.last_caught_up = Some(now);
            }
            follower.counts = counts;
        }
    }

    pub(super) fn set_eligible(&mut self, eligible: &[(BrokerId, BrokerEpoch)], topic: &TopicConfig) {
        for follower in &mut self.followers {
            follower.eligible = eligible.iter().find(|(id, _)| *id == follower.id).map(|(_, epoch)| *epoch);
        }
        let configured = usize::try_from(topic.min_insync_replicas).unwrap_or(usize::MAX);
        self.min_isr = configured.clamp(1, self.replication_factor);
    }

    pub(super) fn wakeup(&self) -> Option<MonoTime> {
        let mut at = self.earliest_deadline;
        // A lagging member may have to leave. Without other members, requests may still wait for a lagging replica that
        // is about to join.
        if self.isr.committed().len() > 1 || !self.committed.is_empty() {
            at = at.min(self.next_isr_check);
        }
        if let Some(Progress::RetryAt(retry)) = self.isr.progress() {
            at = at.min(retry);
        }
        (at != MonoTime::NEVER).then_some(at)
    }

    /// Keeps `waiter` until its acks are met. Its records are in the log at `base..=last`.
    pub(super) fn park(&mut self, base: Offset, last: Offset, waiter: Waiter) {
        let parked = Parked { request: waiter.request, base, last, deadline: waiter.deadline };
        let queue = match waiter.acks {
            Acks::None | Acks::Leader => &mut self.local,
            Acks::All => {
                self.earliest_deadline = self.earliest_deadline.min(waiter.deadline);
                &mut self.committed
            }
        };
        // Sorted by offset. Only a retry of an older batch does not go to the back.
        let behind = queue.iter().rev().take_while(|other| other.last > last).count();
        queue.insert(queue.len() - behind, parked);
    }

    /// Refuses the waiting requests. Their records are in this log, but the next leader may not have them.
    pub(super) fn step_down(&mut self, log_start: Offset, out: &mut Vec<Output>) {
        if !self.committed.is_empty() && planted(Bug::R32) {
            out.extend(self.committed.drain(..).map(|parked| reply(&parked, ErrorCode::None, log_start)));
        }
        self.answer_all(ErrorCode::NotLeaderOrFollower, out);
    }

    pub(super) fn answer_all(&mut self, error: ErrorCode, out: &mut Vec<Output>) {
        for parked in self.local.drain(..).chain(self.committed.drain(..)) {
            out.push(refusal(parked.request, error));
        }
        self.earliest_deadline = MonoTime::NEVER;
    }

    /// Answers acks=all requests whose deadline has passed. Their records stay, and may be committed later.
    fn expire(&mut self, now: MonoTime, log_start: Offset, out: &mut Vec<Output>) {
        self.earliest_deadline = MonoTime::NEVER;
        let earliest = &mut self.earliest_deadline;
        self.committed.retain(|parked| {
            let keep = parked.deadline > now;
            if keep {
                *earliest = (*earliest).min(parked.deadline);
            } else {
                out.push(reply(parked, ErrorCode::RequestTimedOut, log_start));
            }
            keep
        });
    }

    /// The lowest log start of the live followers.
    pub(super) fn lowest_log_start(&self) -> Option<Offset> {
        self.followers.iter().filter(|follower| follower.eligible.is_some()).map(|follower| follower.log_start).min()
    }

    pub(super) fn follower(&self, id: BrokerId) -> Option<&FollowerProgress> {
        self.followers.iter().find(|follower| follower.id == id)
    }

    /// Replaces each time that a decision about the ISR depends on.
    pub(super) fn map_isr_times(&mut self, map: &dyn Fn(MonoTime) -> MonoTime) {
        self.next_isr_check = map(self.next_isr_check);
        self.no_proposal_before = map(self.no_proposal_before);
        if let Some(Progress::RetryAt(at)) = self.isr.progress() {
            self.isr.set_progress(Progress::RetryAt(map(at)));
        }
        for follower in &mut self.followers {
            follower.last_caught_up = follower.last_caught_up.map(map);
            follower.last_fetch_at = map(follower.last_fetch_at);
        }
    }

    pub(super) fn check_invariants(&self, config: &ReplicaConfig, log: &LogState) {
        let partition = config.partition;
        let offsets = log.offsets();
        assert_eq!(log.epochs().latest(), Some(self.epoch), "{partition}: leads without an epoch entry");
        assert!(self.epoch_start <= offsets.next, "{partition}: epoch begins beyond the log: {self:?}");
        for follower in &self.followers {
            assert_eq!(
                follower.counts,
                self.isr.maximal_contains(follower.id),
                "{partition}: {follower:?} against {:?}",
                self.isr
            );
        }
        for queue in [&self.local, &self.committed] {
            for (a, b) in queue.iter().zip(queue.iter().skip(1)) {
                assert!(a.last <= b.last, "{partition}: parked out of order: {a:?} {b:?}");
            }
        }
        assert!(
            self.committed.iter().all(|parked| parked.last >= offsets.high_watermark),
            "{partition}: committed and not answered: {:?} {offsets:?}",
            self.committed
        );
        assert!(
            self.committed.iter().all(|parked| parked.deadline >= self.earliest_deadline),
            "{partition}: a deadline before {}",
            self.earliest_deadline
        );
    }
}

fn reply(parked: &Parked, error: ErrorCode, log_start: Offset) -> Output {
    let (base_offset, log_start) = (Some(parked.base), Some(log_start));
    let result = ProduceResult { error, base_offset, log_start, verify: None };
    Output::Reply { request: parked.request, result }
}

impl Replica {
    // ---- produce

    pub(super) fn produce(&mut self, now: MonoTime, produce: Produce, out: &mut Vec<Output>) {
        let checked = self.check_produce(&produce).and_then(|checked| match checked {
            SequenceCheck::Begin { is_known } => self.verify(&produce, is_known).map(|verify| (checked, verify)),
            _ => Ok((checked, None)),
        });
        match checked {
            Err(error) => {
                tracing::debug!(partition = %self.config.partition, request = ?produce.request, %error, "produce refused");
                out.push(Output::Discard { batch: produce.batch });
                out.push(refusal(produce.request, error));
            }
            Ok((_, verify @ Some(_))) => {
                out.push(Output::Discard { batch: produce.batch });
                let result = ProduceResult { verify, ..ProduceResult::failed(ErrorCode::InvalidTxnState) };
                out.push(Output::Reply { request: produce.request, result });
            }
            Ok((SequenceCheck::Duplicate { base, last }, None)) => {
                out.push(Output::Discard { batch: produce.batch });
                out.push(Output::Observe(Observation::Mark(Mark::DuplicateBatch)));
                let mut waiter = waiter(&produce);
                if waiter.acks == Acks::All && last >= self.log.offsets().high_watermark && planted(Bug::T33) {
                    waiter.acks = Acks::Leader;
                }
                if let Role::Leader(leader) = &mut self.role {
                    leader.park(base, last, waiter);
                }
                self.progress(now, out);
            }
            Ok((SequenceCheck::Append | SequenceCheck::Begin { .. }, None)) => self.append_as_leader(produce, out),
        }
    }

    /// Begins the verification of a producer whose records a group coordinator will append.
    pub(super) fn verify_producer(&mut self, producer: ProducerStamp) -> Result<Option<Verification>, ErrorCode> {
        self.leader_in(None)?;
        if self.reloading.is_some() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let in_flight = self.in_flight.iter().map(|append| (append.base, &append.summary));
        let is_open = self.log.producers().is_in_transaction(producer, in_flight)?;
        let Role::Leader(leader) = &mut self.role else { return Err(ErrorCode::NotLeaderOrFollower) };
        Ok((!is_open).then(|| leader.verifications.ask(leader.epoch, producer)))
    }

    /// Decides whether the batch may begin a transaction here, or whether the coordinator must be asked first.
    fn verify(&mut self, produce: &Produce, is_known: bool) -> Result<Option<Verification>, ErrorCode> {
        let (Role::Leader(leader), Some(stamp)) = (&mut self.role, produce.summary.producer) else {
            return Err(ErrorCode::NotLeaderOrFollower);
        };
        let write = produce.transaction.ok_or(ErrorCode::InvalidTxnState)?;
        leader.verifications.admit(leader.epoch, stamp, write, is_known)
    }

    /// Checks whether the batch may be appended, and whether it already is in the log.
    fn check_produce(&self, produce: &Produce) -> Result<SequenceCheck, ErrorCode> {
        let leader = self.leader_in(produce.leader_epoch)?;
        if self.reloading.is_some() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        // A coordinator answers its clients once the high watermark has passed, whatever acks it appends with.
        let must_be_safe = produce.acks == Acks::All || produce.origin != AppendOrigin::Client;
        if must_be_safe && leader.isr.committed().len() < leader.min_isr {
            return Err(ErrorCode::NotEnoughReplicas);
        }
        check_batch(&produce.summary, produce.origin, &self.topic)?;
        let in_flight = self.in_flight.iter().map(|append| (append.base, &append.summary));
        if let (Some(error), Some(producer)) = (produce.error_before, produce.summary.producer)
            && self.log.producers().entry_after(producer, in_flight.clone()).is_none()
        {
            return Err(error);
        }
        self.log.producers().check(&produce.summary, produce.origin, in_flight)
    }

    fn append_as_leader(&mut self, produce: Produce, out: &mut Vec<Output>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let leader_epoch = leader.epoch;
        let has_own_epoch = match produce.origin {
            AppendOrigin::Marker { version } => version >= 2,
            _ => produce.transaction.is_some_and(|write| write.has_own_epoch),
        };
        leader.verifications.appended(&produce.summary, has_own_epoch);
        let base = self.log.offsets().next;
        let aborted = self.aborted_by(base, &produce.summary);
        self.log.reserve(base, produce.summary.offset_count());
        out.push(Output::Append { batch: produce.batch, at: base, leader_epoch, aborted });
        self.in_flight.push_back(InFlight {
            batch: produce.batch,
            base,
            summary: produce.summary,
            leader_epoch,
            role: ReplicaRole::Leader,
            waiter: Some(waiter(&produce)),
        });
    }

    /// Answers the produce requests whose acks are met.
    pub(super) fn answer_ready(&mut self, out: &mut Vec<Output>) {
        let own_end = self.own_end();
        let Role::Leader(leader) = &mut self.role else { return };
        let offsets = self.log.offsets();
        while let Some(parked) = leader.local.front()
            && parked.last < own_end
        {
            out.push(reply(parked, ErrorCode::None, offsets.log_start));
            leader.local.pop_front();
        }
        while let Some(parked) = leader.committed.front()
            && parked.last < offsets.high_watermark
        {
            let isr_size = leader.isr.maximal_len();
            if isr_size < leader.min_isr {
                out.push(reply(parked, ErrorCode::NotEnoughReplicasAfterAppend, offsets.log_start));
            } else {
                out.push(Output::Observe(Observation::Acknowledged(Acknowledged {
                    partition: self.config.partition,
                    leader_epoch: leader.epoch,
                    base: parked.base,
                    last: parked.last,
                    high_watermark: offsets.high_watermark,
                    isr_size: u32::try_from(isr_size).unwrap_or(u32::MAX),
                })));
                out.push(reply(parked, ErrorCode::None, offsets.log_start));
            }
            leader.committed.pop_front();
        }
        if leader.committed.is_empty() {
            leader.earliest_deadline = MonoTime::NEVER;
        }
    }

    // ---- high watermark

    /// Moves the high watermark up to the lowest log end in the maximal ISR. Replicas that have caught up and may join
    /// count as well. Otherwise the high watermark would always be ahead of them, and they could never join.
    pub(super) fn advance_leader_high_watermark(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let mut to = self.own_end();
        let Role::Leader(leader) = &self.role else { return };
        let offsets = self.log.offsets();
        if self.is_frozen(leader) && !(to > offsets.high_watermark && planted(Bug::R29)) {
            return;
        }
        for follower in &leader.followers {
            if matches!(leader.isr, IsrState::PendingExpand { joining, .. } if joining == follower.id)
                && !follower.is_caught_up(now, offsets.log_end, self.config.replica_lag_time_max)
                && planted(Bug::R37)
            {
                continue;
            }
            if follower.log_end.is_none_or(|end| end < to)
                && (follower.counts
                    || (follower.is_caught_up(now, offsets.log_end, self.config.replica_lag_time_max)
                        && (follower.may_join() || planted(Bug::R18))))
            {
                match follower.log_end {
                    Some(end) => to = end,
                    None => return, // It has not fetched in this epoch, so its log end is unknown.
                }
            }
        }
        if to > offsets.high_watermark && self.log.set_high_watermark(to) {
            self.observe_high_watermark(ReplicaRole::Leader, out);
        }
    }

    /// The followers that keep this leader from committing its next record. There are none if it waits for its own
    /// disk.
    ///
    /// `None` if the replica does not lead, has committed everything, or may not commit because its ISR is too small.
    #[must_use]
    pub fn awaited_followers(&self, now: MonoTime) -> Option<impl Iterator<Item = BrokerId>> {
        let Role::Leader(leader) = &self.role else { return None };
        let offsets = self.log.offsets();
        if offsets.high_watermark >= offsets.log_end || self.is_frozen(leader) {
            return None;
        }

        let lag = self.config.replica_lag_time_max;
        let awaited = leader.followers.iter().filter(move |follower| {
            follower.log_end.is_none_or(|end| end <= offsets.high_watermark)
                && (follower.counts || follower.is_caught_up(now, offsets.log_end, lag) && follower.may_join())
        });
        Some(awaited.map(|follower| follower.id))
    }

    /// The high watermark does not advance while the ISR is below its minimum (KIP-966).
    fn is_frozen(&self, leader: &Leader) -> bool {
        self.config.hw_needs_min_isr && leader.isr.committed().len() < leader.min_isr
    }

    // ---- followers

    /// Records a follower's position and returns what it may read.
    ///
    /// The position counts only if the answer is records. After an error or a diverging answer it proves nothing: the
    /// follower's records may differ from this log's (KAFKA-13141).
    pub(super) fn follower_fetch(
        &mut self,
        now: MonoTime,
        fetch: &FollowerFetch,
        out: &mut Vec<Output>,
    ) -> Result<Read, ErrorCode> {
        let index = self.check_follower_fetch(fetch)?;
        let read = self.read(fetch.offset, fetch.last_fetched_epoch, ReadLimit::LogEnd)?;
        if fetch.offset < self.log.local_start() && matches!(read, Read::Records { .. }) {
            return Err(ErrorCode::OffsetMovedToTieredStorage);
        }
        if fetch.waited || matches!(read, Read::Diverging { .. }) && !planted(Bug::R10) {
            return Ok(read);
        }
        let leader_end = self.log.offsets().log_end;
        let Role::Leader(leader) = &mut self.role else { return Err(ErrorCode::NotLeaderOrFollower) };
        leader.followers[index].fetched(now, fetch, leader_end);
        self.maybe_expand_isr(now, index, out);
        self.progress(now, out);
        // Read again: the fetch may have moved the high watermark, and the response contains it.
        self.read(fetch.offset, fetch.last_fetched_epoch, ReadLimit::LogEnd)
    }

    /// Whether repeating this fetch only changes when its follower last caught up: the follower is in the ISR, and has all
    /// records, which are committed. One [`Input::FollowerWasIdle`](super::Input::FollowerWasIdle) can replace the repetitions,
    /// until [`Output::Moved`] or [`Replica::ends_idle_fetches`].
    #[must_use]
    pub fn is_idle_fetch(&self, fetch: &FollowerFetch) -> bool {
        let offsets = self.log.offsets();
        fetch.offset == offsets.next
            && fetch.offset == offsets.high_watermark
            && self.follower_that_repeats(fetch).is_some_and(|follower| follower.counts)
    }

    /// Returns the follower if this fetch is valid and has the position of its last one.
    pub(super) fn follower_that_repeats(&self, fetch: &FollowerFetch) -> Option<&FollowerProgress> {
        let Role::Leader(leader) = &self.role else { return None };
        let follower = &leader.followers[self.check_follower_fetch(fetch).ok()?];
        let last = (follower.log_end, follower.log_start, follower.broker_epoch);
        (last == (Some(fetch.offset), fetch.log_start, fetch.broker_epoch)).then_some(follower)
    }

    pub(super) fn follower_was_idle(&mut self, id: BrokerId, at: MonoTime) {
        let Role::Leader(leader) = &mut self.role else { return };
        // Without a position, its fetches belong to an earlier leader epoch.
        if let Some(follower) = leader.followers.iter_mut().find(|one| one.id == id && one.log_end.is_some()) {
            follower.last_caught_up = follower.last_caught_up.max(Some(at));
        }
    }

    /// Returns the follower's index. The errors are FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH (also for a replica that
    /// this leader has no metadata of yet), NOT_LEADER_OR_FOLLOWER (also for an earlier incarnation of the follower) and
    /// KAFKA_STORAGE_ERROR.
    fn check_follower_fetch(&self, fetch: &FollowerFetch) -> Result<usize, ErrorCode> {
        let leader = self.leader_in(fetch.current_leader_epoch)?;
        let Some(index) = leader.followers.iter().position(|follower| follower.id == fetch.replica) else {
            // The epoch is right, so only the replica set here is older than the follower's: it retries.
            return Err(match fetch.current_leader_epoch {
                Some(_) => ErrorCode::UnknownLeaderEpoch,
                None => ErrorCode::NotLeaderOrFollower,
            });
        };
        if let (Some(current), Some(fetched)) = (leader.followers[index].eligible, fetch.broker_epoch)
            && fetched < current
        {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        Ok(index)
    }

    /// Returns the follower at `index` if its last fetch allows it to join the ISR.
    pub(super) fn joining_follower(&self, index: usize) -> Option<&FollowerProgress> {
        let Role::Leader(leader) = &self.role else { return None };
        let follower = &leader.followers[index];
        // It needs everything that is committed. A new leader's high watermark may be below what its predecessors
        // committed, but the start of its epoch is not (KAFKA-7128).
        let end = follower.log_end.filter(|end| !follower.counts && *end >= self.log.offsets().high_watermark)?;
        let may_join = follower.may_join() || follower.eligible.is_none() && planted(Bug::R15);
        (may_join && (end >= leader.epoch_start || planted(Bug::R06))).then_some(follower)
    }

    pub(super) fn wake_leader(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        let log_start = self.log.offsets().log_start;
        let Role::Leader(leader) = &mut self.role else { return };
        if now >= leader.earliest_deadline {
            leader.expire(now, log_start, out);
        }
        if let Some(Progress::RetryAt(at)) = leader.isr.progress()
            && now >= at
            && self.outstanding.is_none()
        {
            self.propose(out);
        }
        let Role::Leader(leader) = &mut self.role else { return };
        if now >= leader.next_isr_check {
            leader.next_isr_check = now + self.config.replica_lag_time_max / 2;
            self.maybe_shrink_isr(now, out);
            // A lagging replica outside the ISR no longer holds back the high watermark.
            self.progress(now, out);
        }
    }
}

/// Checks what every log requires of a batch.
fn check_batch(summary: &BatchSummary, origin: AppendOrigin, topic: &TopicConfig) -> Result<(), ErrorCode> {
    if summary.last_offset_delta < 0 || i64::from(summary.record_count) != summary.offset_count() {
        return Err(ErrorCode::InvalidRecord);
    }
    if origin == AppendOrigin::Client {
        if summary.is_control || (summary.is_transactional && summary.producer.is_none()) {
            return Err(ErrorCode::InvalidRecord);
        }
        if summary.size > topic.max_message_bytes {
            return Err(ErrorCode::MessageTooLarge);
        }
    }
    Ok(())
}

fn waiter(produce: &Produce) -> Waiter {
    Waiter { request: produce.request, acks: produce.acks, deadline: produce.deadline }
}
