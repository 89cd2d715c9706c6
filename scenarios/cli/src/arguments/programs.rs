//! The arguments that give an application its input, its services and its check.

use clap::{Args, ValueEnum};
use scenarios_file::Rate;
use std::path::PathBuf;

/// `--feed` and `--copies` form the group `fed`.
#[derive(Args, Debug, Clone)]
pub(crate) struct FeedArgs {
    /// Creates a topic and fills it with input for the application. The application is stopped once it has committed
    /// offsets for all the input. Can be repeated.
    #[arg(long, value_name = "TOPIC", group = "fed", value_parser = parse_feed)]
    pub(crate) feed: Vec<(String, Option<PathBuf>)>,
    /// Produces the input at this rate while the application runs: `50/s`, `30/m`. By default, all input is written
    /// before the application starts, except that `hunt` varies the rate.
    #[arg(long, value_name = "N/s", requires = "fed", value_parser = parse_rate)]
    pub(crate) rate: Option<Rate>,
    /// Produces the input in bursts of this many records. --rate then sets the average rate.
    #[arg(long, value_name = "N", requires = "rate", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) burst: Option<u32>,
    /// The line format of the input file, and of the input passed to --check. Default: text.
    #[arg(long, value_name = "FORMAT", value_enum, requires = "fed")]
    pub(crate) input_format: Option<InputFormat>,
    /// Declares that this consumer group never commits offsets. The group is given a position only at its first start,
    /// and later falls back to auto.offset.reset. `hunt` detects such groups automatically.
    #[arg(long, value_name = "GROUP")]
    pub(crate) never_commits: Vec<String>,
    /// Declares that the application transforms values, so --copies only counts the output records per key. By default,
    /// values are compared too if every output value matches an input record with the same key.
    #[arg(long, requires = "copies")]
    pub(crate) changes_values: bool,
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum InputFormat {
    /// A key, a tab and a value, or only a value.
    Text,
    /// An object with key, value, headers, topic, partition and timestamp, or the output of `kcat -J`.
    #[value(alias = "kcat")]
    Json,
}

/// No folder of a run supplies it.
#[derive(Args, Debug, Clone)]
pub(crate) struct CheckLine {
    /// A shell command that checks the result; a nonzero exit code fails the run. The command runs after the faults
    /// have ended and the input is committed. KAFKA_TRIAL_DIR points to the application's files, and KAFKA_TRIAL_INPUT
    /// to the input file.
    #[arg(id = "own-check", long = "check", value_name = "COMMAND", value_parser = parse_line)]
    pub(crate) line: Option<String>,
}

/// The programs of a run besides `-- COMMAND`. No folder of a run supplies them.
#[derive(Args, Debug, Clone)]
pub(crate) struct ProgramArgs {
    /// Runs the application inside the deterministic simulation. Runs are faster than real time, and a seed reproduces
    /// a failure. Only `hunt` needs this flag, because it defaults to real time. Requires Linux on x86-64.
    #[arg(long)]
    pub(crate) simulated: bool,
    /// A TOML file of services to run instead of a single command. Each service runs on its own simulated host. The
    /// file's `[flags]` table can set the application flags, such as --feed.
    #[arg(long, value_name = "FILE", conflicts_with = "command", group = "services_file")]
    pub(crate) system: Option<String>,
    /// A Compose file whose services run from their images, each on its own simulated host. The simulated cluster
    /// replaces the file's brokers.
    #[arg(long, value_name = "FILE", conflicts_with = "command", group = "services_file")]
    pub(crate) compose: Option<String>,
    /// Runs only this service of the Compose file, and the services that it depends on. Can be repeated.
    #[arg(long = "service", value_name = "NAME", requires = "compose")]
    pub(crate) services: Vec<String>,
    /// An archive from `docker save`, a folder of such archives, or an OCI layout. Can be repeated. Without this flag,
    /// images come from your `docker` or `podman`.
    #[arg(long, value_name = "PATH", requires = "services_file")]
    pub(crate) images: Vec<String>,
    /// Ignores the `[flags]` table in the --system file, or the broker settings in the --compose file.
    #[arg(long, requires = "services_file")]
    pub(crate) no_file_flags: bool,
    #[command(flatten)]
    pub(crate) check: CheckLine,
}

impl ProgramArgs {
    /// Marks a command line that has all flags. The line that repeats a run has it, so no replaced key comes back.
    pub(crate) const COMPLETE: &str = "--no-file-flags";

    /// The file that describes the services.
    pub(crate) fn file(&self) -> Option<&String> {
        self.system.as_ref().or(self.compose.as_ref())
    }

    /// The flag that names that file.
    pub(crate) fn file_flag(&self) -> Option<&'static str> {
        self.file().map(|_| if self.compose.is_some() { "--compose" } else { "--system" })
    }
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
