//! One result of a real history is dropped, repeated, reordered or changed at random.
//!
//! [`Run::wrong_edits`] decides which edits contradict the rest of the history. It reads neither the ledger nor anything else
//! that the judge uses to allow a finding.

use super::{Recording, seconds};
use broker_types::{Offset, TopicIdPartition};
use checker::{Isolation, Op, OpKind, Outcome, Poll, Read, Send, SimTime, ValueId};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};
use std::collections::{BTreeMap, BTreeSet};

/// The edits that are tried of each kind, in each run.
const CASES: u32 = 40;

/// All producers are idempotent, so no record is in a log twice. Each topic has a second reader.
const CLUSTER: &str = r#"
name = "random-edits"
expect.allowed = "counted"
defaults = "short"
disk = { write-back = "3s..4s" }
run = { duration = "20s" }
workload = [
    { produce = { topic = "t", rate = "10/s", keys = 4, linger = "200ms" } },
    { produce = { topic = "u", rate = "5/s", linger = "400ms" } },
    { consume = { topic = "t", other-topics = ["u"], group = "g", commit = "after-processing" } },
    { consume = { topic = "t", other-topics = ["u", "accounts"], isolation = "read_committed" } },
    { transfer = { topic = "accounts", rate = "2/s", abort = "30%" } },
]
[cluster]
controllers = 1
[cluster.config]
"unclean.leader.election.enable" = true
"broker.session.timeout.ms" = 3000
"group.initial.rebalance.delay.ms" = 0
"log.cleaner.backoff.ms" = 500
"log.retention.check.interval.ms" = 500
"log.initial.task.delay.ms" = 0
"#;

const NO_CLEANUP: &str = r#"topic = [{ name = "t" }, { name = "u" }, { name = "accounts" }]"#;
const CLEANUP: &str = r#"topic = [
    { name = "t", config = { "cleanup.policy" = "compact", "segment.ms" = 1000, "min.cleanable.dirty.ratio" = "0.1" } },
    { name = "u", config = { "retention.ms" = 6000, "segment.ms" = 1000 } },
    { name = "accounts" },
]"#;

/// No fault begins before this time.
const FIRST_FAULT: SimTime = seconds(5);
const UNCLEAN_ELECTION: &str = r#"step = [
    { at = "5s", crash = { node = "follower(t-0, 1)", down = "8s" } },
    { at = "5s", crash = { node = "follower(t-0, 2)", down = "8s" } },
    { at = "12s", crash = { node = "leader(t-0)", down = "7s" } },
]"#;
const POWER_LOSS: &str = r#"step = [{ at = "8s", power-loss = { node = "all", down = "1s" } }]"#;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Kind {
    DropRecord,
    RepeatRecord,
    SwapRecords,
    ChangeOffset,
    InventValue,
    ChangeDigest,
    ChangeAcknowledgedOffset,
    InventFetchedOffset,
    DropFetchedOffset,
    CommitToAbort,
    AbortToCommit,
}

/// The number of variants of [`Kind`].
const KINDS: usize = 11;

#[derive(Clone, Copy, Debug)]
struct Edit {
    kind: Kind,
    /// The position of the operation in the history.
    op: usize,
    /// The position of the record or the offset in that operation.
    item: usize,
}

impl Edit {
    fn apply(self, op: &mut Op) {
        let item = self.item;
        match (self.kind, &mut op.kind) {
            (Kind::DropRecord, OpKind::Poll(poll)) => _ = poll.records.remove(item),
            (Kind::RepeatRecord, OpKind::Poll(poll)) => poll.records.insert(item, poll.records[item]),
            (Kind::SwapRecords, OpKind::Poll(poll)) => poll.records.swap(item - 1, item),
            (Kind::ChangeOffset, OpKind::Poll(poll)) => poll.records[item].offset.0 += 1,
            (Kind::InventValue, OpKind::Poll(poll)) => poll.records[item].value = Some(ValueId(1 << 40)),
            (Kind::ChangeDigest, OpKind::Poll(poll)) => poll.records[item].digest ^= 1,
            (Kind::ChangeAcknowledgedOffset, OpKind::Send(send)) => send.offset.as_mut().unwrap().0 += 1,
            (Kind::InventFetchedOffset, OpKind::FetchOffsets(fetch)) => fetch.offsets[item].1.as_mut().unwrap().0 -= 1,
            (Kind::DropFetchedOffset, OpKind::FetchOffsets(fetch)) => fetch.offsets[item].1 = None,
            (Kind::CommitToAbort | Kind::AbortToCommit, OpKind::EndTransaction(end)) => end.commit = !end.commit,
            (kind, other) => panic!("{kind:?} does not apply to {other:?}"),
        }
    }
}

/// A history, with the lookups that decide what contradicts it.
struct Run<'a> {
    recording: &'a Recording,
    /// Nothing can have been lost before this time.
    first_fault: SimTime,
    sends: BTreeMap<ValueId, (&'a Op, &'a Send)>,
    deliveries: BTreeMap<ValueId, Vec<(&'a Op, &'a Poll, &'a Read)>>,
    /// Each offset that the group tried to commit, and when that first succeeded.
    commits: BTreeMap<(TopicIdPartition, Offset), Option<SimTime>>,
}

impl<'a> Run<'a> {
    fn new(recording: &'a Recording, first_fault: SimTime) -> Self {
        let (sends, deliveries, commits) = Default::default();
        let mut run = Run { recording, first_fault, sends, deliveries, commits };
        for op in &recording.history.ops {
            match &op.kind {
                OpKind::Send(send) => _ = run.sends.insert(send.value, (op, send)),
                OpKind::Poll(poll) => {
                    for read in &poll.records {
                        run.deliveries.entry(read.value.unwrap()).or_default().push((op, poll, read));
                    }
                }
                OpKind::CommitOffsets(commit) => {
                    for offset in &commit.offsets {
                        let succeeded = run.commits.entry(*offset).or_default();
                        *succeeded = succeeded.or(op.returned.filter(|_| op.outcome == Outcome::Ok));
                    }
                }
                _ => {}
            }
        }
        run
    }

    /// All edits that contradict the rest of the history.
    fn wrong_edits(&self) -> BTreeMap<Kind, Vec<Edit>> {
        let mut edits: BTreeMap<Kind, Vec<Edit>> = BTreeMap::new();
        for (index, op) in self.recording.history.ops.iter().enumerate().filter(|(_, op)| op.outcome == Outcome::Ok) {
            let mut add = |kind, item, is_wrong| {
                if is_wrong {
                    edits.entry(kind).or_default().push(Edit { kind, op: index, item });
                }
            };
            match &op.kind {
                OpKind::Poll(poll) => {
                    for (item, read) in poll.records.iter().enumerate() {
                        // Offsets in a response increase, and each record is one that was sent. No loss changes that.
                        add(Kind::RepeatRecord, item, true);
                        add(Kind::SwapRecords, item, item > 0);
                        add(Kind::InventValue, item, true);
                        add(Kind::ChangeDigest, item, true);
                        add(Kind::ChangeOffset, item, self.sends[&read.value.unwrap()].1.offset == Some(read.offset));
                        add(Kind::DropRecord, item, self.must_deliver(op, poll, read));
                    }
                }
                OpKind::Send(send) => {
                    let mut reads = self.delivered(send.value).iter().map(|(.., read)| Some(read.offset)).peekable();
                    let is_confirmed = reads.peek().is_some() && reads.all(|offset| offset == send.offset);
                    add(Kind::ChangeAcknowledgedOffset, 0, is_confirmed);
                }
                OpKind::FetchOffsets(fetch) => {
                    for (item, (partition, offset)) in fetch.offsets.iter().enumerate() {
                        let Some(offset) = offset.filter(|offset| offset.0 > 0) else { continue };
                        let was_sent = self.commits.contains_key(&(*partition, Offset(offset.0 - 1)));
                        add(Kind::InventFetchedOffset, item, !was_sent);
                        let was_committed = self.commits[&(*partition, offset)].is_some_and(|at| at < op.invoked);
                        add(Kind::DropFetchedOffset, item, was_committed && self.is_before_faults(op));
                    }
                }
                OpKind::EndTransaction(end) => {
                    let kind = if end.commit { Kind::CommitToAbort } else { Kind::AbortToCommit };
                    let is_shown = self.written_before(index).any(|send| self.was_passed_by_committed_reader(send));
                    // A later transaction can reuse the offsets of lost records.
                    add(kind, 0, is_shown && self.is_before_faults(op));
                }
                _ => {}
            }
        }
        edits
    }

    fn is_before_faults(&self, op: &Op) -> bool {
        op.returned.is_some_and(|returned| returned < self.first_fault)
    }

    fn delivered(&self, value: ValueId) -> &[(&'a Op, &'a Poll, &'a Read)] {
        self.deliveries.get(&value).map_or(&[], Vec::as_slice)
    }

    /// Whether other operations prove that the broker had this record, and had to return it.
    fn must_deliver(&self, op: &Op, poll: &Poll, read: &Read) -> bool {
        let (_, send) = self.sends[&read.value.unwrap()];
        // A record outside of transactions is visible to everyone.
        let is_visible_to_all = send.balance.is_none() || poll.isolation == Isolation::ReadUncommitted;
        // The cleaner removes a record only for a later one with its key. Retention leaves no gaps.
        let may_be_cleaned = self.recording.context.rules(poll.partition).compacted
            && self.sends.values().any(|(other_op, other)| {
                (other.partition, other.key) == (send.partition, send.key)
                    && other.value > send.value
                    && Some(other_op.invoked) <= op.returned
            });
        let is_proof = |(other_op, other, same): &(&Op, &Poll, &Read)| {
            let is_later = Some(other_op.invoked) > op.returned;
            let has_same_leader = poll.leader_epoch.is_some() && other.leader_epoch == poll.leader_epoch;
            other_op.id != op.id
                && (other.broker, *same) == (poll.broker, read)
                && (is_visible_to_all || other.isolation == Isolation::ReadCommitted)
                && (is_later || has_same_leader && !may_be_cleaned)
        };
        self.delivered(send.value).iter().any(is_proof)
            || self.is_before_faults(op) && is_visible_to_all && !may_be_cleaned && send.offset == Some(read.offset)
    }

    /// The records of the transaction that ends at this position of the history.
    fn written_before(&self, end: usize) -> impl Iterator<Item = &Send> {
        let ops = &self.recording.history.ops;
        let own = ops[..end].iter().rev().filter(move |op| op.session == ops[end].session);
        own.take_while(|op| op.kind != OpKind::Begin).filter_map(|op| match &op.kind {
            OpKind::Send(send) => Some(send),
            _ => None,
        })
    }

    /// Whether a poll with read_committed shows how the record's transaction ended. After a loss, the marker can be a different one.
    fn was_passed_by_committed_reader(&self, send: &Send) -> bool {
        self.recording.polls().any(|(_, op, poll)| {
            (poll.partition, poll.isolation) == (send.partition, Isolation::ReadCommitted)
                && send.offset.is_some_and(|offset| (poll.position..poll.next_position).contains(&offset))
                && self.is_before_faults(op)
        })
    }
}

fn all_wrong_edits_are_rejected(name: &str, topics: &str, faults: &str) {
    let recording = Recording::of(&format!("{topics}\n{faults}\n{CLUSTER}"));
    let run = Run::new(&recording, if faults.is_empty() { SimTime(u64::MAX) } else { FIRST_FAULT });
    let mut acknowledged = BTreeSet::new();
    let has_lost = !run
        .sends
        .values()
        .filter_map(|(_, send)| Some((send.partition, send.offset?)))
        .all(|at| acknowledged.insert(at));
    assert_eq!(has_lost, !faults.is_empty(), "whether an offset was acknowledged twice");
    let edits = run.wrong_edits();
    assert_eq!(edits.len(), KINDS, "the run allows only {:?}", edits.keys());
    let failures = edits.into_iter().filter_map(|(kind, edits)| {
        let config =
            ProptestConfig { cases: CASES, failure_persistence: None, max_shrink_iters: 0, ..Default::default() };
        let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
        let result = runner.run(&select(edits), |edit| {
            let mut edited = recording.clone();
            edit.apply(&mut edited.history.ops[edit.op]);
            let before = &recording.history.ops[edit.op];
            prop_assert!(edited.is_rejected(), "{}; before: {before:?}", edited.passes(&format!("{name}-{kind:?}")));
            Ok(())
        });
        result.err().map(|error| error.to_string())
    });
    let failures: Vec<String> = failures.collect();
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn wrong_edits_of_a_plain_run_are_rejected() {
    all_wrong_edits_are_rejected("plain", NO_CLEANUP, "");
}

#[test]
fn wrong_edits_of_a_run_with_cleanup_are_rejected() {
    all_wrong_edits_are_rejected("cleanup", CLEANUP, "");
}

#[test]
fn wrong_edits_of_a_run_with_a_power_loss_are_rejected() {
    all_wrong_edits_are_rejected("power-loss", NO_CLEANUP, POWER_LOSS);
}

#[test]
fn wrong_edits_of_a_run_with_cleanup_and_an_unclean_election_are_rejected() {
    all_wrong_edits_are_rejected("unclean", CLEANUP, UNCLEAN_ELECTION);
}
