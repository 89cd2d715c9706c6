//! Every decision of a Kafka cluster, as plain state machines.
//!
//! Nothing here uses sockets, files, tasks or clocks. A state machine is a value. It gets the current time and one input per step,
//! and returns outputs for its driver to execute in order. Completions from the disk are inputs, too.
//!
//! - [`raft`]: the leader of the metadata quorum, and how much of its log is committed (KIP-595, KIP-996)
//! - [`metadata`]: the image of the committed metadata log, which every node computes (KIP-500)
//! - [`coordinator`]: requests that are decided on a log and answered when their records are committed
//! - [`controller`]: the decisions of the active controller, which it writes into that log (KIP-631, KIP-497, KIP-841, KIP-903)
//! - [`group`]: the members of consumer groups and their committed offsets (KIP-62, KIP-345, KIP-848)
//! - [`transaction`]: producers with a transactional id, and how their transactions end (KIP-98, KIP-360, KIP-890)
//! - [`share`]: records that the members of a share group hold, and what is stored of them (KIP-932)
//! - [`log`]: one log without its bytes: offsets, leader epochs and producers (KIP-101, KIP-98)
//! - [`partition`]: one replica of one partition, as leader or follower (KIP-320, KIP-497)
//! - [`purgatory`]: requests that wait for an offset or a deadline
//! - [`fetch_sessions`]: what clients fetch, kept between their requests (KIP-227)
//! - [`throttle`]: how fast replicas outside the ISR may copy (KIP-73)

pub mod authorizer;
pub mod controller;
pub mod coordinator;
pub mod fetch_sessions;
pub mod group;
pub mod log;
pub mod metadata;
pub mod partition;
pub mod purgatory;
pub mod quota;
pub mod raft;
pub mod share;
pub mod throttle;
pub mod transaction;
