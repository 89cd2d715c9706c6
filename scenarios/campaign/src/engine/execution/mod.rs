//! Does the runs of a campaign in parallel: in worker processes, or on threads of this process.

mod executor;
mod in_process;
mod parallel;
mod status;
mod worker;

pub(super) use executor::Executor;
pub use in_process::InProcessCampaign;
pub use parallel::{in_order, in_parallel};
pub(super) use status::Status;
pub use worker::serve_as_worker;
pub(crate) use worker::{Job, Workers};
pub(super) use worker::{Shrinking, shrink_in_worker};

/// One in this many passing runs is repeated in another process.
const COMPARED_ONE_IN: u64 = 50;
