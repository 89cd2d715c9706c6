//! Why a transaction stayed open, or took long to complete.

use super::cluster::Hosts;
use super::requests::Need;
use super::{BACKOFF, Cluster, End, Reason, Timer};
use crate::account::Claim;
use crate::accounting::digests::Phase;
use crate::accounting::spans::{Span, of_op, overlap};
use broker_types::TransactionState::{Ongoing, PrepareAbort, PrepareCommit, PrepareEpochFence};
use broker_types::lean::LeanSet;
use broker_types::{CoordinatorKind, TopicIdPartition};
use checker::{Isolation, Op, OpKind, SessionId};
use std::time::Duration;

impl Cluster<'_> {
    /// `owner` is the transactional id of the transaction at which the readers stood, if the history shows it.
    pub(crate) fn wait_for_transaction(&self, id: TopicIdPartition, owner: Option<&str>, span: Span) -> Reason {
        let name = self.timeline.partition_name(id);
        let mut wait = Reason::wait(span, format!("readers wait for the end of a transaction in {name}"));
        wait.because = self.transactions_in(id, owner, span);
        wait.explain_rest(&|rest| self.without_commits(id, rest));
        wait.finished()
    }

    /// The transactions that held back the last stable offset, if these readers use `read_committed`.
    pub(super) fn behind_transaction(
        &self,
        id: TopicIdPartition,
        readers: &LeanSet<SessionId>,
        span: Span,
    ) -> Vec<Reason> {
        let reads_committed = |op: &Op| {
            matches!(&op.kind, OpKind::Poll(poll) if poll.isolation == Isolation::ReadCommitted)
                && readers.contains(&op.session)
        };
        if self.timeline.history.ops.iter().any(reads_committed) {
            self.transactions_in(id, None, span)
        } else {
            Vec::new()
        }
    }

    /// The transactions that contained offsets of a group. Until they end, a new owner gets no offset (KIP-447).
    pub(super) fn pending_offsets(&self, group: &str, window: Span) -> Vec<Reason> {
        self.home(CoordinatorKind::Group, group).map_or_else(Vec::new, |home| self.transactions_in(home, None, window))
    }

    /// The earlier transactions of a client that had to complete before its next one.
    pub(super) fn own_transactions(&self, client: &str, window: Span) -> Vec<Reason> {
        let ids = self.transactional_ids(client);
        let own = self.phases().filter(|phase| ids.contains(&phase.fact.transactional_id.as_str()));
        own.filter(|phase| phase.fact.state != Ongoing).filter_map(|phase| self.explain_phase(phase, window)).collect()
    }

    /// A leader asks the transaction coordinator before it accepts the first batch of a transaction (KIP-890).
    pub(super) fn of_own_coordinator(&self, client: &str, window: Span) -> Vec<Reason> {
        let ids = self.transactional_ids(client).into_iter();
        ids.flat_map(|id| self.of_coordinator(CoordinatorKind::Transaction, id, window)).collect()
    }

    fn phases(&self) -> impl Iterator<Item = &Phase> {
        self.facts.digests.transactions.values().flatten()
    }

    /// At each moment, the oldest unfinished transaction in a partition.
    fn transactions_in(&self, id: TopicIdPartition, owner: Option<&str>, window: Span) -> Vec<Reason> {
        let mut phases: Vec<&Phase> = self.phases().filter(|phase| overlap(phase.span, window).is_some()).collect();
        phases.retain(|phase| phase.fact.partitions.contains(&id));
        phases.retain(|phase| owner.is_none_or(|owner| owner == phase.fact.transactional_id.as_str()));
        phases.sort_by_key(|phase| phase.span.0);

        let mut all = Reason::wait(window, String::new());
        for phase in phases {
            all.explain_rest(&|rest| Vec::from_iter(self.explain_phase(phase, rest)));
        }
        all.because
    }

    fn explain_phase(&self, phase: &Phase, window: Span) -> Option<Reason> {
        let span = overlap(phase.span, window)?;
        let id = phase.fact.transactional_id.as_str();
        let coordinator = |rest| self.of_coordinator(CoordinatorKind::Transaction, id, rest);

        let reason = match phase.fact.state {
            Ongoing => {
                let owner = self.owner_of(id, phase.span.0);
                let mut open = Reason::new(Claim::OpenTransaction { id: id.to_owned() }, span, Vec::new());
                open.because = self.of_clients(&owner, Need::EndTransaction, span, phase.span.1.min(self.end));
                open.explain_rest(&coordinator);
                if phase.span.1 <= window.1 + BACKOFF {
                    open.end = self.decision(phase);
                }
                open
            }
            PrepareCommit | PrepareAbort => {
                let mut ending = Reason::new(Claim::EndingTransaction { id: id.to_owned() }, span, coordinator(span));
                for partition in &phase.fact.partitions {
                    ending.explain_rest(&|rest| self.without_commits(*partition, rest));
                    ending.explain_rest(&|rest| self.path_of_marker(id, *partition, rest));
                }
                ending.explain_rest(&|rest| self.hit_messages(&["WriteTxnMarkers"], None, rest));
                ending
            }
            _ => return None,
        };
        Some(reason.or_unknown())
    }

    /// The faults between a coordinator and the leader to which it had to send a marker.
    fn path_of_marker(&self, id: &str, partition: TopicIdPartition, window: Span) -> Vec<Reason> {
        let leader = |partition| self.state_at(partition, window.0)?.leader;
        let coordinator = self.home(CoordinatorKind::Transaction, id).and_then(leader);
        let Some((from, to)) = coordinator.zip(leader(partition)) else { return Vec::new() };
        [self.unavailable(to, from, window), self.hindrances(to, from, window)].concat()
    }

    /// A coordinator aborts a transaction without a request only after the transaction's timeout.
    fn decision(&self, phase: &Phase) -> Option<End> {
        if phase.next? == PrepareCommit {
            return Some(End::event("the coordinator commits the transaction"));
        }
        let id = phase.fact.transactional_id.as_str();
        let sessions: LeanSet<SessionId> =
            self.producers.iter().filter(|(_, other)| *other == id).map(|(op, _)| op.session).collect();
        let was_requested = self.timeline.history.ops.iter().any(|op| {
            let aborts = matches!(&op.kind, OpKind::EndTransaction(end) if !end.commit);
            let is_request = aborts || matches!(op.kind, OpKind::InitProducer(_));
            is_request && sessions.contains(&op.session) && overlap(of_op(op), phase.span).is_some()
        });

        let text = "the coordinator aborts the transaction";
        let end = if was_requested { End::event(text) } else { Timer::Transaction.ends(text) };
        matches!(phase.next?, PrepareAbort | PrepareEpochFence).then_some(end)
    }

    fn owner_of(&self, id: &str, at: Duration) -> Hosts {
        let earlier = self.producers.iter().filter(|(op, other)| *other == id && of_op(op).1 <= at);
        self.hosts(&earlier.map(|(op, _)| op.session).next_back().into_iter().collect())
    }

    fn transactional_ids(&self, client: &str) -> LeanSet<&str> {
        let is_own = |op: &Op| self.hosts(&LeanSet::from_iter([op.session])).contains(client);
        self.producers.iter().filter(|(op, _)| is_own(op)).map(|(_, id)| *id).collect()
    }
}
