//! Campaigns: many seeds over many scenarios. Failures are grouped, each with the smallest run that shows it.
//!
//! **Seeds.** Run `k` of a campaign takes scenario `k mod count` and the seed [`seed_of`]`(campaign, k)`. Shard `i` of `n`
//! takes every `k` with `k mod n = i`. Nothing else decides which runs a campaign has. Therefore shards need no coordinator,
//! and any part of a campaign is a fair sample of it.
//!
//! **Determinism.** Each run has a world and a thread of its own. Every failing run, and one in fifty of the others, is
//! repeated in another process. If the fingerprints differ, the run was not deterministic and its result is worthless.
//!
//! **Processes.** [`Campaign`] runs on threads. The commands use worker processes instead, which send a `Record` of each run. A
//! shard's file is a list of these records, and a [`Summary`] is their sum.

pub mod determinism;
pub mod execution;
mod plan;
pub mod results;
pub mod shard;
#[cfg(test)]
mod tests;

pub use crate::sources::verify::demands::Demands;
pub(crate) use crate::sources::verify::demands::Part;
pub use execution::executor::{Executor, Repeated, Scenarios, Source};
pub(crate) use execution::in_process::COMPARED_ONE_IN;
pub use execution::in_process::Campaign;
pub use execution::in_process::{in_order, in_parallel};
pub use plan::{Identity, interleaved};
pub use plan::{Named, Plan, seed_of};
pub use results::done::{Done, Ending};
pub(crate) use results::record::VariantFile;
pub use results::record::{Problem, Record};
pub use results::reduction::Reduction;
pub use results::summary::{Failure, SCHEMA, Summary, Witness};
