//! Moves of partitions (KIP-455).

use super::*;
use broker_types::TopicId;

fn ask(bench: &mut Bench, replicas: Option<&[i32]>, may_change_factor: bool) -> Result<(), ErrorCode> {
    let partitions =
        vec![Reassignment { partition: TopicPartition::new("orders", 0), replicas: replicas.map(brokers) }];
    match bench.ask(ControllerRequest::AlterPartitionReassignments { partitions, may_change_factor }).unwrap() {
        ControllerResponse::AlterPartitionReassignments(results) => {
            results[0].1.clone().map_err(|refusal| refusal.error)
        }
        other => panic!("{other:?}"),
    }
}

/// The leader proposes this ISR.
fn propose(bench: &mut Bench, topic: TopicId, isr: &[i32]) -> Result<(), ErrorCode> {
    let now = bench.partition(topic, 0);
    let leader = now.leader.unwrap();
    let partitions = vec![AlterOnePartition {
        partition: broker_types::TopicIdPartition { topic, partition: 0 },
        leader_epoch: now.leader_epoch,
        partition_epoch: now.partition_epoch,
        isr: brokers(isr).into_iter().map(|member| (member, Some(bench.epochs[&member]))).collect(),
        recovery: LeaderRecoveryState::Recovered,
    }];
    let request = AlterPartition { broker: leader, broker_epoch: bench.epochs[&leader], partitions };
    match bench.ask(ControllerRequest::AlterPartition(request)).unwrap() {
        ControllerResponse::AlterPartition(results) => results[0].1.clone().map(drop),
        other => panic!("{other:?}"),
    }
}

/// The leader and its epoch, the replicas, `+adding`, `-removing`, and the ISR.
fn state(bench: &Bench, topic: TopicId) -> String {
    let now = bench.partition(topic, 0);
    let ids = |list: &[BrokerId]| list.iter().map(ToString::to_string).collect::<String>();
    let (leader, epoch) = (ids(now.leader.as_slice()), now.leader_epoch.0);
    format!(
        "{leader}@{epoch} {} +{} -{} isr {}",
        ids(&now.replicas),
        ids(&now.adding),
        ids(&now.removing),
        ids(&now.isr)
    )
}

fn on(replicas: &[i32]) -> (Bench, TopicId) {
    let mut bench = Bench::new(1, 5);
    let topic = bench.topic("orders", &[replicas]);
    (bench, topic)
}

#[test]
fn old_replicas_leave_when_all_new_ones_are_in_sync() {
    let (mut bench, topic) = on(&[1, 2, 3]);
    ask(&mut bench, Some(&[1, 4, 5]), false).unwrap();
    assert_eq!(state(&bench, topic), "1@0 14523 +45 -23 isr 123");
    propose(&mut bench, topic, &[1, 2, 3, 4]).unwrap();
    assert_eq!(state(&bench, topic), "1@0 14523 +45 -23 isr 1234");
    propose(&mut bench, topic, &[1, 2, 3, 4, 5]).unwrap();
    assert_eq!(state(&bench, topic), "1@1 145 + - isr 145");
}

#[test]
fn a_leader_that_moves_away_is_replaced_cleanly() {
    let (mut bench, topic) = on(&[1]);
    ask(&mut bench, Some(&[2]), true).unwrap();
    assert_eq!(propose(&mut bench, topic, &[1, 2]), Err(ErrorCode::NewLeaderElected));
    assert_eq!(state(&bench, topic), "2@1 2 + - isr 2");
    assert!(matches!(bench.facts.last(), Some(Observation::PartitionChanged(PartitionChanged { unclean: false, .. }))));
}

#[test]
fn fewer_replicas_must_all_be_in_sync() {
    let (mut bench, topic) = on(&[1, 2, 3]);
    propose(&mut bench, topic, &[1, 3]).unwrap();
    assert_eq!(ask(&mut bench, Some(&[1, 2]), false), Err(ErrorCode::InvalidReplicationFactor));
    ask(&mut bench, Some(&[1, 2]), true).unwrap();
    assert_eq!(state(&bench, topic), "1@0 123 + -3 isr 13");
    propose(&mut bench, topic, &[1, 2, 3]).unwrap();
    assert_eq!(state(&bench, topic), "1@1 12 + - isr 12");
}

#[test]
fn a_new_target_replaces_the_old_one_and_a_cancellation_removes_what_it_adds() {
    let (mut bench, topic) = on(&[1, 2]);
    ask(&mut bench, Some(&[3, 4]), true).unwrap();
    ask(&mut bench, Some(&[1, 3, 5]), true).unwrap();
    assert_eq!(state(&bench, topic), "1@0 13524 +35 -24 isr 12");
    ask(&mut bench, None, true).unwrap();
    assert_eq!(state(&bench, topic), "1@1 124 + - isr 12");
}

#[test]
fn a_cancellation_without_an_old_replica_in_sync_needs_an_unclean_election() {
    let (mut bench, topic) = on(&[1]);
    ask(&mut bench, Some(&[2, 3]), true).unwrap();
    propose(&mut bench, topic, &[1, 2]).unwrap();
    bench.let_expire(1);
    bench.bring_up(1);
    assert_eq!(ask(&mut bench, None, true), Err(ErrorCode::InvalidReplicaAssignment));
    bench.set(ConfigResource::all_brokers(), "unclean.leader.election.enable", "true").unwrap();
    ask(&mut bench, None, true).unwrap();
    assert_eq!(state(&bench, topic), "1@2 1 + - isr 1");
    assert!(matches!(bench.facts.last(), Some(Observation::PartitionChanged(PartitionChanged { unclean: true, .. }))));
}

#[test]
fn an_invalid_target_changes_nothing() {
    let (mut bench, topic) = on(&[1, 2]);
    let before = bench.partition(topic, 0);
    for replicas in [&[][..], &[1, 1], &[1, 9], &[-1]] {
        assert_eq!(ask(&mut bench, Some(replicas), true), Err(ErrorCode::InvalidReplicaAssignment), "{replicas:?}");
    }
    assert_eq!(ask(&mut bench, None, true), Err(ErrorCode::NoReassignmentInProgress));
    assert_eq!(bench.partition(topic, 0), before);
}
