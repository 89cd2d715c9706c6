//! The connections of simulated processes to the brokers.

mod pipe;
mod relay;
pub(crate) mod socket;
pub(crate) mod tls;
