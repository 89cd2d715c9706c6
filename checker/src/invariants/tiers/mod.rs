//! Tiered storage (KIP-405): what is in the object store, and what should be there by now.

pub(crate) mod backlog;
pub(crate) mod copies;
