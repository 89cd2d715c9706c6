//! The work that tiered storage has left to do. The clock of a `log` is the time when the wait for it began.

use crate::invariants::removal::{Log, StoredSegment, retention};
use crate::log_history::log_model::Runs;
use crate::log_history::partition::Partition;
use crate::log_history::store::{Segment, Store};
use broker_types::Offset;
use broker_types::observation::RemoteState;

/// A segment that should be gone, if no log needs the offsets below `start`.
pub(crate) fn in_store(store: &Store, start: Offset) -> Option<String> {
    store.0.values().find_map(|segment| {
        let needed = segment.path.start().max(start)..segment.path.end();
        let why = match segment.state {
            RemoteState::DeleteFinished => return None,
            RemoteState::DeleteStarted => "its deletion has begun",
            _ if needed.is_empty() => "no log needs it",
            RemoteState::CopyStarted if store.hole(&segment.path, needed).is_none() => {
                "it is unfinished, and others have its records"
            }
            _ => return None,
        };
        Some(format!("{segment} is still in the store, although {why}"))
    })
}

/// What any replica has to do.
pub(crate) fn on_disk(store: &Store, path: &Runs, log: Log<'_>) -> Option<String> {
    let oldest = log.segments.first()?;
    let (last, next) = (oldest.batches.last()?.last, log.segments.get(1).map(|next| next.base));
    let is_due = retention::too_early(Log { rules: log.rules.local(), ..log }, last + 1).is_none();
    let is_held = next.is_some_and(|next| store.hole(path, oldest.base.max(log.start)..next).is_some());
    (is_due && !is_held).then(|| format!("has offsets {} to {last} on its disk, beyond local retention", oldest.base))
}

/// What only a leader has to do.
pub(crate) fn of_leader(lineage: &Partition, path: &Runs, log: Log<'_>) -> Option<String> {
    let local_start = log.segments.first()?.base.max(log.start);
    let stable = lineage
        .log(path)
        .transactions_at(log.high_watermark)
        .map(|span| span.first)
        .fold(log.high_watermark, Offset::min);
    let closed = log.segments.iter().map(|segment| segment.base).rfind(|base| *base <= stable).unwrap_or_default();
    if let Some(hole) =
        lineage.store.hole(path, local_start..closed).filter(|_| log.rules.tiering.is_some_and(|rules| rules.copies))
    {
        return Some(format!("has not copied offset {hole}, whose segment is closed and stable"));
    }
    // Where segments overlap, a broker may use either, and cannot know the size of a part.
    let overlaps =
        |own: &Segment, other: &Segment| own.path.start() < other.path.end() && other.path.start() < own.path.end();
    let is_alone = |own: &Segment| lineage.store.finished().filter(|other| overlaps(own, other)).count() == 1;
    let mut remote = lineage.store.holders(path, log.start..local_start);
    let (oldest, _) = remote.next().filter(|(oldest, _)| is_alone(oldest))?;
    let whole = remote.filter(|(segment, held)| is_alone(segment) && held.end == segment.path.end());
    let sizes = whole.flat_map(|(segment, _)| segment.batches.iter().flatten()).map(|batch| u64::from(batch.size));
    let later: u64 = sizes
        .chain(log.segments.iter().flat_map(|StoredSegment { batches, .. }| batches).map(|batch| batch.bytes))
        .sum();
    let newest =
        oldest.batches.iter().flatten().map(|batch| batch.max_timestamp).max().filter(|newest| *newest >= 0)?;
    let has_expired = log.rules.retention_ms.is_some_and(|ms| log.now - newest > ms)
        || log.rules.retention_bytes.is_some_and(|most| later >= most);
    has_expired.then(|| format!("keeps {oldest} in its log, beyond the retention of both tiers"))
}
