//! The facts of the metadata quorum and of its active controller.

use super::WhiteBox;
use crate::evidence::history::SimTime;
use crate::evidence::registration::Candidate;
use crate::findings::Source;
use crate::invariants::replication::replica_set::ReplicaSet;
use broker_types::observation::{BecameFollower, BecameLeader, PartitionChanged, QuorumFollower, QuorumLeader};
use broker_types::{NodeId, Observation, TopicIdPartition};

impl WhiteBox {
    pub(super) fn observe_controller(&mut self, at: SimTime, node: NodeId, incarnation: u32, fact: &Observation) {
        let source = Source { ctx: &self.ctx, at, node, incarnation };
        let (out, partitions) = (&mut self.findings, &mut self.partitions);
        match fact {
            Observation::PartitionChanged(fact) => self.partition_changed(at, node, incarnation, fact),
            Observation::FeatureChanged(fact) => self.eligible.feature_changed(fact),
            Observation::TopicDeleted(fact) => {
                self.registrations.topic_deleted(fact);
                self.pending_offsets.deleted_topics.extend(self.ctx.topics.get(&fact.topic).cloned());
                let deleted = partitions.all_mut().iter_mut().filter(|set| set.id().topic == fact.topic);
                deleted.for_each(ReplicaSet::deleted);
            }
            Observation::BrokerRegistered(fact) => {
                self.registrations.broker_registered(source, out, fact);
                self.proposals.broker_registered(fact);
                self.eligible.broker_registered(at, fact.broker);
            }
            Observation::BrokerFenced(fact) => self.registrations.broker_fenced(source, out, fact),
            Observation::BrokerUnfenced(fact) => self.registrations.broker_unfenced(source, out, fact),
            Observation::BrokerUnregistered(fact) => self.registrations.broker_unregistered(source, out, fact.broker),
            Observation::BrokerShuttingDown(fact) => self.registrations.shutting_down(fact),
            Observation::ControllerAnswered(fact) => {
                partitions.get(TopicIdPartition::METADATA).controller_answered(source, out, fact);
            }
            _ => {}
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
            self.partitions.registered_after = older_metadata;
            let set = self.partitions.get(fact.partition);
            self.proposals.partition_changed(source, &mut self.findings, set, &change);
            self.eligible.partition_changed(source, &mut self.findings, set, fact);
            set.lineage.elections.has_eligible_leaders = self.eligible.is_enabled();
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
            // The return of the last leader needs no request, so it leaves a pending one open.
            if fact.unclean && change.candidate == Candidate::Other {
                self.unclean_election_ended(fact.partition);
            }
        }
    }

    pub(super) fn observe_quorum(&mut self, at: SimTime, node: NodeId, incarnation: u32, fact: &Observation) {
        let source = Source { ctx: &self.ctx, at, node, incarnation };
        let (out, partitions) = (&mut self.findings, &mut self.partitions);
        match fact {
            Observation::MetadataContradicted(fact) => {
                partitions.get(TopicIdPartition::METADATA).contradicted(source, out, fact);
            }
            Observation::QuorumEpoch(fact) => {
                self.quorum.entered(source, out, fact);
                self.surroundings.quorum_epoch_entered(fact.epoch);
            }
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
                self.surroundings.controller_elected(at, node, *epoch);
                self.eligible.silent.remove(&node);
                let fact = BecameLeader { partition, leader_epoch: *epoch, start: *start, isr: Box::default() };
                partitions.get(partition).became_leader(source, out, &fact);
            }
            Observation::QuorumFollower(QuorumFollower { epoch, leader }) => {
                self.quorum.has_leader(source, out, *epoch, *leader);
                if self.surroundings.is_searching(node) {
                    for set in partitions.all_mut() {
                        set.check_progress(&self.ctx, &self.surroundings, at, out);
                        set.found_controller(node, at);
                    }
                }
                self.surroundings.controller_found(node, *leader);
                self.eligible.silent.remove(&node);
                let partition = TopicIdPartition::METADATA;
                let fact = BecameFollower { partition, leader_epoch: *epoch, leader: Some(*leader) };
                partitions.get(partition).became_follower(source, &fact);
            }
            Observation::QuorumResigned(fact) => {
                self.quorum.resigned(source, out, fact);
                self.surroundings.controller_resigned(fact.epoch);
                partitions.get(TopicIdPartition::METADATA).stopped_leading(node, at);
            }
            _ => {}
        }
        if matches!(fact, Observation::QuorumVoters(_) | Observation::HighWatermark(_))
            && fact.partition().is_none_or(|partition| partition == TopicIdPartition::METADATA)
        {
            self.note_voters(at);
        }
    }
}
