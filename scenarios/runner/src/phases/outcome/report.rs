//! Assembles the report of a checked run: its verdict, its timeline, its client impact and the known causes.

use super::checks::CheckedRun;
use super::node_settings;
use crate::cluster::{Behavior, Layout, View, scenery};
use crate::phases::checker_context;
use crate::phases::evidence::Evidence;
use crate::phases::options::Options;
use crate::{fixes, partition_rules, planted_bugs};
use broker_types::CoordinatorKind;
use broker_types::lean::LeanSet;
use checker::{CheckInfo, Reason, Violation};
use checker::{CheckOutcome, CheckResult, Context, History, Isolation, OpKind, Outcome, Read, SimTime};
use reports::impact::Facts;
use reports::impact::{Impact, Kind};
use reports::{CheckLine, ClientResults, Lag, Notes, RunRecord, RunReport};
use scenarios_file::{Scenario, Software};
use std::collections::BTreeMap;
use std::time::Duration;

pub const BUG_OF_TRIAL: &str =
    "This is a bug of trial's broker or checker, and not of the application; please report it.";

/// Fills an empty report with the results of the checks, and with all that a later build needs to show the run.
pub(super) fn assemble(
    report: &mut RunReport,
    scenario: &Scenario,
    options: &Options,
    evidence: Evidence,
    run: CheckedRun,
) {
    let Evidence { shared, context, faults, in_sync, boot_failed, .. } = evidence;
    let software = shared.software();
    let behavior = software.behavior();

    report.marks = run.marks;
    report.violations = run.checks.iter().flat_map(|check| check.violations.clone()).collect();
    let line =
        |check: &CheckResult| CheckLine { turned_off: turned_off(check, scenario, behavior, &context), ..check.into() };
    report.checks = run.checks.iter().map(line).collect();
    if run.cluster_failed {
        let is_intended = scenario.tags.iter().any(|tag| tag == "fails-on-purpose");
        let similar = if behavior.has_planted_bugs { &report.violations[..] } else { &[] };
        report.known = planted_bugs::known(options.bug, is_intended, similar);
    }

    let clients = client_results(&run.history, &context, shared.refusals());
    let traffic = shared.sample().map(|sample| std::mem::take(&mut sample.lock().traffic)).unwrap_or_default();
    let mut view = shared.take_view();
    let mut facts = take_facts(&mut view, scenario);
    let layout = Layout::of(&view, scenario.cluster.node_ids());
    report.run = RunRecord {
        coordinated: view.coordinated(),
        node_errors: view.errors.into_values().collect(),
        events: view.events,
        events_dropped: view.events_dropped,
        observed: view.observed.kept,
        observed_dropped: view.observed.dropped,
        resolution: view.observed.resolution,
        processes: view.processes,
        history: run.history,
        waits: std::mem::take(&mut facts.waits).finish(),
        faults,
        in_sync: in_sync.map(since_start),
        boot_failed,
        clients,
        nodes: context.nodes.clone(),
        context,
        topics: view.names,

        downtimes: shared.mailbox(|mailbox| std::mem::take(&mut mailbox.downtimes)),
        disconnections: shared.mailbox(|mailbox| std::mem::take(&mut mailbox.disconnections)),
        former_min_isr: shared.settings(|settings| std::mem::take(&mut settings.former_min_isr)),
        voters: scenario.cluster.controller_ids().collect(),
        system: match &scenario.cluster.software {
            Software::Described(system) => Some(system.given.clone()),
            Software::BuiltIn { .. } | Software::Apache(_) => None,
        },
        traffic,
        scenery: scenery(scenario),
        ..RunRecord::default()
    };
    report.notes = Notes {
        application: run.remarks.into_iter().chain(without_upgrade(scenario)).collect(),
        caveats: run.caveats,
        requirements: run.requirements,
        slow: run.checks.iter().filter_map(slow).chain(run.stall).collect(),
        waivers: scenario.expect.waive.clone(),
        ..Notes::default()
    };
    let given = &scenario.cluster.given;
    report.notes.requirements.extend(given.requirements.clone());
    given.notes.iter().cloned().chain(run.notes).for_each(|note| report.notes.list(note));
    node_settings::report_differences(report, scenario);
    report.conclude();
    report.signals = view.signals.finish(scenario, report);
    software.add_logs(report);

    let mut impact = Impact::new(&report.run, &facts, &run.harmed, run.application_impact);
    run.unmeasured.into_iter().for_each(|kind| impact.mark_unmeasured(kind));
    impact.retain_fixes(&|entry, fix| fixes::settings(fix, entry, scenario).is_some());
    report.impact = Some(impact);

    if behavior.is_black_box() {
        // What is known about Kafka and our broker says nothing about another one.
        return report.known.clear();
    }

    // These explanations are more specific than a list of similar bugs.
    let of_limit = reports::known_limit(report).map(|limit| format!("The hanging transaction is known. {limit}"));
    let explanation = of_limit.or_else(|| known_without_bug(report, run.cluster_failed));
    let serves_application = behavior.has_planted_bugs && report.run.context.is_from_wire;
    report.notes.is_bug_of_trial =
        serves_application && explanation.is_none() && report.violations.iter().any(is_inside_cluster);
    let explanation = explanation.or_else(|| report.notes.is_bug_of_trial.then(|| BUG_OF_TRIAL.to_owned()));
    if let Some(known) = explanation.filter(|_known| options.bug.is_none()) {
        report.known = known;
    }
    software.name_known_bugs(report, &shared.signs(), &layout);
}

/// Whether no client can have caused the violation. A client library can break a guarantee of the history.
fn is_inside_cluster(violation: &Violation) -> bool {
    let check = CheckInfo::find(&violation.check);
    let is_observed_inside = check.is_some_and(|check| check.evidence != checker::Evidence::BlackBox);
    violation.check == "no-panic" || is_observed_inside && Reason::of(violation).is_none()
}

/// Takes the facts that explain the client impact out of the view, and adds the scenario's settings to them.
fn take_facts(view: &mut View, scenario: &Scenario) -> Facts {
    let mut facts = std::mem::take(&mut view.facts);

    let retentions =
        view.names.iter().filter_map(|(id, name)| Some((*id, partition_rules::retention(scenario, name)?)));
    facts.retention.extend(retentions);
    facts
}

fn slow(check: &CheckResult) -> Option<reports::Slow> {
    let what = if check.id == "commit-progress" { "the commit of a record" } else { "the work of a client" };
    Some(reports::Slow::new(what, check.slowest?))
}

fn without_upgrade(scenario: &Scenario) -> Option<String> {
    let has_steps = scenario.actions().any(|action| scenarios_file::UPGRADE_ACTIONS.contains(&action.word()));
    let sentence =
        "No version was changed: without --kafka and --upgrade-to, an upgrade or a rollback is only a restart.";
    (has_steps && !scenario.cluster.software.has_upgrade()).then(|| sentence.to_owned())
}

/// Why a failure needs no bug of the broker.
fn known_without_bug(report: &RunReport, cluster_failed: bool) -> Option<String> {
    if let Some(rule) = reports::documented_rule(report) {
        return Some(rule);
    }
    let is_stuck = report
        .violations
        .iter()
        .all(|one| reports::is_general(&one.check) && one.check != "no-panic" && reports::group_of(one).is_none());
    (cluster_failed && is_stuck && report.impact().worst(Kind::FullDisks).is_some())
        .then(|| "No bug: a cluster stops working when its disks are full.".to_owned())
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
    let (committed, aborted) = reports::impact::ended_without_answer(history);
    let mut results = ClientResults { committed, aborted, ..ClientResults::default() };
    // Records that were made from others.
    let mut copies = LeanSet::new();
    // The places of the runner's probes. Neither they nor their copies are records of the clients.
    let mut probes = LeanSet::new();
    for op in &history.ops {
        let outcomes = match &op.kind {
            OpKind::Send(send) if context.is_probe(op.session) => {
                probes.extend(send.offset.map(|offset| (send.partition, offset)));
                continue;
            }
            OpKind::Send(send) if send.source.as_deref().is_some_and(|source| probes.contains(source)) => continue,
            OpKind::EndTransaction(_) if context.is_probe(op.session) => continue,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_of_a_node_is_inside_the_cluster_but_a_duplicate_may_be_the_clients() {
        let is_inside = |id| {
            let mut check = CheckResult::new(id);
            check.violate("", vec![String::new()], None);
            is_inside_cluster(&check.violations[0])
        };
        assert_eq!(["no-panic", "isr-shrink", "duplicate"].map(is_inside), [true, true, false]);
    }

    #[test]
    fn without_a_limit_on_delays_the_timeouts_of_used_coordinators_are_off() {
        let scenario = scenarios_file::find("group-random-faults").unwrap().scenario;
        let broker: &dyn crate::cluster::NodeSoftware = &crate::cluster::OwnBroker::new(false);
        let is_off =
            |id| turned_off(&CheckResult::new(id), &scenario, broker.behavior(), &Context::default()).is_some();
        assert_eq!(["session-timeout", "rebalance-timeout", "transaction-timeout"].map(is_off), [true, true, false]);
    }
}
