//! The command line of `trial`: its commands, and the arguments that several of them share.

mod apache_kafka;
mod application;
mod campaign;
mod command_list;
pub(crate) mod file_flags;
mod help;
mod inspection;
mod programs;
mod recorded_run;
mod settings;
mod simulation;
pub(crate) mod values;

pub(crate) use application::{ApplicationArgs, Expectation, InputFormat, UserParser, first_given};
pub(crate) use campaign::{BaselineArgs, CampaignArgs, CiArgs};
pub(crate) use inspection::LookArgs;
pub(crate) use programs::{CheckLine, ProgramArgs};
pub(crate) use recorded_run::{RetypedArgs, TimelineLimit};
pub(crate) use scenarios_campaign::engine::{Format, Progress};
pub(crate) use settings::{BrokerArgs, SettingArgs};
pub(crate) use simulation::SimulationArgs;

use crate::commands::campaigns::{explore, hunt, merge, mutants, verify};
use crate::commands::learning::{explain, learn};
use crate::commands::runs::{diff, export, pack, replay, report, run, serve, shrink};
use crate::commands::tools::{bench, bugs, check, doctor, scenario, torture};
use clap::{Args, FromArgMatches, Parser, Subcommand, ValueEnum};
use scenarios_campaign::engine::Output;
use std::ffi::OsString;
use std::io::IsTerminal;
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
    pub(crate) command: Command,
    #[command(flatten)]
    pub(crate) common: Common,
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
pub(crate) struct Common {
    /// The format of the results on stdout.
    #[arg(long, global = true, value_enum, default_value_t = Format::Text, env = "TRIAL_FORMAT")]
    pub(crate) format: Format,
    /// When to use colors. `NO_COLOR` turns them off as well.
    #[arg(long, global = true, value_enum, default_value_t = When::Auto, env = "TRIAL_COLOR")]
    color: When,
    /// How to show progress on stderr.
    #[arg(long, global = true, value_enum, default_value_t = Progress::Auto, env = "TRIAL_PROGRESS")]
    progress: Progress,
    /// Prints only the verdict.
    #[arg(short, long, global = true, conflicts_with = "verbose", env = "TRIAL_QUIET")]
    pub(crate) quiet: bool,
    /// Lists all events and all checks.
    #[arg(short, long, global = true, env = "TRIAL_VERBOSE")]
    pub(crate) verbose: bool,
}

impl Common {
    /// Whether output on stdout is colored.
    pub(crate) fn is_colored(&self) -> bool {
        match self.color {
            When::Always => true,
            When::Never => false,
            When::Auto => std::io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none(),
        }
    }

    /// How progress is shown on stderr.
    pub(crate) fn progress(&self) -> Progress {
        match self.progress {
            Progress::Auto if self.quiet => Progress::None,
            Progress::Auto if !std::io::stderr().is_terminal() => Progress::Plain,
            other => other,
        }
    }

    pub(crate) fn output(&self) -> Output {
        Output { format: self.format, progress: self.progress(), quiet: self.quiet }
    }
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
enum When {
    /// If stdout is a terminal.
    Auto,
    Always,
    Never,
}

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Simulates one scenario with one seed, using its built-in clients or your application.
    Run(run::RunArgs),
    /// Checks recorded client histories for consistency, from `trial run`, Jepsen or other tests.
    Check(check::CheckArgs),
    /// Reproduces a recorded run, on this machine or another, and lets you inspect its hosts.
    Replay(replay::ReplayArgs),
    /// Bundles a run and the files it read into one archive, for `replay --bundle`.
    Pack(pack::PackArgs),
    /// Reduces a failing run to a small scenario that fails in the same way.
    ///
    /// Writes the result to `smallest.toml`, even after Ctrl+C. Exits with 0 if the file was written, 4 if the run
    /// passes, and 11 if the run is inconclusive.
    Shrink(shrink::ShrinkArgs),
    /// Prints the report of a recorded run and regenerates its HTML pages.
    Report(report::ReportArgs),
    /// Compares two recorded runs: their scenarios, results and events.
    Diff(diff::DiffArgs),
    /// Exports a recorded run for Perfetto, ShiViz or Wireshark.
    Export(export::ExportArgs),
    /// Explains a term, what happened to a record, or why a run was inconclusive.
    ///
    /// `trial explain lost-write` prints what the check guarantees, with an example. `trial explain target/trial/...
    /// orders-0@199` prints which brokers stored the record, when it was acknowledged, and which broker removed it.
    Explain(explain::ExplainArgs),
    /// Teaches Kafka in short lessons: predict what a cluster will do, then watch the run.
    Learn(learn::LearnArgs),
    /// Runs workloads against a real Kafka cluster and checks what its clients saw.
    Torture(torture::TortureArgs),
    /// Serves a simulated cluster on local ports in real time, for any Kafka client.
    Serve(serve::ServeArgs),
    /// Tests your application with fault injection, and finds the faults that break it.
    Hunt(hunt::HuntArgs),
    /// Runs a campaign: simulates scenarios with many seeds, and groups the failures.
    Explore(explore::ExploreArgs),
    /// Combines the shards of a campaign into one report.
    Merge(merge::MergeArgs),
    /// Runs the release suite to decide whether a broker build can be released.
    ///
    /// The suite is a fixed set of scenarios, and --campaign selects their seeds. Stops at the first new failure.
    Verify(verify::VerifyArgs),
    /// Lists the branches of Apache Kafka that no scenario takes, and the mutants that no check detects.
    ///
    /// A mutant forces one condition, or skips one call. Exits with 0 however many mutants survive.
    Mutants(mutants::MutantsArgs),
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
    Scenario(scenario::ScenarioCommand),
    /// Lists and reproduces known bugs that `cargo museum` plants in the built-in broker.
    #[command(subcommand)]
    Bugs(bugs::BugsCommand),
    /// Measures the speed of the simulation with fixed seeds.
    Bench(bench::BenchArgs),
    /// Checks that runs are deterministic on this machine, by running each scenario in two processes.
    Doctor(doctor::DoctorArgs),
    /// Prints a completion script for a shell.
    Completions {
        /// The shell to generate completions for.
        shell: clap_complete::Shell,
    },
    /// Prints the manual page.
    Man,
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }
}
