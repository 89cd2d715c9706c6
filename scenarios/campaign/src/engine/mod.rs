//! The engine that runs every campaign. A command chooses a [`Source`] of runs, and [`Campaign::run`] does the rest:
//! shards, resuming, known failures, shrinking and publishing.
//!
//! **Seeds.** Run `k` of a campaign has the seed [`seed_of`](crate::plan::seed_of)`(campaign, k)`. Shard `i` of `n`
//! takes every `k` with `k mod n = i`. So shards need no coordinator, and any part of a campaign is a fair sample
//! of it.
//!
//! **Processes.** Runs take place in worker processes, which send a record of each run. A shard's file is a list of
//! these records, and a [`Summary`] is their sum.
//!
//! **Determinism.** Unless the plan turns this off, every failing run and one in fifty of the others is repeated in
//! another process. If the fingerprints differ, the run was not deterministic, and its result is worthless.

mod campaign;
mod execution;
mod executor;
mod failing_runs;
mod keeping;
mod output;
mod results;
pub mod shard;
mod signals;
mod source;
#[cfg(test)]
mod tests;

pub use campaign::{Campaign, CampaignOptions, shrink_time};
pub use execution::{InProcessCampaign, in_order, in_parallel, serve_as_worker};
pub(crate) use keeping::Keeping;
pub use output::{Format, Output, Progress, create_folder, out_folder};
pub(crate) use results::{FailingRun, Failure, Reduction, Results, mutants};
pub use results::{Summary, campaign_json, publish_run};
pub use signals::{interruption, watch_signals};
pub use source::Source;
