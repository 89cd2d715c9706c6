//! Where each leader epoch begins in a log.

use broker_core::log::*;
use broker_types::{LeaderEpoch, Offset};
use proptest::prelude::*;

fn cache(entries: &[(i32, i64)]) -> LeaderEpochCache {
    LeaderEpochCache::from_entries(entries.iter().map(|(epoch, start)| (LeaderEpoch(*epoch), Offset(*start))))
}

fn end(cache: &LeaderEpochCache, asked: i32, log_end: i64) -> (i32, i64) {
    let found = cache.end_offset_for(LeaderEpoch(asked), Offset(log_end)).unwrap();
    (found.epoch.0, found.offset.0)
}

#[test]
fn an_epoch_ends_where_the_next_one_begins() {
    let cache = cache(&[(1, 0), (2, 10), (5, 20)]);
    assert_eq!(end(&cache, 1, 30), (1, 10));
    assert_eq!(end(&cache, 2, 30), (2, 20));
    assert_eq!(end(&cache, 5, 30), (5, 30));
}

#[test]
fn an_epoch_the_log_never_had_is_answered_with_the_largest_below_it() {
    let cache = cache(&[(1, 0), (2, 10), (5, 20)]);
    assert_eq!(end(&cache, 4, 30), (2, 20));
    assert_eq!(end(&cache, 9, 30), (5, 30));
}

#[test]
fn an_epoch_below_all_known_ones_ends_at_the_first_known_start() {
    assert_eq!(end(&cache(&[(3, 7), (5, 20)]), 2, 30), (2, 7));
    assert_eq!(cache(&[]).end_offset_for(LeaderEpoch(2), Offset(0)), None);
}

#[test]
fn an_election_without_writes_still_ends_the_epoch_before_it() {
    let mut cache = cache(&[(1, 0)]);
    assert!(cache.assign(LeaderEpoch(2), Offset(10)));
    assert!(cache.assign(LeaderEpoch(3), Offset(10)), "the empty epoch 2 gives way to 3 at the same offset");
    assert_eq!(end(&cache, 1, 10), (1, 10));
    assert_eq!(end(&cache, 2, 10), (1, 10));
}

#[test]
fn truncation_to_the_log_end_drops_an_epoch_without_records() {
    let mut cache = cache(&[(1, 0), (2, 10)]);
    assert!(cache.truncate_from_end(Offset(10)));
    assert_eq!(cache.latest(), Some(LeaderEpoch(1)));
    assert!(!cache.truncate_from_end(Offset(10)));
}

#[test]
fn truncation_from_the_start_keeps_the_epoch_of_the_first_record_left() {
    let mut cache = cache(&[(1, 0), (2, 10), (5, 20)]);
    assert!(cache.truncate_from_start(Offset(15)));
    assert_eq!(cache.entries()[0], EpochEntry { epoch: LeaderEpoch(2), start: Offset(15) });
    assert!(!cache.truncate_from_start(Offset(15)));
    assert!(!cache.truncate_from_start(Offset(3)));
}

#[derive(Clone, Debug)]
enum Change {
    Append { epoch_step: i32, count: i64 },
    Elect { epoch_step: i32 },
    CutEnd { keep: u8 },
    CutStart { drop: u8 },
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        (0..3, 1..5i64).prop_map(|(epoch_step, count)| Change::Append { epoch_step, count }),
        (1..3).prop_map(|epoch_step| Change::Elect { epoch_step }),
        any::<u8>().prop_map(|keep| Change::CutEnd { keep }),
        any::<u8>().prop_map(|drop| Change::CutStart { drop }),
    ]
}

/// The log as a list of (offset, epoch), and the epochs that were announced beyond its end.
#[derive(Default)]
struct Naive {
    records: Vec<(i64, i32)>,
    log_start: i64,
    log_end: i64,
    latest: i32,
}

proptest! {
    /// Below the newest epoch the cache answers as a scan of the records would.
    #[test]
    fn the_cache_answers_as_a_scan_of_the_log(changes in prop::collection::vec(change(), 0..60)) {
        let mut cache = LeaderEpochCache::default();
        let mut naive = Naive::default();
        for change in changes {
            match change {
                Change::Append { epoch_step, count } => {
                    naive.latest += epoch_step;
                    cache.assign(LeaderEpoch(naive.latest), Offset(naive.log_end));
                    for _ in 0..count {
                        naive.records.push((naive.log_end, naive.latest));
                        naive.log_end += 1;
                    }
                }
                Change::Elect { epoch_step } => {
                    naive.latest += epoch_step;
                    cache.assign(LeaderEpoch(naive.latest), Offset(naive.log_end));
                }
                Change::CutEnd { keep } => {
                    let length = naive.log_end - naive.log_start;
                    naive.log_end = naive.log_start + length * i64::from(keep) / 255;
                    naive.records.retain(|(offset, _)| *offset < naive.log_end);
                    cache.truncate_from_end(Offset(naive.log_end));
                }
                Change::CutStart { drop } => {
                    let length = naive.log_end - naive.log_start;
                    naive.log_start += length * i64::from(drop) / 255;
                    naive.records.retain(|(offset, _)| *offset >= naive.log_start);
                    cache.truncate_from_start(Offset(naive.log_start));
                }
            }
            cache.check_invariants();
            for (offset, epoch) in &naive.records {
                prop_assert_eq!(cache.epoch_at(Offset(*offset)), Some(LeaderEpoch(*epoch)));
            }
            for asked in 0..=naive.latest {
                let floor = naive.records.iter().rev().find(|(_, epoch)| *epoch <= asked);
                let above = naive.records.iter().find(|(_, epoch)| *epoch > asked);
                if let (Some((_, epoch)), Some((next, _))) = (floor, above) {
                    let found = cache.end_offset_for(LeaderEpoch(asked), Offset(naive.log_end)).unwrap();
                    prop_assert_eq!((found.epoch.0, found.offset.0), (*epoch, *next), "asked {}", asked);
                } else if let (Some(_), None) = (floor, above) {
                    let found = cache.end_offset_for(LeaderEpoch(asked), Offset(naive.log_end)).unwrap();
                    prop_assert_eq!(found.offset.0, naive.log_end, "asked {}", asked);
                }
            }
        }
    }
}
