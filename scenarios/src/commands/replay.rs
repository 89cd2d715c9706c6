//! `trial replay`.

use super::recorded::{Recorded, folder_of};
use super::{STALE, color};
use crate::cli::{Common, ReplayArgs, parse_time};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// Runs a recorded run again. With another build, says where the two start to differ.
pub(super) fn replay(args: &ReplayArgs, common: &Common) -> ExitCode {
    let (folder, at) = moment_of(&args.run);
    let folder = folder_of(&folder);
    let until = args.until.or(at);
    let recorded = match Recorded::load(&folder) {
        Ok(recorded) => recorded,
        Err(code) => return code,
    };
    let (report, checkpoints) = match recorded.run(until) {
        Ok(run) => run,
        Err(code) => return code,
    };
    super::run::print(&report, common, color(common));
    if let Some(until) = until.filter(|_| !common.quiet) {
        eprintln!(
            "note: clients and faults ended at {}, so what follows is not the recorded run",
            reports::text::moment(until)
        );
    }
    // A shorter run ends differently by definition.
    match recorded.difference(&report, &checkpoints).filter(|_| until.is_none()) {
        Some(how) => {
            eprintln!("trial: this is not the recorded run: {how}");
            eprintln!(
                "       the seed is only valid for the build that wrote {} (commit {})",
                folder.display(),
                recorded.commit()
            );
            ExitCode::from(STALE)
        }
        None => ExitCode::from(report.exit_code()),
    }
}

/// Splits `FOLDER@12.3s`.
fn moment_of(run: &Path) -> (PathBuf, Option<Duration>) {
    let text = run.to_string_lossy();
    let parts = text.rsplit_once('@').filter(|_| !run.exists());
    match parts.and_then(|(folder, at)| Some((folder, parse_time(at).ok()?))) {
        Some((folder, at)) => (folder.into(), Some(at)),
        None => (run.to_owned(), None),
    }
}
