//! What runs on one host.

use super::container::Container;
use crate::missing_server::MissingServer;
use broker_types::lean::LeanSet;
use serde::{Deserialize, Serialize};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A service has to listen on its port after this long.
pub const READY_TIME: Duration = Duration::from_secs(120);
/// It counts as ready this much later, because a server can listen before it answers.
pub const WARMING_UP: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Role {
    /// An instance of `-- COMMAND`.
    #[default]
    Command,
    /// It is started again when it fails.
    Service,
    /// It runs to its end, and the check waits for that.
    Once,
    Check,
}

/// It has no `Debug`, because of its variables.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Member {
    /// Of its host.
    pub name: String,
    pub service: Option<String>,
    /// Among the instances of its service, from 1.
    pub number: u32,
    pub role: Role,
    pub command: Vec<String>,
    pub setup: Option<Vec<String>>,
    /// A line for a shell that prints the service's data.
    pub dump: Option<String>,
    /// The port on which the service listens when it is ready.
    pub port: Option<u16>,
    /// The ports on the loopback interfaces of other hosts that lead to it, each with its own port.
    pub published: Vec<(u16, u16)>,
    /// More names of its service.
    pub aliases: Vec<String>,
    /// The indexes of the members that it waits for.
    pub after: Vec<usize>,
    pub environment: Vec<(String, String)>,
    /// The folder of its file. It is also its working folder, unless it has a container.
    pub folder: Option<PathBuf>,
    /// The hosts and ports of `kafka.addresses`.
    pub brokers: Vec<(String, u16)>,
    /// The names that it can resolve besides those of brokers. `None` for the names of all members.
    pub peers: Option<Vec<(String, Peer)>>,
    pub missing_servers: Vec<MissingServer>,
    pub container: Option<Container>,
}

/// What a name leads to.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Peer {
    /// The service of the member with this index.
    Member(usize),
    /// The engine's host, with the published ports.
    Host,
    Address(Ipv4Addr),
}

/// The command that runs a line. Without the trap, SIGTERM would end the shell at once, and its children with it.
pub fn in_shell(line: &str) -> Vec<String> {
    vec!["/bin/sh".to_owned(), "-c".to_owned(), format!("trap exit TERM; {line}")]
}

impl Member {
    pub fn of_command(command: &[String], instances: u32) -> Vec<Member> {
        let member = |number| Member {
            name: format!("instance-{number}"),
            number,
            command: command.to_vec(),
            ..Member::default()
        };
        (1..=instances).map(member).collect()
    }

    pub fn of_check(line: &str) -> Member {
        Member { name: "check".to_owned(), number: 1, role: Role::Check, command: in_shell(line), ..Member::default() }
    }

    /// Gives it the names under which the others reach the brokers.
    #[must_use]
    pub fn with_brokers_of(self, others: &[Member]) -> Member {
        let missing_servers = others.iter().flat_map(|other| other.missing_servers.clone()).collect();
        Member { brokers: Member::all_brokers(others), missing_servers, ..self }
    }

    /// Each address under which one of the members reaches a broker.
    pub fn all_brokers(members: &[Member]) -> Vec<(String, u16)> {
        let mut seen = LeanSet::new();
        members.iter().flat_map(|member| &member.brokers).filter(|address| seen.insert(*address)).cloned().collect()
    }

    /// Whether its loopback interface leads to no other host, as in a container of Compose.
    pub fn is_isolated(&self) -> bool {
        self.container.as_ref().is_some_and(|container| container.is_of_compose && !container.is_on_host)
    }

    /// The hosts of a service that has the name of this member.
    pub(crate) fn instances(self, count: u32) -> Vec<Member> {
        let first = Member { service: Some(self.name.clone()), number: 1, ..self };
        let numbered = |number| Member { name: format!("{}-{number}", first.name), number, ..first.clone() };
        if count == 1 { vec![first] } else { (1..=count).map(numbered).collect() }
    }

    /// The member's command, its setup, its health check and its dump.
    pub(crate) fn commands(&self) -> impl Iterator<Item = &[String]> {
        let health = self.health().map(|health| &health.test);
        [&self.command].into_iter().chain(&self.setup).chain(health).map(Vec::as_slice).chain([self.dump.as_slice()])
    }

    /// The path under which the member sees a file of a shared volume, if it can write that file.
    pub fn path_of_shared(&self, in_source: &Path) -> Option<PathBuf> {
        let mut mounts = self.container.iter().flat_map(Container::durable_mounts).filter(|mount| !mount.is_read_only);
        mounts.find_map(|mount| Some(mount.target.join(in_source.strip_prefix(mount.shared_as.as_ref()?).ok()?)))
    }

    pub fn health(&self) -> Option<&super::container::Health> {
        self.container.as_ref()?.health.as_ref()
    }

    /// Whether it is ready only when it listens on its port, or is healthy.
    pub fn has_probe(&self) -> bool {
        self.port.is_some() || self.health().is_some()
    }

    /// How long it may take to become ready.
    pub fn ready_time(&self) -> Duration {
        self.health().map_or(READY_TIME, |health| health.patience().max(READY_TIME))
    }

    /// The signal that asks it to stop.
    pub fn stop_signal(&self) -> u8 {
        const SIGTERM: u8 = 15;
        self.container.as_ref().and_then(|inner| inner.resolved.as_ref()).map_or(SIGTERM, |inner| inner.stop_signal)
    }

    pub fn is_called(&self, name: &str) -> bool {
        self.role != Role::Check && (self.name == name || self.service.as_deref() == Some(name))
    }
}
