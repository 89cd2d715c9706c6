//! The names and addresses under which a service of a project reaches the others, and the brokers.

use crate::error::ServiceError;
use crate::missing_server::MissingServer;
use crate::processes::host_names::{HOST_NAME, fixed_address};
use crate::services::member::Peer;
use broker_types::lean::{LeanMap, LeanSet};
use scenarios_file::BrokerService;
use scenarios_file::compose::{Project, Service};

const MAX_ADDRESSES: usize = 200;
const DEFAULT_PORT: u16 = 9092;

/// Who looks for other services.
#[derive(Clone, Copy)]
pub(super) enum Client<'a> {
    Service(&'a Service),
    /// A program on the engine's host, which reaches only published ports.
    Host,
}

impl Client<'_> {
    fn is_on_host(self) -> bool {
        match self {
            Client::Service(service) => service.network_mode.as_deref() == Some("host"),
            Client::Host => true,
        }
    }
}

pub(super) fn is_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|char| char.is_ascii_alphanumeric() || "._-".contains(char))
}

/// The commands and the values of variables of a service.
pub(super) fn texts(service: &Service) -> impl Iterator<Item = &String> {
    service.variables().map(|(_, value)| value).chain(service.words()).chain(&service.healthcheck.test)
}

/// Whether the commands or the variables of a service contain this address.
pub(super) fn mentions(service: &Service, host: &str, port: u16) -> bool {
    let address = format!("{host}:{port}");
    let is_whole = |text: &str, at: usize| {
        !text[..at].ends_with(|char: char| char.is_ascii_alphanumeric() || "._-".contains(char))
            && !text[at + address.len()..].starts_with(|char: char| char.is_ascii_digit())
    };
    texts(service).any(|text| text.match_indices(&address).any(|(at, _)| is_whole(text, at)))
}

/// Refuses what a run cannot simulate of a service's networks.
pub(super) fn check(project: &Project, service: &Service) -> Result<(), ServiceError> {
    match service.network_mode.as_deref() {
        None | Some("host" | "none" | "bridge") => {}
        Some(mode) if mode.contains(':') => {
            return Err(ServiceError::SharedNetwork);
        }
        Some(_) => return Err(ServiceError::UnsupportedKey("network_mode".to_owned())),
    }

    // A simulated host has an address of its own.
    let attachments = project.services.values().flat_map(|other| other.networks.values().flatten());
    for address in attachments.filter_map(|attachment| attachment.ipv4_address.as_ref()) {
        let has_address =
            |text: &String| text.split(|char: char| !char.is_ascii_digit() && char != '.').any(|word| word == address);
        if texts(service).chain(&service.extra_hosts).any(has_address) {
            return Err(ServiceError::FixedAddress(address.clone()));
        }
    }
    Ok(())
}

/// The names under which a client reaches the service `server`.
pub(super) fn names(project: &Project, client: Client<'_>, server: &str) -> Vec<String> {
    let Client::Service(client) = client else { return Vec::new() };
    let service = &project.services[server];
    let real_name = |key: &String| project.networks.get(key).map_or(key, |network| &network.name).clone();
    let own: LeanSet<String> = client.networks.keys().map(real_name).collect();

    let mut all = Vec::new();
    for (_, attachment) in service.networks.iter().filter(|(key, _)| own.contains(&real_name(key))) {
        all.extend(service.names(server));
        all.extend(attachment.iter().flat_map(|attachment| attachment.aliases.clone()));
    }
    let links = client.links.iter().map(|link| link.split_once(':').unwrap_or((link, link)));
    all.extend(links.filter(|(target, _)| *target == server).map(|(_, alias)| alias.to_owned()));
    LeanSet::from_iter(all.iter().filter(|name| is_name(name)).map(|name| name.to_ascii_lowercase()))
        .into_iter()
        .collect()
}

/// The entries of a service's `extra_hosts`.
pub(super) fn extra_hosts(service: &Service) -> Result<LeanMap<String, Peer>, ServiceError> {
    let mut all = LeanMap::new();
    for entry in &service.extra_hosts {
        let parts = entry.split_once('=').or(entry.split_once(':')).filter(|(name, _)| is_name(name));
        let (name, address) = parts.ok_or(ServiceError::InvalidExtraHost)?;
        let peer = if address == "host-gateway" { Some(Peer::Host) } else { address.parse().ok().map(Peer::Address) };
        // A simulated host has no IPv6.
        all.extend(peer.map(|peer| (name.to_ascii_lowercase(), peer)));
    }
    Ok(all)
}

/// The ports on the engine's host that lead to a service. An internal network has no route from there.
pub(super) fn published_ports(project: &Project, service: &Service) -> Vec<(u16, u16)> {
    let is_internal = |key: &String| project.networks.get(key).is_some_and(|network| network.internal);
    let is_cut_off = !service.networks.is_empty() && service.networks.keys().all(is_internal);
    if is_cut_off { Vec::new() } else { service.published_ports() }
}

/// The brokers of a project, by name.
pub(super) struct Brokers<'a> {
    pub(super) project: &'a Project,
    pub(super) all: Vec<(&'a str, &'a BrokerService)>,
}

impl Brokers<'_> {
    /// The addresses under which a client reaches one port of a broker's container.
    fn routes(&self, client: Client<'_>, name: &str, port: u16) -> Vec<(String, u16)> {
        let service = &self.project.services[name];
        let mut all = Vec::from_iter(names(self.project, client, name).into_iter().map(|name| (name, port)));
        let published = published_ports(self.project, service).into_iter().filter(|(_, own)| *own == port);
        let direct = Client::Service(service).is_on_host().then_some(port);
        for port in published.map(|(published, _)| published).chain(direct) {
            all.extend(client.is_on_host().then(|| ("localhost".to_owned(), port)));
            all.push((HOST_NAME.to_owned(), port));
        }
        all
    }

    fn addresses_of(&self, client: Client<'_>, name: &str, broker: &BrokerService) -> Vec<(String, u16)> {
        let published = self.project.services[name].published_ports();
        let ports = broker.listeners.iter().map(|(_, port)| *port).chain(published.iter().map(|(_, own)| *own));
        let mut ports: LeanSet<u16> = ports.chain([DEFAULT_PORT]).collect();
        ports.retain(|port| *port != 0 && broker.other_servers.iter().all(|(other, _)| other != port));
        let mut all: Vec<_> = ports.into_iter().flat_map(|port| self.routes(client, name, port)).collect();

        // An advertised name that no service has is a name of the engine's host, such as its address in the office.
        let is_of_service =
            |host: &String| self.project.services.iter().any(|(name, service)| service.all_names(name).contains(host));
        let is_of_host = |(host, _): &&(String, u16)| {
            let is_local = fixed_address(host).is_some_and(|address| address.is_loopback() || address.is_unspecified());
            is_name(host) && !is_local && !is_of_service(host)
        };
        all.extend(broker.listeners.iter().filter(is_of_host).cloned());
        all
    }

    /// The addresses under which a client reaches the brokers. The nodes of the cluster take them in turn, so the
    /// first addresses belong to different brokers.
    pub(super) fn addresses(&self, client: Client<'_>) -> Vec<(String, u16)> {
        let lists: Vec<_> = self.all.iter().map(|(name, broker)| self.addresses_of(client, name, broker)).collect();
        let in_turn = (0..MAX_ADDRESSES).flat_map(|index| lists.iter().filter_map(move |list| list.get(index)));
        let mut seen = LeanSet::new();
        in_turn.filter(|address| seen.insert(*address)).take(MAX_ADDRESSES).cloned().collect()
    }

    /// What a client could reach in the containers of the brokers, and what the simulated cluster lacks.
    pub(super) fn missing_servers(&self, client: Client<'_>) -> Vec<MissingServer> {
        let mut all = Vec::new();
        for (name, broker) in &self.all {
            for (port, what) in &broker.other_servers {
                let server =
                    |(host, port)| MissingServer { host, port, what: (*what).to_owned(), service: (*name).to_owned() };
                all.extend(self.routes(client, name, *port).into_iter().map(server));
            }
        }
        all
    }
}
