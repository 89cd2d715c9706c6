//! Groups whose coordinator changes, and commits in older epochs.

use super::*;
use broker_types::observation::{
    CoordinatorLoaded, GroupChanged, GroupDeleting, MemberChanged, MemberGone, MemberLeaving, OffsetCommitted,
};

/// Brokers 2 and 3 coordinate the group in these leader epochs.
#[derive(Clone)]
struct Coordinators(WhiteBox);

impl Coordinators {
    fn new() -> Self {
        let mut all = Coordinators(WhiteBox::new(ctx()));
        for epoch in [2, 3] {
            let (kind, leader_epoch) = (CoordinatorKind::Group, LeaderEpoch(epoch));
            all.says(epoch, CoordinatorLoaded { kind, partition: 0, leader_epoch }.into());
        }
        all
    }

    fn says(&mut self, coordinator: i32, fact: Observation) {
        self.0.observe(SimTime(1), NodeId(coordinator), 0, &fact);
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
        let (group, coordinator_epoch) = ("g".into(), LeaderEpoch(coordinator));
        self.says(coordinator, GroupChanged { group, coordinator_epoch, is_classic, epoch, state }.into());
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
        fired(&self.0.finish(&EndState::default())).into_iter().map(str::to_owned).collect()
    }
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
    let taken_over = |by: i32| {
        let mut all = Coordinators::new();
        all.member(2, "a", 4, &[0, 1]);
        all.stable(2, 4);
        // `a` has left, and `b` got its partitions.
        all.member(by, "b", 5, &[0, 1]);
        all.stable(by, 5);
        all.fired()
    };
    assert_eq!(taken_over(3), Vec::<String>::new());
    assert_eq!(taken_over(2), ["single-owner", "stable-group"]);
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
    all.member(3, "a", 6, &[0, 1, 2]);
    all.stable(3, 6);
    assert!(all.allows_at(3, 5, 2) && all.allows_at(3, 4, 0) && !all.allows_at(3, 3, 2));
    assert!(all.allows_at(2, 3, 2), "the former coordinator learns late that it was committed");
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
    let after_deletion_of = |name: &str, is_reported: bool| {
        let mut all = Coordinators::new();
        all.group(2, 5, true, GroupState::Empty);
        all.says(2, GroupDeleting { group: name.into() }.into());
        if is_reported {
            all.group(2, 5, true, GroupState::Dead);
            all.group(2, 2, true, GroupState::Empty);
        }
        all.says(
            4,
            CoordinatorLoaded { kind: CoordinatorKind::Group, partition: 0, leader_epoch: LeaderEpoch(4) }.into(),
        );
        all.group(4, 0, true, GroupState::Empty);
        all.fired()
    };
    assert_eq!(after_deletion_of("g", false), [""; 0]);
    assert_eq!(after_deletion_of("g", true), ["group-epoch-monotone"]);
    assert_eq!(after_deletion_of("other", false), ["group-epoch-monotone"]);
}

#[test]
fn late_reports_of_a_former_coordinator_do_not_change_the_members() {
    let fired = |reporter| {
        let mut all = Coordinators::new();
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
        all.says(2, GroupDeleting { group: deleted.into() }.into());
        let loaded = CoordinatorLoaded { kind: CoordinatorKind::Group, partition: 0, leader_epoch: LeaderEpoch(4) };
        all.says(4, loaded.into());
        all.0.ledger().iter().filter(|entry| entry.reason == crate::Reason::OffsetsExpired).count()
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
        all.0.ledger().iter().filter(|entry| entry.reason == crate::Reason::OffsetsExpired).count()
    };
    assert_eq!([expiries(&["a", "b"]), expiries(&["a"])], [1, 0]);
}

#[test]
fn only_the_members_that_a_coordinator_has_loaded_keep_offsets_from_expiring() {
    let expiries = |is_loaded: bool| {
        let mut all = Coordinators::new();
        all.member(2, "a", 5, &[0]);
        all.stable(2, 5);
        let loaded = CoordinatorLoaded { kind: CoordinatorKind::Group, partition: 0, leader_epoch: LeaderEpoch(4) };
        all.says(4, loaded.into());
        if is_loaded {
            all.member(4, "a", 6, &[0]);
        }
        all.member(4, "b", 6, &[]);
        all.stable(4, 6);
        all.says(4, broker_types::Mark::OffsetExpired.into());
        all.0.ledger().iter().filter(|entry| entry.reason == crate::Reason::OffsetsExpired).count()
    };
    assert_eq!([false, true].map(expiries), [1, 0]);
}
