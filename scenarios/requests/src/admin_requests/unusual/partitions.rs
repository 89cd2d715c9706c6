//! Requests of operators' tools about one partition: special offsets, and partitions that they may not use.

use crate::admin_requests::records::produce;
use crate::admin_requests::round::{PARTITIONS, Round};
use crate::client::ask;
use crate::client::log_dirs::move_request;
use broker_types::{CoordinatorKind, ErrorCode as E, Offset, TopicIdPartition, TopicName};
use broker_wire::messages::convert::to_topic_name;
use broker_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use broker_wire::messages::list_offsets_request::ListOffsetsPartition;
use broker_wire::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use broker_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use broker_wire::messages::{BrokerId, DeleteRecordsRequest, ListOffsetsRequest};
use broker_wire::messages::{OffsetForLeaderEpochRequest, ProduceRequest};
use broker_wire::record_batch::{Compression, RecordBatchBuilder};

// Kafka's special timestamps.
const LATEST: i64 = -1;
const LARGEST_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const PENDING_UPLOAD: i64 = -6;
/// The replica id of a client, and that of a tool that may ask any replica.
const CLIENT: i32 = -1;
const DEBUGGER: i32 = -2;

fn batch(round: &Round<'_>) -> Option<Vec<u8>> {
    let mut batch = RecordBatchBuilder::new(Compression::None);
    batch.push(round.caller.env.wall().0, Some(b"key"), None, &[]).ok()?;
    Some(batch.build().ok()?.bytes().to_vec())
}

pub(super) async fn tools(round: &mut Round<'_>) -> Option<()> {
    let name = round.topic.clone();
    round.use_leader(name.as_str(), 0).await?;
    let valid = batch(round)?;
    produce(round, "one record", -1, valid.clone(), Ok(0)).await?;
    special_offsets(round).await?;
    unknown_epochs(round).await?;

    let offsets = TopicName::from(CoordinatorKind::Group.topic());
    let has_offsets = round.caller.scene.shared.view(|view| view.partition_count(offsets.as_str()) > 0);
    if has_offsets {
        let data = vec![PartitionProduceData::default().with_records(Some(valid.into()))];
        let topic = TopicProduceData::default().with_name(to_topic_name(&offsets)).with_partition_data(data);
        let body = ProduceRequest::default().with_transactional_id(None).with_acks(1).with_topic_data(vec![topic]);
        let result = ask!(round, Produce, body, 9).responses.pop()?.partition_responses.pop()?;
        round.expect_code("Produce to an internal topic", result.error_code, E::InvalidTopicException)?;
        delete_records(round, &offsets, 0, E::InvalidTopicException).await?;
    }

    let body = move_request(&name, 0, "/elsewhere");
    let result = ask!(round, AlterReplicaLogDirs, body).results.pop()?.partitions.pop()?;
    round.expect_code("AlterReplicaLogDirs with an unknown directory", result.error_code, E::LogDirNotFound)?;

    let partition = TopicIdPartition { topic: round.topic_id, partition: 0 };
    round.caller.scene.shared.judge(|judge| judge.deletion_requested(partition, Offset(1)));
    delete_records(round, &name, -2, E::OffsetOutOfRange).await?;
    delete_records(round, &name, LATEST, E::None).await
}

async fn delete_records(round: &mut Round<'_>, name: &TopicName, before: i64, error: E) -> Option<()> {
    let partitions = vec![DeleteRecordsPartition::default().with_offset(before)];
    let topic = DeleteRecordsTopic::default().with_name(to_topic_name(name)).with_partitions(partitions);
    let body = DeleteRecordsRequest::default().with_timeout_ms(2000).with_topics(vec![topic]);
    let result = ask!(round, DeleteRecords, body).topics.pop()?.partitions.pop()?;
    round.expect_code(&format!("DeleteRecords of {name} before offset {before}"), result.error_code, error)
}

/// The log has one record, and none of it is in an object store.
async fn special_offsets(round: &mut Round<'_>) -> Option<()> {
    let topic = round.topic.clone();
    let query = |replica, partition, timestamp| {
        let part = ListOffsetsPartition { partition, current_leader_epoch: None, timestamp };
        ListOffsetsRequest::one(replica, 0, topic.clone(), part)
    };
    let mut twice = query(CLIENT, 0, LATEST);
    twice.topics[0].partitions.extend_from_within(..);

    for (what, body, version, expected) in [
        ("the end, as a debugger", query(DEBUGGER, 0, LATEST), 3, Ok(Some(1))),
        ("the first local offset", query(CLIENT, 0, EARLIEST_LOCAL), 8, Ok(Some(0))),
        ("the last tiered offset", query(CLIENT, 0, LATEST_TIERED), 9, Ok(None)),
        ("the next offset to upload", query(CLIENT, 0, PENDING_UPLOAD), 11, Ok(None)),
        ("the largest timestamp", query(CLIENT, 0, LARGEST_TIMESTAMP), 6, Err(E::UnsupportedVersion)),
        ("an unknown special timestamp", query(CLIENT, 0, -99), 11, Err(E::UnsupportedVersion)),
        ("an unknown partition", query(CLIENT, PARTITIONS, LATEST), 11, Err(E::UnknownTopicOrPartition)),
        ("one partition twice", twice, 11, Err(E::InvalidRequest)),
    ] {
        let what = format!("ListOffsets v{version} for {what}");
        let found = ask!(round, ListOffsets, body, version).topics.pop()?.partitions.pop()?;
        // A new leader cannot answer until its high watermark has caught up.
        (found.error != E::OffsetNotAvailable).then_some(())?;
        round.expect(&what, found.error, expected.err().unwrap_or(E::None))?;
        round.caller.expect(&what, found.offset, expected.unwrap_or(None).map(Offset))?;
    }
    Some(())
}

async fn unknown_epochs(round: &mut Round<'_>) -> Option<()> {
    for (partition, epoch, error) in [(0, -1, E::None), (0, 1000, E::None), (PARTITIONS, 0, E::UnknownTopicOrPartition)]
    {
        let part = OffsetForLeaderPartition::default().with_partition(partition).with_leader_epoch(epoch);
        let topic = OffsetForLeaderTopic::default().with_topic(to_topic_name(&round.topic)).with_partitions(vec![part]);
        let body = OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(CLIENT)).with_topics(vec![topic]);
        let found = ask!(round, OffsetForLeaderEpoch, body).topics.pop()?.partitions.pop()?;
        let what = format!("OffsetForLeaderEpoch for epoch {epoch} of partition {partition}");
        round.expect_code(&what, found.error_code, error)?;
        round.caller.expect(&what, found.end_offset, -1)?;
    }
    Some(())
}
