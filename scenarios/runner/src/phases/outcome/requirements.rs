//! Gives each requirement that a scenario declares the status that the run has shown.

use crate::cluster::derived;
use crate::declared::{self, CONVERGES_WITHIN};
use crate::faults::nemesis::{MAX_DRAWS, Origin, Schedule};
use crate::history::{Recorder, Work};
use crate::phases::evidence::Evidence;
use checker::RequirementKind::{Coverage, Fault, Limit, Runs};
use checker::{CheckOutcome, CheckResult, Requirement, Requirements};
use reports::text::{number, seconds};
use scenarios_file::{EventKind, Scenario, Workload};
use std::collections::BTreeMap;

const NONE_ACKNOWLEDGED: &str = "no record was acknowledged";
const NONE_READ: &str = "no record was read";

/// Where the schedule has fewer faults than the nemeses ask for.
pub(in crate::phases) fn shortfalls(scenario: &Scenario, schedule: &Schedule) -> Vec<Requirement> {
    if scenario.is_generated {
        let has_draws = schedule.steps.iter().any(|step| matches!(step.origin, Origin::Nemesis { .. }));
        let is_idle = !has_draws && !scenario.nemesis.is_empty();
        return Vec::from_iter(is_idle.then(|| Fault.missing("any-nemesis", "no nemesis fired")));
    }
    let exhausted = schedule.exhausted.iter().map(|(index, at)| {
        let name = declared::nemesis(scenario, *index);
        let why = format!(
            "{name} reached its limit of {} faults at {}; choose a longer `every` or a shorter `duration`",
            number(MAX_DRAWS as u64),
            seconds(at.0)
        );
        Runs.missing(&format!("{name} until the end"), &why)
    });
    exhausted.collect()
}

/// The requirements of a run, apart from its checks. The limits of `at-most` are settled later.
pub(super) fn of_run(
    scenario: &Scenario,
    custom_workloads: usize,
    evidence: &Evidence,
    checks: &[CheckResult],
    marks: &BTreeMap<String, u64>,
) -> Requirements {
    let stuck = evidence.stuck.as_ref().map(|why| format!("stuck: {why}"));
    let mut all = Requirements::from_iter(stuck.iter().map(|why| Runs.missing(checker::FINAL_CHECKS, why)));
    let unreached = |name: &str| stuck.clone().unwrap_or_else(|| format!("the run ended before `{name}` was checked"));
    all.extend(declared::requirements(scenario, &unreached));

    let results = of_workloads(scenario, custom_workloads, evidence).into_iter().chain(evidence.results.clone());
    results.chain(of_marks(scenario, marks, evidence)).for_each(|result| all.set(result));

    // A missed deadline has the reason of its check, so that a report states it once.
    let missed = evidence.results.iter().filter(|result| result.violation().is_some());
    let mut deadlines = Vec::from_iter(missed.map(|result| (result.name.as_str(), "expected-by")));
    deadlines.extend(scenario.expect.converges_within.map(|_| (CONVERGES_WITHIN, "converges")));
    for (name, id) in deadlines {
        if let Some(check) = checks.iter().find(|check| check.id == id && check.outcome != CheckOutcome::Vacuous) {
            all.set(Requirement { name: name.to_owned(), ..Requirement::of_check(Limit, check) });
        }
    }
    all
}

/// The evidence that the clients of a workload have done their part.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Needs {
    Acknowledgement,
    Record,
    Response,
    Sequence,
}

impl Needs {
    fn of(workload: &Workload, scenario: &Scenario) -> Self {
        let is_written = |topic: &str| scenario.workloads.iter().any(|other| other.writes_to(topic));
        match workload {
            Workload::Produce(_) | Workload::Transfer(_) | Workload::ListAppend(_) => Needs::Acknowledgement,
            Workload::Transform(transform) if is_written(&transform.from) => Needs::Acknowledgement,
            Workload::Consume(consume) if consume.topics().any(is_written) => Needs::Record,
            Workload::ShareConsume(share) if is_written(&share.topic) => Needs::Record,
            Workload::Transform(_) | Workload::Consume(_) | Workload::ShareConsume(_) => Needs::Response,
            Workload::RequestSequences(_) => Needs::Sequence,
            Workload::AdminChurn(_) | Workload::Query(_) | Workload::AdminRequests(_) | Workload::Access(_) => {
                Needs::Response
            }
        }
    }

    fn cases(self, work: Work) -> u64 {
        match self {
            Needs::Acknowledgement => work.acknowledged,
            Needs::Record => work.read,
            Needs::Response => work.responses,
            Needs::Sequence => work.sequences,
        }
    }

    /// Says that the workload `name` lacks this evidence.
    fn lack(self, name: &str) -> String {
        match self {
            Needs::Acknowledgement => format!("no record of {name} was acknowledged"),
            Needs::Record => format!("{name} read no record"),
            Needs::Response => format!("no request of {name} was answered"),
            Needs::Sequence => format!("no sequence of {name} ran to its end"),
        }
    }
}

/// Describes the first workload of the scenario that has done no work.
pub fn idle_workload(scenario: &Scenario, recorder: &Recorder) -> Option<String> {
    scenario.workloads.iter().enumerate().find_map(|(index, workload)| {
        let need = Needs::of(workload, scenario);
        (need.cases(recorder.work_of(index)) == 0).then(|| need.lack(&declared::workload(scenario, index)))
    })
}

fn with_cases(name: &str, cases: u64, lack: &str) -> Requirement {
    if cases == 0 { Coverage.missing(name, lack) } else { Coverage.held(name, cases) }
}

fn of_workloads(scenario: &Scenario, custom: usize, evidence: &Evidence) -> Vec<Requirement> {
    let work = Vec::from_iter((0..scenario.workloads.len() + custom).map(|index| evidence.recorder.work_of(index)));
    let needs = Vec::from_iter(scenario.workloads.iter().map(|workload| Needs::of(workload, scenario)));
    let total = |need: Needs| work.iter().map(|work| need.cases(*work)).sum::<u64>();

    let mut all = Vec::new();
    // A custom workload may only produce or only consume.
    if needs.contains(&Needs::Acknowledgement) || custom > 0 && total(Needs::Record) == 0 {
        all.push(with_cases("records-acknowledged", total(Needs::Acknowledgement), NONE_ACKNOWLEDGED));
    }
    if needs.contains(&Needs::Record) {
        // Nobody has asked for the consumers of a generated scenario, and the final reads check its records.
        all.push(with_cases("records-read", total(Needs::Record), NONE_READ).required_if(!scenario.is_generated));
    }

    for (index, need) in needs.into_iter().enumerate() {
        let name = declared::workload(scenario, index);
        let lack = match need {
            Needs::Acknowledgement if total(need) == 0 => NONE_ACKNOWLEDGED.to_owned(),
            Needs::Record if total(need) == 0 => NONE_READ.to_owned(),
            _ => need.lack(&name),
        };
        all.push(with_cases(&name, need.cases(work[index]), &lack).required_if(!scenario.is_generated));
    }
    all
}

/// A broker that does not report its own facts shows only some coverage points.
fn of_marks(scenario: &Scenario, marks: &BTreeMap<String, u64>, evidence: &Evidence) -> Vec<Requirement> {
    let reports_facts = evidence.shared.behavior().reports_facts();
    let results = scenario.expect.marks.iter().map(|mark| {
        let name = mark.to_string();
        match marks.get(&name) {
            Some(count) => Coverage.held(&name, *count),
            None if reports_facts || derived::is_seen(EventKind::Mark(mark.0)) => {
                Coverage.missing(&name, &format!("mark not reached: {mark}"))
            }
            None => Coverage.skipped(
                &name,
                &format!("No file or message shows whether the run reached the coverage point {mark}."),
            ),
        }
    });
    results.collect()
}
