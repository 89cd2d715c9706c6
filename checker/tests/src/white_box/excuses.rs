//! What explains a fenced client or a stalled group, and what does not.

use super::promises::{OFFSETS, STATES, elected, of};
use super::*;
use Event::{Sends, Waits};
use TransactionState::{CompleteAbort, CompleteCommit, Dead, Empty, Ongoing, PrepareAbort};
use broker_types::ErrorCode;
use checker::{Awaited, Canary, ClientFailure, ClientRole, Sent, converged};

/// Whether the error is a violation, although a broker has crashed. The client works between `before` and `after`.
fn is_violation(role: ClientRole, code: ErrorCode, before: &[Event], after: &[Event]) -> bool {
    let judge = observe(ctx(), &[before, &[Waits(10), Down(1)], after].concat());
    let (since, at) = (SimTime(9_000_000_000), SimTime(20_000_000_000));
    let mut failure = ClientFailure { client: "member-1".to_owned(), role, code, since, at, was_disturbed: false };
    failure.was_disturbed = judge.can_follow_from_fault(&failure);
    fired(&converged(&EndState { client_failures: vec![failure], ..EndState::default() }, &ctx())) == ["fatal-error"]
}

#[test]
fn a_producer_is_fenced_only_after_its_own_epoch_has_ended() {
    let own = |state| transaction("transfer", 50, 0, state, &[]);
    let before = [elected(CoordinatorKind::Transaction, 3, 6), vec![own(CompleteAbort), own(Ongoing)]].concat();
    let fails = |after: &[Event]| {
        is_violation(ClientRole::Producer("transfer".to_owned()), ErrorCode::ProducerFenced, &before, after)
    };
    for state in [PrepareAbort, Empty, Dead] {
        assert!(!fails(&[own(state)]), "{state:?}");
        assert!(fails(&[transaction("other", 51, 0, state, &[])]), "{state:?} of another id");
        assert!(fails(&[Waits(20), own(state)]), "{state:?} after the error");
    }
    assert!(fails(&[own(CompleteCommit)]));
    let successor = elected(CoordinatorKind::Transaction, 2, 7);
    assert!(fails(&[&[Down(3)], &successor[..]].concat()), "a new coordinator keeps the epoch");
    assert!(!fails(&successor), "the deposed coordinator still answers");
}

#[test]
fn a_member_is_fenced_only_by_another_one_with_its_instance_id() {
    let joins = |instance: &str, member: &str| {
        Sends(Sent::Instance { group: "billing".into(), instance: instance.to_owned(), member: member.into() })
    };
    let fails = |first, second| {
        let role = ClientRole::Member("billing".into());
        is_violation(role, ErrorCode::FencedInstanceId, &[joins("member-1", first)], &[second])
    };
    assert!(!fails("", joins("member-1", "")));
    assert!(!fails("a", joins("member-1", "b")));
    assert!(fails("a", joins("member-1", "a")));
    assert!(fails("", joins("member-2", "")));
}

#[test]
fn a_group_is_missing_only_after_it_was_empty() {
    let fails = |name| {
        let (before, after) = (group("billing", 1, GroupState::Stable), group(name, 2, GroupState::Empty));
        is_violation(ClientRole::Member("billing".into()), ErrorCode::GroupIdNotFound, &[before], &[after])
    };
    assert_eq!(["billing", "stock"].map(fails), [false, true]);
    let (before, after) = (group("billing", 1, GroupState::Empty), group("billing", 2, GroupState::Stable));
    assert!(is_violation(ClientRole::Member("billing".into()), ErrorCode::GroupIdNotFound, &[before], &[after]));
}

#[test]
fn a_loss_of_offsets_reaches_only_the_groups_that_existed() {
    let mut story = elected(CoordinatorKind::Group, 2, 3);
    story.extend([
        group("billing", 1, GroupState::Stable),
        Sends(Sent::Offsets { group: "billing".into(), producer: ProducerId(50) }),
        of(OFFSETS, stamped(0, stamp(50, 0, Some(0)), true)),
        Says(1, 0, appended(OFFSETS, 0, 3, 0, ReplicaRole::Follower)),
        of(OFFSETS, Says(101, 0, changed(Some(2), 3, 4, &[2]))),
        of(OFFSETS, stamped(1, stamp(50, 0, None), true)),
        Says(2, 0, watermark(OFFSETS, 3, 2, 2, ReplicaRole::Leader)),
        Down(2),
        of(OFFSETS, Says(101, 0, changed(Some(1), 4, 5, &[1]))),
        of(OFFSETS, Says(1, 0, leads(4, 1, &[1]))),
        Sends(Sent::Offsets { group: "stock".into(), producer: ProducerId(51) }),
    ]);
    let mut unclean = ctx();
    unclean.defaults = PartitionRules { unclean_election: true, min_isr: 1, ..unclean.defaults };
    let judge = observe(unclean.clone(), &story);
    let ctx = Context { ledger: Some(judge.ledger()), lineage: Some(judge.lineage()), ..unclean };
    let may_stall = |name: &str| {
        let awaited = Awaited { group: Some(name.into()), partition: Some(data()), ..Awaited::default() };
        let canaries =
            vec![Canary { what: "read".to_owned(), error: Some("it stopped".to_owned()), code: None, awaited }];
        fired(&converged(&EndState { canaries, ..EndState::default() }, &ctx)).is_empty()
    };
    assert_eq!(["billing", "stock"].map(may_stall), [true, false], "{:?}", ctx.ledger);
}

#[test]
fn records_that_return_with_a_former_leader_may_hang_only_if_their_marker_was_committed() {
    let elect = |node, epoch, start| {
        [Says(101, 0, changed(Some(node), epoch, epoch, &[node])), Says(node, 0, leads(epoch, start, &[node]))]
    };
    let may_hang = |marked_producer, high_watermark| {
        let mut marker = appended(data(), 0, 4, 1, ReplicaRole::Leader);
        if let Observation::Appended(batch) = &mut marker {
            (batch.producer, batch.is_transactional, batch.is_control) =
                (Some(stamp(marked_producer, 0, None)), true, true);
        }
        // Broker 2 has only the record, broker 1 only the marker, and broker 3 nothing.
        let story = [
            &elect(2, 3, 0)[..],
            &[of(data(), stamped(0, stamp(50, 0, Some(0)), true))],
            &elect(1, 4, 0),
            &[Says(1, 0, marker), Says(1, 0, watermark(data(), 4, high_watermark, 1, ReplicaRole::Leader))],
            &elect(3, 5, 0),
            &elect(2, 6, 1),
        ];
        let mut unclean = ctx();
        unclean.defaults = PartitionRules { unclean_election: true, min_isr: 1, ..unclean.defaults };
        let ctx = Context { ledger: Some(observe(unclean.clone(), &story.concat()).ledger()), ..unclean };
        ctx.blocked_group("billing", data()).is_some()
    };
    assert!(may_hang(50, 1));
    assert!(!may_hang(50, 0), "the coordinator has to repeat a marker that was not committed");
}

#[test]
fn only_a_partition_of_a_deleted_topic_may_leave_an_open_transaction() {
    let fails = |topic| {
        let deleted = Says(101, 0, broker_types::observation::TopicDeleted { topic }.into());
        let story =
            vec![transaction("transfer", 50, 0, Ongoing, &[0]), deleted, transaction("transfer", 50, 0, Ongoing, &[])];
        let judge = observe(ctx(), &[elected(CoordinatorKind::Transaction, 3, 6), story].concat());
        fired(&judge.finish(&EndState::default())).contains(&"transaction-state")
    };
    assert_eq!([data().topic, broker_types::Uuid(999)].map(fails), [false, true]);
}

#[test]
fn data_outside_a_transaction_is_not_judged_only_if_its_coordinator_lost_records() {
    let judged = |loses: bool| {
        let elect = |node, epoch| {
            [Says(101, 0, changed(Some(node), epoch, epoch, &[node])), Says(node, 0, leads(epoch, 0, &[node]))]
        };
        let mut story = elected(CoordinatorKind::Transaction, 1, 5);
        story.push(of(STATES, Says(101, 0, changed(Some(1), 5, 6, &[1]))));
        if loses {
            story.push(Says(1, 0, appended(STATES, 0, 5, 10, ReplicaRole::Leader)));
            story.push(Says(1, 0, watermark(STATES, 5, 1, 1, ReplicaRole::Leader)));
        }
        story.extend(elect(2, 3));
        story.push(Says(3, 0, coordinates(CoordinatorKind::Transaction, 6)));
        story.push(transaction("transfer", 50, 0, Ongoing, &[data().partition]));
        story.extend(elect(3, 7).map(|event| of(STATES, event)));
        story.push(Says(3, 0, coordinates(CoordinatorKind::Transaction, 7)));
        let mut initialized = transaction("transfer", 50, 1, Empty, &[]);
        if let Says(.., Observation::TransactionChanged(fact)) = &mut initialized {
            fact.coordinator_epoch = LeaderEpoch(7);
        }
        story.push(initialized);
        story.push(of(data(), stamped(0, stamp(50, 0, Some(0)), true)));
        let mut unclean = ctx();
        unclean.defaults = PartitionRules { unclean_election: true, min_isr: 1, ..unclean.defaults };
        let results = observe(unclean, &story).finish(&EndState::default());
        let result = results.iter().find(|result| result.id == "transaction-data").unwrap();
        (result.violations_in_all, result.not_judged.values().sum::<u64>())
    };
    assert_eq!([true, false].map(judged), [(0, 1), (1, 0)]);
}

#[test]
fn data_after_an_abort_is_not_judged_only_if_its_leader_lost_the_marker() {
    let judged = |kept: i64| {
        let batches = [stamp(50, 0, Some(0)), stamp(50, 0, None), stamp(8, 0, Some(0))];
        let state = |state| transaction("transfer", 50, 0, state, &[]);
        let mut story = elected(CoordinatorKind::Group, 2, 3);
        story.extend([Says(3, 0, coordinates(CoordinatorKind::Transaction, 6))]);
        story.extend((0..).zip(batches).map(|(offset, one)| of(OFFSETS, stamped(offset, one, offset < 2))));
        story.extend([of(OFFSETS, marker(1, 6, false)), state(CompleteAbort)]);
        story.extend(
            (0..kept).map(|offset| Says(1, 0, appended(OFFSETS, offset, 3, offset as u32, ReplicaRole::Follower))),
        );

        let mut late = of(OFFSETS, stamped(kept, stamp(50, 0, Some(1)), true));
        if let Says(node, _, Observation::Appended(batch)) = &mut late {
            (*node, batch.leader_epoch) = (1, LeaderEpoch(4));
        }
        story.extend([
            of(OFFSETS, Says(101, 0, changed(Some(2), 3, 4, &[2]))),
            Says(2, 0, watermark(OFFSETS, 3, 3, 3, ReplicaRole::Leader)),
            Down(2),
            of(OFFSETS, Says(101, 0, changed(Some(1), 4, 5, &[1]))),
            of(OFFSETS, Says(1, 0, leads(4, kept, &[1]))),
            late,
        ]);

        let mut unclean = ctx();
        unclean.defaults = PartitionRules { unclean_election: true, min_isr: 1, ..unclean.defaults };
        let results = observe(unclean, &story).finish(&EndState::default());
        results.iter().find(|result| result.id == "transaction-data").unwrap().violations_in_all
    };
    assert_eq!([1, 2].map(judged), [0, 1]);
}

#[test]
fn only_the_last_round_of_a_truncation_may_end_in_a_gap_of_a_cleaned_log() {
    use ReplicaRole::{Follower, Leader};
    use broker_types::observation::{Cleaned, Decided};
    let fails = |cleaned_until: i64, ends: &[i64]| {
        let mut story = vec![Says(1, 0, leads(0, 0, &[1]))];
        for offset in 0..3 {
            story.push(Says(1, 0, appended(data(), offset, 0, 0, Leader)));
            story.push(Says(2, 0, appended(data(), offset, 0, 0, Follower)));
        }
        story.extend([3, 4].map(|offset| Says(2, 0, appended(data(), offset, 1, 0, Leader))));
        story.extend([Says(1, 0, leads(2, 3, &[1])), Says(2, 0, follows(2, 1))]);
        let (until, decided) = (Offset(cleaned_until), Decided::default());
        story.push(Says(2, 0, Cleaned { partition: data(), until, active: until, from: Offset::ZERO, decided }.into()));
        story.extend(ends.windows(2).map(|pair| Says(2, 0, truncated(data(), pair[0], pair[1]))));
        fired(&observe(ctx(), &story).finish(&EndState::default())).contains(&"truncation-point")
    };
    assert!(!fails(5, &[5, 4, 3, 2]));
    assert!(fails(5, &[5, 4, 3, 2, 1]), "a gap has one end");
    assert!(fails(0, &[5, 4, 3, 2]), "nothing was cleaned");
}

#[test]
fn in_apache_kafka_an_epoch_may_begin_in_a_gap_but_the_records_around_it_must_match() {
    use ReplicaRole::{Follower, Leader};
    use broker_types::observation::{Cleaned, Decided};
    let fails = |is_apache: bool, own_records: i64| {
        let mut story = vec![Says(2, 0, leads(0, 0, &[2])), Says(1, 0, follows(0, 2))];
        story.extend((0..own_records).map(|offset| Says(2, 0, appended(data(), offset, 0, 0, Leader))));
        story.extend([Says(1, 0, appended(data(), 0, 0, 0, Follower)), Says(1, 0, leads(1, 1, &[1]))]);
        story.extend((1..4).map(|offset| Says(1, 0, appended(data(), offset, 1, 0, Leader))));
        let (until, decided) = (Offset(4), Decided::default());
        story.extend([
            Says(1, 0, watermark(data(), 1, 4, 4, Leader)),
            Says(1, 0, Cleaned { partition: data(), until, active: until, from: Offset::ZERO, decided }.into()),
            Says(2, 0, follows(1, 1)),
            Says(2, 0, appended(data(), 3, 1, 0, Follower)),
            Says(2, 0, watermark(data(), 1, 4, 4, Follower)),
        ]);
        let rules_off = is_apache.then_some(checker::Rule::CleanerKeepsEpochStarts).into_iter().collect();
        fired(&observe(checker::Context { rules_off, ..ctx() }, &story).finish(&EndState::default()))
            .contains(&"log-matching")
    };
    assert_eq!([fails(true, 1), fails(true, 2), fails(false, 1)], [false, true, true]);
}

#[test]
fn after_a_loss_an_emptied_log_may_go_on_in_an_epoch_before_that_of_its_deleted_records() {
    use ReplicaRole::{Follower, Leader};
    let fails = |log_start: i64| {
        let elect = |node, epoch, start| {
            [Says(101, 0, changed(Some(node), epoch, epoch, &[node])), Says(node, 0, leads(epoch, start, &[node]))]
        };
        let written = |node, epoch| (0..3).map(move |offset| Says(node, 0, appended(data(), offset, epoch, 0, Leader)));
        let mut story: Vec<Event> = elect(1, 0, 0).into_iter().chain(written(1, 0)).collect();
        story.extend(elect(2, 1, 0).into_iter().chain(written(2, 1)));
        story.push(Says(2, 0, watermark(data(), 1, 3, 3, Leader)));
        let moved = broker_types::observation::LogStart { partition: data(), log_start: Offset(log_start) };
        story.push(Says(2, 0, moved.into()));
        story.extend(elect(1, 2, 3));
        story.extend([follows(2, 1), truncated(data(), 3, 2)].map(|fact| Says(2, 0, fact)));
        story.push(Says(2, 0, appended(data(), 2, 0, 0, Follower)));
        let mut unclean = ctx();
        unclean.defaults = PartitionRules { unclean_election: true, min_isr: 1, ..unclean.defaults };
        fired(&observe(unclean, &story).finish(&EndState::default())).contains(&"log-matching")
    };
    assert_eq!([2, 1].map(fails), [false, true]);
}

#[test]
fn a_record_that_an_unclean_election_brought_back_can_be_lost_again() {
    let losses_of = |high_watermark: i64| {
        let elect = |node, epoch, start| {
            [Says(101, 0, changed(Some(node), epoch, epoch, &[node])), Says(node, 0, leads(epoch, start, &[node]))]
        };
        let mut story = elect(2, 0, 0).to_vec();
        story.extend((0..2).map(|offset| Says(2, 0, appended(data(), offset, 0, 0, ReplicaRole::Leader))));
        story.push(Says(1, 0, appended(data(), 0, 0, 0, ReplicaRole::Follower)));
        story.push(Says(2, 0, watermark(data(), 0, high_watermark, 2, ReplicaRole::Leader)));
        story.extend([Down(2)].into_iter().chain(elect(1, 1, 1)).chain([Down(1)]));
        let (log_end, high_watermark) = (Offset(2), Offset(high_watermark));
        let loaded = broker_types::observation::LogLoaded {
            partition: data(),
            log_start: Offset::ZERO,
            log_end,
            high_watermark,
            truncated_bytes: 0,
            last_epoch: None,
        };
        story.push(Says(2, 0, loaded.into()));
        story.extend(elect(2, 2, 2).into_iter().chain([Down(2)]).chain(elect(1, 3, 1)));
        let mut unclean = ctx();
        unclean.defaults = PartitionRules { unclean_election: true, min_isr: 1, ..unclean.defaults };
        let judge = observe(unclean, &story);
        let listed = judge
            .ledger()
            .iter()
            .filter(|entry| {
                matches!(entry.reason, checker::Reason::UncleanElection | checker::Reason::LossBeyondBudget)
            })
            .count();
        let results = judge.finish(&EndState::default());
        let step = results.iter().find(|result| result.id == "leader-completeness").unwrap();
        (step.allowed.values().sum::<u64>(), listed)
    };
    assert_eq!([2, 1].map(losses_of), [(2, 2), (0, 0)], "a record that was never committed excuses no reader");
}

#[test]
fn a_coordinator_that_answers_before_its_commit_must_commit_that_state_next() {
    let is_explained = |rules_off: &[checker::Rule], next| {
        let states = [GroupState::Stable, next, GroupState::Empty].map(|state| [group("billing", 1, state), Waits(10)]);
        let (role, code) = (ClientRole::Member("billing".into()), ErrorCode::GroupIdNotFound);
        let (since, at) = (SimTime(1_000_000_000), SimTime(5_000_000_000));
        let failure = ClientFailure { client: "member-1".to_owned(), role, code, since, at, was_disturbed: false };
        observe(Context { rules_off: rules_off.into(), ..ctx() }, &states.concat()).can_follow_from_fault(&failure)
    };
    assert!(is_explained(&[checker::Rule::GroupErrorsAwaitCommit], GroupState::Empty));
    assert!(!is_explained(&[checker::Rule::GroupErrorsAwaitCommit], GroupState::Stable));
    assert!(!is_explained(&[], GroupState::Empty));
}

#[test]
fn a_replica_that_has_lost_records_may_be_eligible_only_until_it_registers() {
    let fails = |registers| {
        let mut story = story();
        story.extend([
            eligible_leaders(),
            Says(102, 0, changed(Some(2), 1, 3, &[2, 3])),
            Lost(3, LossKind::PowerLoss),
            Says(3, 1, loaded(1)),
            Says(102, 0, registered(registers, 1000)),
            Says(102, 0, eligible(changed(Some(2), 1, 4, &[2]), &[3])),
        ]);
        fired(&observe(ctx(), &story).finish(&EndState::default())).contains(&"eligible-leaders")
    };
    assert_eq!([1, 3].map(fails), [false, true]);
}

#[test]
fn a_restarted_leader_does_not_take_back_what_its_epoch_has_committed() {
    use ReplicaRole::Leader;
    let failed = |unclean_election| {
        let story = [
            Says(101, 0, changed(Some(1), 0, 0, &[1])),
            Says(1, 0, leads(0, 0, &[1])),
            Says(1, 0, appended(data(), 0, 0, 0, Leader)),
            Says(2, 0, appended(data(), 0, 0, 0, ReplicaRole::Follower)),
            Says(1, 0, appended(data(), 1, 0, 0, Leader)),
            Says(1, 0, watermark(data(), 0, 2, 2, Leader)),
            Down(1),
            // Apache Kafka takes its former role before it registers.
            Says(1, 1, watermark(data(), 0, 1, 2, Leader)),
            Says(101, 0, changed(Some(2), 1, 1, &[2])),
            Says(2, 0, leads(1, 1, &[2])),
            Says(2, 0, appended(data(), 1, 1, 0, Leader)),
            Says(2, 0, watermark(data(), 1, 2, 2, Leader)),
        ];
        let mut ctx = ctx();
        ctx.defaults = PartitionRules { unclean_election, min_isr: 1, ..ctx.defaults };
        let results = observe(ctx, &story).finish(&EndState::default());
        ["leader-completeness", "log-matching"].map(|check| fired(&results).contains(&check))
    };
    assert_eq!((failed(true), failed(false)[0]), ([false; 2], true));
}

#[test]
fn a_restarted_voter_of_apache_kafka_may_resume_only_its_own_candidacy() {
    let fails = |is_apache: bool, resumed| {
        let stands = |epoch| broker_types::observation::QuorumCandidate { epoch: LeaderEpoch(epoch) }.into();
        let story = [
            Says(102, 0, asks(1)),
            Says(102, 0, stands(2)),
            Says(102, 0, asks(2)),
            Down(102),
            Says(102, 1, stands(resumed)),
        ];
        let rules_off = is_apache.then_some(checker::Rule::CandidateAsksAgainAfterRestart).into_iter().collect();
        fired(&observe(Context { rules_off, ..ctx() }, &story).finish(&EndState::default())).contains(&"quorum-roles")
    };
    assert_eq!([fails(true, 2), fails(true, 4), fails(false, 2)], [false, true, true]);
}
