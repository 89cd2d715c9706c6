//! `trial torture`.

use super::check::{self, HISTORY};
use crate::arguments::{CheckArgs, Common, Progress as Show, TortureArgs};
use crate::commands::campaigns::signals::signals;
use crate::commands::progress;
use broker_security::ClientSettings;
use clap::ValueEnum;
use reports::text::{number, seconds};
use scenarios_runner::torture::{self, Kind, Plan, Progress, Recording};
use std::cell::Cell;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

pub(crate) fn torture(args: &TortureArgs, common: &Common) -> ExitCode {
    let out = args.out.clone().unwrap_or_else(|| PathBuf::from("target/trial/torture"));
    if args.out.is_some() && out.exists() {
        eprintln!("trial: {} already exists; choose a new folder or omit --out", out.display());
        return ExitCode::from(crate::commands::USAGE);
    }
    let mut workloads = args.workload.clone();
    workloads.sort();
    workloads.dedup();
    if workloads.is_empty() {
        workloads = Kind::value_variants().to_vec();
    }
    let security =
        match args.command_config.as_deref().map(|file| client_settings(file).map_err(|why| (file, why))).transpose() {
            Ok(security) => security.unwrap_or_default(),
            Err((file, why)) => {
                eprintln!("trial: {}: {why}", file.display());
                return ExitCode::from(crate::commands::INVALID_FILE);
            }
        };
    let plan = Plan {
        security,
        bootstrap: args.bootstrap.clone(),
        workloads,
        time: args.time,
        replication_factor: args.replication_factor,
        keep_topics: args.keep_topics,
    };
    let signals = signals();
    let status = Status::new(progress(common));
    let result = torture::run(&plan, &|now| {
        status.print(now);
        signals.load(Ordering::Relaxed) != 0
    });
    status.clear();
    let recording = match result {
        Ok(recording) => recording,
        Err(why) => {
            eprintln!("trial: {why}");
            return ExitCode::from(crate::commands::INCONCLUSIVE);
        }
    };
    if let Err(error) = save(&recording, &out) {
        eprintln!("trial: {}: {error}", out.display());
        return ExitCode::from(crate::commands::INCONCLUSIVE);
    }
    let options = checker::Options::default();
    let check = CheckArgs {
        histories: vec![out],
        model: options.model,
        level: options.level,
        budget: options.budget,
        independent: None,
        initial: None,
        max_size: scenarios_file::Bytes(u64::MAX),
    };
    check::check(&check, common)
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
