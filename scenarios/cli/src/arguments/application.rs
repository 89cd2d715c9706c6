//! The arguments of `trial serve` and `trial hunt`.

use super::programs::{CheckLine, FeedArgs, ProgramArgs};
use super::{SettingArgs, parse_limit, parse_seed, parse_shard};
use clap::builder::ArgPredicate;
use clap::{Args, ValueEnum};
use scenarios_file::MAX_INSTANCES;
use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

/// `trial serve`.
#[derive(Args, Debug, Clone)]
#[command(after_help = SERVE_HELP)]
#[non_exhaustive]
pub struct ServeArgs {
    #[command(flatten)]
    pub application: ApplicationArgs,
    /// The port of broker 1. The other brokers use the following ports. 0 selects free ports.
    #[arg(long, default_value_t = 9092)]
    pub port: u16,
    /// Enables TLS with generated certificates, and prints the client settings.
    #[arg(long)]
    pub tls: bool,
    /// Adds a SASL user for PLAIN and SCRAM, and requires all clients to log in. Can be repeated.
    #[arg(long = "user", value_name = "NAME:PASSWORD", value_parser = UserParser)]
    pub users: Vec<broker_security::TestUser>,
    /// The seed of the cluster. Default: the scenario's seed, or a random one.
    #[arg(long, value_parser = parse_seed, env = "TRIAL_SEED")]
    pub seed: Option<u64>,
    /// A new folder for the run's files. Default: target/trial/<scenario>-<seed>/, which is overwritten.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
    /// Writes the bootstrap servers and the control URL to this new file as JSON, as soon as the cluster is ready.
    #[arg(long, value_name = "FILE")]
    pub addresses: Option<PathBuf>,
    /// Writes the logs of all nodes to `all.log` in the run's folder: `info`, `debug`, ...
    #[arg(long, value_name = "FILTER", env = "TRIAL_LOG")]
    pub log: Option<String>,
    /// Opens a live view of the cluster in a browser, where you can inject faults. Without a command, the scenario's
    /// workloads run. Without a scenario, a producer and a consumer group use the topic `demo`.
    #[arg(long)]
    pub open: bool,
    #[command(flatten)]
    pub(crate) check: CheckLine,
    /// The command that starts your application. If omitted, the cluster runs until Ctrl+C.
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}

const SERVE_HELP: &str = "The command gets KAFKA_BOOTSTRAP_SERVERS, and the URL of the control interface in
KAFKA_TRIAL_CONTROL. When the command exits or you press Ctrl+C, all faults end and the checks
run. `trial replay` reproduces the cluster's side without the application. The run's folder
contains all data that the application sent.

Examples:
  trial serve --topic orders:3
  trial serve --open
  trial serve leader-crash --seed 42 --port 0 -- python billing.py
  trial serve --port 0 --copies orders:invoices --expect exactly-once -- python billing.py";

/// `trial hunt`.
#[derive(Args, Debug, Clone)]
#[command(after_help = HUNT_HELP)]
#[non_exhaustive]
pub struct HuntArgs {
    #[command(flatten)]
    pub application: ApplicationArgs,
    /// The number of runs with injected faults, across all shards. One fault-free run comes first. Unlimited if only
    /// --time is given.
    #[arg(
        long,
        alias = "seeds",
        value_name = "N",
        default_value_t = 50,
        default_value_if("time", ArgPredicate::IsPresent, "100000")
    )]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=HuntArgs::MAX_RUNS))]
    pub runs: u64,
    /// Starts no more runs after this time: `90s`, `10m`. Shrinking the failures may take another fifth of this time,
    /// or 30s if that is longer.
    #[arg(long, value_name = "TIME", value_parser = parse_limit)]
    pub(crate) time: Option<Duration>,
    /// Runs one part of the campaign and saves the results in --out for `trial merge`: `0/4` is the first of four
    /// shards. `auto` reads both numbers from Slurm, Kubernetes, GitLab, Buildkite or HyperQueue.
    #[arg(long, value_name = "I/N|auto", value_parser = parse_shard)]
    pub(crate) shard: Option<(u64, u64)>,
    #[command(flatten)]
    pub(crate) ci: super::CiArgs,
    /// The number of reruns with and without the faults of each distinct failure, to confirm that those faults cause
    /// it.
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub tries: u64,
    /// Injects no faults that terminate the application. Exactly-once copying survives such faults only with
    /// transactions.
    #[arg(long)]
    pub no_kills: bool,
    /// Keeps the input at consecutive offsets from 0. By default, some runs give it the offsets that a topic has after
    /// retention, compaction and transactions.
    #[arg(long)]
    pub plain_input: bool,
    /// Starts no more runs after the first failure.
    #[arg(long)]
    pub fail_fast: bool,
    /// The number of parallel runs. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    pub jobs: Option<NonZeroUsize>,
    /// The number from which all seeds and faults are derived. Change it to test different faults.
    #[arg(long, value_parser = parse_seed, default_value = "0", env = "TRIAL_CAMPAIGN")]
    pub campaign: u64,
    /// The folder for the HTML report and failed runs. Default: target/trial/.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
    /// The command that starts your application.
    #[arg(last = true, required_unless_present = "services_file", value_name = "COMMAND")]
    pub command: Vec<OsString>,
    #[command(flatten)]
    pub(crate) programs: ProgramArgs,
    /// Guides the search by coverage: saves fault sequences with rare coverage in this folder, and mutates them in
    /// later runs. The application's `sometimes` assertions count as coverage.
    #[arg(long, value_name = "DIR", requires = "simulated")]
    pub(crate) corpus: Option<PathBuf>,
    /// Stops a simulated run with faults and reports it as hung after this much real time without progress.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = parse_limit, requires = "simulated")]
    pub(crate) hang_after: Duration,
    #[command(flatten)]
    pub(crate) hosts: HostArgs,
}

impl HuntArgs {
    pub(crate) const MAX_RUNS: u64 = 100_000;
}

const HUNT_HELP: &str =
    "Each run uses a fresh cluster. With --copies, --feed or services, the faults include killing and
restarting the application. The application may then also exit after a fatal Kafka error, and is
restarted.

Examples:
  trial hunt --simulated --copies orders:invoices --expect at-least-once -- python billing.py
  trial hunt --simulated --feed orders --check 'python check.py' -- python sink.py
  trial hunt --simulated --feed orders --system shop.toml
  trial hunt --simulated --feed orders --compose compose.yaml
  trial hunt --runs 50 --copies orders:invoices --expect exactly-once -- python billing.py";

/// The cluster that an application gets, and what is expected of the application.
#[derive(Args, Debug, Clone)]
#[non_exhaustive]
pub struct ApplicationArgs {
    /// A scenario from `trial scenario list`, or a scenario file. The application replaces the scenario's workloads.
    /// Default: a healthy cluster.
    pub scenario: Option<String>,
    /// Creates a topic with N partitions, by default 1. Can be repeated.
    #[arg(long, value_name = "NAME[:N]", value_parser = parse_topic)]
    pub topic: Vec<(String, u32)>,
    /// Checks that the application copies each key from topic IN to one OUT topic. Creates the topics, fills IN, and
    /// stops the application once it has caught up.
    #[arg(long, value_name = "IN:OUT[,OUT]", group = "fed", value_parser = parse_copies, requires = "expect")]
    pub copies: Option<(String, String)>,
    #[command(flatten)]
    pub(crate) feeding: FeedArgs,
    /// The guarantee to check. Determines what a read_committed consumer must find in OUT: how often each key appears,
    /// or the same final values as in a fault-free run.
    #[arg(long, value_enum, requires = "fed")]
    pub expect: Option<Expectation>,
    /// A file of input records, one per line: a key, a tab and a value, or only a value. Default: key-1 with {"id":1},
    /// and so on.
    #[arg(long, value_name = "FILE", requires = "fed")]
    pub input: Option<PathBuf>,
    /// Treats this value in the --input file as a tombstone.
    #[arg(long, value_name = "TEXT", requires = "fed")]
    pub null_marker: Option<String>,
    /// How long the application must be idle before it is stopped. Default: 1s to 10s, depending on the work that
    /// remains.
    #[arg(long, value_name = "TIME", value_parser = parse_time_limit)]
    pub quiet_time: Option<Duration>,
    /// The number of input records to generate if --input is not given. Use 0 if the application produces its own
    /// input. Default: 300.
    #[arg(long, value_name = "N", requires = "fed", conflicts_with = "input")]
    #[arg(value_parser = clap::value_parser!(u32).range(..=scenarios_application::MAX_RECORDS as i64))]
    pub records: Option<u32>,
    /// Restarts a failed application up to N times, as a supervisor would.
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u32).range(..=100))]
    pub restarts: u32,
    /// Stops a run after this much real time, at most 12h. An application that has not finished by then fails. Default:
    /// 10m for `serve` with a command, 12h without, and 2m for `hunt`. With `hunt --simulated`, the limit is in
    /// simulated time and defaults to 10m.
    #[arg(long, value_name = "TIME", value_parser = parse_time_limit)]
    pub time_limit: Option<Duration>,
    /// Stops a run when its recording and history use this much memory, at most 16GiB. Also sets the size of each
    /// simulated disk.
    #[arg(long, value_name = "SIZE", default_value = "1GiB", value_parser = parse_size)]
    pub max_size: scenarios_file::Bytes,
    /// Enables a planted bug (see `trial bugs list`). Requires the `cargo museum` build.
    #[arg(long, value_name = "ID", env = "TRIAL_BUG")]
    pub bug: Option<String>,
    #[command(flatten)]
    pub settings: SettingArgs,
}

/// The hosts of a command inside the simulated world.
#[derive(Args, Debug, Clone)]
pub(crate) struct HostArgs {
    /// Runs N instances of the application, each on its own host. KAFKA_TRIAL_INSTANCE holds the instance number.
    /// Default: 1.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_INSTANCES)))]
    pub(crate) instances: Option<u32>,
    /// Enables TLS for the application. KAFKA_CLIENT_PROPERTIES and KAFKA_LIBRDKAFKA_CONF point to files with the
    /// client settings.
    #[arg(long)]
    pub(crate) tls: bool,
    /// Adds a SASL user for PLAIN and SCRAM, and requires all clients to log in. Can be repeated.
    #[arg(long = "user", value_name = "NAME:PASSWORD", value_parser = UserParser)]
    pub(crate) users: Vec<broker_security::TestUser>,
    /// The simulated date for the run and its setup commands: `2026-03-01`, `2026-03-01T23:59:00Z`. Default: the latest
    /// timestamp in the input, or noon UTC on 2026-01-01.
    #[arg(long)]
    pub(crate) date: Option<scenarios_application::Date>,
}

pub(super) fn first_given<const N: usize>(flags: [(&'static str, bool); N]) -> Option<&'static str> {
    flags.into_iter().find_map(|(flag, is_given)| is_given.then_some(flag))
}

impl HostArgs {
    /// The name of a flag that is on the command line.
    pub(crate) fn given(&self) -> Option<&'static str> {
        first_given([
            ("--instances", self.instances.is_some()),
            ("--tls", self.tls),
            ("--date", self.date.is_some()),
            ("--user", !self.users.is_empty()),
        ])
    }
}

/// The value of `--expect`.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Expectation {
    /// Every input record is copied; duplicates are allowed.
    AtLeastOnce,
    /// Every input record is copied exactly once.
    ExactlyOnce,
    /// The final result equals the result of a fault-free run.
    SameResult,
}

pub(super) fn parse_topic(text: &str) -> Result<(String, u32), String> {
    let (name, partitions) = text.split_once(':').unwrap_or((text, "1"));
    let partitions = partitions.parse().ok().filter(|count| *count > 0);
    Ok((name.to_owned(), partitions.ok_or("expected a name and a number of partitions: orders:3")?))
}

pub(super) fn parse_copies(text: &str) -> Result<(String, String), String> {
    match text.split_once(':') {
        Some((input, output)) if output.split(',').all(|one| one != input) => Ok((input.to_owned(), output.to_owned())),
        _ => Err("expected two different topics, or more: orders:invoices,dead".to_owned()),
    }
}

pub(super) fn parse_time_limit(text: &str) -> Result<Duration, String> {
    Some(parse_limit(text)?)
        .filter(|time| *time <= scenarios_application::MAX_TIME_LIMIT)
        .ok_or_else(|| "the maximum is 12h".to_owned())
}

pub(super) fn parse_size(text: &str) -> Result<scenarios_file::Bytes, String> {
    let size: scenarios_file::Bytes = text.parse()?;
    Some(size)
        .filter(|size| (1 << 20..=scenarios_application::MAX_SIZE).contains(&size.0))
        .ok_or_else(|| "expected 1MiB to 16GiB".to_owned())
}

/// Reads `--user`. Unlike clap's own parsers, it does not repeat an invalid value, which has a password.
#[derive(Clone)]
pub(super) struct UserParser;

impl clap::builder::TypedValueParser for UserParser {
    type Value = broker_security::TestUser;

    fn parse_ref(
        &self,
        _: &clap::Command,
        _: Option<&clap::Arg>,
        text: &std::ffi::OsStr,
    ) -> Result<Self::Value, clap::Error> {
        text.to_string_lossy()
            .parse()
            .map_err(|why| clap::Error::raw(clap::error::ErrorKind::InvalidValue, format!("--user: {why}\n")))
    }
}
