//! The messages that each driver accepts, with their reply types.

pub(crate) mod coordinators;
pub(crate) mod forward;
pub(crate) mod isr;
pub(crate) mod peers;
pub(crate) mod quorum;
pub(crate) mod replicas;
pub(crate) mod shares;
