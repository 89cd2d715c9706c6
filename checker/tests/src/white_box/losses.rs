//! Power losses, unclean elections, and the limits of what the checker remembers.

use super::*;
use broker_types::observation::Appended;

/// Nodes lose power at once, and committed records are lost.
fn power_loss_of_all(nodes: &[i32]) -> Vec<Event> {
    let mut story = story();
    story.extend(nodes.iter().map(|node| Lost(*node, LossKind::PowerLoss)));
    story.extend([
        Says(102, 0, changed(None, 2, 3, &[2, 3, 1])),
        Says(102, 0, changed(Some(3), 3, 4, &[2, 3])),
        Says(3, 1, loaded(1)),
        Says(3, 1, leads(3, 1, &[2, 3])),
        Says(3, 1, appended(data(), 1, 3, 40, ReplicaRole::Leader)),
        Says(3, 1, watermark(data(), 3, 2, 2, ReplicaRole::Leader)),
    ]);
    story
}

#[test]
fn a_power_loss_of_the_whole_isr_is_beyond_the_budget() {
    let results = observe(ctx(), &power_loss_of_all(&[1, 2, 3])).finish(&EndState::default());
    assert_eq!(fired(&results), Vec::<&str>::new(), "{}", evidence(&results));
    let completeness =
        results.iter().find(|result| result.id == "leader-completeness").expect("every check has a result");
    assert_eq!(completeness.allowed, [("loss-beyond-budget".to_owned(), 1)].into());
    let excuses = &observe(ctx(), &power_loss_of_all(&[1, 2, 3])).excuses()[&data()];
    assert!(excuses.iter().any(|excuse| excuse.kind == ExcuseKind::LossBeyondBudget), "{excuses:?}");
}

#[test]
fn a_follower_of_a_former_leader_may_still_have_what_was_given_up() {
    use ReplicaRole::Follower;
    let fires = |more: &[Event]| {
        let story = [&power_loss_of_all(&[2, 3])[..], more].concat();
        fired(&observe(ctx(), &story).finish(&EndState::default())).contains(&"log-matching")
    };
    assert!(!fires(&[Says(1, 1, watermark(data(), 1, 4, 4, Follower))]));
    let joins = [Says(1, 1, follows(3, 3)), Says(1, 1, watermark(data(), 3, 2, 4, Follower))];
    assert!(fires(&joins), "it must truncate its log first");
    let first_round = [
        Says(1, 1, watermark(data(), 1, 4, 4, Follower)),
        Says(1, 1, follows(3, 3)),
        Says(1, 1, truncated(data(), 4, 2)),
        Says(1, 1, watermark(data(), 3, 2, 2, Follower)),
    ];
    assert!(!fires(&first_round), "the next round removes the rest");
}

#[test]
fn a_former_leader_may_propose_a_replica_that_has_lost_records_since() {
    let mut unclean = ctx();
    unclean.defaults = PartitionRules { unclean_election: true, min_isr: 1, ..unclean.defaults };
    let fires = |election: &[Event]| {
        let mut story = story();
        story.extend([Says(102, 0, changed(Some(2), 1, 3, &[2])), Says(2, 0, isr_committed(3, &[2]))]);
        story.push(Says(3, 0, truncated(data(), 5, 2)));
        story.extend_from_slice(election);
        story.push(Says(2, 0, proposes(1, 3, &[2, 3])));
        fired(&observe(unclean.clone(), &story).finish(&EndState::default())).contains(&"isr-complete")
    };
    assert!(fires(&[]), "broker 3 lacks committed records");
    let election = [Says(102, 0, changed(Some(3), 2, 4, &[3])), Says(3, 0, leads(2, 2, &[3]))];
    assert!(!fires(&election), "broker 3 leads without them, and broker 2 does not know");
}

#[test]
fn a_power_loss_of_one_member_excuses_nothing() {
    assert_eq!(
        fired(&observe(ctx(), &power_loss_of_all(&[3])).finish(&EndState::default())),
        ["leader-completeness", "high-watermark"]
    );
}

#[test]
fn the_power_loss_of_a_follower_loses_nothing() {
    let mut story = story();
    story.extend([
        Lost(3, LossKind::PowerLoss),
        Says(102, 0, changed(Some(2), 1, 3, &[2, 1])),
        Says(3, 1, loaded(5)),
        Says(102, 0, changed(Some(2), 1, 4, &[2, 1, 3])),
    ]);
    let mut lone = ctx();
    lone.defaults.min_isr = 1;
    assert_eq!(losses(lone, &story), losses(ctx(), &super::story()));
}

/// Broker 2 leads and writes offset 5, but crashes before it reports that. As leader again, it continues with sequence
/// number 6.
fn unreported(then: &[Event]) -> Vec<Event> {
    let mut story = story();
    story.extend([
        Down(2),
        Says(102, 0, changed(None, 2, 3, &[2])),
        Says(102, 0, changed(Some(2), 3, 4, &[2])),
        Says(2, 1, loaded(6)),
        Says(2, 1, leads(3, 6, &[2])),
    ]);
    story.extend_from_slice(then);
    story
}

#[test]
fn an_unreported_batch_is_not_a_gap_in_its_producers_sequence() {
    let goes_on = |node: i32, start: u32| Says(node, start, appended(data(), 6, 3, 31, ReplicaRole::Leader));
    let fires = |story: &[Event]| fired(&judge(story)).contains(&"producer-sequence");
    assert!(!fires(&unreported(&[goes_on(2, 1)])), "the content of offset 5 is unknown");
    // A follower reports it when it copies it, and leads then.
    let copied = Says(3, 0, appended(data(), 5, 1, 30, ReplicaRole::Follower));
    let leads_now = Says(3, 0, leads(3, 6, &[3]));
    assert!(!fires(&unreported(&[copied, leads_now.clone(), goes_on(3, 0)])));
    // If the copied batch is from another producer, sequence number 5 is missing.
    let mut other = appended(data(), 5, 1, 30, ReplicaRole::Follower);
    if let Observation::Appended(Appended { producer, .. }) = &mut other {
        *producer = Some(stamp(9, 0, Some(0)));
    }
    assert!(fires(&unreported(&[Says(3, 0, other), leads_now, goes_on(3, 0)])));
}

#[test]
fn a_leader_may_accept_a_retry_after_it_has_forgotten_the_producer() {
    let story: Vec<Event> = [story(), vec![stamped(8, stamp(50, 0, Some(3)), false)]].concat();
    let fires = |limit_ms: u64| {
        let ctx = Context { producer_expiration_ms: Some(limit_ms), ..ctx() };
        fired(&observe(ctx, &story).finish(&disk())).contains(&"producer-sequence")
    };
    assert!(fires(1_000_000), "the producer was active a moment ago");
    assert!(!fires(10), "every event takes 50 ms");
}

#[test]
fn records_that_are_flushed_before_the_acknowledgement_survive_any_power_loss() {
    let mut flushed = ctx();
    flushed.defaults.flush_before_ack = true;
    let results = observe(flushed, &power_loss_of_all(&[1, 2, 3])).finish(&EndState::default());
    assert_eq!(fired(&results), ["leader-completeness", "committed-truncated"]);
}

#[test]
fn an_unclean_election_is_an_excuse_where_it_is_enabled() {
    let mut story = story();
    story.extend([
        Says(102, 0, changed(Some(2), 1, 3, &[2])),
        Down(2),
        Says(102, 0, changed(Some(1), 2, 4, &[1])),
        Says(1, 1, truncated(data(), 4, 3)),
        Says(1, 1, leads(2, 3, &[1])),
    ]);
    let mut unclean = ctx();
    unclean.defaults.unclean_election = true;
    let results = observe(unclean, &story).finish(&EndState::default());
    assert_eq!(fired(&results), Vec::<&str>::new(), "{}", evidence(&results));
    for check in ["clean-election", "leader-completeness"] {
        let result = results.iter().find(|result| result.id == check).expect("every check has a result");
        assert_eq!(result.allowed, [("unclean-election".to_owned(), 1)].into(), "{check}");
    }
    assert_eq!(fired(&judge(&story)), ["leader-completeness", "committed-truncated", "clean-election"]);
}

#[test]
fn a_deposed_leader_can_lead_again_with_the_batches_that_it_appended_meanwhile() {
    use ReplicaRole::Leader;
    let mut unclean = ctx();
    unclean.defaults = PartitionRules { unclean_election: true, min_isr: 1, ..unclean.defaults };
    let fires = |last_sequence: i32| {
        let mut last = appended(data(), 8, 3, 34, Leader);
        if let Observation::Appended(Appended { producer, .. }) = &mut last {
            *producer = Some(stamp(7, 0, Some(last_sequence)));
        }
        let mut story = story();
        // Broker 3 takes over, and broker 2 does not know.
        story.extend([
            Says(102, 0, changed(Some(3), 2, 3, &[3])),
            Says(3, 0, leads(2, 5, &[3])),
            Says(3, 0, appended(data(), 5, 2, 30, Leader)),
            Says(2, 0, appended(data(), 5, 1, 31, Leader)),
            Says(2, 0, appended(data(), 6, 1, 32, Leader)),
            Down(3),
            Says(102, 0, changed(Some(2), 3, 4, &[2])),
            Says(2, 0, leads(3, 7, &[2])),
            Says(2, 0, appended(data(), 7, 3, 33, Leader)),
            Says(2, 0, last),
        ]);
        fired(&observe(unclean.clone(), &story).finish(&EndState::default())).contains(&"producer-sequence")
    };
    assert!(!fires(8));
    assert!(fires(9), "sequence number 8 is missing");
}

#[test]
fn a_leader_that_begins_after_its_successor_may_differ_from_it_only_after_an_unclean_election() {
    use ReplicaRole::Leader;
    let fires = |isr: &[i32]| {
        let mut unclean = ctx();
        unclean.defaults = PartitionRules { unclean_election: true, min_isr: 1, ..unclean.defaults };
        let mut story = story();
        story.extend([
            Says(102, 0, changed(Some(3), 2, 3, isr)),
            Says(102, 0, changed(Some(2), 3, 4, &[2])),
            Says(2, 0, leads(3, 5, &[2])),
            Says(3, 0, leads(2, 5, &[3])),
            Says(3, 0, appended(data(), 5, 2, 30, Leader)),
            Says(3, 0, watermark(data(), 2, 6, 6, Leader)),
            Says(2, 0, appended(data(), 5, 3, 31, Leader)),
            Says(2, 0, watermark(data(), 3, 6, 6, Leader)),
        ]);
        fired(&observe(unclean, &story).finish(&EndState::default())).contains(&"log-matching")
    };
    assert!(!fires(&[3]));
    assert!(fires(&[3, 2]), "broker 2 came from the ISR");
}

#[test]
fn with_more_batches_than_it_may_remember_a_check_is_unknown() {
    let small = Context { max_batches: 3, ..ctx() };
    let results = observe(small, &story()).finish(&EndState::default());
    let matching = results.iter().find(|result| result.id == "log-matching").expect("every check has a result");
    assert_eq!(matching.outcome, CheckOutcome::Unknown);
}

#[test]
fn the_disks_at_the_end_have_the_reported_batches() {
    let end = |crc: u32| {
        let mut end = disk();
        end.partitions[0].replicas[0].batches[0].crc = crc;
        end
    };
    assert_eq!(fired(&observe(ctx(), &story()).finish(&end(20))), Vec::<&str>::new());
    assert_eq!(fired(&observe(ctx(), &story()).finish(&end(77))), ["log-matching"]);
}

#[test]
fn the_last_leader_may_return_without_records_only_if_no_replica_is_eligible() {
    let fires = |elr: &[i32], is_clean: bool| {
        let mut story = story();
        story.extend([
            eligible_leaders(),
            Says(102, 0, changed(Some(2), 1, 3, &[2, 3])),
            Says(102, 0, eligible(changed(Some(2), 1, 4, &[2]), &[3])),
            Lost(2, LossKind::PowerLoss),
            Says(102, 0, eligible(changed(None, 2, 5, &[]), &[2, 3])),
        ]);
        let mut judge = observe(ctx(), &story);
        judge.node_started(NodeId(3), is_clean);
        let facts =
            [eligible(changed(None, 2, 6, &[]), elr), loaded(1), changed(Some(2), 3, 7, &[2]), leads(3, 1, &[2])];
        facts.iter().for_each(|fact| judge.observe(SimTime(9_000_000_000), NodeId(2), 1, fact));
        fired(&judge.finish(&EndState::default())).join(" ")
    };
    assert_eq!(fires(&[], false), "");
    assert_eq!(fires(&[], true), "eligible-leaders", "broker 3 shut down cleanly");
    assert_eq!(fires(&[3], true), "leader-completeness clean-election");
    assert_eq!(fires(&[2, 3], false), "leader-completeness eligible-leaders");
}

#[test]
fn a_clean_broker_stays_eligible_unless_the_controller_has_cleared_that_partition() {
    let fires = |cleared| {
        let mut story = story();
        story.extend([
            eligible_leaders(),
            Says(102, 0, changed(Some(2), 1, 3, &[2, 3])),
            Says(102, 0, eligible(changed(Some(2), 1, 4, &[2]), &[3])),
        ]);
        let mut judge = observe(ctx(), &story);
        judge.node_started(NodeId(3), true);
        judge.eligible_leaders_cleared(cleared);
        judge.observe(SimTime(9_000_000_000), NodeId(102), 0, &changed(Some(2), 1, 5, &[2]));
        fired(&judge.finish(&EndState::default())).contains(&"eligible-leaders")
    };
    assert_eq!([data(), broker_types::TopicIdPartition::METADATA].map(fires), [false, true]);
}

#[test]
fn only_a_registration_of_a_former_process_ends_the_eligibility_of_a_clean_broker() {
    use broker_types::observation::{BrokerRegistered, QuorumFollower};
    let fires = |has_found_controller: bool, registers: i32| {
        let mut story = story();
        story.extend([
            eligible_leaders(),
            Says(102, 0, changed(Some(2), 1, 3, &[2, 3])),
            Says(102, 0, eligible(changed(Some(2), 1, 4, &[2]), &[3])),
        ]);
        let (mut judge, at) = (observe(ctx(), &story), SimTime(9_000_000_000));
        judge.node_started(NodeId(3), true);
        if has_found_controller {
            judge.observe(at, NodeId(3), 2, &QuorumFollower { epoch: LeaderEpoch(1), leader: NodeId(102) }.into());
        }
        judge.observe(at, NodeId(102), 0, &changed(Some(2), 1, 5, &[2]));
        let (broker, broker_epoch) = (NodeId(registers), broker_types::BrokerEpoch(1_000));
        judge.observe(at, NodeId(102), 0, &BrokerRegistered { broker, broker_epoch }.into());
        fired(&judge.finish(&EndState::default())).contains(&"eligible-leaders")
    };
    assert!(!fires(false, 3));
    assert!(fires(true, 3), "the registration may be that of the clean process");
    assert!(fires(false, 1), "another broker registered");
}

#[test]
fn a_crash_during_a_truncation_can_bring_back_the_records() {
    let mut unclean = ctx();
    unclean.defaults = PartitionRules { unclean_election: true, min_isr: 1, ..unclean.defaults };
    let lost = |last_epoch: i32| {
        let mut opened = loaded(3);
        if let Observation::LogLoaded(fact) = &mut opened {
            fact.last_epoch = Some(LeaderEpoch(last_epoch));
        }
        let mut story = story();
        let truncation = story.iter().position(|event| *event == Says(1, 1, truncated(data(), 3, 2))).expect("a step");
        story.truncate(truncation + 1);
        story.extend([Down(1), Says(1, 2, opened), Says(102, 0, changed(Some(1), 2, 2, &[1]))]);
        story.push(Says(1, 2, leads(2, 3, &[1])));
        losses(unclean.clone(), &story).iter().any(|loss| loss.starts_with("unclean-election"))
    };
    assert!(lost(0), "broker 1 has its old record at offset 2");
    assert!(!lost(1), "broker 1 has copied the committed record, but not reported it");
}

#[test]
fn an_older_epoch_may_follow_a_truncation_only_if_it_has_emptied_the_log() {
    use broker_types::observation::LogStart;
    let fires = |log_start: i64| {
        let copies = |base, epoch| Says(1, 0, appended(data(), base, epoch, 7, ReplicaRole::Follower));
        let story = [
            copies(0, 8),
            copies(1, 8),
            Says(1, 0, LogStart { partition: data(), log_start: Offset(log_start) }.into()),
            Says(1, 0, truncated(data(), 2, 1)),
            copies(1, 6),
        ];
        fired(&observe(ctx(), &story).finish(&EndState::default())).contains(&"log-matching")
    };
    assert_eq!([2, 0].map(fires), [false, true]);
}
