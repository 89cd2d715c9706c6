//! The configuration with which the nodes of a cluster start.

pub(crate) mod group_settings;
pub(crate) mod node_settings;
pub(super) mod properties;
pub mod security;
