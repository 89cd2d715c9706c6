//! Settings from outside a scenario file: the flags of the command line, and the configuration files of real clusters.

pub(crate) mod broker_configs;
mod client_settings;
pub mod compose;
mod crash_flags;
pub(crate) mod created_topics;
mod described_cluster;
mod described_topics;
pub(crate) mod key_effects;
mod layout;
pub(crate) mod overrides;
pub(crate) mod properties;
mod replication;
mod size_keys;
mod yaml;
