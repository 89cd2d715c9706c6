//! How long a leader may take to commit a record while faults last.

use super::*;
use ReplicaRole::{Follower, Leader};
use broker_types::observation::{ReplicaFrozen, ReplicaPlaced};
use checker::Conditions;

/// A cluster of brokers 1 to 3 and controllers 101 to 103. Broker 1 leads a partition, and all brokers are in its ISR.
pub(super) struct Cluster(pub(super) WhiteBox);

impl Cluster {
    pub(super) fn new(ctx: Context) -> Self {
        let mut cluster = Cluster(WhiteBox::new(ctx));
        cluster.says(0, 101, changed(Some(1), 0, 0, &[1, 2, 3]));
        for broker in 1..=3 {
            cluster.says(0, broker, loaded(0));
        }
        cluster.says(0, 1, leads(0, 0, &[1, 2, 3]));
        cluster
    }

    pub(super) fn says(&mut self, seconds: u64, node: i32, fact: Observation) {
        self.0.observe(SimTime(seconds * 1_000_000_000), NodeId(node), 0, &fact);
    }

    pub(super) fn conditions(&mut self, seconds: u64, conditions: &Conditions) {
        self.0.conditions_changed(SimTime(seconds * 1_000_000_000), conditions);
    }

    pub(super) fn fired(self) -> Vec<String> {
        let results = self.0.finish(&EndState::default());
        fired(&results).into_iter().map(str::to_owned).collect()
    }
}

/// Whether the leader may take `seconds` to commit a record. It appends the record 10 s after the conditions begin.
fn may_take(ctx: Context, seconds: u64, conditions: &Conditions) -> bool {
    let mut cluster = Cluster::new(ctx);
    cluster.conditions(10, conditions);
    cluster.says(20, 1, appended(data(), 0, 0, 20, Leader));
    for follower in 2..=3 {
        cluster.says(20 + seconds, follower, appended(data(), 0, 0, 20, Follower));
    }
    cluster.says(20 + seconds, 1, watermark(data(), 0, 1, 1, Leader));
    match &cluster.fired()[..] {
        [] => true,
        [check] if check == "commit-progress" => false,
        others => panic!("{others:?}"),
    }
}

#[test]
fn overtime_lets_a_slow_commit_pass_but_not_a_stuck_one() {
    let may_take = |seconds| may_take(Context { overtime: Some(10), ..ctx() }, seconds, &Conditions::default());
    assert_eq!([49, 51].map(may_take), [true, false]);
}

fn some(ids: &[i32]) -> BTreeSet<NodeId> {
    nodes(ids).into_iter().collect()
}

fn cut(pairs: &[(i32, i32)]) -> Conditions {
    let cut = pairs.iter().map(|(a, b)| (NodeId(*a), NodeId(*b))).collect();
    Conditions { cut, ..Conditions::default() }
}

/// The limits are those of `ctx()`, in seconds.
#[test]
fn the_limit_depends_on_what_still_works() {
    let down = |ids: &[i32]| Conditions { down: some(ids), ..Conditions::default() };
    let cases: Vec<(&str, Conditions, Option<u64>)> = vec![
        ("everything works", Conditions::default(), Some(5)),
        ("a controller is down", down(&[101]), Some(5)),
        ("a follower is down, and must be fenced", down(&[3]), Some(10)),
        ("a follower is cut off from all nodes", cut(&[(1, 3), (2, 3), (3, 101), (3, 102), (3, 103)]), Some(10)),
        ("a follower is cut off from the leader, but has a session", cut(&[(1, 3)]), Some(30)),
        (
            "a follower loses packets, but its heartbeats may arrive",
            Conditions { leaky: cut(&[(3, 101)]).cut, ..cut(&[(1, 3), (2, 3), (3, 101), (3, 102), (3, 103)]) },
            Some(30),
        ),
        ("a follower has no disk", Conditions { without_disk: some(&[3]), ..Conditions::default() }, Some(30)),
        ("a disk does not sync", Conditions { without_syncs: some(&[1]), ..Conditions::default() }, Some(5)),
        ("the leader is down", down(&[1]), None),
        ("too few members of the ISR work", down(&[2, 3]), None),
        ("a follower must be fenced, but most controllers are down", down(&[3, 101, 102]), None),
        (
            "a follower must be fenced, but the leader does not reach a controller",
            { Conditions { down: some(&[3]), ..cut(&[(1, 102)]) } },
            None,
        ),
    ];
    for (what, conditions, limit) in cases {
        assert!(may_take(ctx(), limit.unwrap_or(1000), &conditions), "{what}");
        assert!(limit.is_none_or(|limit| !may_take(ctx(), limit + 1, &conditions)), "{what}");
    }
}

#[test]
fn a_leader_may_wait_for_a_replica_that_is_about_to_join_the_isr() {
    let late = |fact: Observation| {
        let mut cluster = Cluster::new(ctx());
        cluster.says(10, 101, changed(Some(1), 0, 1, &[1, 2]));
        cluster.says(10, 101, fact);
        cluster.conditions(10, &Conditions { down: some(&[3]), ..Conditions::default() });
        cluster.says(20, 1, appended(data(), 0, 0, 20, Leader));
        cluster.says(28, 1, appended(data(), 1, 0, 21, Leader));
        cluster.fired() == ["commit-progress"]
    };
    assert!(!late(unfenced(3, 3)));
    assert!(late(fenced(3, 3)));
}

#[test]
fn a_disk_must_sync_if_acknowledgements_need_it() {
    let mut ctx = ctx();
    ctx.defaults.flush_before_ack = true;
    assert!(may_take(ctx, 1000, &Conditions { without_syncs: some(&[1]), ..Conditions::default() }));
}

#[test]
fn a_replica_needs_syncs_only_at_the_end_of_its_move() {
    let late = |facts: &[&Observation], without_syncs: &[i32], seconds: u64| {
        let mut cluster = Cluster::new(ctx());
        facts.iter().for_each(|fact| cluster.says(5, 3, (*fact).clone()));
        cluster.conditions(10, &Conditions { without_syncs: some(without_syncs), ..Conditions::default() });
        cluster.says(20, 1, appended(data(), 0, 0, 20, Leader));
        cluster.says(20 + seconds, 1, appended(data(), 1, 0, 21, Leader));
        cluster.fired().contains(&"commit-progress".to_owned())
    };
    let frozen = ReplicaFrozen { partition: data() }.into();
    assert!(!late(&[&frozen], &[3], 30));
    assert!(late(&[&frozen], &[3], 31), "it must leave the ISR");
    assert!(late(&[&frozen], &[2], 6), "its own syncs work");
    assert!(late(&[&frozen, &ReplicaPlaced { partition: data(), directory: 2, has_moved: true }.into()], &[3], 6));
    assert!(late(&[&frozen, &loaded(0)], &[3], 6));
    assert!(late(&[&ReplicaFrozen { partition: partition(2) }.into()], &[3], 6));
}

#[test]
fn nothing_is_late_without_a_limit() {
    assert!(may_take(Context { patience: None, ..ctx() }, 1000, &Conditions::default()));
}

#[test]
fn time_counts_from_the_last_disturbance() {
    let late = |disturb: fn(&mut Cluster)| {
        let mut cluster = Cluster::new(ctx());
        cluster.says(20, 1, appended(data(), 0, 0, 20, Leader));
        disturb(&mut cluster);
        cluster.says(28, 1, appended(data(), 1, 0, 21, Leader));
        cluster.fired().contains(&"commit-progress".to_owned())
    };
    assert!(late(|_| {}));
    assert!(!late(|cluster| cluster.says(24, 102, wins(2, 0))), "a new controller starts new sessions");
    assert!(!late(|cluster| cluster.says(24, 101, changed(Some(1), 0, 1, &[1, 2]))), "the ISR has changed");
    assert!(!late(|cluster| cluster.conditions(24, &Conditions { down: some(&[101]), ..Conditions::default() })));
    let late_after_cut = |from, seconds| {
        let mut cluster = Cluster::new(ctx());
        cluster.conditions(from, &cut(&[(1, 3)]));
        cluster.conditions(20, &Conditions::default());
        cluster.says(20, 1, appended(data(), 0, 0, 20, Leader));
        cluster.says(seconds, 1, appended(data(), 1, 0, 21, Leader));
        cluster.fired().contains(&"commit-progress".to_owned())
    };
    assert!(late_after_cut(18, 38));
    assert!(!late_after_cut(18, 37), "TCP may wait for 12.6 s before it sends a lost packet again");
    assert!(!late_after_cut(5, 38), "after 15 s without a connection, it waits longer");
}

/// Broker 2 learns the high watermark as a follower, after the controller has made it the leader but before it knows that.
#[test]
fn a_new_leader_may_have_learned_its_high_watermark_as_a_follower() {
    let late = |last_fact: Observation| {
        let mut cluster = Cluster::new(ctx());
        for (broker, role) in [(1, Leader), (2, Follower), (3, Follower)] {
            cluster.says(20, broker, appended(data(), 0, 0, 20, role));
        }
        cluster.says(20, 1, watermark(data(), 0, 1, 1, Leader));
        cluster.says(21, 101, changed(Some(2), 1, 1, &[1, 2, 3]));
        cluster.says(22, 2, last_fact);
        cluster.says(23, 2, leads(1, 1, &[1, 2, 3]));
        cluster.says(90, 2, appended(data(), 1, 1, 21, Leader));
        cluster.fired().contains(&"commit-progress".to_owned())
    };
    assert!(!late(watermark(data(), 0, 1, 1, Follower)));
    assert!(late(watermark(data(), 0, 0, 1, Follower)));
}

#[test]
fn a_deleted_partition_commits_nothing() {
    let mut cluster = Cluster::new(ctx());
    cluster.says(20, 1, appended(data(), 0, 0, 20, Leader));
    cluster.says(21, 101, Observation::TopicDeleted(TopicDeleted { topic: data().topic }));
    cluster.says(90, 101, registered(7, 20));
    assert_eq!(cluster.fired(), Vec::<String>::new());
}

/// Broker 2 answers a fetch after 10 s, although the request let it wait for half a second.
#[test]
fn an_answer_is_late_if_the_broker_could_have_given_it() {
    let fired = |conditions: Conditions, until: u64| {
        let mut cluster = Cluster::new(ctx());
        cluster.conditions(10, &conditions);
        cluster.conditions(until, &Conditions::default());
        cluster.0.exchanged(&fetch(SimTime(25_000_000_000), 10_000, 0));
        cluster.fired()
    };
    let down = |id: i32| Conditions { down: some(&[id]), ..Conditions::default() };
    assert_eq!(fired(down(3), 25), ["answer-in-time"], "another broker was down");
    assert_eq!(fired(down(2), 25), Vec::<String>::new());
    assert_eq!(fired(down(2), 23), Vec::<String>::new(), "it had 2 s");
    assert_eq!(fired(down(2), 20), ["answer-in-time"], "it had 5 s");
    assert_eq!(fired(cut(&[(-1, 2)]), 25), Vec::<String>::new());
}

#[test]
fn a_new_process_must_answer_only_the_requests_since_its_start() {
    let is_late = |back: u64| {
        let mut cluster = Cluster::new(ctx());
        cluster.0.node_down(NodeId(2), SimTime(10_000_000_000));
        cluster.conditions(10, &Conditions { down: some(&[2]), ..Conditions::default() });
        cluster.conditions(back, &Conditions::default());
        cluster.0.exchanged(&checker::Exchange { is_answered: false, ..fetch(SimTime(25_000_000_000), 10_000, 0) });
        cluster.fired().contains(&"answer-in-time".to_owned())
    };
    assert_eq!([14, 16].map(is_late), [true, false]);
}

#[test]
fn a_second_power_loss_does_not_blame_the_process_between_the_two() {
    let is_late = |back: u64| {
        let down = Conditions { down: some(&[2]), ..Conditions::default() };
        let mut cluster = Cluster::new(ctx());
        cluster.0.node_down(NodeId(2), SimTime(10_000_000_000));
        cluster.conditions(10, &down);
        cluster.conditions(back, &Conditions::default());
        cluster.0.node_down(NodeId(2), SimTime(24_000_000_000));
        cluster.conditions(24, &down);
        cluster.0.exchanged(&checker::Exchange { is_answered: false, ..fetch(SimTime(25_000_000_000), 10_000, 0) });
        cluster.fired().contains(&"answer-in-time".to_owned())
    };
    assert_eq!([14, 16].map(is_late), [true, false]);
}

#[test]
fn with_small_fetches_a_leader_may_wait_while_a_replica_catches_up() {
    let is_late = |has_small_fetches, seconds: u64| {
        let mut cluster = Cluster::new(Context { has_small_fetches, ..ctx() });
        cluster.says(1, 101, changed(Some(1), 0, 1, &[1, 2]));
        cluster.says(1, 1, isr_committed(1, &[1, 2]));
        for offset in 0..4 {
            cluster.says(20, 1, appended(data(), offset, 0, 20, Leader));
            cluster.says(20, 2, appended(data(), offset, 0, 20, Follower));
        }
        cluster.says(20, 1, watermark(data(), 0, 3, 4, Leader));
        (0..4).for_each(|offset| {
            cluster.says(20 + seconds * offset, 3, appended(data(), offset as i64, 0, 20, Follower));
        });
        cluster.says(20 + seconds * 3, 1, watermark(data(), 0, 4, 4, Leader));
        cluster.fired() == ["commit-progress"]
    };
    assert_eq!([is_late(true, 4), is_late(true, 6), is_late(false, 4)], [false, true, true]);
}

#[test]
fn with_small_fetches_the_limit_holds_for_each_batch() {
    let is_late = |has_small_fetches, seconds: u64| {
        let mut cluster = Cluster::new(Context { has_small_fetches, ..ctx() });
        for offset in 0..4 {
            cluster.says(20, 1, appended(data(), offset, 0, 20, Leader));
        }
        for offset in 0..4 {
            let at = 20 + seconds * offset as u64;
            for follower in 2..=3 {
                cluster.says(at, follower, appended(data(), offset, 0, 20, Follower));
            }
            cluster.says(at, 1, watermark(data(), 0, offset + 1, 4, Leader));
        }
        cluster.fired() == ["commit-progress"]
    };
    assert_eq!([is_late(false, 4), is_late(true, 4), is_late(true, 6)], [true, false, true]);
}

#[test]
fn a_leader_that_was_cut_off_has_its_time_from_when_it_learns_its_role() {
    let is_late = |conditions: Conditions, seconds: u64| {
        let mut cluster = Cluster::new(ctx());
        cluster.conditions(10, &conditions);
        cluster.says(20, 1, appended(data(), 0, 0, 20, Leader));
        cluster.says(20, 101, changed(Some(1), 1, 1, &[1, 2, 3]));
        cluster.says(40, 1, leads(1, 1, &[1, 2, 3]));
        cluster.says(40 + seconds, 2, appended(data(), 0, 0, 20, Follower));
        cluster.fired().iter().any(|check| check == "commit-progress")
    };
    assert!(!is_late(cut(&[(1, 101)]), 1));
    assert!(is_late(cut(&[(1, 101)]), 6));
    assert!(is_late(Conditions::default(), 1));
}

#[test]
fn the_minimum_of_a_topic_without_rules_follows_from_its_replicas() {
    let after = |fact: Observation| {
        let mut ctx = ctx();
        ctx.defaults.replication_factor = 1;
        let mut cluster = Cluster::new(ctx);
        cluster.says(10, 101, changed(Some(1), 1, 1, &[1]));
        cluster.says(10, 1, leads(1, 0, &[1]));
        cluster.says(20, 1, appended(data(), 0, 1, 20, Leader));
        cluster.says(90, 1, fact);
        cluster.fired()
    };
    assert_eq!(after(appended(data(), 1, 1, 21, Leader)), [""; 0]);
    assert_eq!(after(watermark(data(), 1, 1, 1, Leader)), ["high-watermark"]);
}

#[test]
fn a_follower_must_fetch_once_it_can_know_its_leader() {
    let is_late = |conditions: Conditions, known_epoch: i32| {
        let mut cluster = Cluster::new(ctx());
        cluster.conditions(10, &conditions);
        cluster.says(20, 101, changed(Some(1), 1, 1, &[1, 2]));
        cluster.says(20, 1, leads(1, 0, &[1, 2]));
        cluster.says(20, 2, follows(known_epoch, 1));
        cluster.says(20, 1, appended(data(), 0, 1, 20, Leader));
        cluster.says(40, 1, appended(data(), 1, 1, 21, Leader));
        cluster.fired().iter().any(|check| check == "commit-progress")
    };
    assert!(!is_late(cut(&[(2, 101)]), 0));
    assert!(is_late(cut(&[(2, 101)]), 1));
    assert!(is_late(Conditions::default(), 0));
}

#[test]
fn only_a_deposed_leader_may_propose_a_replica_that_lacks_the_start_of_its_epoch() {
    let fails = |is_deposed| {
        let mut cluster = Cluster::new(ctx());
        cluster.says(1, 1, appended(data(), 0, 0, 20, Leader));
        cluster.says(1, 1, leads(1, 1, &[1, 3]));
        if is_deposed {
            cluster.says(2, 3, leads(2, 0, &[3]));
        }
        cluster.says(3, 1, proposes(1, 1, &[1, 2, 3]));
        cluster.fired().contains(&"isr-complete".to_owned())
    };
    assert_eq!([true, false].map(fails), [false, true]);
}

#[test]
fn a_leader_waits_for_a_fenced_replica_only_while_its_proposal_cannot_be_answered() {
    let late = |has_proposed, conditions| {
        let mut cluster = Cluster::new(ctx());
        cluster.says(10, 101, changed(Some(1), 1, 1, &[1, 2]));
        cluster.says(10, 1, leads(1, 0, &[1, 2]));
        cluster.says(10, 2, follows(1, 1));
        if has_proposed {
            cluster.says(10, 1, proposes(1, 1, &[1, 2, 3]));
        }
        cluster.says(10, 101, fenced(3, 3));
        cluster.conditions(10, &conditions);
        cluster.says(20, 1, appended(data(), 0, 1, 20, Leader));
        cluster.says(28, 1, appended(data(), 1, 1, 21, Leader));
        cluster.fired().contains(&"commit-progress".to_owned())
    };
    assert_eq!(
        [late(true, cut(&[(1, 101)])), late(false, cut(&[(1, 101)])), late(true, cut(&[]))],
        [false, true, true]
    );
}

#[test]
fn the_time_of_a_leader_counts_from_its_last_step_through_older_metadata() {
    let late = |replayed| {
        let metadata = |end, role| watermark(TopicIdPartition::METADATA, 1, end, end, role);
        let mut cluster = Cluster::new(ctx());
        cluster.says(19, 101, metadata(50, Leader));
        cluster.says(20, 101, changed(Some(1), 0, 1, &[1, 2]));
        cluster.says(20, 101, metadata(60, Leader));
        cluster.says(20, 1, appended(data(), 0, 0, 20, Leader));
        cluster.says(24, 1, metadata(replayed, Follower));
        cluster.says(28, 1, appended(data(), 1, 0, 21, Leader));
        cluster.fired().contains(&"commit-progress".to_owned())
    };
    assert_eq!([49, 55].map(late), [false, true]);
}

/// With Kafka's timeouts of the quorum, an election may take 21.7 s.
fn with_elections() -> Context {
    Context { recovery_timers: Some(checker::RecoveryTimers::default()), ..ctx() }
}

/// Follower 3 is down from 10 s on, so the leader needs a controller to commit the record that it appends at 20 s.
#[test]
fn a_change_of_the_isr_may_wait_for_an_election_only_while_the_quorum_has_no_leader() {
    fn down(cluster: &mut Cluster, at: u64, ids: &[i32]) {
        cluster.conditions(at, &Conditions { down: some(ids), ..Conditions::default() });
    }
    let limit = |story: fn(&mut Cluster)| {
        (1..60).find(|seconds| {
            let mut cluster = Cluster::new(with_elections());
            cluster.says(1, 101, wins(1, 0));
            down(&mut cluster, 10, &[3]);
            story(&mut cluster);
            cluster.says(20, 1, appended(data(), 0, 0, 20, Leader));
            cluster.says(21 + seconds, 1, appended(data(), 1, 0, 21, Leader));
            cluster.fired().contains(&"commit-progress".to_owned())
        })
    };
    assert_eq!(limit(|_| {}), Some(10));
    assert_eq!(limit(|cluster| down(cluster, 11, &[3, 102])), Some(10), "another voter is down");
    assert_eq!(limit(|cluster| down(cluster, 11, &[3, 101])), Some(21));
    assert_eq!(limit(|cluster| cluster.says(11, 102, epoch(2))), Some(21));
    let replaced = |cluster: &mut Cluster| {
        down(cluster, 11, &[3, 101]);
        cluster.says(12, 102, wins(2, 0));
    };
    assert_eq!(limit(replaced), Some(10));
    let paused = |cluster: &mut Cluster| {
        down(cluster, 11, &[3, 101]);
        down(cluster, 12, &[3]);
    };
    assert_eq!(limit(paused), Some(10), "the controller still leads");
    let restarted = |cluster: &mut Cluster| {
        cluster.0.node_down(NodeId(101), SimTime(11_000_000_000));
        down(cluster, 11, &[3, 101]);
        down(cluster, 12, &[3]);
    };
    assert_eq!(limit(restarted), Some(21));
}

#[test]
fn a_leader_whose_replicas_all_work_needs_no_controller() {
    let mut cluster = Cluster::new(with_elections());
    cluster.says(1, 101, wins(1, 0));
    (2..=3).for_each(|follower| cluster.says(1, follower, follows(0, 1)));
    cluster.conditions(10, &Conditions { down: some(&[101]), ..Conditions::default() });
    cluster.says(20, 1, appended(data(), 0, 0, 20, Leader));
    cluster.says(26, 1, appended(data(), 1, 0, 21, Leader));
    assert!(cluster.fired().contains(&"commit-progress".to_owned()));
}

#[test]
fn a_leader_learns_its_isr_from_the_next_controller_if_the_active_one_stops() {
    let late = |stopped, seconds: u64| {
        let mut cluster = Cluster::new(with_elections());
        cluster.says(1, 101, wins(1, 0));
        cluster.says(20, 101, changed(Some(1), 0, 1, &[1, 2]));
        cluster.conditions(20, &Conditions { down: some(&[stopped]), ..Conditions::default() });
        cluster.says(20, 1, appended(data(), 0, 0, 20, Leader));
        cluster.says(20 + seconds, 1, appended(data(), 1, 0, 21, Leader));
        cluster.fired().contains(&"commit-progress".to_owned())
    };
    assert_eq!([late(101, 21), late(101, 22), late(102, 8)], [false, true, true]);
}

#[test]
fn a_leader_may_repeat_an_unanswered_proposal_although_its_replica_has_lost_records_since() {
    let fails = |was_answered| {
        let mut cluster = Cluster::new(ctx());
        cluster.says(1, 1, appended(data(), 0, 0, 20, Leader));
        cluster.says(1, 2, appended(data(), 0, 0, 20, Follower));
        cluster.says(1, 1, leads(1, 1, &[1, 3]));
        cluster.says(2, 1, proposes(1, 1, &[1, 2, 3]));
        cluster.0.node_lost(NodeId(2), SimTime(2_500_000_000), checker::LossKind::DiskWipe);
        cluster.says(3, 2, loaded(0));
        if was_answered {
            cluster.says(3, 1, isr_committed(1, &[1, 3]));
        }
        cluster.says(4, 1, proposes(1, 1, &[1, 2, 3]));
        cluster.fired().contains(&"isr-complete".to_owned())
    };
    assert_eq!([false, true].map(fails), [false, true]);
}

#[test]
fn a_leader_learns_its_isr_only_when_it_has_found_the_new_controller() {
    let late = |found: u64, seconds: u64| {
        let mut cluster = Cluster::new(ctx());
        cluster.says(1, 1, names(1, 101));
        cluster.says(20, 102, wins(2, 0));
        cluster.says(20, 102, changed(Some(1), 0, 1, &[1, 2]));
        cluster.says(20, 1, appended(data(), 0, 0, 20, Leader));
        cluster.says(20 + found, 1, names(2, 102));
        cluster.says(20 + seconds, 1, appended(data(), 1, 0, 21, Leader));
        cluster.fired().contains(&"commit-progress".to_owned())
    };
    assert_eq!([late(7, 8), late(1, 8), late(11, 12)], [false, true, true]);
}

#[test]
fn a_follower_that_is_a_voter_learns_its_leader_only_when_its_disk_syncs() {
    let is_late = |voters: &[i32]| {
        let mut cluster = Cluster::new(Context { voters: nodes(voters).into_iter().collect(), ..ctx() });
        cluster.conditions(10, &Conditions { without_syncs: some(&[2]), ..Conditions::default() });
        cluster.says(20, 101, changed(Some(1), 1, 1, &[1, 2]));
        cluster.says(20, 1, leads(1, 0, &[1, 2]));
        cluster.says(20, 1, appended(data(), 0, 1, 20, Leader));
        cluster.says(40, 1, appended(data(), 1, 1, 21, Leader));
        cluster.fired().contains(&"commit-progress".to_owned())
    };
    assert_eq!([is_late(&[101, 102, 2]), is_late(&[101, 102, 103])], [false, true]);
}

#[test]
fn a_leader_that_is_cut_off_does_not_know_who_was_fenced_since() {
    let is_late = |cut_at: u64, fenced_at: u64| {
        let mut cluster = Cluster::new(ctx());
        cluster.says(10, 101, changed(Some(1), 1, 1, &[1, 2]));
        cluster.says(10, 1, leads(1, 0, &[1, 2]));
        cluster.says(10, 2, follows(1, 1));
        for now in 11..=12 {
            if now == cut_at {
                cluster.conditions(now, &cut(&[(1, 101)]));
            }
            if now == fenced_at {
                cluster.says(now, 101, fenced(3, 3));
            }
        }
        cluster.says(20, 1, appended(data(), 0, 1, 20, Leader));
        cluster.says(28, 1, appended(data(), 1, 1, 21, Leader));
        cluster.fired().contains(&"commit-progress".to_owned())
    };
    assert_eq!([is_late(11, 12), is_late(12, 11)], [false, true]);
}

#[test]
fn a_replica_may_join_with_another_record_only_where_records_were_deleted() {
    let fails = |deleted: i64| {
        let mut cluster = Cluster::new(ctx());
        for node in [1, 2] {
            cluster.says(1, node, appended(data(), 0, 0, 20, if node == 1 { Leader } else { Follower }));
        }
        cluster.says(2, 101, changed(Some(3), 1, 1, &[3]));
        cluster.says(2, 3, leads(1, 0, &[3]));
        cluster.says(3, 3, appended(data(), 0, 1, 21, Leader));
        cluster.says(3, 3, watermark(data(), 1, 1, 1, Leader));
        let ctx = cluster.0.context_mut();
        (ctx.deleted_below, ctx.log_starts) = ([(data(), Offset(deleted))].into(), [(data(), Offset(deleted))].into());
        cluster.says(4, 3, proposes(1, 1, &[2, 3]));
        cluster.says(4, 101, changed(Some(3), 1, 2, &[2, 3]));
        cluster.fired().contains(&"isr-complete".to_owned())
    };
    assert_eq!([0, 1].map(fails), [true, false]);
}

#[test]
fn a_follower_learns_its_leader_only_when_it_has_found_the_new_controller() {
    let late = |knows_leader: bool, seconds: u64| {
        let mut cluster = Cluster::new(ctx());
        cluster.says(1, 2, names(1, 101));
        cluster.says(20, 102, wins(2, 0));
        cluster.says(20, 102, changed(Some(1), 1, 1, &[1, 2]));
        cluster.says(20, 1, leads(1, 0, &[1, 2]));
        if knows_leader {
            cluster.says(20, 2, follows(1, 1));
        }
        cluster.says(20, 1, appended(data(), 0, 1, 20, Leader));
        cluster.says(24, 2, names(2, 102));
        cluster.says(20 + seconds, 1, appended(data(), 1, 1, 21, Leader));
        cluster.fired().contains(&"commit-progress".to_owned())
    };
    assert_eq!([late(false, 8), late(true, 8), late(false, 10)], [false, true, true]);
}

#[test]
fn only_a_throttled_replica_outside_the_isr_may_delay_a_commit_until_it_counts_as_lagging() {
    let passes_with = |isr: &[i32], throttled: Option<(u64, i32)>, copied: u64, seconds: u64| {
        let mut cluster = Cluster::new(ctx());
        cluster.says(1, 101, changed(Some(1), 1, 1, isr));
        cluster.says(1, 1, leads(1, 0, isr));
        let mark = || Observation::Mark(broker_types::Mark::ReplicationThrottled);
        throttled.into_iter().filter(|(at, _)| *at < 20).for_each(|(at, node)| cluster.says(at, node, mark()));
        cluster.says(20, 1, appended(data(), 0, 1, 20, Leader));
        cluster.says(20, 2, appended(data(), 0, 1, 20, Follower));
        throttled.into_iter().filter(|(at, _)| *at >= 20).for_each(|(at, node)| cluster.says(at, node, mark()));
        cluster.says(20 + copied, 3, appended(data(), 0, 1, 20, Follower));
        cluster.says(20 + seconds, 1, watermark(data(), 1, 1, 1, Leader));
        !cluster.fired().contains(&"commit-progress".to_owned())
    };
    let passes = |isr: &[i32], throttled, seconds| passes_with(isr, throttled, seconds, seconds);
    assert!(!passes_with(&[1, 2], Some((21, 3)), 2, 6), "the throttled replica has the record");
    assert!(passes(&[1, 2], Some((21, 1)), 29) && passes(&[1, 2], Some((21, 3)), 29));
    assert!(!passes(&[1, 2], Some((21, 1)), 31));
    for throttled in [None, Some((19, 1)), Some((21, 2))] {
        assert!(!passes(&[1, 2], throttled, 6), "{throttled:?}");
    }
    assert!(!passes(&[1, 2, 3], Some((21, 1)), 6));
}
