//! What clients sent to coordinators, and what brokers answered. Clients report it, so a broken broker cannot bend it.

use crate::evidence::answer::Answer;
use crate::evidence::history::SimTime;
use broker_types::{
    DirectoryId, ErrorCode, GroupId, MemberId, NodeId, Offset, ProducerEpoch, ProducerId, TopicIdPartition,
    TopicPartition, TransactionalId,
};
use std::time::Duration;

/// A request that sets or restarts a timeout, or can have an effect although its response is lost.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Sent {
    /// LeaveGroup.
    Leave { group: GroupId, member: MemberId },
    /// JoinGroup, or a ConsumerGroupHeartbeat that joins or leaves. Each has the timeouts of its protocol.
    Join { group: GroupId, member: MemberId, session: Option<Duration>, rebalance: Option<Duration> },
    /// Any other request that may extend a session.
    Contact { group: GroupId, member: MemberId },
    /// InitProducerId.
    InitProducer { id: TransactionalId, timeout: Duration },
    /// A static member joins as a new member. `instance` is the name of its client, and `member` is empty in the classic protocol.
    Instance { group: GroupId, instance: String, member: MemberId },
    /// TxnOffsetCommit.
    Offsets { group: GroupId, producer: ProducerId },
    /// ShareFetch or ShareAcknowledge.
    Share(super::shares::ShareCall),
    /// A request that resets or deletes the offsets of a share group.
    ShareReset(GroupId),
    /// OffsetDelete or DeleteGroups.
    DeleteOffsets(GroupId),
}

/// Where a request went, and when.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Call {
    pub broker: NodeId,
    pub sent: SimTime,
    /// When the response arrived, or the client gave up.
    pub ended: SimTime,
}

/// How a request ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Received {
    /// Any response.
    Reply(super::reply::Reply),
    /// One partition of a fetch response, without an error.
    Records(FetchedPartition),
    /// A classic heartbeat had no error: this generation still has all of its members.
    Heartbeat { group: GroupId, generation: i32 },
    /// A client that ran all the time has stopped waiting for JoinGroup or SyncGroup.
    RebalancePhase { group: GroupId, api: &'static str },
    /// A response that is checked by itself.
    FromCoordinator(CoordinatorAnswer),
    /// TxnOffsetCommit succeeded for a partition.
    PendingOffset { group: GroupId, partition: TopicPartition, producer: ProducerId },
    /// OffsetFetch with `require_stable` succeeded for a partition, or was refused with UNSTABLE_OFFSET_COMMIT.
    StableOffset { group: GroupId, partition: TopicPartition, is_refused: bool },
    /// The response to a query or to an administrative request.
    Answer(Answer),
    /// OffsetFetch succeeded for a partition, with or without `require_stable`. `offset` is `None` if the group has none.
    Offset { group: GroupId, partition: TopicPartition, offset: Option<Offset> },
    /// ShareFetch or ShareAcknowledge.
    Share(super::shares::ShareCall),
    /// One partition of DescribeShareGroupOffsets.
    ShareLag { key: broker_types::observation::ShareKey, start: Offset, lag: i64 },
}

/// A response, as its client received it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CoordinatorAnswer {
    /// OffsetCommit succeeded for at least one partition.
    Committed { group: GroupId },
    /// The response to a ConsumerGroupHeartbeat with epoch 0.
    Joined { group: GroupId, member: MemberId, error: ErrorCode },
    /// EndTxn of transaction version 2 succeeded, and the producer keeps its id.
    Ended { producer: ProducerId, epoch: ProducerEpoch, next: ProducerEpoch },
}

/// What a fetch response contains about one partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FetchedPartition {
    pub partition: TopicIdPartition,
    pub fetch_offset: Offset,
    pub log_start: Offset,
    /// False below version 5 of Fetch, which has no such field.
    pub has_log_start: bool,
    pub last_stable: Offset,
    pub high_watermark: Offset,
    /// With `read_committed`: the producer and the last offset of each transactional batch of data.
    pub batches: Vec<(ProducerId, Offset)>,
    /// The producer and the first offset of each transaction that is listed as aborted.
    pub aborted: Vec<(ProducerId, Offset)>,
    /// The headers of all complete batches.
    pub returned: Vec<super::end_state::BatchEnd>,
}

/// AddRaftVoter or RemoveRaftVoter, with all of its attempts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct VoterCall {
    pub voter: NodeId,
    pub directory: DirectoryId,
    pub is_addition: bool,
    pub began: SimTime,
    pub ended: SimTime,
    pub error: Option<ErrorCode>,
}
