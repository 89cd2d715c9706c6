//! A fetch response, compared with a log: its batches, its last stable offset and its aborted transactions.

use crate::evidence::calls::FetchedPartition;
use crate::log_history::log::{End, Log, Span};
use crate::log_history::replica::Horizons;
use crate::log_history::tree::BatchIdentity;
use broker_types::Offset;

/// Whether a transaction holds back the last stable offset of every replica with this log.
fn is_binding(span: &Span, horizons: Horizons, log_start: Offset, high_watermark: Offset) -> bool {
    span.first >= log_start.max(horizons.compacted) && !span.end.is_below(horizons.markers.max(high_watermark))
}

/// The lowest and the highest last stable offset that a replica can have. They differ only if a part of its log is unknown, or was
/// removed, loaded or truncated.
pub(crate) fn last_stable_between(
    log: Log<'_>,
    horizons: Horizons,
    log_start: Offset,
    high_watermark: Offset,
) -> (Offset, Offset) {
    let (mut lowest, mut highest) = (high_watermark, high_watermark);
    for span in log.transactions_at(high_watermark) {
        lowest = lowest.min(span.first);
        if is_binding(&span, horizons, log_start, high_watermark) {
            highest = highest.min(span.first);
        }
    }
    (if log.path.known_from() == Offset::ZERO { lowest } else { Offset::ZERO }, highest)
}

/// Returns why the batches are not those of the log, from the fetch offset on and below the end of what the client may read.
pub(super) fn wrong_batches(log: Log<'_>, horizons: Horizons, fetched: &FetchedPartition) -> Option<String> {
    let mut next = fetched.fetch_offset;
    for batch in fetched.returned.iter().map(BatchIdentity::from) {
        let own = log.batch_at(batch.base).map(|(epoch, own)| own.identity(epoch));
        let wrong = match own {
            _ if batch.last < next => format!("the position was {next}"),
            _ if batch.base > next.max(horizons.compacted) => format!("not offset {next}"),
            _ if batch.base >= fetched.high_watermark => format!("the high watermark was {}", fetched.high_watermark),
            Some(own) if own != batch && !own.may_have_become(batch, horizons.compacted) => {
                format!("its log has {own}")
            }
            None if batch.base >= log.path.end() => format!("its log ends at offset {}", log.path.end()),
            _ => {
                next = batch.last + 1;
                continue;
            }
        };
        return Some(format!("it has {batch}, but {wrong}"));
    }
    None
}

/// Returns why the last stable offset does not follow from the log and the high watermark of the same response.
pub(super) fn wrong_last_stable(log: Log<'_>, horizons: Horizons, fetched: &FetchedPartition) -> Option<String> {
    let &FetchedPartition { log_start, last_stable, high_watermark, .. } = fetched;
    let open: Vec<Span> = log.transactions_at(high_watermark).collect();
    let binding = open.iter().filter(|span| is_binding(span, horizons, log_start, high_watermark));
    if let Some(Span { producer, first, .. }) = binding.min_by_key(|span| span.first)
        && *first < last_stable
    {
        return Some(format!(
            "the transaction of producer {producer} from offset {first} has no marker below the high watermark"
        ));
    }
    // A replica that has read its log again does not see the removed records of a transaction. For it, a later batch is the first.
    let begins_there = |span: &Span| {
        span.first == last_stable
            || span.first < log_start.max(horizons.compacted) && log_start.max(span.first) <= last_stable
    };
    let is_explained = last_stable == high_watermark
        || open.iter().any(begins_there)
        || last_stable == log_start && log.path.first_unknown(Offset::ZERO, high_watermark).is_some()
        || log.path.first_unknown(last_stable, last_stable + 1).is_some()
        || log
            .transactions_at(last_stable + 1)
            .any(|span| span.first == last_stable && matches!(span.end, End::Unknown(_)));
    (!is_explained).then(|| format!("no transaction that is open at the high watermark begins at offset {last_stable}"))
}

/// Returns why a batch for `read_committed` is not below the last stable offset of the log.
pub(super) fn unstable_batch(log: Log<'_>, horizons: Horizons, fetched: &FetchedPartition) -> Option<String> {
    let (_, stable) = last_stable_between(log, horizons, fetched.log_start, fetched.high_watermark);
    let (_, last) = fetched.batches.iter().find(|(_, last)| *last >= stable)?;
    Some(format!("it has offset {last}, but the last stable offset was {stable}"))
}

/// Returns why a consumer would keep aborted records, or drop others. The list may go beyond the returned records, as in Kafka.
pub(super) fn wrong_aborted(log: Log<'_>, _: Horizons, fetched: &FetchedPartition) -> Option<String> {
    let mut listed = fetched.aborted.clone();
    listed.sort();
    for &(producer, last) in &fetched.batches {
        let Some(Span { first, end: End::Marker { at: marker, commits: Some(false) }, .. }) =
            log.transaction_at(producer, last + 1)
        else {
            continue;
        };
        // Compaction or the log start can hide the true first offset. Any offset after the former marker has the same effect.
        let former = log.marker_before(producer, first);
        let entry = listed[..listed.partition_point(|entry| *entry <= (producer, last))].last();
        if !entry.is_some_and(|(of, from)| *of == producer && former < Some(*from)) {
            return Some(format!(
                "it lacks the transaction of producer {producer} from offset {first}, which was aborted at offset {marker}"
            ));
        }
    }
    listed.into_iter().find_map(|(producer, first)| {
        let wrong = match log.transaction_at(producer, first + 1).map(|span| span.end) {
            Some(End::Open) => "is still open".to_owned(),
            Some(End::Marker { at, commits: Some(true) }) => format!("was committed at offset {at}"),
            Some(End::Marker { at, .. }) if at < fetched.fetch_offset => {
                format!("ended at offset {at}, before the fetch begins")
            }
            None if log.path.first_unknown(first, first + 1).is_none() => "is not in the log".to_owned(),
            _ => return None,
        };
        Some(format!("it has a transaction of producer {producer} from offset {first}, which {wrong}"))
    })
}
