//! Conversions between core's types and Kafka's requests and responses.

pub(crate) mod controller_api;
pub(crate) mod directories;
pub(crate) mod envelope;
pub(crate) mod leader_address;
pub(crate) mod quorum_api;
mod reassignments;
mod refusal;
pub(crate) mod security_api;
pub(crate) mod snapshot_api;
pub(crate) mod timestamp;
