//! `trial diff`.

use crate::arguments::{Common, Format, TimelineLimit};
use crate::inputs::run_folder::{SCENARIO, folder_of, read_text};
use crate::inputs::stored_report;
use clap::Args;
use reports_tools::diff::{Side, diff as compare, diff_json};
use scenarios_program::{Error, Result};
use std::path::PathBuf;

#[derive(Args, Debug, Clone)]
pub(crate) struct DiffArgs {
    /// The folder of a run.
    first: PathBuf,
    /// The folder of the run to compare with.
    second: PathBuf,
    #[command(flatten)]
    limit: TimelineLimit,
}

pub(crate) fn diff(args: &DiffArgs, common: &Common) -> Result<()> {
    let [first, second] = [&args.first, &args.second].map(|folder| {
        let folder = &folder_of(folder);
        let report = stored_report::load(folder, args.limit)?;
        Ok::<_, Error>((read_text(folder, SCENARIO)?, report))
    });
    let ((first_scenario, first), (second_scenario, second)) = (first?, second?);
    let side = |scenario, report| Side { scenario, report };
    let (first, second) = (side(&first_scenario, &first), side(&second_scenario, &second));
    match common.format {
        Format::Json => outln!("{:#}", diff_json(&first, &second)),
        _ => out!("{}", compare(&first, &second)),
    }
    Ok(())
}
