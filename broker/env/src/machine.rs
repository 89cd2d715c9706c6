//! The simulated machine below a process, for code that plays the part of its kernel.

use broker_types::MonoTime;
use bytes::Bytes;

/// What outlives the processes of a simulated host.
pub trait Machine: Send + Sync {
    /// When the host last got its power. `None` if it has never lost it.
    fn rebooted(&self) -> Option<MonoTime>;
    /// Runs `last_work` just before a kill or a power loss ends this process, while it can still use its files.
    fn before_stop(&self, last_work: Box<dyn FnOnce() + Send>);
    /// Leaves a note for the next process of the host, and returns the former one.
    fn swap_note(&self, note: Bytes) -> Bytes;
}
