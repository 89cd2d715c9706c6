//! Producer snapshots, compared with the batches below them.

use super::describe;
use crate::evidence::end_state::{BatchEnd, ReplicaEnd};
use crate::evidence::end_state::{LastBatch, ProducerRow, SnapshotEnd};
use broker_types::lean::LeanMap;
use broker_types::{Offset, ProducerId, increment_sequence};

/// Legal differences between snapshots and batches.
#[derive(Clone, Copy)]
struct Leeway {
    /// The first offset whose batch still exists. Only snapshots have what producers did before it.
    kept_from: Offset,
    /// A producer whose last batch is below this offset may have expired.
    idle_below: Offset,
    /// An operator deleted the offsets below this one. Recovery does not replay them, although they stay in their segment.
    deleted: Offset,
}

/// Returns the number of producers compared, and the first difference.
pub(super) fn check(
    replica: &ReplicaEnd,
    snapshots: &[SnapshotEnd],
    idle_below: Offset,
    deleted: Offset,
    cleaned: Offset,
) -> (u64, Option<String>) {
    let segments = replica.segments.iter().flatten();
    let log_end = segments.map(|segment| segment.base).fold(replica.log_end, Offset::max);
    // Cleaned batches are not those that a snapshot was made from.
    let kept = &replica.batches[replica.batches.partition_point(|batch| batch.base < cleaned)..];
    let kept_from = kept.first().map_or(log_end, |first| first.base);
    let leeway = Leeway { kept_from, idle_below, deleted };
    let mut batches = kept.iter().peekable();
    let mut replayed = LeanMap::new();
    // The last offset of each producer with a batch that was not deleted.
    let mut required = LeanMap::new();
    let (mut compared, mut wrong) = (0, None);
    for snapshot in snapshots {
        while let Some(batch) = batches.next_if(|batch| batch.last < snapshot.end) {
            replay(&mut replayed, batch);
            if batch.last >= deleted {
                required.extend(batch.producer.map(|stamp| (stamp.id, batch.last)));
            }
        }
        let across = batches.peek().filter(|batch| batch.base < snapshot.end);
        let what = match &snapshot.producers {
            Err(what) => Some(what.clone()),
            Ok(_) if snapshot.end > log_end => Some(format!("is past the log end offset {log_end}")),
            Ok(_) if across.is_some() => across.map(|batch| format!("is inside {}", describe(batch))),
            // All batches below it are deleted.
            Ok(_) if snapshot.end <= kept_from && kept_from > Offset::ZERO => None,
            Ok(rows) => {
                compared += rows.len().max(replayed.len()) as u64;
                difference(rows, &replayed, &required, leeway)
            }
        };
        wrong = wrong.or_else(|| Some(format!("the producer snapshot at offset {} {}", snapshot.end, what?)));
    }
    (compared, wrong)
}

/// Applies the next batch of the log.
fn replay(producers: &mut LeanMap<ProducerId, ProducerRow>, batch: &BatchEnd) {
    let Some(stamp) = batch.producer else { return };
    let row = producers.entry(stamp.id).or_insert(ProducerRow {
        id: stamp.id,
        epoch: stamp.epoch,
        last: None,
        timestamp: batch.max_timestamp,
        transaction_start: None,
    });
    if row.epoch != stamp.epoch {
        (row.epoch, row.last) = (stamp.epoch, None);
    }
    row.timestamp = batch.max_timestamp;
    if batch.is_control {
        row.transaction_start = None;
        return;
    }
    if batch.is_transactional {
        row.transaction_start.get_or_insert(batch.base);
    }
    if let Some(first) = stamp.base_sequence {
        let offset_delta = i32::try_from(batch.last - batch.base).unwrap_or(i32::MAX);
        row.last =
            Some(LastBatch { sequence: increment_sequence(first, offset_delta), offset: batch.last, offset_delta });
    }
}

fn difference(
    rows: &[ProducerRow],
    replayed: &LeanMap<ProducerId, ProducerRow>,
    required: &LeanMap<ProducerId, Offset>,
    leeway: Leeway,
) -> Option<String> {
    let written: LeanMap<ProducerId, &ProducerRow> = rows.iter().map(|row| (row.id, row)).collect();
    if written.len() < rows.len() {
        return Some(format!("has {} entries for {} producers", rows.len(), written.len()));
    }
    // An open transaction keeps its producer.
    let is_due = |row: &ProducerRow| {
        required.get(&row.id).is_some_and(|last| *last >= leeway.idle_below || row.transaction_start.is_some())
    };
    if let Some(row) = replayed.values().find(|row| is_due(row) && !written.contains_key(&row.id)) {
        return Some(format!("lacks producer {}; the batches have: {}", row.id, describe_row(row)));
    }
    rows.iter().find_map(|row| match replayed.get(&row.id) {
        Some(expected) if agree(row, expected, leeway) => None,
        Some(expected) => Some(format!(
            "has for producer {}: {}; the batches have: {}",
            row.id,
            describe_row(row),
            describe_row(expected)
        )),
        None if leeway.is_deleted(row.last) => None,
        None => Some(format!("has producer {}, which wrote no batch below: {}", row.id, describe_row(row))),
    })
}

impl Leeway {
    /// Whether the batch that a snapshot refers to is deleted.
    fn is_deleted(self, last: Option<LastBatch>) -> bool {
        match last {
            Some(last) => last.offset < self.kept_from,
            None => self.kept_from > Offset::ZERO,
        }
    }
}

fn agree(row: &ProducerRow, expected: &ProducerRow, leeway: Leeway) -> bool {
    let last = row.last == expected.last
        || expected.last.is_none() && leeway.is_deleted(row.last)
        || row.last.is_none() && expected.last.is_some_and(|last| last.offset < leeway.deleted.max(leeway.idle_below));
    // The transaction may have started in a deleted batch.
    let transaction = row.transaction_start == expected.transaction_start
        || row.transaction_start.is_some_and(|start| start < leeway.kept_from)
        || row.transaction_start.is_some() && expected.transaction_start.is_some_and(|start| start < leeway.deleted);
    row.epoch == expected.epoch && last && transaction && row.timestamp == expected.timestamp
}

fn describe_row(row: &ProducerRow) -> String {
    let last = row.last.map_or("no batch in that epoch".to_owned(), |last| {
        format!(
            "last sequence number {} at offset {} in a batch of {} offsets",
            last.sequence,
            last.offset,
            i64::from(last.offset_delta) + 1
        )
    });
    let transaction = row
        .transaction_start
        .map_or("no open transaction".to_owned(), |start| format!("a transaction open from offset {start}"));
    format!("epoch {}, {last}, timestamp {} ms, {transaction}", row.epoch, row.timestamp)
}
