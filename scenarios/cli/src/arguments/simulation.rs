//! The arguments for a command that runs inside the simulated world.

use super::application::{HostArgs, first_given, parse_copies, parse_size, parse_time_limit, parse_topic};
use super::programs::{FeedArgs, ProgramArgs};
use super::{ApplicationArgs, Expectation, SettingArgs};
use clap::Args;
use scenarios_application::simulated::CommandOptions;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// What `run`, `explore` and `shrink` take with a command.
#[derive(Args, Debug, Clone)]
pub(crate) struct GuestArgs {
    /// Creates a topic with N partitions, by default 1. Can be repeated.
    #[arg(long, value_name = "NAME[:N]", value_parser = parse_topic)]
    topic: Vec<(String, u32)>,
    /// Checks that the application copies each key from topic IN to one OUT topic. Creates the topics, fills IN, and
    /// stops the application once it has caught up.
    #[arg(long, value_name = "IN:OUT[,OUT]", group = "fed", value_parser = parse_copies, requires = "expect")]
    copies: Option<(String, String)>,
    #[command(flatten)]
    feeding: FeedArgs,
    /// The guarantee to check. Determines what a read_committed consumer must find in OUT: how often each key appears,
    /// or the same final values as in a fault-free run.
    #[arg(long, value_enum, requires = "fed")]
    expect: Option<Expectation>,
    /// A file of input records, one per line: a key, a tab and a value, or only a value. Default: key-1 with {"id":1},
    /// and so on.
    #[arg(long, value_name = "FILE", requires = "fed")]
    input: Option<PathBuf>,
    /// Treats this value in the --input file as a tombstone.
    #[arg(long, value_name = "TEXT", requires = "fed")]
    null_marker: Option<String>,
    /// How long the application must be idle before it is stopped. Default: 1s to 10s, depending on the work that
    /// remains.
    #[arg(long, value_name = "TIME", value_parser = parse_time_limit)]
    quiet_time: Option<Duration>,
    /// The number of input records to generate if --input is not given. Use 0 if the application produces its own
    /// input. Default: 300.
    #[arg(long, value_name = "N", requires = "fed", conflicts_with = "input")]
    #[arg(value_parser = clap::value_parser!(u32).range(..=scenarios_application::MAX_RECORDS as i64))]
    records: Option<u32>,
    /// Restarts each failed instance up to N times, as a supervisor would. Default: 0.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(..=100))]
    restarts: Option<u32>,
    /// Fails the run if the application has not finished after this much simulated time, at most 12h. Time during which
    /// an instance is down, paused or isolated does not count. Default: 10m.
    #[arg(long, value_name = "TIME", value_parser = parse_time_limit)]
    time_limit: Option<Duration>,
    /// Stops a run when its history uses this much memory, at most 16GiB. Also sets the size of each simulated disk.
    /// Default: 1GiB.
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    max_size: Option<scenarios_file::Bytes>,
    #[command(flatten)]
    pub(crate) hosts: HostArgs,
    #[command(flatten)]
    pub(crate) programs: ProgramArgs,
    /// The command that starts your application. The application runs inside the simulation and replaces the scenario's
    /// workloads. Requires Linux on x86-64.
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}

impl GuestArgs {
    /// The name of a flag that is on the command line. Those that are not listed need `--copies` or `--feed`.
    pub(crate) fn given(&self) -> Option<&'static str> {
        let own = [
            ("--topic", !self.topic.is_empty()),
            ("--copies", self.copies.is_some()),
            ("--feed", !self.feeding.feed.is_empty()),
            ("--never-commits", !self.feeding.never_commits.is_empty()),
            ("--quiet-time", self.quiet_time.is_some()),
            ("--restarts", self.restarts.is_some()),
            ("--time-limit", self.time_limit.is_some()),
            ("--max-size", self.max_size.is_some()),
        ];
        first_given(own).or(self.hosts.given())
    }

    /// The arguments that `serve` has, too.
    pub(crate) fn shared(&self) -> ApplicationArgs {
        let GuestArgs { topic, copies, expect, input, null_marker, quiet_time, records, time_limit, .. } = self.clone();
        ApplicationArgs {
            scenario: None,
            feeding: self.feeding.clone(),
            topic,
            copies,
            expect,
            input,
            null_marker,
            quiet_time,
            records,
            restarts: self.restarts.unwrap_or(0),
            time_limit,
            max_size: self.max_size.unwrap_or(scenarios_file::Bytes(CommandOptions::MAX_BYTES)),
            bug: None,
            settings: SettingArgs::default(),
        }
    }
}
