//! Consumer groups, as their coordinators report them: classic ones, and those of KIP-848. The modules below check what
//! clients saw of them.
//!
//! A coordinator reports a fact when its records are committed. The next coordinator continues from there, so the facts
//! are kept here when the coordinator changes.

pub(crate) mod commits;
pub(crate) mod delivery;
pub(crate) mod gaps;
pub(crate) mod ownership;

use crate::findings::{Findings, Source};
use crate::registry::{
    COMMIT_FENCING, COORDINATOR_PER_EPOCH, CheckInfo, GROUP_EPOCH_MONOTONE, SINGLE_OWNER, STABLE_GROUP,
};
use broker_types::lean::LeanSort;
use broker_types::observation::{
    CoordinatorLoaded, CoordinatorUnloaded, GroupChanged, MemberChanged, MemberGone, OffsetCommitted,
};
use broker_types::{CoordinatorKind, GroupId, GroupState, LeaderEpoch, MemberId, NodeId, TopicIdPartition};
use std::collections::BTreeMap;
use std::ops::Range;

#[derive(Clone, Debug, Default)]
struct Group {
    epoch: i32,
    coordinator_epoch: LeaderEpoch,
    /// The node that reported in that epoch.
    coordinator: Option<NodeId>,
    /// It uses the classic protocol. Members of both protocols can share a KIP-848 group.
    is_classic: bool,
    members: BTreeMap<MemberId, MemberChanged>,
    /// The member that may read each partition. Also in `members`; here, a change looks only at its own partitions.
    owners: BTreeMap<TopicIdPartition, Owner>,
    /// Deletions that were written, and not reported as committed.
    deletions: u32,
    /// A coordinator loaded its partition in this epoch after such a deletion. Earlier ones report about a former group.
    known_since: LeaderEpoch,
    /// That coordinator may have lacked the deletion. Until it commits a record, an eligible replica can bring it back.
    may_be_deleted: bool,
    /// Compaction has removed records in favor of newer ones that were lost later. Targets can be missing until the next epoch.
    may_lack_targets: bool,
}

/// The member that may read a partition.
#[derive(Clone, Debug)]
struct Owner {
    member: MemberId,
    /// The epoch in which it got the partition. It has kept it since then.
    since: i32,
}

/// All groups and coordinators.
#[derive(Clone, Debug, Default)]
pub(crate) struct Groups {
    groups: BTreeMap<GroupId, Group>,
    /// The node that loaded a coordinator's partition in an epoch, and its incarnation.
    loaded: BTreeMap<(CoordinatorKind, i32, LeaderEpoch), (NodeId, u32)>,
    /// The partitions that each node serves now.
    active: BTreeMap<(NodeId, CoordinatorKind, i32), LeaderEpoch>,
}

impl Groups {
    /// The coordinator of a group has lost records. `has_gaps`: not only its latest ones.
    pub(crate) fn forget(&mut self, group: &GroupId, has_gaps: bool) {
        let group = self.groups.entry(group.clone()).or_default();
        // Another election can bring back the replica that has a deletion.
        let Group { deletions, may_be_deleted, known_since, .. } = *group;
        *group = Group { deletions, may_be_deleted, known_since, may_lack_targets: has_gaps, ..Group::default() };
    }

    pub(crate) fn deleting(&mut self, group: &GroupId) {
        self.groups.entry(group.clone()).or_default().deletions += 1;
    }

    /// A coordinator has loaded the partition of a group. Returns whether that can include a deletion that was not reported.
    /// `has_committed` says whether a record of these leader epochs is committed in that partition.
    pub(crate) fn reloaded(
        &mut self,
        group: &GroupId,
        epoch: LeaderEpoch,
        has_committed: impl Fn(Range<LeaderEpoch>) -> bool,
    ) -> bool {
        let Some(group) = self.groups.get_mut(group) else { return false };
        group.may_be_deleted &= !has_committed(group.known_since..epoch);
        if group.deletions == 0 && !group.may_be_deleted {
            return false;
        }
        *group = Group { known_since: epoch, may_be_deleted: true, ..Group::default() };
        true
    }

    /// The process of `node` ended.
    pub(crate) fn node_down(&mut self, node: NodeId) {
        self.active.retain(|(active, ..), _| *active != node);
    }

    /// One incarnation of one broker serves a coordinator's partition in an epoch.
    pub(crate) fn coordinator_loaded(&mut self, source: Source<'_>, out: &mut Findings, fact: &CoordinatorLoaded) {
        let &CoordinatorLoaded { kind, partition, leader_epoch } = fact;
        out.opportunity(COORDINATOR_PER_EPOCH, 1);
        let own = (source.node, source.incarnation);
        let known = *self.loaded.entry((kind, partition, leader_epoch)).or_insert(own);
        if known != own {
            out.violation(COORDINATOR_PER_EPOCH, source, || {
                let (node, at) = (source.name(), source.time());
                let first = match known.0 == source.node {
                    true => "before it restarted, it had already loaded it in that epoch".to_owned(),
                    false => format!("{} had already loaded it in that epoch", source.ctx.node_name(known.0)),
                };
                vec![
                    format!("{node} loaded {}-{partition} in leader epoch {leader_epoch} at {at}", kind.topic()),
                    first,
                ]
            });
        }
        self.active.insert((source.node, kind, partition), leader_epoch);
    }

    pub(crate) fn coordinator_unloaded(&mut self, source: Source<'_>, fact: &CoordinatorUnloaded) {
        self.active.remove(&(source.node, fact.kind, fact.partition));
    }

    /// A node acts as coordinator only in an epoch in which it has loaded a partition.
    pub(crate) fn check_active(
        &self,
        source: Source<'_>,
        out: &mut Findings,
        kind: CoordinatorKind,
        epoch: LeaderEpoch,
    ) {
        out.opportunity(COORDINATOR_PER_EPOCH, 1);
        let own = (source.node, kind, i32::MIN)..=(source.node, kind, i32::MAX);
        if !self.active.range(own).any(|(_, loaded)| *loaded == epoch) {
            out.violation(COORDINATOR_PER_EPOCH, source, || {
                let (node, at, topic) = (source.name(), source.time(), kind.topic());
                vec![
                    format!("{node} acted as coordinator in leader epoch {epoch} at {at}"),
                    format!("it served no partition of {topic} in that epoch"),
                ]
            });
        }
    }

    pub(crate) fn group_changed(&mut self, source: Source<'_>, out: &mut Findings, fact: &GroupChanged) {
        self.check_active(source, out, CoordinatorKind::Group, fact.coordinator_epoch);
        let group = self.groups.entry(fact.group.clone()).or_default();
        // After a pause, a former coordinator reports its last committed records, which its successor has already loaded.
        if fact.coordinator_epoch < group.coordinator_epoch && fact.epoch <= group.epoch
            || fact.coordinator_epoch < group.known_since
        {
            return;
        }
        if fact.coordinator_epoch > group.coordinator_epoch {
            group.forget_unreported(fact.coordinator_epoch);
        }
        group.check_epochs(source, out, fact);
        group.is_classic = fact.is_classic;
        group.coordinator = Some(source.node);
        match fact.state {
            GroupState::Stable => group.check_stable(source, out, &fact.group),
            // A new group of this name counts from the beginning.
            GroupState::Dead => {
                let Group { coordinator_epoch, known_since, deletions, .. } = *group;
                *group = Group {
                    coordinator_epoch,
                    known_since,
                    deletions: deletions.saturating_sub(1),
                    ..Group::default()
                };
            }
            _ => {}
        }
    }

    pub(crate) fn member_changed(&mut self, source: Source<'_>, out: &mut Findings, fact: &MemberChanged) {
        self.check_active(source, out, CoordinatorKind::Group, fact.coordinator_epoch);
        let group = self.groups.entry(fact.group.clone()).or_default();
        // A former coordinator can report late, also about a member that its successor has removed.
        let known = group.members.get(&fact.member).map(|known| (known.coordinator_epoch, known.epoch));
        let (coordinator_epoch, epoch) = known.unwrap_or((group.coordinator_epoch, group.epoch));
        if coordinator_epoch <= fact.coordinator_epoch || epoch < fact.epoch {
            group.member_changed(source, out, fact);
        }
    }

    pub(crate) fn member_gone(&mut self, node: NodeId, fact: &MemberGone) {
        if let Some(group) = self.groups.get_mut(&fact.group)
            && group.coordinator.is_none_or(|current| current == node)
        {
            group.members.remove(&fact.member);
            group.owners.retain(|_, owner| owner.member != fact.member);
        }
    }

    pub(crate) fn offset_committed(&mut self, source: Source<'_>, out: &mut Findings, fact: &OffsetCommitted) {
        self.check_active(source, out, CoordinatorKind::Group, fact.coordinator_epoch);
        self.groups.entry(fact.group.clone()).or_default().check_commit(source, out, fact);
    }
}

fn violation(
    source: Source<'_>,
    out: &mut Findings,
    check: &'static CheckInfo,
    group: &GroupId,
    what: impl FnOnce() -> String,
) {
    out.violation(check, source, || {
        vec![format!("group {group}: {}", what()), format!("reported by {} at {}", source.name(), source.time())]
    });
}

impl Group {
    /// A new coordinator has reported all members that it loaded. The former one may have failed after it had removed others, but
    /// before it could report that.
    fn forget_unreported(&mut self, coordinator_epoch: LeaderEpoch) {
        self.members.retain(|_, member| member.coordinator_epoch >= coordinator_epoch);
        let members = &self.members;
        self.owners.retain(|_, owner| members.contains_key(&owner.member));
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
        self.may_lack_targets &= self.epoch == 0 || epoch <= self.epoch;
        self.epoch = self.epoch.max(epoch);
        self.coordinator_epoch = self.coordinator_epoch.max(coordinator_epoch);
    }

    /// A member's epoch never decreases, and a partition has one owner.
    fn member_changed(&mut self, source: Source<'_>, out: &mut Findings, fact: &MemberChanged) {
        let MemberChanged { group, member, epoch, .. } = fact;
        out.opportunity(GROUP_EPOCH_MONOTONE, 1);
        if let Some(former) = self.members.get(member).filter(|former| *epoch < former.epoch) {
            let what = || format!("member {member} is in epoch {epoch}, but it was in epoch {} before", former.epoch);
            violation(source, out, GROUP_EPOCH_MONOTONE, group, what);
        }
        let owned: Vec<(TopicIdPartition, i32)> = self.owned_since(fact).collect();
        self.owners.retain(|_, owner| owner.member != *member);
        for (partition, since) in &owned {
            out.opportunity(SINGLE_OWNER, 1);
            let other = self.owners.insert(*partition, Owner { member: member.clone(), since: *since });
            let other = other.and_then(|other| self.members.get(&other.member));
            // Until a new coordinator has reported the other member too, its partitions are not known.
            let other = other.filter(|other| other.coordinator_epoch >= fact.coordinator_epoch);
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

    /// The partitions of a member, each with the epoch in which the member got it. KIP-1251 depends on that.
    fn owned_since<'a>(&'a self, fact: &'a MemberChanged) -> impl Iterator<Item = (TopicIdPartition, i32)> + 'a {
        let former = self.members.get(&fact.member);
        let is_new_coordinator = fact.coordinator_epoch > self.coordinator_epoch;
        // The former coordinator may have failed before it could report the epochs in between.
        let earliest = if is_new_coordinator { former.map_or(0, |former| former.epoch) } else { fact.epoch };
        let since = move |partition: &TopicIdPartition, is_kept: bool| {
            let owner = self.owners.get(partition).filter(|owner| is_kept && owner.member == fact.member);
            // A classic group assigns everything again in each generation.
            let owner = owner.filter(|_| is_new_coordinator || !self.is_classic);
            (*partition, owner.map_or(earliest, |owner| owner.since))
        };
        // A member that has to revoke a partition gives it up before it can get it again.
        let was_revoking = move |partition| former.is_some_and(|former| former.revoking.contains(partition));
        let assigned = fact.assigned.iter().map(move |partition| since(partition, !was_revoking(partition)));
        assigned.chain(fact.revoking.iter().map(move |partition| since(partition, true)))
    }

    /// In a stable group, every member has the group's epoch and exactly its target, and no two targets overlap.
    fn check_stable(&self, source: Source<'_>, out: &mut Findings, group: &GroupId) {
        out.opportunity(STABLE_GROUP, 1);
        let mut targets: BTreeMap<TopicIdPartition, &MemberId> = BTreeMap::new();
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
                sorted.lean_sort();
                sorted
            };
            if sorted(assigned) != sorted(target) && !(self.may_lack_targets && target.is_empty()) {
                violation(&|| format!("the assignment of member {member} is not its target"));
            }
            for partition in target {
                if let Some(other) = targets.insert(*partition, member) {
                    let partition = source.partition(*partition);
                    violation(&|| format!("{partition} is in the targets of members {other} and {member}"));
                }
            }
        }
    }

    /// Offsets are committed by current members in their current epoch, or by other clients while the group is empty. In a
    /// KIP-848 group, a member can also use an older epoch, for a partition that it has kept since then (KIP-1251).
    fn check_commit(&self, source: Source<'_>, out: &mut Findings, fact: &OffsetCommitted) {
        // After a pause, a former coordinator reports its last committed records. The group may have other members by now.
        if fact.coordinator_epoch < self.coordinator_epoch {
            return;
        }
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
        violation(source, out, COMMIT_FENCING, &fact.group, || {
            format!("an offset of {} was committed by {wrong}", source.partition(fact.partition))
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_can_return_until_a_later_coordinator_commits_a_record() {
        let may_return = |committed: i32| {
            let (mut groups, name) = (Groups::default(), GroupId::from("g"));
            groups.deleting(&name);
            assert!(groups.reloaded(&name, LeaderEpoch(5), |_| false));
            groups.reloaded(&name, LeaderEpoch(7), |epochs| epochs.contains(&LeaderEpoch(committed)))
        };
        assert_eq!([2, 5, 6, 7].map(may_return), [true, false, false, true]);
    }

    #[test]
    fn a_lost_deletion_can_return_until_the_next_coordinator_commits() {
        let returns = |was_written: bool, has_committed: bool| {
            let (mut groups, group) = (Groups::default(), GroupId::from("g"));
            if was_written {
                groups.deleting(&group);
            }
            groups.forget(&group, false);
            groups.reloaded(&group, LeaderEpoch(2), |_| false);
            groups.reloaded(&group, LeaderEpoch(3), |_| has_committed)
        };
        assert_eq!([returns(true, false), returns(true, true), returns(false, false)], [true, false, false]);
    }
}
pub(crate) mod repeats;
