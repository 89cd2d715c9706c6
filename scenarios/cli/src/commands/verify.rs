//! `trial verify`: four campaigns, one verdict.

use super::explore::execute::{Execution, signal_code};
use super::explore::keep::Keeper;
use super::explore::{jobs_for, publish, runnable, select};
use super::selection::selected_bug;
use super::signals::signals;
use super::{INCONCLUSIVE, NOT_DETERMINISTIC, NOTHING_SELECTED, TRY_AGAIN, USAGE, VIOLATED, corpus};
use crate::cli::{Common, Format, VerifyArgs};
use broker_types::lean::LeanMap;
use checker::CHECKS;
use reports::text::counted;
use reports::verify::{PartReport, Verification};
use scenarios_file::{Scenario, Software};
use scenarios_runner::bench::real_time;
use scenarios_runner::run::{has_short_end, requests_of};
use scenarios_search::corpus::Search;
use scenarios_search::explore::gate::Gate;
use scenarios_search::explore::{
    Executor, Named, Plan, Record, Repeated, Scenarios, Source, Summary, Witness, seed_of,
};
use scenarios_search::swarm;
use scenarios_spec::ClientSpec;
use std::io::Write;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

const DETERMINISM: &str = "determinism";
const REGRESSIONS: &str = "regressions";
/// The fewest runs that must be equal in two processes.
const COMPARED_RUNS: u64 = 10;
/// The fewest runs of the swarm. They find a failure of one run in a hundred with a probability of 95 %.
const SWARM_RUNS: u64 = 300;

/// The fewest runs of the four parts on Apache Kafka, where a run takes seconds. The draws find a failure of one run in ten with a
/// probability of 95 %.
const APACHE_RUNS: [u64; 4] = [3, 5, 15, 30];
/// There, a written scenario is left out if it has more records and operations, or if its nodes run for more seconds together.
const APACHE_REQUESTS: u128 = 2500;
const APACHE_NODE_SECONDS: u64 = 250;

struct Part {
    name: &'static str,
    scenarios: Vec<Named>,
    /// Its share of the time. If an earlier part takes too long, the others share the rest in the same proportions.
    percent: u32,
    /// Fewer runs are too little evidence.
    needed: u64,
}

/// `scenarios`: the catalog, and the swarm.
fn parts(scenarios: &[Named]) -> Vec<Part> {
    let entries = scenarios_file::list_catalog();
    let is_regression =
        |one: &Named| entries.iter().any(|entry| entry.name == one.named && entry.path.contains("/regressions/"));
    let written = || scenarios.iter().filter(|one| !one.is_swarm()).cloned();
    let (regressions, catalog): (Vec<_>, Vec<_>) = written().partition(is_regression);
    let swarm = scenarios.iter().find(|one| one.is_swarm()).cloned().unwrap_or_else(Named::swarm);
    let mixed = written().flat_map(|one| [one, swarm.clone()]).collect();
    let is_apache = swarm.scenario.cluster.software.apache.is_some();
    let mut parts = vec![
        Part { name: DETERMINISM, percent: 5, needed: COMPARED_RUNS, scenarios: mixed },
        Part { name: REGRESSIONS, percent: 10, needed: regressions.len() as u64, scenarios: regressions },
        Part { name: "catalog", percent: 30, needed: catalog.len() as u64, scenarios: catalog },
        Part { name: "swarm", percent: 55, needed: SWARM_RUNS, scenarios: vec![swarm] },
    ];

    for (part, runs) in parts.iter_mut().zip(APACHE_RUNS).filter(|_| is_apache) {
        part.needed = part.needed.min(runs);
    }
    parts.retain(|part| !part.scenarios.is_empty());
    parts
}

/// Removes the scenarios that would each take minutes on Apache Kafka, and returns a sentence about them.
fn leave_out_large(scenarios: &mut Vec<Named>, software: &Software) -> Option<String> {
    let is_small = |one: &Scenario| {
        let node_seconds = one.cluster.node_ids().count() as u64 * one.run.duration.0.as_secs();
        requests_of(one) <= APACHE_REQUESTS && node_seconds <= APACHE_NODE_SECONDS && has_short_end(one)
    };
    let applies = software.apache.is_some() && !software.has_upgrade();
    let large = scenarios.extract_if(.., |one| applies && !one.is_swarm() && !is_small(&one.scenario)).count() as u64;
    (large > 0).then(|| {
        format!(
            "Left out, because they take long on Apache Kafka: {}. `explore` runs them.",
            counted(large, "scenario")
        )
    })
}

pub(super) fn verify(args: &VerifyArgs, common: &Common) -> Result<ExitCode, ExitCode> {
    let bug = selected_bug(args.bug.as_deref())?;
    let mut scenarios = select(&[], common)?;
    scenarios.push(Named::swarm());
    let software = super::settings::software(&args.broker)?;
    let gate = super::gate::read(&args.gate, &args.broker)?;
    let mut scenarios = runnable(scenarios, &software, &|_| false)?;
    let left_out = leave_out_large(&mut scenarios, &software);
    let plan = Plan {
        seed: None,
        needs_each: false,
        crash_points: Vec::new(),
        jobs: jobs_for(args.jobs, scenarios.iter().map(|one| &one.scenario)),
        scenarios,
        campaign: args.campaign,
        runs: None,
        shard: (0, 1),
        bug,
        compare: true,
        settings: Vec::new(),
    };
    let dir = publish::folder(args.out.as_deref(), common);
    if let Some(dir) = dir
        && let Err(error) = std::fs::create_dir_all(dir)
    {
        eprintln!("trial: {}: {error}", dir.display());
        return Err(ExitCode::from(USAGE));
    }
    let try_again = |error: std::io::Error| {
        eprintln!("trial: {error}");
        ExitCode::from(TRY_AGAIN)
    };
    let (build, received) = (scenarios_program::version::build().map_err(try_again)?, signals());
    let leaks = sim::determinism::canaries().into_iter().filter(|canary| !canary.ok);
    let leaks: Vec<String> =
        leaks.map(|canary| format!("Not deterministic: {}: {}", canary.name, canary.detail)).collect();

    // Apache Kafka is too slow to learn from. It can only run what our broker has found.
    let mut all = parts(&plan.scenarios);
    let of_swarm = plan_of(&plan, all.len() as u64 - 1, all.pop().map(|part| part.scenarios).unwrap_or_default());
    let is_guided = software.apache.is_none() || args.corpus.is_some();
    let search =
        is_guided.then(|| corpus::search(&of_swarm, args.corpus.as_deref(), args.out.as_deref())).transpose()?;
    let (summary, mut parts, needed_time) =
        run(&plan, &gate, search.as_ref(), args, &received, common).map_err(try_again)?;
    let signal = signal_code(&received);
    if !leaks.is_empty() {
        parts[0].verdict = verdict(NOT_DETERMINISTIC);
    }

    let by_name: LeanMap<_, _> = plan.scenarios.iter().map(|one| (&one.scenario.name, one)).collect();
    let keeper = dir.map(|dir| Keeper {
        dir,
        jobs: plan.jobs,
        shrink: !args.failures.no_shrink,
        time: Some(args.time),
        quiet: common.quiet,
        received: &received,
    });
    let spec_of = |witness: &Witness| match &search {
        Some(search) if witness.seed == of_swarm.run(witness.k).1 => search.spec(witness.k),
        _ => by_name[&witness.scenario].spec(witness.seed, bug),
    };
    let folders = keeper.map(|keeper| keeper.keep(&summary, spec_of)).unwrap_or_default();
    let mut campaign = summary.report(&folders, signal.is_some());
    corpus::report(search.filter(|_| args.corpus.is_some()).map_or(Ok(None), |search| search.finish()), &mut campaign);
    campaign.gaps.extend(gaps(&summary, &parts, &software));
    campaign.remarks.extend(left_out.into_iter().chain(software.apache.as_ref().and(idle_checks(&summary, &software))));
    if parts.iter().any(|part| part.runs < part.needed) && !needed_time.is_zero() {
        campaign.gaps.push(format!(
            "At the pace of these runs, a verdict needs --time {}m, or more --jobs.",
            needed_time.as_secs().div_ceil(60)
        ));
    }
    let enough = campaign.gaps.is_empty() && signal.is_none();
    let code = if leaks.is_empty() { exit_code(&summary, enough) } else { NOT_DETERMINISTIC };
    campaign.gaps.extend(leaks);
    let baseline = gate.baseline.iter().map(|baseline| format!(", against {}", baseline.identity()));
    let tested = software.apache.iter().map(|_| format!(", for Apache Kafka {}", software.identity()));
    let build = [build].into_iter().chain(tested).chain(baseline).collect();
    let verification = Verification { verdict: verdict(code), build, parts, campaign };
    match common.format {
        Format::Json => {
            let mut json = summary.json_of(&plan.identity(), &folders, signal.is_some());
            // Each part numbers its own runs, so only the names show what has run.
            let missing = plan.scenarios.iter().filter(|one| !summary.scenarios.contains_key(&one.scenario.name));
            json["scenarios_without_run"] = missing.map(|one| one.named.as_str()).collect();
            outln!("{:#}", verification.json(&json));
        }
        Format::Junit | Format::Github => {
            publish::print(&verification.campaign, &serde_json::Value::Null, common.format);
        }
        _ if common.quiet => outln!("{}", verification.headline()),
        _ => out!("{}", verification.text()),
    }
    if let Some(dir) = dir {
        publish::save_page(dir, "verify", &verification.page(), common);
    }
    Ok(ExitCode::from(signal.unwrap_or(code)))
}

/// With seeds of its own for each part, no run counts twice.
fn plan_of(whole: &Plan, part: u64, scenarios: Vec<Named>) -> Plan {
    Plan {
        scenarios,
        campaign: seed_of(whole.campaign, part),
        crash_points: Vec::new(),
        settings: Vec::new(),
        ..*whole
    }
}

/// Runs the parts one after the other. Returns the sum of all their runs, too, and the `--time` that a verdict needs at their pace.
fn run(
    whole: &Plan,
    gate: &Gate,
    search: Option<&Arc<Search>>,
    args: &VerifyArgs,
    received: &AtomicUsize,
    common: &Common,
) -> std::io::Result<(Summary, Vec<PartReport>, Duration)> {
    let (mut total, mut reports, begun) = (Summary::default(), Vec::new(), real_time());
    let parts = parts(&whole.scenarios);
    let (mut percent_left, mut pace, mut enough) =
        (parts.iter().map(|part| part.percent).sum::<u32>(), Duration::ZERO, Duration::ZERO);
    for (index, Part { name, scenarios, percent, needed }) in (0..).zip(parts) {
        let plan = Arc::new(plan_of(whole, index, scenarios));
        let started = real_time();
        let time = args.time.saturating_sub(started - begun) / percent_left * percent;
        percent_left -= percent;
        if !common.quiet {
            eprintln!("{name} · {} s for at least {}, {} at a time", time.as_secs(), counted(needed, "run"), plan.jobs);
        }

        let source: Arc<dyn Source> = match search.filter(|_| name == swarm::NAME) {
            Some(search) => search.clone(),
            None => Arc::new(Scenarios {
                plan: plan.clone(),
                clients: ClientSpec::Workloads,
                own_seeds: name == REGRESSIONS,
            }),
        };
        let repeated = if name == DETERMINISM { Repeated::All } else { Repeated::Some };
        let dir = publish::folder(args.out.as_deref(), common).map(ToOwned::to_owned);
        let executor = Executor::new(source, repeated, args.failures.hang_after, dir).with_gate(gate.clone());
        let (mut summary, mut execution) = (Summary::default(), Execution::new(&plan, executor));
        execution.out.clone_from(&args.out);
        let store = |record: &Record| {
            total.add(record);
            Ok(())
        };
        execution.run(Some(time), received, common, &mut summary, store)?;
        // Each part numbers its own runs, so the curve is that of the last one, the swarm.
        total.reach = std::mem::take(&mut summary.reach);
        if name == DETERMINISM {
            // This part has too few draws for a share. They count in the total.
            summary.inconclusive.clear();
        }
        pace = (real_time() - started).checked_div(summary.runs as u32).unwrap_or(pace);
        enough = enough.max(pace * needed as u32 * 100 / percent);
        let failed = summary.failures.values().map(|failure| failure.count).sum();
        let verdict = verdict(exit_code(&summary, summary.runs >= needed));
        reports.push(PartReport { name, verdict, runs: summary.runs, needed, failed });
    }
    Ok((total, reports, enough))
}

/// The evidence that a pass needs and that the runs did not give.
fn gaps(summary: &Summary, parts: &[PartReport], software: &Software) -> Vec<String> {
    let mut gaps = Vec::new();
    for PartReport { name, runs, needed, verdict: own, .. } in parts {
        if runs < needed {
            gaps.push(format!("Too few runs in the {name} part: {runs} of {needed}."));
        } else if *own == verdict(INCONCLUSIVE) {
            gaps.push(format!("Too many runs in the {name} part were inconclusive or undecided."));
        }
    }
    // The few runs on Apache Kafka cannot reach each check, so the report only names the others.
    gaps.extend(idle_checks(summary, software).filter(|_| software.apache.is_none()));
    gaps
}

fn idle_checks(summary: &Summary, software: &Software) -> Option<String> {
    let software = scenarios_spec::node_software(software, None, Default::default());
    let judged = CHECKS.iter().map(|check| check.id).filter(|id| software.behavior().turns_off(id).is_none());
    let idle: Vec<&str> = judged.filter(|id| !summary.cases.contains_key(*id)).collect();
    let names = if idle.len() <= 10 { format!(": {}", idle.join(", ")) } else { String::new() };
    (!idle.is_empty()).then(|| format!("{} had no case to check{names}.", counted(idle.len() as u64, "guarantee")))
}

/// A failure needs no minimum of evidence, but a pass does.
fn exit_code(summary: &Summary, enough: bool) -> u8 {
    match summary.exit_code() {
        0 if enough => 0,
        0 | NOTHING_SELECTED => INCONCLUSIVE,
        code => code,
    }
}

fn verdict(code: u8) -> &'static str {
    match code {
        0 => "pass",
        VIOLATED => "violation",
        INCONCLUSIVE => "inconclusive",
        NOT_DETERMINISTIC => "non-deterministic",
        _ => "crash",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_needs_enough_runs_and_a_case_for_each_guarantee() {
        let cases = CHECKS.iter().map(|check| (check.id.to_owned(), 1)).collect();
        let mut summary = Summary { runs: 300, cases, ..Summary::default() };
        let code = |summary: &Summary, runs, verdict| {
            let part = PartReport { name: "swarm", verdict, runs, needed: 300, failed: 0 };
            exit_code(summary, gaps(summary, &[part], &Software::default()).is_empty())
        };
        assert_eq!(code(&summary, 300, "pass"), 0);
        assert_eq!(code(&summary, 299, "pass"), 11);
        assert_eq!(code(&summary, 300, "inconclusive"), 11);
        summary.cases.remove("lost-write");
        assert_eq!(gaps(&summary, &[], &Software::default()), ["1 guarantee had no case to check: lost-write."]);
        summary.cases.remove("log-answers");
        let derived = Software { is_derived: true, ..Software::default() };
        assert_eq!(gaps(&summary, &[], &derived), ["1 guarantee had no case to check: lost-write."]);
        summary.violations = 1;
        assert_eq!(code(&summary, 1, "violation"), 10);
    }
}
