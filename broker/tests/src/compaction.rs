//! Compares the cleaner with a naive model: a reader with `read_committed` that keeps the last value of each key.

use broker_core::log::compaction::*;
use broker_core::log::{LogState, ProducerState, RecoveredLog, SegmentFacts};
use broker_types::{
    AbortedTransaction, BatchSummary, EndTransactionMarker, LeaderEpoch, MonoTime, Offset, ProducerEpoch, ProducerId,
    ProducerStamp, WallTime,
};
use proptest::prelude::*;
use std::collections::BTreeMap;

const SETTINGS: Compaction =
    Compaction { min_dirty_ppm: 0, min_lag_ms: 0, max_lag_ms: i64::MAX, delete_retention_ms: 100 };

/// Offset, key, and whether it is a tombstone.
type Record = (Offset, [u8; 1], bool);

#[derive(Clone, Debug)]
struct Batch {
    summary: BatchSummary,
    horizon: Option<i64>,
    records: Vec<Record>,
    aborted: Option<AbortedTransaction>,
}

#[derive(Clone, Debug)]
enum Step {
    /// By producer 0 without a transaction, or by another one in a transaction.
    Write(i64, Vec<(u8, bool)>),
    End(i64, bool),
    Roll,
    Elect,
    /// The time that passes first, the keys that fit into the map, and the groups that are replaced before a crash.
    Clean(i64, u64, usize),
}

#[derive(Clone, Debug, Default)]
struct Log {
    /// Each with its base offset.
    segments: Vec<(Offset, Vec<Batch>)>,
    producers: ProducerState,
    end: Offset,
    epoch: i32,
    cleaned: Offset,
    now: i64,
}

impl Log {
    fn new() -> Self {
        Log { segments: vec![(Offset::ZERO, Vec::new())], ..Log::default() }
    }

    fn batches(&self) -> impl Iterator<Item = &Batch> {
        self.segments.iter().flat_map(|(_, batches)| batches)
    }

    fn append(&mut self, producer: i64, keys: &[(u8, bool)], commit: Option<bool>) {
        let id = ProducerId(producer);
        let last = self.producers.get(id).and_then(|entry| entry.batches().last().copied());
        let base_sequence = commit.is_none().then(|| last.map_or(0, |last| last.last_sequence + 1));
        let count = keys.len().max(1);
        let summary = BatchSummary {
            base_offset: self.end,
            last_offset_delta: count as i32 - 1,
            leader_epoch: Some(LeaderEpoch(self.epoch)),
            record_count: count as u32,
            size: 100,
            crc: 0,
            base_timestamp: self.now,
            max_timestamp: self.now,
            producer: Some(ProducerStamp { id, epoch: ProducerEpoch(0), base_sequence }),
            is_transactional: producer > 0,
            is_control: commit.is_some(),
            marker: commit.map(|commit| EndTransactionMarker { commit, coordinator_epoch: LeaderEpoch(0) }),
        };
        let records = (0..).zip(keys).map(|(delta, (key, is_tombstone))| (self.end + delta, [*key], *is_tombstone));
        let aborted = self.producers.aborted_by(self.end, &summary, std::iter::empty());
        let batch = Batch { summary, horizon: None, records: records.collect(), aborted };
        self.producers.replay(self.end, &summary, MonoTime(0));
        self.end = summary.end_offset();
        self.segments.last_mut().unwrap().1.push(batch);
    }

    fn facts(&self) -> Vec<SegmentFacts> {
        let ends = self.segments.iter().skip(1).map(|(base, _)| *base).chain([self.end]);
        let facts = self.segments.iter().zip(ends).map(|((base, batches), end)| SegmentFacts {
            base: *base,
            end,
            bytes: 100 * batches.len() as u64,
            index_bytes: 0,
            first_timestamp: batches.first().map(|batch| batch.summary.max_timestamp),
            newest: batches.last().map_or(0, |batch| batch.summary.max_timestamp),
        });
        facts.collect()
    }

    fn state(&self, high_watermark: Offset) -> LogState {
        let producers = self.producers.clone();
        LogState::recovered(RecoveredLog { log_end: self.end, high_watermark, producers, ..RecoveredLog::empty() })
    }

    fn clean(&mut self, keys: u64, replaced: usize, may_forget: bool) {
        let (facts, now) = (self.facts(), WallTime(self.now));
        let Some(dirty) = SETTINGS.dirty(&self.state(self.end), &facts, self.cleaned, now) else { return };
        let limits = MapLimits { bytes: 24 * (keys + 1), load_ppm: 1_000_000, seed: 5 };
        let mut pass = Pass::new(&dirty, &self.producers, limits, now, SETTINGS.delete_retention_ms, may_forget);
        let aborted: Vec<_> = self.batches().filter_map(|batch| batch.aborted).collect();
        pass.begin_segment(&aborted);
        let old: Vec<Vec<Batch>> = self.segments.iter().map(|(_, batches)| batches.clone()).collect();
        for batch in old.iter().flatten() {
            if pass.needs_records(&batch.summary) && !pass.map(batch.records.iter().map(keyed)) {
                break;
            }
        }
        let groups = groups(&facts, pass.dirty().end, 400, 0);
        for group in groups.iter().take(replaced) {
            pass.begin_group();
            let (base, end) = (facts[group.start].base, facts[group.end - 1].end);
            let new = old[group.clone()].iter().flatten().filter_map(|batch| cleaned(&mut pass, batch, end)).collect();
            self.segments.retain(|(other, _)| !(base..end).contains(other));
            self.segments.insert(self.segments.partition_point(|(other, _)| *other < base), (base, new));
        }
        if replaced >= groups.len() {
            self.cleaned = pass.dirty().end;
        }
    }

    fn apply(&mut self, step: &Step) {
        match step {
            Step::Write(producer, keys) => self.append(*producer, keys, None),
            Step::End(producer, commit) => self.append(*producer, &[], Some(*commit)),
            Step::Roll if self.segments.last().unwrap().1.is_empty() => {}
            Step::Roll => self.segments.push((self.end, Vec::new())),
            Step::Elect => self.epoch += 1,
            Step::Clean(time, keys, replaced) => {
                self.now += time;
                self.clean(*keys, *replaced, true);
            }
        }
    }

    /// The offset of the value of each key, for a consumer that trusts the index of aborted transactions.
    fn values(&self) -> BTreeMap<[u8; 1], Offset> {
        let stable = self.state(self.end).ends().last_stable_offset;
        let aborted: Vec<_> = self.batches().filter_map(|batch| batch.aborted).collect();
        let mut values = BTreeMap::new();
        for Batch { summary, records, .. } in self.batches().filter(|batch| batch.summary.base_offset < stable) {
            let producer = summary.producer.map(|stamp| stamp.id);
            if aborted
                .iter()
                .any(|one| Some(one.producer) == producer && (one.first..one.marker).contains(&summary.base_offset))
            {
                continue;
            }
            for (offset, key, is_tombstone) in records {
                if *is_tombstone {
                    values.remove(key)
                } else {
                    values.insert(*key, *offset)
                };
            }
        }
        values
    }

    /// What a replica that copies this log knows of its producers and epochs.
    fn copied(&self) -> (Vec<String>, Option<Offset>, BTreeMap<Option<LeaderEpoch>, Offset>) {
        let (mut producers, mut epochs) = (ProducerState::default(), BTreeMap::new());
        for Batch { summary, .. } in self.batches() {
            producers.replay(summary.base_offset, summary, MonoTime(0));
            epochs.entry(summary.leader_epoch).or_insert(summary.base_offset);
        }
        producers.settle(self.end);
        let windows = producers.entries().map(|(id, entry)| format!("{id} {:?}", entry.batches())).collect();
        (windows, producers.first_unstable_offset(), epochs)
    }

    fn offsets(&self) -> Vec<i64> {
        self.batches().flat_map(|batch| &batch.records).map(|(offset, ..)| offset.0).collect()
    }
}

fn keyed((offset, key, is_tombstone): &Record) -> Keyed<'_> {
    Keyed { offset: *offset, key: Some(key), is_tombstone: *is_tombstone }
}

fn cleaned(pass: &mut Pass, batch: &Batch, end: Offset) -> Option<Batch> {
    let mut records: Vec<&Record> = batch.records.iter().filter(|_| pass.needs_records(&batch.summary)).collect();
    let is_last = batch.summary.end_offset() == end;
    let Decision { remains, aborted } =
        pass.clean(&batch.summary, batch.horizon, &mut records, |one| keyed(one), is_last);
    let empty = BatchSummary { record_count: 0, marker: None, ..batch.summary };
    let (summary, horizon, records) = match remains {
        Remains::Everything => (batch.summary, batch.horizon, batch.records.clone()),
        Remains::Records { horizon } => {
            let summary = BatchSummary { record_count: records.len().max(1) as u32, ..batch.summary };
            (summary, horizon, records.into_iter().copied().collect())
        }
        Remains::Header => (empty, None, Vec::new()),
        Remains::Placeholder => {
            (BatchSummary { producer: None, is_transactional: false, is_control: false, ..empty }, None, Vec::new())
        }
        Remains::Nothing => return None,
    };
    Some(Batch { summary, horizon, records, aborted })
}

fn step() -> impl Strategy<Value = Step> {
    let keys = prop::collection::vec((0..5_u8, prop::bool::weighted(0.25)), 1..4);
    prop_oneof![
        8 => (0..3_i64, keys).prop_map(|(producer, keys)| Step::Write(producer, keys)),
        6 => (1..3_i64, any::<bool>()).prop_map(|(producer, commit)| Step::End(producer, commit)),
        4 => Just(Step::Roll),
        1 => Just(Step::Elect),
        4 => (0..150_i64, 1..7_u64, 0..12_usize).prop_map(|(time, keys, groups)| Step::Clean(time, keys, groups)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn a_cleaned_log_has_the_values_producers_and_epochs_of_one_that_keeps_all(steps in prop::collection::vec(step(), 0..90)) {
        let (mut log, mut naive) = (Log::new(), Log::new());
        for step in &steps {
            log.apply(step);
            naive.apply(&match *step {
                Step::Clean(time, keys, _) => Step::Clean(time, keys, 0),
                ref other => other.clone(),
            });
            prop_assert_eq!(log.values(), naive.values());
            prop_assert_eq!(log.copied(), naive.copied());
        }
        // Further passes leave one record of each key, however small the map is.
        for step in [Step::End(1, true), Step::End(2, false), Step::Roll] {
            log.apply(&step);
        }
        for _ in 0..log.end.0 {
            log.clean(1, usize::MAX, true);
        }
        prop_assert_eq!(log.cleaned, log.end);
        let mut keys: Vec<_> = log.batches().flat_map(|batch| &batch.records).map(|(_, key, _)| *key).collect();
        keys.sort_unstable();
        prop_assert!(keys.is_sorted_by(|one, next| one < next), "{keys:?}");
    }
}

#[test]
fn a_tombstone_goes_after_its_horizon_once_all_replicas_are_in_sync() {
    let mut log = Log::new();
    log.append(0, &[(1, false), (1, true)], None);
    let mut has_tombstone_at = |now, may_forget| {
        log.now = now;
        log.append(0, &[(2, false)], None);
        log.apply(&Step::Roll);
        log.clean(9, 9, may_forget);
        log.offsets().contains(&1)
    };
    assert!(has_tombstone_at(1000, true), "the first pass only sets the horizon, however old the record is");
    assert!(has_tombstone_at(1099, true));
    assert!(has_tombstone_at(1100, false));
    assert!(!has_tombstone_at(1100, true));
}

#[test]
fn the_dirty_part_ends_at_the_first_segment_that_is_young_unstable_or_active() {
    let mut log = Log::new();
    for (now, producer) in [(10, 0), (20, 0), (30, 1), (40, 0)] {
        log.now = now;
        log.apply(&Step::Roll);
        log.append(producer, &[(1, false)], None);
    }
    let dirty = |log: &Log, settings: Compaction, committed, cleaned| {
        let dirty = settings.dirty(&log.state(Offset(committed)), &log.facts(), Offset(cleaned), WallTime(100));
        dirty.map(|dirty| (dirty.offsets.start.0..dirty.offsets.end.0, dirty.ppm))
    };
    assert_eq!(dirty(&log, SETTINGS, 1, 0), Some((0..1, 1_000_000)));
    assert_eq!(dirty(&log, SETTINGS, 4, 1), Some((1..2, 500_000)), "a transaction is open from offset 2");
    assert_eq!(dirty(&log, Compaction { min_lag_ms: 81, ..SETTINGS }, 4, 0), Some((0..1, 1_000_000)));
    let half = Compaction { min_dirty_ppm: 500_000, ..SETTINGS };
    assert_eq!(dirty(&log, half, 4, 1), None);
    assert_eq!(
        [80, 79].map(|max_lag_ms| dirty(&log, Compaction { max_lag_ms, ..half }, 4, 1).is_some()),
        [false, true]
    );
    log.append(1, &[], Some(true));
    assert_eq!(dirty(&log, SETTINGS, 5, 0), Some((0..3, 1_000_000)));
}

#[test]
fn a_group_fits_into_one_segment() {
    let segment = |base, end, bytes, index_bytes| SegmentFacts {
        base: Offset(base),
        end: Offset(end),
        bytes,
        index_bytes,
        first_timestamp: None,
        newest: 0,
    };
    let far = 1 << 32;
    let log = [(0, 1, 5, 0), (1, 2, 5, 0), (2, 3, 1, 9), (3, 4, 1, 2), (4, far, 1, 0), (far, far + 1, 1, 0)];
    let log = log.map(|(base, end, bytes, index_bytes)| segment(base, end, bytes, index_bytes));
    assert_eq!(groups(&log, Offset(far), 10, 10), [0..2, 2..3, 3..4, 4..5]);
}
