//! Committed offsets: OffsetCommit, OffsetFetch, OffsetDelete, and when offsets expire.

use super::classic::ClassicGroup;
use super::consumer::{CONSUMER, relevant_changes};
use super::refusal::{no_offset, refused};
use super::state::{CommittedOffset, Group, Groups, with_roster};
use super::timers::Timer;
use super::{GroupCoordinator, Now, Output};
use crate::coordinator::Call;
use crate::metadata::MetadataImage;
use broker_planted::{Bug, planted};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::OffsetCommitted;
use broker_types::{ErrorCode, GroupId, Mark, Observation, Offset, TopicId, TopicIdPartition, TopicName, WallTime};
use broker_wire::messages::groups::*;
use broker_wire::records::groups::{GroupRecord, OffsetCommitValue};
use broker_wire::{Request, Response};
use imbl::ordmap::DiffItem;
use std::time::Duration;

impl GroupCoordinator {
    pub(super) fn commit_offsets(&mut self, call: &Call, body: OffsetCommitRequest, out: &mut Vec<Output>) {
        let Call { id, version, now, .. } = *call;
        if let Err(error) = self.check_commit(version, &body) {
            let response = refused(&Request::OffsetCommit(body), error);
            return out.push(Output::Reply { id, response });
        }
        if let Some(end) = self.classic.get(&body.group).and_then(|group| group.session_end(&body.member, now)) {
            self.timers.set(Timer::Session(body.group.clone(), body.member.clone()), end);
        }
        let (records, facts, topics) = self.check_offsets(now, &body);
        let response = OffsetCommitResponse { throttle_time_ms: 0, topics };
        self.write(records, facts, out);
        if planted(Bug::Z12) {
            return out.push(Output::Reply { id, response: Response::OffsetCommit(response) });
        }
        self.park(call, Request::OffsetCommit(body), Response::OffsetCommit(response), out);
    }

    /// Returns the records of the valid offsets, the observations about them, and the result for each partition.
    pub(super) fn check_offsets(
        &self,
        now: Now,
        body: &OffsetCommitRequest,
    ) -> (Vec<GroupRecord>, Vec<Observation>, Vec<OffsetCommitTopicResult>) {
        let (mut records, mut facts) = (Vec::new(), Vec::new());
        let topics = body.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|one| {
                let error = match self.committed(now, body, &topic.topic, one) {
                    Ok((record, fact)) => {
                        records.push(record);
                        facts.extend(fact);
                        ErrorCode::None
                    }
                    Err(error) => error,
                };
                PartitionResult { partition: one.partition, error }
            });
            OffsetCommitTopicResult { topic: topic.topic.clone(), partitions: partitions.collect() }
        });
        let topics = topics.collect();
        (records, facts, topics)
    }

    /// Checks that the sender may commit offsets for the group.
    pub(super) fn check_commit(&self, version: i16, body: &OffsetCommitRequest) -> Result<(), ErrorCode> {
        self.check_sender(version, body).or_else(|error| if planted(Bug::Z05) { Ok(()) } else { Err(error) })
    }

    fn check_sender(&self, version: i16, body: &OffsetCommitRequest) -> Result<(), ErrorCode> {
        let generation = body.generation_or_member_epoch;
        if let Some(group) = self.log.latest().get(&body.group) {
            let partitions = body.topics.iter().flat_map(|topic| {
                let id = match &topic.topic {
                    TopicRef::Name(name) => self.image.topic_ids().get(name).copied(),
                    TopicRef::Id(id) => Some(*id),
                };
                let numbers = topic.partitions.iter().map(|one| one.partition);
                id.into_iter()
                    .flat_map(move |topic| numbers.clone().map(move |partition| TopicIdPartition { topic, partition }))
            });
            if let Some(group) = group.consumer() {
                return group.check_commit(version, &body.member, generation, partitions);
            }
            if let Some(group) = group.streams() {
                let tasks = partitions.map(|partition| group.own.task_of(partition, &self.image));
                return group.check_commit(version, &body.member, generation, tasks);
            }
        }
        if let Some(group) = self.classic.get(&body.group) {
            return group.check_commit(&body.member, body.group_instance.as_deref(), generation);
        }
        match self.log.latest().get(&body.group) {
            // The commit creates a group that only has offsets.
            _ if generation < 0 => Ok(()),
            Some(_) => Err(ErrorCode::UnknownMemberId),
            None if version >= 9 => Err(ErrorCode::GroupIdNotFound),
            None => Err(ErrorCode::IllegalGeneration),
        }
    }

    fn committed(
        &self,
        now: Now,
        body: &OffsetCommitRequest,
        topic: &TopicRef,
        one: &OffsetCommitPartition,
    ) -> Result<(GroupRecord, Option<Observation>), ErrorCode> {
        let (known, unknown) = match topic {
            TopicRef::Name(name) => (self.image.topic_by_name(name), ErrorCode::UnknownTopicOrPartition),
            TopicRef::Id(id) => (self.image.topic(*id), ErrorCode::UnknownTopicId),
        };
        let topic = known.ok_or(unknown)?;
        if !topic.partitions.contains_key(&one.partition) {
            return Err(ErrorCode::UnknownTopicOrPartition);
        }
        let metadata = one.metadata.clone().unwrap_or_default();
        if metadata.encode_utf16().count() > self.config.offset_metadata_max {
            return Err(ErrorCode::OffsetMetadataTooLarge);
        }
        let expires = body.retention_time_ms.map(|time| WallTime(now.wall.0.saturating_add(time)));
        let value = Some(OffsetCommitValue {
            offset: one.offset.unwrap_or(Offset(-1)),
            leader_epoch: one.leader_epoch,
            metadata,
            commit_timestamp: now.wall,
            expire_timestamp: expires,
            // The only version of the record with an expire time has no topic id.
            topic_id: expires.is_none().then_some(topic.id),
        });
        let fact = one.offset.filter(|offset| *offset >= Offset::ZERO).map(|offset| {
            let fact = OffsetCommitted {
                group: body.group.clone(),
                partition: TopicIdPartition { topic: topic.id, partition: one.partition },
                offset,
                coordinator_epoch: self.log.epoch(),
                member: Some(body.member.clone()).filter(|member| !member.as_str().is_empty()),
                epoch: body.generation_or_member_epoch,
            };
            fact.into()
        });
        let (group, topic, partition) = (body.group.clone(), topic.name.clone(), one.partition);
        Ok((GroupRecord::OffsetCommit { group, topic, partition, value }, fact))
    }

    pub(super) fn fetch_offsets(&mut self, call: &Call, body: OffsetFetchRequest, out: &mut Vec<Output>) {
        let Call { id, version, .. } = *call;
        // A fetch of stable offsets also proves that this node still leads. Others read what is committed.
        let state = if body.require_stable { self.log.latest() } else { self.log.committed() };
        let stable = body.require_stable;
        let groups = body.groups.0.iter().map(|asked| fetch(state, &self.image, version, stable, asked)).collect();
        let response = OffsetFetchResponse { throttle_time_ms: 0, groups: OffsetFetchResults(groups) };
        let response = Response::OffsetFetch(response);
        if body.require_stable {
            self.park(call, Request::OffsetFetch(body), response, out);
        } else {
            out.push(Output::Reply { id, response });
        }
    }

    pub(super) fn delete_offsets(&mut self, call: &Call, body: OffsetDeleteRequest, out: &mut Vec<Output>) {
        let Call { id, now, .. } = *call;
        let Some(group) = self.log.latest().get(&body.group) else {
            let is_valid = !body.group.as_str().is_empty();
            let error = if is_valid { ErrorCode::GroupIdNotFound } else { ErrorCode::InvalidGroupId };
            let response = refused(&Request::OffsetDelete(body), error);
            return out.push(Output::Reply { id, response });
        };
        let members = self.classic.get(&body.group).filter(|live| live.size() > 0);
        if members.is_some_and(|live| !is_consumer(live)) {
            let response = refused(&Request::OffsetDelete(body), ErrorCode::NonEmptyGroup);
            return out.push(Output::Reply { id, response });
        }
        let subscribed = match group.subscribed_topics() {
            Some(topics) => Some(Some(topics)),
            None => members.map(ClassicGroup::subscribed_topics),
        };
        let mut deleted = LeanSet::new();
        let topics = body.topics.iter().map(|topic| {
            let is_subscribed =
                subscribed.as_ref().is_some_and(|all| all.as_ref().is_none_or(|all| all.contains(&topic.name)));
            let known = self.image.topic_by_name(&topic.name);
            let partitions = topic.partitions.iter().map(|partition| {
                let error = match known.and_then(|topic| topic.partitions.get(partition)) {
                    None => ErrorCode::UnknownTopicOrPartition,
                    Some(_) if is_subscribed => ErrorCode::GroupSubscribedToTopic,
                    Some(_) => ErrorCode::None,
                };
                let key = (topic.name.clone(), *partition);
                if error.is_none() && (group.offsets.contains_key(&key) || group.pending.contains(&key)) {
                    deleted.insert(key);
                }
                PartitionResult { partition: *partition, error }
            });
            OffsetDeleteTopicResult { name: topic.name.clone(), partitions: partitions.collect() }
        });
        let topics = topics.collect();
        let response = OffsetDeleteResponse { error: ErrorCode::None, throttle_time_ms: 0, topics };
        let records = deletion(now, &body.group, group, &deleted);
        self.write(records, Vec::new(), out);
        self.park(call, Request::OffsetDelete(body), Response::OffsetDelete(response), out);
    }

    /// Deletes the offsets of deleted topics, and has KIP-848 groups check their topics with their next heartbeats.
    pub(super) fn metadata_changed(&mut self, now: Now, image: MetadataImage, out: &mut Vec<Output>) {
        let former = std::mem::replace(&mut self.image, image);
        let changes = relevant_changes(&former, &self.image);
        if changes.any {
            self.has_current_metadata.clear();
        }
        if changes.has_new_topics {
            self.topics_created_at = self.image.last_offset().map_or(-1, |offset| offset.0);
        }
        if !self.log.is_loaded() {
            return;
        }
        let changes = former.topic_ids().diff(self.image.topic_ids());
        let deleted: LeanSet<TopicName> = changes
            .filter_map(|change| match change {
                DiffItem::Add(..) => None,
                DiffItem::Remove(name, _) | DiffItem::Update { old: (name, _), .. } => Some(name.clone()),
            })
            .collect();
        if deleted.is_empty() {
            return;
        }
        self.forget_share_topics(now, &former, out);
        let groups = self.log.latest().groups().iter();
        let records = groups.flat_map(|(name, group)| {
            let gone = group.partitions().filter(|(topic, _)| deleted.contains(topic));
            deletion(now, name, group, &gone.cloned().collect())
        });
        let records = records.collect();
        self.write(records, Vec::new(), out);
    }

    /// Deletes expired offsets, and empty groups that have none left.
    pub(super) fn expire_offsets(&mut self, now: Now, out: &mut Vec<Output>) {
        let mut records = Vec::new();
        let mut empty = Vec::new();
        for (name, group) in self.log.latest().groups() {
            let is_due = || !expired(group, self.classic.get(name), self.config.offsets_retention, now.wall).is_empty();
            let awaits_marker = !(group.pending.is_empty() || is_due() && planted(Bug::G13));
            // A share group never expires.
            if awaits_marker || group.share().is_some() {
                continue;
            }
            let live = self.classic.get(name);
            let expired = expired(group, live, self.config.offsets_retention, now.wall);
            if !expired.is_empty() {
                out.push(Output::Observe(Observation::Mark(Mark::OffsetExpired)));
            }
            let has_members =
                live.is_some_and(|live| live.size() > 0 || live.empty_since().is_none()) || group.size() > 0;
            if expired.len() == group.offsets.len() && !has_members {
                empty.push(name.clone());
            } else {
                records.extend(expired.iter().map(|(topic, partition)| tombstone(name, topic, *partition)));
            }
        }
        self.write(records, Vec::new(), out);
        for name in empty {
            self.delete_group(&name, out);
        }
    }
}

/// The records that delete offsets but keep their group. A group that has nothing else gets a record of its own, because in Kafka
/// it exists until it is deleted or expires.
fn deletion(now: Now, name: &GroupId, group: &Group, deleted: &LeanSet<(TopicName, i32)>) -> Vec<GroupRecord> {
    let mut records: Vec<_> = deleted.iter().map(|(topic, partition)| tombstone(name, topic, *partition)).collect();
    if !deleted.is_empty() && group.epoch().is_none() && group.offsets.keys().all(|key| deleted.contains(key)) {
        records
            .push(GroupRecord::GroupMetadata { group: name.clone(), value: Some(ClassicGroup::new(now).to_value()) });
    }
    records
}

fn tombstone(group: &GroupId, topic: &TopicName, partition: i32) -> GroupRecord {
    GroupRecord::OffsetCommit { group: group.clone(), topic: topic.clone(), partition, value: None }
}

fn is_consumer(group: &ClassicGroup) -> bool {
    group.protocol_type.as_deref() == Some(CONSUMER)
}

/// The partitions whose offsets have expired (KIP-211).
fn expired(group: &Group, live: Option<&ClassicGroup>, retention: Duration, now: WallTime) -> Vec<(TopicName, i32)> {
    // A group that only has offsets counts from each commit, and so does one that has members but no longer consumes a topic.
    let (since, subscribed) = match (live, group.subscribed_topics()) {
        // The same holds for KIP-848 groups, even without members.
        (_, Some(topics)) => (None, Some(topics)),
        (None, None) => (None, None),
        (Some(live), None) => match live.empty_since() {
            Some(since) if live.protocol_type.is_some() => (Some(since), None),
            Some(_) => (None, None),
            None if live.is_stable() && is_consumer(live) => match live.subscribed_topics() {
                Some(_) if planted(Bug::G03) => (None, None),
                Some(topics) => (None, Some(topics)),
                None => return Vec::new(),
            },
            None if planted(Bug::G04) => (None, None),
            None => return Vec::new(),
        },
    };
    let retention = i64::try_from(retention.as_millis()).unwrap_or(i64::MAX);
    let has_expired = |offset: &CommittedOffset| {
        let since = since.unwrap_or(offset.commit_timestamp);
        now >= offset.expire_timestamp.unwrap_or(WallTime(since.0.saturating_add(retention)))
    };
    let is_used = |topic: &TopicName| subscribed.as_ref().is_some_and(|topics| topics.contains(topic));
    let expired = group.offsets.iter().filter(|((topic, _), offset)| !is_used(topic) && has_expired(offset));
    expired.map(|(key, _)| key.clone()).collect()
}

fn fetch(
    state: &Groups,
    image: &MetadataImage,
    version: i16,
    require_stable: bool,
    asked: &OffsetFetchGroup,
) -> OffsetFetchResult {
    let group = state.get(&asked.group);
    if let Some(Err(error)) = group
        .and_then(|group| with_roster!(group, |roster| roster.check_fetch(asked.member.as_ref(), asked.member_epoch)))
    {
        return OffsetFetchResult { group: asked.group.clone(), topics: Vec::new(), error };
    }
    let mut topics: Vec<_> = match &asked.topics {
        Some(topics) => topics.iter().map(|topic| fetch_topic(group, image, topic)).collect(),
        None => group.map(|group| fetch_all(group, image, version)).unwrap_or_default(),
    };
    if let Some(group) = group.filter(|_| require_stable) {
        for topic in &mut topics {
            let name = match &topic.topic {
                TopicRef::Name(name) => Some(name),
                TopicRef::Id(id) => image.topic(*id).map(|topic| &topic.name),
            };
            let Some(name) = name else { continue };
            // An open transaction may still change them.
            for one in topic.partitions.iter_mut().filter(|one| group.pending.contains(&(name.clone(), one.partition)))
            {
                *one = no_offset(one.partition, ErrorCode::UnstableOffsetCommit);
            }
        }
    }
    OffsetFetchResult { group: asked.group.clone(), topics, error: ErrorCode::None }
}

fn fetch_topic(group: Option<&Group>, image: &MetadataImage, asked: &OffsetFetchTopic) -> OffsetFetchTopicResult {
    let (name, id) = match &asked.topic {
        TopicRef::Name(name) => (Some(name), image.topic_ids().get(name).copied()),
        TopicRef::Id(id) => (image.topic(*id).map(|topic| &topic.name), Some(*id)),
    };
    let partitions = asked.partitions.iter().map(|partition| {
        let Some(name) = name else { return no_offset(*partition, ErrorCode::UnknownTopicId) };
        let offset = group.and_then(|group| group.offsets.get(&(name.clone(), *partition)));
        match offset.filter(|offset| !is_of_former_topic(offset, id)) {
            Some(offset) => found(*partition, offset),
            None => no_offset(*partition, ErrorCode::None),
        }
    });
    OffsetFetchTopicResult { topic: asked.topic.clone(), partitions: partitions.collect() }
}

/// From version 10, topics are identified by their ids, so deleted ones cannot be described.
fn fetch_all(group: &Group, image: &MetadataImage, version: i16) -> Vec<OffsetFetchTopicResult> {
    let mut topics: LeanMap<TopicRef, Vec<OffsetFetchPartitionResult>> = LeanMap::new();
    for ((name, partition), offset) in &group.offsets {
        let topic = match image.topic_by_name(name) {
            Some(topic) if is_of_former_topic(offset, Some(topic.id)) => continue,
            Some(topic) if version >= 10 => TopicRef::Id(topic.id),
            None if version >= 10 => continue,
            _ => TopicRef::Name(name.clone()),
        };
        topics.entry(topic).or_default().push(found(*partition, offset));
    }
    topics.into_iter().map(|(topic, partitions)| OffsetFetchTopicResult { topic, partitions }).collect()
}

/// Whether an offset belongs to a deleted topic with the name of `current`. It has no tombstone if the group had no coordinator
/// at the time, or if the append failed.
fn is_of_former_topic(offset: &CommittedOffset, current: Option<TopicId>) -> bool {
    offset.topic_id.zip(current).is_some_and(|(stored, current)| stored != current)
}

fn found(partition: i32, offset: &CommittedOffset) -> OffsetFetchPartitionResult {
    OffsetFetchPartitionResult {
        partition,
        offset: Some(offset.offset),
        leader_epoch: offset.leader_epoch,
        metadata: Some(offset.metadata.clone()),
        error: ErrorCode::None,
    }
}
