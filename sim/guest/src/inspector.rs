//! Looking inside a guest while it runs.

use crate::api::End;
use std::task::{Context, Poll};

/// Watches one start of a guest. The run stays the same until the first [`Visit`].
pub trait Inspector: Send {
    /// Whether [`Inspector::call`] is used, which slows the guest down.
    fn wants_calls(&self) -> bool;
    /// Takes a system call with its thread and its result. It returned this many nanoseconds after the world's present time.
    fn call(&mut self, ahead: u64, text: &str);
    /// Takes output of the guest, or of the visit with this number.
    fn output(&mut self, visit: Option<u32>, bytes: &[u8]);
    /// The next visit, with any number.
    fn poll_visit(&mut self, cx: &mut Context<'_>) -> Poll<(u32, Visit)>;
    /// The shell of a visit has ended.
    fn visit_ended(&mut self, visit: u32, end: End);
}

/// Something that is done to a guest from outside.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Visit {
    /// Sends a signal to the processes that have a handler for it, or to all if none has.
    Signal(u8),
    /// Runs a line in `/bin/sh` beside the guest's processes, with its files, variables and network.
    Shell(String),
}
