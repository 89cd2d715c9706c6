//! The responses of [`Request::refused`](crate::Request::refused). The table of APIs names the function for each.

pub mod groups;
pub(super) mod node;
pub(super) mod share;
pub mod transactions;
