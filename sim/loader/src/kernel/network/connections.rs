//! Listening, connecting and accepting, inside the guest and with the world.

use super::addresses::{Address, Given, Room, covers, put_address};
use super::sockets::{Message, Peer, Protocol, Socket, State};
use crate::kernel::prelude::*;
use crate::kernel::sysctl::MAX_BACKLOG;
use core::net::SocketAddrV4;

impl Kernel {
    pub(crate) fn listeners(&self, port: u16) -> impl Iterator<Item = (Id, &Socket)> {
        self.objects.sockets().filter(move |(_, socket)| {
            socket.state == State::Listening
                && socket.protocol == Protocol::Tcp
                && socket.local.internet().port() == port
        })
    }

    /// Draws one of the sockets that share a port. One with an address comes before one for all addresses.
    pub(crate) fn draw_receiver(&mut self, mut candidates: Vec<Id>) -> Option<Id> {
        let exact: Vec<Id> =
            candidates.extract_if(.., |id| !self.objects.socket(*id).local.internet().ip().is_unspecified()).collect();
        let best = if exact.is_empty() { candidates } else { exact };
        Some(best[(self.random(Purpose::Call(__NR_accept)).draw() as usize).checked_rem(best.len())?])
    }

    /// Other hosts cannot reach the loopback interface of a container.
    pub(crate) fn faces_world(&self, address: SocketAddrV4) -> bool {
        !self.command.is_container || !address.ip().is_loopback()
    }

    pub(crate) fn listens_to_world(&self, port: u16) -> bool {
        self.listeners(port).any(|(_, socket)| self.faces_world(socket.local.internet()))
    }

    pub(crate) fn listen(&mut self, fd: Fd, most_waiting: u32) -> Answer<()> {
        let (process, (id, socket)) = (self.process_id(), self.socket_of(fd)?);
        require(socket.protocol.has_connections(), EOPNOTSUPP)?;
        require(matches!(socket.state, State::Fresh | State::Listening), EINVAL)?;
        if socket.protocol != Protocol::Tcp {
            require(socket.local != Address::None, EINVAL)?;
        } else if socket.state == State::Fresh {
            let address = self.with_port(id)?;
            self.check_port(id, address, true)?;
            if self.faces_world(address) && !self.listens_to_world(address.port()) {
                self.link.send(&ToWorld::Listen { port: address.port() });
            }
        }

        let socket = self.objects.socket(id);
        (socket.state, socket.most_waiting, socket.peer_process) =
            (State::Listening, MAX_BACKLOG.min(most_waiting as usize), process);
        Ok(())
    }

    pub(crate) fn connect(&mut self, fd: Fd, given: Given) -> Answer<()> {
        let (id, socket) = self.socket_of(fd)?;
        let protocol = socket.protocol;
        let (peer, local, remote) = match (protocol, Address::read(protocol, given)?) {
            (Protocol::Tcp, Address::Internet(to)) => return self.connect_tcp(id, to),
            (Protocol::UnixStream | Protocol::UnixPackets, Address::Unix(name)) => return self.connect_unix(id, &name),
            (Protocol::Tcp, _) => return self.unsupported(format_args!("connect with AF_UNSPEC"), EINVAL),
            _ if protocol.has_connections() => return Err(EINVAL),
            (_, Address::Internet(to)) => self
                .route(id, to)
                .map(|(from, to)| (Peer::None, Some(Address::Internet(from)), Address::Internet(to)))?,
            (_, Address::Unix(name)) => (Peer::Local(self.socket_named(protocol, &name)?), None, Address::Unix(name)),
            (_, other) => (Peer::None, None, other),
        };

        // A socket for datagrams only remembers the address. `AF_UNSPEC` makes it forget one.
        let socket = self.objects.socket(id);
        socket.state = if remote == Address::None { State::Fresh } else { State::Open };
        (socket.peer, socket.local, socket.remote) = (peer, local.unwrap_or_else(|| socket.bound.clone()), remote);
        Ok(())
    }

    fn connect_unix(&mut self, id: Id, name: &[u8]) -> Answer<()> {
        let own = self.objects.socket(id);
        let (protocol, state, address, deadline) =
            (own.protocol, own.state, own.local.clone(), own.options.deadline(SO_SNDTIMEO));
        let listener = self.socket_named(protocol, name)?;
        let other = self.objects.socket(listener);
        require(other.state == State::Listening && !other.has_ended, ECONNREFUSED)?;
        if other.backlog.len() > other.most_waiting {
            return self.may_wait(id, 0, deadline).and_then(|()| self.block(Wait::Change, deadline));
        }
        require(state == State::Fresh, if state == State::Open { EISCONN } else { EINVAL })?;

        let (name, process) = (other.local.clone(), other.peer_process);
        let accepted = self.arrive(listener, None, (name.clone(), address), Peer::Local(id));
        self.objects.socket(accepted).peer_process = self.process_id();
        let own = self.objects.socket(id);
        (own.state, own.peer, own.remote, own.peer_process) = (State::Open, Peer::Local(accepted), name, process);
        self.objects.changed(id);
        Ok(())
    }

    fn connect_tcp(&mut self, id: Id, to: SocketAddrV4) -> Answer<()> {
        let (has_waited, socket) = (self.call.deadline.is_some(), self.objects.socket(id));
        let deadline = socket.options.deadline(SO_SNDTIMEO);
        if socket.state == State::Fresh {
            require(!has_waited, ECONNRESET)?;
            self.dial(id, to)?;
            self.may_wait(id, 0, deadline).or(Err(EINPROGRESS))?;
        }

        let socket = self.objects.socket(id);
        require(socket.is_dialing, EISCONN)?;
        match socket.state {
            State::Connecting => {
                self.may_wait(id, 0, deadline).or(Err(if has_waited { EINPROGRESS } else { EALREADY }))?;
                self.wait_for(id, POLLOUT, 0, deadline).map(drop)
            }
            // The socket can then be connected again.
            State::Broken => {
                let error = socket.error.unwrap_or(ECONNABORTED);
                self.disconnect(id);
                Err(error)
            }
            _ => {
                socket.is_dialing = false;
                Ok(())
            }
        }
    }

    fn dial(&mut self, id: Id, to: SocketAddrV4) -> Answer<()> {
        let (from, to) = self.route(id, to)?;
        let accepted = if self.is_own(*to.ip()) { self.arrive_by_tcp(None, to, from, Peer::Local(id)) } else { None };

        let socket = self.objects.socket(id);
        (socket.local, socket.remote, socket.is_dialing) = (Address::Internet(from), Address::Internet(to), true);
        if let Some(peer) = accepted {
            (socket.state, socket.peer) = (State::Open, Peer::Local(peer));
        } else {
            (socket.state, socket.peer) = (State::Connecting, Peer::World { unsent: 0, consumed: 0 });
            self.link.send(&ToWorld::Connect { id, address: to.ip().to_bits(), port: to.port() });
        }
        self.objects.changed(id);
        Ok(())
    }

    fn arrive_by_tcp(&mut self, id: Option<Id>, local: SocketAddrV4, remote: SocketAddrV4, peer: Peer) -> Option<Id> {
        let open = self
            .listeners(local.port())
            .filter(|(_, socket)| covers(socket.local.internet(), local) && socket.backlog.len() < MAX_BACKLOG);
        let listener = self.draw_receiver(open.map(|(id, _)| id).collect())?;
        Some(self.arrive(listener, id, (Address::Internet(local), Address::Internet(remote)), peer))
    }

    /// Queues a new connection at a listener, which is its first user.
    fn arrive(&mut self, listener: Id, id: Option<Id>, (local, remote): (Address, Address), peer: Peer) -> Id {
        let Socket { protocol, options, .. } = self.objects.socket(listener);
        let socket = Socket {
            protocol: *protocol,
            state: State::Open,
            local,
            remote,
            peer,
            options: options.clone(),
            ..Socket::default()
        };
        let id = self.objects.add(id, Kind::Socket(Box::new(socket)), O_RDWR);
        self.objects.get(id).users = 1;
        self.objects.socket(listener).backlog.push_back(id);
        self.socket_changed(listener);
        id
    }

    pub(crate) fn accept(&mut self, fd: Fd, to: Room, flags: u32) -> Answer {
        let (id, listener) = self.socket_of(fd)?;
        only(flags, O_NONBLOCK | O_CLOEXEC)?;
        require(listener.protocol.has_connections(), EOPNOTSUPP)?;
        let (family, deadline) = (listener.protocol.family(), listener.options.deadline(SO_RCVTIMEO));
        let Some(&accepted) = listener.backlog.front() else {
            require(listener.state == State::Listening && !listener.has_ended, EINVAL)?;
            return self.wait_for(id, POLLIN, 0, deadline);
        };

        let number = self.free_descriptor(0)?;
        if !to.0.is_null() {
            put_address(&self.objects.socket(accepted).remote.encode(family), to)?;
        }
        self.objects.socket(id).backlog.pop_front();
        if family == AF_UNIX {
            self.wake_senders_to(id);
        }
        let object = self.objects.get(accepted);
        (object.flags, object.users) = (object.flags | flags & O_NONBLOCK, 0);
        Ok(self.attach(number, accepted, flags))
    }

    /// Another host has connected.
    pub(crate) fn incoming(&mut self, id: Id, port: u16, (address, peer_port): (u32, u16)) {
        let (local, remote) =
            (SocketAddrV4::new(self.address.into(), port), SocketAddrV4::new(address.into(), peer_port));

        // The world can forward a connection to the loopback interface.
        let forwarded = remote.ip().is_loopback().then(|| SocketAddrV4::new(*remote.ip(), port));
        let arrive = |local| self.arrive_by_tcp(Some(id), local, remote, Peer::World { unsent: 0, consumed: 0 });
        match forwarded.into_iter().chain([local]).find_map(arrive) {
            Some(id) => self.send_timeouts(id),
            None => self.link.send(&ToWorld::Close { id, resets: true }),
        }
    }

    pub(crate) fn connection_event(&mut self, id: Id, event: ToGuest) {
        let Some(socket @ &Socket { peer: Peer::World { unsent, consumed }, .. }) = self.objects.find_socket(id) else {
            return;
        };
        let (was_writable, socket) = (self.is_writable(socket), self.objects.socket(id));
        match event {
            ToGuest::Connected { .. } => {
                socket.state = State::Open;
                self.send_timeouts(id);
            }
            ToGuest::Data { data, .. } => return self.enqueue(id, Message { data, ..Message::default() }),
            ToGuest::Finished { .. } => (socket.has_ended, socket.is_peer_shut) = (true, true),
            ToGuest::Broken { errno, .. } => socket.break_off(Errno(errno.into())),
            ToGuest::Credit { bytes, .. } => {
                socket.peer = Peer::World { unsent: unsent - bytes, consumed };
                // Only a buffer that was nearly full triggers an edge.
                if was_writable {
                    return;
                }
            }
            _ => return,
        }
        self.socket_changed(id);
    }
}
