//! Facts about tiered storage (KIP-405).

use super::Decided;
use crate::{BrokerId, LeaderEpoch, Offset, TopicIdPartition, Uuid};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The life of a segment in the store, in order. Only a finished copy is read.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum RemoteState {
    CopyStarted,
    CopyFinished,
    DeleteStarted,
    DeleteFinished,
}

/// A segment in the store has a new state.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct RemoteSegmentChanged {
    pub partition: TopicIdPartition,
    pub id: Uuid,
    pub state: RemoteState,
    /// The broker that recorded this state.
    pub by: BrokerId,
    pub base: Offset,
    /// Exclusive.
    pub end: Offset,
    /// Where each leader epoch begins. Offsets before the first were below the log start.
    pub epochs: Box<[(LeaderEpoch, Offset)]>,
}

impl fmt::Display for RemoteSegmentChanged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (verb, place) = match self.state {
            RemoteState::CopyStarted => ("begins to copy", "to"),
            RemoteState::CopyFinished => ("has copied", "to"),
            RemoteState::DeleteStarted => ("begins to delete", "from"),
            RemoteState::DeleteFinished => ("has deleted", "from"),
        };
        write!(f, "broker {} {verb} offsets {} to {} {place} the store", self.by, self.base, self.end + -1)
    }
}

/// Segments leave the disk and stay in the log. Reported before the files change.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Offloaded {
    pub partition: TopicIdPartition,
    /// The new local start.
    pub until: Offset,
    pub decided: Decided,
}

impl fmt::Display for Offloaded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the records below offset {} leave the disk, and stay in the store", self.until)
    }
}

/// A follower has replaced its log by one whose records are all in the store.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct LogRebuilt {
    pub partition: TopicIdPartition,
    /// Where each leader epoch begins, the first one at the log start. Empty if the log is.
    pub epochs: Box<[(LeaderEpoch, Offset)]>,
    /// The local start, the high watermark and the log end.
    pub end: Offset,
}

impl LogRebuilt {
    #[must_use]
    pub fn log_start(&self) -> Offset {
        self.epochs.first().map_or(self.end, |(_, start)| *start)
    }
}

impl fmt::Display for LogRebuilt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.log_start() {
            start if start == self.end => write!(f, "the log begins again at offset {start}"),
            start => write!(f, "log rebuilt: offsets {start} to {} (exclusive) are in the store", self.end),
        }
    }
}
