//! Requests to other brokers.

use broker_types::{BrokerId, ErrorCode};
use broker_wire::{Request, Response};
use tokio::sync::{mpsc, oneshot};

/// The largest number of queued requests; senders wait beyond it.
pub(crate) const INBOX: usize = 1024;

pub(crate) struct PeerRequest {
    pub(crate) to: BrokerId,
    pub(crate) version: i16,
    pub(crate) request: Request,
    pub(crate) reply: oneshot::Sender<Result<Response, ErrorCode>>,
}

/// Sends a request to another broker. It may have taken effect after NETWORK_EXCEPTION.
pub(crate) async fn ask(
    peers: &mpsc::Sender<PeerRequest>,
    to: BrokerId,
    version: i16,
    request: Request,
) -> Result<Response, ErrorCode> {
    let (reply, answer) = oneshot::channel();
    let sent = peers.send(PeerRequest { to, version, request, reply }).await;
    sent.map_err(|_| ErrorCode::NetworkException)?;
    answer.await.unwrap_or(Err(ErrorCode::NetworkException))
}
