//! What a broker may remove from its log, computed from the files that it has at that moment.

pub(crate) mod compaction;
pub(crate) mod pruning;
pub(crate) mod retention;
#[cfg(test)]
mod tests;

use broker_types::{Offset, ProducerId};

/// The settings of a topic, as a broker knew them when it decided to remove records.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RemovalRules {
    /// `retention.ms`, if the policy includes delete and there is a limit.
    pub retention_ms: Option<i64>,
    /// `retention.bytes`, under the same conditions.
    pub retention_bytes: Option<u64>,
    /// The policy includes compact.
    pub is_compacted: bool,
    /// `min.compaction.lag.ms`
    pub min_lag_ms: i64,
    /// `delete.retention.ms`
    pub delete_retention_ms: i64,
    /// `None` unless the topic is tiered. The limits above then cover both tiers.
    pub tiering: Option<Tiering>,
}

/// The settings of a tiered topic (KIP-405).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Tiering {
    /// `local.retention.ms`, if there is a limit.
    pub local_ms: Option<i64>,
    /// `local.retention.bytes`, likewise.
    pub local_bytes: Option<u64>,
    /// Closed segments must be copied.
    pub copies: bool,
}

impl RemovalRules {
    /// The rules by which segments leave a disk for the store.
    pub(crate) fn local(self) -> Self {
        let Tiering { local_ms, local_bytes, .. } = self.tiering.unwrap_or_default();
        RemovalRules { retention_ms: local_ms, retention_bytes: local_bytes, ..self }
    }
}

/// A segment on a disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredSegment {
    pub base: Offset,
    pub batches: Vec<StoredBatch>,
}

/// A batch on a disk.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StoredBatch {
    pub base: Offset,
    /// Inclusive.
    pub last: Offset,
    pub bytes: u64,
    /// In milliseconds; negative if no record has one.
    pub max_timestamp: i64,
    pub producer: Option<ProducerId>,
    pub is_transactional: bool,
    pub is_control: bool,
    /// It is a marker that aborts its transaction.
    pub aborts: bool,
    /// When its tombstones or its marker may be removed, in milliseconds (KIP-534).
    pub horizon: Option<i64>,
    pub records: Vec<StoredRecord>,
}

/// A record on a disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredRecord {
    pub offset: Offset,
    pub key: Option<Vec<u8>>,
    pub is_tombstone: bool,
    /// Of its timestamp, its value and its headers.
    pub digest: u64,
}

/// The log of one replica when it decided.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Log<'a> {
    pub(crate) segments: &'a [StoredSegment],
    pub(crate) start: Offset,
    pub(crate) high_watermark: Offset,
    pub(crate) rules: RemovalRules,
    /// The broker's clock, in milliseconds.
    pub(crate) now: i64,
}
