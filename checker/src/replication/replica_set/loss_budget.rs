//! When Kafka may lose committed records of a partition.
//!
//! A committed record survives while fewer than `min.insync.replicas` members of the ISR have lost bytes and not caught
//! up since, and no unclean election took place (KIP-966, section on durability). Without eligible leader replicas, no
//! loss is covered once the ISR is smaller than `min.insync.replicas`: its last member is elected again, whatever it
//! lost. With them, records are lost only if no replica is eligible, and the last leader returns without them.

use super::ActingLeader;
use crate::context::{Excuse, ExcuseKind, PartitionRules};
use crate::findings::Source;
use crate::history::SimTime;
use crate::isr::eligible::Candidate;
use broker_types::observation::{BecameLeader, HighWatermark, PartitionChanged};
use broker_types::{LeaderEpoch, NodeId, Offset};

/// An excuse that has not ended.
#[derive(Clone, Copy, Debug)]
struct Open {
    excuse: usize,
    /// Leaders of earlier epochs are deposed. `None`: it never ends.
    epoch: Option<LeaderEpoch>,
}

/// The newest leader, while its high watermark is below the start of its epoch.
#[derive(Clone, Copy, Debug)]
struct Recovering {
    excuse: usize,
    node: NodeId,
    epoch: LeaderEpoch,
    /// Where the epoch starts.
    start: Offset,
}

/// One partition's losses, and the excuses that follow from them.
#[derive(Clone, Debug, Default)]
pub(crate) struct LossBudget {
    pub(crate) has_eligible_leaders: bool,
    isr: Box<[NodeId]>,
    /// Nodes that may have lost bytes and have not joined the ISR anew since.
    lossy: Vec<NodeId>,
    /// The last leader that the controller chose, and whether it has lost power since.
    leader: Option<(NodeId, bool)>,
    excuses: Vec<Excuse>,
    open: Vec<Open>,
    /// The newest leader epoch that the controller committed.
    epoch: LeaderEpoch,
    /// Since the budget was exceeded, there has been a leader that has the log: one that lost nothing, or a new one.
    has_leader_since: bool,
    recovering: Option<Recovering>,
}

impl LossBudget {
    pub(crate) fn isr(&self) -> &[NodeId] {
        &self.isr
    }

    pub(crate) fn in_isr(&self, node: NodeId) -> bool {
        self.isr.contains(&node)
    }

    pub(crate) fn is_lossy(&self, node: NodeId) -> bool {
        self.lossy.contains(&node)
    }

    /// Every excuse so far, ended or not.
    pub(crate) fn excuses(&self) -> &[Excuse] {
        &self.excuses
    }

    /// The allowed reason for which a committed record may be lost now.
    pub(crate) fn open_excuse(&self) -> Option<&'static str> {
        self.open.iter().find_map(|open| match self.excuses[open.excuse].kind {
            ExcuseKind::UncleanElection => Some("unclean-election"),
            ExcuseKind::LossBeyondBudget => Some("loss-beyond-budget"),
            ExcuseKind::LeaderChange | ExcuseKind::LeaderPowerLoss | ExcuseKind::HighWatermarkRecovering => None,
        })
    }

    fn open(&mut self, kind: ExcuseKind, at: SimTime, epoch: Option<LeaderEpoch>) {
        self.open.push(Open { excuse: self.excuses.len(), epoch });
        self.excuses.push(Excuse { kind, at, until: None });
    }

    fn is_exceeded(&self, rules: PartitionRules) -> bool {
        let lossy = self.isr.iter().filter(|member| self.lossy.contains(member)).count();
        let min_isr = rules.min_isr.max(1) as usize;
        !self.has_eligible_leaders && lossy > 0 && (lossy >= min_isr || self.isr.len() < min_isr)
    }

    fn open_if_exceeded(&mut self, at: SimTime, rules: PartitionRules) {
        let is_open = self.open.iter().any(|open| self.excuses[open.excuse].kind == ExcuseKind::LossBeyondBudget);
        if self.is_exceeded(rules) && !is_open {
            self.has_leader_since = self.leader.is_some_and(|(leader, _)| !self.lossy.contains(&leader));
            self.open(ExcuseKind::LossBeyondBudget, at, Some(self.epoch));
        }
    }

    /// `node` lost power, though its bytes may be safe.
    pub(crate) fn lost_power(&mut self, node: NodeId) {
        if let Some((leader, has_lost_power)) = &mut self.leader
            && *leader == node
        {
            *has_lost_power = true;
        }
    }

    /// `node` may have lost bytes of this partition.
    pub(crate) fn lost_bytes(&mut self, node: NodeId, at: SimTime, rules: PartitionRules) {
        if !self.lossy.contains(&node) {
            self.lossy.push(node);
        }
        self.has_leader_since &= self.leader.is_none_or(|(leader, _)| leader != node);
        self.open_if_exceeded(at, rules);
    }

    /// A voter may have lost bytes of the metadata log, which has no ISR: its records may be lost from now on.
    pub(crate) fn lost_metadata(&mut self, at: SimTime) {
        if self.open_excuse().is_none() {
            self.open(ExcuseKind::LossBeyondBudget, at, None);
        }
    }

    /// The controller committed a new registration. `is_lossy` returns whether a node
    /// has lost data since it last loaded its log.
    pub(crate) fn partition_changed(
        &mut self,
        source: Source<'_>,
        fact: &PartitionChanged,
        candidate: Candidate,
        is_lossy: impl Fn(NodeId) -> bool,
    ) {
        let (at, epoch, rules) = (source.at, fact.leader_epoch, source.ctx.rules(fact.partition));
        let is_unclean = matches!(candidate, Candidate::LastLeader | Candidate::Other);
        let joined: Vec<NodeId> = fact.isr.iter().filter(|member| !self.isr.contains(member)).copied().collect();
        // A replica that joined the ISR has all records, with two exceptions: an unclean election adds replicas that lack some, and a
        // replica can lose its disk after the leader proposed it and before the controller added it.
        self.lossy.retain(|node| is_unclean || !joined.contains(node) || is_lossy(*node));
        self.isr = fact.isr.clone();
        self.epoch = self.epoch.max(epoch);
        if let Some(leader) = fact.leader {
            match self.leader {
                Some((_, true)) => self.open(ExcuseKind::LeaderPowerLoss, at, Some(epoch)),
                Some((former, false)) if former == leader => {}
                Some((_, false)) => self.open(ExcuseKind::LeaderChange, at, Some(epoch)),
                None => {}
            }
            if self.leader.is_none_or(|(former, has_lost_power)| former != leader || has_lost_power) {
                self.leader = Some((leader, false));
            }
        }
        if candidate == Candidate::LastLeader && fact.leader.is_some_and(|leader| self.lossy.contains(&leader)) {
            self.has_leader_since = false;
            self.open(ExcuseKind::LossBeyondBudget, at, Some(epoch));
        }
        if candidate == Candidate::Other && rules.unclean_election {
            self.open(ExcuseKind::UncleanElection, at, Some(epoch));
        }
        self.open_if_exceeded(at, rules);
    }

    /// A broker became leader: its log is the partition's log from now on, whatever it lost.
    pub(crate) fn became_leader(&mut self, source: Source<'_>, fact: &BecameLeader, leaders: &[ActingLeader]) {
        let &BecameLeader { partition, leader_epoch: epoch, start, .. } = fact;
        if epoch < self.epoch {
            // It was deposed before it started to lead. It acts as leader until it learns of that.
            let is_change =
                |excuse: &Excuse| matches!(excuse.kind, ExcuseKind::LeaderChange | ExcuseKind::LeaderPowerLoss);
            if let Some(excuse) = self.excuses.iter().rposition(is_change)
                && self.open.iter().all(|open| open.excuse != excuse)
            {
                self.excuses[excuse].until = None;
                self.open.push(Open { excuse, epoch: Some(self.epoch) });
            }
            return;
        }
        self.lossy.retain(|lossy| *lossy != source.node);
        self.has_leader_since = true;
        self.epoch = epoch;
        self.close(source.at, leaders, source.ctx.rules(partition));
        self.recovered(source.at);
        if start > Offset::ZERO {
            self.recovering = Some(Recovering { excuse: self.excuses.len(), node: source.node, epoch, start });
            self.excuses.push(Excuse { kind: ExcuseKind::HighWatermarkRecovering, at: source.at, until: None });
        }
    }

    pub(crate) fn leader_watermark_moved(&mut self, source: Source<'_>, fact: &HighWatermark) {
        let has_recovered = |recovering: Recovering| {
            (recovering.node, recovering.epoch) == (source.node, fact.leader_epoch)
                && recovering.start <= fact.high_watermark
        };
        if self.recovering.is_some_and(has_recovered) {
            self.recovered(source.at);
        }
    }

    /// The newest leader's high watermark reached the start of its epoch, or there is a newer leader.
    fn recovered(&mut self, at: SimTime) {
        if let Some(recovering) = self.recovering.take() {
            self.excuses[recovering.excuse].until = Some(at);
        }
    }

    /// Ends the excuses that no longer hold: the newest leader acts, and no deposed one does.
    pub(crate) fn close(&mut self, at: SimTime, leaders: &[ActingLeader], rules: PartitionRules) {
        if self.open.is_empty() {
            return;
        }
        let is_exceeded = self.is_exceeded(rules);
        let (excuses, has_leader_since) = (&mut self.excuses, self.has_leader_since);
        self.open.retain(|open| {
            let Some(epoch) = open.epoch else { return true };
            let excuse = &mut excuses[open.excuse];
            let lasts = excuse.kind == ExcuseKind::LossBeyondBudget && (is_exceeded || !has_leader_since);
            let is_deposed_acting = leaders.iter().any(|leader| leader.epoch < epoch);
            let is_newest_acting = leaders.iter().any(|leader| leader.epoch >= epoch);
            let ends = !lasts && !is_deposed_acting && is_newest_acting;
            if ends {
                excuse.until = Some(at);
            }
            !ends
        });
    }
}
