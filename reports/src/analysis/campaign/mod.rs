//! The results of many runs, for people and for CI.

pub mod experiments;
mod faults;
pub mod kinds;
pub mod known_bugs;
pub(crate) mod reach;
mod requirements;

pub use requirements::guarantees_without_case;

pub use faults::faults_in_words;
pub use reach::Reach;

use crate::analysis::campaign::kinds::KindReport;
use crate::analysis::impact::Impacts;
use crate::analysis::verdict::allowed::{Allowance, rule};
use crate::analysis::verdict::coverage;
use crate::analysis::verdict::notes::Note;
use crate::text::{counted, number};
use broker_types::lean::{LeanMap, LeanSet};
use std::collections::BTreeMap;
use std::time::Duration;

/// At most this many other failures are named.
pub const NAMED: usize = 5;
/// A finished or interrupted campaign.
#[derive(Clone, Debug, Default)]
pub struct CampaignReport {
    pub runs: u64,
    /// The number of runs by verdict.
    pub verdicts: BTreeMap<String, u64>,
    /// Different failures, the most frequent first, without those that a gate tolerates.
    pub failures: Vec<FailureReport>,
    /// What `--baseline` and `--accept` have decided.
    pub kinds: Vec<KindReport>,
    /// A gate has found none of the violations to be new.
    pub has_no_new_violation: bool,
    /// By scenario and check.
    pub guarantees: BTreeMap<(String, String), Guarantee>,
    /// By name.
    pub scenarios: BTreeMap<String, ScenarioRuns>,
    /// How often each mark was reached in all runs together.
    pub marks: BTreeMap<String, u64>,
    /// How many runs were repeated in another process, and how many of them had another fingerprint.
    pub repeated: (u64, u64),
    /// What else the reader must know: an interruption, or runs that could not be repeated.
    pub remarks: Vec<String>,
    /// The number of runs that passed with allowed findings.
    pub passed_with_findings: u64,
    /// The number of runs with cases that were not judged, and of those cases by reason.
    pub not_judged: NotJudged,
    /// The allowed findings by reason.
    pub allowed: BTreeMap<String, AllowedRuns>,
    /// Why checks were turned off, by scenario and check.
    pub turned_off: BTreeMap<(String, String), String>,
    /// Why the campaign cannot pass even without a failure: missing shards, or too little evidence.
    pub gaps: Vec<String>,
    /// The number of runs whose scenario the swarm drew.
    pub drawn: u64,
    /// The inconclusive ones among them by reason, the most frequent first.
    pub inconclusive: Vec<FailureReport>,
    /// The number of cases that each check examined.
    pub cases: BTreeMap<String, u64>,
    /// Every kind of fault, also those that no run had.
    pub faults: BTreeMap<String, FaultRuns>,
    /// The runs had an application, which is not deterministic, so none was repeated.
    pub has_outside_clients: bool,
    /// What happened to the data in all runs, and in those of each scenario.
    pub impact: Impacts,
    pub impacts: BTreeMap<String, Impacts>,
    /// With `--compare`: each `KEY=VALUE`, and the name of its scenario.
    pub compared: Vec<(String, String)>,
    /// The number of runs that were asked for.
    pub planned: Option<u64>,
    /// The selected scenarios that had no run.
    pub without_run: Vec<String>,
    pub reach: Reach,
    /// Those of all runs, sorted.
    pub notes: Vec<Note>,
    /// See [`CampaignReport::requirements`].
    pub requirements: checker::Requirements,
}

impl CampaignReport {
    /// If they are needed, the campaign cannot pass.
    pub fn add_scenarios_without_run(&mut self, names: Vec<String>, are_needed: bool) {
        if names.is_empty() {
            return;
        }
        let (named, others) = names.split_at(names.len().min(2 * NAMED));
        let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        let count = counted(names.len() as u64, "scenario");
        let line = format!("{count} had no run: {}{more}. All scenarios share --runs and --time.", named.join(", "));

        let requirement = checker::RequirementKind::Runs.missing("scenarios", &line);
        self.require([if are_needed { requirement } else { requirement.waived() }]);
        self.without_run = names;
    }

    pub fn faults_without_effect(&self) -> Vec<&str> {
        self.faults.iter().filter(|(_, runs)| runs.took_effect == 0).map(|(kind, _)| kind.as_str()).collect()
    }
}

/// The cases that were not judged in all runs.
#[derive(Clone, PartialEq, Eq, Debug, Default, serde::Serialize)]
pub struct NotJudged {
    /// The number of runs with any.
    pub runs: u64,
    /// The number of those runs in which a loss was a reason.
    pub runs_with_loss: u64,
    /// By reason.
    pub cases: BTreeMap<String, u64>,
}

impl NotJudged {
    /// Adds the cases of one run.
    pub fn add(&mut self, cases: &BTreeMap<String, u64>) {
        self.runs += u64::from(!cases.is_empty());
        self.runs_with_loss += u64::from(cases.keys().any(|reason| checker::Reason::find(reason).is_some()));
        for (reason, count) in cases {
            let sum = self.cases.entry(reason.clone()).or_default();
            *sum = sum.saturating_add(*count);
        }
    }

    pub fn summary(&self) -> Option<String> {
        let cases = self.cases.iter().map(|(reason, count)| format!("{} ({reason})", counted(*count, "case")));
        (self.runs > 0)
            .then(|| format!("Not checked in {}: {}.", counted(self.runs, "run"), Vec::from_iter(cases).join(", ")))
    }
}

/// One kind of fault in all runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, serde::Serialize)]
pub struct FaultRuns {
    /// The number of runs that had it in their schedule.
    pub drawn: u64,
    /// In how many of them it had an effect.
    pub took_effect: u64,
}

/// All runs with findings that are allowed for one reason.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AllowedRuns {
    pub runs: u64,
    /// The number of findings by scenario and check.
    pub findings: BTreeMap<(String, String), u64>,
}

impl AllowedRuns {
    /// What was found in which runs, Kafka's rule, and the setting that prevents it.
    #[must_use]
    pub fn summary(&self, reason: &str) -> String {
        let mut allowance = Allowance { reason, findings: LeanMap::new() };
        for ((_, check), count) in &self.findings {
            *allowance.findings.entry(check).or_default() += count;
        }
        let (runs, scenarios) = (counted(self.runs, "run"), scenarios(self.findings.keys()));
        format!("{} In {runs} of {scenarios}. {}", allowance.summary(), rule(reason))
    }
}

/// The names of the scenarios in these keys, or their number if there are many.
fn scenarios<'a>(keys: impl Iterator<Item = &'a (String, String)>) -> String {
    let names: LeanSet<&str> = keys.map(|(scenario, _)| scenario.as_str()).collect();
    if names.len() > NAMED { counted(names.len() as u64, "scenario") } else { Vec::from_iter(names).join(", ") }
}

/// What the verdicts do not show: checks that were turned off, cases that were not judged, and allowed findings.
pub fn notes(report: &CampaignReport) -> Vec<String> {
    let checks: LeanSet<&str> = report.turned_off.keys().map(|(_, check)| check.as_str()).collect();
    let off = (!checks.is_empty()).then(|| {
        let checks = Vec::from_iter(checks);
        let subjects = coverage::names(checks.clone(), &|_| true);
        let names = match checks.len() > 2 * NAMED {
            true => format!("{} ({})", subjects.join(", "), checks.join(", ")),
            false => checks.join(", "),
        };
        format!("Turned off in {}: {names}.", scenarios(report.turned_off.keys()))
    });
    off.into_iter()
        .chain(report.not_judged.summary())
        .chain(report.allowed.iter().map(|(reason, runs)| runs.summary(reason)))
        .collect()
}

/// All runs that failed in the same way.
#[derive(Clone, Debug)]
pub struct FailureReport {
    pub scenario: String,
    /// The check that was violated first, or the reason of an inconclusive run.
    pub check: String,
    pub count: u64,
    /// `An acknowledged record is gone: orders-0, offset 199.`
    pub what: String,
    /// The first lines of the proof.
    pub evidence: Vec<String>,
    /// The faults of that failure's run, in words. Empty if it had none, or if an older build has stored it.
    pub faults: String,
    /// The smallest run that shows it.
    pub seed: String,
    pub events: u64,
    /// The command that runs it again.
    pub reproduce: String,
    /// The command that tries its faults with enough seeds for its rate.
    pub test_fix: Option<String>,
    /// The folder with the files of that run; `None` if there is none.
    pub folder: Option<String>,
    /// The command that replays the run in that folder.
    pub replay: Option<crate::analysis::Replay>,
    /// The file of the shrunk scenario, in that folder.
    pub smallest: Option<String>,
    /// How it came to that in this run; can be empty.
    pub timeline: String,
}

/// All runs of one scenario.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ScenarioRuns {
    pub runs: u64,
    pub failed: u64,
    /// The real time of all runs together.
    pub total: Duration,
    /// The real time of the slowest run.
    pub longest: Duration,
    /// The seed of the slowest run.
    pub slowest_seed: String,
}

/// One check in all runs of a scenario.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Guarantee {
    /// In how many runs it had something to check.
    pub runs: u64,
    /// In how many of them it was violated.
    pub violated: u64,
}

/// `500 runs: 498 pass, 2 violations`
pub fn result(report: &CampaignReport) -> String {
    let count_of = |(name, count): (&String, &u64)| match name.as_str() {
        "violation" | "panic" | "hang" => counted(*count, name),
        "crash" if *count > 1 => format!("{} crashes", number(*count)),
        _ => format!("{} {name}", number(*count)),
    };
    let verdicts: Vec<String> = report.verdicts.iter().map(count_of).collect();
    let verdicts = if verdicts.is_empty() { String::new() } else { format!(": {}", verdicts.join(", ")) };
    let allowed = match report.passed_with_findings {
        0 => String::new(),
        some => format!("; {} passed with allowed findings", number(some)),
    };
    let runs = match report.planned.filter(|planned| *planned > report.runs) {
        Some(planned) => format!("{} ({} planned)", counted(report.runs, "run"), number(planned)),
        None => counted(report.runs, "run"),
    };
    format!("{runs}{verdicts}{allowed}")
}
