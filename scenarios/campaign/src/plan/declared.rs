//! What the user has asked of a campaign: each scenario, with its workloads, steps, nemeses and marks.
//!
//! The plan lists these requirements as not checked. Each holds once any run has shown it. Limits and deadlines must
//! hold in every run, so the campaign takes them from its runs.

use checker::{Requirement, RequirementKind, Requirements};
use scenarios_file::Scenario;

/// The requirements of one scenario, before its first run.
pub fn of(scenario: &Scenario) -> Requirements {
    let name = &scenario.name;
    let mut all = Requirements::from_iter([RequirementKind::Scenario.skipped(name, "it had no run")]);
    let why = |item: &str| format!("In {name}, no run has exercised {item}");
    all.extend(within(name, scenarios_runner::declared::requirements(scenario, &why)));
    all
}

/// Keeps the requirements that a plan lists, and names each after its scenario.
pub fn within(scenario: &str, requirements: Requirements) -> impl Iterator<Item = Requirement> {
    let listed = requirements.into_iter().filter(is_listed);
    listed.map(move |listed| Requirement { name: full_name(scenario, &listed.name), ..listed })
}

pub(crate) fn is_listed(requirement: &Requirement) -> bool {
    matches!(requirement.kind, RequirementKind::Fault | RequirementKind::Nemesis | RequirementKind::Coverage)
}

/// `leader-crash: step 1 (power-loss)`
pub(crate) fn full_name(scenario: &str, name: &str) -> String {
    format!("{scenario}: {name}")
}
