//! The order of one producer's records in the log.

use crate::evidence::context::Context;
use crate::evidence::history::{Acks, Outcome, SessionId};
use crate::evidence::ledger::Reason;
use crate::index::{Index, Seen};
use crate::registry::NONMONOTONIC_SEND;
use crate::verdict::{CheckResult, KafkaCheckResult, about};
use std::collections::BTreeMap;

/// `nonmonotonic-send`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> Vec<CheckResult> {
    let mut result = CheckResult::of(NONMONOTONIC_SEND);
    for (partition, view) in &index.partitions {
        let mut highest: BTreeMap<SessionId, (u32, Seen)> = BTreeMap::new();
        for at in &view.sends {
            let (op, send) = index.send(*at);
            if op.outcome == Outcome::Fail {
                continue;
            }
            // The first offset counts. `duplicate` reports later ones.
            let Some(seen) = view.sightings(send.value).next() else { continue };
            let Some((before, higher)) = highest.get(&op.session).copied() else {
                highest.insert(op.session, (*at, *seen));
                continue;
            };
            result.opportunity(1);
            if seen.offset > higher.offset {
                highest.insert(op.session, (*at, *seen));
                continue;
            }
            let (first, sent_first) = index.send(before);
            // Without idempotence, a record whose answer the producer did not wait for has no order with later ones.
            if ctx.ledger.is_some() && !sent_first.idempotent && first.outcome == Outcome::Unknown {
                highest.insert(op.session, (*at, *seen));
                continue;
            }
            let lost =
                || index.lost_sighting(ctx, *partition, &higher).or_else(|| index.lost_sighting(ctx, *partition, seen));
            // A log that lost its records also lost the state of their producer, and accepts any sequence number as the
            // first. Of two requests in flight, the first may then be rejected (NOT_ENOUGH_REPLICAS, while the ISR
            // fills) and the second accepted. The first is sent again with a new producer epoch (KIP-360), and is
            // written after the second.
            let producer_lost = || index.lost_sequence(ctx, before);
            let unanswered = (sent_first.acks == Acks::None).then_some(Reason::AcksZero);
            let reason =
                index.written_again(ctx, before, higher.offset).or_else(lost).or_else(producer_lost).or(unanswered);
            result.find(NONMONOTONIC_SEND, ctx, reason, Some(op.invoked.0), || {
                let what = format!("value {} is at offset {}", ctx.value_name(send.value), seen.offset);
                let earlier = format!(
                    "value {}, which was sent before it, is at offset {}",
                    ctx.value_name(higher.value),
                    higher.offset
                );
                let lines = vec![what, earlier, index.describe_send(ctx, *at), index.describe_send(ctx, before)];
                about(ctx, send.partition, seen.offset, lines)
            });
            // Later records are compared with this one, so that one loss is reported once.
            if reason.is_some() {
                highest.insert(op.session, (*at, *seen));
            }
        }
    }
    vec![result]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::context::{Excuse, ExcuseKind};
    use crate::evidence::history::SimTime;
    use crate::evidence::history::{History, Op, OpId, OpKind, Send, ValueId};
    use crate::tests::partition;
    use broker_types::Offset;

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
            check(&Index::new(&history, &ctx), &ctx).remove(0).violations_in_all
        };
        assert_eq!((violations(60), violations(61)), (0, 1));
    }

    #[test]
    fn a_log_that_lost_its_producers_state_may_accept_the_second_request_first() {
        let history = overtaken();
        let check = |ctx: &Context| check(&Index::new(&history, ctx), ctx).remove(0);
        let lost = check(&context(vec![loss(30, 60)]));
        assert_eq!((lost.violations_in_all, lost.allowed_in_all()), (0, 1));
        assert!(lost.allowed.contains_key("loss-beyond-budget"));
        // The log had recovered before the first of the two was sent, or it never lost anything.
        assert_eq!(check(&context(vec![loss(10, 30)])).violations_in_all, 1);
        assert_eq!(check(&context(Vec::new())).violations_in_all, 1);
    }
}
