//! The addresses of sockets.

use crate::kernel::prelude::*;
use core::net::{Ipv4Addr, SocketAddrV4};
use linux_raw_sys::netlink::{NETLINK_ROUTE, sockaddr_nl};

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Protocol {
    #[default]
    Tcp,
    Udp,
    UnixStream,
    UnixPackets,
    UnixDatagrams,
    Netlink,
}

impl Protocol {
    pub(super) const ALL: [Protocol; 6] =
        [Self::Tcp, Self::Udp, Self::UnixStream, Self::UnixPackets, Self::UnixDatagrams, Self::Netlink];

    /// The three arguments of `socket`.
    pub(crate) fn arguments(self) -> (u32, u32, u32) {
        match self {
            Self::Tcp => (AF_INET, SOCK_STREAM, IPPROTO_TCP as u32),
            Self::Udp => (AF_INET, SOCK_DGRAM, IPPROTO_UDP as u32),
            Self::UnixStream => (AF_UNIX, SOCK_STREAM, 0),
            Self::UnixPackets => (AF_UNIX, SOCK_SEQPACKET, 0),
            Self::UnixDatagrams => (AF_UNIX, SOCK_DGRAM, 0),
            Self::Netlink => (AF_NETLINK, SOCK_DGRAM, NETLINK_ROUTE),
        }
    }

    pub(crate) fn family(self) -> u32 {
        self.arguments().0
    }

    pub(crate) fn is_stream(self) -> bool {
        self.arguments().1 == SOCK_STREAM
    }

    pub(crate) fn has_connections(self) -> bool {
        self.arguments().1 != SOCK_DGRAM
    }
}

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

/// Whether a socket with the address `bound` gets what is sent to `to`.
pub(crate) fn covers(bound: SocketAddrV4, to: SocketAddrV4) -> bool {
    bound == to || bound.port() == to.port() && bound.ip().is_unspecified()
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
