//! The command line.

mod container;
mod dev;
mod directory;
mod format;
mod life;
mod log;
mod metrics;
mod open_files;
mod privacy;
mod properties;
mod scram;
mod start;
mod store;

use broker_env::{SharedEnv, TokioEnv};
use broker_types::Uuid;
use clap::{Args, CommandFactory, Parser, Subcommand, ValueEnum};
use rand_core::Rng;
use std::ffi::OsString;
use std::io::Write;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::ExitCode;
use tokio::runtime::{Builder, Runtime};

const EXAMPLE: &str = "Example:\n  broker dev --topic orders:3";

const EXIT_CODES: &str = "Exit codes:
    0  success, or a clean shutdown
    1  an error or a panic
    2  invalid usage
  130  Ctrl+C interrupted the shutdown

`broker dev -- COMMAND` exits with the code of that command.";

/// A Kafka broker and controller.
#[derive(Parser, Debug)]
#[command(name = "broker", version, after_help = EXAMPLE, after_long_help = format!("{EXAMPLE}\n\n{EXIT_CODES}"))]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    log: log::LogArgs,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Prints a random id for a new cluster
    RandomUuid,
    /// Formats a node's log directories
    Format(FormatArgs),
    /// Runs one node
    Start(StartArgs),
    /// Runs a complete local cluster in one process
    Dev(DevArgs),
    /// Formats and runs a node that is configured by KAFKA_* environment variables
    ///
    /// If no such variable is set, runs a local cluster that listens on all interfaces
    Container(ContainerArgs),
    /// Prints a completion script for a shell
    Completions { shell: clap_complete::Shell },
    /// Prints the manual page
    Man,
}

#[derive(Args, Debug)]
#[command(after_help = "Example:\n  broker format -t \"$(broker random-uuid)\" -c server.properties --standalone")]
struct FormatArgs {
    /// Cluster id; use the same id on all nodes (see `broker random-uuid`)
    #[arg(short = 't', long, allow_hyphen_values = true)]
    cluster_id: String,
    /// The node's server.properties
    #[arg(short, long, value_name = "FILE")]
    config: PathBuf,
    /// Skips directories that are already formatted
    #[arg(short = 'g', long)]
    ignore_formatted: bool,
    /// Creates an initial SCRAM user
    ///
    /// For example 'SCRAM-SHA-256=[name=alice,password=secret]'; may be repeated. Pass the same users to all
    /// controllers
    #[arg(short = 'S', long, value_name = "CREDENTIAL")]
    add_scram: Vec<String>,
    #[command(flatten)]
    voters: VoterArgs,
}

#[derive(Args, Debug)]
#[group(multiple = false)]
#[command(next_help_heading = "Voters")]
struct VoterArgs {
    /// Makes this controller the only voter
    #[arg(short, long)]
    standalone: bool,
    /// Comma-separated initial voters; pass the same list to all controllers
    #[arg(short = 'I', long, value_name = "ID@HOST:PORT:DIRECTORY", value_delimiter = ',')]
    #[arg(value_parser = format::initial_controller)]
    initial_controllers: Vec<broker_node::VoterEndpoint>,
    /// Formats without initial voters, to join a running cluster (the default for brokers)
    #[arg(short = 'N', long)]
    no_initial_controllers: bool,
}

#[derive(Args, Debug)]
struct ContainerArgs {
    /// Id of the cluster
    #[arg(long, env = "CLUSTER_ID", hide_env_values = true)]
    cluster_id: Option<String>,
    /// Base configuration, which KAFKA_* variables override
    ///
    /// By default /mnt/shared/config/server.properties, if that file exists
    #[arg(short, long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Address for Prometheus metrics
    #[arg(long, value_name = "HOST:PORT")]
    metrics: Option<String>,
    /// Options to pass to `broker dev` when running a local cluster
    #[arg(last = true)]
    dev: Vec<String>,
    #[command(flatten)]
    voters: VoterArgs,
}

#[derive(Args, Debug)]
#[command(after_help = "Example:\n  broker start -c server.properties")]
struct StartArgs {
    /// The node's server.properties
    #[arg(short, long, value_name = "FILE")]
    config: PathBuf,
    /// Overrides a configuration key; may be repeated
    #[arg(long = "override", value_name = "KEY=VALUE")]
    overrides: Vec<String>,
    /// Address for Prometheus metrics
    #[arg(long, value_name = "HOST:PORT")]
    metrics: Option<String>,
}

#[derive(Args, Debug)]
#[command(after_help = "Example:\n  broker dev --port 0 --topic orders:3 -- pytest")]
struct DevArgs {
    /// Number of brokers
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=100))]
    brokers: u16,
    /// Number of controllers
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=9))]
    controllers: u16,
    /// Port of broker 1
    ///
    /// Broker 2 listens on the next port, and so on. 0 chooses free ports
    #[arg(long, default_value_t = 9092)]
    port: u16,
    /// The address on which the brokers listen
    ///
    /// Use 0.0.0.0 in a container whose ports are published; clients connect to 127.0.0.1
    #[arg(long, value_name = "ADDRESS", default_value_t = Ipv4Addr::LOCALHOST)]
    listen: Ipv4Addr,
    /// Creates a topic; may be repeated
    ///
    /// PARTITIONS defaults to 1
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS]", value_parser = dev::topic)]
    topics: Vec<(String, i32)>,
    /// Enables TLS and prints the client settings
    #[arg(long, help_heading = "Security")]
    tls: bool,
    /// Adds a PLAIN/SCRAM user and requires login; may be repeated
    #[arg(long = "user", help_heading = "Security", value_name = "NAME:PASSWORD", value_parser = UserParser)]
    users: Vec<broker_security::TestUser>,
    /// Enables tiered storage
    ///
    /// A folder next to the data serves as the object store. Topics created with --topic are tiered
    #[arg(long)]
    tiered: bool,
    /// Output format of the connection details
    #[arg(long, value_enum, default_value_t = Format::Text, hide_short_help = true)]
    format: Format,
    /// Data directory; by default, data is deleted on exit
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Sets a configuration key on all nodes; may be repeated
    #[arg(long = "override", value_name = "KEY=VALUE")]
    overrides: Vec<String>,
    /// Runs this command with KAFKA_BOOTSTRAP_SERVERS set
    ///
    /// When the command ends, `broker` stops the cluster and exits with the command's exit code
    #[arg(last = true)]
    command: Vec<OsString>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum Format {
    /// Human-readable text
    Text,
    /// One line with a JSON object
    Json,
}

/// Prints a generated file. A closed pipe (`| head`) is not an error.
fn print(text: &[u8]) -> anyhow::Result<ExitCode> {
    match std::io::stdout().write_all(text) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(ExitCode::SUCCESS),
    }
}

fn print_line(line: impl std::fmt::Display) -> anyhow::Result<()> {
    print(format!("{line}\n").as_bytes()).map(drop)
}

/// Executes the command.
///
/// # Errors
/// Describes in one sentence what is wrong and what to do.
pub(crate) fn run(cli: Cli) -> anyhow::Result<ExitCode> {
    privacy::restrict_umask();
    match cli.command {
        Command::RandomUuid => {
            let runtime = runtime()?;
            print_line(random_uuid(&runtime))?;
            Ok(ExitCode::SUCCESS)
        }
        Command::Format(args) => {
            cli.log.init("warn")?;
            format::run(&args)
        }
        Command::Start(args) => {
            cli.log.init("info")?;
            open_files::raise_limit();
            start::run(&args)
        }
        Command::Dev(args) => {
            cli.log.init("warn")?;
            open_files::raise_limit();
            dev::run(&args, None)
        }
        Command::Container(args) => container::run(&args, &cli.log),
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "broker", &mut script);
            print(&script)
        }
        Command::Man => {
            let mut page = Vec::new();
            clap_mangen::Man::new(Cli::command()).render(&mut page)?;
            print(&page)
        }
    }
}

fn runtime() -> anyhow::Result<Runtime> {
    Ok(Builder::new_multi_thread().enable_all().build()?)
}

fn env(runtime: &Runtime) -> SharedEnv {
    TokioEnv::new(runtime.handle().clone())
}

/// Returns a random UUID (RFC 9562, version 4) that does not start with a dash, because a command line would treat it as a
/// flag.
fn random_uuid(runtime: &Runtime) -> Uuid {
    let mut entropy = env(runtime).entropy("random-uuid");
    loop {
        let bits = u128::from(entropy.next_u64()) << 64 | u128::from(entropy.next_u64());
        let version = bits & !(0xf << 76) & !(0x3 << 62) | 0x4 << 76 | 0x2 << 62;
        let id = Uuid(version);
        if !id.to_string().starts_with('-') {
            return id;
        }
    }
}

/// Reads `--user`. Unlike clap's own parsers, it does not repeat an invalid value, which has a password.
#[derive(Clone)]
struct UserParser;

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
