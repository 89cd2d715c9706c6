//! The steps that arrive through the control interface, and their answers.

use scenarios_file::{ClientKind, Diagnostics, Scenario, SimDuration, Step};
use scenarios_runner::faults::Faults;
use scenarios_runner::phases::Setup;
use serde_json::{Value, json};

pub(crate) fn started(faults: &Faults<'_>, before: usize) -> Value {
    let lines = faults.since(before).into_iter().map(|fault| {
        let nodes: Vec<String> = fault.nodes.into_iter().map(scenarios_runner::node_names::node_name).collect();
        json!({ "kind": fault.kind, "target": fault.target, "nodes": nodes })
    });
    json!({ "started": lines.collect::<Vec<_>>() })
}

/// Reads a `[[step]]` from JSON, for the topics that exist now. Without a trigger, it fires at once.
pub(crate) fn read_step(setup: &Setup, json: &str) -> Result<Step, String> {
    let mut step: toml::Table = serde_json::from_str(json).map_err(|error| {
        format!("expected a step as a JSON object, such as {{\"crash\": {{\"node\": \"broker-1\"}}}}: {error}")
    })?;
    if !["at", "when", "on"].iter().any(|key| step.contains_key(*key)) {
        step.insert("at".to_owned(), SimDuration::ZERO.to_string().into());
    }
    let topics = setup.scene.shared.view(|view| view.topics());
    let context =
        Scenario { name: "control".to_owned(), cluster: setup.scenario.cluster.clone(), topics, ..Scenario::default() };
    let document = toml::Table::from_iter([("step".to_owned(), vec![step].into())]);
    let text = format!("{}\n{document}", context.to_toml());
    let mut read =
        scenarios_file::parse_for(ClientKind::Running, "control", &text).map_err(|errors| messages(&errors))?;
    scenarios_file::check_supported_for(ClientKind::Running, "control", &text, &read)
        .map_err(|errors| messages(&errors))?;
    read.steps.pop().ok_or_else(|| "the request has no step".to_owned())
}

/// The errors without their positions, which are those of a text that the client has not seen.
fn messages(errors: &Diagnostics) -> String {
    let lines = errors.errors.iter().map(|error| {
        let parts = [&error.message, &error.label].into_iter().chain(&error.help).filter(|part| !part.is_empty());
        parts.cloned().collect::<Vec<_>>().join("; ")
    });
    lines.collect::<Vec<_>>().join("\n")
}
