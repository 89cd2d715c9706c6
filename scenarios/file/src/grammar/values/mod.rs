//! Single values of a scenario file, such as quantities, targets and predicates.

pub(crate) mod api;
pub(crate) mod api_errors;
pub(crate) mod config_value;
pub(crate) mod marks;
pub(crate) mod partition_name;
pub(crate) mod predicate;
pub(crate) mod quantity;
pub(crate) mod target;
mod units;
