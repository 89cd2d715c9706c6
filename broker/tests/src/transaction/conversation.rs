//! A conversation between scripted clients, the real transaction coordinator and two real partition leaders, as a
//! snapshot that explains a transaction.

use super::*;
use crate::transcript::{Transcript, list, or_none};
use broker_core::log::RecoveredLog;
use broker_core::partition::{
    self, Acks, AppendOrigin, BatchId, ConsumerFetch, PartitionMetadata, Produce, ProduceResult, Read, Replica,
    ReplicaConfig, TopicConfig, TransactionalWrite,
};
use broker_types::{BatchSummary, BrokerEpoch, EndTransactionMarker, ProducerStamp, TopicIdPartition};

const BROKER: &str = "broker 1";
const COORDINATOR: &str = "coordinator";
const PRODUCER: &str = "producer";

/// The only replica of a partition.
struct Leader {
    replica: Replica,
    /// The name of the record or marker at each offset.
    log: Vec<&'static str>,
}

impl Leader {
    fn new(index: i32) -> Self {
        let config = ReplicaConfig::new(LEADER, TopicIdPartition { topic: Uuid(7), partition: index });
        let mut leader =
            Leader { replica: Replica::new(config, RecoveredLog::empty(), MonoTime::default()), log: Vec::new() };
        leader.step(partition::Input::Metadata(Box::new(PartitionMetadata {
            leader: Some(LEADER),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            isr: [LEADER].into(),
            replicas: [LEADER].into(),
            eligible: [(LEADER, BrokerEpoch(1))].into(),
            local_broker_epoch: BrokerEpoch(1),
            topic: TopicConfig::default(),
        })));
        leader
    }

    /// Steps the replica, and completes its append.
    fn step(&mut self, input: partition::Input) -> Vec<partition::Output> {
        let mut out = Vec::new();
        self.replica.step(MonoTime::default(), input, &mut out);
        if let Some(&partition::Output::Append { batch, .. }) = out.first() {
            self.replica.step(MonoTime::default(), partition::Input::Appended { through: batch }, &mut out);
        }
        self.replica.check_invariants();
        out
    }
}

struct Cluster {
    /// Supplies the coordinator, its clock and its producer ids.
    world: World,
    leaders: [Leader; 2],
    /// The producer's id and epoch, from the coordinator's last response.
    identity: (i64, i16),
    transcript: Transcript,
}

fn identify(id: impl std::fmt::Display, epoch: impl std::fmt::Display) -> String {
    format!("producer_id={id} epoch={epoch}")
}

impl Cluster {
    fn new() -> Self {
        let leaders = [0, 1].map(Leader::new);
        Cluster { world: World::new(), leaders, identity: (-1, -1), transcript: Transcript::default() }
    }

    fn explain(&mut self, text: &str) {
        self.transcript.explain(text);
    }

    /// Steps the coordinator, whose log commits at once. Returns the response if there is one.
    fn step(&mut self, input: Input) -> Option<Response> {
        let mut inputs = VecDeque::from([input]);
        let mut reply = None;
        while let Some(input) = inputs.pop_front() {
            let mut out = Vec::new();
            self.world.coordinator.step(self.world.now(), input, &mut out);
            self.world.coordinator.check_invariants();
            for output in out {
                match output {
                    Output::Append(Batch { last, records, .. }) => {
                        records.iter().for_each(|record| self.show_record(record));
                        inputs.push_back(Input::Committed(last + 1));
                    }
                    Output::Reply { response, .. } => reply = Some(response),
                    Output::Own(Action::AllocateProducerId) => inputs.push_back(self.world.producer_id_input()),
                    Output::Own(Action::WriteMarkers { id, request, .. }) => self.world.held.push_back((id, request)),
                    Output::Observe(_) => {}
                }
            }
        }
        reply
    }

    fn show_record(&mut self, record: &TransactionRecord) {
        let value = record.value.as_ref().expect("no id expires");
        let partitions = list(value.partitions.iter().flatten().flat_map(|topic| &topic.partitions));
        let text = format!("state={:?} epoch={} partitions={partitions}", value.state, value.producer_epoch);
        self.transcript.action(COORDINATOR, format!("writes to __transaction_state: {text}"));
    }

    fn ask(&mut self, request: Request) -> Response {
        self.world.requests += 1;
        let client = Client { id: "c".into(), host: "/1.2.3.4".into(), rights: None };
        let id = RequestId(self.world.requests);
        self.step(Input::Request { id, client, version: 5, request }).expect("a response")
    }

    fn producer(&self) -> String {
        identify(self.identity.0, self.identity.1)
    }

    fn init(&mut self) {
        self.transcript.message(PRODUCER, COORDINATOR, format!("InitProducerId: transactional_id={ID}"));
        self.identity = initialized(self.ask(init(ID, None, 60_000))).unwrap();
        self.transcript.message(COORDINATOR, PRODUCER, format!("InitProducerId response: {}", self.producer()));
    }

    fn commit(&mut self) {
        self.transcript.message(PRODUCER, COORDINATOR, format!("EndTxn: {} commit=true", self.producer()));
        self.identity = next(self.ask(end(self.identity, true))).unwrap();
        self.transcript.message(COORDINATOR, PRODUCER, format!("EndTxn response: {}", self.producer()));
    }

    /// Offers a batch of one record or marker to the leader of partition `index`.
    fn append(&mut self, index: i32, name: &'static str, produce: Produce) -> ProduceResult {
        let leader = &mut self.leaders[index as usize];
        for output in leader.step(partition::Input::Produce(produce)) {
            match output {
                partition::Output::Append { at, .. } => {
                    leader.log.push(name);
                    self.transcript.action(BROKER, format!("appends {name} to partition {index} at offset {at}"));
                }
                partition::Output::Reply { result, .. } => return result,
                _ => {}
            }
        }
        panic!("the only replica did not answer at once");
    }

    /// Sends a record as the producer with this id and epoch.
    fn produce(&mut self, (id, epoch): (i64, i16), index: i32, sequence: i32, record: &'static str) {
        let producer = identify(id, epoch);
        let text = format!("Produce: {producer} partition={index} sequence={sequence} record={record}");
        self.transcript.message(PRODUCER, BROKER, text);
        let stamp = ProducerStamp { id: ProducerId(id), epoch: ProducerEpoch(epoch), base_sequence: Some(sequence) };
        let batch = |verified| Produce {
            transaction: Some(TransactionalWrite { has_own_epoch: true, verified }),
            ..transactional_batch(stamp, None, AppendOrigin::Client)
        };

        let mut result = self.append(index, record, batch(None));
        if result.verify.is_some() {
            self.transcript.message(BROKER, COORDINATOR, format!("AddPartitionsToTxn: {producer} partition={index}"));
            let error = errors(self.ask(add((id, epoch), &[index], false)))[0];
            self.transcript.message(COORDINATOR, BROKER, format!("AddPartitionsToTxn response: error={error}"));
            assert_eq!(error, ErrorCode::None);
            result = self.append(index, record, batch(result.verify));
        }
        let text = format!("Produce response: error={} offset={}", result.error, or_none(result.base_offset));
        self.transcript.message(BROKER, PRODUCER, text);
    }

    /// Delivers the coordinator's pending requests for markers, and their responses.
    fn write_markers(&mut self) {
        while let Some((id, request)) = self.world.held.pop_front() {
            let [marker] = request.markers.as_slice() else { panic!("only one transaction exists: {request:?}") };
            let TxnMarker { producer_id, producer_epoch, commit, coordinator_epoch, .. } = *marker;
            let partitions = &marker.topics[0].partitions;
            let producer = identify(producer_id, producer_epoch);
            let text = format!("WriteTxnMarkers: {producer} commit={commit} partitions={}", list(partitions));
            self.transcript.message(COORDINATOR, BROKER, text);

            let stamp = ProducerStamp { id: producer_id, epoch: producer_epoch, base_sequence: None };
            let origin = AppendOrigin::Marker { version: marker.transaction_version };
            let batch = transactional_batch(stamp, Some(EndTransactionMarker { commit, coordinator_epoch }), origin);
            let name = if commit { "COMMIT" } else { "ABORT" };
            let errors: Vec<_> = partitions.iter().map(|at| self.append(*at, name, batch.clone()).error).collect();
            self.transcript.message(BROKER, COORDINATOR, format!("WriteTxnMarkers response: errors={}", list(&errors)));

            let names = partitions.iter().map(|index| TopicPartition::new("d", *index));
            self.world.marker_errors = names.zip(errors).collect();
            let written = self.world.marked(id, &request);
            self.step(written);
        }
    }

    fn consume(&mut self, index: i32) {
        let fetch = ConsumerFetch {
            offset: Offset::ZERO,
            read_committed: true,
            current_leader_epoch: None,
            last_fetched_epoch: None,
            from_follower: false,
            nearby: Box::default(),
        };
        let text = format!("Fetch: partition={index} offset={} isolation=read_committed", fetch.offset);
        self.transcript.message("consumer", BROKER, text);

        let leader = &mut self.leaders[index as usize];
        let out = leader.step(partition::Input::ConsumerFetch(fetch));
        let [partition::Output::Read(Ok(Read::Records { from, up_to, ends, .. }))] = out[..] else { panic!("{out:?}") };
        let text = format!(
            "Fetch response: records={} high_watermark={} last_stable_offset={}",
            list(&leader.log[from.0 as usize..up_to.0 as usize]),
            ends.high_watermark,
            ends.last_stable_offset
        );
        self.transcript.message(BROKER, "consumer", text);
    }
}

fn transactional_batch(stamp: ProducerStamp, marker: Option<EndTransactionMarker>, origin: AppendOrigin) -> Produce {
    let summary = BatchSummary {
        producer: Some(stamp),
        is_transactional: true,
        is_control: marker.is_some(),
        marker,
        ..crate::partition::plain(1)
    };
    Produce {
        request: partition::RequestId(0),
        batch: BatchId(0),
        summary,
        error_before: None,
        acks: Acks::All,
        origin,
        transaction: None,
        leader_epoch: None,
        deadline: MonoTime::NEVER,
    }
}

#[test]
fn a_transaction_commits_records_in_two_partitions() {
    let mut cluster = Cluster::new();
    cluster.explain("A transaction with transaction.version 2 (KIP-98, KIP-890). Broker 1 leads both partitions.");
    cluster.init();
    let identity = cluster.identity;

    cluster.explain("Before a leader appends the first record of a transaction, it registers its partition with the");
    cluster.explain("coordinator. Later records for that partition need no such request.");
    cluster.produce(identity, 0, 0, "A");
    cluster.produce(identity, 0, 1, "B");
    cluster.produce(identity, 1, 0, "C");

    cluster.explain("The records are in the log, but the open transaction holds back the last stable offset.");
    cluster.consume(0);

    cluster.explain("PrepareCommit is the decision: any later coordinator completes it. The producer therefore");
    cluster.explain("receives its response before the markers are written, with the epoch of its next transaction.");
    cluster.commit();

    cluster.explain("A marker in each partition ends the transaction there.");
    cluster.write_markers();

    cluster.explain("The consumer now receives the records. Its client library hides the marker.");
    cluster.consume(0);

    cluster
        .explain("The markers carry the new epoch, so a delayed request cannot begin a transaction that never ends.");
    cluster.produce(identity, 1, 1, "D");

    insta::assert_snapshot!(cluster.transcript);
}
