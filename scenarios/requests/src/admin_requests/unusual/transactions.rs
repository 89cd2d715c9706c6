//! Transactions that meet other requests for the same offsets or the same producer id.

use crate::admin_requests::groups::offsets::{OUTSIDER, commit, delete_offset, expect_offsets, offset};
use crate::admin_requests::records::{produce, produce_in};
use crate::admin_requests::round::{PARTITIONS, Round};
use crate::admin_requests::transactions::{Identity, NEW, add, end, init};
use crate::client::ask;
use broker_core::coordinator::partition_of;
use broker_types::{CoordinatorKind, ErrorCode as E, Offset, ProducerEpoch, ProducerId, ProducerStamp};
use broker_wire::messages::convert::text;
use broker_wire::messages::transactions::*;
use broker_wire::messages::{InitProducerIdRequest, TransactionalId};
use broker_wire::record_batch::{Compression, RecordBatchBuilder};
use std::time::Duration;

/// The last versions of EndTxn and TxnOffsetCommit before KIP-890, in which the client adds its partitions itself.
const CLIENT_ADDS: i16 = 4;
/// Versions of Produce before and after that change.
const OLD_PRODUCE: i16 = 9;
const BROKER_ADDS: i16 = 12;

pub(super) async fn begin(round: &mut Round<'_>) -> Option<Identity> {
    round.use_coordinator(CoordinatorKind::Transaction).await?;
    let timeout = round.time("transaction.max.timeout.ms", 900_000).min(Duration::from_secs(20));
    round.end_before_wall_time(round.time("transactional.id.expiration.ms", 604_800_000).min(timeout))?;
    round.end_before(round.time("producer.id.expiration.ms", 86_400_000));
    init(round, NEW, timeout.as_millis() as i32, E::None).await
}

/// An operator deletes an offset while a transaction has it pending. The commit must not bring the offset back.
pub(super) async fn pending_offsets(round: &mut Round<'_>) -> Option<()> {
    let producer = begin(round).await?;
    let body = AddOffsetsToTxnRequest {
        transactional_id: round.topic.as_str().into(),
        producer_id: ProducerId(producer.0),
        producer_epoch: ProducerEpoch(producer.1),
        group: round.group.clone(),
    };
    let error = ask!(round, AddOffsetsToTxn, body, 3).error;
    round.expect("AddOffsetsToTxn", error, E::None)?;
    list_by_duration(round).await?;

    round.continue_at_coordinator(CoordinatorKind::Group).await?;
    // Clients before KIP-447 name no member. The new group then has nothing but a pending offset.
    commit_in_transaction(round, producer, OUTSIDER, 0, E::None).await?;
    commit_in_transaction(round, producer, OUTSIDER, PARTITIONS, E::UnknownTopicOrPartition).await?;
    commit_in_transaction(round, producer, ("stranger", 1), 0, E::UnknownMemberId).await?;
    commit_in_transaction(round, producer, ("stranger", -1), 0, E::None).await?;
    delete_offset(round, 1, E::None).await?;
    commit(round, OUTSIDER, offset(1, 6), E::None).await?;
    delete_offset(round, 0, E::None).await?;

    round.continue_at_coordinator(CoordinatorKind::Transaction).await?;
    end(round, CLIENT_ADDS, producer, true, E::None).await?;
    round.continue_at_coordinator(CoordinatorKind::Group).await?;
    expect_offsets(round, &[(1, 6)]).await
}

async fn commit_in_transaction(
    round: &mut Round<'_>,
    producer: Identity,
    (member, generation): (&str, i32),
    partition: i32,
    error: E,
) -> Option<()> {
    let pending = TxnOffsetCommitPartition { partition, offset: Some(Offset(5)), leader_epoch: None, metadata: None };
    let body = TxnOffsetCommitRequest {
        transactional_id: round.topic.as_str().into(),
        group: round.group.clone(),
        producer_id: ProducerId(producer.0),
        producer_epoch: ProducerEpoch(producer.1),
        generation_or_member_epoch: (generation >= 0).then_some(generation),
        member: member.into(),
        group_instance: None,
        topics: vec![TxnOffsetCommitTopic { topic: round.topic.clone(), partitions: vec![pending] }],
    };
    let result = ask!(round, TxnOffsetCommit, body, CLIENT_ADDS).topics.pop()?.partitions.pop()?;
    round.expect(&format!("TxnOffsetCommit of member {member:?} for partition {partition}"), result.error, error)
}

/// The round's transaction has just begun.
async fn list_by_duration(round: &mut Round<'_>) -> Option<()> {
    let min_duration_ms = Some(86_400_000);
    let body = ListTransactionsRequest { states: Vec::new(), producer_ids: Vec::new(), min_duration_ms, pattern: None };
    let listed = ask!(round, ListTransactions, body).transactions;
    let is_listed = listed.iter().any(|listed| listed.transactional_id.as_str() == round.topic.as_str());
    round.caller.expect("whether a new transaction is listed as a day old", is_listed, false)
}

/// One producer id sends batches inside and outside its transaction, and to a partition that it has not added.
pub(super) async fn mixed_batches(round: &mut Round<'_>) -> Option<()> {
    let producer = begin(round).await?;
    add_internal_topic(round, producer).await?;
    let name = round.topic.clone();
    let now = round.caller.env.wall().0;
    let batch = |sequence, is_transactional| {
        let epoch = ProducerEpoch(producer.1);
        let stamp = ProducerStamp { id: ProducerId(producer.0), epoch, base_sequence: Some(sequence) };
        let builder = RecordBatchBuilder::new(Compression::None).producer(stamp);
        let mut builder = if is_transactional { builder.transactional() } else { builder };
        builder.push(now, None, None, &[]).ok()?;
        Some(builder.build().ok()?.bytes().to_vec())
    };

    let adds_implicitly = round.caller.scene.shared.judge(|judge| judge.context().transaction_version.0)? >= 2;
    if adds_implicitly && round.caller.below(3) == 0 {
        // The first batch was lost, and the partition does not know the producer (KIP-890).
        round.continue_at_leader(name.as_str(), 0).await?;
        let second = batch(1, true)?;
        return produce_in(round, "a gap before a transaction", BROKER_ADDS, second, Err(E::OutOfOrderSequenceNumber))
            .await;
    }
    if round.setting("transaction.partition.verification.enable").is_none() {
        round.continue_at_leader(name.as_str(), 0).await?;
        produce_in(
            round,
            "a transaction that lacks the partition",
            OLD_PRODUCE,
            batch(0, true)?,
            Err(E::InvalidTxnState),
        )
        .await?;
        round.continue_at_coordinator(CoordinatorKind::Transaction).await?;
    }
    add(round, producer, &[0], E::None).await?;

    round.continue_at_leader(name.as_str(), 0).await?;
    produce_in(round, "an open transaction", OLD_PRODUCE, batch(0, true)?, Ok(0)).await?;
    produce(round, "no transaction while one is open", -1, batch(1, false)?, Err(E::InvalidTxnState)).await?;
    produce_in(round, "the same sequence in the transaction", OLD_PRODUCE, batch(1, true)?, Ok(1)).await?;
    round.continue_at_coordinator(CoordinatorKind::Transaction).await?;
    let commits = round.caller.below(2) == 0;
    end(round, CLIENT_ADDS, producer, commits, E::None).await
}

async fn add_internal_topic(round: &mut Round<'_>, producer: Identity) -> Option<()> {
    let transaction = AddPartitionsToTxnTransaction {
        transactional_id: round.topic.as_str().into(),
        producer_id: ProducerId(producer.0),
        producer_epoch: ProducerEpoch(producer.1),
        verify_only: false,
        topics: vec![TransactionPartitions { topic: CoordinatorKind::Transaction.topic().into(), partitions: vec![0] }],
    };
    let body = AddPartitionsToTxnRequest { transactions: AddPartitionsToTxnTransactions(vec![transaction]) };
    let result = ask!(round, AddPartitionsToTxn, body, 3).results.0.pop()?.topics.pop()?.partitions.pop()?;
    round.expect("AddPartitionsToTxn for an internal topic", result.error, E::TopicAuthorizationFailed)
}

pub(super) async fn empty_name(round: &mut Round<'_>) -> Option<()> {
    let states = CoordinatorKind::Transaction.topic();
    let count = round.caller.scene.shared.view(|view| view.partition_count(states));
    round.use_leader(states, partition_of("", count as i32)).await?;

    let body = InitProducerIdRequest::default().with_transactional_id(Some(TransactionalId(text(""))));
    let error = ask!(round, InitProducerId, body.with_transaction_timeout_ms(1)).error_code;
    round.expect_code("InitProducerId with an empty transactional id", error, E::InvalidRequest)?;
    let body = DescribeTransactionsRequest { transactional_ids: vec!["".into()] };
    let error = ask!(round, DescribeTransactions, body).transactions.pop()?.error;
    round.expect("DescribeTransactions for an empty transactional id", error, E::InvalidRequest)?;

    let body = EndTxnRequest {
        transactional_id: "".into(),
        producer_id: ProducerId(0),
        producer_epoch: ProducerEpoch(0),
        commit: true,
    };
    let version = round.caller.pick(&[CLIENT_ADDS, CLIENT_ADDS + 1])?;
    let error = ask!(round, EndTxn, body, version).error;
    round.expect("EndTxn with an empty transactional id", error, E::InvalidRequest)
}
