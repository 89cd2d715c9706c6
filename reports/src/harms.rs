//! Chooses the harms that a report leads with, and the advice for the worst of them.

use crate::account::{Account, Entry, Kind};
use crate::{RunReport, cause};

/// The harms that concern the verdict, the worst first. An exceeded limit comes before all else.
pub(crate) fn of<'a>(report: &RunReport, account: &'a Account) -> Vec<&'a Entry> {
    // Waits have nothing to do with a violation, unless the violation is that something got stuck.
    let concerns_waits =
        cause::first_check(report).is_none_or(|check| check == cause::AT_MOST) || cause::is_stuck(report);
    let is_shown = |entry: &&Entry| {
        !entry.is_implied && (concerns_waits || entry.kind.damages_data() || cause::exceeds_limit(report, entry))
    };

    let mut harms: Vec<&Entry> = account.entries.iter().filter(is_shown).collect();
    harms.sort_by_key(|entry| !cause::exceeds_limit(report, entry));
    harms
}

/// The worst harm if it is a wait, or else the wait that goes with that harm.
pub(crate) fn main_wait<'a>(harms: &[&'a Entry]) -> Option<&'a Entry> {
    let worst = harms.first()?;
    harms.iter().copied().filter(|entry| entry.why.is_some()).find(|entry| match worst.kind {
        Kind::FailedSends | Kind::UnknownSends | Kind::NeverSent => {
            entry.kind == Kind::WithoutWrites && entry.topic == worst.topic
        }
        Kind::FullDisks => entry.kind == Kind::WithoutWrites,
        Kind::Lag | Kind::DeliveredAgain => entry.group == worst.group,
        _ => entry == worst,
    })
}

/// The advice for the worst harm. For sends that failed during an outage, the advice for that outage comes first.
pub(crate) fn fix(harms: &[&Entry]) -> Option<String> {
    let worst = *harms.first()?;
    let outage = main_wait(harms).filter(|wait| wait.kind == Kind::WithoutWrites && worst.kind != Kind::FullDisks);

    let mut fixes = Vec::new();
    for cure in outage.into_iter().chain([worst]).flat_map(|entry| &entry.causes).flat_map(|cause| &cause.cure) {
        if !fixes.contains(cure) {
            fixes.push(cure.clone());
        }
    }
    (!fixes.is_empty()).then(|| fixes.join("; "))
}
