//! The consumer: assigned partitions, seek and poll.
//!
//! A consumer has no task of its own. [`Consumer::poll`] does the work while it is awaited, and leaves the next fetches
//! in flight when it returns, so that the brokers work at the same time as the application. A poll can be dropped
//! without losing records. [`machine::Machine`] makes the decisions.

mod fetched;
pub(crate) mod group;
mod machine;
mod session;
#[cfg(test)]
mod tests;

use crate::backoff::Backoff;
use crate::client::Client;
use crate::connection::{Answer, CallError, Lane, Readiness, Reply};
use crate::metadata_cache::{MetadataCache, NodeAddress};
use crate::signal::{Alarm, lock};
use broker_types::lean::LeanMap;
use broker_types::observation::Wait;
use broker_types::{ErrorCode, LeaderEpoch, MonoTime, NodeId, Offset, ProducerId, TopicId, TopicPartition};
use broker_wire::messages::convert::{
    from_broker_id, from_error_code, from_leader_epoch, from_offset, from_uuid, text, to_leader_epoch,
    to_optional_uuid, to_topic_name,
};
use broker_wire::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use broker_wire::messages::list_offsets_request::ListOffsetsPartition;
use broker_wire::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use broker_wire::messages::{
    ApiKey, BrokerId as WireBrokerId, FetchRequest, FetchResponse, ListOffsetsRequest, OffsetForLeaderEpochRequest,
    Request, Response,
};
use broker_wire::record_batch::RecordHeader;
use bytes::Bytes;
use fetched::Aborted;
use group::{CommittedPartition, OffsetAndMetadata};
use machine::{FetchAnswer, FetchPart, Leader, Machine, Output, View};
use session::Session;
use std::ops::ControlFlow;
use std::time::Duration;

/// `isolation.level`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub enum IsolationLevel {
    /// Reads up to the high watermark.
    #[default]
    ReadUncommitted,
    /// Reads up to the last stable offset, without aborted transactions.
    ReadCommitted,
}

/// `auto.offset.reset`: the position for a partition without one, or with one that is not in the log.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub enum AutoOffsetReset {
    /// The start of the log.
    Earliest,
    /// The end of the log.
    #[default]
    Latest,
    /// No position. A [`ConsumerEvent::Failed`] reports it, and the application must seek.
    None,
}

/// The configuration of a consumer. Names, meanings and defaults are those of Kafka.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConsumerConfig {
    /// `isolation.level`.
    pub isolation: IsolationLevel,
    /// `auto.offset.reset`.
    pub auto_offset_reset: AutoOffsetReset,
    /// `fetch.min.bytes`.
    pub fetch_min_bytes: i32,
    /// `fetch.max.bytes`.
    pub fetch_max_bytes: i32,
    /// `max.partition.fetch.bytes`.
    pub max_partition_fetch_bytes: i32,
    /// `fetch.max.wait.ms`.
    pub fetch_max_wait: Duration,
    /// `max.poll.records`.
    pub max_poll_records: usize,
    /// `client.rack`. Empty for none.
    pub client_rack: String,
    /// Whether fetches list only the partitions that have changed (KIP-227). Unlike in Kafka, it is off by default.
    pub fetch_sessions: bool,
    /// Whether other partitions are fetched while records wait for a poll. Java's consumer does not do that.
    pub fetches_ahead: bool,
}

impl Default for ConsumerConfig {
    fn default() -> Self {
        ConsumerConfig {
            isolation: IsolationLevel::ReadUncommitted,
            auto_offset_reset: AutoOffsetReset::Latest,
            fetch_min_bytes: 1,
            fetch_max_bytes: 50 * 1024 * 1024,
            max_partition_fetch_bytes: 1024 * 1024,
            fetch_max_wait: Duration::from_millis(500),
            max_poll_records: 500,
            client_rack: String::new(),
            fetch_sessions: false,
            fetches_ahead: true,
        }
    }
}

/// A record that was read. Its key, value and headers are slices of the fetch response and keep all of it in memory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConsumedRecord {
    /// The partition.
    pub partition: TopicPartition,
    /// The topic id, if the broker supports it.
    pub topic_id: Option<TopicId>,
    /// The offset.
    pub offset: Offset,
    /// The epoch of the leader that appended the record.
    pub leader_epoch: Option<LeaderEpoch>,
    /// Milliseconds since the Unix epoch: the producer's time, or the broker's with LogAppendTime.
    pub timestamp: i64,
    /// The key.
    pub key: Option<Bytes>,
    /// The value. `None` is a tombstone.
    pub value: Option<Bytes>,
    /// The headers, in order.
    pub headers: Vec<RecordHeader>,
}

/// The facts of one fetch of one partition, as evidence for checks of the broker and the client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FetchFacts {
    /// The partition.
    pub partition: TopicPartition,
    /// The topic id in the request.
    pub topic_id: Option<TopicId>,
    /// The position before this poll returned records of the fetch.
    pub position_before: Offset,
    /// The position after it. Every offset between the two was returned or is invisible: a control batch, an aborted
    /// transaction, or removed by compaction.
    pub position_after: Offset,
    /// The offset in the request. A fetch that is read in several polls has several facts with the same offset.
    pub fetched_from: Offset,
    /// The high watermark of the replica that responded, exclusive.
    pub high_watermark: Option<Offset>,
    /// Its last stable offset, exclusive.
    pub last_stable_offset: Option<Offset>,
    /// Its log start offset.
    pub log_start: Option<Offset>,
    /// The leader epoch in the request.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The broker that responded.
    pub served_by: NodeId,
    /// The leader had sent the consumer to that broker, whose high watermark may be behind (KIP-392).
    pub is_from_follower: bool,
    /// When the request was sent, on this client's monotonic clock. The response is at least as new.
    pub asked_at: MonoTime,
    /// The number of records that this poll returned.
    pub records: usize,
    /// The isolation level of the request.
    pub isolation: IsolationLevel,
}

/// An error while reading a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConsumerError {
    /// The partition.
    pub partition: TopicPartition,
    /// Kafka's error code. CORRUPT_MESSAGE if a batch fails its CRC.
    pub code: ErrorCode,
    /// The position, if there was one.
    pub offset: Option<Offset>,
}

/// A change of a position that was not caused by reading.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ConsumerEvent {
    /// The position was looked up: at the start, after a seek to an end, or because `from` is not in the log.
    Positioned {
        /// The partition.
        partition: TopicPartition,
        /// The lost position.
        from: Option<Offset>,
        /// The new position.
        to: Offset,
    },
    /// The log of a new leader ends before the position. The records in between are gone (KIP-320).
    Truncated {
        /// The partition.
        partition: TopicPartition,
        /// The old position.
        from: Offset,
        /// The new position. `None` if the leader has no common epoch, so that the reset policy applies.
        to: Option<Offset>,
    },
    /// The topic was deleted and created again. As in Kafka's client, the position stays, so the records below it are not read.
    TopicReplaced {
        /// The partition of the new topic.
        partition: broker_types::TopicIdPartition,
        /// The position in the old topic.
        position: Offset,
    },
    /// An error that is not temporary. The consumer retries anyway.
    Failed(ConsumerError),
}

/// The result of a poll.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Polled {
    /// The records. Within a partition, offsets ascend.
    pub records: Vec<ConsumedRecord>,
    /// The facts of the fetches with these records, and of the empty fetches since the last poll.
    pub facts: Vec<FetchFacts>,
    /// The changes of positions since the last poll and before `records`, in order, and errors. A seek drops the
    /// earlier events of its partition.
    pub events: Vec<ConsumerEvent>,
}

/// Reads assigned partitions.
pub struct Consumer {
    client: Client,
    lane: Lane,
    config: ConsumerConfig,
    machine: Machine,
    asked: LeanMap<u64, Asked>,
    alarm: Alarm,
    sessions: LeanMap<NodeId, Session>,
    /// The first partition of the last fetch to each node that could not have returned records of all its partitions.
    turns: LeanMap<NodeId, TopicPartition>,
    /// A batch was larger than `max.partition.fetch.bytes`. Only the first partition of a response gets such a batch.
    has_large_batches: bool,
    /// When the last poll returned, unless the next one has begun.
    returned_at: Option<MonoTime>,
}

/// A request in flight, needed to read its response.
enum Asked {
    Fetch(NodeId, Vec<FetchPart>),
    /// With the leader epoch in the request.
    Offset(Option<LeaderEpoch>),
    /// With the leader epoch in the request.
    EpochEnd(Option<LeaderEpoch>),
}

impl Consumer {
    /// Creates a consumer with its own connections.
    #[must_use]
    pub fn new(client: &Client, config: ConsumerConfig) -> Consumer {
        let core = &client.core;
        let rng = core.env.entropy("client/consumer/backoff");
        let backoff = Backoff::new(core.config.retry_backoff, core.config.retry_backoff_max, rng);
        let max_batch = core.config.max_response_bytes.saturating_mul(4);
        let machine = Machine::new(config.clone(), backoff, max_batch, &core.config);
        let lane = core.new_lane(core.config.request_timeout);
        core.listen(&lane.inbox);
        let alarm = Alarm::new(&*core.env);
        Consumer {
            client: client.clone(),
            lane,
            config,
            machine,
            asked: LeanMap::new(),
            alarm,
            sessions: LeanMap::new(),
            turns: LeanMap::new(),
            has_large_batches: false,
            returned_at: None,
        }
    }

    /// Replaces the assigned partitions. Partitions that were already assigned keep their position.
    pub fn assign(&mut self, partitions: &[TopicPartition]) {
        for partition in partitions {
            self.client.core.want(&partition.topic);
        }
        self.machine.assign(partitions);
    }

    /// Sets the position to `offset`. Returns `false` if the partition is not assigned.
    pub fn seek(&mut self, partition: &TopicPartition, offset: Offset) -> bool {
        self.machine.seek(partition, offset)
    }

    /// Sets the position to the start of the log. Returns `false` if the partition is not assigned.
    pub fn seek_to_beginning(&mut self, partition: &TopicPartition) -> bool {
        self.machine.seek_to(partition, -2)
    }

    /// Sets the position to the end of the log. Returns `false` if the partition is not assigned.
    pub fn seek_to_end(&mut self, partition: &TopicPartition) -> bool {
        self.machine.seek_to(partition, -1)
    }

    /// Stops to fetch and return records of a partition. Returns `false` if it is not assigned.
    pub fn pause(&mut self, partition: &TopicPartition) -> bool {
        self.machine.set_paused(partition, true)
    }

    /// Continues after [`Consumer::pause`], at the same position. Returns `false` if the partition is not assigned.
    pub fn resume(&mut self, partition: &TopicPartition) -> bool {
        self.machine.set_paused(partition, false)
    }

    /// The assigned partitions.
    #[must_use]
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.machine.assignment()
    }

    /// The position as a group commits it. `None` while it is unknown.
    fn committable(&self, partition: &TopicPartition) -> Option<CommittedPartition> {
        let (topic_id, offset, leader_epoch) = self.machine.committable(partition)?;
        let committed = OffsetAndMetadata { offset, leader_epoch, metadata: None };
        Some(CommittedPartition { partition: partition.clone(), topic_id, committed, error: None })
    }

    /// The offset of the next record. `None` while it is unknown.
    #[must_use]
    pub fn position(&self, partition: &TopicPartition) -> Option<Offset> {
        self.machine.position(partition)
    }

    /// Waits for records or events until `max_wait` has passed. Returns at most `max.poll.records` records.
    pub async fn poll(&mut self, max_wait: Duration) -> Polled {
        let deadline = self.client.core.env.mono() + max_wait;
        loop {
            match self.advance(deadline) {
                ControlFlow::Break(polled) => return polled,
                ControlFlow::Continue(wakeup) => self.wait(deadline.min(wakeup)).await,
            }
        }
    }

    /// Does the work that is possible without waiting. Returns the result of the poll, or the time of the next work.
    fn advance(&mut self, deadline: MonoTime) -> ControlFlow<Polled, MonoTime> {
        let env = self.client.core.env.clone();
        if self.returned_at.take().is_some_and(|at| env.mono().since(at) >= Wait::SHORTEST) {
            self.machine.interrupt_waits();
        }
        loop {
            let wakeup = self.work(env.mono());
            let now = env.mono();
            self.report_waits(now);
            if !self.machine.has_something() && now < deadline {
                return ControlFlow::Continue(wakeup);
            }
            let polled = self.machine.take(now, self.config.max_poll_records);
            // The next fetch runs while the application works.
            self.work(now);
            // Batches without visible records only move the position.
            if !polled.records.is_empty() || !polled.events.is_empty() || now >= deadline {
                self.returned_at = Some(now);
                return ControlFlow::Break(polled);
            }
            self.machine.give_back(polled);
        }
    }

    fn report_waits(&mut self, now: MonoTime) {
        let core = &self.client.core;
        let cache = lock(&core.metadata);
        let view = ClusterView { cache: &cache, lane: &self.lane, retry_at: MonoTime::NEVER };
        self.machine.report_waits(now, &view, &|wait| core.report_wait(wait));
    }

    /// Waits for a response or other work until `until`.
    async fn wait(&mut self, until: MonoTime) {
        self.alarm.or_signal(&self.lane.inbox.signal, until).await;
    }

    /// Handles responses and sends requests. Returns the time of the next work.
    fn work(&mut self, now: MonoTime) -> MonoTime {
        let mut out = Vec::new();
        if self.lane.inbox.take_went_down() {
            self.client.core.refresh_soon();
        }
        while let Some((token, answer)) = self.lane.inbox.next() {
            self.answered(now, token, answer, &mut out);
        }
        let mut retry_at = MonoTime::NEVER;
        loop {
            {
                let cache = lock(&self.client.core.metadata);
                let mut view = ClusterView { cache: &cache, lane: &self.lane, retry_at: MonoTime::NEVER };
                self.machine.poll(now, &mut view, &mut out);
                retry_at = retry_at.min(view.retry_at);
            }
            if out.is_empty() {
                return retry_at.min(self.machine.wakeup(now));
            }
            let mut refresh = false;
            for output in std::mem::take(&mut out) {
                match output {
                    Output::RefreshMetadata => refresh = true,
                    ask => {
                        if let Err((token, error)) = self.ask(ask) {
                            self.answered(now, token, Err(error), &mut out);
                        }
                    }
                }
            }
            if refresh {
                self.client.core.refresh_soon();
                if out.is_empty() {
                    return retry_at.min(self.machine.wakeup(now));
                }
            }
        }
    }

    fn answered(&mut self, now: MonoTime, token: u64, answer: Answer, out: &mut Vec<Output>) {
        match self.asked.remove(&token) {
            None => {}
            Some(Asked::Fetch(node, parts)) => {
                let answer = answer.and_then(|response| match response {
                    Response::Fetch(response) => self.read_fetch(node, &parts, response),
                    _ => Err(CallError::Malformed),
                });
                if answer.is_err()
                    && let Some(session) = self.sessions.get_mut(&node)
                {
                    session.restart();
                }
                self.machine.fetched(now, token, answer, out);
            }
            Some(Asked::Offset(current)) => {
                let answer = answer.and_then(|response| match response {
                    Response::ListOffsets(response) => {
                        let part = response.topics.first().and_then(|topic| topic.partitions.first());
                        let part = part.ok_or(CallError::Malformed)?;
                        Ok((part.error, part.offset, part.leader_epoch))
                    }
                    _ => Err(CallError::Malformed),
                });
                self.machine.listed(now, token, current, answer, out);
            }
            Some(Asked::EpochEnd(current)) => {
                let answer = answer.and_then(|response| match response {
                    Response::OffsetForLeaderEpoch(response) => {
                        let part = response.topics.first().and_then(|topic| topic.partitions.first());
                        let part = part.ok_or(CallError::Malformed)?;
                        let error = from_error_code(part.error_code);
                        Ok((error, from_leader_epoch(part.leader_epoch), from_offset(part.end_offset)))
                    }
                    _ => Err(CallError::Malformed),
                });
                self.machine.epoch_end(now, token, current, answer, out);
            }
        }
    }

    /// Sends one request. On failure, returns its token for the machine.
    fn ask(&mut self, output: Output) -> Result<(), (u64, CallError)> {
        let (token, node) = match &output {
            Output::Fetch { token, node, .. }
            | Output::ListOffset { token, node, .. }
            | Output::EpochEnd { token, node, .. } => (*token, *node),
            Output::RefreshMetadata => return Ok(()),
        };
        let asked = match &output {
            Output::Fetch { parts, .. } => Asked::Fetch(node, parts.clone()),
            Output::EpochEnd { leader_epoch, .. } => Asked::EpochEnd(*leader_epoch),
            Output::ListOffset { leader_epoch, .. } => Asked::Offset(*leader_epoch),
            Output::RefreshMetadata => return Ok(()),
        };
        self.asked.insert(token, asked);
        let link = lock(&self.client.core.metadata).nodes().get(&node).map(|address| self.lane.link(node, address));
        let link = link.ok_or((token, CallError::NotSent))?;
        let (api, request) = match output {
            Output::Fetch { parts, .. } => (ApiKey::Fetch, self.fetch_request(node, parts)),
            Output::ListOffset { partition, timestamp, leader_epoch, .. } => {
                let part = ListOffsetsPartition {
                    partition: partition.partition,
                    current_leader_epoch: leader_epoch,
                    timestamp,
                };
                let body = ListOffsetsRequest::one(-1, self.config.isolation.wire(), partition.topic, part);
                (ApiKey::ListOffsets, Request::ListOffsets(body))
            }
            Output::EpochEnd { partition, leader_epoch, epoch, .. } => {
                let part = OffsetForLeaderPartition::default()
                    .with_partition(partition.partition)
                    .with_current_leader_epoch(to_leader_epoch(leader_epoch))
                    .with_leader_epoch(epoch.0);
                let topic = OffsetForLeaderTopic::default()
                    .with_topic(to_topic_name(&partition.topic))
                    .with_partitions(vec![part]);
                let body =
                    OffsetForLeaderEpochRequest::default().with_replica_id(WireBrokerId(-1)).with_topics(vec![topic]);
                (ApiKey::OffsetForLeaderEpoch, Request::OffsetForLeaderEpoch(body))
            }
            Output::RefreshMetadata => return Ok(()),
        };
        let failed = |error| (token, error);
        let mut version = link.version(api).map_err(failed)?;
        if let Request::Fetch(body) = &request
            && body.topics.iter().any(|topic| topic.topic_id.is_nil())
        {
            // From version 13, topics are identified only by id.
            version = version.min(12);
        }
        link.send(api, version, &request, Reply::Inbox(token)).map_err(failed)
    }

    fn fetch_request(&mut self, node: NodeId, mut parts: Vec<FetchPart>) -> Request {
        let mut body = FetchRequest::default();
        let count = parts.len().max(1);
        let is_tight =
            i64::from(self.config.fetch_max_bytes) / (count as i64) < self.config.max_partition_fetch_bytes.into();
        if is_tight || self.has_large_batches {
            // The first partitions can fill the response, so each comes first in turn (KIP-74). Counting the fetches is not
            // enough, because each one leaves out the partitions whose records are still buffered.
            let first = parts.partition_point(|part| Some(&part.partition) <= self.turns.get(&node));
            parts.rotate_left(first);
            self.turns.extend(parts.first().map(|part| (node, part.partition.clone())));
        }
        if self.config.fetch_sessions && parts.iter().all(|part| part.topic_id.is_some()) {
            let session = self.sessions.entry(node).or_default();
            let (changed, forgotten) = session.changes(&parts);
            let forgotten = forgotten.iter().map(|part| {
                ForgottenTopic::default()
                    .with_topic(to_topic_name(&part.partition.topic))
                    .with_topic_id(to_optional_uuid(part.topic_id))
                    .with_partitions(vec![part.partition.partition])
            });
            (body.session_id, body.session_epoch, body.forgotten_topics_data) =
                (session.id, session.epoch, forgotten.collect());
            parts = changed;
        }
        let mut topics: Vec<FetchTopic> = Vec::new();
        for part in parts {
            let name = to_topic_name(&part.partition.topic);
            let partition = FetchPartition::default()
                .with_partition(part.partition.partition)
                .with_current_leader_epoch(to_leader_epoch(part.leader_epoch))
                .with_fetch_offset(part.offset.0)
                .with_partition_max_bytes(self.config.max_partition_fetch_bytes);
            match topics.last_mut() {
                Some(topic) if topic.topic == name => topic.partitions.push(partition),
                _ => topics.push(
                    FetchTopic::default()
                        .with_topic(name)
                        .with_topic_id(to_optional_uuid(part.topic_id))
                        .with_partitions(vec![partition]),
                ),
            }
        }
        let body = body
            .with_max_wait_ms(i32::try_from(self.config.fetch_max_wait.as_millis()).unwrap_or(i32::MAX))
            .with_min_bytes(self.config.fetch_min_bytes)
            .with_max_bytes(self.config.fetch_max_bytes)
            .with_isolation_level(self.config.isolation.wire())
            .with_rack_id(text(&self.config.client_rack))
            .with_topics(topics);
        Request::Fetch(body)
    }

    fn read_fetch(
        &mut self,
        node: NodeId,
        asked: &[FetchPart],
        response: FetchResponse,
    ) -> Result<Vec<FetchAnswer>, CallError> {
        if !from_error_code(response.error_code).is_none() {
            return Err(CallError::Malformed);
        }
        let mut answers = Vec::new();
        let mut better = false;
        for topic in response.responses {
            let id = from_uuid(topic.topic_id);
            let is_of_topic = |asked: &&FetchPart| {
                asked.topic_id == Some(id) || topic.topic.0.as_str() == asked.partition.topic.as_str()
            };
            let of_topic = Vec::from_iter(asked.iter().filter(is_of_topic));
            for part in topic.partitions {
                // The machine lists the partitions in order.
                let found = of_topic.binary_search_by_key(&part.partition_index, |asked| asked.partition.partition);
                let Ok(found) = found.map(|index| of_topic[index]) else { continue };
                let mut knows_better_leader = false;
                if let (Some(leader), Some(epoch)) =
                    (from_broker_id(part.current_leader.leader_id), from_leader_epoch(part.current_leader.leader_epoch))
                {
                    let endpoint =
                        response.node_endpoints.iter().find(|node| node.node_id == part.current_leader.leader_id);
                    let endpoint = endpoint.and_then(|node| {
                        let port = u16::try_from(node.port).ok()?;
                        let rack = node.rack.as_ref().map(ToString::to_string);
                        Some(NodeAddress { host: node.host.to_string(), port, rack })
                    });
                    let asked = (&found.partition, found.topic_id);
                    knows_better_leader = lock(&self.client.core.metadata).merge_leader(asked, leader, epoch, endpoint);
                    better |= knows_better_leader;
                }
                let aborted = part.aborted_transactions.unwrap_or_default().into_iter().map(|aborted| Aborted {
                    first_offset: Offset(aborted.first_offset),
                    producer: ProducerId(aborted.producer_id.0),
                });
                let bytes = part.records.as_ref().map_or(0, |records| records.len());
                self.has_large_batches |= bytes as i64 > self.config.max_partition_fetch_bytes.into();
                answers.push(FetchAnswer {
                    partition: found.partition.clone(),
                    error: from_error_code(part.error_code),
                    high_watermark: from_offset(part.high_watermark),
                    last_stable_offset: from_offset(part.last_stable_offset),
                    log_start: from_offset(part.log_start_offset),
                    preferred_replica: from_broker_id(part.preferred_read_replica),
                    aborted: aborted.collect(),
                    records: part.records.unwrap_or_default(),
                    knows_better_leader,
                });
            }
        }
        if better {
            self.client.core.announce();
        }
        if let Some(session) = self.sessions.get_mut(&node) {
            session.complete(response.session_id, &mut answers);
        }
        Ok(answers)
    }
}

/// The cluster, as the machine needs it.
struct ClusterView<'a> {
    cache: &'a MetadataCache,
    lane: &'a Lane,
    /// The earliest time at which a failed link can be opened again.
    retry_at: MonoTime,
}

impl View for ClusterView<'_> {
    fn leader(&self, partition: &TopicPartition) -> Option<Leader> {
        let topic = self.cache.topic(&partition.topic)?;
        let known = topic.partitions.get(&partition.partition)?;
        let node = known.leader.filter(|node| self.cache.nodes().contains_key(node))?;
        Some(Leader { node, epoch: known.leader_epoch, topic_id: topic.id })
    }

    fn is_down(&mut self, node: NodeId) -> bool {
        let link = self.cache.nodes().get(&node).map(|address| self.lane.link(node, address));
        link.is_none_or(|link| matches!(link.readiness(), Readiness::DownUntil(_)))
    }

    fn is_ready(&mut self, node: NodeId) -> bool {
        let Some(address) = self.cache.nodes().get(&node) else { return false };
        match self.lane.link(node, address).readiness() {
            Readiness::Up => true,
            Readiness::Connecting => false,
            Readiness::DownUntil(at) => {
                self.retry_at = self.retry_at.min(at);
                false
            }
        }
    }
}
