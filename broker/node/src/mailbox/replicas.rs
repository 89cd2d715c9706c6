//! Messages to the driver of this broker's replicas.

use crate::admission::Hold;
use crate::{remote, storage};
use broker_core::fetch_sessions::SessionEpoch;
use broker_core::log::ProducerSnapshotRow;
use broker_core::log::remote::RemoteSegment;
use broker_core::partition::{
    Acks, AlterPartitionResponse, AppendOrigin, FetchPosition, FetchResult, Leadership, OffsetRequest, ProduceResult,
    Read, TransactionalWrite, Verification,
};
use broker_core::throttle::Traffic;
use broker_env::watch;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{
    BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, MonoTime, NodeId, Offset, ProducerStamp, TopicIdPartition,
    TopicPartition,
};
use broker_wire::messages::StrBytes;
use broker_wire::record_batch::RecordBatch;
use tokio::sync::{mpsc, oneshot};

/// The largest number of queued messages; senders wait beyond it.
pub(crate) const INBOX: usize = 4096;

pub(crate) enum ReplicaMessage {
    /// Appends batches. The reply has one result for each, in order.
    Produce {
        produce: Produce,
        reply: oneshot::Sender<Vec<ProduceResult>>,
        /// Held until the batches are appended or refused; `None` for a request from inside the broker.
        hold: Option<Hold>,
    },
    /// Reads records. The reply has one answer for each partition, in order, then one for each that woke in the session.
    Fetch {
        fetch: Fetch,
        reply: oneshot::Sender<Vec<FetchAnswer>>,
        /// Held until the fetch is answered or waits for records; `None` for a request from inside the broker.
        hold: Option<Hold>,
    },
    /// A read has found a damaged batch. The reply is the error for its reader.
    Damaged {
        partition: TopicIdPartition,
        origin: storage::ReadOrigin,
        error: Box<storage::StorageError>,
        reply: oneshot::Sender<ErrorCode>,
    },
    /// ListOffsets, OffsetForLeaderEpoch and DeleteRecords. The reply has one answer for each partition, in order.
    Offsets {
        requests: Vec<(TopicIdPartition, OffsetRequest)>,
        /// For searches in the object store. Zero is the broker's own limit.
        timeout: std::time::Duration,
        reply: oneshot::Sender<Vec<OffsetAnswer>>,
    },
    /// Asks whether the transaction coordinator must be asked before records of this producer are appended.
    Verify {
        partition: TopicIdPartition,
        producer: ProducerStamp,
        reply: oneshot::Sender<Result<Option<Verification>, ErrorCode>>,
    },
    /// Asks for the idempotent producers of a partition.
    Producers { partition: TopicIdPartition, reply: oneshot::Sender<Result<Vec<ProducerSnapshotRow>, ErrorCode>> },
    /// Asks for the size and the offsets of each log on this broker.
    LogSizes(oneshot::Sender<Vec<LogStats>>),
    /// Asks for the logs in each directory, and the copies of those that move.
    Placements(oneshot::Sender<Vec<Placement>>),
    /// Moves a replica to the log directory with this index. If it is not on this broker yet, it will be created there.
    Move { partition: TopicIdPartition, to: usize, reply: oneshot::Sender<ErrorCode> },
    /// Counts the producers in all logs, for metrics.
    CountProducers(oneshot::Sender<ProducerCounts>),
    /// Subscribes to this broker's leadership of a partition; see [`broker_core::partition::Replica::leadership`].
    Subscribe { partition: TopicIdPartition, reply: oneshot::Sender<watch::Receiver<Option<Leadership>>> },
    /// The end of one fetch from a leader.
    Fetched { leader: NodeId, outcome: FetchOutcome },
    /// A leader's log start and log end.
    LeaderOffsets {
        leader: NodeId,
        partition: TopicIdPartition,
        position: FetchPosition,
        result: Result<(Offset, Offset), ErrorCode>,
    },
    /// The controller's answers to ISR proposals.
    Altered(Vec<(TopicIdPartition, AlterPartitionResponse)>),
    /// Asks for the partitions that tiered storage concerns, and whether this broker leads each.
    Tiered(oneshot::Sender<Vec<(TopicIdPartition, bool)>>),
    /// Asks for a segment to copy to the object store. Without one, `reply` is dropped.
    NextCopy { partition: TopicIdPartition, reply: oneshot::Sender<Result<remote::Source, storage::StorageError>> },
    /// Applies retention to a tiered log. Local segments go only for the copies in `readable`. `reply` can be dropped.
    Trim { partition: TopicIdPartition, readable: LeanSet<broker_types::Uuid>, reply: oneshot::Sender<Trimmed> },
    /// Closes all logs. Answered when everything is on disk.
    Shutdown { done: oneshot::Sender<()> },
}

/// The work that is left for the store after retention.
pub(crate) struct Trimmed {
    /// The copies that must be read back before more local segments can go.
    pub(crate) unread: Vec<std::sync::Arc<RemoteSegment>>,
    /// A segment to delete from the store.
    pub(crate) obsolete: Option<std::sync::Arc<RemoteSegment>>,
}

/// What the logs of this broker know about producers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ProducerCounts {
    /// Producers, each counted once for each partition that it writes to.
    pub producers: usize,
    /// Partitions with a transaction that has been open for too long: its coordinator must have lost it.
    pub late_transactions: usize,
}

/// Sends a message to the driver and waits for its reply. Fails with NOT_LEADER_OR_FOLLOWER if the broker is stopping.
pub(crate) async fn ask<T>(
    replicas: &mpsc::Sender<ReplicaMessage>,
    message: impl FnOnce(oneshot::Sender<T>) -> ReplicaMessage,
) -> Result<T, ErrorCode> {
    let (reply, answer) = oneshot::channel();
    replicas.send(message(reply)).await.map_err(|_| ErrorCode::NotLeaderOrFollower)?;
    answer.await.map_err(|_| ErrorCode::NotLeaderOrFollower)
}

/// Returns the error code for a read that has failed. If it has found damage, the replica learns of that first.
pub(crate) async fn read_failed(
    replicas: &mpsc::Sender<ReplicaMessage>,
    partition: TopicIdPartition,
    origin: Option<storage::ReadOrigin>,
    error: storage::StorageError,
) -> ErrorCode {
    let is_damage = matches!(error, storage::StorageError::Corrupt { .. });
    let origin = match origin {
        Some(origin) if is_damage => origin,
        _ => return error.code(),
    };
    let message = |reply| ReplicaMessage::Damaged { partition, origin, error: Box::new(error), reply };
    ask(replicas, message).await.unwrap_or_else(|code| code)
}

/// Batches to append, at most one for each partition.
pub(crate) struct Produce {
    pub(crate) batches: Vec<(TopicIdPartition, RecordBatch)>,
    /// See [`broker_core::partition::Produce::error_before`].
    pub(crate) errors_before: LeanMap<TopicIdPartition, ErrorCode>,
    pub(crate) acks: Acks,
    pub(crate) origin: AppendOrigin,
    /// For each batch, if they belong to a transaction.
    pub(crate) transaction: Option<Vec<TransactionalWrite>>,
    /// Append only in this leader epoch; `None` accepts any.
    pub(crate) leader_epoch: Option<LeaderEpoch>,
    pub(crate) deadline: MonoTime,
}

pub(crate) struct Fetch {
    /// The follower that fetches and its broker epoch; `None` for a consumer.
    pub(crate) replica: Option<(BrokerId, Option<BrokerEpoch>)>,
    pub(crate) read_committed: bool,
    /// A follower may answer a consumer (KIP-392).
    pub(crate) from_follower: bool,
    /// The consumer's rack, if leaders send consumers to followers in their rack.
    pub(crate) rack: Option<StrBytes>,
    pub(crate) min_bytes: usize,
    pub(crate) max_bytes: usize,
    /// Answer then, with whatever there is.
    pub(crate) deadline: MonoTime,
    pub(crate) partitions: Vec<FetchPartition>,
    /// The session, whose resting partitions the fetch waits for as well.
    pub(crate) session: Option<SessionEpoch>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchPartition {
    pub(crate) partition: TopicIdPartition,
    /// `None` for a negative offset, which is out of range.
    pub(crate) offset: Option<Offset>,
    pub(crate) current_leader_epoch: Option<LeaderEpoch>,
    pub(crate) last_fetched_epoch: Option<LeaderEpoch>,
    /// The first offset in a follower's log.
    pub(crate) log_start: Option<Offset>,
    pub(crate) max_bytes: usize,
}

/// The answer to one [`FetchPartition`].
pub(crate) struct FetchAnswer {
    pub(crate) partition: TopicIdPartition,
    pub(crate) read: Result<Read, ErrorCode>,
    /// Where the bytes are.
    pub(crate) data: storage::Read,
    /// Finds the aborted transactions in them, for `read_committed`. `None` if there are none.
    pub(crate) aborted: Option<storage::AbortedSearch>,
    /// Replaces both for a read below the local start.
    pub(crate) remote: Option<Box<remote::Records>>,
    /// How the bytes count for the leader's throttle; `None` if they do not.
    pub(crate) traffic: Option<Traffic>,
}

/// `None` if there is no such offset.
pub(crate) type OffsetAnswer = Result<Option<ListedOffset>, ErrorCode>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ListedOffset {
    /// The record's timestamp, after a search by timestamp.
    pub(crate) timestamp: Option<i64>,
    pub(crate) offset: Offset,
    pub(crate) leader_epoch: Option<LeaderEpoch>,
}

/// How a fetch from a leader has ended.
pub(crate) enum FetchOutcome {
    /// What is new. The other partitions have no news.
    Answered {
        answers: Vec<(TopicIdPartition, FetchedResult)>,
        /// Whether the leader remembers the positions. The next request can then leave them out.
        is_session: bool,
    },
    /// The leader has lost the session, and expects all positions again.
    SessionLost,
    Failed(ErrorCode),
}

/// A leader's answer for one partition.
pub(crate) struct Fetched {
    pub(crate) partition: TopicIdPartition,
    pub(crate) position: FetchPosition,
    pub(crate) result: FetchedResult,
}

/// Like [`FetchResult`], but with the batches themselves.
pub(crate) enum FetchedResult {
    Records { batches: Vec<RecordBatch>, high_watermark: Offset, log_start: Offset },
    Other(FetchResult),
}

/// One log on a broker.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogStats {
    pub partition: TopicPartition,
    pub bytes: u64,
    pub segments: usize,
    pub log_start: Offset,
    /// Exclusive.
    pub log_end: Offset,
    /// The log cleaner has found a damaged batch in it.
    pub is_uncleanable: bool,
    /// `None` unless its topic is tiered.
    pub remote: Option<RemoteStats>,
}

/// What the object store has of a partition, and which closed segments of one replica it lacks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RemoteStats {
    pub bytes: u64,
    pub segments: usize,
    pub uncopied_bytes: u64,
    pub uncopied_segments: usize,
}

/// A log in a directory, or the copy of one that moves there.
pub(crate) struct Placement {
    pub(crate) name: TopicPartition,
    pub(crate) directory: usize,
    pub(crate) bytes: u64,
    /// About how many offsets a copy lacks; `None` for the log itself.
    pub(crate) lag: Option<i64>,
}
