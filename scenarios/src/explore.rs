//! Campaigns: many seeds over many scenarios. Failures are grouped, each with the smallest run that shows it.
//!
//! **Seeds.** Run `k` of a campaign takes scenario `k mod count` and the seed [`seed_of`]`(campaign, k)`. Shard `i` of `n`
//! takes every `k` with `k mod n = i`. Nothing else decides which runs a campaign has. Therefore shards need no coordinator,
//! and any part of a campaign is a fair sample of it.
//!
//! **Determinism.** Each run has a world and a thread of its own. Every failing run, and one in fifty of the others, is
//! repeated in another process. If the fingerprints differ, the run was not deterministic and its result is worthless.

use crate::bench::real_time;
use crate::file::Scenario;
use crate::rerun::{Compared, rerun};
use crate::run::Options;
use broker_types::planted::Bug;
use checker::Verdict;
use reports::text::counted;
use reports::{AllowedRuns, CampaignReport, FailureReport, Guarantee, RunReport, ScenarioRuns};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Duration;

/// The version of the JSON of a campaign.
pub const SCHEMA: &str = "kafka-trial/explore/v1";

/// One in this many passing runs is repeated in another process.
const COMPARED_ONE_IN: u64 = 50;

/// The seed of run `k`: xxh3 (64 bits) over the campaign and `k`, eight bytes little-endian each.
#[must_use]
pub fn seed_of(campaign: u64, k: u64) -> u64 {
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&campaign.to_le_bytes());
    bytes[8..].copy_from_slice(&k.to_le_bytes());
    xxhash_rust::xxh3::xxh3_64(&bytes)
}

/// A scenario with its name on the command line.
#[derive(Clone, Debug)]
pub struct Named {
    pub scenario: Scenario,
    /// The name in the catalog, or the file.
    pub named: String,
    /// See [`Options::flags`].
    pub flags: Vec<String>,
}

impl Named {
    pub(crate) fn options(&self, bug: Option<Bug>) -> Options {
        Options { named: self.named.clone(), flags: self.flags.clone(), bug, ..Options::default() }
    }
}

/// What a campaign runs.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Not empty. Runs take them in turn.
    pub scenarios: Vec<Named>,
    /// The number from which all seeds are derived.
    pub campaign: u64,
    /// The number of runs in all shards together; `None`: until stopped.
    pub runs: Option<u64>,
    /// The index of this shard, from 0, and the number of shards.
    pub shard: (u64, u64),
    /// How many runs go on at the same time.
    pub jobs: usize,
    /// The bug to plant in every run.
    pub bug: Option<Bug>,
    /// Whether failing runs, and some passing ones, are repeated in another process.
    pub compare: bool,
}

impl Plan {
    /// The number of runs in this shard.
    #[must_use]
    pub fn own_runs(&self) -> Option<u64> {
        let (shard, of) = self.shard;
        self.runs.map(|runs| runs.saturating_sub(shard).div_ceil(of))
    }

    /// The scenario and seed of run `k`.
    #[must_use]
    pub fn run(&self, k: u64) -> (&Named, u64) {
        let at = usize::try_from(k % self.scenarios.len() as u64).unwrap_or(0);
        (&self.scenarios[at], seed_of(self.campaign, k))
    }
}

/// How one run of a campaign ended.
#[derive(Clone, Debug)]
pub enum Ending {
    Judged(Box<RunReport>),
    /// The runner itself panicked; the message.
    Panicked(String),
}

/// One finished run of a campaign.
#[derive(Clone, Debug)]
pub struct Done {
    /// Its number in the campaign.
    pub k: u64,
    pub scenario: String,
    pub seed: u64,
    pub ending: Ending,
    /// The comparison with another process, if there was one.
    pub compared: Option<Compared>,
    /// The command that runs it again.
    pub command: String,
    /// The real time that the run took.
    pub took: Duration,
}

impl Done {
    /// Whether the run had the expected verdict, and was the same in another process if it was repeated.
    #[must_use]
    pub fn is_good(&self) -> bool {
        let expected = matches!(&self.ending, Ending::Judged(report) if report.exit_code() == 0);
        expected && !matches!(self.compared, Some(Compared::Different { .. }))
    }

    /// The verdict, `non-deterministic` or `panic`.
    #[must_use]
    pub fn verdict(&self) -> String {
        match (&self.compared, &self.ending) {
            (Some(Compared::Different { .. }), _) => Verdict::NonDeterministic.to_string(),
            (_, Ending::Judged(report)) => report.verdict.to_string(),
            (_, Ending::Panicked(_)) => "panic".to_owned(),
        }
    }

    /// The check that was violated first, or the reason of any other result. Together with the scenario it identifies a failure.
    #[must_use]
    pub fn check(&self) -> String {
        if matches!(self.compared, Some(Compared::Different { .. })) {
            return "non-deterministic".to_owned();
        }
        match &self.ending {
            Ending::Panicked(_) => "panic".to_owned(),
            Ending::Judged(report) if report.verdict == Verdict::Violation => {
                reports::first_check(report).unwrap_or("violation").to_owned()
            }
            Ending::Judged(report) => match report.reasons.first() {
                Some(reason) => format!("{}: {}", report.verdict, without_numbers(reason)),
                None => format!("{}, expected: {}", report.verdict, report.expected),
            },
        }
    }

    /// The scenario and [`Done::check`].
    #[must_use]
    pub fn signature(&self) -> String {
        format!("{} / {}", self.scenario, self.check())
    }

    /// The command that runs this again.
    #[must_use]
    pub fn reproduce(&self) -> String {
        self.command.clone()
    }
}

/// Replaces numbers by `#`: they differ between runs with the same failure.
fn without_numbers(reason: &str) -> String {
    let mut text = String::with_capacity(reason.len());
    for c in reason.chars() {
        match c {
            _ if !c.is_ascii_digit() => text.push(c),
            _ if !text.ends_with('#') => text.push('#'),
            _ => {}
        }
    }
    text
}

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

pub struct Campaign {
    stop: Arc<AtomicBool>,
    done: mpsc::Receiver<Done>,
}

impl Campaign {
    /// Starts the runs on threads of their own.
    #[must_use]
    pub fn start(plan: Arc<Plan>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (shard, of) = plan.shard;
        let (count, jobs) = (plan.own_runs(), plan.jobs);
        let work = move |index: u64| one_run(&plan, shard + index * of);
        Campaign { done: in_parallel(jobs, count, &stop, work), stop }
    }

    /// Starts no more runs. Those that have started still finish.
    pub fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }

    /// Returns the next finished run, or `Ok(None)` if none finishes within `wait`.
    ///
    /// # Errors
    /// All runs have been returned.
    pub fn next(&self, wait: std::time::Duration) -> Result<Option<Done>, mpsc::RecvError> {
        match self.done.recv_timeout(wait) {
            Ok(done) => Ok(Some(done)),
            Err(mpsc::RecvTimeoutError::Timeout) => Ok(None),
            Err(mpsc::RecvTimeoutError::Disconnected) => Err(mpsc::RecvError),
        }
    }
}

/// Calls `work` with 0, 1, 2... until `count` or until stopped, on `jobs` threads. Results arrive in the order in which they
/// finish. The channel is bounded: if results are not received, the work stops.
pub(crate) fn in_parallel<T: Send + 'static>(
    jobs: usize,
    count: Option<u64>,
    stop: &Arc<AtomicBool>,
    work: impl Fn(u64) -> T + Send + Sync + 'static,
) -> mpsc::Receiver<T> {
    let jobs = jobs.max(1);
    let (sender, receiver) = mpsc::sync_channel(jobs);
    let (next, work) = (Arc::new(AtomicU64::new(0)), Arc::new(work));
    for _ in 0..jobs {
        let (sender, next, work, stop) = (sender.clone(), next.clone(), work.clone(), stop.clone());
        #[expect(
            clippy::disallowed_methods,
            reason = "outside every world: each run has a simulated world of its own"
        )]
        std::thread::spawn(move || {
            while !stop.load(Ordering::Relaxed) {
                let index = next.fetch_add(1, Ordering::Relaxed);
                if count.is_some_and(|count| index >= count) || sender.send(work(index)).is_err() {
                    return;
                }
            }
        });
    }
    receiver
}

fn one_run(plan: &Plan, k: u64) -> Done {
    let (named, seed) = plan.run(k);
    let options = named.options(plan.bug);
    let run = || crate::run::run(&named.scenario, seed, &options);
    let begun = real_time();
    let ending = match catch_unwind(AssertUnwindSafe(run)) {
        Ok(report) => Ending::Judged(Box::new(report)),
        Err(panic) => Ending::Panicked(panic_text(&*panic)),
    };
    let mut done = Done {
        k,
        scenario: named.scenario.name.clone(),
        seed,
        ending,
        compared: None,
        command: options.command(&named.scenario.name, seed),
        took: real_time() - begun,
    };
    if plan.compare
        && let Ending::Judged(report) = &done.ending
        && (!done.is_good() || seed.is_multiple_of(COMPARED_ONE_IN))
    {
        done.compared =
            Some(rerun(&named.named, &named.flags, seed, plan.bug, None).compare(report.fingerprint, report.events));
    }
    done
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic without a message".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn plan(runs: u64, shard: (u64, u64)) -> Plan {
        let named = |name: &str| Named {
            scenario: crate::file::find(name).unwrap().scenario,
            named: name.to_owned(),
            flags: Vec::new(),
        };
        let scenarios = vec![named("idle"), named("smoke"), named("leader-crash")];
        Plan { scenarios, campaign: 7, runs: Some(runs), shard, jobs: 2, bug: None, compare: false }
    }

    fn done(k: u64, verdict: Verdict, reason: &str, events: u64) -> Done {
        let named = crate::file::find("smoke").unwrap().scenario;
        let mut report = crate::run::run(
            &named,
            k,
            &Options { until: Some(std::time::Duration::from_millis(1)), ..Options::default() },
        );
        (report.verdict, report.reasons, report.events) = (verdict, vec![reason.to_owned()], events);
        Done {
            k,
            scenario: "smoke".to_owned(),
            seed: seed_of(0, k),
            command: report.reproduce.clone(),
            ending: Ending::Judged(Box::new(report)),
            compared: None,
            took: Duration::ZERO,
        }
    }

    #[test]
    fn seeds_of_campaigns_never_change() {
        // Recorded campaigns have to stay reproducible.
        let seeds = [seed_of(0, 0), seed_of(0, 1), seed_of(1, 0), seed_of(7, 3)];
        let recorded = [0xd0a6_6a65_c752_8968, 0x0cfb_aea7_4a8c_c0e5, 0x26f2_a114_8cf5_2011, 0x7864_09c0_51b4_5993];
        assert_eq!(seeds, recorded, "{seeds:#018x?}");
    }

    #[test]
    fn every_run_belongs_to_exactly_one_shard() {
        let mut seen = BTreeSet::new();
        let mut runs = 0;
        for shard in 0..4 {
            let plan = plan(10, (shard, 4));
            runs += plan.own_runs().unwrap();
            for index in 0..plan.own_runs().unwrap() {
                let k = shard + index * 4;
                assert!(seen.insert((k, plan.run(k).1)), "{k} twice");
            }
        }
        assert_eq!((runs, seen.len()), (10, 10));
        assert_eq!(plan(2, (3, 4)).own_runs(), Some(0));
    }

    #[test]
    fn results_do_not_depend_on_the_number_of_jobs() {
        let run = |jobs| {
            let mut plan = plan(6, (0, 1));
            plan.jobs = jobs;
            let plan = Arc::new(plan);
            let campaign = Campaign::start(plan.clone());
            let (mut summary, mut prints) = (Summary::default(), BTreeMap::new());
            while let Ok(next) = campaign.next(std::time::Duration::from_secs(60)) {
                let Some(done) = next else { continue };
                let Ending::Judged(report) = &done.ending else { panic!("{:?}", done.ending) };
                prints.insert(done.k, report.fingerprint);
                summary.take(&done);
            }
            (prints, summary.json(&plan, false))
        };
        let (one, three) = (run(1), run(3));
        assert_eq!(one, three);
        assert_eq!(one.0.len(), 6);
    }

    #[test]
    fn failures_are_grouped_and_the_shortest_run_is_the_witness() {
        let mut summary = Summary::default();
        summary.take(&done(0, Verdict::Inconclusive, "stuck: 17 clients wait", 900));
        summary.take(&done(1, Verdict::Inconclusive, "stuck: 4 clients wait", 300));
        summary.take(&done(2, Verdict::Inconclusive, "mark not reached: isr-shrunk", 200));
        assert_eq!(summary.failures.len(), 2);
        let stuck = &summary.failures["smoke / inconclusive: stuck: # clients wait"];
        assert_eq!((stuck.count, stuck.witness.k), (2, 1));
        assert_eq!(summary.exit_code(), 11);
        summary.take(&done(3, Verdict::Violation, "", 1));
        assert_eq!(summary.exit_code(), 10, "a violation wins over an inconclusive run");
        let mut differs = done(4, Verdict::Pass, "", 1);
        differs.compared = Some(Compared::Different { how: "here".to_owned() });
        summary.take(&differs);
        assert_eq!(summary.exit_code(), 12, "and non-determinism wins over both");
        assert_eq!(summary.verdicts["non-deterministic"], 1);
    }

    #[test]
    fn a_campaign_without_runs_has_its_own_exit_code() {
        assert_eq!(Summary::default().exit_code(), 4);
    }
}
