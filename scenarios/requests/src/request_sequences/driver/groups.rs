//! The requests to the coordinator of the group.

use super::super::operations::{PARTITIONS, Protocol, Role, Subscription, Topics};
use super::super::steps::{CommittedOffset, Member, OffsetCommit, Snapshot, Success};
use super::session::{Beat, HAS_PATTERNS, Route, Sent, Session};
use crate::client::{Unknown, ask};
use broker_types::{ErrorCode as E, Offset};
use broker_wire::consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use broker_wire::messages::ApiKey;
use broker_wire::messages::groups::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, DeleteGroupsRequest, DescribeGroupsRequest,
    HeartbeatRequest, JoinGroupProtocol, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeavingMember,
    LeavingMembers, Nullable, OffsetCommitPartition, OffsetCommitRequest, OffsetCommitTopic, OffsetDeleteRequest,
    OffsetDeleteTopic, OffsetFetchGroup, OffsetFetchGroups, OffsetFetchRequest, OffsetFetchTopic, SyncGroupAssignment,
    SyncGroupRequest, TopicPartitions, TopicRef,
};
use broker_wire::messages::share::{ShareGroupDescribeRequest, ShareGroupHeartbeatRequest};
use broker_wire::messages::streams::{
    StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest, Subtopology, Topology,
};
use futures_util::future::{join, join_all};
use std::sync::Arc;
use std::time::Duration;

/// How long a classic rebalance waits for a member that does not join again.
pub(super) const CLASSIC_REBALANCE: Duration = Duration::from_secs(1);
/// How long the other members take to notice a classic rebalance.
const NOTICING: Duration = Duration::from_millis(200);
/// No member of the newer protocols exceeds this time to give up its partitions.
const REVOCATION: Duration = Duration::from_secs(3600);
/// The first version of OffsetCommit with a member epoch (KIP-848).
const HAS_MEMBER_EPOCH: i16 = 9;
/// The first version of OffsetCommit that names a topic by its id.
const BY_ID: i16 = 10;

fn ascending(partitions: impl Iterator<Item = i32>) -> Vec<i32> {
    let mut partitions: Vec<i32> = partitions.collect();
    partitions.sort_unstable();
    partitions
}

fn instance(member: &Member) -> Option<Arc<str>> {
    member.instance.as_deref().map(Into::into)
}

impl Session<'_> {
    /// The route of a member's request. `with_instance` is the first version that has an instance id (KIP-345).
    fn member_route(
        &self,
        client: usize,
        member: &Member,
        api: ApiKey,
        with_instance: i16,
        choice: u16,
    ) -> Result<Route, Unknown> {
        let oldest = if member.instance.is_some() { with_instance } else { 0 };
        self.route(client, Role::GroupCoordinator, api, oldest..=i16::MAX, choice)
    }

    pub(super) async fn commit(&self, client: usize, commit: &OffsetCommit, choice: u16) -> Result<Sent, Unknown> {
        let member = commit.member.as_ref();
        let oldest = match member {
            Some(member) if member.protocol != Protocol::Classic => HAS_MEMBER_EPOCH,
            Some(Member { instance: Some(_), .. }) => 7,
            _ => 2,
        };
        let route = self.route(client, Role::GroupCoordinator, ApiKey::OffsetCommit, oldest..=i16::MAX, choice)?;
        let offsets = commit.offsets().map(|(partition, value)| OffsetCommitPartition {
            partition,
            offset: Some(Offset(value.offset)),
            leader_epoch: None,
            metadata: value.metadata.as_deref().map(Into::into),
        });
        let topic =
            if route.version >= BY_ID { TopicRef::Id(self.topic_id) } else { TopicRef::Name(self.topic.clone()) };
        let request = OffsetCommitRequest {
            group: self.group.clone(),
            generation_or_member_epoch: member.map_or(-1, |member| member.epoch),
            member: member.map_or("", |member| &member.id).into(),
            group_instance: member.and_then(instance),
            retention_time_ms: None,
            topics: vec![OffsetCommitTopic { topic, partitions: offsets.collect() }],
        };
        let topics = ask!(self, OffsetCommit, request, route).topics;
        let result =
            topics.iter().flat_map(|topic| &topic.partitions).find(|result| result.partition == commit.partition);
        route.ended(result.ok_or(Unknown::NO_RESULT)?.error, || Some(Success::Done))
    }

    pub(super) async fn delete_offset(&self, client: usize, partition: i32) -> Result<Sent, Unknown> {
        let route = self.route(client, Role::GroupCoordinator, ApiKey::OffsetDelete, 0..=i16::MAX, 0)?;
        let topics = vec![OffsetDeleteTopic { name: self.topic.clone(), partitions: vec![partition] }];
        let result = ask!(self, OffsetDelete, OffsetDeleteRequest { group: self.group.clone(), topics }, route);
        let of_partition = result.topics.iter().flat_map(|topic| &topic.partitions).map(|result| result.error);
        let error = [result.error].into_iter().chain(of_partition).find(|error| !error.is_none());
        route.ended(error.unwrap_or(E::None), || Some(Success::Done))
    }

    pub(super) async fn delete_group(&self, client: usize, choice: u16) -> Result<Sent, Unknown> {
        let route = self.route(client, Role::GroupCoordinator, ApiKey::DeleteGroups, 0..=i16::MAX, choice)?;
        let result =
            ask!(self, DeleteGroups, DeleteGroupsRequest { groups: vec![self.group.clone()] }, route).results.pop();
        route.ended(result.ok_or(Unknown::NO_RESULT)?.error, || Some(Success::Done))
    }

    // ---- the classic protocol

    /// Lets `member` join. With `others`, these join again too, and all send SyncGroup.
    pub(super) async fn rebalance(
        &self,
        member: &Member,
        others: Option<&[Member]>,
        choice: u16,
    ) -> Result<Sent, Unknown> {
        let rejoin = async |other| {
            self.driver.caller.env.sleep(NOTICING).await;
            self.join_group(other, choice).await
        };
        let (own, rejoined) =
            join(self.join_group(member, choice), join_all(others.unwrap_or_default().iter().map(rejoin))).await;
        let (route, _, own_response) = own.clone()?;

        let mut joined = Vec::new();
        for result in [own].into_iter().chain(rejoined) {
            let (route, member, response) = result?;
            if route.ended(response.error, || Some(Success::Done))?.reply.is_ok() {
                joined
                    .push((Member { id: response.member.to_string(), epoch: response.generation, ..member }, response));
            }
        }
        let sync = async |(member, response): &(Member, JoinGroupResponse)| {
            let assigned = if others.is_some() { self.sync_group(member, response, choice).await? } else { None };
            let is_synced = assigned.is_some();
            Ok((Member { owned: assigned.unwrap_or_default(), ..member.clone() }, is_synced))
        };
        let members = join_all(joined.iter().map(sync)).await.into_iter().collect::<Result<Vec<_>, Unknown>>()?;
        // The other members have changed the group even if this join has failed.
        let error = if members.is_empty() { own_response.error } else { E::None };
        route.ended(error, || Some(Success::Members(members)))
    }

    async fn join_group(&self, member: &Member, choice: u16) -> Result<(Route, Member, JoinGroupResponse), Unknown> {
        // In version 0, a rebalance waits for a whole session.
        let oldest = if member.instance.is_some() { 5 } else { 1 };
        let route = self.route(member.client, Role::GroupCoordinator, ApiKey::JoinGroup, oldest..=i16::MAX, choice)?;
        let subscription = ConsumerProtocolSubscription {
            topics: vec![self.topic.clone()],
            user_data: None,
            owned: Vec::new(),
            generation: None,
            rack: None,
        };
        let mut request = JoinGroupRequest {
            group: self.group.clone(),
            session_timeout: self.driver.settings.classic_session(),
            rebalance_timeout: Some(CLASSIC_REBALANCE),
            member: member.id.as_str().into(),
            group_instance: instance(member),
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupProtocol {
                name: "range".into(),
                metadata: subscription.encode(3).unwrap_or_default(),
            }],
            reason: None,
        };
        let mut response = ask!(self, JoinGroup, request.clone(), route);
        if response.error == E::MemberIdRequired {
            request.member = response.member;
            response = ask!(self, JoinGroup, request, route);
        }
        Ok((route, member.clone(), response))
    }

    /// Returns the partitions of the member, if it has received its assignment.
    async fn sync_group(
        &self,
        member: &Member,
        joined: &JoinGroupResponse,
        choice: u16,
    ) -> Result<Option<Vec<i32>>, Unknown> {
        let route = self.member_route(member.client, member, ApiKey::SyncGroup, 3, choice)?;
        let assignment =
            ConsumerProtocolAssignment { partitions: Vec::new(), user_data: None }.encode(3).unwrap_or_default();
        let assignments = joined
            .members
            .iter()
            .map(|other| SyncGroupAssignment { member: other.member.clone(), assignment: assignment.clone() });
        let request = SyncGroupRequest {
            group: self.group.clone(),
            generation: member.epoch,
            member: member.id.as_str().into(),
            group_instance: instance(member),
            protocol_type: Some("consumer".into()),
            protocol: Some("range".into()),
            assignments: assignments.collect(),
        };
        let response = ask!(self, SyncGroup, request, route);
        let is_synced = route.ended(response.error, || Some(Success::Done))?.reply.is_ok();
        let topics =
            ConsumerProtocolAssignment::decode(&response.assignment).map(|own| own.partitions).unwrap_or_default();
        Ok(is_synced.then(|| ascending(topics.into_iter().flat_map(|topic| topic.partitions))))
    }

    pub(super) async fn heartbeat(&self, client: usize, member: &Member, choice: u16) -> Result<Sent, Unknown> {
        let route = self.member_route(client, member, ApiKey::Heartbeat, 3, choice)?;
        let request = HeartbeatRequest {
            group: self.group.clone(),
            generation: member.epoch,
            member: member.id.as_str().into(),
            group_instance: instance(member),
        };
        route
            .ended(ask!(self, Heartbeat, request, route).error, || Some(Success::Members(vec![(member.clone(), true)])))
    }

    pub(super) async fn leave(&self, client: usize, member: &Member, choice: u16) -> Result<Sent, Unknown> {
        let route = self.member_route(client, member, ApiKey::LeaveGroup, 3, choice)?;
        let leaving =
            LeavingMember { member: member.id.as_str().into(), group_instance: instance(member), reason: None };
        let result = ask!(
            self,
            LeaveGroup,
            LeaveGroupRequest { group: self.group.clone(), members: LeavingMembers(vec![leaving]) },
            route
        );
        let of_member = if result.error.is_none() { result.members.first() } else { None };
        route.ended(of_member.map_or(result.error, |member| member.error), || Some(Success::Done))
    }

    // ---- the protocols of KIP-848, KIP-932 and KIP-1071

    /// Sends the heartbeat with which a member joins, stays or leaves. Only the member of a consumer group claims
    /// partitions.
    pub(super) async fn group_heartbeat(
        &self,
        client: usize,
        member: &Member,
        beat: Beat,
        choice: u16,
    ) -> Result<Sent, Unknown> {
        let api = match member.protocol {
            Protocol::Share => ApiKey::ShareGroupHeartbeat,
            Protocol::Streams => ApiKey::StreamsGroupHeartbeat,
            Protocol::Consumer | Protocol::Classic => ApiKey::ConsumerGroupHeartbeat,
        };
        if !self.has_api(api) {
            let broker = self.any_broker()?;
            return Ok(Sent { api, version: 0, broker, reply: Err(E::UnsupportedVersion) });
        }
        let (member_epoch, oldest) = match beat {
            Beat::Join => (0, 0),
            Beat::Stay => (member.epoch, 0),
            Beat::Subscribe(_) => (member.epoch, HAS_PATTERNS),
            Beat::Leave { is_temporary } => (if is_temporary { -2 } else { -1 }, 0),
        };
        let route = self.route(client, Role::GroupCoordinator, api, oldest..=i16::MAX, choice)?;
        let group = self.group.clone();
        let id = member.id.as_str().into();
        let joins = beat == Beat::Join;
        let subscribed_topics = joins.then(|| vec![self.topic.clone()]);
        let rebalance_timeout = joins.then_some(REVOCATION);

        let mut owned = member.owned.clone();
        let (error, epoch) = match member.protocol {
            Protocol::Share => {
                let request =
                    ShareGroupHeartbeatRequest { group, member: id, member_epoch, rack: None, subscribed_topics };
                let result = ask!(self, ShareGroupHeartbeat, request, route);
                (result.error, result.member_epoch)
            }
            Protocol::Streams => {
                let part = Subtopology { id: "0".into(), sources: vec![self.topic.clone()], ..Subtopology::default() };
                let request = StreamsGroupHeartbeatRequest {
                    topology: Nullable(joins.then(|| Topology { epoch: 0, subtopologies: vec![part] })),
                    rebalance_timeout,
                    process: joins.then(|| format!("process-{}", member.client).into()),
                    active: Some(Vec::new()),
                    standby: Some(Vec::new()),
                    warmup: Some(Vec::new()),
                    ..StreamsGroupHeartbeatRequest::new(group, id, member_epoch)
                };
                let result = ask!(self, StreamsGroupHeartbeat, request, route);
                (result.error, result.member_epoch)
            }
            Protocol::Consumer | Protocol::Classic => {
                let claimed = TopicPartitions { topic: self.topic_id, partitions: owned.clone() };
                let mut request = ConsumerGroupHeartbeatRequest {
                    group,
                    member: id,
                    member_epoch,
                    instance: instance(member),
                    rack: None,
                    rebalance_timeout,
                    subscribed_topics,
                    subscribed_regex: None,
                    server_assignor: None,
                    owned: Some(if owned.is_empty() { Vec::new() } else { vec![claimed] }),
                };
                if let Beat::Subscribe(subscription) = beat {
                    self.add_subscription(&mut request, subscription);
                }
                let result = ask!(self, ConsumerGroupHeartbeat, request, route);
                if let Some(assignment) = result.assignment.0 {
                    // An assignment can still contain the partitions of a deleted topic with the same name.
                    let current = assignment.partitions.into_iter().filter(|topic| topic.topic == self.topic_id);
                    owned = ascending(current.flat_map(|topic| topic.partitions));
                }
                (result.error, result.member_epoch)
            }
        };
        route.ended(error, || {
            Some(if member_epoch < 0 {
                Success::Done
            } else {
                Success::Members(vec![(Member { epoch, owned, ..member.clone() }, true)])
            })
        })
    }

    fn add_subscription(&self, request: &mut ConsumerGroupHeartbeatRequest, subscription: Subscription) {
        let other = format!("{}.missing", self.topic);
        let (name, pattern) = match subscription.topics {
            Topics::Name => (self.topic.as_str(), ""),
            Topics::Pattern => (other.as_str(), self.topic.as_str()),
            Topics::Other => (other.as_str(), ""),
        };
        request.rebalance_timeout = Some(REVOCATION);
        request.subscribed_topics = Some(vec![name.into()]);
        request.subscribed_regex = Some(pattern.into());
        request.server_assignor = subscription.assignor.map(Into::into);
    }

    // ---- snapshots

    pub(super) async fn read_group(&self, protocols: &[Protocol], snapshot: &mut Snapshot) -> Result<(), Unknown> {
        snapshot.is_group_empty = true;
        for protocol in protocols {
            let (error, state, members) = self.describe_group(*protocol).await?;
            if !matches!(error, E::None | E::GroupIdNotFound) {
                return Err(Unknown(error));
            }
            snapshot.is_group_empty &= !error.is_none() || matches!(&*state, "Empty" | "Dead");
            snapshot.members.extend(members);
        }

        for require_stable in [false, true] {
            let route = self.route(0, Role::GroupCoordinator, ApiKey::OffsetFetch, 7..=BY_ID - 1, 0)?;
            let topic = OffsetFetchTopic {
                topic: TopicRef::Name(self.topic.clone()),
                partitions: (0..PARTITIONS as i32).collect(),
            };
            let group = OffsetFetchGroup {
                group: self.group.clone(),
                member: None,
                member_epoch: None,
                topics: Some(vec![topic]),
            };
            let request = OffsetFetchRequest { groups: OffsetFetchGroups(vec![group]), require_stable };
            let result = ask!(self, OffsetFetch, request, route).groups.0.pop().ok_or(Unknown::NO_RESULT)?;
            // A share group has no offsets.
            if !matches!(result.error, E::None | E::GroupIdNotFound) {
                return Err(Unknown(result.error));
            }
            for found in result.topics.into_iter().flat_map(|topic| topic.partitions) {
                match (found.error, found.offset) {
                    (E::UnstableOffsetCommit, _) if require_stable => drop(snapshot.unstable.insert(found.partition)),
                    (E::None, Some(Offset(offset))) => {
                        let metadata = Some(found.metadata.as_deref().unwrap_or_default().to_owned());
                        snapshot.offsets.insert(found.partition, CommittedOffset { offset, metadata });
                    }
                    (E::None, None) => {}
                    (error, _) => return Err(Unknown(error)),
                }
            }
        }
        Ok(())
    }

    /// The error, the state and the members in the description of the group as one of this protocol.
    async fn describe_group(&self, protocol: Protocol) -> Result<(E, Arc<str>, Vec<String>), Unknown> {
        macro_rules! describe {
            ($api:ident, $request:ident) => {{
                let route = self.route(0, Role::GroupCoordinator, ApiKey::$api, 0..=i16::MAX, 0)?;
                let request = $request { groups: vec![self.group.clone()], include_authorized_operations: false };
                let group = ask!(self, $api, request, route).groups.pop().ok_or(Unknown::NO_RESULT)?;
                Ok((group.error, group.state, group.members.iter().map(|one| one.member.to_string()).collect()))
            }};
        }
        match protocol {
            Protocol::Classic => describe!(DescribeGroups, DescribeGroupsRequest),
            Protocol::Consumer => describe!(ConsumerGroupDescribe, ConsumerGroupDescribeRequest),
            Protocol::Streams => describe!(StreamsGroupDescribe, StreamsGroupDescribeRequest),
            Protocol::Share => describe!(ShareGroupDescribe, ShareGroupDescribeRequest),
        }
    }
}
