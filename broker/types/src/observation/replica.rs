//! Facts about one partition's replica: its role, its ISR, and what it acknowledged.

use super::Ids;
use crate::{BrokerId, LeaderEpoch, Offset, PartitionEpoch, TopicIdPartition};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The role of a replica when something happened to it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum ReplicaRole {
    /// The replica leads the partition in its current leader epoch.
    Leader,
    /// The replica copies from the leader.
    Follower,
}

impl fmt::Display for ReplicaRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ReplicaRole::Leader => "leader",
            ReplicaRole::Follower => "follower",
        })
    }
}

/// This broker became the leader.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct BecameLeader {
    pub partition: TopicIdPartition,
    /// The new leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// Log end offset at that moment, which is where the epoch starts.
    pub start: Offset,
    /// The ISR in the partition's registration.
    pub isr: Box<[BrokerId]>,
}

impl fmt::Display for BecameLeader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BecameLeader { leader_epoch, start, isr, .. } = self;
        write!(f, "became leader in epoch {leader_epoch} at offset {start}, ISR {}", Ids(isr))
    }
}

/// This broker became a follower.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct BecameFollower {
    pub partition: TopicIdPartition,
    /// The new leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The leader to copy from; `None` while the partition has no leader.
    pub leader: Option<BrokerId>,
}

impl fmt::Display for BecameFollower {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.leader {
            Some(leader) => write!(f, "became follower of broker {leader} in epoch {}", self.leader_epoch),
            None => write!(f, "became follower in epoch {}, which has no leader", self.leader_epoch),
        }
    }
}

/// A reassignment took the partition away from this broker. The log can outlast this if the process ends.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct ReplicaRemoved {
    pub partition: TopicIdPartition,
}

impl fmt::Display for ReplicaRemoved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("is no longer a replica, and removes its log")
    }
}

/// The leader asked for another ISR.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct IsrProposed {
    pub partition: TopicIdPartition,
    pub leader_epoch: LeaderEpoch,
    /// The epoch of the registration to change.
    pub partition_epoch: PartitionEpoch,
    pub isr: Box<[BrokerId]>,
}

impl fmt::Display for IsrProposed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "proposed ISR {} in epoch {}", Ids(&self.isr), self.leader_epoch)
    }
}

/// The leader learned which ISR was committed.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct IsrCommitted {
    pub partition: TopicIdPartition,
    pub leader_epoch: LeaderEpoch,
    /// The new epoch of the registration.
    pub partition_epoch: PartitionEpoch,
    pub isr: Box<[BrokerId]>,
}

impl fmt::Display for IsrCommitted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ISR is {} in epoch {}", Ids(&self.isr), self.leader_epoch)
    }
}

/// An `acks=all` produce request succeeded.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Acknowledged {
    pub partition: TopicIdPartition,
    pub leader_epoch: LeaderEpoch,
    /// First acknowledged offset, inclusive.
    pub base: Offset,
    /// Last acknowledged offset, inclusive.
    pub last: Offset,
    /// The high watermark at that moment; greater than `last`.
    pub high_watermark: Offset,
    /// Size of the maximal ISR at that moment.
    pub isr_size: u32,
}

impl fmt::Display for Acknowledged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Acknowledged { leader_epoch, base, last, high_watermark, isr_size, .. } = self;
        write!(
            f,
            "acknowledged offsets {base} to {last}, epoch {leader_epoch}, high watermark {high_watermark}, {isr_size} in sync"
        )
    }
}
