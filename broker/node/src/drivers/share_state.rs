//! The share coordinators of this broker, and its requests to those of all brokers.

use super::coordinators::{self, Driven};
use super::local_partitions::LocalPartitions;
use crate::mailbox::coordinators::{self as mailbox, CoordinatorMessage, Coordinators};
use crate::mailbox::peers;
use crate::node::Node;
use crate::race::{First, race};
use broker_core::coordinator::{Client, partition_of};
use broker_core::metadata::MetadataImage;
use broker_core::partition::{Leadership, OffsetQuery, OffsetRequest};
use broker_core::share::coordinator::{Prune, ShareCoordinator};
use broker_types::observation::ShareKey;
use broker_types::{BrokerId, CoordinatorKind, ErrorCode, MonoTime, TopicIdPartition, TopicName};
use broker_wire::records::RecordError;
use broker_wire::records::share::ShareRecord;
use broker_wire::{Request, Response};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The most requests of [`ask_all`] at a time.
const PARALLEL: usize = 16;
const FIRST_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_millis(800);

pub(crate) async fn run(node: Arc<Node>, partitions: LocalPartitions) {
    coordinators::run::<ShareCoordinator>(node, partitions).await;
}

impl Driven for ShareCoordinator {
    const KIND: CoordinatorKind = CoordinatorKind::Share;
    const NAME: &str = "share-states";

    fn new(node: &Node, partition: i32, leads: Leadership, image: MetadataImage) -> Self {
        ShareCoordinator::new(
            node.config.share_coordinator_config(),
            partition,
            (leads.epoch, leads.log_start, leads.high_watermark),
            image,
        )
    }

    fn mailboxes(node: &Node) -> &Coordinators<Infallible> {
        &node.share_states
    }

    fn count(_: &Node, _: (i64, i64)) {}

    fn refused(request: &Request, error: ErrorCode) -> Response {
        broker_core::group::refused(request, error)
    }

    fn encode(&self, record: &ShareRecord) -> Result<(Bytes, Option<Bytes>), RecordError> {
        record.encode()
    }

    fn decode(key: Bytes, value: Option<Bytes>) -> Result<ShareRecord, RecordError> {
        ShareRecord::decode(key, value)
    }

    fn act(
        node: &Arc<Node>,
        Prune { partition, epoch, start }: Prune,
        _: mpsc::Sender<CoordinatorMessage<Infallible>>,
    ) {
        let topic = node.image().topic_ids().get(&TopicName::from(Self::KIND.topic())).copied();
        let Some((topic, replicas)) = topic.zip(node.replicas.clone()) else { return };
        let request = OffsetRequest {
            current_leader_epoch: Some(epoch),
            query: OffsetQuery::DeleteRecords { before: Some(start) },
        };
        // It fails only when the leadership ends, and the next coordinator prunes again.
        node.env.go("prune", async move {
            _ = LocalPartitions::new(replicas).offset(TopicIdPartition { topic, partition }, request).await;
        });
    }
}

/// The partition of `__share_group_state` that stores a key, and its leader.
fn home(image: &MetadataImage, key: &ShareKey) -> Option<(i32, BrokerId)> {
    let topic = image.topic_by_name(&CoordinatorKind::Share.topic().into())?;
    let partition = partition_of(&key.to_string(), topic.partitions.len().try_into().ok()?);
    Some((partition, topic.partitions.get(&partition)?.leader?))
}

/// Passes a request about one share partition to its coordinator on this broker.
pub(crate) async fn ask_own(node: &Node, key: &ShareKey, request: &Request) -> Response {
    let coordinator = home(&node.image(), key).and_then(|(partition, _)| node.share_states.get(partition));
    let client = Client { id: Arc::default(), host: Arc::default(), rights: None };
    let response =
        async { mailbox::ask(&coordinator?, &client, request.api_key().versions().max, request.clone()).await };
    response.await.unwrap_or_else(|| ShareCoordinator::refused(request, ErrorCode::NotCoordinator))
}

/// Asks the coordinator of one share partition on any broker, for up to two write timeouts. After COORDINATOR_NOT_AVAILABLE, the request
/// can still take effect.
pub(super) async fn ask(node: &Node, key: &ShareKey, request: &Request) -> Response {
    ask_until(node, key, request, deadline(node)).await
}

pub(crate) async fn ask_all(node: &Node, requests: Vec<(ShareKey, Request)>) -> Vec<Response> {
    let deadline = deadline(node);
    let asked =
        requests.into_iter().map(|(key, request)| async move { ask_until(node, &key, &request, deadline).await });
    stream::iter(asked).buffered(PARALLEL).collect().await
}

fn deadline(node: &Node) -> MonoTime {
    node.env.mono() + node.config.share_write_timeout() * 2
}

async fn ask_until(node: &Node, key: &ShareKey, request: &Request, deadline: MonoTime) -> Response {
    let attempts = async {
        let mut backoff = FIRST_BACKOFF;
        loop {
            if let Some(response) =
                attempt(node, key, request).await.filter(|response| !is_transient(node, key, response))
            {
                return response;
            }
            node.env.sleep(backoff).await;
            backoff = MAX_BACKOFF.min(backoff * 2);
        }
    };
    node.env
        .until(deadline, attempts)
        .await
        .unwrap_or_else(|| ShareCoordinator::refused(request, ErrorCode::CoordinatorNotAvailable))
}

fn is_transient(node: &Node, key: &ShareKey, response: &Response) -> bool {
    match response.share_state_error() {
        // The coordinator may have older metadata.
        Some(ErrorCode::UnknownTopicOrPartition) => node.image().partition(key.partition).is_some(),
        Some(error) => matches!(
            error,
            ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable | ErrorCode::CoordinatorLoadInProgress
        ),
        None => false,
    }
}

async fn attempt(node: &Node, key: &ShareKey, request: &Request) -> Option<Response> {
    let (partition, leader) = home(&node.image(), key)?;
    if leader == node.config.node_id {
        return Some(ask_own(node, key, request).await);
    }
    let mut metadata = node.metadata.clone();
    let moved = async { _ = metadata.wait_for(|image| home(image, key) != Some((partition, leader))).await };
    match race(peers::ask(&node.peers, leader, request.api_key().versions().max, request.clone()), moved).await {
        First::Left(response) => response.ok(),
        First::Right(()) => None,
    }
}
