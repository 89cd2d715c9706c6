//! One direction between two hosts: its latency, bandwidth, packet loss and faults.

use super::LinkConfig;
use crate::alarm::lock;
use crate::effects::{EffectCounters, FaultId};
use crate::seed::{DurationRange, Seed, chance_ppm};
use crate::time::SimTime;
use rand_chacha::ChaCha8Rng;
use std::sync::Mutex;
use std::time::Duration;

/// The payload of one packet.
pub(super) const PACKET_BYTES: u64 = 1448;
/// A packet is lost at most this many times in a row.
const MAX_LOSSES: u32 = 6;

pub(crate) struct Link {
    rng: ChaCha8Rng,
    pub(crate) config: LinkConfig,
    /// The link is busy with earlier data until this time.
    pub(crate) busy_until: SimTime,
    /// Nanoseconds that grow while the link is busy and shrink while it is idle: how far it is behind its senders.
    load: u64,
    /// The most nanoseconds that load and packet loss have added to the latency while the link had no fault.
    pub(crate) longest_delay: u64,
    /// Whether the link has any fault.
    faulty: bool,
    is_blocked: bool,
    slow: Vec<(FaultId, DurationRange)>,
    lossy: Vec<(FaultId, u32)>,
    throttled: Vec<(FaultId, u64)>,
}

/// The effect of a fault on one link.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LinkFault {
    Block,
    Slow(DurationRange),
    Lossy(u32),
    Throttle(u64),
}

impl Link {
    pub(crate) fn new(seed: Seed, from: &str, to: &str, config: LinkConfig) -> Self {
        Link {
            rng: seed.stream(&format!("network/link/{from}/{to}")),
            config,
            busy_until: SimTime(0),
            load: 0,
            longest_delay: 0,
            faulty: false,
            is_blocked: false,
            slow: Vec::new(),
            lossy: Vec::new(),
            throttled: Vec::new(),
        }
    }

    /// Replaces the faults of this link.
    pub(crate) fn set_faults(&mut self, faults: impl Iterator<Item = (FaultId, LinkFault)>) {
        self.faulty = false;
        self.is_blocked = false;
        self.slow.clear();
        self.lossy.clear();
        self.throttled.clear();
        for (id, fault) in faults {
            self.faulty = true;
            match fault {
                LinkFault::Block => self.is_blocked = true,
                LinkFault::Slow(by) => self.slow.push((id, by)),
                LinkFault::Lossy(ppm) => self.lossy.push((id, ppm)),
                LinkFault::Throttle(rate) => self.throttled.push((id, rate)),
            }
        }
    }

    pub(crate) fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    /// The arrival time of `len` bytes sent now, ignoring faults that block the link. `rto` is the retransmission
    /// timeout.
    pub(crate) fn transit(
        &mut self,
        now: SimTime,
        len: usize,
        rto: Duration,
        effects: &Mutex<EffectCounters>,
    ) -> SimTime {
        let wire = self.wire_nanos(len, effects);
        let mut sent = now;
        if let Some(wire) = wire {
            sent = SimTime(now.max(self.busy_until).0 + wire);
            if !self.faulty {
                self.load = self.load.saturating_sub(now.0.saturating_sub(self.busy_until.0)) + wire;
            }
            self.busy_until = sent;
        }
        self.arrival(sent, len, rto, effects)
    }

    /// Like `transit`, for bytes that are sent at a later time `then`. They do not occupy the link, because bytes that
    /// are sent before `then` must not wait for them. Returns the times of departure and arrival.
    pub(crate) fn transit_later(
        &mut self,
        then: SimTime,
        len: usize,
        rto: Duration,
        effects: &Mutex<EffectCounters>,
    ) -> (SimTime, SimTime) {
        let sent = match self.wire_nanos(len, effects) {
            Some(wire) => SimTime(then.max(self.busy_until).0 + wire),
            None => then,
        };
        (sent, self.arrival(sent, len, rto, effects))
    }

    /// The current bandwidth in bytes per second. `None` if it is unlimited.
    pub(crate) fn rate(&self) -> Option<u64> {
        self.throttled.iter().map(|(_, limit)| *limit).chain(self.config.bytes_per_second).min()
    }

    /// How long `len` bytes occupy the link. `None` if its bandwidth is unlimited.
    fn wire_nanos(&self, len: usize, effects: &Mutex<EffectCounters>) -> Option<u64> {
        for (id, _) in &self.throttled {
            lock(effects).count(*id, "bytes-delayed", len as u64);
        }
        self.rate().map(|rate| (len as u128 * 1_000_000_000 / u128::from(rate.max(1))) as u64)
    }

    /// The arrival time of bytes that leave at `sent`.
    fn arrival(&mut self, sent: SimTime, len: usize, rto: Duration, effects: &Mutex<EffectCounters>) -> SimTime {
        let mut arrive = sent.0 + self.config.latency.draw_nanos(&mut self.rng);
        if self.faulty {
            for (id, by) in &self.slow {
                arrive += by.draw_nanos(&mut self.rng);
                lock(effects).count(*id, "bytes-delayed", len as u64);
            }
        }
        let lost = if self.config.loss_ppm > 0 || self.faulty { self.losses(len, rto, effects) } else { 0 };
        if !self.faulty {
            self.longest_delay = self.longest_delay.max(self.load + lost);
        }
        SimTime(arrive + lost)
    }

    /// The delay caused by packet loss, in nanoseconds. The intervals between retransmissions double.
    fn losses(&mut self, len: usize, rto: Duration, effects: &Mutex<EffectCounters>) -> u64 {
        let packets = (len as u64).div_ceil(PACKET_BYTES).clamp(1, 16);
        let mut worst = 0;
        for _ in 0..packets {
            let mut wait = 0;
            for round in 0..MAX_LOSSES {
                let mut lost = chance_ppm(&mut self.rng, self.config.loss_ppm);
                for &(id, ppm) in &self.lossy {
                    if chance_ppm(&mut self.rng, ppm) {
                        lost = true;
                        let mut effects = lock(effects);
                        effects.count(id, "packets-lost", 1);
                        effects.count(id, "bytes-lost", PACKET_BYTES.min(len as u64));
                    }
                }
                if !lost {
                    break;
                }
                wait += crate::seed::nanos(rto) << round;
            }
            worst = worst.max(wait);
        }
        worst
    }
}

/// The time of the first retransmission at or after `from`, for a packet that was sent at `sent` and lost. The first
/// one follows after `rto`, and each further interval is twice as long.
pub(crate) fn next_retransmission(sent: SimTime, rto: Duration, from: SimTime) -> SimTime {
    let mut wait = crate::seed::nanos(rto).max(1_000_000);
    let mut at = sent.0;
    while at < from.0 {
        at += wait;
        wait = wait.saturating_mul(2).min(120_000_000_000);
    }
    SimTime(at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Mutex;

    #[test]
    fn retransmissions_double_their_distance() {
        let rto = Duration::from_millis(200);
        let next = |from| next_retransmission(SimTime::from_secs(1), rto, SimTime::from_millis(from)).as_millis();
        assert_eq!([next(900), next(1_001), next(1_201), next(1_700)], [1_000, 1_200, 1_600, 2_400]);
    }

    #[test]
    fn a_narrow_link_sends_one_thing_after_the_other() {
        let config = LinkConfig {
            latency: DurationRange::fixed(Duration::from_millis(1)),
            bytes_per_second: Some(1_000_000),
            loss_ppm: 0,
        };
        let mut link = Link::new(Seed(1), "a", "b", config);
        let effects = Mutex::default();
        let mut send = |at| link.transit(SimTime::from_millis(at), 10_000, Duration::from_millis(200), &effects);
        assert_eq!([send(0), send(0), send(100)].map(SimTime::as_millis), [11, 21, 111]);
    }
}
