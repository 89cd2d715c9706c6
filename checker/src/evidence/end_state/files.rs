//! Segments, indexes and producer snapshots, as read from a disk at the end of a run.

use broker_types::{Offset, ProducerEpoch, ProducerId};

/// One segment of a replica's log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SegmentEnd {
    /// The offset in the names of its files. No batch in the segment has a lower one.
    pub base: Offset,
    /// The number of the replica's batches in it. Segments and batches are both in order.
    pub batches: usize,
    /// The `.index`, in the file's order.
    pub offsets: Vec<OffsetEntry>,
    /// The `.timeindex`, in the file's order.
    pub times: Vec<TimeEntry>,
    /// Bytes after the last whole entry, in both indexes together.
    pub torn_bytes: usize,
}

/// One entry of a segment's `.index`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OffsetEntry {
    /// Last offset of a batch, inclusive; the file has it relative to the segment's base.
    pub offset: Offset,
    /// The position in the `.log` file at which that batch starts.
    pub position: u64,
}

/// One entry of a segment's `.timeindex`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TimeEntry {
    /// The largest timestamp in the segment so far, milliseconds.
    pub timestamp: i64,
    /// Last offset, inclusive, of the first batch that has it; the file has it relative to the segment's base.
    pub offset: Offset,
}

/// One `.snapshot` of a log's producers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SnapshotEnd {
    /// The offset in the file's name: the log end when the snapshot was taken, exclusive.
    pub end: Offset,
    /// The entries, or why the file cannot be parsed.
    pub producers: Result<Vec<ProducerRow>, String>,
}

/// One producer in a snapshot. Kafka's format keeps only its last batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProducerRow {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
    /// Its last batch of records in that epoch, if any.
    pub last: Option<LastBatch>,
    /// Largest timestamp of its last batch in milliseconds. Markers count.
    pub timestamp: i64,
    /// First offset of its open transaction.
    pub transaction_start: Option<Offset>,
}

/// The last batch of records of a producer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LastBatch {
    /// Sequence number of its last record.
    pub sequence: i32,
    /// Offset of its last record, inclusive.
    pub offset: Offset,
    /// Its last offset minus its first.
    pub offset_delta: i32,
}
