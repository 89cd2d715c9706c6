//! Finds a small scenario that fails in the same way as a large one.
//!
//! [`shrink`] turns nemeses into steps, and then keeps each reduction with which the same check still fails first. The budget
//! counts events, so the result depends neither on the machine nor on the number of jobs.
//!
//! | file | contents |
//! |---|---|
//! | candidates.rs | the ways to make a scenario smaller |
//! | search.rs | their order, and the measurements of the result |
//! | runner.rs | parallel runs within the budget |
//! | outcome.rs | what is kept of a run, and when two failures are the same |
//! | shrunk.rs | the result as a file, as text and as JSON |

mod candidates;
pub(crate) mod delta_debugging;
pub(crate) mod disk_models;
mod outcome;
mod runner;
mod search;
mod shrunk;
#[cfg(test)]
mod tests;
pub(crate) mod thread_delays;

pub use shrunk::{FILE, Shrunk, Size};

use scenarios_spec::RunSpec;
use std::fmt;

/// The default and the maximum of [`Job::runs`].
pub const RUNS: u64 = 200;

/// A failing run, and the means for shrinking it.
#[derive(Clone, Copy)]
pub struct Job<'a> {
    pub spec: &'a RunSpec,
    /// The number of parallel runs.
    pub jobs: usize,
    /// The budget, as a multiple of the events of the original run. The last run may exceed it.
    pub runs: u64,
}

/// Why a run cannot be shrunk.
#[derive(PartialEq, Eq, Debug)]
pub enum NotShrunk {
    Passes,
    /// With the first reason.
    Inconclusive(String),
}

impl fmt::Display for NotShrunk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NotShrunk::Passes => write!(f, "the run passes, so there is nothing to shrink"),
            NotShrunk::Inconclusive(why) => {
                write!(f, "the run is inconclusive ({why}), and only a violation can be shrunk")
            }
        }
    }
}

/// Shrinks a failing run; [`Shrunk::save`] writes the file. `go_on` gets the best result so far before each run, and ends the
/// search by returning false.
pub fn shrink(job: &Job<'_>, go_on: &mut dyn FnMut(&Shrunk) -> bool) -> Result<Shrunk, NotShrunk> {
    search::search(job, &|scenario, seed, bug| outcome::simulate(&job.spec.clients, scenario, seed, bug), go_on)
}
