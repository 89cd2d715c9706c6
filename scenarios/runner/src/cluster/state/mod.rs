//! The state of a running cluster as its nodes report it: roles, topics, settings, and the events that faults wait for.

pub mod events;
pub(crate) mod layout;
pub(crate) mod situations;
pub(crate) mod topic_settings;
pub mod view;
