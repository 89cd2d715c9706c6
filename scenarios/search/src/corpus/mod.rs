//! A search that learns from its runs.
//!
//! Each run reports its [signals](reports::reach). A [`Corpus`] keeps, for each signal, the scenario that has reached it with the
//! fewest events. A [`Guide`] lets every other run vary the scenario of a rare signal.

mod folder;
mod guide;
mod pool;
mod ranking;
mod search;
#[cfg(test)]
mod tests;

pub use folder::{Corpus, is_kept_file, merge};
pub(crate) use guide::Choice;
pub use guide::Guide;
pub use search::Search;
