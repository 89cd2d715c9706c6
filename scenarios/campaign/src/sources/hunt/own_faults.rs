//! Finds the steps, nemeses and marks of the user's scenario among what a run of a hunt has exercised.

use crate::record::Record;
use scenarios_file::Scenario;
use scenarios_runner::declared;
use scenarios_runner::faults::nemesis::Origin;
use scenarios_spec::RunSpec;
use std::collections::BTreeSet;

/// The names of the parts of `own` that a run has exercised. The steps of a run with faults begin with the schedule of
/// `own`, unless the run may lose a page cache.
pub(super) fn exercised(own: &Scenario, spec: &RunSpec, record: &Record) -> BTreeSet<String> {
    let schedule = scenarios_runner::phases::schedule(own, spec.seed);
    let pairs = schedule.steps.iter().zip(&spec.scenario.steps).enumerate();
    let effective = pairs.filter(|(index, (planned, step))| {
        let is_same = planned.trigger == step.trigger && planned.action == step.action;
        is_same && record.exercised.contains(&declared::step(*index, &step.action))
    });
    let faults = effective.map(|(_, (planned, _))| match planned.origin {
        Origin::Step { index } => declared::step(index, &planned.action),
        Origin::Nemesis { index, .. } => declared::nemesis(own, index),
    });

    let marks = own.expect.marks.iter().map(ToString::to_string).filter(|mark| record.marks.contains_key(mark));
    faults.chain(marks).collect()
}
