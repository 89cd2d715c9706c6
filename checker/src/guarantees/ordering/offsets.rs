//! Each offset has one value, and each value one offset.

use crate::evidence::context::Context;
use crate::evidence::history::SessionId;
use crate::evidence::ledger::Reason;
use crate::index::{Index, PartitionView};
use crate::measures::harms::{Harm, Harms};
use crate::registry::{DUPLICATE, INCONSISTENT_OFFSET};
use crate::verdict::{CheckResult, KafkaCheckResult, about};
use broker_types::Offset;

/// `inconsistent-offset` and `duplicate`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context, harms: &mut Harms) -> Vec<CheckResult> {
    let mut inconsistent = CheckResult::of(INCONSISTENT_OFFSET);
    let mut duplicate = CheckResult::of(DUPLICATE);
    for view in index.partitions.values() {
        inconsistent_offsets(index, ctx, view, &mut inconsistent);
        duplicates(index, ctx, view, &mut duplicate, harms);
    }
    vec![inconsistent, duplicate]
}

fn inconsistent_offsets(index: &Index<'_>, ctx: &Context, view: &PartitionView, result: &mut CheckResult) {
    let partition = view.id;
    for at_offset in view.seen.chunk_by(|a, b| a.offset == b.offset) {
        // There is something to compare if the offset was seen twice.
        let is_comparable =
            at_offset.len() > 1 || at_offset[0].read_last != at_offset[0].read || at_offset[0].acked.is_some();
        result.opportunity(u64::from(is_comparable));
        if at_offset.len() == 1 {
            continue;
        }
        // All but one of the values must have been lost for an allowed reason.
        let reasons: Vec<_> = at_offset.iter().map(|seen| index.lost_sighting(ctx, partition, seen)).collect();
        let unexcused = reasons.iter().filter(|reason| reason.is_none()).count();
        let reason = if unexcused > 1 { None } else { reasons.iter().flatten().min().copied() };
        result.find(INCONSISTENT_OFFSET, ctx, reason, None, || {
            let lines = at_offset.iter().flat_map(|seen| index.describe_seen(ctx, partition, seen)).collect();
            about(ctx, partition, at_offset[0].offset, lines)
        });
    }
}

fn duplicates(index: &Index<'_>, ctx: &Context, view: &PartitionView, result: &mut CheckResult, harms: &mut Harms) {
    let partition = view.id;
    let sends = view.sends.iter().map(|at| index.send(*at).1);
    let checked = sends.filter(|send| send.idempotent && view.sightings(send.value).next().is_some());
    result.opportunity(checked.count() as u64);
    for (value, sightings) in view.repeated_values() {
        let Some((at, op, _)) = index.sender(partition, value) else { continue };
        let reason = index
            .written_again(ctx, at, sightings[sightings.len() - 1].offset)
            .or_else(|| {
                unknown_producer(index, ctx, view, op.session, [sightings[0].offset, sightings.last()?.offset])
                    .filter(|_| sightings.len() == 2)
            })
            .or_else(|| index.copies_apart(ctx, at, &sightings));
        if let Some(second) = sightings.iter().filter(|seen| seen.read.is_some()).nth(1) {
            harms.add(Harm::WrittenTwice, None, partition, Some(second.offset), reason.into());
        }
        result.find(DUPLICATE, ctx, reason, op.returned.map(|at| at.0), || {
            let lines = sightings.iter().flat_map(|seen| index.describe_seen(ctx, partition, seen)).collect();
            about(ctx, partition, sightings.last().map(|seen| seen.offset), lines)
        });
    }
}

/// Whether the leader that wrote the second copy had copied neither the first one nor a later record of its producer.
fn unknown_producer(
    index: &Index<'_>,
    ctx: &Context,
    view: &PartitionView,
    session: SessionId,
    [first, second]: [Offset; 2],
) -> Option<Reason> {
    let (_, copied_from) = ctx.copied_from.get(&view.id)?.iter().rfind(|(start, _)| *start <= second)?;
    let own = view.sends.iter().filter(|at| index.op(**at).session == session);
    let is_known = own.filter_map(|at| index.acknowledged(*at)).any(|offset| (*copied_from..second).contains(&offset));
    (first < *copied_from && !is_known).then_some(Reason::ProducerTrimmed)
}
