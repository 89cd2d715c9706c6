//! The times in which a partition has no consumer.

use crate::reference::partition;
use checker::{
    Assign, Context, GroupProtocol, History, Op, OpId, OpKind, Outcome, Revoke, SessionId, SimTime, group_gaps,
};

fn op(session: u32, at: u64, kind: OpKind) -> Op {
    let (invoked, returned) = (SimTime(at), Some(SimTime(at)));
    Op { id: OpId(0), session: SessionId(session), invoked, returned, outcome: Outcome::Ok, kind }
}

fn assign(session: u32, at: u64, partitions: &[i32]) -> Op {
    let (group, partitions) = ("billing".to_owned(), partitions.iter().map(|at| partition(*at)).collect());
    let (generation, protocol) = (1, GroupProtocol::Classic);
    op(session, at, OpKind::Assign(Assign { group, generation, protocol, instance: None, partitions }))
}

fn revoke(session: u32, at: u64, partitions: &[i32]) -> Op {
    let (group, partitions) = ("billing".to_owned(), partitions.iter().map(|at| partition(*at)).collect());
    op(session, at, OpKind::Revoke(Revoke { group, partitions }))
}

/// The gaps of each partition.
fn found(ops: Vec<Op>) -> Vec<Vec<(u64, u64)>> {
    let groups = group_gaps(&History { ops }, &Context::default());
    assert!(groups.len() <= 1, "{groups:?}");
    let all = groups.into_iter().flat_map(|group| group.partitions);
    all.map(|one| one.gaps.into_iter().map(|gap| (gap.from.0, gap.to.0)).collect()).collect()
}

#[test]
fn a_partition_has_no_consumer_between_two_members() {
    let ops = vec![
        assign(5, 10, &[0, 1]),
        revoke(5, 20, &[1]),
        assign(5, 25, &[0]),
        assign(6, 30, &[1]),
        revoke(6, 90, &[1]),
    ];
    assert_eq!(
        found(ops),
        [vec![], vec![(20, 30)]],
        "partition 0 has no gap, and the time after the last consumer does not count"
    );
}

#[test]
fn a_member_that_gets_its_partitions_back_had_none_during_the_rebalance() {
    let ops = vec![assign(5, 10, &[0]), revoke(5, 20, &[0]), assign(5, 25, &[0]), assign(5, 40, &[0])];
    assert_eq!(found(ops), [[(20, 25)]]);
}

#[test]
fn a_member_that_gives_nothing_up_counts_until_its_last_sign_of_life() {
    let crashed = vec![assign(5, 10, &[0]), op(5, 15, OpKind::Stop), assign(6, 30, &[0])];
    assert_eq!(found(crashed.clone()), [[(15, 30)]]);
    let woke_up = [op(5, 40, OpKind::Begin), revoke(5, 41, &[0]), assign(7, 45, &[0])];
    let paused: Vec<Op> = crashed.into_iter().chain(woke_up).collect();
    assert_eq!(found(paused), [[(15, 30), (30, 45)]], "the second one did nothing after its assignment");
}

#[test]
fn the_only_member_consumes_nothing_while_it_stands_still() {
    let paused = vec![assign(5, 10, &[0]), op(5, 15, OpKind::Stop), op(5, 60, OpKind::Begin)];
    assert_eq!(found(paused.clone()), [[(15, 60)]]);
    assert_eq!(found([paused, vec![revoke(5, 61, &[0]), assign(6, 63, &[0])]].concat()), [[(15, 63)]]);
}

#[test]
fn a_member_that_was_removed_without_noticing_may_still_read() {
    let ops = vec![assign(5, 10, &[0]), op(5, 29, OpKind::Begin), assign(6, 30, &[0]), op(5, 35, OpKind::Begin)];
    assert_eq!(found(ops), [[(29, 30)]]);
}
