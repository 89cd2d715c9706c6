//! `trial export`.

use crate::arguments::values::parse_time;
use crate::arguments::{Common, Format, TimelineLimit};
use crate::inputs::run_folder::{Recorded, folder_of};
use crate::inputs::stored_report;
use clap::{Args, ValueEnum};
use reports_tools::export;
use scenarios_program::shell::quote_path;
use scenarios_program::{Error, Result};
use std::path::PathBuf;
use std::time::Duration;

#[derive(Args, Debug, Clone)]
pub(crate) struct ExportArgs {
    /// The folder of a run: target/trial/<scenario>-<seed>/.
    run: PathBuf,
    /// The output format.
    #[arg(long, value_enum)]
    to: ExportFormat,
    /// The file to write. Default: `run` with the extension of the format, in the folder of the run.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// With `shiviz`, omits events before this time. ShiViz becomes slow with more than a few hundred events.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    from: Option<Duration>,
    /// With `shiviz`, omits events after this time.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    until: Option<Duration>,
    #[command(flatten)]
    limit: TimelineLimit,
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
enum ExportFormat {
    /// Nodes, leaders, faults and logs over time, for ui.perfetto.dev.
    Perfetto,
    /// The causal order of events, for ShiViz.
    Shiviz,
    /// A packet capture, for a Wireshark or tshark that supports the request versions of Kafka 4.
    Pcap,
}

pub(crate) fn export(args: &ExportArgs, common: &Common) -> Result<()> {
    let folder = &folder_of(&args.run);
    let extension = match args.to {
        ExportFormat::Perfetto => "pftrace",
        ExportFormat::Shiviz => "shiviz.log",
        ExportFormat::Pcap => "pcap",
    };
    let out = args.out.clone().unwrap_or_else(|| folder.join(format!("run.{extension}")));
    if args.to != ExportFormat::Shiviz && (args.from.is_some() || args.until.is_some()) {
        return Err(Error::usage("only the format shiviz has --from and --until; the other tools can zoom"));
    }
    let print = |hint: &str| match common.format {
        Format::Json => outln!("{:#}", serde_json::json!({ "file": out.to_string_lossy() })),
        _ => outln!("{}\n  {hint}", out.display()),
    };
    let bytes = match args.to {
        ExportFormat::Perfetto => export::perfetto(&stored_report::load(folder, args.limit)?),
        ExportFormat::Shiviz => {
            let (from, until) = (args.from.unwrap_or_default(), args.until.unwrap_or(Duration::MAX));
            export::shiviz(&stored_report::load(folder, args.limit)?.run, from, until).into_bytes()
        }
        ExportFormat::Pcap => {
            // Packets are not stored.
            Recorded::load(folder)?.run_unchanged(folder, Some(out.clone()))?;
            let (packets, hosts) = (quote_path(&out), quote_path(out.with_extension("hosts")));
            print(&format!(
                "tshark -r {packets} -H {hosts} -d tcp.port==9093,kafka\n  \
                 Wireshark must support the request versions of Kafka 4. Wireshark 4.0 decodes Fetch only up to v11,\n  \
                 and reports later versions as malformed."
            ));
            return Ok(());
        }
    };
    std::fs::write(&out, bytes).map_err(|error| Error::cannot_write(&out, error))?;
    let hint = match args.to {
        ExportFormat::Perfetto => "open it in https://ui.perfetto.dev",
        _ => "open it in https://bestchai.bitbucket.io/shiviz; its first line is the parsing expression",
    };
    print(hint);
    Ok(())
}
