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

pub mod crash_points;
mod demands;
mod done;
pub mod engines;
mod executor;
pub mod gate;
mod plan;
mod record;
mod reduction;
mod running;
pub mod shard;
mod summary;
#[cfg(test)]
mod tests;
mod variant_file;
pub mod worker;

pub use demands::Demands;
pub(crate) use demands::Part;
pub use done::{Done, Ending};
pub use executor::{Executor, Repeated, Scenarios, Source};
pub use plan::{Identity, interleaved};
pub use plan::{Named, Plan, seed_of};
pub(crate) use record::VariantFile;
pub use record::{Problem, Record};
pub use reduction::Reduction;
pub(crate) use running::COMPARED_ONE_IN;
pub use running::Campaign;
pub use running::{in_order, in_parallel};
pub use summary::{Failure, SCHEMA, Summary, Witness};
