//! The connections of simulated processes, to the brokers and to each other.

mod pipe;
mod relay;
pub(crate) mod socket;
pub(crate) mod tap;
pub(crate) mod tls;
