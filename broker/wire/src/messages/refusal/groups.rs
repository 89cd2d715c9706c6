//! The error responses of the group coordinator.

use crate::Response;
use crate::messages::groups::*;
use crate::messages::transactions::*;
use broker_types::{ErrorCode, MemberId};
use bytes::Bytes;

pub(crate) fn join_group(body: &JoinGroupRequest, error: ErrorCode) -> Response {
    Response::JoinGroup(join_refused(body.member.clone(), error))
}

pub(crate) fn sync_group(_: &SyncGroupRequest, error: ErrorCode) -> Response {
    Response::SyncGroup(sync_refused(error))
}

pub(crate) fn heartbeat(_: &HeartbeatRequest, error: ErrorCode) -> Response {
    Response::Heartbeat(HeartbeatResponse { throttle_time_ms: 0, error })
}

pub(crate) fn leave_group(_: &LeaveGroupRequest, error: ErrorCode) -> Response {
    Response::LeaveGroup(LeaveGroupResponse { throttle_time_ms: 0, error, members: Vec::new() })
}

pub(crate) fn offset_commit(body: &OffsetCommitRequest, error: ErrorCode) -> Response {
    let topics = body.topics.iter().map(|topic| OffsetCommitTopicResult {
        topic: topic.topic.clone(),
        partitions: results(topic.partitions.iter().map(|one| one.partition), error),
    });
    Response::OffsetCommit(OffsetCommitResponse { throttle_time_ms: 0, topics: topics.collect() })
}

pub(crate) fn offset_fetch(body: &OffsetFetchRequest, error: ErrorCode) -> Response {
    let groups = body.groups.0.iter().map(|group| offset_fetch_refused(group, error)).collect();
    Response::OffsetFetch(OffsetFetchResponse { throttle_time_ms: 0, groups: OffsetFetchResults(groups) })
}

pub(crate) fn offset_delete(body: &OffsetDeleteRequest, error: ErrorCode) -> Response {
    let topics = body.topics.iter().map(|topic| OffsetDeleteTopicResult {
        name: topic.name.clone(),
        partitions: results(topic.partitions.iter().copied(), error),
    });
    let (error, topics) = match error {
        ErrorCode::TopicAuthorizationFailed => (ErrorCode::None, topics.collect()),
        _ => (error, Vec::new()),
    };
    Response::OffsetDelete(OffsetDeleteResponse { error, throttle_time_ms: 0, topics })
}

pub(crate) fn delete_groups(body: &DeleteGroupsRequest, error: ErrorCode) -> Response {
    let results = body.groups.iter().map(|group| DeleteGroupsResult { group: group.clone(), error });
    Response::DeleteGroups(DeleteGroupsResponse { throttle_time_ms: 0, results: results.collect() })
}

pub(crate) fn list_groups(_: &ListGroupsRequest, error: ErrorCode) -> Response {
    Response::ListGroups(ListGroupsResponse { throttle_time_ms: 0, error, groups: Vec::new() })
}

pub(crate) fn describe_groups(body: &DescribeGroupsRequest, error: ErrorCode) -> Response {
    let groups = body.groups.iter().map(|group| DescribedGroup {
        error,
        error_message: None,
        group: group.clone(),
        state: "".into(),
        protocol_type: "".into(),
        protocol: "".into(),
        members: Vec::new(),
        authorized_operations: i32::MIN,
    });
    Response::DescribeGroups(DescribeGroupsResponse { throttle_time_ms: 0, groups: groups.collect() })
}

pub(crate) fn consumer_group_heartbeat(_: &ConsumerGroupHeartbeatRequest, error: ErrorCode) -> Response {
    Response::ConsumerGroupHeartbeat(ConsumerGroupHeartbeatResponse {
        throttle_time_ms: 0,
        error,
        error_message: None,
        member: None,
        member_epoch: 0,
        heartbeat_interval: std::time::Duration::ZERO,
        assignment: Nullable(None),
    })
}

pub(crate) fn consumer_group_describe(body: &ConsumerGroupDescribeRequest, error: ErrorCode) -> Response {
    let groups = body.groups.iter().map(|group| DescribedConsumerGroup {
        error,
        error_message: None,
        group: group.clone(),
        state: "".into(),
        epoch: 0,
        assignment_epoch: 0,
        assignor: "".into(),
        members: Vec::new(),
        authorized_operations: i32::MIN,
    });
    let groups = groups.collect();
    Response::ConsumerGroupDescribe(ConsumerGroupDescribeResponse { throttle_time_ms: 0, groups })
}

pub(crate) fn txn_offset_commit(body: &TxnOffsetCommitRequest, error: ErrorCode) -> Response {
    let topics = body.topics.iter().map(|topic| TransactionTopicResult {
        topic: topic.topic.clone(),
        partitions: results(topic.partitions.iter().map(|one| one.partition), error),
    });
    Response::TxnOffsetCommit(TxnOffsetCommitResponse { throttle_time_ms: 0, topics: topics.collect() })
}

pub(crate) fn write_txn_markers(body: &WriteTxnMarkersRequest, error: ErrorCode) -> Response {
    let markers = body.markers.iter().map(|marker| TxnMarkerResult {
        producer_id: marker.producer_id,
        topics: marker
            .topics
            .iter()
            .map(|topic| TransactionTopicResult {
                topic: topic.topic.clone(),
                partitions: results(topic.partitions.iter().copied(), error),
            })
            .collect(),
    });
    Response::WriteTxnMarkers(WriteTxnMarkersResponse { markers: markers.collect() })
}

fn results(partitions: impl Iterator<Item = i32>, error: ErrorCode) -> Vec<PartitionResult> {
    partitions.map(|partition| PartitionResult { partition, error }).collect()
}

/// Before version 2, only partitions can have an error, so they repeat that of the group.
fn offset_fetch_refused(group: &OffsetFetchGroup, error: ErrorCode) -> OffsetFetchResult {
    let topics = group.topics.iter().flatten().map(|topic| OffsetFetchTopicResult {
        topic: topic.topic.clone(),
        partitions: topic.partitions.iter().map(|partition| no_offset(*partition, error)).collect(),
    });
    OffsetFetchResult { group: group.group.clone(), topics: topics.collect(), error }
}

/// The result for a partition without a committed offset.
#[must_use]
pub fn no_offset(partition: i32, error: ErrorCode) -> OffsetFetchPartitionResult {
    OffsetFetchPartitionResult { partition, offset: None, leader_epoch: None, metadata: Some("".into()), error }
}

#[must_use]
pub fn join_refused(member: MemberId, error: ErrorCode) -> JoinGroupResponse {
    JoinGroupResponse {
        throttle_time_ms: 0,
        error,
        generation: -1,
        protocol_type: None,
        protocol: ProtocolName(None),
        leader: MemberId::from(""),
        skip_assignment: false,
        member,
        members: Vec::new(),
    }
}

#[must_use]
pub fn sync_refused(error: ErrorCode) -> SyncGroupResponse {
    SyncGroupResponse { throttle_time_ms: 0, error, protocol_type: None, protocol: None, assignment: Bytes::new() }
}
