//! The records of share groups (KIP-932), byte for byte as Kafka writes them: those of `__share_group_state`, and the values of
//! their records in `__consumer_offsets`.

use super::members::{MemberState, TopicPartitions};
use crate::schema::{RecordError, schema};
use broker_types::observation::{Delivery, StoredRange};
use broker_types::{GroupId, LeaderEpoch, Offset, TopicId, TopicName, WallTime};
use bytes::Bytes;
use std::sync::Arc;

coordinator_records! {
    /// One record of `__share_group_state`.
    pub enum ShareRecord {
        /// The whole state. Without a value, it deletes the state.
        0 Snapshot { group: GroupId, topic: TopicId, partition: i32 } => ShareSnapshotValue, version |_| 0;
        1 Update { group: GroupId, topic: TopicId, partition: i32 } => ShareUpdateValue, version |_| 0;
    }
}

schema! {
    pub struct ShareSnapshotValue [0..=0, flexible 0..] {
        pub snapshot_epoch: i32,
        pub state_epoch: i32,
        pub leader_epoch: Option<LeaderEpoch>,
        pub start: Option<Offset>,
        /// The number of settled records from the start on (KIP-1226).
        pub settled: Option<i32> [0.., tag 0],
        pub created: WallTime,
        pub written: WallTime,
        pub batches: Vec<StateBatch>,
    }

    pub struct ShareUpdateValue [0..=0, flexible 0..] {
        pub snapshot_epoch: i32,
        pub leader_epoch: Option<LeaderEpoch>,
        pub start: Option<Offset>,
        pub settled: Option<i32> [0.., tag 0],
        pub batches: Vec<StateBatch>,
    }

    pub struct StateBatch {
        pub first: Offset [signed],
        /// Inclusive.
        pub last: Offset [signed],
        pub state: i8,
        pub count: i16,
    }

    pub struct ShareGroupMetadataValue [0..=0, flexible 0..] {
        pub epoch: i32,
        pub metadata_hash: i64,
    }

    pub struct ShareGroupMemberMetadataValue [0..=0, flexible 0..] {
        pub rack: Option<Arc<str>>,
        pub client_id: Arc<str>,
        pub client_host: Arc<str>,
        pub subscribed_topics: Vec<TopicName>,
    }

    pub struct ShareGroupCurrentMemberAssignmentValue [0..=0, flexible 0..] {
        pub member_epoch: i32,
        pub previous_member_epoch: i32,
        pub state: MemberState,
        pub assigned: Vec<TopicPartitions>,
    }

    /// The partitions for which share coordinators have, or may have, a state of the group.
    pub struct ShareGroupStatePartitionMetadataValue [0..=0, flexible 0..] {
        pub initializing: Vec<NamedPartitions>,
        pub initialized: Vec<NamedPartitions>,
        pub deleting: Vec<NamedTopic>,
    }

    pub struct NamedPartitions {
        pub topic: TopicId,
        pub name: TopicName,
        pub partitions: Vec<i32>,
    }

    pub struct NamedTopic {
        pub topic: TopicId,
        pub name: TopicName,
    }
}

const STATES: [(Delivery, i8); 3] = [(Delivery::Available, 0), (Delivery::Acknowledged, 2), (Delivery::Archived, 4)];

impl StateBatch {
    /// `None` if the batch is invalid.
    #[must_use]
    pub fn range(&self) -> Option<StoredRange> {
        let (state, _) = STATES.into_iter().find(|(_, code)| *code == self.state)?;
        let offsets = self.first..Offset(self.last.0.checked_add(1)?);
        (self.first.0 >= 0 && !offsets.is_empty() && self.count >= 0).then_some(StoredRange {
            offsets,
            state,
            count: self.count,
        })
    }
}

impl From<&StoredRange> for StateBatch {
    fn from(range: &StoredRange) -> Self {
        let state = STATES.into_iter().find(|(state, _)| *state == range.state).map_or(0, |(_, code)| code);
        StateBatch { first: range.offsets.start, last: range.offsets.end + -1, state, count: range.count }
    }
}
