//! Scripts that draw their operations, and compare each result, and what brokers show afterwards, with a model.
//!
//! Each draws from very few names, so that its operations overlap.

pub(super) mod acls;
pub(super) mod members;
pub(super) mod records;
pub(super) mod settings;
pub(super) mod topics;
pub(super) mod users;

/// The operations of one script.
const OPERATIONS: usize = 12;
