//! Facts about one replica's log, `__cluster_metadata` included.

use super::ReplicaRole;
use crate::{LeaderEpoch, Offset, ProducerStamp, TopicIdPartition};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A log was opened.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct LogLoaded {
    pub partition: TopicIdPartition,
    /// First offset in the log, inclusive.
    pub log_start: Offset,
    /// Log end offset, exclusive.
    pub log_end: Offset,
    /// The high watermark from the last checkpoint, exclusive.
    pub high_watermark: Offset,
    /// Bytes that recovery removed from a torn end.
    pub truncated_bytes: u64,
    /// The leader epoch of the last batch; `None` in an empty log.
    #[serde(default)]
    pub last_epoch: Option<LeaderEpoch>,
}

impl fmt::Display for LogLoaded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LogLoaded { log_start, log_end, high_watermark, truncated_bytes, .. } = self;
        write!(f, "log opened: offsets {log_start} to {log_end} (exclusive), high watermark {high_watermark}")?;
        if *truncated_bytes > 0 {
            write!(f, "; removed {truncated_bytes} bytes from its torn end")?;
        }
        Ok(())
    }
}

/// A batch was appended.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Appended {
    pub partition: TopicIdPartition,
    /// First offset, inclusive.
    pub base: Offset,
    /// Last offset, inclusive.
    pub last: Offset,
    /// The leader epoch stored in the batch.
    pub leader_epoch: LeaderEpoch,
    /// Size in bytes, header included.
    pub size: u32,
    /// The CRC-32C stored in the batch. Together with base offset and epoch it identifies the content.
    pub crc: u32,
    /// The idempotent producer and its sequence; `None` for other producers.
    pub producer: Option<ProducerStamp>,
    /// The batch belongs to a transaction: data or a marker.
    pub is_transactional: bool,
    /// The batch holds a control record.
    pub is_control: bool,
    /// Whether this node appended as leader or replicated as follower.
    pub role: ReplicaRole,
}

impl fmt::Display for Appended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Appended { base, last, leader_epoch, size, role, .. } = self;
        write!(f, "appended offsets {base} to {last} as {role}, epoch {leader_epoch}, {size} bytes")
    }
}

/// The end of the log is truncated. Reported before the files change.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Truncated {
    pub partition: TopicIdPartition,
    /// The former log end offset, exclusive.
    pub from: Offset,
    /// The new log end offset, exclusive; less than `from`.
    pub to: Offset,
}

impl fmt::Display for Truncated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "log truncated from offset {} to {}", self.from, self.to)
    }
}

/// The high watermark changed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct HighWatermark {
    pub partition: TopicIdPartition,
    /// The replica's current leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The new value, exclusive. On a leader it never decreases within `leader_epoch`; on a follower it may.
    pub high_watermark: Offset,
    /// Log end offset at that moment, exclusive.
    pub log_end: Offset,
    pub role: ReplicaRole,
}

impl fmt::Display for HighWatermark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let HighWatermark { leader_epoch, high_watermark, log_end, role, .. } = self;
        write!(f, "high watermark {high_watermark} as {role}, epoch {leader_epoch}, log end {log_end}")
    }
}

/// The log start offset moved up.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct LogStart {
    pub partition: TopicIdPartition,
    /// First offset in the log, inclusive.
    pub log_start: Offset,
}

impl fmt::Display for LogStart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "log start moved to offset {}", self.log_start)
    }
}

/// Segments were deleted by retention, or because the log starts later.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct SegmentsDeleted {
    pub partition: TopicIdPartition,
    /// Base offset of the first deleted segment, inclusive.
    pub from: Offset,
    /// End of the last deleted segment, exclusive.
    pub until: Offset,
    /// Base offset of the active segment at that moment.
    pub active: Offset,
}

impl fmt::Display for SegmentsDeleted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "segments deleted: offsets {} to {} (exclusive)", self.from, self.until)
    }
}

/// Segments were rewritten to keep only the last record of each key.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Cleaned {
    pub partition: TopicIdPartition,
    /// End of the rewritten part, exclusive.
    pub until: Offset,
    /// Base offset of the active segment at that moment.
    pub active: Offset,
    /// Base offset of the new segment, which replaces all up to `until`.
    #[serde(default)]
    pub from: Offset,
    #[serde(default)]
    pub decided: Decided,
}

/// What a broker knew when it decided to remove records.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Decided {
    /// Its wall clock, in milliseconds.
    pub wall_ms: i64,
    /// The end of the metadata that it had replayed, exclusive. That determines the topic's settings.
    pub metadata_end: Offset,
}

/// The oldest segments have expired. Reported before the log start moves.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Expired {
    pub partition: TopicIdPartition,
    /// End of the last expired segment, exclusive.
    pub until: Offset,
    pub decided: Decided,
}

impl fmt::Display for Expired {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "retention removes the records below offset {}", self.until)
    }
}

/// A snapshot of the metadata is durable.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct SnapshotWritten {
    pub partition: TopicIdPartition,
    /// End of the records that it covers, exclusive.
    pub end: Offset,
    /// The leader epoch of the last one.
    pub epoch: LeaderEpoch,
}

impl fmt::Display for SnapshotWritten {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "wrote a snapshot up to offset {} (exclusive), epoch {}", self.end, self.epoch)
    }
}

/// A node has the metadata of a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct SnapshotLoaded {
    pub partition: TopicIdPartition,
    /// End of the records that it covers, exclusive.
    pub end: Offset,
    /// The leader epoch of the last one.
    pub epoch: LeaderEpoch,
    /// The snapshot replaces the whole log, which lacked these records. The log now starts and ends at `end`.
    pub replaces_log: bool,
}

impl fmt::Display for SnapshotLoaded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whose = if self.replaces_log { "the leader's" } else { "its" };
        write!(f, "loaded {whose} snapshot up to offset {} (exclusive), epoch {}", self.end, self.epoch)
    }
}

impl fmt::Display for Cleaned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "log cleaned from offset {} up to {}", self.from, self.until)
    }
}

/// A log directory failed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct LogDirFailed;

impl fmt::Display for LogDirFailed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("log directory failed")
    }
}
