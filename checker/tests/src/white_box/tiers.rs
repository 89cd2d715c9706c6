//! Broker 2 copies offsets 0 and 1 to the object store, and takes them off its disk.

use super::*;
use Step::{Deletes, Finishes, LosesStore, Offloads, Settles, Starts};
use broker_types::Uuid;
use broker_types::observation::{Expired, LogStart, Offloaded, RemoteSegmentChanged, RemoteState, SegmentsDeleted};
use checker::{RemovalRules, StoredBatch, StoredCopy, StoredSegment};

#[derive(Clone, PartialEq, Debug)]
pub(super) enum Step {
    Starts,
    /// The object has this many batches.
    Finishes(usize),
    Deletes,
    LosesStore,
    /// Up to this offset.
    Offloads(i64),
    /// Tiering is off, and the log gives up the records below this offset. Each record still has a file.
    Untiers(i64),
    /// The cluster has had its time. The topic is deleted, or not.
    Settles(bool),
}

impl Step {
    pub(super) fn report(&self, judge: &mut WhiteBox, at: SimTime) {
        let (partition, by, rules) = (data(), NodeId(2), RemovalRules::default());
        let (state, count) = match *self {
            Starts => (RemoteState::CopyStarted, None),
            Finishes(count) => (RemoteState::CopyFinished, Some(count)),
            Deletes => (RemoteState::DeleteStarted, Some(2)),
            LosesStore => return judge.store_unreadable(at, &[by]),
            Offloads(until) => {
                let fact = Offloaded { partition, until: Offset(until), decided: Default::default() };
                judge.offloaded(at, by, &fact, rules, &[]);
                return judge.observe(at, by, 0, &fact.into());
            }
            Step::Untiers(until) => {
                let batch = |base| StoredBatch { base, last: base, ..StoredBatch::default() };
                let segments = [0, 1, 2].map(Offset).map(|base| StoredSegment { base, batches: vec![batch(base)] });
                let fact = Expired { partition, until: Offset(until), decided: Default::default() };
                return judge.expired(at, by, &fact, rules, &segments);
            }
            Settles(is_deleted) => {
                let backlog = if is_deleted {
                    judge.leftover(partition)
                } else {
                    judge.replica_backlog(by, partition, rules, 0, &[])
                };
                return judge.tiers_settled(at, partition, backlog);
            }
        };
        let batches = count.map(|count| disk().partitions[0].replicas[0].batches[..count].to_vec());
        let objects = batches.map(|batches| Ok(StoredCopy { batches, aborted: Vec::new(), states: Vec::new() }));
        let (base, end) = (Offset(0), Offset(2));
        let fact = RemoteSegmentChanged {
            partition,
            id: Uuid::ZERO,
            state,
            by,
            base,
            end,
            epochs: [(LeaderEpoch(0), base)].into(),
        };
        judge.segment_changed(at, &fact, objects, true);
    }
}

pub(super) fn legal() -> Vec<Event> {
    [Starts, Finishes(2), LosesStore, Offloads(2), Settles(false)].map(Event::Tiers).into()
}

pub(super) const CHANGES: &[(&str, &str, Change)] = &[
    ("remote-copy", "a copy lacks its last batch", |story| story.extend([Starts, Finishes(1)].map(Event::Tiers))),
    ("local-deletion", "a segment leaves the disk while it is being copied", |story| {
        story.extend([Starts, Offloads(2)].map(Event::Tiers));
    }),
    ("local-deletion", "one record more leaves the disk than the store has", |story| {
        story.extend([Starts, Finishes(2), Offloads(3)].map(Event::Tiers));
    }),
    ("local-deletion", "a broker goes on deleting without its store", |story| {
        story.extend([Starts, Finishes(2), LosesStore, Offloads(1), Offloads(2)].map(Event::Tiers));
    }),
    ("remote-hole", "the only copy of records is deleted", |story| {
        story.extend([Starts, Finishes(2), Offloads(2), Deletes].map(Event::Tiers));
    }),
    ("remote-hole", "a log starts where its disk does", |story| {
        story.extend(legal());
        story.push(Says(2, 0, LogStart { partition: data(), log_start: Offset(2) }.into()));
    }),
    ("remote-metadata", "a copy finishes that never began", |story| story.push(Event::Tiers(Finishes(2)))),
    ("remote-progress", "a deleted topic stays in the store", |story| {
        story.extend([Starts, Finishes(2), Settles(true)].map(Event::Tiers));
    }),
];

#[test]
fn retention_goes_on_with_the_first_segment_on_the_disk() {
    let is_refused = |from| {
        let fact = SegmentsDeleted { partition: data(), from: Offset(from), until: Offset(4), active: Offset(4) };
        fired(&judge(&[story(), legal(), vec![Says(2, 0, fact.into())]].concat())).contains(&"deleted-segments")
    };
    assert_eq!([2, 3].map(is_refused), [false, true]);
}

#[test]
fn without_tiering_a_log_starts_after_its_offloaded_records_also_while_their_files_remain() {
    let is_refused = |until| {
        let events = [story(), legal(), vec![Event::Tiers(Step::Untiers(until))]].concat();
        fired(&judge(&events)).contains(&"deleted-segments")
    };
    assert_eq!([2, 3].map(is_refused), [false, true]);
}
