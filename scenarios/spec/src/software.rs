//! Turns the choice of a broker into the software that the nodes run.

use scenarios_apache::{Apache, ApacheNodes};
use scenarios_file::{Action, Scenario, Software};
use scenarios_host::machine::Machine;
use scenarios_runner::cluster::{NodeSoftware, OwnBroker};
use std::path::Path;
use std::sync::Arc;

/// The software for one run. Its logs grow in the folder `logs`, if it has any.
pub fn node_software(choice: &Software, logs: Option<&Path>, machine: Machine) -> Arc<dyn NodeSoftware> {
    match Apache::of(choice) {
        Some(kafka) => Arc::new(ApacheNodes::new(kafka, logs, machine)),
        None => Arc::new(OwnBroker::new(choice.is_derived)),
    }
}

/// A sentence for each step and setting of a scenario that cannot work with this broker.
pub fn refusals(choice: &Software, scenario: &Scenario) -> Vec<String> {
    let mut all = node_software(choice, None, Machine::default()).refusals(scenario);
    if !choice.has_agent() && scenario.steps.iter().any(|step| matches!(step.action, Action::DelayThreads(_))) {
        all.push("the step `delay-threads` needs --kafka, with the Java agent".to_owned());
    }
    if scenario.awaits_changed_line() && !choice.watches_changes() {
        all.push("the event `changed-line` needs --kafka with --patch, --changes-since or --mutant".to_owned());
    }
    all
}
