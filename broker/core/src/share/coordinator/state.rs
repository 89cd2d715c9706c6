//! What a partition of `__share_group_state` describes.

use crate::coordinator::{Batch, Coordinated, Replay};
use broker_types::observation::{CoordinatorFact, Delivery, ShareKey, StoredRange, StoredShare};
use broker_types::{CoordinatorKind, ErrorCode, LeaderEpoch, Observation, Offset, TopicIdPartition, WallTime};
use broker_wire::records::share::{ShareRecord, ShareSnapshotValue, ShareUpdateValue, StateBatch};
use broker_wire::{Request, Response};
use imbl::OrdMap;
use rangemap::RangeMap;
use std::sync::Arc;

/// The state of one share partition.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Share {
    pub(super) snapshot_epoch: i32,
    pub(super) state_epoch: i32,
    pub(super) leader_epoch: Option<LeaderEpoch>,
    pub(super) start: Option<Offset>,
    pub(super) ranges: RangeMap<Offset, (Delivery, i16)>,
    /// The offset of its last snapshot, from which on the log is needed.
    pub(super) snapshot_at: Offset,
    /// The number of updates since.
    pub(super) updates: u32,
}

impl Share {
    /// Writes are repeated and can overtake each other, so the result does not depend on their order.
    pub(super) fn update(&mut self, value: &ShareUpdateValue) {
        (self.leader_epoch, self.start) = (self.leader_epoch.max(value.leader_epoch), self.start.max(value.start));
        self.add(&value.batches);
        self.updates += 1;
    }

    fn add(&mut self, batches: &[StateBatch]) {
        let rank = |(state, count): (Delivery, i16)| (state.is_settled(), count, state);
        for StoredRange { offsets, state, count } in batches.iter().filter_map(StateBatch::range) {
            let stronger = self.ranges.overlapping(&offsets).filter(|(_, known)| rank(**known) > rank((state, count)));
            let stronger: Vec<_> = stronger.map(|(offsets, known)| (offsets.clone(), *known)).collect();
            self.ranges.insert(offsets, (state, count));
            self.ranges.extend(stronger);
        }
        if let Some(start) = self.start {
            self.ranges.remove(Offset(-1)..start);
        }
    }

    /// The number of settled records from the start on.
    pub(super) fn settled(&self) -> Option<i32> {
        let settled = self.ranges.iter().filter(|(_, (state, _))| state.is_settled());
        self.start.and(settled.map(|(offsets, _)| offsets.end - offsets.start).sum::<i64>().try_into().ok())
    }

    fn stored_ranges(&self) -> impl Iterator<Item = StoredRange> {
        self.ranges.iter().map(|(offsets, &(state, count))| StoredRange { offsets: offsets.clone(), state, count })
    }

    pub(super) fn batches(&self) -> Vec<StateBatch> {
        self.stored_ranges().map(|range| StateBatch::from(&range)).collect()
    }

    pub(super) fn snapshot(&self, now: WallTime) -> ShareSnapshotValue {
        let Share { state_epoch, leader_epoch, start, .. } = *self;
        ShareSnapshotValue {
            snapshot_epoch: self.snapshot_epoch.wrapping_add(1),
            state_epoch,
            leader_epoch,
            start,
            settled: self.settled(),
            created: now,
            written: now,
            batches: self.batches(),
        }
    }
}

/// A clone shares all of its data.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Shares(pub(super) OrdMap<ShareKey, Arc<Share>>);

impl Shares {
    fn fact(&self, key: ShareKey, writer: Option<LeaderEpoch>) -> CoordinatorFact {
        let state = self.0.get(&key).map(|share| {
            let Share { state_epoch, leader_epoch, start, .. } = **share;
            Box::new(StoredShare { state_epoch, leader_epoch, start, ranges: share.stored_ranges().collect() })
        });
        CoordinatorFact::Share { key, state, writer }
    }
}

fn key_of(record: &ShareRecord) -> ShareKey {
    let (ShareRecord::Snapshot { group, topic, partition, .. } | ShareRecord::Update { group, topic, partition, .. }) =
        record;
    ShareKey { group: group.clone(), partition: TopicIdPartition { topic: *topic, partition: *partition } }
}

impl Replay for Shares {
    type Record = ShareRecord;

    fn replay(&mut self, batch: &Batch<ShareRecord>) -> Vec<Observation> {
        for (index, record) in (0..).zip(&batch.records) {
            let key = key_of(record);
            match record {
                ShareRecord::Snapshot { value: Some(value), .. } => {
                    let ShareSnapshotValue { snapshot_epoch, state_epoch, leader_epoch, start, .. } = *value;
                    let mut share = Share {
                        snapshot_epoch,
                        state_epoch,
                        leader_epoch,
                        start,
                        snapshot_at: batch.base + index,
                        ..Share::default()
                    };
                    share.add(&value.batches);
                    self.0.insert(key, Arc::new(share));
                }
                ShareRecord::Snapshot { value: None, .. } => _ = self.0.remove(&key),
                // If its snapshot is below the log start, a newer one follows.
                ShareRecord::Update { value: Some(value), .. } => {
                    if let Some(share) = self.0.get_mut(&key) {
                        Arc::make_mut(share).update(value);
                    }
                }
                _ => {}
            }
        }
        Vec::new()
    }
}

impl Coordinated for Shares {
    const KIND: CoordinatorKind = CoordinatorKind::Share;

    fn refused(request: &Request, _: i16, error: ErrorCode) -> Response {
        request.refused(error).expect("each request to a share coordinator has an error response")
    }

    fn facts_in(&self, batch: &Batch<ShareRecord>) -> Vec<CoordinatorFact> {
        let writer = |record: &ShareRecord| match record {
            ShareRecord::Update { value, .. } => value.as_ref()?.leader_epoch,
            _ => None,
        };
        batch.records.iter().map(|record| self.fact(key_of(record), writer(record))).collect()
    }

    fn facts(&self) -> Vec<CoordinatorFact> {
        self.0.keys().map(|key| self.fact(key.clone(), None)).collect()
    }
}
