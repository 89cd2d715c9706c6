//! How the hosts of a deployment find each other.

use crate::missing_server::MissingServer;
use crate::services::member::{Member, Peer, Role};
use broker_env::Connection;
use broker_types::lean::LeanSet;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::{Mutex, MutexGuard, PoisonError};

pub struct Directory {
    pub members: Vec<Member>,
    pub(crate) addresses: Vec<Ipv4Addr>,
    /// The index and the port of each listener.
    listeners: Mutex<LeanSet<(usize, u16)>>,
    /// The number of the latest connection that each member has got.
    connections: Mutex<Vec<u64>>,
}

/// The address of a host that needs no line in `/etc/hosts`.
pub(crate) fn fixed_address(host: &str) -> Option<Ipv4Addr> {
    if host == "localhost" { Some(Ipv4Addr::LOCALHOST) } else { host.parse().ok() }
}

/// The name and the address under which a container reaches the published ports.
pub(crate) const HOST_NAME: &str = "host.docker.internal";
const HOST: Ipv4Addr = Ipv4Addr::new(10, 98, 0, 1);

impl Directory {
    pub fn new(members: &[Member], addresses: Vec<Ipv4Addr>) -> Self {
        Directory {
            members: members.to_vec(),
            addresses,
            listeners: Mutex::default(),
            connections: vec![0; members.len()].into(),
        }
    }

    pub fn listeners(&self) -> MutexGuard<'_, LeanSet<(usize, u16)>> {
        self.listeners.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The name and the address of a member's service, if that has several instances. No host has this address.
    fn shared_address(&self, index: usize) -> Option<(&String, Ipv4Addr)> {
        let Member { name, service, number, .. } = &self.members[index];
        Some((
            service.as_ref().filter(|service| *service != name)?,
            Ipv4Addr::new(10, 96, 0, index as u8 + 2 - *number as u8),
        ))
    }

    /// The entries of `kafka.addresses`. Those with one name share its address.
    pub fn brokers(&self, own: usize) -> impl Iterator<Item = (&String, SocketAddrV4)> {
        let all = &self.members[own].brokers;
        all.iter().map(|(host, port)| {
            let first = all.iter().take_while(|(other, _)| other != host).count();
            let drawn = if host == HOST_NAME { HOST } else { Ipv4Addr::new(10, 97, 0, first as u8 + 1) };
            (host, SocketAddrV4::new(fixed_address(host).unwrap_or(drawn), *port))
        })
    }

    /// The server of a replaced broker that a member tries to reach, if any.
    pub(crate) fn missing_server(&self, own: usize, to: SocketAddrV4) -> Option<&MissingServer> {
        let has_address = |host: &String| {
            let of_broker = self.brokers(own).find(|(name, _)| *name == host).map(|(_, address)| *address.ip());
            let known = if host == HOST_NAME { Some(HOST) } else { fixed_address(host).or(of_broker) };
            known == Some(*to.ip())
        };
        self.members[own].missing_servers.iter().find(|server| server.port == to.port() && has_address(&server.host))
    }

    /// The other names in a member's `/etc/hosts`.
    pub(crate) fn names(&self, own: usize) -> Vec<(String, Ipv4Addr)> {
        let brokers = self.brokers(own).filter(|(host, _)| fixed_address(host).is_none());
        let mut all: LeanSet<_> = brokers.map(|(host, address)| (host.clone(), *address.ip())).collect();
        let Some(peers) = &self.members[own].peers else {
            all.extend(self.names_of_all_members(own));
            return all.into_iter().collect();
        };

        all.insert((HOST_NAME.to_owned(), HOST));
        all.retain(|(name, _)| peers.iter().all(|(peer, _)| peer != name));
        all.extend(peers.iter().map(|(name, peer)| {
            let address = match *peer {
                Peer::Member(index) => self.shared_address(index).map_or(self.addresses[index], |shared| shared.1),
                Peer::Host => HOST,
                Peer::Address(address) => address,
            };
            (name.clone(), address)
        }));
        all.into_iter().collect()
    }

    fn names_of_all_members(&self, own: usize) -> LeanSet<(String, Ipv4Addr)> {
        let mut all = LeanSet::new();
        for (index, member) in self.members.iter().enumerate() {
            let shared = self.shared_address(index);
            all.extend((index != own).then(|| (member.name.clone(), self.addresses[index])));
            let address = shared.map_or(self.addresses[index], |(_, address)| address);
            let names = member.aliases.iter().chain(shared.map(|(name, _)| name));
            all.extend(names.map(|name| (name.clone(), address)));
            all.extend(member.container.as_ref().map(|_| (HOST_NAME.to_owned(), HOST)));
        }
        all
    }

    /// The port of a member that a connection to the loopback interface, or to a container's host, leads to.
    fn published_port(&self, client: &Member, index: usize, to: SocketAddrV4) -> Option<u16> {
        let server = &self.members[index];
        let port = to.port();
        match server {
            _ if to.ip().is_loopback()
                && (client.is_isolated() || server.service.is_some() && server.service == client.service) =>
            {
                None
            }
            // The command runs on the user's machine, which is also that of the check and the host of the containers.
            Member { role: Role::Command, number: 1, .. }
                if client.role == Role::Check || client.container.is_some() =>
            {
                self.listeners().contains(&(index, port)).then_some(port)
            }
            Member { container: Some(container), .. } if container.is_on_host => {
                self.listeners().contains(&(index, port)).then_some(port)
            }
            _ => server.published.iter().find(|(published, _)| *published == port).map(|(_, own)| *own),
        }
    }

    /// The member and the port that a connection leads to. The instances of a service that listen take turns.
    pub(crate) fn route(&self, from: usize, to: SocketAddrV4) -> Option<(usize, u16)> {
        let port_of = |index: usize| match *to.ip() {
            address if address.is_loopback() || address == HOST => self.published_port(&self.members[from], index, to),
            address if self.shared_address(index).is_some_and(|shared| shared.1 == address) => Some(to.port()),
            address => (self.addresses[index] == address).then_some(to.port()),
        };

        let mut connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        let meant = (0..self.members.len()).filter_map(|index| Some((index, port_of(index)?)));
        let chosen = meant.min_by_key(|server| (!self.listeners().contains(server), connections[server.0]))?;
        connections[chosen.0] = connections.iter().max().map_or(1, |last| last + 1);
        Some(chosen)
    }

    /// Returns the member that has opened a connection. On the port of a service without a container, it seems to come
    /// from the loopback interface, because the default settings of many servers accept no other.
    pub(crate) fn admit(&self, own: usize, connection: &mut Connection) -> Option<usize> {
        let client = self.addresses.iter().position(|address| connection.peer.ip() == *address)?;
        let is_local =
            self.members[own].port == Some(connection.local.port()) || self.members[client].role == Role::Check;
        if is_local && self.members[own].container.is_none() {
            connection.peer.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        Some(client)
    }
}
