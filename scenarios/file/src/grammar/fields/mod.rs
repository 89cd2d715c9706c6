//! Reads the fields of a TOML table as typed values, and collects an error for each wrong field.

pub(crate) mod action_body;
pub(crate) mod references;
pub(crate) mod shared_values;
pub(crate) mod table;
