//! The timers that `defaults = "short"` shortens. A scenario remembers which of them its file omits.

use super::preset::Preset;
use super::scenario::Scenario;
use super::values::quantity::SimDuration;
use super::workload::Workload;

#[derive(PartialEq, Eq, Debug)]
pub struct Timer {
    /// Its name in a scenario file.
    pub(crate) field: &'static str,
    short: SimDuration,
    pub(crate) production: SimDuration,
}

const fn timer(field: &'static str, short_ms: u64, production_ms: u64) -> Timer {
    Timer { field, short: SimDuration::from_millis(short_ms), production: SimDuration::from_millis(production_ms) }
}

pub(crate) const SESSION: Timer = timer("session-timeout", 10_000, 45_000);
pub(crate) const POLL: Timer = timer("max-poll-interval", 60_000, 300_000);
pub(crate) const TRANSACTION: Timer = timer("timeout", 10_000, 60_000);
pub(crate) const LOCK: Timer = timer("lock", 4000, 30_000);
pub(crate) const LINGER: Timer = timer("linger", 0, 5);

/// Linux gives up after 15 retransmissions (`tcp_retries2`), which take about 15 minutes.
const TCP: Timer = timer("tcp-timeout", 20_000, 900_000);

impl Timer {
    /// The value of a workload's field with `defaults = "short"`. `None` if the field is not one of these timers.
    pub fn short_value(field: &str) -> Option<SimDuration> {
        [SESSION, POLL, TRANSACTION, LOCK, LINGER].iter().find(|timer| timer.field == field).map(|timer| timer.short)
    }

    pub(crate) fn default(&self, preset: Preset) -> SimDuration {
        if preset == Preset::Production { self.production } else { self.short }
    }
}

impl Workload {
    pub(crate) fn timers(&mut self) -> Vec<(&'static Timer, &mut SimDuration)> {
        match self {
            // A `delivery-timeout` may leave no time for it.
            Workload::Produce(clients) if clients.delivery_timeout.is_none() => vec![(&LINGER, &mut clients.linger)],
            Workload::Consume(clients) => match &mut clients.group {
                Some(group) => vec![(&SESSION, &mut group.session_timeout), (&POLL, &mut group.max_poll_interval)],
                None => Vec::new(),
            },
            Workload::Transform(clients) => vec![
                (&SESSION, &mut clients.session_timeout),
                (&POLL, &mut clients.max_poll_interval),
                (&TRANSACTION, &mut clients.timeout),
            ],
            Workload::Transfer(clients) => vec![(&TRANSACTION, &mut clients.timeout)],
            Workload::ListAppend(clients) => vec![(&TRANSACTION, &mut clients.timeout)],
            Workload::ShareConsume(clients) => {
                vec![(&SESSION, &mut clients.session_timeout), (&LOCK, &mut clients.lock)]
            }
            _ => Vec::new(),
        }
    }

    /// The key of the brokers that stands for one of its timers.
    pub(crate) fn broker_key(&self, timer: &Timer) -> Option<String> {
        match *timer {
            SESSION => Some(format!("group.{}.session.timeout.ms", self.membership()?.1.protocol.keyword()?)),
            LOCK => Some("group.share.record.lock.duration.ms".to_owned()),
            _ => None,
        }
    }
}

impl Scenario {
    /// The timers of a workload that its file omits, and that no code has changed since.
    pub(crate) fn omitted_timers(&self, index: usize) -> Vec<&'static Timer> {
        let mut workload = self.workloads[index].clone();
        let unchanged = workload.timers().into_iter().filter(|(timer, value)| **value == timer.default(self.defaults));
        unchanged
            .map(|(timer, _)| timer)
            .filter(|timer| self.omitted.0.binary_search(&(index, timer.field)).is_ok())
            .collect()
    }

    /// Gives each timer of the workloads its default, as if the file omitted all of them.
    pub fn omit_timers(&mut self) {
        self.omitted.0.clear();
        for (index, workload) in self.workloads.iter_mut().enumerate() {
            for (timer, value) in workload.timers() {
                *value = timer.default(self.defaults);
                self.omitted.0.push((index, timer.field));
            }
        }
        self.omitted.0.sort_unstable();
    }

    /// Has the effect of `defaults = "production"` in its file.
    pub(crate) fn use_production_defaults(&mut self) {
        for index in 0..self.workloads.len() {
            let omitted = self.omitted_timers(index);
            for (timer, value) in
                self.workloads[index].timers().into_iter().filter(|(timer, _)| omitted.contains(timer))
            {
                *value = timer.production;
            }
        }

        self.defaults = Preset::Production;
    }

    /// For our own brokers and clients. Guests have Linux's default in any case.
    pub fn tcp_timeout(&self) -> SimDuration {
        self.network.tcp_timeout.unwrap_or(TCP.default(self.defaults))
    }
}
