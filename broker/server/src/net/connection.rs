//! One connection: reads requests, handles one at a time, and writes the responses in order.
//!
//! As in Kafka, a connection handles its next request only after it has written the response to the last one. Responses keep
//! the order of requests without a queue, and a client that never reads them uses the memory of one response and one socket
//! buffer.
//!
//! While a request waits (for records, replicas or the controller), the connection continues to read a few KiB. It notices at
//! once when the client disconnects, and does not wait for the response any more. As in Kafka, everything that the client sent
//! before is still processed: a producer with acks=0 disconnects right after its last request.
//!
//! `connections.max.idle.ms` limits each wait: for a complete request, for its response, and for the client to accept more of
//! the response. (In Kafka each received byte restarts the limit. Here a request must be complete in time.)

use crate::admission::{Admission, Charge, Hold, SMALL};
use crate::node::{Node, Via};
use crate::race::{First, race};
use crate::requests::{self, Reply, ReplyPart};
use broker_env::{Connection, ReadHalf, Timer, WriteHalf, watch};
use broker_types::MonoTime;
use broker_wire::decode_request;
use broker_wire::frame::FrameReader;
use broker_wire::messages::ApiKey;
use bytes::Bytes;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The number of bytes to read ahead while a request waits. One read may exceed it.
const AHEAD: usize = 4 << 10;

/// Handles requests until the peer disconnects, the node stops, or the peer sends something invalid.
pub(crate) async fn serve(node: Arc<Node>, via: &Via, admission: &Arc<Admission>, mut connection: Connection) {
    let _open = Open::new(&node);
    match converse(&node, via, admission, &mut connection).await {
        Ok(()) => {}
        Err(End::Io(error)) => tracing::debug!(peer = %connection.peer, %error, "connection ended"),
        Err(End::Refused(reason)) => {
            node.counters.refuse(reason);
            tracing::info!(peer = %connection.peer, reason, "connection closed");
        }
    }
}

/// Counts a connection until it is dropped.
struct Open<'a>(&'a Node);

impl<'a> Open<'a> {
    fn new(node: &'a Node) -> Self {
        node.counters.connections.fetch_add(1, Ordering::Relaxed);
        Open(node)
    }
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        self.0.counters.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

enum End {
    Io(io::Error),
    /// This node closed it. The reason is counted.
    Refused(&'static str),
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> Self {
        End::Io(error)
    }
}

async fn converse(
    node: &Arc<Node>,
    via: &Via,
    admission: &Arc<Admission>,
    connection: &mut Connection,
) -> Result<(), End> {
    let max = usize::try_from(node.config.settings.socket_request_max_bytes).unwrap_or(usize::MAX);
    let Connection { reader, writer, peer, .. } = connection;
    let host = peer.ip();
    let mut inbound = FrameReader::new(max);
    let mut outbound = VecDeque::new();
    let mut idle = Idle::new(node);
    let mut stopping = node.stopping.clone();
    while let Some((frame, charge)) =
        next_request(node, admission, reader, &mut inbound, &mut idle, &mut stopping).await?
    {
        idle.touch(node);
        let is_produce = frame.starts_with(&ApiKey::Produce.code().to_be_bytes());
        let hold = Hold { _turn: admission.turn().await, _charge: charge };
        node.counters.requests.fetch_add(1, Ordering::Relaxed);
        // Pinned here, because passing it on by value would reserve its memory three times in every idle connection.
        let mut answer = pin!(async {
            match decode_request(via.kind, frame) {
                Ok((mut header, request)) => {
                    let client = (request.is_about_groups() || request.is_about_transactions())
                        .then(|| requests::groups::client(&header, host));
                    // It is not needed any more, and as a slice of the frame it would keep the frame in memory while the request waits.
                    header.client_id = None;
                    requests::handle(node, via, &header, request, client, hold).await
                }
                Err(error) => requests::undecodable(&error),
            }
        });
        let reply = match race(answer.as_mut(), abandoned(node, reader, &mut inbound, &mut idle)).await {
            First::Left(reply) => reply,
            First::Right(End::Io(_)) => {
                // Other requests have reached their driver by now.
                if is_produce {
                    race(answer, idle.expired(node)).await;
                }
                continue;
            }
            First::Right(end) => return Err(end),
        };
        idle.touch(node);
        match reply {
            Reply::Frame(bytes) => {
                outbound.push_back(bytes);
                write_all(node, writer, &mut outbound, &mut idle).await?;
            }
            Reply::Parts(parts) => write_parts(node, writer, parts, &mut outbound, &mut idle).await?,
            Reply::Nothing => {}
            Reply::Close(reason) => return Err(End::Refused(reason)),
        }
        idle.touch(node);
    }
    Ok(())
}

/// Reads the next complete frame; `None` when the peer disconnects or the node stops.
async fn next_request(
    node: &Arc<Node>,
    admission: &Arc<Admission>,
    reader: &mut ReadHalf,
    inbound: &mut FrameReader,
    idle: &mut Idle,
    stopping: &mut watch::Receiver<bool>,
) -> Result<Option<(Bytes, Option<Charge>)>, End> {
    let mut charge = None;

    loop {
        if let Some(frame) = inbound.next_frame().map_err(|error| End::Refused(error.reason()))? {
            return Ok(Some((frame, charge)));
        }
        let more = async {
            // Once enough of a large frame has arrived, it must be admitted before the rest is read.
            if charge.is_none() && inbound.arrived() >= SMALL {
                charge = Some(admission.bytes(inbound.arrived() + inbound.lacking()).await);
                inbound.expect_rest();
            }
            reader.read(inbound.room()).await
        };
        match race(race(more, idle.expired(node)), stopping.wait_for(|stop| *stop)).await {
            First::Left(First::Left(count)) => {
                if count? == 0 {
                    return Ok(None);
                }
            }
            First::Left(First::Right(())) => {
                return Err(End::Refused(if inbound.is_mid_frame() { "unfinished-frame" } else { "idle" }));
            }
            First::Right(_) => return Ok(None),
        }
    }
}

/// Returns when the response is no longer needed: the peer has disconnected (`End::Io`), or the time limit has passed.
async fn abandoned(node: &Node, reader: &mut ReadHalf, inbound: &mut FrameReader, idle: &mut Idle) -> End {
    let gone = async {
        // A client that pipelines many requests is still connected, and its next ones have to wait.
        while inbound.arrived() < AHEAD {
            match reader.read(inbound.room()).await {
                Ok(0) => return io::ErrorKind::UnexpectedEof.into(),
                Ok(_) => {}
                Err(error) => return error,
            }
        }
        std::future::pending().await
    };
    match race(gone, idle.expired(node)).await {
        First::Left(error) => End::Io(error),
        First::Right(()) => End::Refused("unanswered"),
    }
}

/// Writes the parts in memory with vectored writes, and records directly from their files.
async fn write_parts(
    node: &Node,
    writer: &mut WriteHalf,
    parts: Vec<ReplyPart>,
    outbound: &mut VecDeque<Bytes>,
    idle: &mut Idle,
) -> Result<(), End> {
    // Otherwise the few bytes before and after each file would be packets of their own, and each would wake the peer.
    let has_files = parts.iter().any(|part| matches!(part, ReplyPart::File { .. }));
    if has_files {
        writer.0.set_corked(true)?;
    }
    for part in parts {
        match part {
            ReplyPart::Bytes(bytes) => outbound.push_back(bytes),
            ReplyPart::File { file, mut position, mut len } => {
                write_all(node, writer, outbound, idle).await?;
                while len > 0 {
                    let sent = poll_fn(|cx| writer.0.poll_send_file(cx, &file, position, len));
                    let sent = progress(node, sent, idle).await?;
                    if sent == 0 {
                        return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
                    }
                    position += sent as u64;
                    len -= sent;
                }
            }
        }
    }
    write_all(node, writer, outbound, idle).await?;
    if has_files {
        writer.0.set_corked(false)?;
    }
    Ok(())
}

async fn write_all(
    node: &Node,
    writer: &mut WriteHalf,
    outbound: &mut VecDeque<Bytes>,
    idle: &mut Idle,
) -> Result<(), End> {
    loop {
        while outbound.front().is_some_and(Bytes::is_empty) {
            outbound.pop_front();
        }
        if outbound.is_empty() {
            return Ok(());
        }
        progress(node, poll_fn(|cx| writer.0.poll_write(cx, outbound)), idle).await?;
    }
}

/// Waits until the peer accepts some bytes.
async fn progress(node: &Node, write: impl Future<Output = io::Result<usize>>, idle: &mut Idle) -> Result<usize, End> {
    match race(write, idle.expired(node)).await {
        First::Left(taken) => {
            idle.touch(node);
            Ok(taken?)
        }
        First::Right(()) => Err(End::Refused("reply-not-read")),
    }
}

/// The timeout of `connections.max.idle.ms`. It rarely moves its timer, which keeps it cheap.
struct Idle {
    timer: Timer,
    limit: Duration,
    last: MonoTime,
}

impl Idle {
    fn new(node: &Node) -> Self {
        let (limit, last) = (node.config.settings.connections_max_idle, node.env.mono());
        Idle { timer: node.env.timer(last + limit), limit, last }
    }

    fn touch(&mut self, node: &Node) {
        self.last = node.env.mono();
    }

    /// Returns once nothing has happened for the whole time limit.
    async fn expired(&mut self, node: &Node) {
        loop {
            (&mut self.timer).await;
            let due = self.last + self.limit;
            if node.env.mono() >= due {
                return;
            }
            self.timer.reset(due);
        }
    }
}
