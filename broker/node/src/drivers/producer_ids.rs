//! Producer ids, which each broker takes from blocks that the controller assigns to it (KIP-730).

use super::forward::forward;
use crate::node::Node;
use crate::protocol::controller_api;
use broker_core::controller::Refusal;
use broker_types::ProducerId;
use broker_wire::messages::convert::to_broker_epoch;
use broker_wire::messages::{AllocateProducerIdsRequest, BrokerId};
use broker_wire::{Request, Response};
use std::sync::Arc;

/// Returns an unused producer id; `None` if the controller did not assign a block in time.
pub(crate) async fn next(node: &Arc<Node>) -> Option<ProducerId> {
    let mut block = node.producer_ids.lock().await;
    if block.is_none_or(|(next, end)| next >= end) {
        let request = Request::AllocateProducerIds(
            AllocateProducerIdsRequest::default()
                .with_broker_id(BrokerId(node.config.node_id.0))
                .with_broker_epoch(to_broker_epoch(*node.broker_epoch.borrow())),
        );
        let version = controller_api::version(&request);
        let failed =
            |error| controller_api::refused(&Request::AllocateProducerIds(Default::default()), &Refusal::from(error));
        match forward(node, None, version, request, false, failed).await {
            Response::AllocateProducerIds(body) if body.error_code == 0 => {
                let first = body.producer_id_start.0;
                *block = Some((first, first + i64::from(body.producer_id_len)));
            }
            _ => return None,
        }
    }
    let (next, _) = block.as_mut()?;
    *next += 1;
    Some(ProducerId(*next - 1))
}
