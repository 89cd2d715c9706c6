//! The budget of a run, `max-work`. Unlike its time, the work of a run is the same on each machine.

use checker::{CheckInfo, CheckResult, Evidence, WORK_LIMIT};
use scenarios_file::Scenario;

/// The limit of a run without a budget. Only tasks that spin reach it.
const MOST: u64 = 50_000_000;
/// The share of the budget that the faults and the traffic may take. The rest is for the final reads, which find lost records.
const TRAFFIC_PERCENT: u64 = 75;

/// What a run has left out to stay within its budget.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cut {
    /// The faults and the traffic from this time on.
    Traffic(checker::SimTime),
    FinalChecks,
}

pub(super) fn limit(scenario: &Scenario) -> u64 {
    scenario.run.max_work.unwrap_or(MOST)
}

pub(super) fn ends_traffic(scenario: &Scenario, world: &sim::World) -> bool {
    scenario.run.max_work.is_some_and(|most| world.work() > most / 100 * TRAFFIC_PERCENT)
}

impl Cut {
    pub(super) fn reason(self) -> String {
        match self {
            Cut::Traffic(at) => {
                let at = reports::text::moment(std::time::Duration::from_nanos(at.0));
                format!("faults and traffic ended early, at {at}, to stay within `max-work`")
            }
            Cut::FinalChecks => "the run used up `max-work` before the end of its final checks".to_owned(),
        }
    }

    /// Counts a case that is not judged for each check that needs the missing part.
    pub(super) fn mark(self, checks: &mut [CheckResult]) {
        for check in checks {
            let needs_end = CheckInfo::find(&check.id).is_some_and(|info| info.evidence == Evidence::End)
                || ["unseen", "torn-transaction", "hanging-transaction", "committed-on-disk"].contains(&&*check.id);
            if ["commit-progress", "client-progress"].contains(&&*check.id) || self == Cut::FinalChecks && needs_end {
                check.not_judge(WORK_LIMIT, 1);
            }
        }
    }
}
