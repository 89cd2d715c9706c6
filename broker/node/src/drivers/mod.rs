//! Drivers: each waits for messages, completions and timers, steps its state machine, and executes the outputs.

pub(crate) mod auto_join;
pub(crate) mod channel;
mod checkpoints;
mod checks;
pub(crate) mod controller_registration;
mod coordinators;
mod deadline;
pub(crate) mod directories;
pub(crate) mod fetcher;
pub(crate) mod forward;
pub(crate) mod groups;
pub(crate) mod isr;
pub(crate) mod lifecycle;
pub(crate) mod local_partitions;
pub(crate) mod peers;
pub(crate) mod producer_ids;
pub(crate) mod quorum;
mod rebalances;
pub(crate) mod remote;
pub(crate) mod replicas;
pub(crate) mod share_state;
pub(crate) mod shares;
pub(crate) mod transactions;
pub(crate) mod uptime;
