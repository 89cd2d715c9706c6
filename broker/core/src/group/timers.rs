//! What a group coordinator waits for.

use broker_types::{GroupId, MemberId};

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) enum Timer {
    /// A classic group waits no longer for members to join.
    Join(GroupId),
    /// A classic group waits no longer for members to fetch their assignment.
    Sync(GroupId),
    /// The session of a member, or of an id that no member uses yet, ends.
    Session(GroupId, MemberId),
    /// A member of a KIP-848 group did not take its next step in time: it had to revoke partitions or, as a classic member, to
    /// join or sync.
    Rebalance(GroupId, MemberId),
    /// Committed offsets may have expired.
    Offsets,
    /// Matching regular expressions against topics continues.
    Regexes,
    /// The record that announces a change of share states was not committed in time.
    StateJob(GroupId),
}
