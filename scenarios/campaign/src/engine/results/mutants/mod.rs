//! What the control runs and the runs of mutants have shown.

mod report;

pub(crate) use report::Report;

use crate::plan::mutants::Selection;
use crate::plan::seed_of;
use crate::record::Record;
use crate::record::mutant::Outcome;
use scenarios_apache::Mutant;
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::xxh3_64;

/// The run of a scenario without a mutant.
#[derive(Clone)]
pub(crate) struct Control {
    pub(crate) scenario: String,
    /// Why it has not passed. Such a scenario cannot show that a mutant is harmful.
    pub(crate) problem: Option<String>,
    pub(crate) reproduce: String,
    /// The cost of the run, in events, which is equal on all machines.
    pub(crate) events: u64,
    pub(crate) sides: BTreeSet<u32>,
}

#[derive(Clone, Default)]
pub(crate) struct Results {
    /// By scenario.
    pub(crate) controls: BTreeMap<String, Control>,
    /// By mutant.
    pub(crate) outcomes: BTreeMap<String, Outcome>,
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
pub(crate) fn takers<'a>(controls: impl IntoIterator<Item = &'a Control>, side: u32) -> usize {
    controls.into_iter().filter(|control| control.sides.contains(&side)).count()
}

impl Selection {
    /// The mutants that a passing control run reaches. Their order is drawn, so that any part is a fair sample.
    pub(crate) fn choose(&self, results: &Results, campaign: u64) -> Vec<Mutant> {
        let count = |side| takers(results.controls.values().filter(|control| control.problem.is_none()), side);
        let rank = |side: u32| (count(side), seed_of(campaign, side.into()));
        let is_rarer = |mutant: &Mutant| mutant.other_side.is_some_and(|other| rank(mutant.side) < rank(other));

        let candidates = self.only.as_ref().map_or(&self.all[..], std::slice::from_ref);
        let reached = candidates.iter().filter(|mutant| count(mutant.side) > 0);
        let mut chosen: Vec<Mutant> =
            reached.filter(|mutant| self.sample.is_none() || is_rarer(mutant)).cloned().collect();
        chosen.sort_by_key(|mutant| seed_of(campaign, xxh3_64(mutant.name.as_bytes())));
        chosen.truncate(self.sample.unwrap_or(usize::MAX));
        chosen
    }
}
