//! Markers: the decision, written to each partition of the transaction.
//!
//! Every partition leader gets one request at a time, with all markers that are due. When the last partition of a transaction
//! has its marker, the transaction is complete.

use super::state::{completed, is_decided};
use super::timeouts::Timer;
use super::{Action, Now, Output, TransactionCoordinator};
use broker_planted::{Bug, planted};
use broker_types::MonoTime;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{Awaited, Wait, WaitEnd, Waiter};
use broker_types::{BrokerId, ErrorCode, LeaderEpoch, ProducerId, TopicPartition, TransactionState, TransactionalId};
use broker_wire::messages::transactions::{TxnMarker, WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use broker_wire::records::transactions::{TransactionLogValue, TransactionPartitions};
use std::collections::VecDeque;
use std::time::Duration;

/// The pause before a marker or a record is written again.
const RETRY: Duration = Duration::from_millis(100);
/// The same after an error that does not go away by itself. It is normal only for a coordinator that was replaced and does not
/// know it yet.
const REFUSED_RETRY: Duration = Duration::from_secs(10);
/// Most markers in one request.
const MAX_MARKERS: usize = 1000;

/// Identifies a request for markers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct MarkersId {
    /// The coordinator's epoch. A response to an earlier coordinator of the same partition is ignored.
    epoch: LeaderEpoch,
    number: u64,
}

type Marker = (TransactionalId, TopicPartition);

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Markers {
    /// The partitions of decided transactions that have no marker yet.
    missing: LeanMap<TransactionalId, LeanSet<TopicPartition>>,
    /// When each of those transactions was decided, or loaded.
    decided_at: LeanMap<TransactionalId, MonoTime>,
    /// Markers to send, by the leader of the partition.
    queues: LeanMap<BrokerId, VecDeque<Marker>>,
    in_flight: LeanMap<BrokerId, (MarkersId, Vec<Marker>)>,
    /// The number of requests so far.
    requests: u64,
}

impl Markers {
    /// The transaction is complete.
    pub(super) fn forget(&mut self, name: &TransactionalId) {
        self.missing.remove(name);
        self.decided_at.remove(name);
    }

    /// The wait for a marker that has just been written. `None` if it was short.
    fn wait_for(&self, now: MonoTime, name: &TransactionalId, partition: &TopicPartition) -> Option<Wait> {
        let lasted = now.since(*self.decided_at.get(name)?);
        (lasted >= Wait::SHORTEST).then(|| Wait {
            waiter: Waiter::Transaction(name.clone()),
            awaited: Awaited::Marker(partition.clone()),
            lasted,
            end: Some(WaitEnd::Over),
        })
    }

    /// Whether the partition of a decided transaction has no marker yet.
    pub(super) fn is_missing(&self, name: &TransactionalId, partition: &TopicPartition) -> bool {
        self.missing.get(name).is_some_and(|missing| missing.contains(partition))
    }

    fn are_written(&self, name: &TransactionalId) -> bool {
        self.missing.get(name).is_some_and(LeanSet::is_empty)
    }

    pub(super) fn check(&self, name: &TransactionalId, value: &TransactionLogValue) {
        assert_eq!(self.missing.contains_key(name), is_decided(value), "markers of {name}: {value:?}");
    }
}

impl TransactionCoordinator {
    /// The decision about a transaction is committed.
    pub(super) fn decided(
        &mut self,
        now: Now,
        name: &TransactionalId,
        value: &TransactionLogValue,
        out: &mut Vec<Output>,
    ) {
        let partitions = value.partitions.iter().flatten().flat_map(|topic| {
            let name = &topic.topic;
            topic.partitions.iter().map(|partition| TopicPartition { topic: name.clone(), partition: *partition })
        });
        let missing: LeanSet<_> = partitions.collect();
        self.markers.missing.insert(name.clone(), missing.clone());
        self.markers.decided_at.insert(name.clone(), now.mono);
        for partition in missing {
            self.enqueue_marker(now, name.clone(), partition);
        }
        self.maybe_complete(now, name, out);
    }

    fn enqueue_marker(&mut self, now: Now, name: TransactionalId, partition: TopicPartition) {
        let topic = self.image.topic_by_name(&partition.topic);
        let found = topic.and_then(|topic| topic.partitions.get(&partition.partition));
        if found.is_some_and(|found| found.isr.len() < found.replicas.len()) && planted(Bug::T32) {
            return self.timers.set(Timer::Marker(name, partition), now.mono + RETRY);
        }
        match found.map(|found| found.leader) {
            Some(Some(leader)) => self.markers.queues.entry(leader).or_default().push_back((name, partition)),
            Some(None) if planted(Bug::T30) => self.remove_missing(&name, &partition),
            // It will have a leader again, and until then it must not be left out (KAFKA-20734).
            Some(None) => self.timers.set(Timer::Marker(name, partition), now.mono + RETRY),
            // The partition existed when it was added, so it was deleted.
            None => self.remove_missing(&name, &partition),
        }
    }

    fn remove_missing(&mut self, name: &TransactionalId, partition: &TopicPartition) {
        if let Some(missing) = self.markers.missing.get_mut(name) {
            missing.remove(partition);
        }
    }

    pub(super) fn retry_marker(
        &mut self,
        now: Now,
        name: TransactionalId,
        partition: TopicPartition,
        out: &mut Vec<Output>,
    ) {
        self.enqueue_marker(now, name.clone(), partition);
        self.maybe_complete(now, &name, out);
    }

    /// Sends the markers that are due to every leader that has answered the request before.
    pub(super) fn send_markers(&mut self, out: &mut Vec<Output>) {
        let due = |(broker, queue): (&BrokerId, &VecDeque<Marker>)| {
            (!queue.is_empty() && !self.markers.in_flight.contains_key(broker)).then_some(*broker)
        };
        for to in self.markers.queues.iter().filter_map(due).collect::<Vec<_>>() {
            let Some(queue) = self.markers.queues.get_mut(&to) else { continue };
            let sent: Vec<_> = queue.drain(..queue.len().min(MAX_MARKERS)).collect();
            self.markers.requests += 1;
            let id = MarkersId { epoch: self.log.epoch(), number: self.markers.requests };
            out.push(Output::Own(Action::WriteMarkers { id, to, request: self.markers_request(&sent) }));
            self.markers.in_flight.insert(to, (id, sent));
        }
    }

    fn markers_request(&self, sent: &[Marker]) -> WriteTxnMarkersRequest {
        let mut by_name: LeanMap<&TransactionalId, Vec<TransactionPartitions>> = LeanMap::new();
        for (name, TopicPartition { topic, partition }) in sent {
            let topics = by_name.entry(name).or_default();
            match topics.iter_mut().find(|known| known.topic == *topic) {
                Some(known) => known.partitions.push(*partition),
                None => topics.push(TransactionPartitions { topic: topic.clone(), partitions: vec![*partition] }),
            }
        }
        let markers = by_name.into_iter().filter_map(|(name, topics)| {
            let value = self.get(name)?;
            Some(TxnMarker {
                producer_id: value.producer_id,
                producer_epoch: value.producer_epoch,
                commit: value.state == TransactionState::PrepareCommit,
                topics,
                coordinator_epoch: self.log.epoch(),
                transaction_version: i8::try_from(value.client_transaction_version).unwrap_or(i8::MAX),
            })
        });
        WriteTxnMarkersRequest { markers: markers.collect() }
    }

    pub(super) fn markers_written(
        &mut self,
        now: Now,
        id: MarkersId,
        result: Result<WriteTxnMarkersResponse, ErrorCode>,
        out: &mut Vec<Output>,
    ) {
        let mut in_flight = self.markers.in_flight.iter();
        let is_answered = |sent: MarkersId| sent == id || planted(Bug::T15);
        let Some(broker) = in_flight.find(|(_, (sent, _))| is_answered(*sent)).map(|(broker, _)| *broker) else {
            return;
        };
        let Some((_, sent)) = self.markers.in_flight.remove(&broker) else { return };
        let results = result.map(|response| by_partition(&response));
        let is_only_one = sent.len() == 1;
        for (name, partition) in sent {
            let key = self.get(&name).map(|value| (value.producer_id, partition.clone()));
            let error = match &results {
                Ok(results) => key.and_then(|key| results.get(&key).copied()).unwrap_or(ErrorCode::UnknownServerError),
                Err(error) => *error,
            };
            if error.is_none() {
                out.extend(self.markers.wait_for(now.mono, &name, &partition).map(|wait| Output::Observe(wait.into())));
                self.remove_missing(&name, &partition);
                if is_only_one || !planted(Bug::T13) {
                    self.maybe_complete(now, &name, out);
                }
                continue;
            }
            if error == ErrorCode::KafkaStorageError && planted(Bug::T34) {
                continue;
            }
            let pause = if error.is_retriable() { RETRY } else { REFUSED_RETRY };
            if !error.is_retriable() {
                tracing::warn!(transactional_id = %name, %partition, %broker, ?error, "a transaction marker was refused");
            }
            self.timers.set(Timer::Marker(name, partition), now.mono + pause);
        }
    }

    /// Completes a decided transaction if every partition has its marker. Only one such record can be pending, so that none can meet
    /// the next transaction (KAFKA-10080).
    pub(super) fn maybe_complete(&mut self, now: Now, name: &TransactionalId, out: &mut Vec<Output>) {
        if !self.markers.are_written(name) || self.is_pending(name) {
            return;
        }
        if let Some(value) = self.get(name) {
            self.write(name, Some(completed(&value, now.wall)), None, out);
        }
    }

    /// A record was not appended. If it would have completed a transaction, it is written again.
    pub(super) fn retry_completion(&mut self, now: Now, name: TransactionalId) {
        if self.markers.are_written(&name) {
            self.timers.set(Timer::Completion(name), now.mono + RETRY);
        }
    }
}

fn by_partition(response: &WriteTxnMarkersResponse) -> LeanMap<(ProducerId, TopicPartition), ErrorCode> {
    let topics =
        response.markers.iter().flat_map(|marker| marker.topics.iter().map(|topic| (marker.producer_id, topic)));
    let all = topics.flat_map(|(producer, topic)| {
        topic.partitions.iter().map(move |one| {
            let partition = TopicPartition { topic: topic.topic.clone(), partition: one.partition };
            ((producer, partition), one.error)
        })
    });
    all.collect()
}
