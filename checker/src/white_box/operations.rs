//! What an operator changes while a run goes on, and what the checks allow because of it.

use super::WhiteBox;
use crate::evidence::context::PartitionRules;
use crate::evidence::history::SimTime;
use broker_types::{NodeId, Offset, TopicIdPartition};

impl WhiteBox {
    /// The controller committed new settings of a partition. Each broker may use the former `min.insync.replicas` until
    /// [`Self::rules_applied`].
    pub fn rules_changed(&mut self, at: SimTime, partition: TopicIdPartition, rules: PartitionRules) {
        if self.partitions.find(partition).is_some() {
            self.partitions.get(partition).check_progress(&self.ctx, &self.surroundings, at, &mut self.findings);
        }
        let former = self.ctx.partitions.insert(partition, rules).map(|former| former.min_isr);
        if let Some(former) = former.filter(|former| *former != rules.min_isr) {
            self.ctx.former_min_isr.extend(self.ctx.nodes.keys().map(|node| (partition, *node, former)));
        }
    }

    /// `node` must use the newest settings from here on.
    pub fn rules_applied(&mut self, at: SimTime, node: NodeId) {
        if self.ctx.former_min_isr.iter().any(|(_, other, _)| *other == node) {
            self.check_progress(at);
            self.surroundings.disturbed(at);
            self.ctx.former_min_isr.retain(|(_, other, _)| *other != node);
        }
    }

    /// An operator requests an unclean election (KIP-460). This allows one, while the partition has no leader.
    pub fn unclean_election_requested(&mut self, partition: TopicIdPartition) {
        self.ctx.requested_elections.push(partition);
    }

    /// Such a request cannot cause an election any more.
    pub fn unclean_election_ended(&mut self, partition: TopicIdPartition) {
        if let Some(at) = self.ctx.requested_elections.iter().position(|other| *other == partition) {
            self.ctx.requested_elections.remove(at);
        }
    }

    /// An operator asks to unregister a broker. From here on, it need not be an eligible replica.
    pub fn unregistration_requested(&mut self, broker: NodeId) {
        self.eligible.unregistering.insert(broker);
    }

    /// That request cannot arrive any more. The broker is still not eligible, until it has started after a clean shutdown.
    pub fn unregistration_ended(&mut self, broker: NodeId) {
        self.eligible.unregistering.remove(&broker);
        self.eligible.node_started(broker, false);
    }

    /// An operator requests the deletion of the records below `before`.
    pub fn deletion_requested(&mut self, partition: TopicIdPartition, before: Offset) {
        let limit = self.ctx.deleted_below.entry(partition).or_default();
        *limit = before.max(*limit);
    }

    /// The controller forgets the eligible leaders of a partition, as Apache Kafka does when `min.insync.replicas` changes.
    pub fn eligible_leaders_cleared(&mut self, partition: TopicIdPartition) {
        self.eligible.cleared(partition);
    }

    /// `node` opens a log without a damaged batch and all that followed it.
    pub fn damaged_batch_removed(&mut self, node: NodeId, partition: TopicIdPartition, base: Offset) {
        self.partitions.get(partition).damaged(self.latest, node, base);
    }
}
