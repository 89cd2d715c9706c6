//! The order of one producer's records in the log.

use crate::evidence::context::Context;
use crate::evidence::history::{Acks, Outcome, SessionId};
use crate::evidence::ledger::Reason;
use crate::index::{Index, Seen};
use crate::registry::NONMONOTONIC_SEND;
use crate::verdict::{CheckResult, KafkaCheckResult, about};
use broker_types::lean::LeanMap;

/// `nonmonotonic-send`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> Vec<CheckResult> {
    let mut result = CheckResult::of(NONMONOTONIC_SEND);
    for (partition, view) in &index.partitions {
        let mut highest: LeanMap<SessionId, (u32, Seen)> = LeanMap::new();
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
