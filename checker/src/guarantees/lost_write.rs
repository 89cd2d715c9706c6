//! Records that were acknowledged or read, and are missing later.

use crate::evidence::context::Context;
use crate::evidence::history::{Isolation, Outcome, Poll};
use crate::evidence::ledger::NEVER;
use crate::evidence::ledger::Reason;
use crate::index::transactions::{Fate, Transaction};
use crate::index::{Index, PartitionView};
use crate::measures::harms::Harms;
use crate::registry::{DIRTY_READ, LOST_WRITE, UNSEEN};
use crate::verdict::{CheckResult, KafkaCheckResult, about};
use broker_types::{Offset, TopicIdPartition};
use std::cell::OnceCell;

/// `lost-write`, `unseen` and `dirty-read`.
///
/// An acknowledged record that readers skipped is a lost write. One past the end of the final reads is unseen. A record
/// that was read before it disappeared is a dirty read, even if it was not acknowledged. The record of a committed
/// transaction is also lost if the log has it, but readers with read_committed skip it.
pub(crate) fn check(index: &Index<'_>, ctx: &Context, harms: &mut Harms) -> Vec<CheckResult> {
    let mut lost = CheckResult::of(LOST_WRITE);
    let mut unseen = CheckResult::of(UNSEEN);
    let mut dirty = CheckResult::of(DIRTY_READ);
    for (partition, view) in &index.partitions {
        let reached_end = ctx.final_reads_reached_end.contains(partition);
        let polls = view.polls.iter().copied().filter(|_| ctx.every_record_is_read);
        let furthest = polls.max_by_key(|at| index.poll(*at).1.next_position);
        let committed_reads = &final_committed_reads(index, view);
        let partition = *partition;
        let passes = &OnceCell::new();
        for &at in &view.sends {
            let at = Write { index, ctx, partition, view, at, reached_end, furthest, committed_reads, passes };
            at.check(&mut lost, &mut unseen, harms);
        }
        dirty_reads(index, ctx, partition, view, reached_end, &mut dirty);
    }
    for topic in &ctx.vanished_topics {
        unseen.opportunity(1);
        unseen.find(UNSEEN, ctx, None, None, || vec![format!("topic {topic} has vanished with all its records")]);
    }
    vec![lost, unseen, dirty]
}

/// The final polls with read_committed that moved their position, in the order of the log.
fn final_committed_reads(index: &Index<'_>, view: &PartitionView) -> Vec<u32> {
    let is_wanted =
        |poll: &Poll| poll.is_final && poll.isolation == Isolation::ReadCommitted && poll.position < poll.next_position;
    let mut polls: Vec<u32> = view.polls.iter().copied().filter(|at| is_wanted(index.poll(*at).1)).collect();
    polls.sort_by_key(|at| index.poll(*at).1.position);
    polls
}

struct Write<'a> {
    index: &'a Index<'a>,
    ctx: &'a Context,
    partition: TopicIdPartition,
    view: &'a PartitionView,
    at: u32,
    reached_end: bool,
    /// With [`Context::every_record_is_read`], the poll that reached the highest offset.
    furthest: Option<u32>,
    /// See [`final_committed_reads`].
    committed_reads: &'a [u32],
    /// Most runs never need them.
    passes: &'a OnceCell<Passes>,
}

/// The polls of a partition that moved their position, in the order of the log.
struct Passes {
    polls: Vec<u32>,
    /// The most offsets that one of them passed.
    longest: i64,
}

impl Passes {
    fn new(index: &Index<'_>, view: &PartitionView) -> Self {
        let length = |at: &u32| index.poll(*at).1.next_position.0.saturating_sub(index.poll(*at).1.position.0);
        let mut polls = Vec::from_iter(view.polls.iter().copied().filter(|at| length(at) > 0));
        polls.sort_by_key(|at| index.poll(*at).1.position);
        Passes { longest: polls.iter().map(length).max().unwrap_or(0), polls }
    }

    /// Includes all that passed `offset`.
    fn near(&self, index: &Index<'_>, offset: Offset) -> &[u32] {
        let up_to = |offset: i64| self.polls.partition_point(|at| index.poll(*at).1.position.0 <= offset);
        &self.polls[up_to(offset.0.saturating_sub(self.longest))..up_to(offset.0)]
    }
}

impl Write<'_> {
    fn check(&self, lost: &mut CheckResult, unseen: &mut CheckResult, harms: &mut Harms) {
        let (op, send) = self.index.send(self.at);
        // A record in a transaction is durable only if the transaction committed.
        let transaction = self.index.transactions.of(self.at);
        if op.outcome != Outcome::Ok || transaction.is_some_and(|transaction| transaction.fate != Fate::Committed) {
            return;
        }
        let is_found = self.view.sightings(send.value).any(|seen| seen.read_finally.is_some());
        let is_compacted =
            || send.offset.is_some_and(|at| self.index.is_compacted(self.ctx, self.partition, send.value, at));
        // Called once for each missing record.
        let mut reason = || {
            let reason = send
                .offset
                .and_then(|offset| self.index.trimmed(self.ctx, self.partition, offset, NEVER))
                .or_else(|| self.index.lost_send(self.ctx, self.at));
            if reason != Some(Reason::Trimmed) {
                harms.add_loss(op.id, self.partition, send.offset, reason.into());
            }
            reason
        };
        // The loss of a probe is a finding, but its survival shows nothing about the clients' records.
        let cases = u64::from(!self.ctx.is_probe(op.session));
        // Below the end of the final reads, a missing record is a lost write.
        unseen.opportunity(if self.reached_end { cases } else { 0 });
        match (send.offset, self.view.final_end()) {
            (Some(offset), Some(end)) if offset < end => {
                if !self.reached_end && !self.view.finally_covered(offset) {
                    return;
                }
                lost.opportunity(cases);
                if !is_found && !is_compacted() {
                    self.lost(lost, reason(), offset, self.reader_past(offset));
                } else if let Some(transaction) = transaction {
                    self.check_readable(lost, transaction, offset, harms);
                }
            }
            (None, Some(_)) | (Some(_), _) if self.reached_end && !is_found && !is_compacted() => {
                let end = self.view.final_end();
                unseen.find(UNSEEN, self.ctx, reason(), None, || {
                    let end =
                        end.map_or("found no records".to_owned(), |end| format!("ended at offset {end} without it"));
                    let lines = vec![self.index.describe_send(self.ctx, self.at), format!("the final reads {end}")];
                    about(self.ctx, self.partition, send.offset, lines)
                });
            }
            (Some(offset), None) => {
                // Without final reads, any poll past the offset after the acknowledgement must have returned it.
                let Some(reader) = self.reader_past(offset) else { return };
                lost.opportunity(cases);
                if self.view.sightings(send.value).all(|seen| seen.read.is_none()) && !is_compacted() {
                    self.lost(lost, reason(), offset, Some(reader));
                }
            }
            _ => {}
        }
    }

    /// A final reader with read_committed must not take the committed `transaction` for aborted.
    fn check_readable(&self, lost: &mut CheckResult, transaction: &Transaction, offset: Offset, harms: &mut Harms) {
        let Write { index, ctx, partition, .. } = *self;
        let (op, send) = index.send(self.at);
        let begun = self.committed_reads.partition_point(|at| index.poll(*at).1.position <= offset);
        let Some(reader) = self.committed_reads[..begun].last() else { return };
        let poll = index.poll(*reader).1;
        let is_readable = poll.records.binary_search_by_key(&offset, |read| read.offset).is_ok();
        if is_readable || offset >= poll.next_position || index.is_compacted(ctx, partition, send.value, offset) {
            return;
        }

        let reason = index.wrong_at_the_end(ctx, self.at).or_else(|| index.reached_at_end([partition]));
        if reason != Some(Reason::Trimmed) {
            harms.add_loss(op.id, partition, send.offset, reason.into());
        }
        lost.find(LOST_WRITE, ctx, reason, index.op(*reader).returned.map(|at| at.0), || {
            let what = "the log has this committed record, but a reader with read_committed skipped it".to_owned();
            let mut lines = vec![what, index.describe_send(ctx, self.at)];
            lines.extend(transaction.end.map(|end| index.describe(ctx, end)));
            lines.push(index.describe_poll(ctx, *reader));
            about(ctx, partition, offset, lines)
        });
    }

    /// A poll that was sent after the acknowledgement and read past `offset`, preferably a final one.
    fn reader_past(&self, offset: Offset) -> Option<u32> {
        if let Some(furthest) = self.furthest {
            return Some(furthest).filter(|at| offset < self.index.poll(*at).1.next_position);
        }
        let acked = self.index.ended(self.at)?;
        let passed = |at: &&u32| {
            let (op, poll) = self.index.poll(**at);
            op.invoked > acked && poll.position <= offset && offset < poll.next_position
        };
        let near = self.passes.get_or_init(|| Passes::new(self.index, self.view)).near(self.index, offset);
        near.iter().filter(passed).copied().max_by_key(|at| (self.index.poll(*at).1.is_final, *at))
    }

    /// The record at `offset` is lost. That shows when `reader` passes the offset without it, or else at the end.
    fn lost(&self, result: &mut CheckResult, reason: Option<Reason>, offset: Offset, reader: Option<u32>) {
        // A poll that still returned the record shows no loss.
        let value = Some(self.index.send(self.at).1.value);
        let reader = reader.filter(|at| self.index.poll(*at).1.records.iter().all(|read| read.value != value));
        let at = reader.and_then(|at| self.index.op(at).returned).map(|at| at.0);
        result.find(LOST_WRITE, self.ctx, reason, at, || {
            about(self.ctx, self.partition, offset, self.evidence(offset, reader))
        });
    }

    fn evidence(&self, offset: Offset, reader: Option<u32>) -> Vec<String> {
        let mut lines = vec![self.index.describe_send(self.ctx, self.at)];
        lines.extend(reader.map(|at| self.index.describe_poll(self.ctx, at)));
        let instead = self.view.from(offset).iter().take_while(|seen| seen.offset == offset);
        let instead = instead.filter(|seen| seen.value != self.index.send(self.at).1.value && seen.read.is_some());
        lines.extend(
            instead.map(|seen| format!("read at that offset instead: value {}", self.ctx.value_name(seen.value))),
        );
        lines
    }
}

fn dirty_reads(
    index: &Index<'_>,
    ctx: &Context,
    partition: TopicIdPartition,
    view: &PartitionView,
    reached_end: bool,
    result: &mut CheckResult,
) {
    for seen in &view.seen {
        let Some(first) = seen.read else { continue };
        let is_covered = reached_end || view.finally_covered(seen.offset);
        result.opportunity(u64::from(is_covered));
        let sender = index.sender(partition, seen.value).and_then(|(at, ..)| index.transactions.of(at));
        let is_uncommitted = sender.is_some_and(|transaction| transaction.fate != Fate::Committed);
        if !is_covered || seen.read_finally.is_some() || (is_uncommitted && seen.read_committed.is_none()) {
            continue;
        }
        if index.is_compacted(ctx, partition, seen.value, seen.offset) {
            continue;
        }
        let reason =
            index.trimmed(ctx, partition, seen.offset, NEVER).or_else(|| index.lost_sighting(ctx, partition, seen));
        result.find(DIRTY_READ, ctx, reason, None, || {
            let what = format!(
                "{}: value {} was read at offset {}, but is missing in the final reads",
                ctx.partition_name(partition),
                ctx.value_name(seen.value),
                seen.offset
            );
            let mut lines = vec![what, index.describe_poll(ctx, first)];
            lines.extend(index.sender(partition, seen.value).map(|(at, ..)| index.describe_send(ctx, at)));
            about(ctx, partition, seen.offset, lines)
        });
    }
}
