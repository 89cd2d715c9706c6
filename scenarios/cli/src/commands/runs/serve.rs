//! `trial serve`.

use super::run::{new_folder, open_in_browser, publish, random_seed};
use crate::arguments::values::{parse_log_filter, parse_seed};
use crate::arguments::{ApplicationArgs, CheckLine, Common, Format, SettingArgs, UserParser};
use crate::inputs::real_time_application::{Prepared, Request};
use crate::inputs::run_folder;
use crate::inputs::selection::selected_bug;
use checker::Requirements;
use clap::Args;
use reports::text::seconds;
use scenarios_application::MAX_TIME_LIMIT;
use scenarios_application::real_time::{Addresses, Command, Destination};
use scenarios_program::{Error, Result};
use scenarios_runner::phases::Options;
use scenarios_spec::folder::HISTORY;
use scenarios_spec::{ClientSpec, RunSpec};
use std::cell::RefCell;
use std::ffi::OsString;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

#[derive(Args, Debug, Clone)]
#[command(after_help = SERVE_HELP)]
pub(crate) struct ServeArgs {
    /// A scenario from `trial scenario list`, or a scenario file. The application replaces the scenario's workloads.
    /// Default: a healthy cluster.
    scenario: Option<String>,
    #[command(flatten)]
    application: ApplicationArgs,
    /// Enables a planted bug (see `trial bugs list`). Requires the `cargo museum` build.
    #[arg(long, value_name = "ID", env = "TRIAL_BUG")]
    bug: Option<String>,
    #[command(flatten)]
    settings: SettingArgs,
    /// The port of broker 1. The other brokers use the following ports. 0 selects free ports.
    #[arg(long, default_value_t = 9092)]
    port: u16,
    /// Enables TLS with generated certificates, and prints the client settings.
    #[arg(long)]
    tls: bool,
    /// Adds a SASL user for PLAIN and SCRAM, and requires all clients to log in. Can be repeated.
    #[arg(long = "user", value_name = "NAME:PASSWORD", value_parser = UserParser)]
    users: Vec<broker_security::TestUser>,
    /// The seed of the cluster. Default: the scenario's seed, or a random one.
    #[arg(long, value_parser = parse_seed, env = "TRIAL_SEED")]
    seed: Option<u64>,
    /// A new folder for the run's files. Default: target/trial/<scenario>-<seed>/, which is overwritten.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    out: Option<PathBuf>,
    /// Writes the bootstrap servers and the control URL to this new file as JSON, as soon as the cluster is ready.
    #[arg(long, value_name = "FILE")]
    addresses: Option<PathBuf>,
    /// Writes the logs of all nodes to `all.log` in the run's folder: `info`, `debug`, ...
    #[arg(long, value_name = "FILTER", value_parser = parse_log_filter, env = "TRIAL_LOG")]
    log: Option<String>,
    /// Opens a live view of the cluster in a browser, where you can inject faults. Without a command, the scenario's
    /// workloads run. Without a scenario, a producer and a consumer group use the topic `demo`.
    #[arg(long)]
    open: bool,
    #[command(flatten)]
    check: CheckLine,
    /// The command that starts your application. If omitted, the cluster runs until Ctrl+C.
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

const SERVE_HELP: &str = "The command gets KAFKA_BOOTSTRAP_SERVERS, and the URL of the control interface in
KAFKA_TRIAL_CONTROL. When the command exits or you press Ctrl+C, all faults end and the checks
run. `trial replay` reproduces the cluster's side without the application. The run's folder
contains all data that the application sent.

Examples:
  trial serve --topic orders:3
  trial serve --open
  trial serve leader-crash --seed 42 --port 0 -- python billing.py
  trial serve --port 0 --copies orders:invoices --expect exactly-once -- python billing.py";

/// The default time limit of a command.
const COMMAND_TIME: Duration = Duration::from_secs(600);

pub(crate) fn serve(args: &ServeArgs, common: &Common) -> Result<Requirements> {
    if let Some(file) = args.addresses.as_ref().filter(|file| file.exists()) {
        return Err(Error::Usage(format!("{} already exists; choose a new file for --addresses", file.display())));
    }
    let has_command = !args.command.is_empty();
    if !has_command
        && (args.check.line.is_some()
            || args.application.expectation() == Some(crate::arguments::Expectation::SameResult))
    {
        return Err(Error::usage("--check and `--expect same-result` need a command; add `-- COMMAND` at the end"));
    }
    let request = Request {
        scenario: args.scenario.as_deref(),
        application: &args.application,
        settings: &args.settings,
        check: args.check.line.as_deref(),
        time_limit: if has_command { COMMAND_TIME } else { MAX_TIME_LIMIT },
        keeps_workloads: args.open && !has_command && !args.application.has_input(),
        is_hunt: false,
    };
    let Prepared { scenario, mut service } = request.prepare(common)?;
    let bug = selected_bug(args.bug.as_deref())?;
    let seed = args.seed.or(scenario.run.seed).unwrap_or_else(random_seed);
    let out = new_folder(args.out.as_deref(), &scenario.name, seed)?;
    let log = args.log.clone().map(|filter| (filter, out.join("all.log")));
    let options = Options { history: Some(out.join(HISTORY)), log, ..Options::default() };
    let prints_to = if common.format != Format::Text { Destination::Stderr } else { Destination::Own };
    (service.port, service.command) =
        (args.port, has_command.then(|| Command { words: args.command.clone(), prints_to }));
    (service.tls, service.users) = (args.tls, args.users.clone());
    let (name, signal) = (scenario.name.clone(), service.signal.clone());
    let spec = RunSpec { clients: ClientSpec::RealTime(service.into()), bug, ..RunSpec::new(&name, scenario, seed) };

    let errors = RefCell::new(Vec::new());
    let ready = |addresses: &Addresses| {
        let page = format!("{}/page", addresses.control);
        if !common.quiet {
            eprintln!("{name} · seed {seed:016x}");
            eprintln!("Bootstrap servers  {}\nControl            {}", addresses.bootstrap_servers, addresses.control);
            eprintln!("Live picture       {page}");
            if !has_command {
                addresses.files.iter().for_each(|files| eprintln!("{}", files.text));
                eprintln!("Press Ctrl+C to end all faults and check the run.");
            }
        }
        if args.open {
            open(page);
        }
        if let Some(file) = &args.addresses
            && let Err(error) = write_addresses(file, addresses)
        {
            errors.borrow_mut().push(Error::cannot_write(file, error));
            signal.store(1, Ordering::Relaxed);
        }
    };
    let begun = scenarios_runner::clock::real_time();
    let mut served = spec.try_run(&options, &ready).map_err(Error::Machine)?;
    let mut errors = errors.into_inner();
    errors.extend(options.status.take_write_errors().into_iter().map(Error::Machine));
    let saved = spec.save(&mut served, &out);
    errors.extend(publish(&served.report, common, Some(&out), scenarios_runner::clock::real_time() - begun).err());
    if !served.given_up.is_zero() && !common.quiet {
        eprintln!("note: the machine was busy, so the cluster's clock fell {} behind", seconds(served.given_up));
    }
    match saved {
        Err(error) => errors.push(Error::cannot_write(&out, error)),
        Ok(()) if common.quiet || common.format != Format::Text => {}
        Ok(()) => outln!("Look closer  {}", out.join(run_folder::PAGE).display()),
    }
    Error::if_any(errors).map(|()| served.report.requirements())
}

/// Does not wait, because some openers return only when the browser is closed.
#[allow(clippy::disallowed_methods, reason = "the browser is outside the simulation")]
pub(crate) fn open(page: String) {
    std::thread::spawn(move || {
        if !open_in_browser(&page) {
            eprintln!("note: no browser could be started; open {page}");
        }
    });
}

/// Only its owner can read the file, because it has the token. It appears whole.
fn write_addresses(file: &Path, addresses: &Addresses) -> std::io::Result<()> {
    let part = file.with_added_extension(format!("{}.part", std::process::id()));
    let mut opened = std::fs::File::options().write(true).create_new(true).mode(0o600).open(&part)?;
    writeln!(opened, "{}", serde_json::to_string(addresses)?)?;
    std::fs::rename(part, file)
}
