//! Listeners and the connections they accept.

pub(crate) mod connection;
pub(crate) mod listener;
mod login;
