//! Clients at the end of a run: the cluster serves them, and each of their fatal errors has a cause.

use super::describe;
use crate::context::{Context, seconds};
use crate::end_state::{Awaited, Canary, ClientFailure, ClientRole, EndState};
use crate::findings::Findings;
use crate::ledger::{Lost, NEVER, Reason};
use crate::registry::{CANARIES, FATAL_ERROR};
use crate::verdict::Subject;
use broker_types::lean::LeanCollect;
use broker_types::{ErrorCode, GroupId};
use checker_histories::Proof;
use std::collections::BTreeMap;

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

    /// Why the coordinator has lost the state of this client.
    fn loss(&self, ctx: &Context) -> Option<Reason> {
        ctx.listed(|entry| {
            let is_own = match (&entry.lost, &self.role) {
                (Lost::GroupState { group }, ClientRole::Member(own)) => group == own.as_str(),
                (Lost::TransactionState { id } | Lost::TransactionEnd { id }, ClientRole::Producer(own)) => id == own,
                _ => false,
            };
            is_own && self.is_displaced() && entry.at <= self.at && self.since <= entry.until.max(entry.at)
        })
    }

    fn line(&self) -> String {
        format!("{}: {self}", seconds(self.at))
    }
}

pub(crate) fn check(end: &EndState, ctx: &Context, out: &mut Findings) {
    out.opportunity(FATAL_ERROR, end.clients);
    for failure in &end.client_failures {
        let loss = failure.loss(ctx);
        if loss.is_some() || !(failure.was_disturbed && failure.is_displaced()) {
            out.find(FATAL_ERROR, ctx, loss, Some(failure.at), || {
                let cause =
                    if loss.is_some() { "its coordinator lost its state" } else { "no fault or timeout explains that" };
                about(failure.role.to_string(), vec![failure.line(), cause.to_owned()])
            });
        }
    }
    for Canary { what, error, awaited } in &end.canaries {
        out.opportunity(CANARIES, 1);
        let Some(error) = error else { continue };
        out.find(CANARIES, ctx, obstacle(awaited, ctx), None, || {
            let mut evidence = vec![format!("{what} failed: {error}")];
            evidence.extend(
                awaited.producers.iter().map(|id| format!("the member with transactional id {id} gets no producer")),
            );
            match (&awaited.group, awaited.partition) {
                (Some(group), _) => about_group(end, group, evidence),
                (None, Some(id)) => {
                    let (state, min) = (end.partitions.iter().find(|one| one.partition == id), ctx.rules(id).min_isr);
                    evidence.extend(state.map(|one| format!("{}, min.insync.replicas={min}", describe(one, ctx))));
                    about(ctx.partition_name(id), evidence)
                }
                (None, None) => evidence.into(),
            }
        });
    }
}

/// The listed loss that keeps a group from doing what a canary waits for.
fn obstacle(awaited: &Awaited, ctx: &Context) -> Option<Reason> {
    let group = awaited.group.as_ref()?;
    let in_log = awaited.partition.and_then(|of| match awaited.offsets {
        Some((position, end)) if position > end => ctx.listed(|entry| {
            entry.reason.loses_committed()
                && matches!(&entry.lost, Lost::Records { partition, offsets, .. }
                    if *partition == of && offsets.start < position && position <= offsets.end)
        }),
        offsets => ctx.blocked_group(group.as_str(), of, offsets.map(|(position, _)| position)),
    });
    // A coordinator that stays behind the partitions waits forever for markers that they refuse.
    let behind = |own: &String| {
        ctx.listed(|entry| entry.until == NEVER && matches!(&entry.lost, Lost::TransactionState { id } if id == own))
    };
    in_log.or_else(|| awaited.producers.iter().map(behind).reduce(Option::and)?)
}

/// The proof of a finding about a group, with the last fatal error of each member.
pub(crate) fn about_group(end: &EndState, group: &GroupId, mut evidence: Vec<String>) -> Proof {
    let role = ClientRole::Member(group.clone());
    let own = end.client_failures.iter().filter(|failure| failure.role == role);
    let last: BTreeMap<_, _> = own.map(|failure| (&failure.client, failure)).lean_collect();
    evidence.extend(last.into_values().map(ClientFailure::line));
    about(role.to_string(), evidence)
}

fn about(log: String, evidence: Vec<String>) -> Proof {
    Proof { subject: Some(Subject { log, offset: None }), ..evidence.into() }
}
