//! Finds the timers of a scenario, and remembers which of them its file omits.

use super::preset::Preset;
use super::scenario::Scenario;
use super::timers::{LINGER, LOCK, POLL, SESSION, TCP, TRANSACTION, Timer};
use super::values::quantity::SimDuration;
use super::workload::Workload;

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
