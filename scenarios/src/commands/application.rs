//! The scenario and the service that `trial serve` and `trial hunt` make of their common arguments.

use super::explore::signals;
use super::selection::{load_scenario_for, selected_bug};
use super::settings::Settings;
use super::{INVALID_FILE, USAGE, color};
use crate::cli::{ApplicationArgs, Common, Expectation};
use crate::file::{self, Bytes, Clients, Expect, Scenario, Topic};
use crate::outside::{Copies, Extras, Guarantee, generated_records, read_records};
use crate::run::Options;
use crate::serve::Service;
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
/// Of each topic of `--copies` that nothing else defines.
const COPIED_PARTITIONS: u32 = 3;
const MAX_INPUT_MIB: u64 = 128;

pub(super) struct Application {
    pub(super) scenario: Scenario,
    pub(super) options: Options,
    /// It has no command yet.
    pub(super) service: Service,
}

/// # Errors
/// The exit code, after the error was printed.
pub(super) fn prepare(
    args: &ApplicationArgs,
    common: &Common,
    time_limit: Duration,
    keeps_workloads: bool,
) -> Result<Application, ExitCode> {
    let mut scenario = match &args.scenario {
        Some(named) => load_scenario_for(Clients::Outside, named, color(common))?.scenario,
        None if keeps_workloads => [HEALTHY, DEMO].concat().parse().expect("it is valid"),
        None => HEALTHY.parse().expect("it is valid"),
    };
    let named = args.scenario.as_deref().unwrap_or("serve");
    if !scenario.workloads.is_empty() {
        if !common.quiet && args.scenario.is_some() {
            let why = if keeps_workloads {
                "the workloads run until Ctrl+C"
            } else {
                "the application replaces the workloads"
            };
            eprintln!("note: {named}: {why}, so their `[expect]` does not apply");
        }
        // How the cluster is judged stays.
        let Expect { allowed, converges_within, .. } = scenario.expect;
        scenario.expect = Expect { allowed, converges_within, ..Expect::default() };
        (scenario.tags, scenario.question) = Default::default();
        scenario.workloads.retain(|_| keeps_workloads);
    }
    let copies = copies(args)?;
    add_topics(&mut scenario, args)?;
    if scenario.question.is_empty() {
        scenario.answer = "Yes".to_owned();
        scenario.question =
            copies.as_ref().map_or("Does the cluster keep Kafka's guarantees to these clients?".to_owned(), |copies| {
                format!("Does each key of {} get into {} {}?", copies.input, copies.output, copies.guarantee.words())
            });
    }
    // The consumers of a test should not wait for others.
    scenario.cluster.config.entry("group.initial.rebalance.delay.ms".to_owned()).or_insert_with(|| "0".into());
    scenario.disk.capacity.get_or_insert(Bytes(args.max_size.0.max(64 << 20)));
    Settings::read(&args.settings)?.apply(named, &mut scenario, None)?;
    let service = Service {
        port: 0,
        tls: false,
        users: Vec::new(),
        command: None,
        restarts: args.restarts,
        time_limit: args.time_limit.unwrap_or(time_limit),
        max_bytes: args.max_size.0,
        copies,
        signal: signals(),
    };
    Ok(Application {
        scenario,
        options: Options { bug: selected_bug(args.bug.as_deref())?, ..Options::default() },
        service,
    })
}

fn add_topics(scenario: &mut Scenario, args: &ApplicationArgs) -> Result<(), ExitCode> {
    let replicas = scenario.cluster.brokers.min(3);
    let copied = args.copies.iter().flat_map(|(input, output)| [(input, None), (output, None)]);
    for (name, partitions) in args.topic.iter().map(|(name, partitions)| (name, Some(*partitions))).chain(copied) {
        match scenario.topics.iter_mut().find(|topic| topic.name == *name) {
            Some(topic) => {
                topic.partitions = partitions.unwrap_or(topic.partitions);
                topic.omitted.partitions &= partitions.is_none();
            }
            None => scenario.topics.push(Topic {
                omitted: file::Omitted { partitions: partitions.is_none(), replication_factor: true },
                ..Topic::new(name, partitions.unwrap_or(COPIED_PARTITIONS), replicas)
            }),
        }
    }
    // The grammar knows which names and sizes are valid.
    let errors = file::parse_for(Clients::Outside, "", &scenario.to_toml()).err().map(|errors| errors.errors);
    let Some(error) = errors.iter().flatten().next() else { return Ok(()) };
    eprintln!(
        "trial: --topic or --copies: {}",
        [&error.message].into_iter().chain(&error.help).cloned().collect::<Vec<_>>().join("; ")
    );
    Err(ExitCode::from(USAGE))
}

fn copies(args: &ApplicationArgs) -> Result<Option<Copies>, ExitCode> {
    let (Some((input, output)), Some(expectation)) = (args.copies.clone(), args.expect) else { return Ok(None) };
    let records = match &args.input {
        None => generated_records(args.records.unwrap_or(DEFAULT_RECORDS) as usize),
        Some(path) => read_input(path).map_err(|why| {
            eprintln!("trial: {}: {why}", path.display());
            ExitCode::from(INVALID_FILE)
        })?,
    };
    let guarantee = match expectation {
        Expectation::AtLeastOnce => Guarantee::AtLeastOnce,
        Expectation::ExactlyOnce => Guarantee::ExactlyOnce,
    };
    let has_aborted = guarantee == Guarantee::ExactlyOnce && records.iter().all(|(key, _)| key != Copies::ABORTED);
    let extras =
        Extras { null_marker: args.null_marker.clone().map(Into::into), has_aborted, quiet_time: args.quiet_time };
    Ok(Some(Copies { input, output, guarantee, records, extras }))
}

fn read_input(path: &Path) -> Result<Vec<(bytes::Bytes, bytes::Bytes)>, String> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take((MAX_INPUT_MIB << 20) + 1).read_to_end(&mut bytes));
    match read.map_err(|error| error.to_string())? as u64 > MAX_INPUT_MIB << 20 {
        true => Err(format!("it has more than {MAX_INPUT_MIB} MiB")),
        false => read_records(&bytes.into()),
    }
}
