//! The elections of a partition in which Kafka may give up committed records.
//!
//! There are two: an unclean election that is configured or requested, and that of a last candidate that has lost bytes
//! (KIP-966). What such a leader really lacks is in `terms.rs`.

use crate::evidence::ledger::Reason;
use crate::evidence::registration::Candidate;
use broker_types::observation::PartitionChanged;
use broker_types::{LeaderEpoch, NodeId};

#[derive(Clone, Debug, Default)]
pub(crate) struct Elections {
    pub(crate) has_eligible_leaders: bool,
    isr: Box<[NodeId]>,
    /// Nodes that may have lost bytes, and have neither led nor joined the ISR anew since.
    lossy: Vec<NodeId>,
    /// The newest leader epoch that the controller committed.
    epoch: LeaderEpoch,
    /// The epochs whose leader may lack committed records, ascending.
    risky: Vec<(LeaderEpoch, Reason)>,
}

impl Elections {
    pub(crate) fn isr(&self) -> &[NodeId] {
        &self.isr
    }

    pub(crate) fn in_isr(&self, node: NodeId) -> bool {
        self.isr.contains(&node)
    }

    pub(crate) fn is_lossy(&self, node: NodeId) -> bool {
        self.lossy.contains(&node)
    }

    pub(crate) fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// Why the leader of `epoch` may lack records that the leader of `former` had committed.
    pub(crate) fn risk(&self, former: Option<LeaderEpoch>, epoch: LeaderEpoch) -> Option<Reason> {
        let mut since = self.risky.iter().rev().take_while(|(risky, _)| Some(*risky) > former);
        since.find(|(risky, _)| *risky <= epoch).map(|(_, reason)| *reason)
    }

    /// `node` may have lost bytes of this partition.
    pub(crate) fn lost_bytes(&mut self, node: NodeId) {
        if !self.lossy.contains(&node) {
            self.lossy.push(node);
        }
    }

    /// The controller committed a new registration. `is_lossy` returns whether a node has lost data since it last loaded its log.
    pub(crate) fn partition_changed(
        &mut self,
        may_be_unclean: bool,
        fact: &PartitionChanged,
        candidate: Candidate,
        is_proposed: bool,
        is_lossy: impl Fn(NodeId) -> bool,
    ) {
        let is_election = fact.leader.is_some() && fact.leader_epoch > self.epoch;
        // A replica that its leader added has all records, unless it lost its disk after the leader had proposed it.
        let has_joined =
            |node: &NodeId| (!is_election || is_proposed) && fact.isr.contains(node) && !self.isr.contains(node);
        self.lossy.retain(|node| !has_joined(node) || is_lossy(*node));
        (self.isr, self.epoch) = (fact.isr.clone(), self.epoch.max(fact.leader_epoch));
        let is_last =
            candidate == Candidate::LastLeader || candidate == Candidate::InSync && !self.has_eligible_leaders;
        if is_election && is_last && self.isr.iter().all(|member| self.lossy.contains(member)) {
            self.risky.push((fact.leader_epoch, Reason::LossBeyondBudget));
        } else if candidate == Candidate::Other && may_be_unclean {
            self.risky.push((fact.leader_epoch, Reason::UncleanElection));
        }
    }

    /// The log of the newest leader is the partition's log, whatever it lost.
    pub(crate) fn became_leader(&mut self, node: NodeId, epoch: LeaderEpoch) {
        self.lossy.retain(|lossy| *lossy != node || epoch < self.epoch);
    }
}
