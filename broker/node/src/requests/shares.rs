//! Requests about share groups that the group coordinator does not answer, or not alone.

use super::metadata::endpoint;
use super::refusals::{merge, refused};
use super::{Context, offsets};
use crate::drivers::share_state;
use crate::mailbox::peers;
use crate::mailbox::shares::ShareMessage;
use crate::node::Node;
use broker_core::authorizer::{Operation, Resource};
use broker_core::quota::Kind;
use broker_core::share::leader::{ConnectionId, Input, ShareRequest};
use broker_types::lean::LeanSet;
use broker_types::{CoordinatorKind, ErrorCode, Offset, TopicIdPartition, Uuid};
use broker_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest};
use broker_wire::messages::share::*;
use broker_wire::messages::share_state::{ReadShareGroupStateSummaryRequest, StateQuery};
use broker_wire::{Request, Response};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::oneshot;

/// ShareFetch and ShareAcknowledge. `None` if the broker stops.
pub(super) async fn fetch(cx: &Context<'_>, request: Request) -> Option<Response> {
    let is_fetch = matches!(request, Request::ShareFetch(_));
    let body = match request {
        Request::ShareFetch(body) => body,
        Request::ShareAcknowledge(ShareAcknowledgeRequest { group, member, session_epoch, renews, topics }) => {
            ShareFetchRequest { group, member, session_epoch, renews, topics, ..Default::default() }
        }
        _ => return None,
    };
    let (max_wait, (reply, answer)) = (body.max_wait, oneshot::channel());
    let request = ShareRequest { connection: connection(cx)?, rights: cx.rights(), is_fetch, body };
    cx.node.shares.send(ShareMessage::Request(request, reply)).await.ok()?;
    let mut response = answer.await.ok()?;
    // Clients ask again at once.
    if response.error == ErrorCode::ShareSessionLimitReached {
        cx.node.env.sleep(max_wait).await;
    }
    add_leaders(cx, &mut response);
    if is_fetch {
        cx.charge(
            Kind::FetchedBytes,
            OfTopic::entries(&response.topics).map(|(_, result)| result.records.len()).sum::<usize>() as f64,
        );
        return Some(Response::ShareFetch(response));
    }
    let ShareFetchResponse { throttle_time_ms, error, error_message, lock_duration, topics, endpoints } = response;
    let topics = OfTopic::list(OfTopic::entries(&topics).map(|(topic, result)| {
        let SharedPartition { partition, acknowledge_error: error, current_leader, .. } = result.clone();
        (topic, AcknowledgeResult { partition, error, error_message: None, current_leader })
    }));
    Some(Response::ShareAcknowledge(ShareAcknowledgeResponse {
        throttle_time_ms,
        error,
        error_message,
        lock_duration,
        topics,
        endpoints,
    }))
}

/// Identifies the connection of a request, and has its end reported.
fn connection(cx: &Context<'_>) -> Option<ConnectionId> {
    let (id, _) = cx.link?.shares.get_or_init(|| {
        let id = ConnectionId(cx.node.share_connections.fetch_add(1, Ordering::Relaxed));
        let (shares, (open, closed)) = (cx.node.shares.clone(), oneshot::channel());
        cx.node.env.go("share-connection", async move {
            let _ = closed.await;
            let _ = shares.send(ShareMessage::Input(Input::Closed(id), Bytes::new())).await;
        });
        (id, open)
    });
    Some(*id)
}

/// Names the leaders of the partitions that this broker does not lead (KIP-951).
fn add_leaders(cx: &Context<'_>, response: &mut ShareFetchResponse) {
    let (image, mut leaders) = (cx.node.image(), LeanSet::new());
    for of in &mut response.topics {
        for result in of
            .partitions
            .iter_mut()
            .filter(|result| [result.error, result.acknowledge_error].contains(&ErrorCode::NotLeaderOrFollower))
        {
            let known = image.partition(TopicIdPartition { topic: of.topic, partition: result.partition });
            let leader = known.and_then(|known| Some((known.leader?, known.leader_epoch)));
            result.current_leader = leader
                .map_or(CurrentLeader { id: -1, epoch: -1 }, |(id, epoch)| CurrentLeader { id: id.0, epoch: epoch.0 });
            leaders.extend(leader.map(|(id, _)| id));
        }
    }
    response.endpoints.extend(leaders.into_iter().filter_map(|node| {
        let broker = image.broker(node)?;
        let address = endpoint(cx.via, broker)?;
        Some(NodeEndpoint { node, host: address.host.clone(), port: address.port.into(), rack: broker.rack.clone() })
    }));
}

/// A request of a broker to the share coordinators of this one.
pub(super) async fn state(node: &Node, mut request: Request) -> Response {
    let parts = request.take_share_partitions();
    let mut all = refused(&request, ErrorCode::None);
    for (key, part) in parts {
        merge(&mut all, share_state::ask_own(node, &key, &part).await);
    }
    all
}

/// Adds the start offsets and lags to the partitions that the group coordinator has listed.
pub(super) async fn add_offsets(cx: &Context<'_>, listed: &mut ShareOffsets, wants_all: bool) {
    let (node, group) = (cx.node, listed.group.clone());
    listed.topics.retain(|topic| !wants_all || cx.allows(Operation::Describe, Resource::Topic(topic.name.as_str())));
    let mut wanted = Vec::new();
    for TopicShareOffsets { name, topic, partitions } in &mut listed.topics {
        if let Err(error) = cx.require(Operation::Describe, Resource::Topic(name.as_str())) {
            *topic = Uuid::ZERO;
            partitions.iter_mut().for_each(|result| result.error = error);
        }
        let with_ids = partitions
            .iter_mut()
            .map(|result| (TopicIdPartition { topic: *topic, partition: result.partition }, result));
        wanted.extend(with_ids.filter(|(id, _)| node.image().partition(*id).is_some()));
    }
    // Without that topic, no group has offsets.
    if node.image().topic_by_name(&CoordinatorKind::Share.topic().into()).is_none() {
        return;
    }
    let topics = OfTopic::list(
        wanted.iter().map(|(id, _)| (id.topic, StateQuery { partition: id.partition, leader_epoch: None })),
    );
    let mut request = Request::ReadShareGroupStateSummary(ReadShareGroupStateSummaryRequest { group, topics });
    let summaries = share_state::ask_all(node, request.take_share_partitions()).await;
    let lags: Vec<_> = wanted
        .into_iter()
        .zip(summaries)
        .map(|((id, result), summary)| add_offset(node, id, summary, result))
        .collect();
    stream::iter(lags).buffer_unordered(16).count().await;
}

async fn add_offset(node: &Arc<Node>, id: TopicIdPartition, summary: Response, result: &mut ShareOffset) {
    let Response::ReadShareGroupStateSummary(body) = summary else { return };
    let Some(summary) = body.topics.first().and_then(|of| of.partitions.first()) else { return };
    (result.error, result.start, result.leader_epoch) = (summary.error, summary.start, summary.leader_epoch);
    if let Some((start, settled)) = summary.start.zip(summary.settled) {
        match high_watermark(node, id).await {
            Some(end) => result.lag = Some((end - start).saturating_sub(settled.into())),
            None => result.error = ErrorCode::LeaderNotAvailable,
        }
    }
}

async fn high_watermark(node: &Arc<Node>, id: TopicIdPartition) -> Option<Offset> {
    const VERSION: i16 = 7;
    let image = node.image();
    let latest = ListOffsetsPartition { partition: id.partition, current_leader_epoch: None, timestamp: -1 };
    let (body, leader) =
        (ListOffsetsRequest::one(-1, 0, image.topic(id.topic)?.name.clone(), latest), image.partition(id)?.leader?);
    let response = match leader == node.config.node_id {
        true => offsets::list_offsets(node, VERSION, body).await,
        false => peers::ask(&node.peers, leader, VERSION, Request::ListOffsets(body)).await.ok()?,
    };
    let Response::ListOffsets(body) = response else { return None };
    body.topics.first()?.partitions.first()?.offset
}
