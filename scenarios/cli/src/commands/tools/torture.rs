//! `trial torture`.

use super::check;
use super::check::HISTORY;
use crate::arguments::values::parse_time;
use crate::arguments::{Common, Progress as Show};
use crate::torture::{Plan, Progress, Recording};
use broker_security::ClientSettings;
use checker::Requirements;
use clap::Args;
use reports::text::{number, seconds};
use scenarios_campaign::engine::watch_signals;
use scenarios_program::{Error, Result};
use std::cell::Cell;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

#[derive(Args, Debug, Clone)]
#[command(after_help = TORTURE_HELP)]
pub(crate) struct TortureArgs {
    /// The bootstrap servers, separated by commas: `localhost:9092`.
    #[arg(long, value_name = "HOST:PORT", required = true, value_delimiter = ',', value_parser = parse_server, env = "TRIAL_BOOTSTRAP")]
    bootstrap: Vec<(String, u16)>,
    /// How long the clients run: `30s`, `10m`.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_time, env = "TRIAL_TIME")]
    time: Duration,
    /// The workloads to run. Default: all workloads that the cluster has the features for, at once.
    #[arg(long, value_name = "NAME", value_enum, num_args = 1.., value_delimiter = ',', env = "TRIAL_WORKLOAD")]
    workload: Vec<crate::torture::Kind>,
    /// The replication factor of the topics. Default: 3, or the number of brokers if there are fewer.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=100), env = "TRIAL_REPLICATION_FACTOR")]
    replication_factor: Option<u16>,
    /// A Java client properties file with TLS and SASL settings. Only those settings and `security.protocol` are used.
    #[arg(long, value_name = "FILE", env = "TRIAL_COMMAND_CONFIG")]
    command_config: Option<PathBuf>,
    /// Keeps the test topics after the run, so that you can inspect them.
    #[arg(long, env = "TRIAL_KEEP_TOPICS")]
    keep_topics: bool,
    /// A new folder for the history. Default: target/trial/torture/, which is overwritten.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    out: Option<PathBuf>,
}

fn parse_server(text: &str) -> Result<(String, u16), String> {
    let server = text.rsplit_once(':').and_then(|(host, port)| Some((host.to_owned(), port.parse().ok()?)));
    server.filter(|(host, _)| !host.is_empty()).ok_or_else(|| "expected a host and a port: localhost:9092".to_owned())
}

const TORTURE_HELP: &str =
    "The clients run in real time against any Kafka-compatible broker. Inject your own faults while
they run, for example by killing brokers. The checks detect lost, duplicated and reordered records,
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

pub(crate) fn torture(args: &TortureArgs, common: &Common) -> Result<Requirements> {
    let out = args.out.clone().unwrap_or_else(|| PathBuf::from("target/trial/torture"));
    if args.out.is_some() && out.exists() {
        return Err(Error::Usage(format!("{} already exists; choose a new folder or omit --out", out.display())));
    }
    let mut workloads = args.workload.clone();
    workloads.sort();
    workloads.dedup();
    let read = |file| client_settings(file).map_err(|why| Error::invalid_file(file, why));
    let security = args.command_config.as_deref().map(read).transpose()?.unwrap_or_default();
    let plan = Plan {
        security,
        bootstrap: args.bootstrap.clone(),
        workloads,
        time: args.time,
        replication_factor: args.replication_factor,
        keep_topics: args.keep_topics,
    };
    let signals = watch_signals();
    let status = Status::new(common.progress());
    let result = crate::torture::run(&plan, &|now| {
        status.print(now);
        signals.load(Ordering::Relaxed) != 0
    });
    status.clear();
    let recording = result.map_err(|why| Error::Inconclusive(why.to_string()))?;
    save(&recording, &out).map_err(|error| Error::cannot_write(&out, error))?;
    check::check_all(&[out], &checker::Options::default(), scenarios_file::Bytes(u64::MAX), common)
}

fn client_settings(file: &Path) -> Result<ClientSettings, String> {
    const MAX_BYTES: u64 = 1 << 20;
    let mut bytes = Vec::new();
    let read = std::fs::File::open(file).and_then(|open| open.take(MAX_BYTES + 1).read_to_end(&mut bytes));
    if read.map_err(|error| error.to_string())? as u64 > MAX_BYTES {
        return Err("larger than 1 MiB, the limit for a configuration file".to_owned());
    }
    let properties = scenarios_file::read_properties(&bytes)?;
    scenarios_file::check_client_security(&properties)?;
    ClientSettings::from_properties(&properties).map_err(|error| error.to_string())
}

/// Writes the history, as `trial run` does.
fn save(recording: &Recording, out: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(out)?;
    std::fs::write(out.join(HISTORY), checker::write_recording(&recording.context, &recording.history))
}

/// The status on stderr.
struct Status {
    show: Show,
    started: Instant,
    printed: Cell<Duration>,
}

impl Status {
    #[allow(clippy::disallowed_methods, reason = "the cluster runs in real time")]
    fn new(show: Show) -> Self {
        Status { show, started: Instant::now(), printed: Cell::new(Duration::ZERO) }
    }

    fn print(&self, now: Progress) {
        let elapsed = self.started.elapsed();
        let every = if self.show == Show::Plain { Duration::from_secs(10) } else { Duration::ZERO };
        if self.show == Show::None || elapsed < self.printed.get() + every {
            return;
        }
        self.printed.set(elapsed);
        let (time, acked, read) = (seconds(elapsed), number(now.acked), number(now.read));
        let line = format!("{time} · {} · {acked} records acknowledged, {read} read", now.phase);
        match self.show {
            Show::Auto => eprint!("\r\x1b[K{line}"),
            _ => eprintln!("{line}"),
        }
    }

    fn clear(&self) {
        if self.show == Show::Auto {
            eprint!("\r\x1b[K");
        }
    }
}
