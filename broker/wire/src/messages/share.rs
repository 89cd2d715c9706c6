//! The messages between the clients of share groups (KIP-932) and brokers.

use super::groups::{ConsumerGroupAssignment, DescribedAssignment, Nullable};
use crate::schema::{Field, Reader, RecordError, Writer, schema};
use crate::spliced::PutKafka;
use broker_types::{ErrorCode, GroupId, MemberId, NodeId, Offset, TopicId, TopicName};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;

/// Entries for some partitions of one topic.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct OfTopic<T> {
    pub topic: TopicId,
    pub partitions: Vec<T>,
}

impl<T> OfTopic<T> {
    /// Joins adjacent entries of the same topic.
    pub fn list(entries: impl IntoIterator<Item = (TopicId, T)>) -> Vec<Self> {
        let mut topics: Vec<Self> = Vec::new();
        for (topic, entry) in entries {
            match topics.last_mut().filter(|last| last.topic == topic) {
                Some(last) => last.partitions.push(entry),
                None => topics.push(OfTopic { topic, partitions: vec![entry] }),
            }
        }
        topics
    }

    pub fn entries(topics: &[Self]) -> impl Iterator<Item = (TopicId, &T)> {
        topics.iter().flat_map(|of| of.partitions.iter().map(|entry| (of.topic, entry)))
    }
}

impl<T: Field> Field for OfTopic<T> {
    const MIN_SIZE: usize = 18;

    fn write(&self, to: &mut Writer<'_>) {
        self.topic.write(to);
        self.partitions.write(to);
        to.out.put_uvarint(0);
    }

    fn read(from: &mut Reader) -> Result<Self, RecordError> {
        let (topic, partitions, mut last) = (Field::read(from)?, Field::read(from)?, None);
        for _ in 0..from.tag_count()? {
            let (_, left_after) = from.tag(&mut last)?;
            from.skip_to(left_after);
        }
        Ok(OfTopic { topic, partitions })
    }
}

// ---- requests to the leaders of partitions

schema! {
    #[derive(Default)]
    pub struct ShareFetchRequest [1..=2, flexible 0..] {
        pub group: Option<GroupId>,
        pub member: Option<MemberId>,
        /// 0 opens a session, and -1 closes it.
        pub session_epoch: i32,
        pub max_wait: Duration,
        pub min_bytes: i32,
        pub max_bytes: i32,
        pub max_records: i32,
        /// The preferred size of a range of acquired records.
        pub batch_size: i32,
        /// 0 rounds `max_records` up to the end of a batch, and 1 does not (KIP-1206).
        pub acquire_mode: i8 [2.., required],
        /// It renews locks, and fetches nothing (KIP-1222).
        pub renews: bool [2.., required],
        /// Partitions to add to the session, or to acknowledge.
        pub topics: Vec<OfTopic<AcknowledgedPartition>>,
        pub forgotten: Vec<OfTopic<i32>>,
    }

    pub struct AcknowledgedPartition {
        pub partition: i32,
        pub batches: Vec<AcknowledgementBatch>,
    }

    pub struct AcknowledgementBatch {
        pub first: Offset [signed],
        /// Inclusive.
        pub last: Offset [signed],
        /// One for all offsets, or one for each.
        pub kinds: Vec<i8>,
    }

    #[derive(Default)]
    pub struct ShareFetchResponse [1..=2, flexible 0..] {
        pub throttle_time_ms: i32,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub lock_duration: Duration,
        pub topics: Vec<OfTopic<SharedPartition>>,
        pub endpoints: Vec<NodeEndpoint>,
    }

    #[derive(Default)]
    pub struct SharedPartition {
        pub partition: i32,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub acknowledge_error: ErrorCode,
        pub acknowledge_error_message: Option<Arc<str>>,
        pub current_leader: CurrentLeader,
        /// Whole batches. Only the records in `acquired` count.
        pub records: Bytes,
        pub acquired: Vec<AcquiredRecords>,
    }

    /// Both are 0, unless the broker is not the leader.
    #[derive(Default)]
    pub struct CurrentLeader {
        pub id: i32,
        pub epoch: i32,
    }

    pub struct AcquiredRecords {
        pub first: Offset [signed],
        /// Inclusive.
        pub last: Offset [signed],
        /// 1 for the first delivery.
        pub count: i16,
    }

    pub struct NodeEndpoint {
        pub node: NodeId,
        pub host: Arc<str>,
        pub port: i32,
        pub rack: Option<Arc<str>>,
    }

    pub struct ShareAcknowledgeRequest [1..=2, flexible 0..] {
        pub group: Option<GroupId>,
        pub member: Option<MemberId>,
        pub session_epoch: i32,
        pub renews: bool [2.., required],
        pub topics: Vec<OfTopic<AcknowledgedPartition>>,
    }

    #[derive(Default)]
    pub struct ShareAcknowledgeResponse [1..=2, flexible 0..] {
        pub throttle_time_ms: i32,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub lock_duration: Duration [2..],
        pub topics: Vec<OfTopic<AcknowledgeResult>>,
        pub endpoints: Vec<NodeEndpoint>,
    }

    pub struct AcknowledgeResult {
        pub partition: i32,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub current_leader: CurrentLeader,
    }
}

// ---- requests to the group coordinator

schema! {
    pub struct ShareGroupHeartbeatRequest [1..=1, flexible 0..] {
        pub group: GroupId,
        pub member: MemberId,
        /// 0 to join, -1 to leave.
        pub member_epoch: i32,
        pub rack: Option<Arc<str>>,
        /// `None` if they have not changed.
        pub subscribed_topics: Option<Vec<TopicName>>,
    }

    #[derive(Default)]
    pub struct ShareGroupHeartbeatResponse [1..=1, flexible 0..] {
        pub throttle_time_ms: i32,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub member: Option<MemberId>,
        pub member_epoch: i32,
        pub heartbeat_interval: Duration,
        /// `None` if it has not changed.
        pub assignment: Nullable<ConsumerGroupAssignment>,
    }

    pub struct ShareGroupDescribeRequest [1..=1, flexible 0..] {
        pub groups: Vec<GroupId>,
        pub include_authorized_operations: bool,
    }

    pub struct ShareGroupDescribeResponse [1..=1, flexible 0..] {
        pub throttle_time_ms: i32,
        pub groups: Vec<DescribedShareGroup>,
    }

    pub struct DescribedShareGroup {
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub group: GroupId,
        pub state: Arc<str>,
        pub epoch: i32,
        pub assignment_epoch: i32,
        pub assignor: Arc<str>,
        pub members: Vec<DescribedShareMember>,
        /// `i32::MIN` if not requested.
        pub authorized_operations: i32,
    }

    pub struct DescribedShareMember {
        pub member: MemberId,
        pub rack: Option<Arc<str>>,
        pub member_epoch: i32,
        pub client_id: Arc<str>,
        pub client_host: Arc<str>,
        pub subscribed_topics: Vec<TopicName>,
        pub assignment: DescribedAssignment,
    }

    pub struct DescribeShareGroupOffsetsRequest [0..=1, flexible 0..] {
        pub groups: Vec<ShareOffsetsQuery>,
    }

    pub struct ShareOffsetsQuery {
        pub group: GroupId,
        /// `None` asks for all topics.
        pub topics: Option<Vec<super::transactions::TransactionPartitions>>,
    }

    pub struct DescribeShareGroupOffsetsResponse [0..=1, flexible 0..] {
        pub throttle_time_ms: i32,
        pub groups: Vec<ShareOffsets>,
    }

    pub struct ShareOffsets {
        pub group: GroupId,
        pub topics: Vec<TopicShareOffsets>,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
    }

    pub struct TopicShareOffsets {
        pub name: TopicName,
        pub topic: TopicId,
        pub partitions: Vec<ShareOffset>,
    }

    #[derive(Default)]
    pub struct ShareOffset {
        pub partition: i32,
        pub start: Option<Offset>,
        pub leader_epoch: i32,
        /// The number of offsets that are not settled (KIP-1226).
        pub lag: Option<i64> [1..],
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
    }

    pub struct AlterShareGroupOffsetsRequest [0..=0, flexible 0..] {
        pub group: GroupId,
        pub topics: Vec<NewStarts>,
    }

    pub struct NewStarts {
        pub name: TopicName,
        pub partitions: Vec<NewStart>,
    }

    pub struct NewStart {
        pub partition: i32,
        pub start: Option<Offset> [signed],
    }

    #[derive(Default)]
    pub struct AlterShareGroupOffsetsResponse [0..=0, flexible 0..] {
        pub throttle_time_ms: i32,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub topics: Vec<AlteredStarts>,
    }

    pub struct AlteredStarts {
        pub name: TopicName,
        pub topic: TopicId,
        pub partitions: Vec<StateResult>,
    }

    #[derive(Default)]
    pub struct StateResult {
        pub partition: i32,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
    }

    pub struct DeleteShareGroupOffsetsRequest [0..=0, flexible 0..] {
        pub group: GroupId,
        pub topics: Vec<TopicToForget>,
    }

    pub struct TopicToForget {
        pub name: TopicName,
    }

    #[derive(Default)]
    pub struct DeleteShareGroupOffsetsResponse [0..=0, flexible 0..] {
        pub throttle_time_ms: i32,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub topics: Vec<ForgottenTopic>,
    }

    pub struct ForgottenTopic {
        pub name: TopicName,
        pub topic: TopicId,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
    }
}
