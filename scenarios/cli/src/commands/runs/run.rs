//! `trial run`.

use crate::arguments::{Common, Format, Progress, RunArgs};
use crate::commands::{color, progress};
use crate::inputs::selection::{load_scenario, selected_bug};
use crate::inputs::settings::Settings;
use crate::inputs::{run_folder, simulated_application};
use checker::Verdict;
use reports::RunReport;
use reports::text::{number, seconds};
use scenarios_campaign::engine::{Done, Ending, Summary};
use scenarios_campaign::sources::swarm;
use scenarios_program::shell::{program, quote_path};
use scenarios_runner::phases::{Options, Phase, Status};
use scenarios_spec::RunSpec;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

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
) -> Result<scenarios_file::Loaded, ExitCode> {
    if crate::inputs::settings::is_swarm(named) {
        let kept = settings.kept_by_swarm()?.cloned().unwrap_or_default();
        return Ok(swarm::load(swarm::draw_for(&settings.software, &kept, seed.unwrap_or_else(random_seed))));
    }
    load_scenario(named, colored)
}

pub(crate) fn run(args: &RunArgs, common: &Common) -> Result<ExitCode, ExitCode> {
    let application = simulated_application::optional(&args.guests)?.map(Arc::new);
    let settings = Settings::read_for(&args.settings, application.as_deref())?;
    if settings.software.apache.is_some() && (args.bug.is_some() || args.log.is_some()) {
        return Err(crate::commands::refuse(
            "--bug and --log apply only to our broker; kafka.log has the logs of Apache Kafka",
        ));
    }
    let mut loaded = match &application {
        Some(_) if args.until.is_some() => return Err(crate::commands::refuse("--until does not apply to a command")),
        Some(_) if args.from_wire => return Err(crate::commands::refuse("--from-wire does not apply to a command")),
        Some(application) => simulated_application::scenario(&args.scenario, application, common)?,
        None => load_or_draw(&args.scenario, args.seed, &settings, color(common))?,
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
    let has_guest_logs = !args.no_files && (application.is_some() || settings.software.apache.is_some());
    if has_guest_logs {
        simulated_application::create_out(&out)?;
        // The line that a hunt prints reads the scenario from the folder that was just replaced. It must still work after Ctrl+C.
        let _ = spec.save_scenario(&out);
    }
    if !common.quiet {
        let logs = if has_guest_logs { format!(" · logs in {}", out.display()) } else { String::new() };
        eprintln!("{} · seed {}{logs}", scenario.name, reports::text::seed(seed));
    }

    let options = Options {
        events: args.events.clone(),
        history: (!args.no_files).then(|| out.join(crate::commands::tools::check::HISTORY)),
        guest_logs: has_guest_logs.then(|| out.clone()),
        log: args.log.clone().map(|filter| (filter, out.join("all.log"))),
        ..Options::default()
    };
    let begun = scenarios_runner::bench::real_time();
    let longest = application.as_ref().map_or(scenario.run.duration.0, |application| application.options.time_limit);
    let mut finished = with_status(progress(common), &options.status, longest, || spec.run(&options));

    publish(&finished.report, common, (!args.no_files).then_some(&out), scenarios_runner::bench::real_time() - begun);
    if let Some(file) = &args.checkpoints
        && let Err(error) =
            std::fs::write(file, scenarios_campaign::engine::determinism::checkpoints_text(&finished.checkpoints))
    {
        eprintln!("trial: {}: {error}", file.display());
    }
    if args.no_files {
    } else if let Err(error) = spec.save(&mut finished, &out) {
        eprintln!("trial: {}: {error}", out.display());
    } else {
        let (page, report) = (out.join(run_folder::PAGE), &finished.report);
        if !common.quiet && common.format == Format::Text {
            outln!("Look closer  {}", page.display());
            if !finished.log.is_empty() {
                outln!("Its output   {}", out.join(run_folder::LOG).display());
            }
            if report.timeline.kafka.is_some() {
                outln!("Kafka's log  {}", out.join(run_folder::KAFKA_LOG).display());
            }
            if report.exit_code() == crate::commands::VIOLATED
                && let Some(test) = scenarios_campaign::engine::results::fix_test::FixTest::of(&spec)
            {
                outln!("Test a fix   {}", test.line(0, 0));
            }
            if report.account().entries.iter().flat_map(|entry| &entry.causes).any(|cause| !cause.cures.is_empty()) {
                outln!("Try fixes    {} explain {} --cures{}", program(), quote_path(&out), typed_again(&spec));
            }
            if report.verdict == Verdict::Inconclusive
                && !crate::commands::learning::explain::unmet_requirements::unproven(scenario, &loaded.text, report)
                    .is_empty()
            {
                outln!("What to change  {} explain {}", program(), quote_path(&out));
            }
        }
        if args.open && !open_in_browser(&page) {
            eprintln!("trial: found no browser; open {} yourself", page.display());
        }
    }
    Ok(ExitCode::from(finished.report.exit_code()))
}

/// The arguments that no command reads from a run's folder: the choice of Apache Kafka, and the application.
fn typed_again(spec: &RunSpec) -> String {
    let mut words = Vec::new();
    if let Some(kafka) = &spec.scenario.cluster.software.apache {
        words = [spec.scenario.cluster.software.flags()[..2].to_vec(), kafka.tuning.flags()].concat();
    }
    let mut line: String = words.iter().map(|word| format!(" {}", scenarios_program::shell::quote(word))).collect();
    if let scenarios_spec::ClientSpec::Simulated(application) = &spec.clients {
        line += &application.options.typed(&application.command);
    }
    line
}

/// Prints a new run. For CI servers, it is a campaign of one run.
pub(crate) fn publish(report: &RunReport, common: &Common, folder: Option<&PathBuf>, took: Duration) {
    if !matches!(common.format, Format::Junit | Format::Github) {
        return print(report, common, color(common));
    }
    let (scenario, command, ending) =
        (report.scenario.clone(), report.reproduce.clone(), Ending::Judged(Box::new(report.clone())));
    let (done, mut summary) =
        (Done { k: 0, scenario, seed: report.seed, ending, compared: None, command, took }, Summary::default());
    summary.take(&done);
    let folders = folder.map(|folder| (done.signature(), folder.display().to_string())).into_iter().collect();
    crate::commands::campaigns::explore::publish::print(
        &summary.report(&folders, false),
        serde_json::Value::Null,
        common.format,
    );
}

pub(crate) fn print(report: &RunReport, common: &Common, colored: bool) {
    match common.format {
        Format::Json => outln!("{:#}", reports::run_json(report)),
        _ => {
            let text = reports::terminal::render(report, colored, common.verbose);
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

/// The folder for the run's files. The default one is replaced; one given by `--out` must not exist.
pub(crate) fn new_folder(out: Option<&Path>, name: &str, seed: u64) -> Result<PathBuf, ExitCode> {
    match out {
        Some(dir) if dir.exists() => {
            eprintln!("trial: {} already exists; choose a new folder or omit --out", dir.display());
            Err(ExitCode::from(crate::commands::USAGE))
        }
        Some(dir) => Ok(dir.to_owned()),
        None => {
            let dir = default_dir(name, seed);
            let _ = std::fs::remove_dir_all(&dir);
            Ok(dir)
        }
    }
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
