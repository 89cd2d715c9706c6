//! Findings that Kafka allows: what was found, the losses behind it, Kafka's rule, and the setting that prevents it.

use crate::analysis::CheckLine;
use crate::analysis::RunReport;
use crate::analysis::impact::{Fix, Impact};
use crate::text::{counted, moment, number};
use broker_types::lean::{LeanMap, LeanSet};
use checker::{CHECKS, CheckInfo, Context, LedgerEntry, Lost, Reason};
use std::time::Duration;

/// The checks that find acknowledged records missing. No record counts in both.
pub(crate) const MISSING: [&str; 2] = ["lost-write", "unseen"];
/// The findings that matter most to an application, besides missing records.
const WORST: [&str; 6] =
    ["transform-once", "torn-transaction", "conservation", "hanging-transaction", "aborted-read", "duplicate"];
/// A short text names at most this many kinds of findings, and this many losses.
const NAMED: usize = 3;

/// Why a transaction stays open after an unclean election.
pub(crate) const REMOVED_MARKER: &str = "The unclean election removed the marker of a transaction, and no coordinator writes it again. \
                                  Kafka has the same limit (KAFKA-20716).";

/// What allowed findings mean for an application, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Harm {
    /// Something was lost, repeated or torn.
    Damage,
    /// A response was out of date.
    Stale,
    /// Old records were deleted on request.
    Deleted,
}

/// All findings that are allowed for one reason.
pub struct Allowance<'a> {
    pub reason: &'a str,
    /// The number of findings by check.
    pub findings: LeanMap<&'a str, u64>,
}

/// The allowed findings of these checks, the worst first.
pub(crate) fn allowances(checks: &[CheckLine]) -> Vec<Allowance<'_>> {
    let mut reasons: LeanMap<&str, LeanMap<&str, u64>> = LeanMap::new();
    for check in checks {
        for (reason, count) in &check.allowed {
            reasons.entry(reason).or_default().insert(&check.id, *count);
        }
    }
    let mut all: Vec<_> = reasons.into_iter().map(|(reason, findings)| Allowance { reason, findings }).collect();
    all.sort_by_key(Allowance::harm);
    all
}

/// Kafka's rule, and what prevents it in general. Empty for an unknown reason.
pub fn rule(reason: &str) -> String {
    Reason::find(reason).map_or(String::new(), |reason| match reason.prevention() {
        // An operator or a wrong clock can also delete records.
        Some(_) if reason == Reason::Trimmed => reason.rule().to_owned(),
        Some(setting) => format!("{} To prevent it: {setting}.", reason.rule()),
        None => format!("{} No setting prevents it.", reason.rule()),
    })
}

/// The rule of Kafka with only the fixes whose conditions hold in one of a run's partitions.
fn rule_in(context: &Context, name: &str) -> String {
    let has_conditions =
        |reason: &Reason| *reason != Reason::Trimmed && reason.prevention().is_some() && context.ledger.is_some();
    let Some(reason) = Reason::find(name).filter(has_conditions) else { return rule(name) };
    let partitions = context.partitions.values().chain(context.partitions.is_empty().then_some(&context.defaults));
    let fixes: LeanSet<Fix> = partitions.flat_map(|rules| Fix::of_reason(reason, rules, context)).collect();
    let advice = Fix::either(&Vec::from_iter(fixes)).map(|fixes| format!(" To prevent it: {fixes}."));
    format!("{}{}", reason.rule(), advice.unwrap_or_default())
}

/// The rule behind a documented failure, with the fixes that can help in this run.
#[must_use]
pub fn explained_rule(report: &RunReport, reason: Reason) -> String {
    rule_in(&report.run.context, reason.name())
}

/// What prevents a documented failure, after a space. Empty if the client impact has it, or nothing is known to help.
#[must_use]
pub fn advice(report: &RunReport, reason: Reason) -> String {
    if report.impact().explains(reason.name()) {
        return String::new();
    }
    explained_rule(report, reason).split_off(reason.rule().len())
}

fn is_about_transactions(check: &str) -> bool {
    WORST.contains(&check) && check != "duplicate"
}

impl Allowance<'_> {
    pub(crate) fn harm(&self) -> Harm {
        let is_damage = |id: &&str| WORST.contains(id) || CheckInfo::find(id).is_some_and(|check| check.is_loss);
        match Reason::find(self.reason) {
            Some(Reason::Trimmed) => Harm::Deleted,
            Some(
                Reason::StaleLeader
                | Reason::StaleLeaderPossible
                | Reason::StaleCoordinator
                | Reason::HighWatermarkRecovering
                | Reason::LogStartFromCheckpoint,
            ) if !self.findings.keys().any(is_damage) => Harm::Stale,
            _ => Harm::Damage,
        }
    }

    /// The number of acknowledged records that are missing.
    pub(crate) fn missing(&self) -> u64 {
        MISSING.iter().filter_map(|id| self.findings.get(id)).sum()
    }

    /// `Allowed (unclean-election): 19 acknowledged records lost; a consumer skipped a record (2 times).`
    pub fn summary(&self) -> String {
        let what = match self.harm() {
            Harm::Damage => self.damage(),
            Harm::Stale => {
                let checks: Vec<&str> = self.findings.keys().copied().collect();
                format!("stale reads, which lost nothing ({})", checks.join(", "))
            }
            Harm::Deleted => "records were deleted, by retention or on request".to_owned(),
        };
        format!("Allowed ({}): {what}.", self.reason)
    }

    pub(crate) fn breaks_transactions(&self) -> bool {
        self.findings.keys().any(|id| is_about_transactions(id))
    }

    /// What a short report has to add to its figures about these findings.
    pub(crate) fn remark(&self, context: &Context, impact: &Impact) -> Option<String> {
        if !impact.explains(self.reason) {
            return Some(format!(
                "{}{} {}",
                self.summary(),
                self.removed_marker(context),
                rule_in(context, self.reason)
            ));
        }

        // The other findings are further views of the records that the figures count.
        let worst = self.findings.iter().filter(|(id, _)| is_about_transactions(id));
        let rest = Allowance { reason: self.reason, findings: worst.map(|(id, count)| (*id, *count)).collect() };
        (!rest.findings.is_empty()).then(|| rest.summary() + &self.removed_marker(context))
    }

    /// Why a transaction hangs, after a space. Empty unless an unclean election has removed its marker.
    fn removed_marker(&self, context: &Context) -> String {
        let is_marker =
            |entry: &&LedgerEntry| entry.reason == Reason::UncleanElection && matches!(entry.lost, Lost::Marker { .. });
        let hangs = self.findings.contains_key("hanging-transaction") && self.losses(context).iter().any(is_marker);
        if hangs { format!(" {REMOVED_MARKER}") } else { String::new() }
    }

    fn damage(&self) -> String {
        let mut others: Vec<(&str, u64)> =
            self.findings.iter().map(|(id, count)| (*id, *count)).filter(|(id, _)| !MISSING.contains(id)).collect();
        let order = || WORST.into_iter().chain(CHECKS.iter().map(|check| check.id));
        others.sort_by_key(|(id, _)| order().position(|other| other == *id));
        let noun = if self.reason == Reason::AcksZero.name() { "record" } else { "acknowledged record" };
        let lost = (self.missing() > 0).then(|| format!("{} lost", counted(self.missing(), noun)));
        let named = others.iter().take(NAMED).map(|(id, count)| {
            let what = CheckInfo::find(id).map_or(*id, |check| check.failure);
            let (first, rest) = what.split_at_checked(1).unwrap_or(("", what));
            let times = if *count > 1 { format!(" ({} times)", number(*count)) } else { String::new() };
            format!("{}{rest}{times}", first.to_lowercase())
        });
        let more = others.len().saturating_sub(NAMED) as u64;
        let more = (more > 0).then(|| format!("findings of {}", counted(more, "more check")));
        lost.into_iter().chain(named).chain(more).collect::<Vec<_>>().join("; ")
    }

    /// The entries of the ledger with this reason.
    pub(crate) fn losses<'a>(&self, context: &'a Context) -> Vec<&'a LedgerEntry> {
        context.ledger.iter().flatten().filter(|entry| entry.reason.name() == self.reason).collect()
    }

    /// The sentences below the summary: the losses, and Kafka's rule unless the client impact has it.
    pub(crate) fn explanation(&self, context: &Context, impact: &Impact, verbose: bool) -> Vec<String> {
        let mut losses = if self.harm() == Harm::Damage || verbose { self.losses(context) } else { Vec::new() };
        let hangs = !self.removed_marker(context).is_empty();
        let more = if verbose { 0 } else { losses.len().saturating_sub(NAMED) };
        // The other losses follow from those of records.
        losses.sort_by_key(|entry| (entry.at, !matches!(entry.lost, Lost::Records { .. })));
        losses.truncate(losses.len() - more);
        let sentence = |entry: &LedgerEntry| {
            format!("At {}, {}.", moment(Duration::from_nanos(entry.at.0)), entry.describe(context))
        };
        let mut lines: Vec<String> = losses.into_iter().map(sentence).collect();
        lines.extend((more > 0).then(|| format!("… and {} more; -v lists all.", number(more as u64))));
        lines.extend(hangs.then(|| REMOVED_MARKER.to_owned()));
        lines.extend(
            Some(rule_in(context, self.reason)).filter(|rule| !rule.is_empty() && !impact.explains(self.reason)),
        );
        lines
    }
}
