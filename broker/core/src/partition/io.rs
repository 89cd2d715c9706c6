//! The inputs and outputs of a [`Replica`](super::Replica).
//!
//! The driver keeps the bytes of records. It names each batch with a [`BatchId`] and holds the bytes until the replica
//! answers with either [`Output::Append`] (write them) or [`Output::Discard`] (drop them).

use super::verification::{TransactionalWrite, Verification};
use crate::log::remote::Prefix;
use crate::log::{AppendOrigin, Ends, ProducerState, ReadLimit};
use broker_types::{
    AbortedTransaction, BatchSummary, BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, MonoTime, Observation, Offset,
    PartitionEpoch, ProducerStamp, TopicIdPartition,
};
use std::time::Duration;

/// One partition's part of a produce request. Unique on a broker while the request waits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RequestId(pub u64);

/// A batch whose bytes the driver holds. Never reused while the broker runs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct BatchId(pub u64);

/// An AlterPartition proposal of this replica.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ProposalId(pub u64);

/// Settings that stay the same while the broker runs.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct ReplicaConfig {
    /// The broker of this replica.
    pub local: BrokerId,
    pub partition: TopicIdPartition,
    /// `replica.lag.time.max.ms`: a follower that has not caught up for longer leaves the ISR.
    pub replica_lag_time_max: Duration,
    /// `replica.fetch.backoff.ms`: pause before the next fetch after a failed one.
    pub fetch_backoff: Duration,
    /// Pause before a refused AlterPartition is proposed again.
    pub alter_partition_backoff: Duration,
    /// `producer.id.expiration.ms`: an idle producer is forgotten after this long on the monotonic clock.
    pub producer_id_expiration: Duration,
    /// Whether the high watermark stands still while the ISR is below `min.insync.replicas` (KIP-966, KAFKA-15583).
    /// Kafka does so since 3.7, with or without the ELR feature; `false` is the older behavior.
    pub hw_needs_min_isr: bool,
}

impl ReplicaConfig {
    /// Kafka's defaults.
    #[must_use]
    pub fn new(local: BrokerId, partition: TopicIdPartition) -> Self {
        ReplicaConfig {
            local,
            partition,
            replica_lag_time_max: Duration::from_secs(30),
            fetch_backoff: Duration::from_secs(1),
            alter_partition_backoff: Duration::from_millis(50),
            producer_id_expiration: Duration::from_secs(24 * 60 * 60),
            hw_needs_min_isr: true,
        }
    }
}

/// The topic's settings that matter here. They come with the metadata and may change at any time.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct TopicConfig {
    /// `min.insync.replicas`; the replication factor caps it.
    pub min_insync_replicas: u32,
    /// `max.message.bytes`: the largest batch a client may send, header included.
    pub max_message_bytes: u32,
    /// `flush.messages`: the log is flushed after this many records. With 1, a record counts (for acks, the high watermark
    /// and the next fetch) only once it is flushed.
    pub flush_messages: u64,
    /// `flush.ms`: the log is flushed this long after an append.
    pub flush_interval: Duration,
    /// Offsets may be missing between two batches of a leader's log. That holds for any topic of a cluster that compacts logs, because
    /// its `cleanup.policy` may have been another one.
    pub compacted: bool,
    /// Replaces [`ReplicaConfig::producer_id_expiration`].
    pub producer_id_expiration: Option<Duration>,
}

impl Default for TopicConfig {
    fn default() -> Self {
        TopicConfig {
            min_insync_replicas: 1,
            max_message_bytes: 1_048_588,
            flush_messages: u64::MAX,
            flush_interval: Duration::MAX,
            compacted: false,
            producer_id_expiration: None,
        }
    }
}

impl TopicConfig {
    /// Whether records count only once they are flushed.
    #[must_use]
    pub fn flush_before_ack(&self) -> bool {
        self.flush_messages <= 1
    }
}

/// The metadata of one partition.
///
/// The registration (leader, epochs, ISR, replicas) applies only if it is newer than the current one: the answer to an
/// AlterPartition may overtake the metadata log. The rest always applies, because the driver reads images in order.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct PartitionMetadata {
    /// `None` while the partition has no leader.
    pub leader: Option<BrokerId>,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    /// The ISR that the controller committed.
    pub isr: Box<[BrokerId]>,
    /// All replicas, in assignment order; during a reassignment including those that are being added.
    pub replicas: Box<[BrokerId]>,
    /// The replicas that may be in an ISR, with their current broker epochs: registered, unfenced and not shutting down.
    pub eligible: Box<[(BrokerId, BrokerEpoch)]>,
    pub local_broker_epoch: BrokerEpoch,
    pub topic: TopicConfig,
}

/// The `acks` of a produce request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Acks {
    /// 0: the client does not wait. There still is a reply, because the driver closes the connection on an error.
    None,
    /// 1: answered once the leader has appended the records.
    Leader,
    /// -1: answered once the high watermark has passed the records.
    All,
}

/// A batch from a producer or a coordinator. Kafka allows exactly one per partition and request (format v2).
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Produce {
    /// Answered by exactly one [`Output::Reply`].
    pub request: RequestId,
    pub batch: BatchId,
    /// The header of the batch. `base_offset` is ignored.
    pub summary: BatchSummary,
    /// The error of the producer's previous batch, if that was refused and will be sent again. This batch gets it too, unless
    /// the log knows the producer and so can check the order itself.
    pub error_before: Option<ErrorCode>,
    pub acks: Acks,
    pub origin: AppendOrigin,
    /// For a batch of records that belongs to a transaction.
    pub transaction: Option<TransactionalWrite>,
    /// Append only if this replica leads in this epoch; `None` accepts any.
    pub leader_epoch: Option<LeaderEpoch>,
    /// An acks=all request that still waits then is answered with REQUEST_TIMED_OUT. Its records stay.
    pub deadline: MonoTime,
}

/// A follower's fetch, as its leader receives it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct FollowerFetch {
    pub replica: BrokerId,
    /// The follower's broker epoch (KIP-903); `None` for the wire's -1.
    pub broker_epoch: Option<BrokerEpoch>,
    /// The first offset wanted. It acknowledges everything before it.
    pub offset: Offset,
    /// The epoch of the follower's last record.
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// The epoch in which the follower fetches; `None` is not checked.
    pub current_leader_epoch: Option<LeaderEpoch>,
    /// The first offset in the follower's log.
    pub log_start: Offset,
    /// The fetch waited for records and is read again. It acknowledges nothing new.
    pub waited: bool,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct ConsumerFetch {
    /// The first offset wanted.
    pub offset: Offset,
    /// Stop at the last stable offset, not at the high watermark.
    pub read_committed: bool,
    /// The epoch in which the consumer fetches; `None` is not checked.
    pub current_leader_epoch: Option<LeaderEpoch>,
    /// The epoch of the last record that the consumer read; `None` is not checked.
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// A follower may answer, up to its own high watermark (KIP-392, fetch version 11 and later).
    pub from_follower: bool,
    /// The replicas in the consumer's rack. A leader that is none of them names the best one with [`Read::Nearby`].
    pub nearby: Box<[BrokerId]>,
}

/// What a fetch may read.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Read {
    /// Whole batches, from the one that contains `from` up to `up_to`. Nothing if the two are equal.
    Records {
        from: Offset,
        /// Exclusive; never below `from`.
        up_to: Offset,
        ends: Ends,
        log_start: Offset,
    },
    /// The reader's log is not a prefix of this one.
    Diverging {
        /// The largest epoch in this log that is not above the reader's last one.
        epoch: LeaderEpoch,
        /// Where that epoch ends in this log, exclusive.
        end_offset: Offset,
        ends: Ends,
        log_start: Offset,
    },
    /// Nothing. The consumer should read from this follower, which is in its rack (KIP-392).
    Nearby { replica: BrokerId, ends: Ends, log_start: Offset },
}

/// A request about the offsets of one partition. Only the leader answers it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct OffsetRequest {
    /// The epoch in which the client sees this replica lead (KIP-320); `None` is not checked.
    pub current_leader_epoch: Option<LeaderEpoch>,
    pub query: OffsetQuery,
}

/// The kinds of [`OffsetRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum OffsetQuery {
    /// ListOffsets: the start of the log.
    Earliest,
    /// ListOffsets: the end of what this reader may read.
    Latest(ReadLimit),
    /// ListOffsets: the first record whose timestamp is not less than `timestamp`; with `None`, the first record with
    /// the largest timestamp (KIP-734). Answered with [`Output::SearchTimestamp`].
    Timestamp { timestamp: Option<i64>, limit: ReadLimit },
    /// ListOffsets: the last offset in the object store (KIP-1005). The replica answers `None`, and its driver looks it up.
    Tiered,
    /// OffsetForLeaderEpoch: the largest epoch not above this one, and its end (KIP-101, KIP-279).
    EndOfEpoch(Option<LeaderEpoch>),
    /// DeleteRecords: moves the start of the log up to `before`, or to the high watermark, and returns it.
    DeleteRecords { before: Option<Offset> },
    /// The lowest log start of this leader and its live followers. Deleted records cannot come back below it.
    LowWatermark,
    /// ListOffsets: the first offset on the disk.
    EarliestLocal,
    /// ListOffsets: the first offset that is not in the object store (KIP-1023). Answered like [`OffsetQuery::Tiered`].
    PendingUpload,
}

/// The answer to an [`OffsetRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct FoundOffset {
    pub offset: Offset,
    /// The epoch to report with it.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// The leader's response to one partition of a fetch.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum FetchResult {
    Records {
        /// Batches in order, possibly none, with the offsets and leader epochs in their bytes. Their CRC was checked.
        batches: Vec<(BatchId, BatchSummary)>,
        /// The leader's high watermark when it answered.
        high_watermark: Offset,
        /// The leader's log start when it answered.
        log_start: Offset,
    },
    /// The two logs differ before the fetch offset (KIP-320, fetch version 12).
    Diverging {
        /// The largest epoch in the leader's log that is not above the last fetched one.
        epoch: LeaderEpoch,
        /// Where that epoch ends in the leader's log, exclusive.
        end_offset: Offset,
    },
    /// The leader refused, or could not be reached (NETWORK_EXCEPTION).
    Error(ErrorCode),
}

/// The response to one [`Output::FetchFrom`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct FetchResponse {
    /// The position of the request. A response to any position but the latest is ignored.
    pub position: FetchPosition,
    pub result: FetchResult,
}

/// The position at which a follower fetches next: everything that a Fetch request contains about this partition.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct FetchPosition {
    /// Counts this replica's fetches, to distinguish a late response from the expected one at the same offset.
    pub number: u64,
    pub leader: BrokerId,
    /// The epoch to fetch in (`current_leader_epoch`).
    pub leader_epoch: LeaderEpoch,
    /// The first offset wanted. This replica has everything before it (flushed, if `flush_before_ack`).
    pub offset: Offset,
    /// The epoch of the last record before `offset`; `None` for a log that never had one.
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// This replica's log start.
    pub log_start: Offset,
}

/// The controller's answer to one [`Output::ProposeIsr`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct AlterPartitionResponse {
    pub proposal: ProposalId,
    /// The current registration, or an error (NETWORK_EXCEPTION or REQUEST_TIMED_OUT if no answer came).
    pub result: Result<CommittedIsr, ErrorCode>,
}

/// A partition's registration, as AlterPartition returns it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct CommittedIsr {
    pub leader: Option<BrokerId>,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    pub isr: Box<[BrokerId]>,
}

/// One event, request or completion.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Input {
    /// The broker's metadata image changed.
    Metadata(Box<PartitionMetadata>),
    /// Appends a batch, as leader.
    Produce(Produce),
    /// Reads for a follower, as leader. [`Output::Read`] answers in the same step.
    FollowerFetch(FollowerFetch),
    /// A follower has repeated an [idle fetch](super::Replica::is_idle_fetch), for the last time at `at`.
    FollowerWasIdle { replica: BrokerId, at: MonoTime },
    /// Reads for a consumer. [`Output::Read`] answers in the same step.
    ConsumerFetch(ConsumerFetch),
    /// [`Output::Offset`] or [`Output::SearchTimestamp`] answers in the same step.
    Offset(OffsetRequest),
    /// A group coordinator is about to append records of this producer. [`Output::Verify`] answers in the same step.
    Verify(ProducerStamp),
    /// Every [`Output::Append`] up to and including this one is in the page cache.
    Appended { through: BatchId },
    /// An append failed, and none after it was written. The replica goes offline. The driver sends
    /// [`Input::LogDirFailed`] to the other replicas of that directory.
    AppendFailed { batch: BatchId },
    /// Everything below `to` is synced and survives a power loss.
    Flushed { to: Offset },
    /// As follower: the response to [`Output::FetchFrom`].
    FetchResponse(FetchResponse),
    /// As follower: the response to [`Output::AskLeaderOffsets`], which is the leader's log start and log end.
    LeaderOffsets { position: FetchPosition, result: Result<(Offset, Offset), ErrorCode> },
    /// As leader: the response to [`Output::ProposeIsr`].
    AlterPartition(AlterPartitionResponse),
    /// The response to [`Output::ReloadProducers`].
    ProducersReloaded {
        up_to: Offset,
        /// The newest snapshot at or below `up_to`, then [`ProducerState::replay`] for each batch up to there.
        producers: Box<ProducerState>,
    },
    /// The time of [`Replica::wakeup`](super::Replica::wakeup) has come.
    Wakeup,
    /// The directory of this log failed.
    LogDirFailed,
    /// The partition is no longer on this broker. The answer to every waiting produce request is `error`.
    Removed { error: ErrorCode },
    /// Retention has found that the segments below `until` have expired.
    Expired { until: Offset },
    /// After [`Output::Truncate`], the log ends earlier than requested, because compaction had removed the batches in between.
    /// It must be the next input, and replaces an [`Output::FetchFrom`] that followed the truncation.
    TruncatedFurther { to: Offset },
    /// The segments below `until` are in the object store, and leave the disk.
    Offloaded { until: Offset },
    /// As follower: the response to [`Output::LoadPrefix`]; `None` if that has failed.
    Prefix { position: FetchPosition, prefix: Option<Box<Prefix>> },
}

/// How much of a replica an input can change, from least to most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Reach {
    Nothing,
    /// Anything but the log's end and the entries of producers.
    Progress,
    Everything,
}

impl Input {
    #[must_use]
    pub fn reach(&self) -> Reach {
        match self {
            Input::ConsumerFetch(_) | Input::FollowerFetch(FollowerFetch { waited: true, .. }) => Reach::Nothing,
            Input::Produce(_) | Input::FollowerFetch(_) | Input::FollowerWasIdle { .. } => Reach::Progress,
            _ => Reach::Everything,
        }
    }
}

/// The result of a produce request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct ProduceResult {
    /// NONE if the batch was appended, now or by an earlier attempt.
    pub error: ErrorCode,
    /// The offset of the first record; `None` on an error that appended nothing.
    pub base_offset: Option<Offset>,
    pub log_start: Option<Offset>,
    /// Nothing was appended. Ask the transaction coordinator whether the partition belongs to the producer's transaction, then
    /// send the batch again with this.
    pub verify: Option<Verification>,
}

impl ProduceResult {
    /// Nothing was appended.
    #[must_use]
    pub fn failed(error: ErrorCode) -> Self {
        ProduceResult { error, base_offset: None, log_start: None, verify: None }
    }
}

/// One action for the driver, to be executed at once and in order.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Output {
    /// Write the batch at the log's end. [`Input::Appended`] answers.
    Append {
        batch: BatchId,
        /// The base offset. A leader writes it into the bytes; a follower's bytes contain it.
        at: Offset,
        /// The leader epoch, likewise.
        leader_epoch: LeaderEpoch,
        /// Add this to the index of aborted transactions. Both must become durable together.
        aborted: Option<AbortedTransaction>,
    },
    /// Drop these bytes: they will never be appended.
    Discard { batch: BatchId },
    /// Truncate the log to end at `to` (exclusive), with its indexes and snapshots. If that fails, the answer is
    /// [`Input::LogDirFailed`].
    Truncate { to: Offset },
    /// Remove all records. The local log begins and ends at `offset`.
    TruncateFullyAndStartAt { offset: Offset },
    /// Rebuild the producers from disk as of `up_to`, the log's end after a truncation. [`Input::ProducersReloaded`]
    /// answers. Until then the replica does not fetch, and refuses producers.
    ReloadProducers { up_to: Offset },
    /// The log now starts at `to`: delete the segments that end at or below it, and write the checkpoint.
    LogStartMoved { to: Offset },
    /// Write the leader epoch checkpoint (`replica.log().epochs()`) soon, and sync it. Nothing waits for it.
    CheckpointEpochs,
    /// Sync the log at least up to here. [`Input::Flushed`] answers.
    Flush { to: Offset },
    /// Answer a produce request.
    Reply { request: RequestId, result: ProduceResult },
    /// Answer the fetch of this step.
    Read(Result<Read, ErrorCode>),
    /// Answer [`Input::Verify`]. `None` if the producer has an open transaction here.
    Verify(Result<Option<Verification>, ErrorCode>),
    /// Answer the [`OffsetRequest`] of this step; `None` if there is no such offset.
    Offset(Result<Option<FoundOffset>, ErrorCode>),
    /// Search the log, then answer the [`OffsetRequest`] of this step.
    SearchTimestamp {
        /// As in [`OffsetQuery::Timestamp`].
        timestamp: Option<i64>,
        /// Ignore a record at or beyond this offset.
        below: Offset,
        /// The answer if the record found is ignored; `None` for "no such offset". A new leader's high watermark may
        /// still be too low to decide (KIP-207).
        otherwise: Option<ErrorCode>,
    },
    /// More became readable, or waiting fetches must be answered: pass this on to the purgatory. At most one per step,
    /// always the last output.
    Moved {
        ends: Ends,
        /// The role, its epoch or the log start changed: release every waiting fetch of this partition.
        all: bool,
    },
    /// Send AlterPartition to the controller. Never two at once.
    ProposeIsr {
        proposal: ProposalId,
        /// The proposed ISR; `None` for a member whose broker epoch is unknown, which the controller then does not check.
        isr: Box<[(BrokerId, Option<BrokerEpoch>)]>,
        leader_epoch: LeaderEpoch,
        /// The version that the proposal is based on.
        partition_epoch: PartitionEpoch,
    },
    /// Fetch from here once, after `delay`. Replaces any earlier position. [`Input::FetchResponse`] answers.
    FetchFrom {
        position: FetchPosition,
        /// Zero unless the last fetch failed.
        delay: Duration,
    },
    /// Ask the leader for its log start and log end (ListOffsets as a replica, in the position's epoch), because this
    /// position was out of range. [`Input::LeaderOffsets`] answers.
    AskLeaderOffsets { position: FetchPosition },
    /// Stop fetching: this replica leads, or has no leader.
    StopFetching,
    /// Log this fact and pass it to the observer.
    Observe(Observation),
    /// The leader has the records at this position only in the object store. Ask it for its local start, and read the state as of
    /// that offset from the store. [`Input::Prefix`] answers.
    LoadPrefix { position: FetchPosition },
}

/// A replica leads and its log is ready. See [`Replica::leadership`](super::Replica::leadership).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Leadership {
    pub epoch: LeaderEpoch,
    /// The first offset in the log.
    pub log_start: Offset,
    /// Everything below it is committed. Contains all records of earlier epochs.
    pub high_watermark: Offset,
}
