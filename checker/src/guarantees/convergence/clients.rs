//! Clients at the end of a run: the cluster serves them, and each of their fatal errors has a cause.

use super::describe;
use crate::evidence::cite;
use crate::evidence::context::{Context, seconds};
use crate::evidence::end_state::{Awaited, Canary, ClientFailure, ClientRole, EndState};
use crate::evidence::ledger::{Lost, NEVER, Reason};
use crate::evidence::summary::Scope;
use crate::findings::Findings;
use crate::log_history::reach::Reach;
use crate::registry::{CANARIES, FATAL_ERROR};
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, GroupId};
use checker_histories::{Proof, SubjectKind};

impl ClientFailure {
    /// Whether this is Kafka's answer to a client that its coordinator has replaced, expired or forgotten.
    fn is_displaced(&self) -> bool {
        use ErrorCode as E;
        match self.role {
            ClientRole::Member(_) => {
                matches!(self.code, E::FencedInstanceId | E::UnreleasedInstanceId | E::GroupIdNotFound)
            }
            ClientRole::Producer(_) => matches!(
                self.code,
                E::ProducerFenced | E::InvalidProducerEpoch | E::InvalidProducerIdMapping | E::InvalidTxnState
            ),
        }
    }

    /// Whether a late EndTxn has ended a transaction of this client.
    fn ended_late(&self, ctx: &Context) -> Option<Reason> {
        ctx.listed(|entry| {
            let is_own = matches!((&entry.lost, &self.role), (Lost::TransactionEnd { id }, ClientRole::Producer(own)) if id == own);
            is_own && (self.since..=self.at).contains(&entry.at)
        })
    }

    fn scope(&self) -> Scope<&str> {
        match &self.role {
            ClientRole::Member(group) => Scope::Group(group.as_str()),
            ClientRole::Producer(id) => Scope::TransactionalId(id),
        }
    }

    fn line(&self) -> String {
        cite::error(self.code);
        format!("{}: {self}", seconds(self.at))
    }
}

pub(crate) fn check(end: &EndState, ctx: &Context, reach: &Reach, out: &mut Findings) {
    out.opportunity(FATAL_ERROR, end.clients);
    for failure in &end.client_failures {
        let reached = reach.of(&[failure.scope()], failure.at).filter(|_| failure.is_displaced());
        let loss = reached.or_else(|| failure.ended_late(ctx).filter(|_| failure.is_displaced()));
        if loss.is_some() && reached.is_none() || !(failure.was_disturbed && failure.is_displaced()) {
            if reached.is_some() {
                out.case(FATAL_ERROR, ctx, reached);
            }
            out.find(FATAL_ERROR, ctx, loss, Some(failure.at), || {
                let cause = if loss.is_some() && reached.is_none() {
                    "a late EndTxn had ended its transaction"
                } else if failure.was_disturbed {
                    "a fault had disturbed the client, but no fault leads to this error"
                } else {
                    "no fault or timeout explains that"
                };
                about(&failure.role, vec![failure.line(), cause.to_owned()])
            });
        }
    }
    for Canary { what, error, code, awaited } in &end.canaries {
        let reason = out.case(CANARIES, ctx, reach.of(&scopes(awaited), NEVER));
        let Some(error) = error else { continue };
        out.find(CANARIES, ctx, reason, None, || {
            code.map(cite::error);
            awaited.partition.map(|id| ctx.partition_name(id));

            let mut evidence = vec![format!("{what} failed: {error}")];
            evidence.extend(
                awaited
                    .producers
                    .iter()
                    .map(cite::transactional_id)
                    .map(|id| format!("the member with transactional id {id} gets no producer")),
            );
            match (&awaited.group, awaited.partition) {
                (Some(group), _) => about_group(end, group, evidence),
                (None, Some(id)) => {
                    let (state, min) = (end.partitions.iter().find(|one| one.partition == id), ctx.rules(id).min_isr);
                    evidence.extend(state.map(|one| format!("{}, min.insync.replicas={min}", describe(one, ctx))));
                    crate::verdict::about(ctx, id, None, evidence)
                }
                (None, None) => evidence.into(),
            }
        });
    }
}

/// What a canary of a group depends on: the transactional ids of absent members, and to read, the partition and the group's offsets.
fn scopes(awaited: &Awaited) -> Vec<Scope<&str>> {
    let read = awaited.group.as_ref().zip(awaited.partition);
    let read =
        read.into_iter().flat_map(|(group, partition)| [Scope::Group(group.as_str()), Scope::Partition(partition)]);
    read.chain(awaited.producers.iter().map(|id| Scope::TransactionalId(id.as_str()))).collect()
}

/// The proof of a finding about a group, with the last fatal error of each member.
pub(crate) fn about_group(end: &EndState, group: &GroupId, mut evidence: Vec<String>) -> Proof {
    let role = ClientRole::Member(group.clone());
    let own = end.client_failures.iter().filter(|failure| failure.role == role);
    let last: LeanMap<_, _> = own.map(|failure| (&failure.client, failure)).collect();
    evidence.extend(last.into_values().map(ClientFailure::line));
    about(&role, evidence)
}

fn about(role: &ClientRole, evidence: Vec<String>) -> Proof {
    let subject = match role {
        ClientRole::Member(group) => cite::subject(SubjectKind::Group, group.as_str()),
        ClientRole::Producer(id) => cite::subject(SubjectKind::Transaction, id),
    };
    Proof { subject: Some(subject), ..evidence.into() }
}
