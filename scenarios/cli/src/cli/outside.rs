//! The arguments of `trial serve` and `trial hunt`.

use super::goal::{CheckLine, FeedArgs, ProgramArgs};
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
    /// The port of broker 1. The other brokers take the next ones. 0 selects free ports.
    #[arg(long, default_value_t = 9092)]
    pub port: u16,
    /// Makes certificates, serves clients with TLS, and prints their settings.
    #[arg(long)]
    pub tls: bool,
    /// Lets clients log in with PLAIN or SCRAM, and no others. May be repeated.
    #[arg(long = "user", value_name = "NAME:PASSWORD", value_parser = UserParser)]
    pub users: Vec<broker_security::TestUser>,
    /// The seed of the cluster. Default: the scenario's seed, or a random one.
    #[arg(long, value_parser = parse_seed, env = "TRIAL_SEED")]
    pub seed: Option<u64>,
    /// A new folder for the run's files. Default: target/trial/<scenario>-<seed>/, which is replaced.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
    /// Writes the bootstrap servers and the control URL to this new file as JSON, as soon as the cluster is ready.
    #[arg(long, value_name = "FILE")]
    pub addresses: Option<PathBuf>,
    /// Writes the logs of all nodes to `all.log` in the run's folder: `info`, `debug`, ...
    #[arg(long, value_name = "FILTER", env = "TRIAL_LOG")]
    pub log: Option<String>,
    /// Opens a live picture of the cluster in a browser, where clicks break it. Without a command, the scenario keeps its
    /// workloads; without a scenario, a producer and a group use the topic `demo`.
    #[arg(long)]
    pub open: bool,
    #[command(flatten)]
    pub(crate) check: CheckLine,
    /// The application. Without it, the cluster runs until Ctrl+C.
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}

const SERVE_HELP: &str = "The command gets KAFKA_BOOTSTRAP_SERVERS, and the URL of the control interface in KAFKA_TRIAL_CONTROL. When it ends, or at
Ctrl+C, the cluster heals and is judged. `trial replay` repeats the cluster's side without the application. The folder of the
run contains all data that the application sent.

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
    /// The number of runs with drawn faults. One without faults comes first, and all shards count together. With --time
    /// alone, it has no limit.
    #[arg(
        long,
        alias = "seeds",
        value_name = "N",
        default_value_t = 50,
        default_value_if("time", ArgPredicate::IsPresent, "100000")
    )]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=HuntArgs::MAX_RUNS))]
    pub runs: u64,
    /// Starts no more runs after this time: `90s`, `10m`. Reducing the failures then gets a fifth of it, and at least 30s.
    #[arg(long, value_name = "TIME", value_parser = parse_limit)]
    pub(crate) time: Option<Duration>,
    /// Does only this part of the runs, and writes them to --out for `trial merge`: `0/4` is the first of four. `auto` reads it
    /// from Slurm, Kubernetes, GitLab, Buildkite or HyperQueue.
    #[arg(long, value_name = "I/N|auto", value_parser = parse_shard)]
    pub(crate) shard: Option<(u64, u64)>,
    #[command(flatten)]
    pub(crate) ci: super::CiArgs,
    /// How often each kind of failure is tried with its faults, and without them.
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub tries: u64,
    /// Draws no fault that ends the command. Without transactions, no application copies exactly once under those.
    #[arg(long)]
    pub no_kills: bool,
    /// Draws no more faults after the first failure.
    #[arg(long)]
    pub fail_fast: bool,
    /// The number of parallel runs. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    pub jobs: Option<NonZeroUsize>,
    /// The number of the campaign. Different campaigns draw different faults.
    #[arg(long, value_parser = parse_seed, default_value = "0", env = "TRIAL_CAMPAIGN")]
    pub campaign: u64,
    /// The folder for the page and the failed runs. Default: target/trial/.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
    /// The application.
    #[arg(last = true, required_unless_present = "system", value_name = "COMMAND")]
    pub command: Vec<OsString>,
    #[command(flatten)]
    pub(crate) programs: ProgramArgs,
    /// Keeps the faults that reach something rare, such as a `sometimes` of the application, in this folder, and varies them.
    #[arg(long, value_name = "DIR", requires = "simulated")]
    pub(crate) corpus: Option<PathBuf>,
    /// Ends and reports a simulated run with faults that makes no progress for this much real time.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = parse_limit, requires = "simulated")]
    pub(crate) hang_after: Duration,
    #[command(flatten)]
    pub(crate) hosts: HostArgs,
}

impl HuntArgs {
    pub(crate) const MAX_RUNS: u64 = 100_000;
}

const HUNT_HELP: &str =
    "Each run has a cluster of its own. With --copies, --feed or --system, the application is also killed and started
again, and it may fail and be started again after an error that Kafka calls fatal.

Examples:
  trial hunt --simulated --copies orders:invoices --expect at-least-once -- python billing.py
  trial hunt --simulated --feed orders --check 'python check.py' -- python sink.py
  trial hunt --simulated --feed orders --system shop.toml
  trial hunt --runs 50 --copies orders:invoices --expect exactly-once -- python billing.py";

/// The cluster that an application gets, and what is expected of the application.
#[derive(Args, Debug, Clone)]
#[non_exhaustive]
pub struct ApplicationArgs {
    /// The name of a scenario in the catalog, or a scenario file. The application replaces its workloads. Default: a healthy
    /// cluster.
    pub scenario: Option<String>,
    /// Creates a topic with N partitions, by default 1. Can be repeated.
    #[arg(long, value_name = "NAME[:N]", value_parser = parse_topic)]
    pub topic: Vec<(String, u32)>,
    /// Expects the application to copy each key of the topic IN to one OUT. The topics are created, IN is filled, and the
    /// application is stopped once it has caught up.
    #[arg(long, value_name = "IN:OUT[,OUT]", group = "fed", value_parser = parse_copies, requires = "expect")]
    pub copies: Option<(String, String)>,
    #[command(flatten)]
    pub(crate) feeding: FeedArgs,
    /// The guarantee. It is what a consumer with read_committed must find in OUT: how often each key, or the same last
    /// values as without faults.
    #[arg(long, value_enum, requires = "fed")]
    pub expect: Option<Expectation>,
    /// The records of IN, one in each line: a key, a tab and a value, or values alone. Default: key-1 with {"id":1}, and so on.
    #[arg(long, value_name = "FILE", requires = "fed")]
    pub input: Option<PathBuf>,
    /// A value of --input that stands for a tombstone.
    #[arg(long, value_name = "TEXT", requires = "fed")]
    pub null_marker: Option<String>,
    /// Stops the command only after it has been quiet for at least this long. Default: 1s to 10s, by what it still lacks.
    #[arg(long, value_name = "TIME", value_parser = parse_time_limit)]
    pub quiet_time: Option<Duration>,
    /// The number of records in IN, without --input. With 0, the application writes them itself. Default: 300.
    #[arg(long, value_name = "N", requires = "fed", conflicts_with = "input")]
    #[arg(value_parser = clap::value_parser!(u32).range(..=scenarios_application::outside::MAX_RECORDS as i64))]
    pub records: Option<u32>,
    /// Starts a failed command again, at most this often, as a supervisor would.
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u32).range(..=100))]
    pub restarts: u32,
    /// Ends a run after this much real time, at most 12h. A command that is ended so has failed. Default: 10m for `serve` with a
    /// command, 12h without, and 2m for `hunt`. With `hunt --simulated` it is simulated time, by default 10m.
    #[arg(long, value_name = "TIME", value_parser = parse_time_limit)]
    pub time_limit: Option<Duration>,
    /// Ends a run when its recording and its history take this much memory, at most 16GiB. It is also the size of each disk.
    #[arg(long, value_name = "SIZE", default_value = "1GiB", value_parser = parse_size)]
    pub max_size: scenarios_file::Bytes,
    /// Plants this historic bug. Needs the build of `cargo museum`.
    #[arg(long, value_name = "ID", env = "TRIAL_BUG")]
    pub bug: Option<String>,
    #[command(flatten)]
    pub settings: SettingArgs,
}

/// The hosts of a command inside the simulated world.
#[derive(Args, Debug, Clone)]
pub(crate) struct HostArgs {
    /// Runs this many copies of the command, each on a host of its own, with its number in KAFKA_TRIAL_INSTANCE. Default: 1.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_INSTANCES)))]
    pub(crate) instances: Option<u32>,
    /// Serves the command with TLS. KAFKA_CLIENT_PROPERTIES and KAFKA_LIBRDKAFKA_CONF name the files with its settings.
    #[arg(long)]
    pub(crate) tls: bool,
    /// Lets clients log in with PLAIN or SCRAM, and no others. May be repeated.
    #[arg(long = "user", value_name = "NAME:PASSWORD", value_parser = UserParser)]
    pub(crate) users: Vec<broker_security::TestUser>,
    /// The date of the run and of its setups: `2026-03-01`, `2026-03-01T23:59:00Z`. Default: the newest time in the input, or
    /// noon UTC on 2026-01-01.
    #[arg(long)]
    pub(crate) date: Option<scenarios_application::outside::Date>,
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
    AtLeastOnce,
    ExactlyOnce,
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
        .filter(|time| *time <= scenarios_application::outside::MAX_TIME_LIMIT)
        .ok_or_else(|| "the maximum is 12h".to_owned())
}

pub(super) fn parse_size(text: &str) -> Result<scenarios_file::Bytes, String> {
    let size: scenarios_file::Bytes = text.parse()?;
    Some(size)
        .filter(|size| (1 << 20..=scenarios_application::outside::MAX_SIZE).contains(&size.0))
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
