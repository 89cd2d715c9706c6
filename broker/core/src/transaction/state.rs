//! What the log of a coordinator describes: one record for each transactional id, and how one follows from another.

use crate::coordinator::{Batch, Replay};
use broker_planted::{Bug, planted};
use broker_types::{Observation, Offset, ProducerEpoch, ProducerId, TransactionState, TransactionalId, WallTime};
use broker_wire::records::transactions::{TransactionLogValue, TransactionPartitions, TransactionRecord};
use imbl::OrdMap;
use std::sync::Arc;
use std::time::Duration;

/// The last epoch of a producer id that a client gets. The coordinator needs one more to fence that client, and then chooses
/// another producer id.
pub(super) const LAST_EPOCH: ProducerEpoch = ProducerEpoch(i16::MAX - 1);

/// The client version whose transactions each have an epoch of their own (KIP-890).
pub(super) const EPOCH_PER_TRANSACTION: i16 = 2;

/// The producer id and epoch that a client uses.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Identity {
    pub(super) id: ProducerId,
    pub(super) epoch: ProducerEpoch,
}

/// The latest record of a transactional id.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Entry {
    /// The first offset of the record's batch.
    written_at: Offset,
    value: Arc<TransactionLogValue>,
}

/// All transactional ids of one partition. A clone shares all of its data.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Transactions {
    entries: OrdMap<TransactionalId, Entry>,
}

impl Transactions {
    pub(super) fn get(&self, name: &TransactionalId) -> Option<&Arc<TransactionLogValue>> {
        self.entries.get(name).map(|entry| &entry.value)
    }

    /// Identifies the latest record of `name`.
    pub(super) fn written_at(&self, name: &TransactionalId) -> Option<Offset> {
        self.entries.get(name).map(|entry| entry.written_at)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&TransactionalId, &Arc<TransactionLogValue>)> {
        self.entries.iter().map(|(name, entry)| (name, &entry.value))
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }
}

impl Replay for Transactions {
    type Record = TransactionRecord;

    fn replay(&mut self, batch: &Batch<TransactionRecord>) -> Vec<Observation> {
        for TransactionRecord { transactional_id, value } in &batch.records {
            match value {
                Some(value) => {
                    let entry = Entry { written_at: batch.base, value: Arc::new(value.clone()) };
                    self.entries.insert(transactional_id.clone(), entry);
                }
                None => {
                    self.entries.remove(transactional_id);
                }
            }
        }
        Vec::new()
    }
}

/// How a transaction ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct End {
    pub(super) commit: bool,
    /// The coordinator aborts the transaction, so that the client must not go on in its epoch.
    pub(super) is_fence: bool,
    /// The client's version or, for a fence, the cluster's `transaction.version`.
    pub(super) version: i16,
}

impl End {
    /// Whether the transaction needs a producer id to continue with, because the epochs of `value` are used up.
    pub(super) fn needs_producer_id(self, value: &TransactionLogValue) -> bool {
        self.version >= EPOCH_PER_TRANSACTION && value.producer_epoch >= LAST_EPOCH
    }
}

pub(super) fn identity(value: &TransactionLogValue) -> Identity {
    Identity { id: value.producer_id, epoch: value.producer_epoch }
}

/// The identity in which the client ended the latest transaction, if that has changed it. A client that did not receive the
/// response still uses it.
pub(super) fn ended_identity(value: &TransactionLogValue) -> Option<Identity> {
    use TransactionState::{CompleteAbort, CompleteCommit};
    if !matches!(value.state, CompleteCommit | CompleteAbort)
        || value.client_transaction_version < EPOCH_PER_TRANSACTION
    {
        return None;
    }
    let id = value.producer_id;
    match value.previous_producer_id {
        Some(previous) if value.producer_epoch.0 == 0 && previous != id => {
            Some(Identity { id: previous, epoch: LAST_EPOCH })
        }
        _ => Some(Identity {
            id,
            epoch: ProducerEpoch(value.producer_epoch.0.checked_sub(1).filter(|epoch| *epoch >= 0)?),
        }),
    }
}

/// Whether the markers of a decided transaction are being written.
pub(super) fn is_decided(value: &TransactionLogValue) -> bool {
    matches!(value.state, TransactionState::PrepareCommit | TransactionState::PrepareAbort)
}

pub(super) fn contains(partitions: &[TransactionPartitions], topic: &TransactionPartitions) -> bool {
    let known = |partition| partitions.iter().any(|one| one.topic == topic.topic && one.partitions.contains(partition));
    topic.partitions.iter().all(known)
}

/// The first record of a transactional id.
pub(super) fn created(id: ProducerId, timeout: Duration, now: WallTime) -> TransactionLogValue {
    TransactionLogValue {
        producer_id: id,
        // Kafka writes the same id.
        previous_producer_id: Some(id),
        next_producer_id: None,
        producer_epoch: ProducerEpoch(0),
        timeout,
        state: TransactionState::Empty,
        partitions: None,
        last_update_timestamp: now,
        start_timestamp: None,
        client_transaction_version: 0,
        next_producer_epoch: None,
    }
}

/// The record of a producer that was initialized with a new identity.
pub(super) fn initialized(
    old: &TransactionLogValue,
    new: Identity,
    timeout: Duration,
    now: WallTime,
) -> TransactionLogValue {
    let has_new_id = new.id != old.producer_id;
    TransactionLogValue {
        previous_producer_id: if has_new_id { Some(old.producer_id) } else { old.previous_producer_id },
        producer_epoch: new.epoch,
        client_transaction_version: old.client_transaction_version,
        ..created(new.id, timeout, now)
    }
}

/// Adds partitions, and begins the transaction if it is not open.
pub(super) fn extended(
    old: &TransactionLogValue,
    topics: &[TransactionPartitions],
    version: i16,
    now: WallTime,
) -> TransactionLogValue {
    let is_open = old.state == TransactionState::Ongoing;
    let mut partitions = old.partitions.clone().filter(|_| is_open).unwrap_or_default();
    for new in topics {
        let at = partitions.iter().position(|known| known.topic == new.topic).unwrap_or_else(|| {
            partitions.push(TransactionPartitions { topic: new.topic.clone(), partitions: Vec::new() });
            partitions.len() - 1
        });
        let known = &mut partitions[at].partitions;
        for partition in &new.partitions {
            if !known.contains(partition) {
                known.push(*partition);
            }
        }
    }
    TransactionLogValue {
        state: TransactionState::Ongoing,
        partitions: Some(partitions),
        last_update_timestamp: now,
        start_timestamp: old.start_timestamp.filter(|_| is_open).or(Some(now)),
        client_transaction_version: version,
        ..old.clone()
    }
}

/// The decision to commit or to abort. `next` is the producer id for later transactions, if this one's epochs are used up.
pub(super) fn decided(
    old: &TransactionLogValue,
    end: End,
    next: Option<ProducerId>,
    now: WallTime,
) -> TransactionLogValue {
    let end = if end.is_fence && planted(Bug::T09) { End { is_fence: false, version: 0, ..end } } else { end };
    let is_open = old.state == TransactionState::Ongoing;
    let has_new_epoch = end.is_fence || end.version >= EPOCH_PER_TRANSACTION;
    TransactionLogValue {
        next_producer_id: next,
        producer_epoch: ProducerEpoch(old.producer_epoch.0.saturating_add(i16::from(has_new_epoch))),
        state: if end.commit { TransactionState::PrepareCommit } else { TransactionState::PrepareAbort },
        partitions: Some(old.partitions.clone().filter(|_| is_open).unwrap_or_default()),
        last_update_timestamp: now,
        start_timestamp: old.start_timestamp.filter(|_| is_open).or(Some(now)),
        client_transaction_version: end.version,
        ..old.clone()
    }
}

/// All markers of a decided transaction are written.
pub(super) fn completed(old: &TransactionLogValue, now: WallTime) -> TransactionLogValue {
    let next = next_identity(old);
    TransactionLogValue {
        producer_id: next.id,
        previous_producer_id: if next.id == old.producer_id { old.previous_producer_id } else { Some(old.producer_id) },
        next_producer_id: None,
        producer_epoch: next.epoch,
        state: match old.state {
            TransactionState::PrepareCommit => TransactionState::CompleteCommit,
            _ => TransactionState::CompleteAbort,
        },
        partitions: Some(Vec::new()),
        last_update_timestamp: now,
        ..old.clone()
    }
}

/// The identity in which the client continues after the decision `value`.
pub(super) fn next_identity(value: &TransactionLogValue) -> Identity {
    match value.next_producer_id {
        Some(id) => Identity { id, epoch: ProducerEpoch(0) },
        None => identity(value),
    }
}
