//! One log's offsets, leader epochs and producers, which change together.

use super::{Ends, LeaderEpochCache, LogOffsets, ProducerState};
use broker_planted::{Bug, planted};
use broker_types::{BatchSummary, LeaderEpoch, MonoTime, Offset};

/// A log as storage found it on disk.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct RecoveredLog {
    /// The first offset in the log.
    pub log_start: Offset,
    /// The end of the last valid batch (exclusive).
    pub log_end: Offset,
    /// From the checkpoint. Clamped to the log.
    pub high_watermark: Offset,
    /// The end of what is known to be durable (exclusive). Clamped to the log.
    pub flushed_end: Offset,
    /// From the checkpoint, or from the batches if that is lost. Entries beyond the log's end are dropped.
    pub epochs: LeaderEpochCache,
    /// From the newest snapshot and the batches after it.
    pub producers: ProducerState,
}

impl RecoveredLog {
    #[must_use]
    pub fn empty() -> Self {
        RecoveredLog {
            log_start: Offset::ZERO,
            log_end: Offset::ZERO,
            high_watermark: Offset::ZERO,
            flushed_end: Offset::ZERO,
            epochs: LeaderEpochCache::default(),
            producers: ProducerState::default(),
        }
    }
}

/// The consequences of a truncation.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Truncation {
    pub epochs_changed: bool,
    /// The producers were dropped and must be rebuilt from disk.
    pub producers_lost: bool,
}

/// One log without its bytes.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct LogState {
    offsets: LogOffsets,
    /// Between the log start and the high watermark. The records below it are only in the object store.
    local_start: Offset,
    epochs: LeaderEpochCache,
    producers: ProducerState,
}

impl LogState {
    /// Accepts anything that can be on a disk, without a panic.
    #[must_use]
    pub fn recovered(found: RecoveredLog) -> Self {
        let log_end = found.log_end.max(found.log_start);
        let within = |offset: Offset| offset.clamp(found.log_start, log_end);
        let mut epochs = found.epochs;
        epochs.truncate_from_end(log_end);
        epochs.truncate_from_start(found.log_start);
        let mut producers = found.producers;
        if producers.reaches(log_end) {
            producers.clear();
        }
        let high_watermark = within(found.high_watermark);
        producers.settle(high_watermark);
        LogState {
            offsets: LogOffsets {
                log_start: found.log_start,
                high_watermark,
                flushed_end: within(found.flushed_end),
                log_end,
                next: log_end,
            },
            local_start: found.log_start,
            epochs,
            producers,
        }
    }

    #[must_use]
    pub fn offsets(&self) -> &LogOffsets {
        &self.offsets
    }

    /// The first offset on the disk. Without tiered storage, it is the log start.
    #[must_use]
    pub fn local_start(&self) -> Offset {
        self.local_start
    }

    pub(crate) fn set_local_start(&mut self, to: Offset) {
        self.local_start = to.clamp(self.offsets.log_start, self.offsets.high_watermark);
    }

    /// Lets the log start with the first of these epochs. The store has their records up to the local start.
    pub fn prepend(&mut self, remote: &LeaderEpochCache) {
        let below = remote.entries().iter().filter(|entry| entry.start < self.local_start);
        let Some(first) = below.clone().next() else { return };
        self.offsets.log_start = first.start;
        self.epochs.truncate_from_end(self.offsets.log_end);
        let all = below.chain(self.epochs.entries()).map(|entry| (entry.epoch, entry.start));
        self.epochs = LeaderEpochCache::from_entries(all);
    }

    #[must_use]
    pub fn epochs(&self) -> &LeaderEpochCache {
        &self.epochs
    }

    #[must_use]
    pub fn producers(&self) -> &ProducerState {
        &self.producers
    }

    /// The last stable offset is the high watermark or the start of the earliest transaction whose end is not committed,
    /// whichever is lower (KIP-98).
    #[must_use]
    pub fn ends(&self) -> Ends {
        let high_watermark = self.offsets.high_watermark;
        let last_stable_offset = match self.producers.first_unstable_offset() {
            Some(unstable) => unstable.min(high_watermark),
            None => high_watermark,
        };
        // DeleteRecords can remove the beginning of an open transaction.
        let last_stable_offset = last_stable_offset.max(self.offsets.log_start.min(high_watermark));
        Ends { log_end: self.offsets.log_end, high_watermark, last_stable_offset }
    }

    /// Records that `epoch` begins at `start`. Returns whether the epoch cache changed.
    pub(crate) fn assign_epoch(&mut self, epoch: LeaderEpoch, start: Offset) -> bool {
        self.epochs.assign(epoch, start)
    }

    /// Reserves `count` offsets from `base` for an append. `base` is at or after the next free offset.
    pub(crate) fn reserve(&mut self, base: Offset, count: i64) {
        assert!(base >= self.offsets.next && count > 0, "{base} {count} {:?}", self.offsets);
        self.offsets.next = base + count;
    }

    /// Releases the offsets of appends in flight, which have failed, and the epochs that would have begun among them.
    pub(crate) fn unreserve(&mut self) {
        self.epochs.truncate_from_end(self.offsets.log_end + 1);
        self.offsets.next = self.offsets.log_end;
    }

    /// Records that a reserved batch is in the page cache.
    pub(crate) fn appended(&mut self, base: Offset, summary: &BatchSummary, now: MonoTime) {
        self.offsets.log_end = summary.last_from(base) + 1;
        self.producers.replay(base, summary, now);
    }

    /// Records that everything below `to` is durable. The flush may be older than a truncation, so the log's end limits it.
    pub(crate) fn flushed(&mut self, to: Offset) {
        let to = to.min(self.offsets.log_end);
        self.offsets.flushed_end = self.offsets.flushed_end.max(to);
    }

    /// Sets the high watermark, which must be within the log. Returns whether it changed.
    pub(crate) fn set_high_watermark(&mut self, to: Offset) -> bool {
        assert!(to >= self.offsets.log_start && to <= self.offsets.log_end, "{to} {:?}", self.offsets);
        if to == self.offsets.high_watermark {
            return false;
        }
        self.offsets.high_watermark = to;
        self.producers.settle(to);
        true
    }

    /// Moves the log's start up to `to`, but not beyond the high watermark. Returns `None` if it did not move, and
    /// otherwise whether the epoch cache changed.
    pub(crate) fn advance_log_start(&mut self, to: Offset) -> Option<bool> {
        let to = to.min(self.offsets.high_watermark);
        if to <= self.offsets.log_start {
            return None;
        }
        self.offsets.log_start = to;
        self.local_start = self.local_start.max(to);
        self.offsets.flushed_end = self.offsets.flushed_end.max(to);
        Some(self.epochs.truncate_from_start(to))
    }

    /// Truncates the log to `to`, which must be within it. There must be no appends in flight. The producers change first
    /// and the offsets last, so that the first unstable offset is never beyond the end (KAFKA-12153).
    pub(crate) fn truncate_to(&mut self, to: Offset) -> Truncation {
        let offsets = &mut self.offsets;
        assert!(
            to >= self.local_start && to <= offsets.log_end && offsets.next == offsets.log_end,
            "truncation to {to} of {offsets:?}"
        );
        let is_late = self.producers.first_unstable_offset().is_some_and(|first| first >= to) && planted(Bug::L10);
        let producers_lost = self.producers.reaches(to) && !is_late;
        if producers_lost {
            self.producers.clear();
        }
        let epochs_changed = self.epochs.truncate_from_end(to);
        offsets.high_watermark = offsets.high_watermark.min(to);
        offsets.flushed_end = offsets.flushed_end.min(to);
        offsets.log_end = to;
        offsets.next = to;
        Truncation { epochs_changed, producers_lost }
    }

    /// Removes all records. The log then starts and ends at `offset`, and so does the high watermark (KAFKA-9491). Returns
    /// whether the epoch cache changed.
    pub(crate) fn truncate_fully_and_start_at(&mut self, offset: Offset) -> bool {
        self.producers.clear();
        self.local_start = offset;
        let former = std::mem::replace(&mut self.offsets, LogOffsets::empty_at(offset));
        if former.high_watermark < offset && planted(Bug::R22) {
            self.offsets.high_watermark = former.high_watermark;
        }
        self.epochs.clear()
    }

    /// Takes over the producers that were rebuilt from disk, unless they include batches beyond this log's end.
    pub(crate) fn restore_producers(&mut self, producers: ProducerState) {
        self.producers = producers;
        if self.producers.reaches(self.offsets.log_end) {
            self.producers.clear();
        }
        self.producers.settle(self.offsets.high_watermark);
    }

    pub(crate) fn expire_producers(&mut self, now: MonoTime, expiration: std::time::Duration) {
        self.producers.expire(now, expiration);
    }

    /// Panics if the parts contradict each other.
    pub fn check_invariants(&self) {
        self.check_without_producers();
        self.producers.check_entries(self.offsets.log_end);
    }

    pub(crate) fn check_without_producers(&self) {
        self.offsets.check_invariants();
        let (local_start, LogOffsets { log_start, high_watermark, .. }) = (self.local_start, self.offsets);
        assert!((log_start..=high_watermark).contains(&local_start), "local start {local_start}: {:?}", self.offsets);
        self.epochs.check_invariants();
        self.producers.check_ended(self.offsets.high_watermark);
        if let (Some(first), Some(last)) = (self.epochs.entries().first(), self.epochs.entries().last()) {
            assert!(last.start <= self.offsets.next, "epoch beyond the log: {last:?} {:?}", self.offsets);
            assert!(
                self.offsets.log_start == self.offsets.log_end || first.start <= self.offsets.log_start,
                "records before the first epoch: {first:?} {:?}",
                self.offsets
            );
        } else {
            assert!(self.offsets.log_start == self.offsets.log_end, "records without an epoch: {:?}", self.offsets);
        }
    }
}
