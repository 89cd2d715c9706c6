//! Finds the entries that only repeat another one, so that the first screen has each thing once.

use super::lag::LATE;
use super::spans::{length, overlap};
use super::{Entry, Kind, NOTABLE};
use crate::account::{LinkKind, Why};

pub(super) fn mark(entries: &mut [Entry]) {
    for index in 0..entries.len() {
        entries[index].is_implied |= entries[..index].iter().any(|worse| implies(worse, &entries[index]));
    }
}

fn implies(worse: &Entry, entry: &Entry) -> bool {
    use Kind::*;
    let Some(shared) = worse.span.zip(entry.span).and_then(|(one, other)| overlap(one, other)) else { return false };
    let outside = entry.longest() - length(shared);

    worse.topic == entry.topic
        && match (worse.kind, entry.kind) {
            // The time without writes names these among its parts.
            (WithoutWrites, WithoutLeader | BelowMinIsr) => {
                let part = if entry.kind == WithoutLeader { LinkKind::NoLeader } else { LinkKind::BelowMinimum };
                outside < NOTABLE && worse.why.iter().flat_map(Why::links).any(|link| link.kind == part)
            }
            (WithoutWrites, WorstLatency | BlockedReaders) => outside < NOTABLE * 2,
            (WithoutWrites, Lag) => outside < LATE,
            (WithoutWrites | WithoutLeader | WithoutConsumer | BlockedReaders, WithoutReads) => outside < NOTABLE * 2,
            (WithoutConsumer | BlockedReaders | WithoutReads, Lag) => worse.group == entry.group && outside < LATE,
            _ => false,
        }
}
