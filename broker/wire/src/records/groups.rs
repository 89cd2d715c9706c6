//! The records of `__consumer_offsets`, byte for byte as Kafka writes them.
//!
//! [`GroupRecord::decode`] returns [`RecordError::UnknownType`] for the types of newer versions of Kafka, which a loader skips.
//! A newer version of a known record is an error that fails the load.

pub use super::members::{MemberState, TopicPartitions};
use super::{share, streams};
use crate::schema::{RecordError, schema};
use broker_types::{GroupId, LeaderEpoch, MemberId, Offset, TopicId, TopicName, WallTime};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;

coordinator_records! {
    /// One record of `__consumer_offsets`: a key and a value. A value of `None` is a tombstone.
    pub enum GroupRecord {
        /// A committed offset. Only version 1 has an expire time, which old clients ask for.
        1 OffsetCommit { group: GroupId, topic: TopicName, partition: i32 } => OffsetCommitValue,
            version |value| if value.expire_timestamp.is_some() { 1 } else { 4 };
        /// A group of the classic protocol, with all its members.
        2 GroupMetadata { group: GroupId } => GroupMetadataValue, version |_| 3;
        3 ConsumerGroupMetadata { group: GroupId } => ConsumerGroupMetadataValue, version |_| 0;
        /// The topics of a KIP-848 group. Since Kafka 4.1 only tombstones are written.
        4 ConsumerGroupPartitionMetadata { group: GroupId } => ConsumerGroupPartitionMetadataValue, version |_| 0;
        /// A member and its subscription.
        5 ConsumerGroupMemberMetadata { group: GroupId, member: MemberId } => ConsumerGroupMemberMetadataValue,
            version |_| 0;
        /// The epoch of the target assignment.
        6 ConsumerGroupTargetAssignmentMetadata { group: GroupId } => ConsumerGroupTargetAssignmentMetadataValue,
            version |_| 0;
        /// One member's part of the target assignment.
        7 ConsumerGroupTargetAssignmentMember { group: GroupId, member: MemberId }
            => ConsumerGroupTargetAssignmentMemberValue, version |_| 0;
        /// The partitions that a member owns now.
        8 ConsumerGroupCurrentMemberAssignment { group: GroupId, member: MemberId }
            => ConsumerGroupCurrentMemberAssignmentValue, version |_| 0;
        /// The topics that match a regular expression.
        16 ConsumerGroupRegularExpression { group: GroupId, regular_expression: Arc<str> }
            => ConsumerGroupRegularExpressionValue, version |_| 0;
        10 ShareGroupMemberMetadata { group: GroupId, member: MemberId }
            => share::ShareGroupMemberMetadataValue, version |_| 0;
        11 ShareGroupMetadata { group: GroupId }
            => share::ShareGroupMetadataValue, version |_| 0;
        12 ShareGroupTargetAssignmentMetadata { group: GroupId }
            => ConsumerGroupTargetAssignmentMetadataValue, version |_| 0;
        13 ShareGroupTargetAssignmentMember { group: GroupId, member: MemberId }
            => ConsumerGroupTargetAssignmentMemberValue, version |_| 0;
        14 ShareGroupCurrentMemberAssignment { group: GroupId, member: MemberId }
            => share::ShareGroupCurrentMemberAssignmentValue, version |_| 0;
        15 ShareGroupStatePartitionMetadata { group: GroupId }
            => share::ShareGroupStatePartitionMetadataValue, version |_| 0;
        17 StreamsGroupMetadata { group: GroupId }
            => streams::StreamsGroupMetadataValue, version |_| 0;
        19 StreamsGroupMemberMetadata { group: GroupId, member: MemberId }
            => streams::StreamsGroupMemberMetadataValue, version |_| 0;
        20 StreamsGroupTargetAssignmentMetadata { group: GroupId }
            => ConsumerGroupTargetAssignmentMetadataValue, version |_| 0;
        21 StreamsGroupTargetAssignmentMember { group: GroupId, member: MemberId }
            => streams::Tasks, version |_| 0;
        22 StreamsGroupCurrentMemberAssignment { group: GroupId, member: MemberId }
            => streams::StreamsGroupCurrentMemberAssignmentValue, version |_| 0;
        23 StreamsGroupTopology { group: GroupId }
            => streams::Topology, version |_| 0;
    }
}

schema! {
    pub struct OffsetCommitValue [0..=4, flexible 4..] {
        /// The next offset to consume, or a negative number that only the client interprets.
        pub offset: Offset [signed],
        /// The leader epoch of the last consumed record.
        pub leader_epoch: Option<LeaderEpoch> [3..],
        /// Text from the client.
        pub metadata: Arc<str>,
        pub commit_timestamp: WallTime,
        pub expire_timestamp: Option<WallTime> [1..=1],
        pub topic_id: Option<TopicId> [4.., tag 0],
    }

    pub struct GroupMetadataValue [0..=4, flexible 4..] {
        /// Empty without members.
        pub protocol_type: Arc<str>,
        pub generation: i32,
        /// The protocol that all members support.
        pub protocol: Option<Arc<str>>,
        pub leader: Option<MemberId>,
        /// The time of the last change of state.
        pub current_state_timestamp: Option<WallTime> [2..],
        pub members: Vec<MemberMetadata>,
    }

    /// A member of a classic group.
    pub struct MemberMetadata {
        pub member: MemberId,
        pub group_instance: Option<Arc<str>> [3..],
        pub client_id: Arc<str>,
        pub client_host: Arc<str>,
        /// If `None`, the session timeout applies.
        pub rebalance_timeout: Option<Duration> [1..],
        pub session_timeout: Duration,
        /// The member's metadata for the chosen protocol.
        pub subscription: Bytes,
        pub assignment: Bytes,
    }

    pub struct ConsumerGroupMetadataValue [0..=0, flexible 0..] {
        pub epoch: i32,
        /// A hash of the subscribed topics, their partitions and racks (KIP-1101). If it changes, the group rebalances.
        pub metadata_hash: i64 [0.., tag 0],
    }

    pub struct ConsumerGroupPartitionMetadataValue [0..=0, flexible 0..] {
        pub topics: Vec<TopicMetadata>,
    }

    pub struct TopicMetadata {
        pub topic: TopicId,
        pub name: TopicName,
        pub partition_count: i32,
        pub partitions: Vec<PartitionMetadata>,
    }

    pub struct PartitionMetadata {
        pub partition: i32,
        pub racks: Vec<Arc<str>>,
    }

    pub struct ConsumerGroupMemberMetadataValue [0..=0, flexible 0..] {
        pub instance: Option<Arc<str>>,
        pub rack: Option<Arc<str>>,
        pub client_id: Arc<str>,
        pub client_host: Arc<str>,
        pub subscribed_topics: Vec<TopicName>,
        pub subscribed_regex: Option<Arc<str>>,
        pub rebalance_timeout: Option<Duration>,
        /// The assignor that the member asks for.
        pub server_assignor: Option<Arc<str>>,
        /// Present if the member uses the classic protocol.
        pub classic: Option<ClassicMemberMetadata> [0.., tag 0 always],
    }

    pub struct ClassicMemberMetadata {
        pub session_timeout: Duration,
        pub supported_protocols: Vec<ClassicProtocol>,
    }

    pub struct ClassicProtocol {
        pub name: Arc<str>,
        /// The member's subscription, as the protocol encodes it.
        pub metadata: Bytes,
    }

    pub struct ConsumerGroupTargetAssignmentMetadataValue [0..=0, flexible 0..] {
        pub assignment_epoch: i32,
        /// The time at which the assignment was computed (KIP-1263). Zero in records of Kafka before 4.3.
        pub assignment_timestamp: WallTime [0.., tag 0],
    }

    pub struct ConsumerGroupTargetAssignmentMemberValue [0..=0, flexible 0..] {
        pub partitions: Vec<TopicPartitions>,
    }

    pub struct ConsumerGroupCurrentMemberAssignmentValue [0..=0, flexible 0..] {
        /// The epoch that the next heartbeat must carry. -2 for a static member that left temporarily.
        pub member_epoch: i32,
        /// Accepted as well, in case the response with the new epoch was lost.
        pub previous_member_epoch: i32,
        pub state: MemberState,
        pub assigned: Vec<OwnedPartitions>,
        /// Partitions that the member must revoke.
        pub pending_revocation: Vec<OwnedPartitions>,
    }

    /// Partitions of one topic that a member owns.
    pub struct OwnedPartitions {
        pub topic: TopicId,
        pub partitions: Vec<i32>,
        /// For each partition, the member epoch in which it was assigned (KIP-1251). `None` in records of Kafka before
        /// 4.3.
        pub assignment_epochs: Option<Vec<i32>> [0.., tag 0 always],
    }

    pub struct ConsumerGroupRegularExpressionValue [0..=0, flexible 0..] {
        pub topics: Vec<TopicName>,
        /// The offset of the metadata log at which the topics were matched.
        pub metadata_version: i64,
        pub timestamp: WallTime,
    }
}
