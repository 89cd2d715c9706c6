//! Scripts that draw their operations, and compare each result, and what brokers show afterwards, with a model.
//!
//! Each draws from very few names, so that its operations overlap.

pub(crate) mod acls;
pub(crate) mod settings;
pub(crate) mod topics;
pub(crate) mod users;

/// The operations of one script.
const OPERATIONS: usize = 12;
