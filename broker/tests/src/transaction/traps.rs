//! Historic bugs of Kafka and of other implementations, as tests that fail if we repeat them.

use super::*;
use TransactionState::*;

fn open(identity: (i64, i16), partitions: &[i32]) -> World {
    let topics = Some(d(partitions));
    World::loaded(Ongoing, identity, |value| value.partitions = topics)
}

#[test]
fn a_partition_without_a_leader_is_not_deleted() {
    // Trap 1, KAFKA-20734: the commit would be visible in one partition only.
    let mut world = open((7, 0), &[0, 1]);
    world.set_leader(1, None);
    assert_eq!(world.end((7, 0), true), Ok((7, 1)));
    world.wait(600);
    assert_eq!((world.state(), &world.markers[..]), ((PrepareCommit, 7, 1), &[(7, 1, true, 0)][..]));
    world.set_leader(1, Some(LEADER));
    world.wait(1);
    assert_eq!((world.state(), &world.markers[1..]), ((CompleteCommit, 7, 1), &[(7, 1, true, 1)][..]));
}

#[test]
fn a_deleted_partition_needs_no_marker() {
    let mut world = open((7, 0), &[0]);
    world.image = MetadataImage::new();
    let feature = FeatureLevelRecord { name: "transaction.version".into(), level: 2 };
    replay(&mut world.image, &[MetadataRecord::FeatureLevel(feature)]);
    world.step(Input::Metadata(world.image.clone()));
    assert_eq!(world.end((7, 0), true), Ok((7, 1)));
    assert_eq!((world.state(), world.markers.len()), ((CompleteCommit, 7, 1), 0));
}

#[test]
fn a_pending_record_does_not_fail_verification() {
    // Trap 4, KAFKA-14904.
    let mut world = open((7, 0), &[0]);
    world.holds_log = true;
    let request = world.send(3, add((7, 0), &[1], false));
    assert_eq!(world.verify((7, 0), &[0]), [ErrorCode::None]);
    assert_eq!(world.add((7, 0), &[2]), Concurrent);
    assert_eq!(world.add_old((7, 0), &[2]), Concurrent, "at once");
    world.commit_log();
    assert_eq!(errors(world.answers.remove(&request).unwrap()), [ErrorCode::None]);
}

#[test]
fn a_failed_append_changes_nothing() {
    // Trap 6, KAFKA-9666 and KAFKA-19367: each attempt to fence would use up an epoch. T12: the id would stay pending.
    let mut world = open((7, 0), &[0]);
    for _ in 0..3 {
        world.holds_log = true;
        let request = world.send(5, init(ID, None, 1000));
        let base = Offset(world.committed as i64);
        world.log.truncate(world.committed);
        world.step(Input::AppendFailed { base, error: ErrorCode::NotEnoughReplicas });
        assert_eq!(initialized(world.answers.remove(&request).unwrap()), Err(CoordinatorNotAvailable));
        assert_eq!(world.state(), (Ongoing, 7, 0));
    }
    world.holds_log = false;
    assert_eq!(world.init(None), Err(Concurrent));
    assert_eq!(world.state(), (CompleteAbort, 7, 1));
}

#[test]
fn the_completion_is_repeated_after_a_failed_append() {
    let mut world = open((7, 0), &[0]);
    world.holds_markers = true;
    assert_eq!(world.end((7, 0), true), Ok((7, 1)));
    world.holds_log = true;
    world.answer_markers();
    world.log.truncate(world.committed);
    world.step(Input::AppendFailed { base: Offset(world.committed as i64), error: ErrorCode::NotEnoughReplicas });
    assert_eq!(world.end((7, 0), true), Err(Concurrent));
    world.holds_log = false;
    world.wait(1);
    assert_eq!(world.state(), (CompleteCommit, 7, 1));
}

#[test]
fn fencing_in_the_last_epoch_changes_the_producer_id() {
    // Trap 7, KAFKA-20090: the id would stay at epoch 32767 for good.
    let mut world = open((7, 32766), &[0]);
    assert_eq!(world.init(None), Err(Concurrent));
    assert_eq!((world.state(), &world.markers[..]), ((CompleteAbort, 8, 0), &[(7, 32767, false, 0)][..]));
    assert_eq!(world.init(None), Ok((8, 1)));
    // Before `transaction.version` 2, InitProducerId changes it.
    let mut world = World::with_version(1);
    world.init(None).unwrap();
    let mut value = world.log[0].value.clone().unwrap();
    (value.state, value.producer_epoch, value.partitions) = (Ongoing, ProducerEpoch(32766), Some(d(&[0])));
    world.log[0].value = Some(value);
    world.fail_over();
    assert_eq!(world.init(None), Err(Concurrent));
    assert_eq!(world.state(), (CompleteAbort, 7, 32767));
    assert_eq!(world.add((7, 32767), &[0]), Fenced);
    assert_eq!(world.init(None), Ok((8, 0)));
}

#[test]
fn an_abort_right_after_a_commit_does_not_fence_its_own_client() {
    // Trap 9, KAFKA-18464. Trap 8, KAFKA-18660, is the same with another producer id.
    for epoch in [0, 32766] {
        let mut world = open((7, epoch), &[0]);
        world.holds_log = true;
        world.send(5, end((7, epoch), true));
        assert_eq!(world.end((7, epoch), false), Err(Concurrent));
        world.holds_markers = true;
        world.commit_log();
        assert_eq!(world.end((7, epoch), false), Err(Concurrent));
    }
}

#[test]
fn init_producer_id_can_be_repeated_in_the_last_epoch() {
    // Trap 15: Kafka answers UNKNOWN_SERVER_ERROR.
    let mut world = World::loaded(Empty, (7, 32765), |_| {});
    assert_eq!(world.init(Some((7, 32765))), Ok((7, 32766)));
    assert_eq!(world.init(Some((7, 32765))), Ok((7, 32766)));
}

#[test]
fn nothing_happens_before_the_log_is_loaded() {
    // Trap 17: a marker for a decision that is lost later tears the transaction.
    let mut world = open((7, 0), &[0]);
    world.holds_markers = true;
    assert_eq!(world.end((7, 0), true), Ok((7, 1)));
    world.unload();
    world.markers.clear();
    let all: Vec<_> = world.log.clone();
    for (at, record) in all.into_iter().enumerate() {
        world.step(Input::Load(crate::batch_of_one(Offset(at as i64), record)));
        assert!(world.markers.is_empty());
        assert_eq!(world.init(None), Err(Loading));
    }
    world.step(Input::Loaded);
    assert_eq!(world.markers, [(7, 1, true, 0)]);
}

#[test]
fn a_decision_whose_fate_is_unknown_stays_pending() {
    // Trap 18: a timeout must not abort a transaction whose commit may yet be in the log.
    let mut world = open((7, 0), &[0]);
    world.holds_log = true;
    let request = world.send(5, end((7, 0), true));
    world.wait(120);
    assert_eq!(next(world.answers.remove(&request).unwrap()), Err(CoordinatorNotAvailable));
    assert_eq!(world.end((7, 0), false), Err(Concurrent));
    world.commit_log();
    assert_eq!(world.states(), [Ongoing, PrepareCommit, CompleteCommit]);
    assert_eq!(world.end((7, 0), true), Ok((7, 1)));
}

#[test]
fn a_late_marker_response_does_not_meet_the_next_transaction() {
    // Trap 21, KAFKA-10080 and KAFKA-16352. An old client's transactions all have the same epoch.
    let mut world = World::new();
    world.init(None).unwrap();
    world.holds_markers = true;
    let mut late = Vec::new();
    for _ in 0..2 {
        assert_eq!(world.add_old((7, 0), &[0]), ErrorCode::None);
        assert_eq!(world.end_old((7, 0), true), ErrorCode::None);
        let (id, request) = world.held.pop_front().unwrap();
        let response = world.marked(id, &request);
        for late in late.iter().cloned() {
            world.step(late);
            assert_eq!(world.state(), (PrepareCommit, 7, 0));
        }
        world.step(response.clone());
        assert_eq!(world.state(), (CompleteCommit, 7, 0));
        late.push(response);
    }
}

#[test]
fn a_fenced_producer_cannot_abort_the_transaction_of_its_successor() {
    // Kafka aborts it, and refuses the fenced producer only after that.
    let mut world = World::new();
    assert_eq!((world.init(None), world.init(None)), (Ok((7, 0)), Ok((7, 1))));
    assert_eq!(world.add((7, 1), &[0]), ErrorCode::None);
    assert_eq!(world.init(Some((7, 0))), Err(Fenced));
    assert_eq!(world.end((7, 1), true), Ok((7, 2)));
}

#[test]
fn a_fenced_producer_does_not_get_the_epoch_of_an_old_successor() {
    // Kafka takes the commit for a retry, and returns the successor's identity.
    let mut world = World::new();
    assert_eq!((world.init(None), world.init(None)), (Ok((7, 0)), Ok((7, 1))));
    assert_eq!(world.add_old((7, 1), &[0]), ErrorCode::None);
    assert_eq!(world.end_old((7, 1), true), ErrorCode::None);
    assert_eq!(world.end((7, 0), true), Err(Fenced));
}

#[test]
fn requests_wait_for_a_producer_id() {
    let mut world = World::new();
    world.holds_producer_ids = true;
    let requests = [ID, "tx-2", "tx-3"].map(|name| world.send(5, init(name, None, 1000)));
    world.step(Input::Own(Event::ProducerId(None)));
    for request in requests {
        assert_eq!(initialized(world.answers.remove(&request).unwrap()), Err(Loading));
    }
    let requests = [ID, "tx-2", ID].map(|name| world.send(5, init(name, None, 1000)));
    world.holds_producer_ids = false;
    let input = world.producer_id_input();
    world.step(input);
    let answers = requests.map(|request| initialized(world.answers.remove(&request).unwrap()));
    assert_eq!(answers, [Ok((7, 0)), Ok((8, 0)), Err(Concurrent)]);
    world.holds_producer_ids = true;
    let request = world.send(5, init("tx-4", None, 1000));
    world.step(Input::Unload);
    assert_eq!(initialized(world.answers.remove(&request).unwrap()), Err(NotCoordinator));
}

#[test]
fn an_unused_id_expires() {
    let mut world = World::loaded(CompleteCommit, (7, 1), |_| {});
    world.wait(7 * 24 * 3600 - 10);
    assert_eq!(world.coordinator.size(), (1, 0));
    world.wait(3600);
    assert_eq!((world.coordinator.size(), &world.log[1].value), ((0, 0), &None));
    assert_eq!(world.facts.last().unwrap().state, Dead);
    assert_eq!((world.end((7, 1), false), world.add((7, 1), &[0])), (Err(IPM), IPM));
    assert_eq!(world.init(Some((7, 1))), Ok((8, 0)));
}

#[test]
fn a_jump_of_the_clock_does_not_extend_a_timeout() {
    let mut world = open((7, 0), &[0]);
    let mut value = world.log[0].value.clone().unwrap();
    value.start_timestamp = Some(WallTime(1 << 50));
    world.log[0].value = Some(value);
    world.fail_over();
    world.wait(70);
    assert_eq!(world.state(), (CompleteAbort, 7, 1));
}

#[test]
fn completion_is_reported_with_the_partitions_of_the_transaction() {
    let mut world = open((7, 0), &[0]);
    world.end((7, 0), true).unwrap();
    let reported: Vec<_> = world.facts.iter().map(|fact| (fact.state, fact.partitions.len())).collect();
    assert_eq!(reported, [(Ongoing, 1), (PrepareCommit, 1), (CompleteCommit, 1)]);
}
