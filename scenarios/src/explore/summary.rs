//! The results of many runs, added up.

use super::{Done, Ending, Plan};
use crate::rerun::Compared;
use broker_types::planted::Bug;
use checker::Verdict;
use reports::text::counted;
use reports::{AllowedRuns, CampaignReport, FailureReport, Guarantee, RunReport, ScenarioRuns};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The version of the JSON of a campaign.
pub const SCHEMA: &str = "kafka-trial/explore/v1";

/// All failures of one signature.
#[derive(Clone, Debug)]
pub struct Failure {
    /// See [`Done::signature`].
    pub signature: String,
    /// See [`Done::check`].
    pub check: String,
    /// How many runs failed like this.
    pub count: u64,
    /// The run with the fewest events.
    pub witness: Witness,
}

/// One run that shows a failure.
#[derive(Clone, Debug)]
pub struct Witness {
    /// Its number in the campaign.
    pub k: u64,
    pub scenario: String,
    pub seed: u64,
    /// `None` if the runner panicked.
    pub fingerprint: Option<u128>,
    /// The number of events in its trace.
    pub events: u64,
    /// The first reason, in one line.
    pub why: String,
    /// The command that runs this again.
    pub reproduce: String,
}

/// The results of a campaign so far. Apart from the times of scenarios, they do not depend on the machine or its speed.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    pub runs: u64,
    /// The number of runs for each [`Done::verdict`].
    pub verdicts: BTreeMap<String, u64>,
    /// Failures by signature.
    pub failures: BTreeMap<String, Failure>,
    /// Each check of each scenario.
    pub guarantees: BTreeMap<(String, String), Guarantee>,
    /// How often each mark was reached in all runs together.
    pub marks: BTreeMap<String, u64>,
    /// Each scenario, with real times.
    pub scenarios: BTreeMap<String, ScenarioRuns>,
    /// Repeated runs that were the same in another process.
    pub compared_equal: u64,
    /// Runs that could not be repeated, and the first reason.
    pub not_compared: (u64, Option<String>),
    /// Repeated runs that differed in another process.
    pub different: u64,
    /// Unexpected violations.
    pub violations: u64,
    /// Runs in which the runner panicked.
    pub panics: u64,
    /// The number of runs that passed with allowed findings.
    pub passed_with_findings: u64,
    /// The allowed findings by reason.
    pub allowed: BTreeMap<String, AllowedRuns>,
    /// Why checks were turned off, by scenario and check.
    pub turned_off: BTreeMap<(String, String), String>,
}

impl Summary {
    pub fn take(&mut self, done: &Done) {
        self.runs += 1;
        *self.verdicts.entry(done.verdict()).or_default() += 1;
        let scenario = self.scenarios.entry(done.scenario.clone()).or_default();
        scenario.runs += 1;
        scenario.failed += u64::from(!done.is_good());
        scenario.total += done.took;
        if done.took > scenario.longest {
            (scenario.longest, scenario.slowest_seed) = (done.took, format!("{:016x}", done.seed));
        }
        match &done.compared {
            Some(Compared::Same) => self.compared_equal += 1,
            Some(Compared::Different { .. }) => self.different += 1,
            Some(Compared::Failed(why)) => {
                self.not_compared.0 += 1;
                self.not_compared.1.get_or_insert_with(|| why.clone());
            }
            None => {}
        }
        if let Ending::Judged(report) = &done.ending {
            self.take_caveats(report);
            for (name, count) in &report.marks {
                *self.marks.entry(name.clone()).or_default() += count;
            }
            for check in report
                .checks
                .iter()
                .filter(|check| check.opportunities > 0 || check.violations > 0 || !check.allowed.is_empty())
            {
                let guarantee = self.guarantees.entry((done.scenario.clone(), check.id.clone())).or_default();
                guarantee.runs += 1;
                // A violation that the scenario expects is what its run is for.
                guarantee.violated += u64::from(check.violations > 0 && !done.is_good());
            }
        }
        if done.is_good() {
            return;
        }
        let (events, fingerprint, why) = match &done.ending {
            Ending::Judged(report) => {
                self.violations += u64::from(report.exit_code() == 10);
                let why = reports::failure(report).or_else(|| report.reasons.first().cloned()).unwrap_or_default();
                (report.events, Some(report.fingerprint), why)
            }
            Ending::Panicked(why) => {
                self.panics += 1;
                (0, None, why.clone())
            }
        };
        let why = match &done.compared {
            Some(Compared::Different { how }) => how.clone(),
            _ => why,
        };
        let witness = Witness {
            k: done.k,
            scenario: done.scenario.clone(),
            seed: done.seed,
            fingerprint,
            events,
            why,
            reproduce: done.reproduce(),
        };
        let failure = self.failures.entry(done.signature()).or_insert_with(|| Failure {
            signature: done.signature(),
            check: done.check(),
            count: 0,
            witness: witness.clone(),
        });
        failure.count += 1;
        if (witness.events, witness.k) < (failure.witness.events, failure.witness.k) {
            failure.witness = witness;
        }
    }

    /// Counts the allowed findings of a run, and its checks that were turned off.
    fn take_caveats(&mut self, report: &RunReport) {
        let mut reasons = BTreeSet::new();
        for check in &report.checks {
            let case = || (report.scenario.clone(), check.id.clone());
            self.turned_off.extend(check.turned_off.clone().map(|why| (case(), why)));
            for (reason, count) in &check.allowed {
                let allowed = self.allowed.entry(reason.clone()).or_default();
                allowed.runs += u64::from(reasons.insert(reason));
                *allowed.findings.entry(case()).or_default() += count;
            }
        }
        self.passed_with_findings += u64::from(report.verdict == Verdict::Pass && !reasons.is_empty());
    }

    /// The exit code of `trial explore`.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            _ if self.panics > 0 => 101,
            _ if self.different > 0 => 12,
            _ if self.violations > 0 => 10,
            _ if !self.failures.is_empty() || self.not_compared.0 > 0 => 11,
            _ if self.runs == 0 => 4,
            _ => 0,
        }
    }

    /// The campaign for people and CI servers. `folders` has the files of some runs, by the signature of their failure.
    #[must_use]
    pub fn report(&self, folders: &BTreeMap<String, String>, interrupted: bool) -> CampaignReport {
        let failure = |failure: &Failure| {
            let Witness { scenario, seed, events, why, reproduce, .. } = failure.witness.clone();
            FailureReport {
                scenario,
                check: failure.check.clone(),
                count: failure.count,
                what: why,
                seed: format!("{seed:016x}"),
                events,
                reproduce,
                folder: folders.get(&failure.signature).cloned(),
            }
        };
        let mut failures: Vec<FailureReport> = self.failures.values().map(failure).collect();
        failures.sort_by_key(|failure| std::cmp::Reverse(failure.count));
        let mut remarks = Vec::new();
        if interrupted {
            remarks.push("The campaign was interrupted.".to_owned());
        }
        if let (count, Some(why)) = &self.not_compared {
            remarks.push(format!("{} could not be repeated in another process: {why}", counted(*count, "run")));
        }
        CampaignReport {
            runs: self.runs,
            verdicts: self.verdicts.clone(),
            failures,
            guarantees: self.guarantees.clone(),
            scenarios: self.scenarios.clone(),
            marks: self.marks.clone(),
            repeated: (self.compared_equal + self.different, self.different),
            remarks,
            passed_with_findings: self.passed_with_findings,
            allowed: self.allowed.clone(),
            turned_off: self.turned_off.clone(),
        }
    }

    /// The campaign as JSON.
    #[must_use]
    pub fn json(&self, plan: &Plan, interrupted: bool) -> Value {
        let failures = self.failures.values().map(|failure| {
            let witness = &failure.witness;
            json!({
                "signature": failure.signature,
                "check": failure.check,
                "count": failure.count,
                "witness": {
                    "scenario": witness.scenario,
                    "seed": format!("{:016x}", witness.seed),
                    "fingerprint": witness.fingerprint.map(|fingerprint| format!("{fingerprint:032x}")),
                    "events": witness.events,
                    "why": witness.why,
                    "reproduce": witness.reproduce,
                },
            })
        });
        json!({
            "schema": SCHEMA,
            "campaign": format!("{:016x}", plan.campaign),
            "shard": [plan.shard.0, plan.shard.1],
            "bug": plan.bug.map(Bug::id),
            "scenarios": plan.scenarios.iter().map(|one| &one.named).collect::<Vec<_>>(),
            "runs": self.runs,
            "verdicts": self.verdicts,
            "failures": failures.collect::<Vec<_>>(),
            "passed_with_findings": self.passed_with_findings,
            "allowed": self.allowed.iter().map(|(reason, allowed)| json!({
                "reason": reason,
                "runs": allowed.runs,
                "summary": allowed.summary(reason),
            })).collect::<Vec<_>>(),
            "turned_off": self.turned_off.iter().map(|((scenario, check), why)| json!({
                "scenario": scenario,
                "check": check,
                "why": why,
            })).collect::<Vec<_>>(),
            "marks": self.marks,
            "compared": { "equal": self.compared_equal, "different": self.different, "failed": self.not_compared.0 },
            "interrupted": interrupted,
            "missing_shards": [],
        })
    }
}
