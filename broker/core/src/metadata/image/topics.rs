//! Topics and their partitions.

use super::{MetadataImage, ReplayError};
use broker_planted::{Bug, planted};
use broker_types::{
    BrokerId, DirectoryId, LeaderEpoch, Offset, PartitionEpoch, TopicId, TopicIdPartition, TopicName, Uuid,
};
use broker_wire::records::metadata::{
    LeaderRecoveryState, MetadataRecord, PartitionChangeRecord, PartitionRecord, TopicRecord,
};
use imbl::OrdMap;
use std::sync::Arc;

/// The directory of a replica whose broker has not chosen one yet (KIP-858).
pub const UNASSIGNED_DIRECTORY: DirectoryId = Uuid(1);
/// The directory of a replica that is offline, because its directory has failed.
pub const LOST_DIRECTORY: DirectoryId = Uuid(2);

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct TopicImage {
    pub id: TopicId,
    pub name: TopicName,
    /// The partitions by index, without gaps.
    pub partitions: OrdMap<i32, Arc<PartitionRegistration>>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct PartitionRegistration {
    /// All replicas, preferred leader first. Never empty, without duplicates.
    pub replicas: Vec<BrokerId>,
    /// The log directory of each replica, in the order of `replicas`; empty if the log never had them.
    pub directories: Vec<DirectoryId>,
    /// In-sync replicas, a subset of `replicas`. Without eligible leader replicas, the last member stays.
    pub isr: Vec<BrokerId>,
    /// Replicas that a reassignment removes.
    pub removing: Vec<BrokerId>,
    /// Replicas that a reassignment adds.
    pub adding: Vec<BrokerId>,
    /// Eligible leader replicas (KIP-966), none of them in the ISR.
    pub elr: Vec<BrokerId>,
    /// While the ISR is empty: the last leader. Kafka keeps it in this field, too (KIP-966).
    pub last_known_elr: Vec<BrokerId>,
    /// A member of the ISR (W-R3); `None` while there is no leader.
    pub leader: Option<BrokerId>,
    /// Whether the leader is still recovering from an unclean election (KIP-704).
    pub recovery: LeaderRecoveryState,
    /// Grows by one with each record that sets the leader, even to the same one (W-R2).
    pub leader_epoch: LeaderEpoch,
    /// Grows by one with each change (W-R2).
    pub partition_epoch: PartitionEpoch,
}

impl PartitionRegistration {
    pub(super) fn from_record(record: &PartitionRecord) -> Self {
        PartitionRegistration {
            replicas: record.replicas.clone(),
            directories: record.directories.clone(),
            isr: record.isr.clone(),
            removing: record.removing.clone(),
            adding: record.adding.clone(),
            elr: record.elr.clone(),
            last_known_elr: record.last_known_elr.clone(),
            leader: record.leader,
            recovery: record.recovery,
            leader_epoch: record.leader_epoch,
            partition_epoch: record.partition_epoch,
        }
    }

    fn to_record(&self, topic: TopicId, partition: i32) -> PartitionRecord {
        PartitionRecord {
            partition,
            topic,
            replicas: self.replicas.clone(),
            isr: self.isr.clone(),
            removing: self.removing.clone(),
            adding: self.adding.clone(),
            leader: self.leader,
            recovery: self.recovery,
            leader_epoch: self.leader_epoch,
            partition_epoch: if planted(Bug::Z13) { PartitionEpoch(0) } else { self.partition_epoch },
            directories: self.directories.clone(),
            elr: self.elr.clone(),
            last_known_elr: self.last_known_elr.clone(),
        }
    }

    /// Whether a replica can be elected without an unclean election.
    #[must_use]
    pub fn may_lead(&self, replica: BrokerId) -> bool {
        [&self.isr, &self.elr, &self.last_known_elr].iter().any(|candidates| candidates.contains(&replica))
    }

    /// Whether a replica may have been removed and added again since its broker saw `before`, which is `None` after a start. A removal
    /// raises the leader epoch, and a replica stays in `adding` at least until it is in the ISR.
    #[must_use]
    pub fn may_have_returned(&self, replica: BrokerId, before: Option<&PartitionRegistration>) -> bool {
        let has_missed = |before: &Self| {
            before.leader_epoch < self.leader_epoch && before.partition_epoch.0 + 1 < self.partition_epoch.0
        };
        self.adding.contains(&replica) && !self.may_lead(replica) && before.is_none_or(has_missed)
    }

    /// The registration after `change`.
    #[must_use]
    pub fn merge(&self, change: &PartitionChangeRecord) -> Self {
        let mut next = self.clone();
        // A directory belongs to a replica, not to a position in the list.
        if let Some(replicas) = &change.replicas
            && change.directories.is_none()
            && !self.directories.is_empty()
        {
            next.directories = replicas.iter().map(|r| self.directory(*r).unwrap_or(UNASSIGNED_DIRECTORY)).collect();
        }
        let set = |field: &mut Vec<BrokerId>, value: &Option<Vec<BrokerId>>| {
            if let Some(value) = value {
                field.clone_from(value);
            }
        };
        set(&mut next.replicas, &change.replicas);
        set(&mut next.isr, &change.isr);
        set(&mut next.removing, &change.removing);
        set(&mut next.adding, &change.adding);
        set(&mut next.elr, &change.elr);
        set(&mut next.last_known_elr, &change.last_known_elr);
        if let Some(directories) = &change.directories {
            next.directories.clone_from(directories);
        }
        if let Some(recovery) = change.recovery {
            next.recovery = recovery;
        }
        if let Some(leader) = change.leader {
            next.leader = leader;
            next.leader_epoch = next.leader_epoch.next();
        }
        next.partition_epoch = next.partition_epoch.next();
        next
    }

    /// The first replica.
    #[must_use]
    pub(crate) fn preferred_leader(&self) -> Option<BrokerId> {
        self.replicas.first().copied()
    }

    /// The log directory of `replica`, if it is in the log.
    #[must_use]
    pub fn directory(&self, replica: BrokerId) -> Option<DirectoryId> {
        let at = self.replicas.iter().position(|r| *r == replica)?;
        self.directories.get(at).copied()
    }

    /// Whether the log directory of `replica` has failed. It can then neither lead nor join the ISR.
    #[must_use]
    pub fn is_lost(&self, replica: BrokerId) -> bool {
        self.directory(replica) == Some(LOST_DIRECTORY)
    }
}

impl PartitionRegistration {
    pub(super) fn check_invariants(&self, id: TopicIdPartition) {
        let PartitionRegistration { replicas, isr, elr, leader, .. } = self;
        let has_candidate = !isr.is_empty() || !self.last_known_elr.is_empty();
        assert!(!replicas.is_empty() && has_candidate, "{id}: replicas {replicas:?}, isr {isr:?}");
        for (list, what) in [(replicas, "replicas"), (isr, "isr"), (elr, "elr")] {
            let mut sorted = list.clone();
            sorted.sort();
            sorted.dedup();
            assert_eq!(sorted.len(), list.len(), "{id}: a broker twice in {what} {list:?}");
            assert!(list.iter().all(|r| replicas.contains(r)), "{id}: {what} {list:?} not in replicas {replicas:?}");
        }
        assert!(!elr.iter().any(|r| isr.contains(r)), "{id}: elr {elr:?} and isr {isr:?} overlap");
        assert!(leader.is_none_or(|l| isr.contains(&l)), "{id}: leader {leader:?} not in isr {isr:?}");
        assert!(
            self.directories.is_empty() || self.directories.len() == replicas.len(),
            "{id}: {} directories for {} replicas",
            self.directories.len(),
            replicas.len()
        );
        if self.recovery == LeaderRecoveryState::Recovering {
            assert!(isr.len() <= 1, "{id}: isr {isr:?} grew before the leader recovered");
        }
    }
}

impl MetadataImage {
    pub(super) fn replay_topic(&mut self, r: &TopicRecord, at: Offset) -> Result<(), ReplayError> {
        if self.topics_by_name.contains_key(&r.name) || self.topics.contains_key(&r.id) {
            return Err(ReplayError::TopicExists { at, name: r.name.clone() });
        }
        self.topics_by_name.insert(r.name.clone(), r.id);
        let topic = TopicImage { id: r.id, name: r.name.clone(), partitions: OrdMap::new() };
        self.topics.insert(r.id, Arc::new(topic));
        Ok(())
    }

    pub(super) fn replay_partition_change(&mut self, r: &PartitionChangeRecord, at: Offset) -> Result<(), ReplayError> {
        let topic = self.topics.get_mut(&r.topic).ok_or(ReplayError::UnknownTopic { at, topic: r.topic })?;
        let id = TopicIdPartition { topic: r.topic, partition: r.partition };
        let Some(partition) = topic.partitions.get(&r.partition) else {
            return Err(ReplayError::UnknownPartition { at, partition: id });
        };
        let merged = Arc::new(partition.merge(r));
        Arc::make_mut(topic).partitions.insert(r.partition, merged);
        Ok(())
    }

    pub(super) fn write_topics(&self, records: &mut Vec<MetadataRecord>) {
        for topic in self.topics.values() {
            records.push(MetadataRecord::Topic(TopicRecord { name: topic.name.clone(), id: topic.id }));
            for (index, partition) in &topic.partitions {
                records.push(MetadataRecord::Partition(partition.to_record(topic.id, *index)));
            }
        }
    }
}
