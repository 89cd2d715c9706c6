//! Partitions of this broker, for code inside the same broker. Group and transaction coordinators keep their state there.
//!
//! 1. [`LocalPartitions::subscribe`] reports when this broker leads a partition. Everything that earlier leaders wrote is
//!    then committed.
//! 2. Load the state: [`LocalPartitions::read`] from the log start until it returns nothing.
//! 3. [`LocalPartitions::append`] in that leader epoch. The records are committed once the reported high watermark has
//!    passed them.
//! 4. When the leadership ends or its epoch changes, drop the state.

use crate::mailbox::replicas::{Fetch, FetchAnswer, FetchPartition, Produce, ReplicaMessage, ask, read_failed};
use crate::storage::{FileSlice, Read, read_slices};
use broker_core::partition::{Acks, AppendOrigin, Leadership, OffsetRequest, TransactionalWrite};
use broker_core::share::leader::{LogBatch, LogRead};
use broker_env::watch;
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, LeaderEpoch, MonoTime, Offset, TopicIdPartition};
use broker_wire::record_batch::{RecordBatch, split_fetched_batches};
use bytes::Bytes;
use std::time::Duration;
use tokio::sync::mpsc;

/// See the module's documentation.
#[derive(Clone)]
pub struct LocalPartitions {
    replicas: mpsc::Sender<ReplicaMessage>,
}

impl LocalPartitions {
    pub(crate) fn new(replicas: mpsc::Sender<ReplicaMessage>) -> Self {
        LocalPartitions { replicas }
    }

    /// Subscribes to this broker's leadership of `partition`. The value is `None` while the broker does not lead, also if
    /// it has no replica. A slow subscriber misses intermediate values but never the latest one.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER if the broker is stopping.
    pub async fn subscribe(
        &self,
        partition: TopicIdPartition,
    ) -> Result<watch::Receiver<Option<Leadership>>, ErrorCode> {
        ask(&self.replicas, |reply| ReplicaMessage::Subscribe { partition, reply }).await
    }

    /// Appends a batch as the leader in `epoch` and returns its first offset. Control batches are allowed. The records are
    /// not committed yet.
    ///
    /// # Errors
    /// FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH or NOT_LEADER_OR_FOLLOWER if this broker does not lead in `epoch`;
    /// NOT_ENOUGH_REPLICAS if the ISR is smaller than `min.insync.replicas`; KAFKA_STORAGE_ERROR if the disk failed.
    pub async fn append(
        &self,
        partition: TopicIdPartition,
        epoch: LeaderEpoch,
        batch: RecordBatch,
    ) -> Result<Offset, ErrorCode> {
        self.append_in_transaction(partition, epoch, batch, AppendOrigin::Coordinator, None).await
    }

    /// The same for a batch of a transaction.
    pub(crate) async fn append_in_transaction(
        &self,
        partition: TopicIdPartition,
        epoch: LeaderEpoch,
        batch: RecordBatch,
        origin: AppendOrigin,
        transaction: Option<TransactionalWrite>,
    ) -> Result<Offset, ErrorCode> {
        let produce = Produce {
            batches: vec![(partition, batch)],
            errors_before: LeanMap::new(),
            acks: Acks::Leader,
            origin,
            transaction: transaction.map(|write| vec![write]),
            leader_epoch: Some(epoch),
            deadline: MonoTime::NEVER,
        };
        let results = ask(&self.replicas, |reply| ReplicaMessage::Produce { produce, reply, hold: None }).await?;
        let result = results.first().ok_or(ErrorCode::UnknownServerError)?;
        match result.base_offset {
            Some(offset) if result.error.is_none() => Ok(offset),
            _ => Err(result.error),
        }
    }

    /// Reads committed batches as the leader in `epoch`, from the one that contains `from`. Returns at least one batch if
    /// there is any, and otherwise not more than `max_bytes`.
    ///
    /// # Errors
    /// As [`LocalPartitions::append`]; OFFSET_OUT_OF_RANGE if `from` is not in the log; CORRUPT_MESSAGE.
    pub async fn read(
        &self,
        partition: TopicIdPartition,
        epoch: LeaderEpoch,
        from: Offset,
        max_bytes: usize,
    ) -> Result<Vec<RecordBatch>, ErrorCode> {
        let answer = self.find(LogRead { partition, epoch, from, max_bytes, read_committed: false }).await?;
        let slices = self.slices(partition, answer.data).await?;
        split_fetched_batches(bytes_of(&slices).await?).map_err(|error| error.code())
    }

    /// Reads for a share group, also from the object store. The bytes can end with a part of a batch, which is not listed.
    pub(crate) async fn read_shared(&self, read: LogRead) -> Result<(Vec<LogBatch>, Bytes), ErrorCode> {
        let answer = self.find(read).await?;
        let slices = self.slices(answer.partition, answer.data).await?;
        let (bytes, aborted) = match (answer.remote, answer.aborted) {
            (Some(remote), _) => (remote.bytes, remote.aborted),
            (None, Some(search)) => {
                (bytes_of(&slices).await?, search.run(&slices).await.map_err(|error| error.code())?)
            }
            (None, None) => (bytes_of(&slices).await?, Vec::new()),
        };
        let aborted: LeanMap<_, _> = aborted
            .iter()
            .filter(|_| read.read_committed)
            .map(|span| ((span.producer, span.first), span.marker))
            .collect();
        // The checksums are verified, because a damaged header would make the group skip records.
        let batches =
            split_fetched_batches(bytes.clone()).map_err(|_| ErrorCode::CorruptMessage)?.into_iter().map(|batch| {
                let (header, base) = (batch.header(), batch.header().base());
                let producer = header.summary().producer.filter(|_| header.is_transactional());
                let span = producer.and_then(|stamp| {
                    aborted.range((stamp.id, Offset::ZERO)..=(stamp.id, base.max(Offset::ZERO))).next_back()
                });
                LogBatch {
                    offsets: base..header.end_offset(),
                    bytes: batch.size(),
                    is_aborted: span.is_some_and(|(_, marker)| base < *marker),
                }
            });
        Ok((batches.collect(), bytes))
    }

    pub(crate) async fn offset(
        &self,
        partition: TopicIdPartition,
        request: OffsetRequest,
    ) -> Result<Option<Offset>, ErrorCode> {
        let message =
            |reply| ReplicaMessage::Offsets { requests: vec![(partition, request)], timeout: Duration::ZERO, reply };
        let answer = ask(&self.replicas, message).await?.pop().ok_or(ErrorCode::UnknownServerError)?;
        Ok(answer?.map(|found| found.offset))
    }

    async fn slices(&self, partition: TopicIdPartition, read: Read) -> Result<Vec<FileSlice>, ErrorCode> {
        let origin = read.origin();
        match read.found().await {
            Ok(slices) => Ok(slices),
            Err(error) => Err(read_failed(&self.replicas, partition, origin, error).await),
        }
    }

    async fn find(
        &self,
        LogRead { partition, epoch, from, max_bytes, read_committed }: LogRead,
    ) -> Result<FetchAnswer, ErrorCode> {
        let wanted = FetchPartition {
            partition,
            offset: Some(from),
            current_leader_epoch: Some(epoch),
            last_fetched_epoch: None,
            log_start: None,
            max_bytes,
        };
        let fetch = Fetch {
            replica: None,
            read_committed,
            from_follower: false,
            rack: None,
            min_bytes: 0,
            max_bytes,
            deadline: MonoTime::default(),
            partitions: vec![wanted],
            session: None,
        };
        let mut answers = ask(&self.replicas, |reply| ReplicaMessage::Fetch { fetch, reply, hold: None }).await?;
        let answer = answers.pop().ok_or(ErrorCode::UnknownServerError)?;
        answer.read.map(|_| answer)
    }
}

async fn bytes_of(slices: &[FileSlice]) -> Result<Bytes, ErrorCode> {
    let mut pieces = read_slices(slices).await.map_err(|_| ErrorCode::KafkaStorageError)?;
    Ok(if pieces.len() == 1 { pieces.remove(0) } else { pieces.concat().into() })
}
