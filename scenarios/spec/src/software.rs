//! Turns the choice of a broker into the software that the nodes run.

use scenarios_apache::{Apache, ApacheNodes};
use scenarios_file::{Action, Scenario, Software};
use scenarios_host::machine::Machine;
use scenarios_runner::black_box;
use scenarios_runner::cluster::{NodeSoftware, OwnBroker};
use scenarios_system::brokers::SystemNodes;
use std::fs::File;
use std::sync::Arc;

/// The software for one run. Apache Kafka appends the logs of its nodes to `log`.
pub fn node_software(choice: &Software, log: Option<File>, machine: Machine) -> Arc<dyn NodeSoftware> {
    match choice {
        Software::BuiltIn { derives_facts } => Arc::new(OwnBroker::new(*derives_facts)),
        Software::Apache(kafka) => Arc::new(ApacheNodes::new(Apache(kafka.clone()), log, machine)),
        Software::Described(system) => SystemNodes::new(system, machine),
    }
}

/// A sentence for each step and setting of a scenario that cannot work with this broker.
pub fn refusals(choice: &Software, scenario: &Scenario) -> Vec<String> {
    let missing_features = match choice {
        Software::BuiltIn { .. } => scenario.missing_features(),
        Software::Apache(_) => Vec::new(),
        Software::Described(system) => {
            let mut fitted = scenario.clone();
            fitted.use_software(choice);
            return black_box::refusals(system, &fitted);
        }
    };
    let mut all = node_software(choice, None, Machine::default()).refusals(scenario);
    all.extend(missing_features);
    if choice.agent().is_none() && scenario.steps.iter().any(|step| matches!(step.action, Action::DelayThreads(_))) {
        all.push("the step `delay-threads` needs --kafka, with the Java agent".to_owned());
    }
    if scenario.awaits_changed_line() && !choice.watches_changes() {
        all.push("the event `changed-line` needs --kafka with --patch, --changes-since or --mutant".to_owned());
    }
    all
}
