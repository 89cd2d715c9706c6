//! The error responses of the transaction coordinator.

use crate::Response;
use crate::messages::groups::PartitionResult;
use crate::messages::transactions::*;
use crate::messages::{InitProducerIdRequest, InitProducerIdResponse};
use broker_types::{ErrorCode, ProducerEpoch, ProducerId, TransactionalId, WallTime};
use std::time::Duration;

pub(crate) fn init_producer_id(_: &InitProducerIdRequest, error: ErrorCode) -> Response {
    Response::InitProducerId(
        InitProducerIdResponse::default()
            .with_error_code(error.code())
            .with_producer_id((-1).into())
            .with_producer_epoch(-1),
    )
}

pub(crate) fn add_partitions_to_txn(body: &AddPartitionsToTxnRequest, error: ErrorCode) -> Response {
    let results = body.transactions.0.iter().map(|one| AddPartitionsToTxnResult {
        transactional_id: one.transactional_id.clone(),
        topics: results(&one.topics, |_, _| error),
    });
    let (error, results) = (ErrorCode::None, AddPartitionsToTxnResults(results.collect()));
    Response::AddPartitionsToTxn(AddPartitionsToTxnResponse { throttle_time_ms: 0, error, results })
}

pub(crate) fn add_offsets_to_txn(_: &AddOffsetsToTxnRequest, error: ErrorCode) -> Response {
    Response::AddOffsetsToTxn(AddOffsetsToTxnResponse { throttle_time_ms: 0, error })
}

pub(crate) fn end_txn(_: &EndTxnRequest, error: ErrorCode) -> Response {
    let (producer_id, producer_epoch) = (None, None);
    Response::EndTxn(EndTxnResponse { throttle_time_ms: 0, error, producer_id, producer_epoch })
}

pub(crate) fn describe_transactions(body: &DescribeTransactionsRequest, error: ErrorCode) -> Response {
    let transactions = body.transactional_ids.iter().map(|name| undescribed(name, error)).collect();
    Response::DescribeTransactions(DescribeTransactionsResponse { throttle_time_ms: 0, transactions })
}

pub(crate) fn list_transactions(_: &ListTransactionsRequest, error: ErrorCode) -> Response {
    let (unknown_states, transactions) = (Vec::new(), Vec::new());
    Response::ListTransactions(ListTransactionsResponse { throttle_time_ms: 0, error, unknown_states, transactions })
}

/// A result for each partition, which depends on its topic and number.
#[must_use]
pub fn results(
    topics: &[TransactionPartitions],
    error: impl Fn(&TransactionPartitions, i32) -> ErrorCode,
) -> Vec<TransactionTopicResult> {
    let all = topics.iter().map(|topic| {
        let partitions = topic.partitions.iter();
        let partitions =
            partitions.map(|partition| PartitionResult { partition: *partition, error: error(topic, *partition) });
        TransactionTopicResult { topic: topic.topic.clone(), partitions: partitions.collect() }
    });
    all.collect()
}

/// The description of a transactional id that cannot be described.
#[must_use]
pub fn undescribed(name: &TransactionalId, error: ErrorCode) -> DescribedTransaction {
    DescribedTransaction {
        error,
        transactional_id: name.clone(),
        state: "".into(),
        timeout: Duration::ZERO,
        start: Some(WallTime(0)),
        producer_id: ProducerId(0),
        producer_epoch: ProducerEpoch(0),
        topics: Vec::new(),
    }
}
