//! Requests to other brokers: markers for their partitions, and questions for their coordinators.

use super::channel::Channel;
use crate::mailbox::peers::PeerRequest;
use crate::node::Node;
use broker_types::lean::LeanMap;
use broker_types::{BrokerId, ErrorCode};
use broker_wire::Response;
use broker_wire::messages::ApiKey;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::{Semaphore, mpsc};

/// The largest number of connections to one broker for one kind of request. Each has one request at a time.
const MAX_CONNECTIONS: usize = 32;

/// The connections to one broker for one kind of request. A coordinator may answer a question only after it has written markers. If both
/// used the same connections, they could wait for each other.
struct Peer {
    id: BrokerId,
    idle: Mutex<Vec<Channel>>,
    slots: Semaphore,
}

pub(crate) async fn run(node: Arc<Node>, mut inbox: mpsc::Receiver<PeerRequest>) {
    let mut peers: LeanMap<(BrokerId, ApiKey), Arc<Peer>> = LeanMap::new();
    while let Some(request) = inbox.recv().await {
        let new = || Arc::new(Peer { id: request.to, idle: Mutex::default(), slots: Semaphore::new(MAX_CONNECTIONS) });
        let (peer, node) =
            (peers.entry((request.to, request.request.api_key())).or_insert_with(new).clone(), node.clone());
        node.env.clone().go("peer-request", async move {
            let result = peer.ask(&node, &request).await;
            let _ = request.reply.send(result);
        });
    }
}

impl Peer {
    async fn ask(&self, node: &Node, request: &PeerRequest) -> Result<Response, ErrorCode> {
        let _slot = self.slots.acquire().await.map_err(|_| ErrorCode::NetworkException)?;
        if request.reply.is_closed() && request.request.route() == broker_wire::messages::Route::ShareState {
            return Err(ErrorCode::NetworkException);
        }
        let mut channel = self.channel(node).ok_or(ErrorCode::NetworkException)?;
        let answer = channel.ask(request.version, &request.request, node.config.settings.request_timeout).await;
        self.idle.lock().unwrap_or_else(PoisonError::into_inner).push(channel);
        answer.map_err(|error| {
            tracing::debug!(broker = %self.id, api = %request.request.api_key(), %error, "a broker did not answer");
            ErrorCode::NetworkException
        })
    }

    /// An idle connection to the broker's present address, or a new one.
    fn channel(&self, node: &Node) -> Option<Channel> {
        let image = node.image();
        let mut endpoints = image.broker(self.id)?.endpoints.iter();
        let endpoint = endpoints.find(|one| *one.name == *node.config.inter_broker_listener)?;
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        idle.retain(|channel| channel.leads_to(&endpoint.host, endpoint.port));
        Some(idle.pop().unwrap_or_else(|| {
            let name = format!("broker-{}-transactions", node.config.node_id);
            Channel::new(node.env.clone(), &node.security.to_brokers, name, endpoint.host.to_string(), endpoint.port)
        }))
    }
}
