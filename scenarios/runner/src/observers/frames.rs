//! Puts the requests to nodes, and their responses, together from the bytes in the network.

use broker_types::lean::LeanMap;
use broker_wire::{ApiKey, Listener, Request, Response, decode_request, decode_response, next_frame};
use bytes::{Buf, Bytes, BytesMut};
use sim::{ConnectionId, HostId, Sent, SimTime};
use std::collections::VecDeque;
use std::sync::Arc;

/// A connection with a longer frame is not followed any more.
const MAX_FRAME: usize = 1 << 30;

/// A whole request that was sent, or its response.
pub(crate) struct Message {
    pub(crate) connection: ConnectionId,
    pub(crate) client: HostId,
    pub(crate) server: HostId,
    pub(crate) call: Call,
    pub(crate) at: SimTime,
    /// Without its length.
    pub(crate) response: Option<Bytes>,
}

#[derive(Clone)]
pub(crate) struct Call {
    pub(crate) api: ApiKey,
    pub(crate) sent: SimTime,
    version: i16,
    id: i32,
    /// Only of the APIs whose content is evidence. `None` for them if it cannot be decoded.
    pub(crate) request: Option<Arc<Request>>,
}

impl Message {
    pub(crate) fn decode_response(&self) -> Option<Response> {
        Some(decode_response(self.call.api, self.call.version, self.response.clone()?).ok()?.1)
    }
}

#[derive(Default)]
struct Stream {
    requests: BytesMut,
    responses: BytesMut,
    open: VecDeque<Call>,
}

pub(crate) struct Streams {
    /// Whether the content of an API's requests is evidence.
    is_read: fn(ApiKey) -> bool,
    all: LeanMap<ConnectionId, Stream>,
}

fn call(frame: Bytes, sent: SimTime, is_read: fn(ApiKey) -> bool) -> Option<Call> {
    let mut header = frame.get(..8)?;
    let (api, version, id) = (ApiKey::from_code(header.get_i16())?, header.get_i16(), header.get_i32());
    let decode = |listener| Some(Arc::new(decode_request(listener, frame.clone()).ok()?.1));
    let request = is_read(api).then(|| decode(Listener::Broker).or_else(|| decode(Listener::Controller))).flatten();
    Some(Call { api, sent, version, id, request })
}

impl Streams {
    pub(crate) fn new(is_read: fn(ApiKey) -> bool) -> Self {
        Streams { is_read, all: LeanMap::new() }
    }

    /// Calls `found` with each message that these bytes complete.
    pub(crate) fn add(&mut self, sent: &Sent<'_>, found: &mut dyn FnMut(Message)) {
        let Stream { requests, responses, open } = self.all.entry(sent.connection).or_default();
        let (buffer, client, server) =
            if sent.by_initiator { (requests, sent.from, sent.to) } else { (responses, sent.to, sent.from) };
        sent.bytes.iter().for_each(|bytes| buffer.extend_from_slice(bytes));
        while let Ok(Some(frame)) = next_frame(buffer, MAX_FRAME) {
            let (call, response) = if sent.by_initiator {
                let Some(call) = call(frame, sent.at, self.is_read) else { continue };
                if !matches!(call.request.as_deref(), Some(Request::Produce(produce)) if produce.acks == 0) {
                    open.push_back(call.clone());
                }
                (call, None)
            } else {
                let index = open.iter().position(|call| frame.starts_with(&call.id.to_be_bytes()));
                let Some(call) = index.and_then(|index| open.drain(..=index).next_back()) else { continue };
                (call, Some(frame))
            };
            found(Message { connection: sent.connection, client, server, call, at: sent.at, response });
        }
    }

    pub(crate) fn close(&mut self, connection: ConnectionId) {
        self.all.remove(&connection);
    }
}
