//! The budget of a run, `max-work`. Unlike its time, the work of a run is the same on each machine.

use crate::scenario_size::all_requests_of;
use checker::{CheckInfo, CheckResult, Evidence, WORK_LIMIT};
use scenarios_file::Scenario;

/// The limit of a small run without a budget. Only tasks that spin reach it.
const MOST: u64 = 50_000_000;
/// What a run may take in addition for each request that its size explains. This is several times the usual work.
const PER_REQUEST: u128 = 100;
/// A mutant of Apache Kafka often spins. Its budget is several times the work of a healthy cluster, for the duration of
/// the scenario and for the longest waits of the final checks.
const MUTANT_WORK_PER_SECOND: u64 = 10_000;
const MUTANT_EXTRA_SECONDS: u64 = 120;
/// The share of the budget that the faults and the traffic may take. The rest is for the final reads, which find lost records.
const TRAFFIC_PERCENT: u64 = 75;

/// What a run has left out to stay within its budget.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cut {
    /// The faults and the traffic from this time on.
    Traffic(checker::SimTime),
    FinalChecks,
}

pub(crate) fn limit(scenario: &Scenario) -> u64 {
    let seconds = scenario.run.duration.0.as_secs() + MUTANT_EXTRA_SECONDS;
    let of_mutant = scenario.cluster.software.has_mutant().then(|| MOST.min(seconds * MUTANT_WORK_PER_SECOND));
    let of_size = u64::try_from(PER_REQUEST * all_requests_of(scenario)).unwrap_or(u64::MAX);
    scenario.run.max_work.or(of_mutant).unwrap_or(MOST.saturating_add(of_size))
}

pub(crate) fn ends_traffic(scenario: &Scenario, world: &sim::World) -> bool {
    scenario.run.max_work.is_some_and(|most| world.work() > most / 100 * TRAFFIC_PERCENT)
}

impl Cut {
    pub(crate) fn reason(self) -> String {
        match self {
            Cut::Traffic(at) => {
                let at = reports::text::moment(std::time::Duration::from_nanos(at.0));
                format!("faults and traffic ended early, at {at}, to stay within `max-work`")
            }
            Cut::FinalChecks => "the run used up `max-work` before the end of its final checks".to_owned(),
        }
    }

    /// Counts a case that is not judged for each check that needs the missing part.
    pub(crate) fn mark(self, checks: &mut [CheckResult]) {
        for check in checks {
            let needs_end = CheckInfo::find(&check.id).is_some_and(|info| info.evidence == Evidence::End)
                || ["unseen", "torn-transaction", "hanging-transaction", "committed-on-disk"].contains(&&*check.id);
            if ["commit-progress", "client-progress"].contains(&&*check.id) || self == Cut::FinalChecks && needs_end {
                check.not_judge(WORK_LIMIT, 1);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_grows_with_the_cluster_and_the_duration() {
        let limit_of = |size: &str| limit(&format!("name = 'a'\n{size}").parse().unwrap());
        assert!(limit_of("") < 51_000_000);
        // Such a run takes about 65,000,000 polls.
        assert!(limit_of("cluster.brokers = 30\nrun.duration = '1h'") > 300_000_000);
    }
}
