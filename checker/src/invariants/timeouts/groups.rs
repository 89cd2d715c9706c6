//! Sessions and rebalances that last too long.
//!
//! A KIP-848 group writes a record when it removes a member. A classic group writes none until its next generation is complete,
//! so the evidence is what its other members receive.

use super::{Wait, Watch};
use crate::evidence::calls::Call;
use crate::evidence::cite;
use crate::evidence::context::Context;
use crate::evidence::history::SimTime;
use crate::findings::Findings;
use crate::registry::{REBALANCE_TIMEOUT, SESSION_TIMEOUT};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{GroupChanged, MemberChanged};
use broker_types::{GroupId, MemberId};
use std::time::Duration;

/// The sessions that may pass until a silent classic group is empty. A member's session starts again with the response to a
/// waiting JoinGroup or SyncGroup, each of which may wait for the session of another member.
const SESSIONS_UNTIL_EMPTY: u32 = 3;

/// The latest requests and the longest timeouts of one or more members.
#[derive(Clone, Copy, Debug, Default)]
struct Activity {
    contact: SimTime,
    joined: SimTime,
    session: Option<Duration>,
    rebalance: Option<Duration>,
}

/// What the clients of one group have sent.
#[derive(Clone, Debug, Default)]
pub(super) struct Requests {
    all: Activity,
    members: LeanMap<MemberId, Activity>,
}

impl Requests {
    pub(super) fn join(
        &mut self,
        at: SimTime,
        member: MemberId,
        session: Option<Duration>,
        rebalance: Option<Duration>,
    ) {
        for known in [&mut self.all, self.members.entry(member).or_default()] {
            let (session, rebalance) = (known.session.max(session), known.rebalance.max(rebalance));
            *known = Activity { contact: at, joined: at, session, rebalance };
        }
    }

    pub(super) fn contact(&mut self, at: SimTime, member: MemberId) {
        self.all.contact = at;
        self.members.entry(member).or_default().contact = at;
    }

    /// A member that joined without an id gets the longest timeouts of its group.
    fn of(&self, member: &MemberId) -> Activity {
        let own = self.members.get(member).copied().unwrap_or_default();
        Activity { session: own.session.or(self.all.session), rebalance: own.rebalance.or(self.all.rebalance), ..own }
    }

    /// Each phase of a classic rebalance ends within the longest rebalance timeout of the members.
    pub(super) fn check_phase(
        &self,
        ctx: &Context,
        out: &mut Findings,
        watch: &Watch,
        call: Call,
        group: &GroupId,
        api: &str,
    ) {
        let Some(timeout) = self.all.rebalance else { return };
        let wait = Wait { from: call.sent, to: call.ended, timeout: timeout.max(watch.timers.initial_rebalance_delay) };
        watch.check(ctx, out, REBALANCE_TIMEOUT, wait, || {
            format!("a member of group {group} waited in {api}", group = cite::group(&group))
        });
        // A phase does not wait for a member whose session has ended. The initial delay can start again after the last request.
        let Some(session) = self.all.session else { return };
        let timeout = session.max(watch.timers.initial_rebalance_delay * 2);
        let wait = Wait { from: call.sent.max(self.all.contact), to: call.ended, timeout };
        watch.check(ctx, out, SESSION_TIMEOUT, wait, || {
            format!("group {group} waited in {api} for members that sent nothing", group = cite::group(&group))
        });
    }
}

#[derive(Clone, Debug)]
struct Member {
    state: MemberChanged,
    /// When the coordinator last started its session without a request.
    added: SimTime,
    /// When its epoch or its partitions last changed.
    changed: SimTime,
}

/// A group as its coordinator has recorded it, without the members that were already reported as late.
#[derive(Clone, Debug, Default)]
pub(super) struct Group {
    /// `None` in a KIP-848 group.
    pub(super) generation: Option<i32>,
    members: LeanMap<MemberId, Member>,
    /// The members that the coordinator has loaded from its log.
    pub(super) loaded: LeanSet<MemberId>,
}

impl Group {
    pub(super) fn changed(&mut self, at: SimTime, fact: &GroupChanged) {
        // A new generation starts all sessions again, and so does a change of the protocol.
        if fact.is_classic || self.generation.is_some() {
            self.members.values_mut().for_each(|member| member.added = at);
        }
        self.generation = fact.is_classic.then_some(fact.epoch);
    }

    pub(super) fn member_changed(&mut self, at: SimTime, fact: &MemberChanged) {
        let new = || Member { state: fact.clone(), added: at, changed: at };
        let member = self.members.entry(fact.member.clone()).or_insert_with(new);
        let old = std::mem::replace(&mut member.state, fact.clone());
        if (old.epoch, &old.assigned, &old.revoking) != (fact.epoch, &fact.assigned, &fact.revoking) {
            member.changed = at;
        }
    }

    pub(super) fn member_gone(&mut self, member: &MemberId) {
        self.members.remove(member);
        self.loaded.remove(member);
    }

    /// All members were still in the group at `at`.
    pub(super) fn check_members(
        &mut self,
        ctx: &Context,
        out: &mut Findings,
        watch: &Watch,
        requests: &Requests,
        at: SimTime,
    ) {
        let is_consumer_group = self.generation.is_none();
        self.members.retain(|id, Member { state, added, changed }| {
            let (sent, group) = (requests.of(id), &state.group);
            let session = if state.is_classic { sent.session } else { Some(watch.timers.consumer_session) };
            // After a load, Kafka gives a classic member of a consumer group one session of the group's length.
            let first_session = watch.limit(watch.timers.consumer_session);
            let age = Duration::from_nanos(at.0.saturating_sub(added.0.max(watch.since.0)));
            let is_in_first_session =
                state.is_classic && is_consumer_group && self.loaded.contains(id) && age <= first_session;
            let is_silent = !is_in_first_session
                && session.is_some_and(|timeout| {
                    let wait = Wait { from: sent.contact.max(*added), to: at, timeout };
                    watch.check(ctx, out, SESSION_TIMEOUT, wait, || {
                        format!("group {group} kept member {id}, which sent nothing", group = cite::group(&group))
                    })
                });
            let is_slow = sent.rebalance.filter(|_| !state.revoking.is_empty()).is_some_and(|timeout| {
                let wait = Wait { from: sent.joined.max(*changed), to: at, timeout };
                watch.check(ctx, out, REBALANCE_TIMEOUT, wait, || {
                    format!(
                        "group {group} waited for member {id} to revoke {}",
                        ctx.partition_name(state.revoking[0]),
                        group = cite::group(&group)
                    )
                })
            });
            !is_silent && !is_slow
        });
    }

    /// A classic group whose clients are all silent becomes empty.
    pub(super) fn check_abandoned(
        &mut self,
        ctx: &Context,
        out: &mut Findings,
        watch: &Watch,
        requests: &Requests,
        at: SimTime,
    ) {
        let Some((member, session)) = self.members.values().next().zip(requests.all.session) else { return };
        let wait =
            Wait { from: requests.all.contact.max(member.added), to: at, timeout: session * SESSIONS_UNTIL_EMPTY };
        let what = || format!("group {} kept its members, which all sent nothing", cite::group(&member.state.group));
        if watch.check(ctx, out, SESSION_TIMEOUT, wait, what) {
            self.members.clear();
        }
    }
}
