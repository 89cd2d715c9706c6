//! Offsets that are committed together with a transaction: TxnOffsetCommit and WriteTxnMarkers.

use super::refusal::refused;
use super::{GroupCoordinator, Output};
use crate::coordinator::{Call, Transactional};
use broker_planted::{Bug, planted};
use broker_types::{EndTransactionMarker, ErrorCode, ProducerStamp};
use broker_wire::messages::groups::{OffsetCommitPartition, OffsetCommitRequest, OffsetCommitTopic, TopicRef};
use broker_wire::messages::transactions::{
    TransactionTopicResult, TxnOffsetCommitRequest, TxnOffsetCommitResponse, WriteTxnMarkersRequest,
};
use broker_wire::{Request, Response};

/// The first version of OffsetCommit that members of all kinds of groups can use.
const COMMIT_VERSION: i16 = 9;

impl GroupCoordinator {
    /// Writes offsets that count when the producer's transaction is committed. The transaction coordinator already knows that the
    /// transaction includes this partition.
    pub(super) fn commit_offsets_in_transaction(
        &mut self,
        call: &Call,
        body: TxnOffsetCommitRequest,
        out: &mut Vec<Output>,
    ) {
        let Call { id, now, .. } = *call;
        let commit = plain_commit(&body);
        if let Err(error) = self.check_transactional_commit(&commit)
            && !planted(Bug::T25)
        {
            let response = refused(&Request::TxnOffsetCommit(body), error);
            return out.push(Output::Reply { id, response });
        }
        let (records, facts, results) = self.check_offsets(now, &commit);
        let topics = results.into_iter().zip(&body.topics).map(|(result, asked)| TransactionTopicResult {
            topic: asked.topic.clone(),
            partitions: result.partitions,
        });
        let response = TxnOffsetCommitResponse { throttle_time_ms: 0, topics: topics.collect() };
        if !records.is_empty() {
            let producer = ProducerStamp { id: body.producer_id, epoch: body.producer_epoch, base_sequence: None };
            // Nobody else may commit from outside the group while it has members.
            let reports = if commit.generation_or_member_epoch >= 0 { facts } else { Vec::new() };
            self.log.write(Some(Transactional::Records(producer)), records, |_| reports, out);
        }
        self.park(call, Request::TxnOffsetCommit(body), Response::TxnOffsetCommit(response), out);
    }

    /// Without a generation and a member, nothing fences the sender.
    fn check_transactional_commit(&self, commit: &OffsetCommitRequest) -> Result<(), ErrorCode> {
        let is_anonymous = commit.member.as_str().is_empty() && commit.group_instance.is_none();
        if commit.generation_or_member_epoch < 0 && is_anonymous {
            return Ok(());
        }
        self.check_commit(COMMIT_VERSION, commit).map_err(|error| match error {
            ErrorCode::StaleMemberEpoch | ErrorCode::GroupIdNotFound => ErrorCode::IllegalGeneration,
            error => error,
        })
    }

    /// Writes the marker of a transaction with offsets of this partition. Clients may read the offsets once the response is sent
    /// (KAFKA-17507), so it waits until the marker is committed.
    pub(super) fn end_transaction(&mut self, call: &Call, body: WriteTxnMarkersRequest, out: &mut Vec<Output>) {
        for one in &body.markers {
            let producer = ProducerStamp { id: one.producer_id, epoch: one.producer_epoch, base_sequence: None };
            let marker = EndTransactionMarker { commit: one.commit, coordinator_epoch: one.coordinator_epoch };
            let transaction = Transactional::Marker { producer, marker, version: one.transaction_version };
            self.log.write(Some(transaction), Vec::new(), |_| Vec::new(), out);
        }
        let request = Request::WriteTxnMarkers(body);
        let response = refused(&request, ErrorCode::None);
        self.park(call, request, response, out);
    }
}

/// Whether the log refused a batch because of the transaction that it belongs to. Another coordinator would do the same.
pub(super) fn is_about_producer(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::InvalidProducerEpoch | ErrorCode::TransactionCoordinatorFenced | ErrorCode::InvalidTxnState
    )
}

/// Converts the request to a commit without a transaction, which is checked in the same way.
fn plain_commit(body: &TxnOffsetCommitRequest) -> OffsetCommitRequest {
    let topics = body.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|one| OffsetCommitPartition {
            partition: one.partition,
            offset: one.offset,
            leader_epoch: one.leader_epoch,
            metadata: one.metadata.clone(),
        });
        OffsetCommitTopic { topic: TopicRef::Name(topic.topic.clone()), partitions: partitions.collect() }
    });
    OffsetCommitRequest {
        group: body.group.clone(),
        generation_or_member_epoch: body.generation_or_member_epoch.unwrap_or(-1),
        member: body.member.clone(),
        group_instance: body.group_instance.clone(),
        retention_time_ms: None,
        topics: topics.collect(),
    }
}
