//! Runs the checks that need the whole run, and collects the requirements of its verdict.

use crate::history::moment;
use crate::history::wire::Details;
use crate::phases::clients::{Clients, Judged, Seen};
use crate::phases::evidence::Evidence;
use crate::phases::judge_failures;
use crate::phases::options::Options;
use checker::{CheckInfo, CheckResult, Harmed, History, Reason, RequirementKind, Requirements, SimTime, Status, cite};
use reports::Note;
use reports::impact::{Entry, Kind};
use scenarios_file::Scenario;
use sim::NodePanic;
use std::collections::BTreeMap;
use std::time::Duration;

/// The operations of all clients in a run.
pub(super) struct ClientHistory {
    pub(super) history: History,
    details: Details,
    /// Sentences about the topics that the history leaves out.
    omissions: Vec<String>,
}

/// The results of all checks of a run.
pub(super) struct CheckedRun {
    pub(super) history: History,
    /// Sorted by id.
    pub(super) checks: Vec<CheckResult>,
    pub(super) requirements: Requirements,
    /// Whether a check of the cluster found a violation that Kafka does not document. The checks of an application do
    /// not count.
    pub(super) cluster_failed: bool,
    /// How often the run reached each coverage point.
    pub(super) marks: BTreeMap<String, u64>,
    /// The records that the checks of the history found lost, duplicated or otherwise harmed.
    pub(super) harmed: Vec<Harmed>,
    /// The client impact that the checks of an application found.
    pub(super) application_impact: Vec<Entry>,
    /// The kinds of impact that the application can cause, and that no check has counted.
    pub(super) unmeasured: Vec<Kind>,
    /// Sentences about the application, and about what was tolerated or could not be checked.
    pub(super) remarks: Vec<String>,
    /// See [`reports::RunRecord::caveats`].
    pub(super) caveats: Vec<String>,
    pub(super) notes: Vec<Note>,
    pub(super) stall: Option<reports::Slow>,
}

/// Takes the history out of the evidence, and adds the names of its sessions to the checker's context.
pub(super) fn take_history(evidence: &mut Evidence, end: SimTime) -> ClientHistory {
    let Some(mut wire) = evidence.recorder.wire(std::mem::take) else {
        let history = evidence.recorder.take();
        evidence.context.sessions = evidence.recorder.names(&history);
        return ClientHistory { history, details: Details::default(), omissions: Vec::new() };
    };
    let hosts = evidence.shared.mailbox(|mailbox| match &mailbox.instances[..] {
        [only] if only.service.is_none() => Vec::new(),
        all => all.iter().map(|instance| instance.name.clone()).collect(),
    });
    evidence.context.outside_members = wire.take_members(&hosts);

    let finished =
        evidence.shared.view(|view| wire.finish(&view.names, |id| view.topic_id(&view.names[&id]) == Some(id), end));
    evidence.context.sessions = finished.sessions;
    evidence.context.is_from_wire = true;
    let omission = |name| format!("What clients saw of {name} is not checked, because several topics had that name.");
    let omissions = finished.ambiguous.into_iter().map(omission).collect();
    ClientHistory { history: finished.history, details: finished.details, omissions }
}

/// Checks the cluster first, then the clients, and then whether the run did what its scenario is about.
pub(super) fn check_run(
    scenario: &Scenario,
    options: &Options,
    clients: &dyn Clients,
    evidence: &mut Evidence,
    ClientHistory { history, details, omissions }: ClientHistory,
    panics: &[NodePanic],
) -> CheckedRun {
    let mut checks = std::mem::take(&mut evidence.checks);
    let (of_history, harmed) = checker::check_history_and_count(&history, &evidence.context);
    checks.extend(of_history);
    clear_unreliable(&mut checks, evidence);
    let behavior = evidence.shared.behavior();
    // The checks of a broker's inside are about Kafka's design, which another broker need not have.
    checks.retain(|check| !behavior.is_black_box() || behavior.turns_off(&check.id).is_none());
    checks.push(no_panic(panics));
    let failures = evidence.shared.take_failures();
    let logs_failures = behavior.logs_failures;
    let (of_failures, tolerated) = judge_failures(&failures, &evidence.faults, logs_failures);
    checks.extend(of_failures);

    // Clients are not blamed for what a broken cluster did to them.
    let cluster_failed = checks.iter().flat_map(|check| &check.violations).any(|found| Reason::of(found).is_none());
    let seen = Seen { history: &history, details: &details, ctx: &evidence.context };
    let of_clients: Judged = clients.judge(&seen, cluster_failed);
    if !scenario.expect.allows_losses() {
        add_replaced_records(&mut checks, &seen);
    }
    checks.extend(of_clients.checks);
    let (of_threads, about_agent) = evidence.shared.threads(|threads| (threads.check(), threads.notes()));
    checks.extend(of_threads);

    let mut requirements = Requirements::default();
    if let Some(cut) = evidence.cut {
        cut.mark(&mut checks);
        requirements.add(RequirementKind::Runs.missing(checker::WORK_LIMIT, &cut.reason()));
    }
    let incomplete = |gap: &String| RequirementKind::Application.missing(checker::COMPLETE_RUN, gap);
    requirements.extend(of_clients.gaps.iter().map(incomplete));
    checks.sort_by(|a, b| a.id.cmp(&b.id));

    // A run without a violation passes only if it did what its scenario is about.
    let mut marks: BTreeMap<String, u64> =
        evidence.shared.view(|view| view.marks.iter().map(|(name, count)| (name.to_string(), *count)).collect());
    marks.extend(of_clients.marks);
    requirements.extend(super::requirements::of_run(scenario, options.workloads.len(), evidence, &checks, &marks));
    let unobservable = requirements.iter().filter_map(|listed| match &listed.status {
        Status::NotChecked { reason, required: false } if is_expected_mark(scenario, &listed.name) => {
            Some(reason.clone())
        }
        _ => None,
    });
    let unobservable: Vec<String> = unobservable.collect();
    requirements.extend(of_clients.requirements);
    requirements
        .extend(evidence.shared.view(|view| super::real_cluster::requirements(scenario, view, &evidence.faults)));

    CheckedRun {
        history,
        checks,
        requirements,
        cluster_failed,
        marks,
        harmed,
        application_impact: of_clients.entries,
        unmeasured: of_clients.uncounted,
        remarks: [of_clients.lines, omissions, tolerated, unobservable].concat(),
        caveats: of_clients.caveats,
        stall: of_clients.stall,
        notes: of_clients.notes.into_iter().chain(about_agent).collect(),
    }
}

/// Fails `lost-write` for acknowledged records that a broker took for retries. The history has only one send for each
/// sequence number, so the checker cannot find these records.
fn add_replaced_records(checks: &mut [CheckResult], seen: &Seen<'_>) {
    let Some(info) = CheckInfo::find("lost-write") else { return };
    let Some(check) = checks.iter_mut().find(|check| check.id == info.id) else { return };
    for entry in seen.replaced_records() {
        check.violate(info.guarantee, vec![entry.sentence], None);
    }
}

fn is_expected_mark(scenario: &Scenario, name: &str) -> bool {
    scenario.expect.marks.iter().any(|mark| mark.0.name() == name)
}

/// Discards the results of the checks that the broker's software turns off, or whose facts are incomplete.
fn clear_unreliable(checks: &mut [CheckResult], evidence: &Evidence) {
    // Without all facts, a finding may be a legal loss that the checker has missed. The quorum has no legal losses.
    let lacks_facts = evidence.shared.unreadable().is_some();
    let is_of_quorum =
        |id: &str| id != "metadata-answers" && (id.starts_with("quorum-") || id.starts_with("metadata-"));
    for check in checks {
        if evidence.shared.behavior().turns_off(&check.id).is_some() || (lacks_facts && !is_of_quorum(&check.id)) {
            *check = CheckResult::new(&check.id);
        }
    }
}

/// A panic in a node is a crash of that node and a violation.
fn no_panic(panics: &[NodePanic]) -> CheckResult {
    let mut check = CheckResult::new("no-panic");
    check.opportunity(1);
    for panic in panics {
        let at = moment(panic.at);
        check.violate(
            "A node does not panic.",
            cite::proof(|| {
                cite::with(|facts| facts.code_location = Some(panic.location.clone()));
                vec![
                    format!(
                        "{} panicked in its process {} at {}: {}",
                        cite::node(panic.name.clone()),
                        panic.incarnation,
                        reports::text::moment(Duration::from_nanos(at.0)),
                        cite::quote(&panic.message)
                    ),
                    format!("at {}", panic.location),
                ]
            }),
            Some(at.0),
        );
    }
    check
}
