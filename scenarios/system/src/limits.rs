//! The limits that a reader enforces and an error states.

/// The length of a service's name.
pub(crate) const MAX_NAME: usize = 40;
/// The entries of `kafka.addresses` in a system file.
pub(crate) const MAX_ADDRESSES: usize = 32;
/// The partitions of a topic that a Compose project creates, as in a scenario file.
pub(crate) const MAX_PARTITIONS: u32 = 1000;
