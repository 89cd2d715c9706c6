//! Decides everything for a producer: batching, linger, order, sequence numbers, retries and expiry.
//!
//! Without I/O and clock. The producer's loop reports what happened ([`Machine::append`], [`Machine::answered`], ...),
//! executes the outputs of [`Machine::poll`], and sleeps until [`Machine::wakeup`]. `T` is the receipt of a record;
//! tests use numbers. The rules for the order of batches are in [`super::partition`].

mod waits;

use super::batch::{Batch, BatchState, Session};
use super::outcome::{asks_for_metadata, of_attempt};
use super::partition::{Numbering, Partition};
use super::partitioner::Partitioner;
use super::registration::Registration;
use super::{Acks, AfterEpochBump, ProduceError, ProducerConfig, Record, RecordMetadata};
use crate::backoff::Backoff;
use crate::connection::CallError;
use crate::error::Outcome;
use broker_types::lean::LeanMap;
use broker_types::{
    ErrorCode, LeaderEpoch, MonoTime, NodeId, Offset, ProducerEpoch, ProducerId, TopicId, TopicName, TopicPartition,
};
use broker_wire::record_batch::RecordBatchBuilder;
use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use std::collections::VecDeque;

/// The cluster, as the machine needs it.
pub(crate) trait View {
    /// The number of partitions of a topic, if known.
    fn partition_count(&self, topic: &TopicName) -> Option<i32>;
    /// The leader of a partition, if known.
    fn leader(&self, partition: &TopicPartition) -> Option<Leader>;
    /// Whether a request can be sent to `node` now. If not, starts to connect.
    fn is_ready(&mut self, node: NodeId) -> bool;
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Leader {
    pub(crate) node: NodeId,
    pub(crate) epoch: Option<LeaderEpoch>,
    pub(crate) topic_id: Option<TopicId>,
}

/// The machine's outputs, to be executed in order.
#[derive(Debug)]
pub(crate) enum Output<T> {
    /// Send a produce request, and report its response to [`Machine::answered`].
    Send { request: u64, node: NodeId, parts: Vec<Part> },
    /// Report a record's result to its sender.
    Settle(T, Result<RecordMetadata, ProduceError>),
    /// Ask any broker for a producer id, and report it to [`Machine::got_producer_id`].
    AskProducerId,
    /// Add partitions to the open transaction, and report the result to [`Machine::registered`].
    AddPartitions(Vec<TopicPartition>),
    /// The metadata is out of date.
    RefreshMetadata,
}

/// One partition's batch in a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Part {
    pub(crate) partition: TopicPartition,
    pub(crate) topic_id: Option<TopicId>,
    pub(crate) records: Bytes,
}

/// A broker's response for one partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct PartAnswer {
    pub(crate) partition: TopicPartition,
    pub(crate) error: ErrorCode,
    pub(crate) base_offset: Option<Offset>,
    pub(crate) log_append_time: Option<i64>,
    /// The response had a newer leader, which is now in the cache.
    pub(crate) knows_better_leader: bool,
}

/// Why a record was refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Refused {
    /// `buffer.memory` is used up.
    BufferFull,
    /// The record exceeds `max.request.size`.
    TooLarge,
    /// The producer cannot continue.
    Fatal(ErrorCode),
}

/// The state of the producer id.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Identity {
    /// The producer is not idempotent and needs no id.
    Plain,
    /// An id must be requested, but not before this time.
    Needed { not_before: MonoTime, failures: u32 },
    /// The request for an id is in flight.
    Asked { failures: u32 },
    /// The latest session. Each partition adopts it separately.
    Known(Session),
    /// The producer cannot get an id.
    Fatal(ErrorCode),
    /// A transactional producer gets a session for each transaction.
    Outside,
}

struct Sent {
    node: NodeId,
    partitions: Vec<TopicPartition>,
    /// The leader epochs according to the metadata when the request was sent.
    epochs: Vec<Option<LeaderEpoch>>,
}

/// A request that is being assembled.
struct Draft {
    request: u64,
    parts: Vec<Part>,
    epochs: Vec<Option<LeaderEpoch>>,
    size: usize,
}

/// Records without a partition, which wait for the topic's metadata.
struct Unassigned<T> {
    records: VecDeque<(MonoTime, Record, usize, T)>,
    partitioner: Partitioner,
}

/// Decides for one producer. `T` is the receipt of a record.
pub(crate) struct Machine<T> {
    config: ProducerConfig,
    identity: Identity,
    topics: LeanMap<TopicName, Unassigned<T>>,
    partitions: LeanMap<TopicPartition, Partition<T>>,
    /// The partitions without a batch or a wait. They only keep their sequence numbers, so no poll visits them.
    idle: LeanMap<TopicPartition, Partition<T>>,
    /// The used buffer memory in bytes, at most `buffer_memory`.
    buffered: usize,
    requests: LeanMap<u64, Sent>,
    next_request: u64,
    /// Send all batches without waiting for linger.
    flushing: bool,
    is_transactional: bool,
    /// The partitions of the open transaction, if the producer adds them. `None` if the brokers do.
    registration: Option<Registration>,
    /// Why the open transaction cannot be committed. Its remaining records fail as well.
    failure: Option<ErrorCode>,
    backoff: Backoff,
    rng: ChaCha8Rng,
}

impl<T> Machine<T> {
    pub(crate) fn new(config: ProducerConfig, backoff: Backoff, rng: ChaCha8Rng) -> Self {
        let identity = if config.idempotent() {
            Identity::Needed { not_before: MonoTime(0), failures: 0 }
        } else {
            Identity::Plain
        };
        Machine {
            config,
            identity,
            topics: LeanMap::new(),
            partitions: LeanMap::new(),
            idle: LeanMap::new(),
            buffered: 0,
            requests: LeanMap::new(),
            next_request: 0,
            flushing: false,
            is_transactional: false,
            registration: None,
            failure: None,
            backoff,
            rng,
        }
    }

    /// Creates the machine of a transactional producer. It sends records only after [`Machine::begin`].
    pub(crate) fn transactional(config: ProducerConfig, backoff: Backoff, rng: ChaCha8Rng) -> Self {
        Machine { identity: Identity::Outside, is_transactional: true, ..Machine::new(config, backoff, rng) }
    }

    /// Begins a transaction. There must be no records of the one before. If `adds_partitions`, each partition is added to the
    /// transaction before its first record is sent. Otherwise the brokers do that.
    pub(crate) fn begin(&mut self, id: ProducerId, epoch: ProducerEpoch, adds_partitions: bool) {
        assert!(self.is_empty(), "a transaction began before the last one had ended");
        (self.identity, self.failure) = (Identity::Known(Session { id, epoch }), None);
        self.registration = adds_partitions.then(Registration::default);
    }

    /// The partitions that the producer has added to the open transaction. `None` if the brokers add them.
    pub(crate) fn registration(&self) -> Option<&Registration> {
        self.registration.as_ref()
    }

    /// Handles the result of [`Output::AddPartitions`].
    pub(crate) fn registered(&mut self, result: Result<(), ErrorCode>) {
        if let Some(registration) = &mut self.registration {
            registration.answered(result.is_ok());
        }
        if let Err(code) = result {
            self.failure.get_or_insert(code);
        }
    }

    /// Sends no more records of the transaction.
    pub(crate) fn discard(&mut self) {
        self.failure.get_or_insert(ErrorCode::OperationNotAttempted);
    }

    pub(crate) fn failure(&self) -> Option<ErrorCode> {
        self.failure
    }

    /// Adds a record. `partitions` is the number of the topic's partitions, if known. Returns whether there may be work
    /// now.
    pub(crate) fn append(
        &mut self,
        now: MonoTime,
        record: Record,
        partitions: Option<i32>,
        receipt: T,
    ) -> Result<bool, (Refused, T)> {
        let size =
            RecordBatchBuilder::record_size_bound(record.key.as_deref(), record.value.as_deref(), &record.headers);
        let refused = if let Identity::Fatal(code) = self.identity {
            Some(Refused::Fatal(code))
        } else if let Some(code) = self.failure {
            Some(Refused::Fatal(code))
        } else if size > self.config.max_request_size {
            Some(Refused::TooLarge)
        } else if self.buffered + size > self.config.buffer_memory {
            Some(Refused::BufferFull)
        } else {
            None
        };
        if let Some(refused) = refused {
            return Err((refused, receipt));
        }
        self.buffered += size;
        if let Some(partition) = record.partition {
            let partition = TopicPartition { topic: record.topic.clone(), partition };
            return Ok(self.add(now, partition, record, size, receipt));
        }
        let topic = self
            .topics
            .entry(record.topic.clone())
            .or_insert_with(|| Unassigned { records: VecDeque::new(), partitioner: Partitioner::default() });
        match partitions.filter(|count| *count > 0) {
            // Records that already wait come first.
            Some(count) if topic.records.is_empty() => {
                let key = record.key.as_deref();
                let index = topic.partitioner.choose(key, size, self.config.batch_size, count, &mut self.rng);
                let partition = TopicPartition { topic: record.topic.clone(), partition: index };
                Ok(self.add(now, partition, record, size, receipt))
            }
            _ => {
                topic.records.push_back((now, record, size, receipt));
                Ok(true)
            }
        }
    }

    /// Adds a record to the latest batch of its partition. Returns whether that started or filled a batch.
    fn add(&mut self, now: MonoTime, partition: TopicPartition, record: Record, size: usize, receipt: T) -> bool {
        let idle = self.idle.remove(&partition);
        let queue = &mut self.partitions.entry(partition).or_insert_with(|| idle.unwrap_or_else(Partition::new)).queue;
        let (key, value) = (record.key.as_deref(), record.value.as_deref());
        if let Some(newest) = queue.back_mut()
            && newest.size() + size <= self.config.batch_size
            && !newest.in_flight()
            && newest.stamp.is_none()
            && let Some(builder) = newest.open()
            && builder.push(record.timestamp, key, value, &record.headers).is_ok()
        {
            newest.count += 1;
            newest.memory += size;
            newest.receipts.push(receipt);
            return newest.size() >= self.config.batch_size;
        }
        let mut batch = Batch::new(now, self.config.compression);
        let builder = batch.open().expect("a new batch accepts records");
        builder
            .push(record.timestamp, key, value, &record.headers)
            .expect("max.request.size is far below the limit of a batch");
        batch.count = 1;
        batch.memory = size;
        batch.receipts.push(receipt);
        queue.push_back(batch);
        true
    }

    /// Ignores linger until all records are sent.
    pub(crate) fn flush(&mut self) {
        self.flushing = true;
    }

    /// Whether no record is waiting or in flight, and no partition is being added to the transaction.
    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
            && !self.registration.as_ref().is_some_and(Registration::is_waiting)
            && self.partitions.values().all(|partition| partition.queue.is_empty())
            && self.topics.values().all(|topic| topic.records.is_empty())
    }

    /// The size in bytes of the records that wait or are in flight.
    pub(crate) fn buffered(&self) -> usize {
        self.buffered
    }

    /// The latest producer id and epoch.
    pub(crate) fn session(&self) -> Option<(ProducerId, ProducerEpoch)> {
        match self.identity {
            Identity::Known(session) => Some((session.id, session.epoch)),
            _ => None,
        }
    }

    /// Appends the outputs for the current time.
    pub(crate) fn poll(&mut self, now: MonoTime, view: &mut dyn View, out: &mut Vec<Output<T>>) {
        self.assign(view, out);
        self.expire(now, out);
        self.fail_if_fatal(out);
        if let Identity::Needed { not_before, failures } = self.identity
            && not_before <= now
            && self.partitions.values().any(|partition| !partition.queue.is_empty())
        {
            self.identity = Identity::Asked { failures };
            out.push(Output::AskProducerId);
        }
        if self.failure.is_none()
            && let Some(registration) = &mut self.registration
        {
            let used = self.partitions.iter().filter(|(_, partition)| !partition.queue.is_empty());
            let missing = registration.request(used.map(|(name, _)| name));
            out.extend(missing.map(Output::AddPartitions));
        }
        while self.send_one_of_each(now, view, out) {}
        if self.flushing && self.is_empty() {
            self.flushing = false;
        }
    }

    /// Chooses partitions for records that were added before the topic's metadata was known.
    fn assign(&mut self, view: &dyn View, out: &mut Vec<Output<T>>) {
        let mut waiting = Vec::new();
        for (name, topic) in &mut self.topics {
            if topic.records.is_empty() {
                continue;
            }
            let Some(count) = view.partition_count(name).filter(|count| *count > 0) else {
                out.push(Output::RefreshMetadata);
                continue;
            };
            for (created, record, size, receipt) in topic.records.drain(..) {
                let key = record.key.as_deref();
                let index = topic.partitioner.choose(key, size, self.config.batch_size, count, &mut self.rng);
                waiting.push((
                    created,
                    TopicPartition { topic: name.clone(), partition: index },
                    record,
                    size,
                    receipt,
                ));
            }
        }
        for (created, partition, record, size, receipt) in waiting {
            self.add(created, partition, record, size, receipt);
        }
    }

    /// Fails batches that are older than `delivery.timeout.ms`.
    fn expire(&mut self, now: MonoTime, out: &mut Vec<Output<T>>) {
        let timeout = self.config.delivery_timeout;
        for (name, topic) in &mut self.topics {
            while topic.records.front().is_some_and(|(created, ..)| *created + timeout <= now) {
                let Some((_, record, size, receipt)) = topic.records.pop_front() else { break };
                self.buffered -= size;
                let partition = record.partition.map(|p| TopicPartition { topic: name.clone(), partition: p });
                let error = ProduceError {
                    code: ErrorCode::RequestTimedOut,
                    outcome: Outcome::Definite,
                    partition,
                    producer: None,
                };
                out.push(Output::Settle(receipt, Err(error)));
            }
        }
        for (name, partition) in &mut self.partitions {
            let mut index = 0;
            while let Some(batch) = partition.queue.get_mut(index) {
                if batch.created + timeout > now {
                    break;
                }
                if batch.in_flight() {
                    // The senders get their result now. The sequence number stays in use until the response.
                    if !batch.settled {
                        batch.settled = true;
                        fail(name, batch, ErrorCode::RequestTimedOut, out);
                    }
                    index += 1;
                } else {
                    self.buffered -= drop_failed(name, partition, index, ErrorCode::RequestTimedOut, &self.config, out);
                }
                if self.is_transactional {
                    self.failure.get_or_insert(ErrorCode::RequestTimedOut);
                }
            }
        }
    }

    fn fail_if_fatal(&mut self, out: &mut Vec<Output<T>>) {
        let code = match (self.identity, self.failure) {
            (Identity::Fatal(code), _) | (_, Some(code)) => code,
            _ => return,
        };
        for (name, partition) in &mut self.partitions {
            while let Some(index) = partition.queue.iter().position(|batch| !batch.in_flight()) {
                self.buffered -= drop_failed(name, partition, index, code, &self.config, out);
            }
        }
        for topic in self.topics.values_mut() {
            for (_, _, size, receipt) in topic.records.drain(..) {
                self.buffered -= size;
                let error = ProduceError { code, outcome: Outcome::Definite, partition: None, producer: None };
                out.push(Output::Settle(receipt, Err(error)));
            }
        }
    }

    /// Sends at most one request to each node, with at most one batch of each partition. Returns whether it sent any.
    fn send_one_of_each(&mut self, now: MonoTime, view: &mut dyn View, out: &mut Vec<Output<T>>) -> bool {
        let mut requests: LeanMap<NodeId, Draft> = LeanMap::new();
        let mut refresh = false;
        let full = self.buffered + self.config.batch_size > self.config.buffer_memory;
        let hurry = self.flushing || full;
        for (name, partition) in &mut self.partitions {
            if partition.queue.is_empty() {
                continue;
            }
            let Some(leader) = view.leader(name) else {
                refresh = true;
                continue;
            };
            if self.registration.as_ref().is_some_and(|registration| !registration.contains(name)) {
                continue;
            }
            let node = leader.node;
            let limit = self.config.max_in_flight.min(if self.config.idempotent() { 5 } else { usize::MAX });
            let Some(index) = partition.next(now, node, limit) else { continue };
            let batch = &partition.queue[index];
            let is_newest = index + 1 == partition.queue.len();
            let ripe = hurry
                || !is_newest
                || batch.failures > 0
                || batch.size() >= self.config.batch_size
                || batch.created + self.config.linger <= now;
            let busy = self.requests.values().filter(|sent| sent.node == node).count();
            if !ripe || busy >= self.config.max_in_flight || !view.is_ready(node) {
                continue;
            }
            let size = batch.size();
            let next_request = &mut self.next_request;
            let draft = requests.entry(node).or_insert_with(|| {
                *next_request += 1;
                Draft { request: *next_request, parts: Vec::new(), epochs: Vec::new(), size: 0 }
            });
            if draft.size > 0 && draft.size + size > self.config.max_request_size {
                continue;
            }
            if self.config.idempotent() && !number(&mut self.identity, partition, index) {
                continue;
            }
            let Some(records) = partition.queue[index].bytes(self.config.compression, self.is_transactional) else {
                self.buffered -= drop_failed(name, partition, index, ErrorCode::RecordListTooLarge, &self.config, out);
                continue;
            };
            partition.queue[index].state = BatchState::InFlight { request: draft.request };
            partition.sent_to = Some(node);
            draft.parts.push(Part { partition: name.clone(), topic_id: leader.topic_id, records });
            draft.epochs.push(leader.epoch);
            draft.size += size;
        }
        if refresh {
            out.push(Output::RefreshMetadata);
        }
        let mut sent = false;
        for (node, Draft { request, parts, epochs, .. }) in requests {
            if parts.is_empty() {
                continue;
            }
            sent = true;
            let partitions = parts.iter().map(|part| part.partition.clone()).collect();
            self.requests.insert(request, Sent { node, partitions, epochs });
            out.push(Output::Send { request, node, parts });
        }
        sent
    }

    /// Handles the result of a request. A partition that is missing in the response counts as not answered.
    pub(crate) fn answered(
        &mut self,
        now: MonoTime,
        request: u64,
        answer: Result<Vec<PartAnswer>, CallError>,
        out: &mut Vec<Output<T>>,
    ) {
        let Some(sent) = self.requests.remove(&request) else { return };
        self.note_wait_ends(&sent.partitions, &answer);
        let answers = answer.as_ref().map(Vec::as_slice).unwrap_or_default();
        for (partition, epoch) in sent.partitions.iter().zip(sent.epochs) {
            match answers.iter().find(|answer| answer.partition == *partition) {
                Some(response) if matches!(response.error, ErrorCode::None | ErrorCode::DuplicateSequenceNumber) => {
                    self.appended(partition, request, response, epoch, out);
                }
                Some(response) => {
                    let doubtful = of_attempt(response.error, self.config.acks) == Outcome::Indeterminate;
                    self.refused(now, partition, request, response.error, doubtful, response.knows_better_leader, out);
                }
                None => {
                    let (code, doubtful) = match &answer {
                        Err(error) => (error.code(), !error.is_definite()),
                        Ok(_) => (ErrorCode::NetworkException, true),
                    };
                    self.refused(now, partition, request, code, doubtful, false, out);
                }
            }
        }
    }

    /// Handles a request with acks=0 that was sent. There is no response.
    pub(crate) fn sent_unanswered(&mut self, request: u64, out: &mut Vec<Output<T>>) {
        let Some(sent) = self.requests.remove(&request) else { return };
        for (partition, epoch) in sent.partitions.into_iter().zip(sent.epochs) {
            let response = PartAnswer {
                partition,
                error: ErrorCode::None,
                base_offset: None,
                log_append_time: None,
                knows_better_leader: false,
            };
            self.appended(&response.partition, request, &response, epoch, out);
        }
    }

    fn appended(
        &mut self,
        name: &TopicPartition,
        request: u64,
        response: &PartAnswer,
        leader_epoch: Option<LeaderEpoch>,
        out: &mut Vec<Output<T>>,
    ) {
        let Some(partition) = self.partitions.get_mut(name) else { return };
        let Some(index) = find(partition, request) else { return };
        let Some(batch) = partition.queue.remove(index) else { return };
        partition.is_known = true;
        self.buffered -= batch.memory;
        // For a duplicate, the broker may have forgotten the offset.
        let base = response.base_offset.filter(|_| response.error.is_none());
        for (delta, receipt) in (0i64..).zip(batch.receipts) {
            let metadata = RecordMetadata {
                partition: name.clone(),
                offset: base.map(|base| base + delta),
                log_append_time: response.log_append_time,
                leader_epoch,
                producer: batch.stamp,
                failures: batch.failures,
            };
            out.push(Output::Settle(receipt, Ok(metadata)));
        }
    }

    #[allow(clippy::too_many_arguments)]
    fn refused(
        &mut self,
        now: MonoTime,
        name: &TopicPartition,
        request: u64,
        code: ErrorCode,
        doubtful: bool,
        knows_better_leader: bool,
        out: &mut Vec<Output<T>>,
    ) {
        let config = &self.config;
        let Some(partition) = self.partitions.get_mut(name) else { return };
        let Some(index) = find(partition, request) else { return };
        if asks_for_metadata(code) {
            out.push(Output::RefreshMetadata);
        }
        let first_numbered = partition.is_first_numbered(index);
        let batch = &mut partition.queue[index];
        batch.doubtful |= doubtful;
        batch.last_error = Some(code);
        let wait = if knows_better_leader { std::time::Duration::ZERO } else { self.backoff.delay(batch.failures) };
        batch.failures += 1;
        batch.state = BatchState::Waiting { not_before: now + wait };
        let out_of_sequence = matches!(code, ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId);
        let keep = if batch.settled || batch.failures > config.retries {
            false
        } else if out_of_sequence && batch.stamp.is_some() {
            if first_numbered && self.is_transactional {
                // Only the next transaction has a new epoch.
                false
            } else if first_numbered {
                // No older batch can fill the gap any more: the number itself is wrong for this log.
                let renumber = !batch.doubtful || config.after_epoch_bump == AfterEpochBump::AsKafka;
                if renumber {
                    partition.open_gap(index, config.after_epoch_bump);
                }
                renumber
            } else {
                // An older batch failed first, and this one was refused because of it.
                true
            }
        } else {
            code.is_retriable() || code == ErrorCode::NetworkException
        };
        if !keep {
            self.buffered -= drop_failed(name, partition, index, code, config, out);
            if self.is_transactional {
                self.failure.get_or_insert(code);
            }
        }
    }

    /// Handles the result of [`Output::AskProducerId`].
    pub(crate) fn got_producer_id(&mut self, now: MonoTime, answer: Result<(ProducerId, ProducerEpoch), ErrorCode>) {
        let Identity::Asked { failures } = self.identity else { return };
        self.identity = match answer {
            Ok((id, epoch)) => Identity::Known(Session { id, epoch }),
            Err(code) if code.is_retriable() => {
                Identity::Needed { not_before: now + self.backoff.delay(failures), failures: failures + 1 }
            }
            Err(code) => Identity::Fatal(code),
        };
    }

    /// Fails all records, because the producer was closed.
    pub(crate) fn abort(&mut self, out: &mut Vec<Output<T>>) {
        self.identity = Identity::Fatal(ErrorCode::OperationNotAttempted);
        self.fail_if_fatal(out);
        for (name, partition) in &mut self.partitions {
            for batch in &mut partition.queue {
                fail(name, batch, ErrorCode::NetworkException, out);
            }
        }
    }

    /// The next time at which [`Machine::poll`] has work. Batches that wait for a leader, a connection or a response
    /// are not included, because an event will wake the loop.
    pub(crate) fn wakeup(&self, now: MonoTime) -> MonoTime {
        let mut at = MonoTime::NEVER;
        let mut waits = false;
        for partition in self.partitions.values() {
            let Some(oldest) = partition.queue.front() else { continue };
            waits = true;
            let mut consider = |moment: MonoTime| {
                if moment > now {
                    at = at.min(moment);
                }
            };
            if let Some(unsettled) = partition.queue.iter().find(|batch| !batch.settled) {
                consider(unsettled.created + self.config.delivery_timeout);
            }
            if let BatchState::Waiting { not_before } = oldest.state {
                consider(not_before);
            }
            if let Some(waiting) = partition.queue.iter().find(|batch| !batch.in_flight()) {
                if let BatchState::Waiting { not_before } = waiting.state {
                    consider(not_before);
                }
                consider(waiting.created + self.config.linger);
            }
            if let Some(numbered) = partition.queue.iter().find(|batch| !batch.in_flight() && batch.stamp.is_some())
                && let BatchState::Waiting { not_before } = numbered.state
            {
                consider(not_before);
            }
        }
        for topic in self.topics.values() {
            if let Some((created, ..)) = topic.records.front() {
                at = at.min(*created + self.config.delivery_timeout);
            }
        }
        if let Identity::Needed { not_before, .. } = self.identity
            && waits
            && not_before > now
        {
            at = at.min(not_before);
        }
        at
    }

    /// Checks the machine's invariants.
    pub(crate) fn check_invariants(&self) {
        for partition in self.partitions.values() {
            partition.check_invariants();
            for batch in &partition.queue {
                assert!(
                    !batch.in_flight() || self.requests.contains_key(&request_of(batch)),
                    "a batch is in flight in request {}, which does not exist",
                    request_of(batch)
                );
            }
        }
        let batches: usize = self.partitions.values().flat_map(|p| &p.queue).map(|batch| batch.memory).sum();
        let waiting: usize = self.topics.values().flat_map(|topic| &topic.records).map(|(_, _, size, _)| *size).sum();
        assert_eq!(self.buffered, batches + waiting, "the count of buffer memory is wrong");
    }
}

/// Assigns a sequence number to the batch, and first increases the epoch if necessary. Returns `false` if the batch
/// must wait.
fn number<T>(identity: &mut Identity, partition: &mut Partition<T>, index: usize) -> bool {
    let current = if let Identity::Known(session) = *identity { Some(session) } else { None };
    let session = match (partition.numbering(index, current), current) {
        (Numbering::Ready, Some(session)) => session,
        (Numbering::NeedsBump, Some(session)) if session.epoch.0 < i16::MAX => {
            let raised = Session { id: session.id, epoch: session.epoch.next() };
            *identity = Identity::Known(raised);
            raised
        }
        // The epochs are exhausted, so that a new producer id is needed.
        (Numbering::NeedsBump, Some(_)) => {
            *identity = Identity::Needed { not_before: MonoTime(0), failures: 0 };
            return false;
        }
        (Numbering::Ready, None) => return partition.queue[index].stamp.is_some(),
        _ => return false,
    };
    partition.number(index, session);
    true
}

fn request_of<T>(batch: &Batch<T>) -> u64 {
    match batch.state {
        BatchState::InFlight { request } => request,
        BatchState::Waiting { .. } => u64::MAX,
    }
}

fn find<T>(partition: &Partition<T>, request: u64) -> Option<usize> {
    partition.queue.iter().position(|batch| batch.state == BatchState::InFlight { request })
}

/// Reports the failure of a batch to the senders.
fn fail<T>(name: &TopicPartition, batch: &mut Batch<T>, code: ErrorCode, out: &mut Vec<Output<T>>) {
    let outcome = batch.outcome();
    // A timeout is reported with the error that caused it, if that is known for certain.
    let code = match batch.last_error {
        Some(last) if code == ErrorCode::RequestTimedOut && outcome == Outcome::Definite => last,
        _ => code,
    };
    for receipt in batch.receipts.drain(..) {
        let error = ProduceError { code, outcome, partition: Some(name.clone()), producer: batch.stamp };
        out.push(Output::Settle(receipt, Err(error)));
    }
}

/// Removes a batch that is not in flight and reports its failure. Returns how much memory that frees.
fn drop_failed<T>(
    name: &TopicPartition,
    partition: &mut Partition<T>,
    index: usize,
    code: ErrorCode,
    config: &ProducerConfig,
    out: &mut Vec<Output<T>>,
) -> usize {
    let Some(mut batch) = partition.queue.remove(index) else { return 0 };
    fail(name, &mut batch, code, out);
    if batch.stamp.is_some() {
        partition.open_gap(index, config.after_epoch_bump);
    }
    batch.memory
}

impl ProducerConfig {
    /// Whether sequence numbers are used: only if enabled and with acks=all (KIP-679).
    #[must_use]
    pub fn idempotent(&self) -> bool {
        self.idempotence && self.acks == Acks::All && self.max_in_flight <= 5
    }
}
