//! The order of one producer's records in the log.

use crate::{judge_one, partition};
use broker_types::Offset;
use checker::{
    Acks, Context, Excuse, ExcuseKind, History, Op, OpId, OpKind, Outcome, Send, SessionId, SimTime, ValueId,
};

/// Value 1 was sent first, but has the higher offset.
fn overtaken() -> History {
    let send = |value: u64, invoked: u64, offset: i64| Op {
        id: OpId(value),
        session: SessionId(1),
        invoked: SimTime(invoked),
        returned: Some(SimTime(100)),
        outcome: Outcome::Ok,
        kind: OpKind::Send(Send {
            partition: partition(0),
            value: ValueId(value),
            digest: 0,
            acks: Acks::All,
            idempotent: true,
            offset: Some(Offset(offset)),
            error: None,
            source: None,
            key: None,
            is_tombstone: false,
            balance: None,
        }),
    };
    History { ops: vec![send(1, 40, 7), send(2, 50, 3)] }
}

fn context(excuses: Vec<Excuse>) -> Context {
    Context { excuses: Some([(partition(0), excuses)].into()), ..Context::default() }
}

fn loss(at: u64, until: u64) -> Excuse {
    Excuse { kind: ExcuseKind::LossBeyondBudget, at: SimTime(at), until: Some(SimTime(until)) }
}

#[test]
fn a_broker_that_forgot_the_producer_may_accept_the_second_request_first() {
    let mut history = overtaken();
    let millis = |ms: u64| SimTime(ms * 1_000_000);
    for op in &mut history.ops {
        (op.invoked, op.returned) = (millis(op.invoked.0), Some(millis(100)));
    }
    // The first request took 60 ms.
    let violations = |limit| {
        let ctx = Context { producer_expiration_ms: Some(limit), ..context(Vec::new()) };
        judge_one("nonmonotonic-send", &history, &ctx).violations_in_all
    };
    assert_eq!((violations(60), violations(61)), (0, 1));
}

#[test]
fn a_log_that_lost_its_producers_state_may_accept_the_second_request_first() {
    let history = overtaken();
    let check = |ctx: &Context| judge_one("nonmonotonic-send", &history, ctx);
    let lost = check(&context(vec![loss(30, 60)]));
    assert_eq!((lost.violations_in_all, lost.allowed_in_all()), (0, 1));
    assert!(lost.allowed.contains_key("loss-beyond-budget"));
    // The log had recovered before the first of the two was sent, or it never lost anything.
    assert_eq!(check(&context(vec![loss(10, 30)])).violations_in_all, 1);
    assert_eq!(check(&context(Vec::new())).violations_in_all, 1);
}
