//! Processes, threads and their signals.

pub(crate) mod controls;
pub(crate) mod exec;
pub(crate) mod futexes;
pub(crate) mod handlers;
pub(crate) mod processes;
pub(crate) mod signals;
pub(crate) mod threads;
pub(crate) mod visitors;
