//! Sets of times.

use broker_types::lean::LeanSort;
use std::time::Duration;

/// From a time to a later one.
pub(super) type Span = (Duration, Duration);

pub(super) fn length((from, to): Span) -> Duration {
    to.saturating_sub(from)
}

pub(super) fn overlap(one: Span, other: Span) -> Option<Span> {
    Some((one.0.max(other.0), one.1.min(other.1))).filter(|(from, to)| from < to)
}

/// The same times in order, without spans that touch.
pub(super) fn joined(mut spans: Vec<Span>) -> Vec<Span> {
    spans.lean_sort();
    spans.dedup_by(|next, last| {
        let touches = next.0 <= last.1;
        last.1 = if touches { last.1.max(next.1) } else { last.1 };
        touches
    });
    spans
}

/// How much of `window` these disjoint spans cover, with their ends rounded as reports show them.
pub(super) fn covered(spans: &[Span], window: Span) -> Duration {
    spans.iter().filter_map(|span| overlap(*span, window)).map(|(from, to)| tenths(to) - tenths(from)).sum()
}

/// Rounds down to what reports show, so that a length fits its start and its end.
pub(super) fn tenths(time: Duration) -> Duration {
    Duration::new(time.as_secs(), time.subsec_millis() / 100 * 100_000_000)
}
