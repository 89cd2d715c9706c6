//! The white box: checks what brokers and controllers report, while the run goes on.

mod operations;
mod removals;
mod voters;

use crate::answer::Answer;
use crate::calls::{Call, FetchedPartition, Received, Sent};
use crate::conditions::{Conditions, Surroundings};
use crate::context::{Context, Excuse, Loss, LossKind};
use crate::coordinator_answers::CoordinatorAnswers;
use crate::coordinator_losses::CoordinatorLosses;
use crate::end_state::{ClientFailure, ClientRole, EndState};
use crate::exchanges::Exchange;
use crate::fencing::Fencing;
use crate::findings::{Findings, Source};
use crate::groups::Groups;
use crate::history::{SimTime, ValueId};
use crate::isr::directories::Directories;
use crate::isr::eligible::EligibleLeaders;
use crate::isr::proposals::Proposals;
use crate::isr::reassignments::Reassignments;
use crate::isr::registrations::Registrations;
use crate::ledger::{LedgerEntry, Lost, Reason};
use crate::queries::Queries;
use crate::registry::{Evidence, LOG_MATCHING, METADATA_LOG_MATCHING};
use crate::replication::cleanup;
use crate::replication::deposed::Deposed;
use crate::replication::partitions::Partitions;
use crate::replication::quorum::Quorum;
use crate::replication::replica_set::ReplicaSet;
use crate::stability::Stability;
use crate::timeouts::Timeouts;
use crate::transactions::Transactions;
use crate::verdict::CheckResult;
use broker_types::lean::{LeanCollect, LeanSort};
use broker_types::observation::{
    Appended, BecameFollower, BecameLeader, PartitionChanged, QuorumFollower, QuorumLeader,
};
use broker_types::{
    CoordinatorKind, ErrorCode, Mark, NodeId, Observation, Offset, ProducerEpoch, ProducerId, ReplicaRole,
    TopicIdPartition,
};
use std::collections::BTreeMap;

/// Checks every observation as it comes. The rules hold for any implementation of Kafka's protocol.
#[derive(Clone, Debug)]
pub struct WhiteBox {
    ctx: Context,
    findings: Findings,
    partitions: Partitions,
    registrations: Registrations,
    reassignments: Reassignments,
    proposals: Proposals,
    directories: Directories,
    eligible: EligibleLeaders,
    quorum: Quorum,
    deposed: Deposed,
    groups: Groups,
    coordinator_answers: CoordinatorAnswers,
    transactions: Transactions,
    stability: Stability,
    queries: Queries,
    timeouts: Timeouts,
    surroundings: Surroundings,
    coordinator_losses: CoordinatorLosses,
    fencing: Fencing,
    retries: Vec<LedgerEntry>,
    /// The time of the latest observation.
    latest: SimTime,
}

impl WhiteBox {
    /// Of the context, the white box reads the configuration and the names. Both may be completed later through
    /// [`Self::context_mut`]. It learns the names of topics from observations, too.
    #[must_use]
    pub fn new(ctx: Context) -> Self {
        WhiteBox {
            ctx,
            findings: Findings::of(Evidence::WhiteBox),
            partitions: Partitions::default(),
            registrations: Registrations::default(),
            reassignments: Reassignments::default(),
            proposals: Proposals::default(),
            directories: Directories::default(),
            eligible: EligibleLeaders::default(),
            quorum: Quorum::default(),
            deposed: Deposed::default(),
            groups: Groups::default(),
            coordinator_answers: CoordinatorAnswers::default(),
            transactions: Transactions::default(),
            stability: Stability::default(),
            queries: Queries::default(),
            timeouts: Timeouts::default(),
            surroundings: Surroundings::default(),
            coordinator_losses: CoordinatorLosses::default(),
            fencing: Fencing::default(),
            retries: Vec::new(),
            latest: SimTime::default(),
        }
    }

    /// The context, to add topics as they are created.
    pub fn context_mut(&mut self) -> &mut Context {
        &mut self.ctx
    }

    #[must_use]
    pub fn context(&self) -> &Context {
        &self.ctx
    }

    /// Checks what `node` reported. Its `incarnation` increases with every start.
    pub fn observe(&mut self, at: SimTime, node: NodeId, incarnation: u32, fact: &Observation) {
        self.latest = at;
        self.timeouts.check(&self.ctx, &self.surroundings, &self.partitions, at, &mut self.findings);
        self.note_fencing(at, fact);
        self.fencing.observe(at, fact);
        self.queries.observe(at, node, &self.coordinator_losses, fact);
        self.coordinator_answers.observe(Source { ctx: &self.ctx, at, node, incarnation }, &mut self.findings, fact);
        if !self.coordinator_losses.observe(at, node, fact) {
            return;
        }
        if let Observation::GroupChanged(fact) = fact {
            let generations = self.ctx.generations.entry(fact.group.as_str().to_owned()).or_default();
            if generations.last().is_none_or(|(_, last)| *last != fact.epoch) {
                generations.push((at, fact.epoch));
            }
            if fact.state == broker_types::GroupState::Dead {
                self.ctx.deleted_groups.push((fact.group.as_str().to_owned(), at));
            }
        }
        if let Observation::TopicCreated(topic) = fact {
            self.ctx.topics.insert(topic.topic, topic.name.as_str().to_owned());
            return;
        }
        let source = Source { ctx: &self.ctx, at, node, incarnation };
        let (out, partitions) = (&mut self.findings, &mut self.partitions);
        self.stability.observe(source, fact);
        self.directories.observe(source, out, fact);
        self.directories.check_bad_disks(source, out, &self.surroundings, &self.registrations);
        self.directories.check_leaders(source, out, &self.surroundings, &self.registrations);
        self.deposed.observe(source, out, self.surroundings.conditions(), fact);
        self.timeouts.observe(source, partitions, &self.coordinator_losses, fact);
        match fact {
            Observation::Appended(fact) => self.appended(at, node, incarnation, fact),
            Observation::HighWatermark(fact) => {
                let set = partitions.get(fact.partition);
                set.high_watermark_moved(source, out, fact);
                if fact.role == ReplicaRole::Leader && set.coordinator.is_some() {
                    self.transactions.committed(source, out, fact, &self.coordinator_losses);
                }
                if set.is_registered_leader(node) {
                    set.progressed(&self.ctx, &self.surroundings, at, out);
                }
                if fact.partition == TopicIdPartition::METADATA && fact.high_watermark < set.highest_watermark {
                    partitions.sets.iter_mut().for_each(|set| set.replayed(node, fact.high_watermark, at));
                }
            }
            Observation::Acknowledged(fact) => {
                partitions.get(fact.partition).acknowledged(source, out, fact);
                self.transactions.acknowledged(source, out, fact, &self.coordinator_losses);
            }
            Observation::LogLoaded(fact) => partitions.get(fact.partition).loaded(source, out, fact),
            Observation::Truncated(fact) => partitions.get(fact.partition).truncated(source, out, fact),
            Observation::LogStart(fact) => {
                partitions.get(fact.partition).log_start_moved(source, out, fact);
                let start = self.ctx.log_starts.entry(fact.partition).or_default();
                *start = fact.log_start.max(*start);
            }
            Observation::SegmentsDeleted(fact) => {
                cleanup::segments_deleted(source, out, partitions.get(fact.partition), fact);
            }
            Observation::Cleaned(fact) => {
                cleanup::cleaned(source, out, partitions.get(fact.partition), fact);
                partitions.get(fact.partition).cleaned(source, fact.until);
                let until = self.ctx.cleaned_below.entry(fact.partition).or_default();
                *until = fact.until.max(*until);
            }
            Observation::SnapshotWritten(fact) => partitions.get(fact.partition).has_snapshot(source, fact.end),
            Observation::SnapshotLoaded(fact) => partitions.get(fact.partition).snapshot_loaded(source, fact),

            Observation::BecameLeader(fact) => {
                self.registrations.became_leader(source, fact);
                let set = partitions.get(fact.partition);
                set.informed(&self.ctx, &self.surroundings, node, at);
                if let Some(((since, reason), kind)) = set.became_leader(source, out, fact).zip(set.coordinator) {
                    // The coordinator starts from an older state. All rules hold again from there.
                    let (losses, home) = (&mut self.coordinator_losses, (kind, fact.partition.partition));
                    losses.gave_up(at, home, since, reason);
                    losses.groups_in(home).for_each(|group| self.groups.forget(group, set.differs_by_cleaning));
                    losses.transactions_in(home).for_each(|id| self.transactions.forget(id));
                }
                self.transactions.became_leader(node, fact.partition, set.terms.lost_at(at));
                let copied_from = set.copied_from(node);
                if copied_from > Offset::ZERO || self.ctx.copied_from.contains_key(&fact.partition) {
                    self.ctx.copied_from.entry(fact.partition).or_default().push((fact.start, copied_from));
                }
            }
            Observation::BecameFollower(fact) => {
                let set = partitions.get(fact.partition);
                set.informed(&self.ctx, &self.surroundings, node, at);
                set.became_follower(source, fact);
            }
            Observation::ReplicaRemoved(fact) => {
                self.reassignments.replica_removed(source, out, fact);
                partitions.get(fact.partition).replica_removed(source);
            }
            Observation::ReplicaOffline(fact) => partitions.get(fact.partition).node_down(node, at),
            Observation::ReplicaDamaged(fact) => {
                self.eligible.node_started(node, false);
                self.reassignments.allow_removal(fact.partition, node);
                self.directories.replica_damaged(source, out, fact);
                partitions.get(fact.partition).node_lost(node, false);
            }
            // Its registration lacks a directory, like that of a broker that has lost one.
            Observation::DirectoryOffline(_) => self.eligible.node_started(node, false),
            Observation::IsrProposed(fact) => {
                self.proposals.proposed(source, out, partitions.get(fact.partition), fact);
            }
            Observation::IsrCommitted(fact) => {
                let set = partitions.get(fact.partition);
                set.informed(&self.ctx, &self.surroundings, node, at);
                set.isr_committed(node, &fact.isr);
                let registered = self.registrations.committed(fact.partition, fact.partition_epoch);
                Proposals::committed(source, out, fact, registered);
            }
            Observation::PartitionChanged(fact) => self.partition_changed(at, node, incarnation, fact),
            Observation::FeatureChanged(fact) => self.eligible.feature_changed(fact),
            Observation::TopicDeleted(fact) => {
                self.registrations.topic_deleted(fact);
                self.transactions.topic_deleted(fact.topic);
                let deleted = partitions.sets.iter_mut().filter(|set| set.id().topic == fact.topic);
                deleted.for_each(ReplicaSet::deleted);
            }
            Observation::BrokerRegistered(fact) => {
                self.registrations.broker_registered(source, out, fact);
                self.proposals.broker_registered(fact);
            }
            Observation::BrokerFenced(fact) => self.registrations.broker_fenced(source, out, fact),
            Observation::BrokerUnfenced(fact) => self.registrations.broker_unfenced(source, out, fact),
            Observation::BrokerUnregistered(fact) => self.registrations.broker_unregistered(source, out, fact.broker),
            Observation::BrokerShuttingDown(fact) => self.registrations.shutting_down(fact),
            Observation::ControllerAnswered(fact) => {
                partitions.get(TopicIdPartition::METADATA).controller_answered(source, out, fact);
            }

            Observation::MetadataContradicted(fact) => {
                partitions.get(TopicIdPartition::METADATA).contradicted(source, out, fact);
            }
            Observation::QuorumEpoch(fact) => self.quorum.entered(source, out, fact),
            Observation::QuorumVote(fact) => self.quorum.voted(source, out, fact),
            Observation::QuorumProspective(fact) => self.quorum.became_prospective(source, out, fact),
            Observation::QuorumCandidate(fact) => {
                let voters = partitions.get(TopicIdPartition::METADATA).voters_of(&self.ctx, node);
                self.quorum.became_candidate(source, out, fact, &voters);
            }
            Observation::QuorumVoters(fact) => {
                partitions.get(TopicIdPartition::METADATA).voters_appended(source, out, fact);
            }
            Observation::QuorumLeader(QuorumLeader { epoch, start }) => {
                let partition = TopicIdPartition::METADATA;
                self.quorum.became_leader(source, out, *epoch, &partitions.get(partition).voters_of(&self.ctx, node));
                self.surroundings.controller_elected(at, node);
                let fact = BecameLeader { partition, leader_epoch: *epoch, start: *start, isr: Box::default() };
                partitions.get(partition).became_leader(source, out, &fact);
            }
            Observation::QuorumFollower(QuorumFollower { epoch, leader }) => {
                self.quorum.has_leader(source, out, *epoch, *leader);
                if self.surroundings.is_searching(node) {
                    for set in &mut partitions.sets {
                        set.check_progress(&self.ctx, &self.surroundings, at, out);
                        set.found_controller(node, at);
                    }
                }
                self.surroundings.controller_found(node, *leader);
                let partition = TopicIdPartition::METADATA;
                let fact = BecameFollower { partition, leader_epoch: *epoch, leader: Some(*leader) };
                partitions.get(partition).became_follower(source, &fact);
            }
            Observation::QuorumResigned(fact) => {
                self.quorum.resigned(source, out, fact);
                partitions.get(TopicIdPartition::METADATA).stopped_leading(node, at);
            }

            Observation::CoordinatorLoaded(fact) => {
                self.groups.coordinator_loaded(source, out, fact);
                let groups = self.coordinator_losses.groups_in((fact.kind, fact.partition));
                let home = (Some(fact.kind), fact.partition);
                let set = partitions.sets.iter().find(|set| (set.coordinator, set.id().partition) == home);
                let has_committed = |epochs| set.is_some_and(|set| set.has_committed_in(epochs));
                let deleted = groups.filter(|group| self.groups.reloaded(group, fact.leader_epoch, has_committed));
                for group in deleted.cloned().collect::<Vec<_>>() {
                    self.coordinator_losses.emptied(at, &group);
                    self.ctx.deleted_groups.push((group.as_str().to_owned(), at));
                }
            }
            Observation::GroupDeleting(fact) => self.groups.deleting(&fact.group),
            Observation::Mark(Mark::ReplicationThrottled) => self.surroundings.throttled(at, node),
            Observation::Mark(Mark::OffsetExpired) => self.coordinator_losses.offsets_expired(at, node),
            Observation::CoordinatorUnloaded(fact) => self.groups.coordinator_unloaded(source, fact),
            Observation::GroupChanged(fact) => self.groups.group_changed(source, out, fact),
            Observation::MemberChanged(fact) => self.groups.member_changed(source, out, fact),
            Observation::MemberGone(fact) => self.groups.member_gone(node, fact),
            Observation::OffsetCommitted(fact) => self.groups.offset_committed(source, out, fact),
            Observation::TransactionChanged(fact) => {
                self.groups.check_active(source, out, CoordinatorKind::Transaction, fact.coordinator_epoch);
                self.transactions.changed(source, out, fact, &self.coordinator_losses);
            }
            Observation::TransactionMarker(fact) => {
                self.transactions.marker_written(source, out, fact, &self.coordinator_losses);
            }

            // No check needs the others.
            _ => {}
        }
        if matches!(fact, Observation::QuorumVoters(_) | Observation::HighWatermark(_))
            && fact.partition().is_none_or(|partition| partition == TopicIdPartition::METADATA)
        {
            self.note_voters(at);
        }
    }

    fn appended(&mut self, at: SimTime, node: NodeId, incarnation: u32, fact: &Appended) {
        let source = Source { ctx: &self.ctx, at, node, incarnation };
        let set = self.partitions.get(fact.partition);
        let is_new = set.appended(source, &mut self.findings, fact);
        set.progressed(&self.ctx, &self.surroundings, at, &mut self.findings);
        match fact.role {
            ReplicaRole::Leader => {
                self.transactions.appended(source, &mut self.findings, set, fact, &self.coordinator_losses);
            }
            ReplicaRole::Follower if is_new => self.transactions.copied(at, fact),
            ReplicaRole::Follower => {}
        }
        if is_new {
            let most = if self.ctx.max_batches == 0 { Context::BATCHES } else { self.ctx.max_batches };
            self.partitions.count_batch(most);
        }
    }

    fn partition_changed(&mut self, at: SimTime, node: NodeId, incarnation: u32, fact: &PartitionChanged) {
        let source = Source { ctx: &self.ctx, at, node, incarnation };
        let old = self.registrations.current(fact.partition);
        let is_proposed = old.is_some_and(|old| self.proposals.end_reassignment(old, fact));
        if is_proposed {
            self.eligible.joined(fact.partition, &fact.isr);
        }
        if let Some(change) =
            self.registrations.partition_changed(source, &mut self.findings, fact, &self.eligible, is_proposed)
        {
            self.reassignments.partition_changed(source, &mut self.findings, fact);
            let older_metadata = self.partitions.get(TopicIdPartition::METADATA).highest_watermark;
            let set = self.partitions.get(fact.partition);
            self.proposals.partition_changed(source, &mut self.findings, set, &change);
            self.eligible.partition_changed(source, &mut self.findings, set, fact);
            set.elections.has_eligible_leaders = self.eligible.is_enabled();
            set.partition_changed(
                source,
                fact,
                change.candidate,
                change.may_be_unclean(source.ctx),
                change.is_proposed,
            );
            set.check_progress(&self.ctx, &self.surroundings, at, &mut self.findings);
            set.registered(at, older_metadata, fact);
            self.surroundings.registered();
            set.progressed(&self.ctx, &self.surroundings, at, &mut self.findings);
            if let Some(kind) = set.coordinator {
                self.partitions.homes.entry((kind, fact.partition.partition)).or_insert(fact.partition);
                self.coordinator_losses.partition_exists((kind, fact.partition.partition));
            }
            if fact.unclean {
                self.unclean_election_ended(fact.partition);
            }
        }
    }

    /// What works in the cluster has changed, or may have changed.
    pub fn conditions_changed(&mut self, at: SimTime, conditions: &Conditions) {
        if self.surroundings.conditions() != conditions {
            self.deposed.check_voters(&self.ctx, &mut self.findings, self.surroundings.conditions(), at);
            self.check_progress(at);
            self.surroundings.change(at, conditions.clone());
        }
    }

    /// Notes which brokers are fenced. A leader waits for a replica outside the ISR only while it is not.
    fn note_fencing(&mut self, at: SimTime, fact: &Observation) {
        let (broker, is_fenced) = match fact {
            Observation::BrokerRegistered(fact) => (fact.broker, true),
            Observation::BrokerFenced(fact) => (fact.broker, true),
            Observation::BrokerUnregistered(fact) => (fact.broker, true),
            Observation::BrokerUnfenced(fact) => (fact.broker, false),
            _ => return,
        };
        self.check_progress(at);
        self.surroundings.fencing_changed(at, broker, is_fenced);
    }

    /// The disk of a voter has the metadata log up to `end`, exclusive. A leader's high watermark is compared with the latest such
    /// report of each voter.
    pub fn metadata_is_safe(&mut self, voter: NodeId, end: Offset) {
        self.partitions.get(TopicIdPartition::METADATA).safe_ends.insert(voter, end);
    }

    /// A client received a response, or gave up waiting for one.
    pub fn exchanged(&mut self, exchange: &Exchange) {
        crate::exchanges::check(&self.ctx, &self.surroundings, &mut self.findings, exchange);
    }

    /// A client sent a request.
    pub fn sent(&mut self, at: SimTime, request: Sent) {
        match request {
            Sent::Instance { group, instance, member } => self.fencing.claimed(at, group, instance, member),
            Sent::Offsets { group, producer } => self.coordinator_losses.offsets_sent(producer, group),
            request => self.timeouts.sent(at, request),
        }
    }

    /// Checks what a client received.
    pub fn received(&mut self, call: Call, received: &Received) {
        let (ctx, out) = (&self.ctx, &mut self.findings);
        let home = |group: &str| self.partitions.home(self.coordinator_losses.home(CoordinatorKind::Group, group));
        match received {
            Received::Records(fetched) => {
                self.stability.fetched(ctx, out, call, fetched);
                let &FetchedPartition { partition, log_start, high_watermark, .. } = fetched;
                let answer = Answer::Bounds { partition, log_start, high_watermark };
                self.queries.check(ctx, out, &self.stability, call, &answer);
            }
            Received::Answer(answer) => self.queries.check(ctx, out, &self.stability, call, answer),
            Received::PendingOffset { group, .. } | Received::StableOffset { group, .. } => {
                let Some(home) = home(group.as_str()) else { return };
                self.stability.coordinator_answered(ctx, out, call, home, received);
            }
            Received::FromCoordinator(answer) => self.coordinator_answers.check(ctx, out, call, answer),
            Received::Heartbeat { group, .. } | Received::RebalancePhase { group, .. } => {
                let Some(home) = home(group.as_str()) else { return };
                self.timeouts.coordinator_answered(ctx, &self.surroundings, out, call, home, received);
            }
        }
    }

    fn check_progress(&mut self, at: SimTime) {
        for set in &mut self.partitions.sets {
            set.check_progress(&self.ctx, &self.surroundings, at, &mut self.findings);
        }
    }

    /// A process of `node` started. `is_clean`: it is the first one, or the one before was registered and shut down cleanly.
    pub fn node_started(&mut self, node: NodeId, is_clean: bool) {
        self.eligible.node_started(node, is_clean);
        self.directories.node_down(node);
        // The last process may have ended by itself.
        self.queries.node_down(self.latest, node);
    }

    /// A fault has changed or hidden files of a replica. Its broker may take it offline; that allows no loss.
    pub fn files_damaged(&mut self, node: NodeId, partition: TopicIdPartition) {
        self.directories.damaged.insert((node, partition));
    }

    /// A file that an operator has put into a log directory was looked for.
    pub fn foreign_file_checked(&mut self, node: NodeId, path: &str, is_kept: bool) {
        self.findings.opportunity(crate::registry::LOG_DIRECTORIES, 1);
        if !is_kept {
            let evidence =
                || vec![format!("{} has removed {path}, which an operator had put there", self.ctx.node_name(node))];
            self.findings.find(crate::registry::LOG_DIRECTORIES, &self.ctx, None, None, evidence);
        }
    }

    /// The process of `node` was asked to shut down.
    pub fn node_stopping(&mut self, node: NodeId) {
        self.queries.node_stopping(self.latest, node);
    }

    /// The process of `node` ended. Its page cache is kept.
    pub fn node_down(&mut self, node: NodeId, at: SimTime) {
        self.groups.node_down(node);
        self.queries.node_down(at, node);
        self.deposed.node_down(node);
        for set in &mut self.partitions.sets {
            set.node_down(node, at);
        }
    }

    /// `node` may have lost bytes that it had written. A power loss and a disk wipe also end its process.
    pub fn node_lost(&mut self, node: NodeId, at: SimTime, kind: LossKind) {
        self.replicas_lost(node, at, kind, &|_| true);
    }

    /// Like [`Self::node_lost`], if only the logs of some partitions are hit, such as those in one log directory.
    pub fn replicas_lost(
        &mut self,
        node: NodeId,
        at: SimTime,
        kind: LossKind,
        is_hit: &dyn Fn(TopicIdPartition) -> bool,
    ) {
        self.ctx.losses.push(Loss { node, at, kind });
        for set in self.partitions.sets.iter_mut().filter(|set| is_hit(set.id())) {
            let rules = self.ctx.rules(set.id());
            if kind == LossKind::PowerLoss {
                set.terms.lost_power(node);
            }
            if set.id() == TopicIdPartition::METADATA {
                // The quorum syncs before it counts a vote or a record, so only the loss of a disk costs it anything.
                if kind == LossKind::DiskWipe && self.ctx.voters.contains(&node) {
                    set.voter_wiped(node);
                }
            } else if kind == LossKind::DiskWipe || kind == LossKind::PowerLoss && !rules.flush_before_ack {
                set.elections.lost_bytes(node);
            }
            set.node_lost(node, kind == LossKind::DiskWipe);
        }
        if kind == LossKind::DiskWipe && is_hit(TopicIdPartition::METADATA) {
            self.quorum.node_wiped(node);
            self.note_voters(at);
        }
        if matches!(kind, LossKind::PowerLoss | LossKind::DiskWipe) {
            self.node_down(node, at);
        }
    }

    /// Whether a fault can be the cause of a client's fatal error. With transaction version 2, the state of a transaction
    /// contradicts its client only after the coordinator has aborted it, or at a deposed coordinator.
    #[must_use]
    pub fn can_follow_from_fault(&self, failure: &ClientFailure) -> bool {
        match &failure.role {
            ClientRole::Producer(id)
                if failure.code == ErrorCode::InvalidTxnState && self.ctx.transaction_version.0 >= 2 =>
            {
                self.coordinator_losses.has_aborted(&id.as_str().into(), failure.since, failure.at)
                    || self.had_unreported_state(failure)
            }
            _ => self.fencing.has_displaced(failure) || self.had_unreported_state(failure),
        }
    }

    /// Whether the error can come from a deposed coordinator, or from a deletion that a crashed one did not report.
    fn had_unreported_state(&self, failure: &ClientFailure) -> bool {
        let is_deletion = matches!(failure.code, ErrorCode::GroupIdNotFound | ErrorCode::InvalidProducerIdMapping);
        let home = match &failure.role {
            ClientRole::Producer(id) => self.coordinator_losses.home(CoordinatorKind::Transaction, id),
            ClientRole::Member(group) if is_deletion => {
                self.coordinator_losses.home(CoordinatorKind::Group, group.as_str())
            }
            ClientRole::Member(_) => return false,
        };
        self.partitions.home(home).is_some_and(|set| {
            let (from, to) = (failure.since, failure.at);
            set.terms.had_deposed_leader(from, to) || is_deletion && set.terms.changed_leader(from, to)
        })
    }

    /// A client sent EndTxn.
    pub fn end_requested(&mut self, producer: ProducerId, epoch: ProducerEpoch, commit: bool) {
        self.coordinator_losses.end_requested(producer, epoch, commit);
        self.coordinator_answers.end_requested(producer, epoch);
    }

    /// A producer without idempotence sent the batch with these values again.
    pub fn batch_repeated(&mut self, at: SimTime, values: Vec<ValueId>) {
        self.retries.push(LedgerEntry::instant(at, Reason::Retry, Lost::Attempt { values }));
    }

    /// What was lost so far in ways that Kafka allows, in order of time. The other checks need it as [`Context::ledger`].
    #[must_use]
    pub fn ledger(&self) -> Vec<LedgerEntry> {
        let mut ledger = Vec::new();
        self.partitions.sets.iter().for_each(|set| set.list_losses(&self.ctx, &mut ledger));
        self.coordinator_losses.list(&self.partitions.sets, &mut ledger);
        ledger.extend_from_slice(&self.retries);
        ledger.lean_sort_by_key(|entry| entry.at);
        ledger
    }

    /// The losses of [`Self::ledger`] as periods in which whole partitions are excused, for [`Context::excuses`].
    #[must_use]
    pub fn excuses(&self) -> BTreeMap<TopicIdPartition, Vec<Excuse>> {
        let mut excuses: BTreeMap<_, _> = self.partitions.sets.iter().map(|set| (set.id(), Vec::new())).lean_collect();
        for (partition, excuse) in self.ledger().iter().filter_map(LedgerEntry::as_excuse) {
            excuses.entry(partition).or_default().push(excuse);
        }
        excuses
    }

    /// Ends the run: compares the disks with the observations, and returns the result of every check.
    #[must_use]
    pub fn finish(mut self, end: &EndState) -> Vec<CheckResult> {
        self.check_progress(self.latest);
        for partition in &end.partitions {
            let set = self.partitions.get(partition.partition);
            set.check_disks(&self.ctx, &mut self.findings, &partition.replicas);
        }
        self.registrations.finish(&self.ctx, &mut self.findings, &end.images);
        for set in &self.partitions.sets {
            set.count(&mut self.findings);
        }
        if self.partitions.is_over_budget {
            self.findings.unknown(LOG_MATCHING);
            self.findings.unknown(METADATA_LOG_MATCHING);
        }
        self.findings.into_results()
    }
}
