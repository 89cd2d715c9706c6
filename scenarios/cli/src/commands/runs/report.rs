//! `trial report`, `trial diff` and `trial export`: recorded runs, rendered again.

use crate::arguments::{Common, DiffArgs, ExportArgs, ExportFormat, Format, ReportArgs};
use crate::commands::{USAGE, color};
use crate::inputs::run_folder::{PAGE, Recorded, SCENARIO, folder_of, read_text, save_page};
use crate::inputs::stored_report;
use reports::diff::{Side, diff as compare, diff_json};
use reports::export;
use scenarios_program::shell::quote_path;
use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

/// Prints the report of a run again, and writes its pages again.
pub(crate) fn report(args: &ReportArgs, common: &Common) -> Result<(), ExitCode> {
    if !stored_report::has_timeline(&args.run) {
        return stored_report::print_as_written(&args.run, common);
    }
    let report = stored_report::load(&args.run, args.limit)?;
    super::run::print(&report, common, color(common));
    save_page(&report, &args.run).map_err(|error| {
        eprintln!("trial: {}: {error}", args.run.join(PAGE).display());
        ExitCode::FAILURE
    })
}

pub(crate) fn diff(args: &DiffArgs, common: &Common) -> Result<(), ExitCode> {
    let [first, second] = [&args.first, &args.second].map(|folder| {
        let folder = &folder_of(folder);
        let report = stored_report::load(folder, args.limit)?;
        Ok::<_, ExitCode>((read_text(folder, SCENARIO)?, report))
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

pub(crate) fn export(args: &ExportArgs, common: &Common) -> Result<(), ExitCode> {
    let extension = match args.to {
        ExportFormat::Perfetto => "pftrace",
        ExportFormat::Shiviz => "shiviz.log",
        ExportFormat::Pcap => "pcap",
    };
    let out = args.out.clone().unwrap_or_else(|| args.run.join(format!("run.{extension}")));
    if args.to != ExportFormat::Shiviz && (args.from.is_some() || args.until.is_some()) {
        eprintln!("trial: only the format shiviz has --from and --until; the other tools can zoom");
        return Err(ExitCode::from(USAGE));
    }
    let print = |hint: &str| match common.format {
        Format::Json => outln!("{:#}", serde_json::json!({ "file": out.to_string_lossy() })),
        _ => outln!("{}\n  {hint}", out.display()),
    };
    let bytes = match args.to {
        ExportFormat::Perfetto => export::perfetto(&stored_report::load(&args.run, args.limit)?),
        ExportFormat::Shiviz => {
            let (from, until) = (args.from.unwrap_or_default(), args.until.unwrap_or(Duration::MAX));
            export::shiviz(&stored_report::load(&args.run, args.limit)?.timeline, from, until).into_bytes()
        }
        ExportFormat::Pcap => {
            // Packets are not stored.
            Recorded::load(&args.run)?.run_unchanged(&args.run, Some(out.clone()))?;
            let (packets, hosts) = (quote_path(&out), quote_path(out.with_extension("hosts")));
            print(&format!(
                "tshark -r {packets} -H {hosts} -d tcp.port==9093,kafka\n  \
                 Wireshark must support the request versions of Kafka 4. Wireshark 4.0 decodes Fetch only up to v11,\n  \
                 and reports later versions as malformed."
            ));
            return Ok(());
        }
    };
    std::fs::write(&out, bytes).map_err(|error| {
        eprintln!("trial: {}: {error}", out.display());
        ExitCode::FAILURE
    })?;
    let hint = match args.to {
        ExportFormat::Perfetto => "open it in https://ui.perfetto.dev",
        _ => "open it in https://bestchai.bitbucket.io/shiviz; its first line is the parsing expression",
    };
    print(hint);
    Ok(())
}
