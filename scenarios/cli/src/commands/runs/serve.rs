//! `trial serve`.

use super::run::{new_folder, open_in_browser, publish, random_seed};
use crate::arguments::{Common, Format, ServeArgs};
use crate::commands::{TRY_AGAIN, USAGE};
use crate::inputs::real_time_application::{Prepared, prepare};
use crate::inputs::run_folder;
use reports::text::seconds;
use scenarios_application::MAX_TIME_LIMIT;
use scenarios_application::real_time::{Addresses, Command, Destination};
use scenarios_runner::phases::Options;
use scenarios_spec::{ClientSpec, RunSpec};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The default time limit of a command.
const COMMAND_TIME: Duration = Duration::from_secs(600);

pub(crate) fn serve(args: &ServeArgs, common: &Common) -> Result<ExitCode, ExitCode> {
    if let Some(file) = args.addresses.as_ref().filter(|file| file.exists()) {
        eprintln!("trial: {} already exists; choose a new file for --addresses", file.display());
        return Err(ExitCode::from(USAGE));
    }
    let has_command = !args.command.is_empty();
    if !has_command
        && (args.check.line.is_some() || args.application.expect == Some(crate::arguments::Expectation::SameResult))
    {
        return Err(crate::commands::refuse(
            "--check and `--expect same-result` need a command; add `-- COMMAND` at the end",
        ));
    }
    let keeps_workloads =
        args.open && !has_command && args.application.copies.is_none() && args.application.feeding.feed.is_empty();
    let Prepared { scenario, bug, mut service } = prepare(
        &args.application,
        args.check.line.as_deref(),
        common,
        if has_command { COMMAND_TIME } else { MAX_TIME_LIMIT },
        keeps_workloads,
    )?;
    let seed = args.seed.or(scenario.run.seed).unwrap_or_else(random_seed);
    let out = new_folder(args.out.as_deref(), &scenario.name, seed)?;
    let log = args.log.clone().map(|filter| (filter, out.join("all.log")));
    let options =
        Options { history: Some(out.join(crate::commands::tools::check::HISTORY)), log, ..Options::default() };
    let prints_to = if common.format != Format::Text { Destination::Stderr } else { Destination::Own };
    (service.port, service.command) =
        (args.port, has_command.then(|| Command { words: args.command.clone(), prints_to }));
    (service.tls, service.users) = (args.tls, args.users.clone());
    let (name, signal) = (scenario.name.clone(), service.signal.clone());
    let spec = RunSpec { clients: ClientSpec::RealTime(service.into()), bug, ..RunSpec::new(&name, scenario, seed) };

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
            eprintln!("trial: {}: {error}", file.display());
            signal.store(1, Ordering::Relaxed);
        }
    };
    let begun = scenarios_runner::bench::real_time();
    let mut served = spec.try_run(&options, &ready).map_err(|why| {
        eprintln!("trial: {why}");
        ExitCode::from(TRY_AGAIN)
    })?;
    let saved = spec.save(&mut served, &out);
    publish(&served.report, common, Some(&out), scenarios_runner::bench::real_time() - begun);
    if !served.given_up.is_zero() && !common.quiet {
        eprintln!("note: the machine was busy, so the cluster's clock fell {} behind", seconds(served.given_up));
    }
    match saved {
        Err(error) => eprintln!("trial: {}: {error}", out.display()),
        Ok(()) if common.quiet || common.format != Format::Text => {}
        Ok(()) => outln!("Look closer  {}", out.join(run_folder::PAGE).display()),
    }
    Ok(ExitCode::from(served.report.exit_code()))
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
