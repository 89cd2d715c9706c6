//! Requests between the nodes of the metadata quorum, and DescribeQuorum.

use super::Context;
use crate::drivers::forward::forward;
use crate::mailbox::quorum::QuorumMessage;
use crate::node::{ListenerKind, Node};
use crate::protocol::snapshot_api::{self, ChunkRequest};
use crate::protocol::{leader_address, quorum_api};
use crate::storage::SnapshotFiles;
use broker_core::raft::{LeaderAndEpoch, RaftRole, ReplicaDescription};
use broker_types::{ErrorCode, MonoTime};
use broker_wire::messages::convert::{to_broker_id, to_optional_uuid};
use broker_wire::messages::{BrokerId, DescribeQuorumRequest, DescribeQuorumResponse, describe_quorum_response};
use broker_wire::{Request, Response};
use bytes::Bytes;
use std::cmp::Ordering;
use std::sync::Arc;
use tokio::sync::oneshot;

pub(super) async fn peer(node: &Arc<Node>, version: i16, request: Request) -> Response {
    if let Request::FetchSnapshot(body) = &request {
        let asked = match snapshot_api::from_wire(body, &node.config.cluster_id) {
            Ok(asked) => asked,
            Err(refusal) => return *refusal,
        };
        let current = *node.leader.borrow();
        return snapshot_api::response(&asked, current, read_snapshot(node, &asked, current).await);
    }
    let asked = match quorum_api::from_wire(&request, &node.config.cluster_id) {
        Ok(asked) => asked,
        Err(error) => return quorum_api::refused(&request, error),
    };
    leader_address::read_request(&node.controllers, &request);
    let (reply, answer) = oneshot::channel();
    if node.quorum.send(QuorumMessage::Peer { request: asked, reply }).await.is_err() {
        return quorum_api::refused(&request, ErrorCode::BrokerNotAvailable);
    }
    match answer.await {
        Ok((response, records)) => {
            let mut response = quorum_api::reply_to_wire(&response, records);
            leader_address::add_to_response(&node.controllers, version, &request, &mut response);
            response
        }
        Err(_) => quorum_api::refused(&request, ErrorCode::BrokerNotAvailable),
    }
}

/// Snapshots never change, so the connection reads them itself.
async fn read_snapshot(node: &Node, asked: &ChunkRequest, current: LeaderAndEpoch) -> Result<(u64, Bytes), ErrorCode> {
    match asked.epoch.cmp(&current.epoch) {
        Ordering::Less => return Err(ErrorCode::FencedLeaderEpoch),
        Ordering::Greater => return Err(ErrorCode::UnknownLeaderEpoch),
        Ordering::Equal if current.leader != Some(node.config.node_id) => return Err(ErrorCode::NotLeaderOrFollower),
        Ordering::Equal => {}
    }
    let files = SnapshotFiles { dir: node.config.metadata_partition_dir() };
    let len = i64::from(asked.max_bytes).min(node.config.settings.quorum_fetch_snapshot_max_bytes);
    let position = u64::try_from(asked.position).unwrap_or(u64::MAX);
    let read = files.read_chunk(node.env.disk(), asked.id, position, usize::try_from(len).unwrap_or(0)).await;
    let (size, bytes) = read.map_err(|error| error.code())?.ok_or(ErrorCode::SnapshotNotFound)?;
    if position < size { Ok((size, bytes)) } else { Err(ErrorCode::PositionOutOfRange) }
}

/// Only the leader can answer DescribeQuorum. A broker forwards the request to it.
pub(super) async fn describe(cx: &Context<'_>, body: DescribeQuorumRequest) -> Response {
    let (node, kind, version) = (cx.node, cx.via.kind, cx.version());
    if kind == ListenerKind::Broker {
        let request = Request::DescribeQuorum(body);
        return forward(node, cx.forwarded(), version, request, false, |error| described(version, error, None, node))
            .await;
    }
    let (reply, answer) = oneshot::channel();
    let sent = node.quorum.send(QuorumMessage::Describe { reply }).await.is_ok();
    match if sent { answer.await.ok() } else { None } {
        Some(description) if description.role == RaftRole::Leader => {
            described(version, ErrorCode::None, Some(description), node)
        }
        _ => described(version, ErrorCode::NotLeaderOrFollower, None, node),
    }
}

fn described(
    version: i16,
    error: ErrorCode,
    description: Option<broker_core::raft::QuorumDescription>,
    node: &Node,
) -> Response {
    let now = node.env.mono();
    let wall = node.env.wall().0;
    let when = |time: Option<MonoTime>| {
        time.map_or(-1, |time| wall - i64::try_from(now.since(time).as_millis()).unwrap_or(i64::MAX))
    };
    let state = |one: &ReplicaDescription| {
        describe_quorum_response::ReplicaState::default()
            .with_replica_id(BrokerId(one.replica.id.0))
            .with_replica_directory_id(to_optional_uuid(one.replica.directory))
            .with_log_end_offset(quorum_api::described_end(one.log_end))
            .with_last_fetch_timestamp(when(one.last_fetch))
            .with_last_caught_up_timestamp(when(one.last_caught_up))
    };
    let mut partition = describe_quorum_response::PartitionData::default()
        .with_error_code(error.code())
        .with_error_message(None)
        .with_leader_id(BrokerId(-1));
    if let Some(description) = &description {
        partition = partition
            .with_leader_id(to_broker_id(description.current.leader))
            .with_leader_epoch(quorum_api::described_epoch(description.current))
            .with_high_watermark(description.high_watermark.0)
            .with_current_voters(description.voters.iter().map(state).collect())
            .with_observers(description.observers.iter().map(state).collect());
    }
    // Version 2 added them (KIP-853).
    let voters = if version >= 2 { node.controllers.voters() } else { Vec::new() };
    let nodes = voters.iter().map(|voter| {
        describe_quorum_response::Node::default().with_node_id(BrokerId(voter.id.0)).with_listeners(vec![
            describe_quorum_response::Listener::default()
                .with_name(broker_wire::messages::convert::text(&node.controllers.listener(voter).name))
                .with_host(broker_wire::messages::convert::text(&voter.host))
                .with_port(voter.port),
        ])
    });
    let topic = describe_quorum_response::TopicData::default()
        .with_topic_name(broker_wire::messages::TopicName(broker_wire::messages::StrBytes::from_static_str(
            quorum_api::METADATA_TOPIC,
        )))
        .with_partitions(vec![partition]);
    Response::DescribeQuorum(
        DescribeQuorumResponse::default().with_error_message(None).with_topics(vec![topic]).with_nodes(nodes.collect()),
    )
}
