//! Which segments retention deletes: the oldest ones, by time and by size.
//!
//! Each replica decides by its own clock and its own segments. A follower also adopts the log start of its leader.

use broker_planted::{Bug, planted};
use broker_types::{Offset, WallTime};

/// What retention and the log cleaner need to know of a segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SegmentFacts {
    pub base: Offset,
    /// The base of the next segment, or the end of the log.
    pub end: Offset,
    pub bytes: u64,
    /// The size of the larger of its two indexes.
    pub index_bytes: u64,
    /// The largest timestamp of its first batch, in milliseconds.
    pub first_timestamp: Option<i64>,
    /// Its largest timestamp; without any, when it was last written or opened.
    pub newest: i64,
}

/// The limits of a topic whose `cleanup.policy` contains `delete`. `None` is no limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Retention {
    /// `retention.ms`
    pub ms: Option<i64>,
    /// `retention.bytes`
    pub bytes: Option<u64>,
}

impl Retention {
    /// Returns the end of the segments that have expired, if there are any. That is the log's end if the active segment is among
    /// them: a new one must then be started first.
    #[must_use]
    pub fn expired_until(&self, segments: &[SegmentFacts], high_watermark: Offset, now: WallTime) -> Option<Offset> {
        let mut remaining: u64 = segments.iter().map(|segment| segment.bytes).sum();
        let has_expired = |segment: &&SegmentFacts| {
            remaining -= segment.bytes;
            let is_old = |timestamp: i64| self.ms.is_some_and(|ms| now.0.saturating_sub(timestamp) > ms);
            // Deletion never takes a log below its limit.
            let is_excess = self.bytes.is_some_and(|limit| remaining >= limit);
            let is_due = is_old(segment.newest) || is_excess;
            let is_due = is_due || segment.first_timestamp.is_some_and(is_old) && planted(Bug::Z15);
            is_due && segment.base < segment.end && segment.end <= high_watermark
        };
        segments.iter().take_while(has_expired).last().map(|segment| segment.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Segments of ten offsets and 100 bytes, with these largest timestamps.
    fn log(newest: &[i64]) -> Vec<SegmentFacts> {
        let segment = |(number, newest): (i64, &i64)| SegmentFacts {
            base: Offset(number * 10),
            end: Offset(number * 10 + 10),
            bytes: 100,
            index_bytes: 0,
            first_timestamp: Some(0),
            newest: *newest,
        };
        (0..).zip(newest).map(segment).collect()
    }

    fn until(retention: Retention, segments: &[SegmentFacts], high_watermark: i64) -> Option<i64> {
        retention.expired_until(segments, Offset(high_watermark), WallTime(1000)).map(|end| end.0)
    }

    #[test]
    fn a_young_segment_keeps_all_later_ones() {
        let retention = Retention { ms: Some(100), bytes: None };
        assert_eq!(until(retention, &log(&[1, 899, 900, 1]), 40), Some(20));
        assert_eq!(until(retention, &log(&[5000, 1]), 20), None, "a timestamp in the future");
        assert_eq!(until(Retention::default(), &log(&[1, 1]), 20), None);
    }

    #[test]
    fn deletion_by_size_leaves_at_least_the_limit() {
        let limited = |bytes| until(Retention { ms: None, bytes: Some(bytes) }, &log(&[999; 3]), 30);
        assert_eq!([201, 200, 101, 100, 0].map(limited), [None, Some(10), Some(10), Some(20), Some(30)]);
    }

    #[test]
    fn only_committed_segments_expire_and_never_an_empty_active_one() {
        let (retention, mut segments) = (Retention { ms: Some(0), bytes: None }, log(&[1, 1]));
        assert_eq!([9, 19, 20].map(|committed| until(retention, &segments, committed)), [None, Some(10), Some(20)]);
        segments[1] = SegmentFacts { end: Offset(10), bytes: 0, ..segments[1] };
        assert_eq!(until(retention, &segments[1..], 10), None);
    }
}
