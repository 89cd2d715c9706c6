//! The connections of external clients to the simulated brokers.

pub(crate) mod authentication;
mod error_responses;
pub(crate) mod idle_member;
pub(crate) mod link;
pub(crate) mod ready_set;
