//! Produce. Checks the batches, and changes them where the topic's configuration demands it.

use super::refused_batches::Numbered;
use super::{Context, Reply, ask_replicas, frame, max_wait, resolve, throttle_time, transactional_produce};
use crate::admission::Hold;
use crate::batch_rules::{DECOMPRESSED_MAX_BYTES, Invalid};
use crate::mailbox::replicas::{Produce, ReplicaMessage};
use broker_core::authorizer::{Operation, Resource};
use broker_core::partition::{Acks, AppendOrigin, ProduceResult};
use broker_core::quota::Kind;
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, TopicIdPartition, TransactionalId};
use broker_wire::Response;
use broker_wire::messages::convert::{from_optional_uuid, from_topic_name, to_broker_id, to_offset, to_topic_name};
use broker_wire::messages::produce_request::TopicProduceData;
use broker_wire::messages::produce_response::{self, BatchIndexAndErrorMessage, PartitionProduceResponse};
use broker_wire::messages::{ProduceRequest, ProduceResponse, StrBytes};
use broker_wire::record_batch::{BatchHeader, RecordBatch, TimestampType};
use bytes::Bytes;

pub(super) async fn produce(cx: &Context<'_>, mut body: ProduceRequest, hold: Hold) -> Reply {
    let (node, header) = (cx.node, cx.header);
    cx.charge(Kind::ProducedBytes, cx.usage.bytes as f64);
    let acks = match body.acks {
        0 => Acks::None,
        1 => Acks::Leader,
        -1 => Acks::All,
        _ => return refuse_produce(cx, &body, ErrorCode::InvalidRequiredAcks),
    };
    let transactional_id = body.transactional_id.as_ref().map(|id| TransactionalId::from(id.0.as_str()));
    let mut sent = body.topic_data.iter().flat_map(|topic| &topic.partition_data).flat_map(|one| &one.records);
    let is_transactional =
        sent.any(|records| BatchHeader::parse(records).is_ok_and(|header| header.is_transactional()));
    // A transaction without an id never ends, so it would block consumers with `read_committed` forever.
    let may_write = |id: &TransactionalId| cx.require(Operation::Write, Resource::TransactionalId(id.as_str())).is_ok();
    if is_transactional && !transactional_id.as_ref().is_some_and(may_write) {
        return refuse_produce(cx, &body, ErrorCode::TransactionalIdAuthorizationFailed);
    }
    let deadline = node.env.mono() + max_wait(node, body.timeout_ms);
    let now = node.env.wall().0;
    let mut batches: Vec<(TopicIdPartition, RecordBatch)> = Vec::new();
    // For each partition of the request, in order: the index of its batch in `batches`, or why it is refused.
    let mut indexes: Vec<Result<usize, Invalid>> = Vec::new();
    // The batches of idempotent producers, each with its position in `indexes`.
    let mut numbered: Vec<(usize, Numbered)> = Vec::new();
    {
        // A copy, not a borrow: decompressing records takes long and would block the next metadata update.
        let image = node.image();
        for topic in &mut body.topic_data {
            let id = from_optional_uuid(topic.topic_id).filter(|_| header.api_version >= 13);
            let name = from_topic_name(&topic.name);
            let topic_of = |id| image.topic(id);
            let is_internal = |id| topic_of(id).is_some_and(|topic| topic.name.is_internal());
            let protected = id.map_or(Some(&name), |id| topic_of(id).map(|topic| &topic.name));
            let allowed = protected.map_or(Ok(()), |name| cx.require(Operation::Write, Resource::Topic(name.as_str())));
            let topic_id = match allowed.and_then(|()| resolve(&image, &name, id)) {
                Ok(id) if is_internal(id) => Err(ErrorCode::InvalidTopicException),
                found => found,
            };
            let rules = topic_id.ok().and_then(topic_of).map(|topic| node.batch_rules.of(&image, topic, &node.config));
            // Records and names are slices of the request's frame. Drop them all, so that the frame is freed while the
            // request waits for replicas.
            topic.name = to_topic_name(&name);
            for partition in &mut topic.partition_data {
                let records = partition.records.take();
                let batch = records.as_ref().and_then(|records| Numbered::of(id, &name, partition.index, records));
                numbered.extend(batch.map(|batch| (indexes.len(), batch)));
                indexes.push(topic_id.map_err(Invalid::from).and_then(|topic| {
                    let batch = single_batch(records)?;
                    let batch = match &rules {
                        Some(rules) => rules.apply(batch, now)?,
                        None => batch,
                    };
                    batches.push((TopicIdPartition { topic, partition: partition.index }, batch));
                    Ok(batches.len() - 1)
                }));
            }
        }
    }
    let failed = ProduceResult::failed;
    let append_times: Vec<i64> = batches.iter().map(|(_, batch)| append_time(batch)).collect();
    let results: Vec<ProduceResult> = if batches.is_empty() {
        Vec::new()
    } else {
        let count = batches.len();
        let origin = AppendOrigin::Client;
        let mut errors_before = LeanMap::new();
        for (at, batch) in &numbered {
            if let (Ok(index), Some(error)) = (&indexes[*at], cx.link.and_then(|link| link.refused.error_before(batch)))
            {
                errors_before.insert(batches[*index].0, error);
            }
        }
        let produce = Produce { batches, errors_before, acks, origin, transaction: None, leader_epoch: None, deadline };
        let results = match transactional_id.filter(|_| is_transactional) {
            // Boxed, because most connections never need it.
            Some(id) => Box::pin(transactional_produce::append(node, header.api_version, &id, produce, hold)).await,
            None => ask_replicas(node, |reply| ReplicaMessage::Produce { produce, reply, hold: Some(hold) }).await,
        };
        results.unwrap_or_else(|error| vec![failed(error); count])
    };
    let result = |index: &Result<usize, Invalid>| match index {
        Ok(index) => results[*index],
        Err(invalid) => failed(invalid.error),
    };
    if let Some(link) = cx.link {
        for (at, batch) in numbered {
            link.refused.answered(batch, result(&indexes[at]).error);
        }
    }
    if acks == Acks::None {
        // The client reads no response. Closing the connection is the only way to report an error.
        throttle_time(cx, 0);
        let failed = indexes.iter().any(|index| !result(index).error.is_none());
        return if failed { Reply::Close("acks-0-error") } else { Reply::Nothing };
    }
    let mut indexes = indexes.iter();
    let image = node.image();
    respond(cx, &body, |topic, wire| {
        let index = indexes.next().expect("one for each partition");
        let result = result(index);
        wire.error_code = result.error.code();
        wire.base_offset = to_offset(result.base_offset);
        wire.log_start_offset = to_offset(result.log_start);
        match index {
            Ok(index) if result.error.is_none() => wire.log_append_time_ms = append_times[*index],
            Err(invalid) => {
                let records = invalid.records.iter().map(|(index, why)| {
                    BatchIndexAndErrorMessage::default()
                        .with_batch_index(*index)
                        .with_batch_index_error_message(Some(StrBytes::from_static_str(why.message())))
                });
                wire.record_errors = records.collect();
            }
            Ok(_) => {}
        }
        if result.error == ErrorCode::NotLeaderOrFollower && header.api_version >= 10 {
            let now = resolve(&image, &from_topic_name(&topic.name), from_optional_uuid(topic.topic_id))
                .ok()
                .and_then(|topic| image.partition(TopicIdPartition { topic, partition: wire.index }));
            if let Some(now) = now.filter(|now| now.leader != Some(node.config.node_id)) {
                wire.current_leader = produce_response::LeaderIdAndEpoch::default()
                    .with_leader_id(to_broker_id(now.leader))
                    .with_leader_epoch(now.leader_epoch.0);
            }
        }
    })
}

fn refuse_produce(cx: &Context<'_>, body: &ProduceRequest, error: ErrorCode) -> Reply {
    if body.acks == 0 {
        return Reply::Close("acks-0-error");
    }
    respond(cx, body, |_, wire| wire.error_code = error.code())
}

/// Answers with one result for each partition of the request. `fill` completes each, in order.
fn respond(
    cx: &Context<'_>,
    body: &ProduceRequest,
    mut fill: impl FnMut(&TopicProduceData, &mut PartitionProduceResponse),
) -> Reply {
    let responses = body.topic_data.iter().map(|topic| {
        let partitions = topic.partition_data.iter().map(|partition| {
            let mut wire = PartitionProduceResponse::default()
                .with_index(partition.index)
                .with_base_offset(-1)
                .with_log_append_time_ms(-1)
                .with_log_start_offset(-1)
                .with_error_message(None);
            fill(topic, &mut wire);
            wire
        });
        produce_response::TopicProduceResponse::default()
            .with_name(topic.name.clone())
            .with_topic_id(topic.topic_id)
            .with_partition_responses(partitions.collect())
    });
    let responses = responses.collect();
    frame(cx, Response::Produce(ProduceResponse::default().with_responses(responses)))
}

/// Checks and returns the batch of one partition. A produce request has exactly one for each (KIP-98).
fn single_batch(records: Option<Bytes>) -> Result<RecordBatch, ErrorCode> {
    RecordBatch::parse_produced(records.unwrap_or_default(), DECOMPRESSED_MAX_BYTES).map_err(|error| error.code())
}

/// The time that a response contains: when the batch was appended, or -1 if the producer set its timestamps.
fn append_time(batch: &RecordBatch) -> i64 {
    match batch.header().timestamp_type() {
        TimestampType::CreateTime => -1,
        TimestampType::LogAppendTime => batch.header().max_timestamp,
    }
}
