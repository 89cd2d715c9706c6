//! The records of a log, small enough to be copied with every state.

use crate::bounds::MAX_RECORDS;
use broker_types::{BatchSummary, LeaderEpoch, Offset, ProducerEpoch, ProducerId, ProducerStamp};
use std::fmt;
use std::ops::Deref;

/// A record, numbered from 0 and printed as a letter. Each record is the only batch of its own idempotent producer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct Record(pub(crate) u8);

impl Record {
    /// The header of the batch as its producer sends it.
    pub(crate) fn batch(self) -> BatchSummary {
        let producer = ProducerStamp { id: ProducerId(self.0.into()), epoch: ProducerEpoch(0), base_sequence: Some(0) };
        BatchSummary {
            base_offset: Offset::ZERO,
            last_offset_delta: 0,
            leader_epoch: None,
            record_count: 1,
            size: 100,
            crc: self.0.into(),
            base_timestamp: 0,
            max_timestamp: 0,
            producer: Some(producer),
            is_transactional: false,
            is_control: false,
            marker: None,
        }
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        char::from(b'A' + self.0).fmt(f)
    }
}

/// A record with the epoch of the leader that appended it. A retry on another leader creates a different entry.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct Entry {
    pub(crate) record: Record,
    epoch: u8,
}

impl Entry {
    pub(crate) fn new(record: Record, epoch: LeaderEpoch) -> Self {
        Entry { record, epoch: epoch.0.try_into().expect("each leader epoch takes a fault") }
    }

    pub(crate) fn epoch(self) -> LeaderEpoch {
        LeaderEpoch(self.epoch.into())
    }

    /// The header of the batch as a log stores it.
    pub(crate) fn batch_at(self, base_offset: Offset) -> BatchSummary {
        BatchSummary { base_offset, leader_epoch: Some(self.epoch()), ..self.record.batch() }
    }
}

/// The entries of a log from offset 0. There is room for one duplicate, at which the checker ends the search.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct Log {
    /// Unused slots hold the default entry, so that equal logs are equal values.
    entries: [Entry; MAX_RECORDS as usize + 1],
    len: u8,
}

impl Log {
    pub(crate) fn end(&self) -> Offset {
        Offset(self.len.into())
    }

    pub(crate) fn push(&mut self, entry: Entry) {
        self.entries[usize::from(self.len)] = entry;
        self.len += 1;
    }

    pub(crate) fn at(&self, offset: Offset) -> Option<Entry> {
        self.get(usize::try_from(offset.0).ok()?).copied()
    }

    /// The entries below `end`.
    pub(crate) fn prefix(&self, end: Offset) -> Log {
        let mut prefix = Log::default();
        self.iter().take(end.0 as usize).for_each(|entry| prefix.push(*entry));
        prefix
    }
}

impl Deref for Log {
    type Target = [Entry];

    fn deref(&self) -> &[Entry] {
        &self.entries[..usize::from(self.len)]
    }
}

/// Prints `[A0, B2]` for record A of leader epoch 0 and record B of leader epoch 2.
impl fmt::Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries: Vec<String> = self.iter().map(|entry| format!("{}{}", entry.record, entry.epoch)).collect();
        write!(f, "[{}]", entries.join(", "))
    }
}
