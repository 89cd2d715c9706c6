//! Retention deletes a segment only if all its records are too old, or the later segments alone reach the size limit.

use super::{Log, StoredSegment};
use broker_types::Offset;

/// Returns why the records below `until` must not expire.
pub(crate) fn too_early(log: Log<'_>, until: Offset) -> Option<String> {
    if until > log.high_watermark {
        return Some(format!("its high watermark was {}", log.high_watermark));
    }
    let bytes = |segment: &StoredSegment| segment.batches.iter().map(|batch| batch.bytes).sum::<u64>();
    let mut later: u64 = log.segments.iter().map(bytes).sum();
    log.segments.iter().take_while(|segment| segment.base < until).find_map(|segment| {
        later -= bytes(segment);
        let last = segment.batches.last().filter(|last| last.last >= log.start)?.last;
        let newest = segment.batches.iter().map(|batch| batch.max_timestamp).max()?;
        let age = log.now.saturating_sub(newest);
        // Without timestamps, the age is that of the file.
        let is_old = log.rules.retention_ms.is_some_and(|ms| age > ms || newest < 0);
        let is_excess = log.rules.retention_bytes.is_some_and(|limit| later >= limit);
        let name = format!("the segment with offsets {} to {last}", segment.base);
        if last >= until {
            return Some(format!("that is inside {name}"));
        }
        let by_time = log.rules.retention_ms.map_or("there is no limit by time".to_owned(), |ms| {
            format!("its newest record is {age} ms old, retention.ms is {ms}")
        });
        let by_size = log.rules.retention_bytes.map_or("there is no limit by size".to_owned(), |limit| {
            format!("the later segments have {later} bytes, retention.bytes is {limit}")
        });
        (!is_old && !is_excess).then(|| format!("{name} must stay: {by_time}; {by_size}"))
    })
}
