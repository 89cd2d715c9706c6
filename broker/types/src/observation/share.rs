//! Facts about share groups (KIP-932).

use crate::{GroupId, LeaderEpoch, MemberId, MonoTime, Offset, TopicIdPartition};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Range;

/// A partition as one share group reads it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct ShareKey {
    pub group: GroupId,
    pub partition: TopicIdPartition,
}

/// The key of FindCoordinator, whose hash selects the partition of `__share_group_state`.
impl fmt::Display for ShareKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.group, self.partition.topic, self.partition.partition)
    }
}

/// The state of a record that no member holds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Delivery {
    Available,
    /// A member has accepted it.
    Acknowledged,
    /// It was given up.
    Archived,
}

impl Delivery {
    /// Whether the record is never delivered again.
    #[must_use]
    pub fn is_settled(self) -> bool {
        self != Delivery::Available
    }
}

/// A member's result for a record, with Kafka's numbers.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Acknowledgement {
    /// The offset has no record for the application.
    Gap = 0,
    Accept = 1,
    /// Any member may get it again.
    Release = 2,
    Reject = 3,
    /// The member needs more time (KIP-1222).
    Renew = 4,
}

impl Acknowledgement {
    #[must_use]
    pub fn from_code(code: i8) -> Option<Self> {
        [Self::Gap, Self::Accept, Self::Release, Self::Reject, Self::Renew].into_iter().find(|kind| *kind as i8 == code)
    }
}

/// Why a leader changes records without an acknowledgement.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Unlock {
    LockExpired,
    SessionEnded,
    /// Their transaction was aborted, and the group reads only committed records.
    Aborted,
    /// Retention, DeleteRecords or compaction has removed them from the log.
    Removed,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct StoredRange {
    pub offsets: Range<Offset>,
    pub state: Delivery,
    /// How often the records were delivered.
    pub count: i16,
}

/// What a share coordinator stores for one [`ShareKey`].
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct StoredShare {
    /// Increases with each reset of the offsets.
    pub state_epoch: i32,
    /// That of the newest leader that has read the state.
    pub leader_epoch: Option<LeaderEpoch>,
    /// All earlier records are settled. `None` until a leader has chosen it.
    pub start: Option<Offset>,
    /// In order. Records between them are available, with a count of 0.
    pub ranges: Box<[StoredRange]>,
}

/// One step of a partition's leader for a share group.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum ShareEvent {
    /// It serves the group from this stored state. No member holds a record.
    Loaded(StoredShare),
    Unloaded,
    /// `until` is on the clock of [`ShareChanged::now`].
    Acquired {
        member: MemberId,
        offsets: Range<Offset>,
        count: i16,
        until: MonoTime,
    },
    Renewed {
        member: MemberId,
        offsets: Range<Offset>,
        until: MonoTime,
    },
    /// The records get the state `to` when that is stored.
    Acknowledged {
        member: MemberId,
        offsets: Range<Offset>,
        kind: Acknowledgement,
        to: Delivery,
    },
    /// The acknowledgement of a member that does not hold these records.
    Refused {
        member: MemberId,
        offsets: Range<Offset>,
    },
    /// After a failed write, their member holds the acknowledged records again.
    Written {
        offsets: Range<Offset>,
        is_stored: bool,
    },
    Unlocked {
        offsets: Range<Offset>,
        why: Unlock,
        to: Delivery,
    },
    /// The group's settings, after `Loaded` and when they change.
    Configured {
        delivery_limit: i16,
        max_locks: i64,
        read_committed: bool,
    },
}

impl ShareEvent {
    /// Whether records are given up because they were delivered too often.
    #[must_use]
    pub fn reaches_limit(&self) -> bool {
        matches!(
            self,
            Self::Acknowledged { kind: Acknowledgement::Release, to: Delivery::Archived, .. }
                | Self::Unlocked { why: Unlock::LockExpired | Unlock::SessionEnded, to: Delivery::Archived, .. }
        )
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct ShareChanged {
    pub partition: TopicIdPartition,
    pub group: GroupId,
    /// The leader's own clock, which times the locks.
    pub now: MonoTime,
    pub event: Box<ShareEvent>,
}

impl fmt::Display for ShareChanged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = |offsets: &Range<Offset>| match offsets.end - offsets.start {
            1 => format!("offset {}", offsets.start),
            _ => format!("offsets {} to {}", offsets.start, offsets.end + -1),
        };
        write!(f, "share group {}: ", self.group)?;
        match &*self.event {
            ShareEvent::Loaded(stored) => write!(f, "loaded from offset {}", stored.start.unwrap_or_default()),
            ShareEvent::Unloaded => f.write_str("unloaded, which ends all locks"),
            ShareEvent::Acquired { member, offsets, count, .. } => {
                write!(f, "{member} acquires {}, delivery {count}", named(offsets))
            }
            ShareEvent::Renewed { member, offsets, .. } => write!(f, "{member} renews the lock of {}", named(offsets)),
            ShareEvent::Acknowledged { member, offsets, kind, .. } => {
                write!(f, "{member} acknowledges {}: {kind:?}", named(offsets))
            }
            ShareEvent::Refused { member, offsets } => write!(f, "{member} does not hold all of {}", named(offsets)),
            ShareEvent::Written { offsets, is_stored: true } => write!(f, "stored the result of {}", named(offsets)),
            ShareEvent::Written { offsets, .. } => write!(f, "the write for {} failed", named(offsets)),
            ShareEvent::Unlocked { offsets, why, to } => write!(f, "{} now {to:?}: {why:?}", named(offsets)),
            ShareEvent::Configured { delivery_limit, max_locks, read_committed } => {
                write!(f, "delivery limit {delivery_limit}, {max_locks} locks, read_committed {read_committed}")
            }
        }
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct ShareGroupChanged {
    pub group: GroupId,
    /// `None` if the group was deleted.
    pub epoch: Option<i32>,
    pub members: u32,
}

impl fmt::Display for ShareGroupChanged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.epoch {
            Some(epoch) => write!(f, "share group {} is in epoch {epoch}; members: {}", self.group, self.members),
            None => write!(f, "share group {} was deleted", self.group),
        }
    }
}
