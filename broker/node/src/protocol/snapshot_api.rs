//! FetchSnapshot (KIP-630): a node copies the leader's snapshot of the metadata, a part of the file at a time.

use super::quorum_api::{METADATA_TOPIC, topic_name};
use crate::config::Config;
use broker_core::raft::LeaderAndEpoch;
use broker_types::{ErrorCode, LeaderEpoch, Offset, OffsetAndEpoch};
use broker_wire::messages::convert::{text, to_broker_id};
use broker_wire::messages::{
    BrokerId, FetchSnapshotRequest, FetchSnapshotResponse, fetch_snapshot_request, fetch_snapshot_response,
};
use broker_wire::{Request, Response};
use bytes::Bytes;

/// A valid request.
pub(crate) struct ChunkRequest {
    /// The epoch in which the sender follows.
    pub(crate) epoch: LeaderEpoch,
    pub(crate) id: OffsetAndEpoch,
    pub(crate) position: i64,
    pub(crate) max_bytes: i32,
}

pub(crate) fn request(config: &Config, epoch: LeaderEpoch, id: OffsetAndEpoch, position: u64) -> Request {
    use fetch_snapshot_request::{PartitionSnapshot, SnapshotId, TopicSnapshot};
    let partition = PartitionSnapshot::default()
        .with_current_leader_epoch(epoch.0)
        .with_snapshot_id(SnapshotId::default().with_end_offset(id.offset.0).with_epoch(id.epoch.0))
        .with_position(position.cast_signed());
    Request::FetchSnapshot(
        FetchSnapshotRequest::default()
            .with_cluster_id(Some(text(&config.cluster_id)))
            .with_replica_id(BrokerId(config.node_id.0))
            .with_max_bytes(i32::try_from(config.settings.quorum_fetch_snapshot_max_bytes).unwrap_or(i32::MAX))
            .with_topics(vec![TopicSnapshot::default().with_name(topic_name()).with_partitions(vec![partition])]),
    )
}

/// Returns the size of the whole snapshot, and its bytes from `position` on.
pub(crate) fn chunk(response: Response, position: u64) -> Result<(u64, Bytes), ErrorCode> {
    let Response::FetchSnapshot(body) = response else { return Err(ErrorCode::UnknownServerError) };
    let check = |code: i16| match ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError) {
        ErrorCode::None => Ok(()),
        error => Err(error),
    };
    check(body.error_code)?;
    let partition = body.topics.into_iter().flat_map(|topic| topic.partitions).next();
    let partition = partition.ok_or(ErrorCode::UnknownTopicOrPartition)?;
    check(partition.error_code)?;
    let size = u64::try_from(partition.size).ok().filter(|_| partition.position == position.cast_signed());
    Ok((size.ok_or(ErrorCode::PositionOutOfRange)?, partition.unaligned_records))
}

/// Reads a request, or returns the response that refuses it.
pub(crate) fn from_wire(body: &FetchSnapshotRequest, cluster_id: &str) -> Result<ChunkRequest, Box<Response>> {
    let refused =
        |error: ErrorCode| Response::FetchSnapshot(FetchSnapshotResponse::default().with_error_code(error.code()));
    if body.cluster_id.as_ref().is_some_and(|id| id.as_str() != cluster_id) {
        return Err(refused(ErrorCode::InconsistentClusterId).into());
    }
    let [topic] = &body.topics[..] else { return Err(refused(ErrorCode::InvalidRequest).into()) };
    let [partition] = &topic.partitions[..] else { return Err(refused(ErrorCode::InvalidRequest).into()) };
    if topic.name.0.as_str() != METADATA_TOPIC || partition.partition != 0 {
        let unknown = fetch_snapshot_response::PartitionSnapshot::default()
            .with_index(partition.partition)
            .with_error_code(ErrorCode::UnknownTopicOrPartition.code());
        return Err(with_partition(topic.name.clone(), unknown).into());
    }
    let id = &partition.snapshot_id;
    Ok(ChunkRequest {
        epoch: LeaderEpoch(partition.current_leader_epoch),
        id: OffsetAndEpoch { offset: Offset(id.end_offset), epoch: LeaderEpoch(id.epoch) },
        position: partition.position,
        max_bytes: body.max_bytes,
    })
}

/// `found` has the size of the whole snapshot, and the requested bytes.
pub(crate) fn response(
    asked: &ChunkRequest,
    current: LeaderAndEpoch,
    found: Result<(u64, Bytes), ErrorCode>,
) -> Response {
    use fetch_snapshot_response::{LeaderIdAndEpoch, PartitionSnapshot, SnapshotId};
    let leader =
        LeaderIdAndEpoch::default().with_leader_id(to_broker_id(current.leader)).with_leader_epoch(current.epoch.0);
    let partition = PartitionSnapshot::default().with_current_leader(leader);
    let partition = match found {
        Err(error) => partition.with_error_code(error.code()),
        Ok((size, bytes)) => partition
            .with_snapshot_id(SnapshotId::default().with_end_offset(asked.id.offset.0).with_epoch(asked.id.epoch.0))
            .with_size(size.cast_signed())
            .with_position(asked.position)
            .with_unaligned_records(bytes),
    };
    with_partition(topic_name(), partition)
}

fn with_partition(
    name: broker_wire::messages::TopicName,
    partition: fetch_snapshot_response::PartitionSnapshot,
) -> Response {
    let topic = fetch_snapshot_response::TopicSnapshot::default().with_name(name).with_partitions(vec![partition]);
    Response::FetchSnapshot(FetchSnapshotResponse::default().with_topics(vec![topic]))
}
