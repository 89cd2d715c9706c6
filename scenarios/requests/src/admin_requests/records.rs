//! Batches that a leader must refuse or recognize, and fetches with wrong offsets, epochs and sessions.

use super::round::Round;
use super::topics::MAX_BATCH_BYTES;
use crate::client::{ask, log_dirs};
use broker_types::{ErrorCode as E, Offset, ProducerEpoch, ProducerId, ProducerStamp, TopicIdPartition};
use broker_wire::messages::convert::{text, to_topic_name, to_uuid};
use broker_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use broker_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use broker_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use broker_wire::messages::{
    DeleteRecordsRequest, DescribeLogDirsRequest, FetchRequest, InitProducerIdRequest, ProduceRequest, TransactionalId,
};
use broker_wire::record_batch::{Compression, RecordBatchBuilder};
use scenarios_runner::node_names::log_dir;

/// The log end after [`write_and_read`] has written.
const END: i64 = 7;

/// A batch of one record.
fn batch(round: &Round<'_>, id: ProducerId, epoch: i16, sequence: i32, size: usize) -> Option<Vec<u8>> {
    let mut batch = RecordBatchBuilder::new(Compression::None).producer(ProducerStamp {
        id,
        epoch: ProducerEpoch(epoch),
        base_sequence: Some(sequence),
    });
    batch.push(round.caller.env.wall().0, Some(b"key"), Some(&vec![0; size]), &[]).ok()?;
    Some(batch.build().ok()?.bytes().to_vec())
}

pub(super) async fn produce(
    round: &mut Round<'_>,
    what: &str,
    acks: i16,
    batch: Vec<u8>,
    expected: Result<i64, E>,
) -> Option<()> {
    let version = round.caller.pick(&[7, 9, 12])?;
    let body = ProduceRequest::default().with_transactional_id(None).with_acks(acks);
    send_batch(round, what, (body, version), batch, expected).await
}

/// Sends a batch of the round's transaction.
pub(super) async fn produce_in(
    round: &mut Round<'_>,
    what: &str,
    version: i16,
    batch: Vec<u8>,
    expected: Result<i64, E>,
) -> Option<()> {
    let id = TransactionalId(text(round.topic.as_str()));
    let body = ProduceRequest::default().with_transactional_id(Some(id)).with_acks(-1);
    send_batch(round, what, (body, version), batch, expected).await
}

async fn send_batch(
    round: &mut Round<'_>,
    what: &str,
    (body, version): (ProduceRequest, i16),
    batch: Vec<u8>,
    expected: Result<i64, E>,
) -> Option<()> {
    let data = vec![PartitionProduceData::default().with_records(Some(batch.into()))];
    let topic = TopicProduceData::default().with_name(to_topic_name(&round.topic)).with_partition_data(data);
    let body = body.with_timeout_ms(2000).with_topic_data(vec![topic]);
    let result = ask!(round, Produce, body, version).responses.pop()?.partition_responses.pop()?;
    // The clock of the leader may be wrong.
    if result.error_code == E::InvalidTimestamp.code() {
        round.end_before_wall_time(std::time::Duration::MAX)?;
    }
    round.expect_code(&format!("Produce with {what}"), result.error_code, expected.err().unwrap_or(E::None))?;
    round.caller.expect(&format!("the offset of a batch with {what}"), result.base_offset, expected.unwrap_or(-1))
}

/// Directs the round to the leader of partition 0, and returns the id of a new idempotent producer.
async fn begin(round: &mut Round<'_>) -> Option<ProducerId> {
    let name = round.topic.clone();
    round.use_leader(name.as_str(), 0).await?;
    round.end_before(round.time("producer.id.expiration.ms", 86_400_000));
    let created = ask!(round, InitProducerId, InitProducerIdRequest::default().with_transactional_id(None));
    round.expect_code("InitProducerId", created.error_code, E::None)?;
    Some(ProducerId(created.producer_id.0))
}

pub(super) async fn write_and_read(round: &mut Round<'_>) -> Option<()> {
    let id = begin(round).await?;
    let mut steps: Vec<_> = (0..6).map(|sequence| (0, sequence, Ok(sequence.into()))).collect();
    // A leader recognizes the last five batches of a producer.
    steps.extend([
        (0, 5, Ok(5)),
        (0, 1, Ok(1)),
        (0, 0, Err(E::OutOfOrderSequenceNumber)),
        (0, 7, Err(E::OutOfOrderSequenceNumber)),
        (1, 6, Err(E::OutOfOrderSequenceNumber)),
        (1, 0, Ok(END - 1)),
        (0, 6, Err(E::InvalidProducerEpoch)),
    ]);
    for (epoch, sequence, expected) in steps {
        let batch = batch(round, id, epoch, sequence, 1)?;
        produce(round, &format!("epoch {epoch} and sequence {sequence}"), -1, batch, expected).await?;
    }
    let (mut next, large) = (batch(round, id, 1, 1, 1)?, batch(round, id, 1, 1, MAX_BATCH_BYTES)?);
    produce(round, "too many bytes", -1, large, Err(E::MessageTooLarge)).await?;
    produce(round, "acks=2", 2, next.clone(), Err(E::InvalidRequiredAcks)).await?;
    *next.iter_mut().nth_back(1)? ^= 1;
    produce(round, "a wrong CRC", -1, next, Err(E::CorruptMessage)).await?;
    sessions(round).await?;
    trim(round).await
}

/// The log visits each directory of its leader. It must still recognize exactly the last five batches of its producer.
pub(super) async fn repeats_after_moves(round: &mut Round<'_>) -> Option<()> {
    let id = begin(round).await?;
    let write = async |round: &mut Round<'_>, sequence, expected| {
        let batch = batch(round, id, 0, sequence, 1)?;
        produce(round, &format!("sequence {sequence} in a log that moves"), -1, batch, expected).await
    };

    let directories = round.caller.scenario.cluster.log_dirs;
    for (directory, end) in (1..=directories).map(log_dir).zip((6..).step_by(6)) {
        let since = round.caller.scene.now();
        begin_move(round, &directory).await?;
        for sequence in end - 6..end {
            write(round, sequence, Ok(sequence.into())).await?;
        }
        loop {
            let described = ask!(round, DescribeLogDirs, DescribeLogDirsRequest { topics: None });
            if log_dirs::has_arrived(&log_dirs::copies(&described, &round.topic, 0), &directory) {
                break;
            }
            round.wait_for(&format!("the move to {directory}"), since).await?;
        }
        write(round, end - 5, Ok((end - 5).into())).await?;
        write(round, end - 6, Err(E::OutOfOrderSequenceNumber)).await?;
    }
    Some(())
}

async fn begin_move(round: &mut Round<'_>, directory: &str) -> Option<()> {
    let body = log_dirs::move_request(&round.topic, 0, directory);
    let result = ask!(round, AlterReplicaLogDirs, body).results.pop()?.partitions.pop()?;
    // The replica may be opening or stopping.
    (result.error_code != E::ReplicaNotAvailable.code()).then_some(())?;
    if result.error_code == E::LogDirNotFound.code() {
        // An operator can take a directory out of `log.dirs`.
        let described = ask!(round, DescribeLogDirs, DescribeLogDirsRequest { topics: Some(Vec::new()) }).results;
        described.iter().find(|found| *found.log_dir == *directory)?;
    }
    round.expect_code("AlterReplicaLogDirs", result.error_code, E::None)
}

pub(super) fn fetch(round: &Round<'_>, offset: i64) -> FetchRequest {
    let part = FetchPartition::default().with_fetch_offset(offset).with_partition_max_bytes(1);
    FetchRequest::default()
        .with_topics(vec![FetchTopic::default().with_topic_id(to_uuid(round.topic_id)).with_partitions(vec![part])])
}

async fn sessions(round: &mut Round<'_>) -> Option<()> {
    // With few slots, a follower can take the session's place at any time.
    if round.number("max.incremental.fetch.session.cache.slots", 1000) < 1000 {
        return Some(());
    }
    let id = Some(ask!(round, Fetch, fetch(round, END).with_session_epoch(0)).session_id).filter(|id| *id != 0)?;
    for (epoch, error) in [
        (1, E::None),
        (1, E::InvalidFetchSessionEpoch),
        (3, E::InvalidFetchSessionEpoch),
        (-1, E::None),
        (2, E::FetchSessionIdNotFound),
    ] {
        let result = ask!(round, Fetch, FetchRequest::default().with_session_id(id).with_session_epoch(epoch));
        round.expect_code(&format!("Fetch in epoch {epoch} of a session"), result.error_code, error)?;
    }
    Some(())
}

async fn trim(round: &mut Round<'_>) -> Option<()> {
    let partition = TopicIdPartition { topic: round.topic_id, partition: 0 };
    round.caller.scene.shared.judge(|judge| judge.deletion_requested(partition, Offset(3)));
    for (before, error, start) in [(END + 1, E::OffsetOutOfRange, -1), (3, E::None, 3), (2, E::None, 3)] {
        let topic = DeleteRecordsTopic::default()
            .with_name(to_topic_name(&round.topic))
            .with_partitions(vec![DeleteRecordsPartition::default().with_offset(before)]);
        let result =
            ask!(round, DeleteRecords, DeleteRecordsRequest::default().with_timeout_ms(2000).with_topics(vec![topic]))
                .topics
                .pop()?
                .partitions
                .pop()?;
        round.expect_code(&format!("DeleteRecords before offset {before}"), result.error_code, error)?;
        round.caller.expect("the log start after DeleteRecords", result.low_watermark, start)?;
    }
    for (offset, error) in [(2, E::OffsetOutOfRange), (3, E::None), (END, E::None), (END + 1, E::OffsetOutOfRange)] {
        let result = ask!(round, Fetch, fetch(round, offset)).responses.pop()?.partitions.pop()?;
        round.expect_code(&format!("Fetch from offset {offset} of a log from 3 to {END}"), result.error_code, error)?;
    }
    Some(())
}
