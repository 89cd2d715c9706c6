//! The results of many runs, for people and for CI.

mod github;
pub(crate) mod impact;
mod junit;
pub(crate) mod page;
mod reach;
#[cfg(test)]
mod tests;
mod text;

pub use github::{github_annotations, github_summary};
pub use junit::junit;
pub use page::campaign_page;
pub(crate) use text::ending;
pub use text::text;

use reports::campaign::{CampaignReport, FailureReport, Guarantee, NAMED, Reach, notes, result};

/// The notes of a summary take fewer lines than this.
const LINES: usize = 30;
