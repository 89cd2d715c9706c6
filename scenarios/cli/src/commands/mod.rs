//! The command line of `trial`. Each command has a module, with its arguments.

pub(crate) mod campaigns;
pub(crate) mod learning;
pub(crate) mod parsing;
pub(crate) mod runs;
pub(crate) mod tools;

use crate::arguments::{Common, Format};
use crate::error::Outcome;
use campaigns::{explore, hunt, merge, mutants, verify};
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use learning::{explain, learn, playground};
use parsing::{command_list, help};
use runs::{diff, export, pack, replay, report, run, serve, shrink};
use scenarios_program::{Error, Result};
use std::ffi::OsString;
use std::path::PathBuf;
use tools::{bench, bugs, check, doctor, scenario, torture};

/// Deterministic simulation testing for Kafka clusters and the applications that use them.
///
/// `trial` runs a whole cluster on a simulated network, disk and clock, injects faults, and checks Kafka's guarantees.
/// The same seed and build always reproduce the same run.
///
/// Start with `trial run leader-crash --seed 42`, in which a partition leader loses power.
#[derive(Parser, Debug)]
#[command(name = "trial", version, max_term_width = 100, propagate_version = true, mut_subcommands = help::arrange)]
#[command(help_template = command_list::TEMPLATE)]
#[command(before_help = command_list::short(), before_long_help = command_list::long())]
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

pub(crate) fn execute(Cli { command, common }: Cli) -> Result<Outcome> {
    let common = &common;
    set_up_output(&command, common)?;

    match command {
        Command::Run(args) => return run::run(&args, common).map(Outcome::Verdict),
        Command::Serve(args) => return serve::serve(&args, common).map(Outcome::Verdict),
        Command::Replay(args) => return replay::replay(&args, common).map(Outcome::Verdict),
        Command::Explore(args) => return explore::explore(args, common).map(Outcome::Verdict),
        Command::Hunt(args) => return hunt::hunt(&args, common).map(Outcome::Verdict),
        Command::Verify(args) => return verify::verify(args, common).map(Outcome::Verdict),
        Command::Check(args) => return check::check(&args, common).map(Outcome::Verdict),
        Command::Torture(args) => return torture::torture(&args, common).map(Outcome::Verdict),
        Command::Doctor(args) => return doctor::doctor(&args, common).map(Outcome::Verdict),
        Command::Merge(args) => return merge::merge(&args, common),
        Command::Explain(args) => return explain::explain(args, common),
        Command::Bugs(command) => return bugs::bugs(&command, common),

        Command::Pack(args) => pack::pack(&args, common)?,
        Command::Shrink(args) => shrink::shrink(&args, common)?,
        Command::Report(args) => report::report(&args, common)?,
        Command::Diff(args) => diff::diff(&args, common)?,
        Command::Export(args) => export::export(&args, common)?,
        Command::Mutants(args) => mutants::mutants(&args, common)?,
        Command::Learn(args) => learn::learn(&args, common)?,
        Command::Scenario(command) => scenario::scenario(&command, common)?,
        Command::Bench(args) => bench::bench(&args, common),
        Command::PlaygroundRun => playground::run()?,
        Command::PlaygroundFiles { dir, lessons } => playground::write_files(&dir, lessons.as_deref())?,
        Command::PlaygroundLesson => playground::lesson_page()?,
        Command::Worker => scenarios_campaign::engine::serve_as_worker().map_err(Error::usage)?,
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "trial", &mut script);
            scenarios_program::output::to_stdout(&script);
        }
        Command::Man => {
            let mut page = Vec::new();
            clap_mangen::Man::new(Cli::command()).render(&mut page).map_err(Error::machine)?;
            scenarios_program::output::to_stdout(&page);
        }
    }
    Ok(Outcome::Done)
}

fn set_up_output(command: &Command, common: &Common) -> Result<()> {
    scenarios_program::output::allow_color(common.is_colored());
    if let Ok(terminal) = rustix::termios::tcgetwinsize(std::io::stdout())
        && terminal.ws_col > 0
        && common.format == Format::Text
    {
        reports::text::fit_terminal(terminal.ws_col.into());
    }

    let reports_to_ci = matches!(
        command,
        Command::Run(_)
            | Command::Serve(_)
            | Command::Explore(_)
            | Command::Merge(_)
            | Command::Verify(_)
            | Command::Hunt(_)
    );
    if matches!(common.format, Format::Junit | Format::Github) && !reports_to_ci {
        let commands = "`run`, `serve`, `explore`, `merge`, `verify` and `hunt`";
        return Err(Error::Usage(format!("only {commands} have the formats junit and github; use --format json")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }
}
