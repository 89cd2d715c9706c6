//! Checks of linearizability. Partitions need one sweep over their log; other objects need a search.

pub(crate) mod answers;
pub(crate) mod append_order;
pub(crate) mod cluster;
pub(crate) mod log_start;
pub(crate) mod stale_poll;
mod topic;
