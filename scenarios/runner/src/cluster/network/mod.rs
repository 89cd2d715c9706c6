//! Watches the requests in the simulated network, to drop or delay them and to sample them for reports.

pub(crate) mod message_samples;
pub(crate) mod request_faults;
