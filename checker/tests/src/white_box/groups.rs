//! Groups whose coordinator changes, and commits in older epochs.

use super::coordinator_logs::Log;
use super::*;
use broker_types::observation::{
    CoordinatorFact, GroupChanged, MemberChanged, MemberGone, MemberLeaving, OffsetCommitted,
};

/// The coordinators of the group. The id of each is its leader epoch, and broker 2 is the first.
#[derive(Clone)]
struct Coordinators(Log);

impl Coordinators {
    fn new() -> Self {
        Coordinators(Log::new(CoordinatorKind::Group))
    }

    /// Commits the fact behind a report, if there is one, and reports it.
    fn says(&mut self, coordinator: i32, report: Observation) {
        if let Some(fact) = CoordinatorFact::of(&report) {
            self.0.commits(coordinator, fact);
        }
        self.0.says(coordinator, report);
    }

    /// `coordinator` takes over the first `kept` records of broker 2, and loads these members in this epoch.
    fn takes_over(&mut self, coordinator: i32, kept: usize, epoch: i32, members: &[(&str, &[i32])]) {
        let mut reports: Vec<Observation> =
            members.iter().map(|(name, owned)| member(coordinator, name, epoch, owned).into()).collect();
        reports.extend((!members.is_empty()).then(|| group(coordinator, epoch, false, GroupState::Stable).into()));
        let facts: Vec<_> = reports.iter().filter_map(CoordinatorFact::of).collect();
        self.0.takes_over(coordinator, (2, kept), &facts);
        reports.into_iter().for_each(|report| self.0.says(coordinator, report));
    }

    fn expiries(&self) -> usize {
        self.0.judge.ledger().iter().filter(|entry| entry.reason == checker::Reason::OffsetsExpired).count()
    }

    fn member(&mut self, coordinator: i32, name: &str, epoch: i32, partitions: &[i32]) {
        self.says(coordinator, member(coordinator, name, epoch, partitions).into());
    }

    /// The member keeps `assigned` and has to revoke `revoking`.
    fn revokes(&mut self, coordinator: i32, name: &str, epoch: i32, assigned: &[i32], revoking: &[i32]) {
        let revoking = revoking.iter().map(|index| partition(*index)).collect();
        self.says(coordinator, MemberChanged { revoking, ..member(coordinator, name, epoch, assigned) }.into());
    }

    fn classic_member(&mut self, coordinator: i32, name: &str, epoch: i32, partitions: &[i32]) {
        let member = MemberChanged { is_classic: true, ..member(coordinator, name, epoch, partitions) };
        self.says(coordinator, member.into());
    }

    fn gone(&mut self, name: &str) {
        self.says(2, MemberGone { group: "g".into(), member: name.into() }.into());
    }

    fn stable(&mut self, coordinator: i32, epoch: i32) {
        self.group(coordinator, epoch, false, GroupState::Stable);
    }

    fn group(&mut self, coordinator: i32, epoch: i32, is_classic: bool, state: GroupState) {
        self.says(coordinator, group(coordinator, epoch, is_classic, state).into());
    }

    /// Whether member `a` may commit with this epoch for this partition.
    fn allows(&self, epoch: i32, index: i32) -> bool {
        self.allows_at(2, epoch, index)
    }

    fn allows_at(&self, coordinator: i32, epoch: i32, index: i32) -> bool {
        let mut all = self.clone();
        all.commits(coordinator, epoch, index);
        let fired = all.fired();
        assert!(fired.is_empty() || fired == ["commit-fencing"], "{fired:?}");
        fired.is_empty()
    }

    fn commits(&mut self, coordinator: i32, epoch: i32, index: i32) {
        let fact = OffsetCommitted {
            group: "g".into(),
            partition: partition(index),
            offset: Offset(3),
            coordinator_epoch: LeaderEpoch(coordinator),
            member: Some("a".into()),
            epoch,
        };
        self.says(coordinator, fact.into());
    }

    fn fired(self) -> Vec<String> {
        self.0.fired()
    }
}

fn group(coordinator: i32, epoch: i32, is_classic: bool, state: GroupState) -> GroupChanged {
    GroupChanged { group: "g".into(), coordinator_epoch: LeaderEpoch(coordinator), is_classic, epoch, state }
}

fn member(coordinator: i32, name: &str, epoch: i32, partitions: &[i32]) -> MemberChanged {
    let assigned: Box<[_]> = partitions.iter().map(|index| partition(*index)).collect();
    MemberChanged {
        group: "g".into(),
        member: name.into(),
        coordinator_epoch: LeaderEpoch(coordinator),
        epoch,
        is_classic: false,
        target: assigned.clone(),
        assigned,
        revoking: Box::default(),
    }
}

#[test]
fn a_new_coordinator_may_know_changes_that_the_former_one_did_not_report() {
    let mut all = Coordinators::new();
    all.member(2, "a", 4, &[0, 1]);
    all.stable(2, 4);
    let mut same = all.clone();
    same.member(2, "b", 5, &[0, 1]);
    same.stable(2, 5);
    assert_eq!(same.fired(), ["single-owner", "stable-group"]);
    // `a` has left, and `b` got its partitions.
    all.0.appends(2, CoordinatorFact::MemberGone(MemberGone { group: "g".into(), member: "a".into() }));
    all.0.appends(2, CoordinatorFact::Member(member(2, "b", 5, &[0, 1])));
    all.0.appends(2, CoordinatorFact::Group(group(2, 5, false, GroupState::Stable)));
    let taken_over = |kept| {
        let mut all = all.clone();
        all.takes_over(3, kept, 5, &[("b", &[0, 1])]);
        all.fired()
    };
    assert_eq!([5, 2].map(taken_over), [vec![], vec!["loaded-state"]]);
}

/// Member `a` joined in epoch 3 and got partitions 0 and 1 in epoch 4.
fn with_two_partitions() -> Coordinators {
    let mut all = Coordinators::new();
    all.member(2, "a", 3, &[]);
    all.stable(2, 3);
    all.member(2, "a", 4, &[0, 1]);
    all.stable(2, 4);
    all
}

#[test]
fn a_member_commits_in_an_older_epoch_only_for_partitions_that_it_kept() {
    let mut all = with_two_partitions();
    all.member(2, "a", 5, &[0]);
    assert!(all.allows(5, 0) && all.allows(4, 0));
    assert!(all.allows(5, 1), "in the current epoch, any partition can be committed");
    assert!(!all.allows(4, 1) && !all.allows(6, 0) && !all.allows(3, 0));
}

#[test]
fn a_partition_that_a_member_has_to_revoke_is_still_its_own() {
    let mut all = with_two_partitions();
    all.member(2, "a", 5, &[0, 1]);
    all.revokes(2, "a", 5, &[0], &[1]);
    assert!(all.allows(4, 1) && all.allows(4, 0));
}

#[test]
fn a_partition_that_a_member_got_later_cannot_be_committed_in_an_earlier_epoch() {
    let mut all = with_two_partitions();
    all.member(2, "a", 5, &[0, 1, 2]);
    all.member(2, "a", 6, &[0, 1, 2]);
    assert!(all.allows(6, 2) && all.allows(5, 2) && all.allows(4, 0));
    assert!(!all.allows(4, 2));
}

#[test]
fn a_partition_that_came_back_counts_from_its_return() {
    let mut left = with_two_partitions();
    left.member(2, "a", 5, &[0]);
    left.member(2, "a", 6, &[0, 1]);
    let mut revoked = with_two_partitions();
    revoked.revokes(2, "a", 4, &[0], &[1]);
    revoked.member(2, "a", 6, &[0, 1]);
    let mut rejoined = with_two_partitions();
    rejoined.gone("a");
    rejoined.member(2, "a", 6, &[0, 1]);
    for all in [&left, &revoked, &rejoined] {
        assert!(all.allows(6, 1) && !all.allows(5, 1) && !all.allows(4, 1));
    }
    assert!(left.allows(4, 0) && revoked.allows(4, 0), "it never left the member");
    assert!(!rejoined.allows(4, 0));
}

#[test]
fn a_new_coordinator_may_know_since_when_a_partition_belongs_to_a_member() {
    let mut all = with_two_partitions();
    // The former coordinator failed before it could report epoch 5, in which the member got partition 2.
    for epoch in [5, 6] {
        all.0.appends(2, CoordinatorFact::Member(member(2, "a", epoch, &[0, 1, 2])));
    }
    all.0.appends(2, CoordinatorFact::Group(group(2, 6, false, GroupState::Stable)));
    all.takes_over(3, 7, 6, &[("a", &[0, 1, 2])]);
    assert!(all.allows_at(3, 5, 2) && all.allows_at(3, 4, 0) && !all.allows_at(3, 4, 2));
    assert!(all.allows_at(2, 5, 2) && !all.allows_at(2, 4, 2), "the former coordinator follows its own log");
    all.member(3, "a", 7, &[0, 1, 2, 3]);
    assert!(!all.allows_at(3, 6, 3), "this coordinator reports everything");
}

#[test]
fn a_classic_member_commits_in_an_older_epoch_only_in_a_kip_848_group() {
    let mut all = Coordinators::new();
    let mut generation = |epoch| {
        all.classic_member(2, "a", epoch, &[0]);
        all.group(2, epoch, true, GroupState::Stable);
    };
    generation(3);
    generation(4);
    assert!(all.allows(4, 0) && !all.allows(3, 0));
    // Member `b` uses the new protocol, so the group changes. Its partitions count from the last generation.
    all.classic_member(2, "a", 4, &[0]);
    all.member(2, "b", 5, &[]);
    all.group(2, 5, false, GroupState::Reconciling);
    all.classic_member(2, "a", 5, &[0]);
    assert!(all.allows(5, 0) && all.allows(4, 0) && !all.allows(3, 0));
}

#[test]
fn only_an_empty_group_accepts_commits_without_an_epoch() {
    let mut all = Coordinators::new();
    all.group(2, 4, true, GroupState::Empty);
    assert!(all.allows(-1, 0) && !all.allows(4, 0));
    assert!(!with_two_partitions().allows(-1, 0));
}

#[test]
fn a_group_starts_again_only_after_a_deletion_was_written() {
    let after_deletion_of = |name: &str, kept: usize| {
        let mut all = Coordinators::new();
        all.group(2, 5, true, GroupState::Empty);
        let deleted = GroupChanged { group: name.into(), ..group(2, 5, true, GroupState::Dead) };
        all.0.appends(2, CoordinatorFact::Group(deleted));
        all.group(2, 5, true, GroupState::Empty);
        all.takes_over(4, kept, 0, &[]);
        all.group(4, 0, true, GroupState::Empty);
        all.fired()
    };
    assert_eq!(after_deletion_of("g", 2), [""; 0]);
    assert_eq!(
        [("g", 1), ("g", 3), ("other", 2)].map(|(name, kept)| after_deletion_of(name, kept)),
        [["loaded-state"]; 3]
    );
}

#[test]
fn late_reports_of_a_former_coordinator_do_not_change_the_members() {
    let fired = |reporter| {
        let mut all = Coordinators::new();
        all.takes_over(3, 0, 0, &[]);
        all.member(3, "a", 5, &[0]);
        all.stable(3, 5);
        all.member(reporter, "b", 3, &[]);
        all.gone("a");
        all.stable(3, 5);
        all.commits(3, 5, 0);
        all.fired()
    };
    assert_eq!([2, 3].map(fired), [vec![], vec!["stable-group"]]);
}

#[test]
fn offsets_expire_with_a_group_whose_coordinator_crashed_before_it_reported_the_last_member_gone() {
    let expiries = |deleted: &str| {
        let mut all = Coordinators::new();
        all.member(2, "a", 5, &[0]);
        all.stable(2, 5);
        all.says(2, broker_types::Mark::OffsetExpired.into());
        let deleted = GroupChanged { group: deleted.into(), ..group(2, 5, false, GroupState::Dead) };
        all.0.appends(2, CoordinatorFact::Group(deleted));
        all.takes_over(4, 3, 0, &[]);
        all.expiries()
    };
    assert_eq!(expiries("g"), 1);
    assert_eq!(expiries("other"), 0, "the group still has its member");
}

#[test]
fn the_offsets_of_a_topic_can_expire_once_the_removal_of_its_last_reader_is_written() {
    let expiries = |removed: &[&str]| {
        let mut all = Coordinators::new();
        all.member(2, "a", 5, &[0]);
        all.member(2, "b", 5, &[1]);
        all.stable(2, 5);
        for member in removed {
            all.says(2, MemberLeaving { group: "g".into(), member: (*member).into() }.into());
        }
        all.says(2, broker_types::Mark::OffsetExpired.into());
        all.expiries()
    };
    assert_eq!([expiries(&["a", "b"]), expiries(&["a"])], [1, 0]);
}

#[test]
fn only_the_members_that_a_coordinator_has_loaded_keep_offsets_from_expiring() {
    let expiries = |is_loaded: bool| {
        let mut all = Coordinators::new();
        all.member(2, "a", 5, &[0]);
        all.stable(2, 5);
        all.takes_over(4, 2, 0, &[]);
        if is_loaded {
            all.member(4, "a", 6, &[0]);
        }
        all.member(4, "b", 6, &[]);
        all.stable(4, 6);
        all.says(4, broker_types::Mark::OffsetExpired.into());
        all.expiries()
    };
    assert_eq!([false, true].map(expiries), [1, 0]);
}
