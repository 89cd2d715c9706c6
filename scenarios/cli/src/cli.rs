//! The command line of `trial`.

mod configs;
pub(crate) mod cures;
mod goal;
mod guests;
mod help;
mod outside;
mod replay;
mod tuning;
mod uses;

pub(crate) use replay::LookArgs;
pub use replay::PackArgs;

pub(crate) use goal::{InputFormat, ProgramArgs};
pub(crate) use guests::GuestArgs;
pub(crate) use outside::HostArgs;
pub use outside::{ApplicationArgs, Expectation, HuntArgs, ServeArgs};
pub(crate) use uses::wrapped;

use clap::{Args, FromArgMatches, Parser, Subcommand, ValueEnum};
use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::PathBuf;

/// Tests a whole Kafka cluster, and your application, in a deterministic simulation.
///
/// Start with `trial run leader-crash --seed 42`: in a cluster of three brokers and three controllers, a leader loses power.
/// The same seed always gives the same run.
#[derive(Parser, Debug)]
#[command(name = "trial", version, max_term_width = 100, propagate_version = true, mut_subcommands = help::arrange)]
#[command(help_template = uses::TEMPLATE, before_help = uses::short(), before_long_help = uses::long())]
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

`trial COMMAND -h` explains a command. `trial --help` has all commands, and the exit codes.";

const EXIT_CODES: &str = "Exit codes:
   0  pass                                10  a guarantee was violated
   2  wrong usage                         11  inconclusive: the run does not answer its question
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
    /// A report for people.
    Text,
    /// One JSON value.
    Json,
    /// `run`, `serve` and campaigns only: XML for CI servers. A test case is a guarantee in a scenario.
    Junit,
    /// `run`, `serve` and campaigns only: annotations for GitHub Actions. The job also gets a summary.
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
    /// A live status line on a terminal, otherwise a new line from time to time.
    Auto,
    /// A new line from time to time.
    Plain,
    None,
}

#[derive(Subcommand, Debug)]
pub enum Command {
    /// Runs one scenario with one seed, with its workloads or with your application.
    Run(RunArgs),
    /// Checks recorded histories, from `trial run` or from any other test.
    Check(CheckArgs),
    /// Runs a recorded run again, also on another machine, and looks inside it.
    Replay(ReplayArgs),
    /// Writes a run and all files that it has read into one archive, for `replay --bundle`.
    Pack(PackArgs),
    /// Reduces a failing run to a small scenario that fails the same check for the same cause.
    ///
    /// Writes `smallest.toml`, also after Ctrl+C. Exit code 0: written, 4: the run passes, 11: it is inconclusive.
    Shrink(ShrinkArgs),
    /// Prints the report of a recorded run again, and writes its pages again.
    Report(ReportArgs),
    /// Compares two recorded runs: their scenarios, results and events.
    Diff(DiffArgs),
    /// Writes a recorded run in the format of Perfetto, ShiViz or Wireshark.
    Export(ExportArgs),
    /// Explains a word of a report, the life of a record in a run, or why a run proved nothing.
    ///
    /// `trial explain lost-write` prints what the check guarantees, with an example. `trial explain target/trial/... orders-0@199`
    /// prints which brokers had the record, when it was acknowledged, and who removed it.
    Explain(ExplainArgs),
    /// Teaches how a cluster behaves: predict what will happen, then run it.
    Learn(LearnArgs),
    /// Runs workloads against a real Kafka cluster and checks what its clients saw.
    Torture(TortureArgs),
    /// Runs the simulated cluster in real time, for your own application in any language.
    Serve(ServeArgs),
    /// Runs your application under drawn faults, and finds the ones that break it.
    Hunt(HuntArgs),
    /// Runs many seeds and groups the failures.
    Explore(ExploreArgs),
    /// Joins the shards that `explore --out` or `hunt --shard` wrote into the results of one campaign.
    Merge(MergeArgs),
    /// Decides whether a build of a broker can be released.
    ///
    /// Runs a kept set of scenarios with the seeds of --campaign, and ends at the first new failure.
    Verify(VerifyArgs),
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
    },
    /// Lists, prints and checks scenarios.
    #[command(subcommand)]
    Scenario(ScenarioCommand),
    /// Shows and finds historic bugs of Kafka that are planted in a special build (`cargo museum`).
    #[command(subcommand)]
    Bugs(BugsCommand),
    /// Measures the speed of the simulation with fixed seeds.
    Bench(BenchArgs),
    /// Checks that runs are deterministic on this machine: runs every scenario twice, in different processes.
    Doctor(DoctorArgs),
    /// Prints a completion script for a shell.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Prints the manual page.
    Man,
}

/// The limit of the commands that read the timeline of a run.
#[derive(Args, Debug, Clone, Copy)]
pub struct TimelineLimit {
    /// Refuses a stored timeline that is larger when it is unpacked.
    #[arg(long, value_name = "MIB", default_value_t = 1024)]
    pub max_timeline_mib: u64,
}

/// `trial replay`.
#[derive(Args, Debug, Clone)]
pub struct ReplayArgs {
    /// The folder of a run: target/trial/<scenario>-<seed>/. With `@12.3s` at its end, clients and faults end at that time, so
    /// what follows differs from the recorded run.
    #[arg(required_unless_present = "bundle", default_value = ".", hide_default_value = true)]
    pub run: PathBuf,
    /// An archive of `trial pack`, in place of the folder. Its programs run with your rights, so you must trust its author.
    #[arg(long, value_name = "FILE", conflicts_with = "run")]
    pub(crate) bundle: Option<PathBuf>,
    /// Ends clients and faults at this simulated time: `500ms`, `12.3s`.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub until: Option<std::time::Duration>,
    /// The users of a run with a command. Its folder has no passwords.
    #[arg(long = "user", value_name = "NAME:PASSWORD", value_parser = outside::UserParser)]
    pub(crate) users: Vec<broker_security::TestUser>,
    /// The Apache Kafka of a run that had one. A folder never chooses it by itself.
    #[arg(long, value_name = "VERSION|DIR")]
    pub(crate) kafka: Option<String>,
    #[command(flatten)]
    pub(crate) tuning: tuning::TuningArgs,
    #[command(flatten)]
    pub(crate) programs: ProgramArgs,
    /// The command of a run that had one inside the simulated world. A folder never starts a command by itself.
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
    /// A folder that has no `smallest.toml`. Default: target/trial/<scenario>-<seed>-shrunk/, where the file is replaced.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
    /// The budget: as many simulated events as this many runs of the original have, from 5 to 200.
    #[arg(long, alias = "seeds", value_name = "N", default_value_t = scenarios_search::shrink::RUNS, env = "TRIAL_RUNS")]
    #[arg(value_parser = clap::value_parser!(u64).range(5..=scenarios_search::shrink::RUNS))]
    pub runs: u64,
    /// The number of parallel runs. It does not change the result. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    pub jobs: Option<NonZeroUsize>,
    /// Plants this historic bug. Needs the build of `cargo museum`.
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
    /// The folder of another run.
    pub second: PathBuf,
    #[command(flatten)]
    pub limit: TimelineLimit,
}

/// `trial export`.
#[derive(Args, Debug, Clone)]
pub struct ExportArgs {
    /// The folder of a run: target/trial/<scenario>-<seed>/.
    pub run: PathBuf,
    /// The format.
    #[arg(long, value_enum)]
    pub to: ExportFormat,
    /// The file to write. Default: `run` with the extension of the format, in the folder of the run.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
    /// With `shiviz`: leaves out earlier events. ShiViz becomes slow with more than a few hundred.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub from: Option<std::time::Duration>,
    /// With `shiviz`: leaves out later events.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub until: Option<std::time::Duration>,
    #[command(flatten)]
    pub limit: TimelineLimit,
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub enum ExportFormat {
    /// Nodes, leaders, faults and logs over time, for ui.perfetto.dev.
    Perfetto,
    /// Which events caused others, for ShiViz.
    Shiviz,
    /// All bytes between hosts, for Wireshark and tshark. They must support the request versions of Kafka 4.
    Pcap,
}

/// `trial learn`.
#[derive(Args, Debug, Clone)]
pub struct LearnArgs {
    /// The number of a lesson. Without it, all lessons are listed.
    pub number: Option<usize>,
    /// Runs all lessons, and writes them to this folder as a static site. It begins at index.html.
    #[arg(long, value_name = "DIR", conflicts_with = "number")]
    pub out: Option<PathBuf>,
    /// Opens a cluster that you can break in the browser, until Ctrl+C. With a number, it is the cluster of that lesson.
    #[arg(long, conflicts_with = "out")]
    pub(crate) play: bool,
    /// The address of a published playground, to which "Try it yourself" then links.
    #[arg(long, value_name = "URL", requires = "out")]
    pub(crate) playground: Option<String>,
}

/// `trial explain`.
#[derive(Args, Debug, Clone)]
pub struct ExplainArgs {
    /// A term, command, check, mark, fault, reason, setting or error code, or the folder of a run.
    #[arg(value_name = "WORD|RUN", required_unless_present = "command", default_value = "", hide_default_value = true)]
    pub what: String,
    /// A partition and an offset: `orders-0@199`. Default: the requirements that the run did not meet, or the record that was lost first.
    pub record: Option<String>,
    #[command(flatten)]
    pub limit: TimelineLimit,
    #[command(flatten)]
    pub(crate) cures: cures::CureArgs,
}

/// `trial run`.
#[derive(Args, Debug, Clone)]
pub struct RunArgs {
    /// The name of a scenario in the catalog, a scenario file, or `swarm` for a scenario that is drawn from the seed.
    pub scenario: String,
    /// The seed: 16 hex digits, 0x and hex digits, or a decimal number. Default: the scenario's seed, or a random one.
    #[arg(long, value_parser = parse_seed, env = "TRIAL_SEED")]
    pub seed: Option<u64>,
    /// Ends clients and faults at this simulated time: `500ms`, `12s`.
    #[arg(long, value_name = "TIME", value_parser = parse_time, env = "TRIAL_UNTIL")]
    pub until: Option<std::time::Duration>,
    /// Plants this historic bug. Needs the build of `cargo museum`.
    #[arg(long, value_name = "ID", env = "TRIAL_BUG")]
    pub bug: Option<String>,
    /// Writes the logs of all nodes to `all.log` in the run's folder, with simulated times: `info`, `debug`, `broker_core=trace`, ...
    #[arg(long, value_name = "FILTER", env = "TRIAL_LOG")]
    pub log: Option<String>,
    /// A new folder for the run's files. Default: target/trial/<scenario>-<seed>/, which is replaced.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
    /// Opens the report in a browser. Prints its path if there is none.
    #[arg(long, env = "TRIAL_OPEN")]
    pub open: bool,
    #[command(flatten)]
    pub settings: SettingArgs,
    /// Judges the history that is built from requests and responses, as `serve` does, instead of that of the workloads.
    #[arg(long)]
    pub from_wire: bool,
    /// Adds the power loss of `explore --crash-points` at this point, from 1.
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
    /// Files, or folders that `trial run` or Jepsen wrote.
    #[arg(required = true, value_name = "HISTORY")]
    pub histories: Vec<PathBuf>,
    /// The kind of system that the histories describe. Default: detected for each history.
    #[arg(long, value_parser = models(), env = "TRIAL_MODEL")]
    pub model: Option<checker::Model>,
    /// The isolation level that list-append transactions must have: read-committed, snapshot-isolation, serializable, ...
    #[arg(long, default_value_t, env = "TRIAL_LEVEL")]
    pub level: checker::Level,
    /// The maximum number of search steps for each history. A history that needs more is inconclusive.
    #[arg(long, value_name = "STEPS", default_value_t = checker::Options::BUDGET, env = "TRIAL_BUDGET")]
    pub budget: u64,
    /// Whether values are `[key value]`, with one register for each key. Default: detected for each history.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub independent: Option<bool>,
    /// The first value of each register, in EDN. Default: nil.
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

All histories are checked. The exit code is the one of the worst result: 14 (a history is invalid; the message names the
line), then 10 (a guarantee was violated), then 11 (inconclusive: the history is empty or needs more search steps), then 0.";

/// `trial torture`.
#[derive(Args, Debug, Clone)]
#[command(after_help = TORTURE_HELP)]
pub struct TortureArgs {
    /// Brokers to connect to first: `localhost:9092`, or several with commas.
    #[arg(long, value_name = "HOST:PORT", required = true, value_delimiter = ',', value_parser = parse_server, env = "TRIAL_BOOTSTRAP")]
    pub bootstrap: Vec<(String, u16)>,
    /// How long the clients work: `30s`, `10m`.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_time, env = "TRIAL_TIME")]
    pub time: std::time::Duration,
    /// What the clients do. Default: everything, at the same time.
    #[arg(long, value_name = "NAME", value_enum, num_args = 1.., value_delimiter = ',', env = "TRIAL_WORKLOAD")]
    pub workload: Vec<scenarios_runner::torture::Kind>,
    /// The replication factor of the topics. Default: 3, or the number of brokers if there are fewer.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=100), env = "TRIAL_REPLICATION_FACTOR")]
    pub replication_factor: Option<u16>,
    /// The properties of a Java client, with `security.protocol` and the keys of TLS and SASL. Other keys have no effect.
    #[arg(long, value_name = "FILE", env = "TRIAL_COMMAND_CONFIG")]
    pub command_config: Option<PathBuf>,
    /// Does not delete the topics, so that you can look at them.
    #[arg(long, env = "TRIAL_KEEP_TOPICS")]
    pub keep_topics: bool,
    /// A new folder for the history. Default: target/trial/torture/, which is replaced.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
}

const TORTURE_HELP: &str = "The clients work in real time, against Apache Kafka or `broker`. Kill brokers or cut links meanwhile: the checks find lost,
repeated and reordered records, torn transactions, and more.

The names of topics, groups and transactional ids begin with `trial-` and a random number. Topics and groups are deleted at the
end. Ctrl+C ends the clients early and still checks their history. A second Ctrl+C ends the process at once, and deletes nothing.

The report and the exit codes are those of `trial check`, which can also judge the history again. The checks assume that no broker
loses what it has acknowledged. They report the effects of a power loss or of an unclean election as violations.

Examples:
  trial torture --bootstrap localhost:9092
  trial torture --bootstrap localhost:9092 --time 2m --workload transfer transform";

/// `trial explore`.
#[derive(Args, Debug, Clone)]
pub struct ExploreArgs {
    /// Names of scenarios or folders of the catalog, files, or folders of files. Default: all scenarios of the catalog that should pass, except those
    /// with the tag `slow`.
    pub scenarios: Vec<String>,
    /// Takes only scenarios with one of these tags. Can be repeated.
    #[arg(long = "tag", value_name = "TAG", value_delimiter = ',', conflicts_with = "swarm")]
    pub tags: Vec<String>,
    /// Compares the values of a key on the same seeds. --runs then counts for each value.
    #[arg(long, value_name = "KEY=A,B", value_parser = parse_comparison, conflicts_with = "swarm")]
    pub compare: Option<(String, Vec<String>)>,
    /// Repeats one run with a power loss at each rename, removal, sync and failed write of its nodes. --runs takes a sample.
    #[arg(long, conflicts_with_all = ["swarm", "compare"], requires = "scenarios")]
    pub(crate) crash_points: bool,
    /// Starts no more runs after the first failure.
    #[arg(long)]
    pub fail_fast: bool,
    /// Draws a new scenario for each seed. That includes the cluster, its settings, the workloads and the faults.
    #[arg(long, conflicts_with = "scenarios", env = "TRIAL_SWARM")]
    pub swarm: bool,
    /// Like --swarm, but draws only storms: small clusters with short timeouts, and a fault about each second.
    #[arg(long, conflicts_with_all = ["scenarios", "tags", "compare", "crash_points", "corpus", "config"])]
    pub(crate) storms: bool,
    /// Keeps the draws that reach something rare in this folder, and lets every other run start from one. With --kafka, it only runs
    /// what the folder has, the rarest first.
    #[arg(long, value_name = "DIR", requires = "swarm", conflicts_with = "scenarios")]
    pub(crate) corpus: Option<PathBuf>,
    /// The folder for the results, the page and the failed runs. Default: target/trial/, without the results. Each result
    /// is written as soon as its run ends, for `trial merge`. The same command continues a shard that was ended early.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub failures: FailureArgs,
    #[command(flatten)]
    pub(crate) gate: GateArgs,
    /// The number of runs, all shards together. Default: ten per scenario, 300 for the swarm, or no limit with --time.
    #[arg(long = "runs", alias = "seeds", value_name = "N", env = "TRIAL_SEEDS")]
    pub seeds: Option<u64>,
    /// Starts no more runs after this time: `90s`, `10m`.
    #[arg(long, value_name = "TIME", value_parser = parse_time, env = "TRIAL_TIME")]
    pub time: Option<std::time::Duration>,
    /// The number of parallel runs. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    pub jobs: Option<NonZeroUsize>,
    /// The index of this shard, from 0, and the number of shards: `0/4`. All shards together do all runs, each once.
    /// `auto` reads them from Slurm, Kubernetes, GitLab, Buildkite or HyperQueue.
    #[arg(long, value_name = "I/N|auto", value_parser = parse_shard, env = "TRIAL_SHARD")]
    pub shard: Option<(u64, u64)>,
    #[command(flatten)]
    pub(crate) ci: CiArgs,
    /// The number of the campaign. Different campaigns use different seeds.
    #[arg(long, value_parser = parse_seed, default_value = "0", env = "TRIAL_CAMPAIGN")]
    pub campaign: u64,
    /// Plants this historic bug. Needs the build of `cargo museum`.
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
    /// Tries each failure on this Apache Kafka too, without the patches. Exit code 10: one is new, 11: one is undecided, 0: all are old.
    #[arg(long, value_name = "VERSION|DIR", requires = "kafka")]
    pub(crate) baseline: Option<String>,
    /// Tolerates the kinds of failure, the checks and the known bugs in this file, one in each line. They are still printed.
    #[arg(long, value_name = "FILE")]
    pub(crate) accept: Option<PathBuf>,
}

/// What a campaign does with runs that fail.
#[derive(Args, Debug, Clone)]
#[non_exhaustive]
pub struct FailureArgs {
    /// Does not shrink one run of each kind of failure.
    #[arg(long, env = "TRIAL_NO_SHRINK")]
    pub no_shrink: bool,
    /// Ends and reports a run that makes no progress for this much real time.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = parse_limit, env = "TRIAL_HANG_AFTER")]
    pub hang_after: std::time::Duration,
}

/// `trial merge`.
#[derive(Args, Debug, Clone)]
#[non_exhaustive]
pub struct MergeArgs {
    /// Folders that `explore --out` or `hunt --shard` wrote, or files of shards, in any order.
    #[arg(required = true, value_name = "DIR")]
    pub dirs: Vec<PathBuf>,
    /// Also adds the corpora in those folders to the one in this folder.
    #[arg(long, value_name = "DIR")]
    pub(crate) corpus: Option<PathBuf>,
    /// The folder for the page and the failed runs. Default: target/trial/.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) ci: CiArgs,
}

/// What ties a merge to the jobs before it.
#[derive(Args, Debug, Clone)]
pub(crate) struct CiArgs {
    /// Names one execution of your pipeline. Give the same ID to its shards and to `merge`, which then ignores the shards that
    /// other executions have left in the folder.
    #[arg(long, value_name = "ID", env = "TRIAL_CI_BUILD_ID", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) ci_build_id: Option<String>,
}

/// `trial verify`.
#[derive(Args, Debug, Clone)]
#[non_exhaustive]
pub struct VerifyArgs {
    /// Starts no more runs after this time. An unfinished set is inconclusive, and fresh draws get the time after it.
    #[arg(long, value_name = "TIME", default_value = "none", value_parser = parse_limit_or_none, env = "TRIAL_TIME")]
    pub time: std::time::Duration,
    /// Does only this share of the runs, as for `explore`. `merge` gives the verdict.
    #[arg(long, value_name = "I/N|auto", value_parser = parse_shard, requires = "out", conflicts_with = "corpus")]
    pub(crate) shard: Option<(u64, u64)>,
    #[command(flatten)]
    pub(crate) ci: CiArgs,
    /// Passes only if each changed line of Apache Kafka has run, with both sides of its conditions.
    #[arg(long, requires = "kafka")]
    pub(crate) all_changes: bool,
    /// The number of parallel runs. Default: the number of available cores.
    #[arg(long, env = "TRIAL_JOBS")]
    pub jobs: Option<NonZeroUsize>,
    /// The number of the campaign. Different campaigns use different seeds.
    #[arg(long, value_parser = parse_seed, default_value = "0", env = "TRIAL_CAMPAIGN")]
    pub campaign: u64,
    /// The folder in which the swarm keeps what it has learned, as for `explore`. It adds runs after the set.
    #[arg(long, value_name = "DIR")]
    pub(crate) corpus: Option<PathBuf>,
    /// The folder for verify.html and the failed runs. Default: target/trial/.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    pub out: Option<PathBuf>,
    /// Plants this historic bug. Needs the build of `cargo museum`.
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
    /// Sets one of Kafka's keys, such as `min.insync.replicas=1`. It applies to all nodes, topics or clients. Can be
    /// repeated, and wins over --config.
    #[arg(long, value_name = "KEY=VALUE")]
    pub set: Vec<String>,
    // This field must come before `config`, which takes the values out of the matches.
    #[command(flatten)]
    later_configs: configs::LaterConfigs,
    /// Applies your brokers' settings to all nodes. Reads a server.properties, a Strimzi resource, a Compose file, the
    /// output of kafka-configs or a broker's log, and lists the keys that are replaced or left out. Can be repeated, for
    /// example to add the controllers' file.
    #[arg(long, value_name = "FILE", action = clap::ArgAction::Append)]
    pub config: Option<PathBuf>,
    /// Refuses a scenario if one run is estimated to need more memory. Default: 4GiB.
    #[arg(long, value_name = "SIZE", env = "TRIAL_MAX_MEMORY")]
    pub max_memory: Option<scenarios_file::Bytes>,
    /// Ignores `fail-fast` in the scenario, so that a failed run reaches its final checks. --accept and --baseline imply it.
    #[arg(long)]
    pub(crate) run_to_end: bool,
    #[command(flatten)]
    pub(crate) broker: BrokerArgs,
}

/// The broker that the nodes run.
#[derive(Args, Debug, Clone, Default)]
pub(crate) struct BrokerArgs {
    /// Runs Apache Kafka in place of our broker. Takes a version such as 4.3.1, which Maven fetches, or the folder of a
    /// distribution or of a checkout with built jars. Needs Java, and Linux on x86-64.
    #[arg(long, value_name = "VERSION|DIR")]
    pub(crate) kafka: Option<String>,
    /// Starts a new JVM for each node of Apache Kafka, not a copy of one that has run Kafka before. That is slower, and another run.
    #[arg(long, requires = "kafka")]
    pub(crate) cold_jvm: bool,
    #[command(flatten)]
    pub(crate) tuning: tuning::TuningArgs,
    /// Judges our broker as it would Apache Kafka: by its files and messages, without its own reports.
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
    /// Lists the scenarios of the catalog. With -v, it includes the regressions.
    #[command(name = "list")]
    Select {
        /// Only those of this folder: `groups`, `disk`, ...
        folder: Option<String>,
        /// Only those with one of these tags. Can be repeated.
        #[arg(long = "tag", value_name = "TAG", value_delimiter = ',')]
        tags: Vec<String>,
    },
    /// Prints the file of a scenario in the catalog, or of a draw of the swarm.
    Show {
        /// A name in the catalog, or `swarm`.
        name: String,
        /// With `swarm`: the seed to draw from. Default: a random one.
        #[arg(long, value_parser = parse_seed)]
        seed: Option<u64>,
    },
    /// Prints a small commented scenario as a starting point.
    New {
        /// The name of the scenario.
        name: String,
    },
    /// Checks scenario files without running them.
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
    /// Runs the bug's scenario, or the swarm if it has none, until a check finds it.
    ///
    /// Exit code 10: found, 0: not found.
    Run {
        /// The id of the bug: R01, K02, ...
        id: String,
        /// The maximum number of runs.
        #[arg(long = "runs", alias = "seeds", value_name = "N", default_value_t = 100)]
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        seeds: u64,
    },
    /// Measures how many runs and CPU-seconds the swarm needs to find each bug.
    ///
    /// Exit code 10: a run fails without a bug.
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
    /// Takes the runs of `trial verify` in place of draws.
    #[arg(long, conflicts_with = "runs")]
    pub(crate) verify: bool,
    /// Leaves out the scenario that was written for each bug.
    #[arg(long, requires = "verify")]
    pub(crate) without_own: bool,
    /// Starts no further seed after this time, such as `10m`.
    #[arg(long, value_parser = parse_time)]
    pub time: Option<std::time::Duration>,
    /// The number of the campaign. Different campaigns use different seeds.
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
    /// Also measures which share of its rate acks=all keeps beside this many idle partitions.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=20_000))]
    pub idle_partitions: Option<u16>,
}

/// `trial doctor`.
#[derive(Args, Debug, Clone)]
pub struct DoctorArgs {
    /// The number of runs of each scenario. Each is repeated in another process.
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
        return scenarios_search::explore::engines::detect(|name| {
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
