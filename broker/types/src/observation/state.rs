//! What a replica has in memory about its log.

use crate::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicIdPartition};

/// See [`Observer::replica_state`](super::Observer::replica_state).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicaState {
    pub partition: TopicIdPartition,
    /// The end of the log for the replica, and for its files.
    pub log_ends: [Offset; 2],
    /// It counts everything below this offset as durable.
    pub recovery_point: Offset,
    /// Each leader epoch with its first offset, in order.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    pub producers: Vec<(ProducerId, ProducerEntry)>,
}

/// What a replica expects of a producer's next batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProducerEntry {
    pub epoch: ProducerEpoch,
    pub last_sequence: Option<i32>,
    pub last_offset: Option<Offset>,
    /// The first offset of its open transaction.
    pub transaction_start: Option<Offset>,
    /// That of its last marker.
    pub coordinator_epoch: Option<LeaderEpoch>,
}
