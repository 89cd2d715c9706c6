//! Sending and receiving on sockets.

use super::addresses::{Address, Given, Room, covers, put_address};
use super::sockets::{Message, Peer, Protocol, State};
use crate::kernel::access::Producer;
use crate::kernel::prelude::*;
use core::net::SocketAddrV4;

const MAX_UDP_BYTES: u64 = 65_507;
const DNS_PORT: u16 = 53;

/// What a send has besides its bytes.
#[derive(Default)]
pub(crate) struct Envelope {
    pub(crate) to: Option<Given>,
    pub(crate) rights: Vec<Id>,
}

/// What a receive has got besides its bytes.
#[derive(Default)]
pub(crate) struct Received {
    /// The caller is a user of its rights. It has no data.
    pub(crate) message: Message,
    pub(crate) is_cut: bool,
}

/// The name in a DNS query.
fn queried_name(query: &[u8]) -> Option<Vec<u8>> {
    let (mut rest, mut labels) = (query.get(12..)?, Vec::new());
    while let length @ 1.. = *rest.split_off_first()? {
        labels.push(rest.split_off(..usize::from(length))?);
    }
    Some(labels.join(&b'.'))
}

impl Kernel {
    pub(crate) fn enqueue(&mut self, id: Id, message: Message) {
        message.rights.iter().for_each(|right| self.objects.get(*right).users += 1);
        let socket = self.objects.socket(id);
        socket.queued += message.data.len() as u64;
        match socket.input.back_mut() {
            Some(last) if socket.protocol == Protocol::Tcp && last.data.len() < PAGE as usize => {
                last.data.extend(message.data);
            }
            _ => socket.input.push_back(message),
        }
        self.socket_changed(id);
    }

    pub(crate) fn send_buffers(&mut self, fd: Fd, from: &Buffers, flags: u32, envelope: Envelope) -> Answer {
        let id = self.socket_of(fd)?.0;
        self.send(id, from.length(), flags, &|_, skip, count| from.gather(skip, count), envelope)
    }

    pub(crate) fn send_to(&mut self, fd: Fd, from: &Buffers, flags: u32, to: Given) -> Answer {
        self.send_buffers(fd, from, flags, Envelope { to: (!to.0.is_null()).then_some(to), rights: Vec::new() })
    }

    pub(crate) fn send(&mut self, id: Id, length: u64, flags: u32, from: Producer<'_>, envelope: Envelope) -> Answer {
        let (sender, socket) = (self.process_id(), self.objects.socket(id));
        let protocol = socket.protocol;
        if flags
            & !(MSG_DONTWAIT
                | MSG_NOSIGNAL
                | MSG_DONTROUTE
                | MSG_CONFIRM
                | MSG_EOR
                | MSG_WAITALL
                | when(protocol != Protocol::Udp, MSG_MORE))
            != 0
        {
            return self.unsupported(format_args!("send with flags {flags:#x}"), EOPNOTSUPP);
        }
        require(
            protocol != Protocol::UnixStream || envelope.to.is_none(),
            if socket.state == State::Open { EISCONN } else { EOPNOTSUPP },
        )?;

        let own = if protocol == Protocol::Tcp { Address::None } else { socket.local.clone() };
        let mut message = Message { from: own, rights: envelope.rights, sender, ..Message::default() };
        if protocol.is_stream() {
            return self.send_bytes(id, length, flags, from, message);
        }

        let most = if protocol == Protocol::Udp {
            MAX_UDP_BYTES
        } else {
            socket.options.buffer(SO_SNDBUF).unwrap_or(WINDOW) - 32
        };
        require(length <= most, EMSGSIZE)?;
        socket.error.take().map_or(Ok(()), Err)?;
        require(!socket.is_shut, EPIPE)?;
        let to = envelope
            .to
            .filter(|_| protocol != Protocol::UnixPackets)
            .map(|to| Address::read(protocol, to))
            .transpose()?;
        let remote = socket.remote.clone();

        message.data = from(self, 0, length)?;
        match protocol {
            Protocol::Netlink => self.answer_netlink(id, &message.data),
            Protocol::Udp => {
                let Address::Internet(to) = to.unwrap_or(remote) else { return Err(EDESTADDRREQ) };
                self.send_udp(id, to, message)
            }
            _ => self.send_packet(id, to, flags, message),
        }
        .map(|()| length)
    }

    fn send_bytes(&mut self, id: Id, length: u64, flags: u32, from: Producer<'_>, mut message: Message) -> Answer {
        let socket = self.objects.socket(id);
        let (is_tcp, deadline) = (socket.protocol == Protocol::Tcp, socket.options.deadline(SO_SNDTIMEO));
        match socket.state {
            State::Connecting => return self.wait_for(id, POLLOUT, flags, deadline),
            State::Open if !socket.is_shut => {}
            _ if self.call.done > 0 => return Ok(self.call.done),
            State::Fresh | State::Listening if !is_tcp => return Err(ENOTCONN),
            _ => {
                let error = socket.error.take_if(|_| is_tcp).unwrap_or(EPIPE);
                if error == EPIPE && flags & MSG_NOSIGNAL == 0 {
                    self.raise(SIGPIPE);
                }
                return Err(error);
            }
        }

        let socket = self.objects.find_socket(id).ok_or(ENOTSOCK)?;
        let (peer, count) = (socket.peer, self.room(socket, socket.peer).0.min(length - self.call.done));
        if count > 0 {
            message.data = from(self, self.call.done, count)?;
            message.rights.retain(|_| self.call.done == 0);
            self.call.done += count;
            self.pass_on(id, peer, message);
        }
        if self.call.done == length { Ok(length) } else { self.wait_for(id, POLLOUT, flags, deadline) }
    }

    fn pass_on(&mut self, id: Id, peer: Peer, message: Message) {
        match peer {
            Peer::World { unsent, consumed } => {
                self.objects.socket(id).peer = Peer::World { unsent: unsent + message.data.len() as u64, consumed };
                return self.link.send(&ToWorld::Data { id, data: message.data });
            }
            Peer::Local(peer) => {
                let other = self.objects.socket(peer);
                if !other.has_ended || !other.is_shut {
                    return self.enqueue(peer, message);
                }
                other.break_off(ECONNRESET);
                self.socket_changed(peer);
            }
            Peer::None => {}
        }
        // The peer has closed, and answers with a reset.
        self.objects.socket(id).break_off(ECONNRESET);
        self.socket_changed(id);
    }

    /// Sends one message from a Unix socket.
    fn send_packet(&mut self, id: Id, to: Option<Address>, flags: u32, message: Message) -> Answer<()> {
        let receiver = match (to, self.objects.socket(id).peer) {
            (Some(Address::Unix(name)), _) => self.socket_named(Protocol::UnixDatagrams, &name)?,
            (Some(_), _) => return Err(EINVAL),
            (None, Peer::Local(peer)) => peer,
            (None, _) => return Err(ENOTCONN),
        };
        let Some((own, other)) = self.objects.find_socket(id).zip(self.objects.find_socket(receiver)) else {
            // Linux also drops what the former peer has sent.
            let own = self.objects.socket(id);
            (own.state, own.peer, own.queued) = (State::Fresh, Peer::None, 0);
            core::mem::take(&mut own.input)
                .into_iter()
                .flat_map(|message| message.rights)
                .for_each(|right| self.release(right));
            return Err(ECONNREFUSED);
        };
        require([Peer::None, Peer::Local(id)].contains(&other.peer), EPERM)?;
        require(!other.has_ended, EPIPE)?;

        if self.room(own, Peer::Local(receiver)).0 == 0 {
            let deadline = own.options.deadline(SO_SNDTIMEO);
            let wait = if own.peer == Peer::Local(receiver) { Wait::Ready(vec![(id, POLLOUT)]) } else { Wait::Change };
            return self.may_wait(id, flags, deadline).and_then(|()| self.block(wait, deadline));
        }
        self.enqueue(receiver, message);
        Ok(())
    }

    /// Only a datagram for the guest itself arrives.
    fn send_udp(&mut self, id: Id, to: SocketAddrV4, message: Message) -> Answer<()> {
        require(to.port() != 0, EINVAL)?;
        let (from, to) = self.route(id, to)?;
        let is_own = self.is_own(*to.ip());
        let receivers = self.objects.sockets().filter(|(_, other)| {
            is_own
                && other.protocol == Protocol::Udp
                && covers(other.local.internet(), to)
                && (other.state == State::Fresh || other.remote.internet() == from)
        });

        if let Some(receiver) = self.draw_receiver(receivers.map(|(id, _)| id).collect()) {
            let other = self.objects.socket(receiver);
            if other.load() < other.options.buffer(SO_RCVBUF).unwrap_or(WINDOW) {
                self.enqueue(receiver, Message { from: Address::Internet(from), to: Address::Internet(to), ..message });
            }
            return Ok(());
        }

        // A query for a name fails at once, so that the resolver does not wait.
        let name = queried_name(&message.data).filter(|_| to.port() == DNS_PORT);
        let (is_query, socket) = (name.is_some(), self.objects.socket(id));
        if is_own && !is_query && socket.remote.internet() == to {
            socket.error = Some(ECONNREFUSED);
            self.socket_changed(id);
        }
        // Resolvers also ask for the IPv6 address of this one.
        if name.as_deref() != Some(b"localhost") {
            self.notify(ToWorld::Outside { place: name.unwrap_or_else(|| format!("{to} (UDP)").into_bytes()) });
        }
        require(!is_query, ECONNREFUSED)
    }

    pub(crate) fn receive_from(&mut self, fd: Fd, into: &Buffers, flags: u32, to: Room) -> Answer {
        let id = self.socket_of(fd)?.0;
        let (count, from) = self.receive_bytes(id, into, flags)?;
        if !to.0.is_null() {
            put_address(&self.sender_address(id, &from), to)?;
        }
        Ok(count)
    }

    /// Empty if the sender has none.
    pub(crate) fn sender_address(&mut self, id: Id, from: &Address) -> Vec<u8> {
        if *from == Address::None { Vec::new() } else { from.encode(self.objects.socket(id).protocol.family()) }
    }

    /// Closes the descriptors that come with the bytes. Also returns their sender.
    pub(crate) fn receive_bytes(&mut self, id: Id, into: &Buffers, flags: u32) -> Answer<(u64, Address)> {
        let (count, Received { message, .. }) = self.receive(id, into, flags)?;
        message.rights.into_iter().for_each(|right| self.release(right));
        Ok((count, message.from))
    }

    pub(crate) fn receive(&mut self, id: Id, into: &Buffers, flags: u32) -> Answer<(u64, Received)> {
        // Neither urgent data nor the reports of errors are ever queued.
        require(flags & MSG_OOB == 0, EINVAL)?;
        require(flags & MSG_ERRQUEUE == 0, EAGAIN)?;
        let (wanted, socket) = (into.length(), self.objects.socket(id));
        let (protocol, has_ended, deadline) = (socket.protocol, socket.has_ended, socket.options.deadline(SO_RCVTIMEO));
        let is_unconnected = protocol.has_connections() && matches!(socket.state, State::Fresh | State::Listening);
        require(!is_unconnected, if protocol == Protocol::UnixStream { EINVAL } else { ENOTCONN })?;

        // A stream has its error after its bytes, and TCP has none after their ordinary end.
        let is_hidden = protocol.is_stream() && socket.queued + self.call.done > 0
            || protocol == Protocol::Tcp && socket.is_peer_shut;
        socket.error.take_if(|_| !is_hidden).map_or(Ok(()), Err)?;

        let (wants_all, peeks) = (flags & MSG_WAITALL != 0 && protocol.is_stream(), flags & MSG_PEEK != 0);
        if !socket.input.is_empty() {
            let nowhere = (protocol == Protocol::Tcp && flags & MSG_TRUNC != 0).then(|| Buffers::nowhere(wanted));
            let (count, received) = self.take_input(id, nowhere.as_ref().unwrap_or(into), flags)?;
            self.call.done += count;
            let is_complete =
                self.call.done == wanted || !received.message.rights.is_empty() || self.objects.socket(id).queued > 0;
            if is_complete || !wants_all || peeks {
                return Ok((self.call.done, received));
            }
        }
        let is_over = has_ended && (protocol.has_connections() || self.may_wait(id, flags, deadline).is_ok());
        Ok((if is_over { self.call.done } else { self.wait_for(id, POLLIN, flags, deadline)? }, Received::default()))
    }

    /// Copies from the input, which is not empty. A stream goes on over several messages, up to one with descriptors.
    fn take_input(&mut self, id: Id, into: &Buffers, flags: u32) -> Answer<(u64, Received)> {
        let socket = self.objects.socket(id);
        let (is_stream, first) = (socket.protocol.is_stream(), &socket.input[0]);
        let mut message =
            Message { from: first.from.clone(), to: first.to.clone(), sender: first.sender, ..Message::default() };
        let (whole, mut count, mut touched) = (first.data.len() as u64, 0, 0);
        for next in &socket.input {
            count += into.scatter(self.call.done + count, &next.data[next.taken..])?;
            touched += 1;
            message.rights.clone_from(&next.rights);
            if !is_stream || !next.rights.is_empty() || self.call.done + count == into.length() {
                break;
            }
        }

        if flags & MSG_PEEK == 0 {
            socket.input[touched - 1].rights.clear();
            self.consume(id, if is_stream { count } else { whole }, touched);
        } else {
            message.rights.iter().for_each(|right| self.objects.get(*right).users += 1);
        }
        let is_cut = !is_stream && count < whole;
        Ok((if is_cut && flags & MSG_TRUNC != 0 { whole } else { count }, Received { message, is_cut }))
    }

    /// Removes bytes from the first `touched` messages, and gives the room back to the sender.
    fn consume(&mut self, id: Id, count: u64, touched: usize) {
        let sender =
            if let Peer::Local(peer) = self.objects.socket(id).peer { self.objects.find_socket(peer) } else { None };
        let was_full = sender.is_some_and(|sender| !self.is_writable(sender));

        let socket = self.objects.socket(id);
        let before: usize = socket.input.drain(..touched - 1).map(|message| message.data.len() - message.taken).sum();
        socket.input[0].taken += count as usize - before;
        socket.input.pop_front_if(|last| last.taken == last.data.len());
        socket.queued -= count;

        match &mut socket.peer {
            Peer::World { consumed, .. } => {
                *consumed += count;
                if *consumed >= WINDOW / 4 {
                    self.link.send(&ToWorld::Credit { id, bytes: core::mem::take(consumed) });
                }
            }
            _ if socket.protocol == Protocol::UnixDatagrams => self.wake_senders_to(id),
            &mut Peer::Local(peer) if was_full => self.objects.changed(peer),
            _ => {}
        }
    }
}
