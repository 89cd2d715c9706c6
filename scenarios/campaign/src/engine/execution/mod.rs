//! Does the runs of a campaign in parallel: in worker processes, or on threads of this process.

pub(crate) mod executor;
pub(crate) mod in_process;
pub mod worker;
