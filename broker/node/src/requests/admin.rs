//! Requests for the active controller, and producer ids.

use super::Context;
use crate::drivers::forward::forward;
use crate::drivers::producer_ids;
use crate::mailbox::quorum::QuorumMessage;
use crate::node::{ListenerKind, Node};
use crate::protocol::controller_api;
use broker_core::controller::{ControllerRequest, ControllerResponse, Refusal};
use broker_types::ErrorCode;
use broker_wire::messages::{InitProducerIdResponse, ProducerId};
use broker_wire::{Request, Response};
use std::sync::Arc;
use tokio::sync::oneshot;

/// Passes on a request for the active controller: from a controller to its own state machine, from a broker to the active
/// controller.
pub(super) async fn ask_controller(
    cx: &Context<'_>,
    request: Request,
    asked: Result<ControllerRequest, ErrorCode>,
) -> Response {
    let (node, kind, version) = (cx.node, cx.via.kind, cx.version());
    let asked = match asked {
        Ok(asked) => asked,
        Err(error) => return controller_api::refused(&request, &error.into()),
    };
    let once = asked.changes_topics();
    // Version 0 of ElectLeaders has no field for NOT_CONTROLLER.
    let version = if let Request::ElectLeaders(_) = request { controller_api::version(&request) } else { version };
    if kind == ListenerKind::Broker {
        let again = request.clone();
        return forward(node, cx.forwarded(), version, request, once, |error| {
            controller_api::refused(&again, &error.into())
        })
        .await;
    }
    controller_api::to_response(&request, ask_own_controller(node, asked).await)
}

pub(super) async fn ask_own_controller(node: &Node, request: ControllerRequest) -> Result<ControllerResponse, Refusal> {
    // If the driver ends while it has the request, its records may still be committed.
    let lost = if request.changes_topics() { ErrorCode::RequestTimedOut } else { ErrorCode::NotController };
    let (reply, answer) = oneshot::channel();
    node.quorum.send(QuorumMessage::Controller { request, reply }).await.map_err(|_| ErrorCode::NotController)?;
    answer.await.unwrap_or_else(|_| Err(lost.into()))
}

/// InitProducerId for idempotent producers.
pub(super) async fn init_producer_id(node: &Arc<Node>) -> Response {
    let body = match producer_ids::next(node).await {
        Some(id) => InitProducerIdResponse::default().with_producer_id(ProducerId(id.0)).with_producer_epoch(0),
        // Like Kafka, answer with an error that makes every client retry.
        None => InitProducerIdResponse::default()
            .with_error_code(ErrorCode::CoordinatorLoadInProgress.code())
            .with_producer_id(ProducerId(-1))
            .with_producer_epoch(-1),
    };
    Response::InitProducerId(body)
}
