//! The records that a poll returns, by itself and compared with the poll before.

use crate::evidence::context::Context;
use crate::evidence::history::{Isolation, Poll, Read, SessionId};
use crate::evidence::ledger::NEVER;
use crate::evidence::ledger::Reason;
use crate::evidence::rule::Rule;
use crate::evidence::summary::Scope;
use crate::index::transactions::Fate;
use crate::index::{Index, PartitionView, Seen};
use crate::registry::{CONTIGUITY, ISOLATION_BOUND, NONMONOTONIC_POLL, POLL_SKIP};
use crate::verdict::{CheckResult, KafkaCheckResult, about};
use broker_types::Offset;
use broker_types::lean::LeanMap;

/// `contiguity`, `poll-skip`, `nonmonotonic-poll` and `isolation-bound`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> Vec<CheckResult> {
    let mut contiguity = CheckResult::of(CONTIGUITY);
    let mut skip = CheckResult::of(POLL_SKIP);
    let mut back = CheckResult::of(NONMONOTONIC_POLL);
    let mut bound = CheckResult::of(ISOLATION_BOUND);
    for view in index.partitions.values() {
        let mut former: LeanMap<SessionId, u32> = LeanMap::new();
        // The last poll of each session that returned records since its last seek.
        let mut reading: LeanMap<SessionId, u32> = LeanMap::new();
        for at in &view.polls {
            check_contiguity(index, ctx, view, *at, &mut contiguity);
            check_bound(index, ctx, *at, &mut bound);
            let (op, poll) = index.poll(*at);
            if poll.after_seek {
                reading.remove(&op.session);
            }
            if !poll.records.is_empty()
                && let Some(before) = reading.insert(op.session, *at)
            {
                check_truncation(index, ctx, view, before, *at, &mut skip);
            }
            if let Some(before) = former.insert(op.session, *at)
                && !poll.after_seek
            {
                skip.case(ctx, reach(index, view, *at), 1);
                back.opportunity(1);
                if !check_position(index, ctx, before, *at, &mut back) {
                    check_skip(index, ctx, view, before, *at, &mut skip);
                }
            }
        }
    }
    vec![contiguity, skip, back, bound]
}

/// All visible records between the position and the next position are returned, once and in order.
fn check_contiguity(index: &Index<'_>, ctx: &Context, view: &PartitionView, at: u32, result: &mut CheckResult) {
    let partition = view.id;
    let (op, poll) = index.poll(at);
    result.case(ctx, reach(index, view, at), u64::from(poll.next_position > poll.position));
    let time = op.returned.unwrap_or(op.invoked);
    let mut expected = poll.position;
    for read in &poll.records {
        if read.offset < expected {
            let what = match read.offset < poll.position {
                true => format!("offset {} was returned, but the position was {}", read.offset, poll.position),
                false => format!("offset {} was returned after offset {}", read.offset, expected.0 - 1),
            };
            result.find(CONTIGUITY, ctx, None, Some(time.0), || vec![what, index.describe_poll(ctx, at)]);
            return;
        }
        expected = read.offset + 1;
    }
    if expected > poll.next_position {
        let what = format!("the next position is {}, which is not past the last returned record", poll.next_position);
        result.find(CONTIGUITY, ctx, None, Some(time.0), || vec![what, index.describe_poll(ctx, at)]);
        return;
    }
    let mut returned = poll.records.iter().map(|read| read.offset).peekable();
    for seen in view.from(poll.position).iter().take_while(|seen| seen.offset < poll.next_position) {
        while returned.next_if(|offset| *offset < seen.offset).is_some() {}
        if returned.peek() != Some(&seen.offset) && is_due(index, ctx, seen, at) {
            let reason = missing_excuse(index, ctx, view, seen, at);
            result.find(CONTIGUITY, ctx, reason, Some(time.0), || {
                let mut lines = vec![format!("offset {} was not returned", seen.offset), index.describe_poll(ctx, at)];
                lines.extend(index.describe_seen(ctx, partition, seen));
                about(ctx, partition, seen.offset, lines)
            });
        }
    }
}

/// Whether the poll `at` should have returned a record that was seen: it is visible at that isolation level, and compaction had not
/// removed it from the replica that answered.
fn is_due(index: &Index<'_>, ctx: &Context, seen: &Seen, at: u32) -> bool {
    let (op, poll) = index.poll(at);
    let reads_all = poll.isolation == Isolation::ReadUncommitted;
    let fate = || {
        let (send, ..) = index.sender(poll.partition, seen.value)?;
        Some(index.transactions.of(send).map_or(Fate::Committed, |transaction| transaction.fate))
    };
    // If another poll has returned an aborted record, that one is wrong.
    let was_shown = seen.read_committed.is_some() && fate() != Some(Fate::Aborted);
    // Histories of other systems may have polls whose positions were derived from their records.
    let is_visible = seen.read.is_some() && (was_shown || reads_all)
        || ctx.ledger.is_some() && (reads_all || fate() == Some(Fate::Committed));
    let by = op.returned.unwrap_or(NEVER);
    is_visible && !index.was_compacted(ctx, poll.partition, (seen.value, seen.offset), Some(poll.broker), by)
}

/// Which records of transactions a poll with read_committed returns also depends on their coordinators.
fn reach(index: &Index<'_>, view: &PartitionView, at: u32) -> Option<Reason> {
    let is_promise = view.has_transactions && index.poll(at).1.isolation == Isolation::ReadCommitted;
    index.reached(&[Scope::Partition(view.id)], at).filter(|_| is_promise)
}

/// Returns the allowed reason for which the poll `at` lacks a record.
fn missing_excuse(index: &Index<'_>, ctx: &Context, view: &PartitionView, seen: &Seen, at: u32) -> Option<Reason> {
    let poll = index.poll(at).1;
    let undecided = || {
        let (send, ..) = index.sender(view.id, seen.value).filter(|_| poll.isolation == Isolation::ReadCommitted)?;
        let transaction = index.transactions.of(send)?;
        index.other_outcome(ctx, view.id, transaction, seen, at)
    };
    index
        .trimmed(ctx, view.id, seen.offset, NEVER)
        .filter(|_| poll.log_start.is_none_or(|start| seen.offset < start))
        .or_else(|| index.other_branch(ctx, view.id, seen, at))
        .or_else(undecided)
}

/// The offset after everything that a poll covered.
fn covered_end(poll: &Poll) -> Offset {
    poll.records.last().map_or(poll.next_position, |read| poll.next_position.max(read.offset + 1))
}

/// Without a seek, a poll does not go back behind the end of the one before. Returns whether it does.
fn check_position(index: &Index<'_>, ctx: &Context, before: u32, at: u32, result: &mut CheckResult) -> bool {
    let ((_, former), (op, poll)) = (index.poll(before), index.poll(at));
    // The first offset that this poll covers.
    let starts = poll.records.first().map_or(poll.position, |read| read.offset.min(poll.position));
    let ended = covered_end(former);
    if starts >= ended {
        return false;
    }
    let reason = index.replaced_after(poll.partition, starts, before, NEVER);
    result.find(NONMONOTONIC_POLL, ctx, reason, Some(op.returned.unwrap_or(op.invoked).0), || {
        let what = format!("the session had read up to offset {ended}, and then continued at offset {starts}");
        about(ctx, poll.partition, starts, vec![what, index.describe_poll(ctx, before), index.describe_poll(ctx, at)])
    });
    true
}

/// Without a seek, no visible record lies between two polls.
fn check_skip(index: &Index<'_>, ctx: &Context, view: &PartitionView, before: u32, at: u32, result: &mut CheckResult) {
    let ((_, former), (op, poll)) = (index.poll(before), index.poll(at));
    let mut between = view.from(covered_end(former)).iter().take_while(|seen| seen.offset < poll.position);
    if let Some(seen) = between.find(|seen| is_due(index, ctx, seen, at)) {
        let reason = missing_excuse(index, ctx, view, seen, at);
        result.find(POLL_SKIP, ctx, reason, Some(op.returned.unwrap_or(op.invoked).0), || {
            let mut lines = vec![format!("offset {} was skipped", seen.offset)];
            lines.extend([index.describe_poll(ctx, before), index.describe_poll(ctx, at)]);
            lines.extend(index.describe_seen(ctx, view.id, seen));
            about(ctx, view.id, seen.offset, lines)
        });
    }
}

/// Finds a consumer that did not notice a truncation (KIP-320). Its last record was replaced by another one, and it continued
/// behind that offset instead of reading the new record.
///
/// Like Kafka's consumer, it can only notice records of later leader epochs than its own. After two unclean elections, the record
/// that remains may have an earlier one.
fn check_truncation(
    index: &Index<'_>,
    ctx: &Context,
    view: &PartitionView,
    before: u32,
    at: u32,
    result: &mut CheckResult,
) {
    let ((_, former), (op, poll)) = (index.poll(before), index.poll(at));
    let (Some(last), Some(next)) = (former.records.last(), poll.records.first()) else { return };
    if next.offset <= last.offset {
        return;
    }
    let (Some(kept), Some(instead)) = (final_read(index, view, next.offset), final_read(index, view, last.offset))
    else {
        return;
    };
    // If a producer sends a record again, it can get the same offset in both logs, but not the same leader epoch.
    let is_kept = (kept.value, kept.leader_epoch) == (next.value, next.leader_epoch);
    if !is_kept || last.leader_epoch.is_none() || instead.leader_epoch <= last.leader_epoch {
        return;
    }
    result.find(POLL_SKIP, ctx, None, Some(op.returned.unwrap_or(op.invoked).0), || {
        let what = format!(
            "the record at offset {} was replaced, but the consumer continued at offset {}",
            last.offset, next.offset
        );
        let mut lines = vec![what, index.describe_poll(ctx, before), index.describe_poll(ctx, at)];
        let replacement = view.from(last.offset).iter().find(|seen| Some(seen.value) == instead.value);
        lines.extend(replacement.into_iter().flat_map(|seen| index.describe_seen(ctx, view.id, seen)));
        about(ctx, view.id, last.offset, lines)
    });
}

/// The record at `offset` in the final reads.
fn final_read<'a>(index: &Index<'a>, view: &PartitionView, offset: Offset) -> Option<&'a Read> {
    let mut seen = view.from(offset).iter().take_while(|seen| seen.offset == offset);
    let (_, poll) = index.poll(seen.find_map(|seen| seen.read_finally)?);
    poll.records.iter().find(|read| read.offset == offset)
}

/// A poll returns no record past the high watermark or last stable offset in the same response.
fn check_bound(index: &Index<'_>, ctx: &Context, at: u32, result: &mut CheckResult) {
    let (op, poll) = index.poll(at);
    let (name, bound) = match poll.isolation {
        Isolation::ReadCommitted => ("last stable offset", poll.last_stable),
        Isolation::ReadUncommitted => ("high watermark", poll.high_watermark),
    };
    // Otherwise `log-answers` and `last-stable-offset` compare the response with the bounds that its broker really had.
    let Some(bound) = bound.filter(|_| ctx.requires(Rule::ReplicaChangesAtOnce)) else { return };
    result.opportunity(1);
    let time = Some(op.returned.unwrap_or(op.invoked).0);
    if let Some(read) = poll.records.iter().find(|read| read.offset >= bound) {
        result.find(ISOLATION_BOUND, ctx, None, time, || {
            let what = format!("offset {} was returned, but the {name} was {bound}", read.offset);
            about(ctx, poll.partition, read.offset, vec![what, index.describe_poll(ctx, at)])
        });
    }
    let high_watermark = poll.high_watermark.unwrap_or(Offset(i64::MAX));
    let last_stable = poll.last_stable.unwrap_or(high_watermark);
    if poll.log_start.is_some_and(|start| start > last_stable) || last_stable > high_watermark {
        result.find(ISOLATION_BOUND, ctx, None, time, || {
            let start = poll.log_start.unwrap_or_default();
            let what = format!("log start {start}, last stable offset {last_stable}, high watermark {high_watermark}");
            vec![what, index.describe_poll(ctx, at)]
        });
    }
}
