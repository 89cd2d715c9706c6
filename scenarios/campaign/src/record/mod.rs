//! What a campaign keeps of a run. Workers send it, and the files of shards store it.

pub mod determinism;
mod done;
mod fix_test;
pub(crate) mod mutant;

pub use done::{Done, Ending};
pub use fix_test::FixTest;

use crate::plan::declared;
use broker_types::lean::LeanMap;
use checker::{Requirement, RequirementKind, Requirements, Verdict};
use determinism::{Compared, OtherRun};
use reports::impact::{Kind, Totals};
use reports::kinds::{Decision, examples_of, kinds_of};
use reports::{Fingerprint, RunReport, Seed};
use scenarios_host::machine::Dependencies;
use scenarios_runner::phases::NOT_REPEATABLE;
use scenarios_spec::RunSpec;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Record {
    /// The number of the run in its campaign.
    pub k: u64,
    pub scenario: String,
    pub seed: Seed,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash_point: Option<u32>,
    /// The number of faults, in a hunt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) drawn_faults: Option<usize>,
    /// Whether the swarm drew the scenario.
    pub(crate) drawn: bool,
    /// [`Done::verdict`], `crash` or `hang`.
    pub verdict: String,
    /// `None` if the run had the expected verdict.
    pub problem: Option<Problem>,
    pub reproduce: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) fix_test: Option<FixTest>,
    /// `None` if the run did not reach its end.
    pub fingerprint: Option<Fingerprint>,
    pub events: u64,
    pub(crate) took_us: u64,
    pub compared: Option<Compared>,
    /// Whether each kind of fault in the run's schedule had an effect.
    pub faults: BTreeMap<String, bool>,
    /// With an application, whether each kind has met unfinished work. A hunt adds those that it has not drawn.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) met_work: BTreeMap<String, bool>,
    pub marks: BTreeMap<String, u64>,
    #[serde(default)]
    pub(crate) signals: reports::signals::Signals,
    /// Only a run whose scenario no name and seed generate again has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) file: Option<VariantFile>,
    /// The number of cases of each check that had something to check.
    pub cases: BTreeMap<String, u64>,
    pub(crate) violated: BTreeSet<String>,
    /// The number of allowed findings by reason and check.
    pub allowed: BTreeMap<String, BTreeMap<String, u64>>,
    /// Why checks could not fail.
    pub turned_off: BTreeMap<String, String>,
    /// The number of cases that were not judged, by reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub not_judged: BTreeMap<String, u64>,
    #[serde(default)]
    pub account: Totals,
    /// The limits of `[expect] at-most`, as counts or milliseconds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) limits: BTreeMap<Kind, u64>,
    #[serde(default, rename = "assumptions", skip_serializing_if = "Vec::is_empty")]
    pub(crate) notes: Vec<reports::Note>,
    /// The longest of its waits that have needed overtime.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) slow: Option<reports::Slow>,
    /// A thread of a guest was switched out by force.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_forced_switch: bool,
    /// See [`reports::Notes::is_bug_of_trial`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_bug_of_trial: bool,
    /// The numbers of the changed methods and places of Apache Kafka that it executed.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) executed: BTreeSet<usize>,
    /// With `--record-branches`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) branches: Vec<u32>,
    /// With `--mutant`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) sides: Vec<u32>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_cut_short: bool,
    /// See [`kinds_of`]. Any other unexpected verdict is one kind. A run that is not reliable has none, so nothing
    /// excuses it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) kinds: BTreeMap<String, bool>,
    /// What `--accept` and `--baseline` have decided about them.
    #[serde(default, skip_serializing_if = "LeanMap::is_empty")]
    pub(crate) decisions: LeanMap<String, Decision>,
    /// See [`examples_of`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) examples: BTreeMap<String, String>,
    /// The results of the application and of the limits, and whatever else a pass would have needed. The guarantees are in `cases`.
    #[serde(default, skip_serializing_if = "Requirements::is_empty")]
    pub(crate) requirements: Requirements,
    /// The workloads, steps, nemeses and marks of its scenario that the run has exercised.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) exercised: BTreeSet<String>,
    /// The files that its application has read. A shard stores those of all runs together.
    #[serde(default, skip_serializing_if = "Dependencies::is_empty")]
    pub(crate) dependencies: Dependencies,
    /// Why a run with violations would be inconclusive without them. Only the shards of releases up to 0.4.0 have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) gap: Option<String>,
    /// Failed runs with the same value share their comparison with the baseline. Empty without one, and in older
    /// shards.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) series: String,
    /// Each run of its scenario has the faults of that series.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_fixed_faults: bool,
    /// The result of looking for a known bug. Such a record stands for several runs, and has no verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) known_bug: Option<reports::campaign::known_bugs::KnownBugRuns>,
    /// The result of all runs of a mutant. The other fields describe its first run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) mutant: Option<mutant::Outcome>,
}

/// The scenario of a run that no seed generates again, such as a run of a hunt.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct VariantFile {
    pub text: String,
    /// What comes before and after the file in the command of its run. A merge moves the file.
    pub(crate) command: (String, String),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Problem {
    /// See [`Done::check`].
    pub check: String,
    pub why: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evidence: Vec<String>,
    /// Empty unless the run kept its observations.
    #[serde(default)]
    pub story: String,
    /// The faults of the run, in words.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub faults: String,
}

/// What broke first. If Kafka documents that behavior, its rule and the setting that prevents it follow.
pub(crate) fn explained_failure(report: &RunReport) -> Option<String> {
    let failure = reports::failure(report)?;
    let Some(reason) = reports::documented_reason(report) else { return Some(failure) };
    Some(format!("{failure} {}", reports::explained_rule(report, reason)))
}

impl From<&Done> for Record {
    fn from(done: &Done) -> Self {
        let why = || match (&done.compared, &done.ending) {
            (Some(Compared::Different { how: why }), _) | (_, Ending::Panicked(why)) => why.clone(),
            (_, Ending::Judged(report)) => {
                explained_failure(report).or_else(|| report.reasons.first().cloned()).unwrap_or_default()
            }
        };
        let mut record = Record {
            k: done.k,
            scenario: done.scenario.clone(),
            seed: Seed(done.seed),
            verdict: done.verdict(),
            problem: (!done.is_good()).then(|| Problem { check: done.check(), why: why(), ..Problem::default() }),
            reproduce: done.reproduce(),
            took_us: u64::try_from(done.took.as_micros()).unwrap_or(u64::MAX),
            compared: done.compared.clone(),
            ..Record::default()
        };
        if let Ending::Judged(report) = &done.ending {
            record.add_report(report);
        }
        record
    }
}

impl Record {
    fn add_report(&mut self, report: &RunReport) {
        (self.fingerprint, self.events) = (Some(Fingerprint(report.fingerprint)), report.events);
        self.has_forced_switch = report.run.guests.as_ref().is_some_and(|guests| guests.has_forced_switch)
            || report.run.kafka.as_ref().is_some_and(|kafka| kafka.has_forced_switch);
        self.note_forced_switch();
        if let Some(problem) = &mut self.problem {
            problem.faults = reports::campaign::faults_in_words(report);
            self.kinds =
                if report.violations.is_empty() { [(problem.check.clone(), false)].into() } else { kinds_of(report) };
            self.examples = examples_of(report);
        }
        let is_kept = |listed: &Requirement| match listed.kind {
            RequirementKind::Application | RequirementKind::Limit | RequirementKind::Fidelity => true,
            RequirementKind::Nemesis => false,
            _ => listed.gap().is_some(),
        };
        let is_exercised = |listed: &&Requirement| declared::is_listed(listed) && listed.has_held();
        self.exercised = report.notes.requirements.iter().filter(is_exercised).map(|met| met.name.clone()).collect();
        self.requirements = report.requirements().into_iter().filter(is_kept).collect();
        self.notes.clone_from(&report.notes.listed);
        self.is_bug_of_trial = report.notes.is_bug_of_trial;
        self.slow = report.notes.slow.iter().max().cloned();
        self.met_work.extend(report.notes.met_work.iter().flatten().map(|kind| (kind.clone(), true)));
        self.marks.clone_from(&report.marks);
        self.signals.clone_from(&report.signals);
        self.executed.extend(
            report.run.kafka.iter().flat_map(|kafka| &kafka.changes).flat_map(reports::changes::Changes::numbers),
        );
        self.branches.extend(report.run.kafka.iter().flat_map(|kafka| &kafka.branches));
        self.sides.extend(report.run.kafka.iter().flat_map(|kafka| &kafka.sides));
        self.is_cut_short = report.is_cut_short();
        let mut account = report.impact().into_owned();
        if report.run.clients.sends.total() == 0 {
            // A run without records has not shown that none is lost.
            [Kind::Lost, Kind::WrittenTwice].into_iter().for_each(|kind| account.mark_unmeasured(kind));
        }
        self.account = Totals::from(&account);
        if let Some(problem) = &mut self.problem {
            problem.evidence = reports::evidence(report);
        }
        if let Some(problem) = self.problem.as_mut().filter(|_| !report.run.observed.is_empty()) {
            problem.story = reports::terminal::timeline_with_impact(report);
        }
        for fault in &report.run.faults {
            *self.faults.entry(fault.kind.to_string()).or_default() |= fault.has_effect();
        }
        for check in &report.checks {
            if check.opportunities > 0 || check.violations > 0 || !check.allowed.is_empty() {
                self.cases.insert(check.id.clone(), check.opportunities);
            }
            self.violated.extend((check.violations > 0).then(|| check.id.clone()));
            self.turned_off.extend(check.turned_off.clone().map(|why| (check.id.clone(), why)));
            for (reason, count) in &check.not_judged {
                *self.not_judged.entry(reason.clone()).or_default() += count;
            }
            for (reason, count) in &check.allowed {
                self.allowed.entry(reason.clone()).or_default().insert(check.id.clone(), *count);
            }
        }
    }

    /// The record of a run that has no result yet.
    pub(crate) fn of(k: u64, spec: &RunSpec) -> Self {
        let scenario = spec.scenario.name.clone();
        let seed = Seed(spec.seed);
        Record { k, scenario, seed, crash_point: spec.crash_point, reproduce: spec.command(), ..Record::default() }
    }

    /// Adds what a report does not have: the crash point, the limits, and the faults that never fired.
    pub(crate) fn add_spec(&mut self, spec: &RunSpec) {
        self.crash_point = spec.crash_point;
        let limits = Kind::ALL.iter().filter_map(|kind| Some((*kind, *spec.scenario.expect.at_most.get(&kind.key())?)));
        self.limits.extend(limits.map(|(kind, limit)| match limit {
            scenarios_file::Limit::Time(time) => (kind, time.nanos() / 1_000_000),
            scenarios_file::Limit::Count(count) => (kind, count),
        }));
        if spec.scenario.is_generated {
            self.exercised.clear();
        }
        if self.problem.is_some() && !self.is(Verdict::Inconclusive) {
            self.fix_test = FixTest::of(spec);
        }

        let schedule = scenarios_runner::phases::schedule(&spec.scenario, spec.seed);
        for step in &schedule.steps {
            self.faults.entry(step.action.word().to_owned()).or_default();
        }
    }

    /// Gives it a verdict that does not come from the checker.
    pub(crate) fn fail(&mut self, verdict: &str, why: String) {
        verdict.clone_into(&mut self.verdict);
        (self.kinds, self.decisions) = Default::default();
        self.problem = Some(Problem { check: verdict.to_owned(), why, ..Problem::default() });
    }

    /// This run, for [`Record::compare`].
    pub(crate) fn into_other(self) -> OtherRun {
        match self.fingerprint {
            Some(fingerprint) => OtherRun::Finished { fingerprint, events: self.events },
            None => OtherRun::Failed(self.problem.map(|problem| problem.why).unwrap_or_default()),
        }
    }

    /// Adds the comparison with the same run in another process.
    pub fn compare(&mut self, other: OtherRun) {
        self.compared = self.fingerprint.map(|fingerprint| other.compare(fingerprint, self.events));
        if let Some(Compared::Different { how }) = &self.compared {
            self.fail(&Verdict::NonDeterministic.to_string(), how.clone());
            self.note_forced_switch();
        }
    }

    fn note_forced_switch(&mut self) {
        if let Some(problem) = self.problem.as_mut().filter(|_| self.has_forced_switch) {
            problem.why = format!("{}. {NOT_REPEATABLE}", problem.why.trim_end_matches('.'));
        }
    }

    /// Whether each of its failures is accepted, or occurs on the baseline too.
    pub fn is_tolerated(&self) -> bool {
        self.is_decided() && self.decisions.values().all(|decision| decision.standing.is_tolerated())
    }

    pub(crate) fn is_decided(&self) -> bool {
        !self.kinds.is_empty() && self.kinds.keys().all(|kind| self.decisions.contains_key(kind))
    }

    pub(crate) fn is(&self, verdict: Verdict) -> bool {
        self.verdict == verdict.to_string()
    }

    /// An inconclusive run of the swarm is not a failure by itself: some random scenarios let no client do anything.
    pub fn is_failure(&self) -> bool {
        self.problem.is_some() && !(self.drawn && self.is(Verdict::Inconclusive))
    }

    /// Whether the run has failed, and is not known to fail in this way.
    pub(crate) fn is_open_failure(&self) -> bool {
        self.is_failure() && !self.is_tolerated()
    }

    /// See [`Done::signature`].
    pub fn signature(&self, problem: &Problem) -> String {
        format!("{} / {}", self.scenario, problem.check)
    }
}
