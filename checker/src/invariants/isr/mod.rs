//! The controller's decisions about partitions and brokers.

pub(crate) mod directories;
pub(crate) mod eligible;
pub(crate) mod proposals;
pub(crate) mod reassignments;
pub(crate) mod registrations;
