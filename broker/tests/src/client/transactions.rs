//! The requests of transactional producers, with a broker that answers each of them.

use super::scripted::{Script, with_config};
use broker_client::{ClientConfig, Outcome, ProducerConfig, Record, TransactionalConfig, TransactionalProducer};
use broker_types::{ErrorCode, ProducerEpoch, ProducerId};
use broker_wire::api_versions::{Listener, response};
use broker_wire::messages::api_versions_response::FinalizedFeatureKey;
use broker_wire::messages::find_coordinator_response::Coordinator;
use broker_wire::messages::groups::PartitionResult;
use broker_wire::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use broker_wire::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use broker_wire::messages::transactions::{
    AddPartitionsToTxnResponse, AddPartitionsToTxnResult, AddPartitionsToTxnResults, EndTxnResponse,
    TransactionTopicResult,
};
use broker_wire::messages::{
    BrokerId, FindCoordinatorResponse, InitProducerIdResponse, MetadataResponse, ProduceResponse, RequestHeader,
    StrBytes, convert,
};
use broker_wire::record_batch::RecordBatch;
use broker_wire::{Request, Response, encode_response};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The state of the broker, and what it was asked.
struct Cluster {
    /// The finalized level of `transaction.version`.
    transaction_version: i16,
    epoch: i16,
    /// The error for AddPartitionsToTxn.
    refuses: ErrorCode,
    has_transaction: bool,
    requests: Vec<String>,
}

type Shared = Arc<Mutex<Cluster>>;

impl Cluster {
    fn new(transaction_version: i16) -> Shared {
        let refuses = ErrorCode::None;
        let cluster = Cluster { transaction_version, epoch: 0, refuses, has_transaction: false, requests: Vec::new() };
        Arc::new(Mutex::new(cluster))
    }

    /// Answers a request. Those of transactions are recorded.
    fn answer(&mut self, port: u16, header: &RequestHeader, request: &Request) -> Response {
        let version = header.api_version;
        let host = || StrBytes::from_static_str("127.0.0.1");
        match request {
            Request::ApiVersions(_) => {
                let level = FinalizedFeatureKey::default()
                    .with_name(StrBytes::from_static_str("transaction.version"))
                    .with_max_version_level(self.transaction_version);
                // The epoch is the offset of the last change.
                let epoch = i64::from(self.transaction_version);
                let features = if self.transaction_version > 0 { vec![level] } else { Vec::new() };
                let body = response(Listener::Broker).with_finalized_features_epoch(epoch);
                Response::ApiVersions(body.with_finalized_features(features))
            }
            Request::Metadata(_) => {
                let broker = MetadataResponseBroker::default()
                    .with_node_id(BrokerId(1))
                    .with_host(host())
                    .with_port(port.into());
                let partition = |index| {
                    MetadataResponsePartition::default().with_partition_index(index).with_leader_id(BrokerId(1))
                };
                let topic = MetadataResponseTopic::default()
                    .with_name(Some(convert::to_topic_name(&"orders".into())))
                    .with_partitions((0..3).map(partition).collect());
                Response::Metadata(MetadataResponse::default().with_brokers(vec![broker]).with_topics(vec![topic]))
            }
            Request::FindCoordinator(_) => {
                let found = Coordinator::default().with_node_id(BrokerId(1)).with_host(host()).with_port(port.into());
                Response::FindCoordinator(FindCoordinatorResponse::default().with_coordinators(vec![found]))
            }
            Request::InitProducerId(request) => {
                let is_new = request.producer_id.0 < 0;
                self.epoch += i16::from(!is_new);
                let who = if is_new { "new producer".to_owned() } else { format!("epoch {}", request.producer_epoch) };
                self.requests.push(format!("InitProducerId: {who}"));
                let body = InitProducerIdResponse::default().with_producer_id(7.into()).with_producer_epoch(self.epoch);
                Response::InitProducerId(body)
            }
            Request::AddPartitionsToTxn(request) => {
                let transaction = &request.transactions.0[0];
                let partitions: Vec<i32> =
                    transaction.topics.iter().flat_map(|topic| topic.partitions.clone()).collect();
                self.requests.push(format!("AddPartitionsToTxn {version}: {partitions:?}"));
                self.has_transaction |= self.refuses.is_none();
                let error = self.refuses;
                let partitions = partitions.into_iter().map(|partition| PartitionResult { partition, error }).collect();
                let topics = vec![TransactionTopicResult { topic: "orders".into(), partitions }];
                let result = AddPartitionsToTxnResult { transactional_id: "".into(), topics };
                Response::AddPartitionsToTxn(AddPartitionsToTxnResponse {
                    throttle_time_ms: 0,
                    error: ErrorCode::None,
                    results: AddPartitionsToTxnResults(vec![result]),
                })
            }
            Request::Produce(request) => {
                let parts = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
                let mut partitions = Vec::new();
                for part in parts {
                    let batch = RecordBatch::parse(part.records.clone().unwrap()).unwrap();
                    let stamp = batch.summary().producer.unwrap();
                    let (epoch, sequence) = (stamp.epoch, stamp.base_sequence.unwrap());
                    self.requests.push(format!("Produce {version}: {} from {sequence} in epoch {epoch}", part.index));
                    partitions.push(PartitionProduceResponse::default().with_index(part.index).with_base_offset(0));
                }
                self.has_transaction = true;
                let topic = TopicProduceResponse::default()
                    .with_name(convert::to_topic_name(&"orders".into()))
                    .with_partition_responses(partitions);
                Response::Produce(ProduceResponse::default().with_responses(vec![topic]))
            }
            Request::EndTxn(request) => {
                let what = if request.commit { "commit" } else { "abort" };
                self.requests.push(format!("EndTxn {version}: {what} epoch {}", request.producer_epoch));
                let error = if self.has_transaction { ErrorCode::None } else { ErrorCode::InvalidTxnState };
                self.has_transaction = false;
                self.epoch += i16::from(version >= 5);
                let (producer_id, producer_epoch) = (Some(ProducerId(7)), Some(ProducerEpoch(self.epoch)));
                Response::EndTxn(EndTxnResponse { throttle_time_ms: 0, error, producer_id, producer_epoch })
            }
            other => panic!("{other:?}"),
        }
    }
}

fn with_producer<F: Future<Output = ()>>(cluster: &Shared, test: impl FnOnce(TransactionalProducer) -> F) {
    let shared = cluster.clone();
    let script: Script = Arc::new(move |port, header, request| {
        let response = shared.lock().unwrap().answer(port, header, request);
        Some(encode_response(header.api_version, header.correlation_id, &response).unwrap())
    });
    // Asks for the features before each transaction.
    let config = ClientConfig { metadata_max_age: Duration::ZERO, ..ClientConfig::default() };
    with_config(config, script, |client, _seen| async move {
        let config = TransactionalConfig {
            transactional_id: "tx".into(),
            timeout: Duration::from_secs(60),
            max_transaction_version: 2,
            producer: ProducerConfig::default(),
        };
        test(TransactionalProducer::new(&client, config).await.unwrap()).await;
    });
}

fn record(partition: i32) -> Record {
    let (topic, value) = ("orders".into(), Some("value".into()));
    Record { topic, partition: Some(partition), timestamp: 0, key: None, value, headers: Vec::new() }
}

/// The recorded requests since the last call.
fn requests(cluster: &Shared) -> Vec<String> {
    std::mem::take(&mut cluster.lock().unwrap().requests)
}

#[test]
fn before_version_2_the_producer_adds_partitions_and_keeps_its_epoch_after_a_commit() {
    let cluster = Cluster::new(1);
    with_producer(&cluster, |mut producer| async move {
        let mut first = producer.begin().await.unwrap();
        first.send(record(0)).await.unwrap();
        first.send(record(0)).await.unwrap();
        first.send(record(2)).await.unwrap();
        first.commit().await.unwrap();
        let mut second = producer.begin().await.unwrap();
        second.send(record(0)).await.unwrap();
        second.abort().await.unwrap();
        // Nothing was sent, so there is nothing to end.
        producer.begin().await.unwrap().commit().await.unwrap();
        let mut last = producer.begin().await.unwrap();
        last.send(record(0)).await.unwrap();
        last.commit().await.unwrap();
    });
    let expected = [
        "InitProducerId: new producer",
        "AddPartitionsToTxn 3: [0]",
        "Produce 11: 0 from 0 in epoch 0",
        "Produce 11: 0 from 1 in epoch 0",
        "AddPartitionsToTxn 3: [2]",
        "Produce 11: 2 from 0 in epoch 0",
        "EndTxn 4: commit epoch 0",
        "AddPartitionsToTxn 3: [0]",
        "Produce 11: 0 from 2 in epoch 0",
        "EndTxn 4: abort epoch 0",
        "InitProducerId: epoch 0",
        "AddPartitionsToTxn 3: [0]",
        "Produce 11: 0 from 0 in epoch 1",
        "EndTxn 4: commit epoch 1",
    ];
    assert_eq!(requests(&cluster), expected);
}

#[test]
fn an_upgrade_to_version_2_is_followed_in_a_new_epoch() {
    let cluster = Cluster::new(0);
    let upgraded = cluster.clone();
    with_producer(&cluster, |mut producer| async move {
        let mut open = producer.begin().await.unwrap();
        open.send(record(0)).await.unwrap();
        upgraded.lock().unwrap().transaction_version = 2;
        open.send(record(1)).await.unwrap();
        open.commit().await.unwrap();
        for _ in 0..2 {
            let mut next = producer.begin().await.unwrap();
            next.send(record(0)).await.unwrap();
            next.commit().await.unwrap();
        }
    });
    let expected = [
        "InitProducerId: new producer",
        "AddPartitionsToTxn 3: [0]",
        "Produce 11: 0 from 0 in epoch 0",
        "AddPartitionsToTxn 3: [1]",
        "Produce 11: 1 from 0 in epoch 0",
        "EndTxn 4: commit epoch 0",
        "InitProducerId: epoch 0",
        "Produce 12: 0 from 0 in epoch 1",
        "EndTxn 5: commit epoch 1",
        "Produce 12: 0 from 0 in epoch 2",
        "EndTxn 5: commit epoch 2",
    ];
    assert_eq!(requests(&cluster), expected);
}

#[test]
fn records_of_a_partition_that_cannot_be_added_are_not_sent() {
    let cluster = Cluster::new(0);
    cluster.lock().unwrap().refuses = ErrorCode::TopicAuthorizationFailed;
    let after = cluster.clone();
    with_producer(&cluster, |mut producer| async move {
        let mut refused = producer.begin().await.unwrap();
        let error = refused.send(record(0)).await.unwrap_err();
        assert_eq!((error.code, error.outcome), (ErrorCode::TopicAuthorizationFailed, Outcome::Definite));
        let error = refused.commit().await.unwrap_err();
        assert_eq!((error.code, error.outcome), (ErrorCode::TopicAuthorizationFailed, Outcome::Definite));
        after.lock().unwrap().refuses = ErrorCode::None;
        let mut next = producer.begin().await.unwrap();
        next.send(record(0)).await.unwrap();
        next.commit().await.unwrap();
    });
    let expected = [
        "InitProducerId: new producer",
        "AddPartitionsToTxn 3: [0]",
        // The broker refuses this, because it has no transaction.
        "EndTxn 4: abort epoch 0",
        "InitProducerId: epoch 0",
        "AddPartitionsToTxn 3: [0]",
        "Produce 11: 0 from 0 in epoch 1",
        "EndTxn 4: commit epoch 1",
    ];
    assert_eq!(requests(&cluster), expected);
}
