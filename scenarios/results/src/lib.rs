//! Compares the final state of an application with that of runs without faults.
//!
//! A run leaves an [`Outcome`]: what became of each input, and the rows of every topic, store, endpoint and file.
//! Nothing here knows what those rows mean. A [`Baseline`] finds out by experiment, through runs that have no faults
//! and differ in one [`Variation`]:
//!
//! | Experiment | What it shows |
//! |---|---|
//! | No input | Which rows the input does not cause |
//! | Another seed, date and rate | Which fields are volatile |
//! | The same order, with another seed and date | Which of those are a function of the order |
//! | Only the second half of the input | Which fields only number the rows |
//! | The inputs that took effect, in their order | Whether a refusal or that order explains a difference |

mod comparison;
mod judgement;
mod outcome;
mod state;
#[cfg(test)]
mod tests;

pub use comparison::{Baseline, Experiment, Guarantee, Inputs, Pace, Progress, Settings, Variation};
pub use judgement::{ACCEPTS_REQUESTS, Judgement, RESULTS_COMPLETE, RESULTS_ONCE, SAME_RESULT, judge_recovery};
pub use outcome::{Attempt, Delivery, Outcome, Receipt, Servers};
pub use state::{Destination, FinalState, Identifiers, Kind, Response, Row, WrittenFile};
