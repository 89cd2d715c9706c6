//! Requests to the other replicas of the metadata log.

use crate::drivers::channel::Channel;
use crate::mailbox::quorum::QuorumMessage;
use crate::node::Node;
use crate::protocol::{leader_address, quorum_api};
use broker_core::raft::{self, SendId};
use broker_types::NodeId;
use broker_types::lean::LeanMap;
use bytes::Bytes;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Each peer has two connections, so that a fetch that waits at the leader does not delay a vote.
#[derive(Default)]
pub(super) struct Peers(LeanMap<(NodeId, bool), mpsc::Sender<(SendId, raft::Request)>>);

impl Peers {
    /// Returns `false` if the peer's address is unknown, or too many requests wait for it.
    pub(super) fn send(&mut self, node: &Arc<Node>, to: NodeId, id: SendId, request: raft::Request) -> bool {
        let key = (to, matches!(request, raft::Request::Fetch(_)));
        if !self.0.contains_key(&key) && node.controllers.address(to).is_some() {
            let (sender, requests) = mpsc::channel(16);
            node.env.go("quorum-channel", run(node.clone(), to, requests));
            self.0.insert(key, sender);
        }
        self.0.get(&key).is_some_and(|sender| sender.try_send((id, request)).is_ok())
    }
}

/// Sends requests to one peer, one at a time, and returns the responses to the driver.
async fn run(node: Arc<Node>, peer: NodeId, mut requests: mpsc::Receiver<(SendId, raft::Request)>) {
    let mut channel = None;
    while let Some((id, request)) = requests.recv().await {
        let answer = ask(&node, peer, &mut channel, &request).await;
        if node.quorum.send(QuorumMessage::Answer { from: peer, id, answer }).await.is_err() {
            return;
        }
    }
}

async fn ask(
    node: &Node,
    peer: NodeId,
    channel: &mut Option<Channel>,
    request: &raft::Request,
) -> Option<(raft::Response<()>, Bytes)> {
    let (config, address) = (&node.config, node.controllers.address(peer)?);
    channel.take_if(|channel| !channel.leads_to(&address.host, address.port));
    let name = || format!("raft-client-{}", config.node_id);
    let channel = channel.get_or_insert_with(|| {
        Channel::new(node.env.clone(), &node.security.to_controllers, name(), address.host.clone(), address.port)
    });
    let max_bytes = i32::try_from(config.settings.quorum_fetch_max_bytes).unwrap_or(i32::MAX);
    let mut message = quorum_api::to_wire(request, &config.cluster_id, peer, max_bytes);
    leader_address::add_to_request(&node.controllers, &mut message);
    let asked = channel.ask(message.api_key().versions().max, &message, config.settings.quorum_request_timeout);
    let response = asked
        .await
        .inspect_err(|error| {
            tracing::debug!(%peer, %error, "quorum request failed");
            node.controllers.failed(&address);
        })
        .ok()?;
    leader_address::read_response(&node.controllers, &response);
    quorum_api::reply_from_wire(response)
}
