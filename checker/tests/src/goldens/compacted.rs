//! Records that are missing in compacted logs: the lineage says which ones were removed, where and when.

use super::super::fired;
use super::super::reference::partition;
use super::groups::{OK, ctx, end, read, send};
use super::{Story, lineage_of};
use broker_types::{NodeId, Offset, ProducerId};
use checker::*;
use serde_json::json;

fn keyed(key: u64, value: u64, offset: i64) -> OpKind {
    OpKind::Send(Send { key: Some(key), ..send(2, value, offset) })
}

/// The result of a check for a history of a build that stored no lineage.
fn result(check: &str, story: Story, cleaned: i64, lost: Lost, conserved_total: Option<i64>) -> CheckResult {
    let entry = LedgerEntry::instant(SimTime(u64::MAX / 2), Reason::UncleanElection, lost);
    let cleaned_below = [(partition(2), Offset(cleaned))].into();
    let ctx = Context { cleaned_below, ledger: Some(vec![entry]), conserved_total, ..ctx() };
    check_history(&story.history, &ctx).into_iter().find(|result| result.id == check).unwrap()
}

fn record(index: i32, offset: i64) -> Lost {
    Lost::Records { partition: partition(index), offsets: Offset(offset)..Offset(offset + 1), leader: NodeId(2) }
}

fn marker(index: i32) -> Lost {
    Lost::Marker { partition: partition(index), producer: ProducerId(7), offsets: Offset(0)..Offset(3) }
}

#[test]
fn the_last_values_of_keys_are_not_judged_only_in_the_partition_with_a_loss() {
    let judged = |index| {
        let story = Story::new().op(1, OK, keyed(1, 1, 0)).op(1, OK, keyed(1, 2, 1)).op(1, OK, keyed(3, 3, 2));
        let story = story.op(9, OK, read(2, 0, 3, &[(2, 3)], true));
        let result = result("compacted-last-value", story, 2, record(index, 1), None);
        (result.violations_in_all, result.opportunities, result.not_judged.values().sum::<u64>())
    };
    assert_eq!([2, 1].map(judged), [(0, 0, 3), (2, 3, 0)]);
}

#[test]
fn the_sum_of_accounts_is_not_judged_only_after_a_loss_in_their_partitions() {
    let judged = |index| {
        let balance = |key, balance, offset: i64| {
            OpKind::Send(Send { key: Some(key), balance: Some(balance), ..send(2, offset as u64 + 1, offset) })
        };
        let story = Story::new().op(1, OK, balance(1, 100, 0)).op(1, OK, balance(1, 90, 1));
        let story = story.op(1, OK, balance(2, 110, 2)).op(9, OK, read(2, 0, 3, &[(1, 2)], true));
        let result = result("conservation", story, 2, record(index, 2), Some(200));
        (result.violations_in_all, result.opportunities, result.not_judged.values().sum::<u64>())
    };
    assert_eq!([2, 1].map(judged), [(0, 0, 1), (1, 1, 0)]);
}

#[test]
fn without_a_lineage_the_cleaner_may_take_a_committed_record_for_aborted_only_after_a_loss() {
    let is_missed = |index, cleaned| {
        let story = Story::new().op(1, OK, OpKind::Begin).op(1, OK, keyed(1, 1, 0)).op(1, OK, end(true));
        let OpKind::Poll(poll) = read(2, 0, 3, &[], true) else { unreachable!() };
        let story = story.op(9, OK, OpKind::Poll(Poll { isolation: Isolation::ReadUncommitted, ..poll }));
        result("lost-write", story, cleaned, marker(index), None).violations_in_all > 0
    };
    assert!(!is_missed(2, 3));
    assert!(is_missed(1, 3), "the marker was in another partition");
    assert!(is_missed(2, 0), "nothing was cleaned");
}

#[test]
fn a_poll_may_lack_a_record_only_if_its_broker_had_removed_it_before() {
    let is_missed = |removed: i64, node: i32, late: u64| {
        let story = Story::new().op(1, OK, keyed(1, 1, 0)).op(1, OK, keyed(1, 2, 1));
        let history = story.op(9, OK, read(2, 0, 2, &[(1, 2)], false)).history;
        let at = SimTime(history.ops[2].returned.unwrap().0 + late);
        let summary = json!({
            "removed": [(Offset(removed)..Offset(removed + 1), at)],
            "replicas": [{ "node": NodeId(node), "starts": [], "compactions": [(at, Offset(2))] }],
        });
        let lineage = Some(lineage_of(2, &summary));
        let cleaned_below = [(partition(2), Offset(2))].into();
        fired(&check_history(&history, &Context { cleaned_below, ledger: Some(Vec::new()), lineage, ..ctx() }))
            .contains(&"contiguity")
    };
    assert!(!is_missed(0, 1, 0));
    assert!(is_missed(1, 1, 0), "the cleaner removed another record");
    assert!(is_missed(0, 2, 0), "another broker removed it");
    assert!(is_missed(0, 1, 1), "it was removed after the poll");
}
