//! Facts about the metadata quorum.

use crate::{LeaderEpoch, NodeId, Offset};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The node entered a quorum epoch.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct QuorumEpoch {
    pub epoch: LeaderEpoch,
}

impl fmt::Display for QuorumEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entered quorum epoch {}", self.epoch)
    }
}

/// The node asked for pre-votes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct QuorumProspective {
    /// The node's current epoch.
    pub epoch: LeaderEpoch,
}

impl fmt::Display for QuorumProspective {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "asked for pre-votes in quorum epoch {}", self.epoch)
    }
}

/// The node became a candidate.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct QuorumCandidate {
    /// The epoch of the election.
    pub epoch: LeaderEpoch,
}

impl fmt::Display for QuorumCandidate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "became candidate in quorum epoch {}", self.epoch)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct QuorumVote {
    /// The epoch of the election.
    pub epoch: LeaderEpoch,
    /// The node that got the vote.
    pub candidate: NodeId,
}

impl fmt::Display for QuorumVote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "voted for node {} in quorum epoch {}", self.candidate, self.epoch)
    }
}

/// The node won an election.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct QuorumLeader {
    pub epoch: LeaderEpoch,
    /// Log end offset at that moment, which is where the epoch starts.
    pub start: Offset,
}

impl fmt::Display for QuorumLeader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "became leader of the quorum in epoch {} at offset {}", self.epoch, self.start)
    }
}

/// The node follows a leader.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct QuorumFollower {
    pub epoch: LeaderEpoch,
    pub leader: NodeId,
}

impl fmt::Display for QuorumFollower {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "follows node {} in quorum epoch {}", self.leader, self.epoch)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct QuorumResigned {
    /// The epoch in which it led.
    pub epoch: LeaderEpoch,
}

impl fmt::Display for QuorumResigned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "resigned as leader of quorum epoch {}", self.epoch)
    }
}

/// A voter with an empty log found that it had another disk before.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct QuorumDiskReplaced {
    /// The voter that remembers the former disk.
    pub noticed_by: NodeId,
}

impl fmt::Display for QuorumDiskReplaced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "node {} knows this voter with another disk; not voting until the metadata is recovered",
            self.noticed_by
        )
    }
}

/// A voter with a replaced disk has all committed metadata again.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct QuorumRejoined {
    /// Exclusive.
    pub log_end: Offset,
}

impl fmt::Display for QuorumRejoined {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "recovered the metadata up to offset {}; voting again", self.log_end)
    }
}

/// The leader of the quorum lacks metadata that this node has as committed. The node stops.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct MetadataContradicted {
    /// How the node noticed it.
    pub evidence: Box<str>,
}

impl fmt::Display for MetadataContradicted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the controllers contradict this node's committed metadata, so it stops: {}. ", self.evidence)?;
        f.write_str("Restore the controllers' metadata log before you start this node again")
    }
}

/// A Voters record. It counts on each replica that has it.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct QuorumVoters {
    pub offset: Offset,
    pub epoch: LeaderEpoch,
    /// In order of their ids, each with the directory id of its disk.
    pub voters: Box<[(NodeId, crate::DirectoryId)]>,
}

impl QuorumVoters {
    #[must_use]
    pub fn ids(&self) -> Vec<NodeId> {
        self.voters.iter().map(|(id, _)| *id).collect()
    }
}

impl fmt::Display for QuorumVoters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the voters are {} from offset {} in quorum epoch {}",
            super::Ids(&self.ids()),
            self.offset,
            self.epoch
        )
    }
}
