//! The clocks of the hosts.
//!
//! Each host has a monotonic clock and a wall clock. The monotonic clock can run too fast or too slow but never jumps.
//! The wall clock follows it, and can also have an offset, jump, or stop. [`SimTime`] is the true time, which processes
//! cannot read.

use crate::alarm::lock;
use crate::effects::{EffectCounters, FaultId};
use crate::time::SimTime;
use broker_types::{MonoTime, WallTime};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The accuracy of the clocks without faults.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClockConfig {
    /// The wall clock time when the world starts.
    pub start: WallTime,
    /// The maximum error of each wall clock at the start, in either direction.
    pub max_skew: Duration,
    /// The maximum drift of each host's clocks, in parts per million, in either direction.
    pub max_drift_ppm: u32,
}

impl Default for ClockConfig {
    /// Starts at 2026-01-01T00:00:00Z. Wall clocks are at most 2 ms off, and clocks drift by at most 20 ppm.
    fn default() -> Self {
        ClockConfig { start: WallTime(1_767_225_600_000), max_skew: Duration::from_millis(2), max_drift_ppm: 20 }
    }
}

/// A fault of a host's clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClockFault {
    /// Shifts the wall clock while the fault lasts.
    Skew {
        /// Milliseconds. Positive values set the clock ahead.
        by_ms: i64,
    },
    /// Moves the wall clock once. Removing this fault does not move it back; it only stops counting readings.
    Step {
        /// Milliseconds. Positive values move the clock forward.
        by_ms: i64,
    },
    /// Both clocks run at a wrong rate while the fault lasts. The accumulated error remains.
    Drift {
        /// Parts per million. Positive values make the clocks run fast. At least -900 000.
        ppm: i64,
    },
    /// Stops the wall clock while the fault lasts. It then jumps to the correct time.
    Freeze,
}

/// The clocks of a host.
pub(crate) struct HostClock {
    /// The simulated time of the last reading of the monotonic clock, and its result. A task reads it many times in one poll.
    read_at: AtomicU64,
    reading: AtomicU64,
    /// Whether a fault counts these readings.
    has_drift: AtomicBool,
    state: Mutex<ClockState>,
    effects: Arc<Mutex<EffectCounters>>,
}

struct ClockState {
    /// The monotonic clock showed `anchor_mono` at `anchor`. Since then it has advanced by `(1_000_000 + rate_ppm) /
    /// 1_000_000` per unit of time.
    anchor: SimTime,
    anchor_mono: u64,
    rate_ppm: i64,
    own_ppm: i64,
    /// Wall clock minus monotonic clock in nanoseconds, without skew faults.
    wall_base: i128,
    faults: Vec<(FaultId, ClockFault, Option<i128>)>,
}

/// The lowest allowed rate. Much lower rates would stop time.
const SLOWEST_PPM: i64 = -900_000;

impl ClockState {
    fn mono(&self, now: SimTime) -> u64 {
        let (passed, rate) = (now.0.saturating_sub(self.anchor.0), (1_000_000 + self.rate_ppm) as u64);
        // In two parts, because the product can exceed 64 bits.
        self.anchor_mono + passed / 1_000_000 * rate + passed % 1_000_000 * rate / 1_000_000
    }

    /// Nanoseconds since the Unix epoch, with all faults except freezing.
    fn running_wall(&self, now: SimTime) -> i128 {
        let skew: i64 = self.faults.iter().map(|f| if let ClockFault::Skew { by_ms } = f.1 { by_ms } else { 0 }).sum();
        i128::from(self.mono(now)) + self.wall_base + i128::from(skew) * 1_000_000
    }

    fn wall(&self, now: SimTime) -> i128 {
        let frozen = self.faults.iter().find_map(|f| f.2);
        frozen.unwrap_or_else(|| self.running_wall(now))
    }

    fn set_rate(&mut self, now: SimTime) {
        self.anchor_mono = self.mono(now);
        self.anchor = now;
        let extra: i64 = self.faults.iter().map(|f| if let ClockFault::Drift { ppm } = f.1 { ppm } else { 0 }).sum();
        self.rate_ppm = self.own_ppm.saturating_add(extra).max(SLOWEST_PPM);
    }
}

impl HostClock {
    /// A clock that initially shows `mono` (monotonic) and `wall_ns` (wall clock) nanoseconds, and runs `ppm` too fast.
    pub(crate) fn new(now: SimTime, mono: u64, wall_ns: i128, ppm: i64, effects: Arc<Mutex<EffectCounters>>) -> Self {
        let state = ClockState {
            anchor: now,
            anchor_mono: mono,
            rate_ppm: ppm,
            own_ppm: ppm,
            wall_base: wall_ns - i128::from(mono),
            faults: Vec::new(),
        };
        HostClock {
            read_at: AtomicU64::new(now.0),
            reading: AtomicU64::new(mono),
            has_drift: AtomicBool::new(false),
            state: Mutex::new(state),
            effects,
        }
    }

    fn settle(&self) {
        let state = lock(&self.state);
        let drifts = state.faults.iter().any(|f| matches!(f.1, ClockFault::Drift { .. }));
        self.has_drift.store(drifts, Ordering::Relaxed);
        self.read_at.store(state.anchor.0, Ordering::Relaxed);
        self.reading.store(state.anchor_mono, Ordering::Relaxed);
    }

    /// Returns the monotonic time without counting as a reading.
    pub(crate) fn mono_at(&self, now: SimTime) -> u64 {
        if self.read_at.load(Ordering::Relaxed) != now.0 {
            self.read_at.store(now.0, Ordering::Relaxed);
            self.reading.store(lock(&self.state).mono(now), Ordering::Relaxed);
        }
        self.reading.load(Ordering::Relaxed)
    }

    /// Reads the monotonic clock for a process.
    pub(crate) fn read_mono(&self, now: SimTime) -> MonoTime {
        if self.has_drift.load(Ordering::Relaxed) {
            self.count(&lock(&self.state), |fault| matches!(fault, ClockFault::Drift { .. }));
        }
        MonoTime(self.mono_at(now))
    }

    /// Reads the wall clock for a process.
    pub(crate) fn read_wall(&self, now: SimTime) -> WallTime {
        let state = lock(&self.state);
        self.count(&state, |_| true);
        WallTime(state.wall(now).div_euclid(1_000_000) as i64)
    }

    fn count(&self, state: &ClockState, moved_by: impl Fn(&ClockFault) -> bool) {
        for (id, fault, _) in &state.faults {
            if moved_by(fault) {
                lock(&self.effects).count(*id, "readings", 1);
            }
        }
    }

    /// The first simulated time at which the monotonic clock shows at least `mono`.
    pub(crate) fn when_mono_is(&self, mono: u64) -> SimTime {
        let state = lock(&self.state);
        if mono <= state.anchor_mono {
            return state.anchor;
        }
        let rate = (1_000_000 + state.rate_ppm) as u128;
        let ahead = u128::from(mono - state.anchor_mono);
        let wait = (ahead * 1_000_000).div_ceil(rate);
        SimTime(state.anchor.0.saturating_add(u64::try_from(wait).unwrap_or(u64::MAX)))
    }

    pub(crate) fn install(&self, now: SimTime, id: FaultId, fault: ClockFault) {
        let mut state = lock(&self.state);
        let frozen = (fault == ClockFault::Freeze).then(|| state.wall(now));
        if let ClockFault::Step { by_ms } = fault {
            state.wall_base += i128::from(by_ms) * 1_000_000;
        }
        state.faults.push((id, fault, frozen));
        state.set_rate(now);
        drop(state);
        self.settle();
    }

    pub(crate) fn remove(&self, now: SimTime, id: FaultId) {
        let mut state = lock(&self.state);
        state.anchor_mono = state.mono(now);
        state.anchor = now;
        state.faults.retain(|f| f.0 != id);
        state.set_rate(now);
        drop(state);
        self.settle();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clock(ppm: i64) -> HostClock {
        HostClock::new(SimTime(0), 1_000, 5_000_000_000, ppm, Arc::default())
    }

    #[test]
    fn drift_moves_both_clocks_and_what_was_gained_stays() {
        let clock = clock(0);
        clock.install(SimTime::from_secs(10), FaultId(1), ClockFault::Drift { ppm: 100_000 });
        clock.remove(SimTime::from_secs(20), FaultId(1));
        assert_eq!(clock.mono_at(SimTime::from_secs(30)), 1_000 + 31_000_000_000);
        assert_eq!(clock.read_wall(SimTime::from_secs(30)), WallTime(5_000 + 31_000));
        assert_eq!(clock.read_mono(SimTime::from_secs(30)).0, clock.mono_at(SimTime::from_secs(30)));
    }

    #[test]
    fn skew_step_and_freeze_move_the_wall_clock_only() {
        let clock = clock(0);
        let wall = |at: u64| clock.read_wall(SimTime::from_secs(at)).0;
        clock.install(SimTime::from_secs(1), FaultId(1), ClockFault::Skew { by_ms: -2_000 });
        assert_eq!(wall(1), 5_000 + 1_000 - 2_000);
        clock.remove(SimTime::from_secs(2), FaultId(1));
        assert_eq!(wall(2), 5_000 + 2_000);
        clock.install(SimTime::from_secs(3), FaultId(2), ClockFault::Step { by_ms: 60_000 });
        clock.remove(SimTime::from_secs(3), FaultId(2));
        assert_eq!(wall(4), 5_000 + 4_000 + 60_000, "a step stays");
        clock.install(SimTime::from_secs(5), FaultId(3), ClockFault::Freeze);
        assert_eq!((wall(6), wall(9)), (70_000, 70_000));
        assert_eq!(clock.mono_at(SimTime::from_secs(9)), 1_000 + 9_000_000_000, "the monotonic clock goes on");
        clock.remove(SimTime::from_secs(10), FaultId(3));
        assert_eq!(wall(10), 75_000);
    }

    #[test]
    fn readings_while_a_fault_holds_are_its_effects() {
        let clock = clock(0);
        let _ = clock.read_wall(SimTime(1));
        clock.install(SimTime(2), FaultId(7), ClockFault::Skew { by_ms: 5 });
        assert!(lock(&clock.effects).of(FaultId(7)).is_empty());
        let (_, _) = (clock.read_wall(SimTime(3)), clock.read_mono(SimTime(3)));
        clock.remove(SimTime(4), FaultId(7));
        let _ = clock.read_wall(SimTime(5));
        assert_eq!(lock(&clock.effects).of(FaultId(7)), [("readings", 1)].into());
    }

    proptest::proptest! {
        #[test]
        fn a_moment_of_the_monotonic_clock_is_found_exactly(
            ppm in -500_000_i64..500_000, start in 0_u64..1 << 40, wait in 0_u64..1 << 45,
        ) {
            let clock = clock(ppm);
            let target = clock.mono_at(SimTime(start)) + wait;
            let at = clock.when_mono_is(target);
            proptest::prop_assert!(clock.mono_at(at) >= target);
            proptest::prop_assert!(at.0 == 0 || clock.mono_at(SimTime(at.0 - 1)) < target);
        }
    }
}
