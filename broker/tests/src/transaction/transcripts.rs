//! Whole conversations, measured with Apache Kafka 4.3.1.

use super::*;
use TransactionState::*;

fn open(identity: (i64, i16), partitions: &[i32]) -> World {
    let topics = Some(d(partitions));
    World::loaded(Ongoing, identity, |value| value.partitions = topics)
}

#[test]
fn a_transaction_is_committed_and_its_producer_gets_the_next_epoch() {
    let mut world = World::new();
    assert_eq!(world.init(None), Ok((7, 0)));
    assert_eq!(world.add((7, 0), &[0]), ErrorCode::None);
    assert_eq!(world.state(), (Ongoing, 7, 0));
    assert_eq!(world.end((7, 0), true), Ok((7, 1)));
    assert_eq!(world.markers, [(7, 1, true, 0)]);
    assert_eq!(world.states(), [Empty, Ongoing, PrepareCommit, CompleteCommit]);
    assert_eq!(world.state(), (CompleteCommit, 7, 1));
}

#[test]
fn a_commit_whose_response_was_lost_is_repeated_without_a_second_decision() {
    let mut world = open((7, 0), &[0]);
    world.holds_markers = true;
    assert_eq!(world.end((7, 0), true), Ok((7, 1)));
    assert_eq!(world.end((7, 0), true), Err(Concurrent));
    world.answer_markers();
    assert_eq!(world.end((7, 0), true), Ok((7, 1)));
    assert_eq!(world.markers, [(7, 1, true, 0)]);
    assert_eq!(world.states(), [Ongoing, PrepareCommit, CompleteCommit]);
}

#[test]
fn after_a_commit_only_an_abort_of_nothing_is_possible() {
    let mut world = World::loaded(CompleteCommit, (7, 1), |_| {});
    assert_eq!(world.end((7, 0), false), Err(InvalidTxnState));
    assert_eq!(world.end((7, 1), true), Err(InvalidTxnState));
    assert_eq!(world.end((7, 1), false), Ok((7, 2)));
    assert_eq!(world.end((7, 1), false), Ok((7, 2)));
}

#[test]
fn a_producer_without_a_transaction_can_abort_but_not_commit() {
    let mut world = World::loaded(Empty, (7, 0), |_| {});
    assert_eq!(world.end((7, 0), true), Err(InvalidTxnState));
    assert_eq!(world.end((7, 0), false), Ok((7, 1)));
    assert_eq!(world.end((7, 5), false), Err(Fenced));
    assert_eq!(world.end((9, 1), true), Err(IPM));
    assert!(world.markers.is_empty());
}

#[test]
fn the_last_epoch_is_followed_by_another_producer_id() {
    let mut world = open((7, 32766), &[0]);
    assert_eq!(world.end((7, 32766), true), Ok((8, 0)));
    assert_eq!(world.markers, [(7, 32767, true, 0)]);
    assert_eq!(world.end((7, 32766), true), Ok((8, 0)));
    assert_eq!(world.add((8, 0), &[0]), ErrorCode::None);
}

#[test]
fn the_same_instance_can_retry_and_a_former_one_is_fenced() {
    let mut world = World::new();
    assert_eq!(world.init(None), Ok((7, 0)));
    assert_eq!(world.init(Some((7, 0))), Ok((7, 1)));
    assert_eq!(world.init(Some((7, 0))), Ok((7, 1)));
    assert_eq!(world.init(Some((7, 1))), Ok((7, 2)));
    assert_eq!(world.init(Some((7, 0))), Err(Fenced));
    assert_eq!(world.init(None), Ok((7, 3)));
    assert_eq!(world.init(Some((7, 2))), Err(Fenced));
}

#[test]
fn a_new_instance_aborts_the_open_transaction_of_the_former_one() {
    let mut world = open((7, 0), &[0]);
    world.holds_markers = true;
    assert_eq!(world.init(None), Err(Concurrent));
    assert_eq!(world.state(), (PrepareAbort, 7, 1));
    assert_eq!(world.init(None), Err(Concurrent));
    world.answer_markers();
    assert_eq!(world.init(None), Ok((7, 2)));
    assert_eq!(world.markers, [(7, 1, false, 0)]);
    assert_eq!(world.end((7, 0), true), Err(Fenced));
    assert_eq!(world.add((7, 0), &[0]), Fenced);
}

#[test]
fn a_transaction_that_takes_too_long_is_aborted() {
    let mut world = World::new();
    assert_eq!(world.init(None), Ok((7, 0)));
    assert_eq!(world.add((7, 0), &[0]), ErrorCode::None);
    world.wait(59);
    assert_eq!(world.state(), (Ongoing, 7, 0));
    world.wait(11);
    assert_eq!(world.state(), (CompleteAbort, 7, 1));
    assert_eq!(world.add((7, 0), &[0]), Fenced);
    // Kafka: INVALID_TXN_STATE. See trap 5.
    assert_eq!(world.end((7, 0), true), Err(Fenced));
    assert_eq!(world.end((7, 0), false), Ok((7, 1)));
    assert_eq!(world.add((7, 1), &[0]), ErrorCode::None);
}

#[test]
fn a_late_write_does_not_join_the_next_transaction() {
    let mut world = World::loaded(CompleteCommit, (7, 1), |_| {});
    assert_eq!(world.add((7, 0), &[0]), Fenced);
    assert_eq!(world.states(), [CompleteCommit]);
}

#[test]
fn an_old_client_adds_its_partitions_itself_and_keeps_its_epoch() {
    let mut world = World::new();
    assert_eq!(world.init(None), Ok((7, 0)));
    assert_eq!(world.verify((7, 0), &[0]), [Abortable]);
    assert_eq!(world.add_old((7, 0), &[0]), ErrorCode::None);
    assert_eq!(world.add_old((7, 0), &[0]), ErrorCode::None);
    assert_eq!(world.verify((7, 0), &[0, 1]), [ErrorCode::None, Abortable]);
    assert_eq!(world.end_old((7, 0), true), ErrorCode::None);
    assert_eq!(world.end_old((7, 0), true), ErrorCode::None);
    assert_eq!(world.states(), [Empty, Ongoing, PrepareCommit, CompleteCommit]);
    assert_eq!(world.state(), (CompleteCommit, 7, 0));
}

#[test]
fn the_next_transaction_waits_until_the_former_one_is_complete() {
    let mut world = open((7, 0), &[0]);
    world.holds_markers = true;
    assert_eq!(world.end((7, 0), true), Ok((7, 1)));
    world.holds_log = true;
    world.answer_markers();
    assert_eq!(world.add((7, 1), &[0]), Concurrent);
    world.commit_log();
    assert_eq!(world.add((7, 1), &[0]), ErrorCode::None);
}

#[test]
fn one_record_adds_the_partitions_of_all_brokers_that_wait() {
    let mut world = open((7, 0), &[0]);
    world.holds_markers = true;
    assert_eq!(world.end((7, 0), true), Ok((7, 1)));
    let requests = [0, 1, 2].map(|partition| world.send(5, add((7, 1), &[partition], false)));
    let zombie = world.send(5, add((7, 0), &[3], false));
    assert_eq!(errors(world.answers.remove(&zombie).expect("fenced at once")), [Fenced]);
    assert_eq!(world.answers, BTreeMap::new());
    world.answer_markers();
    assert_eq!(world.states()[1..], [PrepareCommit, CompleteCommit, Ongoing]);
    assert_eq!(requests.map(|request| errors(world.answers.remove(&request).unwrap())), [[ErrorCode::None]; 3]);
    assert_eq!(world.verify((7, 1), &[0, 1, 2]), [ErrorCode::None; 3]);
}

#[test]
fn a_marker_is_repeated_until_its_partition_has_it() {
    let mut world = open((7, 0), &[0, 1]);
    world.marker_errors.insert(TopicPartition::new("d", 1), ErrorCode::NotLeaderOrFollower);
    assert_eq!(world.end((7, 0), true), Ok((7, 1)));
    assert_eq!(world.state(), (PrepareCommit, 7, 1));
    world.marker_errors.clear();
    world.wait(1);
    assert_eq!(world.markers, [(7, 1, true, 0), (7, 1, true, 1), (7, 1, true, 1)]);
    assert_eq!(world.state(), (CompleteCommit, 7, 1));
}

#[test]
fn a_new_coordinator_finishes_what_the_former_one_decided() {
    let mut world = open((7, 0), &[0]);
    world.holds_markers = true;
    assert_eq!(world.end((7, 0), true), Ok((7, 1)));
    world.unload();
    assert_eq!(world.end((7, 0), true), Err(Loading));
    world.load();
    assert_eq!(world.end((7, 0), true), Err(Concurrent));
    world.answer_markers();
    assert_eq!(world.end((7, 0), true), Ok((7, 1)));
    assert_eq!(world.markers, [(7, 1, true, 0), (7, 1, true, 0)]);
}

#[test]
fn offsets_add_the_partition_of_their_group() {
    let mut world = World::new();
    assert_eq!(world.init(None), Ok((7, 0)));
    let (transactional_id, producer_id, producer_epoch) = (ID.into(), ProducerId(7), ProducerEpoch(0));
    let group = "gg".into();
    let request = AddOffsetsToTxnRequest { transactional_id, producer_id, producer_epoch, group };
    let Response::AddOffsetsToTxn(response) = world.ask(3, Request::AddOffsetsToTxn(request)) else { panic!() };
    assert_eq!(response.error, ErrorCode::None);
    let topics = vec![TransactionPartitions { topic: "__consumer_offsets".into(), partitions: vec![46] }];
    assert_eq!(world.log.last().unwrap().value.as_ref().unwrap().partitions, Some(topics));
}
