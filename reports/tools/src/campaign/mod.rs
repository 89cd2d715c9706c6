//! The results of many runs, for people and for CI.

mod github;
pub(crate) mod impact;
mod junit;
pub(crate) mod page;
mod reach;
#[cfg(test)]
mod tests;
mod text;

pub use crate::analysis::campaign::{FaultRuns, NotJudged, faults_in_words, known_bugs};
pub use github::{github_annotations, github_summary};
pub use junit::junit;
pub(crate) use text::ending;
pub use text::text;

use crate::analysis::campaign::{CampaignReport, FailureReport, Guarantee, NAMED, Reach, notes, result};

/// The notes of a summary take fewer lines than this.
const LINES: usize = 30;
