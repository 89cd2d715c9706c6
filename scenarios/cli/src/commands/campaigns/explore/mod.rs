//! `trial explore`.

pub(crate) mod execute;
pub(crate) mod keep;
pub(crate) mod publish;
mod selection;
mod status;

pub(crate) use selection::select;

use super::signals::signals;
use crate::arguments::{Common, ExploreArgs};
use crate::commands::{NOTHING_SELECTED, TRY_AGAIN, USAGE};
use crate::inputs::corpus;
use crate::inputs::selection::selected_bug;
use execute::{Execution, signal_code};
use keep::Keeper;
use reports::text::counted;
use scenarios_apache::{MAX_NODES, NODE_BYTES};
use scenarios_application::simulated::Application;
use scenarios_campaign::engine::shard::{Header, Writer};
use scenarios_campaign::engine::{Executor, Named, Plan, Record, Repeated, Scenarios, Source, Summary};
use scenarios_campaign::sources::corpus::Search;
use scenarios_campaign::sources::crash_points;
use scenarios_file::Scenario;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

/// The default number of runs for each scenario.
const RUNS_EACH: u64 = 10;
/// The default number of runs of the swarm.
const SWARM_RUNS: u64 = 300;

pub(crate) fn explore(args: &ExploreArgs, common: &Common) -> Result<ExitCode, ExitCode> {
    let application = crate::inputs::simulated_application::optional(&args.guests)?.map(Arc::new);
    let mut plan = plan(args, application.as_deref(), common)?;
    let search = args.corpus.as_deref().map(|dir| corpus::search(&plan, Some(dir), args.out.as_deref())).transpose()?;
    if (args.seeds, args.time) == (None, None) {
        plan.runs = search.as_deref().and_then(Search::round).or(plan.runs);
    }
    let plan = Arc::new(plan);
    let source: Arc<dyn Source> = match &search {
        Some(search) => search.clone(),
        None => Arc::new(Scenarios { plan: plan.clone(), clients: application.clone().into(), own_seeds: false }),
    };

    let received = signals();
    let (summary, ended_early) =
        run((&plan, &source, search.as_deref()), application.as_ref(), args, &received, common)?;

    let dir = publish::folder(args.out.as_deref(), common);
    let keeper = dir.map(|dir| Keeper {
        dir,
        jobs: plan.jobs,
        shrink: !args.failures.no_shrink,
        time: args.time,
        quiet: common.quiet,
        received: &received,
    });
    let folders =
        keeper.as_ref().map(|keeper| keeper.keep(&summary, |witness| source.spec(witness.k))).unwrap_or_default();
    let mut report = summary.report_of(&plan.identity(), &folders, ended_early.is_some());
    keeper.iter().for_each(|keeper| keeper.keep_worst(&mut report, &*source));
    if ended_early.is_none() {
        report.require(summary.missing_runs(&plan.identity(), args.time.is_some()));
    }
    let unsaved = corpus::report(search.map_or(Ok(None), |search| search.finish()), &mut report);

    publish::print(&report, summary.json_of(&plan.identity(), &folders, ended_early.is_some()), common.format);
    if let Some(dir) = dir {
        // Shards can share the folder of `--out`.
        let title = match plan.shard {
            (shard, of @ 2..) if args.out.is_some() => format!("shard {shard} of {of}"),
            _ => format!("campaign {:016x}", plan.campaign),
        };
        publish::save_page(dir, &title, &reports::campaign_page(&publish::title(&plan.identity()), &report), common);
    }
    Ok(ended_early.map_or_else(|| publish::exit_code(&report, unsaved), ExitCode::from))
}

fn plan(args: &ExploreArgs, application: Option<&Application>, common: &Common) -> Result<Plan, ExitCode> {
    let bug = selected_bug(args.bug.as_deref())?;
    let mut scenarios = selection::select_with_settings(args, application, common)?;
    if args.gate.is_given() {
        scenarios.iter_mut().for_each(Named::run_to_end);
    }
    let settings: Vec<_> = args
        .compare
        .iter()
        .flat_map(|(key, values)| values.iter().map(move |value| format!("{key}={value}")))
        .collect();
    let runs = match (args.seeds, args.time) {
        (None, None) => Some(scenarios.iter().map(|one| if one.is_swarm() { SWARM_RUNS } else { RUNS_EACH }).sum()),
        (seeds, _) => seeds.map(|seeds| seeds.saturating_mul(settings.len().max(1) as u64)),
    };
    let shard = args.shard.unwrap_or((0, 1));
    let jobs = jobs_for(args.jobs, scenarios.iter().map(|one| &one.scenario));
    // A few runs over the catalog, or over one of its folders, are a sample.
    let needs_each =
        args.scenarios.iter().any(|name| Path::new(name).is_dir() || scenarios.iter().any(|one| one.named == *name));
    let mut plan = Plan {
        scenarios,
        campaign: args.campaign,
        runs,
        shard,
        jobs,
        bug,
        compare: true,
        settings,
        seed: None,
        needs_each,
        crash_points: Vec::new(),
    };
    if args.crash_points {
        aim_at_crash_points(&mut plan, args, application.is_some(), common)
            .map_err(|why| crate::commands::refuse(&why))?;
    }
    if plan.own_runs() == Some(0) || args.time.is_some_and(|time| time.is_zero()) {
        eprintln!("trial: nothing to run: this shard has no runs");
        return Err(ExitCode::from(NOTHING_SELECTED));
    }
    Ok(plan)
}

/// Gives the plan one run for each crash point of its scenario.
fn aim_at_crash_points(plan: &mut Plan, args: &ExploreArgs, has_command: bool, common: &Common) -> Result<(), String> {
    let named = match &plan.scenarios[..] {
        [one] if !one.is_swarm() && !has_command => one,
        _ => return Err("--crash-points takes one scenario, and no command".to_owned()),
    };
    let seed = named.scenario.run.seed.filter(|_| plan.campaign == 0).unwrap_or(plan.run(0).1);
    let (points, chosen) = crash_points::choose(named.spec(seed, plan.bug), args.seeds)?;
    if !common.quiet {
        eprintln!("{} · seed {seed:016x} · {}", named.scenario.name, counted(points, "crash point"));
    }
    (plan.seed, plan.runs, plan.crash_points) = (Some(seed), Some(chosen.len() as u64), chosen);
    Ok(())
}

/// Runs the campaign and writes the file of its shard. Also returns an exit code if it ended early.
fn run(
    (plan, source, search): (&Arc<Plan>, &Arc<dyn Source>, Option<&Search>),
    application: Option<&Arc<Application>>,
    args: &ExploreArgs,
    received: &AtomicUsize,
    common: &Common,
) -> Result<(Summary, Option<u8>), ExitCode> {
    let dir = publish::folder(args.out.as_deref(), common).map(Path::to_owned);
    let gate = crate::inputs::known_failures::read(&args.gate, &args.settings.broker)?;
    let mut executor =
        Executor::new(source.clone(), Repeated::Some, args.failures.hang_after, dir).with_gate(gate.clone());
    executor.lists_dependencies = args.out.is_some();
    let (mut summary, mut execution) = (Summary::default(), Execution::new(plan, executor));
    execution.out.clone_from(&args.out);
    if args.fail_fast {
        execution.has_enough = |summary| summary.open_failures().next().is_some();
    }

    let arguments = application.map(|application| application.arguments()).unwrap_or_default()
        + &gate.identity()
        + search.map_or("", |_| " --corpus");
    let path = args.out.as_ref().map(|dir| Writer::path(dir, &plan.identity())).unwrap_or_default();
    let in_file = |error| std::io::Error::other(format!("{}: {error}", path.display()));
    let earlier = |mut record: Record| {
        if execution.finished.insert(record.k) {
            // The folder may have moved, or only the file of the shard may have been kept.
            let out = corpus::variants_folder(args.out.as_deref());
            record.move_file(out);
            summary.add(&record);
            record.save_file(&summary, out).unwrap_or_else(|error| eprintln!("trial: {error}"));
            search.iter().for_each(|search| search.continue_after(&record));
        }
    };
    let mut writer = None;
    if let Some(dir) = &args.out {
        let header =
            Header::of(plan, &arguments).map_err(|error| crate::commands::refuse(&in_file(error).to_string()))?;
        writer = Some(super::shards::open(dir, &header, &application.cloned().into(), (&args.ci, common), earlier)?);
    }
    if !common.quiet {
        announce(plan, summary.runs);
    }
    let store = |record: &Record| writer.as_mut().map_or(Ok(()), |writer| writer.add(record).map_err(in_file));
    let mut result = execution.run(args.time, received, common, &mut summary, store);
    let signal = signal_code(received);
    // The same command can continue after a failure.
    let writer = writer.filter(|_| {
        !args.fail_fast || summary.open_failures().next().is_none() || plan.own_runs() == Some(summary.runs)
    });
    if let (Ok(()), None, Some(writer)) = (&result, signal, writer) {
        result = writer.finish().map_err(in_file);
    }
    if let Err(error) = result {
        eprintln!("trial: {error}");
        return Ok((summary, Some(TRY_AGAIN)));
    }
    Ok((summary, signal))
}

fn announce(plan: &Plan, earlier: u64) {
    let count = plan.own_runs().map_or_else(|| "runs".to_owned(), |runs| counted(runs, "run"));
    let (shard, of) = plan.shard;
    let shard = if of > 1 { format!(" · shard {shard} of {of}") } else { String::new() };
    let what = match &plan.scenarios[..] {
        [one] if one.has_only_storms() => "of generated stress scenarios".to_owned(),
        [one] if one.is_swarm() => "of the swarm".to_owned(),
        _ if plan.seed.is_some() => "with a power loss each".to_owned(),
        all => format!("over {}", counted(all.len() as u64, "scenario")),
    };
    let earlier = if earlier > 0 { format!(" · continues after {}", counted(earlier, "run")) } else { String::new() };
    eprintln!("campaign {:016x}{shard} · {count} {what}, {} at a time{earlier}", plan.campaign, plan.jobs);
}

/// `trial worker`.
pub(crate) fn worker() -> Result<(), ExitCode> {
    scenarios_campaign::engine::execution::worker::serve().map_err(|error| {
        eprintln!("trial: {error}");
        ExitCode::from(USAGE)
    })
}

/// The requested number of jobs, or the number of cores that this process may use.
pub(crate) fn jobs(requested: Option<std::num::NonZeroUsize>) -> usize {
    requested.or_else(|| std::thread::available_parallelism().ok()).map_or(1, std::num::NonZeroUsize::get)
}

/// Like [`jobs`], but no more than have room in the free memory with their nodes of Apache Kafka.
pub(crate) fn jobs_for<'a>(
    requested: Option<std::num::NonZeroUsize>,
    scenarios: impl Iterator<Item = &'a Scenario>,
) -> usize {
    let nodes = |one: &Scenario| {
        if one.name == scenarios_campaign::sources::swarm::NAME { MAX_NODES } else { one.cluster.node_ids().count() }
    };
    let jvms = scenarios.filter(|one| one.cluster.software.apache.is_some()).map(nodes).max().unwrap_or(0);
    let (wanted, each) = (jobs(requested), jvms as u64 * NODE_BYTES);
    let Some(room) = scenarios_apache::free_memory().and_then(|free| free.checked_div(each)) else { return wanted };
    let room = usize::try_from(room).unwrap_or(usize::MAX).max(1);
    if room < wanted {
        eprintln!("note: the free memory is enough for {} of Apache Kafka at a time", counted(room as u64, "run"));
    }
    room.min(wanted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::{Format, Progress};

    #[test]
    fn scenarios_that_should_fail_run_only_if_they_are_named() {
        let common = crate::arguments::Common {
            format: Format::Text,
            color: crate::arguments::When::Never,
            progress: Progress::None,
            quiet: true,
            verbose: false,
        };
        let all = select(&[], &common).unwrap();
        assert!(all.iter().all(|one| one.named != "acks-1-power-loss") && all.iter().any(|one| one.named == "idle"));
        assert_eq!(select(&["acks-1-power-loss".to_owned()], &common).unwrap().len(), 1);
        assert!(select(&["no-such-one".to_owned()], &common).is_err());
    }
}
