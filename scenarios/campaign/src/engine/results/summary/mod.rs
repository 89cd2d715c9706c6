//! The results of many runs, added up.

mod requirements;

use crate::baseline::Tally;
use crate::plan::{Faults, Identity, declared};
use crate::record::determinism::Compared;
use crate::record::{Done, Problem, Record};
use checker::{RequirementKind, Verdict, exit};
use reports::campaign::FaultRuns;
use reports::changes::Changes;
use reports::impact::Sample;
use reports::text::counted;
use reports::{CampaignReport, FailureReport, Fingerprint, Seed};
use requirements::Counts;
use scenarios_file::{ACTIONS, OUTSIDE_ACTIONS};
use scenarios_spec::stored::{SPEC, StoredSpec};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

/// The most seeds of inconclusive runs that a summary lists.
const LISTED_SEEDS: usize = 1000;
/// The most notes that a summary lists.
const LISTED_NOTES: usize = 1000;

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
    pub run: FailingRun,
}

/// One run that shows a failure.
#[derive(Clone, Debug)]
pub struct FailingRun {
    /// The number of the run in its campaign.
    pub k: u64,
    pub scenario: String,
    pub seed: u64,
    pub crash_point: Option<u32>,
    /// `None` if the run panicked, crashed or hung.
    pub fingerprint: Option<Fingerprint>,
    /// The number of events in its trace.
    pub events: u64,
    /// The first reason, in one line.
    pub why: String,
    /// The command that runs this again.
    pub reproduce: String,
    /// How it came to the failure; can be empty.
    pub timeline: String,
    pub evidence: Vec<String>,
    /// The run's faults, in words; can be empty.
    pub faults: String,
    /// The number of faults, in a hunt.
    pub drawn_faults: Option<usize>,
    /// Each failure of the run is accepted, or occurs on the baseline too.
    pub is_tolerated: bool,
    /// In a hunt, how often it fails with its faults and without them.
    pub rate: Value,
    pub fix_test: Option<crate::record::FixTest>,
}

impl FailingRun {
    /// The name of the folder with the run's files.
    pub fn folder(&self) -> String {
        let point = self.crash_point.map(|nth| format!("-at-{nth}")).unwrap_or_default();
        format!("{}-{:016x}{point}", self.scenario, self.seed)
    }
}

/// The results of a campaign so far. Apart from the times of scenarios, they do not depend on the machine or its speed.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// The sums over all runs. [`Summary::report`] adds the failures and the requirements.
    pub(crate) totals: CampaignReport,
    /// The numbers of the runs in the campaign.
    pub(crate) finished: BTreeSet<u64>,
    /// By signature.
    pub(crate) failures: BTreeMap<String, Failure>,
    /// The generated scenarios that were inconclusive, by signature.
    pub(crate) inconclusive: BTreeMap<String, Failure>,
    /// The lowest seeds of those scenarios.
    pub(crate) inconclusive_seeds: BTreeSet<Seed>,
    /// The number of generated scenarios that were cut short by `max-work`.
    pub(crate) over_budget: u64,
    /// The number of runs that could not be repeated in another process, and one of the reasons.
    pub(crate) not_compared: (u64, Option<String>),
    /// The number of runs in which the runner panicked, crashed or hung.
    pub(crate) panics: u64,
    /// Whether each kind of fault has ever met unfinished work of an application.
    pub(crate) met_work: BTreeMap<String, bool>,
    /// The number of runs in which a fault had an effect.
    pub(crate) with_effect: u64,
    /// What `--accept` and `--baseline` have decided.
    pub(crate) tally: Tally,
    /// The numbers of the changed methods that any run executed.
    executed: BTreeSet<usize>,
    /// The number of runs that have needed overtime, and the slowest wait with the command of its run.
    pub(crate) slow: (u64, Option<(reports::Slow, String)>),
    pub(crate) notes: BTreeSet<reports::Note>,
    pub(crate) counts: Counts,
    /// How many runs have exercised each scenario and each of its parts, by their names in the plan.
    exercised: BTreeMap<String, u64>,
}

impl Summary {
    pub fn take(&mut self, done: &Done) {
        self.add(&done.into());
    }

    /// Adds a run. The order of runs does not matter.
    pub fn add(&mut self, record: &Record) {
        self.finished.insert(record.k);
        if record.known_bug.is_some() {
            return;
        }
        self.totals.runs += 1;
        self.totals.reach.add(record.k, &record.signals);
        self.executed.extend(&record.executed);
        self.with_effect += u64::from(record.faults.values().any(|took_effect| *took_effect));
        self.totals.drawn += u64::from(record.drawn);
        self.over_budget += u64::from(record.drawn && record.not_judged.contains_key(checker::WORK_LIMIT));
        *self.totals.verdicts.entry(record.verdict.clone()).or_default() += 1;
        let scenario = self.totals.scenarios.entry(record.scenario.clone()).or_default();
        let took = Duration::from_micros(record.took_us);
        scenario.runs += 1;
        scenario.failed += u64::from(record.is_failure());
        scenario.total = scenario.total.saturating_add(took);
        let seed = record.seed.to_string();
        if (took, &seed) > (scenario.longest, &scenario.slowest_seed) {
            (scenario.longest, scenario.slowest_seed) = (took, seed.clone());
        }
        match &record.compared {
            Some(Compared::Same) => self.totals.repeated.0 += 1,
            Some(Compared::Different { .. }) => {
                self.totals.repeated.0 += 1;
                self.totals.repeated.1 += 1;
            }
            Some(Compared::Failed(why)) => {
                self.not_compared.0 += 1;
                keep_least(self.not_compared.1.get_or_insert_default(), why);
            }
            None => {}
        }
        self.add_evidence(record);
        self.tally.count(record);
        self.counts.add(record);
        let parts = record.exercised.iter().map(|name| declared::full_name(&record.scenario, name));
        for name in parts.chain([record.scenario.clone()]) {
            *self.exercised.entry(name).or_default() += 1;
        }
        let Record { k, scenario, reproduce, account, .. } = record;
        let sample = Sample { k: *k, scenario: scenario.clone(), seed, reproduce: reproduce.clone() };
        self.totals.impact.add(account, &sample);
        let own = self.totals.impacts.entry(scenario.clone()).or_default();
        own.add(account, &sample);
        own.add_limits(&record.limits);
        if let Some(problem) = &record.problem {
            self.add_problem(record, problem);
        }
    }

    fn add_evidence(&mut self, record: &Record) {
        let case = |check: &String| (record.scenario.clone(), check.clone());
        let add = |sum: &mut u64, count: &u64| *sum = sum.saturating_add(*count);
        for (name, count) in &record.marks {
            add(self.totals.marks.entry(name.clone()).or_default(), count);
        }
        for (kind, took_effect) in &record.faults {
            let runs = self.totals.faults.entry(kind.clone()).or_default();
            runs.drawn += 1;
            runs.took_effect += u64::from(*took_effect);
        }
        for (kind, has_met) in &record.met_work {
            *self.met_work.entry(kind.clone()).or_default() |= has_met;
        }
        for (check, count) in &record.cases {
            add(self.totals.cases.entry(check.clone()).or_default(), count);
            let guarantee = self.totals.guarantees.entry(case(check)).or_default();
            guarantee.runs += 1;
            // A violation that the scenario expects is what its run is for.
            guarantee.violated += u64::from(record.violated.contains(check) && record.is_failure());
        }
        for (check, why) in &record.turned_off {
            keep_least(self.totals.turned_off.entry(case(check)).or_default(), why);
        }
        for (reason, findings) in &record.allowed {
            let allowed = self.totals.allowed.entry(reason.clone()).or_default();
            allowed.runs += 1;
            for (check, count) in findings {
                add(allowed.findings.entry(case(check)).or_default(), count);
            }
        }
        self.notes.extend(record.notes.iter().cloned());
        while self.notes.len() > LISTED_NOTES {
            self.notes.pop_last();
        }
        if let Some(slow) = record.slow.clone() {
            self.slow = (self.slow.0 + 1, self.slow.1.take().max(Some((slow, record.reproduce.clone()))));
        }
        self.totals.not_judged.add(&record.not_judged);
        self.totals.passed_with_findings += u64::from(record.is(Verdict::Pass) && !record.allowed.is_empty());
    }

    fn add_problem(&mut self, record: &Record, problem: &Problem) {
        self.panics += u64::from(record.fingerprint.is_none());
        let run = FailingRun {
            k: record.k,
            crash_point: record.crash_point,
            scenario: record.scenario.clone(),
            seed: record.seed.0,
            fingerprint: record.fingerprint,
            events: record.events,
            why: problem.why.clone(),
            timeline: problem.story.clone(),
            evidence: problem.evidence.clone(),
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
            self.inconclusive_seeds.insert(record.seed);
            if self.inconclusive_seeds.len() > LISTED_SEEDS {
                self.inconclusive_seeds.pop_last();
            }
            &mut self.inconclusive
        };
        let failure = groups.entry(record.signature(problem)).or_insert_with_key(|signature| Failure {
            signature: signature.clone(),
            check: problem.check.clone(),
            count: 0,
            run: run.clone(),
        });
        failure.count += 1;
        let size =
            |run: &FailingRun| (run.is_tolerated, run.drawn_faults.map(|faults| (faults, run.seed)), run.events, run.k);
        if size(&run) < size(&failure.run) {
            failure.run = run;
        }
    }

    /// The failures that are neither accepted nor known from the baseline.
    pub fn open_failures(&self) -> impl Iterator<Item = &Failure> {
        self.failures.values().filter(|failure| !self.tally.tolerates(&failure.signature))
    }

    /// The assertions of the application that have to hold at least once, and have not.
    pub(crate) fn never_held(&self) -> impl Iterator<Item = &str> {
        self.totals
            .marks
            .iter()
            .filter_map(|(name, count)| name.strip_prefix(reports::guests::ASSERTION).filter(|_| *count == 0))
    }

    pub(crate) fn never_met_work(&self) -> Vec<String> {
        self.met_work.iter().filter(|(_, has_met)| !**has_met).map(|(kind, _)| kind.clone()).collect()
    }

    pub(crate) fn inconclusive_runs(&self) -> u64 {
        self.inconclusive.values().map(|group| group.count).sum()
    }

    pub(crate) fn inconclusive_share(&self) -> f64 {
        self.inconclusive_runs() as f64 / self.totals.drawn.max(1) as f64
    }

    /// Every kind of fault that this build can cause, also those that no run had.
    pub(crate) fn all_faults(&self) -> BTreeMap<String, FaultRuns> {
        let mut faults = self.totals.faults.clone();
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

    pub fn runs(&self) -> u64 {
        self.totals.runs
    }

    #[cfg(test)]
    pub(crate) fn exit_code(&self) -> u8 {
        self.requirements().exit_code()
    }

    /// Whether a check has had anything to examine.
    pub(crate) fn has_case(&self, check: &str) -> bool {
        self.totals.cases.contains_key(check)
    }

    /// Whether no further run can change the verdict into a pass, or into an inconclusive one.
    pub(crate) fn has_failed(&self) -> bool {
        !self.failures.is_empty() && is_final(self.requirements().exit_code())
    }

    pub(crate) fn test_fix(&self, Failure { run, count, .. }: &Failure) -> Option<String> {
        run.fingerprint?;
        // The first try of a hunt has the seed that was chosen because it fails.
        let others = |key: &str| run.rate["with"][key].as_u64().unwrap_or(0).saturating_sub(1);
        let (failed, runs) = match run.drawn_faults {
            Some(_) => (others("failed"), others("runs")),
            // In the stored shards of a corpus search, each run with this name has other faults.
            None if run.scenario == scenarios_file::Scenario::VARIANT => (0, 0),
            None => (*count, self.totals.scenarios.get(&run.scenario)?.runs),
        };
        Some(run.fix_test.as_ref()?.line(failed, runs))
    }

    /// The campaign for people and CI servers. `folders` has the files of some runs, by the signature of their failure.
    #[must_use]
    pub fn report(&self, folders: &BTreeMap<String, String>, interrupted: bool) -> CampaignReport {
        let failure = |failure: &Failure| {
            let FailingRun { scenario, seed, events, why, reproduce, timeline, evidence, faults, .. } =
                failure.run.clone();
            FailureReport {
                scenario,
                check: failure.check.clone(),
                count: failure.count,
                what: why,
                test_fix: self.test_fix(failure),
                timeline,
                evidence,
                faults,
                seed: format!("{seed:016x}"),
                events,
                reproduce,
                folder: folders.get(&failure.signature).cloned(),
                replay: folders.get(&failure.signature).and_then(|folder| replay(Path::new(folder))),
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
            failures: sorted(&mut self.open_failures()),
            inconclusive: sorted(&mut self.inconclusive.values()),
            kinds: self.tally.kinds(),
            has_no_new_violation: self.tally.excuses_violations(),
            faults: self.all_faults(),
            remarks,
            notes: self.notes.iter().cloned().collect(),
            ..self.totals.clone()
        };
        report.require(self.requirements());
        if interrupted {
            report
                .require([RequirementKind::Runs.missing("end", "The campaign was interrupted, so it is incomplete.")]);
        }
        report
    }

    /// The report, with what the plan has asked for and the runs have not shown.
    pub fn report_of(&self, plan: &Identity, folders: &BTreeMap<String, String>, interrupted: bool) -> CampaignReport {
        let mut report = self.report(folders, interrupted);
        (report.planned, report.compared) = (plan.own_runs(), plan.compared.clone());
        report.add_scenarios_without_run(plan.without_run(&self.finished), plan.needs_each_scenario());
        report.remarks.extend(self.changes(plan).map(|changes| changes.sentence("The runs")));
        report.require(self.requirements_of_plan(plan));
        report.require(self.settle(&plan.declared, plan.shard.1 == 1 && !interrupted));

        match plan.properties().faults {
            Faults::OfScenarios => {}
            Faults::AimedAtApplication => {
                (report.faults, report.has_outside_clients) = (self.totals.faults.clone(), true);
                if self.with_effect > 0 {
                    report.remarks.push(format!("Faults had an effect in {}.", counted(self.with_effect, "run")));
                }
            }
        }
        report
    }

    pub(crate) fn changes(&self, plan: &Identity) -> Option<Changes> {
        let places = plan.changed_places.clone();
        let removed = plan.kind.demands().map(|demands| demands.removed_places.clone()).unwrap_or_default();
        Some(
            Changes { methods: plan.changed_methods.clone()?, places, removed, ..Changes::default() }
                .after(&self.executed),
        )
    }
}

/// The shrunk scenario of a failure, if its folder has one.
pub(crate) fn smallest(folders: &BTreeMap<String, String>, failure: &Failure) -> Option<String> {
    let file = Path::new(folders.get(&failure.signature)?).join(crate::shrink::FILE);
    file.is_file().then(|| file.display().to_string())
}

/// The command that replays the run in a folder.
fn replay(folder: &Path) -> Option<reports::Replay> {
    let text = std::fs::read(folder.join(SPEC)).ok()?;
    serde_json::from_slice::<StoredSpec>(&text).ok()?.replay
}

/// Chooses one of several reasons, the same one in any order.
fn keep_least(kept: &mut String, reason: &str) {
    if kept.is_empty() || reason < kept.as_str() {
        reason.clone_into(kept);
    }
}

/// Whether an exit code stays a failure however many runs follow.
pub(crate) fn is_final(exit_code: u8) -> bool {
    ![exit::PASS, exit::NOTHING_SELECTED, exit::INCONCLUSIVE].contains(&exit_code)
}
