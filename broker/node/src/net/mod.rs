//! Listeners and the connections they accept.

mod connection;
mod listener;
mod login;
pub(crate) mod sockets;
