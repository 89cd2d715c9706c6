//! A power loss at each point of the disks' work in one run.
//!
//! A node waits for the runner at each point that a step counts. All runs have that step, so they are the same up to their power loss.

use crate::plan::declared;
use checker::{RequirementKind, Requirements};
use scenarios_file::Software;
use scenarios_program::{Error, Result};
use scenarios_runner::phases::Options;
use scenarios_spec::RunSpec;
use std::sync::atomic::Ordering;

/// The largest `nth` of a step.
const LAST: u32 = 1_000_000;
/// The most points of one campaign.
const MAX_RUNS: u64 = 20_000;

/// Runs the scenario without a power loss, because only that run can enforce its steps, marks and deadlines. Returns
/// what the run has established.
///
/// # Errors
/// The run does not pass.
pub fn confirm(spec: &RunSpec) -> Result<Requirements> {
    match spec.scenario.cluster.software {
        Software::BuiltIn { derives_facts: false } => {}
        Software::BuiltIn { derives_facts: true } | Software::Apache(_) | Software::Described(_) => {
            return Err(Error::usage("--crash-points works only with our broker and its own reports"));
        }
    }
    let report = spec.run(&Options { without_observations: true, ..Options::default() }).report;
    if let Some(failure) = reports::failure(&report) {
        return Err(Error::Usage(format!("the run fails without a power loss. {failure} See: {}", report.reproduce)));
    }
    if let Some(gap) = report.notes.gaps.first() {
        let why = format!("the run is inconclusive without a power loss: {gap}. See: {}", report.reproduce);
        return Err(Error::Inconclusive(why));
    }

    let own = report.notes.requirements;
    let deadlines = spec.scenario.expect.by.keys().map(|time| scenarios_runner::declared::deadline(*time));
    let mut all = Requirements::from_iter(deadlines.map(|name| RequirementKind::Limit.held(&name, 1)));
    all.extend(declared::within(&spec.scenario.name, own));
    Ok(all)
}

/// Returns the number of points of a run, and all of them, or `most` at even distances.
pub fn choose(mut spec: RunSpec, most: Option<u64>) -> Result<(u64, Vec<u32>), String> {
    // A power loss that never comes counts the points.
    spec.add_crash_point(LAST);
    let options = Options { without_observations: true, ..Options::default() };
    spec.run(&options);

    let points = options.status.disk_points.load(Ordering::Relaxed).min(LAST.into());
    let runs = points.min(most.unwrap_or(u64::MAX));
    if runs > MAX_RUNS {
        return Err(format!(
            "the run has {points} crash points, and {MAX_RUNS} are allowed; shorten it, or sample them with --runs"
        ));
    }
    Ok((points, (0..runs).map(|k| u32::try_from(k * points / runs + 1).unwrap_or(LAST)).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_described_broker_has_no_crash_points() {
        let mut scenario = scenarios_file::find("idle").unwrap().scenario;
        scenario.cluster.software = Software::Described(Default::default());
        let error = confirm(&RunSpec::new("idle", scenario, 1)).unwrap_err();
        assert!(matches!(error, Error::Usage(why) if why.contains("only with our broker")));
    }
}
