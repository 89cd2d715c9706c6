//! `trial mutants`: mutation testing of Apache Kafka.
//!
//! Each scenario first runs without a mutant. This *control run* shows which sides of conditions and which calls the
//! scenario reaches. A mutant then gets only the scenarios that reach it, with the seeds of their control runs. Such a
//! run equals its control run until the mutant changes an outcome, so the mutant is certain to act.

mod report;
mod store;
#[cfg(test)]
mod tests;

pub use report::Report;
pub use store::{Results, Store};

use crate::engine::{Job, Workers};
use crate::plan::{Named, seed_of};
use crate::record::Record;
use checker::Verdict;
use scenarios_apache::{Apache, Mutant};
use scenarios_spec::RunSpec;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io;
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64;

/// A mutant that spins is expensive, so it gets no further run after this many without a verdict.
const MOST_INCONCLUSIVE: usize = 2;

/// The run of a scenario without a mutant.
#[derive(Clone, Serialize, Deserialize)]
pub struct Control {
    scenario: String,
    /// Why it has not passed. Such a scenario cannot show that a mutant is harmful.
    problem: Option<String>,
    reproduce: String,
    /// The cost of the run, in events, which is equal on all machines.
    events: u64,
    sides: BTreeSet<u32>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Fate {
    /// A run has violated a guarantee.
    Rejected,
    /// No run has violated a guarantee, but one has not passed either.
    Inconclusive,
    Survived,
}

/// What has become of a mutant.
#[derive(Clone, Serialize, Deserialize)]
pub struct Outcome {
    mutant: String,
    result: Fate,
    runs: usize,
    /// The run that has decided the result, unless the mutant has survived.
    witness: Option<FailingRun>,
}

#[derive(Clone, Serialize, Deserialize)]
struct FailingRun {
    scenario: String,
    check: String,
    why: String,
    reproduce: String,
}

/// Which mutants a campaign tests.
pub struct Selection {
    /// The names of source files, with or without their extensions. Empty for all files.
    pub classes: Vec<String>,
    /// Draws this many conditions that go both ways, and removes the side that fewer scenarios take.
    pub sample: Option<usize>,
}

pub struct Campaign {
    kafka: Apache,
    scenarios: Vec<Named>,
    campaign: u64,
    /// The most scenarios for one mutant.
    most_scenarios: usize,
    hang_after: Duration,
    workers: Workers,
}

/// How many of these runs have taken a side.
fn takers<'a>(controls: impl IntoIterator<Item = &'a Control>, side: u32) -> usize {
    controls.into_iter().filter(|control| control.sides.contains(&side)).count()
}

impl Selection {
    /// The mutants of the chosen classes.
    ///
    /// # Errors
    /// A class has no mutants.
    pub fn of_classes(&self, mut all: Vec<Mutant>) -> Result<Vec<Mutant>, String> {
        let is_in = |mutant: &Mutant, class: &str| mutant.file == class || mutant.file.split('.').next() == Some(class);
        if let Some(unknown) = self.classes.iter().find(|class| !all.iter().any(|mutant| is_in(mutant, class))) {
            let known: BTreeSet<&str> = all.iter().filter_map(|mutant| mutant.file.split('.').next()).collect();
            return Err(format!("`{unknown}` has no mutants; choose from {}", Vec::from_iter(known).join(", ")));
        }
        all.retain(|mutant| self.classes.is_empty() || self.classes.iter().any(|class| is_in(mutant, class)));
        Ok(all)
    }

    /// The mutants that a passing control run reaches. Their order is drawn, so that any part is a fair sample.
    pub fn choose(&self, all: &[Mutant], results: &Results, campaign: u64) -> Vec<Mutant> {
        let count = |side| takers(results.controls.values().filter(|control| control.problem.is_none()), side);
        let rank = |side: u32| (count(side), seed_of(campaign, side.into()));
        let is_rarer = |mutant: &Mutant| mutant.other_side.is_some_and(|other| rank(mutant.side) < rank(other));

        let reached = all.iter().filter(|mutant| count(mutant.side) > 0);
        let mut chosen: Vec<Mutant> =
            reached.filter(|mutant| self.sample.is_none() || is_rarer(mutant)).cloned().collect();
        chosen.sort_by_key(|mutant| seed_of(campaign, xxh3_64(mutant.name.as_bytes())));
        chosen.truncate(self.sample.unwrap_or(usize::MAX));
        chosen
    }
}

/// A known bug of the unchanged Kafka says nothing about a mutant.
fn fate_of(record: &Record) -> Fate {
    let is_known = record.kinds.keys().all(|kind| kind.starts_with(reports::kinds::KNOWN));
    match &record.problem {
        None => Fate::Survived,
        Some(_) if !record.is(Verdict::Violation) => Fate::Inconclusive,
        Some(_) if is_known => Fate::Survived,
        Some(_) => Fate::Rejected,
    }
}

/// Runs until a run rejects the mutant.
fn try_mutant(
    mutant: &str,
    specs: impl IntoIterator<Item = RunSpec>,
    run: &mut dyn FnMut(RunSpec) -> io::Result<Record>,
) -> io::Result<Outcome> {
    let mut outcome = Outcome { mutant: mutant.to_owned(), result: Fate::Survived, runs: 0, witness: None };
    let mut inconclusive = 0;
    for spec in specs {
        let record = run(spec)?;
        outcome.runs += 1;
        let fate = fate_of(&record);
        let Some(problem) = record.problem.filter(|_problem| fate != Fate::Survived) else { continue };

        let Record { scenario, reproduce, .. } = record;
        outcome.result = fate;
        outcome.witness = Some(FailingRun { scenario, check: problem.check, why: problem.why, reproduce });
        inconclusive += usize::from(fate == Fate::Inconclusive);
        if fate == Fate::Rejected || inconclusive == MOST_INCONCLUSIVE {
            break;
        }
    }
    Ok(outcome)
}

impl Campaign {
    /// `kafka` has the switches, but no mutant.
    pub fn new(
        kafka: Apache,
        scenarios: Vec<Named>,
        campaign: u64,
        most_scenarios: Option<usize>,
        hang_after: Duration,
    ) -> Self {
        let most_scenarios = most_scenarios.unwrap_or(usize::MAX);
        Campaign { kafka, scenarios, campaign, most_scenarios, hang_after, workers: Workers::default() }
    }

    /// The indexes of the scenarios that still need their control run.
    pub fn missing_controls(&self, results: &Results) -> Vec<usize> {
        let is_missing = |index: &usize| !results.controls.contains_key(&self.scenarios[*index].named);
        (0..self.scenarios.len()).filter(is_missing).collect()
    }

    /// A scenario keeps its seed when others are added.
    fn spec(&self, named: &Named) -> RunSpec {
        named.spec(seed_of(self.campaign, xxh3_64(named.scenario.name.as_bytes())), None)
    }

    fn run(&self, spec: RunSpec) -> io::Result<Record> {
        let job = Job { k: 0, spec, observes: false, lists_dependencies: false, guest_logs: None, shrink: None };
        self.workers.run(&job, self.hang_after)
    }

    /// # Errors
    /// No worker could be started.
    pub fn run_control(&self, index: usize) -> io::Result<Control> {
        let named = &self.scenarios[index];
        let Record { problem, reproduce, events, sides, .. } = self.run(self.spec(named))?;
        let problem = problem.map(|problem| problem.why);
        Ok(Control { scenario: named.named.clone(), problem, reproduce, events, sides: sides.into_iter().collect() })
    }

    /// The cheapest scenarios come first. As in `verify`, some then run again with crashes at the mutant.
    fn specs_of(&self, mutant: &Mutant, results: &Results) -> Vec<RunSpec> {
        let mut reaching: Vec<(&Named, &Control)> =
            self.scenarios.iter().filter_map(|named| Some((named, results.controls.get(&named.named)?))).collect();
        reaching.retain(|(_, control)| control.problem.is_none() && control.sides.contains(&mutant.side));
        reaching.sort_by_key(|(_, control)| control.events);
        reaching.truncate(self.most_scenarios);

        let mutated = self.kafka.with_mutant(mutant).0;
        let spec_of = |(named, _): &(&Named, &Control)| {
            let mut spec = self.spec(named);
            spec.scenario.cluster.software = scenarios_file::Software::Apache(mutated.clone());
            spec
        };
        let with_crashes =
            reaching.iter().map(spec_of).cycle().zip(crate::sources::verify::CRASHES).map(|(mut spec, visits)| {
                spec.add_crashes_at_change(&visits);
                spec
            });
        reaching.iter().map(spec_of).chain(with_crashes).collect()
    }

    /// # Errors
    /// No worker could be started.
    pub fn test(&self, mutant: &Mutant, results: &Results) -> io::Result<Outcome> {
        try_mutant(&mutant.name, self.specs_of(mutant, results), &mut |spec| self.run(spec))
    }
}
