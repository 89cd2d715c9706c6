//! The offset index and the time index of a segment.
//!
//! A search starts at the last entry that is not past its goal, and reads the log from there. It is correct if every
//! entry is: an entry of the offset index points to the batch that ends with its offset, an entry of the time index to
//! the first batch that reached its timestamp. So this module compares each entry with the batches, and tries no
//! searches.

use super::describe;
use crate::evidence::end_state::BatchEnd;
use crate::evidence::end_state::{OffsetEntry, SegmentEnd, TimeEntry};
use broker_types::Offset;

/// Returns the number of entries, and what is wrong with the first wrong one.
pub(super) fn check(segments: &[SegmentEnd], batches: &[BatchEnd]) -> (u64, Option<String>) {
    let mut rest = batches;
    let (mut checked, mut wrong) = (0, None);
    for (number, segment) in segments.iter().enumerate() {
        let (own, others) = rest.split_at(segment.batches.min(rest.len()));
        rest = others;
        let is_sealed = number + 1 < segments.len();
        checked += segment.offsets.len() + segment.times.len() + usize::from(is_sealed);
        wrong = wrong.or_else(|| {
            let what = torn(segment)
                .or_else(|| wrong_offset(&segment.offsets, own))
                .or_else(|| wrong_time(&segment.times, own))
                .or_else(|| is_sealed.then(|| unsealed(&segment.times, own)).flatten())?;
            Some(format!("segment {}: {what}", segment.base))
        });
    }
    (checked as u64, wrong)
}

/// Whether the indexes are right apart from what a lost write explains: entries of zeros, and missing last entries.
pub(super) fn are_only_erased(segments: &[SegmentEnd], batches: &[BatchEnd]) -> bool {
    let mut rest = batches;
    segments.iter().all(|segment| {
        let (own, others) = rest.split_at(segment.batches.min(rest.len()));
        rest = others;
        let mut kept = segment.clone();
        kept.offsets.retain(|entry| (entry.offset, entry.position) != (segment.base, 0));
        kept.times.retain(|entry| (entry.offset, entry.timestamp) != (segment.base, 0));
        wrong_offset(&kept.offsets, own).or_else(|| wrong_time(&kept.times, own)).is_none()
    })
}

fn torn(segment: &SegmentEnd) -> Option<String> {
    (segment.torn_bytes > 0)
        .then(|| format!("the indexes end with {} bytes of an incomplete entry", segment.torn_bytes))
}

fn describe_offset(entry: &OffsetEntry) -> String {
    format!("offset index entry (offset {}, position {})", entry.offset, entry.position)
}

fn describe_time(entry: &TimeEntry) -> String {
    format!("time index entry ({} ms, offset {})", entry.timestamp, entry.offset)
}

fn wrong_offset(entries: &[OffsetEntry], own: &[BatchEnd]) -> Option<String> {
    let is_unordered = |pair: &&[OffsetEntry]| pair[1].offset <= pair[0].offset || pair[1].position <= pair[0].position;
    if let Some(pair) = entries.windows(2).find(is_unordered) {
        return Some(format!("{} follows {}", describe_offset(&pair[1]), describe_offset(&pair[0])));
    }
    let mut position = 0;
    let mut batches = own.iter().peekable();
    for entry in entries {
        while let Some(passed) = batches.next_if(|_| position < entry.position) {
            position += u64::from(passed.size);
        }
        let what = match batches.peek() {
            Some(batch) if position == entry.position && batch.last == entry.offset => continue,
            Some(batch) if position == entry.position => format!("to the start of {}", describe(batch)),
            None if position <= entry.position => format!("past the end of the segment, which has {position} bytes"),
            _ => "to a position where no batch starts".to_owned(),
        };
        return Some(format!("{} points {what}", describe_offset(entry)));
    }
    None
}

/// Returns the largest timestamp so far, and the first offset that reached it.
fn reached(max: Option<(i64, Offset)>, batch: &BatchEnd) -> Option<(i64, Offset)> {
    let exceeds = batch.max_timestamp >= 0 && max.is_none_or(|(largest, _)| batch.max_timestamp > largest);
    if exceeds { Some((batch.max_timestamp, batch.last)) } else { max }
}

fn wrong_time(entries: &[TimeEntry], own: &[BatchEnd]) -> Option<String> {
    let is_unordered = |pair: &&[TimeEntry]| pair[1].timestamp <= pair[0].timestamp || pair[1].offset <= pair[0].offset;
    if let Some(pair) = entries.windows(2).find(is_unordered) {
        return Some(format!("{} follows {}", describe_time(&pair[1]), describe_time(&pair[0])));
    }
    let mut max = None;
    let mut batches = own.iter().peekable();
    for entry in entries {
        let mut ends_there = None;
        while let Some(batch) = batches.next_if(|batch| batch.last <= entry.offset) {
            max = reached(max, batch);
            ends_there = (batch.last == entry.offset).then_some(batch);
        }
        let what = match (ends_there, max) {
            (Some(_), Some(max)) if max == (entry.timestamp, entry.offset) => continue,
            (Some(batch), Some((largest, at))) => format!(
                "points to {}, whose largest timestamp is {} ms; up to there the largest is {largest} ms, reached at offset {at}",
                describe(batch),
                batch.max_timestamp
            ),
            (Some(batch), None) => format!("points to {}, which has no timestamp", describe(batch)),
            (None, _) if batches.peek().is_none() => "points past the segment's last batch".to_owned(),
            (None, _) => "has an offset at which no batch ends".to_owned(),
        };
        return Some(format!("{} {what}", describe_time(entry)));
    }
    None
}

/// The time index of a closed segment ends with its largest timestamp, because retention by time reads only the last entry.
fn unsealed(entries: &[TimeEntry], own: &[BatchEnd]) -> Option<String> {
    let (largest, at) = own.iter().fold(None, reached)?;
    let last = entries.last();
    (last.map(|entry| entry.timestamp) != Some(largest)).then(|| {
        let ends = last.map_or("is empty".to_owned(), |entry| format!("ends with {} ms", entry.timestamp));
        format!("the segment is closed, but its time index {ends}; its largest timestamp is {largest} ms, reached at offset {at}")
    })
}
