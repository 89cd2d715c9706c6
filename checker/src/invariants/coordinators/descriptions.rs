//! What a coordinator has to answer about its groups and transactions: the state that it reported as committed.

use crate::evidence::answer::{DescribedGroup, DescribedMember};
use crate::evidence::calls::Call;
use crate::evidence::cite;
use crate::evidence::history::SimTime;
use crate::findings::{Checked, ensure};
use crate::log_history::coordinator_losses::CoordinatorLosses;
use crate::log_history::recent::Recent;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{
    CoordinatorLoaded, CoordinatorUnloaded, GroupChanged, MemberChanged, TransactionChanged,
};
use broker_types::{
    CoordinatorKind, GroupId, GroupState, MemberId, NodeId, Observation, ProducerEpoch, ProducerId, TopicId,
    TopicIdPartition, TransactionState, TransactionalId,
};
use std::collections::BTreeSet;

type Transaction = (ProducerId, ProducerEpoch, TransactionState);

/// Values are `None` while the node does not have the group or the member.
#[derive(Clone, Debug, Default)]
struct Group {
    states: Recent<Option<GroupChanged>>,
    members: LeanMap<MemberId, Recent<Option<MemberChanged>>>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Coordinators {
    groups: LeanMap<(NodeId, GroupId), Group>,
    /// `None` if the node has reported nothing since it loaded the id.
    transactions: LeanMap<(NodeId, TransactionalId), Recent<Option<TransactionChanged>>>,
    deleted_topics: LeanSet<TopicId>,
}

impl Coordinators {
    pub(crate) fn observe(&mut self, at: SimTime, node: NodeId, homes: &CoordinatorLosses, fact: &Observation) {
        match fact {
            Observation::CoordinatorLoaded(CoordinatorLoaded { kind, partition, .. })
            | Observation::CoordinatorUnloaded(CoordinatorUnloaded { kind, partition }) => {
                self.forget(at, node, |of, name| homes.home(of, name) == (*kind, *partition));
            }
            Observation::GroupChanged(fact) => {
                self.group(node, &fact.group).states.push(at, (fact.state != GroupState::Dead).then(|| fact.clone()));
            }
            Observation::MemberChanged(fact) => {
                self.group(node, &fact.group)
                    .members
                    .entry(fact.member.clone())
                    .or_default()
                    .push(at, Some(fact.clone()));
            }
            Observation::MemberGone(fact) => {
                self.group(node, &fact.group).members.entry(fact.member.clone()).or_default().push(at, None);
            }
            Observation::TransactionChanged(fact) => {
                let states = self.transactions.entry((node, fact.transactional_id.clone())).or_default();
                states.push(at, Some(fact.clone()));
            }
            Observation::TopicDeleted(fact) => self.deleted_topics.extend([fact.topic]),
            _ => {}
        }
    }

    fn group(&mut self, node: NodeId, name: &GroupId) -> &mut Group {
        self.groups.entry((node, name.clone())).or_default()
    }

    pub(crate) fn forget(&mut self, at: SimTime, node: NodeId, is_it: impl Fn(CoordinatorKind, &str) -> bool) {
        for ((of, name), group) in &mut self.groups {
            if *of == node && is_it(CoordinatorKind::Group, name.as_str()) {
                group.states.push(at, None);
                group.members.values_mut().filter(|one| one.latest().is_some()).for_each(|one| one.push(at, None));
            }
        }
        for ((of, name), states) in &mut self.transactions {
            if *of == node && is_it(CoordinatorKind::Transaction, name.as_str()) {
                states.push(at, None);
            }
        }
    }

    /// The states that a coordinator had during a call. `None` if some are forgotten.
    pub(crate) fn transaction_during(&self, call: Call, id: &TransactionalId) -> Option<Vec<&TransactionChanged>> {
        during(call, self.transactions.get(&(call.broker, id.clone())))
    }

    /// The same for a member.
    pub(crate) fn member_during(&self, call: Call, group: &GroupId, member: &MemberId) -> Option<Vec<&MemberChanged>> {
        during(call, self.groups.get(&(call.broker, group.clone())).and_then(|group| group.members.get(member)))
    }

    pub(crate) fn check_group(
        &self,
        call: Call,
        name: &GroupId,
        is_classic: bool,
        found: Option<&DescribedGroup>,
    ) -> Checked {
        let unreported = Group::default();
        let group = self.groups.get(&(call.broker, name.clone())).unwrap_or(&unreported);
        let states = group.states.since(call.sent)?;
        let exists = states.clone().all(|state| state.as_ref().is_some_and(|state| state.is_classic == is_classic));
        let wrong = |what: String| {
            [format!("{what} for group {name}", name = cite::group(&name)), last_report(group.states.latest())]
        };
        let Some(found) = found else {
            return ensure(!exists, || wrong(cite::error(broker_types::ErrorCode::GroupIdNotFound).to_owned()));
        };
        // A classic group rebalances without records, and a group without members may have only offsets.
        let is_unreported = states.clone().all(Option::is_none);
        if is_classic && !((exists || is_unreported) && found.state == "Stable")
            || is_unreported && found.members.is_empty()
        {
            return None;
        }
        let is_it = |known: &GroupChanged| {
            found.epoch.is_none_or(|epoch| epoch == known.epoch) && format!("{:?}", known.state) == found.state
        };
        if !states.flatten().any(is_it) {
            return Some(Err(wrong(format!("state {} in epoch {}", found.state, found.epoch.unwrap_or(-1)))));
        }
        let ids: LeanSet<_> = group.members.keys().chain(found.members.iter().map(|member| &member.id)).collect();
        let unknown = Recent::default();
        let results = ids.into_iter().filter_map(|id| {
            let (states, described) =
                (group.members.get(id).unwrap_or(&unknown), found.members.iter().find(|one| one.id == *id));
            let is_right = states.since(call.sent)?.any(|known| match (known, described) {
                (Some(known), Some(described)) => self.is_same(known, described),
                (None, None) => true,
                // A static member of a classic group has its new id before the record is committed.
                _ => is_classic,
            });
            ensure(is_right, || {
                [
                    format!("{described:?} for member {id} of group {name}", name = cite::group(&name)),
                    last_report(states.latest()),
                ]
            })
        });
        Some(results.collect())
    }

    fn is_same(&self, known: &MemberChanged, described: &DescribedMember) -> bool {
        let exists = |one: &&TopicIdPartition| !self.deleted_topics.contains(&one.topic);
        let are_equal = |known: BTreeSet<&TopicIdPartition>, described: &BTreeSet<TopicIdPartition>| {
            known.into_iter().filter(exists).eq(described.iter().filter(exists))
        };
        described.epoch.is_none_or(|epoch| epoch == known.epoch)
            && are_equal(known.assigned.iter().chain(&known.revoking).collect(), &described.owned)
            && are_equal(known.target.iter().collect(), &described.target)
    }

    /// Groups that only have offsets are not reported, so the list may have more.
    pub(crate) fn check_groups(&self, call: Call, listed: &[GroupId]) -> Checked {
        let own = self.groups.iter().filter(|((node, _), _)| *node == call.broker);
        let results = own.filter_map(|((_, name), group)| {
            let is_right = listed.contains(name) || group.states.since(call.sent)?.any(Option::is_none);
            ensure(is_right, || [format!("a list of groups without {name}"), last_report(group.states.latest())])
        });
        results.reduce(Result::and)
    }

    pub(crate) fn check_transaction(
        &self,
        call: Call,
        id: &TransactionalId,
        found: Option<(ProducerId, Option<ProducerEpoch>, &str)>,
    ) -> Checked {
        let states = self.transactions.get(&(call.broker, id.clone()))?.since(call.sent)?;
        let short = |fact: &TransactionChanged| (fact.producer, fact.producer_epoch, fact.state);
        let states: Vec<Transaction> = states.map(|state| state.as_ref().map(short)).collect::<Option<_>>()?;
        let is_right = states.iter().any(|&(producer, epoch, state)| match found {
            Some(found) => found == (producer, found.1.and(Some(epoch)), format!("{state:?}").as_str()),
            None => state == TransactionState::Dead,
        });
        ensure(is_right, || {
            [
                format!("{found:?} for transactional id {id}", id = cite::transactional_id(&id)),
                format!("during the request, it had {states:?}"),
            ]
        })
    }

    pub(crate) fn check_transactions(&self, call: Call, listed: &[(TransactionalId, ProducerId, String)]) -> Checked {
        let results = self.transactions.keys().filter(|(node, _)| *node == call.broker).filter_map(|(_, id)| {
            let found = listed.iter().find(|one| one.0 == *id);
            self.check_transaction(call, id, found.map(|(_, producer, state)| (*producer, None, state.as_str())))
        });
        results.reduce(Result::and)
    }
}

fn during<T>(call: Call, states: Option<&Recent<Option<T>>>) -> Option<Vec<&T>> {
    states.map_or(Some(Vec::new()), |states| Some(states.since(call.sent)?.flatten().collect()))
}

fn last_report(fact: &Option<impl std::fmt::Debug>) -> String {
    fact.as_ref().map_or("it has no committed state".to_owned(), |fact| format!("the last committed state is {fact:?}"))
}
