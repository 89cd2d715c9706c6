//! The real connections of Kafka clients.

use super::events::Event;
use crate::outside::Input;
use broker_types::NodeId;
use bytes::{Bytes, BytesMut};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::AbortHandle;

/// Further connections are closed at once.
pub(super) const MAX_CONNECTIONS: usize = 1000;
/// Kafka's default of `socket.request.max.bytes`.
const MAX_REQUEST_BYTES: usize = 100 << 20;
/// The gate stops reading a socket while the bridge has this much of it.
const WAITING_BYTES: usize = 8 << 20;
/// What a request counts at least, so that their number has a limit, too.
const LEAST_BYTES: usize = 1 << 10;
/// A client that leaves this much of its responses unread loses its connection.
const UNREAD_BYTES: usize = 256 << 20;
const READ_BYTES: usize = 64 << 10;

pub(super) async fn accept(listener: std::net::TcpListener, broker: NodeId, events: UnboundedSender<Event>) {
    let Ok(listener) = TcpListener::from_std(listener) else { return };
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(events.send(Event::Accepted(broker, stream))),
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

fn weight(bytes: usize) -> usize {
    bytes.clamp(LEAST_BYTES, WAITING_BYTES)
}

impl Socket {
    pub(super) fn new(id: u64, stream: TcpStream, events: UnboundedSender<Event>) -> Self {
        let _ = stream.set_nodelay(true);
        let ((reader, writer), (responses, queue)) = (stream.into_split(), unbounded_channel());
        let waiting = Arc::new(Semaphore::new(WAITING_BYTES));
        let credit = waiting.clone();
        let reader = tokio::spawn(async move {
            let _ = read(id, reader, &credit, &events).await;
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

/// Returns at the end of the stream, or at a length that no request can have.
async fn read(id: u64, mut reader: OwnedReadHalf, credit: &Semaphore, events: &UnboundedSender<Event>) -> Option<()> {
    let mut arrived = BytesMut::new();
    loop {
        while let Some(frame) = broker_wire::next_frame(&mut arrived, MAX_REQUEST_BYTES).ok()? {
            credit.acquire_many(u32::try_from(weight(frame.len())).ok()?).await.ok()?.forget();
            // The recording keeps the frame, and must not keep the whole buffer with it.
            events.send(Event::Input(Input::Frame(id, Bytes::copy_from_slice(&frame)))).ok()?;
        }
        arrived.reserve(READ_BYTES);
        reader.read_buf(&mut arrived).await.ok().filter(|count| *count > 0)?;
    }
}

async fn write(mut writer: OwnedWriteHalf, mut queue: UnboundedReceiver<(Bytes, OwnedSemaphorePermit)>) {
    while let Some((frame, _unread)) = queue.recv().await
        && writer.write_all(&frame).await.is_ok()
    {}
}
