//! Learns from runs without faults what has to be equal, and finds the differences of another run.

mod baseline;
mod difference;
mod numbering;
mod references;
mod repeats;
mod rule;
mod schedules;
mod settings;
mod times;
mod variation;
mod view;

pub use baseline::{Baseline, Progress};
pub(crate) use difference::{Difference, What};
pub(crate) use repeats::Findings;
pub use settings::{Guarantee, Inputs, Settings};
pub use variation::{Experiment, Pace, Variation};
