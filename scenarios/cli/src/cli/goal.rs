//! The arguments that give an application its input, its services and its check.

use clap::{Args, ValueEnum};
use scenarios_file::Rate;
use std::path::PathBuf;

/// `--feed` and `--copies` form the group `fed`.
#[derive(Args, Debug, Clone)]
pub(crate) struct FeedArgs {
    /// Creates a topic, and fills it for the application. The application is stopped once it has committed all of it. Can
    /// be repeated.
    #[arg(long, value_name = "TOPIC", group = "fed", value_parser = parse_feed)]
    pub(crate) feed: Vec<(String, Option<PathBuf>)>,
    /// Writes the input while the application runs, at this rate: `50/s`, `30/m`. Default: all of it before the start,
    /// but `hunt` draws it.
    #[arg(long, value_name = "N/s", requires = "fed", value_parser = parse_rate)]
    pub(crate) rate: Option<Rate>,
    /// Writes this many records at a time. --rate is then the average.
    #[arg(long, value_name = "N", requires = "rate", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) burst: Option<u32>,
    /// The format of the lines of the input, also for the check. Default: text.
    #[arg(long, value_name = "FORMAT", value_enum, requires = "fed")]
    pub(crate) input_format: Option<InputFormat>,
    /// This group has a position only at the first start, and then uses its auto.offset.reset. `hunt` finds such groups itself.
    #[arg(long, value_name = "GROUP")]
    pub(crate) never_commits: Vec<String>,
    /// The application computes the values of its copies, so only count the copies of each key. Default: values are compared if
    /// each copy has the value of a record with its key.
    #[arg(long, requires = "copies")]
    pub(crate) changes_values: bool,
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum InputFormat {
    /// A key, a tab and a value, or only a value.
    Text,
    /// An object with key, value, headers, topic, partition and timestamp, or what `kcat -J` prints.
    #[value(alias = "kcat")]
    Json,
}

/// No folder of a run supplies it.
#[derive(Args, Debug, Clone)]
pub(crate) struct CheckLine {
    /// A line for the shell that judges the result by its exit code. It runs when the faults have ended and the input is
    /// committed, and gets the application's files in KAFKA_TRIAL_DIR, and the input in the file KAFKA_TRIAL_INPUT.
    #[arg(id = "own-check", long = "check", value_name = "COMMAND", value_parser = parse_line)]
    pub(crate) line: Option<String>,
}

/// The programs of a run besides `-- COMMAND`. No folder of a run supplies them.
#[derive(Args, Debug, Clone)]
pub(crate) struct ProgramArgs {
    /// Runs the application inside the simulated world. That is faster than real time, and a failure repeats from its
    /// seed. Only `hunt` uses real time without this flag. Needs Linux on x86-64.
    #[arg(long)]
    pub(crate) simulated: bool,
    /// A file with several services, in place of a command. Each has a host of its own in the simulated world. Its table
    /// `[flags]` can have the flags that describe the application.
    #[arg(long, value_name = "FILE", conflicts_with = "command")]
    pub(crate) system: Option<String>,
    /// Does not use the table `[flags]` of --system.
    #[arg(long, requires = "system")]
    pub(crate) no_file_flags: bool,
    #[command(flatten)]
    pub(crate) check: CheckLine,
}

impl ProgramArgs {
    /// Marks a command line that has all flags. The line that repeats a run has it, so no replaced key comes back.
    pub(crate) const COMPLETE: &str = "--no-file-flags";
}

fn parse_feed(text: &str) -> Result<(String, Option<PathBuf>), String> {
    match text.split_once('=') {
        Some(("", _) | (_, "")) => Err("expected a topic; --input names its file".to_owned()),
        Some((topic, file)) => Ok((topic.to_owned(), Some(file.into()))),
        None => Ok((text.to_owned(), None)),
    }
}

fn parse_rate(text: &str) -> Result<Rate, String> {
    text.parse()
        .or_else(|_| format!("{text}/s").parse())
        .map_err(|_: String| "expected 1 to 1000000 records per s, m or h: 50/s".to_owned())
}

/// A shell passes an empty line, which is what an unset variable gives.
fn parse_line(text: &str) -> Result<String, String> {
    if text.trim().is_empty() { Err("expected a command".to_owned()) } else { Ok(text.to_owned()) }
}
