//! What the last start shows about an application that stood still.

use super::{Backlog, Overdue};
use std::time::Duration;

/// The application was started once more, because its result was incomplete.
#[derive(Default)]
pub(crate) struct LastStart {
    pub(crate) at: Duration,
    pub(crate) overdue: Option<Overdue>,
    /// The counters of the [`Backlog`] when the former processes had ended.
    pub(crate) copied: u64,
    pub(crate) steps: u64,
}

/// The records that have no copy at the end of the run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Missing {
    Nothing,
    /// The application will read none of them again.
    Lost,
    /// The application can still read at least one of them.
    CanCome,
}

/// What the last start did for an application that hung.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Hang {
    CheckPassed,
    Continued,
    ContinuedPartly,
    StayedStuck,
}

impl LastStart {
    /// Returns `None` if the application did not hang. It may still have lost records.
    ///
    /// `backlog` is from the end of the run. `is_cured`: the user's check passed only after this start.
    pub(crate) fn hang(&self, backlog: &Backlog, missing: Missing, is_cured: bool) -> Option<Hang> {
        if is_cured {
            return Some(Hang::CheckPassed);
        }
        if backlog.copied > self.copied {
            return Some(if missing == Missing::CanCome { Hang::ContinuedPartly } else { Hang::Continued });
        }

        let was_stuck = missing == Missing::CanCome || missing == Missing::Nothing && self.overdue.is_some();
        was_stuck.then_some(if backlog.steps > self.steps { Hang::Continued } else { Hang::StayedStuck })
    }
}
