//! `--corpus` of `explore`, `verify`, `hunt` and `merge`.

use crate::commands::{INVALID_FILE, TRY_AGAIN};
use reports::text::counted;
use scenarios_campaign::engine::Plan;
use scenarios_campaign::sources::corpus::{self, Search};
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

pub(crate) fn invalid(error: io::Error) -> ExitCode {
    eprintln!("trial: {error}");
    ExitCode::from(INVALID_FILE)
}

/// Fails before the runs, and not after them, if nothing could be kept.
pub(crate) fn create(dir: &Path) -> Result<(), ExitCode> {
    let writable = std::fs::create_dir_all(dir).and_then(|()| tempfile::tempfile_in(dir).map(drop));
    writable.map_err(|error| {
        crate::commands::refuse(&format!("--corpus {}: cannot write into this folder: {error}", dir.display()))
    })
}

/// Where the files of variants go. They are written even by a quiet command, because nothing else repeats their runs.
pub(crate) fn variants_folder(out: Option<&Path>) -> &Path {
    out.unwrap_or(Path::new("target/trial"))
}

pub(crate) fn search(plan: &Plan, dir: Option<&Path>, out: Option<&Path>) -> Result<Arc<Search>, ExitCode> {
    dir.filter(|_| plan.scenarios[0].scenario.cluster.software.apache.is_none()).map_or(Ok(()), create)?;
    let search = Search::open(plan, dir, variants_folder(out)).map_err(invalid)?;
    search.notes.iter().for_each(|note| eprintln!("note: {note}"));
    Ok(search.into())
}

/// Adds the sentence about the corpus to a report. Returns an exit code if the corpus could not be written.
pub(crate) fn report(finished: io::Result<Option<String>>, report: &mut reports::CampaignReport) -> Option<u8> {
    match finished {
        Ok(sentence) => report.remarks.extend(sentence),
        Err(ref error) => {
            let reason = format!("The corpus could not be saved: {error}");
            report.require([checker::RequirementKind::Runs.missing("corpus", &reason)]);
            return Some(TRY_AGAIN);
        }
    }
    None
}

/// Adds the corpora in these folders and their subfolders to the one in `dir`. Returns the folders that had one.
pub(crate) fn merge<'a>(folders: &'a [PathBuf], dir: &Path, is_quiet: bool) -> Result<Vec<&'a PathBuf>, ExitCode> {
    create(dir)?;
    let (mut files, mut sources) = (Vec::new(), Vec::new());
    for folder in folders.iter().filter(|folder| folder.is_dir()) {
        let found = super::folders::files_below(folder, &corpus::is_kept_file);
        let found = found.map_err(|error| invalid(io::Error::other(format!("{}: {error}", folder.display()))))?;
        sources.extend((!found.is_empty()).then_some(folder));
        files.extend(found);
    }

    let (size, unusable) = corpus::merge(&files, dir).map_err(invalid)?;
    unusable
        .iter()
        .for_each(|file| eprintln!("note: {} is left out, because it was edited or damaged", file.display()));
    if files.is_empty() {
        eprintln!("note: these folders have no corpus");
    } else if !is_quiet {
        eprintln!("The corpus in {} has {}.", dir.display(), counted(size as u64, "scenario"));
    }
    Ok(sources)
}
