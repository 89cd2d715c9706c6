//! A guest's connections and listeners in the simulated network.

use crate::errno;
use crate::protocol::{ToGuest, WINDOW};
use broker_env::{Completion, Connection, Listener, TcpTimeouts};
use broker_types::lean::LeanMap;
use bytes::{Bytes, BytesMut};
use std::collections::VecDeque;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

/// The ids of incoming connections begin here. The guest chooses the others.
const FIRST_INCOMING: u32 = 1 << 31;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Writing {
    Open,
    /// Shut down once everything is sent.
    Finishing,
    Finished,
    /// Close once everything is sent.
    Closing,
    /// Reset it after what has room in the network now.
    Resetting,
}

struct Stream {
    connection: Connection,
    unsent: VecDeque<Bytes>,
    writing: Writing,
    /// Bytes that were sent, and not yet credited to the guest.
    sent: u64,
    /// Bytes in the guest's receive buffer, as far as it has reported.
    unread: u64,
    has_ended: bool,
}

impl Stream {
    fn new(mut connection: Connection) -> Self {
        connection.writer.0.act_like_linux(TcpTimeouts::default());
        Stream { connection, unsent: VecDeque::new(), writing: Writing::Open, sent: 0, unread: 0, has_ended: false }
    }

    /// Returns whether the stream is still needed.
    fn poll(&mut self, id: u32, cx: &mut Context<'_>, news: &mut Vec<ToGuest>) -> io::Result<bool> {
        let writer = &mut self.connection.writer.0;
        while !self.unsent.is_empty()
            && let Poll::Ready(count) = writer.poll_write(cx, &mut self.unsent)?
        {
            self.unsent.retain(|bytes| !bytes.is_empty());
            self.sent += count as u64;
        }
        match self.writing {
            Writing::Resetting => {
                writer.reset_on_close();
                return Ok(false);
            }
            Writing::Closing => return Ok(!self.unsent.is_empty()),
            Writing::Finishing if self.unsent.is_empty() && writer.poll_shutdown(cx)?.is_ready() => {
                self.writing = Writing::Finished;
            }
            _ => {}
        }
        // Each credit costs the guest a turn.
        if self.sent >= WINDOW / 4 {
            news.push(ToGuest::Credit { id, bytes: std::mem::take(&mut self.sent) });
        }
        let mut arrived = BytesMut::new();
        while !self.has_ended
            && self.unread < WINDOW
            && let Poll::Ready(count) = self.connection.reader.0.poll_read(cx, &mut arrived)?
        {
            (self.unread, self.has_ended) = (self.unread + count as u64, count == 0);
            news.push(if count == 0 {
                ToGuest::Finished { id }
            } else {
                ToGuest::Data { id, data: arrived.split().into() }
            });
        }
        Ok(true)
    }
}

#[derive(Default)]
pub(crate) struct Sockets {
    listeners: LeanMap<u16, Box<dyn Listener>>,
    dialing: LeanMap<u32, Completion<Connection>>,
    streams: LeanMap<u32, Stream>,
    accepted: u32,
}

impl Sockets {
    pub(crate) fn listen(&mut self, port: u16, listener: Option<Box<dyn Listener>>) {
        self.listeners.remove(&port);
        self.listeners.extend(listener.map(|listener| (port, listener)));
    }

    pub(crate) fn dial(&mut self, id: u32, connection: Completion<Connection>) {
        self.dialing.insert(id, connection);
    }

    pub(crate) fn send(&mut self, id: u32, data: Vec<u8>) {
        self.streams.entry(id).and_modify(|stream| stream.unsent.push_back(data.into()));
    }

    pub(crate) fn credit(&mut self, id: u32, bytes: u64) {
        self.streams.entry(id).and_modify(|stream| stream.unread = stream.unread.saturating_sub(bytes));
    }

    pub(crate) fn finish(&mut self, id: u32) {
        self.streams.entry(id).and_modify(|stream| stream.writing = stream.writing.max(Writing::Finishing));
    }

    pub(crate) fn set_timeouts(&mut self, id: u32, timeouts: TcpTimeouts) {
        self.streams.entry(id).and_modify(|stream| stream.connection.writer.0.act_like_linux(timeouts));
    }

    pub(crate) fn close(&mut self, id: u32, resets: bool) {
        self.dialing.remove(&id);
        let Some(stream) = self.streams.get_mut(&id) else { return };
        stream.writing = if resets { Writing::Resetting } else { Writing::Closing };
    }

    /// The guest has ended. What it has written is still sent.
    pub(crate) fn close_all(&mut self) {
        self.listeners.clear();
        self.dialing.clear();
        self.streams.values_mut().for_each(|stream| stream.writing = stream.writing.max(Writing::Closing));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.streams.is_empty()
    }

    pub(crate) fn poll(&mut self, host: &mut dyn crate::Host, cx: &mut Context<'_>, news: &mut Vec<ToGuest>) {
        for (port, listener) in &mut self.listeners {
            while let Poll::Ready(Ok(connection)) = listener.poll_accept(cx) {
                let connection = host.accepted(connection);
                let IpAddr::V4(peer) = connection.peer.ip() else { continue };
                self.accepted += 1;
                let id = FIRST_INCOMING + self.accepted;
                news.push(ToGuest::Incoming {
                    id,
                    port: *port,
                    address: peer.to_bits(),
                    peer_port: connection.peer.port(),
                });
                self.streams.insert(id, Stream::new(connection));
            }
        }
        self.dialing.retain(|&id, completion| {
            let Poll::Ready(result) = Pin::new(completion).poll(cx) else { return true };
            news.push(result.as_ref().map_or_else(
                |error| ToGuest::Broken { id, errno: errno::of_network(error) },
                |_| ToGuest::Connected { id },
            ));
            self.streams.extend(result.map(|connection| (id, Stream::new(connection))));
            false
        });
        self.streams.retain(|&id, stream| {
            stream.poll(id, cx, news).unwrap_or_else(|error| {
                stream.connection.writer.0.reset_on_close();
                news.push(ToGuest::Broken { id, errno: errno::of_network(&error) });
                false
            })
        });
    }
}
