//! Requests about transactional ids, and questions of this broker to their coordinators.

use super::{Context, ask_replicas};
use crate::drivers::transactions::write_markers;
use crate::mailbox::replicas::ReplicaMessage;
use crate::mailbox::{coordinators, peers};
use crate::node::Node;
use broker_core::coordinator::{Client, partition_of};
use broker_core::log::ProducerSnapshotRow;
use broker_core::partition::Verification;
use broker_core::transaction::refused;
use broker_types::{
    CoordinatorKind, ErrorCode, ProducerStamp, TopicIdPartition, TopicName, TopicPartition, TransactionalId,
};
use broker_wire::messages::transactions::*;
use broker_wire::{Request, Response};
use std::sync::atomic::Ordering;

/// AddPartitionsToTxn as brokers send it, with TRANSACTION_ABORTABLE.
const ADD_VERSION: i16 = 5;

/// Answers a request about one or several transactional ids. `None` if a coordinator has stopped while it had the request.
pub(super) async fn coordinate(cx: &Context<'_>, request: Request) -> Option<Response> {
    let (node, client, version) = (cx.node, cx.client(), cx.version());
    let response = match request {
        Request::AddPartitionsToTxn(body) if body.transactions.0.len() != 1 => {
            let mut results = Vec::new();
            for one in body.transactions.0 {
                let one = AddPartitionsToTxnRequest { transactions: AddPartitionsToTxnTransactions(vec![one]) };
                if let Response::AddPartitionsToTxn(response) =
                    ask(node, &client, version, Request::AddPartitionsToTxn(one)).await?
                {
                    results.extend(response.results.0);
                }
            }
            let (error, results) = (ErrorCode::None, AddPartitionsToTxnResults(results));
            Response::AddPartitionsToTxn(AddPartitionsToTxnResponse { throttle_time_ms: 0, error, results })
        }
        Request::DescribeTransactions(body) => {
            let mut transactions = Vec::new();
            for name in body.transactional_ids {
                let one = DescribeTransactionsRequest { transactional_ids: vec![name] };
                if let Response::DescribeTransactions(response) =
                    ask(node, &client, version, Request::DescribeTransactions(one)).await?
                {
                    transactions.extend(response.transactions);
                }
            }
            Response::DescribeTransactions(DescribeTransactionsResponse { throttle_time_ms: 0, transactions })
        }
        Request::ListTransactions(body) => list(node, &client, version, &body).await?,
        request => ask(node, &client, version, request).await?,
    };
    Some(response)
}

/// The transactional ids that this broker coordinates. A tool asks every broker.
async fn list(node: &Node, client: &Client, version: i16, body: &ListTransactionsRequest) -> Option<Response> {
    let (error, unknown_states, transactions) = (ErrorCode::None, Vec::new(), Vec::new());
    let mut all = ListTransactionsResponse { throttle_time_ms: 0, error, unknown_states, transactions };
    for coordinator in node.transactions.all() {
        let request = Request::ListTransactions(body.clone());
        match coordinators::ask(&coordinator, client, version, request).await? {
            // This broker does not lead that partition.
            Response::ListTransactions(response) if response.error == ErrorCode::NotCoordinator => {}
            Response::ListTransactions(response) => {
                all.transactions.extend(response.transactions);
                all.unknown_states = response.unknown_states;
                if all.error.is_none() {
                    all.error = response.error;
                }
            }
            _ => {}
        }
    }
    Some(Response::ListTransactions(all))
}

/// Passes a request about one transactional id to its coordinator on this broker.
async fn ask(node: &Node, client: &Client, version: i16, request: Request) -> Option<Response> {
    let partition = id_of(&request).and_then(|id| partition(node, id.as_str()));
    match partition.and_then(|partition| node.transactions.get(partition)) {
        Some(coordinator) => coordinators::ask(&coordinator, client, version, request).await,
        None => Some(refused(&request, ErrorCode::NotCoordinator)),
    }
}

/// The partition of `__transaction_state` that stores an id; `None` if the topic does not exist.
fn partition(node: &Node, id: &str) -> Option<i32> {
    let image = node.image();
    let topic = image.topic_by_name(&TopicName::from(CoordinatorKind::Transaction.topic()))?;
    Some(partition_of(id, i32::try_from(topic.partitions.len()).unwrap_or(1)))
}

fn id_of(request: &Request) -> Option<TransactionalId> {
    match request {
        Request::InitProducerId(body) => body.transactional_id.as_ref().map(|id| TransactionalId::from(id.0.as_str())),
        Request::AddPartitionsToTxn(body) => body.transactions.0.first().map(|one| one.transactional_id.clone()),
        Request::AddOffsetsToTxn(body) => Some(body.transactional_id.clone()),
        Request::EndTxn(body) => Some(body.transactional_id.clone()),
        Request::DescribeTransactions(body) => body.transactional_ids.first().cloned(),
        _ => None,
    }
}

/// WriteTxnMarkers of another broker's coordinator, or of an administrator.
pub(super) async fn markers(node: &Node, body: &WriteTxnMarkersRequest) -> Response {
    Response::WriteTxnMarkers(write_markers(node, body).await)
}

/// Describes the idempotent producers of partitions that have a replica here.
pub(super) async fn describe_producers(node: &Node, body: &DescribeProducersRequest) -> Response {
    let image = node.image();
    let mut topics = Vec::with_capacity(body.topics.len());
    for topic in &body.topics {
        let id = image.topic_by_name(&topic.topic).map(|topic| topic.id);
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in &topic.partitions {
            let found = match id {
                Some(topic) => {
                    let partition = TopicIdPartition { topic, partition: *partition };
                    let found = ask_replicas(node, |reply| ReplicaMessage::Producers { partition, reply }).await;
                    found.and_then(|found| found)
                }
                None => Err(ErrorCode::UnknownTopicOrPartition),
            };
            partitions.push(DescribedProducersPartition {
                partition: *partition,
                error: found.as_ref().err().copied().unwrap_or_default(),
                error_message: None,
                producers: found.unwrap_or_default().iter().map(described).collect(),
            });
        }
        topics.push(DescribedProducers { topic: topic.topic.clone(), partitions });
    }
    Response::DescribeProducers(DescribeProducersResponse { throttle_time_ms: 0, topics })
}

fn described(row: &ProducerSnapshotRow) -> DescribedProducer {
    DescribedProducer {
        producer_id: row.id,
        producer_epoch: i32::from(row.epoch.0),
        last_sequence: row.last_sequence,
        last_timestamp: Some(row.timestamp).filter(|timestamp| *timestamp >= 0),
        coordinator_epoch: row.coordinator_epoch,
        transaction_start: row.transaction_start,
    }
}

/// The first write of a transaction to some partitions. Their leader asks the coordinator whether they belong to the transaction.
pub(super) struct FirstWrite<'a> {
    pub(super) id: &'a TransactionalId,
    pub(super) producer: ProducerStamp,
    /// Whether the coordinator also adds the partitions to the transaction. Older clients add them themselves (KIP-890).
    pub(super) adds: bool,
    pub(super) partitions: Vec<TopicPartition>,
}

impl FirstWrite<'_> {
    /// Returns the coordinator's answer for each partition, in order.
    pub(super) async fn confirm(&self, node: &Node) -> Vec<ErrorCode> {
        let answers = self.ask(node).await;
        let refused = answers.iter().filter(|answer| !answer.is_none()).count() as u64;
        node.counters.unconfirmed_writes.fetch_add(refused, Ordering::Relaxed);
        answers
    }

    async fn ask(&self, node: &Node) -> Vec<ErrorCode> {
        let mut topics: Vec<TransactionPartitions> = Vec::new();
        for TopicPartition { topic, partition } in &self.partitions {
            match topics.iter_mut().find(|known| known.topic == *topic) {
                Some(known) => known.partitions.push(*partition),
                None => topics.push(TransactionPartitions { topic: topic.clone(), partitions: vec![*partition] }),
            }
        }
        let one = AddPartitionsToTxnTransaction {
            transactional_id: self.id.clone(),
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            verify_only: !self.adds,
            topics,
        };
        let transactions = AddPartitionsToTxnTransactions(vec![one]);
        let request = Request::AddPartitionsToTxn(AddPartitionsToTxnRequest { transactions });
        let body = match ask_anywhere(node, self.id, request).await {
            Ok(Response::AddPartitionsToTxn(body)) if body.error.is_none() => body,
            Ok(Response::AddPartitionsToTxn(body)) => return vec![body.error; self.partitions.len()],
            Ok(_) => return vec![ErrorCode::UnknownServerError; self.partitions.len()],
            Err(error) => return vec![error; self.partitions.len()],
        };
        let results = body.results.0.iter().flat_map(|one| &one.topics);
        let error_of = |wanted: &TopicPartition| {
            let topic = results.clone().find(|topic| topic.topic == wanted.topic)?;
            topic.partitions.iter().find(|one| one.partition == wanted.partition).map(|one| one.error)
        };
        self.partitions.iter().map(|one| error_of(one).unwrap_or(ErrorCode::UnknownServerError)).collect()
    }
}

/// Confirms that a transaction includes a partition of `__consumer_offsets` that this broker leads. `None` if that is known.
pub(super) async fn verify_offsets(
    node: &Node,
    id: &TransactionalId,
    producer: ProducerStamp,
    partition: TopicIdPartition,
    adds: bool,
) -> Result<Option<Verification>, ErrorCode> {
    let message = |reply| ReplicaMessage::Verify { partition, producer, reply };
    let Some(verification) = ask_replicas(node, message).await?? else { return Ok(None) };
    let topic = TopicName::from(CoordinatorKind::Group.topic());
    let partitions = vec![TopicPartition { topic, partition: partition.partition }];
    let first = FirstWrite { id, producer, adds, partitions };
    match first.confirm(node).await.pop() {
        Some(ErrorCode::None) => Ok(Some(verification)),
        Some(error) => Err(error),
        None => Err(ErrorCode::UnknownServerError),
    }
}

/// Asks the coordinator of a transactional id, which may be on another broker.
async fn ask_anywhere(node: &Node, id: &TransactionalId, request: Request) -> Result<Response, ErrorCode> {
    let partition = partition(node, id.as_str()).ok_or(ErrorCode::CoordinatorNotAvailable)?;
    let leader = {
        let image = node.image();
        let topic = image.topic_by_name(&TopicName::from(CoordinatorKind::Transaction.topic()));
        topic.and_then(|topic| topic.partitions.get(&partition)).and_then(|partition| partition.leader)
    };
    match leader {
        Some(leader) if leader == node.config.node_id => {
            let client = Client { id: "".into(), host: "".into(), rights: None };
            let coordinator = node.transactions.get(partition).ok_or(ErrorCode::NotCoordinator)?;
            let response = coordinators::ask(&coordinator, &client, ADD_VERSION, request).await;
            response.ok_or(ErrorCode::NotCoordinator)
        }
        Some(leader) => peers::ask(&node.peers, leader, ADD_VERSION, request).await,
        None => Err(ErrorCode::CoordinatorNotAvailable),
    }
}
