//! Compares what a replica has in memory with its log, before a request or an election depends on it.

use crate::evidence::context::Context;
use crate::evidence::history::SimTime;
use crate::log_history::log::Log;
use crate::log_history::replica::Horizons;
use crate::log_history::tree::{Batch, Kind};
use broker_types::observation::{ProducerEntry, ReplicaState};
use broker_types::{LeaderEpoch, Offset};
use std::ops::Range;

/// The first difference: what the replica has, and what follows from its log. `unsynced` is the first offset that is not durable.
pub(crate) fn difference(
    ctx: &Context,
    now: SimTime,
    log: Log<'_>,
    horizons: Horizons,
    state: &ReplicaState,
    unsynced: Option<Offset>,
) -> Option<[String; 2]> {
    if let Some(end) = state.log_ends.iter().find(|end| **end != log.path.end()) {
        return Some([format!("the log end {end}"), format!("its log ends at {}", log.path.end())]);
    }
    // A follower that starts inside a batch has its recovery point there. Recovery reads that whole batch.
    let end_of_batch = |offset| log.batch_at(offset).map_or(offset + 1, |(_, batch)| batch.end());
    if let Some(offset) = unsynced.filter(|offset| end_of_batch(*offset) <= state.recovery_point) {
        return Some([
            format!("the recovery point {}", state.recovery_point),
            format!("offset {offset} is not synced"),
        ]);
    }
    let known_from = known_from(log, horizons);
    wrong_state(ctx, now, log, known_from, state).or_else(|| forgotten_coordinator(log, known_from, state))
}

/// The first offset from which the judge and the replica both have all batches.
pub(crate) fn known_from(log: Log<'_>, horizons: Horizons) -> Offset {
    log.path.known_from().max(log.path.start()).max(horizons.deleted).max(horizons.compacted)
}

/// Without that epoch, a leader accepts the marker of a deposed coordinator.
fn forgotten_coordinator(log: Log<'_>, known_from: Offset, state: &ReplicaState) -> Option<[String; 2]> {
    let mut without = state.producers.iter().filter(|(_, entry)| entry.coordinator_epoch.is_none());
    without.find_map(|(id, _)| {
        let (_, last) = log.last_of(*id).filter(|(_, last)| last.kind.is_marker() && last.base >= known_from)?;
        Some([
            format!("no coordinator epoch for producer {id}"),
            format!("its log has a marker at offset {}", last.base),
        ])
    })
}

/// The same for its epochs and producers alone. The batches below `known_from` may not be part of them.
pub(crate) fn wrong_state(
    ctx: &Context,
    now: SimTime,
    log: Log<'_>,
    known_from: Offset,
    state: &ReplicaState,
) -> Option<[String; 2]> {
    wrong_epoch(log, known_from..log.path.end(), &state.epochs)
        .or_else(|| wrong_producer(ctx, now, log, known_from, state))
}

/// Compares the first offsets of `epochs` with the batches `within` a part of the log.
pub(crate) fn wrong_epoch(
    log: Log<'_>,
    within: Range<Offset>,
    epochs: &[(LeaderEpoch, Offset)],
) -> Option<[String; 2]> {
    let parts = log.path.parts().map(|(epoch, all)| (epoch, all.start.max(within.start)..all.end.min(within.end)));
    let parts = parts.filter(|(_, offsets)| !offsets.is_empty());
    let mut edges = parts.flat_map(|(epoch, offsets)| [(epoch, offsets.start), (epoch, offsets.end + -1)]);
    edges.find_map(|(written, offset)| {
        let (written, own) = (written?, epochs.iter().rfind(|(_, start)| *start <= offset).map(|(epoch, _)| *epoch));
        let name = || own.map_or("no leader epoch".to_owned(), |epoch| format!("leader epoch {epoch}"));
        (own != Some(written))
            .then(|| [format!("{} for offset {offset}", name()), format!("that batch has epoch {written}")])
    })
}

/// Whether a replica may have expired a producer by `now`, if `last` is the producer's last batch in its log.
///
/// An open transaction keeps its producer.
pub(crate) fn may_have_expired(ctx: &Context, last: &Batch, now: SimTime) -> bool {
    last.kind != Kind::Transactional && is_old(ctx, last, now)
}

/// Half of the expiration time is enough, because a broker's clock can run fast.
fn is_old(ctx: &Context, batch: &Batch, now: SimTime) -> bool {
    let age_ms = now.0.saturating_sub(batch.written().unwrap_or_default().0) / 1_000_000;
    let error_ms = ctx.timestamp_error.map_or(0, |error| error.clock_jumps_ms.saturating_add(error.lag_ms));
    ctx.producer_expiration_ms.is_some_and(|limit| age_ms.saturating_add(error_ms) >= limit / 2)
}

/// The offset from which all batches of a log are too recent for their producers to have expired by `now`.
pub(crate) fn idle_below(ctx: &Context, log: Log<'_>, now: SimTime) -> Offset {
    let mut offset = ctx.producer_expiration_ms.map_or(Offset::ZERO, |_limit| log.path.end());
    while let Some((_, batch)) = log.batch_at(offset + -1).filter(|(_, batch)| !is_old(ctx, batch, now)) {
        offset = batch.base;
    }
    offset
}

fn wrong_producer(
    ctx: &Context,
    now: SimTime,
    log: Log<'_>,
    known_from: Offset,
    state: &ReplicaState,
) -> Option<[String; 2]> {
    log.tree.producers().find_map(|id| {
        let own = state.producers.iter().find(|(other, _)| *other == id).map(|(_, entry)| *entry);
        let Some((_, batch)) = log.last_of(id).filter(|(_, batch)| batch.base >= known_from) else {
            let offset = own?.last_offset.filter(|offset| *offset >= known_from && log.last_of(id).is_none())?;
            return Some([
                format!("the last offset {offset} for producer {id}"),
                "its log has no batch of it".to_owned(),
            ]);
        };
        let (stamp, last) = (batch.stamp()?, batch.end() + -1);
        let open =
            log.transaction_at(id, batch.end()).filter(|_| batch.kind == Kind::Transactional).map(|span| span.first);
        let why = |what: &str| format!("its last batch, at offset {}, {what}", batch.base);
        let Some(ProducerEntry { epoch, last_sequence, last_offset, transaction_start, .. }) = own else {
            let is_explained = may_have_expired(ctx, batch, now);
            return (!is_explained).then(|| [format!("no entry for producer {id}"), why("is in the log")]);
        };
        let sequence = stamp.last_sequence(i32::try_from(last - batch.base).ok()?);
        // A transaction may have begun among the records that are gone.
        let is_unknown = |own: &Offset| open.is_some_and(|open| open.min(*own) < known_from);
        let start = transaction_start.filter(is_unknown).or(open);
        let fields = [
            ("epoch", Some(epoch.0.into()), Some(stamp.epoch.0.into())),
            ("transaction start", transaction_start.map(|offset| offset.0), start.map(|offset| offset.0)),
            // A marker has no sequence, and keeps those of the batch before it.
            ("last sequence", sequence.and(last_sequence).map(i64::from), sequence.map(i64::from)),
            ("last offset", sequence.and(last_offset).map(|offset| offset.0), sequence.map(|_| last.0)),
        ];
        let (field, own, right) = fields.into_iter().find(|(_, own, right)| own != right)?;
        Some([
            format!("the {field} {} for producer {id}", own.unwrap_or(-1)),
            why(&format!("implies {}", right.unwrap_or(-1))),
        ])
    })
}
