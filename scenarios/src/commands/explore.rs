//! `trial explore`.

use super::selection::{load_scenario, selected_bug};
use super::settings::Settings;
use super::{NOTHING_SELECTED, color, progress};
use crate::cli::{Common, ExploreArgs, Format, Progress};
use crate::explore::{Campaign, Done, Ending, Named, Plan, Summary};
use crate::file;
use crate::rerun::Compared;
use reports::{CampaignReport, campaign};
use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// The default number of runs for each scenario.
const RUNS_EACH: u64 = 10;
/// The files of at most this many failed runs are kept.
const KEPT: usize = 5;
/// How often progress is printed if stderr is not a terminal.
const PLAIN_EVERY: Duration = Duration::from_secs(30);
/// How long running scenarios may go on after a signal.
const GRACE: Duration = Duration::from_secs(5);

pub(super) fn explore(args: &ExploreArgs, common: &Common) -> ExitCode {
    let bug = match selected_bug(args.bug.as_deref()) {
        Ok(bug) => bug,
        Err(code) => return code,
    };
    let scenarios = match select_with_settings(args, common) {
        Ok(scenarios) => scenarios,
        Err(code) => return code,
    };
    let runs = match (args.seeds, args.time) {
        (None, None) => Some(RUNS_EACH * scenarios.len() as u64),
        (seeds, _) => seeds,
    };
    let plan = Arc::new(Plan {
        scenarios,
        campaign: args.campaign,
        runs,
        shard: args.shard.unwrap_or((0, 1)),
        jobs: jobs(args.jobs),
        bug,
        compare: true,
    });
    if plan.own_runs() == Some(0) || args.time.is_some_and(|time| time.is_zero()) {
        eprintln!("trial: nothing to run: this shard has no runs");
        return ExitCode::from(NOTHING_SELECTED);
    }
    if !common.quiet {
        let count = plan.own_runs().map_or_else(|| "runs".to_owned(), |runs| format!("{runs} runs"));
        let (shard, of) = plan.shard;
        let shard = if of > 1 { format!(" · shard {shard} of {of}") } else { String::new() };
        let (scenarios, jobs) = (plan.scenarios.len(), plan.jobs);
        eprintln!("campaign {:016x}{shard} · {count} over {scenarios} scenarios, {jobs} at a time", plan.campaign);
    }
    let (summary, signal) = execute(&plan, args.time, common);
    let folders = if common.quiet { BTreeMap::new() } else { keep(&plan, &summary) };
    let report = summary.report(&folders, signal.is_some());
    match common.format {
        Format::Json => outln!("{:#}", summary.json(&plan, signal.is_some())),
        Format::Text => out!("{}", campaign::text(&report)),
        Format::Junit => out!("{}", campaign::junit(&report)),
        Format::Github => {
            // `out!` would escape these commands.
            let _ = std::io::stdout().write_all(campaign::github_annotations(&report).as_bytes());
            summarize_job(&campaign::github_summary(&report));
        }
    }
    if !common.quiet {
        save_page(&plan, &report, common.format);
    }
    ExitCode::from(signal.unwrap_or_else(|| summary.exit_code()))
}

/// Writes the page of the campaign beside the folders of its runs.
fn save_page(plan: &Plan, report: &CampaignReport, format: Format) {
    let name = format!("campaign {:016x}", plan.campaign);
    let path = Path::new("target/trial").join(format!("{}.html", name.replace(' ', "-")));
    let saved = std::fs::create_dir_all("target/trial")
        .and_then(|()| std::fs::write(&path, reports::campaign_page(&name, report)));
    match saved {
        Ok(()) if matches!(format, Format::Text) => outln!("Look closer  {}", path.display()),
        // A program reads stdout.
        Ok(()) => eprintln!("Look closer  {}", path.display()),
        Err(error) => eprintln!("trial: {}: {error}", path.display()),
    }
}

/// Loads the named scenarios, or all scenarios of the catalog that should pass and are not slow.
pub(super) fn select(names: &[String], common: &Common) -> Result<Vec<Named>, ExitCode> {
    let catalog: Vec<String>;
    let names = if names.is_empty() {
        let entries = file::list_catalog().into_iter();
        let passing = entries.filter(|entry| entry.is_default() && !entry.fails_on_purpose());
        catalog = passing.map(|entry| entry.name).collect();
        &catalog
    } else {
        names
    };
    let named = |name: &String| {
        let loaded = load_scenario(name, color(common))?;
        Ok(Named { scenario: loaded.scenario, named: name.clone(), flags: Vec::new() })
    };
    names.iter().map(named).collect()
}

fn select_with_settings(args: &ExploreArgs, common: &Common) -> Result<Vec<Named>, ExitCode> {
    let settings = Settings::read(&args.settings)?;
    let mut scenarios = select(&args.scenarios, common)?;
    for one in &mut scenarios {
        settings.apply(&one.named, &mut one.scenario, None)?;
        one.flags.clone_from(&settings.flags);
    }
    Ok(scenarios)
}

/// The requested number of jobs, or the number of cores that this process may use.
pub(super) fn jobs(requested: Option<std::num::NonZeroUsize>) -> usize {
    requested.or_else(|| std::thread::available_parallelism().ok()).map_or(1, std::num::NonZeroUsize::get)
}

/// Contains the number of the first SIGINT or SIGTERM, or 0. A second signal ends the process at once.
pub(super) fn signals() -> Arc<AtomicUsize> {
    let received = Arc::new(AtomicUsize::new(0));
    let again = Arc::new(std::sync::atomic::AtomicBool::new(false));
    for signal in [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM] {
        // The order matters: the first signal must not see its own flag.
        let _ = signal_hook::flag::register_conditional_shutdown(signal, 128 + signal, again.clone());
        let _ = signal_hook::flag::register(signal, again.clone());
        let number = usize::try_from(signal).unwrap_or(0);
        let _ = signal_hook::flag::register_usize(signal, received.clone(), number);
    }
    received
}

/// Runs the campaign until it is complete, its time is over or a signal arrives. Returns the exit code for that signal.
fn execute(plan: &Arc<Plan>, time: Option<Duration>, common: &Common) -> (Summary, Option<u8>) {
    let received = signals();
    let campaign = Campaign::start(plan.clone());
    let mut summary = Summary::default();
    let mut status = Status::new(progress(common), plan.own_runs(), time);
    let (mut signal, mut grace) = (None, None);
    while let Ok(next) = campaign.next(Duration::from_millis(100)) {
        if let Some(done) = next {
            let known = summary.failures.contains_key(&done.signature());
            summary.take(&done);
            if !done.is_good() {
                status.clear();
                print_failure(&done, known, common);
            }
        }
        if status.is_over() {
            campaign.stop();
        }
        if signal.is_none() && received.load(Ordering::Relaxed) != 0 {
            signal = u8::try_from(128 + received.load(Ordering::Relaxed)).ok();
            campaign.stop();
            grace = Some(GRACE);
        }
        if let Some(grace) = grace
            && status.since_signal() > grace
        {
            break;
        }
        status.print(&summary);
    }
    status.clear();
    (summary, signal)
}

/// Prints a failure as soon as it is found. The reasons are omitted if an equal failure is `known`.
fn print_failure(done: &Done, known: bool, common: &Common) {
    let (verdict, seed) = (done.verdict().to_uppercase(), done.seed);
    if common.quiet {
        return;
    }
    eprintln!("{verdict}  {} · seed {seed:016x} · {}", done.scenario, done.check());
    if !known {
        match (&done.compared, &done.ending) {
            (Some(Compared::Different { how }), _) => eprintln!("    {how}"),
            (_, Ending::Panicked(why)) => eprintln!("    {why}"),
            (_, Ending::Judged(report)) => match reports::failure(report) {
                Some(what) => eprintln!("    {what}"),
                None => report.reasons.iter().take(3).for_each(|reason| eprintln!("    {reason}")),
            },
        }
    }
    eprintln!("    {}", done.reproduce());
}

/// Runs the smallest run of the most frequent failures again, and keeps its files. Returns their folders by signature.
fn keep(plan: &Plan, summary: &Summary) -> BTreeMap<String, String> {
    let mut failures: Vec<_> = summary.failures.values().filter(|one| one.witness.fingerprint.is_some()).collect();
    failures.sort_by_key(|failure| std::cmp::Reverse(failure.count));
    let mut folders = BTreeMap::new();
    for failure in failures.into_iter().take(KEPT) {
        let (named, seed) = plan.run(failure.witness.k);
        match super::run::write_files(named, seed, plan.bug) {
            Ok(folder) => {
                folders.insert(failure.signature.clone(), folder.display().to_string());
            }
            Err(error) => eprintln!("trial: cannot keep the files of a failed run: {error}"),
        }
    }
    folders
}

/// Adds the summary to the page of the job. Outside GitHub Actions it goes to stdout.
fn summarize_job(summary: &str) {
    let file = std::env::var_os("GITHUB_STEP_SUMMARY").filter(|file| !file.is_empty());
    let Some(file) = file else {
        out!("{summary}");
        return;
    };
    let opened = std::fs::OpenOptions::new().create(true).append(true).open(&file);
    if let Err(error) = opened.and_then(|mut opened| opened.write_all(summary.as_bytes())) {
        eprintln!("trial: {}: {error}", file.to_string_lossy());
    }
}

/// The status line of a campaign. Only this part of a campaign depends on real time.
struct Status {
    progress: Progress,
    runs: Option<u64>,
    time: Option<Duration>,
    started: Instant,
    printed: Duration,
    signal: Option<Instant>,
}

#[expect(clippy::disallowed_methods, reason = "status and time limit use real time")]
impl Status {
    fn new(progress: Progress, runs: Option<u64>, time: Option<Duration>) -> Self {
        Status { progress, runs, time, started: Instant::now(), printed: Duration::ZERO, signal: None }
    }

    fn is_over(&self) -> bool {
        self.time.is_some_and(|time| self.started.elapsed() >= time)
    }

    /// The time since the first call, which follows the signal.
    fn since_signal(&mut self) -> Duration {
        self.signal.get_or_insert_with(Instant::now).elapsed()
    }

    fn print(&mut self, summary: &Summary) {
        let elapsed = self.started.elapsed();
        let live = match self.progress {
            Progress::None => return,
            Progress::Auto => true,
            Progress::Plain => false,
        };
        if elapsed - self.printed < if live { Duration::from_millis(100) } else { PLAIN_EVERY } {
            return;
        }
        self.printed = elapsed;
        let line = line(summary, self.runs, self.time, elapsed);
        let mut err = std::io::stderr().lock();
        let _ = if live { write!(err, "\r\x1b[K{line}") } else { writeln!(err, "{line}") };
        let _ = err.flush();
    }

    fn clear(&self) {
        if self.progress == Progress::Auto {
            eprint!("\r\x1b[K");
        }
    }
}

fn line(summary: &Summary, runs: Option<u64>, time: Option<Duration>, elapsed: Duration) -> String {
    let done = summary.runs;
    let ms = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX).max(1);
    let tenths = done * 10_000 / ms;
    let of = runs.map(|runs| format!(" of {runs}")).unwrap_or_default();
    let by_count = runs.filter(|_| done > 0).map(|runs| ms * runs.saturating_sub(done) / done);
    let by_time = time.map(|time| u64::try_from(time.saturating_sub(elapsed).as_millis()).unwrap_or(u64::MAX));
    let left = by_count.into_iter().chain(by_time).min().map(|ms| format!(" · {} left", clock(ms))).unwrap_or_default();
    let failed = summary.failures.values().map(|failure| failure.count).sum::<u64>();
    let failed = match (failed, summary.failures.len()) {
        (0, _) => "no failures".to_owned(),
        (failed, different) => format!("{failed} failed ({different} different)"),
    };
    format!("{done}{of} runs · {}.{}/s · {failed}{left}", tenths / 10, tenths % 10)
}

fn clock(ms: u64) -> String {
    let s = ms.div_ceil(1000);
    match s {
        0..60 => format!("{s} s"),
        60..3600 => format!("{} min {} s", s / 60, s % 60),
        _ => format!("{} h {} min", s / 3600, s / 60 % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_line_has_rate_and_remaining_time() {
        let summary = Summary { runs: 50, ..Summary::default() };
        let text = |runs, time| line(&summary, runs, time, Duration::from_secs(10));
        assert_eq!(text(Some(200), None), "50 of 200 runs · 5.0/s · no failures · 30 s left");
        assert_eq!(text(None, Some(Duration::from_secs(100))), "50 runs · 5.0/s · no failures · 1 min 30 s left");
        assert_eq!(text(None, None), "50 runs · 5.0/s · no failures");
        let none = line(&Summary::default(), Some(9), None, Duration::ZERO);
        assert_eq!(none, "0 of 9 runs · 0.0/s · no failures");
    }

    #[test]
    fn scenarios_that_should_fail_run_only_if_they_are_named() {
        let common = crate::cli::Common {
            format: Format::Text,
            color: crate::cli::When::Never,
            progress: Progress::None,
            quiet: true,
            verbose: false,
        };
        let all = select(&[], &common).unwrap();
        assert!(all.iter().all(|one| one.named != "acks-1-power-loss") && all.iter().any(|one| one.named == "idle"));
        assert_eq!(select(&["acks-1-power-loss".to_owned()], &common).unwrap().len(), 1);
        assert!(select(&["no-such-one".to_owned()], &common).is_err());
    }
}
