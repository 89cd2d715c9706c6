//! Finds out before a run starts whether its workloads can work.

pub(crate) mod refusals;
pub(crate) mod resource_estimates;
