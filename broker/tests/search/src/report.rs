//! The result of a search, with everything that limits its meaning.

use crate::bounds::Bounds;
use std::fmt;

/// The ways in which the search is simpler than a real cluster. A bug that needs one of these details is not found.
const SHORTCUTS: &[&str] = &[
    "Each record has its own idempotent producer, which uses acks=all.",
    "A fetch and its response are one action, unless the response is lost or a fault makes either message late.",
    "A fetch returns at most one record, and never waits. Appends complete at once.",
    "Backoffs are zero, produce requests never time out, and a clock moves only by a jump past the lag time.",
    "The controller commits at once, never fails over, and has eligible leader replicas enabled.",
    "A follower reads only the metadata that begins a leader epoch.",
    "A crash fences the broker, and drops its late messages and its checkpoint of the high watermark.",
    "A restarted broker registers, is unfenced and reads the latest metadata in one action.",
    "A trace ends when a power loss leaves only an unclean leader, because Kafka allows that loss.",
    "There are no transactions, clean shutdowns, added replicas, retention, compaction or tiered storage.",
    "States are compared by fingerprints, without request counters and exact times.",
];

/// The result of [`search`](crate::search).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Report {
    pub bounds: Bounds,
    /// The number of different states of the cluster that the search has checked.
    pub states: usize,
    /// The number of different states of single nodes.
    pub node_states: usize,
    /// The most actions that the search needed to reach a state.
    pub depth: usize,
    pub outcome: Outcome,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// No order of events within the bounds leads to a violation, however long it is.
    Complete,
    /// No order of at most [`Bounds::depth`] events leads to a violation. Longer orders were not tried.
    DepthReached,
    Found(Find),
}

/// A violation with one of its shortest traces.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Find {
    pub violation: String,
    /// One line for each action, with the parts of the cluster that the action has changed.
    pub trace: Vec<String>,
    /// The number of faults in the trace.
    pub faults: usize,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "Bounds: {}", self.bounds)?;
        writeln!(f, "Shortcuts:")?;
        SHORTCUTS.iter().try_for_each(|shortcut| writeln!(f, "  - {shortcut}"))?;
        writeln!(f, "States: {} of the cluster, {} of single nodes", self.states, self.node_states)?;

        let depth = self.depth;
        match &self.outcome {
            Outcome::Complete => writeln!(f, "Result: no violation. The search is complete at depth {depth}."),
            Outcome::DepthReached => writeln!(f, "Result: no violation up to depth {depth}. The search is incomplete."),
            Outcome::Found(find) => write!(f, "Result: {find}"),
        }
    }
}

impl fmt::Display for Find {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}.", self.violation)?;
        writeln!(f, "Shortest trace (A0 is record A of leader epoch 0, and HW is the high watermark):")?;
        self.trace.iter().zip(1..).try_for_each(|(line, number)| writeln!(f, "{number:4}. {line}"))
    }
}
