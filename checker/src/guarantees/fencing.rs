//! The events after which Kafka answers a client with a fatal error. A fault alone is not one of them.

use crate::evidence::context::Context;
use crate::evidence::end_state::{ClientFailure, ClientRole};
use crate::evidence::history::SimTime;
use crate::evidence::rule::Rule;
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, GroupId, GroupState, MemberId, Observation, TransactionState, TransactionalId};

#[derive(Clone, Debug, Default)]
pub(crate) struct Fencing {
    /// The states that coordinators reported, in order of time. A new coordinator reports the state that it has loaded.
    transactions: LeanMap<TransactionalId, Vec<(SimTime, TransactionState)>>,
    /// For each report of a group: whether it had members and used the protocol of KIP-848.
    groups: LeanMap<GroupId, Vec<(SimTime, bool)>>,
    instances: LeanMap<(GroupId, String), Instance>,
}

/// A `group.instance.id`.
#[derive(Clone, Debug)]
struct Instance {
    first: MemberId,
    /// When another member id was first requested for it. Either request can arrive late.
    contested: Option<SimTime>,
}

impl Fencing {
    pub(crate) fn observe(&mut self, at: SimTime, fact: &Observation) {
        match fact {
            Observation::TransactionChanged(fact) => {
                self.transactions.entry(fact.transactional_id.clone()).or_default().push((at, fact.state));
            }
            Observation::GroupChanged(fact) => {
                let is_present = !fact.is_classic && !matches!(fact.state, GroupState::Empty | GroupState::Dead);
                self.groups.entry(fact.group.clone()).or_default().push((at, is_present));
            }
            _ => {}
        }
    }

    /// A static member joins. Each request without a member id can create a new one.
    pub(crate) fn claimed(&mut self, at: SimTime, group: GroupId, instance: String, member: MemberId) {
        let entry = self.instances.entry((group, instance)).and_modify(|known| {
            if member.as_str().is_empty() || member != known.first {
                known.contested.get_or_insert(at);
            }
        });
        entry.or_insert(Instance { first: member, contested: None });
    }

    /// Whether something has taken this client's place, or removed it.
    pub(crate) fn has_displaced(&self, ctx: &Context, failure: &ClientFailure) -> bool {
        match &failure.role {
            ClientRole::Producer(id) => self.has_ended_epoch(&id.as_str().into(), failure),
            ClientRole::Member(group) if failure.code == ErrorCode::GroupIdNotFound => {
                let next = self.groups.get(group).into_iter().flatten().map(|(at, _)| *at).find(|at| *at > failure.at);
                let end = next.filter(|_| !ctx.requires(Rule::GroupErrorsAwaitCommit)).unwrap_or(failure.at);
                let reports = until(self.groups.get(group), end);
                let current = reports.iter().rposition(|(at, _)| *at <= failure.since).unwrap_or(0);
                // The state before the member could join does not explain its error.
                let joined = reports[current..].iter().position(|(_, is_present)| *is_present).unwrap_or(0);
                reports[current + joined..].iter().any(|(_, is_present)| !is_present)
            }
            // KIP-345: only another member with the same instance id fences a member.
            ClientRole::Member(group) => {
                let instance = self.instances.get(&(group.clone(), failure.client.clone()));
                instance.and_then(|instance| instance.contested).is_some_and(|at| at <= failure.at)
            }
        }
    }

    /// KIP-98: a producer loses its epoch through an abort, another InitProducerId, or the expiry of its id.
    fn has_ended_epoch(&self, id: &TransactionalId, failure: &ClientFailure) -> bool {
        use TransactionState::{CompleteAbort, Dead, Empty, Ongoing, PrepareAbort};
        let reports = until(self.transactions.get(id), failure.at);
        // A transaction without records succeeds without the coordinator, so `since` can be after the fencing.
        let opened = reports.iter().rfind(|(_, state)| *state == Ongoing).map_or(SimTime(0), |(at, _)| *at);
        let mut recent = reports.iter().rev().take_while(|(at, _)| *at >= opened.min(failure.since));
        recent.any(|(_, state)| matches!(state, PrepareAbort | CompleteAbort | Empty | Dead))
    }
}

fn until<T>(reports: Option<&Vec<(SimTime, T)>>, end: SimTime) -> &[(SimTime, T)] {
    reports.map(|reports| &reports[..reports.partition_point(|(at, _)| *at <= end)]).unwrap_or_default()
}
