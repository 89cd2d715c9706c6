//! The command line of `trial`.

mod apache_kafka;
mod application;
mod campaign;
mod command_list;
pub(crate) mod file_flags;
mod help;
mod inspection;
mod programs;
pub(crate) mod recorded_run;
mod settings;
mod simulation;

pub use campaign::MutantsArgs;
pub(crate) use inspection::LookArgs;
pub use inspection::PackArgs;

pub(crate) use application::HostArgs;
pub use application::{ApplicationArgs, Expectation, HuntArgs, ServeArgs};
pub(crate) use programs::{InputFormat, ProgramArgs};
pub(crate) use reports::text::lines as wrapped;
pub(crate) use simulation::GuestArgs;

use clap::{Args, FromArgMatches, Parser, Subcommand, ValueEnum};
use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::PathBuf;

/// Deterministic simulation testing for Kafka clusters and the applications that use them.
///
/// `trial` runs a whole cluster on a simulated network, disk and clock, injects faults, and checks Kafka's guarantees.
/// The same seed and build always reproduce the same run.
///
/// Start with `trial run leader-crash --seed 42`, in which a partition leader loses power.
#[derive(Parser, Debug)]
#[command(name = "trial", version, max_term_width = 100, propagate_version = true, mut_subcommands = help::arrange)]
#[command(help_template = command_list::TEMPLATE, before_help = command_list::short(), before_long_help = command_list::long())]
#[command(after_help = EXAMPLE, after_long_help = EXIT_CODES, mut_args = |arg| arg.hide_short_help(true))]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
    #[command(flatten)]
    pub common: Common,
}

impl Cli {
    /// Returns `None` for all that needs a text: a mistake, `--help` or `--version`.
    pub(crate) fn parse_if_valid(words: impl Iterator<Item = OsString>) -> Option<Self> {
        Cli::from_arg_matches(&Cli::without_help().try_get_matches_from(words).ok()?).ok()
    }

    /// Laying out the help takes as long as a short run.
    pub(crate) fn without_help() -> clap::Command {
        Common::augment_args(Command::augment_subcommands(clap::Command::new("trial")))
    }
}

const EXAMPLE: &str = "Example:
  trial run leader-crash --seed 42

`trial COMMAND -h` explains a command. `trial --help` lists all commands and the exit codes.";

const EXIT_CODES: &str = "Exit codes:
   0  pass                                10  a guarantee was violated
   2  invalid usage                       11  inconclusive: the run does not answer its question
   4  nothing selected                    12  not deterministic: two runs of one seed differ
  13  another build wrote this run       14  a file is invalid
  75  the machine failed; try again      101  trial itself panicked, or a run crashed or hung
 130  interrupted                        143  terminated";

/// Options of every command.
#[derive(Args, Debug, Clone)]
pub struct Common {
    /// The format of the results on stdout.
    #[arg(long, global = true, value_enum, default_value_t = Format::Text, env = "TRIAL_FORMAT")]
    pub format: Format,
    /// When to use colors. `NO_COLOR` turns them off as well.
    #[arg(long, global = true, value_enum, default_value_t = When::Auto, env = "TRIAL_COLOR")]
    pub color: When,
    /// How to show progress on stderr.
    #[arg(long, global = true, value_enum, default_value_t = Progress::Auto, env = "TRIAL_PROGRESS")]
    pub progress: Progress,
    /// Prints only the verdict.
    #[arg(short, long, global = true, conflicts_with = "verbose", env = "TRIAL_QUIET")]
    pub quiet: bool,
    /// Lists all events and all checks.
    #[arg(short, long, global = true, env = "TRIAL_VERBOSE")]
    pub verbose: bool,
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub enum Format {
    /// A human-readable report.
    Text,
    /// One JSON value.
    Json,
    /// JUnit XML, with a test case for each guarantee in each scenario. Only for `run`, `serve` and campaigns.
    Junit,
    /// Annotations and a job summary for GitHub Actions. Only for `run`, `serve` and campaigns.
    Github,
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub enum When {
    /// If stdout is a terminal.
    Auto,
    Always,
    Never,
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub enum Progress {
    /// A live status line on a terminal, otherwise periodic log lines.
    Auto,
    /// Periodic log lines.
    Plain,
    None,
}

#[derive(Subcommand, Debug)]
pub enum Command {
    /// Simulates one scenario with one seed, using its built-in clients or your application.
    Run(RunArgs),
    /// Checks recorded client histories for consistency, from `trial run`, Jepsen or other tests.
    Check(CheckArgs),
    /// Reproduces a recorded run, on this machine or another, and lets you inspect its hosts.
    Replay(ReplayArgs),
    /// Bundles a run and the files it read into one archive, for `replay --bundle`.
    Pack(PackArgs),
    /// Reduces a failing run to a small scenario that fails in the same way.
    ///
    /// Writes the result to `smallest.toml`, even after Ctrl+C. Exits with 0 if the file was written, 4 if the run
    /// passes, and 11 if the run is inconclusive.
    Shrink(ShrinkArgs),
    /// Prints the report of a recorded run and regenerates its HTML pages.
    Report(ReportArgs),
    /// Compares two recorded runs: their scenarios, results and events.
    Diff(DiffArgs),
    /// Exports a recorded run for Perfetto, ShiViz or Wireshark.
    Export(ExportArgs),
    /// Explains a term, what happened to a record, or why a run was inconclusive.
    ///
    /// `trial explain lost-write` prints what the check guarantees, with an example. `trial explain target/trial/...
    /// orders-0@199` prints which brokers stored the record, when it was acknowledged, and which broker removed it.
    Explain(ExplainArgs),
    /// Teaches Kafka in short lessons: predict what a cluster will do, then watch the run.
    Learn(LearnArgs),
    /// Runs workloads against a real Kafka cluster and checks what its clients saw.
    Torture(TortureArgs),
    /// Serves a simulated cluster on local ports in real time, for any Kafka client.
    Serve(ServeArgs),
    /// Tests your application with fault injection, and finds the faults that break it.
    Hunt(HuntArgs),
    /// Runs a campaign: simulates scenarios with many seeds, and groups the failures.
    Explore(ExploreArgs),
    /// Combines the shards of `explore --out` or `hunt --shard` into one campaign report.
    Merge(MergeArgs),
    /// Runs the release suite to decide whether a broker build can be released.
    ///
    /// The suite is a fixed set of scenarios, and --campaign selects their seeds. Stops at the first new failure.
    Verify(VerifyArgs),
    /// Lists the branches of Apache Kafka that no scenario takes, and the mutants that no check detects.
    ///
    /// A mutant forces one condition, or skips one call. Exits with 0 however many mutants survive.
    Mutants(MutantsArgs),
    /// Runs the seeds that a campaign sends to it.
    #[command(hide = true)]
    Worker,
    /// Answers one request of the playground, from the standard input.
    #[command(hide = true)]
    PlaygroundRun,
    /// Writes the static files of the playground, apart from its WebAssembly.
    #[command(hide = true)]
    PlaygroundFiles {
        /// Their folder.
        dir: PathBuf,
        /// The URL of the published lessons.
        #[arg(long)]
        lessons: Option<String>,
    },
    /// Prints the page of the lessons whose file name is on the standard input, or nothing if there is no such page.
    #[command(hide = true)]
    PlaygroundLesson,
    /// Lists, prints, creates and validates scenarios.
    #[command(subcommand)]
    Scenario(ScenarioCommand),
    /// Lists and reproduces known bugs that `cargo museum` plants in the built-in broker.
    #[command(subcommand)]
    Bugs(BugsCommand),
    /// Measures the speed of the simulation with fixed seeds.
    Bench(BenchArgs),
    /// Checks that runs are deterministic on this machine, by running each scenario in two processes.
    Doctor(DoctorArgs),
    /// Prints a completion script for a shell.
    Completions {
        /// The shell to generate completions for.
        shell: clap_complete::Shell,
    },
    /// Prints the manual page.
    Man,
}

/// The limit of the commands that read the timeline of a run.
#[derive(Args, Debug, Clone, Copy)]
pub struct TimelineLimit {
    /// The maximum uncompressed size of a stored timeline. Larger timelines are rejected.
    #[arg(long, value_name = "MIB", default_value_t = 1024)]
    pub max_timeline_mib: u64,
}

/// `trial replay`.
#[derive(Args, Debug, Clone)]
pub struct ReplayArgs {
    /// The folder of a run: target/trial/<scenario>-<seed>/. Append a time such as `@12.3s` to stop clients and faults
    /// there; later events then differ from the recorded run.
    #[arg(required_unless_present = "bundle", default_value = ".", hide_default_value = true)]
    pub run: PathBuf,
    /// Replays an archive from `trial pack` instead of a folder. The programs in the archive run with your permissions,
    /// so only replay archives that you trust.
    #[arg(long, value_name = "FILE", conflicts_with = "run")]
    pub(crate) bundle: Option<PathBuf>,
    /// Stops clients and faults at this simulated time: `500ms`, `12.3s`.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub until: Option<std::time::Duration>,
    /// The SASL users of the recorded run. Pass them again, because a run's folder stores no passwords.
    #[arg(long = "user", value_name = "NAME:PASSWORD", value_parser = application::UserParser)]
    pub(crate) users: Vec<broker_security::TestUser>,
    /// The Apache Kafka that the recorded run used. For safety, this choice is never read from the run's folder.
    #[arg(long, value_name = "VERSION|DIR")]
    pub(crate) kafka: Option<String>,
    #[command(flatten)]
    pub(crate) tuning: apache_kafka::TuningArgs,
    #[command(flatten)]
    pub(crate) programs: ProgramArgs,
    /// The application command that the recorded run used. For safety, a command stored in the run's folder is never
    /// executed.
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
    #[command(flatten)]
    pub(crate) looks: LookArgs,
}

/// `trial shrink`.
#[derive(Args, Debug, Clone)]
#[non_exhaustive]
pub struct ShrinkArgs {
    /// The name of a scenario in the catalog, a scenario file, `swarm`, or the folder of a run.
    pub scenario: String,
    /// The seed of the failing run. Default: the scenario's seed.
    #[arg(long, value_parser = parse_seed, env = "TRIAL_SEED")]
    pub seed: Option<u64>,
    /// The output folder, which must not contain a `smallest.toml`. Default: target/trial/<scenario>-<seed>-shrunk/,
    /// where that file is overwritten.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
    /// Limits the search to N times the simulated events of the original run. N ranges from 5 to 200.
    #[arg(long, alias = "seeds", value_name = "N", default_value_t = scenarios_campaign::shrink::RUNS, env = "TRIAL_RUNS")]
    #[arg(value_parser = clap::value_parser!(u64).range(5..=scenarios_campaign::shrink::RUNS))]
    pub runs: u64,
    /// The number of parallel runs, which does not affect the result. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    pub jobs: Option<NonZeroUsize>,
    /// Enables a planted bug (see `trial bugs list`). Requires the `cargo museum` build.
    #[arg(long, value_name = "ID", env = "TRIAL_BUG")]
    pub bug: Option<String>,
    #[command(flatten)]
    pub settings: SettingArgs,
    #[command(flatten)]
    pub(crate) guests: GuestArgs,
}

/// `trial report`.
#[derive(Args, Debug, Clone)]
pub struct ReportArgs {
    /// The folder of a run: target/trial/<scenario>-<seed>/.
    pub run: PathBuf,
    #[command(flatten)]
    pub limit: TimelineLimit,
}

/// `trial diff`.
#[derive(Args, Debug, Clone)]
pub struct DiffArgs {
    /// The folder of a run.
    pub first: PathBuf,
    /// The folder of the run to compare with.
    pub second: PathBuf,
    #[command(flatten)]
    pub limit: TimelineLimit,
}

/// `trial export`.
#[derive(Args, Debug, Clone)]
pub struct ExportArgs {
    /// The folder of a run: target/trial/<scenario>-<seed>/.
    pub run: PathBuf,
    /// The output format.
    #[arg(long, value_enum)]
    pub to: ExportFormat,
    /// The file to write. Default: `run` with the extension of the format, in the folder of the run.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
    /// With `shiviz`, omits events before this time. ShiViz becomes slow with more than a few hundred events.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub from: Option<std::time::Duration>,
    /// With `shiviz`, omits events after this time.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub until: Option<std::time::Duration>,
    #[command(flatten)]
    pub limit: TimelineLimit,
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub enum ExportFormat {
    /// Nodes, leaders, faults and logs over time, for ui.perfetto.dev.
    Perfetto,
    /// The causal order of events, for ShiViz.
    Shiviz,
    /// A packet capture, for a Wireshark or tshark that supports the request versions of Kafka 4.
    Pcap,
}

/// `trial learn`.
#[derive(Args, Debug, Clone)]
pub struct LearnArgs {
    /// The number of the lesson to take. Omit the number to list all lessons.
    pub number: Option<usize>,
    /// Runs all lessons and writes them to this folder as a static site. Open index.html to start.
    #[arg(long, value_name = "DIR", conflicts_with = "number")]
    pub out: Option<PathBuf>,
    /// Opens the playground, a cluster that you can break in the browser. With a lesson number, uses that lesson's
    /// cluster. Press Ctrl+C to stop.
    #[arg(long, conflicts_with = "out")]
    pub(crate) play: bool,
    /// The URL of a published playground, used for the "Try it yourself" links.
    #[arg(long, value_name = "URL", requires = "out")]
    pub(crate) playground: Option<String>,
}

/// `trial explain`.
#[derive(Args, Debug, Clone)]
pub struct ExplainArgs {
    /// A term, command, check, coverage point, fault, loss reason, setting or error code, or the folder of a run.
    #[arg(value_name = "WORD|RUN", required_unless_present = "command", default_value = "", hide_default_value = true)]
    pub what: String,
    /// The record to trace, as a partition and an offset: `orders-0@199`. By default, explains the run's unmet
    /// requirements or its first lost record.
    pub record: Option<String>,
    #[command(flatten)]
    pub limit: TimelineLimit,
    #[command(flatten)]
    pub(crate) cures: recorded_run::CureArgs,
}

/// `trial run`.
#[derive(Args, Debug, Clone)]
pub struct RunArgs {
    /// A scenario from `trial scenario list`, a scenario file, or `swarm` to generate a scenario from the seed.
    pub scenario: String,
    /// The seed that determines all timing and randomness. Accepts a decimal number, 16 hex digits, or 0x and hex
    /// digits. Default: the scenario's seed, or a random seed.
    #[arg(long, value_parser = parse_seed, env = "TRIAL_SEED")]
    pub seed: Option<u64>,
    /// Stops clients and faults at this simulated time: `500ms`, `12s`.
    #[arg(long, value_name = "TIME", value_parser = parse_time, env = "TRIAL_UNTIL")]
    pub until: Option<std::time::Duration>,
    /// Enables a planted bug (see `trial bugs list`). Requires the `cargo museum` build.
    #[arg(long, value_name = "ID", env = "TRIAL_BUG")]
    pub bug: Option<String>,
    /// Writes the logs of all nodes to `all.log` in the run's folder, with simulated times: `info`, `debug`, `broker_core=trace`, ...
    #[arg(long, value_name = "FILTER", env = "TRIAL_LOG")]
    pub log: Option<String>,
    /// A new folder for the run's files. Default: target/trial/<scenario>-<seed>/, which is overwritten.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
    /// Opens the report in a browser. Prints the report's path if no browser is found.
    #[arg(long, env = "TRIAL_OPEN")]
    pub open: bool,
    #[command(flatten)]
    pub settings: SettingArgs,
    /// Checks a client history reconstructed from network traffic, as `serve` does, instead of the history that the
    /// workloads record.
    #[arg(long)]
    pub from_wire: bool,
    /// Injects a power loss at the Nth crash point, counted from 1, to reproduce a run of `explore --crash-points`.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) crash_point: Option<u32>,
    /// Writes no files. For runs whose result another process reads.
    #[arg(long, hide = true, conflicts_with_all = ["out", "log", "open"])]
    pub no_files: bool,
    /// Writes the checkpoints of the trace to this file, to compare two runs.
    #[arg(long, value_name = "FILE", hide = true)]
    pub checkpoints: Option<PathBuf>,
    /// Writes the events of the trace to this file, one per line, to see where two runs start to differ.
    #[arg(long, value_name = "FILE", hide = true)]
    pub events: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) guests: GuestArgs,
}

/// `trial check`.
#[derive(Args, Debug, Clone)]
#[command(after_help = CHECK_HELP)]
pub struct CheckArgs {
    /// History files, or folders written by `trial run` or Jepsen.
    #[arg(required = true, value_name = "HISTORY")]
    pub histories: Vec<PathBuf>,
    /// The data model to check the histories against. Default: detected for each history.
    #[arg(long, value_parser = models(), env = "TRIAL_MODEL")]
    pub model: Option<checker::Model>,
    /// The isolation level required of list-append transactions: read-committed, snapshot-isolation, serializable, ...
    #[arg(long, default_value_t, env = "TRIAL_LEVEL")]
    pub level: checker::Level,
    /// The maximum number of search steps for each history. A history that needs more is inconclusive.
    #[arg(long, value_name = "STEPS", default_value_t = checker::Options::BUDGET, env = "TRIAL_BUDGET")]
    pub budget: u64,
    /// Whether values are `[key value]`, with one register for each key. Default: detected for each history.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub independent: Option<bool>,
    /// The initial value of each register, in EDN. Default: nil.
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    pub initial: Option<String>,
    /// The maximum size of each history. A history is checked in memory.
    #[arg(long, value_name = "SIZE", default_value = "1GiB", env = "TRIAL_MAX_SIZE")]
    pub max_size: scenarios_file::Bytes,
}

fn models() -> impl clap::builder::TypedValueParser<Value = checker::Model> {
    use clap::builder::TypedValueParser;
    clap::builder::PossibleValuesParser::new(checker::Model::ALL.map(checker::Model::name))
        .try_map(|name| name.parse::<checker::Model>())
}

const CHECK_HELP: &str = "Models:
  kafka         what clients of Kafka see: lost writes, duplicates, order, stale reads, ...
  log           each partition as one linearizable log
  register      :read and :write; the first value is nil, or --initial
  cas-register  the same with :cas [from to]
  kv            :get, :put and :append of strings by key; a missing key has an empty string
  list-append   transactions that append to lists and read them

Formats, detected by content:
  JSON lines    one operation per line, as `trial run` writes them (history.jsonl)
  EDN           {:process 0, :type :invoke, :f :append, :key \"0\", :value \"x\"}, then :ok, :fail or :info
  Jepsen's log  INFO  jepsen.util - 4<TAB>:invoke<TAB>:cas<TAB>[2 4]
  history.txt   4<TAB>:invoke<TAB>:cas<TAB>[2 4]
  JSON          the maps of EDN as objects, in an array (elle-cli) or one per line

Examples:
  trial check target/trial/leader-crash-000000000000002a/     the history of a run
  trial check etcd_*.log --model cas-register                 Jepsen's logs
  trial check history.edn --format json | jq '.[].verdict'

All histories are checked, and the worst result determines the exit code. From worst to best:
14 (invalid history; the message names the line), 10 (a guarantee was violated),
11 (inconclusive: the history is empty or needs more search steps), 0 (pass).";

/// `trial torture`.
#[derive(Args, Debug, Clone)]
#[command(after_help = TORTURE_HELP)]
pub struct TortureArgs {
    /// The bootstrap servers, separated by commas: `localhost:9092`.
    #[arg(long, value_name = "HOST:PORT", required = true, value_delimiter = ',', value_parser = parse_server, env = "TRIAL_BOOTSTRAP")]
    pub bootstrap: Vec<(String, u16)>,
    /// How long the clients run: `30s`, `10m`.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_time, env = "TRIAL_TIME")]
    pub time: std::time::Duration,
    /// The workloads to run. Default: all workloads at once.
    #[arg(long, value_name = "NAME", value_enum, num_args = 1.., value_delimiter = ',', env = "TRIAL_WORKLOAD")]
    pub workload: Vec<scenarios_runner::torture::Kind>,
    /// The replication factor of the topics. Default: 3, or the number of brokers if there are fewer.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=100), env = "TRIAL_REPLICATION_FACTOR")]
    pub replication_factor: Option<u16>,
    /// A Java client properties file with TLS and SASL settings. Only those settings and `security.protocol` are used.
    #[arg(long, value_name = "FILE", env = "TRIAL_COMMAND_CONFIG")]
    pub command_config: Option<PathBuf>,
    /// Keeps the test topics after the run, so that you can inspect them.
    #[arg(long, env = "TRIAL_KEEP_TOPICS")]
    pub keep_topics: bool,
    /// A new folder for the history. Default: target/trial/torture/, which is overwritten.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
}

const TORTURE_HELP: &str =
    "The clients run in real time against Apache Kafka or `broker`. Inject your own faults while they
run, for example by killing brokers. The checks detect lost, duplicated and reordered records,
partially applied transactions, and more.

Topics, groups and transactional ids are prefixed with `trial-` and a random number. The topics
and groups are deleted at the end. Ctrl+C stops the clients early and still checks their history.
A second Ctrl+C exits immediately and deletes nothing.

The report and exit codes match `trial check`, which can check the saved history again. The
checks assume that brokers never lose acknowledged data, so a loss after a power failure or an
unclean election counts as a violation.

Examples:
  trial torture --bootstrap localhost:9092
  trial torture --bootstrap localhost:9092 --time 2m --workload transfer transform";

/// `trial explore`.
#[derive(Args, Debug, Clone)]
pub struct ExploreArgs {
    /// The scenarios to run: catalog names, catalog folders, files or directories. Default: all catalog scenarios that
    /// are expected to pass, except those tagged `slow`.
    pub scenarios: Vec<String>,
    /// Runs only scenarios with one of these tags. Can be repeated.
    #[arg(long = "tag", value_name = "TAG", value_delimiter = ',', conflicts_with = "swarm")]
    pub tags: Vec<String>,
    /// Compares several values of one setting on the same seeds. --runs then applies to each value.
    #[arg(long, value_name = "KEY=A,B", value_parser = parse_comparison, conflicts_with = "swarm")]
    pub compare: Option<(String, Vec<String>)>,
    /// Tests crash recovery: repeats one run with a power loss at each file rename, removal, sync and failed write of
    /// its nodes. Use --runs to test only a sample of these crash points.
    #[arg(long, conflicts_with_all = ["swarm", "compare"], requires = "scenarios")]
    pub(crate) crash_points: bool,
    /// Starts no more runs after the first failure.
    #[arg(long)]
    pub fail_fast: bool,
    /// Generates a new scenario from each seed (swarm testing). The cluster, settings, workloads and faults all vary.
    #[arg(long, conflicts_with = "scenarios", env = "TRIAL_SWARM")]
    pub swarm: bool,
    /// Like --swarm, but generates only stress scenarios: small clusters with short timeouts and about one fault per
    /// second.
    #[arg(long, conflicts_with_all = ["scenarios", "tags", "compare", "crash_points", "corpus", "config"])]
    pub(crate) storms: bool,
    /// Guides the search by coverage: saves scenarios with rare coverage in this folder, and mutates a saved scenario
    /// in every second run. With --kafka, only runs the saved scenarios, rarest first.
    #[arg(long, value_name = "DIR", requires = "swarm", conflicts_with = "scenarios")]
    pub(crate) corpus: Option<PathBuf>,
    /// The folder for result files, the HTML report and failed runs. Each result is saved when its run ends, for `trial
    /// merge`; repeat the command to resume an interrupted shard. Default: target/trial/, with no result files.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub failures: FailureArgs,
    #[command(flatten)]
    pub(crate) gate: GateArgs,
    /// The total number of runs, across all shards. Default: ten per scenario, 300 with --swarm, or no limit with
    /// --time.
    #[arg(long = "runs", alias = "seeds", value_name = "N", env = "TRIAL_SEEDS")]
    pub seeds: Option<u64>,
    /// Starts no more runs after this time: `90s`, `10m`.
    #[arg(long, value_name = "TIME", value_parser = parse_time, env = "TRIAL_TIME")]
    pub time: Option<std::time::Duration>,
    /// The number of parallel runs. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    pub jobs: Option<NonZeroUsize>,
    /// Runs one part of the campaign, to split it across machines: `0/4` is the first of four shards. `auto` reads both
    /// numbers from Slurm, Kubernetes, GitLab, Buildkite or HyperQueue.
    #[arg(long, value_name = "I/N|auto", value_parser = parse_shard, env = "TRIAL_SHARD")]
    pub shard: Option<(u64, u64)>,
    #[command(flatten)]
    pub(crate) ci: CiArgs,
    /// The number from which the seeds of all runs are derived. Change it to test different seeds.
    #[arg(long, value_parser = parse_seed, default_value = "0", env = "TRIAL_CAMPAIGN")]
    pub campaign: u64,
    /// Enables a planted bug (see `trial bugs list`). Requires the `cargo museum` build.
    #[arg(long, value_name = "ID", env = "TRIAL_BUG")]
    pub bug: Option<String>,
    #[command(flatten)]
    pub settings: SettingArgs,
    #[command(flatten)]
    pub(crate) guests: GuestArgs,
}

/// Which failures do not fail a campaign.
#[derive(Args, Debug, Clone)]
pub(crate) struct GateArgs {
    /// Retries each failure on this unpatched Apache Kafka, to identify regressions. Exits with 10 if a failure is new,
    /// 11 if a comparison is undecided, and 0 if all failures also occur on the baseline.
    #[arg(long, value_name = "VERSION|DIR", requires = "kafka")]
    pub(crate) baseline: Option<String>,
    /// A file of failure signatures, checks and known bugs to tolerate, one per line. Accepted failures are still
    /// reported.
    #[arg(long, value_name = "FILE")]
    pub(crate) accept: Option<PathBuf>,
}

/// What a campaign does with runs that fail.
#[derive(Args, Debug, Clone)]
#[non_exhaustive]
pub struct FailureArgs {
    /// Skips shrinking. By default, one run of each distinct failure is reduced to a small scenario.
    #[arg(long, env = "TRIAL_NO_SHRINK")]
    pub no_shrink: bool,
    /// Stops a run and reports it as hung after this much real time without progress.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = parse_limit, env = "TRIAL_HANG_AFTER")]
    pub hang_after: std::time::Duration,
}

/// `trial merge`.
#[derive(Args, Debug, Clone)]
#[non_exhaustive]
pub struct MergeArgs {
    /// Shard files, or folders written by `explore --out` or `hunt --shard`, in any order.
    #[arg(required = true, value_name = "DIR")]
    pub dirs: Vec<PathBuf>,
    /// Also merges each shard's corpus into the corpus in this folder.
    #[arg(long, value_name = "DIR")]
    pub(crate) corpus: Option<PathBuf>,
    /// The folder for the HTML report and failed runs. Default: target/trial/.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) ci: CiArgs,
}

/// What ties a merge to the jobs before it.
#[derive(Args, Debug, Clone)]
pub(crate) struct CiArgs {
    /// Identifies one run of your CI pipeline. Pass the same ID to all shards and to `merge`, which then ignores shards
    /// left over from other pipeline runs.
    #[arg(long, value_name = "ID", env = "TRIAL_CI_BUILD_ID", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) ci_build_id: Option<String>,
}

/// `trial verify`.
#[derive(Args, Debug, Clone)]
#[non_exhaustive]
pub struct VerifyArgs {
    /// Starts no more runs after this time. An unfinished release suite is inconclusive. If the suite finishes early,
    /// the remaining time goes to generated scenarios.
    #[arg(long, value_name = "TIME", default_value = "none", value_parser = parse_limit_or_none, env = "TRIAL_TIME")]
    pub time: std::time::Duration,
    /// Runs one part of the release suite: `0/4` is the first of four shards. `trial merge` gives the overall verdict.
    #[arg(long, value_name = "I/N|auto", value_parser = parse_shard, requires = "out", conflicts_with = "corpus")]
    pub(crate) shard: Option<(u64, u64)>,
    #[command(flatten)]
    pub(crate) ci: CiArgs,
    /// Passes only if the runs cover every changed line and branch of Apache Kafka.
    #[arg(long, requires = "kafka")]
    pub(crate) all_changes: bool,
    /// The number of parallel runs. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    pub jobs: Option<NonZeroUsize>,
    /// The number from which the seeds of all runs are derived. Change it to test different seeds.
    #[arg(long, value_parser = parse_seed, default_value = "0", env = "TRIAL_CAMPAIGN")]
    pub campaign: u64,
    /// The corpus folder for coverage-guided runs, as in `explore`. These runs follow the release suite.
    #[arg(long, value_name = "DIR")]
    pub(crate) corpus: Option<PathBuf>,
    /// The folder for verify.html and the failed runs. Default: target/trial/.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
    /// Enables a planted bug (see `trial bugs list`). Requires the `cargo museum` build.
    #[arg(long, value_name = "ID", env = "TRIAL_BUG")]
    pub bug: Option<String>,
    #[command(flatten)]
    pub failures: FailureArgs,
    #[command(flatten)]
    pub(crate) gate: GateArgs,
    #[command(flatten)]
    pub(crate) broker: BrokerArgs,
}

impl VerifyArgs {
    pub(crate) fn limit(&self) -> Option<std::time::Duration> {
        Some(self.time).filter(|time| *time != std::time::Duration::MAX)
    }
}

/// Settings and limits of the runs of a scenario.
#[derive(Args, Debug, Clone, Default)]
#[non_exhaustive]
pub struct SettingArgs {
    /// Sets a Kafka configuration key, such as `min.insync.replicas=1`. The value applies to all nodes, topics or
    /// clients, and overrides --config. Can be repeated.
    #[arg(long, value_name = "KEY=VALUE")]
    pub set: Vec<String>,
    // This field must come before `config`, which takes the values out of the matches.
    #[command(flatten)]
    later_configs: settings::LaterConfigs,
    /// Applies your broker configuration to all nodes. Accepts a server.properties, a Strimzi resource, a Compose file,
    /// kafka-configs output or a broker log, and reports the keys that the simulation overrides or ignores. Can be
    /// repeated, for example to add the controllers' file.
    #[arg(long, value_name = "FILE", action = clap::ArgAction::Append)]
    pub config: Option<PathBuf>,
    /// Rejects a scenario whose estimated memory per run exceeds this size. Default: 4GiB.
    #[arg(long, value_name = "SIZE", env = "TRIAL_MAX_MEMORY")]
    pub max_memory: Option<scenarios_file::Bytes>,
    /// Ignores `fail-fast` in the scenario, so that a failed run reaches its final checks. Implied by --accept and
    /// --baseline.
    #[arg(long)]
    pub(crate) run_to_end: bool,
    /// Crashes the node that has the N-th `changed-line` event, for one second. Can be repeated.
    #[arg(long, value_name = "N", requires = "kafka", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) crash_at_change: Vec<u32>,
    #[command(flatten)]
    pub(crate) broker: BrokerArgs,
}

/// The broker that the nodes run.
#[derive(Args, Debug, Clone, Default)]
pub(crate) struct BrokerArgs {
    /// Runs Apache Kafka instead of the built-in broker. Accepts a version such as 4.3.1, which Maven downloads, or the
    /// folder of a distribution or of a built checkout. Requires Java and Linux on x86-64.
    #[arg(long, value_name = "VERSION|DIR")]
    pub(crate) kafka: Option<String>,
    /// Starts a fresh JVM for each Apache Kafka node instead of copying a warmed-up JVM. This is slower, and the same
    /// seed produces a different run.
    #[arg(long, requires = "kafka")]
    pub(crate) cold_jvm: bool,
    #[command(flatten)]
    pub(crate) tuning: apache_kafka::TuningArgs,
    /// Checks the built-in broker from its files and network traffic alone, in the same way as Apache Kafka.
    #[arg(long, conflicts_with = "kafka")]
    pub(crate) derive_facts: bool,
}

/// `trial scenario`.
#[derive(Subcommand, Debug, Clone)]
#[allow(clippy::large_enum_variant, reason = "a process has one command, and its released fields cannot be boxed")]
pub enum ScenarioCommand {
    /// Lists all scenarios of the catalog.
    #[command(skip)]
    List,
    /// Lists the built-in scenarios. Add -v to include regression tests.
    #[command(name = "list")]
    Select {
        /// Lists only the scenarios in this catalog folder: `groups`, `disk`, ...
        folder: Option<String>,
        /// Lists only scenarios with one of these tags. Can be repeated.
        #[arg(long = "tag", value_name = "TAG", value_delimiter = ',')]
        tags: Vec<String>,
    },
    /// Prints a built-in or generated scenario as TOML.
    Show {
        /// A name from `trial scenario list`, or `swarm` to generate a scenario.
        name: String,
        /// With `swarm`, the seed to generate the scenario from. Default: a random seed.
        #[arg(long, value_parser = parse_seed)]
        seed: Option<u64>,
    },
    /// Prints a small commented scenario as a starting point.
    New {
        /// The name of the scenario.
        name: String,
    },
    /// Validates scenario files without running them.
    Check {
        /// The scenario files.
        #[arg(required = true)]
        files: Vec<PathBuf>,
        #[command(flatten)]
        settings: SettingArgs,
    },
    /// Prints the JSON schema of scenario files.
    Schema,
}

/// `trial bugs`.
#[derive(Subcommand, Debug, Clone)]
pub enum BugsCommand {
    /// Lists the planted bugs.
    List,
    /// Describes one bug.
    Show {
        /// The id of the bug: R01, K02, ...
        id: String,
    },
    /// Enables a planted bug and runs its scenario until a check detects the bug.
    ///
    /// Uses generated scenarios if no scenario was written for the bug. Exits with 10 if the bug is found, and 0 if
    /// not.
    Run {
        /// The id of the bug: R01, K02, ...
        id: String,
        /// The maximum number of runs.
        #[arg(long = "runs", alias = "seeds", value_name = "N", default_value_t = 100)]
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        seeds: u64,
    },
    /// Measures how many generated scenarios and CPU-seconds it takes to find each planted bug.
    ///
    /// Exits with 10 if a run fails with no bug enabled.
    Score(ScoreArgs),
}

/// `trial bugs score`.
#[derive(Args, Debug, Clone)]
pub struct ScoreArgs {
    /// The ids of the bugs. Default: all.
    #[arg(value_name = "ID")]
    pub ids: Vec<String>,
    /// The maximum number of runs for each bug.
    #[arg(long, alias = "seeds", value_name = "N", default_value_t = 300)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    pub runs: u64,
    /// Uses the release suite of `trial verify` instead of generated scenarios.
    #[arg(long, conflicts_with = "runs")]
    pub(crate) verify: bool,
    /// Leaves out the scenario that was written for each bug.
    #[arg(long, requires = "verify")]
    pub(crate) without_own: bool,
    /// Starts no more runs after this time, such as `10m`.
    #[arg(long, value_parser = parse_time)]
    pub time: Option<std::time::Duration>,
    /// The number from which the seeds of all runs are derived. Change it to test different seeds.
    #[arg(long, value_parser = parse_seed, default_value = "0", env = "TRIAL_CAMPAIGN")]
    pub campaign: u64,
    /// The number of parallel runs. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    pub jobs: Option<NonZeroUsize>,
}

/// `trial bench`.
#[derive(Args, Debug, Clone)]
pub struct BenchArgs {
    /// The number of measurements. The median is printed.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    pub repeat: u32,
    /// Also measures how much acks=all throughput remains with this many idle partitions.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=20_000))]
    pub idle_partitions: Option<u16>,
}

/// `trial doctor`.
#[derive(Args, Debug, Clone)]
pub struct DoctorArgs {
    /// The number of seeds per scenario. Each run is repeated in a second process.
    #[arg(long = "runs", alias = "seeds", value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: u64,
    /// The number of parallel comparisons. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    pub jobs: Option<NonZeroUsize>,
    /// Names of scenarios. Default: the whole catalog, except scenarios with the tag `slow`.
    pub scenarios: Vec<String>,
}

/// Reads 16 digits or `0x...` as hex, anything shorter as decimal.
///
/// # Errors
/// A description of valid seeds.
pub fn parse_seed(text: &str) -> Result<u64, String> {
    let expected = "expected 16 hex digits, 0x and hex digits, or a decimal number below 2^64";
    scenarios_file::parse_seed(text).ok_or_else(|| expected.to_owned())
}

/// Reads a time: `90s`, `10m`, `500ms`, `1h`.
///
/// # Errors
/// A description of valid times.
pub fn parse_time(text: &str) -> Result<std::time::Duration, String> {
    if let Ok(time) = text.parse::<scenarios_file::SimDuration>() {
        return Ok(time.0);
    }
    // Longer or finer than a scenario allows.
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let unit = match &text[digits..] {
        "ms" => 0.001,
        "s" => 1.0,
        "m" => 60.0,
        "h" => 3600.0,
        _ => f64::NAN,
    };
    let seconds = text[..digits].parse::<f64>().map_or(f64::NAN, |number| number * unit);
    let time = std::time::Duration::try_from_secs_f64((seconds * 1e9).round() / 1e9);
    time.map_err(|_| "expected a number with the unit ms, s, m or h: 500ms, 12.3s, 10m".to_owned())
}

fn parse_comparison(text: &str) -> Result<(String, Vec<String>), String> {
    let (key, values) = text.split_once('=').unwrap_or_default();
    let values: Vec<String> = values.split(',').map(|value| value.trim().to_owned()).collect();
    match values.len() {
        2..=8 => Ok((key.trim().to_owned(), values)),
        _ => Err("expected a key with two to eight values: min.insync.replicas=1,2".to_owned()),
    }
}

fn parse_server(text: &str) -> Result<(String, u16), String> {
    let server = text.rsplit_once(':').and_then(|(host, port)| Some((host.to_owned(), port.parse().ok()?)));
    server.filter(|(host, _)| !host.is_empty()).ok_or_else(|| "expected a host and a port: localhost:9092".to_owned())
}

fn parse_limit(text: &str) -> Result<std::time::Duration, String> {
    Some(parse_time(text)?).filter(|time| !time.is_zero()).ok_or_else(|| "expected a time above zero".to_owned())
}

fn parse_limit_or_none(text: &str) -> Result<std::time::Duration, String> {
    if text == "none" { Ok(std::time::Duration::MAX) } else { parse_limit(text) }
}

fn parse_shard(text: &str) -> Result<(u64, u64), String> {
    if text == "auto" {
        return scenarios_campaign::engine::shard::from_environment::detect(|name| {
            Some(std::env::var_os(name)?.to_string_lossy().into_owned())
        });
    }
    let shard = text.split_once('/').and_then(|(i, n)| Some((i.parse().ok()?, n.parse().ok()?)));
    match shard {
        Some((i, n)) if i < n => Ok((i, n)),
        _ => Err("expected `auto`, or i/n with i from 0 to n - 1: 0/4".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn times_have_a_unit() {
        let ms = |text| parse_time(text).map(|time| time.as_millis());
        assert_eq!((ms("500ms"), ms("12.3s"), ms("10m"), ms("1h")), (Ok(500), Ok(12_300), Ok(600_000), Ok(3_600_000)));
        for invalid in ["", "5", "s", "1.2.3s", "1e400s", "99999999999999999999s", "-1s", "5 parsecs"] {
            assert!(parse_time(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn sixteen_digits_are_hex_and_fewer_are_decimal() {
        assert_eq!(parse_seed("42"), Ok(42));
        assert_eq!(parse_seed("000000000000002a"), Ok(42));
        assert_eq!(parse_seed("0x2a"), Ok(42));
        assert!(parse_seed("2a").is_err());
        assert!(parse_seed("").is_err());
    }
}
