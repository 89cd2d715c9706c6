//! A power loss at each point of the disks' work in one run.
//!
//! A node waits for the runner at each point that a step counts. All runs have that step, so they are the same up to their power loss.

use super::Named;
use crate::file::{Action, Api, Event, EventKind, NodeDown, Scenario, SimDuration, Step, Target, Trigger};
use crate::run::{Options, run};
use broker_types::planted::Bug;
use std::sync::atomic::Ordering;

pub(crate) const FLAG: &str = "--crash-point";
/// The largest `nth` of a step.
pub(crate) const LAST: u32 = 1_000_000;
/// The most points of one campaign.
const MAX_RUNS: u64 = 20_000;

/// Adds the power loss. It changes what follows, so the file's own steps, marks and conditions are no longer required.
pub(crate) fn add(scenario: &mut Scenario, nth: u32) {
    scenario.steps.iter_mut().for_each(|step| step.required = false);
    scenario.expect.marks.clear();
    scenario.expect.by.clear();
    let on = Event { event: EventKind::Disk(None), node: None, partition: None, api: Api::any(), file: None, nth };
    let loss = NodeDown { node: Target::EventNode, directory: None, down: Some(SimDuration::from_secs(1)) };
    scenario.steps.push(Step { trigger: Trigger::On(on), action: Action::PowerLoss(loss), required: true });
}

/// Returns the number of points of a run, and a scenario for each, or for `most` of them at even distances.
pub(crate) fn scenarios(
    named: &Named,
    seed: u64,
    bug: Option<Bug>,
    most: Option<u64>,
) -> Result<(u64, Vec<Named>), String> {
    if named.scenario.cluster.software.is_derived {
        return Err("--crash-points works only with our broker and its own reports".to_owned());
    }
    let at = |nth: u32| {
        let mut named = named.clone();
        add(&mut named.scenario, nth);
        named.flags.extend([FLAG.to_owned(), nth.to_string()]);
        named
    };
    let options = Options { without_observations: true, ..named.options(bug) };
    let report = run(&at(LAST).scenario, seed, &options);
    if let Some(failure) = reports::failure(&report) {
        return Err(format!("the run fails without a power loss. {failure} See: {} {FLAG} {LAST}", report.reproduce));
    }
    let points = options.status.disk_points.load(Ordering::Relaxed).min(LAST.into());
    let runs = points.min(most.unwrap_or(u64::MAX));
    if runs > MAX_RUNS {
        return Err(format!(
            "the run has {points} crash points, and {MAX_RUNS} are allowed; shorten it, or sample them with --seeds"
        ));
    }
    Ok((points, (0..runs).map(|k| at(u32::try_from(k * points / runs + 1).unwrap_or(LAST))).collect()))
}
