//! Conversations with a transaction coordinator, with the answers of Apache Kafka 4.3.1 unless a test names the difference.

mod conversation;
mod random;
mod tables;
mod transcripts;
mod traps;

use ErrorCode::{
    ConcurrentTransactions as Concurrent, CoordinatorLoadInProgress as Loading, CoordinatorNotAvailable,
    InvalidTxnState, NotCoordinator, ProducerFenced as Fenced, TransactionAbortable as Abortable,
};
use broker_core::coordinator::{Batch, Machine};
use broker_core::metadata::MetadataImage;
use broker_core::transaction::*;
use broker_types::observation::TransactionChanged;
use broker_types::{
    BrokerId, ErrorCode, LeaderEpoch, MonoTime, NodeId, Observation, Offset, PartitionEpoch, ProducerEpoch, ProducerId,
    TopicName, TopicPartition, TransactionState, TransactionalId, Uuid, WallTime,
};
use broker_wire::messages::refusal;
use broker_wire::messages::transactions::*;
use broker_wire::messages::{InitProducerIdRequest, StrBytes, WriteTxnMarkersRequest};
use broker_wire::records::metadata::{
    FeatureLevelRecord, LeaderRecoveryState, MetadataRecord, PartitionRecord, TopicRecord,
};
use broker_wire::records::transactions::{TransactionLogValue, TransactionPartitions, TransactionRecord};
use broker_wire::{Request, Response};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

const ID: &str = "tx-1";
const IPM: ErrorCode = ErrorCode::InvalidProducerIdMapping;
/// The broker that leads all partitions.
const LEADER: BrokerId = NodeId(1);

/// A client's producer id and epoch, or an error.
type Initialized = Result<(i64, i16), ErrorCode>;

fn partition(index: i32, leader: Option<BrokerId>) -> MetadataRecord {
    MetadataRecord::Partition(PartitionRecord {
        partition: index,
        topic: Uuid(7),
        replicas: vec![LEADER],
        isr: vec![LEADER],
        removing: Vec::new(),
        adding: Vec::new(),
        leader,
        recovery: LeaderRecoveryState::Recovered,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
        directories: Vec::new(),
        elr: Vec::new(),
        last_known_elr: Vec::new(),
    })
}

fn replay(image: &mut MetadataImage, records: &[MetadataRecord]) {
    for record in records {
        let at = image.last_offset().map_or(Offset(0), |last| last + 1);
        image.replay(record, at, LeaderEpoch(1)).unwrap();
    }
}

/// Topic `d` with four partitions, in a cluster at this level of `transaction.version`.
fn image(transaction_version: i16) -> MetadataImage {
    let mut image = MetadataImage::new();
    let feature = FeatureLevelRecord { name: "transaction.version".into(), level: transaction_version };
    let topic = TopicRecord { name: TopicName::from("d"), id: Uuid(7) };
    replay(&mut image, &[MetadataRecord::FeatureLevel(feature), MetadataRecord::Topic(topic)]);
    (0..4).for_each(|index| replay(&mut image, &[partition(index, Some(LEADER))]));
    image
}

fn d(partitions: &[i32]) -> Vec<TransactionPartitions> {
    vec![TransactionPartitions { topic: TopicName::from("d"), partitions: partitions.to_vec() }]
}

/// A coordinator with a log and with partitions that answer at once, unless they are held.
#[derive(Clone)]
struct World {
    coordinator: TransactionCoordinator,
    epoch: i32,
    image: MetadataImage,
    now: MonoTime,
    requests: u64,
    answers: BTreeMap<RequestId, Response>,
    log: Vec<TransactionRecord>,
    /// How much of the log is committed.
    committed: usize,
    holds_log: bool,
    holds_markers: bool,
    /// The partitions' next results, instead of success.
    marker_errors: BTreeMap<TopicPartition, ErrorCode>,
    /// Requests for markers without a response.
    held: VecDeque<(MarkersId, WriteTxnMarkersRequest)>,
    /// Every marker that was sent: producer id, epoch, commit, partition.
    markers: Vec<(i64, i16, bool, i32)>,
    next_producer_id: i64,
    holds_producer_ids: bool,
    facts: Vec<TransactionChanged>,
}

impl World {
    /// A cluster with `transaction.version` 2.
    fn new() -> Self {
        World::with_version(2)
    }

    fn with_version(transaction_version: i16) -> Self {
        let image = image(transaction_version);
        let log = (LeaderEpoch(1), Offset(0), Offset(0));
        let mut world = World {
            coordinator: TransactionCoordinator::new(TransactionConfig::default(), 0, log, image.clone()),
            epoch: 1,
            image,
            now: MonoTime::from_millis(1000),
            requests: 0,
            answers: BTreeMap::new(),
            log: Vec::new(),
            committed: 0,
            holds_log: false,
            holds_markers: false,
            marker_errors: BTreeMap::new(),
            held: VecDeque::new(),
            markers: Vec::new(),
            next_producer_id: 7,
            holds_producer_ids: false,
            facts: Vec::new(),
        };
        world.step(Input::Loaded);
        world
    }

    /// A world whose id has this state, as a new coordinator loads it.
    fn loaded(state: TransactionState, (id, epoch): (i64, i16), change: impl FnOnce(&mut TransactionLogValue)) -> Self {
        let mut world = World::new();
        let mut value = created(ProducerId(id), Duration::from_secs(60), WallTime(1000));
        let is_new = matches!(state, TransactionState::Empty);
        (value.state, value.producer_epoch) = (state, ProducerEpoch(epoch));
        value.partitions = (!is_new).then(Vec::new);
        value.start_timestamp = (!is_new).then_some(WallTime(1000));
        value.client_transaction_version = 2;
        change(&mut value);
        world.log.push(TransactionRecord { transactional_id: ID.into(), value: Some(value) });
        world.committed = 1;
        world.next_producer_id = 8;
        world.holds_markers = matches!(state, TransactionState::PrepareCommit | TransactionState::PrepareAbort);
        world.fail_over();
        world
    }

    fn now(&self) -> Now {
        Now { mono: self.now, wall: WallTime(self.now.0 as i64 / 1_000_000) }
    }

    fn step(&mut self, input: Input) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let mut out = Vec::new();
            self.coordinator.step(self.now(), input, &mut out);
            self.coordinator.check_invariants();
            out.into_iter().for_each(|output| inputs.extend(self.execute(output)));
        }
    }

    /// Executes an output. Returns the response if it comes at once.
    fn execute(&mut self, output: Output) -> Option<Input> {
        match output {
            Output::Append(Batch { base, records, .. }) => {
                assert_eq!((base, self.coordinator.record_version()), (Offset(self.log.len() as i64), 1));
                self.log.extend(records);
                return (!self.holds_log).then(|| self.committed_input());
            }
            Output::Reply { id, response } => assert!(self.answers.insert(id, response).is_none(), "{id:?}"),
            Output::Own(Action::AllocateProducerId) => {
                return (!self.holds_producer_ids).then(|| self.producer_id_input());
            }
            Output::Own(Action::WriteMarkers { id, to, request }) => {
                assert_eq!(to, LEADER);
                for marker in &request.markers {
                    assert_eq!(marker.coordinator_epoch, LeaderEpoch(self.epoch));
                    self.check_decision(marker);
                    let partitions = marker.topics.iter().flat_map(|topic| &topic.partitions);
                    let sent = (marker.producer_id.0, marker.producer_epoch.0, marker.commit);
                    self.markers.extend(partitions.map(|partition| (sent.0, sent.1, sent.2, *partition)));
                }
                if !self.holds_markers {
                    return Some(self.marked(id, &request));
                }
                self.held.push_back((id, request));
            }
            Output::Observe(Observation::TransactionChanged(fact)) => self.facts.push(fact),
            Output::Observe(_) => {}
        }
        None
    }

    fn producer_id_input(&mut self) -> Input {
        self.next_producer_id += 1;
        Input::Own(Event::ProducerId(Some(ProducerId(self.next_producer_id - 1))))
    }

    fn committed_input(&mut self) -> Input {
        self.committed = self.log.len();
        Input::Committed(Offset(self.committed as i64))
    }

    /// A marker repeats the committed decision about the latest transaction.
    fn check_decision(&self, marker: &TxnMarker) {
        let mut committed = self.log[..self.committed].iter().rev().filter_map(|record| record.value.as_ref());
        let decision = committed.find(|value| value.producer_id == marker.producer_id).expect("a committed decision");
        let state = if marker.commit { TransactionState::PrepareCommit } else { TransactionState::PrepareAbort };
        assert_eq!((decision.state, decision.producer_epoch), (state, marker.producer_epoch), "{marker:?}");
    }

    fn marked(&mut self, id: MarkersId, request: &WriteTxnMarkersRequest) -> Input {
        let markers = request.markers.iter().map(|marker| TxnMarkerResult {
            producer_id: marker.producer_id,
            topics: refusal::transactions::results(&marker.topics, |topic, partition| {
                let partition = TopicPartition { topic: topic.topic.clone(), partition };
                self.marker_errors.get(&partition).copied().unwrap_or_default()
            }),
        });
        Input::Own(Event::MarkersWritten { id, result: Ok(WriteTxnMarkersResponse { markers: markers.collect() }) })
    }

    fn commit_log(&mut self) {
        self.holds_log = false;
        let input = self.committed_input();
        self.step(input);
    }

    fn answer_markers(&mut self) {
        self.holds_markers = false;
        while let Some((id, request)) = self.held.pop_front() {
            let input = self.marked(id, &request);
            self.step(input);
        }
    }

    /// Another broker becomes the coordinator. Records that are not committed are lost.
    fn fail_over(&mut self) {
        self.unload();
        self.load();
    }

    fn unload(&mut self) {
        self.step(Input::Unload);
        self.log.truncate(self.committed);
        self.held.clear();
        self.epoch += 1;
        let log = (LeaderEpoch(self.epoch), Offset(0), Offset(self.committed as i64));
        self.coordinator = TransactionCoordinator::new(TransactionConfig::default(), 0, log, self.image.clone());
    }

    fn load(&mut self) {
        for (at, record) in self.log.clone().into_iter().enumerate() {
            self.step(Input::Load(crate::batch_of_one(Offset(at as i64), record)));
        }
        self.step(Input::Loaded);
    }

    fn set_leader(&mut self, index: i32, leader: Option<BrokerId>) {
        replay(&mut self.image, &[partition(index, leader)]);
        self.step(Input::Metadata(self.image.clone()));
    }

    fn wait(&mut self, seconds: u64) {
        let until = self.now + Duration::from_secs(seconds);
        while let Some(at) = self.coordinator.wakeup().filter(|at| *at <= until) {
            self.now = self.now.max(at);
            self.step(Input::Wakeup);
        }
        self.now = until;
    }

    /// Sends a request. Its response may come later.
    fn send(&mut self, version: i16, request: Request) -> RequestId {
        self.requests += 1;
        let id = RequestId(self.requests);
        let client = Client { id: "c".into(), host: "/1.2.3.4".into(), rights: None };
        self.step(Input::Request { id, client, version, request });
        id
    }

    fn ask(&mut self, version: i16, request: Request) -> Response {
        let id = self.send(version, request);
        self.answers.remove(&id).expect("answered at once")
    }

    // ---- a producer's requests

    fn init(&mut self, claimed: Option<(i64, i16)>) -> Initialized {
        let response = self.ask(5, init(ID, claimed, 60_000));
        initialized(response)
    }

    /// AddPartitionsToTxn as a partition's leader sends it for a new client.
    fn add(&mut self, claimed: (i64, i16), partitions: &[i32]) -> ErrorCode {
        let request = self.send(5, add(claimed, partitions, false));
        if !self.answers.contains_key(&request) {
            self.wait(1);
        }
        errors(self.answers.remove(&request).expect("refused after its patience"))[0]
    }

    /// The same as an old client sends it.
    fn add_old(&mut self, (id, epoch): (i64, i16), partitions: &[i32]) -> ErrorCode {
        let response = self.ask(3, add((id, epoch), partitions, false));
        errors(response)[0]
    }

    fn verify(&mut self, (id, epoch): (i64, i16), partitions: &[i32]) -> Vec<ErrorCode> {
        let response = self.ask(4, add((id, epoch), partitions, true));
        errors(response)
    }

    /// EndTxn of a new client.
    fn end(&mut self, claimed: (i64, i16), commit: bool) -> Initialized {
        let response = self.ask(5, end(claimed, commit));
        next(response)
    }

    /// EndTxn of an old client.
    fn end_old(&mut self, claimed: (i64, i16), commit: bool) -> ErrorCode {
        match self.ask(4, end(claimed, commit)) {
            Response::EndTxn(EndTxnResponse { error, producer_id: None, producer_epoch: None, .. }) => error,
            other => panic!("{other:?}"),
        }
    }

    /// The committed state, with producer id and epoch.
    fn state(&self) -> (TransactionState, i64, i16) {
        let value = self.coordinator.get(&ID.into()).expect("the id exists");
        (value.state, value.producer_id.0, value.producer_epoch.0)
    }

    /// The states in the log.
    fn states(&self) -> Vec<TransactionState> {
        self.log.iter().filter_map(|record| Some(record.value.as_ref()?.state)).collect()
    }
}

fn init(name: &'static str, claimed: Option<(i64, i16)>, timeout_ms: i32) -> Request {
    let (id, epoch) = claimed.unwrap_or((-1, -1));
    Request::InitProducerId(
        InitProducerIdRequest::default()
            .with_transactional_id(Some(StrBytes::from_static_str(name).into()))
            .with_transaction_timeout_ms(timeout_ms)
            .with_producer_id(id.into())
            .with_producer_epoch(epoch),
    )
}

fn initialized(response: Response) -> Initialized {
    match response {
        Response::InitProducerId(body) if body.error_code == 0 => Ok((body.producer_id.0, body.producer_epoch)),
        Response::InitProducerId(body) => {
            assert_eq!((body.producer_id.0, body.producer_epoch), (-1, -1));
            Err(ErrorCode::from_code(body.error_code).unwrap())
        }
        other => panic!("{other:?}"),
    }
}

fn add((id, epoch): (i64, i16), partitions: &[i32], verify_only: bool) -> Request {
    Request::AddPartitionsToTxn(AddPartitionsToTxnRequest {
        transactions: AddPartitionsToTxnTransactions(vec![AddPartitionsToTxnTransaction {
            transactional_id: ID.into(),
            producer_id: ProducerId(id),
            producer_epoch: ProducerEpoch(epoch),
            verify_only,
            topics: d(partitions),
        }]),
    })
}

fn errors(response: Response) -> Vec<ErrorCode> {
    match response {
        Response::AddPartitionsToTxn(body) => {
            let topics = body.results.0.iter().flat_map(|one| &one.topics);
            topics.flat_map(|topic| &topic.partitions).map(|one| one.error).collect()
        }
        other => panic!("{other:?}"),
    }
}

fn end((id, epoch): (i64, i16), commit: bool) -> Request {
    let (producer_id, producer_epoch) = (ProducerId(id), ProducerEpoch(epoch));
    Request::EndTxn(EndTxnRequest { transactional_id: ID.into(), producer_id, producer_epoch, commit })
}

fn next(response: Response) -> Initialized {
    match response {
        Response::EndTxn(EndTxnResponse { error, producer_id, producer_epoch, .. }) => match error {
            ErrorCode::None => Ok((producer_id.unwrap().0, producer_epoch.unwrap().0)),
            error => Err(error),
        },
        other => panic!("{other:?}"),
    }
}

/// The first record of a transactional id.
fn created(id: ProducerId, timeout: Duration, now: WallTime) -> TransactionLogValue {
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
