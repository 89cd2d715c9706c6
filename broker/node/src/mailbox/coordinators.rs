//! Messages to the coordinators of this broker.

use broker_core::coordinator::Client;
use broker_core::partition::TransactionalWrite;
use broker_types::ProducerId;
use broker_types::lean::LeanMap;
use broker_wire::{Request, Response};
use std::sync::{Mutex, PoisonError};
use tokio::sync::{mpsc, oneshot};

/// The largest number of queued messages for one coordinator; connections wait beyond it.
pub(crate) const INBOX: usize = 1024;

// Nearly all messages are requests.
#[allow(clippy::large_enum_variant)]
pub(crate) enum CoordinatorMessage<E> {
    /// A request about what the coordinator's partition stores.
    Request {
        client: Client,
        version: i16,
        request: Request,
        /// The producer whose transaction the records will belong to, after the transaction coordinator has confirmed it.
        write: Option<(ProducerId, TransactionalWrite)>,
        reply: oneshot::Sender<Response>,
    },
    /// Topics were deleted. The coordinator reads the new metadata from the node.
    TopicsDeleted,
    /// An event that only one kind of coordinator knows.
    Own(E),
}

/// The mailboxes by partition of the coordinators' topic. Empty until the topic exists.
pub(crate) struct Coordinators<E>(Mutex<LeanMap<i32, mpsc::Sender<CoordinatorMessage<E>>>>);

impl<E> Default for Coordinators<E> {
    fn default() -> Self {
        Coordinators(Mutex::default())
    }
}

impl<E> Coordinators<E> {
    pub(crate) fn replace(&self, all: LeanMap<i32, mpsc::Sender<CoordinatorMessage<E>>>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = all;
    }

    pub(crate) fn get(&self, partition: i32) -> Option<mpsc::Sender<CoordinatorMessage<E>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&partition).cloned()
    }

    pub(crate) fn all(&self) -> Vec<mpsc::Sender<CoordinatorMessage<E>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).values().cloned().collect()
    }
}

/// Sends a request to a coordinator and waits for the response. `None` if the coordinator has stopped while it had the request.
pub(crate) async fn ask<E>(
    coordinator: &mpsc::Sender<CoordinatorMessage<E>>,
    client: &Client,
    version: i16,
    request: Request,
) -> Option<Response> {
    ask_in_transaction(coordinator, client, version, request, None).await
}

/// The same for a request whose records belong to a transaction.
pub(crate) async fn ask_in_transaction<E>(
    coordinator: &mpsc::Sender<CoordinatorMessage<E>>,
    client: &Client,
    version: i16,
    request: Request,
    write: Option<(ProducerId, TransactionalWrite)>,
) -> Option<Response> {
    let (reply, answer) = oneshot::channel();
    let message = CoordinatorMessage::Request { client: client.clone(), version, request, write, reply };
    coordinator.send(message).await.ok()?;
    answer.await.ok()
}
