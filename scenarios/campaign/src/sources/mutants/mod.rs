//! `trial mutants`: mutation testing of Apache Kafka.
//!
//! Each scenario first runs without a mutant. This *control run* shows which sides of conditions and which calls the
//! scenario reaches. A mutant then gets only the scenarios that reach it, with the seeds of their control runs. Such a
//! run equals its control run until the mutant changes an outcome, so the mutant is certain to act.
//!
//! The control runs are the first runs of every shard. Each later run of the campaign stands for all runs of one
//! mutant.

#[cfg(test)]
mod tests;

use crate::engine::Source;
use crate::engine::mutants::{Control, Results};
use crate::plan::mutants::Selection;
use crate::plan::{Identity, Kind, Named, Plan, seed_of};
use crate::record::Record;
use crate::record::mutant::{FailingRun, Fate, Outcome};
use checker::Verdict;
use reports::text::counted;
use scenarios_apache::{Apache, Mutant};
use scenarios_spec::RunSpec;
use std::io;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use xxhash_rust::xxh3::xxh3_64;

/// A mutant that spins is expensive, so it gets no further run after this many without a verdict.
const MOST_INCONCLUSIVE: usize = 2;

/// The source of `trial mutants`.
pub struct Mutants {
    kafka: Apache,
    scenarios: Vec<Named>,
    campaign: u64,
    selection: Selection,
    /// Only the control runs.
    results: Mutex<Results>,
    /// The mutants to test, once all control runs have ended.
    chosen: OnceLock<Vec<Mutant>>,
}

impl Mutants {
    /// `kafka` has the switches, but no mutant.
    pub fn new(kafka: Apache, plan: &Plan, selection: Selection) -> Self {
        let Plan { scenarios, campaign, .. } = plan.clone();
        Mutants { kafka, scenarios, campaign, selection, results: Mutex::default(), chosen: OnceLock::new() }
    }

    fn results(&self) -> MutexGuard<'_, Results> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add_control(&self, record: &Record) {
        let names = Vec::from_iter(self.scenarios.iter().map(|named| named.named.clone()));
        self.results().add(record, &names);
    }

    fn chosen(&self) -> &[Mutant] {
        self.chosen.get_or_init(|| match self.selection.per_mutant {
            Some(0) => Vec::new(),
            Some(_) | None => self.selection.choose(&self.results(), self.campaign),
        })
    }

    /// `None` for a control run.
    fn mutant_of(&self, k: u64) -> Option<&Mutant> {
        let index = (k as usize).checked_sub(self.scenarios.len())?;
        Some(&self.chosen()[index])
    }

    /// A scenario keeps its seed when others are added.
    fn control_of(&self, named: &Named) -> RunSpec {
        named.spec(seed_of(self.campaign, xxh3_64(named.scenario.name.as_bytes())), None)
    }

    /// The cheapest scenarios come first. As in `verify`, some then run again with crashes at the mutant.
    fn specs_of(&self, mutant: &Mutant) -> Vec<RunSpec> {
        let results = self.results();
        let mut reaching: Vec<(&Named, &Control)> =
            self.scenarios.iter().filter_map(|named| Some((named, results.controls.get(&named.named)?))).collect();
        reaching.retain(|(_, control)| control.problem.is_none() && control.sides.contains(&mutant.side));
        reaching.sort_by_key(|(_, control)| control.events);
        reaching.truncate(self.selection.per_mutant.unwrap_or(usize::MAX));

        let mutated = self.kafka.with_mutant(mutant).0;
        let spec_of = |(named, _): &(&Named, &Control)| {
            let mut spec = self.control_of(named);
            spec.scenario.cluster.software = scenarios_file::Software::Apache(mutated.clone());
            spec
        };
        let with_crashes =
            reaching.iter().map(spec_of).cycle().zip(super::verify::CRASHES).map(|(mut spec, visits)| {
                spec.add_crashes_at_change(&visits);
                spec
            });
        reaching.iter().map(spec_of).chain(with_crashes).collect()
    }
}

impl Source for Mutants {
    fn spec(&self, k: u64) -> RunSpec {
        match self.mutant_of(k) {
            Some(mutant) => self.specs_of(mutant).swap_remove(0),
            None => self.control_of(&self.scenarios[k as usize]),
        }
    }

    fn description(&self, _: &Identity) -> String {
        format!("{} without a mutant, then the mutants", counted(self.scenarios.len() as u64, "run"))
    }

    fn identify(&self, plan: &mut Identity) {
        plan.kind = Kind::Mutants(self.selection.clone().into());
    }

    fn arguments(&self) -> String {
        format!("{:?}", self.selection)
    }

    fn runs_after_controls(&self) -> u64 {
        self.chosen().len() as u64
    }

    fn resume(&self, record: &Record) {
        if record.mutant.is_none() {
            self.add_control(record);
        }
    }

    fn follow_up(
        &self,
        record: &mut Record,
        _: &RunSpec,
        run: &dyn Fn(RunSpec) -> io::Result<Record>,
    ) -> io::Result<()> {
        let Some(mutant) = self.mutant_of(record.k) else {
            self.add_control(record);
            return Ok(());
        };
        // Only the sides of control runs count, and each run takes thousands.
        record.sides = Vec::new();
        let later = self.specs_of(mutant).into_iter().skip(1).map(run);
        record.mutant = Some(try_mutant(&mutant.name, [Ok(record.clone())].into_iter().chain(later))?);
        Ok(())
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

/// Takes `runs` until one rejects the mutant.
fn try_mutant(mutant: &str, runs: impl IntoIterator<Item = io::Result<Record>>) -> io::Result<Outcome> {
    let mut outcome = Outcome { mutant: mutant.to_owned(), result: Fate::Survived, runs: 0, witness: None };
    let mut inconclusive = 0;
    for record in runs {
        let record = record?;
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
