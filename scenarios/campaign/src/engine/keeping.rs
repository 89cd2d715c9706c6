//! Writes the files of a failing run, and shrinks its scenario.

use super::execution::{Job, Shrinking, shrink_in_worker};
use super::{Failure, Output, interruption};
use checker::Verdict;
use scenarios_program::{Error, Result};
use scenarios_runner::clock::real_time;
use scenarios_runner::phases::Options;
use scenarios_spec::RunSpec;
use scenarios_spec::folder::HISTORY;
use std::path::Path;
use std::time::Duration;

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

impl Keeping<'_> {
    /// Repeats a run for its files, and adds the smallest scenario that fails in the same way with the same seed.
    pub(crate) fn save_and_shrink(&self, Failure { signature, run, .. }: &Failure, spec: &RunSpec) -> Result<()> {
        let folder = self.dir.join(run.folder());
        if run.fingerprint.is_none() {
            // This run would crash or hang this process too. The files of an earlier campaign must not stand in for it.
            let _ = std::fs::remove_dir_all(&folder);
            return Ok(());
        }
        let verdict = write_files(spec, &folder)?;
        let Some(time) = self.shrink_time else { return Ok(()) };
        if verdict != Verdict::Violation || interruption().is_some() {
            return Ok(());
        }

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

pub(super) fn write_files(spec: &RunSpec, folder: &Path) -> Result<Verdict> {
    let _ = std::fs::remove_dir_all(folder);
    let mut run = spec.run(&Options { history: Some(folder.join(HISTORY)), ..Options::default() });
    spec.save(&mut run, folder).map_err(|error| Error::cannot_write(folder, error))?;
    Ok(run.report.verdict)
}
