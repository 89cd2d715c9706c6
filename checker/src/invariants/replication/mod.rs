//! Committed records are kept: the logs of replicas, and the metadata quorum.

pub(crate) mod cleanup;
pub(crate) mod deposed;
pub(crate) mod partitions;
pub(crate) mod quorum;
pub(crate) mod replica_set;
