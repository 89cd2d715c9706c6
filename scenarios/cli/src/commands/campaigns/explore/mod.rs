//! `trial explore`.

mod selection;

pub(crate) use selection::select;

use crate::arguments::values::parse_time;
use crate::arguments::{BaselineArgs, CampaignArgs, Common, SettingArgs, SimulationArgs};
use crate::inputs::selection::selected_bug;
use crate::inputs::{known_failures, simulated_application};
use checker::Requirements;
use clap::Args;
use reports::text::counted;
use scenarios_application::simulated::Application;
use scenarios_campaign::engine::Campaign;
use scenarios_campaign::plan::{Named, Plan, declared};
use scenarios_campaign::sources::{Scenarios, crash_points};
use scenarios_program::{Error, Result};
use selection::Selection;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The default number of runs for each scenario.
const RUNS_EACH: u64 = 10;
/// The default number of runs of the swarm.
const SWARM_RUNS: u64 = 300;

#[derive(Args, Debug, Clone)]
#[command(mut_arg("shard", |shard| shard.env("TRIAL_SHARD")))]
pub(crate) struct ExploreArgs {
    /// The scenarios to run: catalog names, catalog folders, files or directories. Default: all catalog scenarios that
    /// are expected to pass, except those tagged `slow`.
    scenarios: Vec<String>,
    /// Runs only scenarios with one of these tags. Can be repeated.
    #[arg(long = "tag", value_name = "TAG", value_delimiter = ',', conflicts_with = "swarm")]
    tags: Vec<String>,
    /// Compares several values of one setting on the same seeds. --runs then applies to each value.
    #[arg(long, value_name = "KEY=A,B", value_parser = parse_comparison, conflicts_with = "swarm")]
    compare: Option<(String, Vec<String>)>,
    /// Tests crash recovery: repeats one run with a power loss at each file rename, removal, sync and failed write of
    /// its nodes. Use --runs to test only a sample of these crash points.
    #[arg(long, conflicts_with_all = ["swarm", "compare"], requires = "scenarios")]
    crash_points: bool,
    /// Starts no more runs after the first failure.
    #[arg(long)]
    fail_fast: bool,
    /// Generates a new scenario from each seed (swarm testing). The cluster, settings, workloads and faults all vary.
    #[arg(long, conflicts_with = "scenarios", env = "TRIAL_SWARM")]
    swarm: bool,
    /// Like --swarm, but generates only stress scenarios: small clusters with short timeouts and about one fault per
    /// second.
    #[arg(long, conflicts_with_all = ["scenarios", "tags", "compare", "crash_points", "config"])]
    storms: bool,
    /// The total number of runs, across all shards. Default: ten per scenario, 300 with --swarm, or no limit with
    /// --time.
    #[arg(long, value_name = "N", env = "TRIAL_SEEDS")]
    runs: Option<u64>,
    /// Starts no more runs after this time: `90s`, `10m`. The campaign is inconclusive if the time ends before --runs,
    /// or without --runs, before each scenario has had a run.
    #[arg(long, value_name = "TIME", value_parser = parse_time, env = "TRIAL_TIME")]
    time: Option<Duration>,
    #[command(flatten)]
    campaign: CampaignArgs,
    #[command(flatten)]
    baseline: BaselineArgs,
    /// Enables a planted bug (see `trial bugs list`). Requires the `cargo museum` build.
    #[arg(long, value_name = "ID", env = "TRIAL_BUG")]
    bug: Option<String>,
    #[command(flatten)]
    settings: SettingArgs,
    #[command(flatten)]
    simulation: SimulationArgs,
}

fn parse_comparison(text: &str) -> Result<(String, Vec<String>), String> {
    let (key, values) = text.split_once('=').unwrap_or_default();
    let values: Vec<String> = values.split(',').map(|value| value.trim().to_owned()).collect();
    match values.len() {
        2..=8 => Ok((key.trim().to_owned(), values)),
        _ => Err("expected a key with two to eight values: min.insync.replicas=1,2".to_owned()),
    }
}

pub(crate) fn explore(mut args: ExploreArgs, common: &Common) -> Result<Requirements> {
    args.settings.broker.refuse_with_system(&[
        (args.crash_points, "--crash-points"),
        (args.baseline.version.is_some(), "--baseline"),
        (args.bug.is_some(), "--bug"),
        (args.storms, "--storms"),
    ])?;
    known_failures::watch_changes(&args.baseline, &mut args.settings.broker);
    let application = simulated_application::optional(&args.simulation)?.map(Arc::new);
    let plan = plan(&args, application.as_deref(), common)?;
    let source = Arc::new(Scenarios { plan: plan.clone(), clients: application.into() });

    let known_failures = known_failures::read(&args.campaign, &args.baseline, &args.settings.broker)?;
    let options = args.campaign.options(args.time, args.fail_fast, known_failures, common);
    Campaign { plan, source, options }.run()
}

fn plan(args: &ExploreArgs, application: Option<&Application>, common: &Common) -> Result<Plan> {
    let bug = selected_bug(args.bug.as_deref())?;
    let Selection { mut scenarios, left_out: mut declared } =
        selection::select_with_settings(args, application, common)?;
    if args.campaign.accept.is_some() || args.baseline.version.is_some() {
        scenarios.iter_mut().for_each(Named::run_to_end);
    }

    let compared = args.compare.iter().flat_map(|(key, values)| values.iter().map(move |value| (key, value)));
    let settings: Vec<_> = compared.map(|(key, value)| format!("{key}={value}")).collect();
    let default_runs = |named: &Named| if named.is_swarm() { SWARM_RUNS } else { RUNS_EACH };
    let runs = match (args.runs, args.time) {
        (None, None) => Some(scenarios.iter().map(default_runs).sum()),
        (runs, _) => runs.map(|runs| runs.saturating_mul(settings.len().max(1) as u64)),
    };
    // A few runs over the catalog, or over one of its folders, are a sample.
    let is_chosen = |name: &String| Path::new(name).is_dir() || scenarios.iter().any(|named| named.named == *name);
    let needs_each = args.scenarios.iter().any(is_chosen);

    if needs_each && !args.crash_points {
        declared.extend(scenarios.iter().flat_map(|named| declared::of(&named.scenario)));
    }

    let mut plan = Plan { runs, bug, settings, needs_each, declared, ..args.campaign.plan(scenarios) };
    if args.crash_points {
        aim_at_crash_points(&mut plan, args, application.is_some(), common)?;
    }
    Ok(plan)
}

/// Gives the plan one run for each crash point of its scenario.
fn aim_at_crash_points(plan: &mut Plan, args: &ExploreArgs, has_command: bool, common: &Common) -> Result<()> {
    let named = match &plan.scenarios[..] {
        [only] if !only.is_swarm() && !has_command => only,
        _ => return Err(Error::usage("--crash-points takes one scenario, and no command")),
    };
    let seed = match named.scenario.run.seed {
        Some(own) if plan.campaign == 0 => own,
        _ => plan.run(0).1,
    };
    plan.declared.extend(crash_points::confirm(&named.spec(seed, plan.bug))?);
    let (points, chosen) = crash_points::choose(named.spec(seed, plan.bug), args.runs).map_err(Error::Usage)?;
    if !common.quiet {
        eprintln!("{} · seed {seed:016x} · {}", named.scenario.name, counted(points, "crash point"));
    }
    (plan.seed, plan.runs, plan.crash_points) = (Some(seed), Some(chosen.len() as u64), chosen);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenarios_that_should_fail_run_only_if_they_are_named() {
        let all = select(scenarios_file::ClientKind::Own, &[], None, false).unwrap();
        let has = |name: &str| all.iter().any(|named| named.named == name);
        assert!(has("idle") && !has("acks-1-power-loss"));
        assert_eq!(
            select(scenarios_file::ClientKind::Own, &["acks-1-power-loss".to_owned()], None, false).unwrap().len(),
            1
        );
        assert!(matches!(
            select(scenarios_file::ClientKind::Own, &["no-such-one".to_owned()], None, false),
            Err(Error::NothingSelected(_))
        ));
    }
}
