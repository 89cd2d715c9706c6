//! Runs the health check of a container.

use crate::api::{End, Host};
use crate::container::HealthCheck;
use crate::protocol::ToGuest;
use broker_types::MonoTime;
use std::time::Duration;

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
