//! The requirements that a scenario declares: its workloads, steps, nemeses, marks, deadlines and limits.
//!
//! The list exists before the run, with each entry as not checked. The run can only replace an entry with its evidence,
//! so whatever never happens stays in the verdict.

use crate::cluster::derived;
use checker::RequirementKind::{Coverage, Fault, Limit, Nemesis};
use checker::{Requirement, Requirements};
use scenarios_file::{Action, Allowed, EventKind, Scenario, SimDuration, Software, Subject};

pub(crate) const CONVERGES_WITHIN: &str = "converges-within";

/// A sentence for each expectation that a run on this broker cannot check. The user's file is refused for these, and a
/// built-in scenario runs without them. Call this before [`Scenario::use_software`], which removes some of them.
pub fn uncheckable(software: &Software, scenario: &Scenario) -> Vec<String> {
    let expect = &scenario.expect;
    let mut all = Vec::new();
    let with = match software {
        Software::BuiltIn { derives_facts: false } => return all,
        Software::BuiltIn { derives_facts: true } => "--derive-facts",
        Software::Apache(_) => "Apache Kafka",
        Software::Described(system) => &system.given,
    };
    let mut refuse = |what: &str, why: &str| all.push(format!("{what} does not work with {with}: {why}"));

    match software {
        Software::BuiltIn { .. } | Software::Apache(_) => {
            let of_conditions = expect
                .by
                .values()
                .filter_map(|condition| if let Subject::Mark(mark) = &condition.subject { Some(mark) } else { None });
            let marks = expect.marks.iter().chain(of_conditions);
            for mark in marks.filter(|mark| !derived::is_seen(EventKind::Mark(mark.0))) {
                refuse(&format!("the coverage point `{mark}`"), "no file or message shows it");
            }
        }
        Software::Described(_) => {
            if !expect.marks.is_empty() {
                refuse("`marks`", "no response shows a coverage point");
            }
            if expect.converges_within.is_some() {
                refuse("`converges-within`", "no response shows the state of all replicas");
            }
            match expect.allowed {
                Allowed::Counted | Allowed::NoLoss => {}
                Allowed::None | Allowed::StaleReads => {
                    refuse("this value of `allowed`", "runs on such a broker are checked with `no-loss`");
                }
            }
        }
    }
    all
}

/// Lists all that a scenario declares, as not checked. `why` gives the reason for each name.
pub fn requirements(scenario: &Scenario, why: &dyn Fn(&str) -> String) -> Requirements {
    let entry = |kind: checker::RequirementKind, name: &str| kind.missing(name, &why(name));
    let is_written = !scenario.is_generated;
    let expect = &scenario.expect;

    let mut all: Vec<Requirement> = Vec::new();
    let workloads = 0..scenario.workloads.len();
    all.extend(workloads.map(|index| entry(Coverage, &workload(scenario, index)).required_if(is_written)));
    let steps = scenario.steps.iter().enumerate();
    all.extend(steps.map(|(index, own)| entry(Fault, &step(index, &own.action)).required_if(own.required)));
    let nemeses = 0..scenario.nemesis.len();
    all.extend(nemeses.map(|index| entry(Nemesis, &nemesis(scenario, index)).required_if(is_written)));
    all.extend(expect.marks.iter().map(|mark| entry(Coverage, &mark.to_string())));
    all.extend(expect.by.keys().map(|time| entry(Limit, &deadline(*time))));
    all.extend(expect.converges_within.map(|_| entry(Limit, CONVERGES_WITHIN)));
    all.extend(expect.at_most.keys().map(|key| entry(Limit, key)));
    all.into_iter().collect()
}

/// `workload 1 (produce)`
pub(crate) fn workload(scenario: &Scenario, index: usize) -> String {
    format!("workload {} ({})", index + 1, scenario.workloads[index].word())
}

/// `step 2 (crash)`
pub fn step(index: usize, action: &Action) -> String {
    format!("step {} ({})", index + 1, action.word())
}

/// `nemesis 1 (power-loss)`
pub fn nemesis(scenario: &Scenario, index: usize) -> String {
    format!("nemesis {} ({})", index + 1, scenario.nemesis[index].pool().word)
}

/// `by 8s`
pub fn deadline(time: SimDuration) -> String {
    format!("by {time}")
}
