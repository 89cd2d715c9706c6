//! Reads a finished run from its folder, whichever build wrote it.

use super::run_folder::{RESULTS, Recorded, TEXT, TIMELINE, invalid, open, read_results, read_text};
use crate::arguments::{Common, Format, TimelineLimit};
use reports::RunReport;
use reports::stored::ReadError;
use scenarios_program::Result;
use std::path::Path;

pub(crate) fn has_timeline(folder: &Path) -> bool {
    folder.join(TIMELINE).exists()
}

/// Reads a run. If its folder has no timeline, the run is simulated again, which needs the same build.
pub(crate) fn load(folder: &Path, limit: TimelineLimit) -> Result<RunReport> {
    if !has_timeline(folder) {
        return Recorded::load(folder)?.run_unchanged(folder, None);
    }
    let mib = limit.max_timeline_mib;
    reports::stored::read(&mut open(folder, TIMELINE)?, mib.saturating_mul(1 << 20)).map_err(|error| match error {
        ReadError::TooLarge => {
            invalid(folder, TIMELINE, format!("it has more than {mib} MiB when unpacked; raise --max-timeline-mib"))
        }
        other => invalid(folder, TIMELINE, other),
    })
}

/// Prints the report in a folder that has no timeline, as it was written.
pub(crate) fn print_as_written(folder: &Path, common: &Common) -> Result<()> {
    let name = if common.format == Format::Json || !folder.join(TEXT).exists() { RESULTS } else { TEXT };
    if name == RESULTS {
        outln!("{:#}", read_results(folder)?);
    } else {
        for line in read_text(folder, TEXT)?.lines().take(if common.quiet { 1 } else { usize::MAX }) {
            outln!("{line}");
        }
    }
    if !common.quiet {
        eprintln!("note: {} has no {TIMELINE}, so this is its {name} as it was written", folder.display());
    }
    Ok(())
}
