//! Decides whether the application has finished, and separates a loss from a hang.
//!
//! The [`Backlog`] tracks how much of the input is read, copied and committed. The bridge summarizes it in an [`Observation`], passes
//! that to the state machine [`Completion`], and executes the outputs. Afterwards, [`LastStart::hang`] interprets a last start.
//!
//! All times count from the start of the bridge, in whole milliseconds.

mod backlog;
mod last_start;
mod machine;
mod quiet;
#[cfg(test)]
mod tests;

pub(crate) use backlog::Backlog;
pub(crate) use last_start::{Hang, LastStart, Missing};
pub(crate) use machine::{Completion, Input, Output, Overdue};

use std::time::Duration;

/// The properties of a run that decide how long to wait.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct Rules {
    /// Only a simulated application is started once more.
    pub(crate) is_simulated: bool,
    /// Without a command, the clients belong to a user of `trial serve`.
    pub(crate) has_command: bool,
    /// Each record of the input needs a copy.
    pub(crate) expects_copies: bool,
    pub(crate) has_check: bool,
    pub(crate) is_system: bool,
    /// `--quiet-time`
    pub(crate) quiet_time: Option<Duration>,
    /// By how much the time limit exceeds its default.
    pub(crate) extra_time: Duration,
}

impl Rules {
    /// Whether the copies show the whole result.
    pub(crate) fn judges_only_copies(&self) -> bool {
        self.expects_copies && !self.has_check
    }

    /// Returns `wait`, or `--quiet-time` if that is longer.
    fn at_least(&self, wait: Duration) -> Duration {
        wait.max(self.quiet_time.unwrap_or_default())
    }
}

/// What the application is in the middle of.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Work {
    #[default]
    None,
    /// A write that may be a heartbeat, or a step on the way to the output.
    Other,
    /// A transaction is open in other topics, and can hold back their readers.
    Transaction,
    /// Work that can still change the output.
    Pending,
}

/// The state of the application and of the faults at one moment.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct Observation {
    /// [`Backlog::steps`]
    pub(crate) steps: u64,
    /// The number of requests so far, without those that an unused client sends for metadata.
    pub(crate) requests: u64,
    pub(crate) lacks_copies: bool,
    /// The application has fetched the whole input.
    pub(crate) is_read: bool,
    /// The application has committed the whole input.
    pub(crate) is_committed: bool,
    /// The application has neither joined a group nor tried to commit, like a framework with checkpoints.
    pub(crate) keeps_own_offsets: bool,
    pub(crate) work: Work,
    /// A process has not fetched yet.
    pub(crate) is_starting: bool,
    /// A process has received a signal, and has not exited yet.
    pub(crate) is_stopping: bool,
    /// A fault is active, or a node has not recovered.
    pub(crate) is_disturbed: bool,
    pub(crate) has_had_faults: bool,
    /// Each try of the user's check has failed, and the next try waits for the last start.
    pub(crate) check_awaits_start: bool,
}

impl Observation {
    /// Whether all processes run, and only wait for work.
    pub(crate) fn is_idle(&self) -> bool {
        self.work == Work::None && !self.is_starting && !self.is_stopping && !self.is_disturbed
    }

    /// Whether records are in flight: the application has begun, and has not copied or committed all that has arrived.
    pub(crate) fn is_unfinished(&self) -> bool {
        let is_done = if self.keeps_own_offsets { self.is_read } else { self.is_committed };
        self.steps > 0 && (self.lacks_copies || !is_done)
    }
}
