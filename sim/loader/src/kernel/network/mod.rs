//! Sockets.

pub(crate) mod addresses;
pub(crate) mod connections;
pub(crate) mod control;
pub(crate) mod interfaces;
pub(crate) mod messages;
mod option_calls;
pub(crate) mod options;
pub(crate) mod ports;
pub(crate) mod sockets;
