//! `trial explore`.

pub(super) mod execute;
pub(super) mod keep;
pub(super) mod publish;
mod status;

use super::selection::{load_scenario, selected_bug};
use super::settings::Settings;
use super::{NOTHING_SELECTED, TRY_AGAIN, USAGE, color};
use crate::cli::{Common, ExploreArgs};
use crate::explore::shard::Writer;
use crate::explore::{Named, Plan, Record, Summary, interleaved};
use crate::{file, swarm};
use execute::{Execution, signal_code};
use keep::Keeper;
use reports::text::counted;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

/// The default number of runs for each scenario.
const RUNS_EACH: u64 = 10;
/// The default number of runs of the swarm.
const SWARM_RUNS: u64 = 300;

pub(super) fn explore(args: &ExploreArgs, common: &Common) -> Result<ExitCode, ExitCode> {
    let plan = Arc::new(plan(args, common)?);
    let received = signals();
    let (summary, ended_early) = run(&plan, args, &received, common)?;
    let dir = publish::folder(args.out.as_deref(), common);
    let keeper = dir.map(|dir| Keeper {
        dir,
        plan: &plan,
        shrink: !args.failures.no_shrink,
        time: args.time,
        quiet: common.quiet,
        received: &received,
    });
    let folders = keeper.map(|keeper| keeper.keep(&summary, |witness| plan.run(witness.k).0)).unwrap_or_default();
    let report = summary.report(&folders, ended_early.is_some());
    publish::print(&report, &summary.json_of(&plan.identity(), &folders, ended_early.is_some()), common.format);
    if let Some(dir) = dir {
        // Shards can share the folder of `--out`.
        let title = match plan.shard {
            (shard, of @ 2..) if args.out.is_some() => format!("shard {shard} of {of}"),
            _ => format!("campaign {:016x}", plan.campaign),
        };
        publish::save_page(dir, &title, &reports::campaign_page(&title, &report), common);
    }
    Ok(ExitCode::from(ended_early.unwrap_or_else(|| summary.exit_code())))
}

fn plan(args: &ExploreArgs, common: &Common) -> Result<Plan, ExitCode> {
    let bug = selected_bug(args.bug.as_deref())?;
    let scenarios = select_with_settings(args, common)?;
    let runs = match (args.seeds, args.time) {
        (None, None) => Some(scenarios.iter().map(|one| if one.is_swarm() { SWARM_RUNS } else { RUNS_EACH }).sum()),
        (seeds, _) => seeds,
    };
    let shard = args.shard.unwrap_or((0, 1));
    let plan = Plan { scenarios, campaign: args.campaign, runs, shard, jobs: jobs(args.jobs), bug, compare: true };
    if plan.own_runs() == Some(0) || args.time.is_some_and(|time| time.is_zero()) {
        eprintln!("trial: nothing to run: this shard has no runs");
        return Err(ExitCode::from(NOTHING_SELECTED));
    }
    Ok(plan)
}

/// Runs the campaign and writes the file of its shard. Also returns an exit code if it ended early.
fn run(
    plan: &Arc<Plan>,
    args: &ExploreArgs,
    received: &AtomicUsize,
    common: &Common,
) -> Result<(Summary, Option<u8>), ExitCode> {
    let (mut summary, mut execution) = (Summary::default(), Execution::new(plan, args.failures.hang_after));
    let path = args.out.as_ref().map(|dir| Writer::path(dir, plan)).unwrap_or_default();
    let in_file = |error| std::io::Error::other(format!("{}: {error}", path.display()));
    let earlier = |record: Record| {
        if execution.finished.insert(record.k) {
            summary.add(&record);
        }
    };
    let mut writer = args.out.as_ref().map(|dir| Writer::open(dir, plan, earlier)).transpose().map_err(|error| {
        eprintln!("trial: {}", in_file(error));
        ExitCode::from(USAGE)
    })?;
    if !common.quiet {
        announce(plan, summary.runs);
    }
    let store = |record: &Record| writer.as_mut().map_or(Ok(()), |writer| writer.add(record).map_err(in_file));
    let mut result = execution.run(args.time, received, common, &mut summary, store);
    let signal = signal_code(received);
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
        [one] if one.is_swarm() => "of the swarm".to_owned(),
        all => format!("over {}", counted(all.len() as u64, "scenario")),
    };
    let earlier = if earlier > 0 { format!(" · continues after {}", counted(earlier, "run")) } else { String::new() };
    eprintln!("campaign {:016x}{shard} · {count} {what}, {} at a time{earlier}", plan.campaign, plan.jobs);
}

/// `trial worker`.
pub(super) fn worker() -> Result<(), ExitCode> {
    crate::explore::worker::serve().map_err(|error| {
        eprintln!("trial: {error}");
        ExitCode::from(USAGE)
    })
}

/// Loads the named scenarios, or all scenarios of the catalog that should pass and are not slow.
pub(super) fn select(names: &[String], common: &Common) -> Result<Vec<Named>, ExitCode> {
    let catalog: Vec<String>;
    let names = if names.is_empty() {
        let entries = file::list_catalog().into_iter();
        let passing = entries.filter(|entry| entry.is_default() && !entry.fails_on_purpose());
        catalog = interleaved(passing);
        &catalog
    } else {
        names
    };
    let named = |name: &String| {
        if name == swarm::NAME {
            return Ok(Named::swarm());
        }
        let loaded = load_scenario(name, color(common))?;
        Ok(Named { scenario: loaded.scenario, named: name.clone(), flags: Vec::new() })
    };
    names.iter().map(named).collect()
}

fn select_with_settings(args: &ExploreArgs, common: &Common) -> Result<Vec<Named>, ExitCode> {
    let settings = Settings::read(&args.settings)?;
    let mut scenarios = if args.swarm { vec![Named::swarm()] } else { select(&args.scenarios, common)? };
    if !settings.flags.is_empty() && scenarios.iter().any(Named::is_swarm) {
        eprintln!("trial: the swarm draws its own settings and sizes; remove --set, --config and --max-memory");
        return Err(ExitCode::from(USAGE));
    }
    for one in scenarios.iter_mut().filter(|one| !one.is_swarm()) {
        settings.apply(&one.named, &mut one.scenario, None)?;
        one.flags.clone_from(&settings.flags);
    }
    Ok(scenarios)
}

/// The requested number of jobs, or the number of cores that this process may use.
pub(super) fn jobs(requested: Option<std::num::NonZeroUsize>) -> usize {
    requested.or_else(|| std::thread::available_parallelism().ok()).map_or(1, std::num::NonZeroUsize::get)
}

/// Contains the number of the first SIGINT or SIGTERM, or 0. A second signal ends the process at once.
pub(super) fn signals() -> Arc<AtomicUsize> {
    let received = Arc::new(AtomicUsize::new(0));
    let again = Arc::new(std::sync::atomic::AtomicBool::new(false));
    for signal in [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM] {
        // The order matters: the first signal must not see its own flag.
        let _ = signal_hook::flag::register_conditional_shutdown(signal, 128 + signal, again.clone());
        let _ = signal_hook::flag::register(signal, again.clone());
        let number = usize::try_from(signal).unwrap_or(0);
        let _ = signal_hook::flag::register_usize(signal, received.clone(), number);
    }
    received
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Format, Progress};

    #[test]
    fn scenarios_that_should_fail_run_only_if_they_are_named() {
        let common = crate::cli::Common {
            format: Format::Text,
            color: crate::cli::When::Never,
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
