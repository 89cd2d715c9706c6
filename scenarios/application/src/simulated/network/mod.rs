//! The connections of simulated processes to the brokers, and ours to their stores.

mod pipe;
mod relay;
pub(crate) mod socket;
pub(super) mod stream;
pub(crate) mod tls;
