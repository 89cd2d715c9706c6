//! What the user wants to see of a command.

use clap::ValueEnum;
use scenarios_program::{Error, Result};
use std::path::Path;

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub enum Format {
    /// A human-readable report.
    Text,
    /// A single JSON document.
    Json,
    /// JUnit XML, with a test case for each guarantee in each scenario. Only for `run`, `serve` and campaigns.
    Junit,
    /// Annotations and a job summary for GitHub Actions. Only for `run`, `serve` and campaigns.
    Github,
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub enum Progress {
    /// A live status line on a terminal, otherwise periodic log lines.
    Auto,
    /// Periodic log lines.
    Plain,
    None,
}

#[derive(Clone, Copy, Debug)]
pub struct Output {
    pub format: Format,
    /// [`Progress::Auto`] only if stderr is a terminal.
    pub progress: Progress,
    pub quiet: bool,
    pub verbose: bool,
}

impl Output {
    /// The folder for a campaign's page and failing runs. A quiet command without `--out` writes neither.
    pub(crate) fn folder(self, out: Option<&Path>) -> Option<&Path> {
        (out.is_some() || !self.quiet).then(|| out_folder(out))
    }
}

/// The folder of `--out`, or its default.
pub fn out_folder(out: Option<&Path>) -> &Path {
    out.unwrap_or(Path::new("target/trial"))
}

/// Creates the folder for the results of a command, so that no work starts whose results could not be saved.
///
/// # Errors
/// The folder cannot be created, or does not accept a new file.
pub fn create_folder(dir: &Path) -> Result<()> {
    if dir.is_file() {
        return Err(Error::Usage(format!("{} is a file; give --out a folder", dir.display())));
    }
    let created = std::fs::create_dir_all(dir).and_then(|()| tempfile::tempfile_in(dir));
    created.map(drop).map_err(|error| Error::cannot_write(dir, error))
}
