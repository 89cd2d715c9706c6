//! The list of what a run lost in ways that Kafka allows.
//!
//! The white box writes an entry when it has observed a loss, never because one was possible. `index/allowances.rs` finds the
//! records and requests that an entry concerns, and `log_history/reach.rs` the promises that a loss ends.

mod reason;

pub use reason::Reason;

use crate::evidence::history::{SimTime, ValueId};
use broker_types::{NodeId, Offset, ProducerId, TopicId, TopicIdPartition};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The end of a period that lasted until the end of the run. JavaScript can still represent it.
pub(crate) const NEVER: SimTime = SimTime(1 << 53);

/// One loss.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LedgerEntry {
    /// When it happened.
    pub at: SimTime,
    pub reason: Reason,
    pub lost: Lost,
    /// It concerns only operations that overlap the time from `since` to `until`, both inclusive.
    pub since: SimTime,
    pub until: SimTime,
}

/// What was lost.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Lost {
    /// Offsets that the former leader had, and the new `leader` did not.
    Records { partition: TopicIdPartition, offsets: Range<Offset>, leader: NodeId },
    /// The marker for these offsets of a producer. Its next marker decides them, if there is one.
    Marker { partition: TopicIdPartition, producer: ProducerId, offsets: Range<Offset> },
    /// The commits and assignments of a group.
    GroupState { group: String },
    /// The marker for offsets that a group committed in a transaction. They stay pending, and the group cannot fetch them.
    GroupMarker { group: String },
    /// The offsets of a group that the log cleaner had removed because of commits that are lost.
    ReplacedOffsets { group: String },
    /// The old offsets of a group.
    GroupOffsets { group: String },
    /// Its old offsets of a topic that none of its members reads.
    TopicOffsets { group: String, topic: TopicId },
    /// The coordinator's record of the open transaction and the epoch of a transactional id.
    TransactionState { id: String },
    /// The client's choice of when and how one transaction ends.
    TransactionEnd { id: String },
    /// The sequence numbers of a producer, before the batch at `offset`.
    ProducerState { partition: TopicIdPartition, producer: ProducerId, offset: Offset },
    /// The first attempt to write these values, or its response.
    Attempt { values: Vec<ValueId> },
    /// A leadership that `node` went on using.
    Leadership { partition: TopicIdPartition, node: NodeId },
    /// The same for the coordinator of a group.
    Coordinator { group: String, node: NodeId },
    /// The high watermark, until the new leader `node` had computed it again.
    HighWatermark { partition: TopicIdPartition, node: NodeId },
}

impl LedgerEntry {
    /// A loss that concerns the operations that were open at its time.
    pub fn instant(at: SimTime, reason: Reason, lost: Lost) -> Self {
        LedgerEntry { at, reason, lost, since: at, until: at }
    }

    pub(crate) fn overlaps(&self, (from, to): (SimTime, SimTime)) -> bool {
        from <= self.until && self.since <= to
    }
}
