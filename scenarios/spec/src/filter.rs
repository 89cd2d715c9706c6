//! Passes the results of a user's programs through the filter for secrets. A secret can be anywhere in them: in a command, in the
//! name of a client, or in the key of a record.

use reports::RunReport;
use scenarios_program::secrets;
use std::borrow::Cow;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::Path;

/// A longer line of a log is filtered in parts.
const MAX_LINE_BYTES: u64 = 16 << 20;

/// All pages and files that show the run are made from its report.
pub(super) fn report(report: &mut RunReport) {
    if !secrets::known().has_distinctive() {
        return;
    }
    let text = serde_json::to_string(report).expect("a report has a form in JSON");
    let Cow::Owned(hidden) = secrets::known().hide(&text) else { return };
    let parse = |text: &str| serde_json::from_str::<RunReport>(text).ok();
    // A password that happens to be a word of the format must not keep the others in the report.
    let hidden =
        parse(&hidden).or_else(|| parse(&secrets::known().hide_where_valid(&text, |text| parse(text).is_some())));
    if let Some(hidden) = hidden {
        *report = RunReport { signals: std::mem::take(&mut report.signals), ..hidden };
    }
}

/// Copies the output of a program.
pub(super) fn copy_log(from: &Path, to: &Path) -> io::Result<()> {
    let mut from = BufReader::new(File::open(from)?);
    let mut to = BufWriter::new(File::create(to)?);
    let mut line = Vec::new();
    while from.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line)? > 0 {
        match secrets::known().hide_all(&String::from_utf8_lossy(&line)) {
            Cow::Owned(hidden) => to.write_all(hidden.as_bytes())?,
            Cow::Borrowed(_) => to.write_all(&line)?,
        }
        line.clear();
    }
    to.flush()
}

/// Filters the files of a folder that were not made from its report.
pub(super) fn folder(folder: &Path, names: &[&str]) -> io::Result<()> {
    if !secrets::known().has_distinctive() {
        return Ok(());
    }
    for path in names.iter().map(|name| folder.join(name)) {
        let Some(bytes) = fs::read(&path).ok().filter(|bytes| secrets::known().are_in(bytes)) else { continue };
        fs::write(path, &*secrets::known().hide(&String::from_utf8_lossy(&bytes)))?;
    }
    Ok(())
}
