//! Any response that a client got: its error codes, and what it had to wait for.

use super::history::SimTime;
use broker_types::{ErrorCode, GroupId, MemberId, Offset, ProducerStamp, TopicId, TopicIdPartition, TopicName};
use std::time::Duration;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reply {
    /// Kafka's name of the API.
    pub api: &'static str,
    /// When the broker could begin: the request was sent, and it had answered the client's earlier ones, and no
    /// quota held the client back.
    pub began: SimTime,
    /// Otherwise the client has given up, and `results` has only the subject.
    pub is_answered: bool,
    /// Each result in the response, also those without an error.
    pub results: Vec<(About, ErrorCode)>,
    /// The batches of idempotent producers, each with the index of its result.
    pub batches: Vec<(usize, NumberedBatch)>,
    /// The client keeps to the protocol, so its request was valid.
    pub is_valid: bool,
    pub work: Work,
    /// The records in the request or the response.
    pub bytes: u64,
    /// How long the request lets the broker wait.
    pub timeout: Option<Duration>,
    /// The partitions of a Fetch, with those of its session.
    pub wanted: Vec<WantedPartition>,
    /// The name of the client, if this is a Fetch of a consumer that lets its partitions take turns.
    pub consumer: Option<String>,
}

/// One partition of a Fetch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WantedPartition {
    pub partition: TopicIdPartition,
    pub position: Offset,
    /// The high watermark, or the last stable offset with `read_committed`. `None` if the response lacks the partition.
    pub readable_end: Option<Offset>,
    /// The response has records, or sends the consumer to another offset or replica.
    pub is_served: bool,
}

/// A batch in a Produce request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NumberedBatch {
    /// As in the request, because the topic may not exist yet. One of the two can be empty.
    pub topic: (TopicId, TopicName),
    pub partition: i32,
    pub producer: ProducerStamp,
    pub last_sequence: i32,
}

/// The subject of one result.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum About {
    /// The broker had to lead it.
    Partition(TopicIdPartition),
    /// The member id is empty for a client outside the group.
    Group(GroupId, MemberId),
    Transaction(String),
    /// Anything else, such as a topic that does not exist.
    Other,
}

/// What a broker has to do before it answers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Work {
    /// Nothing but reading its own state.
    Local,
    /// Wait until any of these ranges is committed, and read it.
    Fetch(Vec<(TopicIdPartition, std::ops::Range<Offset>)>),
    /// Commit a record, or wait for earlier ones.
    Commit,
    /// Several commits on several nodes, as for a transaction or a forwarded change.
    Chain,
    /// Wait for other clients, or for a timer.
    Open,
}

/// What the network and the disks of a run need while nothing is disturbed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Pace {
    /// The slowest round trip, and the syncs that a node may need before it answers.
    pub round: Duration,
    /// No setting slows down replication on purpose.
    pub replicates_at_once: bool,
    /// A replica outside the ISR may have to wait for a throttle.
    pub has_throttles: bool,
    /// No quota holds back reads of the object store.
    pub reads_store_at_once: bool,
    /// The highest `remote.fetch.max.wait.ms`.
    pub store_wait: Duration,
    /// The timeouts of nodes leave enough time for their heartbeats and fetches.
    pub has_slack: bool,
    /// The longest life of an empty group, an idle transactional id and an idle producer, with a search for them. `None` if
    /// clocks or settings change.
    pub expiry: Option<[Duration; 3]>,
}
