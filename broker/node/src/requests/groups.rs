//! Requests about groups. Each goes to the coordinator of its group, which answers it.

use super::auto_create::{coordinators_topic, create};
use super::metadata::endpoint;
use super::{Context, refusals, shares, streams, transactions};
use crate::mailbox::coordinators::{self, CoordinatorMessage};
use crate::node::Node;
use broker_core::authorizer::{Operation, Resource};
use broker_core::coordinator::{Client, partition_of};
use broker_core::group::{StateAnswer, refused};
use broker_core::metadata::MetadataImage;
use broker_core::partition::TransactionalWrite;
use broker_types::{BrokerId, CoordinatorKind, ErrorCode, GroupId, ProducerStamp, TopicIdPartition, TopicName, Uuid};
use broker_wire::messages::convert::{text, to_broker_id};
use broker_wire::messages::find_coordinator_response::Coordinator;
use broker_wire::messages::groups::*;
use broker_wire::messages::streams::{Status, StreamsGroupDescribeRequest};
use broker_wire::messages::transactions::TxnOffsetCommitRequest;
use broker_wire::messages::{FindCoordinatorRequest, FindCoordinatorResponse, StrBytes};
use broker_wire::{Request, Response};
use std::sync::Arc;
use tokio::sync::mpsc;

/// `key_type` of FindCoordinator for groups.
const GROUP: i8 = 0;
/// `key_type` of FindCoordinator for transactional ids.
const TRANSACTION: i8 = 1;
/// `key_type` of FindCoordinator for share partitions, from version 6.
const SHARE: i8 = 2;
/// The first version of SyncGroup that must name the protocol (KIP-559).
const NAMES_PROTOCOL: i16 = 5;
/// The first version of TxnOffsetCommit whose clients do not add the group's partition to the transaction.
const ADDS_PARTITION: i16 = 5;
/// The first version of TxnOffsetCommit whose clients know TRANSACTION_ABORTABLE.
const KNOWS_ABORTABLE: i16 = 4;

pub(super) fn find_coordinator(cx: &Context<'_>, body: FindCoordinatorRequest) -> Response {
    let (node, version) = (cx.node, cx.version());
    let keys = if version < 4 { vec![body.key] } else { body.coordinator_keys };
    let image = node.image();
    let mut found = keys.into_iter().map(|key| match find(cx, &image, body.key_type, &key) {
        Ok(broker) => broker.with_key(key),
        Err((error, message)) => Coordinator::default()
            .with_key(key)
            .with_node_id(to_broker_id(None))
            .with_port(-1)
            .with_error_code(error.code())
            .with_error_message(Some(text(message))),
    });
    if version >= 4 {
        return Response::FindCoordinator(FindCoordinatorResponse::default().with_coordinators(found.collect()));
    }
    let one = found.next().unwrap_or_default();
    let response = FindCoordinatorResponse::default().with_error_code(one.error_code).with_node_id(one.node_id);
    let response = response.with_host(one.host).with_port(one.port);
    // In these versions, Kafka sends the name of the error code on success.
    let message = if one.error_code == 0 { Some(text("NONE")) } else { one.error_message };
    Response::FindCoordinator(if version >= 1 { response.with_error_message(message) } else { response })
}

fn find(
    cx: &Context<'_>,
    image: &MetadataImage,
    key_type: i8,
    key: &StrBytes,
) -> Result<Coordinator, (ErrorCode, &'static str)> {
    let (node, via) = (cx.node, cx.via);
    let (kind, resource) = match key_type {
        GROUP => (CoordinatorKind::Group, Resource::Group(key)),
        TRANSACTION => (CoordinatorKind::Transaction, Resource::TransactionalId(key)),
        SHARE if cx.version() >= 6 && is_share_key(key) => (CoordinatorKind::Share, Resource::Cluster),
        SHARE => return Err((ErrorCode::InvalidRequest, "expected version 6, and a key `group:topic id:partition`")),
        _ => return Err((ErrorCode::InvalidRequest, "this broker has no coordinators of this type")),
    };
    let operation = if kind == CoordinatorKind::Share { Operation::ClusterAction } else { Operation::Describe };
    cx.require(operation, resource).map_err(|error| (error, "not authorized"))?;
    let Some(topic) = image.topic_by_name(&TopicName::from(kind.topic())) else {
        create(node, None, vec![coordinators_topic(node, kind)]);
        return Err((ErrorCode::CoordinatorNotAvailable, "the coordinator's topic is being created"));
    };
    let partition = partition_of(key.as_str(), i32::try_from(topic.partitions.len()).unwrap_or(1));
    let leader = topic.partitions.get(&partition).and_then(|partition| partition.leader);
    let broker = leader.and_then(|leader: BrokerId| image.broker(leader)).filter(|broker| !broker.fenced);
    let address = broker.and_then(|broker| Some((broker.broker, endpoint(via, broker)?)));
    let Some((id, address)) = address else {
        return Err((ErrorCode::CoordinatorNotAvailable, "the coordinator's partition has no leader"));
    };
    let found = Coordinator::default().with_node_id(to_broker_id(Some(id))).with_host(text(&address.host));
    Ok(found.with_port(i32::from(address.port)).with_error_message(Some(text(""))))
}

fn is_share_key(key: &str) -> bool {
    matches!(key.rsplitn(3, ':').collect::<Vec<_>>()[..], [partition, topic, group] if partition.parse::<i32>().is_ok() && Uuid::parse(topic).is_some() && !group.is_empty())
}

/// Answers a request about one or several groups. `None` if a coordinator has stopped while it had the request.
pub(super) async fn coordinate(cx: &Context<'_>, request: Request) -> Option<Response> {
    let (node, client, version) = (cx.node, cx.client(), cx.version());
    if let Request::SyncGroup(body) = &request
        && version >= NAMES_PROTOCOL
        && (body.protocol_type.is_none() || body.protocol.is_none())
    {
        return Some(refused(&request, ErrorCode::InconsistentGroupProtocol));
    }
    if matches!(request, Request::ShareGroupHeartbeat(_) | Request::AlterShareGroupOffsets(_))
        && node.image().topic_by_name(&CoordinatorKind::Share.topic().into()).is_none()
    {
        create(node, None, vec![coordinators_topic(node, CoordinatorKind::Share)]);
    }
    let response = match request {
        Request::StreamsGroupHeartbeat(_) => Box::pin(streams_heartbeat(cx, &client, request)).await?,
        Request::ListGroups(body) => list(node, &client, version, &body).await?,
        Request::TxnOffsetCommit(body) => commit_in_transaction(node, &client, version, body).await?,
        mut request => {
            let parts = request.take_groups(&mut |_| false);
            if request.group().is_some() {
                return ask(node, &client, version, request).await;
            }
            let mut all = refused(&request, ErrorCode::None);
            for part in parts {
                let wants_all =
                    matches!(&part, Request::DescribeShareGroupOffsets(body) if body.groups[0].topics.is_none());
                let mut response = ask(node, &client, version, part).await?;
                if let Response::DescribeShareGroupOffsets(body) = &mut response {
                    Box::pin(shares::add_offsets(cx, body.groups.first_mut()?, wants_all)).await;
                }
                refusals::merge(&mut all, response);
            }
            add_operations(cx, &request, &mut all);
            all
        }
    };
    Some(response)
}

async fn streams_heartbeat(cx: &Context<'_>, client: &Client, request: Request) -> Option<Response> {
    let describe =
        StreamsGroupDescribeRequest { groups: vec![request.group()?.clone()], include_authorized_operations: false };
    let mut response = ask(cx.node, client, cx.version(), request).await?;
    if let Response::StreamsGroupHeartbeat(body) = &mut response
        && let Some(status) = body.status.iter_mut().find(|status| status.code == Status::MISSING_INTERNAL_TOPICS)
        && let Response::StreamsGroupDescribe(described) =
            ask(cx.node, client, 0, Request::StreamsGroupDescribe(describe)).await?
    {
        streams::create_topics(cx, described.groups.first()?, status).await;
    }
    Some(response)
}

/// Adds to the descriptions of groups what the caller may do with them (KIP-430).
fn add_operations(cx: &Context<'_>, request: &Request, response: &mut Response) {
    macro_rules! descriptions {
        ($($api:ident)*) => {$(
            if let (Request::$api(asked), Response::$api(body)) = (request, &mut *response) {
                for group in body.groups.iter_mut().filter(|group| group.error.is_none()) {
                    group.authorized_operations =
                        cx.operations(Resource::Group(group.group.as_str()), asked.include_authorized_operations);
                }
            }
        )*};
    }
    descriptions! { DescribeGroups ConsumerGroupDescribe ShareGroupDescribe StreamsGroupDescribe }
}

/// Commits offsets in a transaction. The coordinator of the transaction must know that it includes this group's partition.
async fn commit_in_transaction(
    node: &Arc<Node>,
    client: &Client,
    version: i16,
    body: TxnOffsetCommitRequest,
) -> Option<Response> {
    let producer = ProducerStamp { id: body.producer_id, epoch: body.producer_epoch, base_sequence: None };
    let (group, adds) = (body.group.clone(), version >= ADDS_PARTITION);
    let id = body.transactional_id.clone();
    let request = Request::TxnOffsetCommit(body);
    let Some((partition, coordinator)) = coordinator_of(node, &group) else {
        return Some(refused(&request, ErrorCode::NotCoordinator));
    };
    let verified = match transactions::verify_offsets(node, &id, producer, partition, adds).await {
        Ok(verified) => verified,
        Err(error) => {
            let error = match error {
                ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
                ErrorCode::NetworkException => ErrorCode::CoordinatorLoadInProgress,
                ErrorCode::NotLeaderOrFollower => ErrorCode::NotCoordinator,
                ErrorCode::TransactionAbortable if version < KNOWS_ABORTABLE => ErrorCode::InvalidTxnState,
                other => other,
            };
            return Some(refused(&request, error));
        }
    };
    let write = TransactionalWrite { has_own_epoch: adds, verified };
    coordinators::ask_in_transaction(&coordinator, client, version, request, Some((producer.id, write))).await
}

/// The groups that this broker coordinates. A tool asks every broker.
async fn list(node: &Arc<Node>, client: &Client, version: i16, body: &ListGroupsRequest) -> Option<Response> {
    let mut all = ListGroupsResponse { throttle_time_ms: 0, error: ErrorCode::None, groups: Vec::new() };
    for coordinator in node.groups.all() {
        let request = Request::ListGroups(body.clone());
        match coordinators::ask(&coordinator, client, version, request).await? {
            Response::ListGroups(response) if response.error.is_none() => all.groups.extend(response.groups),
            // This broker does not lead that partition.
            Response::ListGroups(response) if response.error == ErrorCode::NotCoordinator => {}
            Response::ListGroups(response) => all.error = response.error,
            _ => {}
        }
    }
    Some(Response::ListGroups(all))
}

/// Passes a request about one group to its coordinator.
async fn ask(node: &Arc<Node>, client: &Client, version: i16, request: Request) -> Option<Response> {
    match request.group().and_then(|group| coordinator_of(node, group)) {
        Some((_, coordinator)) => coordinators::ask(&coordinator, client, version, request).await,
        None => Some(refused(&request, ErrorCode::NotCoordinator)),
    }
}

/// The partition of `__consumer_offsets` that stores the group, and its coordinator on this broker.
fn coordinator_of(
    node: &Node,
    group: &GroupId,
) -> Option<(TopicIdPartition, mpsc::Sender<CoordinatorMessage<StateAnswer>>)> {
    let image = node.image();
    let topic = image.topic_by_name(&TopicName::from(CoordinatorKind::Group.topic()))?;
    let partition = partition_of(group.as_str(), i32::try_from(topic.partitions.len()).unwrap_or(1));
    Some((TopicIdPartition { topic: topic.id, partition }, node.groups.get(partition)?))
}
