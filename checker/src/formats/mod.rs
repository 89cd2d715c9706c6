//! Stored histories: our own JSON lines, and those of Jepsen.

pub(crate) mod jepsen_kafka;
pub(crate) mod jsonl;
pub(crate) mod recorded;
pub(crate) mod repeated_metadata;
