//! Reads what nodes have stored, by Kafka's formats and independently of the broker's code.

pub(crate) mod checkpoints;
pub(crate) mod damaged_batches;
pub(crate) mod metadata_disks;
pub(crate) mod removals;
pub(crate) mod replica_files;
pub(crate) mod restarts;
pub(crate) mod tiered_objects;
