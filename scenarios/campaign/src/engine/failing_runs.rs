//! Keeps the files of one run for each kind of failure, and shrinks that run.

use super::keeping::{Keeping, write_files};
use super::shard::Writer;
use super::{Failure, Results, Source, interruption};
use reports::CampaignReport;
use scenarios_program::Error;
use scenarios_runner::clock::real_time;
use scenarios_spec::folder::PAGE;
use std::cmp::Reverse;
use std::path::Path;

/// The files of at most this many failures are kept.
const KEPT: usize = 20;
/// The limit after a signal, when the user or a scheduler waits for the end.
const KEPT_AFTER_SIGNAL: usize = 5;
/// Keeps the most frequent of the open failures. Each gets an equal share of the remaining time for shrinking.
///
/// If a run `is_slow`, none is repeated after a signal. Returns the errors, which do not stop the other failures.
pub(crate) fn keep_failures(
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
pub(crate) fn keep_worst_runs(report: &mut CampaignReport, source: &dyn Source, dir: &Path) -> Vec<Error> {
    let CampaignReport { impact, impacts, compared, failures, .. } = report;
    let sides: Vec<_> = if compared.is_empty() { vec![impact] } else { impacts.values_mut().collect() };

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
