//! Searches a folder that the command line names.

use std::io;
use std::path::{Path, PathBuf};

/// The wanted files in a folder and its subfolders, in order. It enters no link, no hidden folder, no folder of a build and none of a run.
pub(crate) fn files_below(root: &Path, is_wanted: &dyn Fn(&Path) -> bool) -> io::Result<Vec<PathBuf>> {
    let mut folders = vec![root.to_owned()];
    let mut files = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in folder.read_dir()? {
            let entry = entry?;
            let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
            let is_skipped = name.starts_with('.') || ["target", "node_modules"].contains(&name.as_str());
            if path.is_file() && is_wanted(&path) {
                files.push(path);
            } else if entry.file_type()?.is_dir() && !is_skipped && !path.join(super::run_folder::RESULTS).exists() {
                folders.push(path);
            }
        }
    }
    files.sort();
    Ok(files)
}
