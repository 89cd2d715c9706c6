//! The types of a scenario. Each action also reads its own arguments, through [`fields`].

pub(crate) mod action;
pub(crate) mod client_kind;
pub(crate) mod cluster;
pub(crate) mod fields;
pub(crate) mod kafka_configs;
pub(crate) mod limits;
mod missing_features;
mod omitted_timers;
pub(crate) mod preset;
pub(crate) mod run;
pub(crate) mod scenario;
pub(crate) mod schema;
mod software_choice;
pub(crate) mod timers;
pub(crate) mod values;
pub(crate) mod workload;
