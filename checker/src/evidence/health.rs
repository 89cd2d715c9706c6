//! The state of each process and link, and the timers from which the deadlines of recoveries follow.

use broker_types::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The state of a node's process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Process {
    Running,
    /// A broker runs, but the controller has not unfenced this process yet.
    Starting,
    Paused,
    /// The process has ended by itself, or after a request to shut down.
    Exited,
    Crashed,
    /// The host has no power, so nothing resets the connections of its peers.
    PowerLost,
}

/// The faults of single nodes and links. Unlike [`Conditions`](crate::Conditions), it separates a node that is
/// certainly silent from a node that is only slow.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Health {
    pub processes: BTreeMap<NodeId, Process>,
    /// Nodes that may take any time for their work, because of their disk, clock or threads.
    pub unreliable: BTreeSet<NodeId>,
    /// Pairs of nodes that cannot exchange a request and its response, the lower id first.
    pub severed: BTreeSet<(NodeId, NodeId)>,
    /// Pairs of nodes whose link is slow, loses packets or resets connections, the lower id first.
    pub degraded: BTreeSet<(NodeId, NodeId)>,
}

/// The settings from which the deadlines of recoveries follow.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RecoveryTimers {
    /// `broker.session.timeout.ms`
    pub session: Duration,
    /// `broker.heartbeat.interval.ms`
    pub heartbeat_interval: Duration,
    /// `replica.lag.time.max.ms`
    pub replica_lag: Duration,
    /// `replica.fetch.wait.max.ms`
    pub replica_fetch_wait: Duration,
    /// `replica.socket.timeout.ms`
    pub replica_request: Duration,
    /// `controller.quorum.fetch.timeout.ms`
    pub quorum_fetch: Duration,
    /// `controller.quorum.election.timeout.ms`
    pub election: Duration,
    /// `controller.quorum.election.backoff.max.ms`
    pub election_backoff: Duration,
    /// `controller.quorum.request.timeout.ms`
    pub quorum_request: Duration,
    /// `controller.socket.timeout.ms`
    pub controller_request: Duration,
    /// `request.timeout.ms`
    pub request: Duration,
    /// `leader.imbalance.check.interval.seconds`; `None` without `auto.leader.rebalance.enable`.
    pub preferred_election: Option<Duration>,
    /// `controlled.shutdown.enable`
    pub has_controlled_shutdown: bool,
}

impl Default for RecoveryTimers {
    /// Kafka's defaults.
    fn default() -> Self {
        let seconds = Duration::from_secs;
        RecoveryTimers {
            session: seconds(9),
            heartbeat_interval: seconds(2),
            replica_lag: seconds(30),
            replica_fetch_wait: Duration::from_millis(500),
            replica_request: seconds(30),
            quorum_fetch: seconds(2),
            election: seconds(1),
            election_backoff: seconds(1),
            quorum_request: seconds(2),
            controller_request: seconds(30),
            request: seconds(30),
            preferred_election: Some(seconds(300)),
            has_controlled_shutdown: true,
        }
    }
}
