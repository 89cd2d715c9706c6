//! What a broker has read of `__remote_log_metadata`, and how much of its quotas it has used.

use broker_core::log::remote::RemoteLog;
use broker_types::observation::RemoteSegmentChanged;
use broker_types::{LeaderEpoch, MonoTime, Offset, TopicIdPartition};
use broker_wire::records::remote::RemoteRecord;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// The next offset to read, and the epoch of the batch before it.
type Position = (Offset, Option<LeaderEpoch>);

/// The segments of all partitions of the cluster.
#[derive(Default)]
pub(crate) struct Catalog {
    replayed: Mutex<Replayed>,
    advanced: Notify,
    /// A read has found no segment for an offset, so a log start may be out of date.
    pub(crate) missed: Notify,
}

#[derive(Default)]
struct Replayed {
    logs: BTreeMap<TopicIdPartition, RemoteLog>,
    /// For each partition of `__remote_log_metadata`.
    positions: BTreeMap<TopicIdPartition, Position>,
}

impl Catalog {
    pub(crate) fn log(&self, partition: TopicIdPartition) -> RemoteLog {
        self.lock().logs.get(&partition).cloned().unwrap_or_default()
    }

    /// The partitions that have segments.
    pub(crate) fn partitions(&self) -> Vec<TopicIdPartition> {
        self.lock().logs.iter().filter(|(_, log)| log.segments().next().is_some()).map(|(id, _)| *id).collect()
    }

    pub(crate) fn position(&self, home: TopicIdPartition) -> Position {
        self.lock().positions.get(&home).copied().unwrap_or_default()
    }

    /// Applies the records between two positions, unless the reader of another leader has done that meanwhile.
    pub(crate) fn replay(
        &self,
        home: TopicIdPartition,
        from: Offset,
        records: &[RemoteRecord],
        to: Position,
    ) -> Vec<RemoteSegmentChanged> {
        let Replayed { logs, positions } = &mut *self.lock();
        let position = positions.entry(home).or_default();
        if position.0 != from {
            return Vec::new();
        }
        *position = to;
        self.advanced.notify_waiters();
        records.iter().filter_map(|record| logs.entry(record.id().partition()).or_default().replay(record)).collect()
    }

    pub(crate) async fn reaches(&self, home: TopicIdPartition, end: Offset) {
        loop {
            let advanced = self.advanced.notified();
            if self.position(home).0 >= end {
                return;
            }
            advanced.await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Replayed> {
        self.replayed.lock().expect("never held across a panic")
    }
}

/// A quota in bytes per second. As in Kafka, it is asked before a transfer and charged for all of it (KIP-956).
#[derive(Default)]
pub(crate) struct Pacer(Mutex<(MonoTime, u128)>);

impl Pacer {
    const NANOS: u128 = 1_000_000_000;

    /// Whether at most one second's worth is still to be paid off.
    pub(crate) fn allows(&self, now: MonoTime, rate: i64) -> bool {
        let ((asked, debt), rate) =
            (&mut *self.0.lock().expect("never held across a panic"), u128::from(rate.unsigned_abs()));
        *debt = debt.saturating_sub(u128::from(now.0.saturating_sub(asked.0)) * rate);
        *asked = now.max(*asked);
        *debt <= rate * Self::NANOS
    }

    pub(crate) fn charge(&self, bytes: usize) {
        self.0.lock().expect("never held across a panic").1 += bytes as u128 * Self::NANOS;
    }
}
