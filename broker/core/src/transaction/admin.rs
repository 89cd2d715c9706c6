//! ListTransactions and DescribeTransactions.

use super::refusal::Refusal;
use super::refusal::undescribed;
use super::{Now, TransactionCoordinator};
use crate::coordinator::{Alphabet, Pattern};
use broker_types::{ErrorCode, TopicPartition, TransactionState, TransactionalId};
use broker_wire::Response;
use broker_wire::messages::transactions::*;

/// Kafka's names are those of the variants.
const STATES: [TransactionState; 8] = [
    TransactionState::Empty,
    TransactionState::Ongoing,
    TransactionState::PrepareCommit,
    TransactionState::PrepareAbort,
    TransactionState::CompleteCommit,
    TransactionState::CompleteAbort,
    TransactionState::Dead,
    TransactionState::PrepareEpochFence,
];

impl TransactionCoordinator {
    pub(super) fn list_transactions(&self, now: Now, body: &ListTransactionsRequest) -> Result<Response, Refusal> {
        let pattern = body.pattern.as_deref().filter(|pattern| !pattern.is_empty());
        let pattern = pattern.map(|pattern| Pattern::new(pattern, Alphabet::Unicode));
        let pattern = pattern.transpose().map_err(|_| ErrorCode::InvalidRegularExpression)?;
        let names = STATES.map(|state| format!("{state:?}"));
        let unknown_states = body.states.iter().filter(|wanted| !names.iter().any(|name| **name == ***wanted));
        let unknown_states = unknown_states.cloned().collect();
        let listed = self.log.committed().iter().map(|(name, value)| (name, value, format!("{:?}", value.state)));
        let listed = listed.filter(|(_, value, state)| {
            // As in Kafka, a producer without a transaction counts as running since 1970.
            let running = now.wall.0.saturating_sub(value.start_timestamp.map_or(-1, |start| start.0));
            (body.states.is_empty() || body.states.iter().any(|wanted| **wanted == **state))
                && (body.producer_ids.is_empty() || body.producer_ids.contains(&value.producer_id.0))
                && body.min_duration_ms.is_none_or(|limit| limit < 0 || running > limit)
        });
        let listed = match pattern {
            Some(pattern) => {
                pattern.filter(listed, |(name, ..)| name.as_str()).ok_or(ErrorCode::InvalidRegularExpression)?
            }
            None => listed.collect(),
        };
        let transactions = listed.into_iter().map(|(name, value, state)| ListedTransaction {
            transactional_id: name.clone(),
            producer_id: value.producer_id,
            state: state.into(),
        });
        Ok(Response::ListTransactions(ListTransactionsResponse {
            throttle_time_ms: 0,
            error: ErrorCode::None,
            unknown_states,
            transactions: transactions.collect(),
        }))
    }

    pub(super) fn describe_transactions(&self, body: &DescribeTransactionsRequest) -> Response {
        let transactions = body.transactional_ids.iter().map(|name| self.describe(name)).collect();
        Response::DescribeTransactions(DescribeTransactionsResponse { throttle_time_ms: 0, transactions })
    }

    fn describe(&self, name: &TransactionalId) -> DescribedTransaction {
        if name.as_str().is_empty() {
            return undescribed(name, ErrorCode::InvalidRequest);
        }
        let Some(value) = self.get(name) else { return undescribed(name, ErrorCode::TransactionalIdNotFound) };
        let is_listed = |topic: &TransactionPartitions, partition: &i32| {
            let partition = TopicPartition { topic: topic.topic.clone(), partition: *partition };
            value.state == TransactionState::Ongoing || self.markers.is_missing(name, &partition)
        };
        let topics = value.partitions.iter().flatten().map(|topic| {
            let partitions = topic.partitions.iter().filter(|partition| is_listed(topic, partition)).copied().collect();
            TransactionPartitions { topic: topic.topic.clone(), partitions }
        });
        DescribedTransaction {
            error: ErrorCode::None,
            transactional_id: name.clone(),
            state: format!("{:?}", value.state).into(),
            timeout: value.timeout,
            start: value.start_timestamp,
            producer_id: value.producer_id,
            producer_epoch: value.producer_epoch,
            topics: topics.filter(|topic| !topic.partitions.is_empty()).collect(),
        }
    }
}
