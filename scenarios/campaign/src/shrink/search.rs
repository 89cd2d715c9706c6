//! The order in which reductions are tried, and the measurements of the result.

use super::candidates::{self, Edits};
use super::outcome::{Ending, Outcome};
use super::runner::{Attempt, Runner, Simulate};
use super::shrunk::{End, SEEDS, Shrunk, Size};
use super::{Job, NotShrunk};
use scenarios_file::{Budget, ClientKind, ExpectedVerdict, Scenario, Software};
use scenarios_runner::phases::{MAX_MEMORY, refused_workloads, unmet_needs};
use std::time::Duration;

/// The number of seeds for a candidate, after the first round has tried the failing seed alone.
const TRIES: u64 = 3;
/// The same for a candidate with fewer faults, while there are more than [`FEW_FAULTS`].
const MOST_TRIES: u64 = 8;
const FEW_FAULTS: usize = 5;
/// The run is repeated without each of at most this many steps.
const MAX_MEASURED_STEPS: usize = 100;

struct Search<'a> {
    best: Shrunk,
    runner: Runner<'a>,
    /// Whose names a candidate may use.
    clients: ClientKind,
    go_on: &'a mut dyn FnMut(&Shrunk) -> bool,
    /// The [`objections`] to the original, which `--max-memory` can override.
    objections: usize,
    /// Whether a part of the budget is kept for the measurements.
    is_reducing: bool,
}

pub(super) fn search(
    job: &Job<'_>,
    simulate: Simulate<'_>,
    go_on: &mut dyn FnMut(&Shrunk) -> bool,
) -> Result<Shrunk, NotShrunk> {
    let outcome = simulate(&job.spec.scenario, job.spec.seed, job.spec.bug);
    let check = match &outcome.ending {
        Ending::Pass => return Err(NotShrunk::Passes),
        Ending::Inconclusive(why) => return Err(NotShrunk::Inconclusive(why.clone())),
        Ending::Violation { check, .. } => check.clone(),
    };
    // A condition such as `acked >= 500` also fails without the workloads and steps that it was written for.
    let keeps_story = check == "expected-by";
    let mut start =
        scenarios_runner::phases::schedule(&job.spec.scenario, job.spec.seed).written_into(&job.spec.scenario);
    for step in &mut start.steps {
        step.required &= keeps_story;
    }
    start.expect.by.retain(|_, _| keeps_story);
    as_regression(&mut start, &check, job.spec.seed);
    let mut search = Search {
        best: Shrunk::new(job, Size::of(&start), outcome),
        runner: Runner::new(simulate, job.jobs),
        clients: job.spec.clients.kind(),
        go_on,
        objections: objections(&job.spec.scenario),
        is_reducing: true,
    };
    // Stopping at a condition can change the order of events, so the second candidate keeps them.
    let mut exact = start.clone();
    exact.expect.by.clone_from(&job.spec.scenario.expect.by);
    search.adopt(&[start, exact], TRIES);
    search.cut_after_violation();
    if keeps_story {
        search.reduce(candidates::steps, TRIES);
    } else {
        search.reduce_everything();
    }
    search.measure();
    Ok(search.best)
}

/// Replaces what described the original scenario.
fn as_regression(scenario: &mut Scenario, check: &str, seed: u64) {
    scenario.name = format!("{check}-{:08x}", seed & 0xffff_ffff);
    scenario.question = format!("Does the check {check} pass?");
    "Yes".clone_into(&mut scenario.answer);
    scenario.is_generated = false;
    scenario.tags.retain(|tag| tag == "fails-on-purpose");
    scenario.tags.push("regression".to_owned());
    (scenario.run.seed, scenario.run.budget) = (None, Budget::default());
    scenario.expect.marks.clear();
    scenario.expect.checks.clear();
    match scenario.cluster.software {
        Software::BuiltIn { .. } | Software::Apache(_) => {}
        // The limit of a built-in scenario is not checked on this broker, and would be refused in a file.
        Software::Described(_) => scenario.expect.converges_within = None,
    }
    if scenario.expect.verdict == ExpectedVerdict::Inconclusive {
        scenario.expect.verdict = ExpectedVerdict::Pass;
    }
}

/// The number of reasons for which `trial run` would refuse a valid file.
fn objections(scenario: &Scenario) -> usize {
    let by_nodes = usize::from(scenarios_runner::cluster::refused_by_nodes(scenario).is_some());
    let by_broker = scenarios_spec::refusals(&scenario.cluster.software, scenario).len();
    unmet_needs(scenario, MAX_MEMORY).len() + refused_workloads(scenario).len() + by_nodes + by_broker
}

impl Search<'_> {
    fn reduce_everything(&mut self) {
        // This comes first: unless losses are allowed, removing a setting could replace the bug by a documented loss.
        let has_own_nodes = self.best.scenario.cluster.software.is_configured_by_scenario();
        if has_own_nodes && self.best.scenario.expect.allowed != scenarios_file::Allowed::Counted {
            let mut lenient = self.best.scenario.clone();
            lenient.expect.allowed = scenarios_file::Allowed::Counted;
            self.adopt_if(&[lenient], 1, |outcome| {
                outcome.ending.check().and_then(checker::CheckInfo::find).is_some_and(|check| check.is_loss)
            });
        }
        self.reduce(|scenario| candidates::fields(scenario, &["expect"]), 1);
        let had_effect = |index| self.best.outcome.effective.contains(&index);
        self.adopt(&[candidates::with_steps(&self.best.scenario, had_effect)], 1);
        self.round(1);
        loop {
            let before = self.best.scenario.clone();
            self.round(TRIES);
            if self.best.scenario == before {
                return;
            }
        }
    }

    /// Tries every reduction once. Those that make later runs cheaper come first.
    fn round(&mut self, tries: u64) {
        self.reduce(candidates::steps, tries);
        self.narrow_delays(tries);
        self.reduce(|scenario| candidates::tables(scenario, "workload"), tries);
        self.reduce(|scenario| candidates::tables(scenario, "topic"), TRIES);
        self.reduce(candidates::rates, tries);
        for tries in [TRIES, MOST_TRIES] {
            if self.best.scenario.steps.len() > FEW_FAULTS {
                self.reduce(candidates::steps, tries);
            }
        }
        self.cut_after_violation();
        self.try_ordered_disk(tries);
        self.name_roles();
        self.reduce(|scenario| candidates::fields(scenario, &["cluster", "topic", "network", "disk", "run"]), tries);
        self.reduce(|scenario| candidates::fields(scenario, &["workload"]), tries);
        self.repeat(candidates::fewer_nodes, tries);
        self.repeat(candidates::earlier, tries);
        self.cut_after_violation();
        let shorter = |scenario: &Scenario| {
            let last = scenario.steps.iter().filter_map(candidates::time_of).max().unwrap_or_default();
            candidates::ending_after(scenario, [last + Duration::from_secs(1), (last + scenario.run.duration.0) / 2])
        };
        self.repeat(shorter, 1);
        for digits in [2, 5] {
            self.reduce(|scenario| candidates::rounded(scenario, digits), tries);
        }
        self.reduce(candidates::counts, tries);
        self.reduce(|scenario| candidates::fields(scenario, &["step"]), tries);
    }

    /// Other changes make another run, in which drawn sites seldom show the same race.
    fn narrow_delays(&mut self, tries: u64) {
        let scenario = self.best.scenario.clone();
        super::thread_delays::narrow(scenario.steps.clone(), self.best.outcome.sites.clone(), &mut |steps| {
            self.best.end == End::Finished
                && self.adopt(&[Scenario { steps: steps.to_vec(), ..scenario.clone() }], tries).is_some()
        });
    }

    fn try_ordered_disk(&mut self, tries: u64) {
        let Some(candidate) = super::disk_models::on_ordered_disk(&self.best.scenario) else { return };
        let tries = if tries > 1 { MOST_TRIES } else { tries };
        if self.adopt(&[candidate], tries).is_none() && self.best.end == End::Finished {
            self.best.spared_on_ordered_disk = tries;
        }
    }

    /// Some violations show only later than their time, so there is a second, longer candidate.
    fn cut_after_violation(&mut self) {
        if let Some(at) = self.best.outcome.at {
            let ends = [1, 10].map(|seconds| at + Duration::from_secs(seconds));
            self.adopt(&candidates::ending_after(&self.best.scenario, ends), 1);
        }
    }

    /// Replaces `broker-2` by a role such as `leader(orders-0)` if the run stays the same. A role also fits other seeds.
    fn name_roles(&mut self) {
        let count = candidates::targets(&mut self.best.scenario).count();
        for index in 0..count.min(2 * FEW_FAULTS) {
            let roles = candidates::with_role(&self.best.scenario, index, self.best.outcome.log.as_deref());
            let fingerprint = self.best.outcome.fingerprint;
            self.adopt_if(&roles, 1, |outcome| outcome.fingerprint == fingerprint);
        }
    }

    fn repeat(&mut self, candidates: impl Fn(&Scenario) -> Vec<Scenario>, tries: u64) {
        while self.best.end == End::Finished && self.adopt(&candidates(&self.best.scenario), tries).is_some() {}
    }

    /// Makes as many of the edits as possible.
    fn reduce(&mut self, edits: impl Fn(&Scenario) -> Edits, tries: u64) {
        if self.best.end != End::Finished {
            return;
        }
        let edits = edits(&self.best.scenario);
        super::delta_debugging::make_edits(edits.count(), &mut |candidates| {
            if self.best.end != End::Finished {
                return None;
            }
            let valid = candidates.iter().enumerate().filter_map(|(index, chosen)| Some((index, edits.apply(chosen)?)));
            let (indexes, batch): (Vec<_>, Vec<_>) = valid.unzip();
            Some(indexes[self.adopt(&batch, tries)?])
        });
    }

    fn adopt(&mut self, candidates: &[Scenario], tries: u64) -> Option<usize> {
        self.adopt_if(candidates, tries, |_| true)
    }

    /// Continues with the first candidate that fails in the same way with one of `tries` seeds, and returns its index.
    fn adopt_if(&mut self, candidates: &[Scenario], tries: u64, accept: impl Fn(&Outcome) -> bool) -> Option<usize> {
        // An edit goes through a file, which does not name the broker.
        let mut candidates = candidates.to_vec();
        for one in &mut candidates {
            one.use_software(&self.best.scenario.cluster.software);
        }
        let (mut indexes, mut attempts) = (Vec::new(), Vec::new());
        for (index, scenario) in candidates.iter().enumerate().filter(|(_, scenario)| self.can_run(scenario)) {
            // The measurement has seeds of its own, which the search has not selected for.
            for seed in [self.best.seed].into_iter().chain(SEEDS + 1..SEEDS + tries) {
                indexes.push(index);
                attempts.push(Attempt { scenario, seed, bug: self.best.bug });
            }
        }
        for (at, attempt) in attempts.iter().enumerate() {
            let outcome = self.run(&attempts[at..])?;
            if outcome.ending == self.best.outcome.ending && accept(&outcome) {
                (self.best.scenario, self.best.seed, self.best.outcome) =
                    (attempt.scenario.clone(), attempt.seed, outcome);
                return Some(indexes[at]);
            }
        }
        None
    }

    fn can_run(&self, scenario: &Scenario) -> bool {
        scenarios_file::parse_for(self.clients, "", &scenario.to_toml()).is_ok()
            && objections(scenario) <= self.objections
    }

    /// Returns the outcome of the first attempt; `None` if the budget is spent or the search was interrupted.
    fn run(&mut self, attempts: &[Attempt<'_>]) -> Option<Outcome> {
        let (attempt, next) = attempts.split_first()?;
        if let Some(known) = self.runner.known(attempt) {
            return Some(known);
        }
        let best = &mut self.best;
        if best.end == End::Interrupted || !(self.go_on)(best) {
            best.end = End::Interrupted;
            return None;
        }
        // Passing runs can be longer than the failing one.
        let measurements = (SEEDS + 1 + best.scenario.steps.len() as u64) * best.outcome.events * 3 / 2;
        let reserve = if self.is_reducing { measurements.min(best.budget / 3) } else { 0 };
        if best.spent + best.outcome.events + reserve > best.budget {
            best.end = End::Budget;
            return None;
        }
        let outcome = self.runner.run(attempt, next);
        best.runs += 1;
        best.spent += outcome.events;
        Some(outcome)
    }

    fn run_all(&mut self, attempts: &[Attempt<'_>]) -> Vec<Option<Outcome>> {
        (0..attempts.len()).map(|at| self.run(&attempts[at..])).collect()
    }

    fn measure(&mut self) {
        self.is_reducing = false;
        let scenario = self.best.scenario.clone();
        let own = Attempt { scenario: &scenario, seed: self.best.seed, bug: self.best.bug };
        let without_bug = own.bug.and_then(|_| self.run(&[Attempt { bug: None, ..own }]));
        let seeds: Vec<_> = (1..=SEEDS).map(|seed| Attempt { seed, ..own }).collect();
        let seeds: Vec<Outcome> = self.run_all(&seeds).into_iter().flatten().collect();
        let without = |index| {
            let rest = candidates::with_steps(&scenario, |other| other != index);
            self.can_run(&rest).then(|| self.run(&[Attempt { scenario: &rest, ..own }]))?.map(|outcome| outcome.ending)
        };
        self.best.without_steps = (0..scenario.steps.len()).take(MAX_MEASURED_STEPS).map(without).collect();
        // A step is required only if that would have made none of the measured runs inconclusive.
        for (index, step) in self.best.scenario.steps.iter_mut().enumerate() {
            let had_effect = |one: &Outcome| one.effective.contains(&index) && !one.idle.contains(&index);
            step.required |= seeds.len() as u64 == SEEDS && seeds.iter().chain(&without_bug).all(had_effect);
        }
        self.best.without_bug = without_bug.map(|outcome| outcome.ending);
        self.best.seeds = seeds.into_iter().map(|outcome| outcome.ending).collect();
    }
}
