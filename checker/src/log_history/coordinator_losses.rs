//! What groups and transactions lose with the records of their coordinators, through expiry, and through late requests.

use crate::evidence::history::SimTime;
use crate::evidence::ledger::{LedgerEntry, Lost, Reason};
use crate::evidence::summary::{Link, Scope};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{CoordinatorLoaded, TransactionChanged};
use broker_types::{
    CoordinatorKind, GroupId, GroupState, LeaderEpoch, MemberId, NodeId, Observation, ProducerEpoch, ProducerId,
    TopicId, TopicIdPartition, TransactionState, TransactionalId,
};

/// A partition of a coordinators' topic.
type Home = (CoordinatorKind, i32);

#[derive(Clone, Debug, Default)]
pub(crate) struct CoordinatorLosses {
    /// The number of partitions of each topic.
    partitions: LeanMap<CoordinatorKind, i32>,
    /// The last leader epoch that gave up committed records.
    gave_up: LeanMap<Home, LeaderEpoch>,
    /// The epoch in which a node last loaded a partition.
    loaded: LeanMap<(NodeId, Home), LeaderEpoch>,
    groups: LeanMap<GroupId, Group>,
    transactions: LeanMap<TransactionalId, Transactional>,
    owners: LeanMap<ProducerId, TransactionalId>,
    /// The groups for which each producer has sent offsets.
    offsets: LeanMap<ProducerId, LeanSet<GroupId>>,
    /// Expiries and late requests.
    events: Vec<LedgerEntry>,
}

#[derive(Clone, Debug, Default)]
struct Group {
    first_seen: Option<SimTime>,
    has_members: bool,
    /// The topics in the target assignment of each member.
    targets: LeanMap<MemberId, LeanSet<TopicId>>,
    /// The members whose removal is written, but not committed.
    leaving: LeanSet<MemberId>,
    /// All topics that were ever assigned.
    topics: LeanSet<TopicId>,
    /// Its coordinator deleted offsets, perhaps after it had written that the group is empty.
    may_have_expired: bool,
    /// When a coordinator reported something about it, ascending.
    reports: Vec<SimTime>,
}

#[derive(Clone, Debug, Default)]
struct Transactional {
    /// When a coordinator reported something about it, ascending.
    reports: Vec<SimTime>,
    /// All partitions that its transactions had.
    partitions: LeanSet<TopicIdPartition>,
    is_open: bool,
    /// When it reported an abort, ascending.
    aborts: Vec<SimTime>,
    /// EndTxn requests that have not decided a transaction.
    requests: Vec<EndRequest>,
    /// A late EndTxn has decided the current transaction.
    was_ended_late: bool,
}

#[derive(Clone, Copy, Debug)]
struct EndRequest {
    ask: (ProducerId, ProducerEpoch, bool),
    /// It was sent for an earlier transaction.
    is_late: bool,
}

fn any_between(times: &[SimTime], from: SimTime, to: SimTime) -> bool {
    times.get(times.partition_point(|at| *at < from)).is_some_and(|at| *at <= to)
}

/// Kafka's rule: the absolute value of Java's `String.hashCode`, modulo the number of partitions.
fn partition_for(name: &str, partitions: i32) -> i32 {
    let hash = name.encode_utf16().fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
    hash.checked_abs().unwrap_or(0) % partitions
}

impl CoordinatorLosses {
    pub(crate) fn home(&self, kind: CoordinatorKind, name: &str) -> Home {
        (kind, partition_for(name, self.partitions.get(&kind).copied().unwrap_or(1)))
    }

    pub(crate) fn partition_exists(&mut self, (kind, partition): Home) {
        let count = self.partitions.entry(kind).or_insert(1);
        *count = (partition + 1).max(*count);
    }

    pub(crate) fn groups_in(&self, home: Home) -> impl Iterator<Item = &GroupId> {
        self.groups.keys().filter(move |group| self.home(CoordinatorKind::Group, group.as_str()) == home)
    }

    pub(crate) fn transactions_in(&self, home: Home) -> impl Iterator<Item = &TransactionalId> {
        self.transactions.keys().filter(move |id| self.home(CoordinatorKind::Transaction, id.as_str()) == home)
    }

    /// The leader of `epoch` gives up committed records of a coordinator.
    pub(crate) fn gave_up(&mut self, home: Home, epoch: LeaderEpoch) {
        self.gave_up.insert(home, epoch);
    }

    /// Returns false for the report of a coordinator whose records were given up. No later state follows from it.
    pub(crate) fn observe(&mut self, at: SimTime, node: NodeId, fact: &Observation) -> bool {
        let group = match fact {
            &Observation::CoordinatorLoaded(CoordinatorLoaded { kind, partition, leader_epoch }) => {
                self.loaded.insert((node, (kind, partition)), leader_epoch);
                for name in self.groups_in((kind, partition)).cloned().collect::<Vec<_>>() {
                    // It reports all members that it has loaded.
                    let group = self.groups.entry(name).or_default();
                    group.leaving.clear();
                    group.targets.clear();
                }
                return true;
            }
            Observation::MemberLeaving(fact) => {
                self.groups.entry(fact.group.clone()).or_default().leaving.insert(fact.member.clone());
                return true;
            }
            Observation::TransactionChanged(fact) => {
                self.transaction_changed(at, fact);
                return self.is_current(node, self.home(CoordinatorKind::Transaction, fact.transactional_id.as_str()));
            }
            Observation::GroupChanged(fact) => {
                let group = self.groups.entry(fact.group.clone()).or_default();
                group.has_members = !matches!(fact.state, GroupState::Empty | GroupState::Dead);
                if !group.has_members {
                    self.emptied(at, &fact.group);
                }
                &fact.group
            }
            Observation::MemberChanged(fact) => {
                let group = self.groups.entry(fact.group.clone()).or_default();
                let topics: LeanSet<_> = fact.target.iter().map(|partition| partition.topic).collect();
                group.topics.extend(&topics);
                group.targets.insert(fact.member.clone(), topics);
                &fact.group
            }
            Observation::MemberGone(fact) => {
                let group = self.groups.entry(fact.group.clone()).or_default();
                group.targets.remove(&fact.member);
                group.leaving.remove(&fact.member);
                &fact.group
            }
            Observation::OffsetCommitted(fact) => &fact.group,
            _ => return true,
        };
        let known = self.groups.entry(group.clone()).or_default();
        known.first_seen.get_or_insert(at);
        known.reports.push(at);
        self.is_current(node, self.home(CoordinatorKind::Group, group.as_str()))
    }

    /// A group had no members at `at`, or at some time since its last report.
    pub(crate) fn emptied(&mut self, at: SimTime, name: &GroupId) {
        let Some(group) = self.groups.get_mut(name) else { return };
        group.targets.clear();
        if std::mem::take(&mut group.may_have_expired) {
            let lost = Lost::GroupOffsets { group: name.as_str().to_owned() };
            self.events.push(LedgerEntry::instant(at, Reason::OffsetsExpired, lost));
        }
    }

    fn is_current(&self, node: NodeId, home: Home) -> bool {
        self.loaded.get(&(node, home)) >= self.gave_up.get(&home)
    }

    /// `node` deleted old offsets. That is allowed for its groups without members, and for topics that no member reads (KIP-496).
    pub(crate) fn offsets_expired(&mut self, at: SimTime, node: NodeId) {
        let is_own =
            |name: &&GroupId| self.loaded.contains_key(&(node, self.home(CoordinatorKind::Group, name.as_str())));
        for name in self.groups.keys().filter(is_own).cloned().collect::<Vec<_>>() {
            let group = || name.as_str().to_owned();
            let known = self.groups.entry(name.clone()).or_default();
            known.may_have_expired = known.has_members;
            let staying = known.targets.iter().filter(|(member, _)| !known.leaving.contains(*member));
            let unread = known.topics.iter().filter(|topic| !staying.clone().any(|(_, own)| own.contains(topic)));
            let lost = match known.has_members {
                true => unread.map(|&topic| Lost::TopicOffsets { group: group(), topic }).collect(),
                false => vec![Lost::GroupOffsets { group: group() }],
            };
            self.events.extend(lost.into_iter().map(|lost| LedgerEntry::instant(at, Reason::OffsetsExpired, lost)));
        }
    }

    pub(crate) fn offsets_sent(&mut self, at: SimTime, producer: ProducerId, group: GroupId) {
        self.groups.entry(group.clone()).or_default().first_seen.get_or_insert(at);
        self.offsets.entry(producer).or_default().insert(group);
    }

    pub(crate) fn end_requested(&mut self, producer: ProducerId, epoch: ProducerEpoch, commit: bool) {
        if let Some(known) = self.owners.get(&producer).and_then(|id| self.transactions.get_mut(id)) {
            known.requests.retain(|request| (request.ask.0, request.ask.1) == (producer, epoch));
            known.requests.push(EndRequest { ask: (producer, epoch, commit), is_late: false });
        }
    }

    fn transaction_changed(&mut self, at: SimTime, fact: &TransactionChanged) {
        use TransactionState::{CompleteAbort, Ongoing, PrepareAbort, PrepareCommit};
        let &TransactionChanged { transactional_id: ref id, producer, producer_epoch, state, .. } = fact;
        self.owners.entry(producer).or_insert_with(|| id.clone());
        let known = self.transactions.entry(id.clone()).or_default();
        known.reports.push(at);
        known.partitions.extend(&fact.partitions);
        known.aborts.extend(matches!(state, PrepareAbort | CompleteAbort).then_some(at));
        match (std::mem::replace(&mut known.is_open, state == Ongoing), state) {
            (false, Ongoing) => {
                known.was_ended_late = false;
                known.requests.iter_mut().for_each(|request| request.is_late = true);
            }
            (true, PrepareCommit | PrepareAbort) => {
                // With transaction version 2, the decision has a higher epoch than any request.
                let ask = (producer, producer_epoch, state == PrepareCommit);
                let request = known.requests.iter().rposition(|request| request.ask == ask);
                known.was_ended_late = request.is_some_and(|at| known.requests.remove(at).is_late);
                if known.was_ended_late {
                    let lost = Lost::TransactionEnd { id: id.as_str().to_owned() };
                    self.events.push(LedgerEntry::instant(at, Reason::LateEndTxn, lost));
                }
            }
            _ => {}
        }
    }

    pub(crate) fn has_aborted(&self, id: &TransactionalId, from: SimTime, to: SimTime) -> bool {
        self.transactions.get(id).is_some_and(|known| any_between(&known.aborts, from, to))
    }

    pub(crate) fn id_of(&self, producer: ProducerId) -> Option<&TransactionalId> {
        self.owners.get(&producer)
    }

    fn of_producer(&self, producer: ProducerId) -> Option<&Transactional> {
        self.transactions.get(self.owners.get(&producer)?)
    }

    /// The transactional id of a producer, if its coordinator has had an election that may lose records.
    pub(crate) fn at_risk(&self, producer: ProducerId) -> Option<&TransactionalId> {
        let id = self.owners.get(&producer).filter(|_| !self.gave_up.is_empty())?;
        self.gave_up.contains_key(&self.home(CoordinatorKind::Transaction, id.as_str())).then_some(id)
    }

    /// Why the current transaction of a producer was decided without its client.
    pub(crate) fn ended_late(&self, producer: ProducerId) -> Option<Reason> {
        self.of_producer(producer)?.was_ended_late.then_some(Reason::LateEndTxn)
    }

    /// Appends what follows from the losses of partitions, which `ledger` has already. These entries only describe a loss.
    pub(crate) fn list(&self, homes: &LeanMap<Home, TopicIdPartition>, ledger: &mut Vec<LedgerEntry>) {
        let home_in = |partition| homes.iter().find(|(_, id)| **id == partition).map(|(home, _)| *home);
        for entry in ledger.clone() {
            match entry.lost {
                Lost::Records { partition, .. } if entry.reason.loses_committed() => {
                    let Some(home) = home_in(partition) else { continue };
                    let had_records = |reports: &[SimTime]| any_between(reports, entry.since, entry.until);
                    let groups = self.groups_in(home).filter(|group| had_records(&self.groups[*group].reports));
                    let ids = self.transactions_in(home).filter(|id| had_records(&self.transactions[*id].reports));
                    let groups = groups.map(|group| Lost::GroupState { group: group.as_str().to_owned() });
                    let ids = ids.map(|id| Lost::TransactionState { id: id.as_str().to_owned() });
                    ledger.extend(groups.chain(ids).map(|lost| LedgerEntry { lost, ..entry }));
                }
                Lost::Leadership { partition, node } => {
                    for group in home_in(partition).into_iter().flat_map(|home| self.groups_in(home)) {
                        let lost = Lost::Coordinator { group: group.as_str().to_owned(), node };
                        ledger.push(LedgerEntry { reason: Reason::StaleCoordinator, lost, ..entry });
                    }
                }
                _ => {}
            }
        }
        ledger.extend_from_slice(&self.events);
    }

    /// Where each group and transactional id is stored, and what each id writes.
    pub(crate) fn links(&self, homes: &LeanMap<Home, TopicIdPartition>) -> Vec<Link> {
        let stored = |kind, name: &str, to, since: Option<SimTime>| {
            Some(Link { from: Scope::Partition(*homes.get(&self.home(kind, name))?), to, since: since? })
        };
        let group = |name: &GroupId| Scope::Group(name.as_str().to_owned());
        let id = |name: &TransactionalId| Scope::TransactionalId(name.as_str().to_owned());
        let writes = |name, to| Link { from: id(name), to, since: SimTime(0) };
        let mut links = Vec::new();
        for (name, known) in &self.groups {
            links.extend(stored(CoordinatorKind::Group, name.as_str(), group(name), known.first_seen));
        }
        for (name, known) in &self.transactions {
            links.extend(stored(CoordinatorKind::Transaction, name.as_str(), id(name), known.reports.first().copied()));
            links.extend(known.partitions.iter().map(|partition| writes(name, Scope::Partition(*partition))));
        }
        for (name, groups) in
            self.offsets.iter().filter_map(|(producer, groups)| Some((self.owners.get(producer)?, groups)))
        {
            links.extend(groups.iter().map(group).map(|to| writes(name, to)));
        }
        links
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::observation::{GroupChanged, MemberChanged};
    use broker_types::{TopicIdPartition, Uuid};

    #[test]
    fn a_group_with_members_loses_only_the_offsets_of_topics_that_none_reads() {
        let (at, node, group, epoch) = (SimTime(1), NodeId(1), GroupId::from("billing"), LeaderEpoch(0));
        let [kept, dropped] = [1, 2].map(|id| TopicIdPartition { topic: Uuid(id), partition: 0 });
        let mut losses = CoordinatorLosses::default();
        losses.observe(
            at,
            node,
            &CoordinatorLoaded { kind: CoordinatorKind::Group, partition: 0, leader_epoch: epoch }.into(),
        );
        let state = GroupChanged {
            group: group.clone(),
            coordinator_epoch: epoch,
            is_classic: true,
            epoch: 1,
            state: GroupState::Stable,
        };
        losses.observe(at, node, &state.into());
        for target in [&[kept, dropped][..], &[kept]] {
            let member = MemberChanged {
                group: group.clone(),
                member: "a".into(),
                coordinator_epoch: epoch,
                epoch: 1,
                is_classic: true,
                assigned: target.into(),
                revoking: [].into(),
                target: target.into(),
            };
            losses.observe(at, node, &member.into());
            losses.offsets_expired(at, node);
        }
        let lost: Vec<_> = losses.events.into_iter().map(|entry| entry.lost).collect();
        assert_eq!(lost, [Lost::TopicOffsets { group: "billing".to_owned(), topic: dropped.topic }]);
    }
}
