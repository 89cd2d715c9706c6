//! `--corpus` of `explore`, `verify`, `hunt` and `merge`.

use reports::text::counted;
use scenarios_campaign::engine::out_folder;
use scenarios_campaign::plan::Plan;
use scenarios_campaign::sources::corpus;
use scenarios_campaign::sources::corpus::Search;
use scenarios_file::Software;
use scenarios_program::{Error, Result};
use std::io;
use std::path::{Path, PathBuf};

pub(crate) fn invalid(error: io::Error) -> Error {
    Error::InvalidFile(error.to_string())
}

/// Fails before the runs, and not after them, if nothing could be kept.
pub(crate) fn create(dir: &Path) -> Result<()> {
    let writable = std::fs::create_dir_all(dir).and_then(|()| tempfile::tempfile_in(dir).map(drop));
    writable
        .map_err(|error| Error::Usage(format!("--corpus {}: cannot write into this folder: {error}", dir.display())))
}

pub(crate) fn search(plan: &Plan, dir: &Path, out: Option<&Path>) -> Result<Search> {
    match plan.scenarios[0].scenario.cluster.software {
        Software::BuiltIn { .. } => create(dir)?,
        // A campaign on Apache Kafka only reads its corpus, and the search refuses a described broker.
        Software::Apache(_) | Software::Described(_) => {}
    }
    let search = Search::open(plan, Some(dir), out_folder(out)).map_err(invalid)?;
    search.notes.iter().for_each(|note| eprintln!("note: {note}"));
    Ok(search)
}

/// Adds the corpora in these folders and their subfolders to the one in `dir`. Returns the folders that had one.
pub(crate) fn merge<'a>(folders: &'a [PathBuf], dir: &Path, is_quiet: bool) -> Result<Vec<&'a PathBuf>> {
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
