//! Which leader wrote which part of a log.
//!
//! Each epoch has one entry with the offset at which it begins. A leader adds its entry when it is elected, before its first
//! record (KAFKA-7415). It can then report where every earlier epoch ended, even if it never writes. A follower adds an entry
//! with the first batch of an epoch.
//!
//! Epochs and offsets strictly increase. The last epoch may begin at the log's end, before its leader has written anything.
//!
//! One answer differs from Kafka's: for an epoch above all entries, the cache returns the largest one, where Kafka returns
//! "undefined". The rule is then always the same: the largest epoch not above the requested one.

use broker_types::{LeaderEpoch, Offset, OffsetAndEpoch};

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct EpochEntry {
    pub epoch: LeaderEpoch,
    /// The offset of its first record, or of the next record to be written if it has none.
    pub start: Offset,
}

/// The epochs of one log, oldest first.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct LeaderEpochCache {
    /// Strictly increasing in epoch and in start.
    entries: Vec<EpochEntry>,
}

impl LeaderEpochCache {
    /// Builds the cache from a checkpoint or a scan of the log, oldest first. If two entries contradict each other, the later
    /// one wins.
    #[must_use]
    pub fn from_entries(entries: impl IntoIterator<Item = (LeaderEpoch, Offset)>) -> Self {
        let mut cache = LeaderEpochCache::default();
        for (epoch, start) in entries {
            cache.assign(epoch, start);
        }
        cache
    }

    /// Oldest first.
    #[must_use]
    pub fn entries(&self) -> &[EpochEntry] {
        &self.entries
    }

    /// The newest epoch, with or without records.
    #[must_use]
    pub fn latest(&self) -> Option<LeaderEpoch> {
        self.entries.last().map(|entry| entry.epoch)
    }

    #[must_use]
    pub fn start_of(&self, epoch: LeaderEpoch) -> Option<Offset> {
        let index = self.entries.binary_search_by_key(&epoch, |entry| entry.epoch).ok()?;
        Some(self.entries[index].start)
    }

    /// The epoch of the record at `offset`, provided that the log contains one.
    #[must_use]
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let after = self.entries.partition_point(|entry| entry.start <= offset);
        Some(self.entries[after.checked_sub(1)?].epoch)
    }

    /// Records that `epoch` begins at `start`. Removes conflicting entries (a later epoch or a later start), which belong to
    /// records that were truncated. Does nothing for the newest epoch at or after its start. Returns whether anything
    /// changed.
    pub fn assign(&mut self, epoch: LeaderEpoch, start: Offset) -> bool {
        if let Some(last) = self.entries.last()
            && last.epoch == epoch
            && last.start <= start
        {
            return false;
        }
        self.entries.retain(|entry| entry.epoch < epoch && entry.start < start);
        self.entries.push(EpochEntry { epoch, start });
        true
    }

    /// Returns the largest epoch not above `asked`, and its end (exclusive) in a log that ends at `log_end`; `None` if the
    /// cache is empty.
    ///
    /// For an epoch below all entries, returns that epoch and the start of the first entry: its records are no longer in
    /// this log, and a log that has any beyond that start differs from this one.
    #[must_use]
    pub fn end_offset_for(&self, asked: LeaderEpoch, log_end: Offset) -> Option<OffsetAndEpoch> {
        let after = self.entries.partition_point(|entry| entry.epoch <= asked);
        let offset = match self.entries.get(after) {
            Some(next) => next.start,
            None if self.entries.is_empty() => return None,
            None => log_end,
        };
        let epoch = after.checked_sub(1).map_or(asked, |floor| self.entries[floor].epoch);
        Some(OffsetAndEpoch { offset, epoch })
    }

    /// Removes the epochs that begin at `end`, the log's new end, or later. This includes a last epoch without records, which
    /// must not survive the truncation (KAFKA-10706). Returns whether anything changed.
    pub fn truncate_from_end(&mut self, end: Offset) -> bool {
        let keep = self.entries.partition_point(|entry| entry.start < end);
        let changed = keep < self.entries.len();
        self.entries.truncate(keep);
        changed
    }

    /// Adapts the cache to a log that now starts at `start`: of the epochs that began there or earlier, only the last one
    /// remains, and begins at `start`. Returns whether anything changed.
    pub fn truncate_from_start(&mut self, start: Offset) -> bool {
        let begun = self.entries.partition_point(|entry| entry.start <= start);
        if begun == 0 || (begun == 1 && self.entries[0].start == start) {
            return false;
        }
        self.entries.drain(..begun - 1);
        self.entries[0].start = start;
        true
    }

    /// Returns whether anything changed.
    pub fn clear(&mut self) -> bool {
        let changed = !self.entries.is_empty();
        self.entries.clear();
        changed
    }

    /// Panics if epochs or starts do not strictly increase.
    pub fn check_invariants(&self) {
        for pair in self.entries.windows(2) {
            assert!(
                pair[0].epoch < pair[1].epoch && pair[0].start < pair[1].start,
                "leader epochs out of order: {:?}",
                self.entries
            );
        }
    }
}
