//! Descriptions of share groups.

use crate::admin::{Target, Verdict};
use crate::group_admin::refused;
use crate::{Admin, ClientError, MemberDescription};
use broker_types::{GroupId, TopicPartition};
use broker_wire::messages::share::*;
use broker_wire::{ApiKey, Request, Response};

impl Admin {
    /// # Errors
    /// GROUP_ID_NOT_FOUND. After `default.api.timeout.ms`, the last error.
    pub async fn share_members(&self, group: &GroupId) -> Result<Vec<MemberDescription>, ClientError> {
        let make = |_| {
            Request::ShareGroupDescribe(ShareGroupDescribeRequest {
                groups: vec![group.clone()],
                include_authorized_operations: false,
            })
        };
        let read = |_, response| {
            let Response::ShareGroupDescribe(body) = response else { return None };
            let found = body.groups.into_iter().next()?;
            let members = found.members.into_iter().map(|member| {
                let partitions = member
                    .assignment
                    .partitions
                    .iter()
                    .flat_map(|of| of.partitions.iter().map(|index| TopicPartition::new(of.name.as_str(), *index)))
                    .collect();
                MemberDescription {
                    member: member.member,
                    instance: None,
                    client_id: member.client_id.to_string(),
                    host: member.client_host.to_string(),
                    epoch: Some(member.member_epoch),
                    partitions,
                }
            });
            Some(if found.error.is_none() { Verdict::Done(members.collect()) } else { refused(found.error) })
        };
        self.ask(Target::Coordinator(group), ApiKey::ShareGroupDescribe, i16::MAX, make, read).await
    }

    /// The start offset and the lag of each partition that a share group reads.
    ///
    /// # Errors
    /// After `default.api.timeout.ms`, the last error of the whole group.
    pub async fn share_offsets(&self, group: &GroupId) -> Result<Vec<TopicShareOffsets>, ClientError> {
        let make = |_| {
            Request::DescribeShareGroupOffsets(DescribeShareGroupOffsetsRequest {
                groups: vec![ShareOffsetsQuery { group: group.clone(), topics: None }],
            })
        };
        let read = |_, response| {
            let Response::DescribeShareGroupOffsets(body) = response else { return None };
            let found = body.groups.into_iter().next()?;
            Some(if found.error.is_none() { Verdict::Done(found.topics) } else { refused(found.error) })
        };
        self.ask(Target::Coordinator(group), ApiKey::DescribeShareGroupOffsets, i16::MAX, make, read).await
    }
}
