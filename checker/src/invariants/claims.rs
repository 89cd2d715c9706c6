//! Compares what a node reports about others with what those have committed.
//!
//! Most steps judge a node by its own role, ISR and answers. If one of those is wrong, and the node acts by it, they all look right.

use super::isr::registrations::Registrations;
use super::replication::partitions::Partitions;
use crate::findings::{Findings, Source};
use crate::registry::NODE_STATE;
use crate::verdict::about;
use broker_types::lean::LeanMap;
use broker_types::observation::{
    Acknowledged, BecameFollower, BecameLeader, IsrCommitted, IsrProposed, TransactionChanged,
};
use broker_types::{LeaderEpoch, NodeId, Observation, Offset, ProducerId, TopicIdPartition, TransactionState};

#[derive(Clone, Debug, Default)]
pub(crate) struct Claims {
    leaders: LeanMap<(TopicIdPartition, NodeId), Leader>,
    /// The lowest marker that each epoch of a coordinator has had written since its decision.
    markers: LeanMap<(TopicIdPartition, ProducerId, LeaderEpoch), Offset>,
    /// Derived facts show neither the basis of an acknowledgement nor why a leader has dropped a proposal.
    pub(crate) are_derived: bool,
}

#[derive(Clone, Debug, Default)]
struct Leader {
    isr_size: usize,
    /// Its proposal of a larger ISR, while it waits for the new member.
    pending: Option<IsrProposed>,
    /// The proposals that it treats as refused.
    withdrawn: Vec<IsrProposed>,
}

/// What a node has done, and what contradicts it.
type Contradiction = [String; 2];

fn are_same(left: &[NodeId], right: &[NodeId]) -> bool {
    left.len() == right.len() && left.iter().all(|node| right.contains(node))
}

impl Claims {
    /// Call this after the registrations and the partitions have got the fact.
    pub(crate) fn observe(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        (registrations, partitions): (&Registrations, &Partitions),
        fact: &Observation,
    ) {
        let mut judge = |partition: TopicIdPartition, found: Option<Contradiction>| {
            out.opportunity(NODE_STATE, 1);
            let Some([did, but]) = found else { return };
            let did = format!("{} at {}: {did}", source.partition(partition), source.time());
            out.violation(NODE_STATE, source, || about(source.ctx, partition, None, vec![did, but]));
        };

        match fact {
            Observation::BecameLeader(fact) => {
                let leader = Leader { isr_size: fact.isr.len(), ..Leader::default() };
                self.leaders.insert((fact.partition, source.node), leader);
                judge(fact.partition, unregistered_isr(source, registrations, fact));
            }
            Observation::BecameFollower(fact) => judge(fact.partition, other_leader(source, registrations, fact)),
            Observation::Acknowledged(_) | Observation::IsrCommitted(_) | Observation::PartitionChanged(_)
                if self.are_derived => {}
            Observation::Acknowledged(fact) => judge(fact.partition, self.wrong_basis(source, partitions, fact)),

            Observation::IsrProposed(fact) => {
                let leader = self.leaders.entry((fact.partition, source.node)).or_default();
                leader.withdrawn.retain(|earlier| !are_same(&earlier.isr, &fact.isr));
                leader.pending = (fact.isr.len() > leader.isr_size).then(|| fact.clone());
            }
            Observation::IsrCommitted(fact) => {
                self.isr_settled(source.node, fact);
                judge(fact.partition, self.committed_anyway(source, registrations, (fact.partition, source.node)));
            }
            Observation::PartitionChanged(fact) if let Some(leader) = fact.leader => {
                judge(fact.partition, self.committed_anyway(source, registrations, (fact.partition, leader)));
            }

            Observation::TransactionMarker(fact) => {
                let key = (fact.partition, fact.producer, fact.coordinator_epoch);
                self.markers.entry(key).and_modify(|lowest| *lowest = fact.offset.min(*lowest)).or_insert(fact.offset);
            }
            Observation::TransactionChanged(fact) => {
                for partition in fact.partitions.iter().filter(|id| registrations.current(**id).is_some()) {
                    judge(*partition, self.uncommitted_marker(source, partitions, *partition, fact));
                }
            }
            _ => {}
        }
    }

    fn isr_settled(&mut self, node: NodeId, fact: &IsrCommitted) {
        let leader = self.leaders.entry((fact.partition, node)).or_default();
        leader.isr_size = fact.isr.len();

        // After a newer partition epoch, the controller refuses each late copy of a proposal.
        leader.withdrawn.extend(leader.pending.take());
        leader.withdrawn.retain(|proposal| proposal.partition_epoch == fact.partition_epoch);
    }

    /// A leader may stop waiting for a new member only if the controller can no longer add it (KIP-497).
    fn committed_anyway(
        &mut self,
        source: Source<'_>,
        registrations: &Registrations,
        (partition, leader): (TopicIdPartition, NodeId),
    ) -> Option<Contradiction> {
        let withdrawn = &mut self.leaders.get_mut(&(partition, leader))?.withdrawn;
        let next = registrations.committed(partition, withdrawn.first()?.partition_epoch.next())?;
        withdrawn.drain(..).find(|one| one.leader_epoch == next.leader_epoch && are_same(&one.isr, &next.isr))?;

        let (leader, isr) = (source.ctx.node_name(leader), source.ctx.node_names(&next.isr));
        Some([
            format!("{leader} treats its proposal of the ISR [{isr}] as refused"),
            format!("the controller has committed {}", next.describe(source.ctx)),
        ])
    }

    /// `ack-rule` takes these two numbers from the report.
    fn wrong_basis(&self, source: Source<'_>, partitions: &Partitions, fact: &Acknowledged) -> Option<Contradiction> {
        let leader = self.leaders.get(&(fact.partition, source.node))?;
        let members = leader.pending.as_ref().map_or(leader.isr_size, |proposal| proposal.isr.len());
        let replica = partitions.find(fact.partition)?.lineage.find(source.node)?;
        let high_watermark = replica.high_watermark.max(replica.recovered);

        (fact.isr_size as usize > members || fact.high_watermark > high_watermark).then(|| {
            let Acknowledged { base, isr_size, high_watermark: claimed, .. } = fact;
            [
                format!(
                    "{} acknowledges offset {base} for an ISR of {isr_size} and the high watermark {claimed}",
                    source.name()
                ),
                format!("it has an ISR of {members} and the high watermark {high_watermark}"),
            ]
        })
    }

    /// A marker that only the leader has can be lost, and no coordinator would write it again.
    fn uncommitted_marker(
        &mut self,
        source: Source<'_>,
        partitions: &Partitions,
        partition: TopicIdPartition,
        fact: &TransactionChanged,
    ) -> Option<Contradiction> {
        let marker = self.markers.remove(&(partition, fact.producer, fact.coordinator_epoch))?;
        let is_complete = matches!(fact.state, TransactionState::CompleteCommit | TransactionState::CompleteAbort);
        let committed = partitions.find(partition)?.highest_watermark;

        (is_complete && committed <= marker).then(|| {
            [
                format!("{} completes the transaction of producer {}", source.name(), fact.producer),
                format!("its marker at offset {marker} is not committed"),
            ]
        })
    }
}

fn unregistered_isr(source: Source<'_>, registrations: &Registrations, fact: &BecameLeader) -> Option<Contradiction> {
    let mut all = registrations.of_epoch(fact.partition, fact.leader_epoch).peekable();
    let latest = *all.peek()?;
    all.all(|one| !are_same(&one.isr, &fact.isr)).then(|| {
        [
            format!("{} begins to lead with the ISR [{}]", source.name(), source.ctx.node_names(&fact.isr)),
            format!("the controller has committed {}", latest.describe(source.ctx)),
        ]
    })
}

fn other_leader(source: Source<'_>, registrations: &Registrations, fact: &BecameFollower) -> Option<Contradiction> {
    let registered = registrations.of_epoch(fact.partition, fact.leader_epoch).next()?;
    let leader = fact.leader.filter(|leader| registered.leader != Some(*leader))?;
    Some([
        format!("{} follows {} in leader epoch {}", source.name(), source.ctx.node_name(leader), fact.leader_epoch),
        format!("the controller has committed {}", registered.describe(source.ctx)),
    ])
}
