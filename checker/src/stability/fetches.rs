//! The last stable offset and the aborted transactions of a fetch response.

use super::log::{End, Span, TransactionLog};
use crate::calls::FetchedPartition;
use broker_types::lean::LeanSort;
use broker_types::{LeaderEpoch, Offset};
use std::collections::BTreeMap;

/// Whether each marker of a partition commits.
pub(super) type Decisions = BTreeMap<(Offset, LeaderEpoch), bool>;

/// Returns why the last stable offset does not follow from the log and the high watermark of the same response.
pub(super) fn wrong_last_stable(log: &TransactionLog, fetched: &FetchedPartition) -> Option<String> {
    let &FetchedPartition { log_start, last_stable, high_watermark, .. } = fetched;
    let binding = log.open_at(high_watermark).filter(|span| span.first >= log_start && !span.end.is_below(log.settled));
    if let Some(Span { producer, first, .. }) = binding.min_by_key(|span| span.first)
        && first < last_stable
    {
        return Some(format!(
            "the transaction of producer {producer} from offset {first} has no marker below the high watermark"
        ));
    }
    // A replica that has read its log again does not see the deleted records of a transaction. For it, a later batch is the first.
    let begins_there = |span: Span| span.first == last_stable || span.first < log_start && log_start <= last_stable;
    let is_explained = last_stable == high_watermark
        || log.open_at(high_watermark).any(begins_there)
        || last_stable == log_start && log.gaps.first().is_some_and(|gap| gap.start < high_watermark)
        || log.is_uncertain(last_stable);
    (!is_explained).then(|| format!("no transaction that is open at the high watermark begins at offset {last_stable}"))
}

/// Returns why a consumer would keep aborted records, or drop others. The list may go beyond the returned records, as in Kafka.
pub(super) fn wrong_aborted(log: &TransactionLog, decisions: &Decisions, fetched: &FetchedPartition) -> Option<String> {
    let mut listed = fetched.aborted.clone();
    listed.lean_sort();
    for &(producer, last) in &fetched.batches {
        let Some(Span { first, end: End::Marker(marker, epoch), .. }) = log.around(producer, last) else { continue };
        if decisions.get(&(marker, epoch)) != Some(&false) {
            continue;
        }
        // A gap or the log start can hide the true first offset. Any offset after the former marker has the same effect.
        let former = log.before(producer, first).map(|span| span.end);
        let entry = listed[..listed.partition_point(|entry| *entry <= (producer, last))].last();
        if !entry
            .is_some_and(|(of, from)| *of == producer && !matches!(former, Some(End::Marker(at, _)) if at >= *from))
        {
            return Some(format!(
                "it lacks the transaction of producer {producer} from offset {first}, which was aborted at offset {marker}"
            ));
        }
    }
    listed.into_iter().find_map(|(producer, first)| {
        let wrong = match log.around(producer, first).map(|span| span.end) {
            Some(End::Open) => "is still open".to_owned(),
            Some(End::Marker(marker, epoch)) if decisions.get(&(marker, epoch)) == Some(&true) => {
                format!("was committed at offset {marker}")
            }
            Some(End::Marker(marker, _)) if marker < fetched.fetch_offset => {
                format!("ended at offset {marker}, before the fetch begins")
            }
            None if !log.is_uncertain(first) => "is not in the log".to_owned(),
            _ => return None,
        };
        Some(format!("it has a transaction of producer {producer} from offset {first}, which {wrong}"))
    })
}
