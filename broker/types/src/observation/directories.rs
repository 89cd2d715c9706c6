//! Facts of a broker with several log directories (KIP-858). A directory is named by its position in `log.dirs`, from 1.

use crate::TopicIdPartition;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The log of a replica is in this directory from now on.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct ReplicaPlaced {
    pub partition: TopicIdPartition,
    pub directory: u32,
    /// It was copied from another one.
    pub has_moved: bool,
}

impl fmt::Display for ReplicaPlaced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.has_moved { "has moved to" } else { "is in" };
        write!(f, "{verb} log directory {}", self.directory)
    }
}

/// The writes of a replica wait until its move to another directory is durable.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct ReplicaFrozen {
    pub partition: TopicIdPartition,
}

impl fmt::Display for ReplicaFrozen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("holds its writes until its move to another log directory is durable")
    }
}

/// A replica neither leads nor follows until its broker restarts.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct ReplicaOffline {
    pub partition: TopicIdPartition,
}

impl fmt::Display for ReplicaOffline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("is offline, because a log directory has failed")
    }
}

/// A directory has failed, and the broker goes on with the others.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct DirectoryOffline {
    pub directory: u32,
}

impl fmt::Display for DirectoryOffline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "log directory {} is offline", self.directory)
    }
}

/// A log has less than its broker left behind. The replica neither leads nor follows, until it is copied again or restored.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct ReplicaDamaged {
    pub partition: TopicIdPartition,
    /// The file, and what is wrong with it.
    pub evidence: Box<str>,
}

impl fmt::Display for ReplicaDamaged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a replica stays offline: {}", self.evidence)
    }
}
