//! What a replica would find if it restarted now. Later work often repairs a wrong file before any restart reads it.

use super::node_state::{idle_below, wrong_epoch};
use super::storage::wrong_derived_files;
use crate::SimTime;
use crate::evidence::context::Context;
use crate::evidence::end_state::ReplicaEnd;
use crate::log_history::log::Log;
use broker_types::observation::ReplicaState;
use broker_types::{LeaderEpoch, Offset};
use std::ops::Range;

/// The files of a running replica.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StoredReplica {
    /// Its line in `recovery-point-offset-checkpoint`.
    pub recovery_point: Offset,
    /// The first offset that a power loss could take away.
    pub unsynced: Option<Offset>,
    /// A power loss could bring back records that were truncated.
    pub has_unsynced_cut: bool,
    /// The lines of `leader-epoch-checkpoint`.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// It was just recovered, so no write of that file is pending.
    pub is_recovered: bool,
    /// The offsets in the names of its first segment and of its newest producer snapshot.
    pub first_segment: Offset,
    pub last_snapshot: Offset,
    /// All of its files, if it was recovered or truncated since they were last read.
    pub files: Option<ReplicaEnd>,
}

/// Returns the first thing that a restart would get wrong. The judge has the batches from `known_from` on.
pub(crate) fn surprise(
    ctx: &Context,
    now: SimTime,
    log: Log<'_>,
    known_from: Offset,
    state: &ReplicaState,
    stored: &StoredReplica,
) -> Option<String> {
    let (promised, durable) = (stored.recovery_point, stored.unsynced.unwrap_or(log.path.end()));
    if promised > durable {
        return Some(format!("its checkpoint has the recovery point {promised}, but offset {durable} is not synced"));
    }
    if stored.has_unsynced_cut {
        return Some("its truncation is not synced, so the removed records can return".to_owned());
    }

    // Recovery reads the epochs of all other offsets from their batches.
    let trusted: Range<Offset> = stored.epochs.first().map_or(promised, |(_, start)| known_from.max(*start))..promised;
    if let Some([own, right]) = wrong_epoch(log, trusted, &stored.epochs) {
        return Some(format!("its checkpoint has {own}, but {right}"));
    }

    // The log grows past the start of such an epoch, and the next recovery then trusts it.
    let newest = state.epochs.last().map(|(epoch, _)| *epoch);
    if let Some((epoch, _)) =
        stored.epochs.last().filter(|(epoch, _)| stored.is_recovered && newest.is_some_and(|own| own < *epoch))
    {
        return Some(format!("its checkpoint still has leader epoch {epoch}, which recovery has dropped"));
    }

    // A tiered replica keeps those producers beside its log.
    let needs_snapshot = stored.last_snapshot < stored.first_segment && !ctx.rules(state.partition).cleanup.is_tiered;
    let is_deleted = |offset: Offset| offset < stored.first_segment;
    let mut producers = state.producers.iter().filter(|_| needs_snapshot);
    if let Some((id, _)) = producers.find(|(_, entry)| entry.last_offset.is_some_and(is_deleted)) {
        return Some(format!("the last batch of producer {id} is deleted, and no producer snapshot takes its place"));
    }
    let results = wrong_derived_files(state.partition, stored.files.as_ref()?, ctx, idle_below(ctx, log, now));
    results.into_iter().find_map(|(.., wrong)| wrong)
}
