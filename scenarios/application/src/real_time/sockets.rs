//! The real connections of Kafka clients.

use super::events::Event;
use crate::Input;
use crate::connection::authentication::{
    Authenticator, LEAST_BYTES, MAX_CONNECTIONS, UNREAD_BYTES, WAITING_BYTES, weight,
};
use broker_env::{Connection, ReadHalf, TokioEnv, WriteHalf};
use broker_security::Admitted;
use broker_types::NodeId;
use broker_wire::frame::FrameReader;
use broker_wire::{ApiKey, Listener, Request, decode_request};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::AbortHandle;

/// These requests have credentials, which no recording may keep.
const SECRET: [ApiKey; 2] = [ApiKey::SaslAuthenticate, ApiKey::AlterUserScramCredentials];

pub(super) async fn accept(
    listener: std::net::TcpListener,
    authenticator: Arc<Authenticator>,
    broker: NodeId,
    events: UnboundedSender<Event>,
) {
    let Ok(listener) = TcpListener::from_std(listener) else { return };
    let logins = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                let Ok(place) = logins.clone().try_acquire_owned() else { continue };
                let (authenticator, events) = (authenticator.clone(), events.clone());
                tokio::spawn(async move {
                    let _place = place;
                    let admitted = authenticator.admit(TokioEnv::adopt(stream).ok()?).await;
                    if let Err(Some(why)) = &admitted {
                        eprintln!("note: a client {why}");
                    }
                    events.send(Event::Accepted(broker, Box::new(admitted.ok()?))).ok()
                });
            }
            // Too many open files, for example.
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

/// When it is dropped, the connection closes after its last response.
pub(super) struct Socket {
    responses: UnboundedSender<(Bytes, OwnedSemaphorePermit)>,
    unread: Arc<Semaphore>,
    waiting: Arc<Semaphore>,
    reader: AbortHandle,
}

impl Socket {
    pub(super) fn new(id: u64, admitted: Admitted, events: UnboundedSender<Event>) -> Self {
        let Admitted { connection: Connection { reader, writer, .. }, frames, .. } = admitted;
        let (responses, queue) = unbounded_channel();
        let waiting = Arc::new(Semaphore::new(WAITING_BYTES));
        let credit = waiting.clone();
        let reader = tokio::spawn(async move {
            let _ = read(id, reader, frames, &credit, &events).await;
            let _ = events.send(Event::Input(Input::Close(id)));
        });
        tokio::spawn(write(writer, queue));
        Socket { responses, unread: Arc::new(Semaphore::new(UNREAD_BYTES)), waiting, reader: reader.abort_handle() }
    }

    /// Returns false if the client does not read its responses.
    pub(super) fn send(&self, frame: Bytes) -> bool {
        let bytes = u32::try_from(frame.len().clamp(LEAST_BYTES, UNREAD_BYTES)).unwrap_or(u32::MAX);
        let permit = self.unread.clone().try_acquire_many_owned(bytes);
        permit.map(|permit| drop(self.responses.send((frame, permit)))).is_ok()
    }

    pub(super) fn taken(&self, bytes: usize) {
        self.waiting.add_permits(weight(bytes));
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

/// The API of a request that may have credentials. The settings of a listener include its keys and passwords.
fn with_credentials(frame: &Bytes) -> Option<ApiKey> {
    let is = |api: &ApiKey| frame.starts_with(&api.code().to_be_bytes());
    let is_secret = |key: &str| key.starts_with("listener.name.") || broker_node::is_secret(key);
    let has_secret = |_: &ApiKey| match decode_request(Listener::Broker, frame.clone()) {
        Ok((_, Request::AlterConfigs(body))) => {
            body.resources.iter().flat_map(|one| &one.configs).any(|one| is_secret(&one.name))
        }
        Ok((_, Request::IncrementalAlterConfigs(body))) => {
            body.resources.iter().flat_map(|one| &one.configs).any(|one| is_secret(&one.name))
        }
        // The broker would close the connection, too.
        _ => true,
    };
    SECRET
        .into_iter()
        .find(is)
        .or([ApiKey::AlterConfigs, ApiKey::IncrementalAlterConfigs].into_iter().find(is).filter(has_secret))
}

/// Returns at the end of the stream, at a length that no request can have, or at a request with credentials.
async fn read(
    id: u64,
    mut reader: ReadHalf,
    mut frames: FrameReader,
    credit: &Semaphore,
    events: &UnboundedSender<Event>,
) -> Option<()> {
    loop {
        while let Some(frame) = frames.next_frame().ok()? {
            if let Some(api) = with_credentials(&frame) {
                eprintln!("note: a connection was closed, because {api} would put credentials into the recording");
                return None;
            }
            credit.acquire_many(u32::try_from(weight(frame.len())).ok()?).await.ok()?.forget();
            // The recording keeps the frame, and must not keep the whole buffer with it.
            events.send(Event::Input(Input::Frame(id, Bytes::copy_from_slice(&frame)))).ok()?;
        }
        reader.read(frames.room()).await.ok().filter(|count| *count > 0)?;
    }
}

async fn write(mut writer: WriteHalf, mut queue: UnboundedReceiver<(Bytes, OwnedSemaphorePermit)>) {
    while let Some((frame, _unread)) = queue.recv().await
        && writer.write(frame).await.is_ok()
    {}
}
