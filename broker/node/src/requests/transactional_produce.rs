//! Appends the batches of a transaction. The first batch in each partition waits until the coordinator has confirmed that the
//! partition belongs to the transaction.

use super::ask_replicas;
use super::transactions::FirstWrite;
use crate::admission::Hold;
use crate::mailbox::replicas::{Produce, ReplicaMessage};
use crate::node::Node;
use broker_core::partition::{ProduceResult, TransactionalWrite};
use broker_types::{ErrorCode, TopicPartition, TransactionalId};

/// The first version of Produce whose clients do not add partitions to the transaction.
const ADDS_PARTITIONS: i16 = 12;
/// The first version of Produce whose clients know TRANSACTION_ABORTABLE.
const KNOWS_ABORTABLE: i16 = 11;

/// Returns one result for each batch, in order.
pub(super) async fn append(
    node: &Node,
    version: i16,
    id: &TransactionalId,
    produce: Produce,
    hold: Hold,
) -> Result<Vec<ProduceResult>, ErrorCode> {
    let adds = version >= ADDS_PARTITIONS;
    let write = TransactionalWrite { has_own_epoch: adds, verified: None };
    let Produce { batches, errors_before, acks, origin, leader_epoch, deadline, .. } = produce;
    let send = |batches: Vec<_>, transaction, hold| {
        let produce = Produce {
            batches,
            errors_before: errors_before.clone(),
            acks,
            origin,
            transaction: Some(transaction),
            leader_epoch,
            deadline,
        };
        ask_replicas(node, |reply| ReplicaMessage::Produce { produce, reply, hold })
    };
    let mut results = send(batches.clone(), vec![write; batches.len()], Some(hold)).await?;
    // A request has batches of one producer. Those of others, if a client sends any, are refused.
    let Some(producer) = batches.iter().find_map(|(_, batch)| batch.summary().producer) else { return Ok(results) };
    let image = node.image();
    let (mut waiting, mut partitions) = (Vec::new(), Vec::new());
    for (index, (partition, batch)) in batches.iter().enumerate() {
        if results[index].verify.is_none() {
            continue;
        }
        let is_same = |one: broker_types::ProducerStamp| (one.id, one.epoch) == (producer.id, producer.epoch);
        match image.topic(partition.topic) {
            Some(topic) if batch.summary().producer.is_some_and(is_same) => {
                waiting.push(index);
                partitions.push(TopicPartition { topic: topic.name.clone(), partition: partition.partition });
            }
            Some(_) => results[index] = ProduceResult::failed(ErrorCode::InvalidRecord),
            None => results[index] = ProduceResult::failed(ErrorCode::UnknownTopicOrPartition),
        }
    }
    if waiting.is_empty() {
        return Ok(results);
    }
    let first = FirstWrite { id, producer, adds, partitions };
    // The coordinator's broker may be down, and the client waits no longer than this.
    let answers = node.env.until(deadline, first.confirm(node)).await;
    let answers = answers.unwrap_or_else(|| vec![ErrorCode::NetworkException; waiting.len()]);
    let (mut confirmed, mut writes) = (Vec::new(), Vec::new());
    for (index, answer) in waiting.iter().zip(answers) {
        let verified = results[*index].verify.take();
        if answer.is_none() {
            confirmed.push(*index);
            writes.push(TransactionalWrite { verified, ..write });
        } else {
            results[*index] = ProduceResult::failed(for_producer(answer, version));
        }
    }
    if !confirmed.is_empty() {
        let batches = confirmed.iter().map(|index| batches[*index].clone()).collect();
        for (index, result) in confirmed.iter().zip(send(batches, writes, None).await?) {
            results[*index] = result;
        }
    }
    Ok(results)
}

/// What a producer gets for the coordinator's answer.
fn for_producer(answer: ErrorCode, version: i16) -> ErrorCode {
    match answer {
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        ErrorCode::ConcurrentTransactions if version >= ADDS_PARTITIONS => answer,
        // The producer tries again, without new metadata.
        ErrorCode::ConcurrentTransactions
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::NotCoordinator
        | ErrorCode::NetworkException => ErrorCode::NotEnoughReplicas,
        ErrorCode::TransactionAbortable if version < KNOWS_ABORTABLE => ErrorCode::InvalidTxnState,
        other => other,
    }
}
