//! All replicas of one partition: what they reported, and which reports contradict Kafka's guarantees.
//!
//! `committed` is known only to the checker: everything that any leader ever put below its high watermark. Consumers
//! may have read it, and acks=all may have acknowledged it. It only grows, except for losses that the configuration
//! allows.

mod disk;
mod high_watermark;
mod log;
mod progress;
mod snapshots;
mod voter_changes;
mod voters;

use crate::evidence::context::Context;
use crate::evidence::history::SimTime;
use crate::evidence::ledger::{LedgerEntry, Reason};
use crate::evidence::registration::Candidate;
use crate::findings::{Findings, Source};
use crate::log_history::log_model::Runs;
use crate::log_history::partition::Partition;
use crate::log_history::tree::Tree;
use crate::registry::{
    COMMIT_PROGRESS, CheckInfo, HIGH_WATERMARK, LEADER_COMPLETENESS, LEADER_PER_EPOCH, LOG_MATCHING,
    METADATA_LEADER_COMPLETENESS, METADATA_LOG_MATCHING, QUORUM_HIGH_WATERMARK, QUORUM_LEADER_PER_EPOCH,
};
use crate::verdict::about;
use broker_types::lean::LeanMap;
use broker_types::observation::{BecameFollower, BecameLeader, PartitionChanged};
use broker_types::{CoordinatorKind, LeaderEpoch, NodeId, Offset, TopicIdPartition};
use progress::Progress;
use voter_changes::VoterChanges;

/// A broker that acts as leader. A deposed leader does so until it learns of its successor.
#[derive(Clone, Debug)]
pub(crate) struct ActingLeader {
    pub(crate) node: NodeId,
    pub(crate) epoch: LeaderEpoch,
    /// The last committed ISR that it knows.
    isr: Box<[NodeId]>,
    /// Replicas that it proposed to add. They count as members until the controller decides (KIP-497).
    joining: Vec<NodeId>,
    /// Where its epoch starts.
    start: Offset,
}

#[derive(Clone, Debug)]
pub(crate) struct ReplicaSet {
    id: TopicIdPartition,
    pub(crate) lineage: Partition,
    committed: Runs,
    /// The last leader epoch that gave up committed records for an allowed reason. Nodes in earlier epochs may still have them, or
    /// commit more.
    gave_up: Option<LeaderEpoch>,
    /// Why it did.
    pub(crate) gave_up_for: Option<Reason>,
    /// A replica has given up records that its cleaner had kept in place of older ones. Replicas in sync can now have other values.
    pub(crate) differs_by_cleaning: bool,
    /// The highest high watermark that any leader set.
    pub(crate) highest_watermark: Offset,
    /// The last one of each leader epoch.
    watermark_of_epoch: LeanMap<LeaderEpoch, Offset>,
    /// The logs that reassignments have removed, each with the newest leader epoch at that time.
    removed_logs: Vec<(NodeId, LeaderEpoch, Runs)>,
    /// In the metadata log: what is safe on the disk of each voter, where that is known.
    pub(crate) safe_ends: LeanMap<NodeId, Offset>,
    /// In the metadata log: where the log of a voter ended when it last lost its disk.
    wiped_ends: LeanMap<NodeId, Offset>,
    voter_changes: VoterChanges,
    /// The node that appended as leader in each epoch, and its incarnation.
    appenders: LeanMap<LeaderEpoch, (NodeId, u32)>,
    newest_appender: Option<(LeaderEpoch, NodeId, u32)>,
    leaders: Vec<ActingLeader>,
    /// The coordinator whose state is in this partition.
    pub(crate) coordinator: Option<CoordinatorKind>,
    progress: Progress,
    /// Opportunities on the hot path. [`Self::count`] adds them to the findings at the end.
    compared: u64,
    led: u64,
    watermarks: u64,
    goals: u64,
}

impl ReplicaSet {
    /// Without `remembers_batches`, no checks compare the content of batches.
    pub(crate) fn new(id: TopicIdPartition, remembers_batches: bool) -> Self {
        let mut lineage = Partition::default();
        if !remembers_batches {
            lineage.tree = Tree::full();
        }
        ReplicaSet {
            id,
            lineage,
            committed: Runs::default(),
            gave_up: None,
            gave_up_for: None,
            differs_by_cleaning: false,
            highest_watermark: Offset::ZERO,
            watermark_of_epoch: LeanMap::new(),
            removed_logs: Vec::new(),
            safe_ends: LeanMap::new(),
            wiped_ends: LeanMap::new(),
            voter_changes: VoterChanges::default(),
            appenders: LeanMap::new(),
            newest_appender: None,
            leaders: Vec::new(),
            coordinator: None,
            progress: Progress::default(),
            compared: 0,
            led: 0,
            watermarks: 0,
            goals: 0,
        }
    }

    pub(crate) fn id(&self) -> TopicIdPartition {
        self.id
    }

    fn is_metadata(&self) -> bool {
        self.id == TopicIdPartition::METADATA
    }

    /// `data` for a partition of records, `metadata` for the metadata log.
    fn check_for(&self, data: &'static CheckInfo, metadata: &'static CheckInfo) -> &'static CheckInfo {
        if self.is_metadata() { metadata } else { data }
    }

    fn matching(&self) -> &'static CheckInfo {
        self.check_for(LOG_MATCHING, METADATA_LOG_MATCHING)
    }

    /// The index of the replica of `source`.
    fn replica(&mut self, source: Source<'_>) -> usize {
        self.lineage.replica(source.node, source.incarnation)
    }

    // ---- leadership

    /// If committed records are given up, returns the epoch of the leader that lacks them, and the allowed reason.
    pub(crate) fn became_leader(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        fact: &BecameLeader,
    ) -> Option<(LeaderEpoch, Reason)> {
        let &BecameLeader { leader_epoch: epoch, start, ref isr, .. } = fact;
        let at = self.replica(source);
        self.lineage.replicas[at].learn_end(source.at, start);
        self.stopped_leading(source.node, source.at);
        self.lineage.replicas[at].following = None;
        self.leaders.push(ActingLeader { node: source.node, epoch, isr: isr.clone(), joining: Vec::new(), start });
        let risk = self.lineage.elections.risk(self.lineage.terms.before(epoch), epoch);
        self.lineage.terms.began(source.at, source.node, epoch, &self.lineage.replicas[at].log);
        self.lineage.elections.became_leader(source.node, epoch);
        if self.is_outdated(epoch) {
            return None;
        }
        // It learns of its epoch after a leader from outside its ISR has begun, and does not need that one to commit.
        let later = self
            .lineage
            .terms
            .after(epoch)
            .find_map(|later| Some((later, self.lineage.elections.risk(Some(epoch), later)?)));
        // The broker may be late: it need not have what leaders of its own and later epochs committed, even if that was written earlier.
        let must_have = self.committed.end_below(epoch).min(self.watermark_before(epoch));
        let check = self.check_for(LEADER_COMPLETENESS, METADATA_LEADER_COMPLETENESS);
        let replica = &self.lineage.replicas[at];
        out.opportunity(check, u64::from(must_have > replica.log.start()));
        // From the start: a difference may have been excused before, while another leader's log was the partition's log.
        let differs = replica.log.first_difference(&self.committed, Offset::ZERO, must_have);
        let end = replica.log.end();
        let lacks = (end < must_have).then_some(end);
        let missing = differs.into_iter().chain(lacks).min();
        if let Some(offset) = missing {
            out.unless_excused(check, source, risk, || {
                let (partition, node, at) = (source.partition(self.id), source.name(), source.time());
                let instead = match differs {
                    Some(differs) if differs == offset => "it has another record there".to_owned(),
                    _ => format!("its log ended at offset {end}"),
                };
                let lines = vec![
                    format!(
                        "{partition}: {node} became leader in epoch {epoch} without offset {offset}, which is committed, \
                         at {at}"
                    ),
                    format!("{instead}; offsets below {must_have} were committed"),
                ];
                about(source.ctx, self.id, offset, lines)
            });
            // This leader's log is the log from now on: each loss is reported once.
            self.committed.truncate(offset);
            for replica in &mut self.lineage.replicas {
                replica.verified_to = replica.verified_to.min(offset);
            }
        }
        self.lineage.replicas[at].verified_to =
            self.lineage.replicas[at].verified_to.max(must_have.min(self.committed.end()));
        if risk.is_some() && self.gave_up.is_some() {
            // It brings back what an earlier leader gave up, and serves that without moving its high watermark.
            let replica = &self.lineage.replicas[at];
            let served = replica.high_watermark.max(replica.recovered).min(end);
            self.committed.extend_from(&replica.log, served);
            self.lineage.terms.restored(epoch, served);
        }
        // A deposed leader does not need this one to commit.
        let own = risk.filter(|_| missing.is_some() || self.leaders.len() > 1).map(|reason| (epoch, reason));
        let Some((since, reason)) = later.or(own) else {
            return self.gave_up_for.filter(|_| self.differs_by_cleaning).map(|reason| (epoch, reason));
        };
        (self.gave_up, self.gave_up_for) = (Some(since), Some(reason));
        Some((since, reason))
    }

    pub(crate) fn became_follower(&mut self, source: Source<'_>, fact: &BecameFollower) {
        let at = self.replica(source);
        self.lineage.replicas[at].following = fact.leader.map(|leader| (leader, fact.leader_epoch));
        self.stopped_leading(source.node, source.at);
    }

    pub(crate) fn replica_removed(&mut self, source: Source<'_>) {
        let at = self.replica(source);
        (self.lineage.replicas[at].is_removed, self.lineage.replicas[at].following) = (true, None);
        self.removed_logs.push((source.node, self.lineage.elections.epoch(), self.lineage.replicas[at].log.clone()));
        self.stopped_leading(source.node, source.at);
    }

    pub(crate) fn stopped_leading(&mut self, node: NodeId, at: SimTime) {
        for leader in self.leaders.extract_if(.., |leader| leader.node == node) {
            self.lineage.terms.ended(leader.epoch, at);
        }
    }

    /// The controller committed a new registration.
    pub(crate) fn partition_changed(
        &mut self,
        source: Source<'_>,
        fact: &PartitionChanged,
        candidate: Candidate,
        may_be_unclean: bool,
        is_proposed: bool,
    ) {
        let is_lossy =
            |node: NodeId| self.lineage.replicas.iter().any(|replica| replica.node == node && replica.is_lossy);
        self.coordinator = source.ctx.coordinator_of(self.id.topic);
        self.lineage.elections.partition_changed(may_be_unclean, fact, candidate, is_proposed, is_lossy);
    }

    /// `node`, as leader, learned that the controller committed `isr`.
    pub(crate) fn isr_committed(&mut self, node: NodeId, isr: &[NodeId]) {
        if let Some(leader) = self.leaders.iter_mut().find(|leader| leader.node == node) {
            leader.isr = isr.into();
            leader.joining.clear();
        }
    }

    /// `node`, as leader, proposed `isr`. Returns the replicas that would join, unless it only repeats a proposal without an answer.
    pub(crate) fn isr_proposed(&mut self, node: NodeId, isr: &[NodeId]) -> Vec<NodeId> {
        let Some(leader) = self.leaders.iter_mut().find(|leader| leader.node == node) else {
            return Vec::new();
        };
        let joining = isr.iter().filter(|member| !leader.isr.contains(member)).copied().collect();
        let before = std::mem::replace(&mut leader.joining, joining);
        leader.joining.iter().filter(|member| !before.contains(member)).copied().collect()
    }

    /// The process of `node` ended.
    pub(crate) fn node_down(&mut self, node: NodeId, at: SimTime) {
        self.stopped_leading(node, at);
        if let Some(replica) = self.lineage.replicas.iter_mut().find(|replica| replica.node == node) {
            replica.is_end_known = false;
        }
    }

    /// `node` may have lost bytes; all of them if its disk was wiped.
    pub(crate) fn node_lost(&mut self, at: SimTime, node: NodeId, is_wiped: bool) {
        if let Some(replica) = self.lineage.replicas.iter_mut().find(|replica| replica.node == node) {
            replica.is_lossy = true;
            if is_wiped {
                replica.reset(at, Offset::ZERO);
                replica.snapshot = Offset::ZERO;
            }
        }
    }

    /// `node` has lost the offsets from `base` on, and no others.
    pub(crate) fn damaged(&mut self, at: SimTime, node: NodeId, base: Offset) {
        self.lineage.elections.lost_bytes(node);
        if let Some(replica) = self.lineage.replicas.iter_mut().find(|replica| replica.node == node) {
            replica.resize(at, base.min(replica.log.end()));
        }
    }

    // ---- for checks in other modules

    pub(crate) fn copied_from(&self, node: NodeId) -> Offset {
        self.lineage
            .replicas
            .iter()
            .find(|replica| replica.node == node)
            .map_or(Offset::ZERO, |replica| replica.copied_from)
    }

    /// The log of `node`; `None` if it may have lost bytes.
    pub(crate) fn log_of(&self, node: NodeId) -> Option<&Runs> {
        let replica = self.lineage.replicas.iter().find(|replica| replica.node == node)?;
        (!replica.is_lossy).then_some(&replica.log)
    }

    /// The highest high watermark that `node` has reported or recovered in its current incarnation.
    pub(crate) fn high_watermark_of(&self, node: NodeId) -> Offset {
        let replica = self.lineage.replicas.iter().find(|replica| replica.node == node);
        replica.map_or(Offset::ZERO, |replica| {
            let led = replica.led.map_or(Offset::ZERO, |(_, to)| to);
            led.max(replica.recovered).max(replica.settled)
        })
    }

    /// The last high watermark that `node` set as leader of `epoch`, but at least the start of the epoch.
    pub(crate) fn leader_high_watermark_of(&self, node: NodeId, epoch: LeaderEpoch) -> Option<Offset> {
        let leader = self.leaders.iter().find(|leader| (leader.node, leader.epoch) == (node, epoch))?;
        let replica = self.lineage.replicas.iter().find(|replica| replica.node == node)?;
        let led = replica.led.filter(|(led, _)| *led == epoch).map_or(Offset::ZERO, |(_, to)| to);
        Some(led.max(leader.start))
    }

    /// The committed offsets; `None` between an election that may give some of them up and the start of its leader.
    pub(crate) fn committed(&self) -> Option<&Runs> {
        self.excuse().is_none().then_some(&self.committed)
    }

    /// Why the elected leader, which has not started yet, may lack committed records.
    fn excuse(&self) -> Option<Reason> {
        const ANY: LeaderEpoch = LeaderEpoch(i32::MAX);
        self.lineage.elections.risk(self.lineage.terms.before(ANY), ANY)
    }

    /// Appends what this partition has lost for allowed reasons. The metadata log has no such reasons.
    pub(crate) fn list_losses(&self, ctx: &Context, ledger: &mut Vec<LedgerEntry>) {
        if self.is_metadata() {
            return;
        }
        self.lineage.terms.list(self.id, &self.lineage.tree, &self.lineage.elections, ledger);
        if let Some(expiration_ms) = ctx.producer_expiration_ms {
            self.lineage.terms.list_expiries(self.id, &self.lineage.tree, expiration_ms, ledger);
        }
    }

    /// Adds the opportunities of the hot path.
    pub(crate) fn count(&self, out: &mut Findings) {
        out.opportunity(COMMIT_PROGRESS, self.goals);
        out.opportunity(self.matching(), self.compared);
        out.opportunity(self.check_for(HIGH_WATERMARK, QUORUM_HIGH_WATERMARK), self.watermarks);
        out.opportunity(self.check_for(LEADER_PER_EPOCH, QUORUM_LEADER_PER_EPOCH), self.led);
    }
}
