//! Runs the checks of the history, and fills a report with the verdict and the timeline.

use crate::cluster::{Behavior, Layout, derived, scenery};
use crate::history::moment;
use crate::history::wire::Details;
use crate::phases::clients::{Clients, Judged, Seen};
use crate::phases::evidence::Evidence;
use crate::phases::options::Options;
use crate::phases::{checker_context, judge_failures};
use crate::planted_bugs;
use broker_types::CoordinatorKind;
use broker_types::lean::LeanSet;
use checker::cite;
use checker::{
    CheckOutcome, CheckResult, Context, History, Isolation, OpKind, Outcome, Progress, Read, RequirementKind,
    Requirements, SimTime,
};
use reports::account::{Account, Kind};
use reports::{CheckLine, ClientResults, Lag, RunReport, Timeline};
use scenarios_file::{EventKind, Scenario, Workload};
use sim::NodePanic;
use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) fn judge(
    report: &mut RunReport,
    scenario: &Scenario,
    options: &Options,
    clients: &dyn Clients,
    mut evidence: Evidence,
    panics: &[NodePanic],
) {
    let (history, details, remarks) =
        history(&mut evidence, moment(sim::SimTime::from_millis(report.simulated_ms + 1)));
    if let Some(file) = &options.history {
        let folder = file.parent().map_or(Ok(()), std::fs::create_dir_all);
        let write = |()| checker::write_recording_to(&evidence.context, &history, &mut std::fs::File::create(file)?);
        if let Err(error) = folder.and_then(write) {
            eprintln!("trial: {}: {error}", file.display());
        }
    }

    let software = evidence.shared.software().clone();
    let behavior = software.behavior();
    let mut checks = evidence.checks;
    let (of_history, harmed) = checker::check_history_and_count(&history, &evidence.context);
    checks.extend(of_history);
    for check in checks.iter_mut().filter(|check| behavior.turns_off(&check.id).is_some()) {
        *check = CheckResult::new(&check.id);
    }
    // Without all facts, a finding may be a legal loss that the judge has missed. The quorum has no legal losses.
    if evidence.shared.unreadable().is_some() {
        let is_of_quorum =
            |id: &str| id != "metadata-answers" && (id.starts_with("quorum-") || id.starts_with("metadata-"));
        checks
            .iter_mut()
            .filter(|check| !is_of_quorum(&check.id))
            .for_each(|check| *check = CheckResult::new(&check.id));
    }
    checks.push(no_panic(panics));
    let failures = evidence.shared.take_failures();
    let (of_failures, tolerated) = judge_failures(&failures, &evidence.faults, behavior.logs_failures);
    checks.extend(of_failures);

    // Clients are not blamed for what a broken cluster did to them.
    let cluster_failed = checks.iter().any(|check| check.outcome == CheckOutcome::Violation);
    let seen = Seen { history: &history, details: &details, ctx: &evidence.context };
    let judged = clients.judge(&seen, cluster_failed);
    let Judged { lines, caveats, entries, marks, assumptions: mut assumed, .. } = judged;
    checks.extend(judged.checks);
    let (of_threads, about_agent) = evidence.shared.threads(|threads| (threads.check(), threads.assumptions()));
    assumed.extend(about_agent);
    checks.extend(of_threads);
    let mut requirements = Requirements::default();
    if let Some(cut) = evidence.cut {
        cut.mark(&mut checks);
        requirements.add(RequirementKind::Runs.missing(checker::WORK_LIMIT, &cut.reason()));
    }
    requirements.extend(judged.gaps.iter().map(|gap| RequirementKind::Application.missing(checker::COMPLETE_RUN, gap)));
    checks.sort_by(|a, b| a.id.cmp(&b.id));

    // A run without a violation passes only if it did what its scenario is about.
    let (acked, read) = evidence.recorder.counts();
    report.marks =
        evidence.shared.view(|view| view.marks.iter().map(|(name, count)| (name.to_string(), *count)).collect());
    report.marks.extend(marks);
    let missing = scenario.expect.marks.iter().filter(|mark| !report.marks.contains_key(&mark.to_string()));
    let (missing, unseen) = missing.partition::<Vec<&scenarios_file::NamedMark>, _>(|mark| {
        behavior.reports_facts() || derived::is_seen(EventKind::Mark(mark.0))
    });
    let unseen = unseen
        .iter()
        .map(|mark| format!("No file or message shows whether the run reached the coverage point {mark}."));
    let has = |kind: fn(&Workload) -> bool| scenario.workloads.iter().any(kind);
    let progress = Progress {
        acked,
        read,
        // A custom workload may only produce or only consume.
        produces: has(|workload| matches!(workload, Workload::Produce(_)) || workload.transactional().is_some())
            || (!options.workloads.is_empty() && read == 0),
        consumes: has(|workload| matches!(workload, Workload::Consume(_)) || workload.transactional().is_some()),
        stuck: evidence.stuck,
        missing_marks: missing.iter().map(ToString::to_string).collect(),
        faults_without_effect: evidence.without_effect,
    };
    requirements.extend(progress.requirements());
    requirements.extend(achieved(scenario, &report.marks, &evidence.faults, &progress));
    requirements.extend(judged.requirements);

    report.violations = checks.iter().flat_map(|check| check.violations.clone()).collect();
    report.checks = checks
        .iter()
        .map(|check| CheckLine { turned_off: turned_off(check, scenario, behavior, &evidence.context), ..check.into() })
        .collect();
    if cluster_failed {
        let is_intended = scenario.tags.iter().any(|tag| tag == "fails-on-purpose");
        let similar = if behavior.has_planted_bugs { &report.violations[..] } else { &[] };
        report.known = planted_bugs::known(options.bug, is_intended, similar);
    }

    // The timeline has all that a later build needs to show the run.
    let clients = client_results(&history, &evidence.context, evidence.shared.refusals());
    let traffic = evidence.shared.sample().map(|sample| std::mem::take(&mut sample.lock().traffic)).unwrap_or_default();
    let mut view = evidence.shared.take_view();
    let mut facts = std::mem::take(&mut view.facts);
    facts.racks = scenery(scenario).racks;
    facts.has_limited_bandwidth = scenario.network.bandwidth.is_some();
    if !evidence.context.is_from_wire {
        facts.request_timeouts = scenario.workloads.iter().filter_map(request_timeout).collect();
        facts.tcp_timeout = Some(crate::phases::boot::world_config(scenario, behavior).network.give_up);
    }
    facts.retention.extend(
        view.names.iter().filter_map(|(id, name)| Some((*id, crate::partition_rules::retention(scenario, name)?))),
    );
    let layout = Layout::of(&view, scenario.cluster.node_ids());
    let of_nodes = tolerated.into_iter().chain(unseen).chain(without_upgrade(scenario)).collect();
    report.timeline = Timeline {
        coordinated: view.coordinated(),
        node_errors: view.errors.into_values().collect(),
        events: view.events,
        events_dropped: view.events_dropped,
        observed: view.observed.kept,
        observed_dropped: view.observed.dropped,
        resolution: view.observed.resolution,
        processes: view.processes,
        history,
        client_delays: facts.clients.take_delays(),
        faults: evidence.faults,
        in_sync: evidence.in_sync.map(since_start),
        boot_failed: evidence.boot_failed,
        clients,
        nodes: evidence.context.nodes.clone(),
        context: evidence.context,
        topics: view.names,
        application: [lines, remarks, of_nodes].concat(),
        caveats,
        met_work: None,
        guests: None,
        downtimes: evidence.shared.mailbox(|mailbox| std::mem::take(&mut mailbox.downtimes)),
        kafka: None,
        former_min_isr: evidence.shared.settings(|settings| std::mem::take(&mut settings.former_min_isr)),
        voters: scenario.cluster.controller_ids().collect(),
        traffic,
        scenery: scenery(scenario),
        remarks: Vec::new(),
        assumptions: Vec::new(),
        requirements,
        gaps: Vec::new(),
        slow: checks.iter().filter_map(slow).collect(),
        last_waits: Vec::new(),
        account: None,
    };
    report.conclude();
    report.signals = view.signals.finish(scenario, report);
    software.add_logs(report);
    let mut account = Account::new(&report.timeline, &facts, &harmed, entries);
    judged.uncounted.into_iter().for_each(|kind| account.mark_unmeasured(kind));
    account.retain_cures(&|entry, cure| crate::fixes::settings(cure, entry, scenario).is_some());
    account.short_timers = super::assumptions::short_timers(scenario, &account);
    for assumption in super::assumptions::of(scenario, &account).into_iter().chain(assumed) {
        report.timeline.assume(assumption);
    }
    report.timeline.account = Some(account);

    // Each of these explanations is more specific than the one before it.
    if let Some(known) = known_without_bug(report).filter(|_| cluster_failed && options.bug.is_none()) {
        report.known = known;
    }
    if let Some(limit) = reports::known_limit(report).filter(|_| options.bug.is_none()) {
        report.known = format!("The hanging transaction is known. {limit}");
    }
    software.name_known_bugs(report, &evidence.shared.signs(), &layout);
    super::limits::judge(report, &scenario.expect.at_most);
}

/// The required faults that had an effect, and the expected marks that were reached. `progress` has the others.
fn achieved(
    scenario: &Scenario,
    marks: &BTreeMap<String, u64>,
    faults: &[reports::FaultLine],
    progress: &Progress,
) -> Requirements {
    let mut all = Requirements::default();
    let required = faults.iter().filter(|fault| fault.required).count() as u64;
    if required > 0 && progress.faults_without_effect.is_empty() && progress.stuck.is_none() {
        all.add(RequirementKind::Fault.held("required-faults", required));
    }
    for mark in scenario.expect.marks.iter().map(ToString::to_string) {
        all.extend(marks.get(&mark).map(|count| RequirementKind::Coverage.held(&mark, *count)));
    }
    all
}

fn slow(check: &CheckResult) -> Option<reports::Slow> {
    let what = if check.id == "commit-progress" { "the commit of a record" } else { "the work of a client" };
    Some(reports::Slow::new(what, check.slowest?))
}

fn request_timeout(workload: &Workload) -> Option<Duration> {
    let given = match workload {
        Workload::Produce(clients) => clients.request_timeout,
        Workload::Consume(clients) => clients.fetching.request_timeout,
        Workload::Transform(clients) => clients.request_timeout,
        Workload::Transfer(clients) => clients.request_timeout,
        Workload::ListAppend(clients) => clients.request_timeout,
        _ => return None,
    };
    Some(given.map_or(Duration::from_secs(30), |timeout| timeout.0))
}

fn without_upgrade(scenario: &Scenario) -> Option<String> {
    let has_steps = scenario.actions().any(|action| scenarios_file::UPGRADE_ACTIONS.contains(&action.word()));
    let sentence =
        "No version was changed: without --kafka and --upgrade-to, an upgrade or a rollback is only a restart.";
    (has_steps && !scenario.cluster.software.has_upgrade()).then(|| sentence.to_owned())
}

/// Why a failure needs no bug of the broker.
fn known_without_bug(report: &RunReport) -> Option<String> {
    if let Some(rule) = reports::documented_rule(report) {
        return Some(format!("Yes, {rule}"));
    }
    let is_stuck = report
        .violations
        .iter()
        .all(|one| reports::is_general(&one.check) && one.check != "no-panic" && reports::group_of(one).is_none());
    (is_stuck && report.account().worst(Kind::FullDisks).is_some())
        .then(|| "Yes, a cluster stops working when its disks are full.".to_owned())
}

/// Takes the history that is judged, and names its sessions. Also returns what that history lacks.
fn history(evidence: &mut Evidence, end: SimTime) -> (History, Details, Vec<String>) {
    let Some(mut wire) = evidence.recorder.wire(std::mem::take) else {
        let history = evidence.recorder.take();
        evidence.context.sessions = evidence.recorder.names(&history);
        return (history, Details::default(), Vec::new());
    };
    let hosts = evidence.shared.mailbox(|mailbox| match &mailbox.instances[..] {
        [only] if only.service.is_none() => Vec::new(),
        all => all.iter().map(|instance| instance.name.clone()).collect(),
    });
    evidence.context.outside_members = wire.take_members(&hosts);

    let finished =
        evidence.shared.view(|view| wire.finish(&view.names, |id| view.topic_id(&view.names[&id]) == Some(id), end));
    (evidence.context.sessions, evidence.context.is_from_wire) = (finished.sessions, true);
    let remark = |name| format!("What clients saw of {name} is not checked, because several topics had that name.");
    (finished.history, finished.details, finished.ambiguous.into_iter().map(remark).collect())
}

/// Why a check could not fail in this run; `None` if it was on.
fn turned_off(check: &CheckResult, scenario: &Scenario, behavior: &Behavior, context: &Context) -> Option<String> {
    if check.outcome != CheckOutcome::Vacuous {
        return None;
    }
    if let Some(why) = behavior.turns_off(&check.id) {
        return Some(why);
    }

    let needs_cleanup = || context.partitions.values().any(|rules| checker_context::is_awaited(rules.cleanup));
    let uses = |kind| checker_context::coordinators(scenario).any(|used| used == kind);
    let times_a_coordinator = match check.id.as_str() {
        "session-timeout" | "rebalance-timeout" => uses(CoordinatorKind::Group),
        "transaction-timeout" => uses(CoordinatorKind::Transaction),
        _ => false,
    };
    let needs_patience = times_a_coordinator
        || matches!(check.id.as_str(), "commit-progress" | "answer-in-time")
        || checker::RECOVERY_CHECKS.contains(&check.id.as_str());
    let why = match check.id.as_str() {
        id if context.is_from_wire && checker::NOT_ON_THE_WIRE.contains(&id) => "requests and responses do not show it",
        "client-progress" if context.is_from_wire => "requests and responses do not show it",
        "client-progress" if let Err(why) = crate::phases::waiting::client_deadlines::limits(scenario) => why,
        "isolation-bound" if !context.requires(checker::Rule::ReplicaChangesAtOnce) => {
            "log-answers and last-stable-offset take its place"
        }
        _ if needs_patience && context.patience.is_none() => "this network can delay messages for too long",
        "prompt-answer" | "fetch-progress" | "calm-cluster" | "expiry-progress" if context.pace.is_none() => {
            "this network always loses or throttles packets"
        }
        "calm-cluster" if context.pace.is_some_and(|pace| !pace.has_slack) => {
            "the timeouts of nodes are too tight for this network and disk"
        }
        _ if times_a_coordinator && context.coordinator_timers.is_none() => {
            "the timeouts of the coordinators are unknown"
        }
        "cleanup-progress" if needs_cleanup() && checker_context::time_for_cleanup(scenario).is_none() => {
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
    let (committed, aborted) = reports::accounting::ended_without_answer(history);
    let mut results = ClientResults { committed, aborted, ..ClientResults::default() };
    // Records that were made from others.
    let mut copies = LeanSet::new();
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
            cite::proof(|| {
                cite::with(|facts| facts.code_location = Some(panic.location.clone()));
                vec![
                    format!(
                        "{} panicked in its process {} at {}: {}",
                        cite::node(panic.name.clone()),
                        panic.incarnation,
                        reports::text::moment(since_start(at)),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_limit_on_delays_the_timeouts_of_used_coordinators_are_off() {
        let scenario = scenarios_file::find("group-random-faults").unwrap().scenario;
        let broker: &dyn crate::cluster::NodeSoftware = &crate::cluster::OwnBroker::new(false);
        let is_off =
            |id| turned_off(&CheckResult::new(id), &scenario, broker.behavior(), &Context::default()).is_some();
        assert_eq!(["session-timeout", "rebalance-timeout", "transaction-timeout"].map(is_off), [true, true, false]);
    }
}
