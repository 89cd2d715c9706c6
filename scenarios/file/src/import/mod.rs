//! Settings from outside a scenario file: the flags of the command line, and the configuration files of real clusters.

pub(crate) mod broker_configs;
mod client_settings;
mod crash_flags;
pub(crate) mod described_cluster;
pub(crate) mod overrides;
pub(crate) mod properties;
mod replication;
mod size_keys;
