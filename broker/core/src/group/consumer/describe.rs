//! ConsumerGroupDescribe.

use super::{Assignment, ConsumerGroup, MemberMetadata, by_topic, state_name};
use crate::group::GroupCoordinator;
use crate::metadata::MetadataImage;
use broker_types::{ErrorCode, GroupId, MemberId, TopicIdPartition};
use broker_wire::Response;
use broker_wire::messages::groups::*;

impl GroupCoordinator {
    pub(in crate::group) fn describe_consumer_groups(&self, body: &ConsumerGroupDescribeRequest) -> Response {
        let groups = body.groups.iter().map(|name| self.describe_consumer_group(name)).collect();
        Response::ConsumerGroupDescribe(ConsumerGroupDescribeResponse { throttle_time_ms: 0, groups })
    }

    fn describe_consumer_group(&self, name: &GroupId) -> DescribedConsumerGroup {
        let found = self.log.committed().get(name);
        let group = found.and_then(|group| group.consumer());
        let mut described = DescribedConsumerGroup {
            error: ErrorCode::None,
            error_message: None,
            group: name.clone(),
            state: "".into(),
            epoch: 0,
            assignment_epoch: 0,
            assignor: "".into(),
            members: Vec::new(),
            authorized_operations: i32::MIN,
        };
        let Some(group) = group else {
            described.error = ErrorCode::GroupIdNotFound;
            let what = if found.is_some() || self.classic.contains_key(name) {
                "is not a consumer group"
            } else {
                "not found"
            };
            described.error_message = Some(format!("Group {name} {what}.").into());
            return described;
        };
        described.state = state_name(group.state()).into();
        (described.epoch, described.assignment_epoch) = (group.epoch(), group.assignment_epoch());
        described.assignor = self.assignor(group).name().into();
        described.members =
            group.members.iter().map(|(id, member)| describe_member(group, id, member, &self.image)).collect();
        described
    }
}

fn describe_member(
    group: &ConsumerGroup,
    id: &MemberId,
    member: &MemberMetadata,
    image: &MetadataImage,
) -> DescribedConsumerMember {
    let Assignment { epoch, assigned, revoking, .. } =
        group.current.get(id).map(|current| (**current).clone()).unwrap_or_default();
    DescribedConsumerMember {
        member: id.clone(),
        instance: member.instance.clone(),
        rack: member.rack.clone(),
        member_epoch: epoch,
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        subscribed_topics: member.subscribed_topics.clone(),
        subscribed_regex: member.subscribed_regex.clone(),
        assignment: describe_partitions(assigned.keys().chain(revoking.keys()), image),
        target: describe_partitions(group.targets.get(id).into_iter().flat_map(|target| target.iter()), image),
        member_type: i8::from(member.classic.is_none()),
    }
}

/// Deleted topics have no name, so they are left out.
pub(in crate::group) fn describe_partitions<'a>(
    partitions: impl Iterator<Item = &'a TopicIdPartition>,
    image: &MetadataImage,
) -> DescribedAssignment {
    let topics = by_topic(partitions).into_iter().filter_map(|TopicPartitions { topic, partitions }| {
        Some(DescribedTopicPartitions { topic, name: image.topic(topic)?.name.clone(), partitions })
    });
    DescribedAssignment { partitions: topics.collect() }
}
