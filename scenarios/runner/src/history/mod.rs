//! Records what clients do and get, as a history for the judge.

mod generations;
mod groups;
mod names;
mod polls;
mod recreated;
mod value;
pub mod wire;
mod work;

pub(crate) use generations::MemberRequest;
pub use value::{digest, value_bytes};
pub(crate) use value::{record_id, tombstone_header};
pub(crate) use work::Work;

use broker_client::{ClientError, ReceivedMetadata, TopicConfig};
use broker_types::lean::LeanMap;
use broker_types::{NodeId, Offset, ProducerEpoch, ProducerId, TopicId, TopicIdPartition, TopicName};
use checker::{
    Acks, ConfigAsk, ConfigRequest, History, Isolation, MetadataRead, Op, OpId, OpKind, Outcome, PartitionRead, Poll,
    ProducerIdRequest, Read, Send, SessionId, SimTime, TopicAsk, TopicRequest, ValueId,
};
use std::sync::{Arc, Mutex};

/// Enough for most runs. Reserved memory costs nothing until it is used, whereas growing copies everything.
const RESERVED_OPS: usize = 1 << 16;

/// The history of a run. Clones write to the same history.
#[derive(Clone, Default)]
pub struct Recorder {
    inner: Arc<Mutex<Inner>>,
    /// The client that new sessions belong to; `None` for the runner.
    client: Option<Arc<str>>,
    /// The index of that client's workload. Custom workloads follow those of the scenario.
    workload: Option<usize>,
    /// The history that is built from requests and responses, if the run is judged by that one.
    wire: Option<Arc<Mutex<wire::Wire>>>,
}

#[derive(Default)]
struct Inner {
    history: History,
    repeated: polls::Repeated,
    attempts: recreated::Attempts,
    deleted: Vec<TopicId>,
    /// The commits that each client has sent, and whose results it has not seen.
    sent_commits: LeanMap<Arc<str>, Vec<(SimTime, checker::CommitOffsets)>>,
    /// The EndTxn requests of each client since its last recorded end of a transaction.
    end_requests: LeanMap<Option<Arc<str>>, u32>,
    sessions: u32,
    clients: LeanMap<SessionId, Arc<str>>,
    values: u64,
    acked: u64,
    read: u64,
    work: LeanMap<usize, Work>,
    first_probe: Option<ValueId>,
    /// The newest id of each topic that clients got metadata of.
    topics: LeanMap<TopicName, TopicId>,
    polling: Vec<checker::PollingSpan>,
    members: MemberNotes,
    generations: generations::Generations,
    partition_lists: checker::PartitionLists,
}

/// What the members of groups report about themselves. See the fields of the same names in [`checker::Context`].
#[derive(Clone, Default)]
pub(crate) struct MemberNotes {
    pub(crate) slow_polls: Vec<(SessionId, SimTime)>,
    pub(crate) skipped: Vec<(String, String, std::ops::Range<broker_types::Offset>)>,
    pub(crate) kept_positions: Vec<(String, TopicIdPartition, broker_types::Offset)>,
}

/// A record that is being sent, with enough data to recognize it when it is read.
#[derive(Clone, Copy, Debug)]
pub struct Sending {
    pub partition: TopicIdPartition,
    /// The id in its value.
    pub value: ValueId,
    /// See [`digest`].
    pub digest: u64,
    pub acks: Acks,
    /// Whether the producer is idempotent.
    pub idempotent: bool,
}

/// What a record of a transaction means.
#[derive(Clone, Copy, Debug)]
pub enum Meaning {
    /// Nothing besides its own value.
    Value,
    /// It was made from the record at this offset.
    CopyOf(TopicIdPartition, Offset),
    /// The new balance of an account.
    Balance { account: u64, balance: i64 },
}

impl Recorder {
    fn with<T>(&self, act: impl FnOnce(&mut Inner) -> T) -> T {
        act(&mut self.inner.lock().expect("one thread per world"))
    }

    /// A recorder that also builds a history from requests and responses.
    pub(crate) fn with_wire() -> Self {
        Recorder { wire: Some(Arc::default()), ..Recorder::default() }
    }

    /// Returns `None` if it builds no such history.
    pub fn wire<T>(&self, act: impl FnOnce(&mut wire::Wire) -> T) -> Option<T> {
        Some(act(&mut self.wire.as_ref()?.lock().expect("one thread per world")))
    }

    /// Reads the operations after the first `count`.
    pub fn since<T>(&self, count: usize, look: impl FnOnce(&[checker::Op]) -> T) -> T {
        self.with(|inner| look(inner.history.ops.get(count..).unwrap_or_default()))
    }

    /// Starts a session: the operations of one client, one after the other.
    #[must_use]
    pub fn session(&self) -> SessionId {
        self.with(|inner| {
            inner.sessions += 1;
            let session = SessionId(inner.sessions);
            inner.clients.extend(self.client.clone().map(|client| (session, client)));
            session
        })
    }

    /// Returns an unused value id.
    #[must_use]
    pub fn value(&self) -> ValueId {
        self.with(|inner| {
            inner.values += 1;
            ValueId(inner.values)
        })
    }

    /// Records that a record is being sent.
    #[must_use]
    pub fn send(&self, session: SessionId, at: SimTime, sending: Sending) -> OpId {
        self.send_with(session, at, sending, Meaning::Value)
    }

    /// The same for a record with this meaning.
    #[must_use]
    pub(crate) fn send_with(&self, session: SessionId, at: SimTime, sending: Sending, meaning: Meaning) -> OpId {
        let Sending { partition, value, digest, acks, idempotent } = sending;
        let (mut source, mut account) = (None, None);
        match meaning {
            Meaning::Value => {}
            Meaning::CopyOf(partition, offset) => source = Some(Box::new((partition, offset))),
            Meaning::Balance { account: key, balance } => account = Some((key, balance)),
        }
        let send = Send {
            partition,
            value,
            digest,
            acks,
            idempotent,
            offset: None,
            error: None,
            source,
            key: account.map(|(key, _)| key),
            is_tombstone: false,
            balance: account.map(|(_, balance)| balance),
        };
        self.push(session, at, None, Outcome::Unknown, OpKind::Send(send))
    }

    /// Adds the key of a record that is being sent, unless its meaning has given it one.
    pub(crate) fn keyed(&self, op: OpId, key: Option<&[u8]>, is_tombstone: bool) {
        self.with(|inner| {
            if let OpKind::Send(send) = &mut inner.history.ops[usize::try_from(op.0).expect("ours")].kind {
                (send.key, send.is_tombstone) = (send.key.or(key.map(value::key_id)), is_tombstone);
            }
        });
    }

    fn push(
        &self,
        session: SessionId,
        invoked: SimTime,
        returned: Option<SimTime>,
        outcome: Outcome,
        kind: OpKind,
    ) -> OpId {
        self.with(|inner| {
            if matches!(kind, OpKind::Poll(_) | OpKind::Assign(_)) {
                self.count(inner, |work| work.responses += 1);
            }
            let ops = &mut inner.history.ops;
            if ops.is_empty() {
                ops.reserve(RESERVED_OPS);
            }
            let id = OpId(ops.len() as u64);
            ops.push(Op { id, session, invoked, returned, outcome, kind });
            id
        })
    }

    /// Records the result of [`Recorder::send`].
    pub fn sent(&self, op: OpId, at: SimTime, outcome: Outcome, offset: Option<Offset>, error: Option<String>) {
        self.with(|inner| {
            let op = &mut inner.history.ops[usize::try_from(op.0).expect("ours")];
            op.returned = Some(at);
            op.outcome = outcome;
            let mut value = None;
            if let OpKind::Send(send) = &mut op.kind {
                value = Some(send.value);
                (send.offset, send.error) = (offset, error);
            }
            if outcome == Outcome::Ok {
                inner.acked += 1;
                let is_own = !inner.may_be_probe(value);
                self.count(inner, |work| work.acknowledged += u64::from(is_own));
            }
        });
    }

    /// Records that a request of a transactional producer is being sent.
    #[must_use]
    pub fn ask(&self, session: SessionId, at: SimTime, kind: OpKind) -> OpId {
        self.push(session, at, None, Outcome::Unknown, kind)
    }

    /// Records something that takes no time.
    pub fn done(&self, session: SessionId, at: SimTime, kind: OpKind) {
        let _ = self.push(session, at, Some(at), Outcome::Ok, kind);
    }

    /// Records the result of [`Recorder::ask`]. `producer` is the answer to InitProducerId.
    pub fn answered(
        &self,
        op: OpId,
        at: SimTime,
        result: Result<(), &ClientError>,
        producer: Option<(ProducerId, ProducerEpoch)>,
    ) {
        self.with(|inner| {
            let op = &mut inner.history.ops[usize::try_from(op.0).expect("ours")];
            op.returned = Some(at);
            op.outcome = result.map_or_else(|error| outcome(error.outcome), |()| Outcome::Ok);
            let name = result.err().map(|error| error.code.name().to_owned());
            match &mut op.kind {
                OpKind::InitProducer(request) => (request.producer, request.error) = (producer, name),
                OpKind::EndTransaction(request) => {
                    request.error = name;
                    request.requests = Some(inner.end_requests.remove(&self.client).unwrap_or(0));
                }
                OpKind::CommitOffsets(request) => request.error = name,
                _ => {}
            }
        });
    }

    /// Counts an EndTxn request of this recorder's client.
    pub(crate) fn count_end_request(&self) {
        self.with(|inner| *inner.end_requests.entry(self.client.clone()).or_default() += 1);
    }

    /// Counts the records that a member of a share group got. The history has no operation for them.
    pub(crate) fn acquired(&self, records: usize) {
        self.with(|inner| self.count_read(inner, std::iter::repeat_n(None, records)));
        self.count_response();
    }

    fn count_read(&self, inner: &mut Inner, values: impl ExactSizeIterator<Item = Option<ValueId>>) {
        inner.read += values.len() as u64;
        let own = values.filter(|value| !inner.may_be_probe(*value)).count();
        self.count(inner, |work| work.read += own as u64);
    }

    /// Records the result of a poll. Of equal polls without records, the history has the first and the last one of each second.
    pub fn polled(&self, session: SessionId, invoked: SimTime, returned: SimTime, poll: Poll) {
        let is_kept = self.with(|inner| {
            self.count_read(inner, poll.records.iter().map(|read| read.value));
            inner.repeated.is_new(inner.history.ops.len(), session, [invoked, returned], &poll)
        });
        if is_kept {
            let _ = self.push(session, invoked, Some(returned), Outcome::Ok, OpKind::Poll(poll));
        }
    }

    /// Records the result of a lookup of a log's end.
    pub(crate) fn tail(&self, session: SessionId, invoked: SimTime, returned: SimTime, tail: checker::TailRead) {
        let _ = self.push(session, invoked, Some(returned), Outcome::Ok, OpKind::TailRead(tail));
    }

    /// Records that a request about a topic is being sent.
    #[must_use]
    pub fn topic(&self, session: SessionId, at: SimTime, name: &str, ask: TopicAsk) -> OpId {
        let request = TopicRequest { name: name.to_owned(), ask, response: None, error: None };
        self.push(session, at, None, Outcome::Unknown, OpKind::Topic(request))
    }

    /// Records the result of [`Recorder::topic`].
    pub(crate) fn topic_answered(&self, op: OpId, at: SimTime, answer: Result<(), &ClientError>) {
        self.with(|inner| {
            let op = &mut inner.history.ops[usize::try_from(op.0).expect("ours")];
            op.returned = Some(at);
            op.outcome = answer.map_or_else(|error| outcome(error.outcome), |()| Outcome::Ok);
            if let OpKind::Topic(request) = &mut op.kind {
                request.error = answer.err().map(|error| error.code.name().to_owned());
            }
        });
    }

    /// Records the producer id that a producer without a transactional id got.
    pub fn producer_id(&self, session: SessionId, invoked: SimTime, returned: SimTime, producer: ProducerId) {
        let request = ProducerIdRequest { producer: Some(producer), error: None };
        let _ = self.push(session, invoked, Some(returned), Outcome::Ok, OpKind::ProducerId(request));
    }

    /// Records a response to a Metadata request.
    pub fn metadata(&self, session: SessionId, invoked: SimTime, returned: SimTime, response: &ReceivedMetadata) {
        self.with(|inner| {
            let ids = response.topics.iter().map(|(name, topic)| (name, topic_id(name, topic.id)));
            ids.for_each(|(name, id)| {
                if inner.topics.get(name) != Some(&id) {
                    inner.topics.insert(name.clone(), id);
                }
            });
        });
        let topics = response.topics.iter().map(|(name, topic)| (topic_id(name, topic.id), &topic.partitions));
        let partitions = topics.flat_map(|(topic, partitions)| {
            partitions.iter().filter_map(move |(index, known)| {
                let partition = partition_of(topic, *index);
                Some(PartitionRead { partition, leader_epoch: known.leader_epoch?, leader: known.leader })
            })
        });
        let partitions = self.with(|inner| inner.partition_lists.share(&Vec::from_iter(partitions)));
        let read = MetadataRead::new(broker(response.served_by), partitions);
        let _ = self.push(session, invoked, Some(returned), Outcome::Ok, OpKind::Metadata(read));
    }

    /// Records that a request about a configuration is being sent: to set a value, or to get it if `set` is `None`.
    #[must_use]
    pub fn config(&self, session: SessionId, at: SimTime, resource: String, key: &str, set: Option<String>) -> OpId {
        // The response will show which broker answered.
        let ask = set.map_or(ConfigAsk::Describe(NodeId(-1)), |value| ConfigAsk::Set(Some(value)));
        let request = ConfigRequest { resource, key: key.to_owned(), ask, response: None, error: None };
        self.push(session, at, None, Outcome::Unknown, OpKind::Config(request))
    }

    /// Records the result of [`Recorder::config`].
    pub(crate) fn config_answered(&self, op: OpId, at: SimTime, answer: Result<Option<TopicConfig>, ClientError>) {
        self.with(|inner| {
            let op = &mut inner.history.ops[usize::try_from(op.0).expect("ours")];
            op.returned = Some(at);
            op.outcome = answer.as_ref().map_or_else(|error| outcome(error.outcome), |_| Outcome::Ok);
            let OpKind::Config(request) = &mut op.kind else { return };
            match answer {
                Ok(Some(config)) => {
                    request.ask = ConfigAsk::Describe(broker(config.served_by));
                    request.response = config.value;
                }
                Ok(None) => {}
                Err(error) => request.error = Some(error.code.name().to_owned()),
            }
        });
    }

    /// Gives access to the periods in which consumers have polled.
    pub(crate) fn polling<T>(&self, act: impl FnOnce(&mut Vec<checker::PollingSpan>) -> T) -> T {
        self.with(|inner| act(&mut inner.polling))
    }

    pub(crate) fn note_member(&self, add: impl FnOnce(&mut MemberNotes)) {
        self.with(|inner| add(&mut inner.members));
    }

    /// Adds what the clients have reported besides their operations.
    pub fn complete(&self, context: checker::Context) -> checker::Context {
        let (polling, members) = self.with(|inner| (inner.polling.clone(), inner.members.clone()));
        let MemberNotes { slow_polls, skipped, kept_positions } = members;
        let mut context = checker::Context { polling, slow_polls, skipped, kept_positions, ..context };
        if context.ledger.is_none() {
            self.with(|inner| inner.generations.add_to(&mut context));
        }
        context
    }

    /// The number of acknowledged records and of records returned to consumers.
    #[must_use]
    pub fn counts(&self) -> (u64, u64) {
        self.with(|inner| (inner.acked, inner.read))
    }

    /// Takes the history. The operations of a session are in the order in which it did them.
    #[must_use]
    pub fn take(&self) -> History {
        self.with(|inner| {
            let mut history = std::mem::take(&mut inner.history);
            std::mem::take(&mut inner.repeated).insert_into(&mut history.ops);
            recreated::assign(&inner.attempts, &mut history.ops);
            history
        })
    }
}

/// Converts the outcome of a failed request.
#[must_use]
pub fn outcome(of: broker_client::Outcome) -> Outcome {
    match of {
        broker_client::Outcome::Definite => Outcome::Fail,
        broker_client::Outcome::Indeterminate => Outcome::Unknown,
    }
}

/// Converts an isolation level.
#[must_use]
pub fn isolation(level: broker_client::IsolationLevel) -> Isolation {
    match level {
        broker_client::IsolationLevel::ReadUncommitted => Isolation::ReadUncommitted,
        broker_client::IsolationLevel::ReadCommitted => Isolation::ReadCommitted,
    }
}

/// The start of the traffic. The cluster has booted by then, and all times in reports count from here.
pub const START: sim::SimTime = sim::SimTime::from_secs(10);

/// Converts simulated time to time since [`START`]; everything before it becomes zero.
#[must_use]
pub fn moment(at: sim::SimTime) -> SimTime {
    SimTime(at.0.saturating_sub(START.0))
}

/// Converts a record that was read.
#[must_use]
pub(crate) fn read_of(record: &broker_client::ConsumedRecord) -> Read {
    Read {
        offset: record.offset,
        value: record_id(record.value.as_deref(), &record.headers),
        digest: digest(
            record.key.as_deref(),
            record.value.as_deref(),
            record.timestamp,
            record.headers.iter().map(|header| (&header.key[..], header.value.as_deref())),
        ),
        leader_epoch: record.leader_epoch,
    }
}

/// Converts the result of one poll to one operation per partition, each with the time at which its fetch was sent. A consumer
/// fetches ahead, so a response can be much older than the poll that returns it.
#[must_use]
pub fn polls_of(
    polled: &broker_client::Polled,
    is_final: bool,
    seeked: &[broker_types::TopicPartition],
    asked: impl Fn(broker_types::MonoTime) -> SimTime,
) -> Vec<(SimTime, Poll)> {
    let mut polls = Vec::with_capacity(polled.facts.len());
    let mut used: LeanMap<&broker_types::TopicPartition, usize> = LeanMap::new();
    for facts in &polled.facts {
        let topic = topic_id(&facts.partition.topic, facts.topic_id);
        let mut records = Vec::with_capacity(facts.records);
        if facts.records > 0 {
            let skip = used.entry(&facts.partition).or_default();
            let of_partition = polled.records.iter().filter(|record| record.partition == facts.partition);
            records.extend(of_partition.skip(*skip).take(facts.records).map(read_of));
            *skip += facts.records;
        }
        let poll = Poll {
            partition: partition_of(topic, facts.partition.partition),
            position: facts.position_before,
            next_position: facts.position_after,
            records,
            high_watermark: facts.high_watermark,
            last_stable: facts.last_stable_offset,
            log_start: facts.log_start,
            leader_epoch: facts.leader_epoch,
            broker: NodeId(facts.served_by.0),
            isolation: isolation(facts.isolation),
            is_final,
            after_seek: seeked.contains(&facts.partition),
            is_from_follower: facts.is_from_follower,
        };
        polls.push((asked(facts.asked_at), poll));
    }
    polls
}

/// The id of a topic in the history. If the cluster has no topic ids, it follows from the name.
pub(crate) fn topic_id(name: &TopicName, reported: Option<TopicId>) -> TopicId {
    reported.unwrap_or_else(|| wire::id_of_name(name.as_str()))
}

/// The broker that answered. Clients give bootstrap servers negative ids: -1 is broker 1.
fn broker(served_by: NodeId) -> NodeId {
    NodeId(served_by.0.abs())
}

fn partition_of(topic: TopicId, partition: i32) -> TopicIdPartition {
    TopicIdPartition { topic, partition }
}
