//! When a node writes a snapshot of the metadata, and when it deletes old ones with the log below them (KIP-630).
//!
//! Every node decides for itself. The log starts at offset 0 or at the end of a snapshot that the node has, so that it can always
//! rebuild its metadata, and give it to a replica that is behind (KAFKA-14238).

use broker_types::lean::LeanMap;
use broker_types::{MonoTime, Offset, OffsetAndEpoch, WallTime};
use std::time::Duration;

/// How long a snapshot stays for a replica that has to copy it. Kafka looks for expired snapshots at this interval.
const TIME_TO_COPY: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SnapshotConfig {
    /// `metadata.log.max.record.bytes.between.snapshots`
    pub max_bytes_between: u64,
    /// `metadata.log.max.snapshot.interval.ms`; zero for no limit.
    pub max_interval: Duration,
    /// `metadata.max.retention.bytes` for the log and all snapshots together.
    pub retention_bytes: Option<u64>,
    /// `metadata.max.retention.ms`
    pub retention_ms: Option<i64>,
}

/// A snapshot on this node's disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StoredSnapshot {
    /// The end of the records that it covers, exclusive, and the epoch of the last one.
    pub id: OffsetAndEpoch,
    pub bytes: u64,
    /// The timestamp of that record in milliseconds.
    pub timestamp: i64,
}

/// The snapshots of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Snapshots {
    config: SnapshotConfig,
    /// Oldest first.
    stored: Vec<StoredSnapshot>,
    /// The bytes that were replayed since the last snapshot was begun, and when that was.
    since: (u64, MonoTime),
    /// The ends of the snapshots that replicas must copy, and until when they stay.
    offered: LeanMap<Offset, MonoTime>,
}

impl Snapshots {
    /// `stored` must be in order.
    #[must_use]
    pub fn new(config: SnapshotConfig, stored: Vec<StoredSnapshot>, now: MonoTime) -> Self {
        Snapshots { config, stored, since: (0, now), offered: LeanMap::new() }
    }

    /// Counts a committed batch.
    pub fn replayed(&mut self, bytes: u64) {
        self.since.0 += bytes;
    }

    #[must_use]
    pub fn is_due(&self, now: MonoTime) -> bool {
        let (SnapshotConfig { max_bytes_between, max_interval, .. }, (bytes, at)) = (self.config, self.since);
        bytes >= max_bytes_between || bytes > 0 && !max_interval.is_zero() && now.since(at) >= max_interval
    }

    /// Records that a snapshot of everything that was replayed is being written.
    pub fn begun(&mut self, now: MonoTime) {
        self.since = (0, now);
    }

    /// Adds a snapshot that is durable.
    pub fn add(&mut self, snapshot: StoredSnapshot) {
        if let Err(at) = self.stored.binary_search_by_key(&snapshot.id.offset, |one| one.id.offset) {
            self.stored.insert(at, snapshot);
        }
    }

    /// Records that a replica must copy a snapshot. If each one expired during its copy, that replica would never catch up.
    pub fn offer(&mut self, id: OffsetAndEpoch, now: MonoTime) {
        self.offered.entry(id.offset).or_insert(now + TIME_TO_COPY);
    }

    /// Whether the oldest snapshot must stay, because a replica may be copying it.
    pub fn is_oldest_in_use(&mut self, now: MonoTime) -> bool {
        let Some(oldest) = self.stored.first().map(|one| one.id.offset) else { return false };
        self.offered.retain(|end, _| *end >= oldest);
        self.offered.get(&oldest).is_some_and(|until| now < *until)
    }

    /// Replaces all snapshots by the leader's. Returns the others.
    pub fn replace(&mut self, snapshot: StoredSnapshot, now: MonoTime) -> Vec<StoredSnapshot> {
        self.begun(now);
        std::mem::replace(&mut self.stored, vec![snapshot])
    }

    /// Removes the oldest snapshot if it is too old, or if it and the log are too large. The newest one always stays. Returns it, and
    /// the snapshot at whose end the log may then start.
    pub fn take_expired(&mut self, log_bytes: u64, now: WallTime) -> Option<(StoredSnapshot, OffsetAndEpoch)> {
        let [oldest, next, ..] = self.stored[..] else { return None };
        let bytes = log_bytes + self.stored.iter().map(|one| one.bytes).sum::<u64>();
        let is_large = self.config.retention_bytes.is_some_and(|limit| bytes > limit);
        let is_old = self.config.retention_ms.is_some_and(|limit| now.0.saturating_sub(oldest.timestamp) > limit);
        (is_large || is_old).then(|| (self.stored.remove(0), next.id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::LeaderEpoch;

    const CONFIG: SnapshotConfig = SnapshotConfig {
        max_bytes_between: 100,
        max_interval: Duration::from_secs(1),
        retention_bytes: Some(1000),
        retention_ms: Some(500),
    };

    #[test]
    fn a_snapshot_is_due_by_size_or_by_time_but_not_without_records() {
        let mut snapshots = Snapshots::new(CONFIG, Vec::new(), MonoTime(0));
        let are_due = |snapshots: &Snapshots| [999, 1000].map(|ms| snapshots.is_due(MonoTime::from_millis(ms)));
        assert_eq!(are_due(&snapshots), [false, false]);
        snapshots.replayed(99);
        assert_eq!(are_due(&snapshots), [false, true]);
        snapshots.replayed(1);
        assert_eq!(are_due(&snapshots), [true, true]);
    }

    #[test]
    fn a_snapshot_stays_for_a_minute_from_its_first_offer() {
        let id = OffsetAndEpoch { offset: Offset(10), epoch: LeaderEpoch(1) };
        let mut snapshots = Snapshots::new(CONFIG, vec![StoredSnapshot { id, bytes: 100, timestamp: 0 }], MonoTime(0));
        assert!(!snapshots.is_oldest_in_use(MonoTime(0)));
        snapshots.offer(id, MonoTime::from_millis(1000));
        snapshots.offer(id, MonoTime::from_millis(50_000));
        assert_eq!([60_999, 61_000].map(|ms| snapshots.is_oldest_in_use(MonoTime::from_millis(ms))), [true, false]);
    }

    #[test]
    fn the_log_starts_at_the_end_of_a_snapshot_that_stays() {
        let snapshot = |end| {
            let id = OffsetAndEpoch { offset: Offset(end), epoch: LeaderEpoch(1) };
            StoredSnapshot { id, bytes: 100, timestamp: end }
        };
        let mut snapshots = Snapshots::new(CONFIG, [10, 20, 30].map(snapshot).into(), MonoTime(0));
        assert_eq!(snapshots.take_expired(700, WallTime(510)), None);
        assert_eq!(snapshots.take_expired(701, WallTime(510)), Some((snapshot(10), snapshot(20).id)));
        assert_eq!(snapshots.take_expired(0, WallTime(521)), Some((snapshot(20), snapshot(30).id)));
        assert_eq!(snapshots.take_expired(5000, WallTime(5000)), None);
    }
}
