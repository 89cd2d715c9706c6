//! Log compaction: a record is removed when a later one has its key.
//!
//! 1. [`Compaction::dirty`] decides whether a log needs cleaning, and how far it may be cleaned.
//! 2. A [`Pass`] gets the keys of the dirty part, and remembers the last offset of each in bounded memory.
//! 3. The pass decides about each batch from the log's start on. Storage copies what remains into one new segment for each of the
//!    [`groups`], and replaces the old ones, the oldest first.
//!
//! # What makes it safe
//!
//! - **Only stable records count.** A record above the last stable offset may yet be truncated or aborted, and must not replace
//!   another one (KAFKA-13194).
//! - **A tombstone or marker outlives what it concerns.** It gets a delete horizon in the pass that removes the last of those records,
//!   or in the next, and goes in a later one (KIP-534). A crash between two groups cannot leave a value without its tombstone.
//!
//! # Differences from Kafka
//!
//! - Tombstones and markers stay while a replica is outside the ISR. It may have a record, and would never get its deletion.
//! - All five batches that a producer may retry keep their headers, not only the last one.
//! - The first batch of each leader epoch and the last one of each segment keep their offsets. Followers then find the same epochs
//!   as their leader, and recovery can still detect a segment that has lost its end.

mod offset_map;
mod pass;

pub use offset_map::MapLimits;
pub use pass::{Decision, Keyed, Pass, Remains};

use super::{LogState, SegmentFacts};
use broker_planted::{Bug, planted};
use broker_types::{Offset, WallTime};
use std::ops::Range;

/// Ratios are in millionths.
const MILLION: u128 = 1_000_000;

/// The settings of a topic whose `cleanup.policy` contains `compact`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Compaction {
    /// `min.cleanable.dirty.ratio` in millionths.
    pub min_dirty_ppm: u32,
    /// `min.compaction.lag.ms`
    pub min_lag_ms: i64,
    /// `max.compaction.lag.ms`
    pub max_lag_ms: i64,
    /// `delete.retention.ms`
    pub delete_retention_ms: i64,
}

/// The part of a log that was never cleaned, as far as it may be cleaned now.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Dirty {
    /// It ends where a segment ends.
    pub offsets: Range<Offset>,
    /// Its share of the bytes up to its end, in millionths. The log with the largest one is cleaned first.
    pub ppm: u32,
    /// For how long `max.compaction.lag.ms` has been exceeded, in milliseconds.
    pub overdue_ms: i64,
}

impl Compaction {
    /// Returns the dirty part if the log needs cleaning. Everything below `cleaned` was cleaned before.
    #[must_use]
    pub fn dirty(&self, log: &LogState, segments: &[SegmentFacts], cleaned: Offset, now: WallTime) -> Option<Dirty> {
        let from = cleaned.max(log.offsets().log_start);
        let ends = log.ends();
        let stable = ends.last_stable_offset;
        let (_active, sealed) = segments.split_last()?;
        let (clean, rest) = sealed.split_at(sealed.partition_point(|segment| segment.end <= from));
        let age = |timestamp: i64| now.0.saturating_sub(timestamp);
        let is_cleanable = |segment: &&SegmentFacts| {
            (self.min_lag_ms == 0 || age(segment.newest) >= self.min_lag_ms)
                && (segment.end <= stable || stable == ends.high_watermark && planted(Bug::X01))
        };
        let dirty = &rest[..rest.iter().take_while(is_cleanable).count()];
        let bytes = |segments: &[SegmentFacts]| segments.iter().map(|segment| u128::from(segment.bytes)).sum::<u128>();
        let (dirty_bytes, all_bytes) = (bytes(dirty), bytes(clean) + bytes(dirty));
        let oldest = dirty.iter().filter_map(|segment| segment.first_timestamp).min();
        let overdue_ms = oldest.map_or(0, |oldest| age(oldest).saturating_sub(self.max_lag_ms).max(0));
        let is_due = overdue_ms > 0 || dirty_bytes * MILLION > u128::from(self.min_dirty_ppm) * all_bytes;
        let ppm = u32::try_from((dirty_bytes * MILLION).checked_div(all_bytes)?).expect("at most a million");
        is_due.then_some(Dirty { offsets: from..dirty.last()?.end, ppm, overdue_ms })
    }
}

/// Divides the segments that begin below `until` into groups. Each group fits into one segment with its indexes, whose offsets have
/// 31 bits (KAFKA-5413). Returns ranges of `segments`.
#[must_use]
pub fn groups(segments: &[SegmentFacts], until: Offset, max_bytes: u64, max_index_bytes: u64) -> Vec<Range<usize>> {
    let mut groups: Vec<Range<usize>> = Vec::new();
    let (mut bytes, mut index_bytes) = (0, 0);
    for (number, segment) in segments.iter().enumerate().take_while(|(_, segment)| segment.base < until) {
        (bytes, index_bytes) = (bytes + segment.bytes, index_bytes + segment.index_bytes);
        let fits = |group: &&mut Range<usize>| {
            bytes <= max_bytes
                && index_bytes <= max_index_bytes
                && segment.end - segments[group.start].base <= i64::from(i32::MAX)
        };
        match groups.last_mut().filter(fits) {
            Some(group) => group.end += 1,
            None => {
                groups.push(number..number + 1);
                (bytes, index_bytes) = (segment.bytes, segment.index_bytes);
            }
        }
    }
    groups
}
