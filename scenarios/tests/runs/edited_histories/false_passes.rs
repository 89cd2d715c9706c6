//! Five wrong histories that the judge once passed.

use super::{Recording, seconds};
use checker::{CheckOutcome, FetchOffsets, Isolation, Op, OpId, OpKind, Outcome, SessionId, SimTime, ValueId};
use std::collections::BTreeSet;

fn final_values(run: &Recording, isolation: Isolation) -> BTreeSet<ValueId> {
    let finals = run.polls().filter(|(.., poll)| poll.is_final && poll.isolation == isolation);
    finals.flat_map(|(.., poll)| &poll.records).filter_map(|read| read.value).collect()
}

#[test]
fn a_removal_at_the_end_does_not_excuse_earlier_polls() {
    let scenarios = [
        ("compaction", include_str!("../../../catalog/cleanup/compaction.toml")),
        ("retention", include_str!("../../../catalog/cleanup/retention.toml")),
    ];
    let passed = scenarios.into_iter().filter_map(|(name, text)| {
        let mut run = Recording::of(text);
        let kept = final_values(&run, Isolation::ReadUncommitted);
        let mut removed = 0;
        for poll in run.polls_mut() {
            removed += poll.records.extract_if(.., |read| !kept.contains(&read.value.unwrap())).count();
        }
        assert!(removed > 1000, "{name} lacks only {removed} records at its end");
        (!run.is_rejected()).then(|| run.passes(name))
    });
    assert_eq!(passed.collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn a_coordinator_cannot_return_an_offset_that_nobody_committed() {
    let mut run = Recording::of(include_str!("../../../catalog/groups/three-members.toml"));
    let commits = run.history.ops.iter().flat_map(|op| match &op.kind {
        OpKind::CommitOffsets(commit) => commit.offsets.as_slice(),
        _ => &[],
    });
    let committed: BTreeSet<_> = commits.map(|(partition, offset)| (*partition, offset.0)).collect();
    let mut fetched = run.history.ops.iter_mut().flat_map(|op| match &mut op.kind {
        OpKind::FetchOffsets(fetch) => fetch.offsets.as_mut_slice(),
        _ => &mut [],
    });
    let (partition, offset) = fetched.find(|(_, offset)| offset.is_some_and(|offset| offset.0 > 80)).unwrap();
    offset.as_mut().unwrap().0 = (1..80).find(|offset| !committed.contains(&(*partition, *offset))).unwrap();
    assert!(run.is_rejected(), "{}", run.passes("uncommitted-offset"));
}

#[test]
fn a_deposed_coordinator_still_has_the_offsets_from_before_its_isolation() {
    let mut run = Recording::of(include_str!("../../../catalog/groups/isolated-coordinator.toml"));
    let ops = &mut run.history.ops;
    // The coordinator is isolated from 10 s to 25 s.
    let early = ops.iter().filter(|op| op.outcome == Outcome::Ok && op.returned < Some(seconds(9)));
    let mut commits = early.filter_map(|op| match &op.kind {
        OpKind::CommitOffsets(commit) => Some((commit.group.clone(), commit.offsets.first()?.0)),
        _ => None,
    });
    let (group, partition) = commits.next().unwrap();
    let fetch = Op {
        id: OpId(ops.iter().map(|op| op.id.0).max().unwrap() + 1),
        session: SessionId(ops.iter().map(|op| op.session.0).max().unwrap() + 1),
        invoked: seconds(22),
        returned: Some(SimTime(seconds(22).0 + 1_000_000)),
        outcome: Outcome::Ok,
        kind: OpKind::FetchOffsets(FetchOffsets { group, require_stable: true, offsets: vec![(partition, None)] }),
    };
    ops.insert(ops.iter().position(|op| op.invoked > fetch.invoked).unwrap(), fetch);
    assert!(run.is_rejected(), "{}", run.passes("missing-offset"));
}

#[test]
fn a_loss_does_not_excuse_the_new_leaders_records_at_the_same_offsets() {
    let mut run = Recording::of(
        r#"
name = "unclean-election"
expect.allowed = "counted"
defaults = "short"
cluster = { config = { "unclean.leader.election.enable" = true, "broker.session.timeout.ms" = 3000 } }
run = { duration = "50s" }
topic = [{ name = "t" }]
workload = [{ produce = { topic = "t", rate = "20/s" } }]
step = [
    { at = "4s", crash = { node = "follower(t-0, 1)", down = "9s" } },
    { at = "4s", crash = { node = "follower(t-0, 2)", down = "9s" } },
    { at = "12s", isolate = { node = "leader(t-0)", for = "32s" } },
]"#,
    );
    let kept = final_values(&run, Isolation::ReadUncommitted);
    let lost = run.history.ops.iter().filter_map(|op| match &op.kind {
        OpKind::Send(send) if !kept.contains(&send.value) => send.offset,
        _ => None,
    });
    let lost: BTreeSet<_> = lost.collect();
    let mut removed = 0;
    for poll in run.polls_mut().filter(|poll| poll.is_final) {
        removed += poll.records.extract_if(.., |read| lost.contains(&read.offset)).count();
    }
    assert!(removed > 50, "only {removed} offsets were used twice");
    assert!(run.is_rejected(), "{}", run.passes("new-leaders-records"));
}

#[test]
fn a_loss_does_not_explain_any_sum_of_balances() {
    let mut run = Recording::of(
        r#"
name = "transfers-and-power-loss"
expect.allowed = "counted"
defaults = "short"
disk = { write-back = "3s..4s" }
run = { duration = "20s" }
topic = [{ name = "accounts", partitions = 3 }]
workload = [{ transfer = { topic = "accounts", rate = "10/s" } }]
step = [{ at = "10s", power-loss = { node = "all", down = "1s" } }]"#,
    );
    let lost = run.results().into_iter().find(|result| result.id == "lost-write").unwrap();
    assert!(!lost.allowed.is_empty(), "the power loss lost nothing");
    let committed = final_values(&run, Isolation::ReadCommitted);
    let last = run.history.ops.iter_mut().rev().find_map(|op| match &mut op.kind {
        OpKind::Send(send) if committed.contains(&send.value) => send.balance.as_mut(),
        _ => None,
    });
    *last.unwrap() += 1_000_000;
    let result = run.results().into_iter().find(|result| result.id == "conservation").unwrap();
    assert!(result.outcome == CheckOutcome::Violation || !result.not_judged.is_empty(), "{}", run.passes("balance"));
}
