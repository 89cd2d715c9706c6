//! The decisions of all runs of a campaign, pooled by kind. The order of runs does not matter.

use super::GAP;
use super::rates::{MARGIN, chance, excluded_increase, excludes, sum};
use crate::record::Record;
use broker_types::lean::{LeanMap, LeanSet};
use checker::Verdict;
use reports::kinds::{Decision, KindReport, Share, Standing};
use std::cmp::Reverse;

/// Up to this [`chance`], pooled runs make a kind new. The series have used up most of the allowed error.
const POOLED_SIGNIFICANCE: f64 = 0.0005;
/// The margin for a kind that the baseline has shown only in other scenarios.
const RARE_MARGIN: u64 = 25;

/// A kind, and a scenario with its faults.
type Key = (String, String);

/// All runs with one key. It has the evidence of the one with the worst standing.
#[derive(Clone, Debug)]
struct Case {
    report: KindReport,
    /// The runs of the comparison on the tested side.
    fresh: Share,
    /// Its scenario, if all runs of it have the same faults.
    scenario: Option<String>,
    /// Its name points to one cause in any scenario, and it has harmed no record.
    is_general: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Tally {
    /// By the parts of their keys.
    cases: LeanMap<String, LeanMap<String, Case>>,
    /// Those of each failure by its signature, with whether they are violations. `None` stands for a failure without a decision.
    by_signature: LeanMap<String, LeanSet<(Option<Key>, bool)>>,
    /// By scenario.
    runs: LeanMap<String, u64>,
}

/// Adds the counts, and keeps the evidence for the worse standing. Returns whether that is the one of `other`.
fn join(kept: &mut KindReport, other: KindReport) -> bool {
    let rank = |report: &KindReport| (report.decision.standing, report.excluded_increase, report.reproduce.clone());
    let is_worse = rank(&other) > rank(kept);
    kept.count += other.count;
    if is_worse {
        *kept = KindReport { count: kept.count, ..other };
    }
    is_worse
}

impl Tally {
    /// Takes every run.
    pub(crate) fn count(&mut self, record: &Record) {
        *self.runs.entry(record.scenario.clone()).or_default() += u64::from(record.fingerprint.is_some());
    }

    /// Takes a failed run.
    pub(crate) fn add(&mut self, signature: String, record: &Record) {
        let keys = self.by_signature.entry(signature).or_default();
        let is_violation = record.is(Verdict::Violation);
        keys.extend((!record.is_decided()).then_some((None, is_violation)));

        for (kind, decision) in &record.decisions {
            let seed = record.seed.to_string();
            let faults = match decision.standing {
                Standing::Accepted => "",
                _ if record.series.is_empty() => &seed,
                _ => &record.series,
            };
            let place = format!("{} {faults}", record.scenario);
            keys.insert((Some((kind.clone(), place.clone())), is_violation && !kind.starts_with(GAP)));

            let count = u64::from(record.kinds.contains_key(kind) || kind == GAP && record.gap.is_some());
            let Share { failed, runs } = decision.tested;
            let fresh = Share { failed: failed.saturating_sub(count).min(runs.max(1) - 1), runs: runs.max(1) - 1 };
            let report = KindReport {
                kind: kind.clone(),
                count,
                decision: decision.clone(),
                reproduce: record.reproduce.clone(),
                excluded_increase: None,
            };

            let case = self.cases.entry(kind.clone()).or_default().entry(place).or_insert_with(|| Case {
                report: KindReport { count: 0, ..report.clone() },
                fresh,
                scenario: record.has_fixed_faults.then(|| record.scenario.clone()),
                is_general: true,
            });
            case.is_general &= record.kinds.get(kind) == Some(&true) && record.account.harmed_records() == 0;
            if join(&mut case.report, report) {
                case.fresh = fresh;
            }
        }
    }

    /// Adds the campaign's own runs of the same faults, without the one that was chosen because it has failed.
    fn with_own_runs(&self, case: &Case) -> KindReport {
        let mut report = case.report.clone();
        let Decision { standing, baseline, .. } = report.decision;
        let mut counted = case.fresh;

        if let Some(runs) = case.scenario.as_ref().map(|scenario| self.runs[scenario].max(report.count).max(1))
            && baseline.runs > 0
        {
            let pooled = sum(case.fresh, Share { failed: report.count.saturating_sub(1), runs: runs - 1 });
            let is_new = chance(pooled, baseline) <= POOLED_SIGNIFICANCE;
            if is_new || standing != Standing::Old || excludes(pooled, baseline, MARGIN) {
                counted = pooled;
                report.decision.tested = sum(case.fresh, Share { failed: report.count, runs });
                report.decision.standing = if is_new { Standing::New } else { standing };
            }
        }
        if report.decision.standing == Standing::Old {
            report.excluded_increase = excluded_increase(counted, baseline);
        }
        report
    }

    /// Also considers what other faults have shown about its kind.
    fn pooled(&self, case: &Case) -> KindReport {
        let mut report = self.with_own_runs(case);
        let decision = &mut report.decision;
        if decision.baseline.runs == 0 || decision.standing == Standing::New {
            return report;
        }

        // Each series has as many runs on both sides, so their sums can be compared.
        let all = || self.cases[&case.report.kind].values();
        let here = all().map(|other| other.fresh).fold(Share::default(), sum);
        let there = all().map(|other| other.report.decision.baseline).fold(Share::default(), sum);
        let is_rare = case.is_general && decision.baseline.failed == 0 && there.failed > 0;
        if chance(here, there) <= POOLED_SIGNIFICANCE {
            decision.standing = Standing::New;
            report.excluded_increase = None;
        } else if is_rare && excludes(case.fresh, decision.baseline, RARE_MARGIN) {
            decision.standing = Standing::Old;
            report.excluded_increase = excluded_increase(case.fresh, decision.baseline);
        } else {
            return report;
        }
        decision.note = format!(
            "Together with other faults, the baseline comparison found this failure in {} of {} here, and in {} of {} there.",
            here.failed, here.runs, there.failed, there.runs
        );
        report
    }

    fn standing(&self, key: Option<&Key>) -> Standing {
        key.map_or(Standing::New, |(kind, place)| self.pooled(&self.cases[kind][place]).decision.standing)
    }

    /// Whether all runs with this signature have only old and accepted failures.
    pub fn tolerates(&self, signature: &str) -> bool {
        let keys = self.by_signature.get(signature);
        keys.is_some_and(|keys| keys.iter().all(|(key, _)| self.standing(key.as_ref()).is_tolerated()))
    }

    /// The worst standing among the violations of the runs with this signature. `None` if those runs have no violation.
    pub(crate) fn worst_violation(&self, signature: &str) -> Option<Standing> {
        let violations = self.by_signature.get(signature)?.iter().filter(|(_, is_violation)| *is_violation);
        violations.map(|(key, _)| self.standing(key.as_ref())).max()
    }

    /// Whether there are decisions, and they leave no violation that is new.
    pub(crate) fn excuses_violations(&self) -> bool {
        let mut violations = self.by_signature.values().flatten().filter(|(_, is_violation)| *is_violation);
        !self.cases.is_empty() && violations.all(|(key, _)| self.standing(key.as_ref()) != Standing::New)
    }

    /// Each kind with its worst standing, the new ones first.
    pub(crate) fn kinds(&self) -> Vec<KindReport> {
        let worst = |cases: &LeanMap<String, Case>| {
            cases.values().map(|case| self.pooled(case)).reduce(|mut kept, other| {
                join(&mut kept, other);
                kept
            })
        };
        let mut all: Vec<_> = self.cases.values().filter_map(worst).collect();
        all.sort_by_key(|report| (Reverse(report.decision.standing), report.kind == GAP));
        all
    }
}
