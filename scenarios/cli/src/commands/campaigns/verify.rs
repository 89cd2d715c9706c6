//! `trial verify`.

use super::explore::execute::{Execution, signal_code};
use super::explore::keep::Keeper;
use super::explore::{jobs_for, publish};
use super::signals::signals;
use crate::arguments::{BrokerArgs, Common, Format, VerifyArgs};
use crate::commands::{NOTHING_SELECTED, TRY_AGAIN};
use crate::inputs::corpus;
use crate::inputs::selection::selected_bug;
use reports::text::counted;
use reports::verify::Verification;
use scenarios_apache::Apache;
use scenarios_campaign::baseline::Gate;
use scenarios_campaign::engine::shard::Header;
use scenarios_campaign::engine::{
    Executor, Identity, Named, Plan, Record, Repeated, Source, Summary, Witness, seed_of,
};
use scenarios_campaign::sources::verify::{Index, Parts, Set, outcomes_folder};
use scenarios_file::Software;
use scenarios_spec::{ClientSpec, RunSpec};
use serde_json::Value;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

/// Without `--time`, shrinking gets as much as with this.
const USUAL_TIME: Duration = Duration::from_secs(300);

/// All that is decided before the first run.
struct Call {
    set: Arc<Set>,
    plan: Arc<Plan>,
    identity: Identity,
    gate: Gate,
    /// The version or folder whose index the runs fill.
    indexed: Option<String>,
}

fn try_again(error: io::Error) -> ExitCode {
    eprintln!("trial: {error}");
    ExitCode::from(TRY_AGAIN)
}

/// Needs no warm JVM, which takes a minute.
fn is_unchanged(args: &VerifyArgs) -> bool {
    let tuning = &args.broker.tuning;
    let is_compared = args.gate.baseline.is_some() && args.gate.baseline == tuning.changes_since;
    if !is_compared || tuning.upgrade_to.is_some() {
        return false;
    }
    let kafka = args.broker.kafka.as_ref().and_then(|given| Apache::find(given, &tuning.clone().into()).ok());
    kafka.is_some_and(|kafka| kafka.agent.as_ref().is_some_and(|agent| agent.is_unchanged))
}

fn choose(args: &VerifyArgs, software: &Software, index: Index) -> Result<Set, ExitCode> {
    let mut set = Set::new(software, index, args.campaign, selected_bug(args.bug.as_deref())?);
    if set.needed() == 0 {
        eprintln!("trial: this broker can run none of the scenarios");
        return Err(ExitCode::from(NOTHING_SELECTED));
    }
    if args.gate.is_given() {
        set.run_to_end();
    }
    if let Some(dir) = &args.corpus {
        let scenarios = vec![Named::swarm().on(software)];
        let plan = Plan { scenarios, campaign: seed_of(args.campaign, 0), ..set.plan() };
        set.search = Some(corpus::search(&plan, Some(dir), args.out.as_deref())?);
    }
    Ok(set)
}

fn prepare(args: &VerifyArgs) -> Result<Call, ExitCode> {
    let is_unchanged = is_unchanged(args);
    let mut broker = BrokerArgs { cold_jvm: args.broker.cold_jvm || is_unchanged, ..args.broker.clone() };
    // Shards must agree on their runs, so none may use what its machine has recorded.
    let has_index = args.shard.is_none() && !is_unchanged && broker.tuning.upgrade_to.is_none();
    let indexed = if has_index { args.gate.baseline.clone().or(broker.kafka.clone()) } else { None };
    broker.tuning.record_branches |=
        args.gate.baseline.is_some() && indexed.as_deref().is_some_and(Index::is_missing_for);

    let software = crate::inputs::settings::software(&broker)?;
    let build = scenarios_program::version::build().map_err(try_again)?;
    let mut gate = crate::inputs::known_failures::read(&args.gate, &broker)?;
    gate.cache = gate.baseline.as_ref().and_then(|baseline| outcomes_folder(&build, baseline));
    let mut set = choose(args, &software, indexed.as_deref().map(Index::cached).unwrap_or_default())?;
    if let Some(baseline) = gate.baseline.as_ref().filter(|_baseline| args.gate.baseline == broker.tuning.changes_since)
    {
        set.watch_removed_conditions(baseline);
    }

    let mut plan = set.plan();
    plan.jobs = jobs_for(args.jobs, plan.scenarios.iter().map(|named| &named.scenario));
    plan.shard = args.shard.unwrap_or(plan.shard);
    if is_unchanged {
        plan.runs = Some(0);
    } else if args.limit().is_some() {
        plan.runs = None;
    }

    let tested = software.apache.iter().map(|_| format!(", for Apache Kafka {}", software.identity()));
    let baseline = gate.baseline.iter().map(|baseline| format!(", against {}", baseline.identity()));
    let mut demands = set.demands();
    demands.build = [build].into_iter().chain(tested).chain(baseline).collect();
    demands.needs_all_changes = args.all_changes;
    demands.is_unchanged = is_unchanged;
    let identity = Identity { demands: Some(demands), ..plan.identity() };
    let indexed = if broker.tuning.record_branches { indexed } else { None };
    Ok(Call { set: set.into(), plan: plan.into(), identity, gate, indexed })
}

/// Ends at the first new failure. A shard is continued where its file ends.
fn run(
    call: &Call,
    parts: &mut Parts,
    args: &VerifyArgs,
    received: &AtomicUsize,
    common: &Common,
) -> Result<Summary, ExitCode> {
    let dir = publish::folder(args.out.as_deref(), common).map(ToOwned::to_owned);
    let executor = Executor::new(call.set.clone(), Repeated::Some, args.failures.hang_after, dir);
    let mut execution = Execution::new(&call.plan, executor.with_gate(call.gate.clone()));
    execution.out.clone_from(&args.out);
    execution.has_enough = |summary| Parts::has_failed(summary.exit_code());

    let mut summary = Summary::default();
    let mut writer = None;
    if let Some(dir) = args.shard.and(args.out.as_ref()) {
        let arguments = format!("{} {:?}", call.gate.identity(), call.identity.demands);
        let mut header = Header::of(&call.plan, &arguments).map_err(try_again)?;
        header.plan = call.identity.clone();
        let earlier = |record: Record| {
            if execution.finished.insert(record.k) {
                summary.add(&record);
                parts.add(&record);
            }
        };
        writer = Some(super::shards::open(dir, &header, &ClientSpec::Workloads, (&args.ci, common), earlier)?);
    }

    if !common.quiet && call.plan.runs != Some(0) {
        let runs = counted(call.set.needed(), "run");
        eprintln!("campaign {:016x} · a pass needs {runs}, {} at a time", args.campaign, call.plan.jobs);
    }
    let store = |record: &Record| {
        parts.add(record);
        writer.as_mut().map_or(Ok(()), |writer| writer.add(record))
    };
    execution.run(args.limit(), received, common, &mut summary, store).map_err(try_again)?;
    if let (Some(writer), None) = (writer, signal_code(received)) {
        writer.finish().map_err(try_again)?;
    }
    Ok(summary)
}

pub(crate) fn verify(args: &VerifyArgs, common: &Common) -> Result<ExitCode, ExitCode> {
    let call = prepare(args)?;
    let dir = publish::folder(args.out.as_deref(), common);
    if let Some(dir) = dir {
        std::fs::create_dir_all(dir)
            .map_err(|error| crate::commands::refuse(&format!("{}: {error}", dir.display())))?;
    }

    let received = signals();
    let mut parts = Parts::new(call.identity.demands.clone().unwrap_or_default());
    let leaks = sim::determinism::canaries().into_iter().filter(|canary| !canary.ok);
    parts.leaks = leaks.map(|canary| format!("Not deterministic: {}: {}", canary.name, canary.detail)).collect();
    let summary =
        if parts.leaks.is_empty() { run(&call, &mut parts, args, &received, common)? } else { Summary::default() };
    let signal = signal_code(&received);
    match call.indexed.as_ref().map(|baseline| call.set.save_index(baseline)) {
        Some(Ok(file)) => eprintln!("note: {} has the branches that these runs have reached", file.display()),
        Some(Err(error)) => eprintln!("note: the branches that these runs have reached cannot be kept: {error}"),
        None => {}
    }

    let keeper = dir.map(|dir| Keeper {
        dir,
        jobs: call.plan.jobs,
        // On Apache Kafka, a few candidates cost as much as the verdict.
        shrink: !args.failures.no_shrink && (args.broker.kafka.is_none() || args.limit().is_some()),
        time: args.limit().or(Some(USUAL_TIME)),
        quiet: common.quiet,
        received: &received,
    });
    let spec_of = |witness: &Witness| RunSpec { seed: witness.seed, ..call.set.spec(witness.k) };
    let folders = keeper.map(|keeper| keeper.keep(&summary, spec_of)).unwrap_or_default();
    let mut campaign = summary.report(&folders, signal.is_some());
    corpus::report(call.set.search.as_ref().map_or(Ok(None), |search| search.finish()), &mut campaign);

    let verification = parts.verdict(&call.identity, &summary, campaign);
    print(&verification, summary.json_of(&call.identity, &folders, signal.is_some()), dir, common);
    Ok(ExitCode::from(signal.unwrap_or(verification.campaign.exit_code())))
}

/// `campaign` has the runs of all parts. The page goes into `dir`.
pub(crate) fn print(verification: &Verification, mut campaign: Value, dir: Option<&Path>, common: &Common) {
    match common.format {
        Format::Json => {
            // The scenarios do not take turns, so only their names show what has run.
            let names = campaign["scenarios"].as_array().into_iter().flatten().filter_map(Value::as_str);
            let missing = names.filter(|name| !verification.campaign.scenarios.contains_key(*name));
            campaign["scenarios_without_run"] =
                missing.filter(|name| *name != scenarios_campaign::sources::swarm::NAME).collect();
            outln!("{:#}", verification.json(&campaign));
        }
        Format::Junit | Format::Github => {
            let mut report = verification.campaign.clone();
            report.remarks.extend(verification.changes.as_ref().map(|changes| changes.sentence("The runs")));
            publish::print(&report, Value::Null, common.format);
        }
        _ if common.quiet => outln!("{}", verification.headline()),
        _ => out!("{}", verification.text()),
    }
    if let Some(dir) = dir {
        publish::save_page(dir, "verify", &verification.page(), common);
    }
}
