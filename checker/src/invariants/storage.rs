//! The files on the disks at the end of a run.

pub(crate) mod cleanup;
mod indexes;
mod producers;

use crate::evidence::cite;
use crate::evidence::context::{Context, LossKind};
use crate::evidence::end_state::{BatchEnd, ReplicaEnd};
use crate::evidence::rule::Rule;
use crate::findings::Findings;
use crate::registry::{CheckInfo, EPOCH_CACHE, INDEX_ENTRIES, LOG_READABLE, PRODUCER_SNAPSHOT};
use broker_types::{LeaderEpoch, Offset, TopicIdPartition};
use checker_histories::Symptom;

/// Checks the files of every replica of a partition.
pub(crate) fn check(partition: TopicIdPartition, replicas: &[ReplicaEnd], ctx: &Context, out: &mut Findings) {
    let deleted = ctx.deleted_below.get(&partition).copied().unwrap_or_default();
    // As in Kafka, a follower truncates no further than to its log start, so the deleted batches of a lost history stay.
    let is_abandoned =
        |batch: &BatchEnd| batch.last < ctx.trimmed_below(partition) && ctx.was_lost(partition, batch.last);
    for replica in replicas {
        let mut report = |check: &'static CheckInfo, opportunities: u64, wrong: Option<String>| {
            out.opportunity(check, opportunities);
            let Some(wrong) = wrong else { return };
            out.find(check, ctx, None, None, || {
                let pair = first_overlap(replica, is_abandoned);
                if check.id == LOG_READABLE.id
                    && replica.damage.is_none()
                    && pair.is_some_and(|pair| is_torn(pair[1].base, pair[0].last))
                {
                    cite::symptom(Symptom::TornOffset);
                }
                if check.id == INDEX_ENTRIES.id && has_erased_index(ctx, replica) {
                    cite::symptom(Symptom::ErasedIndex);
                }
                let (name, node) = (ctx.partition_name(partition), ctx.node_name(replica.node));
                vec![format!("{name} on {node}: {wrong}")]
            });
        };
        report(LOG_READABLE, 1, replica.damage.clone().or_else(|| wrong_order(replica, is_abandoned)));
        if let Some(starts) = &replica.epoch_starts {
            let keeps_starts = ctx.requires(Rule::CleanerKeepsEpochStarts);
            let cleaned = if keeps_starts { Offset::ZERO } else { ctx.cleaned_until(partition) };
            report(EPOCH_CACHE, 1, wrong_epoch_starts(replica, starts, deleted, cleaned));
        }
        for (check, cases, wrong) in wrong_derived_files(partition, replica, ctx, ctx.idle_below(partition)) {
            report(check, cases, wrong);
        }
    }
}

/// Compares the indexes and the producer snapshots with the batches. Returns each check with its cases and its first finding.
/// A producer whose last batch is below `idle_below` may have expired.
pub(crate) fn wrong_derived_files(
    partition: TopicIdPartition,
    replica: &ReplicaEnd,
    ctx: &Context,
    idle_below: Offset,
) -> Vec<(&'static CheckInfo, u64, Option<String>)> {
    let mut results = Vec::new();
    if let Some(segments) = &replica.segments {
        let (checked, wrong) = indexes::check(segments, &replica.batches);
        results.push((INDEX_ENTRIES, checked, wrong));
    }
    if let Some(snapshots) = &replica.producer_snapshots {
        let deleted = ctx.deleted_below.get(&partition).copied().unwrap_or_default();
        let (checked, wrong) = producers::check(replica, snapshots, idle_below, deleted, ctx.cleaned_until(partition));
        results.push((PRODUCER_SNAPSHOT, checked, wrong));
    }
    results
}

fn has_erased_index(ctx: &Context, replica: &ReplicaEnd) -> bool {
    let lost_power = ctx.losses.iter().any(|loss| (loss.node, loss.kind) == (replica.node, LossKind::PowerLoss));
    lost_power && replica.segments.as_ref().is_some_and(|all| indexes::are_only_erased(all, &replica.batches))
}

fn describe(batch: &BatchEnd) -> String {
    format!("batch {}..={} of leader epoch {}", batch.base, batch.last, batch.leader_epoch)
}

/// Whether a batch has the offset that was due, with zeros in place of its first bytes. A sector can end anywhere in that field.
fn is_torn(found: Offset, previous: Offset) -> bool {
    let due = previous.0.saturating_add(1);
    found.0 < due && (0..8).any(|kept| due % (1 << (8 * kept)) == found.0)
}

/// Any epoch may follow a batch that `is_abandoned`.
fn first_overlap(replica: &ReplicaEnd, is_abandoned: impl Fn(&BatchEnd) -> bool) -> Option<&[BatchEnd]> {
    replica.batches.windows(2).find(|pair| {
        pair[1].base <= pair[0].last || pair[1].leader_epoch < pair[0].leader_epoch && !is_abandoned(&pair[0])
    })
}

/// Finds batches that do not continue the log.
fn wrong_order(replica: &ReplicaEnd, is_abandoned: impl Fn(&BatchEnd) -> bool) -> Option<String> {
    let reversed = replica.batches.iter().find(|batch| batch.last < batch.base);
    let pair = first_overlap(replica, is_abandoned);
    let past = replica.batches.last().filter(|last| last.last >= replica.log_end);
    reversed
        .map(|batch| format!("{} has a last offset below its first", describe(batch)))
        .or_else(|| pair.map(|pair| format!("{} follows {}", describe(&pair[1]), describe(&pair[0]))))
        .or_else(|| past.map(|batch| format!("{} is past the log end offset {}", describe(batch), replica.log_end)))
}

/// Finds an epoch whose start in the checkpoint is wrong. Epochs without a batch are legal: their leaders wrote nothing.
/// The checkpoint may leave out the offsets below `deleted`, which stay in their segment. Below `cleaned`, an epoch can start in a gap.
fn wrong_epoch_starts(
    replica: &ReplicaEnd,
    starts: &[(LeaderEpoch, Offset)],
    deleted: Offset,
    cleaned: Offset,
) -> Option<String> {
    let is_unordered = |pair: &&[(LeaderEpoch, Offset)]| pair[1].0 <= pair[0].0 || pair[1].1 <= pair[0].1;
    if let Some(pair) = starts.windows(2).find(is_unordered) {
        let [(first, from), (second, to)] = pair else { return None };
        return Some(format!(
            "the checkpoint has epoch {second} from offset {to} after epoch {first} from offset {from}"
        ));
    }
    let (mut former, mut end) = (None, Offset::ZERO);
    let from = starts.first().map_or(deleted, |(_, start)| deleted.min(*start));
    for batch in replica.batches.iter().filter(|batch| batch.last >= from) {
        let gap = std::mem::replace(&mut end, batch.last + 1)..batch.base.min(cleaned);
        if former == Some(batch.leader_epoch) {
            continue;
        }
        let is_first = former.is_none();
        former = Some(batch.leader_epoch);
        let cached = starts.iter().find(|(epoch, _)| *epoch == batch.leader_epoch);
        let fits = match cached {
            Some((_, start)) if is_first => *start <= batch.base.max(from),
            Some((_, start)) => *start == batch.base || gap.contains(start),
            None => false,
        };
        if !fits {
            let cached = cached.map_or("lacks that epoch".to_owned(), |(_, start)| format!("has offset {start}"));
            return Some(format!("the first batch of its epoch is {}, but the checkpoint {cached}", describe(batch)));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_offset_without_its_first_bytes_is_torn() {
        let torn = [0, 94, 95, 605, 606].map(|base| is_torn(Offset(base), Offset(605)));
        assert_eq!(torn, [true, true, false, false, false]);
    }
}
