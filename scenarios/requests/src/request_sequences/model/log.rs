//! The records of one partition, and the sequence numbers of its producers.

use super::super::steps::{Batch, Identity, Move, Read, ReadLog, Record, Reply, Success, describe};
use super::{Checked, Required, Timing, expect_offset, is_error};
use crate::client::log_dirs::has_arrived;
use broker_types::ErrorCode;
use broker_types::lean::LeanMap;

/// A leader recognizes this many of a producer's last batches.
const REMEMBERED: usize = 5;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fate {
    Committed,
    Aborted,
    /// The record belongs to the open transaction of this producer.
    Open(usize),
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Entry {
    offset: i64,
    record: Record,
    fate: Fate,
}

/// A batch of an idempotent producer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Written {
    pub(super) sequence: i32,
    pub(super) records: Vec<Record>,
    offset: i64,
}

/// What a leader must do with a batch.
pub(super) enum Place {
    /// The log has it at `offset`. Unless the leader `must_recognize` it, an error is valid too.
    Duplicate {
        offset: i64,
        must_recognize: bool,
    },
    /// The leader may not know the producer any more. If it does, it has the batch at the offset `duplicate`.
    Forgotten {
        duplicate: Option<i64>,
    },
    New(Required),
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Log {
    entries: Vec<Entry>,
    pub(super) start: i64,
    /// The log end. Markers move it too, so the model adopts it from each snapshot.
    pub(super) end: i64,
    is_compacted: bool,
    batches: LeanMap<Identity, Vec<Written>>,
    /// The lowest sequence number that each producer has sent without an append, before its transaction had records
    /// here.
    unwritten: LeanMap<i64, i32>,
    /// The highest log start that a request has set.
    deleted_below: i64,
    /// A broker stores the log start only periodically, so the leader after a restart can have a lower one.
    may_move_start: bool,
    has_restarted: bool,
    /// The move that the present leader must finish.
    pub(super) pending_move: Option<Move>,
    /// A leader may have rebuilt the state of the producers from the records that it has copied to another directory.
    has_moved: bool,
}

impl Log {
    pub(super) fn new(is_compacted: bool) -> Self {
        Log { is_compacted, ..Log::default() }
    }

    /// The batches of one epoch of a producer, oldest first.
    pub(super) fn batches_of(&self, identity: Identity) -> &[Written] {
        self.batches.get(&identity).map_or(&[], Vec::as_slice)
    }

    pub(super) fn next_sequence(&self, identity: Identity) -> i32 {
        self.batches_of(identity).last().map_or(0, |last| last.sequence + last.records.len() as i32)
    }

    pub(super) fn place(&self, batch: &Batch) -> Place {
        if self.is_compacted && batch.records.iter().any(|record| record.key.is_none()) {
            return Place::New(Required::Error("a record for a compacted topic has no key"));
        }
        let Some((identity, sequence)) = batch.stamp else { return Place::New(Required::Success) };
        let newest_epoch = self.batches.keys().filter(|other| other.id == identity.id).map(|other| other.epoch).max();
        let is_current = newest_epoch <= Some(identity.epoch);

        let mut remembered = self.batches_of(identity).iter().rev().take(REMEMBERED);
        let same = remembered.find(|old| old.sequence == sequence && old.records.len() == batch.records.len());
        if self.may_have_forgotten(identity.id) {
            return Place::Forgotten { duplicate: same.map(|same| same.offset) };
        }
        if let Some(same) = same {
            // A snapshot has only the last batch of each producer, so a broker that has restarted may have forgotten
            // the others.
            let is_last = self.next_sequence(identity) == sequence + same.records.len() as i32;
            // A log that has moved lacks the batches that a deletion or the cleaner had removed.
            let may_lack_batch = self.has_moved && (self.is_compacted || same.offset < self.deleted_below);
            return Place::Duplicate {
                offset: same.offset,
                must_recognize: is_current && (is_last || !(self.has_restarted || may_lack_batch)),
            };
        }
        Place::New(if !is_current {
            Required::Error("the partition has a later epoch of its producer")
        } else if sequence == self.next_sequence(identity) {
            // While a leader verifies a transaction, it lets no batch overtake an earlier one, even a duplicate.
            Required::success_if(self.unwritten.get(&identity.id).is_none_or(|lowest| sequence <= *lowest))
        } else if newest_epoch.is_none() {
            // The partition may take any sequence number from a producer that it does not know.
            Required::Either
        } else {
            Required::Error("its sequence number is out of order")
        })
    }

    /// A replica that was down, or a log that has moved, knows only the producers of the records that it has copied
    /// (`producer-trimmed`).
    fn may_have_forgotten(&self, producer: i64) -> bool {
        let own = self.batches.iter().filter(|(identity, _)| identity.id == producer).flat_map(|(_, batches)| batches);
        (self.has_restarted || self.has_moved)
            && own.map(|batch| batch.offset).max().is_some_and(|last| last < self.deleted_below)
    }

    pub(super) fn append(&mut self, batch: &Batch, offset: i64) -> Checked {
        if offset < self.end {
            return Err(format!("a new batch got offset {offset}, but the log end was {}", self.end));
        }
        let fate = batch.transactor.map_or(Fate::Committed, |transactor| Fate::Open(transactor.producer));
        let records = (offset..).zip(batch.records.iter().cloned());
        self.entries.extend(records.map(|(offset, record)| Entry { offset, record, fate }));
        self.end = offset + batch.records.len() as i64;

        if let Some((identity, sequence)) = batch.stamp {
            if self.may_have_forgotten(identity.id) && sequence != self.next_sequence(identity) {
                self.batches.remove(&identity);
            }
            self.batches.retain(|other, _| other.id != identity.id || other.epoch <= identity.epoch);
            self.unwritten.remove(&identity.id);
            self.batches.entry(identity).or_default().push(Written {
                sequence,
                records: batch.records.clone(),
                offset,
            });
        }
        Ok(())
    }

    /// Notes a batch that was refused, or recognized as a duplicate.
    pub(super) fn skip(&mut self, batch: &Batch) {
        if let (Some(transactor), Some((identity, sequence))) = (batch.transactor, batch.stamp)
            && self.entries.iter().all(|entry| entry.fate != Fate::Open(transactor.producer))
        {
            let lowest = self.unwritten.entry(identity.id).or_insert(sequence);
            *lowest = sequence.min(*lowest);
        }
    }

    pub(super) fn end_transaction(&mut self, producer: usize, commit: bool) {
        for entry in self.entries.iter_mut().filter(|entry| entry.fate == Fate::Open(producer)) {
            entry.fate = if commit { Fate::Committed } else { Fate::Aborted };
        }
    }

    pub(super) fn restart(&mut self) {
        self.may_move_start = true;
        self.has_restarted = true;
        self.pending_move = None;
    }

    pub(super) fn begin_move(&mut self, directory: &str, reply: &Reply, timing: Timing) -> Checked {
        Required::Success.check(reply, timing)?;
        if reply.is_ok() {
            self.pending_move = Some(Move { directory: directory.to_owned(), began: timing.sent });
            self.has_moved = true;
        }
        Ok(())
    }

    pub(super) fn end_move(&mut self, reply: &Reply) -> Checked {
        match (self.pending_move.take(), reply) {
            (None, _) => Ok(()),
            (Some(pending), Ok(Success::Copies(copies))) if has_arrived(copies, &pending.directory) => Ok(()),
            (Some(pending), _) => Err(format!(
                "the move to {} has not ended in time, and the leader has {}",
                pending.directory,
                describe(reply)
            )),
        }
    }

    /// A move does not copy deleted records, so the new log may not know their open transaction.
    pub(super) fn may_lose_transaction(&self) -> bool {
        let is_open_and_deleted =
            |entry: &Entry| matches!(entry.fate, Fate::Open(_)) && entry.offset < self.deleted_below;
        self.has_moved && self.entries.iter().any(is_open_and_deleted)
    }

    pub(super) fn delete_records(&mut self, before: i64, reply: &Reply, timing: Timing) -> Checked {
        let required = match before {
            ..-1 => Required::Error("its offset is negative"),
            _ if before > self.end && !timing.overlaps => Required::Error("its offset is beyond the log end"),
            _ => Required::Success,
        };
        required.check(reply, timing)?;
        let Ok(Success::Offset(start)) = reply else { return Ok(()) };

        // The offset -1 stands for the high watermark, which another request can move.
        if before >= 0 || !timing.overlaps {
            expect_offset(self.start.max(if before < 0 { self.end } else { before }), reply)?;
        }
        self.start = *start;
        self.deleted_below = self.deleted_below.max(*start);
        Ok(())
    }

    /// The offset up to which a consumer can read: the last stable offset, or the high watermark.
    pub(super) fn readable_end(&self, is_committed: bool) -> i64 {
        let first_open = self.entries.iter().find(|entry| is_committed && matches!(entry.fate, Fate::Open(_)));
        first_open.map_or(self.end, |entry| entry.offset.max(self.start))
    }

    pub(super) fn check_fetch(&self, offset: i64, is_committed: bool, reply: &Reply) -> Checked {
        if !(self.start..=self.end).contains(&offset) {
            let is_refused = is_error(reply, ErrorCode::OffsetOutOfRange);
            return if is_refused {
                Ok(())
            } else {
                Err(format!("offset {offset} is outside the log from {} to {}", self.start, self.end))
            };
        }
        // A fetch before version 10 cannot carry zstd (KIP-110).
        if is_error(reply, ErrorCode::UnsupportedCompressionType) {
            return Ok(());
        }
        let Ok(Success::Read(read)) = reply else { return Err("a valid fetch failed".to_owned()) };

        // A response has at least one batch, whatever its limit.
        let readable = offset..self.readable_end(is_committed);
        let is_due = |entry: &Entry| readable.contains(&entry.offset) && !self.may_be_cleaned(entry);
        if read.next == offset && self.entries.iter().any(is_due) {
            return Err(format!("a fetch from offset {offset} returned no batch"));
        }
        self.check_read(read, is_committed)
    }

    pub(super) fn compare(&mut self, log: &ReadLog) -> Checked {
        if log.start != self.start && !(self.may_move_start && log.start <= self.deleted_below) {
            return Err(format!("the log start is {} in place of {}", log.start, self.start));
        }
        if log.uncommitted.high_watermark < self.end {
            return Err(format!(
                "the high watermark is {}, but the log had reached {}",
                log.uncommitted.high_watermark, self.end
            ));
        }
        self.start = log.start;
        self.end = log.uncommitted.high_watermark;
        self.may_move_start = false;

        for (read, is_committed) in [(&log.uncommitted, false), (&log.committed, true)] {
            self.check_read(read, is_committed)?;
            if !(read.next..self.readable_end(is_committed)).all(|offset| self.may_be_gap(offset)) {
                return Err(format!("a consumer cannot read beyond offset {}", read.next));
            }
        }
        Ok(())
    }

    /// Checks that a consumer has received exactly the records that it may see.
    fn check_read(&self, read: &Read, is_committed: bool) -> Checked {
        let reader = if is_committed { "a consumer with read_committed" } else { "a consumer with read_uncommitted" };
        if read.last_stable < self.start {
            return Err(format!("the last stable offset {} is below the log start {}", read.last_stable, self.start));
        }
        if read.last_stable != self.readable_end(true) {
            return Err(format!(
                "the last stable offset is {} in place of {}",
                read.last_stable,
                self.readable_end(true)
            ));
        }

        for (offset, record) in &read.records {
            match self.entries.iter().find(|entry| entry.offset == *offset) {
                Some(entry) if entry.record != *record => {
                    let found = record.timestamp;
                    let written = entry.record.timestamp;
                    return Err(format!(
                        "offset {offset} has {record} at {found} ms in place of {} at {written} ms",
                        entry.record
                    ));
                }
                Some(entry) if is_committed && entry.fate != Fate::Committed => {
                    return Err(format!("{reader} received offset {offset}, whose transaction has not committed"));
                }
                Some(_) => {}
                None => return Err(format!("offset {offset} has {record}, which no successful request has written")),
            }
        }

        let passed = self.entries.iter().filter(|entry| (read.from..read.next).contains(&entry.offset));
        let mut due =
            passed.filter(|entry| !(is_committed && entry.fate == Fate::Aborted || self.may_be_cleaned(entry)));
        match due.find(|entry| read.records.iter().all(|(offset, _)| *offset != entry.offset)) {
            Some(missing) => Err(format!("{reader} did not receive {} at offset {}", missing.record, missing.offset)),
            None => Ok(()),
        }
    }

    /// Whether the cleaner may have removed the whole batch at this offset. If an open transaction follows the batch,
    /// a consumer with `read_committed` gets nothing that could move its position.
    fn may_be_gap(&self, offset: i64) -> bool {
        self.is_compacted && self.entries.iter().any(|entry| entry.offset == offset && entry.fate == Fate::Aborted)
    }

    fn may_be_cleaned(&self, entry: &Entry) -> bool {
        let replaces = |later: &Entry| {
            later.offset > entry.offset && later.fate == Fate::Committed && later.record.key == entry.record.key
        };
        self.is_compacted
            && match entry.fate {
                Fate::Aborted => true,
                Fate::Committed => self.entries.iter().any(replaces),
                Fate::Open(_) => false,
            }
    }
}
