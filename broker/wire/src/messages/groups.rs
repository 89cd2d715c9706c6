//! The messages of the group coordinator. It works with them directly, so they have our own types.

pub use crate::schema::Nullable;
use crate::schema::{Field, Reader, RecordError, Writer, schema};
use broker_types::{ErrorCode, GroupId, LeaderEpoch, MemberId, Offset, TopicId, TopicName};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;

pub use crate::records::groups::TopicPartitions;

// ---- the classic protocol

schema! {
    pub struct JoinGroupRequest [0..=9, flexible 6..] {
        pub group: GroupId,
        pub session_timeout: Duration,
        /// `None` in version 0: the session timeout applies.
        pub rebalance_timeout: Option<Duration> [1..],
        /// Empty for a new member.
        pub member: MemberId,
        /// `group.instance.id` of a static member (KIP-345).
        pub group_instance: Option<Arc<str>> [5.., required],
        /// `consumer` for consumers.
        pub protocol_type: Arc<str>,
        /// The assignors that the member supports, in its order of preference.
        pub protocols: Vec<JoinGroupProtocol>,
        /// Why the member joins (KIP-800).
        pub reason: Option<Arc<str>> [8..],
    }

    pub struct JoinGroupProtocol {
        pub name: Arc<str>,
        /// The member's subscription. Only its protocol type defines the content.
        pub metadata: Bytes,
    }

    pub struct JoinGroupResponse [0..=9, flexible 6..] {
        pub throttle_time_ms: i32 [2..],
        pub error: ErrorCode,
        /// -1 after an error.
        pub generation: i32,
        pub protocol_type: Option<Arc<str>> [7..],
        pub protocol: ProtocolName,
        /// The member that computes the assignment.
        pub leader: MemberId,
        /// The leader keeps the current assignment (KIP-814).
        pub skip_assignment: bool [9..],
        pub member: MemberId,
        /// Only for the leader.
        pub members: Vec<JoinGroupMember>,
    }

    pub struct JoinGroupMember {
        pub member: MemberId,
        pub group_instance: Option<Arc<str>> [5..],
        /// The member's subscription for the chosen protocol.
        pub metadata: Bytes,
    }

    pub struct SyncGroupRequest [0..=5, flexible 4..] {
        pub group: GroupId,
        pub generation: i32,
        pub member: MemberId,
        pub group_instance: Option<Arc<str>> [3.., required],
        pub protocol_type: Option<Arc<str>> [5..],
        pub protocol: Option<Arc<str>> [5..],
        /// From the leader only.
        pub assignments: Vec<SyncGroupAssignment>,
    }

    pub struct SyncGroupAssignment {
        pub member: MemberId,
        pub assignment: Bytes,
    }

    pub struct SyncGroupResponse [0..=5, flexible 4..] {
        pub throttle_time_ms: i32 [1..],
        pub error: ErrorCode,
        pub protocol_type: Option<Arc<str>> [5..],
        pub protocol: Option<Arc<str>> [5..],
        pub assignment: Bytes,
    }

    pub struct HeartbeatRequest [0..=4, flexible 4..] {
        pub group: GroupId,
        pub generation: i32,
        pub member: MemberId,
        pub group_instance: Option<Arc<str>> [3.., required],
    }

    pub struct HeartbeatResponse [0..=4, flexible 4..] {
        pub throttle_time_ms: i32 [1..],
        pub error: ErrorCode,
    }

    pub struct LeaveGroupRequest [0..=5, flexible 4..] {
        pub group: GroupId,
        pub members: LeavingMembers,
    }

    pub struct LeavingMember {
        /// Empty if only the instance is known.
        pub member: MemberId,
        pub group_instance: Option<Arc<str>>,
        pub reason: Option<Arc<str>> [5..],
    }

    pub struct LeaveGroupResponse [0..=5, flexible 4..] {
        pub throttle_time_ms: i32 [1..],
        pub error: ErrorCode,
        pub members: Vec<LeaveGroupResult> [3..],
    }

    pub struct LeaveGroupResult {
        pub member: MemberId,
        pub group_instance: Option<Arc<str>>,
        pub error: ErrorCode,
    }
}

/// The protocol in a JoinGroup response. Before version 7, "none" is an empty name.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct ProtocolName(pub Option<Arc<str>>);

impl Field for ProtocolName {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        match &self.0 {
            None if to.version < 7 => to.string(Some("")),
            name => name.write(to),
        }
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        let name: Option<Arc<str>> = Field::read(from)?;
        Ok(ProtocolName(name.filter(|name| from.version >= 7 || !name.is_empty())))
    }
}

/// The members of a LeaveGroup request. Up to version 2, a request has exactly one, by its id.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct LeavingMembers(pub Vec<LeavingMember>);

impl Field for LeavingMembers {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        match &self.0[..] {
            _ if to.version >= 3 => self.0.write(to),
            [LeavingMember { member, group_instance: None, .. }] => member.write(to),
            _ => to.missing_in_version(),
        }
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        if from.version >= 3 {
            return Field::read(from).map(LeavingMembers);
        }
        let member = Field::read(from)?;
        Ok(LeavingMembers(vec![LeavingMember { member, group_instance: None, reason: None }]))
    }
}

// ---- committed offsets

schema! {
    pub struct OffsetCommitRequest [2..=10, flexible 8..] {
        pub group: GroupId,
        /// The generation of a classic group, or the member epoch (KIP-848). Negative without a member.
        pub generation_or_member_epoch: i32,
        /// Empty without a member.
        pub member: MemberId,
        pub group_instance: Option<Arc<str>> [7.., required],
        /// How long to keep the offsets, in milliseconds. `None` leaves it to the broker.
        pub retention_time_ms: Option<i64> [2..=4],
        pub topics: Vec<OffsetCommitTopic>,
    }

    pub struct OffsetCommitTopic {
        pub topic: TopicRef,
        pub partitions: Vec<OffsetCommitPartition>,
    }

    pub struct OffsetCommitPartition {
        pub partition: i32,
        pub offset: Option<Offset> [signed],
        /// The leader epoch of the last consumed record.
        pub leader_epoch: Option<LeaderEpoch> [6..],
        pub metadata: Option<Arc<str>>,
    }

    pub struct OffsetCommitResponse [2..=10, flexible 8..] {
        pub throttle_time_ms: i32 [3..],
        pub topics: Vec<OffsetCommitTopicResult>,
    }

    pub struct OffsetCommitTopicResult {
        pub topic: TopicRef,
        pub partitions: Vec<PartitionResult>,
    }

    /// The result for one partition.
    pub struct PartitionResult {
        pub partition: i32,
        pub error: ErrorCode,
    }

    pub struct OffsetFetchRequest [1..=10, flexible 6..] {
        pub groups: OffsetFetchGroups,
        /// Wait for the end of transactions that commit offsets (KIP-447).
        pub require_stable: bool [7.., required],
    }

    pub struct OffsetFetchGroup {
        pub group: GroupId,
        pub member: Option<MemberId> [9..],
        /// The member epoch (KIP-848).
        pub member_epoch: Option<i32> [9..],
        /// `None` asks for all topics.
        pub topics: Option<Vec<OffsetFetchTopic>>,
    }

    pub struct OffsetFetchTopic {
        pub topic: TopicRef,
        pub partitions: Vec<i32>,
    }

    pub struct OffsetFetchResponse [1..=10, flexible 6..] {
        pub throttle_time_ms: i32 [3..],
        pub groups: OffsetFetchResults,
    }

    pub struct OffsetFetchResult {
        pub group: GroupId,
        pub topics: Vec<OffsetFetchTopicResult>,
        pub error: ErrorCode,
    }

    pub struct OffsetFetchTopicResult {
        pub topic: TopicRef,
        pub partitions: Vec<OffsetFetchPartitionResult>,
    }

    pub struct OffsetFetchPartitionResult {
        pub partition: i32,
        /// `None` if nothing was committed.
        pub offset: Option<Offset> [signed],
        pub leader_epoch: Option<LeaderEpoch> [5..],
        pub metadata: Option<Arc<str>>,
        pub error: ErrorCode,
    }

    pub struct OffsetDeleteRequest [0..=0, flexible 1..] {
        pub group: GroupId,
        pub topics: Vec<OffsetDeleteTopic>,
    }

    pub struct OffsetDeleteTopic {
        pub name: TopicName,
        pub partitions: Vec<i32>,
    }

    pub struct OffsetDeleteResponse [0..=0, flexible 1..] {
        /// An error of the whole request.
        pub error: ErrorCode,
        pub throttle_time_ms: i32,
        pub topics: Vec<OffsetDeleteTopicResult>,
    }

    pub struct OffsetDeleteTopicResult {
        pub name: TopicName,
        pub partitions: Vec<PartitionResult>,
    }
}

/// A topic in OffsetCommit and OffsetFetch: by name up to version 9, by id from version 10.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum TopicRef {
    Name(TopicName),
    Id(TopicId),
}

impl Field for TopicRef {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        match self {
            TopicRef::Name(name) if to.version < 10 => name.write(to),
            TopicRef::Id(id) if to.version >= 10 => id.write(to),
            _ => to.missing_in_version(),
        }
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        if from.version < 10 { Field::read(from).map(TopicRef::Name) } else { Field::read(from).map(TopicRef::Id) }
    }
}

/// The groups of an OffsetFetch request. Up to version 7, a request has exactly one, without a length around it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct OffsetFetchGroups(pub Vec<OffsetFetchGroup>);

impl Field for OffsetFetchGroups {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        match &self.0[..] {
            _ if to.version >= 8 => self.0.write(to),
            [OffsetFetchGroup { group, topics, .. }] => {
                group.write(to);
                topics.write(to);
            }
            _ => to.missing_in_version(),
        }
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        if from.version >= 8 {
            return Field::read(from).map(OffsetFetchGroups);
        }
        let (group, topics) = (Field::read(from)?, Field::read(from)?);
        Ok(OffsetFetchGroups(vec![OffsetFetchGroup { group, member: None, member_epoch: None, topics }]))
    }
}

/// The groups of an OffsetFetch response. Up to version 7, there is exactly one, without its name. Version 1 has no error
/// for the whole group.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct OffsetFetchResults(pub Vec<OffsetFetchResult>);

impl Field for OffsetFetchResults {
    const MIN_SIZE: usize = 1;

    fn write(&self, to: &mut Writer<'_>) {
        match &self.0[..] {
            _ if to.version >= 8 => self.0.write(to),
            [OffsetFetchResult { topics, error, .. }] => {
                topics.write(to);
                if to.version >= 2 {
                    error.write(to);
                }
            }
            _ => to.missing_in_version(),
        }
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        if from.version >= 8 {
            return Field::read(from).map(OffsetFetchResults);
        }
        let topics = Field::read(from)?;
        let error = if from.version >= 2 { Field::read(from)? } else { ErrorCode::None };
        Ok(OffsetFetchResults(vec![OffsetFetchResult { group: GroupId::from(""), topics, error }]))
    }
}

// ---- administration

schema! {
    pub struct ListGroupsRequest [0..=5, flexible 3..] {
        /// Names of states. Empty for all.
        pub states: Vec<Arc<str>> [4.., required],
        /// Names of group types. Empty for all.
        pub types: Vec<Arc<str>> [5.., required],
    }

    pub struct ListGroupsResponse [0..=5, flexible 3..] {
        pub throttle_time_ms: i32 [1..],
        pub error: ErrorCode,
        pub groups: Vec<ListedGroup>,
    }

    pub struct ListedGroup {
        pub group: GroupId,
        pub protocol_type: Arc<str>,
        pub state: Arc<str> [4..],
        pub group_type: Arc<str> [5..],
    }

    pub struct DescribeGroupsRequest [0..=6, flexible 5..] {
        pub groups: Vec<GroupId>,
        pub include_authorized_operations: bool [3.., required],
    }

    pub struct DescribeGroupsResponse [0..=6, flexible 5..] {
        pub throttle_time_ms: i32 [1..],
        pub groups: Vec<DescribedGroup>,
    }

    pub struct DescribedGroup {
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>> [6..],
        pub group: GroupId,
        pub state: Arc<str>,
        pub protocol_type: Arc<str>,
        pub protocol: Arc<str>,
        pub members: Vec<DescribedMember>,
        /// `i32::MIN` if not requested.
        pub authorized_operations: i32 [3..],
    }

    pub struct DescribedMember {
        pub member: MemberId,
        pub group_instance: Option<Arc<str>> [4..],
        pub client_id: Arc<str>,
        pub client_host: Arc<str>,
        pub metadata: Bytes,
        pub assignment: Bytes,
    }

    pub struct DeleteGroupsRequest [0..=2, flexible 2..] {
        pub groups: Vec<GroupId>,
    }

    pub struct DeleteGroupsResponse [0..=2, flexible 2..] {
        pub throttle_time_ms: i32,
        pub results: Vec<DeleteGroupsResult>,
    }

    pub struct DeleteGroupsResult {
        pub group: GroupId,
        pub error: ErrorCode,
    }
}

// ---- KIP-848

schema! {
    pub struct ConsumerGroupHeartbeatRequest [0..=1, flexible 0..] {
        pub group: GroupId,
        /// From version 1, chosen by the member.
        pub member: MemberId,
        /// 0 to join, -1 to leave, -2 to leave as a static member that will return.
        pub member_epoch: i32,
        /// In this and all other optional fields, `None` means that nothing has changed since the last heartbeat.
        pub instance: Option<Arc<str>>,
        pub rack: Option<Arc<str>>,
        pub rebalance_timeout: Option<Duration>,
        pub subscribed_topics: Option<Vec<TopicName>>,
        pub subscribed_regex: Option<Arc<str>> [1.., required],
        pub server_assignor: Option<Arc<str>>,
        /// The partitions that the member owns.
        pub owned: Option<Vec<TopicPartitions>>,
    }

    pub struct ConsumerGroupHeartbeatResponse [0..=1, flexible 0..] {
        pub throttle_time_ms: i32,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub member: Option<MemberId>,
        pub member_epoch: i32,
        pub heartbeat_interval: Duration,
        /// `None` means that nothing has changed.
        pub assignment: Nullable<ConsumerGroupAssignment>,
    }

    pub struct ConsumerGroupAssignment {
        pub partitions: Vec<TopicPartitions>,
    }

    pub struct ConsumerGroupDescribeRequest [0..=1, flexible 0..] {
        pub groups: Vec<GroupId>,
        pub include_authorized_operations: bool,
    }

    pub struct ConsumerGroupDescribeResponse [0..=1, flexible 0..] {
        pub throttle_time_ms: i32,
        pub groups: Vec<DescribedConsumerGroup>,
    }

    pub struct DescribedConsumerGroup {
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub group: GroupId,
        pub state: Arc<str>,
        pub epoch: i32,
        pub assignment_epoch: i32,
        pub assignor: Arc<str>,
        pub members: Vec<DescribedConsumerMember>,
        /// `i32::MIN` if not requested.
        pub authorized_operations: i32,
    }

    pub struct DescribedConsumerMember {
        pub member: MemberId,
        pub instance: Option<Arc<str>>,
        pub rack: Option<Arc<str>>,
        pub member_epoch: i32,
        pub client_id: Arc<str>,
        pub client_host: Arc<str>,
        pub subscribed_topics: Vec<TopicName>,
        pub subscribed_regex: Option<Arc<str>>,
        pub assignment: DescribedAssignment,
        pub target: DescribedAssignment,
        /// 0 for the classic protocol, 1 for KIP-848, -1 if unknown.
        pub member_type: i8 [1..],
    }

    pub struct DescribedAssignment {
        pub partitions: Vec<DescribedTopicPartitions>,
    }

    pub struct DescribedTopicPartitions {
        pub topic: TopicId,
        pub name: TopicName,
        pub partitions: Vec<i32>,
    }
}
