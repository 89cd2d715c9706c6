//! The transaction coordinator of one partition of `__transaction_state`. It knows the producer of each of its transactional
//! ids and the partitions of the open transaction, decides whether a transaction is committed or aborted, and has that decision
//! written to all of its partitions as markers.
//!
//! A [`TransactionCoordinator`] lives as long as one leadership of its partition, and that leader epoch is the coordinator epoch
//! in its markers. [`Transactions`] is what the log describes.
//!
//! ```text
//!   Empty ──→ Ongoing ──→ PrepareCommit ──→ CompleteCommit
//!     │          └──────→ PrepareAbort ───→ CompleteAbort      Complete* ──→ Ongoing, Empty, PrepareAbort
//!     └─────────────────────↑
//! ```
//!
//! A transactional id changes by one record at a time. Until that is committed, the id is *pending*: requests about it get
//! CONCURRENT_TRANSACTIONS, and nothing follows from the record. So no marker is written before its decision is committed, and
//! a decision never competes with another whose fate is unknown. When a response was due before the commit, the id stays pending.
//!
//! Clients from Kafka 4.0 on (KIP-890, `transaction.version` 2) use each producer epoch for one transaction only. The coordinator
//! adds their partitions when a partition's leader or a group's coordinator asks for it, and returns the next epoch with
//! the response to EndTxn. Older clients add their partitions themselves and keep their epoch.
//!
//! Differences from Kafka 4.3.1:
//!
//! - A partition without a leader keeps its transaction in `Prepare*` until it has its marker. Only a partition that the metadata
//!   lacks counts as deleted (KAFKA-20734 tears transactions).
//! - Markers are repeated after every error, with a pause. Kafka repeats some at once, and gives up after others until the
//!   coordinator moves.
//! - A fenced producer cannot abort the open transaction of its successor with InitProducerId.
//! - A commit that arrives after the transaction was aborted is refused as PRODUCER_FENCED (KAFKA-20785), also after a failover.
//! - EndTxn of version 5 with an old epoch is a retry only if the transaction was of a new client. Otherwise, a fenced producer would
//!   get the epoch of its successor.
//! - InitProducerId can be retried after the one that returned the last epoch, and after a failover if a transaction was the last
//!   thing that changed the epoch.
//! - A failed append changes nothing, so it uses up no epoch (KAFKA-9666, KAFKA-19367) and leaves nothing pending.
//! - A marker for `__transaction_state` succeeds without being written.
//! - Timeouts count on the monotonic clock, so that a jump of the wall clock does not abort transactions.

mod additions;
mod admin;
mod config;
mod markers;
mod producers;
mod refusal;
mod requests;
mod state;
mod timeouts;

pub use crate::coordinator::{Client, Now, RequestId};
pub use config::TransactionConfig;
pub use markers::MarkersId;
pub use refusal::refused;
pub use state::Transactions;

use crate::coordinator::{self, Coordinated, Machine, Parked, Runtime, Timers, after_append};
use crate::metadata::MetadataImage;
use additions::Addition;
use broker_types::lean::LeanMap;
use broker_types::observation::TransactionChanged;
use broker_types::{
    BrokerId, CoordinatorKind, ErrorCode, LeaderEpoch, MonoTime, Observation, Offset, ProducerId, TopicIdPartition,
    TransactionState, TransactionalId,
};
use broker_wire::messages::WriteTxnMarkersRequest;
use broker_wire::messages::transactions::WriteTxnMarkersResponse;
use broker_wire::records::transactions::{TransactionLogValue, TransactionPartitions, TransactionRecord};
use broker_wire::{Request, Response};
use markers::Markers;
use refusal::Refusal;
use state::Identity;
use std::collections::VecDeque;
use std::sync::Arc;
use timeouts::Timer;

/// An event for the coordinator.
pub type Input = coordinator::Input<TransactionRecord, Event>;

/// An action for its driver.
pub type Output = coordinator::Output<TransactionRecord, Action>;

/// The result of an [`Action`].
#[derive(Clone, PartialEq, Debug)]
pub enum Event {
    /// `None` if the controller did not answer.
    ProducerId(Option<ProducerId>),
    /// The response to [`Action::WriteMarkers`], or the error why there is none.
    MarkersWritten { id: MarkersId, result: Result<WriteTxnMarkersResponse, ErrorCode> },
}

#[derive(Clone, PartialEq, Debug)]
pub enum Action {
    /// Get an unused producer id. Exactly one [`Event::ProducerId`] must follow.
    AllocateProducerId,
    /// Send this request to a broker, which may be this one. Exactly one [`Event::MarkersWritten`] must follow.
    WriteMarkers { id: MarkersId, to: BrokerId, request: WriteTxnMarkersRequest },
}

/// The latest record of a transactional id, which takes effect when it is committed.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Pending {
    name: TransactionalId,
    /// The producer used this identity before, and may not have its new one yet.
    former: Option<Identity>,
}

/// The response to a request.
enum Answer {
    Now(Response),
    /// When everything that was proposed so far is committed.
    WhenCommitted(Response),
}

impl Coordinated for Transactions {
    const KIND: CoordinatorKind = CoordinatorKind::Transaction;

    fn refused(request: &Request, version: i16, error: ErrorCode) -> Response {
        refused(request, refusal::in_version(request.api_key(), version, error))
    }
}

/// See the module's documentation.
#[derive(Clone, PartialEq, Debug)]
pub struct TransactionCoordinator {
    config: TransactionConfig,
    log: Runtime<Transactions, Pending>,
    /// [`Input::Loaded`] has come. Until then, nothing follows from what is loaded.
    has_started: bool,
    image: MetadataImage,
    /// Producers that called InitProducerId to continue, with the identities that they had before. Their next call may be a retry.
    /// As in Kafka, the next coordinator does not know them.
    retries: LeanMap<TransactionalId, Identity>,
    /// When open transactions time out.
    deadlines: LeanMap<TransactionalId, MonoTime>,
    markers: Markers,
    timers: Timers<Timer>,
    /// Requests to add partitions, which wait until nothing else happens to the transactional id.
    additions: LeanMap<TransactionalId, Vec<Addition>>,
    /// A producer id that is not used yet.
    spare: Option<ProducerId>,
    is_allocating: bool,
    /// Requests that need a producer id. They are decided when there is one.
    unassigned: VecDeque<(RequestId, i16, Request)>,
}

impl TransactionCoordinator {
    /// Starts to load a partition that this node leads in `epoch`. Its log begins at `start`, and everything below `end` is
    /// committed. `end` must include all records of earlier leaders: markers follow from what is loaded, so it must not be lost.
    #[must_use]
    pub fn new(
        config: TransactionConfig,
        partition: i32,
        (epoch, start, end): (LeaderEpoch, Offset, Offset),
        image: MetadataImage,
    ) -> Self {
        TransactionCoordinator {
            log: Runtime::new(partition, (epoch, start, end), config.request_timeout),
            config,
            has_started: false,
            image,
            retries: LeanMap::new(),
            deadlines: LeanMap::new(),
            markers: Markers::default(),
            timers: Timers::default(),
            additions: LeanMap::new(),
            spare: None,
            is_allocating: false,
            unassigned: VecDeque::new(),
        }
    }
}

impl Machine for TransactionCoordinator {
    type Record = TransactionRecord;
    type Event = Event;
    type Action = Action;

    fn step(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Load(batch) => self.log.load(&batch),
            Input::Loaded => self.start(now, out),
            Input::Committed(end) => self.commit(now, end, out),
            Input::AppendFailed { base, error } => self.revert(now, base, error, out),
            Input::Metadata(image) => self.image = image,
            Input::Request { id, version, request, .. } if self.has_started => {
                self.answer(now, id, version, request, out);
            }
            Input::Request { id, request, .. } => {
                out.push(Output::Reply { id, response: refused(&request, ErrorCode::CoordinatorLoadInProgress) });
            }
            Input::Own(Event::ProducerId(id)) => self.allocated(now, id, out),
            Input::Own(Event::MarkersWritten { id, result }) => self.markers_written(now, id, result, out),
            Input::Wakeup => self.wake(now, out),
            Input::Unload => return self.unload(out),
        }
        // Last, so that the markers of many transactions share one request.
        self.send_markers(out);
    }

    fn wakeup(&self) -> Option<MonoTime> {
        self.timers.next().into_iter().chain(self.log.deadline()).min()
    }

    fn size(&self) -> (usize, usize) {
        (self.log.latest().len(), self.deadlines.len())
    }

    fn check_invariants(&self) {
        self.log.check_invariants();
        if !self.has_started {
            return;
        }
        for (name, value) in self.log.committed().iter() {
            let is_open = value.state == TransactionState::Ongoing;
            assert_eq!(self.deadlines.contains_key(name), is_open, "timeout of {name}: {value:?}");
            self.markers.check(name, value);
        }
        assert!(self.is_allocating || self.unassigned.is_empty(), "no producer id for {:?}", self.unassigned);
        for name in self.additions.keys() {
            assert!(self.timers.contains(&Timer::Additions(name.clone())), "nothing ends the wait for {name}");
        }
    }
}

impl TransactionCoordinator {
    fn answer(&mut self, now: Now, id: RequestId, version: i16, request: Request, out: &mut Vec<Output>) {
        let answer = match &request {
            Request::InitProducerId(body) => self.init_producer_id(now, body, out),
            Request::AddPartitionsToTxn(body) => self.add_partitions_to_txn(now, version, body, out),
            Request::AddOffsetsToTxn(body) => self.add_offsets_to_txn(now, body, out),
            Request::EndTxn(body) => self.end_txn(now, version, body, out),
            Request::DescribeTransactions(body) => Ok(Answer::Now(self.describe_transactions(body))),
            Request::ListTransactions(body) => self.list_transactions(now, body).map(Answer::Now),
            _ => Err(Refusal::Error(ErrorCode::UnsupportedVersion)),
        };
        match answer {
            Ok(Answer::Now(response)) => out.push(Output::Reply { id, response }),
            Ok(Answer::WhenCommitted(response)) => self.log.park(now, id, version, request, response),
            Err(Refusal::Error(error)) => {
                out.push(Output::Reply { id, response: Transactions::refused(&request, version, error) });
            }
            Err(Refusal::Busy(name)) => self.postpone(now, name, (id, version, request)),
            Err(Refusal::NeedsProducerId) => self.unassigned.push_back((id, version, request)),
        }
    }

    /// Everything in the log is replayed. Decided transactions get their markers, because the former coordinator may not have
    /// written them all.
    fn start(&mut self, now: Now, out: &mut Vec<Output>) {
        self.log.finish_loading();
        self.has_started = true;
        let loaded = self.log.committed().clone();
        let reports: Vec<_> = loaded
            .iter()
            .map(|(name, value)| self.fact(name, value, value.state, value.partitions.as_deref()))
            .collect();
        self.log.start(&reports, out);
        for ((name, _), report) in loaded.iter().zip(reports) {
            out.push(Output::Observe(report));
            self.take_effect(now, name, None, out);
        }
        self.timers.set(Timer::Expiration, now.mono + self.config.expiration_check_interval);
    }

    /// The committed state of a transactional id.
    pub fn get(&self, name: &TransactionalId) -> Option<Arc<TransactionLogValue>> {
        self.log.committed().get(name).cloned()
    }

    /// Whether the latest record of a transactional id is not committed yet.
    pub fn is_pending(&self, name: &TransactionalId) -> bool {
        self.log.latest().written_at(name) != self.log.committed().written_at(name)
    }

    /// Writes the next record of a transactional id, which must not be pending. The producer may retry from `former`.
    fn write(
        &mut self,
        name: &TransactionalId,
        value: Option<TransactionLogValue>,
        former: Option<Identity>,
        out: &mut Vec<Output>,
    ) {
        assert!(!self.is_pending(name), "two pending records of transactional id {name}: {value:?}");
        let fact = self.next_fact(name, value.as_ref());
        self.log.write(None, vec![TransactionRecord { transactional_id: name.clone(), value }], |_| vec![fact], out);
        self.log.park_task(Pending { name: name.clone(), former });
    }

    /// The state after the committed records, for tests.
    pub fn committed(&self) -> &Transactions {
        self.log.committed()
    }

    /// Whether a producer id has been requested and has not arrived. For tests.
    pub fn is_allocating(&self) -> bool {
        self.is_allocating
    }

    /// The version in which the values of records are written: clusters before `transaction.version` 1 cannot read the next one.
    #[must_use]
    pub fn record_version(&self) -> i16 {
        i16::from(self.transaction_version() >= 1)
    }

    /// The cluster's level of the feature `transaction.version`.
    fn transaction_version(&self) -> i16 {
        self.image.features().get("transaction.version").copied().unwrap_or(0)
    }

    /// What changes with the next record of a transactional id.
    fn next_fact(&self, name: &TransactionalId, new: Option<&TransactionLogValue>) -> Observation {
        use TransactionState::{CompleteAbort, CompleteCommit, Dead};
        let old = self.get(name);
        match (old.as_deref(), new) {
            // The record has no partitions anymore.
            (Some(old), Some(new)) if matches!(new.state, CompleteCommit | CompleteAbort) => {
                self.fact(name, new, new.state, old.partitions.as_deref())
            }
            (_, Some(new)) => self.fact(name, new, new.state, new.partitions.as_deref()),
            (Some(old), None) => self.fact(name, old, Dead, None),
            (None, None) => panic!("transactional id {name} cannot be deleted, because it does not exist"),
        }
    }

    fn fact(
        &self,
        name: &TransactionalId,
        value: &TransactionLogValue,
        state: TransactionState,
        topics: Option<&[TransactionPartitions]>,
    ) -> Observation {
        let topics =
            topics.unwrap_or_default().iter().filter_map(|one| Some((*self.image.topic_ids().get(&one.topic)?, one)));
        let partitions = topics.flat_map(|(topic, one)| {
            one.partitions.iter().map(move |partition| TopicIdPartition { topic, partition: *partition })
        });
        let fact = TransactionChanged {
            transactional_id: name.clone(),
            producer: value.producer_id,
            producer_epoch: value.producer_epoch,
            coordinator_epoch: self.log.epoch(),
            state,
            partitions: partitions.collect(),
        };
        fact.into()
    }

    fn commit(&mut self, now: Now, end: Offset, out: &mut Vec<Output>) {
        if self.has_started && self.log.commit(end, out) {
            while let Some(Pending { name, former }) = self.log.next_task(out) {
                self.take_effect(now, &name, former, out);
            }
        }
    }

    /// Does what follows from the latest record of a transactional id, now that it is committed.
    fn take_effect(&mut self, now: Now, name: &TransactionalId, former: Option<Identity>, out: &mut Vec<Output>) {
        self.retries.remove(name);
        self.retries.extend(former.map(|former| (name.clone(), former)));
        let value = self.get(name);
        match value.as_ref().filter(|value| value.state == TransactionState::Ongoing) {
            Some(value) => self.start_timeout(now, name, value),
            None => {
                self.deadlines.remove(name);
            }
        }
        match value.filter(|value| state::is_decided(value)) {
            Some(value) => self.decided(now, name, &value, out),
            None => self.markers.forget(name),
        }
        self.resume_additions(now, name, out);
    }

    /// Takes back the batch at `base` and all later ones, and refuses the requests that depend on them.
    fn revert(&mut self, now: Now, base: Offset, error: ErrorCode, out: &mut Vec<Output>) {
        for parked in self.log.revert(base) {
            match parked {
                Parked::Task(Pending { name, .. }) => self.retry_completion(now, name),
                Parked::Reply(id) => self.log.refuse(id, after_append(error), out),
            }
        }
    }

    fn unload(&mut self, out: &mut Vec<Output>) {
        self.log.refuse_all(out);
        let additions = std::mem::take(&mut self.additions).into_values().flatten();
        for (id, _, request) in self.unassigned.drain(..).chain(additions) {
            out.push(Output::Reply { id, response: refused(&request, ErrorCode::NotCoordinator) });
        }
        if self.has_started {
            out.push(Output::Observe(self.log.unloaded()));
        }
    }
}
