//! `trial shrink`.

use super::run::load_or_draw;
use crate::arguments::jobs::jobs_for;
use crate::arguments::values::parse_seed;
use crate::arguments::{Common, Format, Progress, SettingArgs, SimulationArgs};
use crate::inputs::run_folder::{Recorded, SCENARIO, folder_of};
use crate::inputs::selection::selected_bug;
use crate::inputs::settings::Settings;
use crate::inputs::simulated_application;
use clap::Args;
use scenarios_application::simulated::Application;
use scenarios_campaign::engine::{interruption, watch_signals};
use scenarios_campaign::shrink::{FILE, Job, NotShrunk, Shrunk, Size};
use scenarios_file::Scenario;
use scenarios_program::{Error, Result};
use scenarios_spec::RunSpec;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;

#[derive(Args, Debug, Clone)]
pub(crate) struct ShrinkArgs {
    /// The name of a scenario in the catalog, a scenario file, `swarm`, or the folder of a run.
    scenario: String,
    /// The seed of the failing run. Default: the scenario's seed.
    #[arg(long, value_parser = parse_seed, env = "TRIAL_SEED")]
    seed: Option<u64>,
    /// The output folder, which must not contain a `smallest.toml`. Default: target/trial/<scenario>-<seed>-shrunk/,
    /// where that file is overwritten.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    out: Option<PathBuf>,
    /// Limits the search to N times the simulated events of the original run. N ranges from 5 to 200.
    #[arg(long, value_name = "N", default_value_t = scenarios_campaign::shrink::RUNS, env = "TRIAL_RUNS")]
    #[arg(value_parser = clap::value_parser!(u64).range(5..=scenarios_campaign::shrink::RUNS))]
    runs: u64,
    /// The number of parallel runs, which does not affect the result. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    jobs: Option<NonZeroUsize>,
    /// Enables a planted bug (see `trial bugs list`). Requires the `cargo museum` build.
    #[arg(long, value_name = "ID", env = "TRIAL_BUG")]
    bug: Option<String>,
    #[command(flatten)]
    settings: SettingArgs,
    #[command(flatten)]
    simulation: SimulationArgs,
}

/// Without a terminal, the status is printed when the size changes, and otherwise after this many runs.
const PLAIN_EVERY: u32 = 25;

pub(crate) fn shrink(args: &ShrinkArgs, common: &Common) -> Result<()> {
    let (args, mut application) = with_stored_run(args)?;
    let args = &args;
    let bug = selected_bug(args.bug.as_deref())?;
    let (scenario, seed) = failing_run(args, application.as_ref(), common)?;
    application.iter_mut().for_each(simulated_application::mark_complete);
    let application = application.map(Arc::new);
    if let Some(file) = args.out.as_ref().map(|dir| dir.join(FILE)).filter(|file| file.exists()) {
        return Err(Error::Usage(format!("{} already exists; choose another folder or omit --out", file.display())));
    }
    if let Some(file) = args.out.as_ref().filter(|out| out.is_file()) {
        return Err(Error::Usage(format!("cannot write to {}: --out must name a folder", file.display())));
    }
    let default_dir = || PathBuf::from(format!("target/trial/{}-{seed:016x}-shrunk", scenario.name));
    let dir = args.out.clone().unwrap_or_else(default_dir);
    if application.is_some() {
        args.out.as_deref().map_or(Ok(()), scenarios_campaign::engine::create_folder)?;
    }
    watch_signals();
    let mut status = Status { progress: common.progress(), printed: None, runs_since: 0 };
    let mut saved = None;
    let spec = RunSpec { clients: application.into(), bug, ..RunSpec::new(&args.scenario, scenario.clone(), seed) };
    let job = Job { spec: &spec, jobs: jobs_for(args.jobs, [&scenario].into_iter()), runs: args.runs };
    let result = scenarios_campaign::shrink::shrink(&job, &mut |best| {
        // Each improvement is saved, because a second signal ends the process at once.
        if saved.replace(best.scenario.clone()).as_ref() != Some(&best.scenario) && best.save(&dir).is_err() {
            return false;
        }
        status.print(best);
        interruption().is_none()
    });
    if status.progress == Progress::Auto {
        eprint!("\r\x1b[K");
    }
    let shrunk = result.map_err(|why| {
        let message = format!("{} with seed {seed:016x}: {why}", scenario.name);
        if why == NotShrunk::Passes { Error::NothingSelected(message) } else { Error::Inconclusive(message) }
    })?;
    let file = shrunk.save(&dir).map_err(|error| Error::cannot_write(&dir, error))?;
    match common.format {
        Format::Json => outln!("{:#}", shrunk.json(&file)),
        _ if common.quiet => outln!("{}", file.display()),
        _ => outln!("{}", shrunk.text(&file)),
    }
    interruption().map_or(Ok(()), Err)
}

/// Whether the argument is the folder of a run, and not a scenario.
pub(crate) fn names_a_run(named: &str) -> bool {
    folder_of(named.as_ref()).is_dir()
        && named != scenarios_campaign::swarm::NAME
        && scenarios_file::find(named).is_none()
}

/// Replaces the folder of a run by its scenario, its seed and its bug. Also returns the application.
fn with_stored_run(args: &ShrinkArgs) -> Result<(ShrinkArgs, Option<Application>)> {
    if !names_a_run(&args.scenario) {
        return Ok((args.clone(), simulated_application::optional(&args.simulation)?));
    }
    let folder = folder_of(args.scenario.as_ref());
    let mut simulation = args.simulation.clone();
    crate::inputs::input_kind::learn_secrets(simulation.application.input.take().as_deref())?;
    let recorded = Recorded::load(&folder)?;
    let (seed, bug) = recorded
        .seed_and_bug()
        .ok_or_else(|| Error::usage("this run had an application; `trial hunt` shrinks its faults"))?;
    let scenario = folder.join(SCENARIO).to_string_lossy().into_owned();
    let SimulationArgs { hosts, programs, command, .. } = &args.simulation;
    if let Some(flag) = simulation.given().filter(|flag| *flag != "--user" || !recorded.has_guests()) {
        return Err(Error::Usage(format!("the folder of a run has its options; remove {flag}")));
    }
    let application = recorded.application(("shrink", &folder), &hosts.users, (programs, command))?;
    let mut settings = args.settings.clone();
    settings.broker = recorded.broker(("shrink", &folder), settings.broker)?;
    let args = ShrinkArgs {
        settings,
        scenario,
        seed: args.seed.or(Some(seed)),
        bug: args.bug.as_deref().or(bug).map(str::to_owned),
        ..args.clone()
    };
    Ok((args, application))
}

/// The scenario with the settings of the command line, and its seed.
fn failing_run(args: &ShrinkArgs, application: Option<&Application>, common: &Common) -> Result<(Scenario, u64)> {
    let no_seed = || Error::usage("shrinking needs the seed of a failing run; add --seed");
    let settings = Settings::read_for(&args.settings, application)?;
    let mut scenario = match application {
        Some(application) => simulated_application::scenario(&args.scenario, application, common)?.scenario,
        None => load_or_draw(&args.scenario, args.seed, &settings, common.is_colored())?.scenario,
    };
    // Without a seed, the swarm has drawn a random one.
    let own_seed = if args.scenario == scenarios_campaign::swarm::NAME { None } else { scenario.run.seed };
    let seed = args.seed.or(own_seed).ok_or_else(no_seed)?;
    settings.apply(&args.scenario, &mut scenario, None)?;
    Ok((scenario, seed))
}

struct Status {
    progress: Progress,
    printed: Option<Size>,
    runs_since: u32,
}

impl Status {
    fn print(&mut self, best: &Shrunk) {
        let line = format!("shrinking · {} · {}", best.size(), best.effort());
        self.runs_since += 1;
        match self.progress {
            Progress::Auto => eprint!("\r\x1b[K{line}"),
            Progress::Plain if self.printed != Some(best.size()) || self.runs_since >= PLAIN_EVERY => {
                (self.printed, self.runs_since) = (Some(best.size()), 0);
                eprintln!("{line}");
            }
            Progress::Plain | Progress::None => {}
        }
    }
}
