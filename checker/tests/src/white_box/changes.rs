//! Elections from outside the ISR, and segments that are deleted or cleaned.

use super::*;
use broker_types::observation::{Cleaned, LogStart, SegmentsDeleted, SnapshotWritten};
use checker::{RemovalRules, StoredBatch, StoredRecord, StoredSegment};

fn deletes(until: i64, active: i64) -> Event {
    let (from, until, active) = (Offset(0), Offset(until), Offset(active));
    Says(2, 0, Observation::SegmentsDeleted(SegmentsDeleted { partition: partition(1), from, until, active }))
}

fn cleans(until: i64, active: i64) -> Event {
    let (until, active) = (Offset(until), Offset(active));
    Says(
        2,
        0,
        Observation::Cleaned(Cleaned {
            partition: partition(1),
            until,
            active,
            from: Offset::ZERO,
            decided: Default::default(),
        }),
    )
}

/// Broker 2 deletes a segment of partition 1 and cleans the next ones. Its high watermark is 6, and its log end 8.
pub(super) fn cleanups() -> Vec<Event> {
    let committed = Says(2, 0, watermark(partition(1), 3, 6, 8, ReplicaRole::Leader));
    let snapshot = SnapshotWritten { partition: META, end: Offset(1), epoch: LeaderEpoch(1) };
    vec![committed, deletes(2, 5), cleans(4, 5), Event::Keeps(3), Says(102, 0, snapshot.into()), starts_metadata_at(1)]
}

fn starts_metadata_at(offset: i64) -> Event {
    Says(102, 0, LogStart { partition: META, log_start: Offset(offset) }.into())
}

pub(super) fn rewrite(judge: &mut WhiteBox, at: SimTime, kept: i64) {
    let batch = |offset| {
        let record = StoredRecord { offset: Offset(offset), key: Some(vec![1]), is_tombstone: false, digest: 0 };
        StoredBatch { base: Offset(offset), last: Offset(offset), records: vec![record], ..StoredBatch::default() }
    };
    let old = [StoredSegment { base: Offset(2), batches: vec![batch(2), batch(3)] }];
    let (from, until, active) = (Offset(2), Offset(4), Offset(5));
    let fact = Cleaned { partition: partition(1), from, until, active, decided: Default::default() };
    let rules = RemovalRules { is_compacted: true, ..RemovalRules::default() };
    judge.rewritten(at, NodeId(2), &fact, rules, (&old, &[batch(kept)]));
}

pub(super) const CHANGES: &[(&str, &str, Change)] = &[
    ("answer-in-time", "a broker answers a fetch much later than it may wait", |story| {
        replace(story, &Fetched(500, 1000), &[Fetched(2600, 1000)]);
    }),
    ("fetch-size", "a broker returns more bytes than the client asked for", |story| {
        replace(story, &Fetched(500, 1000), &[Fetched(500, 1001)]);
    }),
    ("commit-progress", "a record is on all members of the ISR, and the leader does not commit it", |story| {
        story.push(Says(1, 1, appended(data(), 4, 1, 26, ReplicaRole::Follower)));
        story.extend(vec![Says(102, 0, answered(3)); 60]);
    }),
    ("deposed-leader", "a broker ignores the election of its successor", |story| {
        story.extend(deposed::replaced_broker(4, 3));
    }),
    ("coordinator-answer", "a commit is answered before it is replicated", |story| {
        story.push(coordinator_answers::accepted_commit());
    }),
    ("clean-election", "a partition without a leader gets one from outside the ISR", |story| {
        let elected = [changed(None, 2, 3, &[2]), changed(Some(3), 3, 4, &[3])];
        story.extend(elected.map(|fact| Says(102, 0, fact)));
    }),
    ("cleaned-records", "the cleaner keeps the first record of a key instead of the last", |story| {
        replace(story, &Event::Keeps(3), &[Event::Keeps(2)]);
    }),
    ("quorum-snapshot", "a controller deletes more of the metadata log than its snapshot covers", |story| {
        replace(story, &starts_metadata_at(1), &[starts_metadata_at(2)]);
    }),
    ("deleted-segments", "retention deletes uncommitted records", |story| {
        replace(story, &deletes(2, 5), &[deletes(7, 8)]);
    }),
    ("deleted-segments", "retention deletes the active segment", |story| {
        replace(story, &deletes(2, 5), &[deletes(5, 3)]);
    }),
    ("deleted-segments", "retention skips an older segment", |story| {
        let (from, until, active) = (Offset(1), Offset(2), Offset(5));
        let later = Observation::SegmentsDeleted(SegmentsDeleted { partition: partition(1), from, until, active });
        replace(story, &deletes(2, 5), &[Says(2, 0, later)]);
    }),
    ("cleaned-range", "the cleaner rewrites uncommitted records", |story| {
        replace(story, &cleans(4, 5), &[cleans(7, 8)]);
    }),
    ("cleaned-range", "the cleaner rewrites the active segment", |story| {
        replace(story, &cleans(4, 5), &[cleans(5, 4)]);
    }),
];

#[test]
fn the_last_member_stays_in_the_isr() {
    let story = [changed(Some(1), 0, 0, &[1, 2, 3]), changed(None, 1, 1, &[])].map(|fact| Says(102, 0, fact));
    let results = observe(ctx(), &story).finish(&EndState::default());
    assert_eq!(fired(&results), ["isr-of-replicas"], "{}", evidence(&results));
}

#[test]
fn a_broker_that_has_restarted_joins_the_isr_only_after_another_proposal() {
    let proposal = Says(2, 0, proposes(1, 1, &[2, 3, 1]));
    let mut events = vec![proposal.clone()];
    events.extend([fenced(1, 9), registered(1, 12), unfenced(1, 12)].map(|fact| Says(102, 0, fact)));
    for expected in [&["isr-proposal"][..], &[]] {
        let mut story = story();
        replace(&mut story, &proposal, &events);
        assert_eq!(fired(&judge(&story)), expected);
        events.push(proposal.clone());
    }
}

#[test]
fn a_topic_that_was_created_again_starts_with_empty_logs() {
    let mut ctx = ctx();
    ctx.topics.insert(broker_types::Uuid(900), "orders".to_owned());
    let opens = |end| observe(ctx.clone(), &[Says(1, 1, loaded(end))]).finish(&EndState::default());
    assert_eq!(fired(&opens(3)), ["recovered-log"]);
    assert!(fired(&opens(0)).is_empty());
}

#[test]
fn a_follower_may_differ_only_below_the_log_start_of_its_leader() {
    use ReplicaRole::{Follower, Leader};
    let differs = |start: i64| {
        let story = [
            Says(1, 0, appended(data(), 0, 0, 20, Leader)),
            Says(1, 0, appended(data(), 1, 0, 21, Leader)),
            Says(2, 0, appended(data(), 0, 1, 22, Leader)),
            Says(2, 0, appended(data(), 1, 1, 23, Leader)),
            Says(2, 0, watermark(data(), 1, 2, 2, Leader)),
            Says(2, 0, LogStart { partition: data(), log_start: Offset(start) }.into()),
            Says(1, 0, follows(1, 2)),
            Says(1, 0, watermark(data(), 1, 2, 2, Follower)),
        ];
        fired(&observe(ctx(), &story).finish(&EndState::default())).contains(&"log-matching")
    };
    assert_eq!([differs(1), differs(2)], [true, false]);
}

#[test]
fn a_leader_may_delete_what_was_committed_while_it_followed() {
    use ReplicaRole::{Follower, Leader};
    let is_too_far = |start: i64| {
        let story = [
            Says(1, 0, appended(data(), 0, 0, 20, Leader)),
            Says(1, 0, watermark(data(), 0, 1, 1, Leader)),
            Says(2, 0, watermark(data(), 1, 2, 3, Leader)),
            Says(1, 0, appended(data(), 1, 1, 21, Follower)),
            Says(1, 0, appended(data(), 2, 1, 22, Follower)),
            Says(1, 0, watermark(data(), 1, 2, 3, Follower)),
            Says(1, 0, leads(2, 3, &[1])),
            Says(1, 0, LogStart { partition: data(), log_start: Offset(start) }.into()),
        ];
        fired(&observe(ctx(), &story).finish(&EndState::default())).contains(&"high-watermark")
    };
    assert_eq!([is_too_far(2), is_too_far(3)], [false, true]);
}

#[test]
fn a_former_coordinator_may_repeat_a_marker_only_after_its_producer_expired() {
    let is_refused = |limit| {
        let ctx = Context { producer_expiration_ms: Some(limit), ..ctx() };
        let judge = observe(ctx, &[marker(0, 4, true), marker(1, 3, true)]);
        fired(&judge.finish(&EndState::default())).contains(&"transaction-markers")
    };
    assert_eq!([is_refused(1), is_refused(60_000)], [false, true]);
}

#[test]
fn a_former_coordinator_may_end_new_data_only_if_its_producer_expired_before_that_data() {
    let is_refused = |idle_before: bool| {
        let Says(.., Observation::TransactionMarker(first)) = marker(0, 4, true) else { unreachable!() };
        let data = stamped(1, stamp(first.producer.0, first.producer_epoch.0, Some(0)), true);
        let mut story = vec![marker(0, 4, true), data, marker(2, 3, true)];
        story.insert(if idle_before { 1 } else { 2 }, Event::Waits(120));
        let judge = observe(Context { producer_expiration_ms: Some(60_000), ..ctx() }, &story);
        fired(&judge.finish(&EndState::default())).contains(&"transaction-markers")
    };
    assert_eq!([true, false].map(is_refused), [false, true]);
}
