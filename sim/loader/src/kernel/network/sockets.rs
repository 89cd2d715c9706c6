//! What a socket is, and how it begins and ends. A guest never gets a real one.

use super::addresses::Address;
pub(crate) use super::addresses::Protocol;
use super::options::Options;
use crate::kernel::prelude::*;

/// What a connection within the guest buffers, unless its ends have chosen sizes. Linux grows its buffers to about this.
const LOCAL_WINDOW: u64 = 2560 << 10;
const TYPE: u32 = 15;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum State {
    #[default]
    Fresh,
    Connecting,
    Open,
    Listening,
    Broken,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Peer {
    #[default]
    None,
    /// That of a socket for datagrams may be gone.
    Local(Id),
    /// A connection of the world, with the socket's own id. `unsent` is in the send buffer; `consumed` is not yet reported.
    World { unsent: u64, consumed: u64 },
}

/// The bytes of one send, and what came with them.
#[derive(Default)]
pub(crate) struct Message {
    pub(crate) data: Vec<u8>,
    /// The bytes of a stream that were read.
    pub(crate) taken: usize,
    pub(crate) from: Address,
    pub(crate) to: Address,
    /// The objects that it carries. It is one of the users of each.
    pub(crate) rights: Vec<Id>,
    pub(crate) sender: Id,
}

#[derive(Default)]
pub(crate) struct Socket {
    pub(crate) protocol: Protocol,
    pub(crate) state: State,
    pub(crate) peer: Peer,
    pub(crate) input: VecDeque<Message>,
    /// The unread bytes of `input`.
    pub(crate) queued: u64,
    /// Connections that are not accepted yet, and the argument of `listen`.
    pub(crate) backlog: VecDeque<Id>,
    pub(crate) most_waiting: usize,
    /// No more input will come.
    pub(crate) has_ended: bool,
    /// The peer has ended its bytes. Without this, `has_ended` comes from its own `shutdown`.
    pub(crate) is_peer_shut: bool,
    /// It may not write any more.
    pub(crate) is_shut: bool,
    /// It ended its bytes before the peer did, so its port stays in TIME_WAIT.
    pub(crate) has_closed_first: bool,
    /// No `connect` has returned the outcome of connecting yet.
    pub(crate) is_dialing: bool,
    pub(crate) error: Option<Errno>,
    pub(crate) local: Address,
    pub(crate) remote: Address,
    /// What `bind` has set.
    pub(crate) bound: Address,
    /// The number of the file that is its name.
    pub(crate) file: Option<u64>,
    /// The process that has made its peer, or made it listen.
    pub(crate) peer_process: Id,
    /// Who gets SIGIO.
    pub(crate) owner: i32,
    pub(crate) options: Options,
}

impl Socket {
    pub(crate) fn new(protocol: Protocol, state: State) -> Box<Self> {
        Box::new(Socket { protocol, state, ..Socket::default() })
    }

    pub(crate) fn bytes(&self) -> impl Iterator<Item = u8> {
        self.input.iter().flat_map(|message| &message.data[message.taken..]).copied()
    }

    pub(crate) fn readable_bytes(&self) -> Answer {
        require(self.state != State::Listening, EINVAL)?;
        Ok(if self.protocol.has_connections() {
            self.queued
        } else {
            self.input.front().map_or(0, |first| first.data.len() as u64)
        })
    }

    /// The part of a buffer that its input takes. Linux counts a header for each message.
    pub(crate) fn load(&self) -> u64 {
        self.queued + if self.protocol == Protocol::Tcp { 0 } else { 768 * self.input.len() as u64 }
    }

    /// A reset after the end of the peer's bytes shows as a broken pipe.
    pub(crate) fn break_off(&mut self, error: Errno) {
        self.error = Some(if error == ECONNRESET && self.is_peer_shut { EPIPE } else { error });
        (self.state, self.peer, self.has_ended, self.is_shut) = (State::Broken, Peer::None, true, true);
    }

    /// Whether `TCP` has closed in both directions.
    pub(crate) fn is_finished(&self) -> bool {
        self.protocol == Protocol::Tcp && self.is_shut && self.is_peer_shut
    }
}

impl Kernel {
    pub(crate) fn socket_of(&mut self, fd: Fd) -> Answer<(Id, &mut Socket)> {
        let id = self.object_id(fd)?;
        self.objects.find_socket(id).ok_or(ENOTSOCK)?;
        Ok((id, self.objects.socket(id)))
    }

    fn protocol(&mut self, family: u32, kind: u32, number: u32) -> Answer<Protocol> {
        only(kind, TYPE | O_NONBLOCK | O_CLOEXEC)?;
        let kind = if kind & TYPE == SOCK_RAW && family != AF_INET { SOCK_DGRAM } else { kind & TYPE };
        match Protocol::ALL.into_iter().find(|known| (known.family(), known.arguments().1) == (family, kind)) {
            Some(known) if number == 0 || number == known.arguments().2 => Ok(known),
            Some(_) => self.absent(&format!("protocol {number} for sockets of family {family}"), EPROTONOSUPPORT),
            None if (family, kind) == (AF_INET, SOCK_RAW) => {
                self.unsupported(format_args!("socket for raw packets"), EPERM)
            }
            None if matches!(family, AF_INET | AF_UNIX | AF_NETLINK) => Err(ESOCKTNOSUPPORT),
            None if family == AF_INET6 => self.absent("IPv6", EAFNOSUPPORT),
            None => self.absent(&format!("sockets of family {family}"), EAFNOSUPPORT),
        }
    }

    pub(crate) fn create_socket(&mut self, family: u32, kind: u32, number: u32) -> Answer {
        let socket = Socket::new(self.protocol(family, kind, number)?, State::Fresh);
        self.install_both_ways(Kind::Socket(socket), kind & !TYPE)
    }

    pub(crate) fn create_socket_pair(&mut self, family: u32, kind: u32, number: u32, to: Ptr<[i32; 2]>) -> Answer<()> {
        let (protocol, process) = (self.protocol(family, kind, number)?, self.process_id());
        require(family == AF_UNIX, EOPNOTSUPP)?;

        let numbers = self.reserve_pair(to)?;
        let ids = numbers.map(|_| {
            self.objects.add(None, Kind::Socket(Socket::new(protocol, State::Open)), O_RDWR | kind & O_NONBLOCK)
        });
        for end in [0, 1] {
            let socket = self.objects.socket(ids[end]);
            (socket.peer, socket.peer_process) = (Peer::Local(ids[1 - end]), process);
            self.attach(numbers[end], ids[end], kind);
        }
        Ok(())
    }

    /// The bytes that a socket can send to a peer without waiting, and the size of that buffer.
    pub(crate) fn room(&self, socket: &Socket, peer: Peer) -> (u64, u64) {
        let own = socket.options.buffer(SO_SNDBUF);
        let (size, used) = match (peer, if let Peer::Local(id) = peer { self.objects.find_socket(id) } else { None }) {
            (Peer::World { unsent, .. }, _) => (WINDOW, unsent),
            (_, Some(peer)) if socket.protocol == Protocol::Tcp => (
                own.map_or(LOCAL_WINDOW, |own| own + peer.options.buffer(SO_RCVBUF).unwrap_or(WINDOW / 2)),
                peer.load(),
            ),
            (_, peer) => (own.unwrap_or(WINDOW), peer.map_or(0, Socket::load)),
        };
        (size.saturating_sub(used), size)
    }

    pub(crate) fn is_writable(&self, socket: &Socket) -> bool {
        let (room, size) = self.room(socket, socket.peer);
        room >= if socket.protocol == Protocol::Tcp { size / 3 } else { size / 4 * 3 }
    }

    pub(crate) fn readiness_of_socket(&self, socket: &Socket) -> u32 {
        let own = match socket.state {
            State::Connecting | State::Listening => 0,
            State::Fresh if socket.protocol.has_connections() => POLLOUT | POLLHUP,
            _ => when(socket.is_shut || self.is_writable(socket), POLLOUT),
        };
        own | when(!socket.input.is_empty() || !socket.backlog.is_empty(), POLLIN)
            | when(socket.has_ended, POLLIN | POLLRDHUP | when(socket.is_shut, POLLHUP))
            | when(socket.error.is_some(), POLLERR)
    }

    /// Something has come from the peer.
    pub(crate) fn socket_changed(&mut self, id: Id) {
        self.objects.changed(id);
        if self.objects.get(id).flags & FASYNC != 0 {
            let owner = self.objects.socket(id).owner;
            let chosen = self
                .processes
                .iter()
                .filter(|(id, process)| owner.unsigned_abs() == if owner > 0 { **id } else { process.group });
            for id in chosen.map(|(id, _)| *id).collect::<Vec<_>>() {
                let _ = self.signal_process(id, SignalInfo::new(SIGIO, SI_KERNEL as i32, 0));
            }
        }
    }

    pub(crate) fn shut_down(&mut self, fd: Fd, how: u32) -> Answer<()> {
        let (id, socket) = self.socket_of(fd)?;
        require(how <= SHUT_RDWR, EINVAL)?;
        let (reads, writes, protocol) = (how != SHUT_WR, how != SHUT_RD, socket.protocol);
        match (protocol, socket.state) {
            (Protocol::Tcp, State::Listening) if !reads => return Ok(()),
            // This ends an `accept` or a `connect` in another thread.
            (Protocol::Tcp, State::Listening | State::Connecting) => {
                self.disconnect(id);
                return Ok(());
            }
            (Protocol::Tcp, state) => require(state == State::Open && !socket.is_finished(), ENOTCONN)?,
            _ => {}
        }

        let (is_news, peer, is_connected) = (writes && !socket.is_shut, socket.peer, socket.state == State::Open);
        socket.has_closed_first |= is_news && !socket.is_peer_shut;
        socket.has_ended |= reads;
        socket.is_shut |= writes;
        self.objects.changed(id);

        match peer {
            Peer::World { .. } if is_news => self.link.send(&ToWorld::Finish { id }),
            Peer::Local(id) if protocol.has_connections() => {
                let peer = self.objects.socket(id);
                peer.has_ended |= writes;
                peer.is_peer_shut |= writes;
                peer.is_shut |= reads && protocol != Protocol::Tcp;
                self.socket_changed(id);
            }
            _ => {}
        }
        require(is_connected || protocol != Protocol::Udp, ENOTCONN)
    }

    /// Makes a socket of TCP as it was after `bind`.
    pub(crate) fn disconnect(&mut self, id: Id) {
        let socket = self.objects.socket(id);
        let fresh = Socket {
            local: socket.bound.clone(),
            bound: socket.bound.clone(),
            options: socket.options.clone(),
            ..Socket::default()
        };
        let old = core::mem::replace(socket, fresh);
        self.hang_up(id, old).into_iter().for_each(|waiting| self.release(waiting));
        self.objects.changed(id);
    }

    /// The socket has lost its last user. Returns the objects of which it was one.
    pub(crate) fn hang_up(&mut self, id: Id, socket: Socket) -> Vec<Id> {
        let (is_tcp, port) = (socket.protocol == Protocol::Tcp, socket.local.internet().port());
        let resets = (!socket.input.is_empty() || socket.options.aborts) && !socket.is_finished();
        let has_listened = is_tcp && socket.state == State::Listening && self.faces_world(socket.local.internet());
        if has_listened && !self.listens_to_world(port) {
            self.link.send(&ToWorld::Unlisten { port });
        }
        if is_tcp && socket.state == State::Open && !resets && (socket.has_closed_first || !socket.is_peer_shut) {
            self.ports.keep_closed(&socket);
        }

        match socket.peer {
            Peer::World { .. } => self.link.send(&ToWorld::Close { id, resets }),
            Peer::Local(id) if socket.protocol.has_connections() => {
                let peer = self.objects.socket(id);
                if is_tcp && resets {
                    peer.break_off(ECONNRESET);
                } else {
                    (peer.peer, peer.has_ended, peer.is_peer_shut) = (Peer::None, true, true);
                    peer.is_shut |= !is_tcp;
                    peer.error = resets.then_some(ECONNRESET);
                }
                self.socket_changed(id);
            }
            _ if socket.protocol.family() == AF_UNIX => self.wake_senders_to(id),
            _ => {}
        }

        socket.backlog.iter().for_each(|waiting| self.objects.socket(*waiting).options.aborts = true);
        socket.input.into_iter().flat_map(|message| message.rights).chain(socket.backlog).collect()
    }

    /// A Unix socket has room for more datagrams or connections, or is gone.
    pub(crate) fn wake_senders_to(&mut self, id: Id) {
        let senders: Vec<Id> =
            self.objects.sockets().filter(|(_, other)| other.peer == Peer::Local(id)).map(|(id, _)| id).collect();
        senders.into_iter().for_each(|sender| self.objects.changed(sender));
        self.wake_all(&Wait::Change);
    }
}
