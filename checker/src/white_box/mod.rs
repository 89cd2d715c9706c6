//! The white box: checks what brokers and controllers report, while the run goes on.

mod coordinators;
mod grants;
mod lag;
mod metadata;
mod operations;
mod probes;
mod recovery;
mod removals;
mod replicas;
mod shares;
mod states;
mod tiers;
mod voters;

use crate::evidence::answer::Answer;
use crate::evidence::calls::{Call, FetchedPartition, Received, Sent};
use crate::evidence::conditions::{Conditions, Surroundings};
use crate::evidence::context::{Context, Excuse, Loss, LossKind};
use crate::evidence::end_state::{ClientFailure, ClientRole, EndState};
use crate::evidence::history::{SimTime, ValueId};
use crate::evidence::ledger::{LedgerEntry, Lost, Reason};
use crate::evidence::summary::Lineage;
use crate::findings::{Findings, Source};
use crate::guarantees::fencing::Fencing;
use crate::invariants::claims::Claims;
use crate::invariants::exchanges::Exchange;
use crate::invariants::fault_free::{Calm, Case};
use crate::invariants::isr::directories::Directories;
use crate::invariants::isr::eligible::EligibleLeaders;
use crate::invariants::isr::proposals::Proposals;
use crate::invariants::isr::reassignments::Reassignments;
use crate::invariants::isr::registrations::Registrations;
use crate::invariants::queries::Queries;
use crate::invariants::recovery::Recovery;
use crate::invariants::replication::deposed::Deposed;
use crate::invariants::replication::partitions::Partitions;
use crate::invariants::replication::quorum::Quorum;
use crate::invariants::stability::{self, PendingOffsets};
use crate::invariants::timeouts::Timeouts;
use crate::log_history::coordinator_losses::CoordinatorLosses;
use crate::log_history::reach::Reach;
use crate::registry::{Evidence, LOG_MATCHING, METADATA_LOG_MATCHING};
use crate::verdict::CheckResult;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{
    CoordinatorKind, ErrorCode, NodeId, Observation, Offset, ProducerEpoch, ProducerId, TopicIdPartition,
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
    claims: Claims,
    past: grants::Past,
    directories: Directories,
    /// See [`Self::folder_lost`].
    lost_folders: LeanSet<(NodeId, String)>,
    with_dropped_directory: LeanSet<NodeId>,
    eligible: EligibleLeaders,
    quorum: Quorum,
    deposed: Deposed,
    coordinators: coordinators::Coordinators,
    pending_offsets: PendingOffsets,
    queries: Queries,
    shares: shares::Shares,
    without_store: tiers::WithoutStore,
    calm: Calm,
    timeouts: Timeouts,
    recovery: Recovery,
    surroundings: Surroundings,
    coordinator_losses: CoordinatorLosses,
    fencing: Fencing,
    retries: Vec<LedgerEntry>,
    /// Until when the threads of each node were delayed, and how far it could lag then.
    lags: LeanMap<NodeId, (SimTime, std::time::Duration)>,
    /// The time of the latest observation.
    latest: SimTime,
}

impl WhiteBox {
    /// Of the context, the white box reads the configuration and the names. Both may be completed later through
    /// [`Self::context_mut`]. It learns the names of topics from observations, too.
    #[must_use]
    pub fn new(ctx: Context) -> Self {
        WhiteBox {
            ctx: Context { stops: Some(Vec::new()), ..ctx },
            findings: Findings::of(Evidence::WhiteBox),
            partitions: Partitions::default(),
            registrations: Registrations::default(),
            reassignments: Reassignments::default(),
            proposals: Proposals::default(),
            claims: Claims::default(),
            past: grants::Past::default(),
            directories: Directories::default(),
            lost_folders: LeanSet::new(),
            with_dropped_directory: LeanSet::new(),
            eligible: EligibleLeaders::default(),
            quorum: Quorum::default(),
            deposed: Deposed::default(),
            coordinators: coordinators::Coordinators::default(),
            pending_offsets: PendingOffsets::default(),
            queries: Queries::default(),
            shares: shares::Shares::default(),
            without_store: tiers::WithoutStore::default(),
            calm: Calm::default(),
            timeouts: Timeouts::default(),
            recovery: Recovery::default(),
            surroundings: Surroundings::default(),
            coordinator_losses: CoordinatorLosses::default(),
            fencing: Fencing::default(),
            retries: Vec::new(),
            lags: LeanMap::new(),
            latest: SimTime::default(),
        }
    }

    /// The context, to add topics as they are created.
    pub fn context_mut(&mut self) -> &mut Context {
        self.recovery.scan_all_next();
        &mut self.ctx
    }

    #[must_use]
    pub fn context(&self) -> &Context {
        &self.ctx
    }

    /// The checks that have failed so far.
    pub fn violated(&self) -> impl Iterator<Item = &str> {
        self.findings.violated()
    }

    /// Checks what `node` reported. Its `incarnation` increases with every start.
    pub fn observe(&mut self, at: SimTime, node: NodeId, incarnation: u32, fact: &Observation) {
        self.latest = at;
        self.check_timeouts(at);
        self.note_fencing(at, fact);
        self.fencing.observe(at, fact);
        if let Observation::TopicCreated(topic) = fact {
            self.ctx.topics.insert(topic.topic, topic.name.as_str().to_owned());
            return;
        }
        let (source, out) = (Source { ctx: &self.ctx, at, node, incarnation }, &mut self.findings);
        self.calm.observe(source, out, fact);
        self.directories.observe(source, out, fact);
        self.directories.check_bad_disks(source, out, &self.surroundings, &self.registrations);
        self.directories.check_leaders(source, out, &self.surroundings, &self.registrations);
        self.deposed.observe(source, out, self.surroundings.conditions(), fact);
        let change = self.observe_replica(at, node, incarnation, fact);
        self.observe_tiers(at, node, fact);
        self.observe_shares(at, node, incarnation, fact);
        self.observe_controller(at, node, incarnation, fact);
        self.observe_quorum(at, node, incarnation, fact);
        self.queries.observe(at, node, &mut self.partitions, fact);
        self.observe_coordinators(at, node, incarnation, fact, change);
        self.remember_for_grants(at, node, fact);
        self.observe_recovery(at, node, incarnation, fact);

        let source = Source { ctx: &self.ctx, at, node, incarnation };
        self.claims.observe(source, &mut self.findings, (&self.registrations, &self.partitions), fact);
    }

    /// What works in the cluster has changed, or may have changed.
    pub fn conditions_changed(&mut self, at: SimTime, conditions: &Conditions) {
        if self.surroundings.conditions() != conditions {
            self.deposed.check_voters(&self.ctx, &mut self.findings, self.surroundings.conditions(), at);
            self.check_progress(at);
            self.surroundings.change(at, conditions.clone());
            self.calm.conditions_changed(at, &self.surroundings);
        }
    }

    /// A fault drops or delays a message to or from `node`. Its links count as leaky until the next [`Self::conditions_changed`].
    pub fn message_hit(&mut self, at: SimTime, node: NodeId) {
        let mut conditions = self.surroundings.conditions().clone();
        for other in self.ctx.nodes.keys().copied().filter(|other| *other != node).chain([Conditions::CLIENTS]) {
            let link = (node.min(other), node.max(other));
            if conditions.cut.insert(link) {
                conditions.leaky.insert(link);
            }
        }
        self.conditions_changed(at, &conditions);
    }

    /// A step of the scenario is at work that [`Conditions`] do not show, such as a fault of a client.
    pub fn disturbed(&mut self, at: SimTime) {
        self.calm.disturb(at);
    }

    /// See [`crate::ProgressLimits::calm`].
    #[must_use]
    pub fn calm_spans(&self) -> Vec<(SimTime, SimTime)> {
        self.calm.spans()
    }

    /// The pace of the run, if nothing has disturbed it since `time`.
    #[must_use]
    pub fn pace_since(&self, time: SimTime) -> Option<crate::Pace> {
        self.ctx.pace.filter(|_| self.calm.is_calm(&self.ctx, time, std::time::Duration::ZERO))
    }

    /// The disk of a node is full, or an operator has changed its files.
    pub fn disk_disturbed(&mut self, node: NodeId) {
        self.calm.disk_failed(node);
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
        crate::invariants::exchanges::check(&self.ctx, &self.surroundings, &mut self.findings, exchange);
    }

    /// A client sent a request.
    pub fn sent(&mut self, at: SimTime, request: Sent) {
        if let Sent::Join { group, member, session, rebalance } = &request {
            self.calm.membership_requested(group, member, [*session, *rebalance]);
        }
        match request {
            Sent::Instance { group, instance, member } => self.fencing.claimed(at, group, instance, member),
            Sent::Offsets { group, producer } => self.coordinator_losses.offsets_sent(at, producer, group),
            Sent::Leave { group, member } => self.calm.membership_requested(&group, &member, [None; 2]),
            Sent::Share(asked) => self.share_sent(&asked),
            Sent::ShareReset(group) => _ = self.shares.reset.insert(group),
            Sent::DeleteOffsets(group) => self.coordinators.logs.deletion_requested(group),
            request => self.timeouts.sent(at, request),
        }
    }

    fn check_answer(&mut self, call: Call, answer: &Answer) {
        if !self.check_deleted_answer(call, answer) {
            let coordinators = &self.coordinators.descriptions;
            self.queries.check(&self.ctx, &mut self.findings, &self.partitions, coordinators, call, answer);
        }
    }

    /// Checks what a client received.
    pub fn received(&mut self, call: Call, received: &Received) {
        let shows_state = matches!(received, Received::Records(_) | Received::Answer(_) | Received::Offset { .. });
        let call = if shows_state { self.with_lag(call) } else { call };
        if let Some(check) = self.is_from_part_of_log(call, received) {
            return self.findings.lacks_evidence(check);
        }

        let (ctx, out) = (&self.ctx, &mut self.findings);
        let home = |group: &str| self.partitions.home(self.coordinator_losses.home(CoordinatorKind::Group, group));
        match received {
            Received::Reply(reply) => {
                crate::invariants::exchanges::check_commit(ctx, &self.surroundings, out, call, reply);
                let home =
                    &|kind, name: &str| self.partitions.homes.get(&self.coordinator_losses.home(kind, name)).copied();
                self.calm.replied(Case { ctx, around: &self.surroundings, call, reply, home }, out);
            }
            Received::Records(fetched) => {
                let completed = (!fetched.has_log_start).then(|| self.with_log_start(call, fetched));
                let (out, fetched) = (&mut self.findings, completed.as_ref().unwrap_or(fetched));
                if let Some(set) = self.partitions.find(fetched.partition) {
                    let is_damaged = self.directories.damaged.contains(&(call.broker, fetched.partition));
                    stability::fetched(ctx, out, &set.lineage, call, fetched, is_damaged);
                }
                let &FetchedPartition { partition, log_start, high_watermark, .. } = fetched;
                let answer = Answer::Bounds { partition, log_start, high_watermark };
                self.check_answer(call, &answer);
            }
            Received::Answer(answer) => self.check_answer(call, answer),
            Received::PendingOffset { group, .. } | Received::StableOffset { group, .. } => {
                let Some(home) = home(group.as_str()) else { return };
                self.pending_offsets.answered(ctx, out, call, &home.lineage, received);
            }
            Received::Offset { group, partition, offset } => {
                let home = self.coordinator_losses.home(CoordinatorKind::Group, group.as_str());
                self.coordinators.logs.offset_fetched(
                    ctx,
                    out,
                    call,
                    home,
                    &(group.clone(), partition.clone()),
                    *offset,
                );
            }
            Received::Share(answer) => self.share_answered(call, answer),
            Received::ShareLag { key, start, lag } => self.check_lag(call, key, *start, *lag),
            Received::FromCoordinator(answer) => self.coordinators.answers.check(ctx, out, call, answer),
            Received::Heartbeat { group, .. } | Received::RebalancePhase { group, .. } => {
                let Some(home) = home(group.as_str()) else { return };
                self.timeouts.coordinator_answered(ctx, &self.surroundings, out, call, home, received);
            }
        }
    }

    /// Completes a response without a log start by the one that its broker had at that high watermark.
    fn with_log_start(&self, call: Call, fetched: &FetchedPartition) -> FetchedPartition {
        let replica = self.partitions.find(fetched.partition).and_then(|set| set.lineage.find(call.broker));
        let states = replica.and_then(|replica| replica.past.bounds.since(call.sent)).into_iter().flatten();
        let state = states.filter(|state| state.high_watermark == fetched.high_watermark).last();
        FetchedPartition { log_start: state.map_or(Offset::ZERO, |state| state.log_start), ..fetched.clone() }
    }

    fn check_progress(&mut self, at: SimTime) {
        for set in self.partitions.all_mut() {
            set.check_progress(&self.ctx, &self.surroundings, at, &mut self.findings);
        }
    }

    /// A process of `node` started. `is_clean`: it is the first one, or the one before was registered and shut down cleanly.
    pub fn node_started(&mut self, node: NodeId, is_clean: bool) {
        self.recovery.node_started(node);
        self.eligible.node_started(node, is_clean);
        self.eligible.silent.insert(node);
        self.directories.node_down(node);
        // The last process may have ended by itself.
        self.queries.node_down(self.latest, node, &mut self.partitions);
        self.coordinators.descriptions.forget(self.latest, node, |_, _| true);
    }

    /// A fault has changed or hidden files of a replica. Its broker may take it offline; that allows no loss.
    pub fn files_damaged(&mut self, node: NodeId, partition: TopicIdPartition) {
        self.calm.disk_failed(node);
        self.directories.damaged.insert((node, partition));
    }

    /// A fault has destroyed a node's `quorum-state`. A node that has never voted goes on from the last epoch of its log.
    pub fn quorum_state_damaged(&mut self, node: NodeId) {
        if !self.ctx.voters.contains(&node) {
            self.quorum.observer_lost_epoch(node);
        }
    }

    /// A fault has destroyed or hidden a folder such as `orders-0`, or the topic id in it. A checkpoint lists the log only by that name, so
    /// the broker may report the replica of any topic with the name as damaged, until it opens one. That allows no loss.
    pub fn folder_lost(&mut self, node: NodeId, folder: &str) {
        self.calm.disk_failed(node);
        self.lost_folders.insert((node, folder.to_owned()));
    }

    /// A directory has left `log.dirs`. Each log that the broker lacks could be there, so it may report any of them as missing.
    pub fn directory_dropped(&mut self, node: NodeId) {
        self.with_dropped_directory.insert(node);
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
        self.calm.node_stopping(node);
        self.recovery.node_stopping(node);
        self.queries.node_stopping(self.latest, node, &mut self.partitions);
    }

    /// The process of `node` ended. Its page cache is kept.
    pub fn node_down(&mut self, node: NodeId, at: SimTime) {
        self.ctx.stops.get_or_insert_default().push((node, at));
        self.eligible.silent.insert(node);
        self.coordinators.node_down(at, node);
        self.queries.node_down(at, node, &mut self.partitions);
        self.deposed.node_down(node);
        self.surroundings.process_ended(node);
        for set in self.partitions.all_mut() {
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
        if kind != LossKind::PowerLoss {
            self.calm.disk_failed(node);
        }
        self.ctx.losses.push(Loss { node, at, kind });
        for set in self.partitions.all_mut().iter_mut().filter(|set| is_hit(set.id())) {
            let rules = self.ctx.rules(set.id());
            if kind == LossKind::PowerLoss {
                set.lineage.terms.lost_power(node);
            }
            if set.id() == TopicIdPartition::METADATA {
                // The quorum syncs before it counts a vote or a record, so only the loss of a disk costs it anything.
                if kind == LossKind::DiskWipe && self.ctx.voters.contains(&node) {
                    set.voter_wiped(node);
                }
            } else if kind == LossKind::DiskWipe || kind == LossKind::PowerLoss && !rules.flush_before_ack {
                set.lineage.elections.lost_bytes(node);
            }
            set.node_lost(at, node, kind == LossKind::DiskWipe);
        }
        if kind == LossKind::DiskWipe && is_hit(TopicIdPartition::METADATA) {
            self.quorum.node_wiped(node);
            self.note_voters(at);
        }
        if matches!(kind, LossKind::PowerLoss | LossKind::DiskWipe) {
            self.eligible.data_lost(node);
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
            _ => self.fencing.has_displaced(&self.ctx, failure) || self.had_unreported_state(failure),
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
            set.lineage.terms.had_deposed_leader(from, to) || is_deletion && set.lineage.terms.changed_leader(from, to)
        })
    }

    /// A client sent EndTxn.
    pub fn end_requested(&mut self, producer: ProducerId, epoch: ProducerEpoch, commit: bool) {
        self.coordinator_losses.end_requested(producer, epoch, commit);
        self.coordinators.answers.end_requested(producer, epoch);
    }

    /// A producer writes while another of its requests ends the transaction. The write can come just before the marker,
    /// or be refused with an error that otherwise needs a fault, because old versions lack CONCURRENT_TRANSACTIONS.
    pub fn transaction_raced(&mut self, at: SimTime, producer: ProducerId, epoch: ProducerEpoch) {
        self.coordinators.transactions.raced(producer, epoch);
        self.disturbed(at);
    }

    /// A producer without idempotence sent the batch with these values again.
    pub fn batch_repeated(&mut self, at: SimTime, values: Vec<ValueId>) {
        self.retries.push(LedgerEntry::instant(at, Reason::Retry, Lost::Attempt { values }));
    }

    /// What was lost so far in ways that Kafka allows, in order of time. The other checks need it as [`Context::ledger`].
    #[must_use]
    pub fn ledger(&self) -> Vec<LedgerEntry> {
        let mut ledger = Vec::new();
        self.partitions.all().iter().for_each(|set| set.list_losses(&self.ctx, &mut ledger));
        self.coordinator_losses.list(&self.partitions.homes, &mut ledger);
        ledger.extend_from_slice(&self.retries);
        ledger.extend_from_slice(self.coordinators.transactions.ended_late());
        ledger.sort_by_key(|entry| entry.at);
        ledger
    }

    /// What the other checks need of the lineage, as [`Context::lineage`].
    #[must_use]
    pub fn lineage(&self) -> Lineage {
        let ledger = self.ledger();
        let sets = self.partitions.all().iter().filter(|set| set.id() != TopicIdPartition::METADATA);
        let has_lost = ledger.iter().any(|entry| entry.reason.loses_committed());
        Lineage {
            partitions: sets.filter_map(|set| Some((set.id(), set.lineage.summary(set.id(), &ledger)?))).collect(),
            links: if has_lost { self.coordinator_losses.links(&self.partitions.homes) } else { Vec::new() },
        }
    }

    /// The losses of [`Self::ledger`] as periods in which whole partitions are excused, for [`Context::excuses`].
    #[must_use]
    pub fn excuses(&self) -> BTreeMap<TopicIdPartition, Vec<Excuse>> {
        let mut excuses: BTreeMap<_, _> = self.partitions.all().iter().map(|set| (set.id(), Vec::new())).collect();
        for (partition, excuse) in self.ledger().iter().filter_map(LedgerEntry::as_excuse) {
            excuses.entry(partition).or_default().push(excuse);
        }
        excuses
    }

    /// Ends the run: compares the disks with the observations, and returns the result of every check.
    #[must_use]
    pub fn finish(mut self, end: &EndState) -> Vec<CheckResult> {
        self.check_progress(self.latest);
        let reach = Reach::new(&self.ledger(), &self.coordinator_losses.links(&self.partitions.homes));
        self.findings.settle(&self.ctx, &reach);
        self.settle_shares(&reach);
        for partition in &end.partitions {
            self.check_holes(partition);
            let set = self.partitions.get(partition.partition);
            set.check_disks(&self.ctx, &mut self.findings, &partition.replicas);
        }
        self.eligible.finish(&self.ctx, &mut self.findings);
        self.registrations.finish(&self.ctx, &mut self.findings, &end.images);
        for set in self.partitions.all() {
            set.count(&mut self.findings);
        }
        if self.partitions.is_over_budget {
            self.findings.unknown(LOG_MATCHING);
            self.findings.unknown(METADATA_LOG_MATCHING);
        }
        self.findings.into_results()
    }
}
