//! Generates the faults of a hunt's runs.

pub(crate) mod application;
pub(crate) mod cluster;
pub(crate) mod durations;
pub(crate) mod schedule;
pub(crate) mod services;
pub(crate) mod timing;
