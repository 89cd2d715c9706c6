//! Does the runs of a campaign in parallel: in worker processes, or on threads of this process.

mod in_process;
mod parallel;
mod status;
mod worker;

pub use in_process::InProcessCampaign;
pub use parallel::{in_order, in_parallel};
pub(crate) use status::Status;
pub use worker::serve_as_worker;
pub(crate) use worker::{Job, Shrinking, Worker, Workers, shrink_in_worker};

/// One in this many passing runs is repeated in another process.
pub(super) const COMPARED_ONE_IN: u64 = 50;
