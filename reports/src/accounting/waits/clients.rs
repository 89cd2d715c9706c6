//! The waits of writers, of readers and for transactions.

use super::cluster::{Absence, How};
use super::partitions::Lack;
use super::{BACKOFF, Cluster, End, Reason, Timer};
use crate::FaultLine;
use crate::account::LinkKind::{self, BelowMinimum, MemberAway, NoLeader};
use crate::accounting::spans::{Span, of_op, overlap};
use crate::hit::Client;
use broker_types::lean::LeanSet;
use broker_types::{CoordinatorKind, Observation, TopicIdPartition};
use checker::{Acks, Conditions, Op, OpKind, SessionId};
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

    pub fn wait_of_readers(&self, id: TopicIdPartition, group: Option<&str>, span: Span) -> Reason {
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
        wait.finished()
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
        let mut earlier = self.obstacles(id, NoLeader, (window.0.saturating_sub(BACKOFF), rest.0)).into_iter();
        let (since, absence) = earlier.find_map(|obstacle| match obstacle.lack {
            Lack::LeaderAway(absence) if self.is_silent(absence) => Some((obstacle.span.0.max(window.0), absence)),
            _ => None,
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
