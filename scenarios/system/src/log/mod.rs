//! What the processes of a run have printed, asserted, asked for and sent to each other.

pub mod assertions;
pub mod error_lines;
pub mod frequent_timers;
mod lenient_json;
pub mod printed_output;
pub mod refused_calls;

use assertions::Assertions;
use broker_types::lean::{LeanMap, LeanSet};
use frequent_timers::Wakeups;
use printed_output::Printing;
use refused_calls::Notices;
use reports::guests::ServiceEvent;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// For each service and another one that it has connected to, the number of messages that it sent, and that it got.
pub type Conversations = BTreeMap<(String, String), [u64; 2]>;

/// Members are identified by their index.
#[derive(Default)]
pub struct ProcessLog {
    pub output: Printing,
    pub notices: Notices,
    pub assertions: Assertions,
    pub wakeups: Wakeups,
    pub events: Vec<ServiceEvent>,
    /// The number of messages between members, in all, and by client and server.
    pub(crate) messages: u64,
    pub conversations: LeanMap<(usize, usize), [u64; 2]>,
    /// The clients and servers of plain HTTP.
    pub http_conversations: LeanSet<(usize, usize)>,
    /// For each server and port, the first bytes of some connections. They show the protocol and the login.
    pub openings: LeanMap<(usize, u16), Vec<Vec<u8>>>,
    /// The inodes that each member has synced.
    pub synced_files: LeanSet<(usize, u32)>,
}

impl AsMut<ProcessLog> for ProcessLog {
    fn as_mut(&mut self) -> &mut ProcessLog {
        self
    }
}

/// The [`ProcessLog`] that all processes of a run write to. It can be a part of a larger state, under its lock.
#[derive(Clone)]
pub struct SharedLog(Arc<Mutex<dyn AsMut<ProcessLog> + Send>>);

impl SharedLog {
    pub fn new(state: Arc<Mutex<impl AsMut<ProcessLog> + Send + 'static>>) -> Self {
        SharedLog(state)
    }

    pub(crate) fn with<T>(&self, access: impl FnOnce(&mut ProcessLog) -> T) -> T {
        access(self.0.lock().unwrap_or_else(PoisonError::into_inner).as_mut())
    }
}
