//! Partitions that move to other brokers (KIP-455).

use crate::evidence::cite;
use crate::findings::{Findings, Source};
use crate::registry::REASSIGNMENT;
use crate::verdict::about;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{PartitionChanged, ReplicaRemoved};
use broker_types::{NodeId, TopicIdPartition};
use checker_histories::Symptom;

#[derive(Clone, Debug, Default)]
pub(crate) struct Reassignments {
    current: LeanMap<TopicIdPartition, PartitionChanged>,
    /// The replicas that a partition has ever lost. Their brokers can learn of that at any later time.
    removed: LeanSet<(TopicIdPartition, NodeId)>,
}

fn without(all: &[NodeId], others: &[NodeId]) -> LeanSet<NodeId> {
    all.iter().copied().filter(|one| !others.contains(one)).collect()
}

fn is_moving(fact: &PartitionChanged) -> bool {
    !(fact.adding.is_empty() && fact.removing.is_empty())
}

impl Reassignments {
    pub(crate) fn partition_changed(&mut self, source: Source<'_>, out: &mut Findings, new: &PartitionChanged) {
        let Some(old) = self.current.insert(new.partition, new.clone()) else { return };
        if !is_moving(&old) && !is_moving(new) && old.replicas == new.replicas {
            return;
        }
        self.removed.extend(without(&old.replicas, &new.replicas).into_iter().map(|node| (new.partition, node)));
        out.opportunity(REASSIGNMENT, 1);
        let Some(wrong) = mistake(source, &old, new) else { return };
        out.violation(REASSIGNMENT, source, || {
            if contradictory(new).is_some() {
                cite::symptom(Symptom::ContradictoryMove);
            }
            let describe = |fact: &PartitionChanged| {
                let [replicas, adding, removing, isr] =
                    [&fact.replicas, &fact.adding, &fact.removing, &fact.isr].map(|nodes| source.ctx.node_names(nodes));
                format!("replicas [{replicas}], adding [{adding}], removing [{removing}], ISR [{isr}]")
            };
            let lines = vec![
                format!("{}: {wrong}, at {}", source.partition(new.partition), source.time()),
                format!("new: {}", describe(new)),
                format!("old: {}", describe(&old)),
            ];
            about(source.ctx, new.partition, None, lines)
        });
    }

    /// The replica has found its log damaged.
    pub(crate) fn allow_removal(&mut self, partition: TopicIdPartition, node: NodeId) {
        self.removed.insert((partition, node));
    }

    pub(crate) fn replica_removed(
        &self,
        source: Source<'_>,
        out: &mut Findings,
        &ReplicaRemoved { partition }: &ReplicaRemoved,
    ) {
        out.opportunity(REASSIGNMENT, 1);
        // Nothing depends on a copy that is not complete.
        let is_copying = |now: &PartitionChanged| {
            now.adding.iter().chain(&now.removing).any(|node| *node == source.node)
                && !now.isr.iter().chain(&now.elr).any(|node| *node == source.node)
        };
        if !self.removed.contains(&(partition, source.node)) && !self.current.get(&partition).is_some_and(is_copying) {
            out.violation(REASSIGNMENT, source, || {
                let (name, node, at) = (source.partition(partition), source.name(), source.time());
                about(
                    source.ctx,
                    partition,
                    None,
                    vec![format!("{name}: {node} removed its log at {at}, but no reassignment had removed it")],
                )
            });
        }
    }
}

fn contradictory(fact: &PartitionChanged) -> Option<&NodeId> {
    let mut listed = fact.adding.iter().chain(&fact.removing);
    listed.find(|node| !fact.replicas.contains(node) || fact.adding.contains(node) == fact.removing.contains(node))
}

/// What is wrong with a change of the replicas.
fn mistake(source: Source<'_>, old: &PartitionChanged, new: &PartitionChanged) -> Option<String> {
    let name = |node: &NodeId| source.ctx.node_name(*node);
    if let Some(node) = contradictory(new) {
        return Some(format!("{} is in `adding` or `removing` without being a replica, or is in both", name(node)));
    }
    if let Some(node) = without(&new.replicas, &old.replicas).iter().find(|node| !new.adding.contains(node)) {
        return Some(format!("{} became a replica without being added", name(node)));
    }
    let dropped = without(&old.replicas, &new.replicas);
    if let Some(node) = dropped.first().filter(|_| new.leader_epoch == old.leader_epoch) {
        return Some(format!("{} was removed within a leader epoch", name(node)));
    }
    if is_moving(new) {
        return dropped.first().map(|node| format!("{} was removed before the reassignment ended", name(node)));
    }
    // It ended, or was cancelled. A request can also replace its target, and end it in the same change.
    let original: Vec<NodeId> = without(&old.replicas, &old.adding).into_iter().collect();
    let added = without(&new.replicas, &original);
    if added.is_empty() && original.len() == new.replicas.len() {
        return None;
    }
    let needed = if dropped.len() > added.len() { without(&new.replicas, &[]) } else { added };
    let node = needed.iter().find(|node| !new.isr.contains(node))?;
    Some(format!("the reassignment ended although {} was not in the ISR", name(node)))
}
