//! The conditions that a patch has removed. The patched build has no sides of them to watch, so the baseline shows
//! whether the scenarios bring about the states that they guarded.

use crate::record::Record;
use reports::changes::Place;
use scenarios_file::{Agent, Software};
use scenarios_spec::RunSpec;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

pub(crate) struct RemovedConditions {
    baseline: Software,
    pub(crate) places: Vec<Place>,
    /// For the number of each side on the baseline, its number in the records of the patched build.
    numbers: BTreeMap<usize, usize>,
    taken: Mutex<BTreeSet<usize>>,
}

fn agent_of(software: &Software) -> Option<&Agent> {
    match software {
        Software::Apache(kafka) => kafka.upgrade.as_ref().unwrap_or(kafka).agent.as_ref(),
        Software::BuiltIn { .. } | Software::Described(_) => None,
    }
}

/// Removed sides are numbered after the changed methods and places.
fn numbers(tested: &Agent, baseline: &Agent) -> BTreeMap<usize, usize> {
    let methods = |agent: &Agent| agent.changed_methods.as_ref().map_or(0, Vec::len);
    let watched: BTreeMap<&String, usize> =
        baseline.changed_places.iter().map(|(point, _)| point).zip(methods(baseline)..).collect();
    let removed = tested.removed_places.iter().zip(methods(tested) + tested.changed_places.len()..);
    removed.filter_map(|((point, _), number)| Some((*watched.get(point)?, number))).collect()
}

impl RemovedConditions {
    /// `None` if the patch removes no condition, or if the baseline cannot watch them all.
    pub(crate) fn new(tested: &Software, baseline: &Software) -> Option<Self> {
        let own = agent_of(tested)?;
        let numbers = numbers(own, agent_of(baseline)?);
        let places: Vec<Place> = own.removed_places.iter().map(|(_, place)| place.clone()).collect();
        let is_watched = !places.is_empty() && numbers.len() == places.len();
        is_watched.then(|| RemovedConditions { baseline: baseline.clone(), places, numbers, taken: Mutex::default() })
    }

    /// Returns this run for the baseline, or `None` if all removed conditions have already gone both ways.
    pub(crate) fn run_for(&self, spec: &RunSpec) -> Option<RunSpec> {
        let is_open = self.taken.lock().unwrap_or_else(PoisonError::into_inner).len() < self.places.len();
        let mut twin = spec.clone();
        twin.scenario.cluster.software = self.baseline.clone();
        (is_open && scenarios_spec::refusals(&self.baseline, &spec.scenario).is_empty()).then_some(twin)
    }

    pub(crate) fn add(&self, record: &mut Record, on_baseline: &Record) {
        let taken = || on_baseline.executed.iter().filter_map(|number| self.numbers.get(number));
        record.executed.extend(taken());
        self.taken.lock().unwrap_or_else(PoisonError::into_inner).extend(taken());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_side_of_the_baseline_gets_the_number_of_the_removed_side() {
        let places = |points: &[&str]| {
            let place = Place { file: "A.java".to_owned(), line: 1, condition: 1 };
            points.iter().map(|point| ((*point).to_owned(), place.clone())).collect()
        };
        let agent = |changed: &[&str], removed: &[&str]| Agent {
            changed_methods: Some(vec!["a()".to_owned()]),
            changed_places: places(changed),
            removed_places: places(removed),
            ..Agent::default()
        };
        let tested = agent(&["a()@0"], &["a()+1", "a()-1"]);
        let baseline = agent(&["a()@0", "a()+0", "a()-0", "a()+1", "a()-1"], &[]);
        assert_eq!(numbers(&tested, &baseline), [(4, 2), (5, 3)].into());
    }
}
