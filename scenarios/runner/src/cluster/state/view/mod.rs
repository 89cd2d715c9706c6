//! The state of the cluster, put together from what its nodes report.
//!
//! Faults find their targets here, steps wait for their conditions, and the timeline gets its events. Nothing is judged here.

pub(crate) mod advertised;

use super::events::Events;
use crate::history::{START, moment};
use broker_types::lean::LeanMap;
use broker_types::observation::{
    Appended, BrokerFenced, BrokerRegistered, BrokerUnfenced, CoordinatorKind, CoordinatorLoaded, GroupChanged,
    GroupState, HighWatermark, LogLoaded, PartitionChanged, QuorumLeader, TopicCreated, TopicDeleted,
    TransactionChanged, TransactionState, Truncated,
};
use broker_types::{
    BrokerEpoch, GroupId, LeaderEpoch, Mark, NodeId, Observation, Offset, PartitionEpoch, ProducerId, ReplicaRole,
    TopicId, TopicIdPartition, TransactionalId,
};
use reports::{Event, Observations, Observed, ProcessChange, What};
use scenarios_file::{EventKind, PartitionGauge, Subject};
use sim::SimTime;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The most events that are kept for the timeline. Later ones are only counted.
const EVENTS_KEPT: usize = 20_000;
/// The most observations that are kept one by one.
const OBSERVATIONS_KEPT: usize = 500_000;

/// One partition: its registration as the active controller committed it, and its replicas as they last reported.
#[derive(Clone, Debug, Default)]
pub struct PartitionView {
    pub leader: Option<NodeId>,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    pub isr: Vec<NodeId>,
    /// The replicas that the controller waits for once the ISR is empty (KIP-966).
    pub eligible: Vec<NodeId>,
    /// All replicas, in assignment order.
    pub replicas: Vec<NodeId>,
    /// The replicas that a reassignment adds, and those that it removes.
    pub(crate) moving: [Vec<NodeId>; 2],
    /// How often these lists or the replicas have changed.
    pub reassigned: u64,
    pub logs: BTreeMap<NodeId, LogView>,
    /// The number of records acknowledged to producers.
    pub acked: u64,
}

/// The log of one replica.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogView {
    /// Log end offset, exclusive.
    pub log_end: Offset,
    /// High watermark, exclusive.
    pub high_watermark: Offset,
    pub leader_epoch: LeaderEpoch,
}

/// A consumer group, as its coordinators last reported it.
#[derive(Clone, Copy, Debug)]
struct GroupView {
    epoch: i32,
    state: GroupState,
    /// The last epoch in which every member had its partitions.
    stable_epoch: Option<i32>,
}

/// The state of the cluster.
#[derive(Clone, Debug, Default)]
pub struct View {
    /// The names of all topics, deleted ones included.
    pub names: BTreeMap<TopicId, String>,
    /// Existing topics by name.
    ids: LeanMap<String, TopicId>,
    pub partitions: BTreeMap<TopicIdPartition, PartitionView>,
    /// The active controller with the highest epoch so far.
    pub controller: Option<(LeaderEpoch, NodeId)>,
    /// The first Voters record changes no voter.
    has_voters_record: bool,
    /// How often each mark was reached.
    pub marks: BTreeMap<Mark, u64>,
    /// Whether each registered broker is unfenced, as the active controller committed it.
    pub unfenced: BTreeMap<NodeId, bool>,
    /// Brokers whose current process has been unfenced. For others, the state of the old process may still be registered.
    pub settled: BTreeSet<NodeId>,
    /// The newest epoch of each broker, and the newest one that its former process can have. After the leader of the quorum has
    /// failed, the next one may report that process late.
    epochs: LeanMap<NodeId, (BrokerEpoch, BrokerEpoch)>,
    /// The newest epoch in which each broker began a controlled shutdown.
    shutdowns: LeanMap<NodeId, BrokerEpoch>,
    /// The last coordinator of each partition of an internal topic.
    coordinators: LeanMap<(CoordinatorKind, i32), NodeId>,
    groups: LeanMap<GroupId, GroupView>,
    /// The judge's committed offset of each partition that a group was ever assigned.
    positions: LeanMap<GroupId, BTreeMap<TopicIdPartition, Offset>>,
    /// The highest log start that a replica of each partition has reported.
    pub log_starts: BTreeMap<TopicIdPartition, Offset>,
    /// The offset up to which each replica has compacted its log.
    pub cleaned: LeanMap<(NodeId, TopicIdPartition), Offset>,
    /// The markers and aborted records at the end of an application's input. Most consumers never commit them.
    after_last_record: LeanMap<TopicIdPartition, std::ops::Range<Offset>>,
    /// The log directory of each replica, on brokers with several.
    pub(crate) directories: LeanMap<(NodeId, TopicIdPartition), u32>,
    /// Brokers whose current process goes on without one of its log directories.
    pub(crate) degraded: BTreeSet<NodeId>,
    /// The highest high watermark of the metadata log.
    pub metadata_end: Offset,
    /// When the newest process of each node started, and `metadata_end` at that time.
    pub starts: LeanMap<NodeId, (sim::SimTime, Offset)>,
    pub(crate) awaited: Events,
    pub advertised: advertised::Advertised,
    /// See [`reports::RunRecord::node_errors`].
    pub errors: BTreeMap<NodeId, (Duration, String)>,
    /// The newest producer id of each transactional id.
    producers: LeanMap<TransactionalId, ProducerId>,
    /// The partitions of each transaction that has not ended.
    pub(crate) open_transactions: LeanMap<TransactionalId, Box<[TopicIdPartition]>>,
    /// Events for the timeline, in order of time.
    pub events: Vec<Event>,
    /// The number of events that were not kept.
    pub(crate) events_dropped: u64,
    /// All observations, in order of time.
    pub observed: Observations,
    /// `observed` stays empty.
    pub(crate) without_observations: bool,
    /// When a coordinator last loaded groups, since the start of the traffic.
    pub(crate) groups_loaded: Option<Duration>,
    /// When the ISR of such a coordinator last grew.
    pub(crate) groups_replicated: Option<Duration>,
    /// When the processes of nodes started and ended.
    pub processes: Vec<ProcessChange>,
    pub facts: reports::impact::Facts,
    pub(crate) situations: super::situations::Situations,
    pub(crate) signals: crate::observers::coverage_signals::Collector,
}

impl View {
    /// Call this after each change that a predicate can depend on.
    pub(crate) fn check_predicates(&self) {
        let (predicates, runner) = &self.awaited.predicates;
        if predicates
            .iter()
            .any(|predicate| self.reading(&predicate.subject).is_some_and(|value| predicate.holds(value)))
        {
            runner.notify_one();
        }
    }

    /// The id of the existing topic with that name.
    #[must_use]
    pub fn topic_id(&self, name: &str) -> Option<TopicId> {
        self.ids.get(name).copied()
    }

    pub(super) fn add_topic(&mut self, id: TopicId, name: &str) {
        self.names.insert(id, name.to_owned());
        self.ids.insert(name.to_owned(), id);
    }

    /// `orders-0`; without a known name, the topic's id and the partition.
    #[must_use]
    pub fn partition_name(&self, partition: TopicIdPartition) -> String {
        match self.names.get(&partition.topic) {
            Some(name) => format!("{name}-{}", partition.partition),
            None => partition.to_string(),
        }
    }

    /// The replicas that a broker with several log directories has ever had, also those of deleted topics.
    pub(crate) fn placed_on(&self, node: NodeId) -> impl Iterator<Item = &TopicIdPartition> {
        self.directories.keys().filter(move |(broker, _)| *broker == node).map(|(_, partition)| partition)
    }

    /// The log directory of a replica, from 1.
    pub(crate) fn directory(&self, node: NodeId, partition: TopicIdPartition) -> u32 {
        self.directories.get(&(node, partition)).copied().unwrap_or(1)
    }

    /// The path of a replica's files, with a slash at the end.
    pub fn folder(&self, node: NodeId, partition: TopicIdPartition) -> String {
        format!("{}/{}/", crate::node_names::log_dir(self.directory(node, partition)), self.partition_name(partition))
    }

    /// A partition by the name of its topic.
    #[must_use]
    pub fn partition(&self, topic: &str, partition: i32) -> Option<&PartitionView> {
        self.partitions.get(&TopicIdPartition { topic: self.topic_id(topic)?, partition })
    }

    /// The number of partitions of a topic; 0 if it does not exist.
    #[must_use]
    pub fn partition_count(&self, topic: &str) -> usize {
        let Some(id) = self.topic_id(topic) else { return 0 };
        let partitions = self.partitions.range(TopicIdPartition { topic: id, partition: 0 }..);
        // Without replicas, only a client has named it, for example with the partition count of a former topic.
        partitions.take_while(|(partition, state)| partition.topic == id && !state.replicas.is_empty()).count()
    }

    /// The current value of a predicate's subject; `None` if it has none yet.
    #[must_use]
    pub fn reading(&self, subject: &Subject) -> Option<u64> {
        let count = |offset: i64| u64::try_from(offset).unwrap_or(0);
        match subject {
            Subject::Partition { partition, gauge } => {
                let state = self.partition(partition.topic.as_str(), partition.partition)?;
                let leader = state.leader.and_then(|leader| state.logs.get(&leader));
                Some(match gauge {
                    PartitionGauge::Acked => state.acked,
                    PartitionGauge::HighWatermark => count(leader?.high_watermark.0),
                    PartitionGauge::LogEnd => count(leader?.log_end.0),
                    PartitionGauge::IsrSize => state.isr.len() as u64,
                    PartitionGauge::LeaderEpoch => count(i64::from(state.leader_epoch.0)),
                })
            }
            Subject::ControllerEpoch => Some(count(i64::from(self.controller?.0.0))),
            Subject::Mark(mark) => Some(self.marks.get(&mark.0).copied().unwrap_or(0)),
            Subject::GroupGeneration(group) => {
                Some(count(i64::from(self.groups.get(&GroupId::from(group.as_str()))?.epoch)))
            }
            Subject::GroupLag(group) => {
                let lags = self.positions.get(&GroupId::from(group.as_str()))?.iter().filter_map(|(id, position)| {
                    let state = self.partitions.get(id).filter(|state| !state.replicas.is_empty())?;
                    let end = state.logs.values().map(|log| log.high_watermark).max()?;
                    if self.after_last_record.get(id).is_some_and(|rest| rest.start <= *position && end <= rest.end) {
                        return None;
                    }
                    Some(count(end.0 - self.log_starts.get(id).map_or(position, |start| start.max(position)).0))
                });
                Some(lags.sum())
            }
        }
    }

    /// The broker that coordinates a group or a transactional id.
    #[must_use]
    pub fn coordinator(&self, kind: CoordinatorKind, name: &str) -> Option<NodeId> {
        if !self.advertised.hosts.is_empty() {
            return self.advertised.coordinators.get(&(kind, name.to_owned())).copied();
        }
        let topic = kind.topic();
        let partitions = i32::try_from(self.partition_count(topic)).ok()?;
        let partition = broker_core::coordinator::partition_of(name, partitions);
        self.partition(topic, partition)?.leader
    }

    /// The partition that holds the state of each group and transactional id.
    pub(crate) fn coordinated(&self) -> BTreeMap<(CoordinatorKind, String), TopicIdPartition> {
        let groups = self.groups.keys().map(|group| (CoordinatorKind::Group, group.as_str()));
        let ids = self.producers.keys().map(|id| (CoordinatorKind::Transaction, id.as_str()));
        let all = groups.chain(ids).filter_map(|(kind, name)| {
            let topic = self.topic_id(kind.topic())?;
            let partitions = i32::try_from(self.partition_count(kind.topic())).ok()?;
            let partition = broker_core::coordinator::partition_of(name, partitions);
            Some(((kind, name.to_owned()), TopicIdPartition { topic, partition }))
        });
        all.collect()
    }

    /// Records that a consumer gets no record from `end` to the present end of a partition, so that this is no lag.
    pub(crate) fn note_last_record(&mut self, partition: TopicIdPartition, end: Offset) {
        let logs = self.partitions.get(&partition).into_iter().flat_map(|state| state.logs.values());
        let log_end = logs.map(|log| log.log_end).max().unwrap_or(end);
        self.after_last_record.insert(partition, end..log_end);
    }

    /// Counts a record that was acknowledged to its producer.
    pub fn acked(&mut self, partition: TopicIdPartition) {
        // A producer keeps the id of a topic that was deleted and created again.
        let current = self.names.get(&partition.topic).and_then(|name| self.topic_id(name));
        let partition = TopicIdPartition { topic: current.unwrap_or(partition.topic), ..partition };
        self.partitions.entry(partition).or_default().acked += 1;
    }

    /// Whether a broker may lead and join ISRs: it is neither fenced nor in a controlled shutdown (KIP-841).
    pub fn is_active(&self, broker: NodeId) -> bool {
        let shutdown = self.shutdowns.get(&broker).zip(self.epochs.get(&broker));
        self.unfenced.get(&broker) == Some(&true) && shutdown.is_none_or(|(began, (newest, _))| began < newest)
    }

    pub fn is_stable(&self, group: &GroupId) -> bool {
        self.groups.get(group).is_some_and(|known| known.state == GroupState::Stable)
    }

    /// The process of a node ends.
    pub fn stopped(&mut self, node: NodeId) {
        self.settled.remove(&node);
        if let Some((newest, former)) = self.epochs.get_mut(&node) {
            *former = *newest;
        }
    }

    /// Keeps the time at which the process of a node started or ended.
    pub fn process(&mut self, at: SimTime, node: NodeId, is_running: bool) {
        self.degraded.remove(&node);
        self.processes.push(ProcessChange { at: Duration::from_nanos(moment(at).0), node, is_running });
    }

    pub fn mark(&mut self, mark: Mark) {
        *self.marks.entry(mark).or_default() += 1;
        self.awaited.add(EventKind::Mark(mark));
    }

    pub(crate) fn mark_at(&mut self, node: NodeId, mark: Mark) {
        self.awaited.source = (Some(node), None);
        self.mark(mark);
        self.awaited.source = (None, None);
    }

    /// Keeps an event for the timeline, which starts with the traffic.
    pub(crate) fn keep(&mut self, at: SimTime, node: NodeId, partition: Option<TopicIdPartition>, what: What) {
        if at < START {
            return;
        }
        if self.events.len() < EVENTS_KEPT {
            self.events.push(Event { at: at.since(START), node, partition, what });
        } else {
            self.events_dropped += 1;
        }
    }

    pub fn observe(&mut self, at: SimTime, node: NodeId, fact: &Observation) {
        if self.awaited.watched.is_empty() {
            return self.apply(at, node, fact);
        }
        self.awaited.source = (Some(node), fact.partition());
        self.awaited.add(EventKind::Observation(fact.name()));
        self.apply(at, node, fact);
        self.awaited.source = (None, None);
    }

    fn apply(&mut self, at: SimTime, node: NodeId, fact: &Observation) {
        self.facts.observe(Duration::from_nanos(moment(at).0), node, fact);
        self.signals.observe(node, fact);
        self.situations.observe(Duration::from_nanos(moment(at).0), fact);
        if !self.without_observations {
            let observed = Observed { at: Duration::from_nanos(moment(at).0), node, fact: fact.clone() };
            self.observed.push(observed, OBSERVATIONS_KEPT);
        }
        let is_kept = match fact {
            Observation::LogLoaded(fact) => fact.truncated_bytes > 0,
            // A broker that has just registered is fenced already.
            Observation::BrokerFenced(fact) => self.unfenced.get(&fact.broker) == Some(&true),
            Observation::SnapshotLoaded(fact) => fact.replaces_log,
            Observation::ReplicaPlaced(fact) => fact.has_moved,
            Observation::Truncated(_)
            | Observation::ReplicaRemoved(_)
            | Observation::ReplicaOffline(_)
            | Observation::DirectoryOffline(_)
            | Observation::ReplicaDamaged(_)
            | Observation::QuorumLeader(_)
            | Observation::QuorumResigned(_)
            | Observation::QuorumDiskReplaced(_)
            | Observation::QuorumRejoined(_)
            | Observation::QuorumVoters(_)
            | Observation::BrokerUnregistered(_)
            | Observation::MetadataContradicted(_)
            | Observation::LogDirFailed(_) => true,
            _ => false,
        };
        if is_kept {
            self.keep(at, node, fact.partition(), What::Observed(fact.clone()));
        }
        match fact {
            Observation::Appended(Appended { partition, last, leader_epoch, role, .. }) => {
                let log = self.log(*partition, node);
                log.log_end = *last + 1;
                if *role == ReplicaRole::Leader {
                    log.leader_epoch = *leader_epoch;
                }
            }
            Observation::HighWatermark(HighWatermark { partition, leader_epoch, high_watermark, log_end, .. }) => {
                if *partition == TopicIdPartition::METADATA {
                    self.metadata_end = self.metadata_end.max(*high_watermark);
                }
                *self.log(*partition, node) =
                    LogView { log_end: *log_end, high_watermark: *high_watermark, leader_epoch: *leader_epoch };
            }
            Observation::LogLoaded(LogLoaded { partition, log_end, high_watermark, truncated_bytes, .. }) => {
                let log = self.log(*partition, node);
                (log.log_end, log.high_watermark) = (*log_end, *high_watermark);
                if *partition == TopicIdPartition::METADATA {
                    self.stopped(node);
                }
                if *truncated_bytes > 0 {
                    self.mark(Mark::TornTailTruncated);
                }
            }
            Observation::Truncated(Truncated { partition, to, .. }) => {
                self.log(*partition, node).log_end = *to;
                self.mark(Mark::LogTruncated);
            }
            Observation::QuorumLeader(QuorumLeader { epoch, .. }) => {
                if self.controller.is_some() {
                    self.mark(Mark::ControllerElected);
                }
                if self.controller.is_none_or(|(known, _)| *epoch > known) {
                    self.controller = Some((*epoch, node));
                }
            }
            Observation::QuorumResigned(_) => self.mark(Mark::QuorumResigned),
            Observation::BrokerRegistered(BrokerRegistered { broker, broker_epoch }) => {
                let (newest, _) = self.epochs.entry(*broker).or_insert((*broker_epoch, BrokerEpoch(-1)));
                *newest = (*newest).max(*broker_epoch);
                let was_registered = self.unfenced.insert(*broker, false).is_some();
                if was_registered {
                    self.mark(Mark::BrokerRegistered);
                }
            }
            Observation::BrokerFenced(BrokerFenced { broker, .. }) => {
                let was_unfenced = self.unfenced.insert(*broker, false) == Some(true);
                if was_unfenced {
                    self.mark(Mark::BrokerFenced);
                }
            }
            Observation::BrokerUnfenced(BrokerUnfenced { broker, broker_epoch }) => {
                if self.epochs.get(broker).is_none_or(|(_, former)| broker_epoch > former) {
                    self.settled.insert(*broker);
                }
                if self.unfenced.insert(*broker, true) != Some(true) {
                    self.mark(Mark::BrokerUnfenced);
                }
            }
            Observation::BrokerShuttingDown(fact) => {
                let newest = self.shutdowns.entry(fact.broker).or_insert(fact.broker_epoch);
                *newest = (*newest).max(fact.broker_epoch);
            }
            Observation::BrokerUnregistered(fact) => {
                self.unfenced.remove(&fact.broker);
                self.stopped(fact.broker);
                self.mark(Mark::BrokerUnregistered);
            }
            Observation::QuorumVoters(_) if self.has_voters_record => self.mark(Mark::VotersChanged),
            Observation::QuorumVoters(_) => self.has_voters_record = true,
            Observation::TopicCreated(TopicCreated { topic, name }) => {
                self.names.insert(*topic, name.as_str().to_owned());
                self.ids.insert(name.as_str().to_owned(), *topic);
            }
            Observation::TopicDeleted(TopicDeleted { topic }) => self.topic_deleted(*topic),
            Observation::PartitionChanged(changed) => self.partition_changed(at, node, changed),
            Observation::ReplicaRemoved(fact) => {
                self.partitions.entry(fact.partition).or_default().logs.remove(&node);
            }
            Observation::LogDirFailed(_) => self.mark(Mark::LogDirFailed),
            Observation::DirectoryOffline(_) => {
                self.degraded.insert(node);
                self.mark(Mark::LogDirFailed);
            }
            Observation::ReplicaOffline(_) => self.mark(Mark::ReplicaOffline),
            Observation::ReplicaPlaced(fact) => {
                self.directories.insert((node, fact.partition), fact.directory);
                if fact.has_moved {
                    self.mark(Mark::ReplicaMoved);
                }
            }
            Observation::CoordinatorLoaded(loaded) => self.coordinator_loaded(at, node, *loaded),
            Observation::GroupChanged(changed) => self.group_changed(at, node, changed),
            Observation::TransactionChanged(changed) => self.transaction_changed(changed),
            Observation::MemberChanged(fact) => {
                let positions = self.positions.entry(fact.group.clone()).or_default();
                for partition in &fact.assigned {
                    positions.entry(*partition).or_default();
                }
            }
            Observation::LogStart(fact) => {
                let start = self.log_starts.entry(fact.partition).or_default();
                *start = fact.log_start.max(*start);
            }
            Observation::Expired(_) => self.mark(Mark::SegmentsExpired),
            Observation::Cleaned(fact) => {
                let until = self.cleaned.entry((node, fact.partition)).or_default();
                *until = fact.until.max(*until);
                self.mark(Mark::LogCleaned);
            }
            Observation::SnapshotLoaded(fact) if fact.replaces_log => {
                let log = self.partitions.entry(fact.partition).or_default().logs.entry(node).or_default();
                (log.log_end, log.high_watermark) = (fact.end, fact.end);
                self.mark(Mark::SnapshotFetched);
            }
            Observation::SnapshotLoaded(_) => self.mark(Mark::SnapshotLoaded),
            Observation::Mark(mark) => self.mark(*mark),
            // Only the judge uses the other observations.
            _ => {}
        }
    }

    fn topic_deleted(&mut self, topic: TopicId) {
        self.ids.retain(|_, id| *id != topic);
        self.partitions.retain(|id, _| id.topic != topic);
        self.mark(Mark::TopicDeleted);
    }

    fn coordinator_loaded(&mut self, at: SimTime, node: NodeId, loaded: CoordinatorLoaded) {
        if loaded.kind == CoordinatorKind::Group {
            self.groups_loaded = Some(Duration::from_nanos(moment(at).0));
        }
        let former = self.coordinators.insert((loaded.kind, loaded.partition), node);
        if former.is_some_and(|former| former != node) {
            self.mark(Mark::CoordinatorMoved);
            self.keep(at, node, None, What::Observed(loaded.into()));
        }
    }

    /// The state of each group.
    pub fn group_states(&self) -> impl Iterator<Item = (&GroupId, GroupState)> {
        self.groups.iter().map(|(name, group)| (name, group.state))
    }

    /// The topics that exist, without Kafka's internal ones.
    pub fn topics(&self) -> Vec<scenarios_file::Topic> {
        let is_internal = |name: &str| {
            name == broker_types::TopicName::REMOTE_METADATA
                || CoordinatorKind::ALL.iter().any(|kind| kind.topic() == name)
        };
        let topics = self.ids.keys().filter(|name| !is_internal(name)).filter_map(|name| {
            let (partitions, replicas) = (self.partition_count(name), self.partition(name, 0)?.replicas.len());
            Some(scenarios_file::Topic::new(name, partitions.try_into().ok()?, replicas.try_into().ok()?))
        });
        topics.filter(|topic| topic.partitions > 0).collect()
    }

    pub fn has_open_transactions(&self) -> bool {
        !self.open_transactions.is_empty()
    }

    /// Whether an open transaction has written to this topic.
    pub fn has_open_transaction_in(&self, topic: TopicId) -> bool {
        self.open_transactions.values().flatten().any(|partition| partition.topic == topic)
    }

    /// The highest offset that a coordinator has for a partition, in any group.
    pub fn committed_offset(&self, partition: TopicIdPartition) -> Option<Offset> {
        self.positions.values().filter_map(|offsets| offsets.get(&partition)).max().copied()
    }

    /// The lowest such offset. A group that has got the partition, but has committed nothing, is at 0.
    pub fn lowest_offset(&self, partition: TopicIdPartition) -> Option<Offset> {
        self.positions.values().filter_map(|offsets| offsets.get(&partition)).min().copied()
    }

    pub fn has_committed(&self, group: &GroupId) -> bool {
        self.positions.get(group).is_some_and(|offsets| offsets.values().any(|offset| *offset > Offset::ZERO))
    }

    pub(crate) fn follow_offsets(&mut self, judge: &mut checker::WhiteBox) {
        let moved = judge.take_moved_offsets();
        if moved.is_empty() {
            return;
        }

        for ((group, named), offset) in moved {
            let Some(topic) = self.topic_id(named.topic.as_str()) else { continue };
            let partition = TopicIdPartition { topic, partition: named.partition };
            self.positions.entry(group).or_default().insert(partition, offset.unwrap_or_default());
        }
        self.check_predicates();
    }

    /// Whether a group has committed less than a partition has.
    pub fn has_lag(&self) -> bool {
        self.positions.keys().any(|group| self.reading(&Subject::GroupLag(group.to_string())) > Some(0))
    }

    pub(crate) fn has_open_transaction(&self, partition: TopicIdPartition) -> bool {
        self.open_transactions.values().any(|partitions| partitions.contains(&partition))
    }

    fn transaction_changed(&mut self, changed: &TransactionChanged) {
        match changed.state {
            TransactionState::Ongoing | TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
                self.open_transactions.insert(changed.transactional_id.clone(), changed.partitions.clone());
            }
            _ => drop(self.open_transactions.remove(&changed.transactional_id)),
        }
        match changed.state {
            TransactionState::CompleteCommit => self.mark(Mark::TransactionCommitted),
            TransactionState::CompleteAbort => self.mark(Mark::TransactionAborted),
            _ => {}
        }
        match self.producers.get_mut(&changed.transactional_id) {
            Some(former) if *former < changed.producer => {
                *former = changed.producer;
                self.mark(Mark::ProducerIdReplaced);
            }
            Some(_) => {}
            None => {
                self.producers.insert(changed.transactional_id.clone(), changed.producer);
            }
        }
    }

    fn group_changed(&mut self, at: SimTime, node: NodeId, changed: &GroupChanged) {
        let GroupChanged { ref group, epoch, state, .. } = *changed;
        let former = self.groups.get(group).copied();
        let is_stable = state == GroupState::Stable;
        let before = former.and_then(|former| former.stable_epoch);
        let stable_epoch = if is_stable { Some(epoch) } else { before };
        self.groups.insert(group.clone(), GroupView { epoch, state, stable_epoch });
        if is_stable && before.is_some_and(|before| epoch > before) {
            self.mark(Mark::Rebalance);
        }
        // A new coordinator repeats what the former one has reported.
        let is_new =
            if is_stable { before != stable_epoch } else { former.is_some_and(|former| former.state != state) };
        if is_new {
            self.keep(at, node, None, What::Observed(changed.clone().into()));
        }
    }

    fn log(&mut self, partition: TopicIdPartition, node: NodeId) -> &mut LogView {
        self.partitions.entry(partition).or_default().logs.entry(node).or_default()
    }

    fn partition_changed(&mut self, at: SimTime, node: NodeId, changed: &PartitionChanged) {
        let PartitionChanged { partition, leader, leader_epoch, partition_epoch, isr, replicas, unclean, .. } = changed;
        let known = self.partitions.entry(*partition).or_default();
        let is_new = known.replicas.is_empty();
        if !is_new && *partition_epoch <= known.partition_epoch {
            return;
        }
        let (old_leader, old_epoch, old_isr) = (known.leader, known.leader_epoch, std::mem::take(&mut known.isr));
        known.leader = *leader;
        known.leader_epoch = *leader_epoch;
        known.partition_epoch = *partition_epoch;
        known.isr = isr.to_vec();
        known.eligible = [&changed.elr[..], &changed.last_known_elr].concat();
        let moving = [changed.adding.to_vec(), changed.removing.to_vec()];
        let is_reassigned = known.replicas != **replicas || known.moving != moving;
        known.reassigned += u64::from(is_reassigned);
        (known.replicas, known.moving) = (replicas.to_vec(), moving);
        if is_new {
            return;
        }
        if *leader_epoch > old_epoch {
            self.mark(Mark::EpochBumped);
        }
        let is_of_groups = self.topic_id(CoordinatorKind::Group.topic()) == Some(partition.topic);
        if is_of_groups && isr.len() > old_isr.len() {
            self.groups_replicated = Some(Duration::from_nanos(moment(at).0));
        }
        // A leader is replaced because it has left the ISR, so that comes first.
        if isr[..] != old_isr[..] {
            self.keep(at, node, Some(*partition), What::IsrChanged { from: old_isr.clone(), to: isr.to_vec() });
        }
        if *leader != old_leader {
            if leader.is_some() {
                self.mark(Mark::LeaderElected);
            }
            let (from, to, leader_epoch, unclean) = (old_leader, *leader, *leader_epoch, *unclean);
            self.keep(at, node, Some(*partition), What::LeaderChanged { from, to, leader_epoch, unclean });
        }
        if is_reassigned && changed.adding.is_empty() && changed.removing.is_empty() {
            self.keep(at, node, Some(*partition), What::MoveEnded { replicas: replicas.to_vec() });
        }
        if *unclean {
            self.mark(Mark::UncleanLeaderElected);
        } else if leader.is_some_and(|leader| !old_isr.contains(&leader)) && !is_reassigned {
            self.mark(Mark::EligibleLeaderElected);
        }
        if isr.len() < old_isr.len() {
            self.mark(Mark::IsrShrunk);
        } else if isr.len() > old_isr.len() {
            self.mark(Mark::IsrExpanded);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::Uuid;

    const PARTITION: TopicIdPartition = TopicIdPartition { topic: Uuid(7), partition: 0 };

    fn changed(leader: Option<i32>, leader_epoch: i32, partition_epoch: i32, isr: &[i32]) -> Observation {
        Observation::PartitionChanged(PartitionChanged {
            partition: PARTITION,
            leader: leader.map(NodeId),
            leader_epoch: LeaderEpoch(leader_epoch),
            partition_epoch: PartitionEpoch(partition_epoch),
            isr: isr.iter().map(|id| NodeId(*id)).collect(),
            replicas: [1, 2, 3].map(NodeId).into(),
            adding: Box::default(),
            removing: Box::default(),
            elr: Box::default(),
            last_known_elr: Box::default(),
            unclean: false,
        })
    }

    #[test]
    fn a_broker_is_not_active_from_its_shutdown_until_its_next_process_is_unfenced() {
        let (broker, mut view) = (NodeId(1), View::default());
        let mut is_active_after = |fact: Observation| {
            view.observe(SimTime::from_secs(11), NodeId(101), &fact);
            view.is_active(broker)
        };
        let shutdown = |broker_epoch| broker_types::observation::BrokerShuttingDown { broker, broker_epoch }.into();
        for broker_epoch in [5, 9].map(BrokerEpoch) {
            assert!(!is_active_after(BrokerRegistered { broker, broker_epoch }.into()));
            assert!(is_active_after(BrokerUnfenced { broker, broker_epoch }.into()));
            assert!(is_active_after(shutdown(BrokerEpoch(1))), "a late report about a former process");
            assert!(!is_active_after(shutdown(broker_epoch)));
        }
    }

    #[test]
    fn a_broker_is_settled_once_its_current_process_is_unfenced() {
        let (broker, controller) = (NodeId(1), NodeId(101));
        let registered = |epoch| {
            let broker_epoch = BrokerEpoch(epoch);
            [BrokerRegistered { broker, broker_epoch }.into(), BrokerUnfenced { broker, broker_epoch }.into()]
        };
        let mut view = View::default();
        let observe = |view: &mut View, epoch| {
            registered(epoch).iter().for_each(|fact| view.observe(SimTime::from_secs(11), controller, fact));
            view.settled.contains(&broker)
        };
        assert!(observe(&mut view, 5));
        view.stopped(broker);
        assert!(!observe(&mut view, 5), "the former process was reported late");
        assert!(observe(&mut view, 9));
    }

    #[test]
    fn elections_and_changes_of_the_isr_are_marks() {
        let mut view = View::default();
        view.observe(SimTime::from_secs(11), NodeId(101), &changed(Some(1), 0, 0, &[1, 2, 3]));
        assert!(view.marks.is_empty(), "creation is not an election");
        view.observe(SimTime::from_secs(12), NodeId(102), &changed(Some(2), 1, 1, &[2, 3]));
        assert_eq!(view.marks[&Mark::LeaderElected], 1);
        assert_eq!(view.marks[&Mark::IsrShrunk], 1);
        view.observe(SimTime::from_secs(13), NodeId(101), &changed(Some(1), 0, 0, &[1, 2, 3]));
        assert_eq!(view.partitions[&PARTITION].leader, Some(NodeId(2)), "an older registration is ignored");
    }
}
