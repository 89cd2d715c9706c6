//! Compaction removes a record only if a later one has its key. A tombstone deletes its key, and is removed itself when
//! no older record has that key. (`aborted-read` finds aborted records that compaction kept.)

use super::final_reads::committed;
use crate::evidence::context::Context;
use crate::evidence::history::{Outcome, ValueId};
use crate::index::transactions::Fate;
use crate::index::{Index, PartitionView};
use crate::registry::COMPACTED_LAST_VALUE;
use crate::verdict::{CheckResult, KafkaCheckResult};
use broker_types::Offset;
use broker_types::lean::LeanMap;

/// `compacted-last-value`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> CheckResult {
    let mut result = CheckResult::of(COMPACTED_LAST_VALUE);
    let is_compacted = |view: &&PartitionView| ctx.rules(view.id).compacted || ctx.cleaned_below.contains_key(&view.id);
    for view in index.partitions.values().filter(is_compacted) {
        if let Some(found) = committed(index, ctx, view.id) {
            last_values(index, ctx, view, &found, &mut result);
        }
    }
    result
}

fn last_values(
    index: &Index<'_>,
    ctx: &Context,
    view: &PartitionView,
    found: &[(Offset, ValueId)],
    result: &mut CheckResult,
) {
    let partition = view.id;
    // The last record of each key that was kept, and may have been committed.
    let mut last: LeanMap<u64, Offset> = LeanMap::new();
    for (offset, value) in found {
        let Some((at, op, send)) = index.sender(partition, *value) else { continue };
        let is_aborted = index.transactions.of(at).is_some_and(|transaction| transaction.fate == Fate::Aborted);
        if let Some(key) = send.key.filter(|_| op.outcome != Outcome::Fail && !is_aborted) {
            last.insert(key, *offset);
        }
    }
    let (deleted, reach) = (deleted(index, view), index.reached_at_end([partition]));
    for at in &view.sends {
        let (op, send) = index.send(*at);
        let Some((key, offset)) = send.key.zip(index.acknowledged(*at)) else { continue };
        result.case(ctx, reach, 1);
        let kept = last.get(&key).copied();
        let is_deleted = kept.is_none() && deleted.get(&key).is_some_and(|tombstone| *tombstone >= offset);
        if is_deleted || kept.is_some_and(|kept| kept >= offset) {
            continue;
        }
        let reason = index.wrong_at_the_end(ctx, *at).or(reach);
        result.find(COMPACTED_LAST_VALUE, ctx, reason, Some(op.invoked.0), || {
            let what = match kept {
                Some(kept) => format!("the last record of key {key} in the log is at offset {kept}"),
                None => format!("the log has no record of key {key}"),
            };
            vec![index.describe_send(ctx, *at), what]
        });
    }
}

/// The highest possible offset of the last tombstone of each key.
fn deleted(index: &Index<'_>, view: &PartitionView) -> LeanMap<u64, Offset> {
    let mut last: LeanMap<u64, Offset> = LeanMap::new();
    for at in &view.sends {
        let (op, send) = index.send(*at);
        let is_aborted = index.transactions.of(*at).is_some_and(|transaction| transaction.fate == Fate::Aborted);
        if let Some(key) = send.key.filter(|_| send.is_tombstone && op.outcome != Outcome::Fail && !is_aborted) {
            let highest = last.entry(key).or_insert(Offset::ZERO);
            *highest = (*highest).max(send.offset.unwrap_or(Offset(i64::MAX)));
        }
    }
    last
}
