//! Processes, and the names of the hosts that run them.

use crate::time::SimTime;
use crate::timers::Timers;
use broker_env::{SharedEnv, Task};
use madsim::runtime::NodeHandle;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

/// Identifies a host: a machine with an address, a disk, a clock, and one process at a time. Numbered from 0 in the
/// order of [`World::add_node`](crate::World::add_node).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct HostId(pub u32);

impl fmt::Display for HostId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "host-{}", self.0)
    }
}

impl HostId {
    pub(crate) fn index(self) -> usize {
        self.0 as usize
    }
}

/// Counts the starts of a host's process. The first start is 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Incarnation(pub u64);

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The code of a host's process, called once for each incarnation. When the returned task finishes, the process exits
/// and all its other tasks end.
pub type Boot = Arc<dyn Fn(SharedEnv, Incarnation) -> Task + Send + Sync>;

/// The state of a host's process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProcessState {
    /// It has never been started.
    New,
    /// It is running.
    Up,
    /// It is suspended, as during a long garbage collection: the kernel keeps running, but none of the process's tasks
    /// do.
    Paused,
    /// Its boot task returned.
    Exited,
    /// It was killed. Its memory is lost, and the page cache is kept.
    Crashed,
    /// It panicked. Otherwise like `Crashed`.
    Panicked,
    /// The host has no power, and its page cache is lost.
    PowerLost,
}

impl ProcessState {
    /// Whether the process is running or paused.
    #[must_use]
    pub fn is_up(self) -> bool {
        matches!(self, ProcessState::Up | ProcessState::Paused)
    }
}

/// A panic that crashed a process. This is always a bug.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodePanic {
    /// The host.
    pub host: HostId,
    /// The host's name.
    pub name: String,
    /// The incarnation that panicked.
    pub incarnation: Incarnation,
    /// The time of the panic.
    pub at: SimTime,
    /// The panic message.
    pub message: String,
    /// File, line and column. These are not part of the trace, because they differ between builds.
    pub location: String,
}

/// One incarnation of a process, from its start to its end.
pub(crate) struct Life {
    pub(crate) host: HostId,
    pub(crate) incarnation: Incarnation,
    /// False as soon as the process has ended. Its tasks are dropped a little later, and whatever their destructors do
    /// must not have any effect on the world.
    alive: AtomicBool,
    pub(crate) timers: Arc<Timers>,
    /// Spawns tasks in this incarnation. After its end, they never run.
    pub(crate) spawner: NodeHandle,
    /// See [`broker_env::Machine::before_stop`].
    pub(crate) last_work: Mutex<Vec<Box<dyn FnOnce() + Send>>>,
    /// How often each random stream was requested, through any environment of this incarnation.
    pub(crate) streams: Mutex<std::collections::BTreeMap<String, u64>>,
}

impl Life {
    pub(crate) fn new(host: HostId, incarnation: Incarnation, timers: Arc<Timers>, spawner: NodeHandle) -> Self {
        Life {
            host,
            incarnation,
            alive: AtomicBool::new(true),
            timers,
            spawner,
            last_work: Mutex::default(),
            streams: Mutex::default(),
        }
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.alive.load(Ordering::Relaxed)
    }

    pub(crate) fn end(&self) {
        self.alive.store(false, Ordering::Relaxed);
    }
}
