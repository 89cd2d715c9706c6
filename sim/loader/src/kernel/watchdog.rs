//! Watches real CPU time and memory. Apart from a spin, nothing here is repeatable, so the world learns of each effect.

use crate::kernel::prelude::*;

pub(crate) const TICKS_PER_SECOND: u64 = 50;
/// The memory is measured at one tick in this many.
const MEASURE_EVERY: u64 = 12;
/// A thread that spins stands still for this long, and four times as long each further time, up to a second.
const FIRST_PAUSE: u64 = 200_000;
const MOST_SPINS: u32 = 200;
/// A thread that makes no call for this long may spin until another one has run.
const SWITCH_AFTER_SECONDS: u64 = 3;
/// The simulated time that passes at a forced switch, so that sleeping threads get their turn.
const FORCED_PAUSE: u64 = SECOND / 100;

#[derive(Default)]
pub(crate) struct Watchdog {
    /// The start of the simulated second that is being watched, and the ticks since then.
    second: (u64, u64),
    ticks: u64,
}

impl Kernel {
    pub(crate) fn spin(&mut self) {
        let thread = self.thread();
        let (spins, name) = (thread.spins, thread.name.clone());
        (thread.spins, thread.silent_ticks) = (spins + 1, 0);
        if spins >= MOST_SPINS {
            self.end(Ending::EndlessLoop { thread: name });
        }
        self.stall(SECOND.min(FIRST_PAUSE << (2 * spins.min(8))));
    }

    fn check_memory(&mut self) {
        if calls::resident_bytes() > MAX_MEMORY_BYTES {
            self.end(Ending::Reached { limit: Bound::Memory });
        }
        // No call shows what is stored through a mapping.
        if self.tree.contents.measured_bytes() > MAX_FILE_BYTES {
            self.end(Ending::Reached { limit: Bound::FileBytes });
        }
    }

    pub(crate) fn tick(&mut self) {
        self.watchdog.ticks += 1;
        if self.watchdog.ticks.is_multiple_of(MEASURE_EVERY) {
            self.check_memory();
        }

        let (now, (since, ticks)) = (clock::now(), self.watchdog.second);
        self.watchdog.second = if now - since < SECOND { (since, ticks + 1) } else { (now, 0) };
        let thread = self.thread();
        thread.silent_ticks += 1;
        let (silent, name) = (thread.silent_ticks, thread.name.clone());
        if silent > MAX_COMPUTING_SECONDS * TICKS_PER_SECOND {
            self.end(Ending::EndlessLoop { thread: name });
        }
        if self.watchdog.second.1 > MAX_SLOWDOWN * TICKS_PER_SECOND {
            self.end(Ending::TooSlow);
        }
        if silent >= SWITCH_AFTER_SECONDS * TICKS_PER_SECOND && self.has_other_work() {
            self.notify(ToWorld::ForcedSwitch);
            clock::advance(FORCED_PAUSE);
            self.yield_thread();
        }
    }
}
