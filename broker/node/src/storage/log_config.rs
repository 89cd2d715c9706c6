//! The settings of one log.

use std::time::Duration;

/// The topic's settings for segments and indexes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogConfig {
    /// `segment.bytes`: the largest segment, unless a single batch is larger.
    pub segment_bytes: u64,
    /// `segment.ms`: the longest time span of a segment, or its largest age if records have no timestamps.
    pub segment_ms: Duration,
    /// `segment.index.bytes`: the largest index.
    pub segment_index_bytes: u64,
    /// `index.interval.bytes`: the smallest distance between two index entries.
    pub index_interval_bytes: u64,
    /// `segment.jitter.ms`: each segment gets a random time below this less than `segment_ms`.
    pub segment_jitter: Duration,
}

impl Default for LogConfig {
    fn default() -> Self {
        LogConfig {
            segment_bytes: 1 << 30,
            segment_ms: Duration::from_secs(7 * 24 * 60 * 60),
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            segment_jitter: Duration::ZERO,
        }
    }
}
