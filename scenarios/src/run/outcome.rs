//! The last phase: the judge's verdict on the evidence, as a report.

use super::evidence::Notes;
use super::options::{MUSEUM, Options};
use super::rules;
use crate::cluster::Shared;
use crate::file::{ExpectedVerdict, Scenario, Workload};
use crate::planted_bugs;
use crate::recorder::{Recorder, moment};
use checker::{CheckResult, Context, History, Isolation, OpKind, Outcome, Progress, Read, SimTime, Verdict};
use reports::{CheckLine, ClientResults, FaultLine, Lag, RunReport, Timeline};
use sim::trace::Checkpoint;
use sim::{NodePanic, RunEnd, RunOutcome, TraceRecord};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// What a run leaves to the judge.
pub(super) struct Evidence {
    pub(super) recorder: Recorder,
    pub(super) shared: Arc<Shared>,
    pub(super) context: Context,
    /// Results of the checks of what nodes reported, and of the end state.
    pub(super) checks: Vec<CheckResult>,
    pub(super) faults: Vec<FaultLine>,
    /// Required faults that did not start or had no effect.
    pub(super) without_effect: Vec<String>,
    /// When all replicas were in sync after the faults; `None` if never.
    pub(super) in_sync: Option<SimTime>,
    /// Why a part of the evidence is missing.
    pub(super) stuck: Option<String>,
}

/// The checkpoints of a trace, and its end.
pub(super) fn checkpoints(trace: &TraceRecord) -> Vec<Checkpoint> {
    let end = Checkpoint { events: trace.events, at: trace.last, hash: trace.fingerprint };
    trace.checkpoints.iter().copied().chain([end]).collect()
}

/// Judges a run and writes the files that its options name.
pub(super) fn report(
    scenario: &Scenario,
    seed: u64,
    options: &Options,
    mut run: RunOutcome<Evidence>,
    notes: &Notes,
) -> RunReport {
    if let Some(file) = &options.events
        && let Err(error) = std::fs::write(file, events_text(&run.trace))
    {
        eprintln!("trial: {}: {error}", file.display());
    }
    let mut report = empty(scenario, seed, options);
    (report.fingerprint, report.events) = (run.trace.fingerprint, run.trace.events);
    report.simulated_ms = run.simulated.as_millis();
    let cut_off = |notes: &Notes, why: &str| {
        notes.cut_off(scenario, moment(run.simulated), checker::EndState::default(), why.to_owned())
    };
    let evidence = match run.end {
        RunEnd::Finished(evidence) => evidence,
        RunEnd::DriverPanicked { message, location } => {
            let (name, host, incarnation) = ("the runner".to_owned(), sim::HostId(u32::MAX), sim::Incarnation(1));
            run.panics.push(NodePanic { host, name, incarnation, at: run.simulated, message, location });
            // The panic may have left the notes half changed.
            cut_off(&Notes::new(Context::default()), "the runner panicked")
        }
        RunEnd::TimeLimit => cut_off(notes, "the run exceeded its limit of simulated time"),
        RunEnd::PollLimit => cut_off(notes, "tasks ran without end while simulated time stood still"),
        RunEnd::Stuck => cut_off(notes, "all tasks waited for each other"),
    };
    judge(&mut report, scenario, options, evidence, &run.panics);
    report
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
    let named = if options.named.is_empty() { &scenario.name } else { &options.named };
    let until = options.until.map(|until| format!(" --until {}ms", until.as_millis())).unwrap_or_default();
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
        events: 0,
        simulated_ms: 0,
        marks: BTreeMap::new(),
        timeline: Timeline::default(),
        checks: Vec::new(),
        violations: Vec::new(),
        bug: options.bug.map(|bug| bug.id().to_owned()),
        known: String::new(),
        reproduce: match options.bug {
            None => format!("cargo trial run {named} --seed {seed:016x}{until}"),
            Some(bug) => format!("{MUSEUM} run {named} --seed {seed:016x}{until} --bug {}", bug.id()),
        },
    }
}

fn judge(report: &mut RunReport, scenario: &Scenario, options: &Options, mut evidence: Evidence, panics: &[NodePanic]) {
    let history = evidence.recorder.take();
    evidence.context.sessions = evidence.recorder.names(&history);
    if let Some(file) = &options.history {
        let folder = file.parent().map_or(Ok(()), std::fs::create_dir_all);
        let write = |()| std::fs::write(file, checker::write_recording(&evidence.context, &history));
        if let Err(error) = folder.and_then(write) {
            eprintln!("trial: {}: {error}", file.display());
        }
    }
    let mut checks = evidence.checks;
    checks.extend(checker::judge(&history, &evidence.context));
    checks.push(no_panic(panics));
    checks.sort_by(|a, b| a.id.cmp(&b.id));
    let (acked, read) = evidence.recorder.counts();
    report.marks =
        evidence.shared.view(|view| view.marks.iter().map(|(name, count)| (name.to_string(), *count)).collect());
    let missing = scenario.expect.marks.iter().map(ToString::to_string).filter(|mark| !report.marks.contains_key(mark));
    let has = |kind: fn(&Workload) -> bool| scenario.workloads.iter().any(kind);
    let progress = Progress {
        acked,
        read,
        // A custom workload may only produce or only consume.
        produces: has(|workload| matches!(workload, Workload::Produce(_)) || workload.transactional().is_some())
            || (!options.workloads.is_empty() && read == 0),
        consumes: has(|workload| matches!(workload, Workload::Consume(_)) || workload.transactional().is_some()),
        stuck: evidence.stuck,
        missing_marks: missing.collect(),
        faults_without_effect: evidence.without_effect,
    };
    (report.verdict, report.reasons) = checker::verdict(&checks, &progress);
    report.violations = checks.iter().flat_map(|check| check.violations.clone()).collect();
    report.checks = checks
        .iter()
        .map(|check| CheckLine { turned_off: turned_off(check, scenario, &evidence.context), ..check.into() })
        .collect();
    if report.verdict == Verdict::Violation {
        let is_intended = scenario.tags.iter().any(|tag| tag == "fails-on-purpose");
        report.known = planted_bugs::known(options.bug, is_intended, &report.violations);
    }
    let clients = client_results(&history, &evidence.context, evidence.shared.refusals());
    let view = evidence.shared.take_view();
    report.timeline = Timeline {
        coordinated: view.coordinated(),
        events: view.events,
        events_dropped: view.events_dropped,
        observed: view.observed.kept,
        observed_dropped: view.observed.dropped,
        resolution: view.observed.resolution,
        processes: view.processes,
        history,
        faults: evidence.faults,
        in_sync: evidence.in_sync.map(since_start),
        clients,
        nodes: evidence.context.nodes.clone(),
        context: evidence.context,
        topics: view.names,
    };
    if let Some(limit) = reports::known_limit(report).filter(|_| options.bug.is_none()) {
        report.known = format!("The hanging transaction is known. {limit}");
    }
}

/// Why a check could not fail in this run; `None` if it was on.
fn turned_off(check: &CheckResult, scenario: &Scenario, context: &Context) -> Option<String> {
    let needs_cleanup = || context.partitions.values().any(|rules| rules.cleanup != checker::Cleanup::default());
    let why = match check.id.as_str() {
        _ if check.outcome != checker::CheckOutcome::Vacuous => return None,
        "commit-progress" | "answer-in-time" if context.patience.is_none() => "this network has no limit on delays",
        "cleanup-progress" if needs_cleanup() && rules::time_for_cleanup(scenario).is_none() => {
            "brokers clean up too rarely for the run to wait"
        }
        _ => return None,
    };
    Some(why.to_owned())
}

fn since_start(at: SimTime) -> Duration {
    Duration::from_nanos(at.0)
}

fn client_results(history: &History, context: &Context, errors: BTreeMap<&'static str, u64>) -> ClientResults {
    let mut results = ClientResults::default();
    // Records that were made from others.
    let mut copies = BTreeSet::new();
    for op in &history.ops {
        let outcomes = match &op.kind {
            OpKind::Send(send) => {
                copies.extend(send.source.is_some().then_some(send.value));
                &mut results.sends
            }
            // The runner creates its topics before the traffic starts.
            OpKind::Topic(_) if op.invoked.0 > 0 => &mut results.topic_requests,
            OpKind::Poll(poll) => {
                results.read += poll.records.len() as u64;
                if poll.is_final && poll.isolation == Isolation::ReadCommitted {
                    let is_copy = |read: &&Read| read.value.is_some_and(|value| copies.contains(&value));
                    results.copied += poll.records.iter().filter(is_copy).count() as u64;
                }
                continue;
            }
            OpKind::EndTransaction(end) if op.outcome == Outcome::Ok => {
                *if end.commit { &mut results.committed } else { &mut results.aborted } += 1;
                continue;
            }
            _ => continue,
        };
        let count = match op.outcome {
            Outcome::Ok => &mut outcomes.ok,
            Outcome::Fail => &mut outcomes.failed,
            Outcome::Unknown => &mut outcomes.unknown,
        };
        *count += 1;
    }
    results.errors = errors.into_iter().map(|(name, count)| (name.to_owned(), count)).collect();
    results.lag = checker::realtime_lag(history).map(|lag| Lag {
        behind: Duration::from_nanos(lag.ns()),
        partition: lag.partition,
        at: since_start(lag.polled),
    });
    results.groups = checker::group_gaps(history, context);
    results
}

/// A panic in a node is a crash of that node and a violation.
fn no_panic(panics: &[NodePanic]) -> CheckResult {
    let mut check = CheckResult::new("no-panic");
    check.opportunity(1);
    for panic in panics {
        let at = moment(panic.at);
        check.violate(
            "A node does not panic.",
            vec![
                format!(
                    "{} panicked in its process {} at {}: {}",
                    panic.name,
                    panic.incarnation,
                    reports::text::moment(since_start(at)),
                    panic.message
                ),
                format!("at {}", panic.location),
            ],
            Some(at.0),
        );
    }
    check
}
