//! The arguments with which `trial replay` looks inside a run.

use super::values::parse_time;
use clap::Args;
use std::path::PathBuf;
use std::time::Duration;

/// Those of Linux, from number 1. The signals of job control follow, and a guest ignores them.
const SIGNALS: &str = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM";
/// Far beyond the end of each run.
const LATEST: Duration = Duration::from_secs(1 << 30);

#[derive(Args, Debug, Clone, Default)]
pub(crate) struct LookArgs {
    /// Copies the files that each host wrote to a new folder, at this simulated time or at the end. Can be repeated.
    #[arg(long, value_name = "DIR[@TIME]", value_parser = parse_files)]
    pub(crate) files: Vec<(PathBuf, Option<Duration>)>,
    /// Sends a signal to a host's program at this simulated time, and shows the output. QUIT prints the stack traces of
    /// Java and Go programs. Can be repeated.
    #[arg(long, value_name = "NAME@TIME", value_parser = parse_signal)]
    pub(crate) signal: Vec<(u8, Duration)>,
    /// Runs a shell command on a host at this simulated time, and shows the output. Can be repeated.
    #[arg(long, value_name = "LINE@TIME", value_parser = parse_timed)]
    pub(crate) exec: Vec<(String, Duration)>,
    /// Writes a timestamped system call trace to a new file, by default calls.log.
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "calls.log")]
    pub(crate) calls: Option<PathBuf>,
    /// Writes the programs' timestamped output to a new file, by default output.log.
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "output.log")]
    pub(crate) output: Option<PathBuf>,
    /// The host or service to inspect, such as db or broker-2. Can be repeated. Default: all hosts, or only the first
    /// host for --signal and --exec.
    #[arg(long, value_name = "HOST")]
    pub(crate) on: Vec<String>,
}

impl LookArgs {
    /// The time from which it is no longer the recorded run.
    pub(crate) fn first_visit(&self) -> Option<Duration> {
        self.signal.iter().map(|(_, at)| *at).chain(self.exec.iter().map(|(_, at)| *at)).min()
    }

    pub(crate) fn needs_guests(&self) -> bool {
        self.first_visit().is_some() || self.calls.is_some() || self.output.is_some()
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.needs_guests() && self.files.is_empty()
    }
}

fn parse_timed(text: &str) -> Result<(String, Duration), String> {
    let parts = text.rsplit_once('@').filter(|(what, _)| !what.trim().is_empty());
    let (what, at) = parts.ok_or("expected a value, and then a simulated time such as @12.3s")?;
    Ok((what.to_owned(), parse_time(at)?.min(LATEST)))
}

fn parse_files(text: &str) -> Result<(PathBuf, Option<Duration>), String> {
    match text.rsplit_once('@') {
        Some((_, end)) if !end.contains('/') => parse_timed(text).map(|(folder, at)| (folder.into(), Some(at))),
        _ => Ok((text.into(), None)),
    }
}

fn parse_signal(text: &str) -> Result<(u8, Duration), String> {
    let (name, at) = parse_timed(&text.to_ascii_lowercase())?;
    let named =
        (1..).zip(SIGNALS.split(' ')).find(|(_, known)| known.eq_ignore_ascii_case(name.trim_start_matches("sig")));
    let number = named.map(|(number, _)| number).or(name.parse().ok().filter(|number| (1..=64).contains(number)));
    Ok((number.ok_or_else(|| format!("expected a number up to 64, or one of {}", SIGNALS.replace(' ', ", ")))?, at))
}
