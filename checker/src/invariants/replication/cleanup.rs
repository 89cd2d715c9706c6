//! Records that a broker removes on purpose: the oldest segments, or all but the last record of each key.

use super::replica_set::ReplicaSet;
use crate::findings::{Findings, Source};
use crate::registry::{CLEANED_RANGE, DELETED_SEGMENTS};
use broker_types::Offset;
use broker_types::observation::{Cleaned, SegmentsDeleted};

/// Only whole, committed segments are deleted, the oldest first, and never the active one.
pub(crate) fn segments_deleted(source: Source<'_>, out: &mut Findings, set: &mut ReplicaSet, fact: &SegmentsDeleted) {
    let &SegmentsDeleted { from, until, active, .. } = fact;
    out.opportunity(DELETED_SEGMENTS, 1);
    let start = set.log_of(source.node).map_or(from, |log| log.start());
    // The facts do not say where the disk of a tiered log began when it was opened.
    let offloaded = set.lineage.find(source.node).and_then(|replica| replica.past.bounds.latest().offloaded);
    let start = if set.lineage.store.is_used() { offloaded.unwrap_or(from).max(start) } else { start };
    let wrong = match past_limit(until, active, set.high_watermark_of(source.node)) {
        _ if until <= from => Some("that range is empty".to_owned()),
        _ if from > start => Some(format!("its log started at offset {start}, and older records were kept")),
        wrong => wrong,
    };
    if let Some(wrong) = wrong {
        out.violation(DELETED_SEGMENTS, source, || {
            let (partition, node, at) = (source.partition(set.id()), source.name(), source.time());
            vec![format!("{partition}: {node} deleted segments from offset {from} up to {until} at {at}"), wrong]
        });
    }
    set.deleted_below(source, until);
}

/// The cleaner rewrites only committed segments, and never the active one. What it must keep is checked by reads.
pub(crate) fn cleaned(source: Source<'_>, out: &mut Findings, set: &ReplicaSet, fact: &Cleaned) {
    out.opportunity(CLEANED_RANGE, 1);
    let when_written = set.lineage.find(source.node).and_then(|own| own.cleaner_watermarks.get(&fact.from).copied());
    let high_watermark = set.high_watermark_of(source.node).max(when_written.unwrap_or_default());
    if let Some(wrong) = past_limit(fact.until, fact.active, high_watermark) {
        out.violation(CLEANED_RANGE, source, || {
            let (partition, node, at) = (source.partition(set.id()), source.name(), source.time());
            vec![format!("{partition}: {node} cleaned its log up to offset {} at {at}", fact.until), wrong]
        });
    }
}

/// Why `until` is too high: the active segment and uncommitted records stay as they are.
fn past_limit(until: Offset, active: Offset, high_watermark: Offset) -> Option<String> {
    if until > active {
        return Some(format!("its active segment starts at offset {active}"));
    }
    (until > high_watermark).then(|| format!("its high watermark was {high_watermark}"))
}
