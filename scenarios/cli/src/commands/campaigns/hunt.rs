//! `trial hunt`.

use crate::arguments::values::parse_limit;
use crate::arguments::{CampaignArgs, Common, SettingArgs, SimulationArgs};
use crate::inputs::real_time_application::Prepared;
use crate::inputs::selection::selected_bug;
use crate::inputs::settings::Settings;
use crate::inputs::{known_failures, real_time_application, simulated_application};
use checker::Requirements;
use clap::Args;
use scenarios_application::real_time::{Command, Destination, Service};
use scenarios_campaign::engine::{Campaign, out_folder, watch_signals};
use scenarios_campaign::plan::{HUNT_RUNS, Named, Plan};
use scenarios_campaign::sources::hunt::{Hunt, Hunter};
use scenarios_file::Scenario;
use scenarios_program::{Error, Result};
use scenarios_spec::{ClientSpec, RunSpec};
use std::sync::Arc;
use std::time::Duration;

const MAX_RUNS: u64 = 100_000;
/// The default time limit of one run in real time.
const RUN_TIME: Duration = Duration::from_secs(120);

const HELP: &str =
    "Each run uses a fresh cluster. Topics get three replicas and min.insync.replicas=2, unless --config,
--set or the scenario states other values. A lost acknowledged record fails the hunt.

With an input or services, the faults include killing and restarting the application. The
application may then also exit after a fatal Kafka error, and is restarted.

Examples:
  trial hunt --input orders.jsonl -- python billing.py
  trial hunt --copies orders:invoices -- python billing.py
  trial hunt --feed orders --check 'python check.py' -- python sink.py
  trial hunt --feed orders --system shop.toml
  trial hunt --input orders.jsonl --compose compose.yaml
  trial hunt --real-time --copies orders:invoices --expect exactly-once -- python billing.py";

#[derive(Args, Debug, Clone)]
#[command(after_help = HELP, mut_arg("command", |command| command.required_unless_present("services_file")))]
pub(crate) struct HuntArgs {
    /// A scenario from `trial scenario list`, or a scenario file. The application replaces the scenario's workloads.
    /// Default: a healthy cluster.
    scenario: Option<String>,
    /// The number of runs with injected faults, across all shards. One fault-free run comes first. Default: 50, or no
    /// limit with --time.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=MAX_RUNS))]
    runs: Option<u64>,
    /// Starts no more runs after this time: `90s`, `10m`. The hunt is inconclusive if the time ends before --runs, or
    /// without --runs, before it has tried each kind of fault. Shrinking the failures may take another fifth of this
    /// time, or 30s if that is longer.
    #[arg(long, value_name = "TIME", value_parser = parse_limit)]
    time: Option<Duration>,
    /// Runs the application outside the simulation, where it can reach external services. Runs are slower, and no seed
    /// reproduces them. This is the default on a system that cannot simulate programs.
    #[arg(long, conflicts_with = "simulated")]
    real_time: bool,
    /// The number of reruns with and without the faults of each distinct failure, to confirm that those faults cause
    /// it.
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=1000))]
    tries: u64,
    /// Injects no faults that terminate the application. Exactly-once copying survives such faults only with
    /// transactions.
    #[arg(long)]
    no_kills: bool,
    /// Keeps the input at consecutive offsets from 0. By default, some runs give it the offsets that a topic has after
    /// retention, compaction and transactions.
    #[arg(long)]
    plain_input: bool,
    /// Starts no more runs after the first failure.
    #[arg(long)]
    fail_fast: bool,
    #[command(flatten)]
    campaign: CampaignArgs,
    /// Enables a planted bug (see `trial bugs list`). Requires the `cargo museum` build.
    #[arg(long, value_name = "ID", env = "TRIAL_BUG")]
    bug: Option<String>,
    #[command(flatten)]
    settings: SettingArgs,
    #[command(flatten)]
    simulation: SimulationArgs,
}

impl HuntArgs {
    /// A flag on the command line that works only in the simulation.
    fn simulation_flag(&self) -> Option<&'static str> {
        let SimulationArgs { hosts, programs, .. } = &self.simulation;
        let own = [
            ("--simulated", programs.simulated),
            ("--kafka", self.settings.broker.kafka.is_some()),
            ("--derive-facts", self.settings.broker.derive_facts),
        ];
        crate::arguments::first_given(own).or(hosts.given()).or(programs.file_flag())
    }
}

pub(crate) fn hunt(args: &HuntArgs, common: &Common) -> Result<Requirements> {
    let known_failures = known_failures::accepted(&args.campaign)?;
    let (mut scenario, clients) = match mode(args.real_time, args.simulation_flag(), sim_guest::probe)? {
        Mode::Simulated => simulated(args, common)?,
        Mode::RealTime { because } => {
            because.iter().for_each(|why| eprintln!("note: the application runs in real time, because {why}"));
            in_real_time(args, common)?
        }
    };
    // An accepted failure must not hide the rest of its run.
    scenario.run.fail_fast &= args.campaign.accept.is_none();

    let named = Named { named: scenario.name.clone(), scenario: scenario.clone(), flags: Vec::new() };
    let faulty_runs = args.runs.or(args.time.is_none().then_some(HUNT_RUNS));
    let plan = Plan {
        runs: faulty_runs.map(|runs| runs + 1),
        bug: selected_bug(args.bug.as_deref())?,
        // The hunt repeats each failing run when it keeps that run.
        compare: false,
        ..args.campaign.plan(vec![named])
    };

    let SimulationArgs { application, programs, .. } = &args.simulation;
    let hunter = Hunter {
        base: RunSpec { clients, bug: plan.bug, ..RunSpec::new("", scenario, plan.campaign) },
        dir: out_folder(args.campaign.out.as_deref()).to_owned(),
        jobs: plan.jobs,
        may_restart: (application.has_input() || programs.file().is_some()) && !args.no_kills,
        may_shape_input: !args.plain_input,
        may_delay_threads: !args.settings.broker.tuning.no_agent,
        signal: watch_signals(),
        deadline: Duration::MAX,
        known_failures: known_failures.clone(),
    };

    let options = args.campaign.options(args.time, args.fail_fast, known_failures, common);
    Campaign { plan, source: Arc::new(Hunt::new(hunter, args.tries)), options }.run()
}

#[derive(PartialEq, Eq, Debug)]
enum Mode {
    Simulated,
    /// `because` is `None` if the user has asked for real time.
    RealTime {
        because: Option<String>,
    },
}

/// `flag` works only in the simulation. `probe` finds out whether this system can simulate programs.
fn mode<E: ToString>(real_time: bool, flag: Option<&str>, probe: impl Fn() -> Result<(), E>) -> Result<Mode> {
    if real_time {
        let conflict = flag.map(|flag| Error::Usage(format!("{flag} needs the simulation; remove --real-time")));
        return conflict.map_or(Ok(Mode::RealTime { because: None }), Err);
    }
    match (probe().map_err(|why| why.to_string()), flag) {
        (Ok(()), _) => Ok(Mode::Simulated),
        (Err(why), None) => Ok(Mode::RealTime { because: Some(why) }),
        (Err(why), Some(flag)) => Err(Error::Usage(format!("{why}\nwithout {flag}, the hunt runs in real time"))),
    }
}

fn simulated(args: &HuntArgs, common: &Common) -> Result<(Scenario, ClientSpec)> {
    let mut application = simulated_application::read(&args.simulation)?;
    let mut scenario = match &args.scenario {
        Some(named) => simulated_application::load(named, &application, common)?.scenario,
        None => Scenario { name: "hunt".to_owned(), ..real_time_application::healthy() },
    };
    let named = args.scenario.as_deref().unwrap_or("hunt");
    simulated_application::adapt(&mut scenario, named, &application)?;
    Settings::read_for_hunt(&args.settings, Some(&application))?.apply(named, &mut scenario, None)?;

    simulated_application::mark_complete(&mut application);
    application.signal = watch_signals();
    Ok((scenario, ClientSpec::Simulated(application.into())))
}

fn in_real_time(args: &HuntArgs, common: &Common) -> Result<(Scenario, ClientSpec)> {
    let SimulationArgs { application, programs, command, .. } = &args.simulation;
    let request = real_time_application::Request {
        scenario: args.scenario.as_deref(),
        application,
        settings: &args.settings,
        check: programs.check.line.as_deref(),
        time_limit: RUN_TIME,
        keeps_workloads: false,
        is_hunt: true,
    };
    let Prepared { scenario, service } = request.prepare(common)?;
    let command = Some(Command { words: command.clone(), prints_to: Destination::Own });
    Ok((scenario, ClientSpec::RealTime(Service { command, keeps_output: true, ..service }.into())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hunt_uses_real_time_only_on_request_or_where_it_cannot_simulate() {
        let able = || Ok::<(), &str>(());
        let unable = || Err("this is macOS");
        assert_eq!(mode(false, None, able).unwrap(), Mode::Simulated);
        assert_eq!(mode(true, None, able).unwrap(), Mode::RealTime { because: None });
        assert_eq!(mode(false, None, unable).unwrap(), Mode::RealTime { because: Some("this is macOS".to_owned()) });

        let insisted = mode(false, Some("--simulated"), unable);
        assert!(matches!(insisted, Err(Error::Usage(why)) if why.starts_with("this is macOS")));
        assert!(matches!(mode(true, Some("--tls"), able), Err(Error::Usage(why)) if why.contains("--real-time")));
    }
}
