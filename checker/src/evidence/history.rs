//! The history of client operations, with the times of their invocation and return.

use broker_types::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, TopicIdPartition};
pub use checker_histories::Outcome;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Nanoseconds of simulated time, or of any clock that all sessions share.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SimTime(pub u64);

/// One client incarnation. A client that restarts is a new session.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SessionId(pub u32);

/// Identifies one operation in its history.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct OpId(pub u64);

/// Identifies the value of one record. A workload never sends the same value twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ValueId(pub u64);

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Op {
    pub id: OpId,
    /// The session that invoked it.
    pub session: SessionId,
    /// When it was invoked.
    pub invoked: SimTime,
    /// When it returned; `None` if it never did.
    pub returned: Option<SimTime>,
    pub outcome: Outcome,
    /// The request, and what was returned.
    pub kind: OpKind,
}

/// The request of an operation, and what was returned.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OpKind {
    /// One record was produced.
    Send(Send),
    /// One partition was fetched.
    Poll(Poll),
    /// The log end was requested: ListOffsets(latest) with read_uncommitted.
    TailRead(TailRead),
    /// InitProducerId with a transactional id. The session is the producer of that id from now on, and fences earlier ones.
    InitProducer(InitProducer),
    /// The session began a transaction, which sends no request. Its next operations belong to the transaction until it ends.
    Begin,
    /// The session ended its transaction.
    EndTransaction(EndTransaction),
    /// Offsets were committed for a group, in the session's transaction if one is open.
    CommitOffsets(CommitOffsets),
    /// The committed offsets of a group were requested.
    FetchOffsets(FetchOffsets),
    /// The member of a group got an assignment.
    Assign(Assign),
    /// The member of a group gave up partitions.
    Revoke(Revoke),
    /// The client's process crashed, or began to stand still.
    Stop,
    /// The active controller got a request about a topic.
    Topic(TopicRequest),
    /// InitProducerId without a transactional id.
    ProducerId(ProducerIdRequest),
    /// A broker returned its metadata.
    Metadata(MetadataRead),
    /// A configuration was set at the active controller (IncrementalAlterConfigs) or read from a broker (DescribeConfigs).
    Config(ConfigRequest),
}

/// `acks` of a produce request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Acks {
    /// acks=0.
    None,
    /// acks=1.
    Leader,
    /// acks=all.
    All,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Send {
    pub partition: TopicIdPartition,
    pub value: ValueId,
    /// A hash over key, value, headers and timestamp as sent.
    pub digest: u64,
    pub acks: Acks,
    /// Whether the producer was idempotent.
    pub idempotent: bool,
    /// The offset in the response; `None` unless the outcome is ok and acks is not 0.
    pub offset: Option<Offset>,
    /// The name of the error, if the outcome is not ok.
    pub error: Option<String>,
    /// The input record from which this one was made, in consume-transform-produce. Boxed because most records have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Box<(TopicIdPartition, Offset)>>,
    /// Identifies the record's key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<u64>,
    /// The record has no value: it deletes its key. Compaction may remove it when no older record has that key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_tombstone: bool,
    /// The balance of the account with the record's key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub balance: Option<i64>,
}

/// The isolation level of a fetch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    /// Returns records below the high watermark.
    ReadUncommitted,
    /// Returns records below the last stable offset, without aborted ones.
    ReadCommitted,
}

/// One successful fetch of one partition.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Poll {
    pub partition: TopicIdPartition,
    /// The next offset to read.
    pub position: Offset,
    pub next_position: Offset,
    /// The delivered records, in order.
    pub records: Vec<Read>,
    /// The high watermark in the response.
    pub high_watermark: Option<Offset>,
    /// The last stable offset in the response.
    pub last_stable: Option<Offset>,
    /// The log start offset in the response.
    pub log_start: Option<Offset>,
    /// The leader epoch that the consumer used.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The broker that answered.
    pub broker: NodeId,
    pub isolation: Isolation,
    /// It belongs to the final reads after all faults ended.
    pub is_final: bool,
    /// The position was set by a seek, an assignment or an out-of-range reset since the session's last poll of the partition.
    pub after_seek: bool,
    /// The leader had sent the consumer to this follower, whose high watermark may be behind (KIP-392).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_from_follower: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Read {
    pub offset: Offset,
    /// The value; `None` if no workload could have sent these bytes.
    pub value: Option<ValueId>,
    /// A hash over key, value, headers and timestamp as read.
    pub digest: u64,
    /// The leader epoch of its batch.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// One successful ListOffsets(latest).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TailRead {
    pub partition: TopicIdPartition,
    /// The end offset in the response, exclusive.
    pub end: Offset,
    /// The broker that answered.
    pub broker: NodeId,
    /// The leader epoch in the response.
    pub leader_epoch: Option<LeaderEpoch>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct InitProducer {
    /// `transactional.id`.
    pub transactional_id: String,
    /// The producer id and epoch in the response; `None` unless the outcome is ok.
    pub producer: Option<(ProducerId, ProducerEpoch)>,
    /// The name of the error, if the outcome is not ok.
    pub error: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EndTransaction {
    /// Commit or abort.
    pub commit: bool,
    /// The name of the error, if the outcome is not ok.
    pub error: Option<String>,
    /// How many EndTxn requests the client sent for it; `None` if that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<u32>,
}

/// One OffsetCommit, or TxnOffsetCommit between [`OpKind::Begin`] and [`OpKind::EndTransaction`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CommitOffsets {
    /// `group.id`.
    pub group: String,
    /// The next offset to read of each partition.
    pub offsets: Vec<(TopicIdPartition, Offset)>,
    /// The name of the error, if the outcome is not ok.
    pub error: Option<String>,
    /// The generation or member epoch in the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<i32>,
}

/// The protocol by which a group assigns partitions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GroupProtocol {
    /// JoinGroup and SyncGroup: each generation has one assignment.
    Classic,
    /// KIP-848: each member moves to its target assignment at its own pace.
    Consumer,
}

/// A new assignment of a group's member, as its rebalance listener gets it. When the operation returns, the session is
/// a member and owns exactly these partitions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Assign {
    /// `group.id`.
    pub group: String,
    /// The generation; the member epoch with [`GroupProtocol::Consumer`].
    pub generation: i32,
    pub protocol: GroupProtocol,
    /// `group.instance.id` of a static member (KIP-345). A new member with the same id replaces and fences the former
    /// one, in the same generation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<String>,
    /// All partitions that it owns.
    pub partitions: Vec<TopicIdPartition>,
}

/// The member of a group gave up partitions, because they were revoked or because it was no longer a member.
/// A member may not commit offsets of lost partitions, whether it knows of the loss or not.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Revoke {
    /// `group.id`.
    pub group: String,
    /// The partitions that it does not consume any more.
    pub partitions: Vec<TopicIdPartition>,
}

/// One successful OffsetFetch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FetchOffsets {
    /// `group.id`.
    pub group: String,
    /// Whether the response had to wait for open transactions.
    pub require_stable: bool,
    /// The committed offsets; `None` for partitions without one.
    pub offsets: Vec<(TopicIdPartition, Option<Offset>)>,
}

/// One request about one topic, without retries: the response to a retry would show the effect of the first try.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TopicRequest {
    pub name: String,
    pub ask: TopicAsk,
    /// The number of partitions in the response to [`TopicAsk::Describe`]; `None` if the topic does not exist.
    #[serde(alias = "told")]
    pub response: Option<i32>,
    /// The name of the error, if the outcome is not ok. Checks use `TOPIC_ALREADY_EXISTS`, `UNKNOWN_TOPIC_OR_PARTITION` and
    /// `INVALID_PARTITIONS`.
    pub error: Option<String>,
}

/// A request about a topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TopicAsk {
    /// CreateTopics with this number of partitions.
    Create(i32),
    /// DeleteTopics.
    Delete,
    /// CreatePartitions with this new number of partitions.
    CreatePartitions(i32),
    /// Returns the number of partitions.
    Describe,
    /// CreateTopics with `validate_only`. Succeeds if the topic does not exist, and changes nothing.
    ValidateCreate,
    /// CreatePartitions with `validate_only`. Succeeds if the topic has fewer partitions, and changes nothing.
    ValidatePartitions(i32),
}

/// One InitProducerId of a producer that has no transactional id.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ProducerIdRequest {
    /// The producer id in the response; `None` unless the outcome is ok.
    pub producer: Option<ProducerId>,
    /// The name of the error, if the outcome is not ok.
    pub error: Option<String>,
}

/// One successful Metadata request. A broker's metadata may be old: it has replayed the metadata log up to some offset.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MetadataRead {
    /// The broker that answered.
    pub broker: NodeId,
    /// All partitions of the topics in the response. Equal responses share this list.
    #[serde(default, skip_serializing_if = "<[_]>::is_empty")]
    pub partitions: Arc<[PartitionRead]>,
    /// Only in a file: an earlier operation with the same partitions, which this one then leaves out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) same_as: Option<OpId>,
}

impl MetadataRead {
    #[must_use]
    pub fn new(broker: NodeId, partitions: Arc<[PartitionRead]>) -> Self {
        MetadataRead { broker, partitions, same_as: None }
    }
}

/// One partition in a Metadata response.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct PartitionRead {
    pub partition: TopicIdPartition,
    pub leader_epoch: LeaderEpoch,
    /// The leader; `None` if there is none, or if the broker cannot name its address.
    pub leader: Option<NodeId>,
}

/// One request about one configuration of one resource.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ConfigRequest {
    /// The resource: `topic orders`, `broker 1`. A topic that is deleted and created again is a new resource, because
    /// its configuration starts again from the defaults.
    pub resource: String,
    /// The key: `retention.ms`.
    pub key: String,
    pub ask: ConfigAsk,
    /// The value in the response to [`ConfigAsk::Describe`], if any.
    #[serde(alias = "told")]
    pub response: Option<String>,
    /// The name of the error, if the outcome is not ok.
    pub error: Option<String>,
}

/// A request about a configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConfigAsk {
    /// IncrementalAlterConfigs with this value; `None` resets the default.
    Set(Option<String>),
    /// DescribeConfigs, answered by this broker; -1 without an answer.
    Describe(NodeId),
}

/// The operations of a run. The operations of one session are in the order in which it invoked them.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct History {
    pub ops: Vec<Op>,
}

#[cfg(test)]
mod tests {
    use super::Op;

    #[test]
    fn an_operation_does_not_grow_unnoticed() {
        // Ten million of them can be in memory: each byte here costs ten megabytes.
        assert!(size_of::<Op>() <= 208, "{} bytes", size_of::<Op>());
    }
}
