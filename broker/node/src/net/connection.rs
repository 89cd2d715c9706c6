//! One connection: passes the gate of its listener, then reads requests, handles one at a time, and writes the responses in order.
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

use super::login::{self, Users};
use crate::admission::{Admission, Charge, Hold, SMALL};
use crate::node::{ListenerKind, Node, Via};
use crate::race::{First, first_of, race};
use crate::requests::{self, Context, Reply, ReplyPart, Usage};
use broker_env::{Connection, ReadHalf, Timer, WriteHalf, watch};
use broker_planted::{Bug, planted};
use broker_security::{Admitted, Gate, Refused};
use broker_types::MonoTime;
use broker_wire::frame::FrameReader;
use broker_wire::messages::ApiKey;
use broker_wire::{Request, decode_request};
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

/// What the connections of one listener share.
pub(crate) struct Entrance {
    pub(crate) via: Via,
    /// It has no sender once the listener is removed or the node stops.
    pub(crate) gate: watch::Receiver<Arc<Gate>>,
    pub(crate) admission: Arc<Admission>,
    /// Neither `max.connections` nor a quota keeps other brokers from connecting.
    pub(crate) is_exempt: bool,
}

/// Handles requests until the peer disconnects, the listener closes, or the peer sends something invalid.
pub(crate) async fn serve(node: Arc<Node>, entrance: &Entrance, connection: Connection) {
    let (_open, peer) = (Open::new(&node), connection.peer);
    let (reason, why) = match converse(&node, entrance, connection).await {
        Ok(()) => return,
        Err(End::Io(error)) => return tracing::debug!(%peer, %error, "connection ended"),
        Err(End::Refused(reason)) => (reason, None),
        Err(End::NotAdmitted(reason, why)) => (reason, Some(why)),
    };
    node.counters.refuse(reason);
    tracing::info!(%peer, reason, why, "connection closed");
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

/// What a connection waits for between two requests.
enum Event {
    Read(io::Result<usize>),
    Idle,
    ListenerClosed,
}

enum End {
    Io(io::Error),
    /// This node closed it. The reason is counted.
    Refused(&'static str),
    /// The same by its gate, with a sentence.
    NotAdmitted(&'static str, String),
}

impl From<Refused> for End {
    fn from(refused: Refused) -> Self {
        match refused {
            Refused::Gone(error) => End::Io(error),
            Refused::Closed(reason, why) => End::NotAdmitted(reason, why),
        }
    }
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> Self {
        End::Io(error)
    }
}

async fn converse(node: &Arc<Node>, entrance: &Entrance, connection: Connection) -> Result<(), End> {
    let Entrance { via, gate, admission, is_exempt } = entrance;
    let (address, users) = (connection.peer.ip(), Users(node, via.kind));
    if via.kind == ListenerKind::Broker
        && !is_exempt
        && let Some(delay) = login::excess(node, address)
    {
        node.env.sleep(delay).await;
        return Err(End::Refused("connection-quota"));
    }
    let max = usize::try_from(node.config.settings.socket_request_max_bytes).unwrap_or(usize::MAX);
    let is_early = node.security.early.stored().is_some();
    // Boxed, like all that would take memory in every idle connection.
    let mut peer = Box::pin(async { current(gate).admit(&*node.env, &users, connection, max).await }).await?;
    let mut caller = login::caller(node, &peer.session, address);
    let mut outbound = VecDeque::new();
    let link = requests::Link::default();
    let mut idle = Idle::new(node);
    let mut gate = gate.clone();
    while let Some((frame, charge)) =
        next_request(node, admission, &mut peer.connection.reader, &mut peer.frames, &mut idle, &mut gate).await?
    {
        idle.touch(node);
        let is = |api: ApiKey| frame.starts_with(&api.code().to_be_bytes());
        let is_produce = is(ApiKey::Produce);
        if is(ApiKey::SaslHandshake) && peer.session.is_renewable(idle.last) {
            Box::pin(renew(current(&gate), &users, &mut peer, frame)).await?;
            continue;
        }
        if idle.last >= peer.session.ends {
            return Err(End::Refused("session-expired"));
        }
        if is_early && node.security.early.are_revoked() {
            return Err(End::Refused("login-outdated"));
        }
        let Admitted { connection: Connection { reader, writer, .. }, frames: inbound, .. } = &mut peer;
        let hold = Hold { _turn: admission.turn().await, _charge: charge };
        node.counters.requests.fetch_add(1, Ordering::Relaxed);
        let (usage, mut busy) = (Usage::new(node, frame.len()), Duration::ZERO);
        // Pinned here, because passing it on by value would reserve its memory three times in every idle connection.
        let mut answer = pin!(async {
            match decode_request(via.kind, frame) {
                Ok((mut header, request)) => {
                    // As a slice of the frame, it would keep the frame in memory while the request waits.
                    let client_id = header.client_id.take().unwrap_or_default();
                    if *caller.client_id != *client_id {
                        caller.client_id = client_id.as_str().into();
                    }
                    drop(client_id);
                    requests::handle(&Context::new(node, via, &header, &caller, &usage).on(&link), request, hold).await
                }
                Err(error) => requests::undecodable(&error),
            }
        });
        let timed = poll_fn(|cx| {
            let began = usage.is_limited().then(|| node.env.mono());
            let polled = answer.as_mut().poll(cx);
            busy += began.map_or(Duration::ZERO, |began| node.env.mono().since(began));
            polled
        });
        let reply = match race(timed, abandoned(node, reader, inbound, &mut idle)).await {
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
        usage.end(node, busy);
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
        // The response has named the delay. A client that ignores it is not read meanwhile (KIP-219).
        if !usage.delay().is_zero()
            && !planted(Bug::Z20)
            && let First::Right(End::Refused(_)) =
                Box::pin(race(node.env.sleep(usage.delay()), abandoned(node, reader, inbound, &mut idle))).await
        {
            return Err(End::Refused("idle"));
        }
        idle.touch(node);
    }
    Ok(())
}

fn current(gate: &watch::Receiver<Arc<Gate>>) -> Arc<Gate> {
    gate.borrow().clone()
}

/// Lets a peer log in again, which begins with this frame.
async fn renew(gate: Arc<Gate>, users: &Users<'_>, peer: &mut Admitted, frame: Bytes) -> Result<(), End> {
    match decode_request(users.1, frame).map_err(|error| End::Refused(error.reason()))? {
        (header, Request::SaslHandshake(body)) => Ok(gate.renew(&*users.0.env, users, peer, &header, &body).await?),
        _ => Err(End::Refused("not-logged-in")),
    }
}

/// Reads the next complete frame; `None` when the peer disconnects or the listener closes.
async fn next_request(
    node: &Arc<Node>,
    admission: &Arc<Admission>,
    reader: &mut ReadHalf,
    inbound: &mut FrameReader,
    idle: &mut Idle,
    gate: &mut watch::Receiver<Arc<Gate>>,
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
        let event = first_of! {
            more => Event::Read,
            idle.expired(node) => |()| Event::Idle,
            gate.wait_for(|_| false) => |_| Event::ListenerClosed,
        };
        match event.await {
            Event::Read(count) => {
                if count? == 0 {
                    return Ok(None);
                }
            }
            Event::Idle => {
                return Err(End::Refused(if inbound.is_mid_frame() { "unfinished-frame" } else { "idle" }));
            }
            Event::ListenerClosed => return Ok(None),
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
