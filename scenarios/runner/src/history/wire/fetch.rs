//! Fetch, ListOffsets and Metadata. A fetch is filtered as a consumer does it.

use super::produce::{Digests, Stamp, stamp};
use super::{MAX_BATCH_BYTES, Origin, Pending, Wire};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{LeaderEpoch, NodeId, Offset, TopicIdPartition};
use broker_wire::messages::convert::{from_broker_id, from_leader_epoch, from_offset, from_optional_uuid};
use broker_wire::messages::fetch_response::PartitionData;
use broker_wire::messages::{FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse, MetadataResponse};
use broker_wire::record_batch::{TimestampType, split_fetched_batches};
use checker::{Isolation, MetadataRead, OpKind, PartitionRead, Poll, Read, SimTime, TailRead};
use std::ops::Range;

/// The timestamp of ListOffsets that asks for the end of a log.
const LATEST: i64 = -1;

/// The fetch offset and the leader epoch of each partition.
pub(super) type Positions = LeanMap<TopicIdPartition, (Offset, Option<LeaderEpoch>)>;

/// A batch in a poll, whose values are not known yet.
pub(super) struct Fetched {
    /// Index of the poll.
    pub(super) op: usize,
    /// Its part of the poll's records.
    pub(super) records: Range<usize>,
    pub(super) base: Offset,
    pub(super) producer: Option<Stamp>,
    /// The broker has replaced its timestamps, so the digests are those of the content.
    pub(super) has_append_time: bool,
}

#[derive(Default)]
pub(super) struct Reads {
    pub(super) batches: Vec<Fetched>,
    pub(super) records: usize,
    /// The fetch session of each connection (KIP-227).
    sessions: LeanMap<(u64, NodeId), Positions>,
    /// The replicas that leaders have sent consumers to (KIP-392).
    preferred: LeanSet<(TopicIdPartition, NodeId)>,
}

impl Wire {
    /// The positions of all partitions that the response can have.
    pub(super) fn positions(&mut self, origin: &Origin, request: &FetchRequest) -> Positions {
        let key = (origin.peer, origin.broker);
        let mut positions = self.reads.sessions.remove(&key).filter(|_| request.session_epoch > 0).unwrap_or_default();
        for data in &request.topics {
            let topic = self.topic(from_optional_uuid(data.topic_id), data.topic.as_str());
            for one in &data.partitions {
                let position = (Offset(one.fetch_offset), from_leader_epoch(one.current_leader_epoch));
                positions.insert(TopicIdPartition { topic, partition: one.partition }, position);
            }
        }
        if request.session_epoch >= 0 {
            self.reads.sessions.insert(key, positions.clone());
        }
        positions
    }

    pub(super) fn fetched(
        &mut self,
        pending: &Pending,
        at: SimTime,
        (request, response): (&FetchRequest, &FetchResponse),
        leader: &dyn Fn(&Wire, TopicIdPartition) -> Option<NodeId>,
    ) {
        let Origin { broker, is_final, .. } = pending.origin;
        for data in &response.responses {
            let topic = self.topic(from_optional_uuid(data.topic_id), data.topic.as_str());
            for one in data.partitions.iter().filter(|one| one.error_code == 0) {
                let partition = TopicIdPartition { topic, partition: one.partition_index };
                let Some((position, leader_epoch)) = pending.positions.get(&partition).copied() else { continue };
                if let Some(replica) = from_broker_id(one.preferred_read_replica) {
                    self.reads.preferred.insert((partition, replica));
                    continue;
                }
                // A follower also answers a consumer that has old metadata and sends no leader epoch.
                let is_from_follower = !request.rack_id.is_empty()
                    && self.reads.preferred.contains(&(partition, broker))
                    || leader_epoch.is_none() && leader(self, partition) != Some(broker);
                let mut poll = Poll {
                    partition,
                    position,
                    next_position: position,
                    records: Vec::new(),
                    high_watermark: from_offset(one.high_watermark),
                    last_stable: from_offset(one.last_stable_offset),
                    log_start: from_offset(one.log_start_offset),
                    leader_epoch,
                    broker,
                    isolation: if request.isolation_level == 1 {
                        Isolation::ReadCommitted
                    } else {
                        Isolation::ReadUncommitted
                    },
                    is_final,
                    after_seek: true,
                    is_from_follower,
                };
                self.read(&mut poll, one);
                if !is_final {
                    self.announce(|_| super::News::Read(partition, poll.next_position));
                    let (end, instance) = (poll.records.last().map(|last| last.offset + 1), pending.origin.instance);
                    self.announce(|_| super::News::Fetched { partition, from: position, end, instance });
                }
                let session = self.connection(&pending.origin);
                self.done(session, pending.at, at, OpKind::Poll(poll));
            }
        }
    }

    /// Adds the records that a consumer delivers to the poll that is recorded next.
    fn read(&mut self, poll: &mut Poll, data: &PartitionData) {
        let listed = data.aborted_transactions.iter().flatten().filter(|_| poll.isolation == Isolation::ReadCommitted);
        let mut listed: LeanSet<(i64, i64)> = listed.map(|one| (one.first_offset, one.producer_id.0)).collect();
        let mut aborting = LeanSet::new();
        // A consumer delivers nothing of a response with a wrong checksum, which a damaged disk can cause.
        let batches = split_fetched_batches(data.records.clone().unwrap_or_default()).unwrap_or_default();
        for batch in batches {
            let header = batch.header();
            while listed.first().is_some_and(|(first, _)| *first < header.end_offset().0) {
                aborting.extend(listed.pop_first().map(|(_, producer)| producer));
            }
            poll.next_position = poll.next_position.max(header.end_offset());
            let mut records = batch.records(MAX_BATCH_BYTES).into_iter().flatten().flatten();
            if header.is_control() {
                // The key of a marker is a version and a type, which is 0 for an abort.
                if records.any(|marker| marker.key.is_some_and(|key| key.get(2..4) == Some(&[0, 0]))) {
                    aborting.remove(&header.producer_id);
                }
            } else if !(header.is_transactional() && aborting.contains(&header.producer_id)) {
                let (first, position) = (poll.records.len(), poll.position);
                let has_append_time = header.timestamp_type() == TimestampType::LogAppendTime;
                poll.records.extend(records.filter(|record| record.offset >= position).map(|record| {
                    let Digests { whole, payload, .. } = Digests::of(&record);
                    let digest = if has_append_time { payload.content } else { whole };
                    Read {
                        offset: record.offset,
                        value: None,
                        digest,
                        leader_epoch: from_leader_epoch(header.leader_epoch),
                    }
                }));
                let (op, records, base) = (self.ops.len(), first..poll.records.len(), header.base());
                self.reads.records += records.len();
                let producer = batch.summary().producer.map(stamp);
                self.reads.batches.push(Fetched { op, records, base, producer, has_append_time });
            }
        }
    }

    pub(super) fn listed(
        &mut self,
        pending: &Pending,
        at: SimTime,
        request: &ListOffsetsRequest,
        response: &ListOffsetsResponse,
    ) {
        // Only a client that claims to be a replica can ask a follower, or get the end of the uncommitted records.
        if request.isolation_level != 0 || request.replica_id != -1 {
            return;
        }
        let asked = request.topics.iter().flat_map(|data| {
            data.partitions.iter().filter(|one| one.timestamp == LATEST).map(|one| (&data.name, one.partition))
        });
        let asked: LeanSet<_> = asked.collect();
        for data in &response.topics {
            let topic = self.topic(None, data.name.as_str());
            for one in data.partitions.iter().filter(|one| one.error.is_none()) {
                let Some(end) = one.offset.filter(|_| asked.contains(&(&data.name, one.partition))) else { continue };
                let partition = TopicIdPartition { topic, partition: one.partition };
                let tail = TailRead { partition, end, broker: pending.origin.broker, leader_epoch: one.leader_epoch };
                let session = self.connection(&pending.origin);
                self.done(session, pending.at, at, OpKind::TailRead(tail));
            }
        }
    }

    pub(super) fn described(&mut self, pending: &Pending, at: SimTime, response: &MetadataResponse) {
        let mut partitions = Vec::new();
        for data in response.topics.iter().filter(|data| data.error_code == 0) {
            let topic =
                self.topic(from_optional_uuid(data.topic_id), data.name.as_ref().map_or("", |name| name.as_str()));
            partitions.extend(data.partitions.iter().filter_map(|one| {
                let partition = TopicIdPartition { topic, partition: one.partition_index };
                let leader_epoch = from_leader_epoch(one.leader_epoch)?;
                Some(PartitionRead { partition, leader_epoch, leader: from_broker_id(one.leader_id) })
            }));
        }
        let session = self.connection(&pending.origin);
        let read = MetadataRead::new(pending.origin.broker, self.partition_lists.share(&partitions));
        self.done(session, pending.at, at, OpKind::Metadata(read));
    }
}
