//! How a run without faults differs from the run that the user has described.

use crate::outcome::{Outcome, Servers};
use std::sync::Arc;
use std::time::Duration;

/// Runs the application without faults. An error says why that run has no outcome.
pub type Experiment<'a> = &'a dyn Fn(&Variation) -> Result<Arc<Outcome>, String>;

#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Variation {
    pub seed: u64,
    /// The application runs at another time, so that each part of a timestamp differs.
    pub is_later: bool,
    pub pace: Pace,
    /// The state is not read before this time of the run.
    pub read_at: Duration,
    /// The servers that are read even if no client connects, as happens without input.
    pub servers: Servers,
}

/// Which inputs are sent, and when.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub enum Pace {
    #[default]
    AsGiven,
    /// All inputs at another rate, which changes how they are batched and how partitions interleave.
    Other,
    /// Only the listed inputs, in order and at the given rate. The run has an outcome even if it does not pass.
    Only(Vec<usize>),
    /// The listed inputs one by one, none before its time. The times count from when the application is ready.
    Schedule(Vec<(usize, Duration)>),
}

impl Variation {
    pub(super) fn of(pace: Pace) -> Self {
        Variation { pace, ..Variation::default() }
    }
}
