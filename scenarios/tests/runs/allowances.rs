//! A loss that Kafka allows hides no other violation: each edit of such a run's history is found.

use checker::{
    Acks, Allowed, CheckOutcome, Context, History, Isolation, LedgerEntry, Lost, Op, OpKind, Outcome, Read, Reason,
    Send, SimTime,
};
use proptest::prelude::*;
use proptest::sample::Index;
use scenarios::run::{Options, run};
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// One of the transactional clients is old, and one producer has neither idempotence nor acks=all.
const CLUSTER: &str = r#"
name = "allowances"
expect.allowed = "counted"
defaults = "short"
cluster = { controllers = 1, config = { "unclean.leader.election.enable" = true, "broker.session.timeout.ms" = 3000 } }
disk = { write-back = "3s..4s" }
run = { duration = "40s" }
topic = [{ name = "t" }, { name = "new" }, { name = "old" }]
workload = [
    { produce = { topic = "t", rate = "5/s" } },
    { produce = { topic = "t", rate = "5/s", acks = "1" } },
    { consume = { topic = "t", group = "g" } },
    { transfer = { topic = "new", rate = "2/s" } },
    { transfer = { topic = "old", rate = "2/s", transactional-id = "old", transaction-version = 1 } },
]
"#;

const FAULTS: [&str; 3] = [
    r#"step = [{ at = "12s", power-loss = { node = "all", down = "1s" } }]"#,
    r#"step = [{ at = "8s", partition = { groups = [["leader(t-0)"], ["rest"]], for = "8s" } }]"#,
    r#"step = [
        { at = "8s", crash = { node = "follower(t-0, 1)", down = "9s" } },
        { at = "8s", crash = { node = "follower(t-0, 2)", down = "9s" } },
        { at = "15s", crash = { node = "leader(t-0)", down = "10s" } },
    ]"#,
];

static RUNS: LazyLock<Vec<(Context, History)>> =
    LazyLock::new(|| FAULTS.iter().map(|faults| with_losses(faults)).collect());

/// The first run of these faults that loses acknowledged records.
fn with_losses(faults: &str) -> (Context, History) {
    let scenario = scenarios::file::parse("allowances.toml", &format!("{CLUSTER}{faults}")).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("history.jsonl");
    let loses = |seed| {
        let report = run(&scenario, seed, &Options { history: Some(file.clone()), ..Options::default() });
        assert_eq!(report.violations, [], "seed {seed} of {faults}");
        report.checks.iter().any(|check| check.id == "lost-write" && !check.allowed.is_empty())
    };
    assert!((1..10).any(loses), "{faults} loses nothing");
    let (context, history) = checker::read_recording(&std::fs::read_to_string(&file).unwrap()).unwrap();
    (context.unwrap(), history)
}

fn violated(context: &Context, history: &History) -> Vec<String> {
    let results = checker::check_history(history, context).into_iter();
    results.filter(|result| result.outcome == CheckOutcome::Violation).map(|result| result.id).collect()
}

/// The acknowledged sends with acks=all whose records the final reads of this isolation level have.
fn kept(history: &History, isolation: Isolation) -> Vec<(Op, Send)> {
    let finals = history.ops.iter().filter_map(|op| match &op.kind {
        OpKind::Poll(poll) if poll.is_final && poll.isolation == isolation => Some(&poll.records),
        _ => None,
    });
    let values: BTreeSet<_> = finals.flatten().filter_map(|read| read.value).collect();
    let sends = history.ops.iter().filter_map(|op| match &op.kind {
        OpKind::Send(send) if op.outcome == Outcome::Ok && send.acks == Acks::All => Some((op.clone(), send.clone())),
        _ => None,
    });
    sends.filter(|(_, send)| values.contains(&send.value)).collect()
}

/// A plain record in the final log. It may have an offset that a lost record had before.
fn plain_record(context: &Context, history: &History, which: Index) -> Send {
    let mut sends = kept(history, Isolation::ReadUncommitted);
    sends.retain(|(op, send)| {
        let was_in_flight = |at: SimTime| op.invoked <= at && Some(at) <= op.returned;
        send.balance.is_none() && !context.ledger.iter().flatten().any(|entry| was_in_flight(entry.until))
    });
    which.get(&sends).1.clone()
}

fn edit_final_reads(history: &mut History, edit: impl Fn(&mut Vec<Read>)) {
    for op in &mut history.ops {
        if let OpKind::Poll(poll) = &mut op.kind
            && poll.is_final
        {
            edit(&mut poll.records);
        }
    }
}

fn lose_a_record(context: &Context, history: &mut History, which: Index) -> &'static str {
    let value = Some(plain_record(context, history, which).value);
    edit_final_reads(history, |records| records.retain(|read| read.value != value));
    "lost-write"
}

fn write_a_record_twice(context: &Context, history: &mut History, which: Index) -> &'static str {
    let value = Some(plain_record(context, history, which).value);
    edit_final_reads(history, |records| {
        let first = records.iter().find(|read| read.value == value).copied();
        records.extend(first.map(|read| Read { offset: read.offset + 10_000, ..read }));
    });
    "duplicate"
}

fn abort_a_transaction_that_was_read(context: &Context, history: &mut History, which: Index) -> &'static str {
    const SECOND: u64 = 1_000_000_000;
    let mut sends = kept(history, Isolation::ReadCommitted);
    for entry in context
        .ledger
        .iter()
        .flatten()
        .filter(|entry| matches!(entry.lost, Lost::Marker { .. } | Lost::TransactionState { .. }))
    {
        sends.retain(|(op, _)| {
            op.returned.unwrap().0 + 2 * SECOND < entry.since.0 || entry.until.0 + SECOND < op.invoked.0
        });
    }
    let (sent, _) = which.get(&sends);
    let mut later = history.ops.iter_mut().filter(|op| op.session == sent.session && op.id > sent.id);
    later
        .find_map(|op| if let OpKind::EndTransaction(end) = &mut op.kind { Some(end) } else { None })
        .unwrap()
        .commit = false;
    "aborted-read"
}

fn return_an_old_offset(_: &Context, history: &mut History, which: Index) -> &'static str {
    edit_last_fetch(history, "g", which)
}

fn return_an_old_offset_after_the_faults(_: &Context, history: &mut History, which: Index) -> &'static str {
    // The runner adds this group only after a loss of committed records.
    let is_new = |op: &Op| matches!(&op.kind, OpKind::FetchOffsets(fetch) if fetch.group == "trial-after-faults");
    edit_last_fetch(history, if history.ops.iter().any(is_new) { "trial-after-faults" } else { "g" }, which)
}

fn edit_last_fetch(history: &mut History, group: &str, which: Index) -> &'static str {
    let commits = history.ops.iter().filter_map(|op| match &op.kind {
        OpKind::CommitOffsets(commit) if commit.group == group => Some((op.outcome, commit.offsets.clone())),
        _ => None,
    });
    let commits: Vec<_> = commits.collect();
    let last = history.ops.iter_mut().rev().find_map(|op| match &mut op.kind {
        OpKind::FetchOffsets(fetch) if fetch.group == group => Some(fetch),
        _ => None,
    });
    let last = last.unwrap();
    let is_certain = |offsets: &Vec<_>| !commits.contains(&(Outcome::Unknown, offsets.clone()));
    let old = commits
        .iter()
        .filter(|(outcome, offsets)| *outcome == Outcome::Ok && is_certain(offsets))
        .flat_map(|(_, offsets)| offsets);
    let old: Vec<_> =
        old.map(|(_, offset)| Some(*offset)).filter(|old| *old != last.offsets[0].1).chain([None]).collect();
    last.offsets[0].1 = *which.get(&old);
    "lost-offset"
}

type Edit = fn(&Context, &mut History, Index) -> &'static str;
const EDITS: [Edit; 5] = [
    return_an_old_offset,
    return_an_old_offset_after_the_faults,
    lose_a_record,
    write_a_record_twice,
    abort_a_transaction_that_was_read,
];

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 400,
        failure_persistence: None,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn an_unrelated_violation_is_found_next_to_allowed_losses(run in 0..FAULTS.len(), edit in 0..EDITS.len(), which: Index) {
        let (context, mut history) = RUNS[run].clone();
        let check = EDITS[edit](&context, &mut history, which);
        // Inside the reach of a loss of committed records, promises about the old group and transactions are reported as not judged.
        let is_loss = |entry: &LedgerEntry| matches!(entry.reason, Reason::UncleanElection | Reason::LossBeyondBudget);
        let may_be_reached = (edit == 0 || check == "aborted-read") && context.ledger.iter().flatten().any(is_loss);
        let result = checker::check_history(&history, &context).into_iter().find(|result| result.id == check).unwrap();
        if may_be_reached && result.outcome != CheckOutcome::Violation {
            prop_assert!(result.allowed_in_all() > 0 && !result.not_judged.is_empty(), "{:?}", result);
        } else {
            prop_assert_eq!(result.outcome, CheckOutcome::Violation, "{} found nothing: {:?}", check, result);
        }
    }
}

#[test]
fn every_allowed_finding_needs_the_ledger_and_fails_where_none_is_allowed() {
    for (context, history) in RUNS.iter() {
        let results = checker::check_history(history, context).into_iter();
        let allowed: Vec<String> =
            results.filter(|result| result.allowed_in_all() > 0).map(|result| result.id).collect();
        assert_eq!(violated(context, history), [""; 0]);
        assert_eq!(violated(&Context { allowed: Allowed::None, ..context.clone() }, history), allowed);
        let without = violated(&Context { ledger: Some(Vec::new()), ..context.clone() }, history);
        assert!(allowed.iter().all(|id| without.contains(id)), "{allowed:?}, {without:?}");
    }
}

#[test]
fn a_share_group_is_seen_to_skip_the_records_that_replace_lost_ones() {
    let text = include_str!("../../catalog/groups/share-start-beyond-the-end.toml");
    let scenario = scenarios::file::parse("strict.toml", &text.replace("\"counted\"", "\"none\"")).unwrap();
    assert!(run(&scenario, 1, &Options::default()).violations.iter().any(|one| one.check == "share-skipped"));
}
