//! Committed records are kept: the history of clients, the logs of replicas, and the metadata quorum.

pub(crate) mod cleanup;
pub(crate) mod deposed;
pub(crate) mod log_model;
pub(crate) mod lost_write;
pub(crate) mod partitions;
pub(crate) mod quorum;
pub(crate) mod replica_set;
