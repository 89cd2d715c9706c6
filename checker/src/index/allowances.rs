//! Which operations of a history the entries of the ledger concern. A check asks here before it allows a finding.

use super::groups::{Effect, GroupView};
use super::transactions::Transaction;
use super::{Index, Seen, excuse};
use crate::context::Context;
use crate::history::{Acks, Isolation, OpKind, Outcome, SessionId, SimTime};
use crate::ledger::{LedgerEntry, Lost, NEVER, Reason};
use broker_types::{NodeId, Offset, ProducerId, TopicIdPartition};
use std::ops::Range;

/// The offsets of `of` that an entry lists as lost, if they were committed.
fn committed_offsets(entry: &LedgerEntry, of: TopicIdPartition) -> Option<&Range<Offset>> {
    match &entry.lost {
        Lost::Records { partition, offsets, .. } if *partition == of && entry.reason.loses_committed() => Some(offsets),
        _ => None,
    }
}

impl Index<'_> {
    /// The time in which an operation can take effect.
    fn span(&self, at: u32) -> (SimTime, SimTime) {
        let op = self.op(at);
        (op.invoked, op.returned.filter(|_| op.outcome != Outcome::Unknown).unwrap_or(NEVER))
    }

    // ---- records

    /// Why the record of a send is not at `offset` any more. A record that was read was committed, as with acks=all.
    fn lost_at(&self, ctx: &Context, send: u32, offset: Offset, acks: Acks) -> Option<Reason> {
        let (op, sent) = self.send(send);
        ctx.listed(|entry| match &entry.lost {
            Lost::Records { partition, offsets, .. } => {
                let is_it = *partition == sent.partition && offsets.contains(&offset) && op.invoked <= entry.until;
                is_it && (acks != Acks::All || entry.reason.loses_committed())
            }
            // The coordinator gave out an epoch again, so the partition took a new batch for a repeated one.
            Lost::TransactionState { id } => {
                (entry.at..=entry.until).contains(&op.invoked)
                    && self.transactional_id(op.session) == Some(id)
                    && self.has_earlier_record(send, offset)
            }
            _ => false,
        })
    }

    fn has_earlier_record(&self, send: u32, offset: Offset) -> bool {
        let partition = self.send(send).1.partition;
        let mut there = self.partitions[&partition].from(offset).iter().take_while(|seen| seen.offset == offset);
        there.any(|seen| self.sender(partition, seen.value).is_some_and(|(other, ..)| other < send))
    }

    /// Why the record of an acknowledged send is not in the log.
    pub(crate) fn lost_send(&self, ctx: &Context, at: u32) -> Option<Reason> {
        let (op, send) = self.send(at);
        if send.acks == Acks::None {
            return Some(Reason::AcksZero);
        }
        let listed = send.offset.and_then(|offset| self.lost_at(ctx, at, offset, send.acks));
        listed.or_else(|| excuse(ctx, send.partition, send.acks, op.invoked))
    }

    /// Why a record that was acknowledged or read at an offset is not there any more.
    pub(crate) fn lost_sighting(&self, ctx: &Context, partition: TopicIdPartition, seen: &Seen) -> Option<Reason> {
        let Some(read) = seen.read_last else { return self.lost_send(ctx, seen.acked?) };
        let listed =
            self.sender(partition, seen.value).and_then(|(send, ..)| self.lost_at(ctx, send, seen.offset, Acks::All));
        listed.or_else(|| excuse(ctx, partition, Acks::All, self.op(read).invoked))
    }

    /// Why `offset` was taken out of the committed log after the operation `at` had begun.
    pub(crate) fn replaced_after(
        &self,
        ctx: &Context,
        partition: TopicIdPartition,
        offset: Offset,
        at: u32,
    ) -> Option<Reason> {
        // A follower still serves the records of a leader that is gone, until the next one begins.
        let is_from_follower = matches!(&self.op(at).kind, OpKind::Poll(poll) if poll.is_from_follower);
        ctx.listed(|entry| {
            committed_offsets(entry, partition).is_some_and(|lost| lost.contains(&offset))
                && (self.op(at).invoked <= entry.until || is_from_follower && self.op(at).invoked <= entry.at)
        })
    }

    pub(crate) fn trimmed(&self, ctx: &Context, partition: TopicIdPartition, offset: Offset) -> Option<Reason> {
        let is_below = self.partitions.get(&partition).is_some_and(|view| offset < view.log_start);
        (ctx.may_trim(partition, offset) && is_below || offset < ctx.trimmed_below(partition))
            .then_some(Reason::Trimmed)
    }

    /// Why `node` answered the read `at` without the newest records.
    pub(crate) fn deposed(&self, ctx: &Context, partition: TopicIdPartition, node: NodeId, at: u32) -> Option<Reason> {
        ctx.listed(|entry| entry.lost == Lost::Leadership { partition, node } && entry.overlaps(self.span(at)))
    }

    /// Whether `node` was a new leader without the high watermark of its predecessor when it answered `at`.
    pub(crate) fn was_recovering(&self, ctx: &Context, partition: TopicIdPartition, node: NodeId, at: u32) -> bool {
        ctx.listed(|entry| entry.lost == Lost::HighWatermark { partition, node } && entry.overlaps(self.span(at)))
            .is_some()
    }

    // ---- producers

    fn has_producer(&self, session: SessionId, producer: ProducerId) -> bool {
        let mut own = self.producers.iter().map(|at| self.op(*at)).filter(|op| op.session == session).peekable();
        // The workload of a user need not record its producer ids.
        own.peek().is_none()
            || own.any(|op| match &op.kind {
                OpKind::ProducerId(request) => request.producer == Some(producer),
                OpKind::InitProducer(init) => init.producer.is_some_and(|(id, _)| id == producer),
                _ => false,
            })
    }

    /// Why the record of a send was written again, or after later ones, at `written`.
    pub(crate) fn written_again(&self, ctx: &Context, at: u32, written: Offset) -> Option<Reason> {
        let (op, send) = self.send(at);
        if ctx.ledger.is_none() {
            let may_have_expired = ctx.may_forget_producer(op.invoked, op.returned.unwrap_or(NEVER));
            return if send.idempotent {
                may_have_expired.then_some(Reason::ProducerExpired)
            } else {
                Some(Reason::Retry)
            };
        }
        ctx.listed(|entry| match &entry.lost {
            Lost::Attempt { values } => entry.overlaps(self.span(at)) && values.contains(&send.value),
            Lost::ProducerState { partition, producer, offset } => {
                *partition == send.partition
                    && *offset <= written
                    && entry.overlaps(self.span(at))
                    && self.has_producer(op.session, *producer)
            }
            _ => false,
        })
    }

    /// Why the partition of a send had no sequence number of its producer: it had lost all of that producer's earlier records.
    pub(crate) fn lost_sequence(&self, ctx: &Context, at: u32) -> Option<Reason> {
        let (op, send) = self.send(at);
        let sends = &self.partitions[&send.partition].sends;
        let is_before = |other: &&u32| {
            let other = self.op(**other);
            other.session == op.session && other.outcome == Outcome::Ok && other.returned <= Some(op.invoked)
        };
        let last = sends[..sends.partition_point(|other| *other < at)].iter().rfind(is_before);
        last.and_then(|last| self.lost_at(ctx, *last, self.send(*last).1.offset?, Acks::All))
    }

    // ---- transactions

    fn transactional_id(&self, session: SessionId) -> Option<&String> {
        self.producers.iter().map(|at| self.op(*at)).find_map(|op| match &op.kind {
            OpKind::InitProducer(init) if op.session == session => Some(&init.transactional_id),
            _ => None,
        })
    }

    /// Why the coordinator had an old epoch of the operation's transactional id.
    pub(crate) fn lost_epoch(&self, ctx: &Context, at: u32) -> Option<Reason> {
        ctx.listed(|entry| match &entry.lost {
            Lost::TransactionState { id } => {
                entry.overlaps(self.span(at)) && self.transactional_id(self.op(at).session) == Some(id)
            }
            _ => false,
        })
    }

    /// Why a transaction did not end as its client asked.
    pub(crate) fn misdecided(&self, ctx: &Context, transaction: &Transaction) -> Option<Reason> {
        let begin = self.op(transaction.begin);
        ctx.listed(|entry| {
            let (Lost::TransactionState { id } | Lost::TransactionEnd { id }) = &entry.lost else { return false };
            let is_open = || self.surely_over(transaction, id) >= entry.since;
            begin.invoked <= entry.until && self.transactional_id(begin.session) == Some(id) && is_open()
        })
    }

    /// The markers of a transaction follow its client's commit. They are written once its id succeeds with anything else.
    fn surely_over(&self, transaction: &Transaction, id: &String) -> SimTime {
        let session = self.op(transaction.begin).session;
        let mut later = self.ops[transaction.end.unwrap_or(transaction.begin) as usize..]
            .iter()
            .filter(|op| op.outcome == Outcome::Ok);
        let next = later.find(|op| match &op.kind {
            OpKind::InitProducer(init) => init.transactional_id == *id,
            OpKind::Send(_) => op.session == session && transaction.end.is_some(),
            _ => false,
        });
        next.and_then(|op| op.returned).unwrap_or(NEVER)
    }

    /// Why the record of a send, at `offset`, has another outcome than its transaction.
    pub(crate) fn misdecided_record(&self, ctx: &Context, at: u32, offset: Offset) -> Option<Reason> {
        let (transaction, (op, send)) = (self.transactions.of(at)?, self.send(at));
        let has_lost_marker = |entry: &LedgerEntry| match &entry.lost {
            Lost::Marker { partition, producer, offsets } => {
                *partition == send.partition && offsets.contains(&offset) && self.has_producer(op.session, *producer)
            }
            _ => false,
        };
        ctx.listed(has_lost_marker).or_else(|| self.misdecided(ctx, transaction))
    }

    /// Why the final reads with read_committed lack the record of a send, or have it although it was aborted.
    pub(crate) fn wrong_at_the_end(&self, ctx: &Context, at: u32) -> Option<Reason> {
        let send = self.send(at).1;
        let view = &self.partitions[&send.partition];
        let Some(offset) = send.offset.or_else(|| Some(view.sightings(send.value).next()?.offset)) else {
            return self.misdecided(ctx, self.transactions.of(at)?);
        };
        self.trimmed(ctx, send.partition, offset)
            .or_else(|| self.lost_send(ctx, at))
            .or_else(|| self.misdecided_record(ctx, at, offset))
            .or_else(|| self.behind_hanging(ctx, send.partition, offset))
    }

    /// Why the final reads with read_committed stopped at or before `offset`.
    pub(crate) fn behind_hanging(&self, ctx: &Context, partition: TopicIdPartition, offset: Offset) -> Option<Reason> {
        let mut finals = self.partitions[&partition].polls.iter().rev().map(|at| self.poll(*at).1);
        let last = finals.find(|poll| poll.is_final && poll.isolation == Isolation::ReadCommitted)?;
        ctx.hanging(partition, last.last_stable.filter(|stable| *stable <= offset)?)
    }

    // ---- groups

    /// When an operation began. A member records its assignment only once it has the offsets, which can be much later.
    pub(crate) fn began(&self, ctx: &Context, at: u32) -> SimTime {
        let op = self.op(at);
        let OpKind::Assign(assign) = &op.kind else { return op.invoked };
        let mut reports = ctx.generations.get(&assign.group).into_iter().flatten();
        reports
            .rfind(|(at, generation)| *at <= op.invoked && *generation == assign.generation)
            .map_or(op.invoked, |(at, _)| *at)
    }

    /// Why the coordinator of a group has lost an assignment or a commit, or answered from records that it lost later.
    pub(crate) fn lost_by_group(&self, ctx: &Context, name: &str, at: u32) -> Option<Reason> {
        ctx.listed(|entry| {
            matches!(&entry.lost, Lost::GroupState { group } if group == name)
                && entry.overlaps((self.began(ctx, at), self.span(at).1))
        })
    }

    /// Why a commit of offsets may or may not count, whatever its client was answered.
    pub(crate) fn doubtful_commit(&self, ctx: &Context, at: u32) -> Option<Reason> {
        self.lost_by_group(ctx, &self.commit(at).group, at).or_else(|| self.misdecided(ctx, self.transactions.of(at)?))
    }

    /// Why a deposed coordinator may have answered a fetch of offsets.
    fn deposed_coordinator(&self, ctx: &Context, at: u32) -> Option<Reason> {
        let name = &self.fetch(at).group;
        ctx.listed(|entry| {
            matches!(&entry.lost, Lost::Coordinator { group, .. } if group == name) && entry.overlaps(self.span(at))
        })
    }

    /// Why an offset that was committed with or after the operation `first` was gone when `second` returned: it had expired,
    /// or the log cleaner had removed it because of a commit that is lost.
    fn removed(
        &self,
        ctx: &Context,
        name: &str,
        partition: TopicIdPartition,
        first: u32,
        second: u32,
    ) -> Option<Reason> {
        let commits = || self.groups.get(name).into_iter().flat_map(|group| group.commits_of(self, partition));
        ctx.listed(|entry| {
            let is_old =
                || self.op(first).invoked <= entry.at && ctx.may_forget_offset(self.op(first).invoked, entry.at);
            let is_gone = match &entry.lost {
                Lost::GroupOffsets { group } => group == name && is_old(),
                Lost::TopicOffsets { group, topic } => group == name && *topic == partition.topic && is_old(),
                Lost::ReplacedOffsets { group } if group == name && self.op(first).invoked <= entry.until => {
                    commits().any(|(lost, ..)| entry.overlaps(self.span(lost)))
                }
                _ => false,
            };
            is_gone && entry.at <= self.span(second).1
        })
    }

    /// Why the fetch `at` returned `offset` and not the last one of `commits`: every commit after it is doubtful or has expired.
    pub(crate) fn old_offset(
        &self,
        ctx: &Context,
        partition: TopicIdPartition,
        commits: &[(u32, Offset, Effect)],
        at: u32,
        offset: Option<Offset>,
    ) -> Option<Reason> {
        let (fetch, (invoked, returned)) = (self.fetch(at), self.span(at));
        let returned = self.ended(at).filter(|_| returned != NEVER).unwrap_or(NEVER);
        let same =
            commits.iter().filter(|(_, committed, effect)| Some(*committed) == offset && effect.from <= returned);
        let written = same.map(|(.., effect)| effect.done.unwrap_or(NEVER)).max();
        let newer = commits
            .iter()
            .filter(|(.., effect)| Some(effect.from) > written && effect.done.is_some_and(|done| done < invoked));
        let gone = |commit: u32| {
            self.doubtful_commit(ctx, commit)
                .or_else(|| self.removed(ctx, &fetch.group, partition, commit, at).filter(|_| offset.is_none()))
        };
        let reasons: Option<Vec<Reason>> = newer.map(|(commit, ..)| gone(*commit)).collect();
        // A commit can take effect and expire before its client sees the result.
        let unconfirmed = || {
            let mut earlier = commits.iter().filter(|_| offset.is_none());
            earlier.find_map(|(commit, ..)| self.removed(ctx, &fetch.group, partition, *commit, at))
        };
        let reason = reasons.and_then(|reasons| reasons.last().copied().or_else(unconfirmed));
        reason.or_else(|| self.deposed_coordinator(ctx, at))
    }

    /// The losses of records that a group had read: each with the offsets that it read.
    fn lost_under<'b>(
        &'b self,
        ctx: &'b Context,
        group: &'b GroupView,
        partition: TopicIdPartition,
    ) -> impl Iterator<Item = (&'b LedgerEntry, Range<Offset>)> {
        ctx.ledger.iter().flatten().filter_map(move |entry| {
            let lost = committed_offsets(entry, partition)?;
            let polls = self.partitions.get(&partition)?.polls.iter().map(|at| self.poll(*at));
            let before = polls.filter(|(op, _)| op.invoked <= entry.until && group.sessions.contains(&op.session));
            let read = lost.start..before.map(|(_, poll)| poll.next_position).max()?.min(lost.end);
            (!read.is_empty()).then_some((entry, read))
        })
    }

    /// Why a group had passed `offset` before the record that is there now was written.
    pub(crate) fn passed_early(
        &self,
        ctx: &Context,
        group: &GroupView,
        partition: TopicIdPartition,
        offset: Offset,
    ) -> Option<Reason> {
        self.lost_under(ctx, group, partition).find(|(_, read)| read.contains(&offset)).map(|(entry, _)| entry.reason)
    }

    /// Why a group had to reset its position between two operations: it had expired, or was beyond the log.
    pub(crate) fn reset_between(
        &self,
        ctx: &Context,
        group: &GroupView,
        partition: TopicIdPartition,
        one: u32,
        other: u32,
    ) -> Option<Reason> {
        let (first, second) = (one.min(other), one.max(other));
        let has_sought = |entry: &LedgerEntry| {
            let mut polls = self.partitions[&partition]
                .polls
                .iter()
                .filter(|at| (first..second).contains(*at))
                .map(|at| self.poll(*at));
            polls.any(|(op, poll)| {
                poll.after_seek && op.returned >= Some(entry.at) && group.sessions.contains(&op.session)
            })
        };
        let loss = self
            .lost_under(ctx, group, partition)
            .find(|(entry, _)| self.op(first).invoked <= entry.until.max(entry.at) && has_sought(entry));
        loss.map(|(entry, _)| entry.reason).or_else(|| self.removed(ctx, &group.name, partition, first, second))
    }
}
