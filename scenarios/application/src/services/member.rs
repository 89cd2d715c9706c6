//! What runs on one host of an application.

use super::container::Container;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::Duration;

/// A service has to listen on its port after this long.
pub(crate) const READY_TIME: Duration = Duration::from_secs(120);
/// It counts as ready this much later, because a server can listen before it answers.
pub(crate) const WARMING_UP: Duration = Duration::from_secs(1);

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
    pub(crate) number: u32,
    pub role: Role,
    pub(crate) command: Vec<String>,
    pub(crate) setup: Option<Vec<String>>,
    /// The port on which the service listens when it is ready.
    pub(crate) port: Option<u16>,
    /// The ports on the loopback interfaces of other hosts that lead to it, each with its own port.
    pub(crate) published: Vec<(u16, u16)>,
    /// More names of its service.
    pub(crate) aliases: Vec<String>,
    /// The indexes of the members that it waits for.
    pub(crate) after: Vec<usize>,
    pub(crate) environment: Vec<(String, String)>,
    /// The folder of its file. It is also its working folder, unless it has a container.
    pub(crate) folder: Option<PathBuf>,
    /// The hosts and ports of `kafka.addresses`.
    pub(crate) brokers: Vec<(String, u16)>,
    pub(crate) container: Option<Container>,
}

/// The command that runs a line. Without the trap, SIGTERM would end the shell at once, and its children with it.
pub(crate) fn in_shell(line: &str) -> Vec<String> {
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
        Member { brokers: others.first().map(|other| other.brokers.clone()).unwrap_or_default(), ..self }
    }

    /// The hosts of a service that has the name of this member.
    pub(crate) fn instances(self, count: u32) -> Vec<Member> {
        let first = Member { service: Some(self.name.clone()), number: 1, ..self };
        let numbered = |number| Member { name: format!("{}-{number}", first.name), number, ..first.clone() };
        if count == 1 { vec![first] } else { (1..=count).map(numbered).collect() }
    }

    /// The member's command, its setup and its health check.
    pub(crate) fn commands(&self) -> impl Iterator<Item = &[String]> {
        let health = self.health().map(|health| &health.test);
        [&self.command].into_iter().chain(&self.setup).chain(health).map(Vec::as_slice)
    }

    pub(crate) fn health(&self) -> Option<&super::container::Health> {
        self.container.as_ref()?.health.as_ref()
    }

    /// Whether it is ready only when it listens on its port, or is healthy.
    pub(crate) fn has_probe(&self) -> bool {
        self.port.is_some() || self.health().is_some()
    }

    /// How long it may take to become ready.
    pub(crate) fn ready_time(&self) -> Duration {
        self.health().map_or(READY_TIME, |health| health.patience().max(READY_TIME))
    }

    /// The signal that asks it to stop.
    pub(crate) fn stop_signal(&self) -> u8 {
        const SIGTERM: u8 = 15;
        self.container.as_ref().and_then(|inner| inner.resolved.as_ref()).map_or(SIGTERM, |inner| inner.stop_signal)
    }

    pub fn is_called(&self, name: &str) -> bool {
        self.role != Role::Check && (self.name == name || self.service.as_deref() == Some(name))
    }
}
