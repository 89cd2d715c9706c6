//! Decides when an application seems to have caught up.
//!
//! Only progress on its input and its output keeps it busy for good. A heartbeat or a checkpoint never ends.

use super::{Observation, Rules, Work};
use broker_types::MonoTime;
use std::time::Duration;

/// How long the application must be quiet when it has written and committed everything: it may still repeat something.
const WHEN_DONE: Duration = Duration::from_secs(1);
/// The wait when it has committed everything, but keys are missing: its producer may still have them.
const WHEN_COMMITTED: Duration = Duration::from_secs(5);
/// The wait when it has written everything, but has not committed it: automatic commits come every five seconds.
const WHEN_WRITTEN: Duration = Duration::from_secs(10);
/// The wait when it never commits and has read everything, but keys are missing: it may write only with a checkpoint each minute.
const WHEN_READ: Duration = Duration::from_secs(70);
/// The wait when it has written and committed everything, but a new process has not fetched yet.
const WHEN_STARTING: Duration = Duration::from_secs(30);

/// How long [`Work::Other`] counts after the last progress or fault, if the result is known to be complete.
const OTHER_WORK_WHEN_WRITTEN: Duration = Duration::from_secs(10);
/// How long [`Work::Other`] counts otherwise.
const OTHER_WORK: Duration = Duration::from_secs(70);

/// How long guests go on after the last fault, so that a retry after the usual timeout of 30 s comes before the check.
const AFTERMATH: Duration = Duration::from_secs(35);

/// When the application last did each kind of work.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct Quiet {
    previous: Observation,
    last_step: MonoTime,
    last_request: MonoTime,
    last_pending_work: MonoTime,
    last_work: MonoTime,
    last_without_transaction: MonoTime,
    last_fault: MonoTime,
    last_finished: MonoTime,
    /// The longest time without a fault in which work was unfinished, and after which the application made a step.
    pub(super) longest_stall: Duration,
}

impl Quiet {
    pub(super) fn has_begun(&self) -> bool {
        self.previous.steps > 0
    }

    /// The last time with a fault, or with a step that the application had not made before.
    pub(super) fn stands_since(&self) -> MonoTime {
        self.last_step.max(self.last_fault)
    }

    /// The last time with a step, a fault, a request or pending work.
    pub(super) fn silent_since(&self) -> MonoTime {
        self.stands_since().max(self.last_request).max(self.last_pending_work)
    }

    /// Records an observation, and returns whether the application has been quiet for long enough.
    pub(super) fn observe(&mut self, now: MonoTime, seen: Observation, rules: &Rules) -> bool {
        let is_written = rules.judges_only_copies() && !seen.lacks_copies;
        self.record(now, seen, is_written);

        let other_work = if is_written { OTHER_WORK_WHEN_WRITTEN } else { OTHER_WORK };
        let quiet_since = self.last_work.min(self.last_pending_work.max(self.last_fault) + other_work);
        let calm_since = quiet_since.max(self.last_fault);
        let (since, wait) = match (is_written, seen.is_committed) {
            (true, true) if seen.is_starting => (quiet_since, WHEN_STARTING),
            _ if seen.is_starting => return false,
            (true, true) => (quiet_since, WHEN_DONE),
            (false, true) => (calm_since, WHEN_COMMITTED),
            (true, false) => (calm_since, WHEN_WRITTEN),
            (false, false) if !seen.is_read => return false,
            (false, false) if !seen.lacks_copies => (calm_since, rules.quiet_time.unwrap_or(WHEN_READ)),
            (false, false) if seen.keeps_own_offsets => (calm_since, WHEN_READ),
            (false, false) => return false,
        };

        let has_aftermath = seen.has_had_faults && rules.is_simulated && (rules.has_check || rules.is_system);
        let is_in_aftermath = has_aftermath && now < self.last_fault + AFTERMATH;
        now >= since + rules.at_least(wait) && !is_in_aftermath
    }

    fn record(&mut self, now: MonoTime, seen: Observation, is_written: bool) {
        let previous = std::mem::replace(&mut self.previous, seen);
        if seen.steps != previous.steps {
            if previous.is_unfinished() {
                self.longest_stall = self.longest_stall.max(now - self.stands_since().max(self.last_finished));
            }
            self.last_step = now;
        }
        if !seen.is_unfinished() {
            self.last_finished = now;
        }
        if seen.requests != previous.requests {
            self.last_request = now;
        }
        if seen.is_disturbed {
            self.last_fault = now;
        }

        // The wait begins again when a process starts, and at its first fetch.
        let work = if seen.is_starting == previous.is_starting { seen.work } else { Work::Pending };
        if work != Work::None {
            self.last_work = now;
        }
        if work != Work::Transaction {
            self.last_without_transaction = now;
        }

        // A transaction that stays open is no heartbeat. It may hold back the missing records.
        let is_held_back = !is_written && now > self.last_without_transaction + OTHER_WORK;
        if work == Work::Pending || is_held_back {
            self.last_pending_work = now;
        }
    }
}
