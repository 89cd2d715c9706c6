//! Eligible leader replicas (KIP-966).

use super::*;
use broker_types::TopicId;

/// A partition on brokers 1 to 3 with a minimum of 2, after the sessions of these brokers ended.
fn after_losing(dead: &[i32]) -> (Bench, TopicId) {
    let mut bench = Bench::new(1, 3);
    bench.set(ConfigResource::all_brokers(), MIN_ISR, "2").unwrap();
    let topic = bench.topic("orders", &[&[1, 2, 3]]);
    dead.iter().for_each(|id| bench.let_expire(*id));
    (bench, topic)
}

/// Leader, ISR and eligible replicas.
fn state(bench: &Bench, topic: TopicId) -> (Option<i32>, Vec<i32>, Vec<i32>) {
    let ids = |list: &[BrokerId]| list.iter().map(|id| id.0).collect();
    let partition = bench.partition(topic, 0);
    (partition.leader.map(|id| id.0), ids(&partition.isr), ids(&partition.elr))
}

fn restart(bench: &mut Bench, id: i32, is_clean: bool) {
    bench.let_expire(id);
    let previous_epoch = is_clean.then(|| bench.epochs[&broker(id)]);
    let request = RegisterBroker { previous_epoch, ..bench.registration(id, 7) };
    let Ok(ControllerResponse::RegisterBroker { broker_epoch }) = bench.ask(ControllerRequest::RegisterBroker(request))
    else {
        panic!("the registration was refused");
    };
    bench.epochs.insert(broker(id), broker_epoch);
    bench.beat(id, |_| ()).unwrap();
}

#[test]
fn only_replicas_that_leave_an_isr_below_its_minimum_are_eligible() {
    let (mut bench, topic) = after_losing(&[3]);
    assert_eq!(state(&bench, topic), (Some(1), vec![1, 2], vec![]));
    bench.let_expire(2);
    assert_eq!(state(&bench, topic), (Some(1), vec![1], vec![2]));
    restart(&mut bench, 3, true);
    bench.alter(topic, &[1, 3], |_| ()).unwrap();
    assert_eq!(state(&bench, topic), (Some(1), vec![1, 3], vec![]));
}

#[test]
fn a_partition_waits_for_an_eligible_replica_that_shut_down_cleanly() {
    let (mut bench, topic) = after_losing(&[3, 2, 1]);
    assert_eq!(state(&bench, topic), (None, vec![], vec![1, 2]));
    restart(&mut bench, 1, false);
    restart(&mut bench, 3, true);
    assert_eq!(state(&bench, topic), (None, vec![], vec![2]));
    restart(&mut bench, 2, true);
    assert_eq!(state(&bench, topic), (Some(2), vec![2], vec![]));
    assert_eq!(bench.partition(topic, 0).recovery, LeaderRecoveryState::Recovered);
}

#[test]
fn the_last_leader_recovers_a_partition_without_eligible_replicas() {
    for order in [[1, 2], [2, 1]] {
        let (mut bench, topic) = after_losing(&[3, 2, 1]);
        order.iter().for_each(|id| restart(&mut bench, *id, false));
        assert_eq!(state(&bench, topic), (Some(1), vec![1], vec![]), "{order:?}");
        assert_eq!(bench.partition(topic, 0).recovery, LeaderRecoveryState::Recovering);
    }
}

#[test]
fn a_lower_minimum_or_a_downgrade_ends_eligibility() {
    let (mut bench, topic) = after_losing(&[3, 2]);
    bench.set(ConfigResource::topic(&"orders".into()), MIN_ISR, "1").unwrap();
    assert_eq!(state(&bench, topic), (Some(1), vec![1], vec![]));
    let (mut bench, topic) = after_losing(&[3, 2]);
    bench.set_eligible_leaders(0).unwrap();
    bench.let_expire(1);
    assert_eq!(state(&bench, topic), (None, vec![1], vec![]));
}

#[test]
fn a_partition_with_an_empty_isr_gets_a_leader_after_a_downgrade() {
    let (mut bench, topic) = after_losing(&[3, 2, 1]);
    bench.set_eligible_leaders(0).unwrap();
    restart(&mut bench, 2, true);
    assert_eq!(state(&bench, topic), (Some(2), vec![2], vec![]));
}

#[test]
fn all_brokers_share_one_minimum() {
    let (mut bench, one, all) = (Bench::new(1, 1), ConfigResource::broker(broker(1)), ConfigResource::all_brokers());
    assert_eq!(bench.set(one.clone(), MIN_ISR, "1"), Err(ErrorCode::InvalidConfig));
    bench.set_eligible_leaders(0).unwrap();
    bench.set(one.clone(), MIN_ISR, "1").unwrap();
    bench.nodes[0].config_mut().properties.insert(MIN_ISR.to_owned(), "2".to_owned());
    bench.set_eligible_leaders(1).unwrap();
    assert_eq!((bench.config(&one, MIN_ISR), bench.config(&all, MIN_ISR).as_deref()), (None, Some("2")));
    let reset = AlterConfigs { resource: all, changes: Vec::new(), resets_others: true };
    assert_eq!(bench.configure(reset), Err(ErrorCode::InvalidConfig));
}

#[test]
fn the_feature_is_turned_on_only_after_every_controller_has_registered_its_support() {
    let mut bench = Bench::new(1, 1);
    bench.nodes[0].config_mut().voters.push(NodeId(101));
    bench.set_eligible_leaders(0).unwrap();
    assert_eq!(bench.set_eligible_leaders(1), Err(ErrorCode::InvalidUpdateVersion));
    let RegisterBroker { incarnation, endpoints, features, .. } = bench.registration(1, 7);
    let request = RegisterController { controller: NodeId(101), incarnation, endpoints, features };
    bench.ask(ControllerRequest::RegisterController(request)).unwrap();
    assert_eq!(bench.set_eligible_leaders(1), Ok(()));
}

#[test]
fn a_leader_cannot_shrink_its_isr_before_it_has_a_higher_minimum() {
    type Change = fn(&mut Bench) -> Result<(), ErrorCode>;
    let changes: [(Change, bool); 4] = [
        (|bench| bench.set(ConfigResource::topic(&"orders".into()), MIN_ISR, "3"), true),
        (|bench| bench.set(ConfigResource::all_brokers(), MIN_ISR, "3"), true),
        (|bench| bench.set_eligible_leaders(0).and(bench.set_eligible_leaders(1)), true),
        (|bench| bench.set(ConfigResource::all_brokers(), MIN_ISR, "1"), false),
    ];
    for (change, is_higher) in changes {
        let (mut bench, topic) = after_losing(&[]);
        let known = bench.partition(topic, 0).partition_epoch;
        change(&mut bench).unwrap();
        let answer = bench.alter(topic, &[1], |request| request.partitions[0].partition_epoch = known);
        assert_eq!(answer.err(), is_higher.then_some(ErrorCode::InvalidUpdateVersion));
    }
}

#[test]
fn a_higher_minimum_is_one_batch_with_any_number_of_partitions() {
    let mut bench = Bench::new(1, 2);
    bench.topic("orders", &[&[1, 2][..]; 20]);
    bench.nodes[0].config_mut().max_batch_records = 5;
    bench.set(ConfigResource::all_brokers(), MIN_ISR, "2").unwrap();
    assert_eq!(bench.log.last().unwrap().records.len(), 21);
}
