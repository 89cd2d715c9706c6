//! The last phase: [`checks`] checks the evidence, and [`report`] assembles the report.

mod checks;
mod limits;
pub(crate) mod node_failures;
mod node_settings;
pub(super) mod real_cluster;
mod report;
pub(super) mod requirements;

pub use report::BUG_OF_TRIAL;
pub(super) use requirements::shortfalls;

use super::clients::Clients;
use super::evidence::{Evidence, Notes};
use super::options::Options;
use super::waiting::work_budget::Cut;
use crate::history::moment;
use checker::{Context, History, Verdict};
use reports::{RunRecord, RunReport};
use scenarios_file::{ExpectedVerdict, Scenario};
use sim::trace::Checkpoint;
use sim::{NodePanic, RunEnd, RunOutcome, TraceRecord};
use std::collections::BTreeMap;
use std::path::Path;

/// The checkpoints of a trace, and its end.
pub(super) fn checkpoints(trace: &TraceRecord) -> Vec<Checkpoint> {
    let end = Checkpoint { events: trace.events, at: trace.last, hash: trace.fingerprint };
    trace.checkpoints.iter().copied().chain([end]).collect()
}

/// Checks a run, assembles its report, and writes the files that its options name.
pub(super) fn report(
    scenario: &Scenario,
    seed: u64,
    options: &Options,
    clients: &dyn Clients,
    mut run: RunOutcome<Evidence>,
    notes: &Notes,
) -> RunReport {
    if let Some(file) = &options.events
        && let Err(error) = std::fs::write(file, events_text(&run.trace))
    {
        options.status.write_errors.add(file, error);
    }
    let mut report = empty(scenario, seed, options);
    (report.fingerprint, report.events) = (run.trace.fingerprint, run.trace.events);
    report.simulated_ms = run.simulated.as_millis();
    let cut_off = |notes: &Notes, why: &str| {
        notes.cut_off(scenario, moment(run.simulated), checker::EndState::default(), why.to_owned())
    };
    let mut evidence = match run.end {
        RunEnd::Finished(evidence) => evidence,
        RunEnd::DriverPanicked { message, location } => {
            let (name, host, incarnation) = ("the runner".to_owned(), sim::HostId(u32::MAX), sim::Incarnation(1));
            run.panics.push(NodePanic { host, name, incarnation, at: run.simulated, message, location });
            // The panic may have left the notes half changed.
            cut_off(&Notes::new(Context::default(), notes.shared.software().clone()), "the runner panicked")
        }
        RunEnd::TimeLimit => cut_off(notes, "the run exceeded its limit of simulated time"),
        RunEnd::PollLimit if scenario.run.max_work.is_some() => {
            Evidence { cut: Some(Cut::FinalChecks), stuck: None, ..cut_off(notes, &Cut::FinalChecks.reason()) }
        }
        RunEnd::PollLimit => cut_off(notes, "tasks ran without end, and did many times the work of such a run"),
        RunEnd::Stuck => cut_off(notes, "all tasks waited for each other"),
    };

    let recorded = checks::take_history(&mut evidence, moment(sim::SimTime::from_millis(report.simulated_ms + 1)));
    if let Some(file) = &options.history
        && let Err(error) = write_history(file, &evidence.context, &recorded.history)
    {
        options.status.write_errors.add(file, error);
    }

    let checked = checks::check_run(scenario, options, clients, &mut evidence, recorded, &run.panics);
    report::assemble(&mut report, scenario, options, evidence, checked);
    // The limits apply to the client impact, which only the assembled report contains.
    limits::judge(&mut report, scenario);
    report.notes.last_waits.clone_from(&notes.waits);
    report
}

fn write_history(file: &Path, context: &Context, history: &History) -> std::io::Result<()> {
    if let Some(folder) = file.parent() {
        std::fs::create_dir_all(folder)?;
    }
    checker::write_recording_to(context, history, &mut std::fs::File::create(file)?)
}

/// The events that a trace still has, one per line: number, time, host, kind and payload in hex.
fn events_text(trace: &TraceRecord) -> String {
    use std::fmt::Write;
    let mut text = String::new();
    for event in trace.iter() {
        let _ = write!(text, "{} {} {} {} ", event.seq, event.at.0, event.host.0, event.kind);
        for byte in &event.payload {
            let _ = write!(text, "{byte:02x}");
        }
        text.push('\n');
    }
    text
}

fn empty(scenario: &Scenario, seed: u64, options: &Options) -> RunReport {
    RunReport {
        scenario: scenario.name.clone(),
        question: scenario.question.clone(),
        answer: scenario.answer.clone(),
        seed,
        verdict: Verdict::Inconclusive,
        expected: match scenario.expect.verdict {
            ExpectedVerdict::Pass => Verdict::Pass,
            ExpectedVerdict::Violation => Verdict::Violation,
            ExpectedVerdict::Inconclusive => Verdict::Inconclusive,
        },
        reasons: Vec::new(),
        fingerprint: 0,
        commit: scenarios_program::version::commit().map(str::to_owned),
        events: 0,
        simulated_ms: 0,
        marks: BTreeMap::new(),
        signals: Default::default(),
        run: RunRecord::default(),
        notes: reports::Notes::default(),
        impact: None,
        checks: Vec::new(),
        violations: Vec::new(),
        bug: options.bug.map(|bug| bug.id().to_owned()),
        known: String::new(),
        reproduce: String::new(),
    }
}
