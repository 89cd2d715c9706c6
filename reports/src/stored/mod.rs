//! A run as a file: two lines of JSON in gzip, the version of the format and the [`RunReport`].
//!
//! Fields and variants are stored by name, so a build that has more of them still reads the file. A new field needs
//! `#[serde(default)]` unless it is an `Option`, and a renamed one an alias. Any other change needs a new version.

pub(crate) mod old_evidence;
mod old_kinds;
mod old_notes;
mod old_targets;
pub(crate) mod recorded_run;

pub use old_kinds::without_names;

use crate::analysis::RunReport;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};

const VERSION: u32 = 2;
const MAX_HEADER_BYTES: u64 = 1024;

#[derive(Serialize, Deserialize)]
struct Header {
    timeline_version: u32,
    /// False up to 0.3.0, whose faults and violations have their facts only in words.
    #[serde(default)]
    is_typed: bool,
}

/// Why a stored run cannot be read.
#[derive(Debug)]
pub enum ReadError {
    UnknownVersion(u32),
    TooLarge,
    Invalid(String),
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReadError::UnknownVersion(version) => {
                write!(
                    f,
                    "it has format version {version}, but this build reads versions up to {VERSION}; use a newer build"
                )
            }
            ReadError::TooLarge => f.write_str("it exceeds the size limit"),
            ReadError::Invalid(why) => write!(f, "it is damaged, or a newer build wrote it: {why}"),
        }
    }
}

impl std::error::Error for ReadError {}

/// Writes a run. The same run always gives the same bytes.
///
/// # Errors
/// Those of `file`.
pub fn write(report: &RunReport, file: &mut dyn Write) -> io::Result<()> {
    let mut text = BufWriter::new(GzEncoder::new(file, Compression::new(2)));
    serde_json::to_writer(&mut text, &Header { timeline_version: VERSION, is_typed: true })?;
    text.write_all(b"\n")?;
    serde_json::to_writer(&mut text, report)?;
    text.write_all(b"\n")?;
    text.into_inner()?.finish()?.flush()
}

/// Reads a run that this build or an earlier one wrote.
///
/// # Errors
/// If the file is damaged, is of an unknown version, or has more than `max_bytes` after decompression.
pub fn read(file: &mut dyn Read, max_bytes: u64) -> Result<RunReport, ReadError> {
    let mut text = BufReader::new(GzDecoder::new(file));
    let mut line = String::new();
    text.by_ref().take(MAX_HEADER_BYTES).read_line(&mut line).map_err(invalid)?;
    let header: Header = serde_json::from_str(&line).map_err(invalid)?;
    if !(1..=VERSION).contains(&header.timeline_version) {
        return Err(ReadError::UnknownVersion(header.timeline_version));
    }
    // Reading to the end verifies the checksum before anything is parsed.
    let mut rest = Vec::new();
    text.take(max_bytes.saturating_add(1)).read_to_end(&mut rest).map_err(invalid)?;
    if rest.len() as u64 > max_bytes {
        return Err(ReadError::TooLarge);
    }
    let json = std::str::from_utf8(&rest).map_err(invalid)?;
    let mut report: RunReport = serde_json::from_str(json).map_err(invalid)?;
    if header.timeline_version == 1 {
        old_notes::add(&mut report, json).map_err(invalid)?;
    }
    if !header.is_typed {
        report.violations.iter_mut().for_each(old_evidence::add_facts);
        for fault in &mut report.run.faults {
            fault.hit = old_targets::parse(fault.kind, &fault.target);
        }
    }
    // The kinds of notes had another order up to 0.6.0.
    report.notes.listed.sort();
    report.impact = Some(report.impact().into_owned());
    Ok(report)
}

fn invalid(error: impl fmt::Display) -> ReadError {
    ReadError::Invalid(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_version_is_refused_by_its_number() {
        let mut file = GzEncoder::new(Vec::new(), Compression::fast());
        file.write_all(b"{\"timeline_version\":3,\"more\":1}\nanything").unwrap();
        let result = read(&mut file.finish().unwrap().as_slice(), 100);
        assert!(matches!(result, Err(ReadError::UnknownVersion(3))), "{result:?}");
    }

    #[test]
    fn endless_zeros_are_refused() {
        assert!(matches!(read(&mut io::repeat(0), u64::MAX), Err(ReadError::Invalid(_))));
    }
}
