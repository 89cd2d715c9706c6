//! How long clients may wait in a calm cluster.

use crate::judge_one;
use crate::reference::partition;
use checker::{
    Assign, CommitOffsets, Context, GroupProtocol, History, Op, OpId, OpKind, Outcome, Revoke, SessionId, SimTime,
};
use std::time::Duration;

fn time(seconds: u64) -> SimTime {
    SimTime(seconds * 1_000_000_000)
}

fn op(session: u32, from: u64, to: u64, outcome: Outcome, kind: OpKind) -> Op {
    Op { id: OpId(from), session: SessionId(session), invoked: time(from), returned: Some(time(to)), outcome, kind }
}

fn commit(from: u64, to: u64, error: Option<&str>) -> Op {
    let commit =
        CommitOffsets { group: "g".into(), offsets: Vec::new(), error: error.map(Into::into), generation: None };
    op(1, from, to, error.map_or(Outcome::Ok, |_| Outcome::Fail), OpKind::CommitOffsets(commit))
}

/// Requests have 10 s, rebalances 20 s and open transactions 60 s. The cluster is calm from 100 s on.
fn fails(ops: impl IntoIterator<Item = Op>) -> bool {
    let [request, rebalance, open_transaction] = [10, 20, 60].map(Duration::from_secs);
    let ctx = Context {
        progress: Some(checker::ProgressLimits {
            request,
            rebalance,
            open_transaction,
            calm: vec![(time(100), time(999))],
        }),
        ..Context::default()
    };
    !judge_one("client-progress", &History { ops: ops.into_iter().collect() }, &ctx).violations.is_empty()
}

#[test]
fn only_the_calm_part_of_a_wait_without_any_success_counts() {
    assert_eq!([110, 111].map(|to| fails([commit(50, to, None)])), [false, true]);
    assert!(!fails([commit(100, 108, None), commit(101, 116, None)]), "the second has waited behind the first");
}

#[test]
fn repeated_errors_are_one_wait_unless_the_client_causes_them_or_rests() {
    let tries = |every, error| (100..130).step_by(every).map(move |at| commit(at, at, Some(error)));
    assert!(fails(tries(1, "UNKNOWN_SERVER_ERROR")));
    assert!(!fails(tries(1, "ILLEGAL_GENERATION")) && !fails(tries(20, "UNKNOWN_SERVER_ERROR")));
}

#[test]
fn a_partition_must_return_in_time_if_the_group_has_a_member() {
    let (group, partitions) = ("g".to_owned(), vec![partition(0)]);
    let revoke =
        op(1, 100, 100, Outcome::Ok, OpKind::Revoke(Revoke { group: group.clone(), partitions: partitions.clone() }));
    let assignment = Assign { group, generation: 1, protocol: GroupProtocol::Classic, instance: None, partitions };
    let assign = |session, at| op(session, at, at, Outcome::Ok, OpKind::Assign(assignment.clone()));
    let results =
        [(1, 120), (1, 121), (2, 121)].map(|(session, at)| fails([assign(1, 5), revoke.clone(), assign(session, at)]));
    assert_eq!(results, [false, true, false]);

    let begin = op(1, 89, 89, Outcome::Ok, OpKind::Begin);
    let held = |at| fails([assign(1, 5), begin.clone(), commit(90, 90, None), revoke.clone(), assign(1, at)]);
    assert_eq!([170, 171].map(held), [false, true], "an open transaction holds the offsets back until its timeout");
}
