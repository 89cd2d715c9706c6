//! The replica as a follower.

use super::*;
use broker_core::log::ProducerState;

#[test]
fn a_new_follower_keeps_its_tail_and_asks_where_its_last_epoch_ended() {
    let mut lab = Lab::new(RecoveredLog { high_watermark: Offset(3), ..log_of(&[(1, 10)]) });
    lab.metadata.leader = Some(B);
    lab.metadata.leader_epoch = LeaderEpoch(2);
    let out = lab.update_metadata();
    assert!(!out.iter().any(|output| matches!(output, Output::Truncate { .. })));
    let asked = position(&out);
    assert_eq!((asked.offset, asked.last_fetched_epoch), (Offset(10), Some(LeaderEpoch(1))));
}

#[test]
fn follower_truncates_to_the_end_of_the_last_shared_epoch() {
    let mut lab = Lab::follower(log_of(&[(1, 10), (2, 15)]), 4);
    let asked = position(&{
        lab.metadata.leader_epoch = LeaderEpoch(5);
        lab.update_metadata()
    });
    let out = lab.answer(asked, FetchResult::Diverging { epoch: LeaderEpoch(1), end_offset: Offset(8) });
    assert!(out.contains(&Output::Truncate { to: Offset(8) }));
    let asked = position(&out);
    assert_eq!((asked.offset, asked.last_fetched_epoch), (Offset(8), Some(LeaderEpoch(1))));
}

#[test]
fn a_follower_that_lacks_the_leaders_epoch_cuts_its_own_and_asks_again() {
    let mut lab = Lab::follower(log_of(&[(1, 10), (3, 15)]), 4);
    let asked = position(&{
        lab.metadata.leader_epoch = LeaderEpoch(5);
        lab.update_metadata()
    });
    // The leader has 1, 2 and 4: epoch 2, which it names, was never here.
    let out = lab.answer(asked, FetchResult::Diverging { epoch: LeaderEpoch(2), end_offset: Offset(12) });
    assert!(out.contains(&Output::Truncate { to: Offset(10) }));
    assert_eq!(position(&out).last_fetched_epoch, Some(LeaderEpoch(1)));
}

#[test]
fn a_deposed_leader_that_wrote_nothing_drops_its_epoch_and_keeps_its_log() {
    let mut lab = Lab::leader_with(log_of(&[(0, 10)]), |_| {});
    lab.metadata.leader = Some(B);
    lab.metadata.leader_epoch = LeaderEpoch(2);
    let asked = position(&lab.update_metadata());
    assert_eq!(asked.last_fetched_epoch, Some(LeaderEpoch(1)));
    let out = lab.answer(asked, FetchResult::Diverging { epoch: LeaderEpoch(0), end_offset: Offset(10) });
    assert!(!out.iter().any(|output| matches!(output, Output::Truncate { .. })));
    assert_eq!((position(&out).offset, position(&out).last_fetched_epoch), (Offset(10), Some(LeaderEpoch(0))));
}

#[test]
fn a_leader_that_calls_us_diverging_for_nothing_is_not_asked_in_a_tight_loop() {
    let mut lab = Lab::follower(log_of(&[(1, 10)]), 1);
    let asked = position(&{
        lab.metadata.leader_epoch = LeaderEpoch(2);
        lab.update_metadata()
    });
    let out = lab.answer(asked, FetchResult::Diverging { epoch: LeaderEpoch(1), end_offset: Offset(10) });
    assert!(matches!(out[..], [.., Output::FetchFrom { delay, .. }, Output::Moved { .. }] if delay > Duration::ZERO));
}

#[test]
fn a_diverging_answer_to_a_replica_that_leads_by_now_cuts_nothing() {
    let mut lab = Lab::follower(log_of(&[(1, 10)]), 1);
    let asked = position(&{
        lab.metadata.leader_epoch = LeaderEpoch(2);
        lab.update_metadata()
    });
    lab.metadata.leader = Some(ME);
    lab.metadata.leader_epoch = LeaderEpoch(3);
    lab.update_metadata();
    assert_eq!(lab.answer(asked, FetchResult::Diverging { epoch: LeaderEpoch(0), end_offset: Offset(0) }), []);
    assert_eq!(lab.log_end(), 10);
}

#[test]
fn an_answer_to_an_earlier_fetch_is_thrown_away() {
    let mut lab = Lab::new(RecoveredLog::empty());
    lab.metadata.leader = Some(B);
    let first = position(&lab.update_metadata());
    let result = lab.records(&[copied(0, 1, 2)], 0);
    lab.answer(first, result);
    assert_eq!(lab.log_end(), 2);
    let again = lab.records(&[copied(0, 1, 2)], 0);
    let out = lab.answer(first, again);
    assert_eq!(out, [Output::Discard { batch: BatchId(2) }]);
}

#[test]
fn a_batch_that_does_not_continue_the_log_is_refused() {
    for wrong in [copied(1, 1, 2), copied(11, 1, 2), copied(10, 3, 2), copied(10, 0, 2), plain(2)] {
        let mut lab = Lab::new(log_of(&[(1, 10)]));
        lab.metadata.leader = Some(B);
        lab.metadata.leader_epoch = LeaderEpoch(2);
        let asked = position(&lab.update_metadata());
        let result = lab.records(&[wrong], 0);
        let out = lab.answer(asked, result);
        assert!(out.contains(&Output::Discard { batch: BatchId(1) }), "{wrong:?}");
        assert_eq!(lab.log_end(), 10, "{wrong:?}");
    }
    let mut lab = Lab::new(log_of(&[(1, 10)]));
    lab.metadata.leader = Some(B);
    lab.metadata.topic.compacted = true;
    let asked = position(&lab.update_metadata());
    let result = lab.records(&[copied(12, 1, 2)], 0);
    lab.answer(asked, result);
    assert_eq!(lab.log_end(), 14, "a compacted log may have gaps");
}

#[test]
fn an_empty_answer_keeps_the_last_fetched_epoch_and_sets_the_high_watermark() {
    let mut lab = Lab::new(log_of(&[(1, 10)]));
    lab.metadata.leader = Some(B);
    lab.metadata.leader_epoch = LeaderEpoch(2);
    let asked = position(&lab.update_metadata());
    let result = lab.records(&[], 25);
    let out = lab.answer(asked, result);
    assert_eq!(position(&out).last_fetched_epoch, Some(LeaderEpoch(1)));
    assert_eq!(lab.high_watermark(), 10, "the leader's, as far as the own log goes");
}

#[test]
fn a_follower_behind_the_leaders_log_start_begins_there_with_its_high_watermark() {
    let mut lab = Lab::new(log_of(&[(1, 10)]));
    lab.metadata.leader = Some(B);
    lab.metadata.leader_epoch = LeaderEpoch(2);
    let asked = position(&lab.update_metadata());
    let out = lab.answer(asked, FetchResult::Error(ErrorCode::OffsetOutOfRange));
    assert!(out.contains(&Output::AskLeaderOffsets { position: asked }));
    let out = lab.step(Input::LeaderOffsets { position: asked, result: Ok((Offset(40), Offset(50))) });
    assert!(out.contains(&Output::TruncateFullyAndStartAt { offset: Offset(40) }));
    assert_eq!((lab.high_watermark(), position(&out).offset), (40, Offset(40)));
    assert_eq!(position(&out).last_fetched_epoch, None);
}

#[test]
fn a_follower_out_of_range_for_a_moment_drops_nothing() {
    let mut lab = Lab::new(log_of(&[(1, 10)]));
    lab.metadata.leader = Some(B);
    lab.metadata.leader_epoch = LeaderEpoch(2);
    let asked = position(&lab.update_metadata());
    lab.answer(asked, FetchResult::Error(ErrorCode::OffsetOutOfRange));
    let out = lab.step(Input::LeaderOffsets { position: asked, result: Ok((Offset(0), Offset(8))) });
    assert_eq!((lab.log_end(), position(&out).offset), (10, Offset(10)));
}

#[test]
fn a_log_that_begins_inside_a_batch_takes_the_whole_batch() {
    let mut lab = Lab::new(RecoveredLog { log_start: Offset(5), log_end: Offset(5), ..RecoveredLog::empty() });
    lab.metadata.leader = Some(B);
    let asked = position(&lab.update_metadata());
    let FetchResult::Records { batches, high_watermark, .. } = lab.records(&[copied(3, 1, 4)], 7) else { panic!() };
    let result = FetchResult::Records { batches, high_watermark, log_start: Offset(5) };
    let out = lab.answer(asked, result);
    assert!(out.contains(&Output::TruncateFullyAndStartAt { offset: Offset(3) }));
    assert_eq!(lab.log_end(), 7);
    assert_eq!(lab.replica.log().offsets().log_start, Offset(5));
}

#[test]
fn producers_beyond_a_truncation_come_back_from_disk_before_anything_else() {
    let mut lab = Lab::new(RecoveredLog::empty());
    lab.metadata.leader = Some(B);
    let asked = position(&lab.update_metadata());
    let batches = [
        BatchSummary { leader_epoch: Some(LeaderEpoch(1)), ..from(7, 0, 2) },
        BatchSummary { leader_epoch: Some(LeaderEpoch(1)), base_offset: Offset(2), ..from(7, 2, 2) },
    ];
    let result = lab.records(&batches, 0);
    lab.answer(asked, result);
    lab.metadata.leader_epoch = LeaderEpoch(2);
    let asked = position(&lab.update_metadata());
    let out = lab.answer(asked, FetchResult::Diverging { epoch: LeaderEpoch(1), end_offset: Offset(2) });
    assert!(out.contains(&Output::ReloadProducers { up_to: Offset(2) }));
    assert!(!out.iter().any(|output| matches!(output, Output::FetchFrom { .. })));
    let mut producers = ProducerState::default();
    producers.replay(Offset(0), &batches[0], lab.now);
    let out = lab.step(Input::ProducersReloaded { up_to: Offset(2), producers: Box::new(producers) });
    assert_eq!(position(&out).offset, Offset(2));
    lab.metadata.leader = Some(ME);
    lab.metadata.leader_epoch = LeaderEpoch(3);
    lab.update_metadata();
    assert_eq!(replies(&lab.produce(from(7, 2, 2), Acks::Leader)), ok(2), "the cut batch is new again");
}

#[test]
fn the_log_start_follows_the_leaders_up_to_the_own_high_watermark() {
    let mut lab = Lab::new(log_of(&[(1, 10)]));
    lab.metadata.leader = Some(B);
    lab.metadata.leader_epoch = LeaderEpoch(2);
    let asked = position(&lab.update_metadata());
    let result = FetchResult::Records { batches: vec![], high_watermark: Offset(6), log_start: Offset(8) };
    let out = lab.answer(asked, result);
    assert!(out.contains(&Output::LogStartMoved { to: Offset(6) }));
}

#[test]
fn records_that_the_leader_can_no_longer_confirm_are_removed() {
    let is_emptied = |high_watermark: i64, log_start: i64, next_epoch: i32| {
        let mut lab = Lab::new(RecoveredLog { high_watermark: Offset(high_watermark), ..log_of(&[(1, 10)]) });
        (lab.metadata.leader, lab.metadata.leader_epoch) = (Some(B), LeaderEpoch(2));
        let asked = position(&lab.update_metadata());
        let FetchResult::Records { batches, high_watermark, .. } = lab.records(&[copied(10, next_epoch, 2)], 12) else {
            panic!()
        };
        let out = lab.answer(asked, FetchResult::Records { batches, high_watermark, log_start: Offset(log_start) });
        assert_eq!(lab.log_end(), 12);
        out.contains(&Output::TruncateFullyAndStartAt { offset: Offset(10) })
    };
    assert!(is_emptied(9, 10, 2));
    assert!(!is_emptied(10, 10, 2), "all records are committed");
    assert!(!is_emptied(9, 9, 2), "the leader has compared offset 9");
    assert!(!is_emptied(9, 10, 1), "the leader's log continues this epoch");
}
