//! The results of many runs, added up.

use super::record::Problem;
use crate::engine::determinism::Compared;
use crate::engine::{Done, Identity, Plan, Record};
use checker::{RequirementKind, Verdict};
use reports::account::{Accounts, Sample};
use reports::campaign::FaultRuns;
use reports::changes::Changes;
use reports::text::counted;
use reports::{AllowedRuns, CampaignReport, FailureReport, Guarantee, ScenarioRuns};
use scenarios_file::{ACTIONS, OUTSIDE_ACTIONS};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

/// The version of the JSON of a campaign.
pub const SCHEMA: &str = "kafka-trial/explore/v1";

/// The most seeds of inconclusive runs that a summary lists.
const LISTED_SEEDS: usize = 1000;
/// The most assumptions that it lists.
const LISTED_ASSUMPTIONS: usize = 1000;

/// All failures of one signature.
#[derive(Clone, Debug)]
pub struct Failure {
    /// See [`Done::signature`].
    pub signature: String,
    /// See [`Done::check`].
    pub check: String,
    /// How many runs failed like this.
    pub count: u64,
    /// The run with the fewest events; in a hunt, with the fewest faults.
    pub witness: Witness,
}

/// One run that shows a failure.
#[derive(Clone, Debug)]
pub struct Witness {
    /// Its number in the campaign.
    pub k: u64,
    pub scenario: String,
    pub seed: u64,
    pub crash_point: Option<u32>,
    /// `None` if the run panicked, crashed or hung.
    pub fingerprint: Option<u128>,
    /// The number of events in its trace.
    pub events: u64,
    /// The first reason, in one line.
    pub why: String,
    /// The command that runs this again.
    pub reproduce: String,
    /// How it came to the failure; can be empty.
    pub story: String,
    /// The run's faults, in words; can be empty.
    pub faults: String,
    /// The number of faults, in a hunt.
    pub drawn_faults: Option<usize>,
    /// A gate has found that it has only old or accepted failures.
    pub is_tolerated: bool,
    /// In a hunt, how often it fails with its faults and without them.
    pub rate: Value,
    #[doc(hidden)]
    pub fix_test: Option<super::fix_test::FixTest>,
}

impl Witness {
    /// The name of the folder with the run's files.
    #[doc(hidden)]
    pub fn folder(&self) -> String {
        let point = self.crash_point.map(|nth| format!("-at-{nth}")).unwrap_or_default();
        format!("{}-{:016x}{point}", self.scenario, self.seed)
    }
}

/// The results of a campaign so far. Apart from the times of scenarios, they do not depend on the machine or its speed.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    pub runs: u64,
    /// Their numbers in the campaign.
    pub finished: BTreeSet<u64>,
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
    /// Runs that could not be repeated, and one of the reasons.
    pub not_compared: (u64, Option<String>),
    /// Repeated runs that differed in another process.
    pub different: u64,
    /// Unexpected violations.
    pub violations: u64,
    /// Runs in which the runner panicked, crashed or hung.
    pub panics: u64,
    /// The number of runs that passed with allowed findings.
    pub passed_with_findings: u64,
    /// The cases that were not judged, by reason.
    pub not_judged: reports::campaign::NotJudged,
    /// The allowed findings by reason.
    pub allowed: BTreeMap<String, AllowedRuns>,
    /// Why checks were turned off, by scenario and check.
    pub turned_off: BTreeMap<(String, String), String>,
    /// The number of cases that each check examined.
    pub cases: BTreeMap<String, u64>,
    /// By kind of fault.
    pub faults: BTreeMap<String, FaultRuns>,
    /// Whether each kind of fault has ever met unfinished work of an application.
    pub met_work: BTreeMap<String, bool>,
    /// The number of runs in which a fault had an effect.
    pub with_effect: u64,
    /// The number of runs whose scenario the swarm drew.
    pub drawn: u64,
    /// Those of them that were cut short by `max-work`.
    pub over_budget: u64,
    /// The inconclusive ones among them, by signature.
    pub inconclusive: BTreeMap<String, Failure>,
    /// The lowest seeds of those, in hex.
    pub inconclusive_seeds: BTreeSet<String>,
    /// What happened to the data in all runs, and in those of each scenario.
    pub account: Accounts,
    pub accounts: BTreeMap<String, Accounts>,
    /// What a gate has decided.
    #[doc(hidden)]
    pub tally: crate::baseline::Tally,
    /// The numbers of the changed methods that any run executed.
    #[doc(hidden)]
    pub executed: BTreeSet<usize>,
    #[doc(hidden)]
    pub reach: reports::reach::Reach,
    /// The number of runs that have needed overtime, and the slowest wait with the command of its run.
    pub slow: (u64, Option<(reports::Slow, String)>),
    /// Those of all runs.
    pub assumptions: BTreeSet<reports::Assumption>,
    #[doc(hidden)]
    pub counts: super::requirements::Counts,
}

impl Summary {
    pub fn take(&mut self, done: &Done) {
        self.add(&done.into());
    }

    /// Adds a run. The order of runs does not matter.
    #[doc(hidden)]
    pub fn add(&mut self, record: &Record) {
        self.runs += 1;
        self.finished.insert(record.k);
        self.reach.add(record.k, &record.signals);
        self.executed.extend(&record.executed);
        self.with_effect += u64::from(record.faults.values().any(|took_effect| *took_effect));
        self.drawn += u64::from(record.drawn);
        self.over_budget += u64::from(record.drawn && record.not_judged.contains_key(checker::WORK_LIMIT));
        *self.verdicts.entry(record.verdict.clone()).or_default() += 1;
        let scenario = self.scenarios.entry(record.scenario.clone()).or_default();
        let took = Duration::from_micros(record.took_us);
        scenario.runs += 1;
        scenario.failed += u64::from(record.is_failure());
        scenario.total = scenario.total.saturating_add(took);
        if (took, &record.seed) > (scenario.longest, &scenario.slowest_seed) {
            (scenario.longest, scenario.slowest_seed) = (took, record.seed.clone());
        }
        match &record.compared {
            Some(Compared::Same) => self.compared_equal += 1,
            Some(Compared::Different { .. }) => self.different += 1,
            Some(Compared::Failed(why)) => {
                self.not_compared.0 += 1;
                keep_least(self.not_compared.1.get_or_insert_default(), why);
            }
            None => {}
        }
        self.add_evidence(record);
        self.tally.count(record);
        self.counts.add(record);
        let Record { k, scenario, seed, reproduce, account, .. } = record;
        let run = Sample { k: *k, scenario: scenario.clone(), seed: seed.clone(), reproduce: reproduce.clone() };
        self.account.add(account, &run);
        self.accounts.entry(scenario.clone()).or_default().add(account, &run);
        if let Some(problem) = &record.problem {
            self.add_problem(record, problem);
        }
    }

    fn add_evidence(&mut self, record: &Record) {
        let case = |check: &String| (record.scenario.clone(), check.clone());
        let add = |sum: &mut u64, count: &u64| *sum = sum.saturating_add(*count);
        for (name, count) in &record.marks {
            add(self.marks.entry(name.clone()).or_default(), count);
        }
        for (kind, took_effect) in &record.faults {
            let runs = self.faults.entry(kind.clone()).or_default();
            runs.drawn += 1;
            runs.took_effect += u64::from(*took_effect);
        }
        for (kind, has_met) in &record.met_work {
            *self.met_work.entry(kind.clone()).or_default() |= has_met;
        }
        for (check, count) in &record.cases {
            add(self.cases.entry(check.clone()).or_default(), count);
            let guarantee = self.guarantees.entry(case(check)).or_default();
            guarantee.runs += 1;
            // A violation that the scenario expects is what its run is for.
            guarantee.violated += u64::from(record.violated.contains(check) && record.is_failure());
        }
        for (check, why) in &record.turned_off {
            keep_least(self.turned_off.entry(case(check)).or_default(), why);
        }
        for (reason, findings) in &record.allowed {
            let allowed = self.allowed.entry(reason.clone()).or_default();
            allowed.runs += 1;
            for (check, count) in findings {
                add(allowed.findings.entry(case(check)).or_default(), count);
            }
        }
        self.assumptions.extend(record.assumptions.iter().cloned());
        while self.assumptions.len() > LISTED_ASSUMPTIONS {
            self.assumptions.pop_last();
        }
        if let Some(slow) = record.slow.clone() {
            self.slow = (self.slow.0 + 1, self.slow.1.take().max(Some((slow, record.reproduce.clone()))));
        }
        self.not_judged.add(&record.not_judged);
        self.passed_with_findings += u64::from(record.is(Verdict::Pass) && !record.allowed.is_empty());
    }

    fn add_problem(&mut self, record: &Record, problem: &Problem) {
        self.violations += u64::from(record.is(Verdict::Violation));
        self.panics += u64::from(record.fingerprint.is_none());
        let witness = Witness {
            k: record.k,
            crash_point: record.crash_point,
            scenario: record.scenario.clone(),
            seed: u64::from_str_radix(&record.seed, 16).unwrap_or_default(),
            fingerprint: record.fingerprint(),
            events: record.events,
            why: problem.why.clone(),
            story: problem.story.clone(),
            faults: problem.faults.clone(),
            drawn_faults: record.drawn_faults,
            rate: Value::Null,
            fix_test: record.fix_test.clone(),
            is_tolerated: record.is_tolerated(),
            reproduce: record.reproduce.clone(),
        };
        let groups = if record.is_failure() {
            self.tally.add(record.signature(problem), record);
            &mut self.failures
        } else {
            self.inconclusive_seeds.insert(record.seed.clone());
            if self.inconclusive_seeds.len() > LISTED_SEEDS {
                self.inconclusive_seeds.pop_last();
            }
            &mut self.inconclusive
        };
        let failure = groups.entry(record.signature(problem)).or_insert_with_key(|signature| Failure {
            signature: signature.clone(),
            check: problem.check.clone(),
            count: 0,
            witness: witness.clone(),
        });
        failure.count += 1;
        let size =
            |one: &Witness| (one.is_tolerated, one.drawn_faults.map(|faults| (faults, one.seed)), one.events, one.k);
        if size(&witness) < size(&failure.witness) {
            failure.witness = witness;
        }
    }

    /// The failures that no gate tolerates.
    #[doc(hidden)]
    pub fn open_failures(&self) -> impl Iterator<Item = &Failure> {
        self.failures.values().filter(|failure| !self.tally.tolerates(&failure.signature))
    }

    /// The assertions of the application that have to hold at least once, and have not.
    fn never_held(&self) -> impl Iterator<Item = &str> {
        self.marks
            .iter()
            .filter_map(|(name, count)| name.strip_prefix(reports::guests::ASSERTION).filter(|_| *count == 0))
    }

    fn never_met_work(&self) -> Vec<String> {
        self.met_work.iter().filter(|(_, has_met)| !**has_met).map(|(kind, _)| kind.clone()).collect()
    }

    fn inconclusive_runs(&self) -> u64 {
        self.inconclusive.values().map(|group| group.count).sum()
    }

    fn inconclusive_share(&self) -> f64 {
        self.inconclusive_runs() as f64 / self.drawn.max(1) as f64
    }

    /// Every kind of fault that this build can cause, also those that no run had.
    fn all_faults(&self) -> BTreeMap<String, FaultRuns> {
        let mut faults = self.faults.clone();
        for action in ACTIONS.iter().filter(|action| {
            action.word != "delay-threads"
                && !OUTSIDE_ACTIONS.contains(&action.word)
                && !scenarios_file::UPGRADE_ACTIONS.contains(&action.word)
        }) {
            faults.entry(action.word.to_owned()).or_default();
        }
        faults.retain(|word, _| !["heal", "check"].contains(&word.as_str()));
        faults
    }

    /// The exit code of `trial explore`.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        self.requirements().exit_code()
    }

    fn test_fix(&self, Failure { witness, count, .. }: &Failure) -> Option<String> {
        witness.fingerprint?;
        // The first try of a hunt has the seed that was chosen because it fails.
        let others = |key: &str| witness.rate["with"][key].as_u64().unwrap_or(0).saturating_sub(1);
        let (failed, runs) = match witness.drawn_faults {
            Some(_) => (others("failed"), others("runs")),
            // The other variants had other faults.
            None if witness.scenario == crate::sources::swarm::VARIANT => (0, 0),
            None => (*count, self.scenarios.get(&witness.scenario)?.runs),
        };
        Some(witness.fix_test.as_ref()?.line(failed, runs))
    }

    /// The campaign for people and CI servers. `folders` has the files of some runs, by the signature of their failure.
    #[must_use]
    pub fn report(&self, folders: &BTreeMap<String, String>, interrupted: bool) -> CampaignReport {
        let failure = |failure: &Failure| {
            let Witness { scenario, seed, events, why, reproduce, story, faults, .. } = failure.witness.clone();
            FailureReport {
                scenario,
                check: failure.check.clone(),
                count: failure.count,
                what: why,
                test_fix: self.test_fix(failure),
                story,
                faults,
                seed: format!("{seed:016x}"),
                events,
                reproduce,
                folder: folders.get(&failure.signature).cloned(),
                smallest: smallest(folders, failure),
            }
        };
        let sorted = |groups: &mut dyn Iterator<Item = &Failure>| {
            let mut groups: Vec<FailureReport> = groups.map(failure).collect();
            groups
                .sort_by_key(|group| (group.check.starts_with(reports::kinds::KNOWN), std::cmp::Reverse(group.count)));
            groups
        };
        let mut remarks = Vec::new();
        if let (runs, Some((slow, command))) = &self.slow {
            remarks.push(format!(
                "Slow, but not stuck: {}. At worst, {}: {command}",
                counted(*runs, "run"),
                slow.phrase()
            ));
        }
        let mut report = CampaignReport {
            runs: self.runs,
            verdicts: self.verdicts.clone(),
            failures: sorted(&mut self.open_failures()),
            kinds: self.tally.kinds(),
            has_no_new_violation: self.tally.excuses_violations(),
            inconclusive: sorted(&mut self.inconclusive.values()),
            gaps: Vec::new(),
            drawn: self.drawn,
            cases: self.cases.clone(),
            faults: self.all_faults(),
            guarantees: self.guarantees.clone(),
            scenarios: self.scenarios.clone(),
            marks: self.marks.clone(),
            repeated: (self.compared_equal + self.different, self.different),
            remarks,
            passed_with_findings: self.passed_with_findings,
            not_judged: self.not_judged.clone(),
            allowed: self.allowed.clone(),
            turned_off: self.turned_off.clone(),
            has_outside_clients: false,
            account: self.account.clone(),
            accounts: self.accounts.clone(),
            compared: Vec::new(),
            planned: None,
            without_run: Vec::new(),
            reach: self.reach.clone(),
            assumptions: self.assumptions.iter().cloned().collect(),
            requirements: Default::default(),
        };
        report.require(self.requirements());
        if interrupted {
            report
                .require([RequirementKind::Runs.missing("end", "The campaign was interrupted, so it is incomplete.")]);
        }
        report
    }

    /// The report, with what the plan has asked for and the runs have not shown.
    #[doc(hidden)]
    pub fn report_of(&self, plan: &Identity, folders: &BTreeMap<String, String>, interrupted: bool) -> CampaignReport {
        let mut report = self.report(folders, interrupted);
        (report.planned, report.compared) = (plan.own_runs(), plan.compared.clone());
        report.add_scenarios_without_run(plan.without_run(&self.finished), plan.needs_each);
        report.remarks.extend(self.changes(plan).map(|changes| changes.sentence("The runs")));
        report.require(self.requirements_of_plan(plan));

        if plan.is_hunt {
            (report.faults, report.has_outside_clients) = (self.faults.clone(), true);
            if self.with_effect > 0 {
                report.remarks.push(format!("Faults had an effect in {}.", counted(self.with_effect, "run")));
            }
        }
        report
    }

    pub(crate) fn changes(&self, plan: &Identity) -> Option<Changes> {
        let places = plan.changed_places.clone();
        let removed = plan.demands.as_ref().map(|demands| demands.removed_places.clone()).unwrap_or_default();
        Some(
            Changes { methods: plan.changed_methods.clone()?, places, removed, ..Changes::default() }
                .after(&self.executed),
        )
    }

    /// The campaign as JSON.
    #[must_use]
    pub fn json(&self, plan: &Plan, interrupted: bool) -> Value {
        let plan = plan.identity();
        let mut json = self.json_of(&plan, &BTreeMap::new(), interrupted);
        self.report_of(&plan, &BTreeMap::new(), interrupted).add_verdict_to(&mut json);
        json
    }

    #[doc(hidden)]
    pub fn json_of(&self, plan: &Identity, folders: &BTreeMap<String, String>, interrupted: bool) -> Value {
        let group = |failure: &Failure| {
            let witness = &failure.witness;
            let mut group = json!({
                "signature": failure.signature,
                "check": failure.check,
                "count": failure.count,
                "folder": folders.get(&failure.signature),
                "smallest": smallest(folders, failure),
                "witness": {
                    "scenario": witness.scenario,
                    "seed": format!("{:016x}", witness.seed),
                    "fingerprint": witness.fingerprint.map(|fingerprint| format!("{fingerprint:032x}")),
                    "events": witness.events,
                    "why": witness.why,
                    "reproduce": witness.reproduce,
                },
            });
            if !witness.faults.is_empty() {
                group["witness"]["faults"] = witness.faults.clone().into();
            }
            if let Some(line) = self.test_fix(failure) {
                group["test_fix"] = line.into();
            }
            if plan.is_hunt {
                group["rate"] = witness.rate.clone();
            }
            group
        };
        json!({
            "schema": SCHEMA,
            "campaign": format!("{:016x}", plan.campaign),
            "shard": [plan.shard.0, plan.shard.1],
            "bug": plan.bug,
            "scenarios": plan.scenarios,
            "scenarios_without_run": plan.without_run(&self.finished),
            "runs": self.runs,
            "verdicts": self.verdicts,
            "failures": self.failures.values().map(group).collect::<Vec<_>>(),
            "kinds": self.tally.kinds(),
            "slow": self.slow.1.as_ref().map(|(slow, command)| json!({ "runs": self.slow.0, "worst": slow, "reproduce": command })),
            "assumptions": self.assumptions,
            "changed_methods": self.changes(plan).as_ref().map(Changes::json),
            "swarm": (self.drawn > 0).then(|| json!({
                "runs": self.drawn,
                "inconclusive_runs": self.inconclusive_runs(),
                "over_budget_runs": self.over_budget,
                "inconclusive_share": self.inconclusive_share(),
                "inconclusive_seeds": self.inconclusive_seeds,
                "inconclusive": self.inconclusive.values().map(group).collect::<Vec<_>>(),
            })),
            "faults": self.all_faults(),
            "faults_never_at_work": self.never_met_work(),
            "cases": self.cases,
            "account": self.account.json(),
            "accounts": self.accounts.iter().map(|(scenario, accounts)| json!({
                "scenario": scenario,
                "setting": plan.compared.iter().find(|(_, name)| name == scenario).map(|(setting, _)| setting),
                "account": accounts.json(),
            })).collect::<Vec<_>>(),
            "not_judged": self.not_judged,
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
            "reach": self.reach.json(),
            "assertions_never_held": self.never_held().collect::<Vec<_>>(),
            "compared": { "equal": self.compared_equal, "different": self.different, "failed": self.not_compared.0 },
            "interrupted": interrupted,
            "missing_shards": [],
            "unfinished_shards": [],
        })
    }
}

/// The shrunk scenario of a failure, if its folder has one.
fn smallest(folders: &BTreeMap<String, String>, failure: &Failure) -> Option<String> {
    let file = Path::new(folders.get(&failure.signature)?).join(crate::shrink::FILE);
    file.is_file().then(|| file.display().to_string())
}

/// Chooses one of several reasons, the same one in any order.
fn keep_least(kept: &mut String, reason: &str) {
    if kept.is_empty() || reason < kept.as_str() {
        reason.clone_into(kept);
    }
}
