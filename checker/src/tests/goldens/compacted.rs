//! Losses in compacted logs that the ledger explains, each next to one that it does not.

use super::super::fired;
use super::super::reference::partition;
use super::Story;
use super::groups::{OK, ctx, end, read, send};
use crate::context::Context;
use crate::history::*;
use crate::{LedgerEntry, Lost, Reason, judge};
use broker_types::{NodeId, Offset, ProducerId};

fn keyed(key: u64, value: u64, offset: i64) -> OpKind {
    OpKind::Send(Send { key: Some(key), ..send(2, value, offset) })
}

fn fails(check: &str, story: Story, cleaned: i64, lost: Lost, conserved_total: Option<i64>) -> bool {
    let entry = LedgerEntry::instant(SimTime(u64::MAX / 2), Reason::UncleanElection, lost);
    let cleaned_below = [(partition(2), Offset(cleaned))].into();
    let ctx = Context { cleaned_below, ledger: Some(vec![entry]), conserved_total, ..ctx() };
    fired(&judge(&story.history, &ctx)).contains(&check)
}

fn record(offset: i64) -> Lost {
    Lost::Records { partition: partition(2), offsets: Offset(offset)..Offset(offset + 1), leader: NodeId(2) }
}

#[test]
fn a_key_may_be_gone_only_if_its_lost_record_had_replaced_the_one_before() {
    let is_missed = |key, cleaned| {
        let story = Story::new().op(1, OK, keyed(1, 1, 0)).op(1, OK, keyed(key, 2, 1)).op(1, OK, keyed(3, 3, 2));
        fails("compacted-last-value", story.op(9, OK, read(2, 0, 3, &[(2, 3)], true)), cleaned, record(1), None)
    };
    assert!(!is_missed(1, 2));
    assert!(is_missed(2, 2), "the lost record had another key");
    assert!(is_missed(1, 1), "the cleaner had not reached it");
}

#[test]
fn only_a_balance_that_a_later_one_replaced_needs_no_reason() {
    let is_missed = |first_account, cleaned| {
        let balance = |key, balance, offset: i64| {
            OpKind::Send(Send { key: Some(key), balance: Some(balance), ..send(2, offset as u64 + 1, offset) })
        };
        let story = Story::new().op(1, OK, balance(first_account, 100, 0)).op(1, OK, balance(1, 90, 1));
        let story = story.op(1, OK, balance(2, 110, 2)).op(9, OK, read(2, 0, 3, &[(1, 2)], true));
        fails("conservation", story, cleaned, record(2), Some(200))
    };
    assert!(!is_missed(1, 2));
    assert!(is_missed(3, 2), "nothing replaced it");
    assert!(is_missed(1, 0), "nothing was cleaned");
}

#[test]
fn the_cleaner_may_take_a_committed_record_for_aborted_only_if_its_marker_was_lost() {
    let is_missed = |from, cleaned| {
        let story = Story::new().op(1, OK, OpKind::Begin).op(1, OK, keyed(1, 1, 0)).op(1, OK, end(true));
        let OpKind::Poll(poll) = read(2, 0, 3, &[], true) else { unreachable!() };
        let story = story.op(9, OK, OpKind::Poll(Poll { isolation: Isolation::ReadUncommitted, ..poll }));
        let offsets = Offset(from)..Offset(2);
        fails(
            "lost-write",
            story,
            cleaned,
            Lost::Marker { partition: partition(2), producer: ProducerId(7), offsets },
            None,
        )
    };
    assert!(!is_missed(0, 3));
    assert!(is_missed(1, 3), "the marker was for other records");
    assert!(is_missed(0, 0), "nothing was cleaned");
}

#[test]
fn an_aborted_record_may_replace_a_committed_one_only_if_its_marker_was_lost() {
    let is_missed = |key, from, cleaned| {
        let story = Story::new().op(1, OK, keyed(1, 1, 0));
        let story = story.op(1, OK, OpKind::Begin).op(1, OK, keyed(key, 2, 1)).op(1, OK, end(false));
        let offsets = Offset(from)..Offset(3);
        let lost = Lost::Marker { partition: partition(2), producer: ProducerId(7), offsets };
        fails("lost-write", story.op(9, OK, read(2, 0, 3, &[(1, 2)], true)), cleaned, lost, None)
    };
    assert!(!is_missed(1, 1, 3));
    assert!(is_missed(2, 1, 3), "it has another key");
    assert!(is_missed(1, 2, 3), "the marker was for other records");
    assert!(is_missed(1, 1, 1), "the cleaner had not reached it");
}
