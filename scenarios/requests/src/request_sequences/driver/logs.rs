//! The requests to the leader of a partition.

use super::super::operations::Role;
use super::super::steps::{Batch, Move, Read, ReadLog, Record, Success};
use super::session::{Sent, Session};
use crate::client::{Unknown, ask, log_dirs};
use broker_types::lean::LeanSet;
use broker_types::{ErrorCode as E, Offset, ProducerEpoch, ProducerId, ProducerStamp, TopicIdPartition};
use broker_wire::messages::convert::{from_error_code, text, to_topic_name, to_uuid};
use broker_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use broker_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use broker_wire::messages::fetch_response::PartitionData;
use broker_wire::messages::list_offsets_request::ListOffsetsPartition;
use broker_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use broker_wire::messages::{
    ApiKey, DeleteRecordsRequest, DescribeLogDirsRequest, FetchRequest, ListOffsetsRequest, ProduceRequest,
    TransactionalId,
};
use broker_wire::record_batch::{Compression, RecordBatchBuilder, split_fetched_batches};
use bytes::Bytes;
use std::time::Duration;

const TIMEOUT_MS: i32 = 10_000;
/// How often a client asks whether a move has ended.
const MOVE_POLL: Duration = Duration::from_millis(100);
/// The most bytes that one fetched batch may have without compression.
const MAX_BATCH_BYTES: usize = 1 << 20;
/// The first version of Produce for which the leader adds the partition to the transaction (KIP-890).
const BROKER_ADDS: i16 = 12;
/// The first version of Produce with zstd (KIP-110).
const ZSTD_PRODUCE: i16 = 7;
/// The first version of Produce and of Fetch that names a topic by its id.
const BY_ID: i16 = 13;

impl Session<'_> {
    pub(super) async fn produce(&self, client: usize, batch: &Batch, choice: u16) -> Result<Sent, Unknown> {
        let oldest = if batch.compression == Compression::Zstd { ZSTD_PRODUCE } else { 3 };
        let versions = match batch.transactor {
            Some(transactor) if transactor.bumps_epoch => BROKER_ADDS..=i16::MAX,
            Some(_) => oldest..=BROKER_ADDS - 1,
            None => oldest..=i16::MAX,
        };
        let route = self.route(client, Role::Leader(batch.partition), ApiKey::Produce, versions, choice)?;

        let data = PartitionProduceData::default().with_index(batch.partition as i32).with_records(encode(batch));
        let topic = TopicProduceData::default().with_partition_data(vec![data]);
        let topic = if route.version >= BY_ID {
            topic.with_topic_id(to_uuid(self.topic_id))
        } else {
            topic.with_name(to_topic_name(&self.topic))
        };
        let id = batch.transactor.map(|transactor| TransactionalId(text(&self.transactional_id(transactor.producer))));
        let request = ProduceRequest::default()
            .with_transactional_id(id)
            .with_acks(if batch.waits_for_followers { -1 } else { 1 })
            .with_timeout_ms(TIMEOUT_MS)
            .with_topic_data(vec![topic]);
        let result =
            ask!(self, Produce, request, route).responses.pop().and_then(|mut topic| topic.partition_responses.pop());
        let result = result.ok_or(Unknown::NO_RESULT)?;
        route.ended(from_error_code(result.error_code), || Some(Success::Offset(result.base_offset)))
    }

    pub(super) async fn fetch(
        &self,
        partition: usize,
        offset: i64,
        is_committed: bool,
        max_bytes: i32,
        choice: u16,
    ) -> Result<Sent, Unknown> {
        let route = self.route(0, Role::Leader(partition), ApiKey::Fetch, 4..=i16::MAX, choice)?;
        let wanted = FetchPartition::default()
            .with_partition(partition as i32)
            .with_fetch_offset(offset)
            .with_partition_max_bytes(max_bytes);
        let topic = FetchTopic::default().with_partitions(vec![wanted]);
        let topic = if route.version >= BY_ID {
            topic.with_topic_id(to_uuid(self.topic_id))
        } else {
            topic.with_topic(to_topic_name(&self.topic))
        };
        let request = FetchRequest::default().with_isolation_level(is_committed.into()).with_topics(vec![topic]);
        let result = ask!(self, Fetch, request, route).responses.pop().and_then(|mut topic| topic.partitions.pop());
        let result = result.ok_or(Unknown::NO_RESULT)?;
        route.ended(from_error_code(result.error_code), || consume(offset, is_committed, result).map(Success::Read))
    }

    pub(super) async fn list_offset(
        &self,
        partition: usize,
        is_latest: bool,
        is_committed: bool,
        choice: u16,
    ) -> Result<Sent, Unknown> {
        let route = self.route(
            0,
            Role::Leader(partition),
            ApiKey::ListOffsets,
            1 + i16::from(is_committed)..=i16::MAX,
            choice,
        )?;
        let wanted = ListOffsetsPartition {
            partition: partition as i32,
            current_leader_epoch: None,
            timestamp: if is_latest { -1 } else { -2 },
        };
        let request = ListOffsetsRequest::one(-1, is_committed.into(), self.topic.clone(), wanted);
        let result = ask!(self, ListOffsets, request, route).topics.pop().and_then(|mut topic| topic.partitions.pop());
        let result = result.ok_or(Unknown::NO_RESULT)?;
        route.ended(result.error, || Some(Success::Offset(result.offset?.0)))
    }

    pub(super) async fn delete_records(
        &self,
        client: usize,
        partition: usize,
        before: i64,
        choice: u16,
    ) -> Result<Sent, Unknown> {
        let route = self.route(client, Role::Leader(partition), ApiKey::DeleteRecords, 0..=i16::MAX, choice)?;
        let id = TopicIdPartition { topic: self.topic_id, partition: partition as i32 };
        // The model judges the exact offset, also for -1, which stands for the high watermark.
        self.driver
            .caller
            .scene
            .shared
            .judge(|judge| judge.deletion_requested(id, Offset(if before < 0 { i64::MAX } else { before })));

        let wanted = DeleteRecordsPartition::default().with_partition_index(id.partition).with_offset(before);
        let topic = DeleteRecordsTopic::default().with_name(to_topic_name(&self.topic)).with_partitions(vec![wanted]);
        let request = DeleteRecordsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(vec![topic]);
        let result =
            ask!(self, DeleteRecords, request, route).topics.pop().and_then(|mut topic| topic.partitions.pop());
        let result = result.ok_or(Unknown::NO_RESULT)?;
        route.ended(from_error_code(result.error_code), || Some(Success::Offset(result.low_watermark)))
    }

    pub(super) async fn move_log(
        &self,
        client: usize,
        partition: usize,
        directory: &str,
        choice: u16,
    ) -> Result<Sent, Unknown> {
        let route = self.route(client, Role::Leader(partition), ApiKey::AlterReplicaLogDirs, 1..=i16::MAX, choice)?;
        let request = log_dirs::move_request(&self.topic, partition as i32, directory);
        let result =
            ask!(self, AlterReplicaLogDirs, request, route).results.pop().and_then(|mut topic| topic.partitions.pop());
        match from_error_code(result.ok_or(Unknown::NO_RESULT)?.error_code) {
            // The replica may be opening or stopping.
            E::ReplicaNotAvailable => Err(Unknown(E::ReplicaNotAvailable)),
            error => route.ended(error, || Some(Success::Done)),
        }
    }

    /// Returns the leader's copies of a log once its move has ended, or is overdue.
    pub(super) async fn await_move(&self, partition: usize, awaited: &Move, choice: u16) -> Result<Sent, Unknown> {
        let route = self.route(0, Role::Leader(partition), ApiKey::DescribeLogDirs, 1..=i16::MAX, choice)?;
        while self.is_undisturbed() {
            let asked = self.now();
            let response = ask!(self, DescribeLogDirs, DescribeLogDirsRequest { topics: None }, route);
            let copies = log_dirs::copies(&response, &self.topic, partition as i32);
            if log_dirs::has_arrived(&copies, &awaited.directory) || self.is_overdue(awaited.began, asked)? {
                return route.ended(E::None, || Some(Success::Copies(copies)));
            }
            self.driver.caller.env.sleep(MOVE_POLL).await;
        }
        Err(Unknown(E::NotLeaderOrFollower))
    }

    /// Reads a partition from its start, with both isolation levels.
    pub(super) async fn read_log(&self, partition: usize) -> Result<ReadLog, Unknown> {
        let Success::Offset(start) = self.list_offset(partition, false, false, 0).await?.reply.map_err(Unknown)? else {
            return Err(Unknown::NO_RESULT);
        };
        let uncommitted = self.read_to_end(partition, start, false).await?;
        let committed = self.read_to_end(partition, start, true).await?;
        Ok(ReadLog { start, uncommitted, committed })
    }

    async fn read_to_end(&self, partition: usize, start: i64, is_committed: bool) -> Result<Read, Unknown> {
        let mut all = Read { from: start, next: start, ..Read::default() };
        loop {
            let Success::Read(read) =
                self.fetch(partition, all.next, is_committed, i32::MAX, 0).await?.reply.map_err(Unknown)?
            else {
                return Err(Unknown::NO_RESULT);
            };
            let end = if is_committed { read.last_stable } else { read.high_watermark };
            let is_done = read.next == all.next || read.next >= end;
            all.records.extend(read.records);
            all = Read { from: start, records: all.records, ..read };
            if is_done {
                return Ok(all);
            }
        }
    }
}

fn encode(batch: &Batch) -> Option<Bytes> {
    let mut builder = RecordBatchBuilder::new(batch.compression);
    if let Some((identity, sequence)) = batch.stamp {
        builder = builder.producer(ProducerStamp {
            id: ProducerId(identity.id),
            epoch: ProducerEpoch(identity.epoch),
            base_sequence: Some(sequence),
        });
    }
    if batch.transactor.is_some() {
        builder = builder.transactional();
    }
    for record in &batch.records {
        builder.push(record.timestamp, record.key.as_deref(), record.value.as_deref(), &[]).ok()?;
    }
    Some(builder.build().ok()?.into_bytes())
}

/// The records that a consumer at `from` takes from a response. `None` if a batch cannot be decoded.
fn consume(from: i64, is_committed: bool, data: PartitionData) -> Option<Read> {
    let mut read = Read {
        from,
        next: from,
        records: Vec::new(),
        high_watermark: data.high_watermark,
        last_stable: data.last_stable_offset,
    };
    let mut aborted = data.aborted_transactions.unwrap_or_default();
    // The producers whose records are skipped until their next abort marker.
    let mut skipped = LeanSet::new();
    for batch in split_fetched_batches(data.records.unwrap_or_default()).ok()? {
        let summary = batch.summary();
        let end = batch.header().end_offset().0;
        let producer = summary.producer.map_or(-1, |stamp| stamp.id.0);
        read.next = read.next.max(end);
        skipped.extend(
            aborted
                .extract_if(.., |transaction| transaction.first_offset < end)
                .map(|transaction| transaction.producer_id.0),
        );
        if summary.marker.is_some_and(|marker| !marker.commit) {
            skipped.remove(&producer);
        }
        if summary.is_control || is_committed && summary.is_transactional && skipped.contains(&producer) {
            continue;
        }
        for record in batch.records(MAX_BATCH_BYTES).ok()? {
            let record = record.ok()?;
            if record.offset.0 >= from {
                read.records.push((
                    record.offset.0,
                    Record { key: record.key, value: record.value, timestamp: record.timestamp },
                ));
            }
        }
    }
    Some(read)
}
