//! The two network interfaces, as `ioctl`, netlink and `/proc/net` show them.

use super::addresses::Address;
use super::sockets::{Message, Protocol, State};
use crate::kernel::files::tree::number_of_object;
use crate::kernel::prelude::*;
use core::net::{Ipv4Addr, SocketAddrV4};
use linux_raw_sys::net::net_device_flags::{IFF_BROADCAST, IFF_LOOPBACK, IFF_RUNNING, IFF_UP};
use linux_raw_sys::{ioctl::*, netlink::*};

const PREFIX: u8 = 8;
const MASK: u32 = u32::MAX << (32 - PREFIX);
const ARPHRD_ETHER: u16 = 1;
const ARPHRD_LOOPBACK: u16 = 772;

struct Interface {
    /// With its zero.
    name: &'static [u8],
    address: Ipv4Addr,
    flags: u32,
    kind: u16,
    hardware: [u8; 6],
    mtu: u32,
}

pub(crate) fn index_of(address: Ipv4Addr) -> u32 {
    if address.is_loopback() { 1 } else { 2 }
}

fn padded<const N: usize>(bytes: &[u8]) -> [u8; N] {
    core::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0))
}

fn socket_address(address: u32) -> Vec<u8> {
    Address::Internet(SocketAddrV4::new(address.into(), 0)).encode(AF_INET)
}

fn with_attributes(head: &[u8], attributes: &[(u16, &[u8])]) -> Vec<u8> {
    let mut bytes = head.to_vec();
    for &(rta_type, data) in attributes {
        bytes.extend(
            [bytes_of(&rtattr { rta_len: (size_of::<rtattr>() + data.len()) as u16, rta_type }), data].concat(),
        );
        bytes.resize(bytes.len().next_multiple_of(4), 0);
    }
    bytes
}

impl Interface {
    fn as_link(&self) -> Vec<u8> {
        let head = ifinfomsg {
            ifi_type: self.kind,
            ifi_index: index_of(self.address) as i32,
            ifi_flags: self.flags,
            ..zeroed()
        };
        with_attributes(
            bytes_of(&head),
            &[
                (IFLA_IFNAME as u16, self.name),
                (IFLA_MTU as u16, bytes_of(&self.mtu)),
                (IFLA_ADDRESS as u16, &self.hardware),
            ],
        )
    }

    fn as_address(&self) -> Vec<u8> {
        let ifa_scope = when(self.address.is_loopback(), rt_scope_t::RT_SCOPE_HOST as u32) as u8;
        let head = ifaddrmsg {
            ifa_family: AF_INET as u8,
            ifa_prefixlen: PREFIX,
            ifa_flags: IFA_F_PERMANENT as u8,
            ifa_scope,
            ifa_index: index_of(self.address),
        };
        let address = self.address.octets();
        with_attributes(
            bytes_of(&head),
            &[(IFA_ADDRESS as u16, &address), (IFA_LOCAL as u16, &address), (IFA_LABEL as u16, self.name)],
        )
    }
}

impl Kernel {
    fn interfaces(&self) -> [Interface; 2] {
        let ([a, b, c, d], up) = (self.address.to_be_bytes(), IFF_UP as u32 | IFF_RUNNING as u32);
        [
            Interface {
                name: b"lo\0",
                address: Ipv4Addr::LOCALHOST,
                flags: up | IFF_LOOPBACK as u32,
                kind: ARPHRD_LOOPBACK,
                hardware: [0; 6],
                mtu: 65_536,
            },
            Interface {
                name: b"eth0\0",
                address: self.address.into(),
                flags: up | IFF_BROADCAST as u32,
                kind: ARPHRD_ETHER,
                hardware: [2, 0x42, a, b, c, d],
                mtu: 1500,
            },
        ]
    }

    pub(crate) fn interface_request(&mut self, request: u32, place: Ptr<InterfaceRequest>) -> Answer<()> {
        if request == SIOCGIFCONF {
            return self.list_interfaces(place.cast());
        }
        let given = place.read()?;
        let is_meant = |one: &Interface| {
            if request == SIOCGIFNAME {
                given.value.starts_with(bytes_of(&index_of(one.address)))
            } else {
                given.name.starts_with(one.name)
            }
        };
        let interface = self.interfaces().into_iter().find(is_meant).ok_or(ENODEV)?;

        let address = interface.address.to_bits();
        let value = match request {
            SIOCGIFNAME | SIOCGIFINDEX => bytes_of(&index_of(interface.address)).to_vec(),
            SIOCGIFFLAGS => bytes_of(&interface.flags).to_vec(),
            SIOCGIFMTU => bytes_of(&interface.mtu).to_vec(),
            SIOCGIFADDR | SIOCGIFDSTADDR => socket_address(address),
            SIOCGIFNETMASK => socket_address(MASK),
            SIOCGIFBRDADDR => socket_address(when(!interface.address.is_loopback(), address | !MASK)),
            // `SIOCETHTOOL`, which a virtual interface need not have.
            0x8946 => return self.absent("ethtool", EOPNOTSUPP),
            SIOCGIFHWADDR => [bytes_of(&interface.kind), &interface.hardware].concat(),
            _ => return self.unsupported(format_args!("ioctl with request {request:#x}"), EOPNOTSUPP),
        };
        place.write(InterfaceRequest { name: padded(interface.name), value: padded(&value) })
    }

    /// `struct ifconf` has the size of a list, and its address. Without an address, it gets only the size.
    fn list_interfaces(&self, place: Ptr<[u64; 2]>) -> Answer<()> {
        let ([room, list], size) = (place.read()?, size_of::<InterfaceRequest>() as u32);
        let count = if list == 0 { 2 } else { 2.min(room as u32 / size) };
        for (at, one) in (0..count).zip(self.interfaces()).filter(|_| list != 0) {
            Ptr::new(list).at(at.into()).write(InterfaceRequest {
                name: padded(one.name),
                value: padded(&socket_address(one.address.to_bits())),
            })?;
        }
        place.cast().write(count * size)
    }

    pub(crate) fn answer_netlink(&mut self, id: Id, request: &[u8]) -> Answer<()> {
        let head: nlmsghdr = from_bytes(request)?;
        let is_dump_of = |kind: u16| head.nlmsg_type == kind && u32::from(head.nlmsg_flags) & NLM_F_DUMP != 0;
        let (kind, bodies) = if is_dump_of(RTM_GETLINK as u16) {
            (RTM_NEWLINK as u16, self.interfaces().map(|one| one.as_link()))
        } else if is_dump_of(RTM_GETADDR as u16) {
            (RTM_NEWADDR as u16, self.interfaces().map(|one| one.as_address()))
        } else {
            return self.unsupported(format_args!("send of the netlink request {}", head.nlmsg_type), EOPNOTSUPP);
        };

        let (process, socket) = (self.process_id(), self.objects.socket(id));
        require(socket.load() < WINDOW, ENOBUFS)?;
        let nlmsg_pid = if let Address::Netlink(port) = socket.local { port } else { process };
        socket.local = Address::Netlink(nlmsg_pid);
        let frame = |nlmsg_type: u16, body: &[u8]| {
            let nlmsg_len = (size_of::<nlmsghdr>() + body.len()) as u32;
            [bytes_of(&nlmsghdr { nlmsg_len, nlmsg_type, nlmsg_flags: NLM_F_MULTI as u16, nlmsg_pid, ..head }), body]
                .concat()
        };
        for data in [bodies.map(|body| frame(kind, &body)).concat(), frame(NLMSG_DONE as u16, &[0; 4])] {
            self.enqueue(id, Message { data, from: Address::Netlink(0), ..Message::default() });
        }
        Ok(())
    }

    /// A file of `/proc/net`. Its counters are zeros.
    pub(crate) fn network_table(&self, name: &str) -> Option<String> {
        let sockets = |protocol| {
            let rows = self
                .objects
                .sockets()
                .filter(|(_, socket)| socket.protocol == protocol && socket.local != Address::None);
            let user = self.credentials().user.effective;
            let rows = rows.enumerate().map(|(row, (id, socket))| {
                let shown =
                    |address: SocketAddrV4| format!("{:08X}:{:04X}", address.ip().to_bits().to_be(), address.port());
                let state = match socket.state {
                    State::Open => 1,
                    State::Connecting => 2,
                    State::Fresh | State::Broken => 7,
                    State::Listening => 10,
                };
                let (local, remote, number) =
                    (shown(socket.local.internet()), shown(socket.remote.internet()), number_of_object(id));
                format!(
                    "{row:4}: {local} {remote} {state:02X} 00000000:00000000 00:00000000 00000000 {user} 0 {number}\n"
                )
            });
            format!(
                "sl local_address rem_address st tx_queue rx_queue tr tm->when retrnsmt uid timeout inode\n{}",
                rows.collect::<String>()
            )
        };
        Some(match name {
            "tcp" => sockets(Protocol::Tcp),
            "udp" => sockets(Protocol::Udp),
            "dev" => format!(
                "Inter-| Receive | Transmit\n face |bytes packets errs drop fifo frame compressed multicast|\
                 bytes packets errs drop fifo colls carrier compressed\n    lo:{0}\n  eth0:{0}\n",
                " 0".repeat(16)
            ),
            "route" => format!(
                "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n\
                 eth0\t{:08X}\t00000000\t0001\t0\t0\t0\t{:08X}\t0\t0\t0\n",
                (self.address & MASK).to_be(),
                MASK.to_be()
            ),
            _ => return None,
        })
    }
}
