//! The scenario and the service that `trial serve` and `trial hunt` make of their common arguments.

use super::refuse;
use super::selection::{load_scenario_for, selected_bug};
use super::settings::Settings;
use super::signals::signals;
use super::{INVALID_FILE, USAGE, color};
use crate::cli::{ApplicationArgs, Common, Expectation};
use broker_types::planted::Bug;
use scenarios_application::outside::{
    Feed, Goal, Guarantee, MAX_TIME_LIMIT, add_defaults, generated_records, read_records,
};
use scenarios_application::serve::Service;
use scenarios_file::{ClientKind, Expect, Scenario};
use std::io::Read;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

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

const DEFAULT_RECORDS: u32 = 300;
const MAX_INPUT_MIB: u64 = 128;

pub(super) struct Prepared {
    pub(super) scenario: Scenario,
    pub(super) bug: Option<Bug>,
    /// It has no command yet.
    pub(super) service: Service,
}

/// # Errors
/// The exit code, after the error was printed.
pub(super) fn prepare(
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
    check_topics(&scenario)?;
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

/// The cluster of a command without a scenario.
pub(super) fn healthy() -> Scenario {
    HEALTHY.parse().expect("it is valid")
}

/// Removes what a scenario expects of its workloads, and those too unless it `keeps_workloads`. Prints a note if it is `named`.
pub(super) fn replace_workloads(scenario: &mut Scenario, named: Option<&str>, keeps_workloads: bool) {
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

pub(super) fn check_topics(scenario: &Scenario) -> Result<(), ExitCode> {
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

/// The arguments that give another run the same copies, without quotes.
pub(super) fn copy_flags(args: &ApplicationArgs) -> Vec<String> {
    let expectation = args.expect.and_then(|expectation| clap::ValueEnum::to_possible_value(&expectation));
    let flags = [
        ("--copies", args.copies.as_ref().map(|(input, output)| format!("{input}:{output}"))),
        (
            "--feed",
            args.feeding
                .feed
                .as_ref()
                .map(|(topic, file)| file.as_ref().map_or(topic.clone(), |file| format!("{topic}={}", file.display()))),
        ),
        ("--rate", args.feeding.rate.map(|rate| rate.to_string())),
        ("--expect", expectation.map(|value| value.get_name().to_owned())),
        ("--input", args.input.as_ref().map(|path| path.display().to_string())),
        ("--null-marker", args.null_marker.clone()),
        ("--quiet-time", args.quiet_time.map(|time| format!("{}ms", time.as_millis()))),
        ("--records", args.records.map(|count| count.to_string())),
    ];
    let words = |(flag, value): (&str, Option<String>)| match value {
        Some(value) if value.starts_with('-') => vec![format!("{flag}={value}")],
        Some(value) => vec![flag.to_owned(), value],
        None => Vec::new(),
    };
    flags.into_iter().flat_map(words).collect()
}

/// `is_system`: the application has services.
pub(super) fn goal(args: &ApplicationArgs, has_check: bool, is_system: bool) -> Result<Goal, ExitCode> {
    let goal = Goal { feed: feed(args)?, quiet_time: args.quiet_time, has_check, ..Goal::default() };
    if goal.quiet_time.is_some() && goal.feed.is_none() && !is_system {
        return Err(refuse("--quiet-time needs --copies, --feed or --system"));
    }
    if goal.feeding_time() >= MAX_TIME_LIMIT {
        return Err(refuse("at this --rate, the input takes 12h or more, which is the limit of a run"));
    }
    Ok(goal)
}

fn feed(args: &ApplicationArgs) -> Result<Option<Feed>, ExitCode> {
    let (input, outputs, file) = match (args.copies.clone(), args.feeding.feed.clone()) {
        (Some((input, outputs)), _) => (input, outputs.split(',').map(str::to_owned).collect(), None),
        (_, Some((input, file))) => (input, Vec::new(), file),
        _ => return Ok(None),
    };
    let guarantee = match args.expect {
        None => None,
        Some(Expectation::SameResult) => Some(Guarantee::SameResult),
        Some(_) if outputs.is_empty() => {
            return Err(refuse("this --expect needs --copies; with --feed, use --check or `--expect same-result`"));
        }
        Some(Expectation::AtLeastOnce) => Some(Guarantee::AtLeastOnce),
        Some(Expectation::ExactlyOnce) => Some(Guarantee::ExactlyOnce),
    };

    let records = match file.as_ref().or(args.input.as_ref()) {
        _ if file.is_some() && (args.input.is_some() || args.records.is_some()) => {
            return Err(refuse("--feed names a file; remove --input and --records"));
        }
        None if args.null_marker.is_some() => {
            return Err(refuse("--null-marker needs --input, or a file after --feed"));
        }
        None => generated_records(args.records.unwrap_or(DEFAULT_RECORDS) as usize),
        Some(path) => read_input(path).map_err(|why| {
            eprintln!("trial: {}: {why}", path.display());
            ExitCode::from(INVALID_FILE)
        })?,
    };
    let has_aborted = guarantee == Some(Guarantee::ExactlyOnce) && records.iter().all(|(key, _)| key != Feed::ABORTED);
    let (null_marker, interval) =
        (args.null_marker.clone().map(Into::into), args.feeding.rate.map(|rate| rate.interval()));
    Ok(Some(Feed { input, outputs, guarantee, records, null_marker, has_aborted, interval }))
}

fn read_input(path: &Path) -> Result<Vec<(bytes::Bytes, bytes::Bytes)>, String> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take((MAX_INPUT_MIB << 20) + 1).read_to_end(&mut bytes));
    match read.map_err(|error| error.to_string())? as u64 > MAX_INPUT_MIB << 20 {
        true => Err(format!("it has more than {MAX_INPUT_MIB} MiB")),
        false => read_records(&bytes.into()),
    }
}
