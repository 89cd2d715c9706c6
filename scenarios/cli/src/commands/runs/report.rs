//! `trial report`.

use crate::arguments::{Common, TimelineLimit};
use crate::inputs::run_folder::{PAGE, folder_of, save_page};
use crate::inputs::stored_report;
use clap::Args;
use scenarios_program::{Error, Result};
use std::path::PathBuf;

#[derive(Args, Debug, Clone)]
pub(crate) struct ReportArgs {
    /// The folder of a run: target/trial/<scenario>-<seed>/.
    run: PathBuf,
    #[command(flatten)]
    limit: TimelineLimit,
}

/// Prints the report of a run again, and writes its pages again.
pub(crate) fn report(args: &ReportArgs, common: &Common) -> Result<()> {
    let folder = &folder_of(&args.run);
    if !stored_report::has_timeline(folder) {
        return stored_report::print_as_written(folder, common);
    }
    let report = stored_report::load(folder, args.limit)?;
    super::run::print(&report, common);
    save_page(&report, folder).map_err(|error| Error::cannot_write(folder.join(PAGE), error))
}
