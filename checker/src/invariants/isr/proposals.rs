//! Changes of an ISR: the leader proposes them, and the controller commits them (KIP-497).

use super::registrations::Change;
use crate::evidence::registration::Registration;
use crate::findings::{Findings, Source};
use crate::invariants::replication::replica_set::ReplicaSet;
use crate::registry::{ISR_COMPLETE, ISR_PROPOSAL};
use crate::verdict::about;
use broker_types::lean::LeanMap;
use broker_types::observation::{BrokerRegistered, IsrCommitted, IsrProposed, PartitionChanged};
use broker_types::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, TopicIdPartition};
use std::collections::VecDeque;

/// Proposals remembered per partition. A leader has one in flight at a time, and may repeat it.
const REMEMBERED: usize = 16;

#[derive(Clone, PartialEq, Eq, Debug)]
struct Proposal {
    leader: NodeId,
    leader_epoch: LeaderEpoch,
    /// The epoch of the registration to change.
    partition_epoch: PartitionEpoch,
    isr: Vec<NodeId>,
}

/// The latest proposals of each partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Proposals {
    latest: LeanMap<TopicIdPartition, VecDeque<Proposal>>,
    /// The number of proposals so far.
    count: u64,
    /// The number of the last proposal of each partition with each member.
    last_with: LeanMap<(TopicIdPartition, NodeId), u64>,
    /// The epoch of each broker, and the number of proposals before it.
    registered: LeanMap<NodeId, (BrokerEpoch, u64)>,
}

fn sorted(isr: &[NodeId]) -> Vec<NodeId> {
    let mut isr = isr.to_vec();
    isr.sort();
    isr
}

impl Proposals {
    pub(crate) fn broker_registered(&mut self, fact: &BrokerRegistered) {
        if self.registered.get(&fact.broker).is_none_or(|(epoch, _)| *epoch < fact.broker_epoch) {
            self.registered.insert(fact.broker, (fact.broker_epoch, self.count));
        }
    }

    /// The process that joins is the one that caught up. A later one may have an empty disk (KIP-903).
    fn check_process(&self, source: Source<'_>, out: &mut Findings, partition: TopicIdPartition, node: NodeId) {
        if let Some((last, (epoch, before))) = self.last_with.get(&(partition, node)).zip(self.registered.get(&node))
            && last <= before
        {
            out.violation(ISR_PROPOSAL, source, || {
                let (partition, node) = (source.partition(partition), source.ctx.node_name(node));
                vec![
                    format!("{partition}: {node} joined the ISR at {}", source.time()),
                    format!("no leader had proposed that since {node} registered with broker epoch {epoch}"),
                ]
            });
        }
    }

    /// A replica that is to join has everything up to the leader's high watermark and up to the start of the leader's epoch.
    pub(crate) fn proposed(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        set: &mut ReplicaSet,
        fact: &IsrProposed,
    ) {
        let &IsrProposed { leader_epoch, partition_epoch, ref isr, .. } = fact;
        self.count += 1;
        self.last_with.extend(isr.iter().map(|member| ((fact.partition, *member), self.count)));
        let latest = self.latest.entry(fact.partition).or_default();
        let proposal = Proposal { leader: source.node, leader_epoch, partition_epoch, isr: sorted(isr) };
        if latest.back() != Some(&proposal) {
            latest.push_back(proposal);
        }
        if latest.len() > REMEMBERED {
            latest.pop_front();
        }
        // A former leader may not know yet what the replica has truncated since. The controller refuses its proposal.
        let is_outdated = set.lineage.terms.has_successor(leader_epoch);
        let must_have = set.leader_high_watermark_of(source.node, leader_epoch).filter(|_| !is_outdated);
        for joining in set.isr_proposed(source.node, isr) {
            let Some((must_have, log)) = must_have.zip(set.log_of(joining)) else { continue };
            out.opportunity(ISR_COMPLETE, 1);
            if log.end() < must_have {
                out.violation(ISR_COMPLETE, source, || {
                    let (partition, leader, at) = (source.partition(fact.partition), source.name(), source.time());
                    let joining = source.ctx.node_name(joining);
                    let end = log.end();
                    vec![
                        format!(
                            "{partition}: {leader}, leader in epoch {leader_epoch}, proposed to add {joining} to the ISR \
                             at {at}"
                        ),
                        format!("the log of {joining} ended at offset {end}; it must have all offsets below {must_have}"),
                    ]
                });
            }
        }
    }

    /// Whether a change removes replicas, and has the rest of an ISR that the leader proposed for the registration before.
    pub(crate) fn end_reassignment(&self, old: &Registration, new: &PartitionChanged) -> bool {
        let is_it = |proposal: &Proposal| {
            let staying = proposal.isr.iter().copied().filter(|member| new.replicas.contains(member));
            (Some(proposal.leader), proposal.leader_epoch, proposal.partition_epoch)
                == (old.leader, old.leader_epoch, old.partition_epoch)
                && staying.eq(sorted(&new.isr))
        };
        new.replicas.len() < old.replicas.len()
            && !new.unclean
            && self.latest.get(&new.partition).is_some_and(|latest| latest.iter().any(is_it))
    }

    /// An ISR grows only as the partition's leader proposed, for the registration that is current; and replicas that
    /// join have everything that is committed.
    pub(crate) fn partition_changed(&self, source: Source<'_>, out: &mut Findings, set: &ReplicaSet, change: &Change) {
        let new = &change.new;
        let Some((old, leader)) = change.old.as_ref().zip(new.leader) else { return };
        let joined: Vec<NodeId> = new.isr.iter().filter(|member| !old.isr.contains(member)).copied().collect();
        // An election from outside the ISR has checks of its own.
        let is_elected = !change.is_proposed && old.leader != new.leader && *new.isr == [leader];
        if joined.is_empty() || is_elected {
            return;
        }
        out.opportunity(ISR_PROPOSAL, 1);
        let expected = Proposal {
            leader,
            leader_epoch: new.leader_epoch,
            partition_epoch: old.partition_epoch,
            isr: sorted(&new.isr),
        };
        if !change.is_proposed && !self.latest.get(&set.id()).is_some_and(|latest| latest.contains(&expected)) {
            out.violation(ISR_PROPOSAL, source, || {
                let (partition, at) = (source.partition(set.id()), source.time());
                let (joined, leader) = (source.ctx.node_names(&joined), source.ctx.node_name(leader));
                vec![
                    format!("{partition}: {joined} joined the ISR at {at}"),
                    format!("the leader {leader} had not proposed that for partition epoch {}", old.partition_epoch),
                    format!("new registration: {}", new.describe(source.ctx)),
                ]
            });
        }
        joined.iter().for_each(|node| self.check_process(source, out, set.id(), *node));
        let Some(committed) = set.committed() else { return };
        for node in joined {
            let Some(log) = set.log_of(node) else { continue };
            out.opportunity(ISR_COMPLETE, 1);
            let lacks = (log.end() < committed.end()).then_some(log.end());
            // A follower cannot find where it diverged below its leader's log start, and gives up those records with its next fetch.
            let start = committed.start().max(source.ctx.trimmed_below(set.id()));
            let differs = log.first_difference(committed, start, committed.end());
            if let Some(offset) = lacks.into_iter().chain(differs).min() {
                out.violation(ISR_COMPLETE, source, || {
                    let (partition, at) = (source.partition(set.id()), source.time());
                    let node = source.ctx.node_name(node);
                    let (end, committed) = (log.end(), committed.end());
                    let lines = vec![
                        format!(
                            "{partition}: {node} joined the ISR at {at} without offset {offset}, which is committed"
                        ),
                        format!("its log ended at offset {end}; offsets below {committed} were committed"),
                    ];
                    about(source.ctx, set.id(), offset, lines)
                });
            }
        }
    }

    /// The ISR that a leader uses is the one that the controller committed under that partition epoch.
    pub(crate) fn committed(
        source: Source<'_>,
        out: &mut Findings,
        fact: &IsrCommitted,
        registered: Option<&Registration>,
    ) {
        let Some(registered) = registered else { return };
        out.opportunity(ISR_PROPOSAL, 1);
        if sorted(&fact.isr) != sorted(&registered.isr) {
            out.violation(ISR_PROPOSAL, source, || {
                let (partition, node, at) = (source.partition(fact.partition), source.name(), source.time());
                let isr = source.ctx.node_names(&fact.isr);
                vec![
                    format!("{partition}: {node} used [{isr}] as the committed ISR at {at}"),
                    format!("the controller committed {}", registered.describe(source.ctx)),
                ]
            });
        }
    }
}
