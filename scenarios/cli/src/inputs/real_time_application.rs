//! The scenario and the service that `trial serve` and `trial hunt` make of their common arguments.

use super::input_records::{check_partitions, copy_flags, goal};
use super::selection::{load_scenario_for, selected_bug};
use super::settings::Settings;
use crate::arguments::{ApplicationArgs, Common};
use crate::commands::campaigns::signals::signals;
use crate::commands::{USAGE, color};
use broker_types::planted::Bug;
use scenarios_application::real_time::Service;
use scenarios_application::{Goal, add_defaults, extend_retention};
use scenarios_file::{ClientKind, Expect, Scenario};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

/// The cluster without a scenario. Its links are as fast as a loopback interface.
const HEALTHY: &str = r#"
name = "serve"
[cluster]
config = { "default.replication.factor" = 3, "min.insync.replicas" = 2 }
[network]
latency = "20us..100us"
send-buffer = "4MiB"
"#;

/// What that cluster gets if there is only a page to look at.
const DEMO: &str = r#"
[[topic]]
name = "demo"
partitions = 3
[[workload]]
produce = { topic = "demo", clients = 1, rate = "10/s" }
[[workload]]
consume = { topic = "demo", group = "readers", members = 1 }
"#;

pub(crate) struct Prepared {
    pub(crate) scenario: Scenario,
    pub(crate) bug: Option<Bug>,
    /// It has no command yet.
    pub(crate) service: Service,
}

/// # Errors
/// The exit code, after the error was printed.
pub(crate) fn prepare(
    args: &ApplicationArgs,
    check: Option<&str>,
    common: &Common,
    time_limit: Duration,
    keeps_workloads: bool,
) -> Result<Prepared, ExitCode> {
    let mut scenario = match &args.scenario {
        Some(named) => load_scenario_for(ClientKind::Outside, named, color(common))?.scenario,
        None if keeps_workloads => [HEALTHY, DEMO].concat().parse().expect("it is valid"),
        None => healthy(),
    };
    let named = args.scenario.as_deref().unwrap_or("serve");
    replace_workloads(&mut scenario, args.scenario.as_deref().filter(|_| !common.quiet), keeps_workloads);
    let goal = goal(args, check.is_some(), false)?;
    add_defaults(&mut scenario, &args.topic, &goal, args.max_size.0);
    extend_retention(&mut scenario, &goal, end_of_year_ms());
    check_topics(&scenario, &goal)?;
    if args.settings.broker.kafka.is_some() || args.settings.broker.derive_facts {
        eprintln!("trial: --kafka and --derive-facts do not apply in real time; use `run` or `hunt --simulated`");
        return Err(ExitCode::from(USAGE));
    }
    Settings::read(&args.settings)?.apply(named, &mut scenario, None)?;
    let service = Service {
        port: 0,
        tls: false,
        users: Vec::new(),
        command: None,
        keeps_output: false,
        restarts: args.restarts,
        time_limit: args.time_limit.unwrap_or(time_limit),
        max_bytes: args.max_size.0,
        goal,
        check: check.map(str::to_owned),
        copy_flags: copy_flags(args),
        signal: signals(),
    };
    Ok(Prepared { scenario, bug: selected_bug(args.bug.as_deref())?, service })
}

/// A time at most a year from now. The present time would give each shard of a hunt a different scenario.
#[allow(clippy::disallowed_methods, reason = "these clients run in real time")]
fn end_of_year_ms() -> i64 {
    const YEAR_MS: u128 = 365 * 86_400_000;
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_millis().next_multiple_of(YEAR_MS)).unwrap_or(i64::MAX)
}

/// The cluster of a command without a scenario.
pub(crate) fn healthy() -> Scenario {
    HEALTHY.parse().expect("it is valid")
}

/// Removes what a scenario expects of its workloads, and those too unless it `keeps_workloads`. Prints a note if it is `named`.
pub(crate) fn replace_workloads(scenario: &mut Scenario, named: Option<&str>, keeps_workloads: bool) {
    if scenario.workloads.is_empty() {
        return;
    }
    if let Some(named) = named {
        let limits = if scenario.expect.at_most.is_empty() { "" } else { ", apart from `at-most`" };
        let why =
            if keeps_workloads { "the workloads run until Ctrl+C" } else { "the application replaces the workloads" };
        eprintln!("note: {named}: {why}, so their `[expect]` does not apply{limits}");
    }
    // How the cluster is judged stays, and so do the limits.
    let Expect { allowed, converges_within, at_most, .. } = std::mem::take(&mut scenario.expect);
    scenario.expect = Expect { allowed, converges_within, at_most, ..Expect::default() };
    (scenario.tags, scenario.question) = Default::default();
    scenario.workloads.retain(|_| keeps_workloads);
}

pub(crate) fn check_topics(scenario: &Scenario, goal: &Goal) -> Result<(), ExitCode> {
    goal.feed.iter().try_for_each(|feed| check_partitions(scenario, feed))?;

    // The grammar knows which names and sizes are valid.
    let errors =
        scenarios_file::parse_for(ClientKind::Outside, "", &scenario.to_toml()).err().map(|errors| errors.errors);
    let Some(error) = errors.iter().flatten().next() else { return Ok(()) };
    eprintln!(
        "trial: --feed, --topic or --copies: {}",
        [&error.message].into_iter().chain(&error.help).cloned().collect::<Vec<_>>().join("; ")
    );
    Err(ExitCode::from(USAGE))
}
