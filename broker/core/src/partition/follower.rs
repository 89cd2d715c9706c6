//! The follower: fetching from the leader, appending its records, and truncating what the leader does not have.

use super::{BatchId, FetchPosition, FetchResponse, FetchResult, InFlight, Output, PartitionMetadata, Replica, Role};
use crate::log::remote::Prefix;
use broker_planted::{Bug, planted};
use broker_types::observation::{LogStart, Mark, Truncated};
use broker_types::{BatchSummary, BrokerId, ErrorCode, LeaderEpoch, MonoTime, Observation, Offset, ReplicaRole};
use std::time::Duration;
use tracing::{debug, warn};

/// The state of one leader epoch.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Follower {
    epoch: LeaderEpoch,
    leader: Option<BrokerId>,
    /// The fetch without a response yet. The log does not change while there is one. A response to any other position is
    /// outdated and ignored.
    pub(super) pending: Option<FetchPosition>,
    /// The delay before the next fetch, while none is pending.
    delay: Duration,
    /// The leader's high watermark and log start in the last response of this epoch.
    leader_offsets: Option<(Offset, Offset)>,
}

impl Follower {
    pub(super) fn new(metadata: &PartitionMetadata) -> Self {
        Follower {
            epoch: metadata.leader_epoch,
            leader: metadata.leader,
            pending: None,
            delay: Duration::ZERO,
            leader_offsets: None,
        }
    }
}

impl Replica {
    /// Fetches from the log's end, unless a fetch is pending. A fetch offset acknowledges everything before it, so this
    /// waits until all appends have arrived, the producers are loaded and, with `flush_before_ack`, the log is durable.
    pub(super) fn maybe_fetch(&mut self, out: &mut Vec<Output>) {
        let offsets = self.log.offsets();
        let end = self.own_end();
        let Role::Follower(follower) = &mut self.role else { return };
        let Some(leader) = follower.leader else { return };
        if follower.pending.is_some() || !self.in_flight.is_empty() || self.reloading.is_some() || end < offsets.log_end
        {
            return;
        }
        self.last_fetch += 1;
        let position = FetchPosition {
            number: self.last_fetch,
            leader,
            leader_epoch: follower.epoch,
            offset: end,
            // From the log, not from the last response, which may have been empty (KAFKA-15510).
            last_fetched_epoch: self.log.epochs().latest(),
            log_start: offsets.log_start,
        };
        follower.pending = Some(position);
        out.push(Output::FetchFrom { position, delay: std::mem::take(&mut follower.delay) });
    }

    /// Retention has moved the log start. In a fetch session, the pending fetch of an idle partition never ends, and the leader would
    /// go on sending consumers here for records that are gone.
    pub(super) fn report_log_start(&mut self, out: &mut Vec<Output>) {
        let log_start = self.log.offsets().log_start;
        if let Role::Follower(Follower { pending: Some(position), .. }) = &mut self.role
            && position.log_start != log_start
        {
            position.log_start = log_start;
            out.push(Output::FetchFrom { position: *position, delay: Duration::ZERO });
        }
    }

    pub(super) fn fetch_response(&mut self, now: MonoTime, response: FetchResponse, out: &mut Vec<Output>) {
        let is_answered = |pending: FetchPosition| {
            FetchPosition { log_start: response.position.log_start, ..pending } == response.position
        };
        let current = match &mut self.role {
            Role::Follower(follower) if follower.pending.is_some_and(is_answered) || planted(Bug::Z08) => {
                follower.pending = None;
                true
            }
            // The replica now leads, follows in another epoch or has fetched again. The response must not touch the log
            // (KAFKA-13207).
            _ => false,
        };
        if !current {
            if let FetchResult::Records { batches, .. } = response.result {
                out.extend(batches.iter().map(|(batch, _)| Output::Discard { batch: *batch }));
            }
            return;
        }
        match response.result {
            FetchResult::Records { batches, high_watermark, log_start } => {
                if let Role::Follower(follower) = &mut self.role {
                    follower.leader_offsets = Some((high_watermark, log_start));
                }
                let next_epoch =
                    batches.first().map_or(Some(response.position.leader_epoch), |(_, first)| first.leader_epoch);
                self.remove_unconfirmed(log_start, next_epoch, out);
                self.append_as_follower(&response.position, &batches, out);
                self.progress(now, out);
            }
            FetchResult::Diverging { epoch, end_offset } => {
                self.truncate_to_shared_end(epoch, end_offset, out);
                self.maybe_fetch(out);
            }
            FetchResult::Error(error @ (ErrorCode::OffsetOutOfRange | ErrorCode::OffsetMovedToTieredStorage)) => {
                if let Role::Follower(follower) = &mut self.role {
                    follower.pending = Some(response.position);
                }
                out.push(match error {
                    ErrorCode::OffsetOutOfRange => Output::AskLeaderOffsets { position: response.position },
                    _ => Output::LoadPrefix { position: response.position },
                });
            }
            FetchResult::Error(error) => {
                let leader_epoch = response.position.leader_epoch;
                debug!(partition = %self.config.partition, %leader_epoch, %error, "fetch failed");
                self.fetch_later();
                self.maybe_fetch(out);
            }
        }
    }

    /// Empties a log that ends exactly at the leader's start, with uncommitted records of an earlier epoch. The leader has deleted
    /// the epochs that would show whether they differ from its own. One of them may stand in for a marker, and that transaction
    /// would never end on this replica.
    fn remove_unconfirmed(&mut self, leader_start: Offset, next_epoch: Option<LeaderEpoch>, out: &mut Vec<Output>) {
        let offsets = self.log.offsets();
        if leader_start == offsets.log_end
            && offsets.high_watermark < offsets.log_end
            && self.log.epochs().latest() < next_epoch
        {
            self.restart_log_at(leader_start, out);
        }
    }

    fn fetch_later(&mut self) {
        let backoff = self.config.fetch_backoff;
        if let Role::Follower(follower) = &mut self.role {
            follower.delay = backoff;
        }
    }

    fn append_as_follower(
        &mut self,
        position: &FetchPosition,
        batches: &[(BatchId, BatchSummary)],
        out: &mut Vec<Output>,
    ) {
        for (index, (batch, summary)) in batches.iter().enumerate() {
            let offsets = *self.log.offsets();
            let straddles = summary.base_offset < offsets.next && summary.end_offset() > offsets.next;
            if index == 0 && straddles && offsets.log_start == offsets.next {
                // The log is empty and starts inside this batch, because records were deleted up to there. Batches are
                // never split.
                self.restart_log_at(summary.base_offset, out);
            }
            let unchecked = |reason| summary.leader_epoch.filter(|_| planted(Bug::Z08)).ok_or(reason);
            match self.check_continuity(position, summary).or_else(unchecked) {
                Ok(leader_epoch) => self.append_fetched(*batch, summary, leader_epoch, out),
                Err(reason) => {
                    warn!(
                        partition = %self.config.partition, leader_epoch = %position.leader_epoch, ?summary,
                        next = %self.log.offsets().next, reason, "fetched batch refused"
                    );
                    out.push(Output::Observe(Observation::Mark(Mark::FetchedBatchRefused)));
                    out.extend(batches[index..].iter().map(|(batch, _)| Output::Discard { batch: *batch }));
                    self.fetch_later();
                    return;
                }
            }
        }
    }

    /// Checks that `summary` continues this log in offset and epoch, and returns its leader epoch. The epoch must not be
    /// later than that of the fetch (KAFKA-18723): the sender of a slow response may have lost its leadership, truncated
    /// its log and appended other records before it read them.
    fn check_continuity(&self, position: &FetchPosition, summary: &BatchSummary) -> Result<LeaderEpoch, &'static str> {
        let next = self.log.offsets().next;
        if summary.last_offset_delta < 0 {
            return Err("no offsets");
        }
        if summary.base_offset < next {
            return Err("starts before the log's end");
        }
        if summary.base_offset > next && !self.topic.compacted {
            return Err("leaves a gap");
        }
        let Some(leader_epoch) = summary.leader_epoch else { return Err("no leader epoch") };
        if leader_epoch > position.leader_epoch {
            return Err("its epoch is later than that of the fetch");
        }
        if self.log.epochs().latest().is_some_and(|latest| leader_epoch < latest) {
            return Err("its epoch is older than the last one in the log");
        }
        Ok(leader_epoch)
    }

    fn append_fetched(
        &mut self,
        batch: BatchId,
        summary: &BatchSummary,
        leader_epoch: LeaderEpoch,
        out: &mut Vec<Output>,
    ) {
        let next = self.log.offsets().next;
        let base = if next > summary.base_offset && planted(Bug::Z08) { next } else { summary.base_offset };
        // Compaction may have removed the first batches, but each offset of the log needs an epoch.
        let start = if self.log.epochs().latest().is_none() { next } else { base };
        if self.log.assign_epoch(leader_epoch, start) {
            out.push(Output::CheckpointEpochs);
        }
        let aborted = self.aborted_by(base, summary);
        self.log.reserve(base, summary.offset_count());
        out.push(Output::Append { batch, at: base, leader_epoch, aborted });
        self.in_flight.push_back(InFlight {
            batch,
            base,
            summary: *summary,
            leader_epoch,
            role: ReplicaRole::Follower,
            waiter: None,
        });
    }

    /// Adopts the leader's high watermark, as far as this log reaches, and its log start.
    pub(super) fn follow_high_watermark(&mut self, out: &mut Vec<Output>) {
        let Role::Follower(follower) = &self.role else { return };
        let Some((high_watermark, log_start)) = follower.leader_offsets else { return };
        let offsets = self.log.offsets();
        let to = high_watermark.min(offsets.log_end).max(self.log.local_start());
        if self.log.set_high_watermark(to) {
            self.observe_high_watermark(ReplicaRole::Follower, out);
        }
        self.advance_log_start(log_start, out);
    }

    /// Truncates to the last offset that both logs can share (KIP-279). In the leader's log, `epoch` ends at `end_offset`.
    /// If this log does not have that epoch, truncates to the end of its own next lower one; the next fetch then compares
    /// again.
    fn truncate_to_shared_end(&mut self, epoch: LeaderEpoch, end_offset: Offset, out: &mut Vec<Output>) {
        let log_end = self.log.offsets().log_end;
        let shared = match self.log.epochs().end_offset_for(epoch, log_end) {
            Some(own) if own.epoch == epoch => own.offset.min(end_offset),
            Some(own) => own.offset,
            None => end_offset,
        };
        let before = (log_end, self.log.epochs().latest());
        self.truncate_to(shared.min(log_end), out);
        if before == (self.log.offsets().log_end, self.log.epochs().latest()) {
            // There is nothing to truncate, so the leader would answer the same again. Do not ask in a tight loop.
            self.fetch_later();
        }
    }

    /// Truncates the log to `to`. There must be no appends in flight.
    pub(super) fn truncate_to(&mut self, to: Offset, out: &mut Vec<Output>) {
        let offsets = *self.log.offsets();
        if to < offsets.log_start {
            self.restart_log_at(to, out);
            return;
        }
        if to < self.log.local_start() {
            // The producers as of `to` are unknown. The records below it come again, from the leader or from the store.
            self.restart_log(if planted(Bug::D18) { to } else { offsets.log_start }, to, out);
            return;
        }
        if to == offsets.log_end && planted(Bug::R23) {
            return;
        }
        if to < offsets.log_end {
            let (partition, from) = (self.config.partition, offsets.log_end);
            // Reported first, because the process can end while the log is being truncated.
            out.push(Output::Observe(Observation::Truncated(Truncated { partition, from, to })));
            out.push(Output::Truncate { to });
        }
        let truncation = self.log.truncate_to(to);
        self.flush_requested = self.flush_requested.min(to);
        if truncation.epochs_changed {
            out.push(Output::CheckpointEpochs);
        }
        if truncation.producers_lost {
            self.reloading = Some(to);
            out.push(Output::ReloadProducers { up_to: to });
        }
        if self.log.offsets().high_watermark != offsets.high_watermark {
            self.observe_high_watermark(ReplicaRole::Follower, out);
        }
        self.release_all = true;
    }

    /// Fetches again from the end of the last batch. Otherwise this replica would claim offsets that it cannot serve.
    pub(super) fn truncated_further(&mut self, to: Offset, out: &mut Vec<Output>) {
        let Role::Follower(follower) = &mut self.role else { return };
        follower.pending = None;
        let log_start = self.log.offsets().log_start;
        if to < log_start {
            self.restart_log_at(log_start, out);
        } else {
            self.truncate_to(to, out);
        }
        self.maybe_fetch(out);
    }

    /// Removes all records. The log continues at `offset`.
    fn restart_log_at(&mut self, offset: Offset, out: &mut Vec<Output>) {
        self.restart_log(offset, offset, out);
    }

    /// The same for a log that agrees with the leader's up to `shared`.
    fn restart_log(&mut self, offset: Offset, shared: Offset, out: &mut Vec<Output>) {
        let before = *self.log.offsets();
        let partition = self.config.partition;
        let epochs_changed = self.log.truncate_fully_and_start_at(offset);
        self.flush_requested = offset;
        self.reloading = None;
        if offset < before.log_end {
            out.push(Output::Observe(Observation::Truncated(Truncated {
                partition,
                from: before.log_end,
                to: shared,
            })));
        }
        out.push(Output::TruncateFullyAndStartAt { offset });
        if offset != before.log_start {
            out.push(Output::Observe(Observation::LogStart(LogStart { partition, log_start: offset })));
        }
        if epochs_changed {
            out.push(Output::CheckpointEpochs);
        }
        if offset != before.high_watermark {
            self.observe_high_watermark(ReplicaRole::Follower, out);
        }
        self.release_all = true;
    }

    /// Replaces the log by one whose records are all in the object store (KIP-405).
    pub(super) fn rebuild(&mut self, position: FetchPosition, prefix: Option<Box<Prefix>>, out: &mut Vec<Output>) {
        match &mut self.role {
            Role::Follower(follower) if follower.pending == Some(position) => follower.pending = None,
            _ => return,
        }
        let former_start = self.log.local_start();
        match prefix.filter(|prefix| prefix.end > self.log.offsets().log_end) {
            None => self.fetch_later(),
            Some(prefix) => {
                self.log.truncate_fully_and_start_at(prefix.end);
                self.log.prepend(&prefix.epochs);
                if prefix.producers.is_empty() || !planted(Bug::D08) {
                    self.log.restore_producers(prefix.producers);
                }
                if planted(Bug::D11) {
                    self.log.set_local_start(former_start);
                }
                (self.flush_requested, self.release_all) = (prefix.end, true);
                out.push(Output::TruncateFullyAndStartAt { offset: prefix.end });
                out.push(Output::Observe(Observation::Mark(Mark::RebuiltFromStore)));
                self.observe_high_watermark(ReplicaRole::Follower, out);
            }
        }
        self.maybe_fetch(out);
    }

    /// Handles the leader's log start and log end after a fetch that was out of range. All records are removed only if the
    /// leader's log starts after this one ends, not if the leader is merely behind for a moment (KAFKA-2143).
    pub(super) fn leader_offsets(
        &mut self,
        position: FetchPosition,
        result: Result<(Offset, Offset), ErrorCode>,
        out: &mut Vec<Output>,
    ) {
        match &mut self.role {
            Role::Follower(follower) if follower.pending == Some(position) => follower.pending = None,
            _ => return,
        }
        let offsets = *self.log.offsets();
        let is_empty = offsets.log_start == offsets.log_end;
        match result {
            Ok((leader_start, _)) if leader_start > offsets.log_end => self.restart_log_at(leader_start, out),
            // Records beyond the leader's end are truncated after a diverging response. An empty log has no epoch to
            // compare, so it restarts at the leader's end.
            Ok((_, leader_end)) if is_empty && leader_end < offsets.log_end => self.restart_log_at(leader_end, out),
            Ok(_) | Err(_) => self.fetch_later(),
        }
        self.maybe_fetch(out);
    }
}
