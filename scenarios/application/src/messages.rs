//! What the event loop and the bridge tell each other. A connection is a number that the event loop chooses.

use broker_types::NodeId;
use bytes::Bytes;
use scenarios_file::Predicate;
use scenarios_runner::cluster::mailbox::Order;
use scenarios_system::Exit;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Something that changes the world. Recordings store these, so add variants only at the end.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Input {
    Open(u64, NodeId),
    /// A whole request, without its length.
    Frame(u64, Bytes),
    Close(u64),
    /// A step in JSON, with the number of its control request.
    Step(u64, String),
    Exited(Exit),
    Stop(Stop),
    /// The check has ended, with the end of its output.
    Checked(Exit, Bytes),
    /// The lines of assertions that a process has written.
    Asserted(Bytes),
}

/// Why the run has to end although the command may still work.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Stop {
    /// By a signal or a control request.
    Asked,
    TimeLimit,
    SizeLimit,
    CaughtUp,
}

/// A question about the cluster. It changes nothing, and is not recorded.
#[derive(Clone, Debug)]
pub(crate) enum Query {
    State,
    /// What the live page draws.
    Picture,

    /// The steps so far, as a scenario file.
    Scenario,
    Reading(Predicate),
}

#[derive(Clone, Debug)]
pub(crate) enum Output {
    /// The cluster has its topics and its input.
    Ready,
    /// A response with its length. For a guest, it can also be the next part of one.
    Frame(u64, Bytes),
    /// A request of this size has left the bridge.
    Taken(u64, usize),
    Close(u64),
    /// The answer to a step or a query.
    Answer(u64, Result<Value, String>),
    /// For the instance with this index. The check comes after all instances.
    Order(usize, Order),
}

/// The bridge waits for a [`Grant`].
pub(crate) struct Exchange {
    /// Simulated milliseconds since the cluster was ready.
    pub(crate) tick: u64,
    pub(crate) outputs: Vec<Output>,
    /// The world has run at full speed since the last exchange.
    pub(crate) has_skipped: bool,
}

#[derive(Default)]
pub(crate) struct Grant {
    pub(crate) inputs: Vec<Input>,
    pub(crate) queries: Vec<(u64, Query)>,
    /// The world may go on up to this tick, unless it has outputs before.
    pub(crate) until: u64,
    /// Time stands still: the world answers the queries, and asks again in the same tick. There are no inputs.
    pub(crate) holds: bool,
}
