//! The addresses of sockets, and who may have which.

use super::sockets::{Protocol, Socket, State};
use crate::kernel::prelude::*;
use core::net::{Ipv4Addr, SocketAddrV4};
use linux_raw_sys::netlink::sockaddr_nl;

pub(crate) const DRAWN_PORTS: Range<u16> = 32768..61000;
const TIME_WAIT: u64 = 60 * SECOND;
/// As with `tcp_max_tw_buckets`, further ports are free at once.
const MAX_CLOSED: usize = 4096;

#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) enum Address {
    #[default]
    None,
    Internet(SocketAddrV4),
    /// A path, or an abstract name that begins with a zero.
    Unix(Vec<u8>),
    Netlink(u32),
}

/// An address in the guest's memory, and its length.
pub(crate) type Given = (Ptr<u8>, u32);
/// Room for a value in the guest's memory, and where its length is.
pub(crate) type Room = (Ptr<u8>, Ptr<i32>);

impl Address {
    /// `Address::None` for `AF_UNSPEC`, and for a Unix socket without a name.
    fn decode(family: u32, bytes: &[u8]) -> Answer<Address> {
        match u32::from(from_bytes::<u16>(bytes)?) {
            AF_UNSPEC => Ok(Address::None),
            other if other != family => Err(if family == AF_INET { EAFNOSUPPORT } else { EINVAL }),
            AF_INET => {
                let sockaddr_in { sin_addr, sin_port, .. } = from_bytes(bytes)?;
                Ok(Address::Internet(SocketAddrV4::new(u32::from_be(sin_addr.s_addr).into(), u16::from_be(sin_port))))
            }
            AF_NETLINK => Ok(Address::Netlink(from_bytes::<sockaddr_nl>(bytes)?.nl_pid)),
            _ if bytes.len() > size_of::<sockaddr_un>() => Err(EINVAL),
            _ => Ok(match &bytes[2..] {
                [] => Address::None,
                name @ [0, ..] => Address::Unix(name.to_vec()),
                path => Address::Unix(path.iter().copied().take_while(|byte| *byte != 0).collect()),
            }),
        }
    }

    pub(crate) fn read(protocol: Protocol, (from, length): Given) -> Answer<Address> {
        require(length <= _K_SS_MAXSIZE, EINVAL)?;
        Address::decode(protocol.family(), &from.bytes(length.into())?)
    }

    pub(crate) fn encode(&self, family: u32) -> Vec<u8> {
        let (tag, internet) = (family as u16, self.internet());
        match (self, family) {
            (_, AF_INET) => {
                let sin_addr = in_addr { s_addr: internet.ip().to_bits().to_be() };
                bytes_of(&sockaddr_in { sin_family: tag, sin_port: internet.port().to_be(), sin_addr, ..zeroed() })
                    .to_vec()
            }
            (Address::Unix(name), _) => [bytes_of(&tag), name, if name[0] == 0 { &[] } else { &[0] }].concat(),
            (_, AF_UNIX) => bytes_of(&tag).to_vec(),
            (Address::Netlink(id), _) => bytes_of(&sockaddr_nl { nl_family: tag, nl_pid: *id, ..zeroed() }).to_vec(),
            _ => Address::Netlink(0).encode(family),
        }
    }

    /// All zeros if it is another kind of address.
    pub(crate) fn internet(&self) -> SocketAddrV4 {
        if let Address::Internet(address) = self { *address } else { SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0) }
    }
}

/// Stores as much of a value as has room. Returns that length.
pub(crate) fn put_part(value: &[u8], to: Ptr<u8>, room: i32) -> Answer {
    to.put(&value[..value.len().min(usize::try_from(room).or(Err(EINVAL))?)])
}

/// Stores as much of an address as has room, and its whole length.
pub(crate) fn put_address(address: &[u8], (to, length): Room) -> Answer<()> {
    put_part(address, to, length.read()?)?;
    length.write(address.len() as i32)
}

/// A socket's hold on a port.
#[derive(Clone, Copy)]
struct Claim {
    address: SocketAddrV4,
    reuses_address: bool,
    reuses_port: bool,
}

impl Claim {
    fn of(socket: &Socket) -> Claim {
        let reuses_address = socket.options.is_on(SOL_SOCKET, SO_REUSEADDR) && socket.state != State::Listening;
        Claim {
            address: socket.local.internet(),
            reuses_address,
            reuses_port: socket.options.is_on(SOL_SOCKET, SO_REUSEPORT),
        }
    }

    fn conflicts_with(self, other: Claim) -> bool {
        (covers(self.address, other.address) || covers(other.address, self.address))
            && !(self.reuses_address && other.reuses_address || self.reuses_port && other.reuses_port)
    }
}

/// Whether a socket with the address `bound` gets what is sent to `to`.
pub(crate) fn covers(bound: SocketAddrV4, to: SocketAddrV4) -> bool {
    bound == to || bound.port() == to.port() && bound.ip().is_unspecified()
}

#[derive(Default)]
pub(crate) struct Ports {
    drawn: usize,
    /// The connections in TIME_WAIT, each with the end of that.
    closed: VecDeque<(u64, Claim)>,
}

impl Ports {
    pub(crate) fn keep_closed(&mut self, socket: &Socket) {
        while self.closed.pop_front_if(|(until, _)| *until <= clock::now()).is_some() {}
        if self.closed.len() < MAX_CLOSED {
            self.closed.push_back((clock::now() + TIME_WAIT, Claim::of(socket)));
        }
    }

    pub(crate) fn forget_closed(&mut self) {
        self.closed.clear();
    }
}

impl Kernel {
    pub(crate) fn is_own(&self, address: Ipv4Addr) -> bool {
        address.is_unspecified() || address.is_loopback() || address.to_bits() == self.address
    }

    /// Checks that no other socket keeps this one from having an address.
    pub(crate) fn check_port(&self, id: Id, address: SocketAddrV4, may_share: bool) -> Answer<()> {
        let own = self.objects.find_socket(id).ok_or(ENOTSOCK)?;
        let wanted = if may_share {
            Claim { address, ..Claim::of(own) }
        } else {
            Claim { address, reuses_address: false, reuses_port: false }
        };
        let others = self.objects.sockets().filter(|(other, socket)| {
            *other != id
                && socket.protocol == own.protocol
                && socket.local.internet().port() == address.port()
                && socket.state != State::Broken
        });
        let closed =
            self.ports.closed.iter().filter(|(until, _)| own.protocol == Protocol::Tcp && clock::now() < *until);
        let mut claims = others.map(|(_, socket)| Claim::of(socket)).chain(closed.map(|(_, claim)| *claim));
        require(!claims.any(|claim| claim.conflicts_with(wanted)), EADDRINUSE)
    }

    /// Gives a socket a port, unless it has one.
    pub(crate) fn with_port(&mut self, id: Id) -> Answer<SocketAddrV4> {
        let mut address = self.objects.socket(id).local.internet();
        for _ in DRAWN_PORTS {
            if address.port() != 0 {
                self.objects.socket(id).local = Address::Internet(address);
                return Ok(address);
            }
            self.ports.drawn += 1;
            let port = DRAWN_PORTS.start + (self.ports.drawn % DRAWN_PORTS.len()) as u16;
            address.set_port(
                self.check_port(id, SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, port), false).map_or(0, |()| port),
            );
        }
        Err(EADDRNOTAVAIL)
    }

    /// The source and the destination of what a socket sends to an address.
    pub(crate) fn route(&mut self, id: Id, mut to: SocketAddrV4) -> Answer<(SocketAddrV4, SocketAddrV4)> {
        if to.ip().is_unspecified() {
            to.set_ip(Ipv4Addr::LOCALHOST);
        }
        let mut from = self.with_port(id)?;
        if from.ip().is_unspecified() {
            from.set_ip(if to.ip().is_loopback() { Ipv4Addr::LOCALHOST } else { self.address.into() });
        }
        Ok((from, to))
    }

    pub(crate) fn bind(&mut self, fd: Fd, given: Given) -> Answer<()> {
        let (id, socket) = self.socket_of(fd)?;
        let protocol = socket.protocol;
        let address = Address::read(protocol, given)?;
        require(socket.local == Address::None, EINVAL)?;

        let address = match address {
            _ if protocol.family() == AF_INET => {
                let internet = address.internet();
                require(self.is_own(*internet.ip()), EADDRNOTAVAIL)?;
                if internet.port() != 0 {
                    self.check_port(id, internet, true)?;
                }
                self.objects.socket(id).local = address;
                Address::Internet(self.with_port(id)?)
            }
            _ if protocol == Protocol::Netlink => Address::Netlink(self.process_id()),
            Address::Unix(ref name) if name[0] == 0 => {
                require(self.socket_named(protocol, name).is_err(), EADDRINUSE).map(|()| address.clone())?
            }
            Address::Unix(ref path) => {
                let entry = self.entry(Fd::WORKING_FOLDER, path)?;
                require(entry.node.is_none(), EADDRINUSE)?;
                self.objects.socket(id).file = Some(self.create(&entry.path, S_IFSOCK | 0o777, Vec::new())?.into());
                address
            }
            _ => Address::Unix(format!("\0{:05x}", id % (1 << 20)).into()),
        };
        let socket = self.objects.socket(id);
        (socket.local, socket.bound) = (address.clone(), address);
        Ok(())
    }

    /// The Unix socket that is bound to a name.
    pub(crate) fn socket_named(&mut self, protocol: Protocol, name: &[u8]) -> Answer<Id> {
        if name[0] == 0 {
            let address = Address::Unix(name.to_vec());
            return Ok(self
                .objects
                .sockets()
                .find(|(_, other)| other.protocol == protocol && other.bound == address)
                .ok_or(ECONNREFUSED)?
                .0);
        }

        let Node { inode, status } = self.resolve(Fd::WORKING_FOLDER, name, true)?.1.ok_or(ENOENT)?;
        if inode.is_none() && status.is(S_IFSOCK) {
            // glibc asks this cache before each lookup.
            if !name.ends_with(b"/nscd/socket") {
                self.notify(ToWorld::Outside { place: name.to_vec() });
            }
            return Err(ENOENT);
        }
        status.allows(W_OK)?;
        let (id, other) =
            self.objects.sockets().find(|(_, other)| other.file == Some(status.number)).ok_or(ECONNREFUSED)?;
        require(other.protocol == protocol, EPROTOTYPE).map(|()| id)
    }

    pub(crate) fn report_address(&mut self, fd: Fd, to: Room, of_peer: bool) -> Answer<()> {
        let (_, socket) = self.socket_of(fd)?;
        require(!of_peer || socket.state == State::Open && !socket.is_finished(), ENOTCONN)?;
        put_address(&if of_peer { &socket.remote } else { &socket.local }.encode(socket.protocol.family()), to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_address_comes_back_from_its_bytes() {
        let internet = Address::Internet(SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 7), 9092));
        assert_eq!(internet.encode(AF_INET)[..8], [2, 0, 0x23, 0x84, 10, 0, 0, 7]);
        for (family, address) in [
            (AF_INET, internet),
            (AF_UNIX, Address::Unix(b"/a".into())),
            (AF_UNIX, Address::Unix(b"\0a\0".into())),
            (AF_UNIX, Address::None),
        ] {
            assert!(Address::decode(family, &address.encode(family)) == Ok(address));
        }
        assert!(Address::decode(AF_INET, &[2, 0, 1]) == Err(EINVAL));
    }
}
