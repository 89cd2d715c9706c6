//! The visibility of transactions: all records after the commit, and none before it.
//!
//! The commit is atomic, but visibility is not: partitions become visible one after the other, and a fetch may end in
//! the middle of a transaction. So only the end of the run shows whether a transaction is torn.

use crate::evidence::context::Context;
use crate::evidence::history::{FetchOffsets, Isolation, OpKind, Outcome, SimTime, ValueId};
use crate::evidence::summary::Scope;
use crate::index::Index;
use crate::index::transactions::{Fate, Transaction};
use crate::registry::{ABORTED_OFFSET, ABORTED_READ, HANGING_TRANSACTION, PRECOMMITTED_READ, TORN_TRANSACTION};
use crate::verdict::{CheckResult, KafkaCheckResult, about};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{Offset, TopicIdPartition};

/// `aborted-read`, `precommitted-read`, `torn-transaction`, `hanging-transaction` and `aborted-offset`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> Vec<CheckResult> {
    let mut results = reads(index, ctx);
    results.push(torn(index, ctx));
    results.push(hanging(index, ctx));
    results.push(offsets(index, ctx));
    results
}

fn reads(index: &Index<'_>, ctx: &Context) -> Vec<CheckResult> {
    let mut aborted = CheckResult::of(ABORTED_READ);
    let mut early = CheckResult::of(PRECOMMITTED_READ);
    for (partition, view) in &index.partitions {
        for at in &view.polls {
            let (op, poll) = index.poll(*at);
            if poll.isolation == Isolation::ReadUncommitted {
                continue;
            }
            let returned = index.ended(*at).unwrap_or(op.invoked);
            let reach = index.reached(&[Scope::Partition(*partition)], *at);
            for read in &poll.records {
                let sender = read.value.and_then(|value| index.sender(*partition, value));
                let Some((sent, ..)) = sender else { continue };
                let Some(transaction) = index.transactions.of(sent) else { continue };
                aborted.case(ctx, reach, 1);
                early.case(ctx, reach, 1);
                let evidence = |what: String| {
                    let end = transaction.end.map(|end| index.describe(ctx, end));
                    let lines = [what, index.describe_send(ctx, sent), index.describe_poll(ctx, *at)];
                    about(ctx, *partition, read.offset, lines.into_iter().chain(end).collect())
                };
                // The session itself polled between the beginning and the end of the transaction.
                let is_inside = index.op(sent).session == op.session
                    && transaction.begin < *at
                    && transaction.end.is_none_or(|end| *at < end);
                let end = transaction.end.map(|end| index.op(end).invoked);
                let listed = || reach.or_else(|| index.ended_late(transaction));
                if transaction.fate == Fate::Aborted {
                    aborted.find(ABORTED_READ, ctx, listed(), Some(returned.0), || {
                        evidence(format!("offset {} was read, but its transaction was not committed", read.offset))
                    });
                } else if is_inside {
                    early.find(PRECOMMITTED_READ, ctx, listed(), Some(returned.0), || {
                        evidence(format!("offset {} was read within its own transaction", read.offset))
                    });
                } else if let Some(end) = end.filter(|end| returned < *end) {
                    early.find(PRECOMMITTED_READ, ctx, listed(), Some(returned.0), || {
                        let (read_at, end) = (ctx.time(returned), ctx.time(end));
                        evidence(format!(
                            "offset {} was read by {read_at}, but the commit was not requested before {end}",
                            read.offset
                        ))
                    });
                }
            }
        }
    }
    vec![aborted, early]
}

fn torn(index: &Index<'_>, ctx: &Context) -> CheckResult {
    let mut result = CheckResult::of(TORN_TRANSACTION);
    // What read_committed readers found in partitions that they read to the end.
    let mut read: LeanMap<TopicIdPartition, LeanSet<ValueId>> = LeanMap::new();
    for (partition, view) in &index.partitions {
        let polls = view.polls.iter().map(|at| index.poll(*at).1);
        for poll in polls.filter(|poll| poll.is_final && poll.isolation == Isolation::ReadCommitted) {
            let values = read.entry(*partition).or_default();
            values.extend(poll.records.iter().filter_map(|read| read.value));
        }
    }
    read.retain(|partition, _| ctx.final_reads_reached_end.contains(partition));
    for transaction in index.transactions.all.iter().filter(|transaction| transaction.fate != Fate::Aborted) {
        let sends = transaction.parts.iter().filter(|at| matches!(index.op(**at).kind, OpKind::Send(_)));
        let acked: Vec<u32> = sends.filter(|at| index.op(**at).outcome == Outcome::Ok).copied().collect();
        if acked.len() < 2 || !acked.iter().all(|at| read.contains_key(&index.send(*at).1.partition)) {
            continue;
        }
        let reach = result.case(ctx, index.reached_at_end(acked.iter().map(|at| index.send(*at).1.partition)), 1);
        let is_readable = |at: &&u32| {
            let send = index.send(**at).1;
            read[&send.partition].contains(&send.value)
        };
        let Some(seen) = acked.iter().find(is_readable) else { continue };
        let is_compacted = |at: &u32| {
            let send = index.send(*at).1;
            send.offset.is_some_and(|offset| index.is_compacted(ctx, send.partition, send.value, offset))
        };
        let missing = acked.iter().filter(|at| !is_readable(at) && !is_compacted(at));
        // After a commit with an unknown outcome, the readable record may be the wrong one.
        let of_seen = || index.wrong_at_the_end(ctx, *seen).filter(|_| transaction.fate == Fate::Unknown);
        let reason = |at: u32| index.wrong_at_the_end(ctx, at).or(reach).or_else(of_seen);
        let Some((reason, missing)) = missing.map(|at| (reason(*at), at)).min() else { continue };
        result.find(TORN_TRANSACTION, ctx, reason, None, || {
            let mut lines =
                vec!["in the end, the first of these records is readable, and the second is not".to_owned()];
            lines.extend([*seen, *missing].map(|at| index.describe_send(ctx, at)));
            lines.extend(transaction.end.map(|end| index.describe(ctx, end)));
            lines
        });
    }
    result
}

/// The final reads saw the end of each partition: no transaction holds back the last stable offset.
fn hanging(index: &Index<'_>, ctx: &Context) -> CheckResult {
    let mut result = CheckResult::of(HANGING_TRANSACTION);
    for (partition, view) in &index.partitions {
        let polls = view.polls.iter().filter(|at| {
            let poll = index.poll(**at).1;
            poll.is_final && poll.isolation == Isolation::ReadCommitted
        });
        let Some(last) = polls.max_by_key(|at| index.op(**at).returned) else { continue };
        let (op, poll) = index.poll(*last);
        let (Some(stable), Some(end)) = (poll.last_stable, poll.high_watermark) else { continue };
        if !ctx.final_reads_reached_end.contains(partition) {
            continue;
        }
        let reach = result.case(ctx, index.reached_at_end([*partition]), 1);
        if stable < end {
            result.find(HANGING_TRANSACTION, ctx, reach, op.returned.map(|at| at.0), || {
                let what = format!("offset {stable} belongs to a transaction that is still open at the end of the run");
                about(ctx, *partition, stable, vec![what, index.describe_poll(ctx, *last)])
            });
        }
    }
    result
}

/// A group's offset comes from a transaction that committed.
fn offsets(index: &Index<'_>, ctx: &Context) -> CheckResult {
    let mut result = CheckResult::of(ABORTED_OFFSET);
    // The operations that committed each offset.
    let mut commits: LeanMap<(&str, TopicIdPartition, Offset), Vec<u32>> = LeanMap::new();
    for (at, op) in (0..).zip(index.ops) {
        if let OpKind::CommitOffsets(commit) = &op.kind
            && op.outcome != Outcome::Fail
        {
            for (partition, offset) in &commit.offsets {
                commits.entry((&commit.group, *partition, *offset)).or_default().push(at);
            }
        }
    }
    for (at, op) in (0..).zip(index.ops) {
        let OpKind::FetchOffsets(FetchOffsets { group, offsets, .. }) = &op.kind else { continue };
        let returned = index.ended(at).unwrap_or(SimTime(u64::MAX));
        for (partition, offset) in offsets.iter().filter_map(|(partition, offset)| Some((partition, (*offset)?))) {
            let known = commits.get(&(group.as_str(), *partition, offset)).map(Vec::as_slice).unwrap_or_default();
            // `lost-offset` judges an offset that nobody has committed yet.
            let is_later = |commit: &u32| returned < index.op(*commit).invoked;
            if known.is_empty() || ctx.knows_all_commits() && known.iter().all(is_later) {
                continue;
            }
            let reach = result.case(ctx, index.reached(&[Scope::Group(group)], at), 1);
            let may_be = |commit: &u32| match index.transactions.of(*commit) {
                None => index.op(*commit).invoked <= returned,
                Some(Transaction { fate: Fate::Aborted, .. }) => false,
                Some(transaction) => transaction.end.is_some_and(|end| index.op(end).invoked <= returned),
            };
            if known.iter().any(may_be) {
                continue;
            }
            let transaction = index.transactions.of(known[0]);
            let reason = reach.or_else(|| known.iter().find_map(|commit| index.part_ended_late(*commit)));
            result.find(ABORTED_OFFSET, ctx, reason, op.returned.map(|at| at.0), || {
                let mut lines = vec![index.describe(ctx, at), index.describe(ctx, known[0])];
                lines.push(match transaction.map(|transaction| transaction.end) {
                    None => "this commit began after the fetch had returned".to_owned(),
                    Some(None) => "its transaction never ended".to_owned(),
                    Some(Some(end)) => index.describe(ctx, end),
                });
                lines
            });
        }
    }
    result
}
