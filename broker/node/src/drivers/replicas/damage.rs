//! What happens when a read finds a damaged batch in the log of a running replica.

use super::Replicas;
use crate::storage::{ReadOrigin, StorageError};
use broker_types::observation::ReplicaDamaged;
use broker_types::{ErrorCode, TopicIdPartition};

impl Replicas {
    /// Gives up the replica if another member of the ISR has its records. Returns the error for the reader.
    pub(super) fn read_found_damage(
        &mut self,
        partition: TopicIdPartition,
        origin: &ReadOrigin,
        error: &StorageError,
    ) -> ErrorCode {
        // A read that overlaps a truncation can find anything. A log that is ending its move is left to the next read.
        let hosted = self.partitions.get_mut(partition).filter(|hosted| hosted.log.is_unchanged_since(origin));
        let Some(hosted) = hosted.filter(|hosted| hosted.frozen.is_none()) else { return ErrorCode::KafkaStorageError };

        let own = self.node.config.node_id;
        let registration = self.image.partition(partition);
        if !registration.is_some_and(|registration| registration.isr.iter().any(|member| *member != own)) {
            // The last copy of the other records stays available.
            if !std::mem::replace(&mut hosted.has_logged_damage, true) {
                let advice = "restore the file and restart, or move the consumers past that batch";
                tracing::error!(partition = %hosted.name, %error, "the only replica in the ISR is damaged; {advice}");
            }
            return ErrorCode::CorruptMessage;
        }

        self.stop_replica(partition, ErrorCode::KafkaStorageError);
        self.leaders.stop(partition);
        self.partitions.close_damaged(partition);
        self.node.observe(ReplicaDamaged { partition, evidence: error.to_string().into() }.into());
        self.replace_damaged();
        self.advance_moves();
        ErrorCode::KafkaStorageError
    }
}
