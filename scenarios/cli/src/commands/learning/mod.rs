//! The commands that explain Kafka, and what happened in a run.

pub(crate) mod explain;
pub(crate) mod learn;
pub(crate) mod playground;
