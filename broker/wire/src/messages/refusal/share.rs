//! The error responses about share groups and streams groups that have more than one error code.

use crate::Response;
use crate::messages::groups::Nullable;
use crate::messages::share::*;
use crate::messages::streams::*;
use broker_types::{ErrorCode, Uuid};

pub(crate) fn describe(body: &ShareGroupDescribeRequest, error: ErrorCode) -> Response {
    let groups = body.groups.iter().map(|group| DescribedShareGroup {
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
    Response::ShareGroupDescribe(ShareGroupDescribeResponse { throttle_time_ms: 0, groups: groups.collect() })
}

pub(crate) fn describe_streams(body: &StreamsGroupDescribeRequest, error: ErrorCode) -> Response {
    let groups = body.groups.iter().map(|group| DescribedStreamsGroup {
        error,
        error_message: None,
        group: group.clone(),
        state: "".into(),
        epoch: 0,
        assignment_epoch: 0,
        topology: Nullable(None),
        members: Vec::new(),
        authorized_operations: i32::MIN,
    });
    Response::StreamsGroupDescribe(StreamsGroupDescribeResponse { throttle_time_ms: 0, groups: groups.collect() })
}

pub(crate) fn offsets(body: &DescribeShareGroupOffsetsRequest, error: ErrorCode) -> Response {
    let groups = body.groups.iter().map(|asked| ShareOffsets {
        group: asked.group.clone(),
        topics: Vec::new(),
        error,
        error_message: None,
    });
    Response::DescribeShareGroupOffsets(DescribeShareGroupOffsetsResponse {
        throttle_time_ms: 0,
        groups: groups.collect(),
    })
}

/// Only a denial is about single topics.
pub(crate) fn alter(body: &AlterShareGroupOffsetsRequest, error: ErrorCode) -> Response {
    let result = |asked: &NewStart| StateResult { partition: asked.partition, error, error_message: None };
    let topics = body.topics.iter().map(|asked| AlteredStarts {
        name: asked.name.clone(),
        topic: Uuid::ZERO,
        partitions: asked.partitions.iter().map(result).collect(),
    });
    Response::AlterShareGroupOffsets(match error {
        ErrorCode::TopicAuthorizationFailed => {
            AlterShareGroupOffsetsResponse { topics: topics.collect(), ..Default::default() }
        }
        _ => AlterShareGroupOffsetsResponse { error, ..Default::default() },
    })
}

pub(crate) fn delete(body: &DeleteShareGroupOffsetsRequest, error: ErrorCode) -> Response {
    let topics = body.topics.iter().map(|asked| ForgottenTopic {
        name: asked.name.clone(),
        topic: Uuid::ZERO,
        error,
        error_message: None,
    });
    Response::DeleteShareGroupOffsets(match error {
        ErrorCode::TopicAuthorizationFailed => {
            DeleteShareGroupOffsetsResponse { topics: topics.collect(), ..Default::default() }
        }
        _ => DeleteShareGroupOffsetsResponse { error, ..Default::default() },
    })
}
