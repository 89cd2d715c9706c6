//! The timers that `defaults = "short"` shortens.

use super::preset::Preset;
use super::values::quantity::SimDuration;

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
pub(crate) const TCP: Timer = timer("tcp-timeout", 20_000, 900_000);

impl Timer {
    /// The value of a workload's field with `defaults = "short"`. `None` if the field is not one of these timers.
    pub fn short_value(field: &str) -> Option<SimDuration> {
        [SESSION, POLL, TRANSACTION, LOCK, LINGER].iter().find(|timer| timer.field == field).map(|timer| timer.short)
    }

    pub(crate) fn default(&self, preset: Preset) -> SimDuration {
        if preset == Preset::Production { self.production } else { self.short }
    }
}
