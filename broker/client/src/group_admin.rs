//! Requests for consumer groups and their committed offsets.

use crate::admin::{Admin, Target, Verdict};
use crate::consumer::group::{
    CommittedOffsets, CommittedPartition, GroupProtocol, OffsetAndMetadata, OwnedPartition, assigned_partitions,
    commit_topics, lookup_topics,
};
use crate::error::ClientError;
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, GroupId, MemberId, NodeId, TopicPartition};
use broker_wire::messages::groups::{
    DescribedConsumerGroup, DescribedGroup, OffsetDeleteTopic, OffsetFetchGroup, OffsetFetchGroups, OffsetFetchResult,
    TopicRef,
};
use broker_wire::messages::streams::{DescribedStreamsGroup, StreamsGroupDescribeRequest};
use broker_wire::messages::{
    ApiKey, ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest,
    OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest, Request, Response,
};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The last versions of OffsetCommit and OffsetFetch that identify topics by name.
const BY_NAME: i16 = 9;

/// A group in a list.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct GroupListing {
    /// `group.id`.
    pub group: GroupId,
    /// `consumer` for consumers. Empty for a group that only has committed offsets.
    pub protocol_type: String,
    /// `Stable`, `Empty` and others. Empty from brokers before 2.6.
    pub state: String,
    /// `classic`, `consumer` and others. Empty from brokers before 3.8.
    pub group_type: String,
    /// The broker that listed it: its coordinator.
    pub coordinator: NodeId,
}

/// A group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupDescription {
    /// `group.id`.
    pub group: GroupId,
    /// The protocol.
    pub protocol: GroupProtocol,
    /// `Stable`, `Empty`, `PreparingRebalance` and others. `Dead` for a group that does not exist.
    pub state: String,
    /// The group epoch. `None` with [`GroupProtocol::Classic`].
    pub epoch: Option<i32>,
    /// The name of the assignor. Classic groups have it only while they are stable.
    pub assignor: String,
    /// The members.
    pub members: Vec<MemberDescription>,
    /// The broker that responded: the coordinator.
    pub coordinator: NodeId,
}

/// A member of a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberDescription {
    /// The member id.
    pub member: MemberId,
    /// `group.instance.id` of a static member.
    pub instance: Option<Arc<str>>,
    /// `client.id`.
    pub client_id: String,
    /// The address of the client, as the coordinator sees it.
    pub host: String,
    /// The member epoch. `None` with [`GroupProtocol::Classic`].
    pub epoch: Option<i32>,
    /// The assigned partitions. Classic groups have them only while they are stable.
    pub partitions: Vec<TopicPartition>,
}

impl Admin {
    /// Lists the groups of all live brokers.
    ///
    /// # Errors
    /// After `default.api.timeout.ms`, the last error of the first broker that did not respond.
    pub async fn list_groups(&self) -> Result<Vec<GroupListing>, ClientError> {
        let mut groups = Vec::new();
        for (node, address) in &self.describe_cluster().await?.nodes {
            let make = |_| Request::ListGroups(ListGroupsRequest { states: Vec::new(), types: Vec::new() });
            let read = |coordinator, response| match response {
                Response::ListGroups(response) if response.error.is_none() => {
                    let listed = response.groups.into_iter().map(|found| GroupListing {
                        group: found.group,
                        protocol_type: found.protocol_type.to_string(),
                        state: found.state.to_string(),
                        group_type: found.group_type.to_string(),
                        coordinator,
                    });
                    Some(Verdict::Done(listed.collect::<Vec<_>>()))
                }
                Response::ListGroups(response) => Some(refused(response.error)),
                _ => None,
            };
            groups.extend(self.ask(Target::Node(*node, address), ApiKey::ListGroups, i16::MAX, make, read).await?);
        }
        groups.sort();
        Ok(groups)
    }

    /// Describes a group of either protocol.
    ///
    /// # Errors
    /// GROUP_ID_NOT_FOUND from brokers since 4.0 if it does not exist. After `default.api.timeout.ms`, the last error.
    pub async fn describe_group(&self, group: &GroupId) -> Result<GroupDescription, ClientError> {
        let make = |_| {
            let body =
                ConsumerGroupDescribeRequest { groups: vec![group.clone()], include_authorized_operations: false };
            Request::ConsumerGroupDescribe(body)
        };
        let read = |coordinator, response| match response {
            Response::ConsumerGroupDescribe(response) => {
                let found = response.groups.into_iter().next()?;
                Some(if found.error.is_none() {
                    Verdict::Done(describe_consumer_group(coordinator, found))
                } else {
                    refused(found.error)
                })
            }
            _ => None,
        };
        let target = Target::Coordinator(group);
        match self.ask(target, ApiKey::ConsumerGroupDescribe, i16::MAX, make, read).await {
            // The group is classic or does not exist, or the broker does not have the new protocol.
            Err(error) if matches!(error.code, ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion) => {
                self.describe_classic_group(group).await
            }
            result => result,
        }
    }

    /// Describes a streams group. The partitions of a member are the inputs of its active tasks.
    ///
    /// # Errors
    /// GROUP_ID_NOT_FOUND. After `default.api.timeout.ms`, the last error.
    pub async fn describe_streams_group(&self, group: &GroupId) -> Result<GroupDescription, ClientError> {
        let make = |_| {
            Request::StreamsGroupDescribe(StreamsGroupDescribeRequest {
                groups: vec![group.clone()],
                include_authorized_operations: false,
            })
        };
        let read = |coordinator, response| {
            let Response::StreamsGroupDescribe(body) = response else { return None };
            let found = body.groups.first()?;
            Some(if found.error.is_none() {
                Verdict::Done(describe_streams_group(coordinator, found))
            } else {
                refused(found.error)
            })
        };
        self.ask(Target::Coordinator(group), ApiKey::StreamsGroupDescribe, i16::MAX, make, read).await
    }

    async fn describe_classic_group(&self, group: &GroupId) -> Result<GroupDescription, ClientError> {
        let make = |_| {
            let body = DescribeGroupsRequest { groups: vec![group.clone()], include_authorized_operations: false };
            Request::DescribeGroups(body)
        };
        let read = |coordinator, response| match response {
            Response::DescribeGroups(response) => {
                let found = response.groups.into_iter().next()?;
                Some(if found.error.is_none() {
                    Verdict::Done(describe_classic_group(coordinator, found))
                } else {
                    refused(found.error)
                })
            }
            _ => None,
        };
        self.ask(Target::Coordinator(group), ApiKey::DescribeGroups, i16::MAX, make, read).await
    }

    /// Deletes a group without members, with its committed offsets.
    ///
    /// # Errors
    /// GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP. After `default.api.timeout.ms`, the last error.
    pub async fn delete_group(&self, group: &GroupId) -> Result<(), ClientError> {
        let make = |_| Request::DeleteGroups(DeleteGroupsRequest { groups: vec![group.clone()] });
        let read = |_, response| match response {
            Response::DeleteGroups(response) => Some(done_if_none(response.results.first()?.error)),
            _ => None,
        };
        self.ask(Target::Coordinator(group), ApiKey::DeleteGroups, i16::MAX, make, read).await
    }

    /// Deletes the committed offsets of partitions. No member may be subscribed to their topics.
    ///
    /// # Errors
    /// GROUP_ID_NOT_FOUND, GROUP_SUBSCRIBED_TO_TOPIC and others: the first error of any partition. After
    /// `default.api.timeout.ms`, the last error.
    pub async fn delete_offsets(&self, group: &GroupId, partitions: &[TopicPartition]) -> Result<(), ClientError> {
        let make = |_| {
            let mut topics: LeanMap<_, Vec<i32>> = LeanMap::new();
            for partition in partitions {
                topics.entry(partition.topic.clone()).or_default().push(partition.partition);
            }
            let topics = topics.into_iter().map(|(name, partitions)| OffsetDeleteTopic { name, partitions }).collect();
            Request::OffsetDelete(OffsetDeleteRequest { group: group.clone(), topics })
        };
        let read = |_, response| match response {
            Response::OffsetDelete(response) => {
                let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                Some(first_error([response.error].into_iter().chain(partitions.map(|partition| partition.error))))
            }
            _ => None,
        };
        self.ask(Target::Coordinator(group), ApiKey::OffsetDelete, i16::MAX, make, read).await
    }

    /// Returns the committed offsets of a group: of these partitions, or of all that have one. A group that does not exist
    /// has none. `require_stable` waits for open transactions that commit offsets.
    ///
    /// # Errors
    /// After `default.api.timeout.ms`, the last error. It is always definite, because a lookup changes nothing.
    pub async fn committed_offsets(
        &self,
        group: &GroupId,
        partitions: Option<&[TopicPartition]>,
        require_stable: bool,
    ) -> Result<CommittedOffsets, ClientError> {
        let partitions = partitions.map(|partitions| {
            let mut sorted = partitions.to_vec();
            sorted.sort();
            sorted.into_iter().map(|partition| OwnedPartition { partition, topic_id: None }).collect::<Vec<_>>()
        });
        let make = |version| {
            let topics = partitions.as_ref().map(|partitions| lookup_topics(partitions, version));
            let group = OffsetFetchGroup { group: group.clone(), member: None, member_epoch: None, topics };
            Request::OffsetFetch(OffsetFetchRequest { groups: OffsetFetchGroups(vec![group]), require_stable })
        };
        let read = |_, response| match response {
            Response::OffsetFetch(response) => {
                let found = response.groups.0.into_iter().next()?;
                let partitions = found.topics.iter().flat_map(|topic| &topic.partitions);
                let errors = [found.error].into_iter().chain(partitions.map(|partition| partition.error));
                Some(match first_error(errors) {
                    Verdict::Done(()) => Verdict::Done(read_offsets(found)),
                    Verdict::Refused(code, detail) => Verdict::Refused(code, detail),
                })
            }
            _ => None,
        };
        let asked_at = self.mono();
        let offsets = self.ask(Target::Coordinator(group), ApiKey::OffsetFetch, BY_NAME, make, read).await;
        let offsets = offsets.map_err(|error| ClientError::definite(error.code, error.detail))?;
        Ok(CommittedOffsets { group: group.clone(), require_stable, offsets, asked_at, answered_at: self.mono() })
    }

    /// Commits offsets for a group without members. Creates the group if it does not exist.
    ///
    /// # Errors
    /// UNKNOWN_MEMBER_ID if the group has members. Otherwise the first error of any partition. After
    /// `default.api.timeout.ms`, the last error.
    pub async fn alter_offsets(
        &self,
        group: &GroupId,
        offsets: &BTreeMap<TopicPartition, OffsetAndMetadata>,
    ) -> Result<(), ClientError> {
        let offsets = offsets.iter().map(|(partition, committed)| CommittedPartition {
            partition: partition.clone(),
            topic_id: None,
            committed: committed.clone(),
            error: None,
        });
        let offsets: Vec<CommittedPartition> = offsets.collect();
        let make = |version| {
            Request::OffsetCommit(OffsetCommitRequest {
                group: group.clone(),
                generation_or_member_epoch: -1,
                member: MemberId::from(""),
                group_instance: None,
                retention_time_ms: None,
                topics: commit_topics(&offsets, version),
            })
        };
        let read = |_, response| match response {
            Response::OffsetCommit(response) => {
                let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                Some(first_error(partitions.map(|partition| partition.error)))
            }
            _ => None,
        };
        self.ask(Target::Coordinator(group), ApiKey::OffsetCommit, BY_NAME, make, read).await
    }
}

pub(crate) fn refused<T>(code: ErrorCode) -> Verdict<T> {
    Verdict::Refused(code, String::new())
}

fn done_if_none(code: ErrorCode) -> Verdict<()> {
    if code.is_none() { Verdict::Done(()) } else { refused(code) }
}

fn first_error(mut errors: impl Iterator<Item = ErrorCode>) -> Verdict<()> {
    done_if_none(errors.find(|code| !code.is_none()).unwrap_or(ErrorCode::None))
}

fn read_offsets(found: OffsetFetchResult) -> Vec<(OwnedPartition, Option<OffsetAndMetadata>)> {
    let mut offsets = Vec::new();
    for topic in found.topics {
        let TopicRef::Name(name) = topic.topic else { continue };
        for found in topic.partitions {
            let partition = TopicPartition { topic: name.clone(), partition: found.partition };
            let metadata = found.metadata.filter(|metadata| !metadata.is_empty());
            let leader_epoch = found.leader_epoch;
            let offset = found.offset.filter(|offset| offset.0 >= 0);
            let committed = offset.map(|offset| OffsetAndMetadata { offset, leader_epoch, metadata });
            offsets.push((OwnedPartition { partition, topic_id: None }, committed));
        }
    }
    offsets.sort_by(|a, b| a.0.cmp(&b.0));
    offsets
}

fn describe_consumer_group(coordinator: NodeId, found: DescribedConsumerGroup) -> GroupDescription {
    let members = found.members.into_iter().map(|member| {
        let topics = member.assignment.partitions.into_iter();
        let partitions = topics.flat_map(|topic| {
            let of = move |partition| TopicPartition { topic: topic.name.clone(), partition };
            topic.partitions.into_iter().map(of)
        });
        MemberDescription {
            member: member.member,
            instance: member.instance,
            client_id: member.client_id.to_string(),
            host: member.client_host.to_string(),
            epoch: Some(member.member_epoch),
            partitions: partitions.collect(),
        }
    });
    GroupDescription {
        group: found.group,
        protocol: GroupProtocol::Consumer,
        state: found.state.to_string(),
        epoch: Some(found.epoch),
        assignor: found.assignor.to_string(),
        members: members.collect(),
        coordinator,
    }
}

fn describe_streams_group(coordinator: NodeId, found: &DescribedStreamsGroup) -> GroupDescription {
    let members = found.members.iter().map(|member| {
        let partitions = member.assignment.active.iter().flat_map(|tasks| {
            let parts = found.subtopologies().filter(|part| part.id == tasks.subtopology);
            let inputs = parts
                .flat_map(|part| part.sources.iter().chain(part.repartition_sources.iter().map(|topic| &topic.name)));
            inputs.flat_map(|name| tasks.partitions.iter().map(|index| TopicPartition::new(name.as_str(), *index)))
        });
        MemberDescription {
            member: member.member.clone(),
            instance: None,
            client_id: member.client_id.to_string(),
            host: member.client_host.to_string(),
            epoch: Some(member.member_epoch),
            partitions: partitions.collect(),
        }
    });
    GroupDescription {
        group: found.group.clone(),
        protocol: GroupProtocol::Streams,
        state: found.state.to_string(),
        epoch: Some(found.epoch),
        assignor: "sticky".to_owned(),
        members: members.collect(),
        coordinator,
    }
}

fn describe_classic_group(coordinator: NodeId, found: DescribedGroup) -> GroupDescription {
    let members = found.members.into_iter().map(|member| MemberDescription {
        member: member.member,
        instance: member.group_instance,
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        epoch: None,
        partitions: assigned_partitions(member.assignment),
    });
    GroupDescription {
        group: found.group,
        protocol: GroupProtocol::Classic,
        state: found.state.to_string(),
        epoch: None,
        assignor: found.protocol.to_string(),
        members: members.collect(),
        coordinator,
    }
}
