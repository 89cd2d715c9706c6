//! The view on which a report opens.

use crate::RunReport;
use crate::account::Kind;
use crate::scenery::{KeyMoment, View};

/// The picture of the cluster has room for this many brokers.
const FEW_BROKERS: usize = 5;

impl View {
    fn of_check(id: &str) -> View {
        const WORDS: [(View, &[&str]); 5] = [
            (View::Groups, &["group", "share-", "owner", "rebalance", "session", "commit-fencing", "stale-commit"]),
            (
                View::Election,
                &["quorum", "voter", "metadata-l", "controller", "election", "deposed", "fenced", "leader-per"],
            ),
            (
                View::Records,
                &["transaction", "aborted", "precommitted", "stable", "isolation", "duplicate", "zombie", "watermark"],
            ),
            (View::Keys, &["cleaned", "compacted"]),
            (
                View::Truncation,
                &["lost-write", "truncat", "matching", "completeness", "inconsistent", "dirty", "replicas-equal"],
            ),
        ];
        WORDS
            .iter()
            .find(|(_, words)| words.iter().any(|word| id.contains(word)))
            .map_or(View::Replicas, |(view, _)| *view)
    }
}

/// The view of what went wrong, and its time in milliseconds unless that is the time of a loss or a violation.
pub(super) fn opening(report: &RunReport) -> (View, Option<u64>) {
    if let Some(KeyMoment { view, ms }) = report.timeline.scenery.key_moment {
        return (view, Some(ms));
    }
    let first = report
        .violations
        .iter()
        .filter(|one| one.check != crate::AT_MOST)
        .min_by_key(|violation| violation.at_ns.unwrap_or(u64::MAX));
    let (account, end) = (report.account(), Some(report.simulated_ms));
    if let Some(view) = first.map(|first| View::of_check(&first.check)).filter(|view| *view != View::Replicas) {
        return (view, None);
    }
    let is_large = account.brokers.len() > FEW_BROKERS || !report.timeline.scenery.racks.is_empty();
    let worst =
        account.entries.iter().find(|entry| crate::cause::exceeds_limit(report, entry)).or(account.entries.first());
    let middle = worst.and_then(|worst| worst.moment_ms);
    match worst.map(|worst| worst.kind) {
        Some(Kind::Lost) => (View::Truncation, None),
        _ if first.is_some() => (View::Replicas, None),
        Some(Kind::WrittenTwice) => (View::Records, end),
        Some(Kind::MissedDeletions) => (View::Keys, end),
        _ if is_large => (View::Racks, account.worst_moment_ms),
        Some(Kind::NeverDelivered | Kind::GivenUp | Kind::DeliveredAgain | Kind::WithoutConsumer) => {
            (View::Groups, middle)
        }
        Some(Kind::Lag) => (View::Groups, middle),
        Some(Kind::BlockedReaders) => (View::Records, middle),
        _ if account.worst_moment_ms.is_some() => (View::Election, account.worst_moment_ms),
        _ => (View::Replicas, middle),
    }
}
