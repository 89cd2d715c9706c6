//! A search that learns from its runs.
//!
//! Each run reports its [signals](reports::reach). A [`Corpus`] keeps, for each signal, the scenario that has reached it with the
//! fewest events. A [`Guide`] lets some runs vary the scenario of a rare signal.
//!
//! A signal is a coverage feature: a coverage point or a pair of them, an API error, a state transition, an effective
//! fault, or an application's assertion that held. Only passing runs are kept, because mutations of a failed run would
//! repeat its failure.
//!
//! In a swarm campaign, two thirds of the runs are unguided, because unguided runs find more broker mutations per
//! CPU-second. One sixth mutate a saved scenario, with a new seed and up to three faults added, moved or removed. One
//! sixth are starting points: first the user's files in the folder, then catalog scenarios and edge cases in turn. A
//! failed mutation is saved as `variants/SEED.toml`, so reproducing it does not require the corpus.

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
