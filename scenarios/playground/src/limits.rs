//! Reads and runs a scenario within the limits of the playground. docs/LIMITS.md lists them.

use super::FILE;
use reports::{NoteKind, RunReport};
use scenarios_file::{Bytes, Diagnostics, Scenario};
use scenarios_runner::phases::{Options, refused_workloads, run_on_own_broker, unmet_needs};

const MAX_BYTES: usize = 32 << 10;
const MAX_NODES: usize = 18;
const MAX_MEMORY: Bytes = Bytes(512 << 20);
const MAX_WORK: u64 = 2_000_000;

/// `is_users`: the user has seen this text, so errors show its lines.
pub(crate) fn read(text: &str, is_users: bool) -> Result<Scenario, String> {
    let too_large = |what: String| Err(format!("The playground takes {what}. `trial run` takes larger scenarios."));
    if text.len() > MAX_BYTES {
        return too_large(format!("at most {} KiB of text", MAX_BYTES >> 10));
    }

    let explain = |found: Diagnostics| match found.errors.first() {
        Some(first) if !is_users => format!("That does not fit this scenario: {}.", first.message),
        _ => found.render(false),
    };
    let scenario = scenarios_file::parse_bytes(FILE, text.as_bytes()).map_err(explain)?;
    scenarios_file::check_supported(FILE, text, &scenario).map_err(explain)?;

    if let Some(refusal) = refused_workloads(&scenario).into_iter().next() {
        return Err(refusal);
    }
    if let Some(action) = scenario.actions().find(|action| action.is_upgrade() || action.word() == "delay-threads") {
        return Err(format!("`{}` needs Apache Kafka, which the playground cannot run.", action.word()));
    }
    if scenario.cluster.node_ids().count() > MAX_NODES {
        return too_large(format!("at most {MAX_NODES} nodes"));
    }
    if !unmet_needs(&scenario, MAX_MEMORY).is_empty() {
        return too_large(format!("only as many records and replicas as fit into {MAX_MEMORY}"));
    }
    Ok(scenario)
}

pub(crate) fn run(scenario: &Scenario, seed: u64) -> RunReport {
    let mut bounded = scenario.clone();
    bounded.run.max_work = Some(scenario.run.max_work.unwrap_or(MAX_WORK).min(MAX_WORK));
    let mut report = run_on_own_broker(&bounded, seed, &Options::default(), scenarios_requests::WORKLOADS);

    if scenario.run.overtime {
        let text = "The playground does not extend deadlines; `trial run` does.";
        report.notes.list(NoteKind::Remark.note(text));
    }
    report
}
