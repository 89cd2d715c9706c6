//! What a message of a node grants or confirms. It is read from the network, so a broken node cannot bend it.

use broker_types::{
    BrokerEpoch, GroupId, LeaderEpoch, MemberId, NodeId, Offset, PartitionEpoch, ProducerEpoch, ProducerId,
    TopicIdPartition, TransactionalId,
};
use std::ops::Range;

/// The epoch of the last record of a log, and its end. Elections compare logs in this order.
pub(crate) type LogEnd = (LeaderEpoch, Offset);

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Grant {
    /// A replica's Fetch confirms the records below `end`. If it must sync them first, `synced` is how far its disk has them.
    Position { partition: TopicIdPartition, to: NodeId, leader_epoch: LeaderEpoch, end: Offset, synced: Option<Offset> },
    /// Produce succeeded. `is_committed` with acks=all.
    Write { partition: TopicIdPartition, base: Offset, is_committed: bool },

    /// A vote or a pre-vote was granted. A request for one counts as the sender's own.
    Vote { epoch: LeaderEpoch, candidate: NodeId, log: LogEnd, is_pre_vote: bool },
    /// BeginQuorumEpoch or EndQuorumEpoch.
    QuorumLeadership { epoch: LeaderEpoch },

    /// AlterPartition succeeded for the registration `from`, and returned the registration `to`.
    Isr { partition: TopicIdPartition, leader: NodeId, from: PartitionEpoch, to: PartitionEpoch, isr: Vec<NodeId> },
    /// A replica's Fetch names its broker epoch to the leader `to`.
    FollowerEpoch { to: NodeId, epoch: BrokerEpoch },
    /// AlterPartition names these members with their broker epochs, to replace the registration `from` (KIP-903).
    ProposedMembers { partition: TopicIdPartition, from: PartitionEpoch, members: Vec<(NodeId, BrokerEpoch)> },
    /// BrokerRegistration, BrokerHeartbeat or AlterPartition succeeded for this epoch. Only a heartbeat shows `is_unfenced`.
    Session { broker: NodeId, epoch: BrokerEpoch, is_unfenced: bool },
    /// AllocateProducerIds succeeded.
    ProducerIds(Range<i64>),

    /// InitProducerId succeeded.
    Producer { id: TransactionalId, producer: ProducerId, epoch: ProducerEpoch },
    /// AddPartitionsToTxn succeeded, or AddOffsetsToTxn, which names no partition.
    InTransaction {
        id: TransactionalId,
        producer: ProducerId,
        epoch: ProducerEpoch,
        partition: Option<TopicIdPartition>,
    },
    /// EndTxn succeeded.
    TransactionEnd { id: TransactionalId, commit: bool },
    /// WriteTxnMarkers asks for a marker.
    Decision(MarkerRequest),
    /// WriteTxnMarkers succeeded.
    Marker { partition: TopicIdPartition, producer: ProducerId },

    /// TxnOffsetCommit succeeded.
    PendingOffsets { group: GroupId, producer: ProducerId },
    /// SyncGroup or ConsumerGroupHeartbeat succeeded. Only the second shows partitions.
    Membership { group: GroupId, member: MemberId, epoch: i32, partitions: Vec<TopicIdPartition> },
}

/// One marker on its way to a leader.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct MarkerRequest {
    pub to: NodeId,
    pub partition: TopicIdPartition,
    pub producer: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub coordinator_epoch: LeaderEpoch,
    pub commit: bool,
}
