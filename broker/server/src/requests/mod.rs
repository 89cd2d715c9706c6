//! Handlers for requests, one file for each family of APIs. Each converts a request, asks a driver, and converts the
//! answer.

mod acls;
mod admin;
mod auto_create;
mod configs;
mod fetch;
pub(crate) mod groups;
mod log_dirs;
mod metadata;
mod offsets;
mod produce;
mod quorum;
mod reassignments;
mod transactional_produce;
mod transactions;
mod voters;

use crate::admission::Hold;
use crate::mailbox::replicas::{self, ReplicaMessage};
use crate::node::{ListenerKind, Node, Via};
use crate::protocol::controller_api;
use broker_core::controller::ControllerRequest;
use broker_core::coordinator::Client;
use broker_core::metadata::{FEATURES, KRAFT_VERSION, MetadataImage};
use broker_env::File;
use broker_types::{ErrorCode, TopicId, TopicName};
use broker_wire::messages::convert::text;
use broker_wire::messages::{api_versions_response, encode_unsupported_version};
use broker_wire::{Request, RequestHeader, Response, WireError, api_versions, encode_response};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// The answer to a request.
pub(crate) enum Reply {
    /// One frame in one piece.
    Frame(Bytes),
    /// One frame in several pieces, in order.
    Parts(Vec<ReplyPart>),
    /// No response: acks=0.
    Nothing,
    /// Close the connection for this reason.
    Close(&'static str),
}

/// A piece of a frame.
pub(crate) enum ReplyPart {
    /// Bytes in memory.
    Bytes(Bytes),
    /// Bytes of a file.
    File { file: Arc<dyn File>, position: u64, len: usize },
}

/// Answers one request. `client` is its sender, if a coordinator answers. `hold` is released once a driver has processed
/// the request.
pub(crate) async fn handle(
    node: &Arc<Node>,
    via: &Via,
    header: &RequestHeader,
    request: Request,
    client: Option<Client>,
    hold: Hold,
) -> Reply {
    // Most are boxed, because otherwise every idle connection reserves memory for the largest of these futures.
    match request {
        Request::Produce(body) => produce::produce(node, header, body, hold).await,
        Request::Fetch(body) if via.kind == ListenerKind::Broker => {
            Box::pin(fetch::fetch(node, header, body, hold)).await
        }
        request => {
            // The drivers behind these have queues of their own, and some requests wait long.
            drop(hold);
            match client {
                Some(client) => Box::pin(coordinate(node, header, request, client)).await,
                None => Box::pin(answer(node, via, header, request)).await,
            }
        }
    }
}

async fn coordinate(node: &Arc<Node>, header: &RequestHeader, request: Request, client: Client) -> Reply {
    let answer = if request.is_about_transactions() {
        transactions::coordinate(node, client, header.api_version, request).await
    } else {
        groups::coordinate(node, client, header.api_version, request).await
    };
    match answer {
        Some(response) => frame(header, &response),
        None => Reply::Close("coordinator-stopped"),
    }
}

async fn answer(node: &Arc<Node>, via: &Via, header: &RequestHeader, request: Request) -> Reply {
    let kind = via.kind;
    let response = match request {
        Request::ListOffsets(body) => offsets::list_offsets(node, header.api_version, body).await,
        Request::OffsetForLeaderEpoch(body) => offsets::offset_for_leader_epoch(node, body).await,
        Request::DeleteRecords(body) => offsets::delete_records(node, body).await,
        Request::ApiVersions(_) => api_versions(node, kind, header),
        Request::Metadata(body) => metadata::metadata(node, via, header, body).await,
        Request::DescribeCluster(body) => metadata::describe_cluster(node, via, &body),
        Request::DescribeTopicPartitions(body) => metadata::describe_topic_partitions(node, via, &body),
        Request::ListPartitionReassignments(body) => reassignments::list(node, &body),
        Request::DescribeAcls(_) => acls::describe(),
        Request::CreateAcls(body) => acls::create(&body),
        Request::DeleteAcls(body) => acls::delete(&body),
        Request::DescribeConfigs(body) => configs::describe(node, &body),
        Request::ListConfigResources(body) => configs::list_resources(node, header.api_version, &body),
        Request::DescribeLogDirs(body) => log_dirs::describe(node, body).await,
        Request::AlterReplicaLogDirs(body) => log_dirs::alter(node, &body).await,
        Request::FindCoordinator(body) => groups::find_coordinator(node, via, header.api_version, body).await,
        Request::InitProducerId(_) => admin::init_producer_id(node).await,
        Request::WriteTxnMarkers(body) => transactions::markers(node, &body).await,
        Request::DescribeProducers(body) => transactions::describe_producers(node, &body).await,
        Request::DescribeQuorum(body) => quorum::describe(node, kind, header.api_version, body).await,
        // Kafka reads the key only on the controller. Here it also protects topics if only the brokers have it.
        request @ Request::DeleteTopics(_) if !node.config.settings.delete_topics => {
            let error =
                if header.api_version < 3 { ErrorCode::InvalidRequest } else { ErrorCode::TopicDeletionDisabled };
            controller_api::refused(&request, &error.into())
        }
        request @ (Request::Vote(_)
        | Request::BeginQuorumEpoch(_)
        | Request::EndQuorumEpoch(_)
        | Request::Fetch(_)
        | Request::FetchSnapshot(_)) => quorum::peer(node, header.api_version, request).await,
        request @ (Request::AddRaftVoter(_) | Request::RemoveRaftVoter(_)) => {
            voters::change(node, kind, header.api_version, request).await
        }
        request => match controller_api::to_controller(&request) {
            Some(Ok(ControllerRequest::UpdateFeatures { updates, validate_only }))
                if kind == ListenerKind::Controller && updates.iter().any(|one| *one.name == *KRAFT_VERSION.name) =>
            {
                controller_api::to_response(&request, voters::update_features(node, updates, validate_only).await)
            }
            Some(asked) => {
                let response = admin::ask_controller(node, kind, header.api_version, request, asked).await;
                controller_api::for_version(header.api_version, response)
            }
            None => return Reply::Close("api-not-served"),
        },
    };
    frame(header, &response)
}

fn frame(header: &RequestHeader, response: &Response) -> Reply {
    match encode_response(header.api_version, header.correlation_id, response) {
        Ok(bytes) => Reply::Frame(bytes),
        Err(error) => {
            tracing::error!(%error, "cannot encode the response");
            Reply::Close("unencodable-answer")
        }
    }
}

pub(crate) use auto_create::create_topic;

/// Answers bytes that are not a valid request. ApiVersions of an unknown version gets the supported versions (KIP-511);
/// anything else closes the connection.
pub(crate) fn undecodable(error: &WireError) -> Reply {
    match error.api_versions_fallback().map(encode_unsupported_version) {
        Some(Ok(bytes)) => Reply::Frame(bytes),
        _ => Reply::Close(error.reason()),
    }
}

/// Finds a topic by id if the request has one, otherwise by name.
fn resolve(image: &MetadataImage, name: &TopicName, id: Option<TopicId>) -> Result<TopicId, ErrorCode> {
    match id {
        Some(id) => image.topic(id).map(|topic| topic.id).ok_or(ErrorCode::UnknownTopicId),
        None => image.topic_by_name(name).map(|topic| topic.id).ok_or(ErrorCode::UnknownTopicOrPartition),
    }
}

async fn ask_replicas<T>(
    node: &Node,
    message: impl FnOnce(oneshot::Sender<T>) -> ReplicaMessage,
) -> Result<T, ErrorCode> {
    replicas::ask(node.replicas.as_ref().ok_or(ErrorCode::NotLeaderOrFollower)?, message).await
}

/// How long a request may wait: as long as the client wants, but not longer than an idle connection stays open.
fn max_wait(node: &Node, wire_ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(wire_ms).unwrap_or(0)).min(node.config.settings.connections_max_idle)
}

fn api_versions(node: &Node, kind: ListenerKind, header: &RequestHeader) -> Response {
    let mut response = api_versions::response(kind);
    if header.api_version >= 3 {
        let image = node.metadata.borrow();
        // Older clients take a minimum of 0 for an error (KAFKA-17011).
        let features =
            FEATURES.iter().chain([&KRAFT_VERSION]).filter(|feature| feature.min > 0 || header.api_version >= 4);
        let features = features.map(|feature| {
            api_versions_response::SupportedFeatureKey::default()
                .with_name(text(feature.name))
                .with_min_version(feature.min)
                .with_max_version(feature.max)
        });
        response.supported_features = features.collect();
        response.finalized_features_epoch = image.last_offset().map_or(-1, |offset| offset.0);
        let quorum = node.controllers.is_upgraded().then_some((KRAFT_VERSION.name, &1));
        response.finalized_features = (image.features().iter().map(|(name, level)| (&**name, level)))
            .chain(quorum)
            .map(|(name, level)| {
                api_versions_response::FinalizedFeatureKey::default()
                    .with_name(text(name))
                    .with_min_version_level(*level)
                    .with_max_version_level(*level)
            })
            .collect();
    }
    Response::ApiVersions(response)
}
