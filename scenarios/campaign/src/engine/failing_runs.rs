//! Keeps the files of one run for each kind of failure, and shrinks that run.

use super::execution::{Job, Shrinking, shrink_in_worker};
use super::shard::Writer;
use super::{Failure, Output, Results, Source, interruption};
use checker::Verdict;
use reports::CampaignReport;
use scenarios_program::{Error, Result};
use scenarios_runner::bench::real_time;
use scenarios_runner::phases::Options;
use scenarios_spec::RunSpec;
use scenarios_spec::folder::{HISTORY, PAGE};
use std::cmp::Reverse;
use std::path::Path;
use std::time::Duration;

/// The files of at most this many failures are kept.
const KEPT: usize = 20;
/// The limit after a signal, when the user or a scheduler waits for the end.
const KEPT_AFTER_SIGNAL: usize = 5;
/// How long the last candidates may run beyond the time for their failure.
const OVERTIME: Duration = Duration::from_secs(10);

/// Where the files of a failure go, and how much work may go into shrinking it.
#[derive(Clone, Copy)]
pub struct Keeping<'a> {
    pub(crate) dir: &'a Path,
    pub(crate) jobs: usize,
    /// `None` leaves the failure as it is.
    pub(crate) shrink_time: Option<Duration>,
    pub(crate) output: Output,
}

/// Keeps the most frequent of the open failures. Each gets an equal share of the remaining time for shrinking.
///
/// If a run `is_slow`, none is repeated after a signal. Returns the errors, which do not stop the other failures.
pub(super) fn keep_failures(
    results: &mut Results,
    source: &dyn Source,
    keeping: &Keeping<'_>,
    is_slow: bool,
    mut shard: Option<&mut Writer>,
) -> Vec<Error> {
    let mut failures: Vec<Failure> = results.summary.open_failures().cloned().collect();
    failures.sort_by_key(|failure| Reverse(failure.count));
    failures.truncate(KEPT);

    let mut errors = Vec::new();
    let mut remaining = keeping.shrink_time.unwrap_or_default();
    let count = failures.len();
    for (index, mut failure) in failures.into_iter().enumerate() {
        let is_interrupted = interruption().is_some();
        if is_interrupted && (is_slow || index >= KEPT_AFTER_SIGNAL) {
            break;
        }

        let share = remaining / (count - index) as u32;
        let shrink_time = (!is_interrupted && !share.is_zero()).then_some(share);
        let begun = real_time();
        match source.keep(&failure, &Keeping { shrink_time, ..*keeping }) {
            Ok(Some(reduction)) => {
                errors.extend(shard.as_mut().and_then(|shard| shard.add_reduction(&reduction).err()));
                reduction.replace(&mut failure.run, keeping.dir);
            }
            Ok(None) => {}
            Err(error) => errors.push(error),
        }
        remaining -= share.min(real_time() - begun);

        let folder = keeping.dir.join(failure.run.folder());
        if folder.join(PAGE).exists() {
            results.folders.insert(failure.signature.clone(), folder.display().to_string());
        }
        results.summary.failures.insert(failure.signature.clone(), failure);
    }
    errors
}

/// Adds the files of the runs that did the most harm, and returns the errors.
pub(super) fn keep_worst_runs(report: &mut CampaignReport, source: &dyn Source, dir: &Path) -> Vec<Error> {
    let CampaignReport { account, accounts, compared, failures, .. } = report;
    let sides: Vec<_> = if compared.is_empty() { vec![account] } else { accounts.values_mut().collect() };

    let mut errors = Vec::new();
    for side in sides.into_iter().take_while(|_| interruption().is_none()) {
        let Some(spec) = side.worst_run().map(|run| source.spec(run.k)) else { continue };
        let folder = dir.join(format!("{}-{:016x}", spec.scenario.name, spec.seed));
        side.folder = Some(folder.display().to_string());
        if failures.iter().all(|failure| failure.folder != side.folder)
            && let Err(error) = write_files(&spec, &folder)
        {
            errors.push(error);
            side.folder = None;
        }
    }
    errors
}

impl Keeping<'_> {
    /// Repeats a run for its files, and adds the smallest scenario that fails in the same way with the same seed.
    pub(super) fn save_and_shrink(&self, Failure { signature, run, .. }: &Failure, spec: &RunSpec) -> Result<()> {
        let folder = self.dir.join(run.folder());
        if run.fingerprint.is_none() {
            // This run would crash or hang this process too. The files of an earlier campaign must not stand in for it.
            let _ = std::fs::remove_dir_all(&folder);
            return Ok(());
        }
        let verdict = write_files(spec, &folder)?;
        let (Verdict::Violation, Some(time), None) = (verdict, self.shrink_time, interruption()) else { return Ok(()) };

        self.announce(signature, time);
        let job = Job {
            k: run.k,
            spec: spec.clone(),
            observes: false,
            lists_dependencies: false,
            guest_logs: None,
            shrink: Some(Shrinking { dir: folder.into(), jobs: self.jobs, time }),
        };
        let limit = real_time() + time + OVERTIME;
        match shrink_in_worker(&job, &|| interruption().is_some() || real_time() > limit) {
            Ok(_) if self.output.quiet => {}
            Ok(size) => eprintln!("    to {size}"),
            Err(why) => eprintln!("note: shrinking {signature} ended early: {why}"),
        }
        Ok(())
    }

    pub(crate) fn announce(&self, signature: &str, time: Duration) {
        if !self.output.quiet {
            let seconds = time.as_secs_f64();
            eprintln!("shrinking {signature} for up to {seconds:.0} s; Ctrl+C or --no-shrink skips this");
        }
    }
}

fn write_files(spec: &RunSpec, folder: &Path) -> Result<Verdict> {
    let _ = std::fs::remove_dir_all(folder);
    let mut run = spec.run(&Options { history: Some(folder.join(HISTORY)), ..Options::default() });
    spec.save(&mut run, folder).map_err(|error| Error::cannot_write(folder, error))?;
    Ok(run.report.verdict)
}
