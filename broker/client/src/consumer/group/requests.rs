//! Requests to the group's coordinator, and the search for it.
//!
//! Every request remembers the coordinator that it was sent to. A late failure therefore cannot discard a coordinator that was
//! found in the meantime.

use super::events::{CommittedPartition, OwnedPartition};
use crate::backoff::Backoff;
use crate::connection::Answer;
use crate::coordinator::coordinator_in;
use crate::metadata_cache::NodeAddress;
use broker_planted::{Bug, planted};
use broker_types::lean::LeanMap;
use broker_types::observation::Wait;
use broker_types::{ErrorCode, GroupId, MemberId, MonoTime, NodeId, TopicId, TopicName};
use broker_wire::messages::convert::text;
use broker_wire::messages::groups::{
    OffsetCommitPartition, OffsetCommitTopic, OffsetFetchGroup, OffsetFetchGroups, OffsetFetchTopic, TopicRef,
};
use broker_wire::messages::{
    ApiKey, FindCoordinatorRequest, OffsetCommitRequest, OffsetFetchRequest, Request, Response,
};
use std::sync::Arc;
use std::time::Duration;

/// Who sends a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Identity {
    /// The member epoch with KIP-848.
    pub(super) generation: i32,
    pub(super) member: MemberId,
    pub(super) instance: Option<Arc<str>>,
    /// Whether the generation is a member epoch.
    pub(super) has_epoch: bool,
}

/// A request to the coordinator, before its version is known.
#[derive(Clone, PartialEq, Debug)]
#[allow(clippy::large_enum_variant)]
pub(super) enum Ask {
    /// Every version has the same content.
    Plain(Request),
    Commit {
        group: GroupId,
        identity: Identity,
        offsets: Vec<CommittedPartition>,
    },
    Lookup {
        group: GroupId,
        identity: Option<Identity>,
        partitions: Vec<OwnedPartition>,
    },
}

#[derive(Clone, PartialEq, Debug)]
pub(super) enum Output {
    /// Ask any node. `failures` is the number of failures in a row.
    FindCoordinator {
        token: u64,
        failures: u32,
    },
    Send {
        token: u64,
        node: NodeId,
        address: NodeAddress,
        ask: Box<Ask>,
    },
    /// Close the connection of JoinGroup and SyncGroup. A request that is parked there would block the next one.
    AbandonJoin,
    /// Keep the metadata of these topics.
    Want(Vec<TopicName>),
    /// Find the names of these topics, and keep their metadata.
    Resolve(Vec<TopicId>),
    /// Ask for new metadata.
    Refresh,
    Waited(Wait),
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Coordinator {
    Unknown { retry_at: MonoTime },
    Searching { token: u64 },
    Known { node: NodeId, address: NodeAddress },
}

/// Sends requests to the coordinator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Requests {
    coordinator: Coordinator,
    /// Counts the coordinators that were found.
    found: u64,
    /// The coordinator of each request without a response.
    in_flight: LeanMap<u64, u64>,
    next_token: u64,
    failures: u32,
    backoff: Backoff,
}

/// How a response affects the coordinator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Effect {
    /// It was the response to the search.
    Found,
    /// The search failed for good.
    Refused(ErrorCode),
    /// The coordinator must be searched again.
    Lost,
    None,
}

impl Requests {
    pub(super) fn new(backoff: Backoff) -> Self {
        Requests {
            coordinator: Coordinator::Unknown { retry_at: MonoTime(0) },
            found: 0,
            in_flight: LeanMap::new(),
            next_token: 0,
            failures: 0,
            backoff,
        }
    }

    pub(super) fn has_coordinator(&self) -> bool {
        matches!(self.coordinator, Coordinator::Known { .. })
    }

    /// Starts the search, if it is necessary and the backoff allows it.
    pub(super) fn find_coordinator(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        if matches!(self.coordinator, Coordinator::Unknown { retry_at } if retry_at <= now) {
            self.next_token += 1;
            self.coordinator = Coordinator::Searching { token: self.next_token };
            out.push(Output::FindCoordinator { token: self.next_token, failures: self.failures });
        }
    }

    /// The time of the next search.
    pub(super) fn wakeup(&self) -> MonoTime {
        match self.coordinator {
            Coordinator::Unknown { retry_at } => retry_at,
            _ => MonoTime::NEVER,
        }
    }

    /// Sends a request. Returns its token, or `None` if the coordinator is unknown.
    pub(super) fn send(&mut self, ask: Ask, out: &mut Vec<Output>) -> Option<u64> {
        let Coordinator::Known { node, address } = &self.coordinator else { return None };
        self.next_token += 1;
        let token = self.next_token;
        self.in_flight.insert(token, self.found);
        out.push(Output::Send { token, node: *node, address: address.clone(), ask: Box::new(ask) });
        Some(token)
    }

    /// Applies a response to the knowledge of the coordinator.
    pub(super) fn answered(&mut self, now: MonoTime, token: u64, answer: &Answer) -> Effect {
        if self.coordinator == (Coordinator::Searching { token }) {
            if answer.is_err() && planted(Bug::S07) {
                return Effect::None;
            }
            return match read_coordinator(answer) {
                Ok((node, address)) => {
                    self.found += 1;
                    self.coordinator = Coordinator::Known { node, address };
                    Effect::Found
                }
                Err(code) => {
                    let retry_at = now + self.backoff.delay(self.failures);
                    self.failures += 1;
                    self.coordinator = Coordinator::Unknown { retry_at };
                    if is_temporary(code) { Effect::None } else { Effect::Refused(code) }
                }
            };
        }
        let current = self.in_flight.remove(&token) == Some(self.found) && self.has_coordinator();
        if !loses_coordinator(error_of(answer)) {
            self.failures = if current { 0 } else { self.failures };
            return Effect::None;
        }
        if !current {
            return Effect::None;
        }
        // The first search starts immediately. Until a new coordinator is elected, others find the old one.
        let wait = if self.failures == 0 { Duration::ZERO } else { self.backoff.delay(self.failures - 1) };
        self.failures += 1;
        self.coordinator = Coordinator::Unknown { retry_at: now + wait };
        Effect::Lost
    }

    /// Ignores the failure of a request that is no longer needed.
    pub(super) fn abandon(&mut self, token: u64) {
        self.in_flight.remove(&token);
    }

    /// The delay before another attempt of the same request.
    pub(super) fn delay(&mut self, failures: u32) -> Duration {
        self.backoff.delay(failures)
    }
}

/// Whether another attempt can succeed without any change.
pub(super) fn is_temporary(code: ErrorCode) -> bool {
    code.is_retriable() || code == ErrorCode::UnknownServerError
}

fn loses_coordinator(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
            | ErrorCode::NetworkException
            | ErrorCode::RequestTimedOut
            | ErrorCode::CorruptMessage
    )
}

/// The first error in a response, or the error that stands for a missing response.
pub(super) fn error_of(answer: &Answer) -> ErrorCode {
    match answer {
        Err(error) => error.code(),
        Ok(Response::JoinGroup(response)) => response.error,
        Ok(Response::SyncGroup(response)) => response.error,
        Ok(Response::Heartbeat(response)) => response.error,
        Ok(Response::LeaveGroup(response)) => response.error,
        Ok(Response::DescribeGroups(response)) => first_error(response.groups.iter().map(|group| group.error)),
        Ok(Response::ConsumerGroupHeartbeat(response)) => response.error,
        Ok(Response::StreamsGroupHeartbeat(response)) => response.error,
        Ok(Response::OffsetCommit(response)) => {
            let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            first_error(partitions.map(|partition| partition.error))
        }
        Ok(Response::OffsetFetch(response)) => {
            let groups = response.groups.0.iter();
            let partitions = groups.clone().flat_map(|group| &group.topics).flat_map(|topic| &topic.partitions);
            // A topic that does not exist has no committed offsets. This is not an error.
            let partitions = partitions
                .map(|partition| partition.error)
                .filter(|code| !matches!(code, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId));
            first_error(groups.map(|group| group.error).chain(partitions))
        }
        Ok(_) => ErrorCode::UnknownServerError,
    }
}

fn first_error(mut errors: impl Iterator<Item = ErrorCode>) -> ErrorCode {
    errors.find(|code| !code.is_none()).unwrap_or(ErrorCode::None)
}

/// A FindCoordinator request for a group.
pub(crate) fn find_coordinator(group: &GroupId, version: i16) -> Request {
    let key = text(group.as_str());
    Request::FindCoordinator(match version {
        4.. => FindCoordinatorRequest::default().with_coordinator_keys(vec![key]),
        _ => FindCoordinatorRequest::default().with_key(key),
    })
}

fn read_coordinator(answer: &Answer) -> Result<(NodeId, NodeAddress), ErrorCode> {
    match answer {
        Ok(Response::FindCoordinator(response)) => coordinator_in(response),
        Ok(_) => Err(ErrorCode::UnknownServerError),
        Err(error) => Err(error.code()),
    }
}

impl Ask {
    pub(super) fn api(&self) -> ApiKey {
        match self {
            Ask::Plain(request) => request.api_key(),
            Ask::Commit { .. } => ApiKey::OffsetCommit,
            Ask::Lookup { .. } => ApiKey::OffsetFetch,
        }
    }

    /// Whether the coordinator may hold the response back until all members have joined.
    pub(super) fn may_park(&self) -> bool {
        matches!(self, Ask::Plain(Request::JoinGroup(_) | Request::SyncGroup(_)))
    }

    /// The highest version that can express the request. From version 10, topics are identified only by id.
    pub(super) fn max_version(&self) -> i16 {
        let has_ids = match self {
            Ask::Plain(_) => true,
            Ask::Commit { offsets, .. } => offsets.iter().all(|offset| offset.topic_id.is_some()),
            Ask::Lookup { partitions, .. } => partitions.iter().all(|partition| partition.topic_id.is_some()),
        };
        if has_ids { i16::MAX } else { 9 }
    }

    pub(super) fn request(self, version: i16) -> Request {
        match self {
            Ask::Plain(request) => request,
            Ask::Commit { group, identity, offsets } => Request::OffsetCommit(OffsetCommitRequest {
                group,
                generation_or_member_epoch: identity.generation,
                member: identity.member,
                group_instance: identity.instance.filter(|_| version >= 7),
                retention_time_ms: None,
                topics: commit_topics(&offsets, version),
            }),
            Ask::Lookup { group, identity, partitions } => {
                let identity = identity.filter(|identity| identity.has_epoch);
                let group = OffsetFetchGroup {
                    group,
                    member: identity.as_ref().map(|identity| identity.member.clone()),
                    member_epoch: identity.map(|identity| identity.generation),
                    topics: Some(lookup_topics(&partitions, version)),
                };
                Request::OffsetFetch(OffsetFetchRequest {
                    groups: OffsetFetchGroups(vec![group]),
                    // A broker without this field cannot take this client's offsets in a transaction either (KIP-447).
                    require_stable: version >= 7,
                })
            }
        }
    }
}

/// The partitions of a commit, by topic. While a topic is replaced, partitions of one name can have different ids.
pub(crate) fn commit_topics(offsets: &[CommittedPartition], version: i16) -> Vec<OffsetCommitTopic> {
    let partitions =
        offsets.iter().map(|one| (topic_ref(&one.partition.topic, one.topic_id, version), commit_partition(one)));
    by_topic(partitions).map(|(topic, partitions)| OffsetCommitTopic { topic, partitions }).collect()
}

fn by_topic<T>(partitions: impl Iterator<Item = (TopicRef, T)>) -> impl Iterator<Item = (TopicRef, Vec<T>)> {
    let mut topics: LeanMap<TopicRef, Vec<T>> = LeanMap::new();
    for (topic, partition) in partitions {
        topics.entry(topic).or_default().push(partition);
    }
    topics.into_iter()
}

fn commit_partition(offset: &CommittedPartition) -> OffsetCommitPartition {
    OffsetCommitPartition {
        partition: offset.partition.partition,
        offset: Some(offset.committed.offset),
        leader_epoch: offset.committed.leader_epoch,
        metadata: offset.committed.metadata.clone(),
    }
}

/// The partitions of a lookup, by topic.
pub(crate) fn lookup_topics(partitions: &[OwnedPartition], version: i16) -> Vec<OffsetFetchTopic> {
    let partitions =
        partitions.iter().map(|one| (topic_ref(&one.partition.topic, one.topic_id, version), one.partition.partition));
    by_topic(partitions).map(|(topic, partitions)| OffsetFetchTopic { topic, partitions }).collect()
}

fn topic_ref(name: &TopicName, id: Option<TopicId>, version: i16) -> TopicRef {
    match id {
        Some(id) if version >= 10 => TopicRef::Id(id),
        _ => TopicRef::Name(name.clone()),
    }
}

/// Whether a topic in a response is the requested one.
pub(crate) fn is_topic(topic: &TopicRef, name: &TopicName, id: Option<TopicId>) -> bool {
    match topic {
        TopicRef::Name(found) => found == name,
        TopicRef::Id(found) => Some(*found) == id,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::{Offset, TopicPartition, Uuid};

    #[test]
    fn an_offset_of_a_deleted_topic_is_not_committed_to_its_successor() {
        let (old, new) = (Uuid(1), Uuid(2));
        let offsets = [(0, new), (1, old), (2, new)].map(|(partition, id)| CommittedPartition {
            partition: TopicPartition::new("orders", partition),
            topic_id: Some(id),
            committed: Offset(44).into(),
            error: None,
        });
        let topics = commit_topics(&offsets, 10).into_iter();
        let sent: Vec<(_, Vec<_>)> =
            topics.map(|one| (one.topic, one.partitions.iter().map(|one| one.partition).collect())).collect();
        assert_eq!(sent, [(TopicRef::Id(old), vec![1]), (TopicRef::Id(new), vec![0, 2])]);
    }
}
