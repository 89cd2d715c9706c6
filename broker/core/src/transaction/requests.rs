//! AddPartitionsToTxn, AddOffsetsToTxn and EndTxn.

use super::refusal::{Refusal, in_version, results};
use super::state::{
    self, EPOCH_PER_TRANSACTION, End, Identity, LAST_EPOCH, contains, ended_identity, identity, is_decided,
};
use super::{Answer, Now, Output, TransactionCoordinator};
use crate::coordinator::partition_of;
use broker_planted::{Bug, planted};
use broker_types::{CoordinatorKind, ErrorCode, TopicName, TransactionState, TransactionalId};
use broker_wire::Response;
use broker_wire::messages::ApiKey;
use broker_wire::messages::transactions::*;
use broker_wire::records::transactions::TransactionLogValue;

/// The first version of AddPartitionsToTxn that brokers send for their clients.
pub(super) const ADDED_BY_BROKER: i16 = 4;
/// The first version of EndTxn that returns a new producer epoch.
const RETURNS_EPOCH: i16 = 5;

/// Checks that a client uses the identity in `value`. No client ever got the epoch after the last one.
fn check_identity(value: &TransactionLogValue, claimed: Identity) -> Result<(), ErrorCode> {
    match identity(value) {
        current if claimed.id != current.id => Err(ErrorCode::InvalidProducerIdMapping),
        current if claimed.epoch != current.epoch || claimed.epoch > LAST_EPOCH => Err(ErrorCode::ProducerFenced),
        _ => Ok(()),
    }
}

impl TransactionCoordinator {
    pub(super) fn add_partitions_to_txn(
        &mut self,
        now: Now,
        version: i16,
        body: &AddPartitionsToTxnRequest,
        out: &mut Vec<Output>,
    ) -> Result<Answer, Refusal> {
        let mut results = Vec::with_capacity(body.transactions.0.len());
        let mut are_pending = false;
        for one in &body.transactions.0 {
            let topics = self.add_or_verify(now, version, one, out)?;
            let is_added =
                !one.verify_only && topics.iter().flat_map(|one| &one.partitions).all(|one| one.error.is_none());
            are_pending |= is_added && self.is_pending(&one.transactional_id);
            results.push(AddPartitionsToTxnResult { transactional_id: one.transactional_id.clone(), topics });
        }
        let results = AddPartitionsToTxnResults(results);
        let response = AddPartitionsToTxnResponse { throttle_time_ms: 0, error: ErrorCode::None, results };
        let response = Response::AddPartitionsToTxn(response);
        Ok(if are_pending && !planted(Bug::T28) { Answer::WhenCommitted(response) } else { Answer::Now(response) })
    }

    pub(super) fn all_exist(&self, topics: &[TransactionPartitions]) -> bool {
        topics.iter().all(|one| one.partitions.iter().all(|partition| self.exists(&one.topic, *partition)))
    }

    fn exists(&self, topic: &TopicName, partition: i32) -> bool {
        self.image.topic_by_name(topic).is_some_and(|topic| topic.partitions.contains_key(&partition))
    }

    fn add_or_verify(
        &mut self,
        now: Now,
        version: i16,
        body: &AddPartitionsToTxnTransaction,
        out: &mut Vec<Output>,
    ) -> Result<Vec<TransactionTopicResult>, Refusal> {
        let is_from_broker = version >= ADDED_BY_BROKER;
        // Only coordinators write to internal topics.
        let is_forbidden = |one: &TransactionPartitions| !is_from_broker && one.topic.is_internal();
        if body.topics.iter().any(is_forbidden) || !self.all_exist(&body.topics) {
            return Ok(results(&body.topics, |one, partition| match self.exists(&one.topic, partition) {
                _ if is_forbidden(one) => ErrorCode::TopicAuthorizationFailed,
                true => ErrorCode::OperationNotAttempted,
                false => ErrorCode::UnknownTopicOrPartition,
            }));
        }
        let (name, claimed) = (&body.transactional_id, Identity { id: body.producer_id, epoch: body.producer_epoch });
        if body.verify_only {
            return Ok(match self.verifiable(name, claimed) {
                Ok(known) => results(&body.topics, |one, partition| {
                    let one = TransactionPartitions { topic: one.topic.clone(), partitions: vec![partition] };
                    if contains(&known, &one) { ErrorCode::None } else { ErrorCode::TransactionAbortable }
                }),
                Err(error) => results(&body.topics, |_, _| error),
            });
        }
        let client_version = if is_from_broker { EPOCH_PER_TRANSACTION } else { 0 };
        let error = match self.add_partitions(now, name, claimed, &body.topics, client_version, out) {
            Err(ErrorCode::ConcurrentTransactions) if is_from_broker => return Err(Refusal::Busy(name.clone())),
            added => in_version(ApiKey::AddPartitionsToTxn, version, added.err().unwrap_or_default()),
        };
        Ok(results(&body.topics, |_, _| error))
    }

    /// The partitions of the open transaction. A pending record does not matter: otherwise a producer's first batch fails while its
    /// next partition is being added, and the second one is then out of sequence (KAFKA-14904).
    fn verifiable(&self, name: &TransactionalId, claimed: Identity) -> Result<Vec<TransactionPartitions>, ErrorCode> {
        let value = self.get(name).ok_or(ErrorCode::InvalidProducerIdMapping)?;
        check_identity(&value, claimed)?;
        match value.state {
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => Err(ErrorCode::ConcurrentTransactions),
            TransactionState::Ongoing => Ok(value.partitions.clone().unwrap_or_default()),
            _ => Ok(Vec::new()),
        }
    }

    pub(super) fn add_partitions(
        &mut self,
        now: Now,
        name: &TransactionalId,
        claimed: Identity,
        topics: &[TransactionPartitions],
        client_version: i16,
        out: &mut Vec<Output>,
    ) -> Result<(), ErrorCode> {
        if self.is_pending(name) {
            // The pending record may add the partitions of several brokers.
            let is_being_added = client_version >= EPOCH_PER_TRANSACTION
                && self.log.latest().get(name).is_some_and(|next| {
                    let known = next.partitions.as_deref().unwrap_or_default();
                    next.state == TransactionState::Ongoing
                        && identity(next) == claimed
                        && topics.iter().all(|topic| contains(known, topic))
                });
            return if is_being_added { Ok(()) } else { Err(ErrorCode::ConcurrentTransactions) };
        }
        let old = self.get(name).ok_or(ErrorCode::InvalidProducerIdMapping)?;
        if claimed != identity(&old) && planted(Bug::T16) {
            return Ok(());
        }
        check_identity(&old, claimed)?;
        if is_decided(&old) && !planted(Bug::T19) {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        let known = old.partitions.as_deref().unwrap_or_default();
        if old.state != TransactionState::Ongoing || !topics.iter().all(|topic| contains(known, topic)) {
            self.write(name, Some(state::extended(&old, topics, client_version, now.wall)), None, out);
        }
        Ok(())
    }

    /// Adds the partition of `__consumer_offsets` that stores the group. The client may do this before the topic exists.
    pub(super) fn add_offsets_to_txn(
        &mut self,
        now: Now,
        body: &AddOffsetsToTxnRequest,
        out: &mut Vec<Output>,
    ) -> Result<Answer, Refusal> {
        let topic = TopicName::from(CoordinatorKind::Group.topic());
        let count = self.image.topic_by_name(&topic).and_then(|topic| i32::try_from(topic.partitions.len()).ok());
        let partition = partition_of(body.group.as_str(), count.unwrap_or(self.config.offsets_partitions));
        let topics = [TransactionPartitions { topic, partitions: vec![partition] }];
        let (end, claimed) = (self.log.end(), Identity { id: body.producer_id, epoch: body.producer_epoch });
        self.add_partitions(now, &body.transactional_id, claimed, &topics, 0, out)?;
        let response = AddOffsetsToTxnResponse { throttle_time_ms: 0, error: ErrorCode::None };
        let response = Response::AddOffsetsToTxn(response);
        Ok(if self.log.end() > end { Answer::WhenCommitted(response) } else { Answer::Now(response) })
    }

    pub(super) fn end_txn(
        &mut self,
        now: Now,
        version: i16,
        body: &EndTxnRequest,
        out: &mut Vec<Output>,
    ) -> Result<Answer, Refusal> {
        let (name, claimed) = (&body.transactional_id, Identity { id: body.producer_id, epoch: body.producer_epoch });
        if name.as_str().is_empty() {
            return Err(ErrorCode::InvalidRequest.into());
        }
        if version < RETURNS_EPOCH {
            self.end_in_same_epoch(now, name, claimed, body.commit, out)
        } else {
            self.end_with_new_epoch(now, name, claimed, body.commit, out)
        }
    }

    fn end_in_same_epoch(
        &mut self,
        now: Now,
        name: &TransactionalId,
        claimed: Identity,
        commit: bool,
        out: &mut Vec<Output>,
    ) -> Result<Answer, Refusal> {
        let old = self.get(name).ok_or(ErrorCode::InvalidProducerIdMapping)?;
        check_identity(&old, claimed)?;
        if self.is_pending(name) || is_decided(&old) {
            return Err(ErrorCode::ConcurrentTransactions.into());
        }
        match old.state {
            TransactionState::Ongoing => {
                self.end(now, name, End { commit, is_fence: false, version: 0 }, out)?;
                Ok(Answer::WhenCommitted(ended(None)))
            }
            // The response to the first request may have been lost.
            TransactionState::CompleteCommit if commit => Ok(Answer::Now(ended(None))),
            TransactionState::CompleteAbort if !commit => Ok(Answer::Now(ended(None))),
            _ => Err(ErrorCode::InvalidTxnState.into()),
        }
    }

    /// KIP-890. The order of the checks matters: a retry comes with the epoch before the pending one, and must not fence its own
    /// client (KAFKA-18464). The same holds for the producer id before the pending one (KAFKA-18660).
    fn end_with_new_epoch(
        &mut self,
        now: Now,
        name: &TransactionalId,
        claimed: Identity,
        commit: bool,
        out: &mut Vec<Output>,
    ) -> Result<Answer, Refusal> {
        if self.is_pending(name) {
            return Err(ErrorCode::ConcurrentTransactions.into());
        }
        let old = self.get(name).ok_or(ErrorCode::InvalidProducerIdMapping)?;
        let claimed = if claimed != identity(&old) && planted(Bug::T10) { identity(&old) } else { claimed };
        if ended_identity(&old) == Some(claimed) {
            return match (old.state, commit) {
                (TransactionState::CompleteCommit, true) | (TransactionState::CompleteAbort, false) => {
                    Ok(Answer::Now(ended(Some(identity(&old)))))
                }
                // The timeout or another instance was faster. The application must know that nothing was committed.
                (TransactionState::CompleteAbort, true) => Err(ErrorCode::ProducerFenced.into()),
                _ => Err(ErrorCode::InvalidTxnState.into()),
            };
        }
        if is_decided(&old) {
            let is_retry =
                claimed.id == old.producer_id && claimed.epoch.0.checked_add(1) == Some(old.producer_epoch.0);
            if !is_retry {
                check_identity(&old, claimed)?;
            }
            return Err(ErrorCode::ConcurrentTransactions.into());
        }
        check_identity(&old, claimed)?;
        if commit && old.state != TransactionState::Ongoing {
            return Err(ErrorCode::InvalidTxnState.into());
        }
        let version = if planted(Bug::T18) { 0 } else { EPOCH_PER_TRANSACTION };
        let end = End { commit, is_fence: false, version };
        let next = self.end(now, name, end, out)?;
        Ok(Answer::WhenCommitted(ended(Some(next))))
    }
}

fn ended(next: Option<Identity>) -> Response {
    let (producer_id, producer_epoch) = (next.map(|next| next.id), next.map(|next| next.epoch));
    Response::EndTxn(EndTxnResponse { throttle_time_ms: 0, error: ErrorCode::None, producer_id, producer_epoch })
}
