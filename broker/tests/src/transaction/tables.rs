//! Every state with every request.

use super::*;
use TransactionState::*;

/// A producer whose stored identity is (7, 5), in each state. The last transaction was of a new client.
fn worlds() -> [World; 5] {
    [Empty, Ongoing, PrepareCommit, CompleteCommit, CompleteAbort].map(|state| {
        World::loaded(state, (7, 5), |value| {
            if matches!(state, Ongoing | PrepareCommit) {
                value.partitions = Some(d(&[0]));
            }
        })
    })
}

/// The same after the epochs of producer id 7 were used up.
fn rotated() -> [World; 5] {
    [Empty, Ongoing, PrepareCommit, CompleteCommit, CompleteAbort].map(|state| match state {
        PrepareCommit => World::loaded(state, (7, 32767), |value| {
            (value.partitions, value.next_producer_id) = (Some(d(&[0])), Some(ProducerId(8)));
        }),
        _ => World::loaded(state, (8, 0), |value| value.previous_producer_id = Some(ProducerId(7))),
    })
}

#[test]
fn end_txn_of_new_clients() {
    const ITS: Initialized = Err(InvalidTxnState);
    const PF: Initialized = Err(Fenced);
    const CT: Initialized = Err(Concurrent);
    const NEXT: Initialized = Ok((7, 6));
    const SAME: Initialized = Ok((7, 5));
    let check = |worlds: [World; 5], claimed, commit, expected: [Initialized; 5]| {
        let found = worlds.map(|mut world| world.end(claimed, commit));
        assert_eq!(found, expected, "{claimed:?}, commit: {commit}");
    };
    //                            Empty    Ongoing  Prepare* CompleteCommit CompleteAbort
    check(worlds(), (7, 5), true, [ITS, NEXT, CT, ITS, ITS]);
    check(worlds(), (7, 5), false, [NEXT, NEXT, CT, NEXT, NEXT]);
    // The response was lost. Kafka answers a commit after an abort with INVALID_TXN_STATE.
    check(worlds(), (7, 4), true, [PF, PF, CT, SAME, PF]);
    check(worlds(), (7, 4), false, [PF, PF, CT, ITS, SAME]);
    check(worlds(), (7, 3), true, [PF; 5]);
    check(worlds(), (7, 6), false, [PF; 5]);
    check(worlds(), (9, 5), true, [Err(IPM); 5]);
    check(rotated(), (7, 32766), true, [Err(IPM), Err(IPM), CT, Ok((8, 0)), PF]);
    check(rotated(), (7, 32766), false, [Err(IPM), Err(IPM), CT, ITS, Ok((8, 0))]);
}

#[test]
fn end_txn_of_old_clients() {
    const OK: ErrorCode = ErrorCode::None;
    let check = |claimed, commit, expected: [ErrorCode; 5]| {
        let found = worlds().map(|mut world| world.end_old(claimed, commit));
        assert_eq!(found, expected, "{claimed:?}, commit: {commit}");
    };
    check((7, 5), true, [InvalidTxnState, OK, Concurrent, OK, InvalidTxnState]);
    check((7, 5), false, [InvalidTxnState, OK, Concurrent, InvalidTxnState, OK]);
    check((7, 4), true, [Fenced; 5]);
    check((7, 6), false, [Fenced; 5]);
    check((9, 5), true, [IPM; 5]);
    let response = worlds()[1].ask(1, end((7, 4), true));
    assert_eq!(next(response), Err(ErrorCode::InvalidProducerEpoch), "version 1 does not know PRODUCER_FENCED");
}

#[test]
fn adding_and_verifying_partitions() {
    const OK: ErrorCode = ErrorCode::None;
    let add = |claimed| worlds().map(|mut world| world.add(claimed, &[1]));
    assert_eq!(add((7, 5)), [OK, OK, Concurrent, OK, OK]);
    assert_eq!(add((7, 4)), [Fenced; 5]);
    assert_eq!(add((9, 5)), [IPM; 5]);
    let verify = |claimed| worlds().map(|mut world| world.verify(claimed, &[0])[0]);
    assert_eq!(verify((7, 5)), [Abortable, OK, Concurrent, Abortable, Abortable]);
    assert_eq!(verify((7, 4)), [Fenced; 5]);
    assert_eq!(verify((9, 5)), [IPM; 5]);
    let mut world = World::new();
    assert_eq!((world.add((7, 5), &[0]), world.verify((7, 5), &[0])), (IPM, vec![IPM]), "unknown id");
}

#[test]
fn one_unknown_partition_prevents_all_others() {
    let mut world = World::loaded(Empty, (7, 0), |_| {});
    let response = world.ask(3, super::add((7, 0), &[0, 9], false));
    assert_eq!(errors(response), [ErrorCode::OperationNotAttempted, ErrorCode::UnknownTopicOrPartition]);
    assert_eq!(world.state(), (Empty, 7, 0));
}

#[test]
fn init_producer_id_in_every_state() {
    const PF: Initialized = Err(Fenced);
    const CT: Initialized = Err(Concurrent);
    let init = |claimed| worlds().map(|mut world| world.init(claimed));
    assert_eq!(init(None), [Ok((7, 6)), CT, CT, Ok((7, 6)), Ok((7, 6))]);
    assert_eq!(init(Some((7, 5))), [Ok((7, 6)), CT, CT, Ok((7, 6)), Ok((7, 6))]);
    // The log has no trace of the epoch before, except after a transaction.
    assert_eq!(init(Some((7, 4))), [PF, PF, CT, Ok((7, 5)), Ok((7, 5))]);
    assert_eq!(init(Some((7, 3))), [PF, PF, CT, PF, PF]);
    assert_eq!(init(Some((9, 5))), [PF, PF, CT, PF, PF]);
    let mut world = World::loaded(Empty, (7, 5), |_| {});
    let response = world.ask(3, super::init(ID, Some((7, 3)), 1000));
    assert_eq!(initialized(response), Err(ErrorCode::InvalidProducerEpoch), "version 3 does not know PRODUCER_FENCED");
}

#[test]
fn init_producer_id_needs_valid_fields() {
    let mut world = World::new();
    let mut ask = |request| initialized(world.ask(5, request));
    let invalid = Err(ErrorCode::InvalidRequest);
    assert_eq!(ask(init("", None, 1000)), invalid);
    assert_eq!(ask(init(ID, Some((5, -1)), 1000)), invalid);
    assert_eq!(ask(init(ID, Some((-1, 5)), 1000)), invalid);
    for timeout in [0, -1, 900_001] {
        assert_eq!(ask(init(ID, None, timeout)), Err(ErrorCode::InvalidTransactionTimeout), "{timeout} ms");
    }
    assert_eq!(ask(init(ID, Some((77, 3)), 900_000)), Ok((7, 0)), "an unknown id");
}

#[test]
fn the_last_epoch_is_only_used_once() {
    let last = || World::loaded(Empty, (7, 32766), |_| {});
    let mut world = last();
    assert_eq!(world.init(Some((7, 32766))), Ok((8, 0)));
    assert_eq!(world.init(Some((7, 32766))), Ok((8, 0)), "the response was lost");
    let mut world = last();
    assert_eq!(world.init(None), Ok((8, 0)));
    assert_eq!(world.init(Some((7, 32766))), Err(Fenced), "another instance got the new id");
}

#[test]
fn transactions_are_listed_and_described() {
    let mut world = World::loaded(PrepareCommit, (7, 5), |value| value.partitions = Some(d(&[0, 1])));
    let list = |world: &mut World, states: &[&str], producer_ids: &[i64], min_duration_ms, pattern: Option<&str>| {
        let states = states.iter().map(|state| (*state).into()).collect();
        let (producer_ids, pattern) = (producer_ids.to_vec(), pattern.map(Into::into));
        let request = ListTransactionsRequest { states, producer_ids, min_duration_ms, pattern };
        match world.ask(2, Request::ListTransactions(request)) {
            Response::ListTransactions(response) => {
                (response.error, response.transactions.len(), response.unknown_states)
            }
            other => panic!("{other:?}"),
        }
    };
    let (ok, none) = (ErrorCode::None, Vec::new);
    assert_eq!(list(&mut world, &[], &[], None, None), (ok, 1, none()));
    assert_eq!(
        list(&mut world, &["PrepareCommit", "prepared"], &[7], Some(-1), Some("tx.*")),
        (ok, 1, vec!["prepared".into()])
    );
    assert_eq!(list(&mut world, &["Ongoing"], &[], None, None), (ok, 0, none()));
    assert_eq!(list(&mut world, &[], &[8], None, None), (ok, 0, none()));
    assert_eq!(list(&mut world, &[], &[], Some(5000), None), (ok, 0, none()));
    assert_eq!(list(&mut world, &[], &[], None, Some("x-1")), (ok, 0, none()), "the whole id must match");
    assert_eq!(list(&mut world, &[], &[], None, Some("[")), (ErrorCode::InvalidRegularExpression, 0, none()));

    let mut describe = |name: &str| {
        let request = DescribeTransactionsRequest { transactional_ids: vec![name.into()] };
        match world.ask(0, Request::DescribeTransactions(request)) {
            Response::DescribeTransactions(mut response) => response.transactions.remove(0),
            other => panic!("{other:?}"),
        }
    };
    let found = describe(ID);
    assert_eq!((found.error, &*found.state, found.topics), (ok, "PrepareCommit", d(&[0, 1])));
    assert_eq!(describe("other").error, ErrorCode::TransactionalIdNotFound);
}
