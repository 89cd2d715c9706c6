//! Keeps the files of one run for each kind of failure, and shrinks it.

use super::execute::signal_code;
use crate::commands::tools::check;
use checker::Verdict;
use reports::CampaignReport;
use scenarios_campaign::engine::execution::worker::{self, Job, Shrinking};
use scenarios_campaign::engine::{Failure, Source, Summary, Witness};
use scenarios_runner::bench::real_time;
use scenarios_runner::phases::Options;
use scenarios_spec::RunSpec;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

/// The files of at most this many failed runs are kept.
const KEPT: usize = 20;
/// The same after a signal, when the user or a scheduler waits for the end.
const KEPT_AFTER_SIGNAL: usize = 5;
/// The time for shrinking all failures of a campaign without `--time`.
const SHRINK_TIME: Duration = Duration::from_secs(600);
/// With `--time`, shrinking gets a fifth of it in addition, and at least this much.
pub(crate) const LEAST_SHRINK_TIME: Duration = Duration::from_secs(30);
/// How long the last candidates may run beyond the time for their failure.
const OVERTIME: Duration = Duration::from_secs(10);

pub(crate) struct Keeper<'a> {
    pub(crate) dir: &'a Path,
    pub(crate) jobs: usize,
    pub(crate) shrink: bool,
    /// The campaign's `--time`.
    pub(crate) time: Option<Duration>,
    pub(crate) quiet: bool,
    pub(crate) received: &'a AtomicUsize,
}

impl Keeper<'_> {
    /// Runs the smallest run of the most frequent failures again for its files. Returns their folders by signature.
    pub(crate) fn keep(&self, summary: &Summary, spec_of: impl Fn(&Witness) -> RunSpec) -> BTreeMap<String, String> {
        let mut failures: Vec<&Failure> =
            summary.open_failures().filter(|one| one.witness.fingerprint.is_some()).collect();
        failures.sort_by_key(|failure| std::cmp::Reverse(failure.count));
        let (mut folders, mut violations) = (BTreeMap::new(), Vec::new());
        for failure @ Failure { signature, witness, .. } in failures.into_iter().take(KEPT) {
            let folder = self.dir.join(witness.folder());
            let spec = spec_of(witness);
            // Repeating a run on Apache Kafka can take minutes.
            let is_slow = spec.scenario.cluster.software.apache.is_some();
            if (is_slow || folders.len() >= KEPT_AFTER_SIGNAL) && signal_code(self.received).is_some() {
                break;
            }
            match write_files(&spec, &folder) {
                Ok(verdict) => {
                    violations.extend((verdict == Verdict::Violation).then_some((failure, spec)));
                    folders.insert(signature.clone(), folder.display().to_string());
                }
                Err(error) => eprintln!("trial: cannot keep the files of a failed run: {error}"),
            }
        }
        if self.shrink {
            self.shrink_all(&violations);
        }
        folders
    }

    /// Adds the files of the runs that did the most harm.
    pub(crate) fn keep_worst(&self, report: &mut CampaignReport, source: &dyn Source) {
        let CampaignReport { account, accounts, compared, failures, .. } = report;
        let sides: Vec<_> = if compared.is_empty() { vec![account] } else { accounts.values_mut().collect() };
        for side in sides.into_iter().take_while(|_| signal_code(self.received).is_none()) {
            let Some(spec) = side.worst_run().map(|run| source.spec(run.k)) else { continue };
            let folder = self.dir.join(format!("{}-{:016x}", spec.scenario.name, spec.seed));
            side.folder = Some(folder.display().to_string());
            if failures.iter().all(|failure| failure.folder != side.folder)
                && let Err(error) = write_files(&spec, &folder)
            {
                eprintln!("trial: cannot keep the files of the worst run: {error}");
                side.folder = None;
            }
        }
    }

    /// Each failure gets an equal share of the remaining time.
    fn shrink_all(&self, violations: &[(&Failure, RunSpec)]) {
        let end = real_time() + self.time.map_or(SHRINK_TIME, |time| LEAST_SHRINK_TIME.max(time / 5));
        let is_interrupted = || signal_code(self.received).is_some();
        for (index, (Failure { signature, witness, .. }, spec)) in violations.iter().enumerate() {
            let time = end.saturating_sub(real_time()) / u32::try_from(violations.len() - index).unwrap_or(1);
            if time.is_zero() || is_interrupted() {
                return;
            }
            if !self.quiet {
                eprintln!(
                    "shrinking {signature} for up to {:.0} s; Ctrl+C or --no-shrink skips this",
                    time.as_secs_f64()
                );
            }
            let job = Job {
                k: witness.k,
                spec: spec.clone(),
                observes: false,
                lists_dependencies: false,
                guest_logs: None,
                shrink: Some(Shrinking { dir: self.dir.join(witness.folder()).into(), jobs: self.jobs, time }),
            };
            let limit = real_time() + time + OVERTIME;
            match worker::shrink(&job, &|| is_interrupted() || real_time() > limit) {
                Ok(_) if self.quiet => {}
                Ok(size) => eprintln!("    to {size}"),
                Err(why) => eprintln!("trial: shrinking {signature} ended early: {why}"),
            }
        }
    }
}

fn write_files(spec: &RunSpec, folder: &Path) -> std::io::Result<Verdict> {
    let _ = std::fs::remove_dir_all(folder);
    let mut run = spec.run(&Options { history: Some(folder.join(check::HISTORY)), ..Options::default() });
    spec.save(&mut run, folder)?;
    Ok(run.report.verdict)
}
