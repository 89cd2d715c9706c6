//! Searches a folder that the command line names.

use std::io;
use std::path::{Path, PathBuf};
use walkdir::{DirEntry, WalkDir};

/// The wanted files in a folder and its subfolders, in order. It enters no link, no hidden folder, no folder of a build and none of a run.
pub(crate) fn files_below(root: &Path, is_wanted: &dyn Fn(&Path) -> bool) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in WalkDir::new(root).min_depth(1).into_iter().filter_entry(|entry| !is_skipped_folder(entry)) {
        let path = entry?.into_path();
        if path.is_file() && is_wanted(&path) {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

fn is_skipped_folder(entry: &DirEntry) -> bool {
    let name = entry.file_name().to_string_lossy();
    entry.file_type().is_dir()
        && (name.starts_with('.')
            || ["target", "node_modules"].contains(&&*name)
            || entry.path().join(super::run_folder::RESULTS).exists())
}
