//! The timers whose short defaults are kinder than production's. A scenario remembers which of them its file has left to us.

use super::preset::Preset;
use super::scenario::Scenario;
use super::values::quantity::SimDuration;
use super::workload::Workload;

#[derive(PartialEq, Eq, Debug)]
pub struct Timer {
    /// Its name in a scenario file.
    pub field: &'static str,
    /// Its name in the causes of waits.
    pub key: &'static str,
    pub short: SimDuration,
    pub production: SimDuration,
}

const fn timer(field: &'static str, key: &'static str, short_ms: u64, production_ms: u64) -> Timer {
    Timer { field, key, short: SimDuration::from_millis(short_ms), production: SimDuration::from_millis(production_ms) }
}

pub(crate) const SESSION: Timer = timer("session-timeout", "session.timeout.ms", 10_000, 45_000);
const POLL: Timer = timer("max-poll-interval", "max.poll.interval.ms", 60_000, 300_000);
const TRANSACTION: Timer = timer("timeout", "transaction.timeout.ms", 10_000, 60_000);
const LOCK: Timer = timer("lock", "share.record.lock.duration.ms", 4000, 30_000);
const LINGER: Timer = timer("linger", "linger.ms", 0, 5);
pub(crate) const REBALANCE_DELAY: Timer =
    timer("group.initial.rebalance.delay.ms", "group.initial.rebalance.delay.ms", 0, 3000);
/// Linux gives up after 15 retransmissions (`tcp_retries2`), which take about 15 minutes.
const TCP: Timer = timer("tcp-timeout", "tcp-timeout", 20_000, 900_000);

impl Timer {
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

    /// The timers for which the scenario uses our short default instead of production's value.
    pub fn short_timers(&self) -> Vec<&'static Timer> {
        if self.defaults == Preset::Production {
            return Vec::new();
        }
        let mut all = Vec::from_iter(self.network.tcp_timeout.is_none().then_some(&TCP));
        all.extend(self.cluster.given.skips_rebalance_delay.then_some(&REBALANCE_DELAY));
        for (index, workload) in self.workloads.iter().enumerate() {
            let is_set_by_brokers =
                workload.broker_key(&SESSION).is_some_and(|key| self.cluster.config.contains_key(&key));
            for timer in self.omitted_timers(index) {
                if !(all.contains(&timer) || *timer == SESSION && is_set_by_brokers) {
                    all.push(timer);
                }
            }
        }
        all
    }

    /// Has the effect of `defaults = "production"` in its file.
    pub fn use_production_defaults(&mut self) {
        for index in 0..self.workloads.len() {
            let omitted = self.omitted_timers(index);
            for (timer, value) in
                self.workloads[index].timers().into_iter().filter(|(timer, _)| omitted.contains(timer))
            {
                *value = timer.production;
            }
        }
        if std::mem::take(&mut self.cluster.given.skips_rebalance_delay) {
            self.cluster.config.remove(REBALANCE_DELAY.key);
        }
        self.defaults = Preset::Production;
    }

    /// For our own brokers and clients. Guests have Linux's default in any case.
    pub fn tcp_timeout(&self) -> SimDuration {
        self.network.tcp_timeout.unwrap_or(TCP.default(self.defaults))
    }
}
