//! What a caller can set for a run, and see of it while it runs.

use crate::logs::WriteErrors;
use crate::workloads::CustomClient;
use broker_planted::{Bug, Reached};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

/// Options of a run, beside its scenario and seed.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Ends clients and faults at this time.
    pub until: Option<Duration>,
    /// A file for the events of the trace.
    pub events: Option<PathBuf>,
    /// A file for the clients' history and the context it is judged in. `trial check` reads it.
    pub history: Option<PathBuf>,
    /// The scenario's name or file on the command line, for the command that reproduces the run.
    pub named: String,
    /// A filter for node logs, and their folder.
    pub log: Option<(String, PathBuf)>,
    /// A folder in which the logs of guests grow, so that a run that never finishes leaves them.
    pub guest_logs: Option<PathBuf>,
    /// A file for all bytes between hosts, in the format of Wireshark.
    pub capture: Option<PathBuf>,
    /// Clients in addition to those of the scenario.
    pub workloads: Vec<CustomClient>,
    /// The bug to plant in brokers and controllers. Ignored by a build without planted bugs.
    pub bug: Option<Bug>,
    /// Leaves [`reports::RunRecord::observed`] and the messages empty, which only stories and pages need. The run and
    /// its verdict stay the same.
    pub without_observations: bool,
    /// Judges the history that is built from requests and responses, as for outside clients. The run stays the same.
    pub from_wire: bool,
    /// Updated while the run goes on.
    pub status: Arc<Status>,
    pub observer: Option<Arc<dyn Observer>>,
    pub overtime: Option<Overtime>,
}

/// More time for a seed that has missed a deadline.
#[derive(Clone, Copy, Debug)]
pub struct Overtime {
    /// Multiplies the deadlines that the scenario has not set.
    pub factor: u32,
    /// Also that of the cleanup, which a run always waits for in full.
    pub is_for_cleanup: bool,
    /// Between these times, no fault begins or is healed. The traffic ends after them.
    pub hold: Option<(checker::SimTime, checker::SimTime)>,
}

/// Looks at a run from outside its world.
pub trait Observer: Send + Sync {
    fn begin(&self, world: &sim::World, shared: &Arc<crate::cluster::Shared>);
    /// It is not called if the world stops at one of its limits.
    fn end(&self, world: &sim::World);
}

impl std::fmt::Debug for dyn Observer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Observer")
    }
}

/// A phase of a run, in order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Phase {
    /// Nodes start and topics are created.
    Boot,
    /// Clients work and faults happen.
    Traffic,
    /// All faults have ended; the replicas get in sync.
    Heal,
    /// Every partition is read and compared once more.
    FinalChecks,
    /// The evidence is judged.
    Judge,
}

/// The progress of a run, for a status line on another thread.
#[derive(Debug, Default)]
pub struct Status {
    phase: AtomicU8,
    /// Simulated milliseconds since traffic started.
    pub simulated_ms: AtomicU64,
    /// Acknowledged records.
    pub acked: AtomicU64,
    /// Records returned to consumers.
    pub read: AtomicU64,
    /// The planted branches that the run has reached.
    pub reached: Arc<Reached>,
    /// The points of disks that steps have counted, once the run has ended.
    pub disk_points: AtomicU64,
    /// The files of the run that could not be written.
    pub write_errors: WriteErrors,
    world_cpu: std::sync::OnceLock<Duration>,
}

/// The CPU time of the calling thread; zero in a browser.
pub fn thread_cpu() -> Duration {
    #[cfg(not(unix))]
    return Duration::ZERO;
    #[cfg(unix)]
    Duration::try_from(rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime)).unwrap_or_default()
}

/// Records the CPU time of a world's thread when it is dropped there, however the run ends.
pub(super) struct WorldCpu(pub(super) Arc<Status>);

impl Drop for WorldCpu {
    fn drop(&mut self) {
        self.0.world_cpu.get_or_init(thread_cpu);
    }
}

impl Status {
    /// Takes a message for each file that the run could not write.
    pub fn take_write_errors(&self) -> Vec<String> {
        self.write_errors.take()
    }

    /// The CPU time of the world, once it has ended.
    pub fn world_cpu(&self) -> Duration {
        self.world_cpu.get().copied().unwrap_or_default()
    }

    #[must_use]
    pub fn phase(&self) -> Phase {
        let phases = [Phase::Boot, Phase::Traffic, Phase::Heal, Phase::FinalChecks, Phase::Judge];
        phases[usize::from(self.phase.load(Ordering::Relaxed))]
    }

    pub(super) fn enter(&self, phase: Phase) {
        self.phase.store(phase as u8, Ordering::Relaxed);
    }
}
