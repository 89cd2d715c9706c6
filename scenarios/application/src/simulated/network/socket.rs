//! The bridge's end of a guest's connection to a broker: it connects, admits the client, and then passes frames.

use super::{pipe, relay};
use crate::connection::authentication::{Authenticator, LEAST_BYTES, UNREAD_BYTES, WAITING_BYTES, weight};
use crate::connection::ready_set::Woken;
use crate::simulated::Arrival;
use broker_env::{Completer, Completion, Connection};
use broker_security::Admitted;
use broker_types::NodeId;
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use std::collections::VecDeque;
use std::net::SocketAddrV4;
use std::sync::Arc;
use std::task::{Context, Poll};

/// A guest has called `connect`.
pub(crate) struct Dial {
    pub(crate) instance: usize,
    pub(crate) broker: NodeId,
    /// The address that the guest used.
    pub(crate) to: SocketAddrV4,
    /// From the guest's host to the broker. The guest gets its error.
    pub(crate) connecting: Completion<Connection>,
    pub(crate) guest: Completer<Connection>,
}

enum State {
    Connecting(Dial),
    /// With the connection to the broker.
    Admitting(BoxFuture<'static, Result<Admitted, Option<String>>>, NodeId, Connection),
    Open(Admitted),
    Closed,
}

pub(crate) struct Socket {
    pub(crate) instance: usize,
    state: State,
    /// The weight of the requests that the link has not sent yet.
    waiting: usize,
    unwritten: VecDeque<Bytes>,
    /// The guest sends nothing more.
    is_hung_up: bool,
    /// The link has ended, so the socket closes after its last response.
    is_ending: bool,
    woken: Woken,
    /// The bridge has changed the socket since its last move.
    has_work: bool,
}

impl Socket {
    pub(crate) fn new(dial: Dial) -> Self {
        Socket {
            instance: dial.instance,
            state: State::Connecting(dial),
            waiting: 0,
            unwritten: VecDeque::new(),
            is_hung_up: false,
            is_ending: false,
            woken: Woken::default(),
            has_work: false,
        }
    }

    pub(crate) fn send(&mut self, frame: Bytes) {
        self.unwritten.push_back(frame);
        self.has_work = true;
    }

    pub(crate) fn taken(&mut self, bytes: usize) {
        self.has_work |= self.waiting >= WAITING_BYTES;
        self.waiting -= weight(bytes);
    }

    pub(crate) fn end(&mut self) {
        self.is_ending = true;
        self.has_work = true;
    }

    /// Moves what can move now. Returns false when the socket has closed.
    pub(crate) fn advance(
        &mut self,
        id: u64,
        authenticator: &Arc<Authenticator>,
        cx: &mut Context<'_>,
        out: &mut Vec<Arrival>,
    ) -> bool {
        let Some(waker) = self.woken.waker(cx, self.has_work) else { return true };
        self.has_work = false;
        let cx = &mut Context::from_waker(&waker);
        loop {
            match std::mem::replace(&mut self.state, State::Closed) {
                State::Connecting(mut dial) => match dial.connecting.poll_unpin(cx) {
                    Poll::Ready(Ok(onward)) => {
                        let client = (*dial.to.ip(), onward.local.port()).into();
                        let ((client, server), authenticator) =
                            (pipe::pair(client, dial.to.into()), authenticator.clone());
                        let (client, onward) = relay::join(client, onward);
                        dial.guest.complete(Ok(client));
                        let admitting = async move { authenticator.admit(server).await };
                        self.state = State::Admitting(admitting.boxed(), dial.broker, onward);
                        out.push(Arrival::Connected);
                    }
                    Poll::Ready(Err(error)) => dial.guest.complete(Err(error)),
                    Poll::Pending => break self.state = State::Connecting(dial),
                },
                State::Admitting(mut admitting, broker, onward) => match admitting.poll_unpin(cx) {
                    Poll::Ready(Ok(admitted)) => {
                        self.state = State::Open(admitted);
                        out.push(Arrival::Open { id, instance: self.instance, broker, onward });
                    }
                    Poll::Ready(Err(why)) => out.extend(why.map(Arrival::Refused)),
                    Poll::Pending => break self.state = State::Admitting(admitting, broker, onward),
                },
                State::Open(mut peer) => {
                    let is_open = self.write(&mut peer, cx);
                    if !self.is_hung_up && !self.is_ending && (!self.read(id, &mut peer, cx, out) || !is_open) {
                        self.is_hung_up = true;
                        out.push(Arrival::HungUp(id));
                    }
                    if is_open && !(self.is_ending && self.unwritten.is_empty()) {
                        break self.state = State::Open(peer);
                    }
                }
                State::Closed => return false,
            }
        }
        true
    }

    /// Returns false if the guest does not read its responses.
    fn write(&mut self, peer: &mut Admitted, cx: &mut Context<'_>) -> bool {
        while !self.unwritten.is_empty() {
            match peer.connection.writer.0.poll_write(cx, &mut self.unwritten) {
                Poll::Ready(Ok(_)) => {}
                // Its last requests may still be unread.
                Poll::Ready(Err(_)) => self.unwritten.clear(),
                Poll::Pending => break,
            }
        }
        self.unwritten.iter().map(|frame| frame.len().max(LEAST_BYTES)).sum::<usize>() <= UNREAD_BYTES
    }

    /// Returns false at the end of the stream, or at a length that no request can have.
    fn read(&mut self, id: u64, peer: &mut Admitted, cx: &mut Context<'_>, out: &mut Vec<Arrival>) -> bool {
        while self.waiting < WAITING_BYTES {
            match peer.frames.next_frame() {
                Ok(Some(frame)) => {
                    self.waiting += weight(frame.len());
                    out.push(Arrival::Frame(id, frame));
                }
                Ok(None) => match peer.connection.reader.0.poll_read(cx, peer.frames.room()) {
                    Poll::Ready(Ok(1..)) => {}
                    Poll::Ready(_) => return false,
                    Poll::Pending => break,
                },
                Err(_) => return false,
            }
        }
        true
    }
}
