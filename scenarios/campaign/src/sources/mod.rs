//! The kinds of campaign. Each is a [`Source`](crate::engine::Source) of runs for the engine.

pub mod crash_points;
pub(crate) mod fixes;
pub mod hunt;
pub mod mutants;
mod scenarios;
pub mod verify;

pub use fixes::Fixes;
pub use scenarios::Scenarios;

use scenarios_file::{Bytes, Scenario, Software};
use scenarios_runner::phases::{MAX_MEMORY, refused_nemeses, refused_workloads, unmet_needs};

/// Why a scenario cannot run. `shortened` is the part of it that will.
pub fn objections(scenario: &Scenario, shortened: &Scenario, max_memory: Bytes) -> Vec<String> {
    let mut errors = unmet_needs(shortened, max_memory);
    errors.extend(scenarios_runner::cluster::refused_by_nodes(scenario).map(|error| error.to_string()));
    errors.extend(refused_workloads(scenario));
    errors.extend(refused_nemeses(scenario));
    errors.extend(scenarios_spec::refusals(&scenario.cluster.software, scenario));
    errors
}

/// Whether a scenario of the catalog belongs to a campaign on this broker.
pub fn can_run_on(software: &Software, scenario: &Scenario) -> bool {
    if software.is_configured_by_scenario() {
        return scenarios_spec::refusals(software, scenario).is_empty();
    }
    // With the system's nodes, a nemesis may no longer have room.
    let mut fitted = scenario.clone();
    fitted.use_software(software);
    objections(&fitted, &fitted, MAX_MEMORY).is_empty()
}
