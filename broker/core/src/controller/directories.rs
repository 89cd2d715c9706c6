//! The log directories of replicas (KIP-858).
//!
//! A broker with several directories reports where each replica is. When a directory fails, its replicas are assigned to
//! [`LOST_DIRECTORY`] and leave the ISR. They can return once their broker reports a working directory. Kafka keeps the id of
//! the failed directory instead; the effect is the same. A broker also reports a damaged log as lost. A lost replica may come back
//! empty, so it is not eligible.

use super::partition_change::{Election, PartitionChange};
use super::{Active, BrokerHeartbeat, ControllerConfig, ControllerResponse, Decision, Refusal, check_batch_size};
use crate::metadata::{LOST_DIRECTORY, PartitionRegistration};
use broker_types::lean::LeanSet;
use broker_types::{BrokerId, DirectoryId, ErrorCode, MonoTime, TopicIdPartition};
use broker_wire::records::metadata::MetadataRecord;

impl Active {
    pub(super) fn heartbeat_with_failures(
        &mut self,
        config: &ControllerConfig,
        now: MonoTime,
        heartbeat: &BrokerHeartbeat,
        failed: &[DirectoryId],
    ) -> Result<Decision, Refusal> {
        let (mut decision, broker) = (self.heartbeat(config, now, heartbeat)?, heartbeat.broker);
        let known = self.directories_of(broker);
        let (lost, online): (Vec<DirectoryId>, Vec<DirectoryId>) = known.iter().partition(|id| failed.contains(id));
        // A change of the broker's state comes first. The next heartbeat has the failures again.
        if decision.records.is_empty() && !lost.is_empty() {
            for (id, partition) in self.image().partitions() {
                if partition.directory(broker).is_some_and(|directory| lost.contains(&directory)) {
                    decision.records.extend(self.place(config, id, partition, broker, LOST_DIRECTORY));
                }
            }
            if !online.is_empty() {
                decision.records.extend(self.registration_change(broker, |change| change.log_dirs = online));
            }
        }
        Ok(decision)
    }

    pub(super) fn assign_directories(
        &self,
        config: &ControllerConfig,
        broker: BrokerId,
        replicas: Vec<(TopicIdPartition, DirectoryId)>,
    ) -> Result<Decision, Refusal> {
        let (mut records, mut results, mut seen) = (Vec::new(), Vec::new(), LeanSet::new());
        for (id, asked) in replicas {
            // The request may be older than the failure of its directory.
            let directory = if self.directories_of(broker).contains(&asked) { asked } else { LOST_DIRECTORY };
            let error = match self.image().partition(id) {
                _ if self.image().topic(id.topic).is_none() => ErrorCode::UnknownTopicId,
                None => ErrorCode::UnknownTopicOrPartition,
                Some(partition) if !partition.replicas.contains(&broker) => ErrorCode::NotLeaderOrFollower,
                Some(_) if !seen.insert(id) => ErrorCode::InvalidRequest,
                Some(partition) => {
                    records.extend(self.place(config, id, partition, broker, directory));
                    ErrorCode::None
                }
            };
            results.push((id, asked, error));
        }
        check_batch_size(config, &records)?;
        Ok(Decision { records, response: ControllerResponse::AssignReplicasToDirs(results) })
    }

    fn directories_of(&self, broker: BrokerId) -> &[DirectoryId] {
        self.image().broker(broker).map_or(&[], |registration| &registration.log_dirs)
    }

    /// The record that puts a replica into a directory, with the election that this causes or allows.
    fn place(
        &self,
        config: &ControllerConfig,
        id: TopicIdPartition,
        partition: &PartitionRegistration,
        broker: BrokerId,
        directory: DirectoryId,
    ) -> Option<MetadataRecord> {
        if partition.directory(broker) == Some(directory) {
            return None;
        }
        let mut change = PartitionChange::new(id, partition, Election::of_topic(config, self.image(), id.topic));
        change.placed = Some((broker, directory));
        change.suspect = (directory == LOST_DIRECTORY).then_some(broker);
        change.target_isr.retain(|member| *member != broker || directory != LOST_DIRECTORY);
        change.build(self.image(), &|replica| self.image().is_active(replica)).map(MetadataRecord::PartitionChange)
    }
}
