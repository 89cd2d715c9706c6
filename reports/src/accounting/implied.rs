//! Finds the entries that only repeat another one, so that the first screen has each thing once.

use super::lag::LATE;
use super::spans::{length, overlap};
use super::{Entry, Kind, NOTABLE};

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
                let name = super::availability::part_name(entry.kind);
                outside < NOTABLE && worse.causes.iter().any(|part| part.sentence == name)
            }
            (WithoutWrites, WorstLatency | BlockedReaders) => outside < NOTABLE * 2,
            (WithoutWrites, Lag) => outside < LATE,
            (WithoutConsumer | BlockedReaders, Lag) => worse.group == entry.group && outside < LATE,
            _ => false,
        }
}
