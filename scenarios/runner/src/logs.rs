//! `--log`: the logs of all nodes in one file, with simulated times. It does not change a run's fingerprint.

use crate::history::START;
use broker_types::OneLine;
use sim::World;
use std::fmt::Display;
use std::fs::File;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use tracing::subscriber::DefaultGuard;
use tracing_subscriber::field::MakeExt;
use tracing_subscriber::filter::{ParseError, Targets};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::format::debug_fn;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::layer::SubscriberExt;

/// The errors of writing a run's files. A run continues after such an error, and its caller reports it.
#[derive(Clone, Debug, Default)]
pub struct WriteErrors(Arc<Mutex<Vec<String>>>);

impl WriteErrors {
    pub(crate) fn add(&self, path: &Path, why: impl Display) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(format!("cannot write {}: {why}", path.display()));
    }

    pub(crate) fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Parses the value of `--log`.
pub fn parse_filter(filter: &str) -> Result<Targets, ParseError> {
    // The executor has a span for every poll. They are useless here and slow.
    format!("{filter},madsim=off").parse()
}

/// Writes the logs of this thread's world to `path` until the guard is dropped. Returns `None` after adding an error.
pub(crate) fn start(filter: &str, path: &Path, world: &World, errors: &WriteErrors) -> Option<DefaultGuard> {
    let filter = parse_filter(filter).inspect_err(|error| errors.add(path, error)).ok()?;
    let file = Mutex::new(create(path, errors)?);
    let fields = debug_fn(|out, field, value| match field.name() {
        "message" => write!(out, "{}", OneLine(format_args!("{value:?}"))),
        name => write!(out, "{name}={}", OneLine(format_args!("{value:?}"))),
    });
    let lines = tracing_subscriber::fmt::layer()
        .fmt_fields(fields.delimited(" "))
        .with_ansi(false)
        .with_timer(TimeAndNode(world.clone()))
        .with_writer(file);
    Some(tracing::subscriber::set_default(tracing_subscriber::registry().with(filter).with(lines)))
}

/// What a command printed.
pub const COMMAND_LOG: &str = "command.log";
/// What the nodes of Apache Kafka logged.
pub const KAFKA_LOG: &str = "kafka.log";

/// Creates a log that grows while its run goes on. Returns `None` after adding an error.
pub fn create(path: &Path, errors: &WriteErrors) -> Option<File> {
    let file = path.parent().map_or(Ok(()), std::fs::create_dir_all).and_then(|()| File::create(path));
    file.inspect_err(|error| errors.add(path, error)).ok()
}

/// The folder for the logs of a campaign's run. It stays only if that run does not finish.
pub fn unfinished(dir: &Path, scenario: &str, seed: u64) -> std::path::PathBuf {
    dir.join(format!("{scenario}-{}-unfinished", reports::Seed(seed)))
}

/// Starts each line with the simulated time and the node.
struct TimeAndNode(World);

impl FormatTime for TimeAndNode {
    fn format_time(&self, w: &mut Writer<'_>) -> std::fmt::Result {
        let Some((host, at)) = sim::current() else { return write!(w, "{:>13}", "-") };
        write!(w, "{:>13} {}", exact_time(at), self.0.name(host))
    }
}

/// Seconds with six places. As in reports, they count from the start of the traffic, so they are negative while the cluster boots.
pub fn exact_time(at: sim::SimTime) -> String {
    let (sign, ns) = (if at < START { "-" } else { "" }, at.0.abs_diff(START.0));
    format!("{sign}{}.{:06}", ns / 1_000_000_000, ns / 1000 % 1_000_000)
}
