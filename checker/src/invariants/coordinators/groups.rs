//! One consumer group in the log of a coordinator: a classic one, or one of KIP-848.

use crate::evidence::cite;
use crate::findings::{Findings, Source};
use crate::registry::{COMMIT_FENCING, CheckInfo, GROUP_EPOCH_MONOTONE, SINGLE_OWNER, STABLE_GROUP};
use broker_types::lean::LeanMap;
use broker_types::observation::{GroupChanged, MemberChanged, OffsetCommitted};
use broker_types::{GroupId, GroupState, LeaderEpoch, MemberId, TopicIdPartition};

#[derive(Clone, Debug, Default)]
pub(super) struct Group {
    epoch: i32,
    coordinator_epoch: LeaderEpoch,
    /// It uses the classic protocol. Members of both protocols can share a KIP-848 group.
    is_classic: bool,
    members: LeanMap<MemberId, MemberChanged>,
    /// The member that may read each partition. Also in `members`; here, a change looks only at its own partitions.
    owners: LeanMap<TopicIdPartition, Owner>,
    /// The epoch in which it was loaded as given. Compaction may have removed the targets of that epoch.
    given_epoch: Option<i32>,
    /// Its last generation as a classic group. An upgrade keeps the assignment of that, which no coordinator has computed.
    classic_epoch: Option<i32>,
    /// It is a streams group.
    pub(super) has_tasks: bool,
}

/// The member that may read a partition.
#[derive(Clone, Debug)]
struct Owner {
    member: MemberId,
    /// The epoch in which it got the partition. It has kept it since then.
    since: i32,
}

fn violation(
    source: Source<'_>,
    out: &mut Findings,
    check: &'static CheckInfo,
    group: &GroupId,
    what: impl FnOnce() -> String,
) {
    out.violation(check, source, || {
        vec![
            format!("group {}: {}", cite::group(group), what()),
            format!("reported by {} at {}", source.name(), source.time()),
        ]
    });
}

impl Group {
    pub(super) fn changed(&mut self, source: Source<'_>, out: &mut Findings, fact: &GroupChanged) {
        self.check_epochs(source, out, fact);
        self.is_classic = fact.is_classic;
        if fact.is_classic {
            self.classic_epoch = Some(self.epoch);
        }
        match fact.state {
            GroupState::Stable => self.check_stable(source, out, &fact.group),
            // A new group of this name counts from the beginning.
            GroupState::Dead => *self = Group::default(),
            _ => {}
        }
    }

    /// The group was loaded from a log that is not the replay of a path.
    pub(super) fn given(&mut self, source: Source<'_>, out: &mut Findings, fact: &GroupChanged) {
        self.given_epoch = Some(fact.epoch);
        self.changed(source, out, fact);
    }

    /// A loaded member does not show in which epochs it got its partitions.
    pub(super) fn member_loaded(&mut self, source: Source<'_>, out: &mut Findings, fact: &MemberChanged) {
        self.member_changed(source, out, fact);
        for partition in fact.assigned.iter().chain(&fact.revoking) {
            self.owners.entry(*partition).and_modify(|owner| owner.since = 0);
        }
    }

    pub(super) fn member_gone(&mut self, member: &MemberId) {
        self.members.remove(member);
        self.owners.retain(|_, owner| owner.member != *member);
    }

    /// The first difference between this loaded group and the replay of its log.
    pub(super) fn difference(&self, replay: &Group, name: &GroupId) -> Option<[String; 2]> {
        if self.epoch != replay.epoch {
            return Some([self, replay].map(|group| format!("group {} in epoch {}", cite::group(name), group.epoch)));
        }
        self.members.keys().chain(replay.members.keys()).find_map(|id| {
            let [loaded, replayed] = [self, replay].map(|group| match group.members.get(id) {
                None => format!("no member {id} in group {name}"),
                // Its assignment has names of topics. Their ids depend on the metadata at the time.
                Some(member) if group.is_classic || group.has_tasks => {
                    format!("member {id} of group {name} in generation {}", member.epoch)
                }
                Some(member) => member.to_string(),
            });
            (loaded != replayed).then(|| {
                cite::group(name);
                [loaded, replayed]
            })
        })
    }

    fn check_epochs(&mut self, source: Source<'_>, out: &mut Findings, fact: &GroupChanged) {
        let &GroupChanged { ref group, epoch, coordinator_epoch, .. } = fact;
        out.opportunity(GROUP_EPOCH_MONOTONE, 1);
        if epoch < self.epoch {
            let what = || format!("its epoch is {epoch}, but it was {} before", self.epoch);
            violation(source, out, GROUP_EPOCH_MONOTONE, group, what);
        }
        if coordinator_epoch < self.coordinator_epoch {
            let former = self.coordinator_epoch;
            let what = || format!("the epoch of its coordinator is {coordinator_epoch}, but it was {former} before");
            violation(source, out, GROUP_EPOCH_MONOTONE, group, what);
        }
        self.epoch = self.epoch.max(epoch);
        self.coordinator_epoch = self.coordinator_epoch.max(coordinator_epoch);
    }

    /// A member's epoch never decreases, and a partition has one owner.
    pub(super) fn member_changed(&mut self, source: Source<'_>, out: &mut Findings, fact: &MemberChanged) {
        let MemberChanged { group, member, epoch, .. } = fact;
        out.opportunity(GROUP_EPOCH_MONOTONE, 1);
        if let Some(former) = self.members.get(member).filter(|former| *epoch < former.epoch) {
            let what = || format!("member {member} is in epoch {epoch}, but it was in epoch {} before", former.epoch);
            violation(source, out, GROUP_EPOCH_MONOTONE, group, what);
        }
        self.follow_replaced_topics(source, fact);
        let owned: Vec<(TopicIdPartition, i32)> = self.owned_since(fact).collect();
        self.owners.retain(|_, owner| owner.member != *member);
        for (partition, since) in &owned {
            out.opportunity(SINGLE_OWNER, 1);
            let other = self.owners.insert(*partition, Owner { member: member.clone(), since: *since });
            let other = other.and_then(|other| self.members.get(&other.member));
            // Classic: a member of an older generation may keep its partitions for a while. Its commits are fenced.
            if let Some(other) = other.filter(|other| !fact.is_classic || other.epoch == *epoch) {
                violation(source, out, SINGLE_OWNER, group, || {
                    let partition = source.partition(*partition);
                    let other = format!("member {} in epoch {}", other.member, other.epoch);
                    format!("{partition} is assigned to member {member} in epoch {epoch}, and still to {other}")
                });
            }
        }
        self.members.insert(member.clone(), fact.clone());
    }

    /// A task names its topic, so a member keeps it when another topic takes that name.
    fn follow_replaced_topics(&mut self, source: Source<'_>, fact: &MemberChanged) {
        for id in fact.assigned.iter().chain(&fact.revoking).filter(|_| self.has_tasks) {
            let name = |id: &TopicIdPartition| (source.ctx.topics.get(&id.topic), id.partition);
            let former =
                self.owners.iter().find(|(other, owner)| owner.member == fact.member && name(other) == name(id));
            if let Some(owner) = former.map(|(_, owner)| owner.clone()) {
                self.owners.entry(*id).or_insert(owner);
            }
        }
    }

    /// The partitions of a member, each with the epoch in which the member got it. KIP-1251 depends on that.
    fn owned_since<'a>(&'a self, fact: &'a MemberChanged) -> impl Iterator<Item = (TopicIdPartition, i32)> + 'a {
        let former = self.members.get(&fact.member);
        let since = move |partition: &TopicIdPartition, is_kept: bool| {
            let owner = self.owners.get(partition).filter(|owner| is_kept && owner.member == fact.member);
            // A classic group assigns everything again in each generation.
            let owner = owner.filter(|_| !self.is_classic);
            (*partition, owner.map_or(fact.epoch, |owner| owner.since))
        };
        // A member that has to revoke a partition gives it up before it can get it again.
        let was_revoking = move |partition| former.is_some_and(|former| former.revoking.contains(partition));
        let assigned = fact.assigned.iter().map(move |partition| since(partition, !was_revoking(partition)));
        assigned.chain(fact.revoking.iter().map(move |partition| since(partition, true)))
    }

    /// In a stable group, every member has the group's epoch and exactly its target, and no two targets overlap.
    fn check_stable(&self, source: Source<'_>, out: &mut Findings, group: &GroupId) {
        out.opportunity(STABLE_GROUP, 1);
        let mut targets: LeanMap<TopicIdPartition, &MemberId> = LeanMap::new();
        for MemberChanged { member, epoch, assigned, revoking, target, .. } in self.members.values() {
            let mut violation = |what: &dyn Fn() -> String| {
                let what = || format!("it is stable in epoch {}, but {}", self.epoch, what());
                violation(source, out, STABLE_GROUP, group, what);
            };
            if *epoch != self.epoch {
                violation(&|| format!("member {member} is in epoch {epoch}"));
            }
            if !revoking.is_empty() {
                violation(&|| format!("member {member} still has partitions to revoke"));
            }
            let sorted = |partitions: &[TopicIdPartition]| {
                let mut sorted = partitions.to_vec();
                sorted.sort();
                sorted
            };
            if sorted(assigned) != sorted(target) && !(self.given_epoch == Some(self.epoch) && target.is_empty()) {
                violation(&|| format!("the assignment of member {member} is not its target"));
            }
            for partition in target {
                if let Some(other) = targets.insert(*partition, member) {
                    violation(&|| {
                        format!("{} is in the targets of members {other} and {member}", source.partition(*partition))
                    });
                }
            }
        }

        // The coordinator may not know the newest partitions of a topic, but it knows those before an assigned one.
        let is_of_coordinator = !self.has_tasks && ![self.classic_epoch, self.given_epoch].contains(&Some(self.epoch));
        let mut before = targets.keys().map(|id| TopicIdPartition { partition: (id.partition - 1).max(0), ..*id });
        if let Some(left) = before.find(|id| is_of_coordinator && !targets.contains_key(id)) {
            let what = || format!("it is stable in epoch {}, but no member has {}", self.epoch, source.partition(left));
            violation(source, out, STABLE_GROUP, group, what);
        }
    }

    /// Offsets are committed by current members in their current epoch, or by other clients while the group is empty. In a
    /// KIP-848 group, a member can also use an older epoch, for a partition that it has kept since then (KIP-1251).
    pub(super) fn check_commit(&self, source: Source<'_>, out: &mut Findings, fact: &OffsetCommitted) {
        out.opportunity(COMMIT_FENCING, 1);
        let current = fact.member.as_ref().and_then(|member| self.members.get(member));
        let wrong = match (&fact.member, current) {
            _ if self.members.is_empty() && fact.epoch < 0 => return,
            (Some(_), Some(current)) if current.epoch == fact.epoch => return,
            (None, _) => format!("a client outside the group, which has {} members", self.members.len()),
            (Some(member), Some(current)) => {
                let owner = self.owners.get(&fact.partition).filter(|owner| owner.member == *member);
                let since = owner.filter(|_| !self.is_classic).map(|owner| owner.since);
                if fact.epoch < current.epoch && since.is_some_and(|since| since <= fact.epoch) {
                    return;
                }
                let since = since.map(|since| format!(", and it got the partition in epoch {since}"));
                let since = since.filter(|_| fact.epoch < current.epoch).unwrap_or_default();
                format!("member {member} with epoch {}, but its epoch is {}{since}", fact.epoch, current.epoch)
            }
            (Some(member), None) => format!("{member}, which is not a member"),
        };
        wrong_commit(source, out, fact, &wrong);
    }
}

/// Like [`Group::check_commit`], by the coordinator's memory: the group has this many `members`, and the sender has the
/// `current` epoch if it is one of them. The memory does not show since when a member has had its partitions.
pub(crate) fn check_sender(
    source: Source<'_>,
    out: &mut Findings,
    fact: &OffsetCommitted,
    members: usize,
    current: Option<i32>,
) {
    out.opportunity(COMMIT_FENCING, 1);
    let wrong = match (&fact.member, current) {
        _ if members == 0 && fact.epoch < 0 => return,
        (Some(_), Some(current)) if current == fact.epoch => return,
        (None, _) => format!("a client outside the group, which has {members} members"),
        (Some(member), Some(current)) => {
            format!("member {member} with epoch {}, but its epoch is {current}", fact.epoch)
        }
        (Some(member), None) => format!("{member}, which is not a member"),
    };
    wrong_commit(source, out, fact, &wrong);
}

fn wrong_commit(source: Source<'_>, out: &mut Findings, fact: &OffsetCommitted, sender: &str) {
    violation(source, out, COMMIT_FENCING, &fact.group, || {
        format!("an offset of {} was committed by {sender}", source.partition(fact.partition))
    });
}
