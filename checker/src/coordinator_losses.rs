//! What groups and transactions lose with the records of their coordinators, through expiry, and through late requests.

use crate::history::SimTime;
use crate::ledger::{LedgerEntry, Lost, NEVER, Reason};
use crate::replication::replica_set::ReplicaSet;
use broker_types::lean::LeanCollect;
use broker_types::observation::{CoordinatorLoaded, TransactionChanged};
use broker_types::{
    CoordinatorKind, GroupId, GroupState, LeaderEpoch, MemberId, NodeId, Observation, ProducerEpoch, ProducerId,
    TopicId, TransactionState, TransactionalId,
};
use std::collections::{BTreeMap, BTreeSet};

/// A partition of a coordinators' topic.
type Home = (CoordinatorKind, i32);

#[derive(Clone, Debug, Default)]
pub(crate) struct CoordinatorLosses {
    /// The number of partitions of each topic.
    partitions: BTreeMap<CoordinatorKind, i32>,
    /// The last leader epoch that gave up committed records.
    gave_up: BTreeMap<Home, LeaderEpoch>,
    /// The epoch in which a node last loaded a partition.
    loaded: BTreeMap<(NodeId, Home), LeaderEpoch>,
    groups: BTreeMap<GroupId, Group>,
    transactions: BTreeMap<TransactionalId, Transactional>,
    owners: BTreeMap<ProducerId, TransactionalId>,
    /// The groups for which each producer has sent offsets.
    offsets: BTreeMap<ProducerId, BTreeSet<GroupId>>,
    /// Expiries and late requests.
    events: Vec<LedgerEntry>,
}

#[derive(Clone, Debug, Default)]
struct Group {
    has_members: bool,
    /// The topics in the target assignment of each member.
    targets: BTreeMap<MemberId, BTreeSet<TopicId>>,
    /// The members whose removal is written, but not committed.
    leaving: BTreeSet<MemberId>,
    /// All topics that were ever assigned.
    topics: BTreeSet<TopicId>,
    /// Its coordinator deleted offsets, perhaps after it had written that the group is empty.
    may_have_expired: bool,
    /// When a coordinator reported something about it, ascending.
    reports: Vec<SimTime>,
}

#[derive(Clone, Debug, Default)]
struct Transactional {
    /// When a coordinator reported something about it, ascending.
    reports: Vec<SimTime>,
    /// The highest epoch of each of its producer ids.
    epochs: BTreeMap<ProducerId, ProducerEpoch>,
    /// The times in which its coordinator may have been behind the partitions.
    setbacks: Vec<Setback>,
    is_open: bool,
    /// When it reported an abort, ascending.
    aborts: Vec<SimTime>,
    /// EndTxn requests that have not decided a transaction.
    requests: Vec<EndRequest>,
    /// A late EndTxn has decided the current transaction.
    was_ended_late: bool,
}

#[derive(Clone, Debug)]
struct Setback {
    reason: Reason,
    at: SimTime,
    /// When the id first got an epoch that no partition can have seen.
    until: SimTime,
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
    pub(crate) fn gave_up(&mut self, at: SimTime, home: Home, epoch: LeaderEpoch, reason: Reason) {
        self.gave_up.insert(home, epoch);
        for id in self.transactions_in(home).cloned().collect::<Vec<_>>() {
            self.transactions.entry(id).or_default().setbacks.push(Setback { reason, at, until: NEVER });
        }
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
                let topics: BTreeSet<_> = fact.target.iter().map(|partition| partition.topic).lean_collect();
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
        self.groups.entry(group.clone()).or_default().reports.push(at);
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

    pub(crate) fn offsets_sent(&mut self, producer: ProducerId, group: GroupId) {
        self.offsets.entry(producer).or_default().insert(group);
    }

    pub(crate) fn end_requested(&mut self, producer: ProducerId, epoch: ProducerEpoch, commit: bool) {
        if let Some(known) = self.owners.get(&producer).and_then(|id| self.transactions.get_mut(id)) {
            known.requests.retain(|request| (request.ask.0, request.ask.1) == (producer, epoch));
            known.requests.push(EndRequest { ask: (producer, epoch, commit), is_late: false });
        }
    }

    fn transaction_changed(&mut self, at: SimTime, fact: &TransactionChanged) {
        use TransactionState::{CompleteAbort, CompleteCommit, Empty, Ongoing, PrepareAbort, PrepareCommit};
        let &TransactionChanged { transactional_id: ref id, producer, producer_epoch, state, .. } = fact;
        self.owners.entry(producer).or_insert_with(|| id.clone());
        let known = self.transactions.entry(id.clone()).or_default();
        known.reports.push(at);
        known.aborts.extend(matches!(state, PrepareAbort | CompleteAbort).then_some(at));
        let is_new_epoch = known.epochs.get(&producer).is_none_or(|highest| *highest < producer_epoch);
        let is_behind = known.setbacks.last().is_some_and(|setback| setback.until == NEVER);
        // Behind the partitions, a new epoch counts only once its markers are written.
        if is_new_epoch && (!is_behind || matches!(state, Empty | CompleteCommit | CompleteAbort)) {
            known.epochs.insert(producer, producer_epoch);
            known.setbacks.iter_mut().for_each(|setback| setback.until = setback.until.min(at));
        }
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

    fn of_producer(&self, producer: ProducerId) -> Option<&Transactional> {
        self.transactions.get(self.owners.get(&producer)?)
    }

    /// Why the coordinator of a producer may not know what the producer wrote at `at`.
    pub(crate) fn forgot(&self, producer: ProducerId, at: SimTime) -> Option<Reason> {
        self.of_producer(producer)?.setbacks.last().filter(|setback| at <= setback.until).map(|setback| setback.reason)
    }

    /// Why the current transaction of a producer was decided without its client.
    pub(crate) fn ended_late(&self, producer: ProducerId) -> Option<Reason> {
        self.of_producer(producer)?.was_ended_late.then_some(Reason::LateEndTxn)
    }

    /// Appends what follows from the losses of partitions, which `ledger` has already.
    pub(crate) fn list(&self, sets: &[ReplicaSet], ledger: &mut Vec<LedgerEntry>) {
        let homes: BTreeMap<_, Home> =
            sets.iter().filter_map(|set| Some((set.id(), (set.coordinator?, set.id().partition)))).lean_collect();
        for entry in ledger.clone() {
            match entry.lost {
                Lost::Records { partition, ref offsets, .. } | Lost::Marker { partition, ref offsets, .. }
                    if entry.reason.loses_committed() =>
                {
                    let was_cleaned =
                        sets.iter().any(|set| set.id() == partition && set.terms.was_cleaned(offsets.start, entry.at));
                    homes
                        .get(&partition)
                        .into_iter()
                        .for_each(|home| self.list_states(*home, &entry, was_cleaned, ledger));
                }
                Lost::Leadership { partition, node } => {
                    for group in homes.get(&partition).into_iter().flat_map(|home| self.groups_in(*home)) {
                        let lost = Lost::Coordinator { group: group.as_str().to_owned(), node };
                        ledger.push(LedgerEntry { reason: Reason::StaleCoordinator, lost, ..entry });
                    }
                }
                _ => {}
            }
        }
        if ledger.iter().any(|entry| entry.reason.loses_committed()) {
            sets.iter().for_each(|set| self.list_hanging(set, ledger));
        }
        ledger.extend_from_slice(&self.events);
    }

    /// The groups and transactional ids that had records among the lost ones. `was_cleaned`: these had replaced older ones.
    fn list_states(&self, home: Home, loss: &LedgerEntry, was_cleaned: bool, ledger: &mut Vec<LedgerEntry>) {
        for group in
            self.groups_in(home).filter(|group| any_between(&self.groups[*group].reports, loss.since, loss.until))
        {
            let group = || group.as_str().to_owned();
            ledger.push(LedgerEntry { lost: Lost::GroupState { group: group() }, ..*loss });
            ledger.extend(was_cleaned.then(|| LedgerEntry { lost: Lost::ReplacedOffsets { group: group() }, ..*loss }));
        }
        for id in self.transactions_in(home) {
            let Transactional { reports, setbacks, .. } = &self.transactions[id];
            let last = reports.iter().rfind(|at| (loss.since..=loss.until).contains(*at));
            if let Some((since, setback)) = last.zip(setbacks.iter().find(|setback| setback.at == loss.at)) {
                let lost = Lost::TransactionState { id: id.as_str().to_owned() };
                ledger.push(LedgerEntry { lost, since: loss.at.min(*since), until: setback.until, ..*loss });
            }
        }
    }

    /// The transactions of a partition that stay open because their marker, or their coordinator's record of them, is lost.
    fn list_hanging(&self, set: &ReplicaSet, ledger: &mut Vec<LedgerEntry>) {
        for (producer, open) in set.terms.undecided_at_the_end() {
            let owner = self.owners.get(&producer).map(TransactionalId::as_str);
            let cause = ledger.iter().find(|entry| match &entry.lost {
                Lost::Marker { partition, offsets, .. } => {
                    (*partition, offsets.start) == (set.id(), open.offsets.start)
                }
                Lost::TransactionState { id } => owner == Some(id) && open.since <= entry.until,
                _ => false,
            });
            let Some(cause) = cause.cloned() else { continue };
            if let Lost::TransactionState { .. } = cause.lost {
                let lost = Lost::Marker { partition: set.id(), producer, offsets: open.offsets };
                ledger.push(LedgerEntry { lost, since: open.since, ..cause });
            }
            // KIP-447: a coordinator withholds only the pending offsets. Its other groups go on.
            let groups = set.coordinator.into_iter().flat_map(|kind| self.groups_in((kind, set.id().partition)));
            for group in groups.filter(|group| self.offsets.get(&producer).is_some_and(|own| own.contains(*group))) {
                ledger.push(LedgerEntry { lost: Lost::GroupMarker { group: group.as_str().to_owned() }, ..cause });
            }
        }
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
