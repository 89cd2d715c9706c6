use super::compaction::{Rewrite, mistake};
use super::retention::too_early;
use super::*;

const RULES: RemovalRules = RemovalRules {
    tiering: None,
    retention_ms: None,
    retention_bytes: None,
    is_compacted: true,
    min_lag_ms: 0,
    delete_retention_ms: 50,
};

/// One batch of 100 bytes for each word, written at ten times its offset. A word is a key, with `-` for a tombstone, `1` for a
/// transaction of producer 1, `2` for idempotent producer 2, and `!` for a horizon that has passed. `C` and `A` are markers.
fn batches(words: &str) -> Vec<StoredBatch> {
    let batch = |(offset, word): (i64, &str)| StoredBatch {
        base: Offset(offset),
        last: Offset(offset),
        bytes: 100,
        max_timestamp: offset * 10,
        producer: word.chars().find_map(|one| one.to_digit(10)).map(|id| ProducerId(id.into())),
        is_transactional: word.contains('1'),
        is_control: word.starts_with(['A', 'C']),
        aborts: word.starts_with('A'),
        horizon: word.contains('!').then_some(100),
        records: vec![StoredRecord {
            offset: Offset(offset),
            key: Some(word.as_bytes()[..1].to_vec()),
            is_tombstone: word.contains('-'),
            digest: 7,
        }],
    };
    (0..).zip(words.split(' ')).map(batch).collect()
}

fn log(segments: &[StoredSegment], rules: RemovalRules, high_watermark: i64) -> Log<'_> {
    Log { segments, start: Offset::ZERO, high_watermark: Offset(high_watermark), rules, now: 100 }
}

fn judge(words: &str, rules: RemovalRules, committed: i64, clean: impl Fn(&mut Vec<StoredBatch>)) -> String {
    let old = [StoredSegment { base: Offset::ZERO, batches: batches(words) }];
    let mut new = batches(words);
    clean(&mut new);
    let rewrite = Rewrite {
        range: Offset::ZERO..Offset(99),
        batches: &new,
        idle_below: Offset(if words.contains('1') { 99 } else { 0 }),
        producer_epoch: None,
    };
    mistake(log(&old, rules, committed), &rewrite).map(|(_, why)| why).unwrap_or_default()
}

fn without(words: &str, gone: &[i64]) -> String {
    judge(words, RULES, 99, |new| new.retain(|batch| !gone.contains(&batch.base.0)))
}

#[test]
fn a_record_goes_only_for_a_later_one_that_counts() {
    for words in ["a a", "a a-", "a a1 C1", "a1 A1"] {
        assert_eq!(without(words, &[0]), "", "{words}");
    }
    for words in ["a b", "a a1", "a a1 A1", "a b1 a"] {
        assert!(without(words, &[0]).contains("no later record of its key"), "{words}");
    }
    let first_goes = |rules, committed| judge("a a", rules, committed, |new| drop(new.remove(0))).is_empty();
    assert!(!first_goes(RULES, 1), "its successor is not committed");
    assert_eq!([90, 91].map(|min_lag_ms| first_goes(RemovalRules { min_lag_ms, ..RULES }, 2)), [true, false]);
    assert!(!first_goes(RemovalRules { is_compacted: false, ..RULES }, 2));
    assert!(without("a1 a", &[0]).contains("last stable offset was 0"));
}

#[test]
fn tombstones_and_markers_outlive_their_horizon_and_their_records() {
    assert_eq!([without("a a-!", &[0, 1]), without("a1 A1!", &[0, 1])], ["", ""]);
    assert!(without("a a-", &[0, 1]).contains("no delete horizon"));
    assert!(without("a1 A1", &[0, 1]).contains("no delete horizon"));
    assert!(without("a a-!", &[1]).contains("its key still has the record at offset 0"));
    assert!(without("a1 A1!", &[1]).contains("its transaction still has the batch at offset 0"));
    let gets = |horizon| judge("a-", RULES, 1, |new| new[0].horizon = Some(horizon));
    assert_eq!([gets(150), gets(149)], ["", "the batch at offset 0 got a delete horizon 1 ms too early"]);
}

#[test]
fn the_last_batch_of_a_producer_keeps_its_header() {
    assert_eq!([without("a2 a2", &[0]), judge("a2 a", RULES, 2, |new| new[0].records.clear())], ["", ""]);
    assert!(without("a2 a", &[0]).contains("the last one of producer 2"));
}

#[test]
fn the_last_batch_of_a_producer_goes_only_if_that_batch_is_old_enough_for_an_expiry() {
    let old = [StoredSegment { base: Offset::ZERO, batches: batches("b a2 a") }];
    let new = [old[0].batches[0].clone(), old[0].batches[2].clone()];
    let is_allowed = |idle_below| {
        let range = Offset::ZERO..Offset(99);
        let rewrite = Rewrite { range, batches: &new, idle_below: Offset(idle_below), producer_epoch: None };
        mistake(log(&old, RULES, 99), &rewrite).is_none()
    };
    assert_eq!([1, 2].map(is_allowed), [false, true]);
}

#[test]
fn kafka_may_remove_a_last_marker_only_if_the_last_data_batch_keeps_its_epoch() {
    // The marker at offset 2 ends an empty transaction.
    let is_allowed = |epochs: [i16; 3], gone: &[i64]| {
        let old = [StoredSegment { base: Offset::ZERO, batches: batches("a1 A1! A1!") }];
        let mut new = old[0].batches.clone();
        new.retain(|batch| !gone.contains(&batch.base.0));
        let epoch = |offset: Offset| Some(broker_types::ProducerEpoch(epochs[offset.0 as usize]));
        let range = Offset::ZERO..Offset(99);
        let rewrite = Rewrite { range, batches: &new, idle_below: Offset::ZERO, producer_epoch: Some(&epoch) };
        mistake(log(&old, RULES, 99), &rewrite).is_none()
    };
    assert_eq!([is_allowed([0, 0, 0], &[2]), is_allowed([0, 0, 0], &[0, 1])], [true, false]);
    assert_eq!([is_allowed([0, 1, 2], &[2]), is_allowed([0, 1, 2], &[0, 1])], [false, true]);
}

#[test]
fn a_record_that_stays_is_unchanged() {
    assert_eq!(judge("a", RULES, 1, |new| new[0].records[0].digest += 1), "the record at offset 0 has changed");
    assert!(judge("a1 A1", RULES, 2, |new| new[0].is_transactional = false).contains("another producer or kind"));
}

#[test]
fn a_segment_expires_only_as_a_whole_and_beyond_a_limit() {
    let all = batches("a a a a a a");
    let segments: Vec<_> =
        all.chunks(2).map(|two| StoredSegment { base: two[0].base, batches: two.to_vec() }).collect();
    let may = |retention_ms, retention_bytes, until, committed| {
        let rules = RemovalRules { retention_ms, retention_bytes, ..RULES };
        too_early(log(&segments, rules, committed), Offset(until)).is_none()
    };
    assert_eq!([69, 70].map(|ms| may(Some(ms), None, 4, 6)), [true, false]);
    assert_eq!([200, 201].map(|bytes| may(None, Some(bytes), 4, 6)), [true, false]);
    assert_eq!([may(None, None, 2, 6), may(Some(0), None, 3, 6), may(Some(0), None, 4, 3)], [false; 3]);
}
