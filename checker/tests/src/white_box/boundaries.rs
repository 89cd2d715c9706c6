//! Stories that are barely legal, and the smallest changes that make them illegal.

use super::coordinator_logs::{Log, fact_in};
use super::*;
use broker_types::observation::{Cleaned, LogLoaded, SegmentsDeleted};

/// How a ledger stores the end of a loss that has not ended.
const NEVER: SimTime = SimTime(1 << 53);

/// Returns the violated checks when `more` follows the story.
fn after(more: &[Event]) -> Vec<String> {
    let events: Vec<Event> = story().into_iter().chain(more.iter().cloned()).collect();
    fired(&judge(&events)).into_iter().map(str::to_owned).collect()
}

/// Lets some time pass, in which a controller removes fenced brokers from ISRs.
fn a_moment() -> [Event; 3] {
    [7, 8, 9].map(|broker| Says(102, 0, registered(broker, 20 + i64::from(broker))))
}

#[test]
fn a_fenced_broker_may_stay_in_the_isr_as_its_last_member() {
    let fenced_with = |isr: &[i32]| {
        let events = [Says(102, 0, changed(Some(2), 1, 3, isr)), Says(102, 0, fenced(2, 2))];
        after(&[&events[..], &a_moment()].concat())
    };
    assert_eq!(fenced_with(&[2]), Vec::<String>::new());
    assert_eq!(fenced_with(&[2, 3]), ["isr-unfenced"]);
}

#[test]
fn a_controller_that_is_active_again_continues_from_another_ones_changes() {
    let another = Says(103, 0, changed(Some(2), 1, 3, &[2, 1]));
    let again = |partition_epoch: i32| Says(102, 0, changed(Some(2), 1, partition_epoch, &[2]));
    assert_eq!(after(&[another.clone(), again(4)]), Vec::<String>::new());
    assert_eq!(after(&[another, again(5)]), ["registration-epochs"]);
}

#[test]
fn a_paused_controller_may_commit_late_but_not_less_than_earlier_ones() {
    use ReplicaRole::{Follower, Leader};
    let says = |node: i32, incarnation: u32, facts: &[Observation]| {
        facts.iter().map(|fact| Says(node, incarnation, fact.clone())).collect::<Vec<_>>()
    };
    // 101 is elected in epoch 3. Before it commits offset 4, it is paused, and 102 is elected in epoch 4 and commits offset 5.
    let elections = [
        says(101, 1, &[appended(META, 3, 2, 14, Follower), asks(2), epoch(3), votes(3, 101), stands(3)]),
        says(102, 0, &[epoch(3), votes(3, 101), names(3, 101)]),
        says(101, 1, &[wins(3, 4), appended(META, 4, 3, 15, Leader)]),
        says(102, 0, &[appended(META, 4, 3, 15, Follower), asks(3), epoch(4), votes(4, 102), stands(4)]),
        says(103, 0, &[epoch(4), votes(4, 102), names(4, 102)]),
        says(102, 0, &[wins(4, 5), appended(META, 5, 4, 16, Leader)]),
        says(103, 0, &[appended(META, 4, 3, 15, Follower), appended(META, 5, 4, 16, Follower)]),
        says(102, 0, &[watermark(META, 4, 6, 6, Leader)]),
    ]
    .concat();
    let commits = |to: i64| after(&[&elections[..], &[Says(101, 1, watermark(META, 3, to, 5, Leader))]].concat());
    assert_eq!(commits(5), Vec::<String>::new());
    // The leader of epoch 2 had committed up to 4.
    assert_eq!(commits(3), ["quorum-high-watermark"]);
}

fn deleted(from: i64, until: i64, active: i64) -> Event {
    let (from, until, active) = (Offset(from), Offset(until), Offset(active));
    Says(2, 0, Observation::SegmentsDeleted(SegmentsDeleted { partition: partition(1), from, until, active }))
}

#[test]
fn segments_are_deleted_in_order_up_to_the_active_one_and_the_high_watermark() {
    let cleaned = Says(
        2,
        0,
        Observation::Cleaned(Cleaned {
            partition: partition(1),
            until: Offset(6),
            active: Offset(6),
            from: Offset::ZERO,
            decided: Default::default(),
        }),
    );
    // The story deleted offsets 0 and 1; the high watermark is 6.
    assert_eq!(after(&[deleted(2, 5, 5), deleted(5, 6, 7), cleaned]), Vec::<String>::new());
    assert_eq!(after(&[deleted(3, 5, 5)]), ["deleted-segments"], "offset 2 is left");
    assert_eq!(after(&[deleted(2, 2, 5)]), ["deleted-segments"], "nothing is deleted");
}

fn opened(node: i32, [log_start, log_end, high_watermark]: [i64; 3]) -> Event {
    let [log_start, log_end, high_watermark] = [log_start, log_end, high_watermark].map(Offset);
    let truncated_bytes = 0;
    let fact = Observation::LogLoaded(LogLoaded {
        partition: data(),
        log_start,
        log_end,
        high_watermark,
        truncated_bytes,
        last_epoch: None,
    });
    Says(node, 1, fact)
}

#[test]
fn a_log_may_start_at_its_end_but_not_after_it() {
    assert_eq!(after(&[Down(3), opened(3, [5, 5, 5])]), Vec::<String>::new());
    assert_eq!(after(&[Down(3), opened(3, [6, 5, 5])]), ["recovered-log"]);
    // After a power loss the log may be shorter, and after a wipe empty.
    assert_eq!(after(&[Lost(3, LossKind::PowerLoss), opened(3, [0, 4, 4])]), Vec::<String>::new());
    assert_eq!(after(&[Lost(3, LossKind::DiskWipe), opened(3, [0, 0, 0])]), Vec::<String>::new());
}

#[test]
fn the_wipe_of_one_directory_excuses_no_log_in_another() {
    assert_eq!(after(&[Event::Wiped(3, data()), opened(3, [0, 0, 0])]), Vec::<String>::new());
    assert!(after(&[Event::Wiped(3, META), opened(3, [0, 0, 0])]).contains(&"recovered-log".to_owned()));
}

#[test]
fn a_wiped_node_may_forget_a_vote_for_itself_unless_it_has_won() {
    let again = |node, in_epoch, loss| [Lost(node, loss), Says(node, 1, votes(in_epoch, 101))];
    let stood = [Says(103, 0, epoch(3)), Says(103, 0, votes(3, 103))];
    assert_eq!(after(&[&stood[..], &again(103, 3, LossKind::DiskWipe)].concat()), Vec::<String>::new());
    assert_eq!(after(&[&stood[..], &again(103, 3, LossKind::PowerLoss)].concat()), ["quorum-vote"]);
    assert_eq!(after(&again(102, 2, LossKind::DiskWipe)), ["quorum-vote"]);
}

#[test]
fn a_wiped_node_may_forget_its_epoch_but_not_vote_again() {
    let again = [Says(103, 1, epoch(1)), Says(103, 1, votes(2, 101))];
    assert_eq!(after(&[&[Down(103)], &again[..]].concat()), ["quorum-vote", "quorum-epoch-monotone"]);
    let wiped = Lost(103, LossKind::DiskWipe);
    assert_eq!(after(&[&[wiped], &again[..]].concat()), ["quorum-vote"]);
    // The wipe of another node and a power loss do not allow that.
    assert_eq!(after(&[&[Lost(102, LossKind::DiskWipe)], &again[..]].concat()).len(), 2);
    assert_eq!(after(&[&[Lost(103, LossKind::PowerLoss)], &again[..]].concat()).len(), 2);
}

/// 101 is elected by `votes_and_holders` of `voters`, and commits a record that as many have.
fn elected(voters: i32, votes_and_holders: i32) -> Vec<String> {
    use ReplicaRole::{Follower, Leader};
    let mut story: Vec<Event> = Vec::new();
    if voters > 1 {
        story.push(Says(101, 0, asks(0)));
    }
    let all = 101..101 + votes_and_holders;
    story.extend(all.clone().flat_map(|node| [Says(node, 0, epoch(1)), Says(node, 0, votes(1, 101))]));
    story.extend([Says(101, 0, stands(1)), Says(101, 0, wins(1, 0))]);
    let role = |node: i32| if node == 101 { Leader } else { Follower };
    story.extend(all.map(|node| Says(node, 0, appended(META, 0, 1, 10, role(node)))));
    story.push(Says(101, 0, watermark(META, 1, 1, 1, Leader)));
    let ctx = Context { voters: (101..101 + voters).map(NodeId).collect(), ..ctx() };
    fired(&observe(ctx, &story).finish(&EndState::default())).into_iter().map(str::to_owned).collect()
}

#[test]
fn committed_metadata_is_on_the_disks_of_a_majority() {
    use ReplicaRole::{Follower, Leader};
    let commits = |ends: [i64; 3]| {
        let mut more =
            vec![Says(102, 0, appended(META, 4, 2, 15, Leader)), Says(103, 0, appended(META, 4, 2, 15, Follower))];
        more.extend((101..).zip(ends).map(|(voter, end)| Safe(voter, end)));
        more.push(Says(102, 0, watermark(META, 2, 5, 5, Leader)));
        after(&more)
    };
    assert_eq!(commits([0, 5, 5]), Vec::<String>::new());
    assert_eq!(commits([0, 5, 4]), ["quorum-high-watermark"], "103 has offset 4 only in its page cache");
}

#[test]
fn a_majority_is_more_than_half_of_the_voters() {
    for (voters, enough) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3)] {
        assert_eq!(elected(voters, enough), Vec::<String>::new(), "{enough} of {voters}");
        if enough > 1 {
            let both = ["quorum-high-watermark", "quorum-roles"];
            assert_eq!(elected(voters, enough - 1), both, "{} of {voters}", enough - 1);
        }
    }
    assert_eq!(elected(0, 1), ["quorum-roles"; 0], "the voters are unknown");
}

#[test]
fn a_loss_is_listed_only_if_the_last_candidate_leads_without_records() {
    let after_election = |lossy: i32, isr: &[i32], end: i64| {
        let mut events = story();
        events.extend([
            Lost(lossy, LossKind::PowerLoss),
            Down(2),
            Says(102, 0, changed(Some(2), 2, 3, isr)),
            Says(2, 1, loaded(end)),
            Says(2, 1, leads(2, end, isr)),
        ]);
        let fails = fired(&judge(&events)).contains(&"leader-completeness");
        (losses(ctx(), &events).into_iter().find(|loss| loss.starts_with("loss-beyond-budget")), fails)
    };
    let listed = "loss-beyond-budget: broker-2 became leader of orders-0 without offsets 1 to 3";
    assert_eq!(after_election(2, &[2], 1), (Some(listed.to_owned()), false));
    assert_eq!(after_election(2, &[2], 5), (None, false), "nothing was lost");
    assert_eq!(after_election(3, &[2], 1), (None, true), "another broker lost power");
    assert_eq!(after_election(2, &[2, 3], 1), (None, true), "broker 3 has the records");
}

#[test]
fn a_leader_that_was_deposed_before_it_started_is_stale_until_it_learns_of_it() {
    let is_stale = |events: &[Event]| {
        let ledger = observe(ctx(), events).ledger();
        ledger.iter().any(|entry| entry.reason == checker::Reason::StaleLeader && entry.until == NEVER)
    };
    let mut events = story();
    events.extend([
        Says(102, 0, changed(Some(3), 2, 3, &[2, 3, 1])),
        Says(102, 0, changed(Some(2), 3, 4, &[2, 3, 1])),
        Says(2, 0, leads(3, 5, &[2, 3, 1])),
    ]);
    assert!(!is_stale(&events));
    events.push(Says(3, 0, leads(2, 5, &[2, 3, 1])));
    assert!(is_stale(&events));
    events.push(Says(3, 0, follows(3, 2)));
    assert!(!is_stale(&events));
}

#[test]
fn a_leader_that_starts_late_need_not_have_what_its_successor_committed() {
    use ReplicaRole::Leader;
    let fires = |committed_before: bool| {
        let mut events = story();
        // Offset 4 is on brokers 2 and 3. Broker 1 is elected without it, and stands still.
        events.extend(committed_before.then(|| Says(2, 0, watermark(data(), 1, 5, 5, Leader))));
        events.extend([
            Says(102, 0, changed(Some(1), 2, 3, &[1, 3, 2])),
            Says(102, 0, changed(Some(3), 3, 4, &[3, 2])),
            Says(3, 0, leads(3, 5, &[3, 2])),
            Says(3, 0, watermark(data(), 3, 5, 5, Leader)),
            Says(1, 1, leads(2, 4, &[1, 3, 2])),
        ]);
        fired(&judge(&events)).contains(&"leader-completeness")
    };
    assert!(!fires(false), "broker 3 committed offset 4 in epoch 3");
    assert!(fires(true), "broker 2 had committed it before");
}

#[test]
fn an_empty_truncation_removes_nothing() {
    let mut events = story();
    replace(&mut events, &Says(3, 0, truncated(data(), 3, 2)), &[Says(3, 0, truncated(data(), 3, 3))]);
    replace(&mut events, &Says(3, 0, appended(data(), 2, 1, 24, ReplicaRole::Follower)), &[]);
    assert!(fired(&judge(&events)).contains(&"high-watermark"), "it has another record at offset 2");
}

#[test]
fn a_replica_that_left_the_isr_does_not_hold_back_the_high_watermark() {
    let shrinks = |isr: &[i32]| [Says(102, 0, changed(Some(2), 1, 3, isr)), Says(2, 0, isr_committed(3, isr))];
    let moves = |to: i64| Says(2, 0, watermark(data(), 1, to, 5, ReplicaRole::Leader));
    // Broker 1 has no offset 4.
    assert_eq!(after(&[&shrinks(&[2, 3])[..], &[moves(5)]].concat()), Vec::<String>::new());
    assert_eq!(after(&[&shrinks(&[2, 1])[..], &[moves(5)]].concat()), ["high-watermark"]);
    // With too small an ISR, the high watermark may stay, but not advance.
    assert_eq!(after(&[&shrinks(&[2])[..], &[moves(4)]].concat()), Vec::<String>::new());
    assert_eq!(after(&[&shrinks(&[2])[..], &[moves(5)]].concat()), ["high-watermark"]);
}

#[test]
fn the_newest_leader_commits_records_while_a_loss_is_excused() {
    let lossy = [1, 3].map(|node| Lost(node, LossKind::SyncError));
    let commits = Says(2, 0, watermark(data(), 1, 5, 5, ReplicaRole::Leader));
    let whole_again = Says(102, 0, changed(Some(2), 1, 3, &[2]));
    let cut = [Down(2), opened(2, [0, 4, 4])];
    let events = [&lossy[..], &[commits, whole_again.clone()], &cut].concat();
    assert_eq!(after(&events), ["committed-truncated", "recovered-log"]);
    assert_eq!(after(&[&lossy[..], &[whole_again], &cut].concat()), ["recovered-log"], "it was not committed");
}

#[test]
fn a_deleted_group_may_start_again_with_its_name() {
    let begins = [group("billing", 1, GroupState::Assigning), member("c", 1, [&[0, 1], &[], &[0, 1]])];
    assert_eq!(after(&begins), ["group-epoch-monotone", "single-owner"]);
    assert_eq!(after(&[&[group("billing", 3, GroupState::Dead)], &begins[..]].concat()), Vec::<String>::new());
}

#[test]
fn the_states_of_transactions_follow_kafkas_rules() {
    use TransactionState::{
        CompleteAbort, CompleteCommit, Dead, Empty, Ongoing, PrepareAbort, PrepareCommit, PrepareEpochFence,
    };
    let all = [Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit, CompleteAbort, PrepareEpochFence, Dead];
    let next = |state: TransactionState| -> &[TransactionState] {
        match state {
            Empty | CompleteCommit | CompleteAbort => &[Empty, Ongoing, PrepareAbort, Dead],
            Ongoing => &[Ongoing, PrepareCommit, PrepareAbort, PrepareEpochFence],
            PrepareCommit => &[CompleteCommit],
            PrepareAbort => &[CompleteAbort],
            PrepareEpochFence => &[PrepareAbort],
            Dead => &[],
        }
    };
    let report = |state: TransactionState| transaction("refund", 60, 0, state, &[]);
    for (old, new) in all.into_iter().flat_map(|old| all.map(|new| (old, new))) {
        let refused = !next(old).contains(&new);
        let fires = |events: &[Event]| after(events).contains(&"transaction-state".to_owned());
        assert_eq!(fires(&[report(old), report(new)]), refused, "from {old:?} to {new:?}");
        // The next coordinator continues from the state that it has loaded. An expired id is not loaded.
        let mut log = Log::new(CoordinatorKind::Transaction);
        log.commits(2, fact_in(2, report(old)));
        log.takes_over(3, (2, 1), Vec::from_iter((old != Dead).then(|| fact_in(3, report(old)))).as_slice());
        log.commits(3, fact_in(3, report(new)));
        assert_eq!(!log.fired().is_empty(), refused, "from {old:?} to {new:?} with another coordinator");
    }
}

#[test]
fn a_late_report_of_a_completed_transaction_is_not_compared_with_the_markers() {
    // By then, the partitions may have the markers of a later transaction.
    let lacks_marker = |has_successor: bool| {
        let successor = has_successor.then(|| Says(1, 1, coordinates(CoordinatorKind::Transaction, 7)));
        let aborted = transaction("refund", 60, 0, TransactionState::CompleteAbort, &[0]);
        after(&successor.into_iter().chain([aborted]).collect::<Vec<_>>()).contains(&"transaction-markers".to_owned())
    };
    assert_eq!([true, false].map(lacks_marker), [false, true]);
}

#[test]
fn a_large_response_gets_the_time_for_its_bytes_and_no_more() {
    let is_late =
        |ms: u64| after(&[Event::Waits(10), Event::Fetched(ms, 1 << 20)]).contains(&"answer-in-time".to_owned());
    assert_eq!([6400, 6600].map(is_late), [false, true]);
}
