//! The states that a report can name as the cause of a wait.
//!
//! A claim must hold at every moment of its span. `scenarios/tests/sentences/causes.rs` checks each variant against
//! the events of the run, so a new variant needs a rule there.

use crate::text::list;
use broker_types::TopicIdPartition;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Claim {
    /// The state of a node or of a client.
    Host {
        host: String,
        state: HostState,
    },
    Leader {
        partition: String,
        node: String,
        state: HostState,
    },
    /// The state of a follower that is still in the ISR.
    Follower {
        partition: String,
        node: String,
        state: HostState,
    },
    NoLeader {
        partition: String,
        candidates: Vec<String>,
    },
    OutOfSync {
        partition: String,
        node: String,
    },
    BelowMinimum {
        partition: String,
        minimum: u32,
        missing: Vec<String>,
    },
    StaleLeader {
        partition: String,
        node: String,
    },
    Uncommitted {
        partition: String,
    },
    /// A new replica copies a partition over a link of limited bandwidth.
    Reassignment {
        partition: String,
        node: String,
    },
    /// A replica outside the ISR has reached the high watermark, so the leader commits nothing without that replica.
    CatchingUp {
        partition: String,
        node: String,
    },
    NoController,
    /// `rack` contains all voters that are not connected.
    NoMajority {
        voters: usize,
        connected: usize,
        rack: Option<String>,
    },
    LinkFault {
        node: String,
        peer: String,
    },
    DiskFault {
        node: String,
    },
    StoreFault {
        node: String,
    },
    DelayedThreads {
        node: String,
    },
    MessageFault {
        api: String,
    },
    /// The partition that stores a group or a transactional id cannot commit records.
    Coordinator {
        of: String,
        partition: String,
    },
    Client {
        client: String,
        activity: Activity,
    },
    /// The coordinator has not yet removed a member that sends no more heartbeats.
    SilentMember {
        group: String,
        client: String,
        member: String,
    },
    Rebalance {
        group: String,
    },
    EmptyGroup {
        group: String,
    },
    OpenTransaction {
        id: String,
    },
    /// The transaction is decided, but its markers are not all written.
    EndingTransaction {
        id: String,
    },
}

/// Why a node or a client does not work.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostState {
    Down,
    /// The node is down, and has lost its disk.
    Wiped,
    DiskFull,
    /// The broker runs, but the controller has not unfenced this process.
    Starting,
    Paused,
    CutOffFrom(String),
    Isolated,
    /// The application is shutting down, or has not started again.
    Restarting,
    Exited(i32),
}

/// What a client did instead of making progress.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Activity {
    /// The client waited for a response that never came.
    Unanswered {
        api: String,
        broker: String,
    },
    SlowResponse {
        api: String,
        broker: String,
    },
    /// The broker held fetches back for `fetch.min.bytes`.
    LongPoll {
        broker: String,
    },
    /// Attempts to connect failed or were slow, or connections broke.
    Connecting {
        broker: String,
    },
    Retrying {
        api: String,
        broker: String,
        error: String,
    },
    /// The application worked between two calls of its client.
    Processing,
}

/// A time that a client spent on one activity.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Delay {
    pub client: String,
    pub activity: Activity,
    pub target: Target,
    pub from: Duration,
    pub to: Duration,
}

/// What a request was about.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Target {
    Partition(TopicIdPartition),
    Group(String),
    Transaction(String),
    Other,
}

impl Activity {
    pub(crate) fn api(&self) -> Option<&str> {
        match self {
            Self::Unanswered { api, .. } | Self::SlowResponse { api, .. } | Self::Retrying { api, .. } => Some(api),
            Self::LongPoll { .. } => Some("Fetch"),
            Self::Connecting { .. } | Self::Processing => None,
        }
    }

    /// The coordinator of a classic group answers JoinGroup only when all members have joined.
    pub(crate) fn is_rebalance(&self) -> bool {
        matches!(self, Self::SlowResponse { api, .. } if api == "JoinGroup")
    }

    pub(crate) fn broker(&self) -> Option<&str> {
        match self {
            Self::Unanswered { broker, .. }
            | Self::SlowResponse { broker, .. }
            | Self::LongPoll { broker }
            | Self::Connecting { broker }
            | Self::Retrying { broker, .. } => Some(broker),
            Self::Processing => None,
        }
    }
}

/// A clause in the present tense, without a period.
impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host { host, state } => write!(f, "{host} {state}"),
            Self::Leader { partition, node, state } => write!(f, "{node}, the leader of {partition}, {state}"),
            Self::Follower { partition, node, state } => write!(f, "{node}, in the ISR of {partition}, {state}"),
            Self::NoLeader { partition, candidates } if candidates.is_empty() => {
                write!(f, "{partition} has no leader, and no eligible replica")
            }
            Self::NoLeader { partition, candidates } => {
                write!(f, "{partition} has no leader, and only {} may lead", list(candidates))
            }
            Self::OutOfSync { partition, node } => write!(f, "{node} runs, but is not in the ISR of {partition}"),
            Self::BelowMinimum { partition, minimum, missing } => {
                write!(f, "{partition} is below min.insync.replicas={minimum} without {}", list(missing))
            }
            Self::StaleLeader { partition, node } => {
                write!(f, "producers still write to {node}, the replaced leader of {partition}")
            }
            Self::Uncommitted { partition } => write!(f, "the high watermark of {partition} does not advance"),
            Self::Reassignment { partition, node } => {
                write!(f, "the move of {partition} to {node} competes for bandwidth")
            }
            Self::CatchingUp { partition, node } => {
                write!(f, "the leader of {partition} waits for {node}, which is about to join the ISR")
            }
            Self::NoController => f.write_str("no controller is active"),
            Self::NoMajority { voters: 1, .. } => f.write_str("the only controller is unavailable"),
            Self::NoMajority { voters, connected, rack } => {
                write!(f, "the controller quorum needs {} of {voters} voters, ", voters / 2 + 1)?;
                match rack {
                    Some(rack) => write!(f, "but has lost {} in rack {rack}", voters.saturating_sub(*connected)),
                    None => write!(f, "but has {connected}"),
                }
            }
            Self::LinkFault { node, peer } => write!(f, "the link between {node} and {peer} is slow or unreliable"),
            Self::DiskFault { node } => write!(f, "the disk of {node} is slow or fails"),
            Self::StoreFault { node } => write!(f, "the object store is slow or fails for {node}"),
            Self::DelayedThreads { node } => write!(f, "threads of {node} are delayed"),
            Self::MessageFault { api } => write!(f, "{api} messages are delayed, lost or refused"),
            Self::Coordinator { of, partition } => write!(f, "the coordinator of {of} cannot write to {partition}"),
            Self::Client { client, activity } => write!(f, "{client} {activity}"),
            Self::SilentMember { group, client, .. } => {
                write!(f, "group {group} waits for the old session of {client} to expire")
            }
            Self::Rebalance { group } => write!(f, "group {group} is rebalancing"),
            Self::EmptyGroup { group } => write!(f, "group {group} has no member with an assignment"),
            Self::OpenTransaction { id } => write!(f, "the transaction of {id} stays open"),
            Self::EndingTransaction { id } => write!(f, "the transaction of {id} is decided, but not yet complete"),
        }
    }
}

impl fmt::Display for HostState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Down => f.write_str("is down"),
            Self::Wiped => f.write_str("is down, and has lost its disk"),
            Self::DiskFull => f.write_str("is down because its disk is full"),
            Self::Starting => f.write_str("runs again, but has not rejoined the cluster"),
            Self::Paused => f.write_str("is paused"),
            Self::CutOffFrom(peer) => write!(f, "is cut off from {peer}"),
            Self::Isolated => f.write_str("is cut off"),
            Self::Restarting => f.write_str("is restarting"),
            Self::Exited(code) => write!(f, "has exited with code {code}"),
        }
    }
}

impl fmt::Display for Activity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unanswered { api, broker } => write!(f, "still waits for {broker} to answer its {api} request"),
            _ if self.is_rebalance() => f.write_str("waits for a rebalance to complete"),
            Self::SlowResponse { api, broker } => write!(f, "waits for slow {api} responses from {broker}"),
            Self::LongPoll { broker } => write!(f, "lets {broker} wait for fetch.min.bytes"),
            Self::Connecting { broker } => write!(f, "keeps trying to connect to {broker}"),
            Self::Retrying { api, broker, error } => write!(f, "retries {api}, and {broker} answers {error}"),
            Self::Processing => f.write_str("is busy processing records"),
        }
    }
}
