//! The calls on sockets. A guest never gets a real one.

use super::Kernel;
use super::objects::{Family, Kind, Peer, State, Stream};
use super::state::Id;
use super::streams::{RECEIVE_TIMEOUT, SEND_TIMEOUT, deadline};
use super::transfer::Buffers;
use crate::abi::{
    Answer, EADDRINUSE, EADDRNOTAVAIL, EAFNOSUPPORT, EAGAIN, EALREADY, ECONNABORTED, ECONNREFUSED, EINPROGRESS, EINVAL,
    EISCONN, ENETUNREACH, ENOENT, ENOTCONN, ENOTSOCK, EOPNOTSUPP, O_CLOEXEC, O_NONBLOCK, O_RDWR, POLLIN, POLLOUT, int,
};
use crate::protocol::{ToWorld, WINDOW};
use crate::real::memory;
use alloc::format;
use alloc::vec::Vec;
use core::net::{Ipv4Addr, SocketAddrV4};

const AF_UNIX: i32 = 1;
const AF_INET: i32 = 2;
const STREAM: u64 = 1;
const DATAGRAM: u64 = 2;
const FIRST_PORT: u16 = 32768;
const PORTS: u16 = 28232;

fn read_address(from: u64, length: u64) -> Answer<SocketAddrV4> {
    if int(length) < 16 {
        return Err(EINVAL);
    }
    match memory::words(from)?.map(u64::to_le_bytes) {
        [[2, 0, high, low, a, b, c, d]] => {
            Ok(SocketAddrV4::new(Ipv4Addr::new(a, b, c, d), u16::from_be_bytes([high, low])))
        }
        _ => Err(EAFNOSUPPORT),
    }
}

/// Stores as much of a value as has room, and its length.
fn put_sized(value: &[u8], to: u64, length_at: u64, reports_whole: bool) -> Answer {
    let length = value.len().min(memory::half(length_at)? as usize);
    memory::write(to, &value[..length])?;
    memory::put_half(length_at, if reports_whole { value.len() } else { length } as u32).map(|()| 0)
}

fn put_address(family: Family, address: SocketAddrV4, to: u64, length_at: u64) -> Answer {
    let internet = [&[2, 0][..], &address.port().to_be_bytes(), &address.ip().octets(), &[0; 8]].concat();
    put_sized(if family == Family::Unix { &[1, 0] } else { &internet }, to, length_at, true)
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
    fn socket_of(&mut self, descriptor: u64) -> Answer<(Id, &mut Stream)> {
        let id = self.object_id(descriptor)?;
        let is_socket = |stream: &&mut Stream| !matches!(stream.family, Family::PipeReader | Family::PipeWriter);
        Ok((id, self.objects.find_stream(id).filter(is_socket).ok_or(ENOTSOCK)?))
    }

    /// Runtimes try IPv6 and netlink, and do without them.
    pub(super) fn socket(&mut self, domain: i32, kind: u64) -> Answer {
        let family = match (domain, kind & 15) {
            (AF_UNIX, _) => Family::Unix,
            (AF_INET, STREAM) => Family::Tcp,
            (AF_INET, DATAGRAM) => Family::Udp,
            (AF_INET, _) => return self.unsupported(format_args!("socket for raw packets"), EOPNOTSUPP),
            _ => return Err(EAFNOSUPPORT),
        };
        self.install_both_ways(Kind::Stream(Stream::new(family, State::Fresh)), kind)
    }

    pub(super) fn socket_pair(&mut self, domain: i32, kind: u64, to: u64) -> Answer {
        if domain == AF_UNIX { self.make_pair([(Family::Unix, O_RDWR); 2], kind, to) } else { Err(EOPNOTSUPP) }
    }

    fn is_own(&self, address: Ipv4Addr) -> bool {
        address.is_unspecified() || address.is_loopback() || address.to_bits() == self.address
    }

    /// Gives a socket a port, unless it has one.
    fn choose_port(&mut self, id: Id) -> Answer<u16> {
        for _ in 0..PORTS {
            if let port @ 1.. = self.objects.stream(id).local.port() {
                return Ok(port);
            }
            self.objects.last_port = (self.objects.last_port + 1) % PORTS;
            let port = FIRST_PORT + self.objects.last_port;
            if self.objects.streams().all(|(_, stream)| stream.local.port() != port) {
                self.objects.stream(id).local.set_port(port);
            }
        }
        Err(EADDRNOTAVAIL)
    }

    pub(super) fn bind(&mut self, descriptor: u64, from: u64, length: u64) -> Answer {
        let (id, &mut Stream { family, local, .. }) = self.socket_of(descriptor)?;
        if family == Family::Unix {
            return self.unsupported(format_args!("bind on a Unix socket"), EOPNOTSUPP);
        }
        let address = read_address(from, length)?;
        let holds_port = |other: &Stream| {
            other.family == family
                && matches!(other.state, State::Fresh | State::Listening)
                && other.local.port() == address.port()
        };
        if local.port() != 0 {
            return Err(EINVAL);
        } else if !self.is_own(*address.ip()) {
            return Err(EADDRNOTAVAIL);
        } else if address.port() != 0 && self.objects.streams().any(|(_, other)| holds_port(other)) {
            return Err(EADDRINUSE);
        }
        self.objects.stream(id).local = address;
        self.choose_port(id).map(|_| 0)
    }

    pub(super) fn listen(&mut self, descriptor: u64) -> Answer {
        let (id, stream) = self.socket_of(descriptor)?;
        match (stream.family, stream.state) {
            (Family::Tcp, State::Fresh) => stream.state = State::Listening,
            (Family::Tcp, State::Listening) => return Ok(0),
            (Family::Udp, _) => return Err(EOPNOTSUPP),
            _ => return Err(EINVAL),
        }
        let port = self.choose_port(id)?;
        self.link.send(&ToWorld::Listen { port });
        Ok(0)
    }

    pub(super) fn connect(&mut self, descriptor: u64, from: u64, length: u64) -> Answer {
        let (id, &mut Stream { family, state, .. }) = self.socket_of(descriptor)?;
        let has_waited = self.call.deadline.is_some();
        match (family, state) {
            (Family::Unix, _) => return self.connect_to_path(from, length),
            // Resolvers disconnect with AF_UNSPEC.
            (Family::Udp, _) if memory::half(from)? & 0xffff == 0 => return Ok(0),
            (Family::Udp, _) | (_, State::Fresh) => self.dial(id, read_address(from, length)?)?,
            (_, State::Open) if !has_waited => return Err(EISCONN),
            (_, State::Listening) => return Err(EISCONN),
            _ => {}
        }
        let may_wait = self.objects.get(id).flags & O_NONBLOCK == 0;
        let stream = self.objects.stream(id);
        match (stream.state, deadline(stream, SEND_TIMEOUT)) {
            (State::Open, _) if family == Family::Tcp && !may_wait => Err(EINPROGRESS),
            (State::Broken, _) => Err(stream.error.take().unwrap_or(ECONNABORTED)),
            (State::Connecting, deadline) => self.wait_for(id, POLLOUT, 0, deadline).map_err(|error| match error {
                EAGAIN if state == State::Fresh || has_waited => EINPROGRESS,
                EAGAIN => EALREADY,
                error => error,
            }),
            _ => Ok(0),
        }
    }

    fn connect_to_path(&mut self, from: u64, length: u64) -> Answer {
        let address = memory::read(from, length.clamp(3, 110))?;
        let path = address[2..].split(|byte| *byte == 0).find(|part| !part.is_empty()).unwrap_or_default();
        // glibc asks this cache before each lookup.
        if !path.ends_with(b"/nscd/socket") {
            self.notify(ToWorld::Outside { place: path.to_vec() });
        }
        Err(ENOENT)
    }

    fn dial(&mut self, id: Id, mut to: SocketAddrV4) -> Answer<()> {
        if to.ip().is_unspecified() {
            to.set_ip(Ipv4Addr::LOCALHOST);
        }
        let own = if to.ip().is_loopback() { Ipv4Addr::LOCALHOST } else { self.address.into() };
        let (local, is_own) = (SocketAddrV4::new(own, self.choose_port(id)?), self.is_own(*to.ip()));
        let stream = self.objects.stream(id);
        (stream.local, stream.remote, stream.state) = (local, to, State::Open);
        if stream.family == Family::Udp {
            return Ok(());
        }
        let accepted = if is_own { self.arrive(None, to, local, Peer::Local(id)) } else { None };
        let stream = self.objects.stream(id);
        if let Some(peer) = accepted {
            stream.peer = Peer::Local(peer);
        } else {
            (stream.state, stream.peer) = (State::Connecting, Peer::World { unsent: 0, consumed: 0 });
            self.link.send(&ToWorld::Connect { id, address: to.ip().to_bits(), port: to.port() });
        }
        self.objects.changed(id);
        Ok(())
    }

    pub(super) fn accept(&mut self, descriptor: u64, to: u64, length_at: u64, flags: u64) -> Answer {
        let (id, listener) = self.socket_of(descriptor)?;
        let Some(&accepted) = listener.backlog.front() else {
            let deadline = deadline(listener, RECEIVE_TIMEOUT);
            return if listener.state == State::Listening {
                self.wait_for(id, POLLIN, 0, deadline)
            } else {
                Err(EINVAL)
            };
        };
        let descriptor = self.free_descriptor(0)?;
        if to != 0 {
            put_address(Family::Tcp, self.objects.stream(accepted).remote, to, length_at)?;
        }
        self.objects.stream(id).backlog.pop_front();
        self.objects.get(accepted).flags |= flags & O_NONBLOCK;
        Ok(self.attach(descriptor, accepted, flags & O_CLOEXEC != 0))
    }

    pub(super) fn shut_down(&mut self, descriptor: u64, how: i32) -> Answer {
        const READ: i32 = 0;
        const WRITE: i32 = 1;
        let (id, stream) = self.socket_of(descriptor)?;
        match stream.state {
            _ if !(0..3).contains(&how) => return Err(EINVAL),
            State::Open => stream.has_ended |= how != WRITE,
            // This ends an `accept` in another thread.
            State::Listening if how != WRITE => {
                let listener = core::mem::replace(stream, *Stream::new(Family::Tcp, State::Fresh));
                self.hang_up(id, &listener);
            }
            _ => return Err(ENOTCONN),
        }
        if how != READ {
            self.finish_writing(id);
        }
        self.objects.changed(id);
        Ok(0)
    }

    pub(super) fn report_address(&mut self, descriptor: u64, to: u64, length_at: u64, of_peer: bool) -> Answer {
        let (_, stream) = self.socket_of(descriptor)?;
        if of_peer && stream.state != State::Open {
            return Err(ENOTCONN);
        }
        put_address(stream.family, if of_peer { stream.remote } else { stream.local }, to, length_at)
    }

    /// Only the timeouts and `SO_LINGER` have an effect. The sizes of the buffers are fixed.
    pub(super) fn set_option(&mut self, descriptor: u64, option: (i32, i32), from: u64, length: u64) -> Answer {
        let (_, stream) = self.socket_of(descriptor)?;
        if !(0..=256).contains(&int(length)) || stream.options.len() > 256 {
            return Err(EINVAL);
        }
        stream.options.insert(option, memory::read(from, int(length) as u64)?);
        Ok(0)
    }

    pub(super) fn get_option(&mut self, descriptor: u64, option: (i32, i32), to: u64, length_at: u64) -> Answer {
        const TYPE: (i32, i32) = (1, 3);
        const ERROR: (i32, i32) = (1, 4);
        const SEND_BUFFER: (i32, i32) = (1, 7);
        const RECEIVE_BUFFER: (i32, i32) = (1, 8);
        const IS_LISTENING: (i32, i32) = (1, 30);
        const DOMAIN: (i32, i32) = (1, 39);
        const IP_OPTIONS: (i32, i32) = (0, 4);
        let (_, stream) = self.socket_of(descriptor)?;
        let number = match option {
            TYPE => {
                if stream.family == Family::Udp {
                    DATAGRAM
                } else {
                    STREAM
                }
            }
            ERROR => stream.error.take().map_or(0, |error| error.0.into()),
            SEND_BUFFER | RECEIVE_BUFFER => WINDOW,
            IS_LISTENING => (stream.state == State::Listening).into(),
            DOMAIN => (if stream.family == Family::Unix { AF_UNIX } else { AF_INET }) as u64,
            IP_OPTIONS => return put_sized(&[], to, length_at, false),
            _ => return put_sized(stream.options.get(&option).map_or(&[0; 256], |value| value), to, length_at, false),
        };
        put_sized(&(number as u32).to_le_bytes(), to, length_at, false)
    }

    /// A query for a name fails at once. Any other datagram is lost.
    pub(super) fn send_datagram(&mut self, to: SocketAddrV4, head: &[u8], length: u64) -> Answer {
        if to.port() == 0 {
            return Err(ENETUNREACH);
        }
        let name = queried_name(head).filter(|_| to.port() == 53);
        let result = if name.is_some() { Err(ECONNREFUSED) } else { Ok(length) };
        self.notify(ToWorld::Outside { place: name.unwrap_or_else(|| format!("{to} (UDP)").into_bytes()) });
        result
    }

    pub(super) fn send(&mut self, descriptor: u64, from: &Buffers, flags: u64, address: u64, length: u64) -> Answer {
        if self.socket_of(descriptor)?.1.family == Family::Udp && address != 0 {
            return self.send_datagram(read_address(address, length)?, &from.gather(0, 512)?, from.length());
        }
        self.write(descriptor, from, None, flags)
    }

    pub(super) fn send_message(&mut self, descriptor: u64, message: u64, flags: u64) -> Answer {
        let [address, length, list, count, _, control_length] = memory::words(message)?;
        if control_length > 0 {
            return self.unsupported(format_args!("sendmsg with control data"), EOPNOTSUPP);
        }
        self.send(descriptor, &Buffers::many(list, count)?, flags, address, length)
    }

    /// A stream has no sender's address, so its length at `length_at` becomes 0.
    pub(super) fn receive(&mut self, descriptor: u64, into: &Buffers, flags: u64, length_at: u64) -> Answer {
        self.socket_of(descriptor)?;
        let count = self.read(descriptor, into, None, flags)?;
        if length_at != 0 {
            memory::put_half(length_at, 0)?;
        }
        Ok(count)
    }

    pub(super) fn receive_message(&mut self, descriptor: u64, message: u64, flags: u64) -> Answer {
        let [_, _, list, count] = memory::words(message)?;
        let count = self.receive(descriptor, &Buffers::many(list, count)?, flags, message + 8)?;
        // No control data, and no flags.
        memory::write(message + 40, &[0; 12]).map(|()| count)
    }
}
