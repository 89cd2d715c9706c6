//! What an application gets, and what is expected of it. Every command that runs an application takes these arguments.

use super::values::parse_limit;
use clap::{Args, ValueEnum};
use scenarios_application::simulated::CommandOptions;
use scenarios_file::Rate;
use std::path::PathBuf;
use std::time::Duration;

/// `--feed` and `--copies` form the group `fed`. With `--input`, they form the group `any_input`.
#[derive(Args, Debug, Clone)]
#[command(group(clap::ArgGroup::new("any_input").multiple(true)))]
pub(crate) struct ApplicationArgs {
    /// Creates a topic with N partitions, by default 1. Can be repeated.
    #[arg(long, value_name = "NAME[:N]", value_parser = parse_topic)]
    pub(crate) topic: Vec<(String, u32)>,
    /// Checks that the application copies each key from topic IN to one OUT topic. Creates the topics, fills IN, and
    /// stops the application once it has caught up.
    #[arg(long, value_name = "IN:OUT[,OUT]", groups = ["fed", "any_input"], value_parser = parse_copies)]
    pub(crate) copies: Option<(String, String)>,
    /// Creates a topic and fills it with input for the application. The application is stopped once it has committed
    /// offsets for all the input. Can be repeated.
    #[arg(long, value_name = "TOPIC", groups = ["fed", "any_input"], value_parser = parse_feed)]
    pub(crate) feed: Vec<(String, Option<PathBuf>)>,
    /// Produces the input at this rate while the application runs: `50/s`, `30/m`. By default, all input is written
    /// before the application starts, except that `hunt` varies the rate.
    #[arg(long, value_name = "N/s", requires = "any_input", value_parser = parse_rate)]
    pub(crate) rate: Option<Rate>,
    /// Produces the input in bursts of this many records. --rate then sets the average rate.
    #[arg(long, value_name = "N", requires = "rate", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) burst: Option<u32>,
    /// The line format of the input file, and of the input passed to --check. Default: text with --feed or --copies,
    /// and otherwise detected.
    #[arg(long, value_name = "FORMAT", value_enum, requires = "any_input")]
    pub(crate) input_format: Option<InputFormat>,
    /// Declares that this consumer group never commits offsets. The group is given a position only at its first start,
    /// and later falls back to auto.offset.reset. `hunt` detects such groups automatically.
    #[arg(long, value_name = "GROUP")]
    pub(crate) never_commits: Vec<String>,
    /// Declares that the application transforms values, so --copies only counts the output records per key. By default,
    /// values are compared too if every output value matches an input record with the same key.
    #[arg(long, requires = "copies")]
    pub(crate) changes_values: bool,
    /// The guarantee to check: how often each input may appear in the results, or only the same last values as in a
    /// fault-free run. Default: at-least-once for topics, endpoints and files, and exactly-once for databases.
    #[arg(long, value_enum, requires = "any_input")]
    pub(crate) expect: Option<Expectation>,
    /// A file with one input per line: a key, a tab and a value, only a value, or a JSON object with the `url` and the
    /// `value` of an HTTP request. Records go to the topic that the application reads. Default: key-1 with {"id":1},
    /// and so on.
    #[arg(long, value_name = "FILE", group = "any_input")]
    pub(crate) input: Option<PathBuf>,
    /// Treats this value in the --input file as a tombstone.
    #[arg(long, value_name = "TEXT", requires = "any_input")]
    pub(crate) null_marker: Option<String>,
    /// How long the application must be idle before it is stopped. Default: 1s to 10s, depending on the work that
    /// remains.
    #[arg(long, value_name = "TIME", value_parser = parse_time_limit)]
    pub(crate) quiet_time: Option<Duration>,
    /// The number of input records to generate if --input is not given. Use 0 if the application produces its own
    /// input. Default: 300, or 30 for a template of HTTP requests.
    #[arg(long, value_name = "N", requires = "any_input")]
    #[arg(value_parser = clap::value_parser!(u32).range(..=scenarios_application::MAX_RECORDS as i64))]
    pub(crate) records: Option<u32>,
    /// Restarts each failed instance of the application up to N times, as a supervisor would. Default: 0.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(..=100))]
    pub(crate) restarts: Option<u32>,
    /// Fails the run if the application has not finished after this time, at most 12h. In the simulation, this is
    /// simulated time, and time during which an instance is down, paused or isolated does not count. Default: 10m, but
    /// 2m for a hunt in real time, and 12h for `serve` without a command.
    #[arg(long, value_name = "TIME", value_parser = parse_time_limit)]
    pub(crate) time_limit: Option<Duration>,
    /// Stops a run when its recording and history use this much memory, at most 16GiB. Also sets the size of each
    /// simulated disk. Default: 1GiB.
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    max_size: Option<scenarios_file::Bytes>,
}

impl ApplicationArgs {
    pub(crate) fn has_input(&self) -> bool {
        self.copies.is_some() || !self.feed.is_empty() || self.input.is_some()
    }

    pub(crate) fn expectation(&self) -> Option<Expectation> {
        self.expect.or(self.copies.is_some().then_some(Expectation::AtLeastOnce))
    }

    pub(crate) fn max_bytes(&self) -> u64 {
        self.max_size.map_or(CommandOptions::MAX_BYTES, |size| size.0)
    }

    /// The name of a flag that is on the command line. The flags that are not listed need an input.
    pub(crate) fn given(&self) -> Option<&'static str> {
        first_given([
            ("--topic", !self.topic.is_empty()),
            ("--copies", self.copies.is_some()),
            ("--feed", !self.feed.is_empty()),
            ("--input", self.input.is_some()),
            ("--never-commits", !self.never_commits.is_empty()),
            ("--quiet-time", self.quiet_time.is_some()),
            ("--restarts", self.restarts.is_some()),
            ("--time-limit", self.time_limit.is_some()),
            ("--max-size", self.max_size.is_some()),
        ])
    }
}

pub(crate) fn first_given<const N: usize>(flags: [(&'static str, bool); N]) -> Option<&'static str> {
    flags.into_iter().find_map(|(flag, is_given)| is_given.then_some(flag))
}

/// The value of `--expect`.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Expectation {
    /// Every input record is copied; duplicates are allowed.
    AtLeastOnce,
    /// Every input record is copied exactly once.
    ExactlyOnce,
    /// The last value of each key equals that of a fault-free run.
    SameResult,
}

fn parse_topic(text: &str) -> Result<(String, u32), String> {
    let (name, partitions) = text.split_once(':').unwrap_or((text, "1"));
    let partitions = partitions.parse().ok().filter(|count| *count > 0);
    Ok((name.to_owned(), partitions.ok_or("expected a name and a number of partitions: orders:3")?))
}

fn parse_copies(text: &str) -> Result<(String, String), String> {
    match text.split_once(':') {
        Some((input, output)) if output.split(',').all(|topic| topic != input) => {
            Ok((input.to_owned(), output.to_owned()))
        }
        _ => Err("expected two different topics, or more: orders:invoices,dead".to_owned()),
    }
}

fn parse_time_limit(text: &str) -> Result<Duration, String> {
    Some(parse_limit(text)?)
        .filter(|time| *time <= scenarios_application::MAX_TIME_LIMIT)
        .ok_or_else(|| "the maximum is 12h".to_owned())
}

fn parse_size(text: &str) -> Result<scenarios_file::Bytes, String> {
    let size: scenarios_file::Bytes = text.parse()?;
    Some(size)
        .filter(|size| (1 << 20..=scenarios_application::MAX_SIZE).contains(&size.0))
        .ok_or_else(|| "expected 1MiB to 16GiB".to_owned())
}

/// Reads `--user`. Unlike clap's own parsers, it does not repeat an invalid value, which has a password.
#[derive(Clone)]
pub(crate) struct UserParser;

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

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum InputFormat {
    /// A key, a tab and a value, or only a value.
    Text,
    /// An object with key, value, headers, topic, partition and timestamp, or the output of `kcat -J`.
    Json,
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
