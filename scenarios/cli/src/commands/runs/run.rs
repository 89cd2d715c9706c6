//! `trial run`.

use super::unmet_requirements::unproven;
use crate::arguments::values::{parse_log_filter, parse_seed, parse_time};
use crate::arguments::{Common, Format, Progress, SettingArgs, SimulationArgs};
use crate::inputs::selection::{load_scenario, selected_bug};
use crate::inputs::settings::Settings;
use crate::inputs::{run_folder, simulated_application};
use checker::{Requirements, Verdict};
use clap::Args;
use reports::RunReport;
use reports::text::{number, seconds};
use scenarios_application::Finished;
use scenarios_campaign::engine::{create_folder, publish_run};
use scenarios_campaign::record::FixTest;
use scenarios_campaign::swarm;
use scenarios_file::Software;
use scenarios_program::shell::{program, quote_path};
use scenarios_program::{Error, Result};
use scenarios_runner::phases::{Options, Phase, Status};
use scenarios_spec::RunSpec;
use scenarios_spec::folder::HISTORY;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

#[derive(Args, Debug, Clone)]
pub(crate) struct RunArgs {
    /// A scenario from `trial scenario list`, a scenario file, or `swarm` to generate a scenario from the seed.
    scenario: String,
    /// The seed that determines all timing and randomness. Accepts a decimal number, 16 hex digits, or 0x and hex
    /// digits. Default: the scenario's seed, or a random seed.
    #[arg(long, value_parser = parse_seed, env = "TRIAL_SEED")]
    seed: Option<u64>,
    /// Stops clients and faults at this simulated time: `500ms`, `12s`.
    #[arg(long, value_name = "TIME", value_parser = parse_time, env = "TRIAL_UNTIL")]
    until: Option<Duration>,
    /// Enables a planted bug (see `trial bugs list`). Requires the `cargo museum` build.
    #[arg(long, value_name = "ID", env = "TRIAL_BUG")]
    bug: Option<String>,
    /// Writes the logs of all nodes to `all.log` in the run's folder, with simulated times: `info`, `debug`, `broker_core=trace`, ...
    #[arg(long, value_name = "FILTER", value_parser = parse_log_filter, env = "TRIAL_LOG")]
    log: Option<String>,
    /// A new folder for the run's files. Default: target/trial/<scenario>-<seed>/, which is overwritten.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    out: Option<PathBuf>,
    /// Opens the report in a browser. Prints the report's path if no browser is found.
    #[arg(long, env = "TRIAL_OPEN")]
    open: bool,
    #[command(flatten)]
    settings: SettingArgs,
    /// Checks a client history reconstructed from network traffic, as `serve` does, instead of the history that the
    /// workloads record.
    #[arg(long)]
    from_wire: bool,
    /// Injects a power loss at the Nth crash point, counted from 1, to reproduce a run of `explore --crash-points`.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    crash_point: Option<u32>,
    /// Writes no files. For runs whose result another process reads.
    #[arg(long, hide = true, conflicts_with_all = ["out", "log", "open"])]
    no_files: bool,
    /// Writes the checkpoints of the trace to this file, to compare two runs.
    #[arg(long, value_name = "FILE", hide = true)]
    checkpoints: Option<PathBuf>,
    /// Writes the events of the trace to this file, one per line, to see where two runs start to differ.
    #[arg(long, value_name = "FILE", hide = true)]
    events: Option<PathBuf>,
    #[command(flatten)]
    simulation: SimulationArgs,
}

pub(crate) fn random_seed() -> u64 {
    use std::hash::{BuildHasher, Hasher};
    // The keys of the standard library's hasher are random in each process.
    #[allow(clippy::disallowed_types)]
    std::collections::hash_map::RandomState::new().build_hasher().finish()
}

/// Like [`load_scenario`], but `swarm` is drawn from the seed.
pub(crate) fn load_or_draw(
    named: &str,
    seed: Option<u64>,
    settings: &Settings,
    colored: bool,
) -> Result<scenarios_file::Loaded> {
    if crate::inputs::settings::is_swarm(named) {
        let kept = settings.kept_by_swarm()?.cloned().unwrap_or_default();
        return Ok(swarm::load(swarm::draw_for(&settings.software, &kept, seed.unwrap_or_else(random_seed))));
    }
    load_scenario(settings.software.client_kind(), named, settings.description().as_deref(), colored)
}

pub(crate) fn run(args: &RunArgs, common: &Common) -> Result<Requirements> {
    args.settings.broker.refuse_with_system(&[
        (args.bug.is_some(), "--bug"),
        (args.log.is_some(), "--log"),
        (args.from_wire, "--from-wire"),
        (args.crash_point.is_some(), "--crash-point"),
    ])?;
    let application = simulated_application::optional(&args.simulation)?.map(Arc::new);
    let settings = Settings::read_for(&args.settings, application.as_deref())?;
    match settings.software {
        Software::Apache(_) if args.bug.is_some() || args.log.is_some() => {
            return Err(Error::usage(
                "--bug and --log apply only to our broker; kafka.log has the logs of Apache Kafka",
            ));
        }
        // Both flags were refused above for a described broker.
        Software::BuiltIn { .. } | Software::Apache(_) | Software::Described(_) => {}
    }
    let mut loaded = match &application {
        Some(_) if args.until.is_some() => return Err(Error::usage("--until does not apply to a command")),
        Some(_) if args.from_wire => return Err(Error::usage("--from-wire does not apply to a command")),
        Some(application) => simulated_application::scenario(&args.scenario, application, common)?,
        None => load_or_draw(&args.scenario, args.seed, &settings, common.is_colored())?,
    };

    let seed = args.seed.or(loaded.scenario.run.seed).unwrap_or_else(random_seed);
    let mut spec = RunSpec {
        settings: settings.flags.clone(),
        clients: application.clone().into(),
        until: args.until,
        from_wire: args.from_wire,
        ..RunSpec::new(&args.scenario, loaded.scenario, seed)
    };
    if let Some(nth) = args.crash_point {
        spec.add_crash_point(nth);
        loaded.text = spec.scenario.to_toml();
    }
    settings.apply(&args.scenario, &mut spec.scenario, args.until)?;
    spec.bug = selected_bug(args.bug.as_deref())?;

    let scenario = &spec.scenario;
    let out = if args.no_files { PathBuf::new() } else { new_folder(args.out.as_deref(), &scenario.name, seed)? };
    let has_guest_logs = !args.no_files && (application.is_some() || settings.software.runs_as_guests());
    if has_guest_logs {
        // The line that a hunt prints reads the scenario from the folder that was just replaced. It must still work after Ctrl+C.
        let _ = spec.save_scenario(&out);
    }
    if !common.quiet {
        let logs = if has_guest_logs { format!(" · logs in {}", out.display()) } else { String::new() };
        eprintln!("{} · seed {}{logs}", scenario.name, reports::text::seed(seed));
    }

    let options = Options {
        events: args.events.clone(),
        history: (!args.no_files).then(|| out.join(HISTORY)),
        guest_logs: has_guest_logs.then(|| out.clone()),
        log: args.log.clone().map(|filter| (filter, out.join("all.log"))),
        ..Options::default()
    };
    let begun = scenarios_runner::clock::real_time();
    let longest = application.as_ref().map_or(scenario.run.duration.0, |application| application.options.time_limit);
    let mut finished = with_status(common.progress(), &options.status, longest, || spec.run(&options));

    let took = scenarios_runner::clock::real_time() - begun;
    let mut errors = Vec::from_iter(publish(&finished.report, common, (!args.no_files).then_some(&*out), took).err());
    errors.extend(options.status.take_write_errors().into_iter().map(Error::Machine));
    if let Some(file) = &args.checkpoints {
        let written = std::fs::write(file, scenarios_spec::folder::checkpoints_text(&finished.checkpoints));
        errors.extend(written.err().map(|error| Error::cannot_write(file, error)));
    }

    if !args.no_files {
        match spec.save(&mut finished, &out) {
            Ok(()) if common.quiet || common.format != Format::Text => {}
            Ok(()) => print_next_steps(&spec, &loaded.text, &finished, &out),
            Err(error) => errors.push(Error::cannot_write(&out, error)),
        }
        let page = out.join(run_folder::PAGE);
        if args.open && page.exists() && !open_in_browser(&page) {
            eprintln!("note: found no browser; open {} yourself", page.display());
        }
    }
    Error::if_any(errors).map(|()| finished.report.requirements())
}

/// Names the files in `out`, and the commands that a reader may want next. `text` is the file of the scenario.
fn print_next_steps(spec: &RunSpec, text: &str, Finished { report, log, .. }: &Finished, out: &Path) {
    outln!("Look closer  {}", out.join(run_folder::PAGE).display());
    if !log.is_empty() {
        outln!("Its output   {}", out.join(run_folder::LOG).display());
    }
    if report.run.kafka.is_some() {
        outln!("Kafka's log  {}", out.join(run_folder::KAFKA_LOG).display());
    }
    if report.exit_code() == checker::exit::VIOLATED
        && let Some(test) = FixTest::of(spec)
    {
        outln!("Test a fix   {}", test.line(0, 0));
    }
    if report.impact().entries.iter().flat_map(|entry| &entry.causes).any(|cause| !cause.fixes.is_empty()) {
        outln!("Try fixes    {} explain {} --cures{}", program(), quote_path(out), typed_again(spec));
    }
    if report.verdict == Verdict::Inconclusive && !unproven(&spec.scenario, text, report).is_empty() {
        outln!("What to change  {} explain {}", program(), quote_path(out));
    }
}

/// The arguments that no command reads from a run's folder: the value of `--kafka`, and the application.
fn typed_again(spec: &RunSpec) -> String {
    let software = &spec.scenario.cluster.software;
    let words = match software {
        Software::Apache(kafka) => [software.flags()[..2].to_vec(), kafka.tuning.flags()].concat(),
        Software::Described(_) => software.flags(),
        Software::BuiltIn { .. } => Vec::new(),
    };
    let mut line: String = words.iter().map(|word| format!(" {}", scenarios_program::shell::quote(word))).collect();
    if let scenarios_spec::ClientSpec::Simulated(application) = &spec.clients {
        line += &application.options.typed(&application.command);
    }
    line
}

/// Prints a new run. For CI servers, it is a campaign of one run.
pub(super) fn publish(report: &RunReport, common: &Common, folder: Option<&Path>, took: Duration) -> Result<()> {
    if matches!(common.format, Format::Junit | Format::Github) {
        return publish_run(report, folder, took, common.format);
    }
    print(report, common);
    Ok(())
}

pub(crate) fn print(report: &RunReport, common: &Common) {
    match common.format {
        Format::Json => outln!("{:#}", reports::run_json(report)),
        _ => {
            let text = reports::terminal::render(report, common.is_colored(), common.verbose);
            if common.quiet {
                outln!("{}", text.lines().next().unwrap_or_default());
            } else {
                out!("{text}");
            }
        }
    }
}

fn default_dir(name: &str, seed: u64) -> PathBuf {
    PathBuf::from("target/trial").join(format!("{name}-{seed:016x}"))
}

/// Creates the folder for the run's files. The default one is replaced; one given by `--out` must not exist.
pub(crate) fn new_folder(out: Option<&Path>, name: &str, seed: u64) -> Result<PathBuf> {
    let dir = match out {
        Some(dir) if dir.exists() => {
            return Err(Error::Usage(format!("{} already exists; choose a new folder or omit --out", dir.display())));
        }
        Some(dir) => dir.to_owned(),
        None => {
            let dir = default_dir(name, seed);
            let _ = std::fs::remove_dir_all(&dir);
            dir
        }
    };
    create_folder(&dir)?;
    Ok(dir)
}

/// Opens a file or a URL as the desktop does. Returns false if that is not possible.
pub(crate) fn open_in_browser(page: impl AsRef<std::ffi::OsStr>) -> bool {
    let opener = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let mut command = std::process::Command::new(opener);
    command.arg(page).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}

/// Runs `work` while another thread prints its status.
fn with_status<T>(progress: Progress, status: &Arc<Status>, duration: Duration, work: impl FnOnce() -> T) -> T {
    if progress == Progress::None {
        return work();
    }
    let done = Arc::new(AtomicBool::new(false));
    let (status, finished) = (status.clone(), done.clone());
    #[allow(clippy::disallowed_methods)]
    let printer = std::thread::spawn(move || {
        let started = Instant::now();
        let mut printed = Duration::ZERO;
        let live = progress == Progress::Auto;
        let every = if live { Duration::from_millis(100) } else { Duration::from_secs(10) };
        while !finished.load(Ordering::Relaxed) {
            std::thread::sleep(Duration::from_millis(50));
            let elapsed = started.elapsed();
            if elapsed - printed >= every {
                printed = elapsed;
                let line = status_line(&status, duration, elapsed);
                let mut err = std::io::stderr().lock();
                let _ = if live { write!(err, "\r\x1b[K{line}") } else { writeln!(err, "{line}") };
                let _ = err.flush();
            }
        }
        if live {
            eprint!("\r\x1b[K");
        }
    });
    let result = work();
    done.store(true, Ordering::Relaxed);
    let _ = printer.join();
    result
}

fn status_line(status: &Status, duration: Duration, elapsed: Duration) -> String {
    let ms = status.simulated_ms.load(Ordering::Relaxed);
    let phase = match status.phase() {
        Phase::Boot => "starting the cluster".to_owned(),
        Phase::Traffic => format!("{} of {}", seconds(Duration::from_millis(ms)), seconds(duration)),
        Phase::Heal => "waiting for replicas to get in sync".to_owned(),
        Phase::FinalChecks => "reading everything again".to_owned(),
        Phase::Judge => "checking".to_owned(),
    };
    let pace = pace(Duration::from_millis(ms), elapsed);
    let (acked, read) = (status.acked.load(Ordering::Relaxed), status.read.load(Ordering::Relaxed));
    format!("{phase} · {pace} · {} records acknowledged, {} read", number(acked), number(read))
}

/// Apache Kafka can be slower than real time, and no simulated time counts while a cluster starts.
fn pace(simulated: Duration, elapsed: Duration) -> String {
    match simulated.as_millis() / elapsed.as_millis().max(1) {
        0 | 1 => format!("running for {} s", elapsed.as_secs()),
        speed => format!("{speed}× real time"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_run_shows_its_time_instead_of_a_speed_of_zero() {
        let after_20_s = |simulated| pace(Duration::from_secs(simulated), Duration::from_secs(20));
        assert_eq!([0, 9, 600].map(after_20_s), ["running for 20 s", "running for 20 s", "30× real time"]);
    }
}
