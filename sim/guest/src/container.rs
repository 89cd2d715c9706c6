//! What a guest has as a container: a user, process 1, volumes and a health check.

use crate::api::{End, Host};
use crate::protocol::{Setup, ToGuest};
use broker_types::MonoTime;
use std::path::PathBuf;
use std::time::Duration;

/// How a container starts. Its image is the host's [`RealFiles`](crate::RealFiles), also for `/etc/passwd` and `/etc/group`.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Container {
    /// The user of the first process. Root has the capabilities that Docker gives it.
    pub user: u32,
    /// The group of the first process.
    pub group: u32,
    /// The supplementary groups of the first process.
    pub groups: Vec<u32>,
    /// Another process 1 passes signals on to the command, as with `docker run --init`.
    pub has_init: bool,
    /// The volumes of a container that replaces the one of the last start. All other changes of files are gone.
    pub keeps_only: Option<Vec<PathBuf>>,
    /// It runs again and again, until it passes. [`Host::health_checked`] takes its results.
    pub health_check: Option<HealthCheck>,
}

/// A command that exits with 0 if its container works.
#[derive(Clone, Debug)]
pub struct HealthCheck {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The time before each check.
    pub interval: Duration,
    /// After this time, the result of a check no longer counts.
    pub timeout: Duration,
}

impl Container {
    pub(crate) fn describe(&self) -> Setup {
        let groups = self.groups.iter().flat_map(|group| group.to_le_bytes()).collect();
        Setup::Container { user: self.user, group: self.group, groups, is_init: !self.has_init }
    }
}

/// The health checks of one start. Each check is a visitor of the guest.
pub(crate) struct Health {
    /// `None` once a check has passed.
    check: Option<HealthCheck>,
    /// Of the check that runs, or else of the next one.
    number: u32,
    is_running: bool,
    /// The start of the next check, or the timeout of the one that runs.
    due: MonoTime,
    output: Vec<u8>,
}

impl Health {
    /// The visitors from this number on are health checks.
    pub(crate) const FIRST: u32 = 1 << 31;
    const MAX_OUTPUT: usize = 4096;

    pub(crate) fn new(check: Option<HealthCheck>, now: MonoTime) -> Self {
        let due = now + check.as_ref().map_or(Duration::ZERO, |check| check.interval);
        Health { check, number: Self::FIRST, is_running: false, due, output: Vec::new() }
    }

    pub(crate) fn due(&self) -> Option<MonoTime> {
        self.check.as_ref().map(|_| self.due)
    }

    /// Starts a check, or gives up on the one that runs, if that is due.
    pub(crate) fn advance(&mut self, now: MonoTime, host: &mut dyn Host) -> Option<ToGuest> {
        let check = self.check.as_ref()?;
        if now < self.due {
            return None;
        }
        if self.is_running {
            self.finish(None, now, host);
            return None;
        }
        (self.is_running, self.due) = (true, now + check.timeout);
        Some(ToGuest::Visitor { number: self.number, arguments: check.command.join("\0").into() })
    }

    pub(crate) fn output(&mut self, number: u32, bytes: &[u8]) {
        if number == self.number {
            self.output.extend_from_slice(bytes);
            self.output.drain(..self.output.len().saturating_sub(Self::MAX_OUTPUT));
        }
    }

    pub(crate) fn ended(&mut self, number: u32, end: End, now: MonoTime, host: &mut dyn Host) {
        if number == self.number {
            self.finish(Some(end), now, host);
        }
    }

    fn finish(&mut self, end: Option<End>, now: MonoTime, host: &mut dyn Host) {
        if end == Some(End::Exited(0)) {
            self.check = None;
        }
        host.health_checked(end, &self.output);
        *self = Health { number: self.number + 1, ..Health::new(self.check.take(), now) };
    }
}
