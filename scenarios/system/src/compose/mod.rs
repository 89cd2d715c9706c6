//! The system that a Compose project describes. No error quotes a value, because a value can be a password.
//!
//! | module | job |
//! |---|---|
//! | `resolve`, `program`, `variables` | get the resolved project, from a file or from the user's Compose |
//! | `selection` | chooses the services that run |
//! | `container`, `mounts`, `network`, `keys` | simulate each key of a service, or account for it |
//! | `differences` | finds what a run does not simulate |
//! | `jobs` | finds the topics that the project creates |

mod container;
mod differences;
pub(crate) mod jobs;
mod keys;
mod mounts;
mod network;
mod program;
mod resolve;
mod selection;
#[cfg(test)]
mod tests;
mod variables;

pub use resolve::{Resolved, resolve};
pub use selection::Choice;
pub use variables::learn_env_file;

use crate::Compose;
use crate::error::{ServiceError, SystemError};
use crate::services::member::{Member, Peer, Role};
use crate::system_file::{host_name, starting_order};
use broker_types::lean::{LeanMap, LeanSet};
use network::{Brokers, Client};
use scenarios_file::compose::Condition;
use scenarios_file::{CreatedTopic, MAX_INSTANCES, SCHEMA_REGISTRY, ServiceRole, service_roles};
use selection::Selection;
use std::collections::BTreeMap;

/// The service that the instances of `-- COMMAND` form beside a project.
const COMMAND: &str = "command";
/// The extension of a service that names the command which prints its data.
const DUMP: &str = "x-trial-dump";

/// A project, with the user's choice of its services.
pub struct Plan<'a> {
    resolved: &'a Resolved,
    roles: BTreeMap<&'a str, ServiceRole>,
    selection: Selection<'a>,
}

impl<'a> Plan<'a> {
    /// # Errors
    /// The project has no broker, or lacks a service that the user has named.
    pub fn new(resolved: &'a Resolved, choice: Choice<'_>) -> Result<Self, SystemError> {
        let roles = service_roles(&resolved.project);
        if !roles.values().any(|role| matches!(role, ServiceRole::Broker(_))) {
            return Err(SystemError::NoBroker);
        }
        let selection = selection::select(&resolved.project, &roles, choice)?;
        Ok(Plan { resolved, roles, selection })
    }

    /// For a project whose own brokers are tested. All its services run.
    pub(super) fn of_brokers(resolved: &'a Resolved) -> Result<Self, SystemError> {
        let roles = resolved.project.services.keys().map(|name| (name.as_str(), ServiceRole::Application)).collect();
        let selection = selection::select(&resolved.project, &roles, Choice::default())?;
        Ok(Plan { resolved, roles, selection })
    }

    fn brokers(&self) -> Brokers<'_> {
        let brokers = self.roles.iter().filter_map(|(name, role)| match role {
            ServiceRole::Broker(broker) => Some((*name, broker)),
            _ => None,
        });
        Brokers { project: &self.resolved.project, all: brokers.collect() }
    }

    /// Returns the hosts of the services and then those of the `command`, with the rest of what the project says.
    ///
    /// # Errors
    /// What a run cannot simulate, with the service and the remedy.
    pub fn system(&self, command: &[Member]) -> Result<(Vec<Member>, Compose), SystemError> {
        let members = self.members(command)?;
        let brokers = self.brokers();
        let compose = Compose {
            cluster: brokers.all.iter().any(|(_, broker)| broker.is_kafka).then(|| self.resolved.text.clone()),
            topics: Vec::new(),
            differences: differences::of(self, &members),
            folder: Some(self.resolved.folder.clone()),
        };
        Ok((members, compose))
    }

    /// The topics that the brokers and the jobs create.
    ///
    /// # Errors
    /// A job whose effect cannot be known, with the remedies.
    pub fn topics(&self) -> Result<Vec<CreatedTopic>, SystemError> {
        let services = &self.resolved.project.services;
        let mut topics = jobs::CreatedTopics::default();
        for (name, broker) in self.brokers().all {
            let unknown = |cause| SystemError::BrokerTopics { service: name.to_owned(), cause };
            topics.add_broker(self.resolved, &services[name], broker).map_err(unknown)?;
        }

        let mut jobs = self.selection.jobs.clone();
        jobs.sort_by_key(|(name, _)| self.depth(name, 0));
        for (name, is_started) in jobs {
            match topics.add_job(self.resolved, &services[name]) {
                Err(cause) if is_started => return Err(SystemError::Job { service: name.to_owned(), cause }),
                _ => {}
            }
        }
        Ok(topics.into_topics())
    }

    /// The length of the longest chain of services that this one waits for, so that jobs run in their order.
    fn depth(&self, name: &str, level: usize) -> usize {
        let is_job = |other: &&String| matches!(self.roles.get(other.as_str()), Some(ServiceRole::Job));
        let earlier = self.resolved.project.services[name].depends_on.keys().filter(is_job);
        // The limit ends a circle.
        earlier
            .take(self.selection.jobs.len().saturating_sub(level))
            .map(|job| self.depth(job, level + 1) + 1)
            .max()
            .unwrap_or(0)
    }

    /// What the user should know before a run starts.
    pub fn notes(&self) -> Vec<String> {
        let brokers = self.brokers().all.into_iter();
        let with_registry =
            brokers.filter(|(_, broker)| broker.other_servers.iter().any(|server| server.1 == SCHEMA_REGISTRY));
        let note = |(name, _)| {
            format!(
                "the simulated cluster replaces {name} without its schema registry; a run that needs it is inconclusive"
            )
        };
        with_registry.map(note).collect()
    }

    fn members(&self, command: &[Member]) -> Result<Vec<Member>, SystemError> {
        let services = &self.resolved.project.services;
        let running = &self.selection.running;
        let total =
            running.iter().map(|name| u64::from(services[*name].replicas())).sum::<u64>() + command.len() as u64;
        if total == 0 {
            return Err(SystemError::NoApplication);
        } else if total > MAX_INSTANCES.into() {
            return Err(SystemError::TooManyContainers(total));
        }

        let hosts: Vec<&str> = running.iter().flat_map(|name| (0..services[*name].replicas()).map(|_| *name)).collect();
        let mut members = Vec::new();
        for name in running {
            let first = self
                .member(name, &hosts)
                .map_err(|cause| SystemError::ComposeService { service: (*name).to_owned(), cause })?;
            members.extend(first.instances(services[*name].replicas()));
        }
        mounts::share(&mut members, &self.resolved.folder);

        // A developer starts the application when the infrastructure is up.
        let brokers = self.brokers();
        if let Some(first) = command.first() {
            let first = Member {
                name: COMMAND.to_owned(),
                after: (0..hosts.len()).collect(),
                peers: Some(Vec::new()),
                brokers: brokers.addresses(Client::Host),
                missing_servers: brokers.missing_servers(Client::Host),
                ..first.clone()
            };
            members.extend(first.instances(command.len() as u32));
        }

        let mut names = LeanSet::new();
        if let Some(twice) = members.iter().find(|member| !names.insert(&member.name)) {
            return Err(SystemError::HostClash(twice.name.clone()));
        }
        starting_order(&members).map_err(|cycle| SystemError::Order { key: "depends_on", cycle }).map(|_| members)
    }

    /// The first host of a service. `hosts` has the service of each member.
    fn member(&self, name: &str, hosts: &[&str]) -> Result<Member, ServiceError> {
        let project = &self.resolved.project;
        let service = &project.services[name];
        let client = Client::Service(service);
        let is_awaited = |condition: Condition| {
            let dependencies = hosts.iter().filter_map(|other| project.services[*other].depends_on.get(name));
            dependencies.into_iter().any(|dependency| dependency.condition == condition)
        };
        let mut container = container::container(self.resolved, name, is_awaited(Condition::Healthy))?;
        network::check(project, service)?;

        let brokers = self.brokers();
        let missing_servers = brokers.missing_servers(client);
        let mut registries = missing_servers.iter().filter(|server| server.what == SCHEMA_REGISTRY);
        if let Some(registry) = registries.find(|server| network::mentions(service, &server.host, server.port)) {
            return Err(ServiceError::MissingServer(registry.clone().into()));
        }
        let addresses = brokers.addresses(client);
        let is_of_kafka =
            |other: &String| matches!(self.roles.get(other.as_str()), Some(ServiceRole::Broker(_) | ServiceRole::Job));
        container.needs_kafka = service.depends_on.keys().any(is_of_kafka)
            || addresses.iter().any(|(host, port)| network::mentions(service, host, *port));

        let mut peers = LeanMap::new();
        for (index, other) in hosts.iter().enumerate().rev() {
            peers.extend(network::names(project, client, other).into_iter().map(|name| (name, Peer::Member(index))));
        }
        peers.extend(network::extra_hosts(service)?);

        let waits_for = |index: &usize| service.depends_on.contains_key(hosts[*index]);
        let dump = service.other.get(DUMP).map(|value| value.as_str().unwrap_or_default().to_owned());
        dump.iter().try_for_each(|text| crate::system_file::line(DUMP, text).map(drop))?;
        Ok(Member {
            name: host_name(name),
            dump,
            role: if is_awaited(Condition::Completed) { Role::Once } else { Role::Service },
            after: (0..hosts.len()).filter(waits_for).collect(),
            environment: service.variables().map(|(name, value)| (name.clone(), value.clone())).collect(),
            folder: Some(self.resolved.folder.clone()),
            published: network::published_ports(project, service),
            aliases: service.all_names(name).into_iter().filter(|name| network::is_name(name)).collect(),
            peers: Some(peers.into_iter().collect()),
            brokers: addresses,
            missing_servers,
            container: Some(container),
            ..Member::default()
        })
    }
}
