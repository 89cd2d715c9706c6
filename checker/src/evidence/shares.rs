//! What the members of share groups sent to leaders, and what they got.

use super::end_state::BatchEnd;
use broker_types::observation::Acknowledgement;
use broker_types::{ErrorCode, GroupId, MemberId, Offset, TopicIdPartition};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// ShareFetch or ShareAcknowledge.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShareCall {
    pub group: GroupId,
    pub member: MemberId,
    pub session_epoch: i32,
    /// How long it waits for a first record. `None` if it wants none.
    pub max_wait: Option<Duration>,
    /// That of the whole response. `None` without one.
    pub error: Option<ErrorCode>,
    pub partitions: BTreeMap<TopicIdPartition, SharedPart>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SharedPart {
    pub acknowledged: Vec<(Range<Offset>, Acknowledgement)>,
    pub is_confirmed: bool,
    /// The fetch has asked for it, and has got no error.
    pub is_awaited: bool,
    /// With their delivery counts.
    pub acquired: Vec<(Range<Offset>, i16)>,
    pub batches: Vec<BatchEnd>,
}

/// The settings of a share group that has to consume a whole partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ShareDuty {
    pub starts_at_beginning: bool,
    pub read_committed: bool,
    pub delivery_limit: i16,
    /// `share.record.lock.duration.ms`
    pub lock: Duration,
    /// The `consumer_byte_rate` of each member.
    pub quota: Option<u64>,
}
