//! The waits of writers, of readers and for transactions.

use super::cluster::{Absence, How};
use super::partitions::Lack;
use super::{BACKOFF, Cluster, End, Reason, Timer};
use crate::FaultLine;
use crate::account::LinkKind::{self, BelowMinimum, MemberAway, NoLeader};
use crate::accounting::spans::{Span, length, of_op, overlap};
use crate::hit::Client;
use broker_types::lean::LeanSet;
use broker_types::{CoordinatorKind, Observation, TopicIdPartition};
use checker::{Acks, Conditions, Isolation, Op, OpKind, SessionId};
use std::time::Duration;

/// What a partition must not lack if it is to commit records.
pub(super) const FOR_COMMITS: &[LinkKind] = &[NoLeader, BelowMinimum, MemberAway];
/// The wait of a writer is followed into this many of its other partitions.
const MOST_OTHERS: usize = 8;
const OF_TRANSACTIONS: &[&str] =
    &["InitProducerId", "AddPartitionsToTxn", "AddOffsetsToTxn", "TxnOffsetCommit", "EndTxn", "WriteTxnMarkers"];

impl Cluster<'_> {
    pub fn wait_of_writers(&self, id: TopicIdPartition, span: Span) -> Reason {
        let open_sends = self.timeline.history.ops.iter().filter_map(|op| match &op.kind {
            OpKind::Send(send) if overlap(of_op(op), span).is_some() => Some((op.session, send)),
            _ => None,
        });
        let own = open_sends.clone().filter(|(_, send)| send.partition == id);
        let writers: LeanSet<SessionId> = own.clone().map(|(session, _)| session).collect();
        let needs = if own.clone().any(|(_, send)| send.acks == Acks::All) { FOR_COMMITS } else { &[NoLeader] };

        let mut wait = Reason::wait(span, format!("producers waited for {}", self.timeline.partition_name(id)));
        wait.because = self.troubles(id, needs, &["Produce"], span);
        wait.explain_rest(&|rest| self.of_transactions(&writers, rest));

        // A broker answers the requests of a connection in order, and a request can have batches of several partitions.
        let others = open_sends.filter(|(session, send)| writers.contains(session) && send.partition != id);
        let others: LeanSet<TopicIdPartition> = others.map(|(_, send)| send.partition).collect();
        wait.explain_rest(&|rest| {
            let leader = |id| self.state_at(id, rest.0).and_then(|state| state.leader);
            let neighbors = others.iter().filter(|other| leader(**other) == leader(id)).take(MOST_OTHERS);
            let causes: Vec<Reason> = neighbors.flat_map(|other| self.reasons(*other, &needs[1..], rest)).collect();
            Reason::grouped(LinkKind::Dependency, "the same connection had requests for other partitions", &causes)
        });
        wait.finished()
    }

    /// `sessions` are those of the readers.
    pub fn wait_of_readers(
        &self,
        id: TopicIdPartition,
        group: Option<&str>,
        sessions: &LeanSet<SessionId>,
        span: Span,
    ) -> Reason {
        let name = self.timeline.partition_name(id);
        let mut wait = Reason::wait(span, format!("readers waited for acknowledged records of {name}"));
        wait.because = self.troubles(id, &[NoLeader], &["Fetch", "ListOffsets"], span);

        // With `acks=all`, an acknowledged record is committed already.
        let is_early =
            |op: &Op| matches!(&op.kind, OpKind::Send(send) if send.partition == id && send.acks != Acks::All);
        if self.timeline.history.ops.iter().any(is_early) {
            let causes = self.reasons(id, &FOR_COMMITS[1..], span);
            wait.because.extend(Reason::grouped(LinkKind::Dependency, "readers get only committed records", &causes));
        }
        if let Some(group) = group {
            self.add_troubles_of_group(&mut wait, group);
        }
        wait.explain_rest(&|rest| self.behind_transaction(id, sessions, rest));
        wait.explain_rest(&|rest| self.own_writes(sessions, rest));
        wait.finished()
    }

    /// The readers stood at the last stable offset.
    fn behind_transaction(&self, id: TopicIdPartition, readers: &LeanSet<SessionId>, span: Span) -> Vec<Reason> {
        let mut earlier = self.timeline.history.ops.iter().rev().filter(|op| of_op(op).1 + BACKOFF / 2 < span.1);
        let last_poll = earlier.clone().find_map(|op| match &op.kind {
            OpKind::Poll(poll) if poll.partition == id && readers.contains(&op.session) => Some(poll),
            _ => None,
        });
        let Some(poll) = last_poll.filter(|poll| poll.isolation == Isolation::ReadCommitted) else { return Vec::new() };
        if poll.last_stable != Some(poll.next_position) || poll.high_watermark <= poll.last_stable {
            return Vec::new();
        }

        let first = earlier.find(
            |op| matches!(&op.kind, OpKind::Send(send) if send.partition == id && send.offset == poll.last_stable),
        );
        let mut causes = self.wait_for_transaction(id, first, span).because;
        causes.retain(|cause| cause.kind != LinkKind::Unknown);
        Reason::grouped(LinkKind::Dependency, "they stood at an open transaction", &causes)
    }

    /// A member that copies records in transactions does not poll while one of its own requests is open.
    fn own_writes(&self, readers: &LeanSet<SessionId>, span: Span) -> Vec<Reason> {
        let hosts: LeanSet<String> = readers.iter().map(|reader| self.timeline.host_of(*reader)).collect();
        let mut slow = self.timeline.history.ops.iter().filter_map(|op| {
            let time = overlap(of_op(op), span).filter(|time| length(*time) > BACKOFF)?;
            let is_write = matches!(op.kind, OpKind::Send(_) | OpKind::EndTransaction(_) | OpKind::CommitOffsets(_));
            (is_write && hosts.contains(&self.timeline.host_of(op.session))).then_some((op, time))
        });
        let Some((op, time)) = slow.next() else { return Vec::new() };

        let mut causes = self.of_transactions(&LeanSet::from_iter([op.session]), time);
        if let OpKind::Send(send) = &op.kind {
            causes.extend(self.troubles(send.partition, FOR_COMMITS, &["Produce"], time));
        }
        Reason::grouped(LinkKind::Dependency, "a reader waited for the answer to its own write", &causes)
    }

    /// `first` is the send with which the transaction begins in this partition.
    pub fn wait_for_transaction(&self, id: TopicIdPartition, first: Option<&Op>, span: Span) -> Reason {
        let name = self.timeline.partition_name(id);
        let mut wait = Reason::wait(span, format!("readers waited for the end of a transaction in {name}"));
        let writers: LeanSet<SessionId> = first.iter().map(|send| send.session).collect();

        wait.because.extend(first.and_then(|send| self.abandoned(send, span)));
        wait.because.extend(self.of_transactions(&writers, span));

        // The transaction ends only when all of its records and markers are committed.
        let mut partitions = LeanSet::from_iter([id]);
        for op in self
            .timeline
            .history
            .ops
            .iter()
            .filter(|op| writers.contains(&op.session) && overlap(of_op(op), span).is_some())
        {
            match &op.kind {
                OpKind::Send(send) => partitions.extend([send.partition]),
                OpKind::CommitOffsets(commit) => partitions.extend(self.home(CoordinatorKind::Group, &commit.group)),
                _ => {}
            }
        }
        wait.explain_rest(&|rest| {
            partitions
                .iter()
                .take(MOST_OTHERS)
                .flat_map(|id| self.troubles(*id, FOR_COMMITS, &["Produce"], rest))
                .collect()
        });
        wait.finished()
    }

    /// The producer has stopped with its transaction open.
    fn abandoned(&self, first: &Op, wait: Span) -> Option<Reason> {
        let mut stops = self.faults_during((of_op(first).0, wait.1));
        let fault = stops.find(|fault| crate::fault::stops_client(fault) && self.has_hit(fault, first.session))?;
        let id = self.transactional_ids(&LeanSet::from_iter([first.session])).pop()?;

        let aborted = self.facts.of_coordinators.iter().find(|seen| {
            seen.at > fault.from
                && matches!(&seen.fact, Observation::TransactionChanged(fact) if fact.transactional_id.as_str() == id)
        });
        let back = self.span(fault).1;
        let (until, end) = match aborted {
            Some(abort) if abort.at < back => {
                (abort.at, Timer::Transaction.ends("the coordinator aborted the transaction"))
            }
            _ => (back, End::event("the producer was back")),
        };

        let text = format!("the producer of {id} had stopped with its transaction open");
        let reason =
            Reason::new(LinkKind::OpenTransaction, overlap((fault.from, until), wait)?, text, vec![self.blame(fault)]);
        Some(Reason { end: (until <= wait.1 + BACKOFF).then_some(end), ..reason })
    }

    /// The requests of one of several instances do not show which one has sent them, unless it is a member.
    pub(super) fn has_hit(&self, fault: &FaultLine, session: SessionId) -> bool {
        match &fault.hit.client {
            Some(Client::Command) => true,
            Some(client) => self.timeline.host_of(session) == client.host(),
            None => false,
        }
    }

    fn transactional_ids(&self, sessions: &LeanSet<SessionId>) -> Vec<&str> {
        let ids = self.timeline.history.ops.iter().filter_map(|op| match &op.kind {
            OpKind::InitProducer(init) if sessions.contains(&op.session) => Some(init.transactional_id.as_str()),
            _ => None,
        });
        ids.collect::<LeanSet<_>>().into_iter().collect()
    }

    fn of_transactions(&self, writers: &LeanSet<SessionId>, window: Span) -> Vec<Reason> {
        let reasons = self.transactional_ids(writers).into_iter().take(MOST_OTHERS).filter_map(|id| {
            let home = self.home(CoordinatorKind::Transaction, id)?;
            let mut causes = self.troubles(home, FOR_COMMITS, &[], window);
            causes.extend(self.hit_messages(OF_TRANSACTIONS, None, window));
            Some(Reason::grouped(
                LinkKind::Dependency,
                &format!("the transaction of {id} needed its coordinator"),
                &causes,
            ))
        });
        reasons.flatten().collect()
    }

    pub(super) fn home(&self, kind: CoordinatorKind, name: &str) -> Option<TopicIdPartition> {
        self.timeline.coordinated.get(&(kind, name.to_owned())).copied()
    }

    /// All that stood between a client and a partition. The client sends requests of `apis` to its leader.
    pub(super) fn troubles(
        &self,
        id: TopicIdPartition,
        needs: &[LinkKind],
        apis: &[&str],
        window: Span,
    ) -> Vec<Reason> {
        let mut all = Reason::wait(window, String::new());
        all.because = self.reasons(id, needs, window);
        all.explain_rest(&|rest| Vec::from_iter(self.old_connection(id, window, rest)));

        // A slow disk or link need not stop anything, so it counts only where nothing else does.
        all.explain_rest(&|rest| {
            let mut found = Vec::new();
            for (span, state) in self.states_during(id, rest) {
                let Some(leader) = state.leader else { continue };
                found.extend(self.hindrances(leader, Conditions::CLIENTS, span));
                found.extend(self.hit_messages(apis, Some(leader), span));
                for member in state.isr.iter().filter(|member| **member != leader && needs.contains(&MemberAway)) {
                    found.extend(self.hindrances(*member, leader, span));
                }
            }
            found
        });
        all.because
    }

    /// A leader that has fallen silent closes no connection, so its clients go on waiting for it.
    fn old_connection(&self, id: TopicIdPartition, window: Span, rest: Span) -> Option<Reason> {
        // The request can be older than the wait, if its own timeout is what ends it.
        let timeouts = || self.facts.request_timeouts.iter().chain(&self.facts.tcp_timeout);
        let earlier = self.obstacles(id, NoLeader, (Duration::ZERO, rest.0));
        let (since, absence) = earlier.into_iter().find_map(|obstacle| {
            let Lack::LeaderAway(absence) = obstacle.lack else { return None };
            let (from, to) = obstacle.span;
            let has_timed_out = timeouts().any(|timeout| (from + *timeout).abs_diff(rest.1) < BACKOFF);
            let since = if has_timed_out { from } else { from.max(window.0) };
            ((has_timed_out || window.0 < to + BACKOFF) && self.is_silent(absence)).then_some((since, absence))
        })?;

        let name = self.timeline.node_name(absence.node);
        let has_run_out = |timeout: &Duration| (since + *timeout).abs_diff(rest.1) < BACKOFF;
        let end = if absence.span.1.abs_diff(rest.1) < BACKOFF {
            Some(End::event(format!("{name} was back")))
        } else if self.facts.request_timeouts.iter().any(has_run_out) {
            Some(Timer::Request.ends("the client gave up its request"))
        } else if self.facts.tcp_timeout.iter().any(has_run_out) && !matches!(absence.how, How::Paused(_)) {
            Some(Timer::Tcp.ends("TCP gave up the connection"))
        } else {
            None
        };

        let text = format!("{name}, the leader until then, had fallen silent without closing its connections");
        Some(Reason { end, ..Reason::new(LinkKind::OldConnection, rest, text, self.blame_for(absence)) })
    }

    pub(super) fn is_silent(&self, absence: Absence) -> bool {
        let loses_power = |fault: &&FaultLine| matches!(fault.kind.as_str(), "power-loss" | "wipe");
        !matches!(absence.how, How::Down(_)) || self.faults_behind(absence).iter().any(loses_power)
    }
}
