//! Handlers for requests, one file for each family of APIs. Each converts a request, asks a driver, and converts the
//! answer.

mod acls;
mod admin;
mod alter_configs;
mod auto_create;
mod configs;
mod context;
mod fetch;
mod groups;
mod limits;
mod log_dirs;
mod metadata;
mod offsets;
mod produce;
mod quorum;
mod quotas;
mod reassignments;
mod refusals;
mod refused_batches;
mod rights;
mod segment_list;
mod shares;
mod streams;
mod transactional_produce;
mod transactions;
mod voters;

use crate::admission::Hold;
use crate::mailbox::replicas::{self, ReplicaMessage};
use crate::node::{ListenerKind, Node};
use crate::protocol::{controller_api, envelope};
use broker_core::controller::ControllerRequest;
use broker_core::metadata::{FEATURES, KRAFT_VERSION, MetadataImage, SHARE_GROUPS, STREAMS_GROUPS};
use broker_env::File;
use broker_types::{ErrorCode, TopicId, TopicName};
use broker_wire::messages::convert::text;
use broker_wire::messages::{
    EnvelopeRequest, EnvelopeResponse, Route, api_versions_response, encode_unsupported_version,
};
use broker_wire::{Request, Response, WireError, api_versions, encode_response};
use bytes::Bytes;
use limits::max_wait;
use std::sync::Arc;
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

/// Answers one request. `hold` is released once a driver has processed it.
pub(crate) async fn handle(cx: &Context<'_>, request: Request, hold: Hold) -> Reply {
    // Most are boxed, because otherwise every idle connection reserves memory for the largest of these futures.
    match request {
        Request::Produce(body) => produce::produce(cx, body, hold).await,
        Request::Fetch(body) if cx.via.kind == ListenerKind::Broker => Box::pin(fetch::fetch(cx, body, hold)).await,
        Request::Envelope(body) => {
            drop(hold);
            Box::pin(answer_envelope(cx, body)).await
        }
        request => {
            // The drivers behind these have queues of their own, and some requests wait long.
            drop(hold);
            Box::pin(answer_allowed(cx, request)).await
        }
    }
}

/// Answers the request inside as if its client had sent it. The quotas of that client do not hold up the broker.
async fn answer_envelope(cx: &Context<'_>, body: EnvelopeRequest) -> Reply {
    let (content, mut request) = (envelope::content(&body), Request::Envelope(body));
    if let Err(refusal) = rights::check(cx, &mut request) {
        return frame(cx, *refusal);
    }
    let Some((caller, header, inner)) = content else {
        return frame(cx, refusals::refused(&request, ErrorCode::InvalidRequest));
    };
    let usage = Usage::new(cx.node, 0);
    match answer_allowed(&Context::new(cx.node, cx.via, &header, &caller, &usage), inner).await {
        Reply::Frame(bytes) => {
            let body = EnvelopeResponse::default().with_response_data(Some(bytes.slice(envelope::PREFIX_BYTES..)));
            frame(cx, Response::Envelope(body))
        }
        other => other,
    }
}

/// Answers the parts of a request that rights and quotas allow, and refuses the others.
async fn answer_allowed(cx: &Context<'_>, mut request: Request) -> Reply {
    if !is_enabled(cx.node, &request) {
        return frame(cx, refusals::refused(&request, ErrorCode::UnsupportedVersion));
    }
    let mut refused = match cx.has_authorizer().then(|| rights::check(cx, &mut request)).transpose() {
        Ok(refused) => refused.unwrap_or_default(),
        Err(refusal) => return frame(cx, controller_api::for_version(cx.version(), *refusal)),
    };
    if let Err(error) = limits::apply(cx, &mut request) {
        return frame(cx, refusals::refused(&request, error));
    }
    refused.extend(segment_list::refuse_deletion(cx.node, &mut request));
    if cx.via.kind == ListenerKind::Controller {
        refused.extend(quotas::limit_mutations(cx, &mut request).await);
    }
    refused.extend(alter_configs::refuse_invalid(cx, &mut request).await);
    let whole_groups = rights::whole_groups(&request);
    let mut response = match request.route() {
        // The controller would write a record to confirm even an empty answer.
        _ if !refused.is_empty() && refusals::changes_nothing(&request) => {
            Ok(refusals::refused(&request, ErrorCode::None))
        }
        Route::Transaction => transactions::coordinate(cx, request).await.ok_or("coordinator-stopped"),
        Route::ShareLeader => Box::pin(shares::fetch(cx, request)).await.ok_or("stopping"),
        Route::ShareState => Ok(Box::pin(shares::state(cx.node, request)).await),
        Route::Group => groups::coordinate(cx, request).await.ok_or("coordinator-stopped"),
        _ => answer(cx, request).await.ok_or("api-not-served"),
    };
    if let Ok(response) = &mut response {
        if cx.has_authorizer() {
            rights::hide(cx, response, &whole_groups);
        }
        refused.into_iter().for_each(|part| refusals::merge(response, part));
    }
    response.map_or_else(Reply::Close, |response| frame(cx, response))
}

/// Whether the cluster has the feature that a request needs.
fn is_enabled(node: &Node, request: &Request) -> bool {
    use broker_wire::ApiKey::*;
    let has = |feature: &str| node.metadata.borrow().features().get(feature).is_some_and(|level| *level > 0);
    match request.api_key() {
        ShareGroupHeartbeat
        | ShareGroupDescribe
        | ShareFetch
        | ShareAcknowledge
        | DescribeShareGroupOffsets
        | AlterShareGroupOffsets
        | DeleteShareGroupOffsets => has(SHARE_GROUPS),
        StreamsGroupHeartbeat | StreamsGroupDescribe => {
            has(STREAMS_GROUPS) && node.config.settings.group_protocols.iter().any(|name| name == "streams")
        }
        _ => true,
    }
}

async fn answer(cx: &Context<'_>, request: Request) -> Option<Response> {
    let (node, header, kind) = (cx.node, cx.header, cx.via.kind);
    Some(match request {
        // The gate of a listener with SASL has answered those that it expects.
        Request::SaslHandshake(_) | Request::SaslAuthenticate(_) => {
            refusals::refused(&request, ErrorCode::IllegalSaslState)
        }
        Request::ListOffsets(body) => offsets::list_offsets(node, header.api_version, body).await,
        Request::OffsetForLeaderEpoch(body) => offsets::offset_for_leader_epoch(node, body).await,
        Request::DeleteRecords(body) => offsets::delete_records(node, body).await,
        Request::ApiVersions(_) => api_versions(node, kind, header.api_version),
        Request::Metadata(body) => metadata::metadata(cx, &body),
        Request::DescribeCluster(body) => metadata::describe_cluster(cx, &body),
        Request::DescribeTopicPartitions(body) => metadata::describe_topic_partitions(cx, &body),
        Request::ListPartitionReassignments(body) => reassignments::list(node, &body),
        Request::DescribeAcls(_) | Request::CreateAcls(_) | Request::DeleteAcls(_) if !cx.has_authorizer() => {
            acls::disabled(&request)
        }
        Request::DescribeAcls(body) => acls::describe(node, &body),
        Request::DescribeUserScramCredentials(body) => acls::describe_credentials(node, &body),
        Request::DescribeClientQuotas(body) => quotas::describe(node, &body),
        Request::DescribeConfigs(body) => configs::describe(node, &body),
        Request::ListConfigResources(body) => configs::list_resources(node, header.api_version, &body),
        Request::DescribeLogDirs(body) => log_dirs::describe(node, body).await,
        Request::AlterReplicaLogDirs(body) => log_dirs::alter(node, &body).await,
        Request::FindCoordinator(body) => groups::find_coordinator(cx, body),
        Request::InitProducerId(_) => admin::init_producer_id(node).await,
        Request::WriteTxnMarkers(body) => transactions::markers(node, &body).await,
        Request::DescribeProducers(body) => transactions::describe_producers(node, &body).await,
        Request::DescribeQuorum(body) => quorum::describe(cx, body).await,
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
        request @ (Request::AddRaftVoter(_) | Request::RemoveRaftVoter(_) | Request::UpdateRaftVoter(_)) => {
            voters::change(cx, request).await
        }
        request => match controller_api::to_controller(&request) {
            Some(Ok(ControllerRequest::UpdateFeatures { updates, validate_only }))
                if kind == ListenerKind::Controller && updates.iter().any(|one| *one.name == *KRAFT_VERSION.name) =>
            {
                controller_api::to_response(&request, voters::update_features(node, updates, validate_only).await)
            }
            Some(asked) => {
                let response = admin::ask_controller(cx, request, asked).await;
                controller_api::for_version(header.api_version, response)
            }
            None => return None,
        },
    })
}

/// Counts the work of a client against its quota. Returns how long it must wait, which is at least `ms`.
fn throttle_time(cx: &Context<'_>, ms: i32) -> i32 {
    cx.count_time();
    cx.usage.delay_by(ms)
}

fn frame(cx: &Context<'_>, mut response: Response) -> Reply {
    if let Some(ms) = response.throttle_time_ms().filter(|_| !cx.is_from_node()) {
        *ms = throttle_time(cx, *ms);
    }
    match encode_response(cx.version(), cx.header.correlation_id, &response) {
        Ok(bytes) => Reply::Frame(bytes),
        Err(error) => {
            tracing::error!(%error, "cannot encode the response");
            Reply::Close("unencodable-answer")
        }
    }
}

pub(crate) use auto_create::create_topic;
pub(crate) use context::{Context, Link, Usage};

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

pub(crate) fn api_versions(node: &Node, kind: ListenerKind, version: i16) -> Response {
    let mut response = api_versions::response(kind);
    if version >= 3 {
        let image = node.metadata.borrow();
        // Older clients take a minimum of 0 for an error (KAFKA-17011).
        let features = FEATURES.iter().chain([&KRAFT_VERSION]).filter(|feature| feature.min > 0 || version >= 4);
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
