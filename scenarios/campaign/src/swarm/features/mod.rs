//! Adds the optional features of Kafka to a generated scenario, each with its own settings and faults.

pub(crate) mod share_groups;
pub(crate) mod tiered_storage;
