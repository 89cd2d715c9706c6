//! The bytes of pipes and connections, inside the guest and to the world.

use super::Kernel;
use super::objects::{Family, Kind, PIPE_ATOM, Peer, State, Stream};
use super::state::Id;
use super::time::span;
use super::transfer::{Buffers, Producer};
use crate::abi::{
    Answer, EAGAIN, ECONNRESET, ENOTCONN, EPIPE, Errno, MSG_NOSIGNAL, MSG_PEEK, MSG_WAITALL, O_CLOEXEC, O_NONBLOCK,
    O_RDONLY, O_RDWR, O_WRONLY, POLLIN, POLLOUT, SIGPIPE,
};
use crate::protocol::{NEVER, ToGuest, ToWorld, WINDOW};
use crate::real::{clock, memory};
use core::net::SocketAddrV4;

pub(super) const RECEIVE_TIMEOUT: (i32, i32) = (1, 20);
pub(super) const SEND_TIMEOUT: (i32, i32) = (1, 21);
const LINGER: (i32, i32) = (1, 13);

/// The deadline by one of the two options above.
pub(super) fn deadline(stream: &Stream, option: (i32, i32)) -> u64 {
    let Some(([seconds, microseconds], _)) = stream.options.get(&option).map(|value| value.as_chunks()) else {
        return NEVER;
    };
    let timeout = span([seconds, microseconds].map(|word| u64::from_le_bytes(*word)), 1000);
    timeout.ok().filter(|timeout| *timeout > 0).map_or(NEVER, |timeout| clock::now() + timeout)
}

fn break_off(stream: &mut Stream, error: Errno) {
    (stream.state, stream.peer, stream.error, stream.has_ended) = (State::Broken, Peer::None, Some(error), true);
}

impl Kernel {
    /// Connects two new streams, and stores their descriptors.
    pub(super) fn make_pair(&mut self, ends: [(Family, u64); 2], flags: u64, to: u64) -> Answer {
        let first = self.free_descriptor(0)?;
        let descriptors = [first, self.free_descriptor(first + 1)?];
        memory::write(to, descriptors.map(i32::to_le_bytes).as_flattened())?;
        let ids = ends.map(|(family, access)| {
            self.objects.add(None, Kind::Stream(Stream::new(family, State::Open)), access | flags & O_NONBLOCK)
        });
        for end in [0, 1] {
            self.objects.stream(ids[end]).peer = Peer::Local(ids[1 - end]);
            self.attach(descriptors[end], ids[end], flags & O_CLOEXEC != 0);
        }
        Ok(0)
    }

    pub(super) fn pipe(&mut self, to: u64, flags: u64) -> Answer {
        self.make_pair([(Family::PipeReader, O_RDONLY), (Family::PipeWriter, O_WRONLY)], flags, to)
    }

    /// A call that has moved bytes returns their number instead of an error.
    fn or_progress(&self, result: Answer) -> Answer {
        if result == Err(EAGAIN) && self.call.done > 0 { Ok(self.call.done) } else { result }
    }

    pub(super) fn read_stream(&mut self, id: Id, into: &Buffers, flags: u64) -> Answer {
        let (stream, wanted) = (self.objects.stream(id), into.length());
        if stream.family != Family::Udp && matches!(stream.state, State::Fresh | State::Listening) {
            return Err(ENOTCONN);
        }
        let (front, back) = stream.input.as_slices();
        let mut count = into.scatter(self.call.done, front)?;
        count += into.scatter(self.call.done + count, back)?;
        let (has_ended, deadline) = (stream.has_ended, deadline(stream, RECEIVE_TIMEOUT));
        if self.call.done + count == 0
            && wanted > 0
            && let Some(error) = stream.error.take_if(|error| *error != EPIPE)
        {
            return Err(error);
        }
        if count > 0 && flags & MSG_PEEK != 0 {
            return Ok(count);
        }
        self.consume(id, count);
        self.call.done += count;
        if has_ended || self.call.done == wanted || count > 0 && flags & MSG_WAITALL == 0 {
            return Ok(self.call.done);
        }
        let result = self.wait_for(id, POLLIN, flags, deadline);
        self.or_progress(result)
    }

    fn consume(&mut self, id: Id, count: u64) {
        let stream = self.objects.stream(id);
        stream.input.drain(..count as usize);
        match &mut stream.peer {
            &mut Peer::Local(peer) if count > 0 => self.made_room(peer, count),
            Peer::World { consumed, .. } => {
                *consumed += count;
                if *consumed >= WINDOW / 4 {
                    self.link.send(&ToWorld::Credit { id, bytes: core::mem::take(consumed) });
                }
            }
            _ => {}
        }
    }

    /// Only a buffer that was nearly full triggers an edge.
    fn made_room(&mut self, writer: Id, count: u64) {
        let enough = if self.objects.stream(writer).family == Family::PipeWriter { PIPE_ATOM } else { WINDOW / 3 };
        if self.objects.room(writer).saturating_sub(count) < enough {
            self.objects.changed(writer);
        }
    }

    pub(super) fn write_stream(&mut self, id: Id, length: u64, flags: u64, from: Producer<'_>) -> Answer {
        let (room, stream) = (self.objects.room(id), self.objects.stream(id));
        let (family, peer, deadline) = (stream.family, stream.peer, deadline(stream, SEND_TIMEOUT));
        match stream.state {
            _ if family == Family::Udp => {
                let to = stream.remote;
                return self.send_datagram(to, &from(self, 0, length.min(512))?, length);
            }
            State::Connecting => return self.wait_for(id, POLLOUT, flags, deadline),
            State::Open if !stream.is_shut && (peer != Peer::None || family == Family::Tcp) => {}
            _ if self.call.done > 0 => return Ok(self.call.done),
            _ => {
                let error = stream.error.take().unwrap_or(EPIPE);
                if error == EPIPE && flags & MSG_NOSIGNAL == 0 {
                    self.signal_thread(self.current, SIGPIPE);
                }
                return Err(error);
            }
        }
        let is_atom = family == Family::PipeWriter && length <= PIPE_ATOM;
        let count = if is_atom && room < length { 0 } else { room.min(length - self.call.done) };
        if count > 0 {
            let data = from(self, self.call.done, count)?;
            let stream = self.objects.stream(id);
            match &mut stream.peer {
                // The peer has closed, and answers with a reset.
                Peer::None => {
                    break_off(stream, EPIPE);
                    self.objects.changed(id);
                }
                Peer::World { unsent, .. } => {
                    *unsent += count;
                    self.link.send(&ToWorld::Data { id, data });
                }
                &mut Peer::Local(peer) => {
                    self.objects.stream(peer).input.extend(&data);
                    self.objects.changed(peer);
                }
            }
            self.call.done += count;
        }
        if self.call.done == length {
            return Ok(length);
        }
        let result = self.wait_for(id, POLLOUT, flags, deadline);
        self.or_progress(result)
    }

    /// Ends the bytes to the peer.
    pub(super) fn finish_writing(&mut self, id: Id) {
        let stream = self.objects.stream(id);
        match (core::mem::replace(&mut stream.is_shut, true), stream.peer) {
            (false, Peer::World { .. }) => self.link.send(&ToWorld::Finish { id }),
            (false, Peer::Local(peer)) => {
                self.objects.stream(peer).has_ended = true;
                self.objects.changed(peer);
            }
            _ => {}
        }
    }

    /// The stream's last descriptor was closed.
    pub(super) fn hang_up(&mut self, id: Id, stream: &Stream) {
        if stream.state == State::Listening {
            self.link.send(&ToWorld::Unlisten { port: stream.local.port() });
            stream.backlog.iter().for_each(|waiting| self.destroy(*waiting));
        }
        match stream.peer {
            Peer::None => {}
            Peer::World { .. } => self.link.send(&ToWorld::Close { id }),
            Peer::Local(id) => {
                let aborts =
                    stream.options.get(&LINGER).is_some_and(|value| matches!(value[..], [(1..), _, _, _, 0, 0, 0, 0]));
                let peer = self.objects.stream(id);
                (peer.peer, peer.has_ended) = (Peer::None, true);
                peer.is_shut |= stream.family == Family::Unix;
                if matches!(stream.family, Family::Tcp | Family::Unix) && (aborts || !stream.input.is_empty()) {
                    break_off(peer, ECONNRESET);
                }
                self.objects.changed(id);
            }
        }
    }

    /// Queues a new connection at the listener for `local`. Returns its id.
    pub(super) fn arrive(
        &mut self,
        id: Option<Id>,
        local: SocketAddrV4,
        remote: SocketAddrV4,
        peer: Peer,
    ) -> Option<Id> {
        let (listener, options) = self.objects.streams().find_map(|(id, stream)| {
            let fits = stream.local.ip().is_unspecified() || stream.local.ip() == local.ip();
            (stream.state == State::Listening && stream.local.port() == local.port() && fits)
                .then(|| (id, stream.options.clone()))
        })?;
        let mut stream = Stream::new(Family::Tcp, State::Open);
        (stream.local, stream.remote, stream.peer, stream.options) = (local, remote, peer, options);
        let id = self.objects.add(id, Kind::Stream(stream), O_RDWR);
        self.objects.stream(listener).backlog.push_back(id);
        self.objects.changed(listener);
        Some(id)
    }

    pub(super) fn network_event(&mut self, event: ToGuest) {
        let id = match event {
            ToGuest::Incoming { id, port, address, peer_port } => {
                let (local, remote) =
                    (SocketAddrV4::new(self.address.into(), port), SocketAddrV4::new(address.into(), peer_port));
                if self.arrive(Some(id), local, remote, Peer::World { unsent: 0, consumed: 0 }).is_none() {
                    self.link.send(&ToWorld::Close { id });
                }
                return;
            }
            ToGuest::Connected { id }
            | ToGuest::Data { id, .. }
            | ToGuest::Finished { id }
            | ToGuest::Broken { id, .. }
            | ToGuest::Credit { id, .. } => id,
            ToGuest::Step { .. }
            | ToGuest::Signal { .. }
            | ToGuest::Stored { .. }
            | ToGuest::Freeze
            | ToGuest::SharedFolder { .. }
            | ToGuest::Shared { .. } => return,
        };
        let Some(stream) = self.objects.find_stream(id) else { return };
        match (event, &mut stream.peer) {
            (ToGuest::Connected { .. }, _) => stream.state = State::Open,
            (ToGuest::Data { data, .. }, _) => stream.input.extend(&data),
            (ToGuest::Finished { .. }, _) => stream.has_ended = true,
            (ToGuest::Broken { errno, .. }, _) => break_off(stream, Errno(errno.into())),
            (ToGuest::Credit { bytes, .. }, Peer::World { unsent, .. }) => {
                *unsent -= bytes;
                return self.made_room(id, bytes);
            }
            _ => {}
        }
        self.objects.changed(id);
    }
}
