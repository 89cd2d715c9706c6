//! The transaction coordinators, one for each partition of `__transaction_state`, and the markers that they write.

use super::coordinators::{Driven, run as run_coordinators};
use super::local_partitions::LocalPartitions;
use super::producer_ids;
use crate::mailbox::coordinators::{self, CoordinatorMessage, Coordinators};
use crate::mailbox::peers;
use crate::mailbox::replicas::{self, Produce, ReplicaMessage};
use crate::node::Node;
use broker_core::coordinator::Client;
use broker_core::metadata::MetadataImage;
use broker_core::partition::{Acks, AppendOrigin, Leadership};
use broker_core::transaction::{self, Action, Event, TransactionCoordinator};
use broker_types::lean::LeanMap;
use broker_types::{
    CoordinatorKind, EndTransactionMarker, ErrorCode, LeaderEpoch, Offset, ProducerStamp, TopicIdPartition,
};
use broker_wire::messages::groups::PartitionResult;
use broker_wire::messages::transactions::{
    TransactionPartitions, TransactionTopicResult, TxnMarker, TxnMarkerResult, WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
};
use broker_wire::record_batch::{RecordBatch, RecordBatchBuilder};
use broker_wire::records::RecordError;
use broker_wire::records::control::ControlRecord;
use broker_wire::records::transactions::TransactionRecord;
use broker_wire::{Request, Response};
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::mpsc;

/// WriteTxnMarkers, with the client's `transaction.version`.
const MARKERS_VERSION: i16 = 2;

pub(crate) async fn run(node: Arc<Node>, partitions: LocalPartitions) {
    run_coordinators::<TransactionCoordinator>(node, partitions).await;
}

impl Driven for TransactionCoordinator {
    const KIND: CoordinatorKind = CoordinatorKind::Transaction;
    const NAME: &str = "transactions";

    fn new(node: &Node, partition: i32, leads: Leadership, image: MetadataImage) -> Self {
        let log = (leads.epoch, leads.log_start, leads.high_watermark);
        TransactionCoordinator::new(node.config.transaction_config(), partition, log, image)
    }

    fn mailboxes(node: &Node) -> &Coordinators<Event> {
        &node.transactions
    }

    fn count(node: &Node, (ids, open): (i64, i64)) {
        node.counters.transactional_ids.fetch_add(ids, Ordering::Relaxed);
        node.counters.open_transactions.fetch_add(open, Ordering::Relaxed);
    }

    fn refused(request: &Request, error: ErrorCode) -> Response {
        transaction::refused(request, error)
    }

    fn encode(&self, record: &TransactionRecord) -> Result<(Bytes, Option<Bytes>), RecordError> {
        record.encode(self.record_version())
    }

    fn decode(key: Bytes, value: Option<Bytes>) -> Result<TransactionRecord, RecordError> {
        TransactionRecord::decode(key, value)
    }

    fn act(node: &Arc<Node>, action: Action, coordinator: mpsc::Sender<CoordinatorMessage<Event>>) {
        let node = node.clone();
        node.env.clone().go("transaction-action", async move {
            let event = match action {
                Action::AllocateProducerId => Event::ProducerId(producer_ids::next(&node).await),
                Action::WriteMarkers { id, to, request } => {
                    let result = if to == node.config.node_id {
                        Ok(write_markers(&node, &request).await)
                    } else {
                        match peers::ask(&node.peers, to, MARKERS_VERSION, Request::WriteTxnMarkers(request)).await {
                            Ok(Response::WriteTxnMarkers(response)) => Ok(response),
                            Ok(_) => Err(ErrorCode::UnknownServerError),
                            Err(error) => Err(error),
                        }
                    };
                    Event::MarkersWritten { id, result }
                }
            };
            let _ = coordinator.send(CoordinatorMessage::Own(event)).await;
        });
    }
}

/// Writes markers to partitions that this broker leads. Each result comes once the marker is committed.
pub(crate) async fn write_markers(node: &Node, request: &WriteTxnMarkersRequest) -> WriteTxnMarkersResponse {
    let mut markers = Vec::with_capacity(request.markers.len());
    for marker in &request.markers {
        let errors = write_marker(node, marker).await;
        let mut errors = errors.into_iter();
        let topics = marker.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| {
                let error = errors.next().expect("one for each partition");
                PartitionResult { partition: *partition, error }
            });
            TransactionTopicResult { topic: topic.topic.clone(), partitions: partitions.collect() }
        });
        markers.push(TxnMarkerResult { producer_id: marker.producer_id, topics: topics.collect() });
    }
    WriteTxnMarkersResponse { markers }
}

/// Returns a result for each partition of the marker, in order.
async fn write_marker(node: &Node, marker: &TxnMarker) -> Vec<ErrorCode> {
    if marker.producer_id.0 < 0 || marker.producer_epoch.0 < 0 || marker.coordinator_epoch.0 < 0 {
        return marker.topics.iter().flat_map(|topic| &topic.partitions).map(|_| ErrorCode::InvalidRecord).collect();
    }
    let image = node.image();
    let mut batches = Vec::new();
    let mut errors = Vec::new();
    for topic in &marker.topics {
        let id = image.topic_by_name(&topic.topic).map(|topic| topic.id);
        for partition in &topic.partitions {
            if topic.topic.as_str() == CoordinatorKind::Group.topic() {
                errors.push(Some(end_offsets(node, marker, *partition).await));
                continue;
            }
            if topic.topic.is_internal() {
                // Only its coordinator may append to this log, and it has no transactional records for a marker to end.
                // An error would keep a stored transaction that lists the partition from ever completing.
                let found = id.and_then(|topic| image.partition(TopicIdPartition { topic, partition: *partition }));
                errors.push(Some(found.map_or(ErrorCode::UnknownTopicOrPartition, |_| ErrorCode::None)));
                continue;
            }
            let batch = id.ok_or(ErrorCode::UnknownTopicOrPartition).and_then(|_| marker_batch(node, marker));
            match (id, batch) {
                (Some(topic), Ok(batch)) => {
                    batches.push((TopicIdPartition { topic, partition: *partition }, batch));
                    errors.push(None);
                }
                (_, batch) => errors.push(batch.err()),
            }
        }
    }
    let count = batches.len();
    let produce = Produce {
        batches,
        errors_before: LeanMap::new(),
        acks: Acks::All,
        origin: AppendOrigin::Marker { version: marker.transaction_version },
        transaction: None,
        leader_epoch: None,
        deadline: node.env.mono() + node.config.settings.request_timeout,
    };
    let message = |reply| ReplicaMessage::Produce { produce, reply, hold: None };
    let results = match &node.replicas {
        Some(replicas) if count > 0 => replicas::ask(replicas, message).await,
        _ => Ok(Vec::new()),
    };
    let mut results = match results {
        Ok(results) => results.into_iter().map(|result| result.error).collect(),
        Err(error) => vec![error; count],
    }
    .into_iter();
    let error = |error: Option<ErrorCode>| error.or_else(|| results.next()).unwrap_or(ErrorCode::UnknownServerError);
    errors.into_iter().map(error).collect()
}

/// Ends the transaction in a partition of `__consumer_offsets`. The group coordinator writes the marker, because it must know when
/// the offsets count.
async fn end_offsets(node: &Node, marker: &TxnMarker, partition: i32) -> ErrorCode {
    let Some(coordinator) = node.groups.get(partition) else { return ErrorCode::NotLeaderOrFollower };
    let topic = CoordinatorKind::Group.topic().into();
    let topics = vec![TransactionPartitions { topic, partitions: vec![partition] }];
    let request = WriteTxnMarkersRequest { markers: vec![TxnMarker { topics, ..marker.clone() }] };
    let client = Client { id: "".into(), host: "".into(), rights: None };
    let response = coordinators::ask(&coordinator, &client, MARKERS_VERSION, Request::WriteTxnMarkers(request)).await;
    let Some(Response::WriteTxnMarkers(response)) = response else { return ErrorCode::NotLeaderOrFollower };
    let mut results = response.markers.iter().flat_map(|marker| &marker.topics).flat_map(|topic| &topic.partitions);
    match results.next().map(|one| one.error) {
        // The transaction coordinator looks for the partition's leader.
        Some(ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable | ErrorCode::CoordinatorLoadInProgress) => {
            ErrorCode::NotLeaderOrFollower
        }
        Some(error) => error,
        None => ErrorCode::UnknownServerError,
    }
}

fn marker_batch(node: &Node, marker: &TxnMarker) -> Result<RecordBatch, ErrorCode> {
    let TxnMarker { commit, coordinator_epoch, .. } = *marker;
    let (key, value) = ControlRecord::EndTransaction(EndTransactionMarker { commit, coordinator_epoch }).encode();
    let stamp = ProducerStamp { id: marker.producer_id, epoch: marker.producer_epoch, base_sequence: None };
    let batch =
        RecordBatchBuilder::control(Offset::ZERO, LeaderEpoch(-1), node.env.wall().0, Some(stamp), &key, &value);
    batch.map_err(|error| error.code())
}
