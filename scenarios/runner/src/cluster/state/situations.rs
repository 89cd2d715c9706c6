//! Recognizes the situations in which a real cluster can behave differently from the simulated one.

use broker_types::observation::{PartitionChanged, TransactionState};
use broker_types::{NodeId, Observation, TopicId, TopicIdPartition, TopicName, TransactionalId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Situation {
    /// A partition with several replicas had no leader.
    Leaderless,
    /// A transaction was decided, and one of its partitions had no leader to write the marker.
    MarkerWithoutLeader,
    /// `min.insync.replicas` was set while a partition had no leader.
    MinimumSetWithoutLeader,
    /// A voter found that another one had a new disk.
    VoterDiskReplaced,
    ReplicaDamaged,
    /// A reassignment got another target before it ended.
    ReassignmentReplaced,
    /// A reassignment removed an eligible leader, or a fenced broker that it added again before that was unfenced.
    AbsentReplicaMoved,
    /// A broker loaded the log of a topic that had replaced a deleted topic with its own settings.
    RecreatedTopicLoaded,
    /// A log was compacted while one of its replicas was outside the ISR.
    CleanedWithoutReplica,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Situations {
    seen: BTreeSet<Situation>,
    /// When each broker was fenced, since the start of the traffic.
    pub(crate) fencings: Vec<(Duration, NodeId)>,
    /// The smallest ISR that a leader had while some of its replicas were out of sync.
    pub(crate) smallest_isr: Option<usize>,
    partitions: BTreeMap<TopicIdPartition, PartitionChanged>,
    /// The partitions of the transactions whose markers are being written.
    decided: BTreeMap<TransactionalId, Box<[TopicIdPartition]>>,
    fenced: BTreeSet<NodeId>,
    removed_while_fenced: BTreeSet<(NodeId, TopicIdPartition)>,
    /// The topics that have had their own settings.
    configured: BTreeSet<TopicName>,
    created: BTreeSet<TopicName>,
    recreated: BTreeSet<TopicId>,
}

impl Situations {
    pub(crate) fn has(&self, situation: Situation) -> bool {
        self.seen.contains(&situation)
    }

    fn note(&mut self, situation: Situation, has_occurred: bool) {
        self.seen.extend(has_occurred.then_some(situation));
    }

    pub(crate) fn observe(&mut self, at: Duration, fact: &Observation) {
        match fact {
            Observation::PartitionChanged(changed) => self.partition_changed(changed),
            Observation::TransactionChanged(changed) => {
                if matches!(changed.state, TransactionState::PrepareCommit | TransactionState::PrepareAbort) {
                    let is_leaderless = |id| self.partitions.get(id).is_some_and(|state| state.leader.is_none());
                    self.note(Situation::MarkerWithoutLeader, changed.partitions.iter().any(is_leaderless));
                    self.decided.insert(changed.transactional_id.clone(), changed.partitions.clone());
                } else {
                    self.decided.remove(&changed.transactional_id);
                }
            }
            Observation::BrokerFenced(fact) => {
                self.fencings.push((at, fact.broker));
                self.fenced.insert(fact.broker);
            }
            Observation::BrokerUnfenced(fact) => {
                self.fenced.remove(&fact.broker);
                self.removed_while_fenced.retain(|(broker, _)| *broker != fact.broker);
            }
            Observation::QuorumDiskReplaced(_) => self.note(Situation::VoterDiskReplaced, true),
            Observation::ReplicaDamaged(_) => self.note(Situation::ReplicaDamaged, true),
            Observation::ConfigChanged(fact) => {
                self.configured.extend(fact.topic.clone());
                let is_offline = self.partitions.values().any(|state| state.leader.is_none());
                self.note(Situation::MinimumSetWithoutLeader, is_offline && &*fact.key == "min.insync.replicas");
            }
            Observation::TopicCreated(fact) => {
                let is_new = self.created.insert(fact.name.clone());
                if !is_new && self.configured.contains(&fact.name) {
                    self.recreated.insert(fact.topic);
                }
            }
            Observation::TopicDeleted(fact) => self.partitions.retain(|id, _| id.topic != fact.topic),
            Observation::LogLoaded(fact) if fact.last_epoch.is_some() => {
                self.note(Situation::RecreatedTopicLoaded, self.recreated.contains(&fact.partition.topic));
            }
            Observation::Cleaned(fact) => {
                let state = self.partitions.get(&fact.partition);
                self.note(
                    Situation::CleanedWithoutReplica,
                    state.is_some_and(|state| state.isr.len() < state.replicas.len()),
                );
            }
            _ => {}
        }
    }

    fn partition_changed(&mut self, changed: &PartitionChanged) {
        let id = changed.partition;
        if changed.leader.is_none() {
            self.note(Situation::Leaderless, changed.replicas.len() > 1);
            self.note(Situation::MarkerWithoutLeader, self.decided.values().flatten().any(|own| *own == id));
        } else if changed.isr.len() < changed.replicas.len() {
            self.smallest_isr = Some(self.smallest_isr.unwrap_or(usize::MAX).min(changed.isr.len()));
        }

        let Some(before) = self.partitions.insert(id, changed.clone()) else { return };
        let is_moving = |state: &PartitionChanged| !state.adding.is_empty() || !state.removing.is_empty();
        let has_new_target = before.adding != changed.adding || before.removing != changed.removing;
        self.note(Situation::ReassignmentReplaced, is_moving(&before) && is_moving(changed) && has_new_target);

        for broker in before.replicas.iter().filter(|broker| !changed.replicas.contains(broker)) {
            self.note(Situation::AbsentReplicaMoved, before.elr.contains(broker));
            self.removed_while_fenced.extend(self.fenced.contains(broker).then_some((*broker, id)));
        }
        let has_returned = changed.replicas.iter().any(|broker| self.removed_while_fenced.contains(&(*broker, id)));
        self.note(Situation::AbsentReplicaMoved, has_returned);
    }
}
