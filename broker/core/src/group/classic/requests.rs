//! JoinGroup, SyncGroup, Heartbeat and LeaveGroup.

use super::{ClassicGroup, Member, Phase, join_refused, sync_refused};
use crate::coordinator::Call;
use crate::group::removal;
use crate::group::timers::Timer;
use crate::group::{Assignment, Client, GroupCoordinator, Now, Output, RequestId, only_member};
use broker_planted::{Bug, planted};
use broker_types::observation::{RebalanceTrigger, RemovalReason, WaitEnd};
use broker_types::{ErrorCode, GroupId, MemberId};
use broker_wire::messages::groups::*;
use broker_wire::records::groups::{GroupMetadataValue, GroupRecord};
use broker_wire::{Request, Response};
use bytes::Bytes;

/// An error of JoinGroup, with the member id in the response.
type JoinError = (ErrorCode, MemberId);

impl GroupCoordinator {
    pub(in crate::group) fn write_classic(&mut self, name: &GroupId, value: GroupMetadataValue, out: &mut Vec<Output>) {
        let before = self.log.latest().get(name).and_then(|group| group.classic.as_deref());
        let facts = super::facts(name, &value, before, self.log.epoch(), &self.image);
        self.write(vec![GroupRecord::GroupMetadata { group: name.clone(), value: Some(value) }], facts, out);
    }

    pub(in crate::group) fn join_group(&mut self, call: &Call, body: JoinGroupRequest, out: &mut Vec<Output>) {
        let Call { id, .. } = *call;
        if let Err((error, member)) = self.try_join(call, body, out) {
            out.push(Output::Reply { id, response: Response::JoinGroup(join_refused(member, error)) });
        }
    }

    /// Joins a member, which is answered when the rebalance completes.
    fn try_join(&mut self, call: &Call, body: JoinGroupRequest, out: &mut Vec<Output>) -> Result<(), JoinError> {
        let Call { version, now, .. } = *call;
        let refused = |error| (error, body.member.clone());
        if body.group.as_str().is_empty() {
            return Err(refused(ErrorCode::InvalidGroupId));
        }
        if body.session_timeout < self.config.min_session_timeout
            || body.session_timeout > self.config.max_session_timeout
        {
            return Err(refused(ErrorCode::InvalidSessionTimeout));
        }
        if self.mixed_group(&body.group).is_some() {
            return self.join_mixed_group(call, body, out);
        }
        let is_unknown = body.member.as_str().is_empty();
        if !self.classic.contains_key(&body.group) {
            if !is_unknown {
                return Err(refused(ErrorCode::UnknownMemberId));
            }
            self.delete_empty_consumer_group(now, &body.group, out);
            let group = ClassicGroup::new(now);
            self.write_classic(&body.group, group.to_value(), out);
            self.add_classic(&body.group, group);
        }
        let max_size = self.config.max_size;
        let group = self.classic.get_mut(&body.group).expect("it exists or was just created");
        if !group.has_room(&body.member, max_size) {
            self.change(now, &body.group, out, |group, step| {
                group.leave(&body.member, RemovalReason::GroupFull, step);
            });
            return Err((ErrorCode::GroupMaxSizeReached, MemberId::from("")));
        }
        let former = body.group_instance.as_deref().and_then(|instance| group.find_instance(instance)).cloned();
        if !group.supports(&body.protocol_type, &body.protocols) {
            return Err(refused(ErrorCode::InconsistentGroupProtocol));
        }
        if !is_unknown {
            return self.rejoin(call, body, out);
        }
        let is_stable = group.is_stable();
        let member = self.new_member_id(body.group_instance.as_deref().unwrap_or(&call.client.id));
        if let Some(former) = former {
            let member = if !is_stable && planted(Bug::G12) { former.clone() } else { member };
            self.replace_static_member(call, body, (former, member), out);
        } else if version >= 4 && body.group_instance.is_none() {
            // Otherwise, clients that time out and join again would leave members behind (KIP-394).
            self.change(now, &body.group, out, |group, step| group.reserve(&member, body.session_timeout, step));
            return Err((ErrorCode::MemberIdRequired, member));
        } else {
            self.add_member(call, body, member, out);
        }
        Ok(())
    }

    fn add_member(&mut self, call: &Call, body: JoinGroupRequest, member: MemberId, out: &mut Vec<Output>) {
        let Call { id, now, .. } = *call;
        self.change(now, &body.group, out, |group, step| {
            let added = Member {
                instance: body.group_instance,
                client: call.client.clone(),
                session_timeout: body.session_timeout,
                rebalance_timeout: body.rebalance_timeout.unwrap_or(body.session_timeout),
                protocols: body.protocols,
                assignment: Bytes::new(),
                joining: Some(id),
                syncing: None,
                has_synced: false,
                is_new: true,
                awaited: None,
            };
            group.add(member, &body.protocol_type, added, step);
        });
    }

    /// A member joins again, or a client joins with the id that was reserved for it.
    fn rejoin(&mut self, call: &Call, body: JoinGroupRequest, out: &mut Vec<Output>) -> Result<(), JoinError> {
        let Call { id, now, .. } = *call;
        let group = self.classic.get_mut(&body.group).expect("the caller found it");
        if group.reserved.contains_key(&body.member) {
            let member = body.member.clone();
            self.add_member(call, body, member, out);
            return Ok(());
        }
        group
            .check_member(&body.member, body.group_instance.as_deref())
            .map_err(|error| (error, body.member.clone()))?;
        let has_changed = group.members[&body.member].protocols != body.protocols;
        let is_leader = group.leader.as_ref() == Some(&body.member);
        let must_rebalance = match group.phase {
            Phase::Empty => return Err((ErrorCode::UnknownMemberId, body.member)),
            Phase::Starting { .. } | Phase::Preparing => true,
            // The response with the current generation may have been lost.
            Phase::Completing => has_changed,
            // The leader wants to assign the partitions again.
            Phase::Stable => has_changed || is_leader,
        };
        if !must_rebalance {
            let response = Response::JoinGroup(group.join_response(&body.member));
            out.push(Output::Reply { id, response });
            return Ok(());
        }
        self.change(now, &body.group, out, |group, step| {
            group.update(&body, id, step);
            group.rebalance(RebalanceTrigger::rejoined(body.member.clone(), body.reason.as_deref()), step);
        });
        Ok(())
    }

    /// A static member was restarted. It takes over the partitions of its `former` id, and fences it.
    fn replace_static_member(
        &mut self,
        call: &Call,
        mut body: JoinGroupRequest,
        (former, member): (MemberId, MemberId),
        out: &mut Vec<Output>,
    ) {
        let Call { id, version, now, .. } = *call;
        let name = body.group.clone();
        let mut response = None;
        self.change(now, &name, out, |group, step| {
            let former_leader = group.leader.clone();
            group.replace(&former, &member, call.client.clone(), step);
            body.member = member.clone();
            let is_settled = group.phase == Phase::Stable || group.phase == Phase::Completing && planted(Bug::G09);
            if is_settled && group.would_keep_protocol(&body) {
                group.update_subscription(&body);
                let mut answer = group.join_response(&member);
                if version >= 9 {
                    answer.skip_assignment = group.leader.as_ref() == Some(&member);
                } else {
                    // With its former id as the leader, it does not assign the partitions again.
                    answer.leader = former_leader.unwrap_or(MemberId::from(""));
                    answer.members.clear();
                }
                response = Some(answer);
                step.record = Some(group.to_value());
            } else {
                group.update(&body, id, step);
                group.rebalance(RebalanceTrigger::rejoined(body.member.clone(), body.reason.as_deref()), step);
            }
        });
        if let Some(response) = response {
            self.park(call, Request::JoinGroup(body), Response::JoinGroup(response), out);
        }
    }

    pub(in crate::group) fn sync_group(&mut self, call: &Call, body: SyncGroupRequest, out: &mut Vec<Output>) {
        let Call { id, version, now, .. } = *call;
        if self.mixed_group(&body.group).is_some() {
            let result = self.sync_with_mixed_group(now, version, &body);
            let response = Response::SyncGroup(result.unwrap_or_else(sync_refused));
            return self.park(call, Request::SyncGroup(body), response, out);
        }
        let phase = match self.check_sync(version, &body) {
            Ok(phase) => phase,
            Err(error) => {
                return out.push(Output::Reply { id, response: Response::SyncGroup(sync_refused(error)) });
            }
        };
        let mut is_complete = false;
        self.change(now, &body.group, out, |group, step| {
            if phase == Phase::Stable {
                let member = group.members.get_mut(&body.member).expect("it was checked");
                member.has_synced = true;
                let timeout = member.session_timeout;
                step.set_session(&body.member, timeout);
                let response = group.assignment_of(&group.members[&body.member]);
                return step.reply(id, Response::SyncGroup(response));
            }
            let is_repeated = group.members[&body.member].has_synced;
            group.wait_for_assignment(&body.member, id, step);
            if group.leader.as_ref() != Some(&body.member) {
                return;
            }
            let assignments = body.assignments.iter().map(|one| (one.member.clone(), one.assignment.clone())).collect();
            if is_repeated && !group.has_assignments(&assignments) {
                // Its first ones are written, but not committed. If members got these, the next coordinator could give others the
                // first ones, in the same generation.
                return group.rebalance(RebalanceTrigger::Coordinator, step);
            }
            group.assign(assignments, step);
            is_complete = true;
        });
        if is_complete {
            self.log.park_task(Assignment(body.group, body.generation));
            self.release(now, out);
        }
    }

    fn check_sync(&self, version: i16, body: &SyncGroupRequest) -> Result<Phase, ErrorCode> {
        if body.group.as_str().is_empty() {
            return Err(ErrorCode::InvalidGroupId);
        }
        let group = self.classic.get(&body.group).filter(|group| group.phase != Phase::Empty);
        let group = group.ok_or(ErrorCode::UnknownMemberId)?;
        group.check_member(&body.member, body.group_instance.as_deref())?;
        if body.generation != group.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        let differs = |sent: &Option<_>, current: &Option<_>| sent.is_some() && sent != current;
        if version >= 5
            && (differs(&body.protocol_type, &group.protocol_type) || differs(&body.protocol, &group.protocol))
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        if group.phase.is_preparing() { Err(ErrorCode::RebalanceInProgress) } else { Ok(group.phase) }
    }

    pub(in crate::group) fn heartbeat(&mut self, now: Now, body: &HeartbeatRequest) -> ErrorCode {
        if body.group.as_str().is_empty() {
            return ErrorCode::InvalidGroupId;
        }
        if self.mixed_group(&body.group).is_some() {
            return self.heartbeat_of_classic_member(now, body);
        }
        let group = self.classic.get(&body.group).filter(|group| group.phase != Phase::Empty);
        let Some(group) = group else { return ErrorCode::UnknownMemberId };
        if let Err(error) = group.check_member(&body.member, body.group_instance.as_deref()) {
            return error;
        }
        if body.generation != group.generation {
            return ErrorCode::IllegalGeneration;
        }
        let session = Timer::Session(body.group.clone(), body.member.clone());
        self.timers.set(session, now.mono + group.members[&body.member].session_timeout);
        if group.phase.is_preparing() { ErrorCode::RebalanceInProgress } else { ErrorCode::None }
    }

    pub(in crate::group) fn leave_group(
        &mut self,
        now: Now,
        version: i16,
        body: &LeaveGroupRequest,
        out: &mut Vec<Output>,
    ) -> Response {
        let mut members = Vec::new();
        if body.group.as_str().is_empty() {
            let error = ErrorCode::InvalidGroupId;
            return Response::LeaveGroup(LeaveGroupResponse { throttle_time_ms: 0, error, members });
        }
        if self.mixed_group(&body.group).is_some() {
            members = self.leave_mixed_group(now, body, out);
        } else {
            for leaving in &body.members.0 {
                let error = self.leave_one(now, &body.group, leaving, out).err().unwrap_or(ErrorCode::None);
                let (member, group_instance) = (leaving.member.clone(), leaving.group_instance.clone());
                members.push(LeaveGroupResult { member, group_instance, error });
            }
        }
        // Before version 3, a request has one member, and its error is that of the request.
        let is_old = version < 3 && only_member(body).is_some();
        let error = if is_old { members.remove(0).error } else { ErrorCode::None };
        Response::LeaveGroup(LeaveGroupResponse { throttle_time_ms: 0, error, members })
    }

    fn leave_one(
        &mut self,
        now: Now,
        name: &GroupId,
        leaving: &LeavingMember,
        out: &mut Vec<Output>,
    ) -> Result<(), ErrorCode> {
        let group = self.classic.get(name).ok_or(ErrorCode::UnknownMemberId)?;
        let member = match &leaving.group_instance {
            // An administrator removes a static member, whose id it does not know.
            Some(instance) if leaving.member.as_str().is_empty() => {
                group.find_instance(instance).cloned().ok_or(ErrorCode::UnknownMemberId)?
            }
            instance => {
                if !group.reserved.contains_key(&leaving.member) {
                    group.check_member(&leaving.member, instance.as_deref())?;
                }
                leaving.member.clone()
            }
        };
        self.change(now, name, out, |group, step| {
            group.leave(&member, RemovalReason::Left, step);
        });
        Ok(())
    }
}

impl ClassicGroup {
    /// Whether `member` may join a group of at most `max_size` members.
    fn has_room(&self, member: &MemberId, max_size: usize) -> bool {
        let known = self.members.get(member);
        match self.phase {
            Phase::Empty => true,
            _ if self.members.len() < max_size => true,
            // The limit may have been lowered. The members that join last are then left out.
            phase if phase.is_preparing() => {
                let waiting = self.members.values().filter(|member| member.joining.is_some()).count();
                known.is_some_and(|member| member.joining.is_some()) || waiting < max_size
            }
            _ => known.is_some(),
        }
    }

    fn update_subscription(&mut self, body: &JoinGroupRequest) {
        let Some(member) = self.members.get_mut(&body.member) else { return };
        member.protocols.clone_from(&body.protocols);
        member.session_timeout = body.session_timeout;
        member.rebalance_timeout = body.rebalance_timeout.unwrap_or(body.session_timeout);
    }

    /// Takes over a member's new subscription, and parks its request.
    fn update(&mut self, body: &JoinGroupRequest, id: RequestId, step: &mut super::Step<'_>) {
        self.update_subscription(body);
        let Some(member) = self.members.get_mut(&body.member) else { return };
        member.end_wait(&body.member, WaitEnd::Over, step);
        if let Some(former) = member.joining.replace(id) {
            // The client sent it again, and no longer waits for the first response.
            let response = join_refused(body.member.clone(), ErrorCode::UnknownMemberId);
            step.reply(former, Response::JoinGroup(response));
        }
    }

    fn replace(&mut self, former: &MemberId, id: &MemberId, client: Client, step: &mut super::Step<'_>) {
        let Some(mut member) = self.members.remove(former) else { return };
        step.out.push(removal(step.name, former, RemovalReason::Replaced));
        member.end_wait(former, WaitEnd::Removed, step);
        step.end_session(former);
        if let Some(request) = member.joining.take() {
            let response = join_refused(former.clone(), ErrorCode::FencedInstanceId);
            step.reply(request, Response::JoinGroup(response));
        }
        if let Some(request) = member.syncing.take() {
            step.reply(request, Response::SyncGroup(sync_refused(ErrorCode::FencedInstanceId)));
        }
        if self.leader.as_ref() == Some(former) {
            self.leader = Some(id.clone());
        }
        member.client = client;
        let timeout = member.session_timeout;
        step.set_session(id, timeout);
        self.members.insert(id.clone(), member);
    }

    /// Whether the group would choose the same protocol after this member's update.
    fn would_keep_protocol(&self, body: &JoinGroupRequest) -> bool {
        let mut updated = self.clone();
        updated.update_subscription(body);
        updated.choose_protocol() == self.protocol
    }
}
