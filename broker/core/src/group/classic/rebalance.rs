//! The phases of a rebalance.

use super::{ClassicGroup, Member, NEW_MEMBER_TIMEOUT, Phase, Step, join_refused, sync_refused};
use crate::group::Output;
use crate::group::RequestId;
use crate::group::awaited_step::report_wait;
use crate::group::removal;
use crate::group::timers::Timer;
use broker_planted::{Bug, planted};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{MemberStep, RebalanceBegan, RebalanceTrigger, RemovalReason, Setting, WaitEnd};
use broker_types::{ErrorCode, MemberId};
use broker_wire::Response;
use broker_wire::messages::groups::{JoinGroupProtocol, JoinGroupResponse, ProtocolName};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;

/// The shortest time between two attempts to complete a rebalance while all members are away.
const MIN_JOIN_RETRY: Duration = Duration::from_millis(100);

impl ClassicGroup {
    // ---- members

    /// Adds a member that waits in JoinGroup.
    pub(super) fn add(&mut self, id: MemberId, protocol_type: &Arc<str>, member: Member, step: &mut Step<'_>) {
        if let Phase::Starting { has_newcomers, .. } = &mut self.phase {
            *has_newcomers = true;
        }
        self.reserved.remove(&id);
        if self.members.is_empty() {
            self.protocol_type = Some(protocol_type.clone());
        }
        self.leader.get_or_insert_with(|| id.clone());
        step.set_session(&id, NEW_MEMBER_TIMEOUT);
        self.members.insert(id.clone(), member);
        self.rebalance(RebalanceTrigger::Joined(id), step);
    }

    /// Removes a member and refuses its parked requests.
    fn remove(&mut self, id: &MemberId, reason: RemovalReason, step: &mut Step<'_>) {
        step.end_session(id);
        let Some(mut member) = self.members.remove(id) else { return };
        step.out.push(removal(step.name, id, reason));
        member.end_wait(id, WaitEnd::Removed, step);
        if let Some(request) = member.joining {
            step.reply(request, Response::JoinGroup(join_refused(id.clone(), ErrorCode::UnknownMemberId)));
        }
        if let Some(request) = member.syncing {
            step.reply(request, Response::SyncGroup(sync_refused(ErrorCode::UnknownMemberId)));
        }
        if self.leader.as_ref() == Some(id) {
            self.leader = self.members.keys().next().cloned();
        }
    }

    /// Reserves an id. Until a client joins with it, or its session ends, no rebalance completes.
    pub(super) fn reserve(&mut self, id: &MemberId, session_timeout: Duration, step: &mut Step<'_>) {
        self.reserved.insert(id.clone(), session_timeout);
        step.set_session(id, session_timeout);
    }

    /// A member leaves, or its session ended. `false` if there is none.
    pub(super) fn leave(&mut self, id: &MemberId, reason: RemovalReason, step: &mut Step<'_>) -> bool {
        if let Some(timeout) = self.reserved.remove(id) {
            step.end_session(id);
            if matches!(reason, RemovalReason::Silent(_)) && self.phase == Phase::Preparing {
                let preparing = u64::try_from(step.now.wall.0.saturating_sub(self.since.0)).unwrap_or(0);
                let lasted = timeout.min(Duration::from_millis(preparing));
                step.out.push(removal(step.name, id, reason));
                report_wait(step.name, id, MemberStep::Rejoin, lasted, WaitEnd::Removed, step.out);
            }
            self.maybe_complete_join(step);
            return true;
        }
        let is_member = self.members.contains_key(id);
        if is_member {
            self.remove(id, reason, step);
            self.rebalance(RebalanceTrigger::Removed(id.clone()), step);
        }
        is_member
    }

    /// The timer of a member or of a reserved id.
    pub(in crate::group) fn session_over(&mut self, id: &MemberId, step: &mut Step<'_>) {
        let waits = |member: &Member| !member.is_new && (member.joining.is_some() || member.syncing.is_some());
        // A member that waits for a response cannot send heartbeats. Its session starts again with the response.
        if self.members.get(id).is_some_and(waits) {
            return;
        }
        let timeout = match self.members.get(id) {
            Some(member) if member.is_new => NEW_MEMBER_TIMEOUT,
            Some(member) => member.session_timeout,
            None => self.reserved.get(id).copied().unwrap_or_default(),
        };
        self.leave(id, RemovalReason::Silent(Setting::Session.of(timeout)), step);
    }

    /// The coordinator has just loaded the group.
    pub(in crate::group) fn start_sessions(&mut self, step: &mut Step<'_>) {
        for (id, member) in &self.members {
            step.set_session(id, member.session_timeout);
        }
        if self.members.len() > step.config.max_size {
            self.rebalance(RebalanceTrigger::Coordinator, step);
        }
    }

    // ---- the join phase

    /// Starts a rebalance, or completes the one in progress if all members have joined.
    pub(in crate::group) fn rebalance(&mut self, trigger: RebalanceTrigger, step: &mut Step<'_>) {
        match self.phase {
            Phase::Starting { .. } | Phase::Preparing => return self.maybe_complete_join(step),
            Phase::Completing => self.refuse_syncs(ErrorCode::RebalanceInProgress, step),
            Phase::Empty | Phase::Stable => {}
        }
        step.out.push(Output::Observe(RebalanceBegan { group: step.name.clone(), trigger }.into()));
        step.timers.cancel(&Timer::Sync(step.name.clone()));
        if self.phase == Phase::Empty {
            let delay = step.config.initial_rebalance_delay;
            let left = self.rebalance_timeout().saturating_sub(delay);
            self.enter(Phase::Starting { left, has_newcomers: false, since: step.now.mono }, step.now);
            if delay.is_zero() {
                return self.complete_join(step);
            }
            step.timers.set(Timer::Join(step.name.clone()), step.now.mono + delay);
        } else {
            self.enter(Phase::Preparing, step.now);
            self.begin_waits(step);
            step.timers.set(Timer::Join(step.name.clone()), step.now.mono + self.rebalance_timeout());
            self.maybe_complete_join(step);
        }
    }

    pub(super) fn maybe_complete_join(&mut self, step: &mut Step<'_>) {
        let has_all = self.reserved.is_empty() && self.members.values().all(|member| member.joining.is_some());
        if self.phase == Phase::Preparing && has_all {
            self.complete_join(step);
        }
    }

    /// The timer of the join phase.
    pub(in crate::group) fn join_phase_over(&mut self, step: &mut Step<'_>) {
        match self.phase {
            // As long as members arrive, wait for more, but not longer than the rebalance timeout.
            Phase::Starting { left, has_newcomers: true, since } if !left.is_zero() => {
                let delay = step.config.initial_rebalance_delay.min(left);
                self.phase = Phase::Starting { left: left - delay, has_newcomers: false, since };
                step.timers.set(Timer::Join(step.name.clone()), step.now.mono + delay);
            }
            Phase::Starting { since, .. } => {
                Self::end_initial_delay(since, step);
                self.complete_join(step);
            }
            Phase::Preparing => {
                // The static members that are away stay in the group.
                let end = WaitEnd::Timer(Setting::MaxPollInterval.of(self.rebalance_timeout()));
                for (id, member) in self.members.iter_mut().filter(|(_, member)| member.instance.is_some()) {
                    member.end_wait(id, end, step);
                }
                self.complete_join(step);
            }
            Phase::Empty | Phase::Completing | Phase::Stable => {}
        }
    }

    /// Begins the next generation with the members that have joined, and with absent static ones.
    fn complete_join(&mut self, step: &mut Step<'_>) {
        step.timers.cancel(&Timer::Join(step.name.clone()));
        let is_absent = |member: &Member| member.joining.is_none() && member.instance.is_none();
        let absent: Vec<_> =
            self.members.iter().filter(|(_, member)| is_absent(member)).map(|(id, _)| id.clone()).collect();
        let reason = RemovalReason::Late(Setting::MaxPollInterval.of(self.rebalance_timeout()));
        for id in absent {
            self.remove(&id, reason, step);
        }
        if self.members.is_empty() {
            self.generation += 1;
            self.protocol = None;
            self.enter(Phase::Empty, step.now);
            step.record = Some(self.to_value());
            return;
        }
        if !self.elect_leader() {
            // Only static members are left, and all are away. Wait until they return or their sessions end.
            step.timers
                .set(Timer::Join(step.name.clone()), step.now.mono + self.rebalance_timeout().max(MIN_JOIN_RETRY));
            return;
        }
        self.generation += 1;
        self.protocol = self.choose_protocol();
        self.enter(Phase::Completing, step.now);
        self.begin_waits(step);
        for id in self.members.keys().cloned().collect::<Vec<_>>() {
            let response = self.join_response(&id);
            let member = self.members.get_mut(&id).expect("it is a member");
            (member.has_synced, member.is_new) = (false, false);
            let (joining, session_timeout) = (member.joining.take(), member.session_timeout);
            step.set_session(&id, session_timeout);
            if let Some(request) = joining {
                step.reply(request, Response::JoinGroup(response));
            }
        }
        if !planted(Bug::G07) {
            step.timers.set(Timer::Sync(step.name.clone()), step.now.mono + self.rebalance_timeout());
        }
    }

    /// Keeps the leader if it has joined, and otherwise chooses a member that has. Returns `false` if none has joined.
    fn elect_leader(&mut self) -> bool {
        let joined = |id: &MemberId| self.members.get(id).is_some_and(|member| member.joining.is_some());
        if self.leader.as_ref().is_some_and(joined) {
            return true;
        }
        let next = self.members.keys().find(|id| joined(id)).cloned();
        let found = next.is_some();
        self.leader = next.or(self.leader.take());
        found
    }

    /// The JoinGroup response with the current generation. Only the leader gets the members.
    pub(super) fn join_response(&self, id: &MemberId) -> JoinGroupResponse {
        let is_leader = self.leader.as_ref() == Some(id);
        JoinGroupResponse {
            throttle_time_ms: 0,
            error: ErrorCode::None,
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: ProtocolName(self.protocol.clone()),
            leader: self.leader.clone().unwrap_or(MemberId::from("")),
            skip_assignment: false,
            member: id.clone(),
            members: if is_leader { self.subscriptions() } else { Vec::new() },
        }
    }

    /// The longest time that a member needs to join.
    fn rebalance_timeout(&self) -> Duration {
        self.members.values().map(|member| member.rebalance_timeout).max().unwrap_or_default()
    }

    // ---- protocols

    /// Whether a member with these protocols can join.
    pub(super) fn supports(&self, protocol_type: &str, protocols: &[JoinGroupProtocol]) -> bool {
        if self.phase == Phase::Empty {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        self.protocol_type.as_deref() == Some(protocol_type) && protocols.iter().any(|one| self.is_shared(&one.name))
    }

    fn is_shared(&self, protocol: &str) -> bool {
        self.members.values().all(|member| member.protocols.iter().any(|known| &*known.name == protocol))
    }

    fn shared_protocols(&self) -> LeanSet<&str> {
        let mut members = self.members.values().map(|member| member.protocols.iter().map(|known| &*known.name));
        let first: LeanSet<_> = members.next().into_iter().flatten().collect();
        members.fold(first, |shared, names| names.filter(|name| shared.contains(name)).collect())
    }

    /// Each member votes for the first of its protocols that all members support.
    pub(in crate::group) fn choose_protocol(&self) -> Option<Arc<str>> {
        let mut votes: LeanMap<&str, usize> = LeanMap::new();
        let shared = self.shared_protocols();
        for member in self.members.values() {
            if let Some(first) = member.protocols.iter().find(|protocol| shared.contains(&*protocol.name)) {
                *votes.entry(&first.name).or_default() += 1;
            }
        }
        let most = votes.values().max()?;
        let first = self.members.values().next()?;
        let chosen = first.protocols.iter().find(|protocol| votes.get(&*protocol.name) == Some(most));
        let any = votes.iter().find(|(_, votes)| *votes == most).map(|(name, _)| Arc::from(*name));
        chosen.map(|protocol| protocol.name.clone()).or(any)
    }

    // ---- the sync phase

    /// Parks a member's SyncGroup request.
    pub(super) fn wait_for_assignment(&mut self, id: &MemberId, request: RequestId, step: &mut Step<'_>) {
        let Some(member) = self.members.get_mut(id) else { return };
        member.has_synced = true;
        member.end_wait(id, WaitEnd::Over, step);
        if let Some(former) = member.syncing.replace(request) {
            // The client sent it again, and no longer waits for the first response.
            step.reply(former, Response::SyncGroup(sync_refused(ErrorCode::RebalanceInProgress)));
        }
    }

    /// The leader's assignments, which take effect when they are committed.
    pub(super) fn assign(&mut self, mut assignments: LeanMap<MemberId, Bytes>, step: &mut Step<'_>) {
        for (id, member) in &mut self.members {
            member.assignment = assignments.remove(id).unwrap_or_default();
        }
        step.record = Some(self.to_value());
    }

    pub(super) fn has_assignments(&self, assignments: &LeanMap<MemberId, Bytes>) -> bool {
        self.members.iter().all(|(id, member)| member.assignment == assignments.get(id).cloned().unwrap_or_default())
    }

    /// The assignments of `generation` are committed.
    pub(in crate::group) fn assigned(&mut self, generation: i32, step: &mut Step<'_>) {
        if self.phase != Phase::Completing || self.generation != generation {
            return;
        }
        self.enter(Phase::Stable, step.now);
        for id in self.members.keys().cloned().collect::<Vec<_>>() {
            let response = self.assignment_of(&self.members[&id]);
            let member = self.members.get_mut(&id).expect("it is a member");
            if let Some(request) = member.syncing.take() {
                let session_timeout = member.session_timeout;
                step.set_session(&id, session_timeout);
                step.reply(request, Response::SyncGroup(response));
            }
        }
    }

    /// The assignments of `generation` were not written.
    pub(in crate::group) fn assignment_failed(&mut self, generation: i32, error: ErrorCode, step: &mut Step<'_>) {
        if self.phase == Phase::Completing && self.generation == generation {
            self.refuse_syncs(error, step);
            self.rebalance(RebalanceTrigger::Coordinator, step);
        }
    }

    fn refuse_syncs(&mut self, error: ErrorCode, step: &mut Step<'_>) {
        for (id, member) in &mut self.members {
            member.assignment = Bytes::new();
            if let Some(request) = member.syncing.take() {
                step.reply(request, Response::SyncGroup(sync_refused(error)));
                let timeout = member.session_timeout;
                step.set_session(id, timeout);
            }
        }
    }

    /// The timer of the sync phase: removes members that did not ask for their assignment (KAFKA-12890).
    pub(in crate::group) fn sync_phase_over(&mut self, step: &mut Step<'_>) {
        if !matches!(self.phase, Phase::Completing | Phase::Stable) {
            return;
        }
        let late: Vec<_> =
            self.members.iter().filter(|(_, member)| !member.has_synced).map(|(id, _)| id.clone()).collect();
        let Some(first) = late.first().cloned() else { return };
        let reason = RemovalReason::Late(Setting::MaxPollInterval.of(self.rebalance_timeout()));
        for id in late {
            self.remove(&id, reason, step);
        }
        self.rebalance(RebalanceTrigger::Removed(first), step);
    }
}
