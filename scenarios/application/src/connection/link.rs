//! One connection of an outside client, continued in the simulated network.
//!
//! Requests and responses keep their order, so a held request holds those behind it, and a refusal waits for earlier responses.

use super::error_responses;
use super::ready_set::Woken;
use crate::activity::progress::Work;
use crate::{ExternalClients, Output};
use broker_env::{Completion, Connection, SharedEnv};
use broker_types::NodeId;
use broker_wire::{
    ApiKey, Listener, Request, RequestHeader, Response, decode_request, decode_response, encode_response,
};
use bytes::{Buf, Bytes, BytesMut};
use scenarios_file::EventKind;
use scenarios_runner::cluster::mailbox::{Interference, OUTSIDE_PORT};
use scenarios_runner::cluster::state::events::Happened;
use scenarios_runner::history::wire::{Origin, Pending};
use scenarios_runner::node_names::node_name;
use scenarios_runner::workloads::{RequestWatcher, Scene};
use sim::{HostId, SimTime, World};
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use xxhash_rust::xxh3::xxh3_64;

/// The kind of the trace's event for a response. Payload: its connection and its hash.
const RESPONSE: u16 = scenarios_runner::observers::trace_encoding::OBSERVATION + 1;

/// A write that waits this long is not a mere heartbeat.
const STUCK: std::time::Duration = std::time::Duration::from_millis(500);

/// Keeps the connections of outside clients apart from those of the runner's.
const FIRST_PEER: u64 = 1 << 32;

/// What all links use.
pub(crate) struct Surroundings {
    pub(crate) world: World,
    pub(crate) host: HostId,
    pub(crate) env: SharedEnv,
    pub(crate) scene: Scene,
    pub(crate) clients: Arc<ExternalClients>,
}

/// A request, from its arrival until its response leaves.
struct Call {
    instance: usize,
    since: SimTime,
    frame: Bytes,
    /// `None` if it is invalid. The broker gets it anyway, and decides what happens.
    decoded: Option<(RequestHeader, Request)>,
    pending: Option<Pending>,
    watched: Option<scenarios_runner::workloads::WatchedRequest>,
    /// With its length.
    response: Option<Bytes>,
    /// The steps that wait for it, or for its response, have had their turn.
    is_announced: bool,
    is_held: bool,
    /// What a fault gives the client in place of the broker's response.
    substitute: Option<Bytes>,
}

impl Call {
    fn api(&self) -> Option<ApiKey> {
        self.decoded.as_ref().map(|(header, _)| header.api_key)
    }

    /// Returns whether a step may have to fire first.
    fn announce(&mut self, around: &Surroundings, kind: EventKind, broker: NodeId) -> bool {
        let event = Happened {
            node: Some(broker),
            api: self.api().map(ApiKey::code),
            instance: Some(self.instance),
            ..kind.into()
        };
        !std::mem::replace(&mut self.is_announced, true) && around.scene.shared.events(|events| events.announce(event))
    }

    fn decode(&self, frame: &Bytes) -> Option<Response> {
        let (header, _) = self.decoded.as_ref()?;
        Some(decode_response(header.api_key, header.api_version, frame.slice(4..)).ok()?.1)
    }

    /// Whether the client may get other bytes than the broker sends.
    fn may_change(&self) -> bool {
        self.substitute.is_some() || self.api() == Some(ApiKey::OffsetFetch)
    }

    /// Returns what the client gets for this response.
    fn answer(self, around: &Surroundings, watcher: &mut RequestWatcher, frame: Bytes) -> Bytes {
        let response = self.decode(&frame);
        let changed = match (&self.decoded, &response) {
            (Some((header, Request::OffsetFetch(asked))), Some(Response::OffsetFetch(found))) => {
                let activity = &mut *around.clients.activity();
                activity.habits.refused_offsets =
                    found.groups.0.iter().map(|group| group.error).find(|error| !error.is_none());
                let given =
                    around.scene.shared.view(|view| activity.first_offsets.give(view, self.instance, asked, found));
                given.and_then(|body| {
                    encode_response(header.api_version, header.correlation_id, &Response::OffsetFetch(body)).ok()
                })
            }
            _ => self.substitute.clone(),
        };
        self.end(around, watcher, response);
        changed.unwrap_or(frame)
    }

    /// The history gets the error of a fault, and the checks of the broker get its own response.
    fn end(self, around: &Surroundings, watcher: &mut RequestWatcher, response: Option<Response>) {
        let substitute = response.as_ref().and(self.substitute.as_ref()).and_then(|frame| self.decode(frame));
        let seen = substitute.as_ref().or(response.as_ref());
        around.scene.shared.count_refusals(around.scene.now(), seen);
        if let Some(pending) = &self.pending {
            around.scene.answered_on_wire(pending, seen);
        }
        if let Some(watched) = self.watched {
            watcher.answered(watched, response);
        }
    }
}

enum Socket {
    Connecting(Completion<Connection>),
    Open(Connection),
}

pub(crate) struct Link {
    id: u64,
    /// The index of the command's instance that has opened it.
    pub(crate) instance: usize,
    broker: NodeId,
    socket: Socket,
    watcher: RequestWatcher,
    waiting: VecDeque<Call>,
    unwritten: VecDeque<Bytes>,
    sent: VecDeque<Call>,
    arrived: BytesMut,
    /// The bytes of the next response that the client has already got.
    passed: usize,
    is_hung_up: bool,
    woken: Woken,
    /// The last move has left something to do that no wakeup announces, or the client has acted since.
    has_work: bool,
}

impl Link {
    pub(crate) fn open(around: &Surroundings, id: u64, broker: NodeId) -> Self {
        let connecting = around.env.network().connect(&node_name(broker), OUTSIDE_PORT);
        Link::new(around, (id, 0), broker, Socket::Connecting(connecting))
    }

    /// Uses a connection that the host of an instance has opened.
    pub(crate) fn over(around: &Surroundings, ids: (u64, usize), broker: NodeId, connection: Connection) -> Self {
        Link::new(around, ids, broker, Socket::Open(connection))
    }

    fn new(around: &Surroundings, (id, instance): (u64, usize), broker: NodeId, socket: Socket) -> Self {
        Link {
            id,
            instance,
            broker,
            socket,
            watcher: RequestWatcher::of_instance(around.scene.clone(), broker, instance),
            waiting: VecDeque::new(),
            unwritten: VecDeque::new(),
            sent: VecDeque::new(),
            arrived: BytesMut::new(),
            passed: 0,
            is_hung_up: false,
            woken: Woken::default(),
            has_work: false,
        }
    }

    /// Returns the API of a valid request.
    pub(crate) fn receive(&mut self, around: &Surroundings, frame: Bytes) -> Option<ApiKey> {
        if self.is_hung_up {
            return None;
        }
        let decoded = decode_request(Listener::Broker, frame.clone());
        if let Err(broker_wire::WireError::UnsupportedVersion { api_key, api_version, .. }) = decoded {
            let cluster = around.scene.shared.mailbox(|mailbox| mailbox.scenario.cluster.clone());
            around.clients.activity().old_versions.note_unsupported(api_key, api_version, &cluster);
        }

        let decoded = decoded.ok();
        let pending = decoded.as_ref().and_then(|(header, request)| {
            let client = around.clients.activity().count(header.client_id.as_deref(), header.api_key);
            if !around.clients.activity().is_checking {
                around.clients.activity().habits.note(around.scene.now(), header, &client, request);
            }
            if let Request::Metadata(body) = request {
                body.topics
                    .iter()
                    .flatten()
                    .filter_map(|topic| topic.name.as_ref())
                    .for_each(|name| around.clients.activity().asked_for(name));
            }
            if super::idle_member::is_join(request) {
                around.scene.shared.mailbox(|mailbox| _ = mailbox.join.get_or_insert_with(|| request.clone()));
            }
            let origin = Origin {
                peer: FIRST_PEER + self.id,
                broker: self.broker,
                client,
                is_final: false,
                instance: Some(self.instance),
            };
            let now = around.scene.now();
            around.scene.recorder.wire(|wire| wire.request(&origin, now, request))?
        });
        let call = Call {
            instance: self.instance,
            since: around.world.now(),
            frame,
            decoded,
            pending,
            watched: None,
            response: None,
            is_announced: false,
            is_held: false,
            substitute: None,
        };
        self.waiting.push_back(call);
        self.has_work = true;
        self.waiting.back()?.api()
    }

    /// The client has closed the connection. Its last requests still arrive, unless they are held.
    pub(crate) fn hang_up(&mut self) {
        self.is_hung_up = true;
        self.has_work = true;
    }

    /// What the client waits for.
    pub(crate) fn work(&self, now: SimTime) -> Work {
        use ApiKey::{EndTxn, InitProducerId, JoinGroup, Produce, SyncGroup, TxnOffsetCommit};
        let work = |call: &Call| match call.api() {
            Some(Produce | TxnOffsetCommit | EndTxn | InitProducerId) if now < call.since + STUCK => Work::Other,
            Some(Produce | TxnOffsetCommit | EndTxn | InitProducerId | JoinGroup | SyncGroup) => Work::Pending,
            _ => Work::None,
        };
        self.waiting.iter().chain(&self.sent).map(work).max().unwrap_or_default()
    }

    /// Whether records or offsets are on their way.
    pub(crate) fn is_writing(&self) -> bool {
        use ApiKey::{EndTxn, OffsetCommit, Produce, ShareAcknowledge, TxnOffsetCommit};
        let mut apis = self.waiting.iter().chain(&self.sent).filter_map(Call::api);
        apis.any(|api| matches!(api, Produce | OffsetCommit | TxnOffsetCommit | EndTxn | ShareAcknowledge))
    }

    pub(crate) fn close(mut self, around: &Surroundings) {
        self.sent.into_iter().chain(self.waiting).for_each(|call| call.end(around, &mut self.watcher, None));
    }

    /// Moves what can move now. Returns false when the connection has ended.
    pub(crate) fn advance(&mut self, around: &Surroundings, cx: &mut Context<'_>, out: &mut Vec<Output>) -> bool {
        // In real time, each tick polls each link.
        let has_work = self.has_work || around.clients.application.is_none();
        let Some(waker) = self.woken.waker(cx, has_work) else { return true };
        let is_open = self.poll(around, &mut Context::from_waker(&waker), out);

        let has_response = self.sent.front().is_some_and(|call| call.response.is_some());
        self.has_work = has_response || self.is_hung_up || !self.waiting.is_empty();
        is_open
    }

    fn poll(&mut self, around: &Surroundings, cx: &mut Context<'_>, out: &mut Vec<Output>) -> bool {
        if let Socket::Connecting(connecting) = &mut self.socket {
            match Pin::new(connecting).poll(cx) {
                Poll::Ready(Ok(connection)) => self.socket = Socket::Open(connection),
                Poll::Ready(Err(_)) => return false,
                Poll::Pending => return !self.is_hung_up || !self.waiting.is_empty(),
            }
        }
        let is_writable = self.write(around, cx, out);
        if self.is_hung_up {
            let has_more = !self.unwritten.is_empty() || self.waiting.front().is_some_and(|call| !call.is_held);
            return is_writable && has_more;
        }
        let is_readable = self.read(cx);
        // Responses that arrived before the end still count.
        self.deliver(around, out) || is_writable && is_readable
    }

    fn write(&mut self, around: &Surroundings, cx: &mut Context<'_>, out: &mut Vec<Output>) -> bool {
        loop {
            while let (false, Socket::Open(connection)) = (self.unwritten.is_empty(), &mut self.socket) {
                match connection.writer.0.poll_write(cx, &mut self.unwritten) {
                    Poll::Ready(Ok(_)) => self.unwritten.retain(|bytes| !bytes.is_empty()),
                    Poll::Ready(Err(_)) => return false,
                    Poll::Pending => return true,
                }
            }
            let Some(mut call) = self.waiting.pop_front_if(|call| may_pass(around, call, self.broker)) else {
                return true;
            };
            out.push(Output::Taken(self.id, call.frame.len()));
            call.is_announced = false;
            match refuse(around, &call) {
                Some((frame, true)) => call.substitute = Some(frame),
                Some((frame, false)) => {
                    call.response = Some(frame);
                    call.pending.iter_mut().for_each(Pending::withhold);
                }
                None => {}
            }
            if call.response.is_none() {
                let length = u32::try_from(call.frame.len()).unwrap_or(u32::MAX).to_be_bytes();
                self.unwritten.extend([Bytes::copy_from_slice(&length), call.frame.clone()]);
                call.watched = call.decoded.as_ref().map(|(header, request)| self.watcher.sent(header, request));
            }
            if !matches!(&call.decoded, Some((_, Request::Produce(produce))) if produce.acks == 0) {
                self.sent.push_back(call);
            }
        }
    }

    /// Gives each whole response to the first request without one.
    fn read(&mut self, cx: &mut Context<'_>) -> bool {
        let Socket::Open(connection) = &mut self.socket else { return true };
        let is_open = loop {
            match connection.reader.0.poll_read(cx, &mut self.arrived) {
                Poll::Ready(Ok(1..)) => {}
                Poll::Ready(_) => break false,
                Poll::Pending => break true,
            }
        };
        for call in self.sent.iter_mut().filter(|call| call.response.is_none()) {
            let length = self.arrived.get(..4).map(|mut length| 4 + length.get_u32() as usize);
            let Some(length) = length.filter(|length| *length <= self.arrived.len()) else { break };
            call.response = Some(self.arrived.split_to(length).freeze());
        }
        is_open
    }

    /// Returns whether a response has to wait for the next tick.
    fn deliver(&mut self, around: &Surroundings, out: &mut Vec<Output>) -> bool {
        while let Some(call) = self.sent.front_mut()
            && let Some(frame) = call.response.clone()
        {
            if call.announce(around, EventKind::Response, self.broker) {
                return true;
            }
            let Some(call) = self.sent.pop_front() else { break };
            let frame = call.answer(around, &mut self.watcher, frame);
            around.world.record(around.host, RESPONSE, [self.id, xxh3_64(&frame)].map(u64::to_le_bytes).as_flattened());
            out.push(Output::Frame(self.id, frame.slice(std::mem::take(&mut self.passed)..)));
        }

        // A guest gets bytes as they arrive, so a response can come in parts, and can be cut off.
        let is_unchanged = self.sent.front().is_some_and(|call| !call.may_change());
        if around.clients.application.is_some() && is_unchanged && self.passed < self.arrived.len() {
            out.push(Output::Frame(self.id, Bytes::copy_from_slice(&self.arrived[self.passed..])));
            self.passed = self.arrived.len();
        }
        false
    }
}

fn may_pass(around: &Surroundings, call: &mut Call, broker: NodeId) -> bool {
    let shared = &around.scene.shared;
    if !shared.mailbox(|mailbox| mailbox.has_schedule) || call.announce(around, EventKind::Request, broker) {
        return false;
    }
    let key = call.api().map(ApiKey::code);
    shared.mailbox(|mailbox| {
        let mut holds = mailbox
            .active()
            .filter(|fault| matches!(fault.what, Interference::Hold(api) if api < 0 || Some(api) == key));
        let hold = holds.next();
        let was_held = std::mem::replace(&mut call.is_held, hold.is_some());
        hold.map(|hold| hold.hits += u64::from(!was_held)).is_none()
    })
}

/// The response that a fault gives instead of the broker, and whether the broker still gets the request.
fn refuse(around: &Surroundings, call: &Call) -> Option<(Bytes, bool)> {
    let ((header, request), now) = (call.decoded.as_ref()?, around.world.now());
    around.scene.shared.mailbox(|mailbox| {
        mailbox.active().find_map(|fault| {
            let Interference::Refuse { api, error, times, after_effect } = fault.what else { return None };
            let response = (api == header.api_key.code())
                .then(|| error_responses::response(request, header.api_version, error))??;
            let frame = encode_response(header.api_version, header.correlation_id, &response).ok()?;
            fault.hits += 1;
            fault.ended = (fault.hits >= u64::from(times)).then_some(now);
            Some((frame, after_effect))
        })
    })
}
