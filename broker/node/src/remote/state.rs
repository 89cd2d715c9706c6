//! What a broker has read of `__remote_log_metadata`, and how much of its quotas it has used.

use broker_core::log::remote::RemoteLog;
use broker_core::metadata::MetadataImage;
use broker_types::lean::LeanMap;
use broker_types::observation::{RemoteSegmentChanged, RemoteState};
use broker_types::{LeaderEpoch, MonoTime, Offset, TopicIdPartition, Uuid};
use broker_wire::records::remote::RemoteRecord;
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
    logs: LeanMap<TopicIdPartition, RemoteLog>,
    /// For each partition of `__remote_log_metadata`.
    homes: LeanMap<TopicIdPartition, Home>,
}

#[derive(Default)]
struct Home {
    position: Position,
    /// The partition of each listed segment, and the offset of its first record here.
    listed: LeanMap<Uuid, (TopicIdPartition, Offset)>,
    /// That offset for the latest expired segment of each partition. A replica that was away finds the log start by it.
    expired: LeanMap<TopicIdPartition, Offset>,
}

impl Home {
    fn replay(&mut self, log: &mut RemoteLog, offset: Offset, record: &RemoteRecord) -> Option<RemoteSegmentChanged> {
        let was_finished = log.get(record.id().id).is_some_and(|known| known.state == RemoteState::CopyFinished);
        let change = log.replay(record)?;
        let (_, first) = *self.listed.entry(change.id).or_insert((change.partition, offset));
        if was_finished {
            self.expired.insert(change.partition, first);
        }
        if change.state == RemoteState::DeleteFinished {
            self.listed.remove(&change.id);
        }
        Some(change)
    }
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
        self.lock().homes.get(&home).map(|home| home.position).unwrap_or_default()
    }

    /// The first record of a partition of `__remote_log_metadata` that a starting broker may need.
    pub(crate) fn first_needed(&self, home: TopicIdPartition, image: &MetadataImage) -> Offset {
        let replayed = self.lock();
        let Some(Home { position, listed, expired }) = replayed.homes.get(&home) else { return Offset::ZERO };
        let expired = expired.iter().filter(|(partition, _)| image.topic(partition.topic).is_some());
        listed.values().map(|(_, first)| *first).chain(expired.map(|(_, first)| *first)).fold(position.0, Offset::min)
    }

    /// Continues at the log start, if that is ahead. The segments that began before it are deleted.
    pub(crate) fn skip_to(&self, home: TopicIdPartition, start: Offset) {
        let Replayed { logs, homes } = &mut *self.lock();
        let home = homes.entry(home).or_default();
        if home.position.0 < start {
            for (partition, _) in std::mem::take(home).listed.values() {
                logs.remove(partition);
            }
            home.position = (start, None);
            self.advanced.notify_waiters();
        }
    }

    /// Drops what was read from a deleted `__remote_log_metadata`. No record could ever end those segments.
    pub(crate) fn drop_deleted_homes(&self, image: &MetadataImage) {
        let Replayed { logs, homes } = &mut *self.lock();
        for (_, home) in homes.extract_if(|home, _| image.topic(home.topic).is_none()) {
            home.listed.values().for_each(|(partition, _)| _ = logs.remove(partition));
        }
    }

    /// Applies the records between two positions, unless the reader of another leader has done that meanwhile.
    pub(crate) fn replay(
        &self,
        home: TopicIdPartition,
        from: Offset,
        records: &[(Offset, RemoteRecord)],
        to: Position,
    ) -> Vec<RemoteSegmentChanged> {
        let Replayed { logs, homes } = &mut *self.lock();
        let home = homes.entry(home).or_default();
        if home.position.0 != from {
            return Vec::new();
        }
        home.position = to;
        self.advanced.notify_waiters();
        let changes = records.iter().filter_map(|(offset, record)| {
            home.replay(logs.entry(record.id().partition()).or_default(), *offset, record)
        });
        changes.collect()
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
