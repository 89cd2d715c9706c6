//! Produce: each batch becomes one send for each of its records.

use super::{Attempts, MAX_BATCH_BYTES, News, Origin, Owner, Payload, Pending, Wire, key_id};
use crate::history::digest;
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, Offset, ProducerStamp, TopicIdPartition};
use broker_wire::Response;
use broker_wire::messages::ProduceRequest;
use broker_wire::messages::convert::{from_error_code, from_offset, from_optional_uuid};
use broker_wire::record_batch::{Record, RecordBatch, split_fetched_batches};
use checker::{Acks, OpKind, Outcome, Send, SimTime, ValueId};
use xxhash_rust::xxh3::xxh3_64;

/// The most keys and values that are kept as text, and the most bytes of each.
const MAX_TEXTS: usize = 200_000;
const TEXT_BYTES: usize = 100;

fn beginning(bytes: &[u8]) -> String {
    let (shown, rest) = bytes.split_at(bytes.len().min(TEXT_BYTES));
    String::from_utf8_lossy(shown).into_owned() + if rest.is_empty() { "" } else { "…" }
}

/// A batch and its retries.
pub(super) struct Batch {
    pub(super) partition: TopicIdPartition,
    /// Index of the send of its first record. The others follow it.
    pub(super) first: usize,
    pub(super) records: Vec<Digests>,
    /// Those of retries that differ, for example in their timestamps. The broker compares only sequence numbers.
    pub(super) variants: Vec<Vec<Digests>>,
    pub(super) attempts: Attempts,
    /// How often it was acknowledged after the first time.
    acknowledged_again: usize,
    pub(super) offset: Option<Offset>,
    /// The last one that it was sent with.
    producer: Option<ProducerStamp>,
    /// Index of the operation that began its transaction.
    pub(super) transaction: Option<usize>,
    pub(super) instance: Option<usize>,
}

/// A producer id, an epoch and a sequence number.
pub(super) type Stamp = (i64, i16, Option<i32>);

#[derive(Default)]
pub(super) struct Sends {
    pub(super) batches: Vec<Batch>,
    /// Indexes of the batches that have a producer id.
    pub(super) stamped: LeanMap<(TopicIdPartition, Stamp), Vec<usize>>,
    /// Indexes of the batches of a producer id that may be in the log, when one was last refused as out of order.
    out_of_order: LeanMap<(TopicIdPartition, i64), Vec<usize>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Digests {
    pub(super) whole: u64,
    pub(super) key: Option<u64>,
    pub(super) payload: Payload,
}

impl Digests {
    pub(super) fn of(record: &Record) -> Self {
        let headers = record.headers.iter().map(|header| (&header.key[..], header.value.as_deref()));
        let content = digest(record.key.as_deref(), record.value.as_deref(), 0, headers);
        let payload = Payload {
            value: record.value.as_deref().map(key_id),
            content,
            timestamp: record.timestamp,
            instance: None,
        };
        let key = record.key.as_deref().map(key_id);
        Digests { whole: content ^ xxh3_64(&record.timestamp.to_le_bytes()), key, payload }
    }
}

impl Batch {
    /// The acknowledged records that were taken for retries, although they had another content.
    pub(super) fn replaced_records(&self) -> u64 {
        let others = |variant: &Vec<Digests>| {
            variant.iter().zip(&self.records).filter(|(a, b)| a.payload.content != b.payload.content).count() as u64
        };
        self.variants.iter().map(others).filter(|count| *count > 0).take(self.acknowledged_again).sum()
    }

    /// Copies the result of the batch into the send of the record at this position.
    pub(super) fn complete(&self, delta: usize, op: &mut checker::Op) {
        op.outcome = self.attempts.outcome();
        op.returned = self.attempts.returned;
        if let OpKind::Send(send) = &mut op.kind {
            send.offset = self.offset.map(|base| base + delta as i64);
            send.error = self.attempts.error();
        }
    }

    /// The record at this position in each attempt.
    pub(super) fn at(&self, delta: usize) -> impl Iterator<Item = &Digests> {
        [&self.records].into_iter().chain(&self.variants).filter_map(move |records| records.get(delta))
    }

    /// The one of those with this digest.
    pub(super) fn find(&self, delta: usize, digest: u64, has_append_time: bool) -> Option<&Digests> {
        self.at(delta).find(|record| digest == if has_append_time { record.payload.content } else { record.whole })
    }

    fn keys(&self) -> Vec<Option<u64>> {
        self.records.iter().map(|record| record.key).collect()
    }

    pub(super) fn written(&self) -> News {
        News::Written { partition: self.partition, keys: self.keys(), instance: self.instance }
    }
}

impl Sends {
    /// After this batch was refused as out of order, its producer can renumber all that wait in the partition.
    fn lose_order(&mut self, index: usize) {
        let Batch { partition, producer: Some(producer), transaction: None, .. } = self.batches[index] else { return };
        let at = |sequence| (partition, (producer.id.0, producer.epoch.0, sequence));
        let sent = self.stamped.range(at(None)..=at(Some(i32::MAX))).flat_map(|(_, indexes)| indexes).copied();
        let doubtful = sent.filter(|index| self.batches[*index].attempts.outcome() == Outcome::Unknown).collect();
        self.out_of_order.insert((partition, producer.id.0), doubtful);
    }

    /// The batch that this one repeats in a new epoch, as a producer does after `OUT_OF_ORDER_SEQUENCE_NUMBER` (KIP-360).
    fn renumbered(
        &mut self,
        partition: TopicIdPartition,
        producer: ProducerStamp,
        records: &[Digests],
    ) -> Option<usize> {
        let refused = self.out_of_order.get_mut(&(partition, producer.id.0))?;
        let position = refused.iter().position(|index| {
            let batch = &self.batches[*index];
            let is_older = batch.producer.is_some_and(|last| last.epoch < producer.epoch);
            is_older && !batch.attempts.is_ok && batch.records == records
        })?;
        let index = refused.remove(position);
        self.batches[index].attempts.open += 1;
        self.batches[index].producer = Some(producer);
        self.stamped.entry((partition, stamp(producer))).or_default().push(index);
        Some(index)
    }
}

pub(super) fn stamp(producer: ProducerStamp) -> Stamp {
    (producer.id.0, producer.epoch.0, producer.base_sequence)
}

/// Errors that a broker returns before it uses the log. After any other, the batch may be in it.
fn is_definite(error: ErrorCode) -> bool {
    use ErrorCode::*;
    matches!(
        error,
        NotEnoughReplicas
            | OutOfOrderSequenceNumber
            | UnknownProducerId
            | InvalidProducerEpoch
            | ProducerFenced
            | InvalidProducerIdMapping
            | InvalidTxnState
            | CorruptMessage
            | MessageTooLarge
            | RecordListTooLarge
            | InvalidRequiredAcks
            | InvalidTimestamp
            | InvalidRecord
    )
}

impl Wire {
    /// Returns the indexes of the request's batches.
    pub(super) fn produce(&mut self, origin: &Origin, at: SimTime, request: &ProduceRequest) -> Vec<usize> {
        let acks = match request.acks {
            0 => Acks::None,
            1 => Acks::Leader,
            _ => Acks::All,
        };
        let mut indexes = Vec::new();
        for data in &request.topic_data {
            let topic = self.topic(from_optional_uuid(data.topic_id), data.name.as_str());
            for one in &data.partition_data {
                // A broker accepts only one batch for a partition, and no invalid one.
                let batch = one.records.clone().and_then(|bytes| split_fetched_batches(bytes).ok()?.into_iter().next());
                let partition = TopicIdPartition { topic, partition: one.index };
                indexes.extend(batch.and_then(|batch| self.attempt(origin, at, (partition, acks), &batch)));
            }
        }
        if acks == Acks::None {
            indexes.iter().for_each(|index| self.batch_ended(*index, at, Some((ErrorCode::None, None)), false));
        }
        indexes
    }

    fn attempt(
        &mut self,
        origin: &Origin,
        at: SimTime,
        (partition, acks): (TopicIdPartition, Acks),
        batch: &RecordBatch,
    ) -> Option<usize> {
        let records: Vec<Record> = batch.records(MAX_BATCH_BYTES).ok()?.collect::<Result<_, _>>().ok()?;
        let digests: Vec<Digests> = records.iter().map(Digests::of).collect();
        if origin.instance.is_some() {
            self.contents.add(&records, &digests);
        }
        if let Some(texts) = self.texts.as_mut().filter(|texts| texts.len() < MAX_TEXTS) {
            let parts = records.iter().flat_map(|record| record.key.iter().chain(&record.value));
            texts.extend(parts.map(|bytes| (key_id(bytes), beginning(bytes))));
        }

        let producer = batch.summary().producer;
        let session = match producer {
            Some(producer) => self.session(origin, Owner::Producer(producer.id, producer.epoch)),
            None => self.connection(origin),
        };
        if let Some(index) = producer.and_then(|producer| {
            let earlier = *self.sends.stamped.get(&(partition, stamp(producer)))?.last()?;
            let Batch { records, attempts, transaction, .. } = &self.sends.batches[earlier];
            // The sequence numbers of a rejected batch are free for other records, and for the next transaction.
            let is_free = attempts.outcome() == Outcome::Fail
                && (*records != digests || *transaction != self.transactions.open(session));
            (records.len() == digests.len() && !is_free).then_some(earlier)
        }) {
            let batch = &mut self.sends.batches[index];
            batch.attempts.open += 1;
            if batch.records != digests && !batch.variants.contains(&digests) {
                batch.variants.push(digests);
            }
            return Some(index);
        }
        if let Some(index) = producer.and_then(|producer| self.sends.renumbered(partition, producer, &digests)) {
            return Some(index);
        }
        let transactional = producer.filter(|_| batch.header().is_transactional());
        let transaction = transactional.map(|producer| self.join_transaction(session, at, producer.epoch));
        let (index, first) = (self.sends.batches.len(), self.ops.len());
        for (record, digests) in records.iter().zip(&digests) {
            let send = Send {
                partition,
                value: ValueId(self.ops.len() as u64 + 1),
                digest: digests.whole,
                acks,
                idempotent: producer.is_some(),
                offset: None,
                error: None,
                source: None,
                key: digests.key,
                is_tombstone: record.value.is_none(),
                balance: None,
            };
            self.begin(session, at, OpKind::Send(send));
        }
        let attempts = Attempts { open: 1, ..Attempts::default() };
        self.sends.batches.push(Batch {
            partition,
            first,
            records: digests,
            variants: Vec::new(),
            attempts,
            acknowledged_again: 0,
            offset: None,
            producer,
            transaction,
            instance: origin.instance,
        });
        if let Some(producer) = producer {
            self.sends.stamped.entry((partition, stamp(producer))).or_default().push(index);
        }
        Some(index)
    }

    pub(super) fn produced(&mut self, pending: &Pending, at: SimTime, response: Option<&Response>) {
        let mut results = LeanMap::new();
        if let Some(Response::Produce(body)) = response {
            for data in &body.responses {
                let topic = self.topic(from_optional_uuid(data.topic_id), data.name.as_str());
                for one in &data.partition_responses {
                    let result = (from_error_code(one.error_code), from_offset(one.base_offset));
                    results.insert(TopicIdPartition { topic, partition: one.index }, result);
                }
            }
        }
        for index in &pending.entries {
            self.batch_ended(
                *index,
                at,
                results.get(&self.sends.batches[*index].partition).copied(),
                pending.is_withheld,
            );
        }
    }

    fn batch_ended(
        &mut self,
        index: usize,
        at: SimTime,
        result: Option<(ErrorCode, Option<Offset>)>,
        is_withheld: bool,
    ) {
        let batch = &mut self.sends.batches[index];
        let was_ok = batch.attempts.is_ok;
        // A broker can return UNKNOWN_SERVER_ERROR after an append. Clients do not retry it, and may use the sequence numbers again.
        let is_rejected = |error| is_definite(error) || is_withheld && error == ErrorCode::UnknownServerError;
        batch.attempts.ended(at, result.map(|(error, _)| error), is_rejected);
        match result {
            Some((ErrorCode::None, _)) if was_ok => batch.acknowledged_again += 1,
            Some((ErrorCode::None, offset)) => {
                batch.offset = offset;
                let Batch { partition, transaction, first, .. } = *batch;
                self.announce(|wire| News::Acked(partition, wire.sends.batches[index].keys()));
                match transaction {
                    Some(begin) => self.transactions.add_batch(self.ops[first].session, begin, index),
                    None => self.announce(|wire| wire.sends.batches[index].written()),
                }
            }
            Some((error, _)) => {
                if error == ErrorCode::OutOfOrderSequenceNumber {
                    self.sends.lose_order(index);
                }
                self.announce(|_| News::Refused(error));
            }
            None => {}
        }
    }
}
