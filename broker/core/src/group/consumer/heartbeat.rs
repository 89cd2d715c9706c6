//! ConsumerGroupHeartbeat: a member joins, continues or leaves, and gets the next step towards its target.

use super::draft::Draft;
use super::{AWAY, ConsumerGroup, LEAVING, MemberMetadata, Partitions, by_topic, partitions_of};
use crate::coordinator::Call;
use crate::coordinator::{Alphabet, Pattern};
use crate::group::assignors::Assignor;
pub(super) use crate::group::refusal::{Refusal, refuse};
use crate::group::state::consumer_group::Consumers;
use crate::group::{Client, GroupCoordinator, Now, Output};
use crate::metadata::HEARTBEAT_INTERVAL;
use broker_planted::{Bug, planted};
use broker_types::{ErrorCode, GroupId, MemberId, TopicName, Uuid};
use broker_wire::messages::groups::{
    ConsumerGroupAssignment, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, Nullable,
};
use broker_wire::records::groups::GroupRecord;
use broker_wire::{Request, Response};
use rand_core::Rng;
use std::time::Duration;

impl GroupCoordinator {
    pub(in crate::group) fn consumer_group_heartbeat(
        &mut self,
        call: &Call,
        mut body: ConsumerGroupHeartbeatRequest,
        out: &mut Vec<Output>,
    ) {
        let Call { version, now, .. } = *call;
        if version == 0 && body.member_epoch == 0 && body.member.as_str().is_empty() {
            let bits = u128::from(self.rng.next_u64()) << 64 | u128::from(self.rng.next_u64());
            body.member = MemberId(Uuid(bits).to_string().into());
        }
        let rights = call.client.rights.clone();
        let result = self.check_heartbeat(&body).and_then(|()| match body.member_epoch {
            AWAY | LEAVING => self.leave_by_heartbeat(now, &body, out),
            _ => self.continue_member(now, call.client.clone(), &body, out),
        });
        match result {
            Ok(response) => {
                let name = body.group.clone();
                let response = Response::ConsumerGroupHeartbeat(response);
                self.park(call, Request::ConsumerGroupHeartbeat(body), response, out);
                self.maybe_resolve_regexes(now, &name, rights, out);
            }
            Err(refusal) => self.conclude(call, Request::ConsumerGroupHeartbeat(body), Err(refusal), out),
        }
    }

    /// Checks everything that does not depend on the group.
    fn check_heartbeat(&self, body: &ConsumerGroupHeartbeatRequest) -> Result<(), Refusal> {
        if !self.config.consumer.is_enabled {
            return refuse(ErrorCode::UnsupportedVersion, "The consumer group protocol is not enabled.");
        }
        let is_empty = |text: &Option<std::sync::Arc<str>>| text.as_deref() == Some("");
        let has_subscription = body.subscribed_topics.is_some() || body.subscribed_regex.is_some();
        let problem = match body.member_epoch {
            _ if body.group.as_str().is_empty() => Some("GroupId can't be empty."),
            _ if body.member.as_str().is_empty() => Some("MemberId can't be empty."),
            _ if is_empty(&body.instance) => Some("InstanceId can't be empty."),
            _ if is_empty(&body.rack) => Some("RackId can't be empty."),
            epoch if epoch < AWAY => Some("MemberEpoch is invalid."),
            AWAY if body.instance.is_none() => Some("InstanceId can't be null."),
            0 if body.rebalance_timeout.is_none() => Some("RebalanceTimeoutMs must be provided in first request."),
            0 if !has_subscription => Some("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null."),
            0 if body.owned.as_ref().is_none_or(|owned| !owned.is_empty()) => {
                Some("TopicPartitions must be empty when (re-)joining.")
            }
            _ => None,
        };
        if let Some(problem) = problem {
            return refuse(ErrorCode::InvalidRequest, problem);
        }
        let known = &self.config.consumer.assignors;
        match body.server_assignor.as_deref() {
            Some(name) if !Assignor::parse(name).is_some_and(|assignor| known.contains(&assignor)) => {
                let names: Vec<_> = known.iter().map(|assignor| assignor.name()).collect();
                let message = format!("Unknown assignor {name}; expected one of {}.", names.join(", "));
                refuse(ErrorCode::UnsupportedAssignor, message)
            }
            _ => Ok(()),
        }
    }

    /// A member joins, or continues. All changes are one write.
    fn continue_member(
        &mut self,
        now: Now,
        client: Client,
        body: &ConsumerGroupHeartbeatRequest,
        out: &mut Vec<Output>,
    ) -> Result<ConsumerGroupHeartbeatResponse, Refusal> {
        let (id, joins) = (&body.member, body.member_epoch == 0);
        let owned = body.owned.as_deref().map(partitions_of);
        let mut draft = if joins {
            let mut draft = self.draft_to_join(&body.group)?;
            if draft.group.member_epoch(id) > 0 && planted(Bug::N07) {
                return refuse(ErrorCode::FencedMemberEpoch, "The member epoch is not 0.");
            }
            if !self.has_room(&draft.group, id) {
                return refuse(ErrorCode::GroupMaxSizeReached, "The consumer group is full.");
            }
            if let Err(error) = draft.take_over_instance(id, body.instance.as_deref(), false) {
                return refuse(error, "The instance id is used by another member, which has not left the group.");
            }
            draft
        } else {
            let Some(group) = self.consumer_group(&body.group) else { return group_not_found(&body.group) };
            if !self.has_room(group, id) {
                return refuse(ErrorCode::GroupMaxSizeReached, "The consumer group is full.");
            }
            check_member(group, body)?;
            if let Err(error) = group.check_epoch(id, body.member_epoch, owned.as_ref()) {
                let message = format!("The member epoch is {}, not {}.", group.member_epoch(id), body.member_epoch);
                return refuse(error, message);
            }
            Draft::new(&body.group, group.clone())
        };
        let metadata = updated(draft.group.members.get(id).map(|member| &**member), client, body);
        let new_regex = metadata.subscribed_regex.as_deref().filter(|regex| !draft.group.uses_regex(regex));
        if let Some(Err(problem)) = new_regex.map(|regex| Pattern::new(regex, Alphabet::Ascii)) {
            return refuse(ErrorCode::InvalidRegularExpression, problem);
        }
        let before = self.consumer_group(&body.group).map(|group| group.assigned(id)).unwrap_or_default();
        self.advance(now, &mut draft, id, metadata, owned.as_ref());
        let assigned = draft.group.assigned(id);
        let is_full = body.rebalance_timeout.is_some()
            && (body.subscribed_topics.is_some() || body.subscribed_regex.is_some())
            && body.owned.is_some();

        // A late copy of an earlier heartbeat can get the new partitions, on a connection that the member has closed. If the epoch
        // stays, nothing else would show the member what it has missed. Kafka does not repeat them.
        let key = (body.group.clone(), id.clone());
        let keeps_epoch =
            self.consumer_group(&body.group).map(|group| group.member_epoch(id)) == Some(draft.group.member_epoch(id));
        if owned.as_ref() == Some(&assigned) {
            self.unconfirmed.remove(&key);
        } else if keeps_epoch && assigned.iter().any(|partition| !before.contains(partition)) {
            self.unconfirmed.insert(key.clone());
        }

        let assignment = (joins || is_full || assigned != before || self.unconfirmed.contains(&key))
            .then(|| ConsumerGroupAssignment { partitions: by_topic(&assigned) });
        let member_epoch = draft.group.member_epoch(id);
        let member = draft.group.members[id].clone();
        self.write_draft(now, draft, out);
        self.start_session::<Consumers>(now, &body.group, id, &member);
        Ok(ConsumerGroupHeartbeatResponse {
            assignment: Nullable(assignment),
            heartbeat_interval: self.config.consumer.heartbeat_interval.of(
                &body.group,
                HEARTBEAT_INTERVAL,
                &self.image,
            ),
            ..response(id, member_epoch)
        })
    }

    /// Takes over what a member reports, and moves the group and the member on.
    pub(super) fn advance(
        &mut self,
        now: Now,
        draft: &mut Draft,
        id: &MemberId,
        metadata: MemberMetadata,
        owned: Option<&Partitions>,
    ) {
        let has_changed = draft.update_member(id, metadata);
        self.maybe_start_epoch(draft, has_changed);
        self.maybe_assign(now, draft);
        let group = &draft.group;
        if has_changed || !group.has_reached_target(id) {
            draft.move_towards(id, &group.wanted(id, &self.image), owned);
        }
    }

    /// The group that a member joins. One that does not exist is created, and a classic one is converted.
    fn draft_to_join(&self, name: &GroupId) -> Result<Draft, Refusal> {
        let group = self.log.latest().get(name).and_then(|group| group.consumer.as_deref()).cloned();
        let mut draft = Draft::new(name, group.unwrap_or_default());
        match self.classic.get(name) {
            _ if draft.group.exists() => {}
            Some(classic) if classic.size() > 0 => self.upgrade(&mut draft, classic)?,
            _ if self.log.latest().get(name).is_some_and(|group| group.classic.is_some()) => {
                draft.push(GroupRecord::GroupMetadata { group: name.clone(), value: None });
            }
            _ => {}
        }
        Ok(draft)
    }

    pub(super) fn has_room(&self, group: &ConsumerGroup, id: &MemberId) -> bool {
        group.members.contains_key(id) || group.members.len() < self.config.consumer.max_size
    }
}

impl Draft {
    /// Lets a member take over the partitions of the former process with its instance id, which must have left. Otherwise, two
    /// running clients with the same instance id would fence each other forever. Classic clients cannot leave for a while,
    /// so they can always be replaced (KAFKA-17228).
    pub(super) fn take_over_instance(
        &mut self,
        id: &MemberId,
        instance: Option<&str>,
        is_classic: bool,
    ) -> Result<(), ErrorCode> {
        let former = instance.and_then(|instance| self.group.find_instance(instance)).filter(|former| *former != id);
        let Some(former) = former.cloned() else { return Ok(()) };
        let has_left = self.group.member_epoch(&former) == AWAY || self.group.members[&former].classic.is_some();
        if !has_left && !is_classic {
            return Err(ErrorCode::UnreleasedInstanceId);
        }
        self.replace_member(&former, id);
        Ok(())
    }
}

pub(super) fn group_not_found<T>(name: &GroupId) -> Result<T, Refusal> {
    refuse(ErrorCode::GroupIdNotFound, format!("Consumer group {name} not found."))
}

/// Checks that the sender is a member, and the current process of a static one.
pub(super) fn check_member(group: &ConsumerGroup, body: &ConsumerGroupHeartbeatRequest) -> Result<(), Refusal> {
    match group.find_member(&body.member, body.instance.as_deref()) {
        Ok(_) => Ok(()),
        Err(error @ ErrorCode::FencedInstanceId) => refuse(error, "Another member uses this instance id now."),
        Err(error) => refuse(error, format!("Member {} is not a member of the group.", body.member)),
    }
}

/// A successful response without an assignment.
pub(super) fn response(id: &MemberId, member_epoch: i32) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse {
        throttle_time_ms: 0,
        error: ErrorCode::None,
        error_message: None,
        member: Some(id.clone()),
        member_epoch,
        heartbeat_interval: Duration::ZERO,
        assignment: Nullable(None),
    }
}

/// What is known about a member after its heartbeat. Fields that the request leaves out have not changed.
fn updated(former: Option<&MemberMetadata>, client: Client, body: &ConsumerGroupHeartbeatRequest) -> MemberMetadata {
    let topics = match &body.subscribed_topics {
        Some(topics) => sorted(topics.clone()),
        None => former.map(|former| former.subscribed_topics.clone()).unwrap_or_default(),
    };
    // An empty expression ends the subscription.
    let regex = match &body.subscribed_regex {
        Some(regex) => Some(regex.clone()).filter(|regex| !regex.is_empty()),
        None => former.and_then(|former| former.subscribed_regex.clone()),
    };
    MemberMetadata {
        instance: body.instance.clone().or_else(|| former?.instance.clone()),
        rack: body.rack.clone().or_else(|| former?.rack.clone()),
        client_id: client.id,
        client_host: client.host,
        subscribed_topics: topics,
        subscribed_regex: regex,
        rebalance_timeout: body.rebalance_timeout.or_else(|| former?.rebalance_timeout),
        server_assignor: body.server_assignor.clone().or_else(|| former?.server_assignor.clone()),
        classic: None,
    }
}

pub(in crate::group) fn sorted(mut topics: Vec<TopicName>) -> Vec<TopicName> {
    topics.sort();
    topics.dedup();
    topics
}
