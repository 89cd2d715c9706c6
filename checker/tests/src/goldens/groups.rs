//! Small histories about groups and transactions: the evidence of each check, and similar legal histories.

use super::super::reference::{digest, partition, sent};
use super::super::{evidence, fired};
use super::Story;
use broker_types::{NodeId, Offset, TopicIdPartition};
use checker::*;
use std::fmt::Write;

pub(super) fn assign(protocol: GroupProtocol, generation: i32, partitions: &[i32]) -> OpKind {
    let partitions = partitions.iter().map(|at| partition(*at)).collect();
    OpKind::Assign(Assign { group: "billing".to_owned(), generation, protocol, instance: None, partitions })
}

pub(super) fn commit(generation: i32, to: i64) -> OpKind {
    let (group, offsets) = ("billing".to_owned(), vec![(partition(0), Offset(to))]);
    OpKind::CommitOffsets(CommitOffsets { group, offsets, error: None, generation: Some(generation) })
}

pub(super) fn reported_offset(require_stable: bool, at: Option<i64>) -> OpKind {
    let offsets = vec![(partition(0), at.map(Offset))];
    OpKind::FetchOffsets(FetchOffsets { group: "billing".to_owned(), require_stable, offsets })
}

pub(super) fn send(at: i32, value: u64, offset: i64) -> Send {
    Send { offset: Some(Offset(offset)), ..sent(at, ValueId(value)) }
}

/// The records of the first partition by offset.
pub(super) fn made(value: u64, offset: i64, source: i64) -> OpKind {
    let source = Some(Box::new((partition(0), Offset(source))));
    OpKind::Send(Send { source, ..send(3, value, offset) })
}

pub(super) fn end(commit: bool) -> OpKind {
    OpKind::EndTransaction(EndTransaction { commit, error: None, requests: Some(1) })
}

/// A read_committed poll from `position` to `next`.
pub(super) fn read(at: i32, position: i64, next: i64, records: &[(i64, u64)], is_final: bool) -> OpKind {
    let read = |(offset, value): &(i64, u64)| {
        let value = ValueId(*value);
        Read { offset: Offset(*offset), value: Some(value), digest: digest(value), leader_epoch: None }
    };
    OpKind::Poll(Poll {
        partition: partition(at),
        position: Offset(position),
        next_position: Offset(next),
        records: records.iter().map(read).collect(),
        high_watermark: None,
        last_stable: None,
        log_start: Some(Offset(0)),
        leader_epoch: None,
        broker: NodeId(1),
        isolation: Isolation::ReadCommitted,
        is_final,
        after_seek: true,
        is_from_follower: false,
    })
}

pub(super) fn ctx() -> Context {
    let at: Vec<TopicIdPartition> = [0, 2, 3].map(partition).into();
    let compacted = PartitionRules { compacted: true, ..Story::ctx(&[]).defaults };
    Context {
        final_reads_reached_end: at.iter().copied().collect(),
        excuses: Some(at.iter().map(|at| (*at, Vec::new())).collect()),
        partitions: [(partition(2), compacted)].into(),
        conserved_total: Some(200),
        ..Story::ctx(&[])
    }
}

pub(super) const OK: Outcome = Outcome::Ok;
use GroupProtocol::{Classic, Consumer};

/// Three records. Session 5 receives `given` and commits offset `to`.
fn delivered(given: i64, to: i64) -> Story {
    let records = [(0, 1), (1, 2), (2, 3)];
    Story::new()
        .send(1, Acks::All, 1, 0)
        .send(1, Acks::All, 2, 1)
        .send(1, Acks::All, 3, 2)
        .op(5, OK, assign(Classic, 1, &[0]))
        .op(5, OK, read(0, 0, given, &records[..given as usize], false))
        .op(5, OK, commit(1, to))
        .op(9, OK, read(0, 0, 3, &records, true))
}

/// Session 5 owns the partition in generation 3. Session 6 gets it in `generation` and polls it. Then session 5 commits.
fn succeeded(protocol: GroupProtocol, generation: i32, came: Outcome) -> Story {
    Story::new()
        .send(1, Acks::All, 1, 0)
        .op(5, OK, assign(protocol, 3, &[0]))
        .op(5, OK, read(0, 0, 1, &[(0, 1)], false))
        .op(6, OK, assign(protocol, generation, &[0]))
        .op(6, OK, read(0, 0, 1, &[(0, 1)], false))
        .op(5, came, commit(3, 1))
        .op(9, OK, read(0, 0, 1, &[(0, 1)], true))
}

/// Session 5 owns the partition in epoch 3, session 6 in epoch 4, and session 5 in epoch 5. It commits, and knows that it had lost the
/// partition in between.
fn regained(knows: bool) -> Story {
    let story = Story::new().op(5, OK, assign(Consumer, 3, &[0])).op(6, OK, assign(Consumer, 4, &[0]));
    let revoke = Revoke { group: "billing".to_owned(), partitions: vec![partition(0)] };
    let story = if knows { story.op(5, OK, OpKind::Revoke(revoke)) } else { story };
    story.op(5, OK, assign(Consumer, 5, &[0])).op(5, OK, commit(5, 0))
}

/// Session 5 owns the partition in epochs 3 and 5, and `between` in epoch 4. Then it commits in epoch `carried`.
fn kept(protocol: GroupProtocol, between: &[i32], carried: i32) -> Story {
    Story::new()
        .op(5, OK, assign(protocol, 3, &[0]))
        .op(5, OK, assign(protocol, 4, between))
        .op(5, OK, assign(protocol, 5, &[0]))
        .op(5, OK, commit(carried, 0))
}

/// Classic sessions 5 and 7 share a group with session 6. When session 5 commits in generation 3, session 7 is already in
/// generation 4. Session 5 had partitions `first` in generation 2.
fn lagging(other: GroupProtocol, first: &[i32]) -> Story {
    let story = Story::new().op(5, OK, assign(Classic, 2, first)).op(6, OK, assign(other, 3, &[]));
    let story = story.op(5, OK, assign(Classic, 3, &[0])).op(7, OK, assign(Classic, 4, &[1]));
    let carried = if first.is_empty() { 2 } else { 3 };
    story.op(5, OK, commit(carried, 0))
}

/// Session 6 joins with the instance id of session 5, in its generation. Then session 5 commits.
fn replaced(came: Outcome) -> Story {
    let mut story = succeeded(Classic, 3, came);
    for op in &mut story.history.ops {
        if let OpKind::Assign(assign) = &mut op.kind {
            assign.instance = Some("rack-7".to_owned());
        }
    }
    story
}

/// Sessions 5 and 6 make records 11 and 12 from two inputs, each in a transaction. Session 6 starts at `from`.
pub(super) fn transformed(from: i64, source: i64, offsets: [i64; 2]) -> Story {
    let records = [(0, 1), (1, 2)];
    Story::new()
        .send(1, Acks::All, 1, 0)
        .send(1, Acks::All, 2, 1)
        .op(5, OK, assign(Classic, 1, &[0]))
        .op(5, OK, OpKind::Begin)
        .op(5, OK, read(0, 0, 1, &records[..1], false))
        .op(5, OK, made(11, offsets[0], 0))
        .op(5, OK, commit(1, 1))
        .op(5, OK, end(true))
        .op(5, OK, assign(Classic, 1, &[]))
        .op(6, OK, assign(Classic, 2, &[0]))
        .op(6, OK, OpKind::Begin)
        .op(6, OK, read(0, from, 2, &records[from as usize..], false))
        .op(6, OK, made(12, offsets[1], source))
        .op(6, OK, commit(2, 2))
        .op(6, OK, end(true))
        .op(9, OK, read(0, 0, 2, &records, true))
}

/// Records with keys 1, 2 and 1. Compaction removes the first or the last.
pub(super) fn compacted(there: &[(i64, u64)]) -> Story {
    let keyed = |value: u64, offset: i64, key: u64| OpKind::Send(Send { key: Some(key), ..send(2, value, offset) });
    Story::new().op(1, OK, keyed(1, 0, 1)).op(1, OK, keyed(2, 1, 2)).op(1, OK, keyed(3, 2, 1)).op(
        9,
        OK,
        read(2, 0, 3, there, true),
    )
}

/// Key 1 is written, and deleted by the tombstone with value 3.
fn deleted(there: &[(i64, u64)]) -> Story {
    let mut story = compacted(there);
    for op in &mut story.history.ops {
        if let OpKind::Send(send) = &mut op.kind {
            send.is_tombstone = send.value == ValueId(3);
        }
    }
    story
}

/// Account 1 transfers 10 to account 2, whose balance is `second` then.
fn transferred(second: i64) -> Story {
    let account = |value: u64, offset: i64, key: u64, balance: i64| {
        OpKind::Send(Send { key: Some(key), balance: Some(balance), ..send(2, value, offset) })
    };
    Story::new()
        .op(1, OK, OpKind::Begin)
        .op(1, OK, account(1, 0, 1, 100))
        .op(1, OK, account(2, 1, 2, 100))
        .op(1, OK, end(true))
        .op(1, OK, OpKind::Begin)
        .op(1, OK, account(3, 3, 1, 90))
        .op(1, OK, account(4, 4, 2, second))
        .op(1, OK, end(true))
        .op(9, OK, read(2, 0, 6, &[(3, 3), (4, 4)], true))
}

fn refused(text: &mut String, story: &str, check: &str, history: &History) {
    let results = check_history(history, &ctx());
    assert!(fired(&results).contains(&check), "{story}: {check} is not among {:?}", fired(&results));
    let violation = results.iter().find(|result| result.id == check).map(|result| &result.violations[0]);
    let evidence = violation.expect("it fired").evidence.join("\n    ");
    writeln!(text, "{story}\n  {check}\n    {evidence}").expect("a string");
}

#[test]
fn illegal_histories_are_found() {
    let mut text = String::new();
    let mut refuse = |story: &str, check: &str, reported: Story| refused(&mut text, story, check, &reported.history);
    refuse("a group passes over a record", "group-delivery", delivered(2, 3));
    refuse("one generation, two owners", "double-ownership", succeeded(Classic, 3, Outcome::Fail));
    refuse("a commit after the successor's poll", "double-ownership", succeeded(Classic, 4, OK));
    refuse("a commit of an instance that was replaced", "double-ownership", replaced(OK));
    refuse("a commit after the successor's assignment", "double-ownership", succeeded(Consumer, 4, OK));
    refuse("a commit of an owner that did not notice its successor", "double-ownership", regained(false));
    refuse("a commit in a generation that is over", "stale-commit", succeeded(Classic, 4, OK));
    let later = Story::new().op(5, OK, assign(Consumer, 3, &[])).op(5, OK, assign(Consumer, 4, &[0]));
    refuse("a commit in an epoch before the partition was assigned", "stale-commit", later.op(5, OK, commit(3, 0)));
    refuse("a commit from before the partition left and came back", "stale-commit", kept(Consumer, &[], 3));
    refuse("a commit of a classic member that lags", "stale-commit", lagging(Classic, &[0]));
    refuse("the same from before it got the partition", "stale-commit", lagging(Consumer, &[]));
    let outputs = |from: i64, source: i64, there: &[(i64, u64)]| {
        transformed(from, source, [0, 2]).op(9, OK, read(3, 0, 4, there, true))
    };
    refuse("two transactions over one range", "stale-commit", outputs(0, 1, &[(0, 11), (2, 12)]));
    refuse("one record made of one twice", "transform-once", outputs(0, 0, &[(0, 11), (2, 12)]));
    refuse("a record of which none is made", "transform-once", outputs(1, 1, &[(0, 11)]));
    let swapped = transformed(1, 1, [2, 0]).op(9, OK, read(3, 0, 4, &[(0, 12), (2, 11)], true));
    refuse("records out of order", "transform-once", swapped);
    let before = outputs(1, 1, &[(0, 11), (2, 12)]).op(9, OK, reported_offset(true, Some(1)));
    refuse("a group that stands too early", "transform-once", before);
    refuse("the last record of a key is gone", "compacted-last-value", compacted(&[(0, 1), (1, 2)]));
    refuse("a deleted key is there again", "compacted-last-value", deleted(&[(0, 1), (1, 2)]));
    refuse("a key is gone that was not deleted", "compacted-last-value", deleted(&[]));
    refuse("a transfer gives less than it takes", "conservation", transferred(109));
    let back = delivered(3, 1).op(5, OK, commit(1, 3)).op(5, OK, reported_offset(true, Some(1)));
    refuse("a group gets an offset that it had committed before", "lost-offset", back);
    insta::assert_snapshot!("groups_refused", text);
}

#[test]
fn similar_legal_histories_pass() {
    let there = [(0, 11), (2, 12)];
    let outputs = || transformed(1, 1, [0, 2]).op(9, OK, read(3, 0, 4, &there, true));
    for (story, reported_story) in [
        ("all is delivered", delivered(3, 3)),
        ("what is not committed need not be", delivered(2, 2)),
        ("who was left behind is refused", succeeded(Classic, 4, Outcome::Fail)),
        ("who was fenced is refused", succeeded(Consumer, 4, Outcome::Fail)),
        ("an instance that was replaced is refused", replaced(Outcome::Fail)),
        ("a partition that it kept can be committed in an older epoch", kept(Consumer, &[0, 1], 3)),
        ("one that came back, in the epoch of its return", kept(Consumer, &[], 5)),
        ("one that another member had in between", regained(true)),
        ("a classic member may lag if others use KIP-848", lagging(Consumer, &[0])),
        ("each record is transformed once", outputs()),
        ("and the group gets that offset", outputs().op(9, OK, reported_offset(true, Some(2)))),
        ("the last of each key stays", compacted(&[(1, 2), (2, 3)])),
        ("a tombstone may stay", deleted(&[(1, 2), (2, 3)])),
        ("a deleted key may be gone", deleted(&[(1, 2)])),
        ("the sum stays", transferred(110)),
        (
            "offsets of one's own may go back",
            delivered(3, 3).op(5, OK, commit(1, 1)).op(5, OK, reported_offset(true, Some(1))),
        ),
    ] {
        let results = check_history(&reported_story.history, &ctx());
        assert_eq!(fired(&results), Vec::<&str>::new(), "{story}: {}", evidence(&results));
    }
}

#[test]
fn a_commit_of_no_offsets_is_not_stale() {
    let is_stale = |offsets: usize| {
        let mut story = lagging(Classic, &[0]);
        let Some(OpKind::CommitOffsets(commit)) = story.history.ops.last_mut().map(|op| &mut op.kind) else { panic!() };
        commit.offsets.truncate(offsets);
        fired(&check_history(&story.history, &ctx())).contains(&"stale-commit")
    };
    assert_eq!([0, 1].map(is_stale), [false, true]);
}

#[test]
fn a_group_that_starts_at_the_log_end_does_not_receive_earlier_records() {
    let story = Story::new()
        .send(1, Acks::All, 1, 0)
        .send(1, Acks::All, 2, 1)
        .op(5, OK, assign(Classic, 1, &[0]))
        .op(5, OK, read(0, 1, 2, &[(1, 2)], false))
        .op(5, OK, commit(1, 2))
        .op(9, OK, read(0, 0, 2, &[(0, 1), (1, 2)], true));
    assert_eq!(fired(&check_history(&story.history, &ctx())), ["group-delivery"]);
    let latest = Context { offset_reset: OffsetReset::Latest, ..ctx() };
    assert_eq!(fired(&check_history(&story.history, &latest)), Vec::<&str>::new());
}

#[test]
fn an_offset_may_only_expire_after_its_retention_time() {
    let judged = |reported: Option<i64>, limit: u64| {
        let history = delivered(3, 1).op(5, OK, commit(1, 3)).op(5, OK, reported_offset(true, reported)).history;
        let results = check_history(&history, &Context { offsets_retention_ms: Some(limit), ..ctx() });
        fired(&results).into_iter().map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(judged(None, 1), Vec::<String>::new());
    let found = ["lost-offset", "linearizable-offset"];
    assert_eq!(judged(None, 100), found);
    assert_eq!(judged(Some(1), 1), found, "an expired offset does not become an older one");
}

#[test]
fn an_offset_can_expire_before_its_client_sees_the_result_of_the_commit() {
    let fires = |expired: &str| {
        let story = delivered(3, 1).op(5, OK, commit(1, 3)).op(6, OK, reported_offset(true, Some(3)));
        let mut history = story.op(7, OK, reported_offset(true, None)).history;
        let [.., commit, _, lookup] = &mut history.ops[..] else { unreachable!() };
        commit.returned = Some(SimTime(u64::from(u32::MAX)));
        let lost = Lost::GroupOffsets { group: expired.to_owned() };
        let ledger = Some(vec![LedgerEntry::instant(lookup.invoked, Reason::OffsetsExpired, lost)]);
        fired(&check_history(&history, &Context { ledger, offsets_retention_ms: Some(1), ..ctx() }))
            .contains(&"linearizable-offset")
    };
    assert_eq!([fires("billing"), fires("other")], [false, true]);
}

#[test]
fn after_a_loss_of_its_group_a_fetch_may_return_any_offset_that_was_committed() {
    let fires = |reported: Option<i64>, group: &str, late: u64| {
        let story = delivered(3, 1).op(5, OK, commit(1, 2)).op(5, OK, commit(1, 3));
        let history = story.op(5, OK, reported_offset(true, reported)).history;
        let at = SimTime(history.ops.last().unwrap().returned.unwrap().0 + late);
        let lost = Lost::GroupState { group: group.to_owned() };
        let ledger = Some(vec![LedgerEntry::instant(at, Reason::LossBeyondBudget, lost)]);
        fired(&check_history(&history, &Context { ledger, ..ctx() })).contains(&"lost-offset")
    };
    assert!(!fires(None, "billing", 0) && !fires(Some(1), "billing", 0));
    assert!(fires(None, "other", 0), "the loss does not reach this group");
    assert!(fires(None, "billing", 1), "the fetch returned before the loss");
    assert!(fires(Some(7), "billing", 0), "nobody has committed this offset");
}

#[test]
fn a_coordinator_that_lost_its_log_may_have_lost_commits() {
    let story = succeeded(Classic, 4, OK).history;
    let loss = Excuse { kind: ExcuseKind::LossBeyondBudget, at: SimTime(0), until: Some(SimTime(1)) };
    let forgot = Context { excuses: Some([(partition(7), vec![loss])].into()), ..ctx() };
    let results = check_history(&story, &forgot);
    assert_eq!(fired(&results), Vec::<&str>::new(), "{}", evidence(&results));
}

#[test]
fn offsets_committed_outside_transactions_guarantee_only_at_least_once() {
    let mut history = transformed(0, 0, [0, 2]).op(9, OK, read(3, 0, 4, &[(0, 11), (2, 12)], true)).history;
    history.ops.retain(|op| !matches!(op.kind, OpKind::Begin | OpKind::EndTransaction(_)));
    let results = check_history(&history, &ctx());
    assert_eq!(fired(&results), Vec::<&str>::new(), "{}", evidence(&results));
    let once = results.iter().find(|result| result.id == "transform-once").expect("every check tells");
    assert_eq!(once.outcome, CheckOutcome::Vacuous);
}

#[test]
fn a_generation_repeats_only_after_its_own_group_was_deleted() {
    let history = succeeded(Classic, 3, Outcome::Fail).history;
    let OpKind::Assign(first) = &history.ops[1].kind else { unreachable!() };
    let fails = |group: &str, op: usize| {
        let ctx = Context { deleted_groups: vec![(group.to_owned(), history.ops[op].invoked)], ..ctx() };
        fired(&check_history(&history, &ctx)).contains(&"double-ownership")
    };
    assert_eq!([0, 2, 4].map(|op| fails(&first.group, op)), [true, false, true]);
    assert!(fails("other", 2));
}

#[test]
fn an_offset_that_nobody_has_committed_yet_fails_if_the_history_has_all_commits() {
    let fails = |story: Story, has_all_commits| {
        let checks = check_history(&story.history, &Context { has_all_commits, ..ctx() });
        ["lost-offset", "aborted-offset"].map(|check| fired(&checks).contains(&check))
    };
    let fetched = |story: Story| story.op(5, OK, reported_offset(false, Some(0)));
    assert_eq!(fails(fetched(Story::new()), false), [false, false]);
    assert_eq!(fails(fetched(Story::new()), true), [true, false]);
    assert_eq!(fails(fetched(Story::new()).op(5, OK, commit(1, 0)), true), [true, false]);
    assert_eq!(fails(fetched(Story::new().op(5, OK, commit(1, 0))), true), [false, false]);
}

#[test]
fn a_late_assignment_of_a_deleted_group_takes_nothing_over() {
    let history = succeeded(Classic, 4, OK).history;
    let first = history.ops[1].invoked;
    let fails = |reported: SimTime| {
        let mut generations = vec![(reported, 4), (first, 3)];
        generations.sort();
        let ctx = Context {
            deleted_groups: vec![("billing".to_owned(), SimTime(first.0 - 1))],
            generations: [("billing".to_owned(), generations)].into(),
            ..ctx()
        };
        fired(&check_history(&history, &ctx)).contains(&"double-ownership")
    };
    assert_eq!([SimTime(0), history.ops[3].invoked].map(fails), [false, true]);
}

#[test]
fn an_account_may_stay_unopened_only_after_a_loss_in_its_partition() {
    let fails_after = |has_sent, total, marker_in, stable| {
        let opening = OpKind::Send(Send { key: Some(3), balance: Some(100), ..send(2, 5, 6) });
        let OpKind::Poll(last) = read(2, 6, stable, &[], true) else { unreachable!() };
        let last = OpKind::Poll(Poll { last_stable: Some(Offset(stable)), ..last });
        let story = transferred(110);
        let story = if has_sent { story.op(2, OK, OpKind::Begin).op(2, OK, opening) } else { story }.op(9, OK, last);
        let (producer, offsets) = (broker_types::ProducerId(1), Offset(6)..Offset(7));
        let lost = Lost::Marker { partition: partition(marker_in), producer, offsets };
        let ledger = Some(vec![LedgerEntry::instant(SimTime(7), Reason::LossBeyondBudget, lost)]);
        fired(&check_history(&story.history, &Context { conserved_total: Some(total), ledger, ..ctx() }))
            .contains(&"conservation")
    };
    for has_sent in [true, false] {
        let fails = |total, marker_in, stable| fails_after(has_sent, total, marker_in, stable);
        assert_eq!([fails(300, 2, 6), fails(300, 1, 6)], [false, true]);
        assert!(!fails(500, 2, 6), "other clients wait there too, before their first send");
    }
}

#[test]
fn a_late_empty_poll_does_not_extend_a_commit() {
    let fails = |late| {
        let commits = |story: Story, session, generation| {
            story.op(session, OK, OpKind::Begin).op(session, OK, commit(generation, 1)).op(session, OK, end(true))
        };
        let story = Story::new().send(1, Acks::All, 1, 0).op(5, OK, assign(Classic, 1, &[0])).op(
            5,
            OK,
            read(0, 0, 1, &[(0, 1)], false),
        );
        let story = commits(story, 5, 1).op(6, OK, assign(Classic, 2, &[0])).op(6, OK, late);
        fired(&check_history(&commits(story, 6, 2).history, &ctx())).contains(&"stale-commit")
    };
    assert_eq!([read(0, 0, 0, &[], false), read(0, 0, 1, &[(0, 1)], false)].map(fails), [false, true]);
}

#[test]
fn a_group_may_skip_deleted_records_although_no_poll_saw_the_log_start() {
    let fails = |(requested, reached)| {
        let [deleted_below, log_starts] = [requested, reached].map(|at| [(partition(0), Offset(at))].into());
        fired(&check_history(&delivered(0, 2).history, &Context { deleted_below, log_starts, ..ctx() }))
            .contains(&"group-delivery")
    };
    assert_eq!([(2, 2), (2, 1), (1, 2)].map(fails), [false, true, true]);
}

#[test]
fn an_old_generation_may_commit_only_after_a_loss_of_its_group() {
    let story = Story::new()
        .send(1, Acks::All, 1, 0)
        .op(5, OK, assign(Classic, 3, &[]))
        .op(6, OK, assign(Classic, 1, &[0]))
        .op(6, OK, commit(1, 0));
    let fails = |late| {
        let (lost, at) = (Lost::GroupState { group: "billing".to_owned() }, story.history.ops[3].returned.unwrap());
        let ledger = Some(vec![LedgerEntry::instant(SimTime(at.0 + late), Reason::LossBeyondBudget, lost)]);
        fired(&check_history(&story.history, &Context { ledger, ..ctx() })).contains(&"stale-commit")
    };
    assert_eq!([0, 1].map(fails), [false, true]);
}

#[test]
fn a_member_of_a_recreated_group_can_get_its_old_generation_again() {
    let fails = |has_revoked| {
        let story = Story::new().op(5, OK, assign(Classic, 1, &[0])).op(6, OK, assign(Classic, 2, &[0])).op(
            6,
            OK,
            read(0, 0, 0, &[], false),
        );
        let revoke = Revoke { group: "billing".to_owned(), partitions: vec![partition(0)] };
        let story = if has_revoked { story.op(5, OK, OpKind::Revoke(revoke)) } else { story };
        fired(&check_history(&story.op(5, OK, assign(Classic, 1, &[0])).op(5, OK, commit(1, 0)).history, &ctx()))
            .contains(&"double-ownership")
    };
    assert_eq!([true, false].map(fails), [false, true]);
}

#[test]
fn a_late_assignment_can_be_from_before_its_group_was_deleted() {
    let story = Story::new().send(1, Acks::All, 1, 0).op(5, OK, assign(Classic, 1, &[0]));
    let story = story.op(6, OK, assign(Classic, 1, &[0])).op(5, OK, read(0, 0, 0, &[], false));
    let fails = |reported| {
        let deleted_groups = vec![("billing".to_owned(), SimTime(2))];
        let generations = [("billing".to_owned(), vec![(SimTime(reported), 1)])].into();
        fired(&check_history(&story.history, &Context { deleted_groups, generations, ..ctx() }))
            .contains(&"double-ownership")
    };
    assert_eq!([1, 3].map(fails), [false, true]);
}

#[test]
fn an_assignment_of_a_generation_that_a_deleted_group_had_counts_once_its_session_commits() {
    let fails = |committers: &[u32]| {
        let story = Story::new().send(1, Acks::All, 1, 0).send(1, Acks::All, 2, 1);
        let story = story.op(5, OK, assign(Classic, 1, &[0])).op(6, OK, assign(Classic, 1, &[0]));
        let story = committers.iter().fold(story, |story, session| story.op(*session, OK, commit(1, 0)));
        let deleted_groups = vec![("billing".to_owned(), SimTime(2))];
        let generations = [("billing".to_owned(), vec![(SimTime(1), 1), (SimTime(3), 1)])].into();
        fired(&check_history(&story.history, &Context { deleted_groups, generations, ..ctx() }))
            .contains(&"double-ownership")
    };
    assert_eq!([fails(&[5]), fails(&[6, 5])], [false, true]);
}

#[test]
fn a_former_owner_may_not_commit_while_it_learns_of_its_loss() {
    let story = Story::new().send(1, Acks::All, 1, 0).op(5, OK, assign(Classic, 1, &[0]));
    let story = story.op(6, OK, assign(Classic, 2, &[0])).op(6, OK, read(0, 0, 0, &[], false));
    let mut history = story.op(5, OK, assign(Classic, 3, &[])).op(5, OK, commit(3, 0)).history;
    let [.., loss, commit] = &mut history.ops[..] else { unreachable!() };
    commit.invoked = loss.invoked;
    assert!(fired(&check_history(&history, &ctx())).contains(&"double-ownership"));
}

#[test]
fn a_consumer_may_go_back_to_a_lost_record_that_a_follower_still_had() {
    let fails = |is_from_follower, lost_at| {
        let poll = |at, after_seek| {
            let OpKind::Poll(poll) = read(0, at, at, &[], false) else { unreachable!() };
            OpKind::Poll(Poll { is_from_follower, after_seek, ..poll })
        };
        let story = Story::new().send(1, Acks::All, 1, 0).op(5, OK, poll(1, true)).op(5, OK, poll(0, false));
        let lost = Lost::Records { partition: partition(0), offsets: Offset(0)..Offset(1), leader: NodeId(2) };
        let loss = LedgerEntry::instant(SimTime(lost_at), Reason::LossBeyondBudget, lost);
        let ledger = Some(vec![LedgerEntry { since: SimTime(0), until: SimTime(1), ..loss }]);
        fired(&check_history(&story.history, &Context { ledger, ..ctx() })).contains(&"nonmonotonic-poll")
    };
    assert_eq!([fails(true, u64::MAX), fails(false, u64::MAX), fails(true, 1)], [false, true, true]);
}

#[test]
fn with_a_ledger_a_record_may_be_missing_only_where_a_replica_has_cleaned() {
    let fails = |cleaned| {
        let keyed = |value, offset| OpKind::Send(Send { key: Some(1), ..send(2, value, offset) });
        let story =
            Story::new().op(1, OK, keyed(1, 0)).op(1, OK, keyed(2, 1)).op(9, OK, read(2, 0, 2, &[(1, 2)], true));
        let cleaned_below = [(partition(2), Offset(cleaned))].into();
        let ctx = Context { cleaned_below, ledger: Some(Vec::new()), conserved_total: None, ..ctx() };
        fired(&check_history(&story.history, &ctx)).contains(&"lost-write")
    };
    assert_eq!([0, 2].map(fails), [true, false]);
}
