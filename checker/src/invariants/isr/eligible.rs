//! Eligible leader replicas (KIP-966): which replicas outside the ISR may lead.

use crate::evidence::cite;
use crate::evidence::context::Context;
use crate::evidence::history::SimTime;
use crate::evidence::registration::Candidate;
use crate::findings::{Findings, Source};
use crate::invariants::replication::replica_set::ReplicaSet;
use crate::registry::ELIGIBLE_LEADERS;
use crate::verdict::about;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{FeatureChanged, PartitionChanged};
use broker_types::{NodeId, Offset, TopicIdPartition};
use checker_histories::Proof;

#[derive(Clone, Debug, Default)]
pub(crate) struct EligibleLeaders {
    is_enabled: bool,
    /// Brokers whose current process followed a clean shutdown, or is their first.
    clean: LeanSet<NodeId>,
    /// Brokers whose unclean shutdown the controller cannot know yet. They may have opened their logs already.
    unregistered: LeanSet<NodeId>,
    /// Brokers whose registration a request on its way may remove.
    pub(crate) unregistering: LeanSet<NodeId>,
    /// Brokers without a process that has found the controller. A registration of one is a late request of a former process, which
    /// names no clean shutdown of the last one.
    pub(crate) silent: LeanSet<NodeId>,
    /// Findings about such a broker that is no longer eligible. Its registration would be the next record.
    unexplained: Vec<(NodeId, SimTime, Proof)>,
    partitions: LeanMap<TopicIdPartition, Candidates>,
}

#[derive(Clone, Debug)]
struct Candidates {
    isr: Box<[NodeId]>,
    elr: Box<[NodeId]>,
    last_leader: Option<NodeId>,
}

impl EligibleLeaders {
    pub(crate) fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    pub(crate) fn feature_changed(&mut self, fact: &FeatureChanged) {
        if &*fact.name == FeatureChanged::ELIGIBLE_LEADERS {
            self.is_enabled = fact.level > 0;
        }
    }

    pub(crate) fn node_started(&mut self, node: NodeId, is_clean: bool) {
        if is_clean {
            self.clean.insert(node);
        } else {
            self.clean.remove(&node);
        }
    }

    pub(crate) fn data_lost(&mut self, node: NodeId) {
        self.unregistered.insert(node);
    }

    pub(crate) fn broker_registered(&mut self, at: SimTime, broker: NodeId) {
        self.unregistered.remove(&broker);
        self.unexplained.retain(|(node, when, _)| (*node, *when) != (broker, at));
    }

    pub(crate) fn finish(&mut self, ctx: &Context, out: &mut Findings) {
        for (_, at, proof) in self.unexplained.drain(..) {
            out.find(ELIGIBLE_LEADERS, ctx, None, Some(at), || proof);
        }
    }

    pub(crate) fn cleared(&mut self, partition: TopicIdPartition) {
        self.partitions.entry(partition).and_modify(|old| old.elr = Box::default());
    }

    fn is_clean(&self, node: NodeId) -> bool {
        self.clean.contains(&node) && !self.unregistering.contains(&node)
    }

    /// The members of `isr` have joined, in a change that [`Self::partition_changed`] has not seen yet.
    pub(crate) fn joined(&mut self, partition: TopicIdPartition, isr: &[NodeId]) {
        if let Some(old) = self.partitions.get_mut(&partition) {
            old.isr = old.isr.iter().chain(isr.iter().filter(|node| !old.isr.contains(node))).copied().collect();
        }
    }

    /// Classifies the leader of a registration that [`Self::partition_changed`] has not seen yet.
    pub(crate) fn candidate(&self, fact: &PartitionChanged) -> Candidate {
        let Some((old, leader)) = self.partitions.get(&fact.partition).zip(fact.leader) else {
            return Candidate::InSync;
        };
        // The last eligible replica can lose its status in the same record.
        let is_last = old.isr.is_empty() && old.elr.len() <= 1 && old.elr.iter().all(|node| !self.is_clean(*node));
        match () {
            () if old.isr.contains(&leader) && !fact.unclean => Candidate::InSync,
            () if old.elr.contains(&leader) && old.isr.len() <= 1 && !fact.unclean => Candidate::Eligible,
            () if is_last && old.last_leader == Some(leader) => Candidate::LastLeader,
            () => Candidate::Other,
        }
    }

    pub(crate) fn partition_changed(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        set: &ReplicaSet,
        fact: &PartitionChanged,
    ) {
        let old = self.partitions.get(&fact.partition);
        if let Some(old) = old {
            out.opportunity(ELIGIBLE_LEADERS, 1);
            let proof = |wrong: String| {
                let names = |nodes: &[NodeId]| source.ctx.node_names(nodes);
                let lines = vec![
                    format!("{}: {wrong}, at {}", source.partition(fact.partition), source.time()),
                    format!("new: ISR [{}], eligible [{}]", names(&fact.isr), names(&fact.elr)),
                    format!("old: ISR [{}], eligible [{}]", names(&old.isr), names(&old.elr)),
                ];
                about(source.ctx, fact.partition, None, lines)
            };
            let name = |node: NodeId| source.ctx.node_name(node);
            let lacks = |node| format!("{} is not eligible, although it had no unclean shutdown", name(node));
            let (extra, missing) = self.wrong_members(source, old, fact);
            let (waiting, missing): (Vec<_>, Vec<_>) = missing.into_iter().partition(|node| self.silent.contains(node));
            let elected = fact.leader.filter(|_| self.candidate(fact) == Candidate::Eligible);
            let wrong = extra
                .map(|node| format!("{} is eligible, but the high watermark may have passed it", name(node)))
                .or_else(|| missing.first().copied().map(lacks))
                .or_else(|| self.incomplete(source, set, &fact.elr, elected));
            match wrong {
                Some(wrong) => out.violation(ELIGIBLE_LEADERS, source, || proof(wrong)),
                None => self.unexplained.extend(
                    waiting
                        .into_iter()
                        .map(|node| (node, source.at, cite::proof(|| source.attribute(proof(lacks(node)))))),
                ),
            }
        }
        let last_leader = fact.leader.or(old.and_then(|old| old.last_leader));
        self.partitions
            .insert(fact.partition, Candidates { isr: fact.isr.clone(), elr: fact.elr.clone(), last_leader });
    }

    /// A replica that must not be eligible, and those that must be but are not.
    fn wrong_members(
        &self,
        source: Source<'_>,
        old: &Candidates,
        fact: &PartitionChanged,
    ) -> (Option<NodeId>, Vec<NodeId>) {
        let configured = if self.is_enabled { source.ctx.rules(fact.partition).min_isr as usize } else { 1 };
        let min_isr = configured.min(fact.replicas.len());
        let is_clean = matches!(self.candidate(fact), Candidate::InSync | Candidate::Eligible);
        let is_expected = |node: &NodeId| {
            let had_committed = old.isr.contains(node) || old.elr.contains(node);
            is_clean && fact.isr.len() < min_isr && had_committed && !fact.isr.contains(node)
        };
        let is_missing = |node: &NodeId| is_expected(node) && !fact.elr.contains(node) && self.is_clean(*node);
        let missing = fact.replicas.iter().copied().filter(is_missing).collect();
        (fact.elr.iter().copied().find(|node| !is_expected(node)), missing)
    }

    /// A leader must not commit anything while a replica outside its ISR is eligible.
    pub(crate) fn high_watermark_moved(&self, source: Source<'_>, out: &mut Findings, set: &ReplicaSet, to: Offset) {
        let Some(known) = self.partitions.get(&set.id()).filter(|known| !known.elr.is_empty()) else { return };
        out.opportunity(ELIGIBLE_LEADERS, 1);
        let Some(wrong) = self.incomplete(source, set, &known.elr, None) else { return };
        out.violation(ELIGIBLE_LEADERS, source, || {
            let (partition, node, at) = (source.partition(set.id()), source.name(), source.time());
            let moved = format!("{partition}: {node} moved its high watermark to {to} at {at}");
            about(source.ctx, set.id(), None, vec![moved, wrong])
        });
    }

    /// One of these replicas that lacks committed records.
    fn incomplete(
        &self,
        source: Source<'_>,
        set: &ReplicaSet,
        elr: &[NodeId],
        elected: Option<NodeId>,
    ) -> Option<String> {
        let committed = set.committed()?;
        elr.iter().copied().filter(|node| !self.unregistered.contains(node)).chain(elected).find_map(|node| {
            let log = set.log_of(node)?;
            let differs = log.first_difference(committed, committed.start(), committed.end());
            let offset = differs.or((log.end() < committed.end()).then_some(log.end()))?;
            Some(format!("{} was eligible without offset {offset}, which is committed", source.ctx.node_name(node)))
        })
    }
}
