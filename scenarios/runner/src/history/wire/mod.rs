//! Builds a history from requests and responses alone, for clients whose code we do not have.
//!
//! - **A value** is one record of one batch. A batch with the producer id, epoch and sequence numbers of an earlier one is a retry,
//!   and both are one send. Without a producer id, each attempt is a send of its own.
//! - **A session** is a producer, a member of a group, or else a connection.
//! - **No response** means an unknown outcome.
//! - **Reads** get their values at the end, because a record can be read before its producer learns its offset.

mod admin;
mod contents;
mod fetch;
mod finish;
mod groups;
mod members;
mod produce;
mod so_far;
mod transactions;

pub use so_far::Writer;

use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{
    ErrorCode, GroupId, MemberId, NodeId, Offset, ProducerEpoch, ProducerId, TopicId, TopicIdPartition, Uuid,
};
use broker_wire::messages::groups::TopicRef;
use broker_wire::{Request, Response};
use checker::{Op, OpId, OpKind, Outcome, SessionId, SimTime};
use std::collections::BTreeMap;
use std::sync::Arc;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

/// The most bytes that one batch may have without compression. The records of a larger one are not recorded.
const MAX_BATCH_BYTES: usize = 256 << 20;

/// Where a request comes from and goes to.
#[derive(Clone, Debug)]
pub struct Origin {
    /// Identifies the connection, together with `broker`.
    pub peer: u64,
    pub broker: NodeId,
    /// `client.id`.
    pub client: Arc<str>,
    /// It does the final reads.
    pub is_final: bool,
    /// The index of the application's instance.
    pub instance: Option<usize>,
}

/// A request without a response so far.
pub struct Pending {
    origin: Origin,
    at: SimTime,
    request: Request,
    /// Indexes of its batches, or of its operation.
    entries: Vec<usize>,
    positions: fetch::Positions,
    is_withheld: bool,
}

impl Pending {
    /// Records that a fault answers the request, and that no broker receives it.
    pub fn withhold(&mut self) {
        self.is_withheld = true;
    }
}

/// What clients have achieved. Topics may have the ids of [`id_of_name`].
pub enum News {
    /// Records with these keys were acknowledged.
    Acked(TopicIdPartition, Vec<Option<u64>>),
    /// A share group has settled all records below these offsets. The judge has the offsets of other groups.
    Committed(Vec<(TopicIdPartition, Offset)>),
    /// A consumer has got all records of a partition below this offset.
    Read(TopicIdPartition, Offset),
    /// A producer got this error.
    Refused(ErrorCode),
    /// Records with these keys were acknowledged, and so was the commit of their transaction.
    Written { partition: TopicIdPartition, keys: Vec<Option<u64>>, instance: Option<usize> },
    /// A fetch from the offset `from` was answered. `end` follows its last record, if it had any.
    Fetched { partition: TopicIdPartition, from: Offset, end: Option<Offset>, instance: Option<usize> },
}

/// What a history does not have of a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Payload {
    /// The [`key_id`] of its value.
    pub value: Option<u64>,
    /// A digest of its key, its value and its headers. A topic can replace the timestamp.
    pub(crate) content: u64,
    pub timestamp: i64,
    /// The instance of the application that has sent it. `None` for our own clients.
    pub instance: Option<usize>,
}

/// A record that was sent with the sequence number of another one. The history has only that other one.
#[derive(Clone, Copy, Debug)]
pub struct Shadowed {
    pub partition: TopicIdPartition,
    pub key: Option<u64>,
}

/// The beginnings of keys and values, by their [`key_id`].
pub type Texts = BTreeMap<u64, String>;

/// What a history does not have of its sends.
#[derive(Default)]
pub struct Details {
    /// In order of the values.
    pub(crate) payloads: Vec<(checker::ValueId, Payload)>,
    /// For each topic, the records that their producers sent with the sequence numbers of other records.
    pub(crate) replaced: BTreeMap<String, u64>,
    pub(crate) shadowed: Vec<Shadowed>,
    pub(crate) texts: Texts,
    pub(crate) contents: contents::Contents,
}

/// Who a session belongs to.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Owner {
    Connection(u64, NodeId),
    Producer(ProducerId, ProducerEpoch),
    Member(GroupId, MemberId),
}

/// The attempts of one operation.
#[derive(Clone, Copy, Debug, Default)]
struct Attempts {
    open: u32,
    is_ok: bool,
    /// One that failed may have had an effect.
    is_doubtful: bool,
    error: Option<ErrorCode>,
    returned: Option<SimTime>,
}

impl Attempts {
    /// `error` is `None` without a response. The first success counts.
    fn ended(&mut self, at: SimTime, error: Option<ErrorCode>, is_definite: impl FnOnce(ErrorCode) -> bool) {
        self.open = self.open.saturating_sub(1);
        if !self.is_ok {
            self.is_ok = error.is_some_and(ErrorCode::is_none);
            self.is_doubtful |= !error.is_some_and(is_definite);
            (self.error, self.returned) = (error.filter(|error| !error.is_none()), Some(at));
        }
    }

    fn outcome(&self) -> Outcome {
        match self {
            Attempts { is_ok: true, .. } => Outcome::Ok,
            Attempts { open: 0, is_doubtful: false, .. } => Outcome::Fail,
            _ => Outcome::Unknown,
        }
    }

    fn error(&self) -> Option<String> {
        self.error.map(|error| error.name().to_owned())
    }
}

#[derive(Default)]
pub struct Wire {
    /// `None` unless a report has to show what records contain.
    pub texts: Option<Texts>,
    contents: contents::Contents,
    partition_lists: checker::PartitionLists,
    ops: Vec<Op>,
    sessions: LeanMap<Owner, SessionId>,
    /// The client of each session.
    clients: Vec<Arc<str>>,
    /// Whether each session belongs to an application, and not to a workload.
    are_external: Vec<bool>,
    /// The topics that requests named, by [`id_of_name`].
    names: BTreeMap<TopicId, String>,
    sends: produce::Sends,
    reads: fetch::Reads,
    transactions: transactions::Transactions,
    groups: groups::Groups,
    members: members::Members,
    admin: admin::Admin,
    /// The share groups that clients have joined, in that order.
    pub share_groups: Vec<GroupId>,
    /// `None` until it is first taken.
    news: Option<Vec<News>>,
}

/// Stands for the id of a topic until the end, when all names are known.
pub(crate) fn id_of_name(name: &str) -> TopicId {
    Uuid(xxh3_128(name.as_bytes()))
}

/// The number of a key in the history.
pub fn key_id(key: &[u8]) -> u64 {
    xxh3_64(key)
}

impl Wire {
    /// Records a request. Returns `None` if its response does not matter.
    pub fn request(&mut self, origin: &Origin, at: SimTime, request: &Request) -> Option<Pending> {
        self.note_sign_of_life(at, request);
        let (mut entries, mut positions) = (Vec::new(), fetch::Positions::new());
        match request {
            Request::Produce(body) => {
                entries = self.produce(origin, at, body);
                if body.acks == 0 {
                    return None;
                }
            }
            Request::Fetch(body) => positions = self.positions(origin, body),
            Request::EndTxn(body) => entries.extend(self.end_transaction(origin, at, body)),
            Request::OffsetCommit(body) => entries.push(self.commit(origin, at, body)),
            Request::TxnOffsetCommit(body) => entries.push(self.commit_in_transaction(origin, at, body)),
            Request::ShareGroupHeartbeat(body) if !self.share_groups.contains(&body.group) => {
                self.share_groups.push(body.group.clone());
                return None;
            }
            Request::JoinGroup(_) | Request::DeleteGroups(_) | Request::OffsetDelete(_) => {
                self.groups.note(request);
                return None;
            }
            Request::CreateTopics(_)
            | Request::DeleteTopics(_)
            | Request::CreatePartitions(_)
            | Request::IncrementalAlterConfigs(_)
            | Request::AlterConfigs(_) => entries = self.administer(origin, at, request),
            Request::InitProducerId(_)
            | Request::DescribeConfigs(_)
            | Request::ListOffsets(_)
            | Request::Metadata(_)
            | Request::OffsetFetch(_)
            | Request::SyncGroup(_)
            | Request::ConsumerGroupHeartbeat(_) => {}
            _ => return None,
        }
        Some(Pending { origin: origin.clone(), at, request: request.clone(), entries, positions, is_withheld: false })
    }

    /// Records the response to a request, or that there will be none. `leader` finds the present leader of a partition.
    pub(crate) fn response(
        &mut self,
        pending: &Pending,
        at: SimTime,
        response: Option<&Response>,
        leader: &dyn Fn(&Wire, TopicIdPartition) -> Option<NodeId>,
    ) {
        self.note_automatic_topics(pending, response);
        match (&pending.request, response) {
            (Request::Produce(_), _) => self.produced(pending, at, response),
            (
                Request::CreateTopics(_)
                | Request::DeleteTopics(_)
                | Request::CreatePartitions(_)
                | Request::IncrementalAlterConfigs(_),
                _,
            ) => self.administered(pending, at, response),
            (_, Some(Response::DescribeConfigs(body))) => self.found_configs(pending, at, body),
            (Request::EndTxn(_), _) => self.transaction_ended(pending, at, response),
            (Request::OffsetCommit(_) | Request::TxnOffsetCommit(_), _) => self.committed(pending, at, response),
            (Request::InitProducerId(ask), Some(Response::InitProducerId(body))) => {
                self.initialized(pending, at, ask, body);
            }
            (Request::Fetch(ask), Some(Response::Fetch(body))) => self.fetched(pending, at, (ask, body), leader),
            (Request::ListOffsets(ask), Some(Response::ListOffsets(body))) => self.listed(pending, at, ask, body),
            (Request::Metadata(_), Some(Response::Metadata(body))) => self.described(pending, at, body),
            (Request::OffsetFetch(ask), Some(Response::OffsetFetch(body))) => {
                self.found_offsets(pending, at, ask, body);
            }
            (Request::SyncGroup(ask), Some(Response::SyncGroup(body))) => self.synced(pending, at, ask, body),
            (Request::ConsumerGroupHeartbeat(ask), Some(Response::ConsumerGroupHeartbeat(body))) => {
                self.reconciled(pending, at, ask, body);
            }
            _ => {}
        }
    }

    /// What has happened since the last call.
    pub fn take_news(&mut self) -> Vec<News> {
        std::mem::take(self.news.get_or_insert_default())
    }

    /// Removes one record with each of these keys from the news of a partition, because compaction removes that record.
    pub fn forget_written(&mut self, id: TopicIdPartition, topic: &str, mut records: LeanSet<Option<u64>>) {
        let ids = [id, TopicIdPartition { topic: id_of_name(topic), ..id }];
        for news in self.news.iter_mut().flatten() {
            if let News::Written { partition, keys, .. } = news
                && ids.contains(partition)
            {
                keys.retain(|key| !records.remove(key));
            }
        }
    }

    /// The name behind an id from [`id_of_name`].
    pub fn name(&self, topic: TopicId) -> Option<&str> {
        self.names.get(&topic).map(String::as_str)
    }

    /// The memory that the history takes, roughly.
    pub fn bytes(&self) -> u64 {
        (self.ops.len() * size_of::<Op>() + self.reads.records * size_of::<checker::Read>() + self.contents.bytes)
            as u64
    }

    fn announce(&mut self, news: impl FnOnce(&Wire) -> News) {
        if self.news.is_some() {
            let news = news(self);
            self.news.get_or_insert_default().push(news);
        }
    }

    /// Newer versions of an API have the id of a topic, and older ones its name.
    fn topic(&mut self, id: Option<TopicId>, name: &str) -> TopicId {
        id.unwrap_or_else(|| {
            let id = id_of_name(name);
            self.names.entry(id).or_insert_with(|| name.to_owned());
            id
        })
    }

    fn referenced(&mut self, topic: &TopicRef) -> TopicId {
        match topic {
            TopicRef::Id(id) => *id,
            TopicRef::Name(name) => self.topic(None, name.as_str()),
        }
    }

    fn new_session(&mut self, origin: &Origin) -> SessionId {
        self.clients.push(origin.client.clone());
        self.are_external.push(origin.instance.is_some());
        SessionId(u32::try_from(self.clients.len()).unwrap_or(u32::MAX))
    }

    fn session(&mut self, origin: &Origin, owner: Owner) -> SessionId {
        self.sessions.get(&owner).copied().unwrap_or_else(|| {
            let session = self.new_session(origin);
            self.sessions.insert(owner, session);
            session
        })
    }

    fn connection(&mut self, origin: &Origin) -> SessionId {
        self.session(origin, Owner::Connection(origin.peer, origin.broker))
    }

    /// Adds an operation whose outcome is not known yet, and returns its index.
    fn begin(&mut self, session: SessionId, invoked: SimTime, kind: OpKind) -> usize {
        let id = OpId(self.ops.len() as u64);
        self.ops.push(Op { id, session, invoked, returned: None, outcome: Outcome::Unknown, kind });
        self.ops.len() - 1
    }

    /// Adds an operation that has succeeded.
    fn done(&mut self, session: SessionId, invoked: SimTime, returned: SimTime, kind: OpKind) -> usize {
        let index = self.begin(session, invoked, kind);
        (self.ops[index].returned, self.ops[index].outcome) = (Some(returned), Outcome::Ok);
        index
    }
}
