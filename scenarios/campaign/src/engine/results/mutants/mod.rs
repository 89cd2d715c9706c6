//! What the control runs and the runs of mutants have shown.

use crate::record::Record;
use checker::Verdict;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// A mutant that spins is expensive, so it gets no further run after this many without a verdict.
const MOST_INCONCLUSIVE: usize = 2;

/// The run of a scenario without a mutant.
#[derive(Clone)]
pub(super) struct Control {
    pub(super) scenario: String,
    /// Why it has not passed. Such a scenario cannot show that a mutant is harmful.
    pub(super) problem: Option<String>,
    pub(super) reproduce: String,
    /// The cost of the run, in events, which is equal on all machines.
    pub(super) events: u64,
    pub(super) sides: BTreeSet<u32>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Fate {
    /// A run has violated a guarantee.
    Rejected,
    /// No run has violated a guarantee, but one has not passed either.
    Inconclusive,
    Survived,
}

/// What has become of a mutant.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub(super) mutant: String,
    pub(super) result: Fate,
    pub(super) runs: usize,
    /// The run that has decided the result, unless the mutant has survived.
    pub(super) witness: Option<FailingRun>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct FailingRun {
    pub(super) scenario: String,
    pub(super) check: String,
    why: String,
    reproduce: String,
}

#[derive(Clone, Default)]
pub(crate) struct Results {
    /// By scenario.
    pub(super) controls: BTreeMap<String, Control>,
    /// By mutant.
    pub(super) outcomes: BTreeMap<String, Outcome>,
}

impl Results {
    /// Adds a run of a campaign whose first runs are the control runs of these `scenarios`.
    pub(crate) fn add(&mut self, record: &Record, scenarios: &[String]) {
        if let Some(scenario) = usize::try_from(record.k).ok().and_then(|k| scenarios.get(k)) {
            let control = Control {
                scenario: scenario.clone(),
                problem: record.problem.as_ref().map(|problem| problem.why.clone()),
                reproduce: record.reproduce.clone(),
                events: record.events,
                sides: record.sides.iter().copied().collect(),
            };
            self.controls.insert(scenario.clone(), control);
        } else if let Some(outcome) = &record.mutant {
            self.outcomes.insert(outcome.mutant.clone(), outcome.clone());
        }
    }
}

/// How many of these runs have taken a side.
pub(super) fn takers<'a>(controls: impl IntoIterator<Item = &'a Control>, side: u32) -> usize {
    controls.into_iter().filter(|control| control.sides.contains(&side)).count()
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
pub(super) fn try_mutant(mutant: &str, runs: impl IntoIterator<Item = io::Result<Record>>) -> io::Result<Outcome> {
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
