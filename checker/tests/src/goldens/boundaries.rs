//! Histories that are barely legal, and the smallest changes that make them illegal.

use super::super::fired;
use super::super::reference::partition;
use super::Story;
use super::groups::{OK, assign, commit, compacted, ctx, end, read, reported_offset, send, transformed};
use GroupProtocol::Classic;
use broker_types::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId};
use checker::*;

fn refuses(check: &str, story: &Story, ctx: &Context) -> bool {
    fired(&check_history(&story.history, ctx)).contains(&check)
}

/// The index finds values by a hash, and many values share a slot.
#[test]
fn the_first_send_of_each_value_is_found() {
    let value = |number: u64| number * number * 7919;
    let sent = |story: Story, number: u64| story.op(1, OK, OpKind::Send(send(0, value(number), number as i64)));
    // The last hundred values were sent before.
    let story = (0..400).chain(0..100).fold(Story::new(), sent);
    let ctx = Context::default();
    let index = Index::new(&story.history, &ctx);
    for number in 0..800 {
        let found = index.sender(partition(0), ValueId(value(number))).map(|(at, ..)| u64::from(at));
        assert_eq!(found, (number < 400).then_some(number));
    }
}

fn becomes_producer(epoch: i16) -> OpKind {
    let producer = Some((ProducerId(7), ProducerEpoch(epoch)));
    OpKind::InitProducer(InitProducer { transactional_id: "transfer".to_owned(), producer, error: None })
}

#[test]
fn a_fenced_producer_ends_no_transaction_and_commits_no_offsets() {
    let succeeded = |then: OpKind, came: Outcome| {
        let begun = Story::new().op(1, OK, becomes_producer(0)).op(1, OK, OpKind::Begin);
        begun.op(2, OK, becomes_producer(1)).op(1, came, then)
    };
    for what in [end(true), commit(1, 0)] {
        assert!(refuses("zombie-write", &succeeded(what.clone(), OK), &ctx()), "{what:?}");
        assert!(!refuses("zombie-write", &succeeded(what, Outcome::Fail), &ctx()));
    }
    assert!(!refuses("zombie-write", &succeeded(end(false), OK), &ctx()), "to abort again does no harm");
}

#[test]
fn of_two_concurrent_initializations_either_may_be_the_last() {
    let mut story = Story::new().op(1, OK, becomes_producer(1)).op(2, OK, becomes_producer(0)).op(1, OK, end(true));
    assert!(refuses("zombie-write", &story, &ctx()));
    story.history.ops[0].returned = story.history.ops[1].returned.map(|at| SimTime(at.0 - 1));
    assert!(!refuses("zombie-write", &story, &ctx()));
}

/// In the end, partition `at` starts at `log_start`, because of DeleteRecords.
fn trimmed(mut story: Story, at: i32, log_start: i64) -> (Story, Context) {
    for op in &mut story.history.ops {
        if let OpKind::Poll(poll) = &mut op.kind
            && poll.partition == partition(at)
        {
            poll.log_start = Some(Offset(log_start));
        }
    }
    let mut ctx = ctx();
    let rules = PartitionRules { may_be_trimmed: true, ..ctx.rules(partition(at)) };
    ctx.partitions.insert(partition(at), rules);
    (story, ctx)
}

#[test]
fn a_deletion_allows_only_the_loss_that_was_requested() {
    // The log starts at offset 2, without the record of key 2 at offset 1.
    let (story, _) = trimmed(compacted(&[(2, 3)]), 2, 2);
    for (of, before, is_refused) in [(2, 2, false), (2, 1, true), (1, 2, true)] {
        let ctx = Context { deleted_below: [(partition(of), Offset(before))].into(), ..ctx() };
        assert_eq!(refuses("compacted-last-value", &story, &ctx), is_refused, "partition {of} below {before}");
    }
}

#[test]
fn records_below_the_log_start_may_be_missing_but_not_the_one_at_it() {
    // The log has no record of key 2, which was at offset 1.
    for (log_start, is_refused) in [(1, true), (2, false)] {
        let (story, ctx) = trimmed(compacted(&[(2, 3)]), 2, log_start);
        assert_eq!(refuses("compacted-last-value", &story, &ctx), is_refused, "the log starts at {log_start}");
        // The input at offset 1 has no output.
        let story = transformed(1, 1, [0, 2]).op(9, OK, read(3, 0, 4, &[(0, 11)], true));
        let (story, ctx) = trimmed(story, 0, log_start);
        assert_eq!(refuses("transform-once", &story, &ctx), is_refused, "the log starts at {log_start}");
    }
}

#[test]
fn a_generation_in_a_late_response_is_not_the_newest() {
    let story = Story::new().op(5, OK, assign(Classic, 3, &[0])).op(6, OK, assign(Classic, 4, &[])).op(
        7,
        OK,
        assign(Classic, 3, &[]),
    );
    assert!(refuses("stale-commit", &story.op(5, OK, commit(3, 0)), &ctx()));
}

#[test]
fn classic_members_of_an_upgraded_group_have_their_own_generations() {
    let OpKind::Assign(first) = assign(Classic, 3, &[0]) else { unreachable!() };
    let upgraded = Context { consumer_groups: [first.group.to_string()].into(), ..ctx() };
    let story = |moves_on| {
        Story::new().op(5, OK, assign(Classic, 3, &[0])).op(moves_on, OK, assign(Classic, 4, &[])).op(
            5,
            OK,
            commit(3, 0),
        )
    };
    assert!(refuses("stale-commit", &story(6), &ctx()));
    assert!(!refuses("stale-commit", &story(6), &upgraded));
    assert!(refuses("stale-commit", &story(5), &upgraded));
}

#[test]
fn commits_of_read_uncommitted_members_may_overlap() {
    let mut story = transformed(0, 1, [0, 2]).op(9, OK, read(3, 0, 4, &[(0, 11), (2, 12)], true));
    assert!(refuses("stale-commit", &story, &ctx()));
    for op in &mut story.history.ops {
        if let OpKind::Poll(poll) = &mut op.kind {
            poll.isolation = Isolation::ReadUncommitted;
        }
    }
    assert!(!refuses("stale-commit", &story, &ctx()));
}

#[test]
fn a_member_that_gives_a_partition_up_forgets_what_it_read() {
    let records = [(0, 1), (1, 2)];
    for gives_it_up in [true, false] {
        let partitions = if gives_it_up { vec![partition(0)] } else { Vec::new() };
        let revoke = OpKind::Revoke(Revoke { group: "billing".to_owned(), partitions });
        let story = Story::new()
            .send(1, Acks::All, 1, 0)
            .send(1, Acks::All, 2, 1)
            .op(5, OK, assign(Classic, 1, &[0]))
            .op(5, OK, read(0, 0, 2, &records, false))
            .op(5, OK, revoke)
            .op(6, OK, assign(Classic, 2, &[0]))
            .op(6, OK, OpKind::Begin)
            .op(6, OK, read(0, 0, 2, &records, false))
            .op(6, OK, commit(2, 2))
            .op(6, OK, end(true))
            .op(5, OK, assign(Classic, 3, &[0]))
            .op(5, OK, OpKind::Begin)
            .op(5, OK, commit(3, 2))
            .op(5, OK, end(true))
            .op(9, OK, read(0, 0, 2, &records, true));
        assert_eq!(refuses("stale-commit", &story, &ctx()), !gives_it_up, "gives it up: {gives_it_up}");
    }
}

#[test]
fn an_offset_that_was_set_from_outside_guarantees_no_delivery() {
    let sent = || Story::new().send(1, Acks::All, 1, 0);
    let ends = |story: Story| story.op(5, OK, commit(1, 1)).op(9, OK, read(0, 0, 1, &[(0, 1)], true));
    assert!(!refuses("group-delivery", &ends(sent()), &ctx()));
    assert!(refuses("group-delivery", &ends(sent().op(5, OK, assign(Classic, 1, &[0]))), &ctx()));
    assert!(refuses("group-delivery", &ends(sent().op(5, OK, read(0, 1, 1, &[], false))), &ctx()));
}

#[test]
fn a_record_outside_the_final_reads_is_not_lost() {
    let sent = || Story::new().send(1, Acks::All, 1, 0).send(1, Acks::All, 2, 1).send(1, Acks::All, 3, 2);
    let partly = Context { final_reads_reached_end: [].into(), ..ctx() };
    let lost = |story: Story| refuses("lost-write", &story, &partly);
    assert!(!lost(sent().op(9, OK, read(0, 1, 3, &[(1, 2), (2, 3)], true))), "offset 0 was not read");
    let first = || sent().op(9, OK, read(0, 0, 1, &[(0, 1)], true));
    assert!(!lost(first().op(9, OK, read(0, 2, 3, &[(2, 3)], true))), "offset 1 was not read");
    assert!(lost(first().op(9, OK, read(0, 1, 3, &[(2, 3)], true))), "the second read goes on where the first ended");
}

#[test]
fn a_log_start_moves_back_only_with_another_leader_epoch() {
    let reported = |log_start: i64, leader_epoch: i32| {
        let mut poll = read(0, 0, 0, &[], false);
        if let OpKind::Poll(poll) = &mut poll {
            (poll.log_start, poll.leader_epoch) = (Some(Offset(log_start)), Some(LeaderEpoch(leader_epoch)));
        }
        poll
    };
    let mut trims = ctx();
    trims.defaults.may_be_trimmed = true;
    let back = |ctx: &Context, leader_epoch: i32| {
        refuses("l4-log-start", &Story::new().op(5, OK, reported(3, 0)).op(6, OK, reported(1, leader_epoch)), ctx)
    };
    assert!(back(&trims, 0));
    assert!(!back(&trims, 1), "the broker was started again, and its checkpoint was an old one");
    assert!(back(&ctx(), 1), "nothing was trimmed that a checkpoint could be behind of");
    let mut at_once = Story::new().op(5, OK, reported(3, 0)).op(6, OK, reported(1, 0));
    at_once.history.ops[1].invoked = at_once.history.ops[0].invoked;
    assert!(!refuses("l4-log-start", &at_once, &trims), "the second may have been answered first");
}

#[test]
fn a_member_that_lost_its_partitions_may_commit_its_work() {
    let story = |reported: &[i32]| {
        Story::new()
            .send(1, Acks::All, 1, 0)
            .op(5, OK, assign(Classic, 3, &[0]))
            .op(5, OK, read(0, 0, 1, &[(0, 1)], false))
            .op(5, OK, assign(Classic, 3, reported))
            .op(6, OK, assign(Classic, 4, &[0]))
            .op(6, OK, read(0, 0, 1, &[(0, 1)], false))
            .op(5, OK, commit(4, 1))
    };
    assert!(refuses("double-ownership", &story(&[0]), &ctx()));
    assert!(!refuses("double-ownership", &story(&[]), &ctx()));
}

#[test]
fn within_a_generation_a_partition_may_change_its_owner() {
    let story = |reported: &[i32]| {
        Story::new()
            .op(5, OK, assign(Classic, 3, &[0]))
            .op(5, OK, assign(Classic, 3, reported))
            .op(6, OK, assign(Classic, 3, &[0]))
            .op(5, OK, read(2, 0, 0, &[], false))
    };
    assert!(refuses("double-ownership", &story(&[0]), &ctx()));
    assert!(!refuses("double-ownership", &story(&[]), &ctx()));
}

#[test]
fn a_fetch_of_offsets_may_miss_a_concurrent_commit() {
    let mut story = Story::new().op(5, OK, assign(Classic, 1, &[0])).op(5, OK, commit(1, 3)).op(5, OK, commit(1, 5));
    story = story.op(6, OK, reported_offset(true, Some(3)));
    assert!(refuses("lost-offset", &story, &ctx()));
    story.history.ops[3].invoked = story.history.ops[2].returned.expect("it was answered");
    assert!(!refuses("lost-offset", &story, &ctx()));
}

/// Adds an operation that is invoked in the instant in which the last one returns.
fn at_once(story: Story, session: u32, kind: OpKind) -> Story {
    let mut story = story.op(session, OK, kind);
    let [.., before, last] = &mut story.history.ops[..] else { panic!("no earlier operation") };
    last.invoked = before.returned.expect("it was answered");
    story
}

#[test]
fn operations_that_meet_in_one_instant_are_ordered_only_within_a_session() {
    let committed = || Story::new().op(5, OK, commit(1, 3)).op(5, OK, commit(1, 5));
    let old = || reported_offset(true, Some(3));
    let first = |kind| Story::new().op(5, OK, kind);
    let append = |value, offset| OpKind::Send(send(0, value, offset));
    let mut behind = read(0, 0, 0, &[], false);
    if let OpKind::Poll(poll) = &mut behind {
        poll.high_watermark = Some(Offset(0));
    }
    for session in [5, 6] {
        let cases = [
            ("lost-offset", committed().op(5, OK, old()), commit(1, 3)),
            ("linearizable-offset", committed().op(5, OK, old()), commit(1, 3)),
            ("lost-offset", committed(), old()),
            ("linearizable-offset", committed(), old()),
            ("stale-commit", first(assign(Classic, 4, &[0])), commit(3, 0)),
            ("l1-append-order", first(append(1, 1)), append(2, 0)),
            ("l2-end-reads", first(append(1, 0)), asks_for_the_end(0)),
            ("l3-end-monotone", first(asks_for_the_end(1)), asks_for_the_end(0)),
            ("stale-poll", first(append(1, 0)), behind.clone()),
            ("future-read", first(read(0, 0, 1, &[(0, 1)], false)), append(1, 0)),
        ];
        let found = cases.map(|(check, story, then)| (check, refuses(check, &at_once(story, session, then), &ctx())));
        assert!(found.iter().all(|(_, is_refused)| *is_refused == (session == 5)), "session {session}: {found:?}");
        let skipped = at_once(first(append(1, 0)), session, read(0, 0, 1, &[], false));
        let without_final_reads = Context { final_reads_reached_end: [].into(), ..ctx() };
        assert_eq!(refuses("lost-write", &skipped, &without_final_reads), session == 5);
    }
}

#[test]
fn the_order_within_one_session_does_not_order_another() {
    let committed = Story::new().op(5, OK, commit(1, 3)).op(5, OK, commit(1, 5));
    let mut story = at_once(committed, 5, commit(1, 7)).op(6, OK, reported_offset(true, Some(3)));
    assert!(refuses("lost-offset", &story, &ctx()));
    story.history.ops[3].invoked = story.history.ops[2].invoked;
    assert!(!refuses("lost-offset", &story, &ctx()));
}

#[test]
fn the_input_at_the_groups_offset_needs_no_output() {
    let story = |stands_at: i64| {
        let story = transformed(1, 1, [0, 2]).send(1, Acks::All, 3, 2);
        let story = story.op(9, OK, read(3, 0, 4, &[(0, 11), (2, 12)], true));
        story.op(9, OK, reported_offset(true, Some(stands_at)))
    };
    assert!(!refuses("transform-once", &story(2), &ctx()));
    assert!(refuses("transform-once", &story(3), &ctx()));
}

#[test]
fn a_member_that_got_a_partition_back_continues_at_the_groups_offset() {
    let commits = |story: Story, session: u32, generation: i32, from: i64, to: i64| {
        story
            .op(session, OK, assign(Classic, generation, &[0]))
            .op(session, OK, read(0, from, to, &[], false))
            .op(session, OK, OpKind::Begin)
            .op(session, OK, commit(generation, to))
            .op(session, OK, end(true))
    };
    let story = |from| commits(commits(commits(Story::new(), 5, 1, 0, 2), 6, 2, 2, 4), 5, 3, from, 6);
    assert!(!refuses("stale-commit", &story(4), &ctx()));
    assert!(refuses("stale-commit", &story(3), &ctx()));
}

fn opportunities(check: &str, story: &Story) -> u64 {
    let results = check_history(&story.history, &ctx());
    results.iter().find(|result| result.id == check).expect("every check tells").opportunities
}

fn asks_for_the_end(end: i64) -> OpKind {
    OpKind::TailRead(TailRead { partition: partition(0), end: Offset(end), broker: NodeId(1), leader_epoch: None })
}

#[test]
fn only_comparable_operations_are_opportunities() {
    let of_offset = |times: i64| {
        let sent = Story::new().op(1, Outcome::Unknown, OpKind::Send(Send { offset: None, ..send(0, 1, 0) }));
        (0..times).fold(sent, |story, _| story.op(5, OK, read(0, 0, 1, &[(0, 1)], false)))
    };
    assert_eq!([1, 2].map(|times| opportunities("inconsistent-offset", &of_offset(times))), [0, 1]);
    let polled = |next: i64| Story::new().op(5, OK, read(0, 0, next, &[], false));
    assert_eq!([0, 1].map(|next| opportunities("contiguity", &polled(next))), [0, 1]);
    let ends = Story::new().op(5, OK, asks_for_the_end(0)).op(5, OK, asks_for_the_end(0));
    assert_eq!(["l2-end-reads", "l3-end-monotone"].map(|check| opportunities(check, &ends)), [0, 1]);
    assert_eq!(opportunities("l2-end-reads", &ends.send(1, Acks::All, 1, 0)), 2);
}

#[test]
fn a_rejected_record_that_is_read_has_no_order_with_appends() {
    let lies_before = |came: Outcome| {
        let story = Story::new().send(1, Acks::All, 1, 3);
        story.op(2, came, OpKind::Send(Send { offset: None, ..send(0, 2, 0) })).op(
            5,
            OK,
            read(0, 1, 3, &[(1, 2)], false),
        )
    };
    assert!(refuses("l1-append-order", &lies_before(Outcome::Unknown), &ctx()));
    assert!(!refuses("l1-append-order", &lies_before(Outcome::Fail), &ctx()), "that it is there at all is reported");
    assert!(refuses("failed-write-read", &lies_before(Outcome::Fail), &ctx()));
}

#[test]
fn a_fetch_may_miss_a_record_that_was_acknowledged_at_the_same_time() {
    let mut polled = read(0, 0, 0, &[], false);
    if let OpKind::Poll(poll) = &mut polled {
        poll.high_watermark = Some(Offset(0));
    }
    let mut story = Story::new().send(1, Acks::All, 1, 0).op(5, OK, polled);
    assert!(refuses("stale-poll", &story, &ctx()));
    story.history.ops[1].invoked = story.history.ops[0].returned.expect("it was acknowledged");
    assert!(!refuses("stale-poll", &story, &ctx()));
}

#[test]
fn in_a_trimmed_log_only_records_below_the_start_may_be_missing() {
    for (log_start, is_refused) in [(1, true), (2, false)] {
        let sent = || Story::new().send(1, Acks::All, 1, 0).send(1, Acks::All, 2, 1).send(1, Acks::All, 3, 2);
        let ends = |story: Story| trimmed(story.op(9, OK, read(0, 0, 3, &[(2, 3)], true)), 0, log_start);
        let (story, ctx) = ends(sent());
        assert_eq!(refuses("lost-write", &story, &ctx), is_refused, "the log starts at {log_start}");
        let (story, ctx) = ends(sent().op(5, OK, read(0, 0, 2, &[(0, 1), (1, 2)], false)));
        assert_eq!(refuses("dirty-read", &story, &ctx), is_refused, "the log starts at {log_start}");
    }
}

#[test]
fn a_read_record_outside_the_final_reads_is_not_dirty() {
    let partly = Context { final_reads_reached_end: [].into(), ..ctx() };
    let dirty = |from: i64| {
        let was_read = Story::new().send(1, Acks::All, 1, 0).op(5, OK, read(0, 0, 1, &[(0, 1)], false));
        refuses("dirty-read", &was_read.op(9, OK, read(0, from, 2, &[], true)), &partly)
    };
    assert!(dirty(0) && !dirty(1));
}

#[test]
fn an_aborted_record_is_a_dirty_read_only_with_read_committed() {
    let story = |isolation: Isolation| {
        let mut seen = read(0, 0, 1, &[(0, 1)], false);
        if let OpKind::Poll(poll) = &mut seen {
            poll.isolation = isolation;
        }
        let begun = Story::new().op(1, OK, OpKind::Begin).op(1, OK, OpKind::Send(send(0, 1, 0))).op(5, OK, seen);
        begun.op(1, OK, end(false)).op(9, OK, read(0, 0, 2, &[], true))
    };
    assert!(refuses("dirty-read", &story(Isolation::ReadCommitted), &ctx()));
    assert!(!refuses("dirty-read", &story(Isolation::ReadUncommitted), &ctx()));
}

#[test]
fn a_record_may_be_read_at_the_moment_it_is_sent() {
    let mut story = Story::new().op(5, OK, read(0, 0, 1, &[(0, 1)], false)).send(1, Acks::All, 1, 0);
    assert!(refuses("future-read", &story, &ctx()));
    story.history.ops[0].returned = Some(story.history.ops[1].invoked);
    assert!(!refuses("future-read", &story, &ctx()));
}

#[test]
fn a_poll_ends_past_its_records_and_skips_only_trimmed_ones() {
    let ends = |next: i64| Story::new().send(1, Acks::All, 1, 0).op(5, OK, read(0, 0, next, &[(0, 1)], false));
    assert_eq!([0, 1].map(|next| refuses("contiguity", &ends(next), &ctx())), [true, false]);
    for (log_start, is_refused) in [(0, true), (1, false)] {
        let (story, ctx) = trimmed(ends(1).op(6, OK, read(0, 0, 2, &[], false)), 0, log_start);
        assert_eq!(refuses("contiguity", &story, &ctx), is_refused, "the log starts at {log_start}");
    }
}

#[test]
fn a_retry_may_be_written_again_only_by_a_leader_that_copied_nothing_of_its_producer() {
    let fails = |second_sender, leaders: &[(i64, i64)]| {
        let story = Story::new().send(1, Acks::All, 1, 2).send(second_sender, Acks::All, 2, 1);
        let story = story.reads(5, 0, &[1, 2, 1], true);
        let leaders = leaders.iter().map(|(start, copied_from)| (Offset(*start), Offset(*copied_from))).collect();
        let ctx = Context { copied_from: [(partition(0), leaders)].into(), ..Context::default() };
        fired(&check_history(&story.history, &ctx)).contains(&"duplicate")
    };
    assert!(!fails(2, &[(2, 1)]));
    assert!(fails(1, &[(2, 1)]), "it copied a later record of that producer");
    assert!(fails(2, &[(1, 1), (2, 0)]), "the next leader wrote it");
    assert!(fails(2, &[(3, 1)]), "the former leader wrote it");
}
