//! The group of a sequence: its offsets, and its members of any protocol.

use super::super::operations::{MEMBERS, PRODUCERS, Protocol, Subscription, Topics};
use super::super::steps::{CommittedOffset, Member, OffsetCommit, Reply, Snapshot, Success};
use super::{Checked, Required, Rules, Timing, is_error};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{ErrorCode, MonoTime};
use std::time::Duration;

/// A member that the group may have.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Joined {
    member: Member,
    heard: MonoTime,
    /// No rebalance waits for it, and it has not left temporarily. Otherwise, the coordinator may remove it at any
    /// time.
    is_settled: bool,
    subscription: Subscription,
}

/// A member that may be in a consumer group.
pub(in super::super) struct Participant {
    pub(in super::super) member: Member,
    pub(in super::super) subscription: Subscription,
    /// The member has left temporarily, so the coordinator reserves its partitions.
    pub(in super::super) is_away: bool,
}

/// An offset, and its position in the order of all commits.
type Stored = (u64, CommittedOffset);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Group {
    session: Duration,
    /// The last identity of each client, which it keeps after it has left.
    pub(super) clients: [Option<Member>; MEMBERS],
    joined: LeanMap<String, Joined>,
    /// The classic members that have left or were replaced. A coordinator stores that only when the rebalance
    /// completes.
    departed: Vec<Joined>,
    /// The members that a snapshot has shown since the last restart. Kafka describes the state at its high watermark,
    /// which can lack a group that it has just created or loaded.
    listed: LeanSet<String>,
    pub(super) protocols: LeanSet<Protocol>,
    /// The last snapshot showed an empty group, and no member has tried to join since.
    is_empty: bool,
    offsets: LeanMap<i32, Stored>,
    pending: [LeanMap<i32, Stored>; PRODUCERS],
    commits: u64,
    /// Even a commit that fails can create the group.
    pub(super) has_had_commit: bool,
}

impl Group {
    pub(super) fn new(session: Duration) -> Self {
        Group {
            session,
            clients: Default::default(),
            joined: LeanMap::new(),
            departed: Vec::new(),
            listed: LeanSet::new(),
            protocols: LeanSet::new(),
            is_empty: true,
            offsets: LeanMap::new(),
            pending: Default::default(),
            commits: 0,
            has_had_commit: false,
        }
    }

    // ---- members

    pub(super) fn has_joined(&self, member: &Member) -> bool {
        self.joined.contains_key(&member.id)
    }

    pub(super) fn participants(&self) -> Vec<Participant> {
        let of = |protocol| self.joined.values().filter(move |joined| joined.member.protocol == protocol);
        let participant = |joined: &Joined| Participant {
            member: joined.member.clone(),
            subscription: joined.subscription,
            is_away: joined.member.protocol == Protocol::Consumer && !joined.is_settled,
        };
        of(Protocol::Consumer).chain(of(Protocol::Classic)).map(participant).collect()
    }

    /// Whether the group may have neither members nor offsets.
    fn is_unused(&self, now: MonoTime) -> bool {
        self.certain(now).next().is_none() && self.offsets.is_empty() && self.pending.iter().all(LeanMap::is_empty)
    }

    /// Whether the group must still have this member. The removal of any member can start a classic rebalance.
    fn is_certain(&self, joined: &Joined, now: MonoTime) -> bool {
        let is_safe = |joined: &Joined| joined.is_settled && now.since(joined.heard) < self.session / 2;
        if joined.member.protocol == Protocol::Classic { self.joined.values().all(is_safe) } else { is_safe(joined) }
    }

    fn certain(&self, now: MonoTime) -> impl Iterator<Item = &Member> {
        self.joined.values().filter(move |joined| self.is_certain(joined, now)).map(|joined| &joined.member)
    }

    /// Whether the identity in a request must be accepted.
    fn recognizes(&self, member: &Member, now: MonoTime) -> Required {
        let Some(joined) = self.joined.get(&member.id) else {
            return Required::Error("its member is not in the group");
        };
        let has_generations = member.protocol == Protocol::Classic && !self.protocols.contains(&Protocol::Consumer);
        match member.epoch.cmp(&joined.member.epoch) {
            _ if !self.is_certain(joined, now) => Required::Either,
            std::cmp::Ordering::Equal => Required::Success,
            std::cmp::Ordering::Greater => Required::Error("its member has not reached that epoch"),
            std::cmp::Ordering::Less if has_generations => Required::Error("its generation is over"),
            // The response with the newer epoch may have been lost.
            std::cmp::Ordering::Less => Required::Either,
        }
    }

    pub(super) fn join(&mut self, member: &Member, rules: Rules, reply: &Reply, timing: Timing) -> Checked {
        let can_mix = |protocol| matches!(protocol, Protocol::Classic | Protocol::Consumer);
        let conflicts = |other: &Member| {
            other.protocol != member.protocol && !(can_mix(other.protocol) && can_mix(member.protocol))
        };
        let required = if self.certain(timing.returned).any(conflicts) {
            Required::Error("the group has members of another kind")
        } else {
            // An empty group keeps some kinds, and a share group cannot take over offsets.
            let is_own_kind = self.protocols.iter().all(|protocol| *protocol == member.protocol)
                && (member.protocol != Protocol::Share || !self.has_had_commit);
            let is_new = member.instance.is_none()
                && (member.id.is_empty()
                    || member.protocol != Protocol::Classic
                        && self.clients.iter().flatten().all(|old| old.id != member.id));
            // A new member gets its id from a first JoinGroup, and the group may be removed before the second one.
            let has_lost_its_id = rules.removes_unused_groups
                && self.is_unused(timing.returned)
                && is_error(reply, ErrorCode::UnknownMemberId);
            let is_supported = !rules.limits_groups && !is_error(reply, ErrorCode::UnsupportedVersion);
            Required::success_if(is_own_kind && is_new && is_supported && !has_lost_its_id)
        };
        required.check(reply, timing)?;

        self.is_empty = false;
        self.begin_rebalance();
        let Ok(Success::Members(members)) = reply else { return Ok(()) };
        self.protocols.insert(member.protocol);
        for (member, is_settled) in members {
            let replaced = self.joined.values().find(|old| {
                old.member.instance.is_some() && old.member.instance == member.instance && old.member.id != member.id
            });
            if let Some(id) = replaced.map(|old| old.member.id.clone()) {
                self.remove(&id);
            }
            self.hear(member, *is_settled, Subscription::default(), timing);
        }
        if member.protocol == Protocol::Classic && self.joined.values().all(|joined| joined.is_settled) {
            self.departed.clear();
        }
        Ok(())
    }

    pub(super) fn heartbeat(&mut self, member: &Member, reply: &Reply, timing: Timing) -> Checked {
        // A classic member of a consumer group learns of a new assignment this way.
        if is_error(reply, ErrorCode::RebalanceInProgress) && self.protocols.contains(&Protocol::Consumer) {
            self.begin_rebalance();
        }
        self.recognizes(member, timing.returned).check(reply, timing)?;
        if let (Ok(Success::Members(heard)), Some(joined)) = (reply, self.joined.get(&member.id)) {
            let Joined { is_settled, subscription, .. } = *joined;
            heard.iter().for_each(|(member, _)| self.hear(member, is_settled, subscription, timing));
        }
        Ok(())
    }

    pub(super) fn subscribe(
        &mut self,
        member: &Member,
        subscription: Subscription,
        reply: &Reply,
        timing: Timing,
    ) -> Checked {
        self.heartbeat(member, reply, timing)?;
        if let (Ok(_), Some(joined)) = (reply, self.joined.get_mut(&member.id)) {
            joined.subscription = subscription;
            self.begin_rebalance();
        }
        Ok(())
    }

    /// The topic was deleted, so no member owns a partition.
    pub(super) fn forget_partitions(&mut self) {
        let joined = self.joined.values_mut().map(|joined| &mut joined.member);
        joined.chain(self.clients.iter_mut().flatten()).for_each(|member| member.owned.clear());
    }

    pub(super) fn leave(&mut self, member: &Member, is_temporary: bool, reply: &Reply, timing: Timing) -> Checked {
        let is_certain = self.certain(timing.returned).any(|other| other.id == member.id);
        let required = if self.has_joined(member) {
            Required::success_if(is_certain)
        } else {
            Required::Error("its member is not in the group")
        };
        required.check(reply, timing)?;
        if reply.is_ok() {
            match self.joined.get_mut(&member.id) {
                Some(joined) if is_temporary => joined.is_settled = false,
                _ => self.remove(&member.id),
            }
            self.begin_rebalance();
        }
        Ok(())
    }

    fn hear(&mut self, member: &Member, is_settled: bool, subscription: Subscription, timing: Timing) {
        self.clients[member.client] = Some(member.clone());
        self.joined
            .insert(member.id.clone(), Joined { member: member.clone(), heard: timing.sent, is_settled, subscription });
    }

    fn remove(&mut self, id: &String) {
        let removed = self.joined.remove(id).filter(|joined| joined.member.protocol == Protocol::Classic);
        self.departed.extend(removed.map(|joined| Joined { is_settled: false, ..joined }));
    }

    fn begin_rebalance(&mut self) {
        for joined in self.joined.values_mut().filter(|joined| joined.member.protocol == Protocol::Classic) {
            joined.is_settled = false;
        }
    }

    pub(super) fn restart(&mut self) {
        self.listed.clear();
        self.is_empty &= self.departed.is_empty();
        for joined in &self.departed {
            self.joined.entry(joined.member.id.clone()).or_insert_with(|| joined.clone());
        }
    }

    pub(super) fn time_out(&mut self) {
        self.joined.clear();
        self.departed.clear();
    }

    // ---- offsets

    /// Whether the sender of a commit must be accepted.
    pub(super) fn admits(&self, commit: &OffsetCommit, now: MonoTime) -> Required {
        let may_be_shared = self.protocols.contains(&Protocol::Share);
        match &commit.member {
            Some(member) if member.protocol == Protocol::Share => Required::Error("a share group has no offsets"),
            Some(member) => self.recognizes(member, now),
            // Transactional clients before KIP-447 name no member.
            None if commit.transactor.is_some() => Required::success_if(!may_be_shared && self.is_empty),
            None if self.certain(now).next().is_some() => Required::Error("the group has members"),
            None => Required::success_if(!may_be_shared && self.is_empty),
        }
    }

    pub(super) fn store(&mut self, commit: &OffsetCommit) {
        self.commits += 1;
        let offsets = commit.transactor.map_or(&mut self.offsets, |transactor| &mut self.pending[transactor.producer]);
        let value =
            CommittedOffset { metadata: Some(commit.value.metadata.clone().unwrap_or_default()), ..commit.value };
        offsets.insert(commit.partition, (self.commits, value));
    }

    /// The later request wins, and not the later end of a transaction.
    pub(super) fn end_transaction(&mut self, producer: usize, commit: bool) {
        for (partition, pending) in std::mem::take(&mut self.pending[producer]) {
            if commit && self.offsets.get(&partition).is_none_or(|stored| stored.0 < pending.0) {
                self.offsets.insert(partition, pending);
            }
        }
    }

    pub(super) fn delete_offset(&mut self, partition: i32, reply: &Reply, timing: Timing) -> Checked {
        // The coordinator resolves a pattern in the background, so only a name counts at once.
        let subscribes = |joined: &Joined| {
            matches!(joined.member.protocol, Protocol::Classic | Protocol::Consumer)
                && joined.subscription.topics == Topics::Name
                && self.is_certain(joined, timing.returned)
        };
        let required = if self.joined.values().any(subscribes) {
            Required::Error("a member subscribes to the topic")
        } else {
            Required::success_if(self.is_empty && self.offsets.contains_key(&partition))
        };
        required.check(reply, timing)?;
        if reply.is_ok() {
            for offsets in self.pending.iter_mut().chain([&mut self.offsets]) {
                offsets.remove(&partition);
            }
        }
        Ok(())
    }

    pub(super) fn delete(&mut self, reply: &Reply, timing: Timing) -> Checked {
        let required = if self.certain(timing.returned).next().is_some() {
            Required::Error("the group has members")
        } else {
            Required::success_if(self.is_empty && !self.offsets.is_empty())
        };
        required.check(reply, timing)?;
        if reply.is_ok() {
            self.delete_offsets();
            self.time_out();
        }
        Ok(())
    }

    pub(super) fn delete_offsets(&mut self) {
        self.offsets.clear();
        self.pending = Default::default();
    }

    pub(super) fn compare(&mut self, snapshot: &Snapshot, now: MonoTime) -> Checked {
        for partition in self.offsets.keys().chain(snapshot.offsets.keys()) {
            let text = |offset: Option<&CommittedOffset>| match offset {
                Some(offset) if offset.offset >= 0 => offset.to_string(),
                _ => "no offset".to_owned(),
            };
            let expected = text(self.offsets.get(partition).map(|(_, offset)| offset));
            let found = text(snapshot.offsets.get(partition));
            if found != expected {
                return Err(format!("the group has {found} for partition {partition} in place of {expected}"));
            }
        }
        let unstable: LeanSet<i32> = self.pending.iter().flat_map(|offsets| offsets.keys().copied()).collect();
        if unstable != snapshot.unstable {
            return Err(format!(
                "transactions hold back the offsets of partitions {:?} in place of {unstable:?}",
                snapshot.unstable
            ));
        }

        if let Some(id) = snapshot.members.iter().find(|id| !self.joined.contains_key(*id)) {
            return Err(format!("the group has member {id:?}, which has left or never joined"));
        }
        if let Some(missing) = self.certain(now).find(|member| !snapshot.members.contains(&member.id)) {
            return Err(format!("the group has lost {missing}"));
        }
        if self.joined.values().any(|joined| !self.is_certain(joined, now)) {
            self.begin_rebalance();
        }
        let is_gone = |id: &&String| self.listed.contains(*id) && !snapshot.members.contains(*id);
        let gone: Vec<String> = self.joined.keys().filter(is_gone).cloned().collect();
        gone.iter().for_each(|id| self.remove(id));
        self.listed.extend(snapshot.members.iter().cloned());
        self.is_empty = snapshot.is_group_empty && self.joined.is_empty();
        Ok(())
    }
}
