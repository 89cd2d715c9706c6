//! Each coordinator against its own log.
//!
//! A coordinator starts from the replay of the facts on its path. Each batch that it appends must follow from that state and from its
//! earlier batches. Other coordinators play no part, so these rules also hold for a deposed one, and after a loss.

use super::groups::Group;
use super::offsets::{self, History, Key, Moved, Offsets};
use super::transactions::states::{self, Producers};
use crate::evidence::calls::Call;
use crate::evidence::cite;
use crate::evidence::context::Context;
use crate::evidence::history::SimTime;
use crate::findings::{Findings, Source};
use crate::log_history::facts::{Batch, Facts};
use crate::log_history::log_model::Runs;
use crate::registry::{Evidence, LOADED_STATE};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{
    CoordinatorFact, CoordinatorRestored, ShareKey, StoredShare, TransactionChanged, TransactionMarker,
};
use broker_types::{
    CoordinatorKind, GroupId, LeaderEpoch, NodeId, Observation, Offset, ReplicaRole, TopicId, TransactionalId,
};

/// A partition of a coordinator's topic.
pub(crate) type Home = (CoordinatorKind, i32);

/// The groups and transactions in a log.
#[derive(Clone, Debug, Default)]
struct State {
    groups: LeanMap<GroupId, Group>,
    transactions: LeanMap<TransactionalId, TransactionChanged>,
    shares: LeanMap<ShareKey, Box<StoredShare>>,
}

impl State {
    /// Checks that a fact can follow, and applies it.
    fn apply(&mut self, source: Source<'_>, out: &mut Findings, deleted: &LeanSet<TopicId>, fact: &CoordinatorFact) {
        match fact {
            CoordinatorFact::Group(fact) => self.group(&fact.group).changed(source, out, fact),
            CoordinatorFact::Member(fact) => self.group(&fact.group).member_changed(source, out, fact),
            CoordinatorFact::MemberGone(fact) => self.group(&fact.group).member_gone(&fact.member),
            CoordinatorFact::Commit(fact) => self.group(&fact.group).check_commit(source, out, fact),
            CoordinatorFact::Topology(name) => self.group(name).has_tasks = true,
            CoordinatorFact::Share { key, state: None, .. } => _ = self.shares.remove(key),
            CoordinatorFact::Share { key, state: Some(new), writer } => {
                if let Some(old) = self.shares.insert(key.clone(), new.clone()) {
                    crate::invariants::shares::stored::check_change(source, out, key, [&old, new], *writer);
                }
            }
            CoordinatorFact::Transaction(new) => {
                if let Some(old) = self.transactions.insert(new.transactional_id.clone(), new.clone()) {
                    states::check_change(source, out, deleted, &old, new);
                }
            }
            _ => {}
        }
    }

    /// Whether a fact is the present state of a transaction.
    fn has(&self, fact: &CoordinatorFact) -> bool {
        let CoordinatorFact::Transaction(fact) = fact else { return false };
        let essence = |one: &TransactionChanged| (one.producer, one.producer_epoch, one.state);
        self.transactions.get(&fact.transactional_id).map(essence) == Some(essence(fact))
    }

    fn group(&mut self, name: &GroupId) -> &mut Group {
        self.groups.entry(name.clone()).or_default()
    }

    /// The first difference between this loaded state and the replay of its log.
    fn difference(&self, replay: &State, deleted: &LeanSet<TopicId>) -> Option<[String; 2]> {
        if let Some(key) =
            self.shares.keys().chain(replay.shares.keys()).find(|key| self.shares.get(key) != replay.shares.get(key))
        {
            return Some([self, replay].map(|state| format!("{key}: {:?}", state.shares.get(key))));
        }
        let none = Group::default();
        let group = self.groups.keys().chain(replay.groups.keys()).find_map(|name| {
            let [loaded, replayed] = [self, replay].map(|state| state.groups.get(name).unwrap_or(&none));
            loaded.difference(replayed, name)
        });
        group.or_else(|| {
            let mut ids = self.transactions.keys().chain(replay.transactions.keys());
            ids.find_map(|id| states::difference(id, self.transactions.get(id), replay.transactions.get(id), deleted))
        })
    }
}

/// The coordinators of one partition on one node.
#[derive(Clone, Debug, Default)]
struct Coordinator {
    /// The leader epoch of the latest one.
    epoch: LeaderEpoch,
    /// The state after the last batch that it has appended.
    state: State,
    /// The offsets of each one, oldest first.
    offsets: Vec<History>,
}

/// All coordinators and their logs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Logs {
    facts: LeanMap<Home, Facts>,
    coordinators: LeanMap<(NodeId, Home), Coordinator>,
    /// The newest epoch in which each partition was loaded.
    newest: LeanMap<Home, LeaderEpoch>,
    /// What the newest coordinators have committed or loaded since this was last taken.
    pub(crate) moved: Moved,
    producers: Producers,
    deleted_topics: LeanSet<TopicId>,
    /// The groups whose offsets a client has asked to delete.
    deletable: LeanSet<GroupId>,
    /// Restored states are replays of the files. They say nothing about what a coordinator has in its memory.
    pub(crate) are_derived: bool,
}

impl Logs {
    /// A replica of `home` has changed. `log` is its log after that.
    pub(crate) fn observe_replica(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        home: Home,
        log: Option<&Runs>,
        fact: &Observation,
    ) {
        let (node, facts) = (source.node, self.facts.entry(home).or_default());
        match fact {
            Observation::BecameLeader(fact) => facts.became_leader(fact.leader_epoch, log),
            Observation::LogLoaded(fact) => facts.replica_changed(node, fact.log_end, Some(fact.high_watermark)),
            Observation::Truncated(fact) => facts.replica_changed(node, fact.to, None),
            // A share coordinator prunes records in favor of later snapshots, like a cleaner.
            Observation::LogStart(fact) if home.0 == CoordinatorKind::Share => {
                facts.is_pruned = true;
                facts.cleaned(node, fact.log_start, log);
            }
            Observation::Cleaned(fact) => facts.cleaned(node, fact.until, log),
            Observation::Appended(fact) => {
                facts.stored(node, fact);
                if fact.role == ReplicaRole::Leader {
                    self.appended(source, out, home, fact.leader_epoch, fact.last + 1);
                }
            }
            Observation::HighWatermark(fact) => {
                facts.replica_changed(node, fact.log_end, Some(fact.high_watermark));
                if fact.role == ReplicaRole::Leader {
                    self.committed(source, out, home, fact.leader_epoch, fact.high_watermark);
                }
            }
            _ => {}
        }
    }

    pub(crate) fn observe(&mut self, source: Source<'_>, out: &mut Findings, fact: &Observation) {
        match fact {
            Observation::CoordinatorWrote(fact) => {
                self.facts.entry((fact.kind, fact.partition)).or_default().wrote(fact);
            }
            Observation::CoordinatorRestored(fact) => self.restored(source, out, fact),
            Observation::CoordinatorUnloaded(fact) => {
                self.unload(source.at, source.node, |home| home == (fact.kind, fact.partition));
            }
            Observation::TopicDeleted(fact) => self.deleted_topics.extend([fact.topic]),
            Observation::TransactionMarker(marker) => self.marker_written(source, out, marker),
            _ => {}
        }
    }

    /// The log of the leader of `epoch` now ends at `end`.
    pub(crate) fn appended(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        home: Home,
        epoch: LeaderEpoch,
        end: Offset,
    ) {
        let batches = self.facts.entry(home).or_default().appended(epoch, end);
        let Some(own) = self.coordinators.get_mut(&(source.node, home)).filter(|own| own.epoch == epoch) else {
            return;
        };
        for fact in batches.iter().flat_map(|batch| &batch.facts) {
            self.producers.check_owner(source, out, fact);
            own.state.apply(source, out, &self.deleted_topics, fact);
        }
    }

    pub(crate) fn deletion_requested(&mut self, group: GroupId) {
        self.deletable.insert(group);
    }

    /// The leader of `epoch` has moved its high watermark to `end`.
    pub(crate) fn committed(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        home: Home,
        epoch: LeaderEpoch,
        end: Offset,
    ) {
        let moved = if self.is_newest(home, epoch) { &mut self.moved } else { &mut Moved::new() };
        let batches = self.facts.entry(home).or_default().committed(epoch, end);
        let own = self.coordinators.get_mut(&(source.node, home)).filter(|own| own.epoch == epoch);
        let Some(offsets) = own.and_then(|own| own.offsets.last_mut()) else { return };
        for fact in batches.iter().flat_map(|batch| &batch.facts) {
            self.producers.committed(epoch, fact);
            if let CoordinatorFact::OffsetDeleted { group, partition } = fact
                && !self.deletable.contains(group)
            {
                offsets.check_expiry(source, out, &self.deleted_topics, &(group.clone(), partition.clone()));
            }
            offsets.committed(source.at, fact, moved);
        }
    }

    /// A coordinator loads the replay of its path. Only if compaction may have changed that, its state is taken as given.
    fn restored(&mut self, source: Source<'_>, out: &mut Findings, fact: &CoordinatorRestored) {
        let &CoordinatorRestored { kind, partition, leader_epoch: epoch, end, ref facts } = fact;
        let (home, deleted) = ((kind, partition), &self.deleted_topics);
        let log = self.facts.entry(home).or_default();
        log.committed(epoch, end);
        let path = log.path(epoch, end).filter(|path| log.survives_cleaning(path));
        let (mut state, mut offsets) = (State::default(), Offsets::default());
        let former = self.coordinators.get(&(source.node, home));
        for fact in facts {
            self.producers.check_owner(source, out, fact);
            self.producers.committed(epoch, fact);
            // If a node is elected again, that commits the last writes of its former coordinator, which may still act on them.
            if let Some(former) = former.filter(|former| former.state.has(fact)) {
                self.producers.committed(former.epoch, fact);
            }
            offsets.apply(fact);
            match fact {
                CoordinatorFact::Member(fact) => state.group(&fact.group).member_loaded(source, out, fact),
                CoordinatorFact::Group(fact) if path.is_none() => state.group(&fact.group).given(source, out, fact),
                fact => state.apply(source, out, deleted, fact),
            }
        }
        if let Some(path) = path {
            out.opportunity(LOADED_STATE, u64::from(!path.is_empty() && !self.are_derived));
            let (replayed, replayed_offsets) = replay(source, deleted, &path);
            let (difference, cited) =
                cite::during(|| state.difference(&replayed, deleted).or_else(|| offsets.difference(&replayed_offsets)));
            match difference {
                // The replay also has the epochs in which members got their partitions.
                None => state = replayed,
                Some(_) if self.are_derived => {}
                Some(difference) => out.violation(LOADED_STATE, source, || {
                    cite::resume(cited);
                    wrong_load(source, home, epoch, difference)
                }),
            }
        } else if !self.are_derived {
            out.lacks_evidence(LOADED_STATE);
        }
        self.unload(source.at, source.node, |other| other == home);
        let offsets = History::new(offsets);
        if self.is_newest(home, epoch) {
            let former = self.coordinators.iter().filter(|((_, other), _)| *other == home);
            let known = former.filter_map(|(_, one)| one.offsets.last()).flat_map(History::present);
            self.moved.extend(known.map(|(key, _)| (key, None)).chain(offsets.present()));
        }
        let own = self.coordinators.entry((source.node, home)).or_default();
        (own.epoch, own.state) = (epoch, state);
        own.offsets.push(offsets);
        let newest = self.newest.entry(home).or_default();
        *newest = epoch.max(*newest);
    }

    /// `node` no longer serves these partitions.
    pub(crate) fn unload(&mut self, at: SimTime, node: NodeId, is_unloaded: impl Fn(Home) -> bool) {
        for (_, own) in self.coordinators.iter_mut().filter(|((of, home), _)| *of == node && is_unloaded(*home)) {
            if let Some(offsets) = own.offsets.last_mut() {
                offsets.unloaded_at.get_or_insert(at);
            }
        }
    }

    fn marker_written(&self, source: Source<'_>, out: &mut Findings, marker: &TransactionMarker) {
        // Without a coordinator that reports its log, nothing is known about decisions.
        if self.newest.keys().any(|(kind, _)| *kind == CoordinatorKind::Transaction) {
            self.producers.check_marker(source, out, marker);
        }
    }

    /// A client has fetched a group's offset.
    pub(crate) fn offset_fetched(
        &self,
        ctx: &Context,
        out: &mut Findings,
        call: Call,
        home: Home,
        key: &Key,
        found: Option<Offset>,
    ) {
        if self.newest.contains_key(&home) {
            let own = self.coordinators.get(&(call.broker, home)).map_or(&[][..], |own| &own.offsets);
            offsets::check_fetch((ctx, &self.deleted_topics), out, call, own, key, found);
        }
    }

    /// Whether no coordinator has loaded `home` in a later epoch.
    pub(crate) fn is_newest(&self, home: Home, epoch: LeaderEpoch) -> bool {
        self.newest.get(&home).is_none_or(|newest| *newest <= epoch)
    }

    /// The batches that a coordinator had to load; `None` if some are unknown.
    pub(crate) fn path(&self, loaded: &CoordinatorRestored) -> Option<Vec<&Batch>> {
        self.facts.get(&(loaded.kind, loaded.partition))?.path(loaded.leader_epoch, loaded.end)
    }
}

/// The evidence for a difference between a loaded state and its log.
pub(crate) fn wrong_load(source: Source<'_>, home: Home, epoch: LeaderEpoch, difference: [String; 2]) -> Vec<String> {
    let [loaded, logged] = difference;
    let log = cite::partition(format!("{}-{}", home.0.topic(), home.1));
    vec![
        format!("{} loaded {log} in leader epoch {epoch} at {}", source.name(), source.time()),
        format!("loaded: {loaded}"),
        format!("in its log: {logged}"),
    ]
}

fn replay(source: Source<'_>, deleted: &LeanSet<TopicId>, path: &[&Batch]) -> (State, Offsets) {
    let (mut state, mut offsets) = (State::default(), Offsets::default());
    // Each fact was judged when it was appended.
    let mut ignored = None;
    for fact in path.iter().flat_map(|batch| &batch.facts) {
        state.apply(source, ignored.get_or_insert_with(|| Findings::of(Evidence::WhiteBox)), deleted, fact);
        offsets.apply(fact);
    }
    (state, offsets)
}
