//! The metadata log without its bytes: start, end, flushed end, and the start of each epoch.

use super::{FetchOutcome, LogRange, Output};
use broker_types::{LeaderEpoch, Offset, OffsetAndEpoch};

/// The start of one epoch in the log.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct EpochStart {
    pub epoch: LeaderEpoch,
    pub start: Offset,
}

/// A log without its bytes. It changes when the machine outputs a change, not when the driver has executed it. The
/// driver executes outputs in order, so each output finds the log in the right state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogView {
    /// First offset, inclusive. Earlier records are in a snapshot. At most `end`.
    start: Offset,
    /// Epoch of the record before `start`; 0 if there was none.
    epoch_before_start: LeaderEpoch,
    /// Log end offset, exclusive.
    end: Offset,
    /// End of the flushed part, exclusive. At most `end`.
    flushed: Offset,
    /// The flushed end after the current flush. Decreases when the log is truncated meanwhile.
    flushing: Option<Offset>,
    /// Whether anything was appended or truncated since the last flush started.
    unsynced: bool,
    /// The start of each epoch, oldest first. Epochs and starts both strictly increase; all starts are below `end`.
    epochs: Vec<EpochStart>,
    /// The newest snapshot. It does not end below `start`.
    snapshot: OffsetAndEpoch,
}

impl LogView {
    #[must_use]
    pub fn empty() -> Self {
        LogView::recovered(
            OffsetAndEpoch { offset: Offset::ZERO, epoch: LeaderEpoch(0) },
            Offset::ZERO,
            Offset::ZERO,
            Vec::new(),
        )
    }

    /// A log after recovery. `start` is its first offset and the epoch of the record before it (0 if there was none).
    /// `end` is exclusive. `flushed` is `end` if recovery has synced the log, otherwise the recovery point. `epochs`
    /// come from the batches or the leader-epoch checkpoint; entries that contradict the others are ignored.
    #[must_use]
    pub fn recovered(start: OffsetAndEpoch, end: Offset, flushed: Offset, epochs: Vec<EpochStart>) -> Self {
        let end = end.max(start.offset);
        let mut kept: Vec<EpochStart> = Vec::with_capacity(epochs.len());
        for entry in epochs {
            let follows = kept.last().is_none_or(|last| last.epoch < entry.epoch && last.start < entry.start);
            if follows && entry.start < end {
                kept.push(entry);
            }
        }
        LogView {
            start: start.offset,
            epoch_before_start: start.epoch,
            end,
            flushed: flushed.clamp(start.offset, end),
            flushing: None,
            unsynced: flushed < end,
            epochs: kept,
            snapshot: start,
        }
    }

    /// First offset, inclusive.
    #[must_use]
    pub fn start(&self) -> Offset {
        self.start
    }

    /// Log end offset, exclusive.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.end
    }

    /// End of the flushed part, exclusive.
    #[must_use]
    pub fn flushed_end(&self) -> Offset {
        self.flushed
    }

    /// Epoch of the last record; 0 for an empty log.
    #[must_use]
    pub fn last_epoch(&self) -> LeaderEpoch {
        self.epochs.last().map_or(self.epoch_before_start, |last| last.epoch)
    }

    /// The log's position as elections compare it.
    #[must_use]
    pub fn end_and_epoch(&self) -> OffsetAndEpoch {
        OffsetAndEpoch { offset: self.end, epoch: self.last_epoch() }
    }

    /// The start of each epoch, oldest first.
    #[must_use]
    pub fn epochs(&self) -> &[EpochStart] {
        &self.epochs
    }

    /// The largest epoch of the log that is at most `epoch`, and its end, exclusive. If there is none: the log start.
    #[must_use]
    pub(crate) fn end_for_epoch(&self, epoch: LeaderEpoch) -> OffsetAndEpoch {
        let after = self.epochs.partition_point(|entry| entry.epoch <= epoch);
        let end = self.epochs.get(after).map_or(self.end, |next| next.start);
        match after.checked_sub(1).and_then(|at| self.epochs.get(at)) {
            Some(entry) => OffsetAndEpoch { offset: end, epoch: entry.epoch },
            // The log can continue in the epoch of its snapshot, which has no entry.
            None if epoch >= self.epoch_before_start => OffsetAndEpoch { offset: end, epoch: self.epoch_before_start },
            None => OffsetAndEpoch { offset: self.start, epoch: self.epoch_before_start },
        }
    }

    /// The leader's response to a replica whose log ends at `asked`.
    pub(super) fn read_after(&self, asked: OffsetAndEpoch) -> FetchOutcome<LogRange> {
        let nothing_yet = asked.offset == Offset::ZERO && asked.epoch == LeaderEpoch(0);
        if !(nothing_yet && self.start == Offset::ZERO) {
            let at_start = asked.offset == self.start && asked.epoch == self.epoch_before_start;
            // With an older epoch, the two logs differ somewhere below the start.
            let differs_below = asked.epoch < self.epoch_before_start || asked.offset == self.start && !at_start;
            if asked.offset < self.start || differs_below && self.start > Offset::ZERO {
                return FetchOutcome::Snapshot(self.snapshot);
            }
            let shared = self.end_for_epoch(asked.epoch);
            if shared.epoch != asked.epoch || shared.offset < asked.offset {
                return FetchOutcome::Diverging(shared);
            }
        }
        if asked.offset < self.end {
            FetchOutcome::Records(LogRange { from: asked.offset, to: self.end })
        } else {
            FetchOutcome::Nothing
        }
    }

    /// Whether the log has the last record of a snapshot, and so all before it.
    #[must_use]
    pub fn has(&self, snapshot: OffsetAndEpoch) -> bool {
        let own = self.end_for_epoch(snapshot.epoch);
        own.epoch == snapshot.epoch && snapshot.offset <= own.offset
    }

    pub(super) fn add_snapshot(&mut self, snapshot: OffsetAndEpoch) {
        if snapshot.offset > self.snapshot.offset {
            self.snapshot = snapshot;
        }
    }

    /// Forgets the records below the end of a snapshot. The entry of its epoch stays, because the log may continue in it.
    pub(super) fn advance_start(&mut self, snapshot: OffsetAndEpoch) {
        if snapshot.offset > self.start {
            (self.start, self.epoch_before_start) = (snapshot.offset, snapshot.epoch);
            self.flushed = self.flushed.max(snapshot.offset);
            self.epochs.retain(|entry| entry.epoch >= snapshot.epoch);
            self.add_snapshot(snapshot);
        }
    }

    /// Removes all records. The log continues at the end of a snapshot.
    pub(super) fn restart_at(&mut self, snapshot: OffsetAndEpoch) {
        let flushing = self.flushing.map(|end| end.min(snapshot.offset));
        *self = LogView { flushing, ..LogView::recovered(snapshot, snapshot.offset, snapshot.offset, Vec::new()) };
    }

    /// Whether the whole log is on disk.
    pub(super) fn is_flushed(&self) -> bool {
        !self.unsynced && self.flushing.is_none()
    }

    /// Appends `count` records of `epoch`. Returns the new end.
    pub(super) fn append(&mut self, epoch: LeaderEpoch, count: i64) -> Offset {
        assert!(count > 0 && epoch >= self.last_epoch(), "append of {count} in {epoch:?} to {self:?}");
        if self.last_epoch() < epoch {
            self.epochs.push(EpochStart { epoch, start: self.end });
        }
        self.end += count;
        self.unsynced = true;
        self.end
    }

    /// Removes everything from `to` on.
    pub(super) fn truncate(&mut self, to: Offset) {
        assert!(self.start <= to && to < self.end, "truncate to {to}: {self:?}");
        self.epochs.retain(|entry| entry.start < to);
        self.end = to;
        self.flushed = self.flushed.min(to);
        // The current flush covers only records that existed when it started, not those appended in their place.
        self.flushing = self.flushing.map(|end| end.min(to));
        self.unsynced = true;
    }

    /// Starts a flush if one is needed and none is running.
    pub(super) fn maybe_flush(&mut self, out: &mut Vec<Output>) {
        if self.unsynced && self.flushing.is_none() {
            self.unsynced = false;
            self.flushing = Some(self.end);
            out.push(Output::Flush { to: self.end });
        }
    }

    /// The current flush is done.
    pub(super) fn flushed(&mut self) {
        if let Some(end) = self.flushing.take() {
            self.flushed = self.flushed.max(end);
        }
    }

    pub(super) fn check_invariants(&self) {
        let LogView { start, end, flushed, flushing, epochs, .. } = self;
        assert!(start <= flushed && flushed <= end, "flushed end outside of the log: {self:?}");
        assert!(flushing.is_none_or(|flushing| flushing <= *end), "flushing above the end: {self:?}");
        assert!(!self.is_flushed() || flushed == end, "no flush is due, but the log is not flushed: {self:?}");
        let rising = epochs.windows(2).all(|pair| pair[0].epoch < pair[1].epoch && pair[0].start < pair[1].start);
        assert!(rising && epochs.last().is_none_or(|last| last.start < *end), "epochs out of order: {self:?}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(offset: i64, epoch: i32) -> OffsetAndEpoch {
        OffsetAndEpoch { offset: Offset(offset), epoch: LeaderEpoch(epoch) }
    }

    #[test]
    fn a_log_can_continue_in_the_epoch_of_its_snapshot() {
        let mut log = LogView::empty();
        log.restart_at(at(115, 1));
        log.append(LeaderEpoch(1), 15);
        log.append(LeaderEpoch(2), 1);
        assert_eq!(log.read_after(at(130, 1)), FetchOutcome::Records(LogRange { from: Offset(130), to: Offset(131) }));
        assert_eq!(log.read_after(at(132, 1)), FetchOutcome::Diverging(at(130, 1)));
        assert_eq!(log.read_after(at(114, 1)), FetchOutcome::Snapshot(at(115, 1)));
        assert_eq!([at(130, 1), at(131, 1), at(131, 2)].map(|end| log.has(end)), [true, false, true]);
    }

    #[test]
    fn a_flush_does_not_cover_records_appended_after_a_truncation() {
        let mut log = LogView::recovered(
            at(0, 0),
            Offset(10),
            Offset(10),
            vec![EpochStart { epoch: LeaderEpoch(1), start: Offset(0) }],
        );
        log.append(LeaderEpoch(2), 5);
        let mut out = Vec::new();
        log.maybe_flush(&mut out);
        log.truncate(Offset(8));
        log.append(LeaderEpoch(3), 5);
        log.flushed();
        log.check_invariants();
        assert_eq!((log.flushed_end(), log.end(), log.is_flushed()), (Offset(8), Offset(13), false));
    }

    #[test]
    fn a_fetch_below_the_log_start_is_answered_with_the_snapshot_id() {
        let log = LogView::recovered(
            at(20, 2),
            Offset(30),
            Offset(30),
            vec![EpochStart { epoch: LeaderEpoch(2), start: Offset(20) }],
        );
        for (asked, outcome) in [
            (at(0, 0), FetchOutcome::Snapshot(at(20, 2))),
            (at(19, 2), FetchOutcome::Snapshot(at(20, 2))),
            (at(20, 1), FetchOutcome::Snapshot(at(20, 2))),
            (at(20, 2), FetchOutcome::Records(LogRange { from: Offset(20), to: Offset(30) })),
            (at(25, 1), FetchOutcome::Snapshot(at(20, 2))),
            (at(31, 2), FetchOutcome::Diverging(at(30, 2))),
            (at(30, 2), FetchOutcome::Nothing),
        ] {
            assert_eq!(log.read_after(asked), outcome, "{asked:?}");
        }
    }
}
