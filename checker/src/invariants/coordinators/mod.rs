//! What the coordinators of groups and transactions write and answer.

pub(crate) mod answers;
pub(crate) mod deletions;
pub(crate) mod descriptions;
pub(crate) mod epochs;
pub(crate) mod groups;
pub(crate) mod logs;
pub(crate) mod offsets;
pub(crate) mod transactions;
