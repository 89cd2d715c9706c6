//! Requests to the active controller, whichever node that is.
//!
//! A request that is safe to repeat is sent until it is answered. A client's change of topics is sent only once. If there is no
//! answer, the client gets REQUEST_TIMED_OUT, because the outcome is unknown. Kafka's brokers send it again. A client may then
//! get an error because its own first attempt succeeded, or a delayed first attempt may undo later changes of others.

use super::channel::{Backoff, Channel};
use crate::mailbox::forward::Forward;
use crate::node::Node;
use crate::protocol::{controller_api, envelope};
use crate::race::{First, race};
use crate::security::Caller;
use broker_types::{ErrorCode, MonoTime, NodeId};
use broker_wire::messages::convert::from_error_code;
use broker_wire::{Request, Response};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

#[allow(clippy::large_enum_variant)]
enum Attempt {
    Answered(Response),
    /// It has no effect: it was not sent, or the node is not the active controller.
    NotTaken,
    /// It was sent but not answered.
    Unanswered,
}

/// A channel to the active controller. It reconnects when another node becomes active.
pub(crate) struct ControllerChannel {
    node: Arc<Node>,
    name: &'static str,
    channel: Option<(NodeId, Channel)>,
    backoff: Backoff,
}

impl ControllerChannel {
    pub(crate) fn new(node: Arc<Node>, name: &'static str) -> Self {
        let backoff = Backoff::new(Duration::from_millis(50), Duration::from_millis(1000));
        ControllerChannel { node, name, channel: None, backoff }
    }

    /// Sends a request until the active controller answers or `deadline` comes. The request must be safe to repeat, because an
    /// unanswered attempt may have taken effect.
    pub(crate) async fn ask(&mut self, version: i16, request: &Request, deadline: MonoTime) -> Option<Response> {
        self.ask_until(version, request, deadline, false).await
    }

    /// With `once`, also gives up if the request was sent but not answered.
    async fn ask_until(&mut self, version: i16, request: &Request, deadline: MonoTime, once: bool) -> Option<Response> {
        let env = self.node.env.clone();
        let mut leader = self.node.leader.clone();
        let answer = env.until(deadline, async {
            loop {
                leader.borrow_and_update();
                match self.attempt(version, request, deadline).await {
                    Attempt::Answered(response) => {
                        self.backoff.reset();
                        return Some(response);
                    }
                    Attempt::Unanswered if once => {
                        self.channel = None;
                        return None;
                    }
                    Attempt::Unanswered | Attempt::NotTaken => self.channel = None,
                }
                // A new leader ends the pause. After the quorum's driver has ended, there are no more changes.
                match race(leader.changed(), self.backoff.pause(&*env)).await {
                    First::Left(Ok(())) => self.backoff.reset(),
                    First::Left(Err(_)) => self.backoff.pause(&*env).await,
                    First::Right(()) => {}
                }
            }
        });
        answer.await.flatten()
    }

    async fn attempt(&mut self, version: i16, request: &Request, deadline: MonoTime) -> Attempt {
        let Some(leader) = self.node.leader.borrow().leader else { return Attempt::NotTaken };
        if self.channel.as_ref().is_none_or(|(to, _)| *to != leader) {
            let Some(voter) = self.node.controllers.address(leader) else { return Attempt::NotTaken };
            let client_id = format!("{}-{}", self.name, self.node.config.node_id);
            let channel = Channel::new(
                self.node.env.clone(),
                &self.node.security.to_controllers,
                client_id,
                voter.host,
                voter.port,
            );
            self.channel = Some((leader, channel));
        }
        let (_, channel) = self.channel.as_mut().expect("just made");
        // A controller that does not answer may be partitioned, and another one may be elected soon.
        let left = deadline.since(self.node.env.mono());
        let patience = left.min(self.node.config.settings.session_timeout / 2).max(Duration::from_millis(1));
        match channel.ask(version, request, patience).await {
            Ok(response) => {
                let response = envelope::opened(request, response);
                if controller_api::is_not_controller(&response) {
                    Attempt::NotTaken
                } else {
                    Attempt::Answered(response)
                }
            }
            Err(error) => {
                tracing::debug!(controller = %leader, %error, "the controller did not answer");
                if channel.was_sent() { Attempt::Unanswered } else { Attempt::NotTaken }
            }
        }
    }
}

/// Forwards a request to the active controller. Without a `caller`, it counts as this broker's own. For `once`, see [`ControllerRequest::changes_topics`].
pub(crate) async fn forward(
    node: &Arc<Node>,
    caller: Option<Caller>,
    version: i16,
    request: Request,
    once: bool,
    failed: impl FnOnce(ErrorCode) -> Response,
) -> Response {
    let timeout_ms = match &request {
        Request::CreateTopics(body) => body.timeout_ms,
        Request::DeleteTopics(body) => body.timeout_ms,
        Request::CreatePartitions(body) => body.timeout_ms,
        Request::AddRaftVoter(body) => body.timeout_ms,
        _ => i32::MAX,
    };
    let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    let deadline = node.env.mono() + timeout.min(node.config.settings.request_timeout);
    let (reply, answer) = oneshot::channel();
    let queued = async {
        let sent = node.forward.send(Forward { request, version, caller, deadline, once, reply }).await;
        sent.map_err(|_| ErrorCode::BrokerNotAvailable)?;
        // This broker is stopping. The request may have been sent.
        answer.await.map_err(|_| ErrorCode::RequestTimedOut)
    };
    // A request before this one may have a later deadline.
    node.env.until(deadline, queued).await.unwrap_or(Err(ErrorCode::RequestTimedOut)).unwrap_or_else(failed)
}

/// Forwards clients' requests, one at a time, in order.
pub(crate) async fn run(node: Arc<Node>, mut inbox: mpsc::Receiver<Forward>) {
    let mut channel = ControllerChannel::new(node, "forwarding");
    while let Some(Forward { request, version, caller, deadline, once, reply }) = inbox.recv().await {
        let answer = match caller.map(|caller| envelope::wrapped(&caller, version, &request)) {
            Some(Ok(wrapped)) => channel.ask_until(0, &wrapped, deadline, once).await,
            Some(Err(_)) => Some(controller_api::refused(&request, &ErrorCode::InvalidRequest.into())),
            None => channel.ask_until(version, &request, deadline, once).await,
        };
        let response = match answer {
            Some(Response::Envelope(body)) => {
                tracing::warn!(error = %from_error_code(body.error_code), "the controller refuses what this broker forwards");
                controller_api::refused(&request, &ErrorCode::UnknownServerError.into())
            }
            Some(response) => response,
            None => controller_api::refused(&request, &ErrorCode::RequestTimedOut.into()),
        };
        let _ = reply.send(response);
    }
}
