//! The clock of the real machine.

use std::time::Duration;

/// Real time, from a system call that the simulation does not intercept.
pub fn real_time() -> Duration {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    Duration::new(u64::try_from(now.tv_sec).unwrap_or(0), u32::try_from(now.tv_nsec).unwrap_or(0))
}
