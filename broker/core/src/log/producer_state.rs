//! The last batches of each idempotent producer, which make retries harmless (KIP-98, KIP-360).
//!
//! For each producer id this keeps the epoch and the last five batches, because a producer may have five requests in flight
//! and may retry any of them (KAFKA-5494). A repeated batch is answered with its old offset, the next one in sequence is
//! appended, and anything else is refused.
//!
//! [`ProducerState::check`] changes nothing. [`ProducerState::replay`] updates the state once the batch is in the log
//! (KAFKA-6683). Leaders, followers and recovery all use it, so a new leader has the same state as the old one.
//!
//! Kafka expires idle producers by comparing record timestamps with the wall clock. Here `producer.id.expiration.ms` counts on
//! the monotonic clock, from when this broker last saw the producer. Otherwise a clock that jumps or an old timestamp could
//! make a retry look new.

use super::LogOffsets;
use broker_planted::{Bug, planted};
use broker_types::lean::LeanMap;
use broker_types::{
    AbortedTransaction, BatchSummary, EndTransactionMarker, ErrorCode, LeaderEpoch, MonoTime, Offset, ProducerEpoch,
    ProducerId, ProducerStamp, increment_sequence,
};
use std::time::Duration;

/// The number of batches kept per producer: as many as an idempotent producer may have in flight.
pub const WINDOW: usize = 5;

/// What is needed to recognize a retry of an appended batch.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct BatchRecord {
    /// Sequence number of its first record.
    pub first_sequence: i32,
    /// Sequence number of its last record.
    pub last_sequence: i32,
    /// Offset of its last record, inclusive.
    pub last_offset: Offset,
    /// Last offset minus base offset.
    pub offset_delta: i32,
    /// Its largest timestamp, in milliseconds.
    pub timestamp: i64,
}

impl BatchRecord {
    #[must_use]
    pub fn base_offset(&self) -> Offset {
        self.last_offset + -i64::from(self.offset_delta)
    }
}

/// The state of one producer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct ProducerEntry {
    /// The newest epoch with a batch in the log.
    pub epoch: ProducerEpoch,
    /// The last batches of that epoch, oldest first. Unused slots at the end are zero.
    window: [BatchRecord; WINDOW],
    /// The number of used slots.
    used: u8,
    /// The offset of the last record, which may be a control record. A snapshot does not keep that of a control record.
    pub last_offset: Offset,
    /// The largest timestamp of the last batch, in milliseconds.
    pub last_timestamp: i64,
    /// The first offset of its open transaction.
    pub transaction_start: Option<Offset>,
    /// The epoch of the transaction coordinator that wrote its last marker.
    pub coordinator_epoch: Option<LeaderEpoch>,
    /// When this broker last saw one of its batches, or loaded the producer after a restart.
    pub last_seen: MonoTime,
    /// How long it had been idle when it was loaded.
    idle_before: Duration,
}

/// One entry of a producer snapshot. Kafka's file format keeps only the last batch.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct ProducerSnapshotRow {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
    /// The sequence number of its last record; `None` (-1) if this epoch has none.
    pub last_sequence: Option<i32>,
    /// The offset of its last record; `None` (-1) likewise.
    pub last_offset: Option<Offset>,
    /// Last offset minus base offset of the last batch.
    pub offset_delta: i32,
    /// Its largest timestamp, milliseconds.
    pub timestamp: i64,
    /// The epoch of the transaction coordinator that wrote its last marker.
    pub coordinator_epoch: Option<LeaderEpoch>,
    /// The first offset of its open transaction.
    pub transaction_start: Option<Offset>,
}

/// The origin of an append on a leader.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum AppendOrigin {
    /// A producer: its sequence numbers are checked, and control batches are refused.
    Client,
    /// A coordinator on this broker, which writes its own records, without sequence numbers.
    Coordinator,
    /// A transaction coordinator, which ends a transaction with a marker.
    Marker {
        /// The `transaction.version` that the client used. From 2 on, each of its transactions has an epoch of its own.
        version: i8,
    },
}

/// The result of [`ProducerState::check`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum SequenceCheck {
    /// The batch is the next in sequence.
    Append,
    /// The batch is the next in sequence and begins a transaction in this log, which the coordinator must confirm first (KIP-890).
    Begin {
        /// The log has batches or markers of the producer. Otherwise, any sequence number is accepted.
        is_known: bool,
    },
    /// The batch is already in the log, at these offsets.
    Duplicate {
        base: Offset,
        /// Inclusive.
        last: Offset,
    },
}

impl ProducerEntry {
    fn new(epoch: ProducerEpoch, now: MonoTime) -> Self {
        ProducerEntry {
            epoch,
            window: [BatchRecord::default(); WINDOW],
            used: 0,
            last_offset: Offset::ZERO,
            last_timestamp: -1,
            transaction_start: None,
            coordinator_epoch: None,
            last_seen: now,
            idle_before: Duration::ZERO,
        }
    }

    /// The last batches, oldest first.
    #[must_use]
    pub fn batches(&self) -> &[BatchRecord] {
        &self.window[..usize::from(self.used)]
    }

    fn remember(&mut self, batch: BatchRecord) {
        if usize::from(self.used) == WINDOW {
            self.window.copy_within(1.., 0);
            self.window[WINDOW - 1] = batch;
        } else {
            self.window[usize::from(self.used)] = batch;
            self.used += 1;
        }
    }

    fn forget_batches(&mut self) {
        self.window = [BatchRecord::default(); WINDOW];
        self.used = 0;
    }

    /// Records that `summary` is in the log at `base`.
    fn apply(&mut self, base: Offset, summary: &BatchSummary, stamp: ProducerStamp, now: MonoTime) {
        if stamp.epoch != self.epoch {
            self.epoch = stamp.epoch;
            self.forget_batches();
        }
        let last_offset = summary.last_from(base);
        self.last_offset = last_offset;
        self.last_timestamp = summary.max_timestamp;
        (self.last_seen, self.idle_before) = (now, Duration::ZERO);
        if summary.is_control {
            self.transaction_start = None;
            self.coordinator_epoch = summary.marker.map(|marker| marker.coordinator_epoch).or(self.coordinator_epoch);
            return;
        }
        if summary.is_transactional && self.transaction_start.is_none() {
            self.transaction_start = Some(base);
        }
        if let Some(first_sequence) = stamp.base_sequence {
            self.remember(BatchRecord {
                first_sequence,
                last_sequence: increment_sequence(first_sequence, summary.last_offset_delta),
                last_offset,
                offset_delta: summary.last_offset_delta,
                timestamp: summary.max_timestamp,
            });
        }
    }

    fn duplicate_of(&self, summary: &BatchSummary, stamp: ProducerStamp) -> Option<&BatchRecord> {
        let last_sequence = stamp.last_sequence(summary.last_offset_delta)?;
        self.batches().iter().find(|batch| {
            self.epoch == stamp.epoch
                && Some(batch.first_sequence) == stamp.base_sequence
                && batch.last_sequence == last_sequence
                && (self.batches().last() == Some(batch) || !planted(Bug::T01))
        })
    }
}

/// All producers of one log, as of the log's end.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct ProducerState {
    producers: LeanMap<ProducerId, ProducerEntry>,
    /// Open transactions, by first offset.
    open: LeanMap<Offset, ProducerId>,
    /// Transactions whose end marker is not committed yet: first offset and offset of the marker. They still limit the last
    /// stable offset. Otherwise a reader could see a transaction whose end may yet be lost.
    ended: LeanMap<Offset, Offset>,
    /// No batch at or after this offset has changed the state. The entries cannot show that: a snapshot does not contain the
    /// offsets of markers, and producers expire.
    end: Offset,
}

impl ProducerState {
    /// Loads the snapshot of a log as of `end`. It contains only the last batch of each producer, and no transaction that has
    /// ended. Replay the log after it for the rest.
    #[must_use]
    pub fn from_snapshot(end: Offset, rows: impl IntoIterator<Item = ProducerSnapshotRow>, now: MonoTime) -> Self {
        let state = ProducerState::from_rows(rows, now);
        ProducerState { end: end.max(state.end), ..state }
    }

    /// Loads the entries of a snapshot. For a log that can be truncated, use [`ProducerState::from_snapshot`].
    #[must_use]
    pub fn from_rows(rows: impl IntoIterator<Item = ProducerSnapshotRow>, now: MonoTime) -> Self {
        let mut state = ProducerState::default();
        for row in rows {
            let mut entry = ProducerEntry::new(row.epoch, now);
            entry.last_timestamp = row.timestamp;
            entry.transaction_start = row.transaction_start;
            entry.coordinator_epoch = row.coordinator_epoch;
            if let (Some(last_sequence), Some(last_offset)) = (row.last_sequence, row.last_offset) {
                entry.last_offset = last_offset;
                state.end = state.end.max(Offset(last_offset.0.saturating_add(1)));
                entry.remember(BatchRecord {
                    first_sequence: decrement_sequence(last_sequence, row.offset_delta),
                    last_sequence,
                    last_offset,
                    offset_delta: row.offset_delta,
                    timestamp: row.timestamp,
                });
            }
            if let Some(start) = row.transaction_start {
                state.open.insert(start, row.id);
            }
            state.producers.insert(row.id, entry);
        }
        state
    }

    /// Counts time before a producer was loaded towards its expiry.
    pub fn set_idle_before(&mut self, id: ProducerId, idle: Duration) {
        self.producers.entry(id).and_modify(|entry| entry.idle_before = idle);
    }

    /// The entries of a snapshot, by producer id.
    pub fn rows(&self) -> impl Iterator<Item = ProducerSnapshotRow> + '_ {
        self.producers.iter().map(|(id, entry)| {
            let last = entry.batches().last();
            ProducerSnapshotRow {
                id: *id,
                epoch: entry.epoch,
                last_sequence: last.map(|batch| batch.last_sequence),
                last_offset: last.map(|batch| batch.last_offset),
                offset_delta: last.map_or(0, |batch| batch.offset_delta),
                timestamp: entry.last_timestamp,
                coordinator_epoch: entry.coordinator_epoch,
                transaction_start: entry.transaction_start,
            }
        })
    }

    #[must_use]
    pub fn get(&self, id: ProducerId) -> Option<&ProducerEntry> {
        self.producers.get(&id)
    }

    pub fn entries(&self) -> impl Iterator<Item = (ProducerId, &ProducerEntry)> {
        self.producers.iter().map(|(id, entry)| (*id, entry))
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.producers.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty()
    }

    /// Checks whether a leader may append `summary`. `in_flight` are the appends in flight with their base offsets, in order;
    /// they count as if they were in the log.
    ///
    /// As in Kafka, an unknown producer may start at any sequence number, because retention may have removed its earlier
    /// records.
    ///
    /// # Errors
    /// INVALID_PRODUCER_EPOCH for an epoch older than the log's; OUT_OF_ORDER_SEQUENCE_NUMBER for a gap, a batch older
    /// than the window, or a new epoch that does not begin at 0; INVALID_TXN_STATE for a plain batch inside a
    /// transaction; INVALID_RECORD for a client's batch with a producer id but no sequence, and for an invalid marker;
    /// TRANSACTION_COORDINATOR_FENCED for a marker of an earlier coordinator.
    pub fn check<'a>(
        &self,
        summary: &BatchSummary,
        origin: AppendOrigin,
        in_flight: impl Iterator<Item = (Offset, &'a BatchSummary)>,
    ) -> Result<SequenceCheck, ErrorCode> {
        let Some(stamp) = summary.producer else { return Ok(SequenceCheck::Append) };
        check_entry(self.entry_after(stamp, in_flight).as_ref(), summary, stamp, origin)
    }

    /// Whether a transaction of the producer is open, after the appends in flight.
    ///
    /// # Errors
    /// INVALID_PRODUCER_EPOCH for an epoch older than the log's.
    pub fn is_in_transaction<'a>(
        &self,
        producer: ProducerStamp,
        in_flight: impl Iterator<Item = (Offset, &'a BatchSummary)>,
    ) -> Result<bool, ErrorCode> {
        match self.entry_after(producer, in_flight) {
            Some(entry) if producer.epoch < entry.epoch => Err(ErrorCode::InvalidProducerEpoch),
            Some(entry) => Ok(entry.transaction_start.is_some() && entry.epoch == producer.epoch),
            None => Ok(false),
        }
    }

    /// The state of a producer as if the appends in flight were in the log.
    pub(crate) fn entry_after<'a>(
        &self,
        producer: ProducerStamp,
        in_flight: impl Iterator<Item = (Offset, &'a BatchSummary)>,
    ) -> Option<ProducerEntry> {
        let mut entry = self.producers.get(&producer.id).copied();
        for (base, other) in in_flight {
            if let Some(theirs) = other.producer.filter(|theirs| theirs.id == producer.id) {
                entry.get_or_insert_with(|| ProducerEntry::new(theirs.epoch, MonoTime::default())).apply(
                    base,
                    other,
                    theirs,
                    MonoTime::default(),
                );
            }
        }
        entry
    }

    /// Returns what the index of aborted transactions needs if `summary` is appended at `base`, after the appends in flight.
    pub fn aborted_by<'a>(
        &self,
        base: Offset,
        summary: &BatchSummary,
        in_flight: impl Iterator<Item = (Offset, &'a BatchSummary)>,
    ) -> Option<AbortedTransaction> {
        let (stamp, marker) = (summary.producer?, summary.marker?);
        if marker.commit {
            return None;
        }
        let mut first = self.producers.get(&stamp.id).and_then(|entry| entry.transaction_start);
        let mut unstable = self.open.iter().find(|(_, id)| **id != stamp.id).map(|(start, _)| *start);
        for (at, other) in in_flight.filter(|(_, other)| other.is_transactional) {
            if other.producer.is_none_or(|other| other.id != stamp.id) {
                // It may have ended as well. A lower offset only makes readers search longer.
                unstable.get_or_insert(at);
            } else if other.is_control {
                first = None;
            } else {
                first.get_or_insert(at);
            }
        }
        Some(AbortedTransaction {
            producer: stamp.id,
            first: first?,
            marker: base,
            last_stable_offset: unstable.unwrap_or(base + 1),
        })
    }

    /// Records that `summary` is in the log at `base`.
    pub fn replay(&mut self, base: Offset, summary: &BatchSummary, now: MonoTime) {
        let Some(stamp) = summary.producer else { return };
        let entry = self.producers.entry(stamp.id).or_insert_with(|| ProducerEntry::new(stamp.epoch, now));
        self.end = self.end.max(summary.last_from(base) + 1);
        let before = entry.transaction_start;
        entry.apply(base, summary, stamp, now);
        match (before, entry.transaction_start) {
            (None, Some(start)) => {
                self.open.insert(start, stamp.id);
            }
            (Some(start), None) => {
                self.open.remove(&start);
                self.ended.insert(start, summary.last_from(base));
            }
            _ => {}
        }
    }

    /// The first offset of the earliest transaction that is open or whose end is not committed yet.
    #[must_use]
    pub fn first_unstable_offset(&self) -> Option<Offset> {
        let open = self.open.first_key_value().map(|(start, _)| *start);
        let ended = self.ended.first_key_value().map(|(start, _)| *start);
        match (open, ended) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        }
    }

    /// Removes the ended transactions whose marker is now below the high watermark.
    pub fn settle(&mut self, high_watermark: Offset) {
        if !self.ended.is_empty() {
            self.ended.retain(|_, marker| *marker >= high_watermark);
        }
    }

    /// Whether this state may include batches at or after `end`. After a truncation to `end` it must then be rebuilt from disk,
    /// because it does not contain the batches before the last five.
    #[must_use]
    pub fn reaches(&self, end: Offset) -> bool {
        self.end > end
    }

    /// Whether a producer has an open transaction and has not written for longer than `limit`.
    #[must_use]
    pub fn has_late_transaction(&self, now: MonoTime, limit: Duration) -> bool {
        !self.open.is_empty()
            && self
                .producers
                .values()
                .any(|entry| entry.transaction_start.is_some() && now.since(entry.last_seen) > limit)
    }

    /// Removes the producers that have been idle for `expiration`, except those whose transaction may still limit readers.
    pub fn expire(&mut self, now: MonoTime, expiration: Duration) {
        let uncommitted = self.ended.values().min();
        self.producers.retain(|_, entry| {
            entry.transaction_start.is_some()
                || uncommitted.is_some_and(|marker| entry.last_offset >= *marker)
                || now.since(entry.last_seen) + entry.idle_before < expiration
        });
    }

    pub fn clear(&mut self) {
        *self = ProducerState::default();
    }

    /// Panics if anything is beyond the log's end, or if batches or transactions contradict each other.
    pub fn check_invariants(&self, offsets: &LogOffsets) {
        self.check_ended(offsets.high_watermark);
        self.check_entries(offsets.log_end);
    }

    pub(crate) fn check_ended(&self, high_watermark: Offset) {
        assert!(
            self.ended.values().all(|marker| *marker >= high_watermark),
            "transactions whose end is committed limit readers: {:?}, high watermark {high_watermark}",
            self.ended
        );
    }

    pub(crate) fn check_entries(&self, log_end: Offset) {
        for (id, entry) in &self.producers {
            assert!(
                entry.last_offset < log_end || entry.last_offset == Offset::ZERO,
                "producer {id} beyond the log end {log_end}: {entry:?}"
            );
            for pair in entry.batches().windows(2) {
                assert!(pair[0].last_offset < pair[1].base_offset(), "producer {id}: window out of order: {entry:?}");
            }
            if let Some(start) = entry.transaction_start {
                assert!(
                    self.open.get(&start) == Some(id),
                    "producer {id}: transaction at {start} is not listed as open"
                );
            }
        }
        for (start, id) in &self.open {
            let entry = self.producers.get(id);
            assert!(
                entry.is_some_and(|entry| entry.transaction_start == Some(*start)),
                "open transaction at {start} has no producer {id}: {entry:?}"
            );
        }
    }
}

fn check_entry(
    entry: Option<&ProducerEntry>,
    summary: &BatchSummary,
    stamp: ProducerStamp,
    origin: AppendOrigin,
) -> Result<SequenceCheck, ErrorCode> {
    if let AppendOrigin::Marker { version } = origin {
        let marker = summary.marker.ok_or(ErrorCode::InvalidRecord)?;
        return entry
            .map_or(Ok(()), |entry| check_marker(entry, marker, stamp.epoch, version))
            .map(|()| SequenceCheck::Append);
    }
    if origin == AppendOrigin::Client && (summary.is_control || stamp.base_sequence.is_none()) {
        return Err(ErrorCode::InvalidRecord);
    }
    let append = match entry {
        Some(entry) if entry.transaction_start.is_some() && entry.epoch == stamp.epoch => SequenceCheck::Append,
        _ if summary.is_transactional && !summary.is_control => SequenceCheck::Begin { is_known: entry.is_some() },
        _ => SequenceCheck::Append,
    };
    let Some(entry) = entry else { return Ok(append) };
    if origin == AppendOrigin::Client
        && let Some(batch) = entry.duplicate_of(summary, stamp)
    {
        return Ok(SequenceCheck::Duplicate { base: batch.base_offset(), last: batch.last_offset });
    }
    if stamp.epoch < entry.epoch {
        return Err(ErrorCode::InvalidProducerEpoch);
    }
    if let (AppendOrigin::Client, Some(first)) = (origin, stamp.base_sequence) {
        let expected = match entry.batches().last() {
            Some(last) if stamp.epoch == entry.epoch => increment_sequence(last.last_sequence, 1),
            // A new epoch starts at 0, and so does an epoch that only has a transaction marker so far.
            _ => 0,
        };
        if first != expected {
            return Err(ErrorCode::OutOfOrderSequenceNumber);
        }
    }
    if entry.transaction_start.is_some() && !summary.is_transactional {
        return Err(ErrorCode::InvalidTxnState);
    }
    Ok(append)
}

/// A marker of an old coordinator or for an old transaction may arrive late. It must not end the present transaction
/// (KAFKA-19446). The coordinator repeats a marker if it did not receive the response, so an equal one is accepted
/// (KAFKA-19999).
fn check_marker(
    entry: &ProducerEntry,
    marker: EndTransactionMarker,
    epoch: ProducerEpoch,
    version: i8,
) -> Result<(), ErrorCode> {
    if entry.coordinator_epoch.is_some_and(|known| known > marker.coordinator_epoch) {
        return Err(ErrorCode::TransactionCoordinatorFenced);
    }
    let is_repeat = epoch == entry.epoch && (version < 2 || entry.transaction_start.is_none());
    if epoch > entry.epoch || is_repeat { Ok(()) } else { Err(ErrorCode::InvalidProducerEpoch) }
}

/// `sequence` minus `by`, wrapping from 0 to `i32::MAX`.
fn decrement_sequence(sequence: i32, by: i32) -> i32 {
    if sequence >= by { sequence - by } else { i32::MAX - (by - sequence) + 1 }
}
