//! The messages of transactions (KIP-98, KIP-890). The coordinator works with them directly, so they have our own types.
//!
//! InitProducerId is not among them: idempotent producers without transactions use it too.

use super::groups::PartitionResult;
use crate::schema::{Field, Reader, RecordError, Writer, schema};
use broker_types::{
    ErrorCode, GroupId, LeaderEpoch, MemberId, Offset, ProducerEpoch, ProducerId, TopicName, TransactionalId, WallTime,
};
use std::sync::Arc;
use std::time::Duration;

pub use crate::records::transactions::TransactionPartitions;

// ---- requests to the coordinator

schema! {
    pub struct AddPartitionsToTxnRequest [0..=5, flexible 3..] {
        pub transactions: AddPartitionsToTxnTransactions,
    }

    pub struct AddPartitionsToTxnTransaction {
        pub transactional_id: TransactionalId,
        pub producer_id: ProducerId,
        pub producer_epoch: ProducerEpoch,
        /// Only ask whether the partitions are in the transaction.
        pub verify_only: bool,
        pub topics: Vec<TransactionPartitions>,
    }

    pub struct AddPartitionsToTxnResponse [0..=5, flexible 3..] {
        pub throttle_time_ms: i32,
        /// An error of the whole request.
        pub error: ErrorCode [4..],
        pub results: AddPartitionsToTxnResults,
    }

    pub struct AddPartitionsToTxnResult {
        pub transactional_id: TransactionalId,
        pub topics: Vec<TransactionTopicResult>,
    }

    /// The results for the partitions of one topic.
    pub struct TransactionTopicResult {
        pub topic: TopicName,
        pub partitions: Vec<PartitionResult>,
    }

    pub struct AddOffsetsToTxnRequest [0..=4, flexible 3..] {
        pub transactional_id: TransactionalId,
        pub producer_id: ProducerId,
        pub producer_epoch: ProducerEpoch,
        /// The group whose offsets the transaction will commit.
        pub group: GroupId,
    }

    pub struct AddOffsetsToTxnResponse [0..=4, flexible 3..] {
        pub throttle_time_ms: i32,
        pub error: ErrorCode,
    }

    pub struct EndTxnRequest [0..=5, flexible 3..] {
        pub transactional_id: TransactionalId,
        pub producer_id: ProducerId,
        pub producer_epoch: ProducerEpoch,
        /// Whether to commit or to abort.
        pub commit: bool,
    }

    pub struct EndTxnResponse [0..=5, flexible 3..] {
        pub throttle_time_ms: i32,
        pub error: ErrorCode,
        /// The producer id and epoch of the next transaction (KIP-890). `None` after an error.
        pub producer_id: Option<ProducerId> [5..],
        pub producer_epoch: Option<ProducerEpoch> [5..],
    }
}

/// The transactions of an AddPartitionsToTxn request. Up to version 3, a request has exactly one, and clients send it. Brokers send
/// the later versions.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct AddPartitionsToTxnTransactions(pub Vec<AddPartitionsToTxnTransaction>);

impl Field for AddPartitionsToTxnTransactions {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        match &self.0[..] {
            _ if to.version >= 4 => self.0.write(to),
            [one] if !one.verify_only => {
                one.transactional_id.write(to);
                one.producer_id.write(to);
                one.producer_epoch.write(to);
                one.topics.write(to);
            }
            _ => to.missing_in_version(),
        }
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        if from.version >= 4 {
            return Field::read(from).map(AddPartitionsToTxnTransactions);
        }
        let one = AddPartitionsToTxnTransaction {
            transactional_id: Field::read(from)?,
            producer_id: Field::read(from)?,
            producer_epoch: Field::read(from)?,
            verify_only: false,
            topics: Field::read(from)?,
        };
        Ok(AddPartitionsToTxnTransactions(vec![one]))
    }
}

/// The results of an AddPartitionsToTxn response. Up to version 3, there is exactly one, without its transactional id.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct AddPartitionsToTxnResults(pub Vec<AddPartitionsToTxnResult>);

impl Field for AddPartitionsToTxnResults {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        match &self.0[..] {
            _ if to.version >= 4 => self.0.write(to),
            [one] => one.topics.write(to),
            _ => to.missing_in_version(),
        }
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        if from.version >= 4 {
            return Field::read(from).map(AddPartitionsToTxnResults);
        }
        let (transactional_id, topics) = (TransactionalId::from(""), Field::read(from)?);
        Ok(AddPartitionsToTxnResults(vec![AddPartitionsToTxnResult { transactional_id, topics }]))
    }
}

// ---- requests to the group coordinator and to partition leaders

schema! {
    pub struct TxnOffsetCommitRequest [0..=5, flexible 3..] {
        pub transactional_id: TransactionalId,
        pub group: GroupId,
        pub producer_id: ProducerId,
        pub producer_epoch: ProducerEpoch,
        /// `None` without a member.
        pub generation_or_member_epoch: Option<i32> [3.., required],
        /// Empty without a member.
        pub member: MemberId [3.., required],
        pub group_instance: Option<Arc<str>> [3.., required],
        pub topics: Vec<TxnOffsetCommitTopic>,
    }

    pub struct TxnOffsetCommitTopic {
        pub topic: TopicName,
        pub partitions: Vec<TxnOffsetCommitPartition>,
    }

    pub struct TxnOffsetCommitPartition {
        pub partition: i32,
        pub offset: Option<Offset> [signed],
        /// The leader epoch of the last consumed record.
        pub leader_epoch: Option<LeaderEpoch> [2..],
        pub metadata: Option<Arc<str>>,
    }

    pub struct TxnOffsetCommitResponse [0..=5, flexible 3..] {
        pub throttle_time_ms: i32,
        pub topics: Vec<TransactionTopicResult>,
    }

    pub struct WriteTxnMarkersRequest [1..=2, flexible 1..] {
        pub markers: Vec<TxnMarker>,
    }

    pub struct TxnMarker {
        pub producer_id: ProducerId,
        pub producer_epoch: ProducerEpoch,
        /// Whether the transaction is committed or aborted.
        pub commit: bool,
        pub topics: Vec<TransactionPartitions>,
        /// The leader epoch of the coordinator's partition of `__transaction_state`.
        pub coordinator_epoch: LeaderEpoch,
        /// The level of `transaction.version` that the client uses (KIP-1228). 0 in version 1.
        pub transaction_version: i8 [2..],
    }

    pub struct WriteTxnMarkersResponse [1..=2, flexible 1..] {
        pub markers: Vec<TxnMarkerResult>,
    }

    pub struct TxnMarkerResult {
        pub producer_id: ProducerId,
        pub topics: Vec<TransactionTopicResult>,
    }
}

// ---- administration

schema! {
    pub struct ListTransactionsRequest [0..=2, flexible 0..] {
        /// Names of states. Empty for all.
        pub states: Vec<Arc<str>>,
        /// Empty for all. An id of -1 matches nothing.
        pub producer_ids: Vec<i64>,
        /// Only list transactions that have been running for longer, in milliseconds. Negative for all.
        pub min_duration_ms: Option<i64> [1.., required],
        /// A regular expression for the whole transactional id. `None` or empty for all.
        pub pattern: Option<Arc<str>> [2.., required],
    }

    pub struct ListTransactionsResponse [0..=2, flexible 0..] {
        pub throttle_time_ms: i32,
        pub error: ErrorCode,
        /// Names in the request that are not states.
        pub unknown_states: Vec<Arc<str>>,
        pub transactions: Vec<ListedTransaction>,
    }

    pub struct ListedTransaction {
        pub transactional_id: TransactionalId,
        pub producer_id: ProducerId,
        pub state: Arc<str>,
    }

    pub struct DescribeTransactionsRequest [0..=0, flexible 0..] {
        pub transactional_ids: Vec<TransactionalId>,
    }

    pub struct DescribeTransactionsResponse [0..=0, flexible 0..] {
        pub throttle_time_ms: i32,
        pub transactions: Vec<DescribedTransaction>,
    }

    pub struct DescribedTransaction {
        pub error: ErrorCode,
        pub transactional_id: TransactionalId,
        pub state: Arc<str>,
        pub timeout: Duration,
        pub start: Option<WallTime>,
        pub producer_id: ProducerId,
        pub producer_epoch: ProducerEpoch,
        /// While markers are being written, only the partitions that have none yet.
        pub topics: Vec<TransactionPartitions>,
    }

    pub struct DescribeProducersRequest [0..=0, flexible 0..] {
        pub topics: Vec<TransactionPartitions>,
    }

    pub struct DescribeProducersResponse [0..=0, flexible 0..] {
        pub throttle_time_ms: i32,
        pub topics: Vec<DescribedProducers>,
    }

    /// The producers in the partitions of one topic.
    pub struct DescribedProducers {
        pub topic: TopicName,
        pub partitions: Vec<DescribedProducersPartition>,
    }

    pub struct DescribedProducersPartition {
        pub partition: i32,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub producers: Vec<DescribedProducer>,
    }

    pub struct DescribedProducer {
        pub producer_id: ProducerId,
        /// A producer epoch, although it has four bytes.
        pub producer_epoch: i32,
        pub last_sequence: Option<i32>,
        /// In milliseconds.
        pub last_timestamp: Option<i64>,
        /// The epoch of the coordinator that wrote the last marker; -1 for none.
        pub coordinator_epoch: Option<LeaderEpoch>,
        /// The first offset of the open transaction.
        pub transaction_start: Option<Offset>,
    }
}
