//! Decides everything for a consumer: positions, fetches, resets and truncation.
//!
//! Without I/O and clock. The position of a partition is in one of three states:
//!
//! - **Unknown**: ListOffsets must look it up, because of the reset policy or a seek to an end.
//! - **Validating**: there is a new leader, and the position was reached under an older one. Before the next fetch,
//!   OffsetForLeaderEpoch checks whether the new leader's log still has the records that were read (KIP-320). If not,
//!   the log was truncated.
//! - **Fetching**.
//!
//! Each node has at most one fetch in flight, and a partition is fetched again only after its last fetch was read. The
//! buffered bytes are therefore limited by `max.partition.fetch.bytes` for each partition.

mod waits;

use super::fetched::{Aborted, Fetched, Step};
use super::{
    AutoOffsetReset, ConsumedRecord, ConsumerConfig, ConsumerError, ConsumerEvent, FetchFacts, IsolationLevel, Polled,
};
use crate::ClientConfig;
use crate::backoff::Backoff;
use crate::connection::CallError;
use broker_planted::{Bug, planted};
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, LeaderEpoch, MonoTime, NodeId, Offset, TopicId, TopicIdPartition, TopicPartition};
use bytes::Bytes;
use std::collections::VecDeque;
use std::time::Duration;

/// The maximum number of facts of empty fetches kept for the next poll. The oldest are dropped first.
const EMPTY_FACTS: usize = 256;
/// The maximum number of events kept for the next poll.
const EVENTS: usize = 256;

/// The cluster, as the machine needs it.
pub(super) trait View {
    fn leader(&self, partition: &TopicPartition) -> Option<Leader>;
    /// Whether a request can be sent to `node` now. If not, starts to connect.
    fn is_ready(&mut self, node: NodeId) -> bool;
    /// Whether `node` has left the cluster, or the last connection to it failed.
    fn is_down(&mut self, _node: NodeId) -> bool {
        false
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Leader {
    pub(super) node: NodeId,
    pub(super) epoch: Option<LeaderEpoch>,
    pub(super) topic_id: Option<TopicId>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Output {
    Fetch {
        token: u64,
        node: NodeId,
        parts: Vec<FetchPart>,
    },
    ListOffset {
        token: u64,
        node: NodeId,
        partition: TopicPartition,
        timestamp: i64,
        leader_epoch: Option<LeaderEpoch>,
    },
    EpochEnd {
        token: u64,
        node: NodeId,
        partition: TopicPartition,
        leader_epoch: Option<LeaderEpoch>,
        epoch: LeaderEpoch,
    },
    RefreshMetadata,
}

/// One partition of a fetch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct FetchPart {
    pub(super) partition: TopicPartition,
    pub(super) topic_id: Option<TopicId>,
    pub(super) offset: Offset,
    pub(super) leader_epoch: Option<LeaderEpoch>,
}

/// A fetch response for one partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct FetchAnswer {
    pub(super) partition: TopicPartition,
    pub(super) error: ErrorCode,
    pub(super) high_watermark: Option<Offset>,
    pub(super) last_stable_offset: Option<Offset>,
    pub(super) log_start: Option<Offset>,
    pub(super) preferred_replica: Option<NodeId>,
    pub(super) aborted: Vec<Aborted>,
    pub(super) records: Bytes,
    /// The response had a newer leader, which is now in the cache.
    pub(super) knows_better_leader: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Cursor {
    offset: Offset,
    /// The leader epoch of the record before `offset`, if it was read or came with the offset.
    record_epoch: Option<LeaderEpoch>,
    /// The latest leader epoch in which `offset` was valid.
    leader_epoch: Option<LeaderEpoch>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Position {
    /// `from` is the lost position, `timestamp` is the value for ListOffsets.
    Unknown {
        from: Option<Offset>,
        timestamp: i64,
    },
    Validating(Cursor),
    Fetching(Cursor),
}

struct Assigned {
    position: Position,
    topic_id: Option<TopicId>,
    buffered: Option<Buffered>,
    /// The token of the request in flight for this partition.
    asked: Option<u64>,
    not_before: MonoTime,
    /// The number of failures in a row.
    failures: u32,
    /// The replica to fetch from instead of the leader, and until when (KIP-392).
    preferred: Option<(NodeId, MonoTime)>,
    /// Neither fetched nor returned, also if it is buffered.
    is_paused: bool,
    wait: waits::PartitionWait,
}

/// A fetch that is being read, with the facts from its response.
struct Buffered {
    fetched: Fetched,
    facts: FetchFacts,
}

struct Asked {
    node: NodeId,
    at: MonoTime,
    parts: Vec<FetchPart>,
}

/// Decides for one consumer.
pub(super) struct Machine {
    config: ConsumerConfig,
    partitions: LeanMap<TopicPartition, Assigned>,
    /// The fetches in flight.
    fetches: LeanMap<u64, Asked>,
    /// The offset and epoch lookups in flight.
    lookups: LeanMap<u64, TopicPartition>,
    next_token: u64,
    backoff: Backoff,
    facts: VecDeque<FetchFacts>,
    events: VecDeque<ConsumerEvent>,
    /// The partition to read first in the next poll, so that each has its turn.
    turn: Option<TopicPartition>,
    max_batch_bytes: usize,
    preferred_for: Duration,
    request_timeout: Duration,
    /// When a fetch last brought records, and when the waits of the partitions were last examined.
    served_at: MonoTime,
    examined_at: MonoTime,
}

impl Machine {
    pub(super) fn new(config: ConsumerConfig, backoff: Backoff, max_batch_bytes: usize, client: &ClientConfig) -> Self {
        Machine {
            config,
            partitions: LeanMap::new(),
            fetches: LeanMap::new(),
            lookups: LeanMap::new(),
            next_token: 0,
            backoff,
            facts: VecDeque::new(),
            events: VecDeque::new(),
            turn: None,
            max_batch_bytes,
            preferred_for: client.metadata_max_age,
            request_timeout: client.request_timeout,
            served_at: MonoTime(0),
            examined_at: MonoTime(0),
        }
    }

    /// Replaces the assigned partitions. Partitions that stay keep their position.
    pub(super) fn assign(&mut self, partitions: &[TopicPartition]) {
        self.partitions.retain(|partition, _| partitions.contains(partition));
        // Without a reset policy, the caller must choose the first offset. Like Kafka's client, this one then fails,
        // with an event, until there is a seek.
        let timestamp = self.config.auto_offset_reset.timestamp().unwrap_or(NO_POLICY);
        for partition in partitions {
            self.partitions.entry(partition.clone()).or_insert_with(|| Assigned {
                position: Position::Unknown { from: None, timestamp },
                topic_id: None,
                buffered: None,
                asked: None,
                not_before: MonoTime(0),
                failures: 0,
                preferred: None,
                is_paused: false,
                wait: waits::PartitionWait::default(),
            });
        }
    }

    pub(super) fn assignment(&self) -> Vec<TopicPartition> {
        self.partitions.keys().cloned().collect()
    }

    pub(super) fn set_paused(&mut self, partition: &TopicPartition, is_paused: bool) -> bool {
        let assigned = self.partitions.get_mut(partition);
        assigned.map(|assigned| assigned.is_paused = is_paused).is_some()
    }

    /// Sets the topic that a new partition belongs to. Without it, a position could pass to a later topic of the same name.
    pub(super) fn set_topic(&mut self, partition: &TopicPartition, id: Option<TopicId>) {
        if let Some(assigned) = self.partitions.get_mut(partition) {
            assigned.topic_id = id;
        }
    }

    /// Continues at a committed offset. `epoch` is the leader epoch of the record before it, if it was committed.
    pub(super) fn start_at(&mut self, partition: &TopicPartition, offset: Offset, epoch: Option<LeaderEpoch>) {
        let cursor = Cursor { offset, record_epoch: epoch, leader_epoch: epoch };
        self.set_position(partition, Position::Fetching(cursor));
    }

    /// The topic id, the position, and the leader epoch of the record before it.
    pub(super) fn committable(
        &self,
        partition: &TopicPartition,
    ) -> Option<(Option<TopicId>, Offset, Option<LeaderEpoch>)> {
        let assigned = self.partitions.get(partition)?;
        match assigned.position {
            Position::Unknown { .. } => None,
            // Without any metadata, a position with an epoch is the committed one. By name, it could reach a new topic of that name.
            Position::Validating(cursor) | Position::Fetching(cursor)
                if assigned.topic_id.is_none() && cursor.record_epoch.is_some() =>
            {
                None
            }
            Position::Validating(cursor) | Position::Fetching(cursor) => {
                Some((assigned.topic_id, cursor.offset, cursor.record_epoch))
            }
        }
    }

    pub(super) fn seek(&mut self, partition: &TopicPartition, offset: Offset) -> bool {
        self.set_position(partition, Position::Fetching(Cursor { offset, record_epoch: None, leader_epoch: None }))
    }

    pub(super) fn seek_to(&mut self, partition: &TopicPartition, timestamp: i64) -> bool {
        self.set_position(partition, Position::Unknown { from: None, timestamp })
    }

    fn set_position(&mut self, partition: &TopicPartition, position: Position) -> bool {
        let Some(assigned) = self.partitions.get_mut(partition) else { return false };
        assigned.position = position;
        assigned.buffered = None;
        assigned.failures = 0;
        assigned.not_before = MonoTime(0);
        // Requests in flight belong to the old position, and their responses are ignored. Unreported events of the old
        // position are dropped too.
        assigned.asked = None;
        self.events.retain(|event| match event {
            ConsumerEvent::Positioned { partition: of, .. } | ConsumerEvent::Truncated { partition: of, .. } => {
                of != partition
            }
            ConsumerEvent::TopicReplaced { .. } | ConsumerEvent::Failed(_) => true,
        });
        true
    }

    pub(super) fn position(&self, partition: &TopicPartition) -> Option<Offset> {
        match self.partitions.get(partition)?.position {
            Position::Unknown { .. } => None,
            Position::Validating(cursor) | Position::Fetching(cursor) => Some(cursor.offset),
        }
    }

    /// Appends the requests that can be sent now.
    pub(super) fn poll(&mut self, now: MonoTime, view: &mut dyn View, out: &mut Vec<Output>) {
        let mut fetches: LeanMap<NodeId, Vec<FetchPart>> = LeanMap::new();
        let may_fetch = self.config.fetches_ahead || !self.has_something();
        let mut refresh = false;
        for (name, assigned) in &mut self.partitions {
            if assigned.asked.is_some() || assigned.buffered.is_some() || assigned.not_before > now {
                continue;
            }
            let Some(leader) = view.leader(name) else {
                refresh = true;
                continue;
            };
            if assigned.topic_id != leader.topic_id {
                // This is a new topic with the same name. The epochs of the old one are meaningless in it.
                if assigned.topic_id.is_some()
                    && let Position::Validating(cursor) | Position::Fetching(cursor) = &mut assigned.position
                {
                    (cursor.record_epoch, cursor.leader_epoch) = (None, None);
                    // Kafka's client keeps the offset, and so can skip the first records of the new topic.
                    let reset = self.config.auto_offset_reset;
                    assigned.position = match reset.timestamp().filter(|_| reset == super::AutoOffsetReset::Earliest) {
                        Some(timestamp) => Position::Unknown { from: Some(cursor.offset), timestamp },
                        None => {
                            if let Some(topic) = leader.topic_id {
                                let partition = TopicIdPartition { topic, partition: name.partition };
                                note(
                                    &mut self.events,
                                    ConsumerEvent::TopicReplaced { partition, position: cursor.offset },
                                );
                            }
                            Position::Fetching(*cursor)
                        }
                    };
                }
                assigned.topic_id = leader.topic_id;
            }
            if let Position::Fetching(cursor) = &mut assigned.position
                && cursor.leader_epoch != leader.epoch
            {
                // The position was reached under a later leader. This one may find it out of range, and cause a reset (KIP-320).
                if leader.epoch.is_some() && leader.epoch < cursor.record_epoch {
                    refresh = true;
                    continue;
                }
                if cursor.record_epoch.is_some() && planted(Bug::S01) {
                    (cursor.leader_epoch, cursor.record_epoch) = (leader.epoch, None);
                } else if cursor.record_epoch.is_some() && leader.epoch.is_some() && cursor.leader_epoch < leader.epoch
                {
                    assigned.position = Position::Validating(*cursor);
                } else {
                    cursor.leader_epoch = leader.epoch;
                }
            }
            match assigned.position {
                Position::Unknown { timestamp: NO_POLICY, .. } => {
                    let error =
                        ConsumerError { partition: name.clone(), code: ErrorCode::OffsetOutOfRange, offset: None };
                    note(&mut self.events, ConsumerEvent::Failed(error));
                    assigned.not_before = MonoTime::NEVER;
                }
                Position::Unknown { timestamp, .. } if view.is_ready(leader.node) => {
                    let token = next(&mut self.next_token);
                    assigned.asked = Some(token);
                    self.lookups.insert(token, name.clone());
                    let (node, leader_epoch) = (leader.node, leader.epoch);
                    assigned.wait.asked(node, "ListOffsets");
                    out.push(Output::ListOffset { token, node, partition: name.clone(), timestamp, leader_epoch });
                }
                Position::Validating(cursor) if view.is_ready(leader.node) => {
                    let token = next(&mut self.next_token);
                    assigned.asked = Some(token);
                    self.lookups.insert(token, name.clone());
                    let epoch = cursor.record_epoch.unwrap_or_default();
                    let (node, leader_epoch) = (leader.node, leader.epoch);
                    assigned.wait.asked(node, "OffsetForLeaderEpoch");
                    out.push(Output::EpochEnd { token, node, partition: name.clone(), leader_epoch, epoch });
                }
                Position::Fetching(cursor) if may_fetch && !assigned.is_paused => {
                    assigned.preferred.take_if(|(_, until)| *until <= now);
                    // The leader can name a replica that has restarted since our metadata, and would name it again.
                    refresh |= assigned.preferred.take_if(|(node, _)| view.is_down(*node)).is_some();
                    let node = assigned.preferred.map_or(leader.node, |(node, _)| node);
                    let busy = self.fetches.values().any(|asked| asked.node == node);
                    if !busy && view.is_ready(node) {
                        fetches.entry(node).or_default().push(FetchPart {
                            partition: name.clone(),
                            topic_id: leader.topic_id,
                            offset: cursor.offset,
                            leader_epoch: cursor.leader_epoch,
                        });
                    }
                }
                _ => {}
            }
        }
        for (node, parts) in fetches {
            let token = next(&mut self.next_token);
            for part in &parts {
                let assigned = self.partitions.get_mut(&part.partition).expect("it was just looked at");
                assigned.asked = Some(token);
                assigned.wait.asked(node, "Fetch");
            }
            self.fetches.insert(token, Asked { node, at: now, parts: parts.clone() });
            out.push(Output::Fetch { token, node, parts });
        }
        if refresh {
            out.push(Output::RefreshMetadata);
        }
    }

    /// The next time at which [`Machine::poll`] has work.
    pub(super) fn wakeup(&self, now: MonoTime) -> MonoTime {
        let waiting =
            self.partitions.values().filter(|assigned| assigned.asked.is_none() && assigned.buffered.is_none());
        waiting.map(|assigned| assigned.not_before).filter(|at| *at > now).min().unwrap_or(MonoTime::NEVER)
    }

    /// Handles the result of a fetch.
    pub(super) fn fetched(
        &mut self,
        now: MonoTime,
        token: u64,
        answer: Result<Vec<FetchAnswer>, CallError>,
        out: &mut Vec<Output>,
    ) {
        let Some(asked) = self.fetches.remove(&token) else { return };
        let failure = answer.as_ref().err().copied();
        let mut answers = answer.unwrap_or_default();
        for part in &asked.parts {
            let Some(assigned) = self.partitions.get_mut(&part.partition) else { continue };
            if assigned.asked != Some(token) {
                continue;
            }
            assigned.asked = None;
            let response = answers
                .iter()
                .position(|response| response.partition == part.partition)
                .map(|at| answers.swap_remove(at));
            match response {
                Some(response) => self.fetched_part(now, &asked, part, response, out),
                None => {
                    assigned.not_before = now + self.backoff.delay(assigned.failures);
                    assigned.failures += 1;
                    assigned.preferred = None;
                    if let Some(error) = failure {
                        assigned.wait.failed(Err(error), self.request_timeout);
                        out.push(Output::RefreshMetadata);
                    }
                }
            }
        }
    }

    fn fetched_part(
        &mut self,
        now: MonoTime,
        asked: &Asked,
        part: &FetchPart,
        response: FetchAnswer,
        out: &mut Vec<Output>,
    ) {
        let name = &part.partition;
        let Some(assigned) = self.partitions.get_mut(name) else { return };
        assigned.wait.fetched(&response, self.config.isolation);
        if !response.records.is_empty() {
            self.served_at = now;
        }
        let facts = FetchFacts {
            partition: name.clone(),
            topic_id: part.topic_id,
            position_before: part.offset,
            position_after: part.offset,
            fetched_from: part.offset,
            high_watermark: response.high_watermark,
            last_stable_offset: response.last_stable_offset,
            log_start: response.log_start,
            leader_epoch: part.leader_epoch,
            served_by: asked.node,
            is_from_follower: assigned.preferred.is_some_and(|(node, _)| node == asked.node),
            asked_at: asked.at,
            records: 0,
            isolation: self.config.isolation,
        };
        if response.error.is_none() {
            assigned.failures = 0;
            if let Some(replica) = response.preferred_replica {
                assigned.preferred = Some((replica, now + self.preferred_for));
            }
            match Fetched::new(response.records, self.config.isolation, response.aborted, self.max_batch_bytes) {
                Ok(fetched) if fetched.is_empty() => {
                    if self.facts.len() == EMPTY_FACTS {
                        self.facts.pop_front();
                    }
                    self.facts.push_back(facts);
                }
                Ok(fetched) => assigned.buffered = Some(Buffered { fetched, facts }),
                Err(code) => {
                    let error = ConsumerError { partition: name.clone(), code, offset: Some(part.offset) };
                    note(&mut self.events, ConsumerEvent::Failed(error));
                    assigned.not_before = now + self.backoff.delay(assigned.failures);
                    assigned.failures += 1;
                }
            }
            return;
        }
        let wait = if response.knows_better_leader { Duration::ZERO } else { self.backoff.delay(assigned.failures) };
        assigned.not_before = now + wait;
        assigned.failures += 1;
        let on_leader = assigned.preferred.take().is_none_or(|(preferred, _)| preferred != asked.node);
        if response.error == ErrorCode::OffsetOutOfRange {
            if on_leader {
                match self.config.auto_offset_reset.timestamp() {
                    Some(timestamp) => {
                        assigned.position = Position::Unknown { from: Some(part.offset), timestamp };
                        assigned.not_before = now;
                    }
                    None => {
                        let code = response.error;
                        let error = ConsumerError { partition: name.clone(), code, offset: Some(part.offset) };
                        note(&mut self.events, ConsumerEvent::Failed(error));
                    }
                }
            }
        } else {
            report_error(&mut self.events, name, response.error, Some(part.offset), out);
        }
    }

    /// Handles the result of a ListOffsets request. `current` is the leader epoch in the request.
    pub(super) fn listed(
        &mut self,
        now: MonoTime,
        token: u64,
        current: Option<LeaderEpoch>,
        answer: Result<(ErrorCode, Option<Offset>, Option<LeaderEpoch>), CallError>,
        out: &mut Vec<Output>,
    ) {
        let Some((name, assigned)) = finish_lookup(&mut self.lookups, &mut self.partitions, token) else { return };
        let Position::Unknown { from, .. } = assigned.position else { return };
        match answer {
            Ok((ErrorCode::None, Some(offset), record_epoch)) => {
                assigned.failures = 0;
                // The leader of this epoch returned the offset, so that it is valid in the epoch.
                assigned.position = Position::Fetching(Cursor { offset, record_epoch, leader_epoch: current });
                note(&mut self.events, ConsumerEvent::Positioned { partition: name, from, to: offset });
            }
            other => {
                assigned.not_before = now + self.backoff.delay(assigned.failures);
                assigned.failures += 1;
                assigned.wait.failed(other.map(|(code, ..)| code), self.request_timeout);
                match other {
                    Ok((code, ..)) if !code.is_none() => report_error(&mut self.events, &name, code, from, out),
                    Ok(_) => {}
                    Err(_) => out.push(Output::RefreshMetadata),
                }
            }
        }
    }

    /// Handles the result of an OffsetForLeaderEpoch request: the largest epoch up to the requested one, and its end.
    /// `current` is the leader epoch in the request.
    pub(super) fn epoch_end(
        &mut self,
        now: MonoTime,
        token: u64,
        current: Option<LeaderEpoch>,
        answer: Result<(ErrorCode, Option<LeaderEpoch>, Option<Offset>), CallError>,
        out: &mut Vec<Output>,
    ) {
        let Some((name, assigned)) = finish_lookup(&mut self.lookups, &mut self.partitions, token) else { return };
        let Position::Validating(cursor) = assigned.position else { return };
        match answer {
            // The broker does not support the request. Like Kafka's client, continue without the check.
            Err(CallError::Unsupported) => {
                assigned.position = Position::Fetching(Cursor { leader_epoch: current, ..cursor });
            }
            Ok((ErrorCode::None, Some(epoch), Some(end))) => {
                assigned.failures = 0;
                if end >= cursor.offset {
                    assigned.position = Position::Fetching(Cursor { leader_epoch: current, ..cursor });
                    return;
                }
                // The records between `end` and the position are no longer in the log.
                note(
                    &mut self.events,
                    ConsumerEvent::Truncated { partition: name, from: cursor.offset, to: Some(end) },
                );
                let to = Cursor { offset: end, record_epoch: Some(epoch), leader_epoch: current };
                assigned.position = Position::Fetching(to);
            }
            Ok((ErrorCode::None, ..)) => {
                // The leader has no epoch as old as that of the position.
                note(&mut self.events, ConsumerEvent::Truncated { partition: name, from: cursor.offset, to: None });
                let timestamp = self.config.auto_offset_reset.timestamp().unwrap_or(NO_POLICY);
                assigned.position = Position::Unknown { from: Some(cursor.offset), timestamp };
            }
            other => {
                assigned.not_before = now + self.backoff.delay(assigned.failures);
                assigned.failures += 1;
                // The leader may have changed again, so that the next poll checks it.
                assigned.position = Position::Fetching(cursor);
                assigned.wait.failed(other.map(|(code, ..)| code), self.request_timeout);
                match other {
                    Ok((code, ..)) => report_error(&mut self.events, &name, code, Some(cursor.offset), out),
                    Err(_) => out.push(Output::RefreshMetadata),
                }
            }
        }
    }

    /// Whether a poll has something to return.
    pub(super) fn has_something(&self) -> bool {
        let returns = |assigned: &Assigned| assigned.buffered.is_some() && !assigned.is_paused;
        !self.events.is_empty() || self.partitions.values().any(returns)
    }

    /// Returns at most `max_records` records and the facts of their fetches, and moves the positions.
    pub(super) fn take(&mut self, now: MonoTime, max_records: usize) -> Polled {
        let mut polled =
            Polled { records: Vec::new(), facts: std::mem::take(&mut self.facts).into(), events: Vec::new() };
        let mut order: Vec<TopicPartition> = self.partitions.keys().cloned().collect();
        if let Some(turn) = &self.turn {
            let first = order.iter().position(|partition| partition >= turn).unwrap_or(0);
            order.rotate_left(first);
        }
        for name in order {
            if polled.records.len() >= max_records {
                self.turn = Some(name);
                break;
            }
            self.take_from(now, &name, max_records, &mut polled);
        }
        polled.events.extend(self.events.drain(..));
        polled
    }

    fn take_from(&mut self, now: MonoTime, name: &TopicPartition, max_records: usize, polled: &mut Polled) {
        let Some(assigned) = self.partitions.get_mut(name) else { return };
        let Position::Fetching(cursor) = &mut assigned.position else { return };
        let Some(buffered) = assigned.buffered.as_mut().filter(|_| !assigned.is_paused) else { return };
        let before = cursor.offset;
        let count = polled.records.len();
        let mut failed = None;
        let mut over = false;
        while polled.records.len() < max_records {
            match buffered.fetched.step(cursor.offset) {
                Ok(Step::Record(record, epoch)) => {
                    cursor.offset = record.offset + 1;
                    cursor.record_epoch = epoch.or(cursor.record_epoch);
                    polled.records.push(ConsumedRecord {
                        partition: name.clone(),
                        topic_id: assigned.topic_id,
                        offset: record.offset,
                        leader_epoch: epoch,
                        timestamp: record.timestamp,
                        key: record.key,
                        value: record.value,
                        headers: record.headers,
                    });
                }
                Ok(Step::Skipped(to, epoch)) => {
                    cursor.offset = to;
                    cursor.record_epoch = epoch.or(cursor.record_epoch);
                }
                Ok(Step::End) => {
                    over = true;
                    break;
                }
                Err(code) => {
                    failed = Some(code);
                    break;
                }
            }
        }
        let mut facts = buffered.facts.clone();
        facts.position_before = before;
        facts.position_after = cursor.offset;
        facts.records = polled.records.len() - count;
        polled.facts.push(facts);
        if let Some(code) = failed {
            let error = ConsumerError { partition: name.clone(), code, offset: Some(cursor.offset) };
            note(&mut self.events, ConsumerEvent::Failed(error));
            assigned.not_before = now + self.backoff.delay(assigned.failures);
            assigned.failures += 1;
        }
        if over || failed.is_some() {
            assigned.buffered = None;
        }
    }
}

/// The timestamp that stands for `auto.offset.reset=none`.
const NO_POLICY: i64 = i64::MIN;

impl AutoOffsetReset {
    fn timestamp(self) -> Option<i64> {
        match self {
            AutoOffsetReset::Latest => Some(-1),
            AutoOffsetReset::Earliest => Some(-2),
            AutoOffsetReset::None => None,
        }
    }
}

impl IsolationLevel {
    pub(crate) fn wire(self) -> i8 {
        match self {
            IsolationLevel::ReadUncommitted => 0,
            IsolationLevel::ReadCommitted => 1,
        }
    }
}

fn next(token: &mut u64) -> u64 {
    *token += 1;
    *token
}

fn note(events: &mut VecDeque<ConsumerEvent>, event: ConsumerEvent) {
    if events.len() == EVENTS {
        events.pop_front();
    }
    events.push_back(event);
}

/// The partition of a lookup, if its response is still needed.
fn finish_lookup<'a>(
    lookups: &mut LeanMap<u64, TopicPartition>,
    partitions: &'a mut LeanMap<TopicPartition, Assigned>,
    token: u64,
) -> Option<(TopicPartition, &'a mut Assigned)> {
    let name = lookups.remove(&token)?;
    let assigned = partitions.get_mut(&name).filter(|assigned| assigned.asked == Some(token))?;
    assigned.asked = None;
    Some((name, assigned))
}

/// A retriable error causes new metadata. Other errors are reported to the application, and retried later.
fn report_error(
    events: &mut VecDeque<ConsumerEvent>,
    partition: &TopicPartition,
    code: ErrorCode,
    offset: Option<Offset>,
    out: &mut Vec<Output>,
) {
    if crate::producer::asks_for_metadata(code) || code == ErrorCode::OffsetNotAvailable {
        out.push(Output::RefreshMetadata);
    } else if !code.is_retriable() && code != ErrorCode::UnknownServerError {
        note(events, ConsumerEvent::Failed(ConsumerError { partition: partition.clone(), code, offset }));
    }
}

impl Machine {
    /// Keeps the facts for the next poll, because this one found no visible records.
    pub(super) fn give_back(&mut self, polled: Polled) {
        self.facts.extend(polled.facts);
        while self.facts.len() > EMPTY_FACTS {
            self.facts.pop_front();
        }
    }
}
