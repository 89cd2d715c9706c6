//! Searches a folder that the command line names.

use std::io;
use std::path::{Path, PathBuf};

const MAX_DEPTH: usize = 6;

/// The wanted files in a folder and its subfolders, in order. It enters no link, no hidden folder, no folder of a build and none of a run.
pub(crate) fn files_below(root: &Path, is_wanted: &dyn Fn(&Path) -> bool) -> io::Result<Vec<PathBuf>> {
    let (mut folders, mut files) = (vec![(root.to_owned(), 0)], Vec::new());
    while let Some((folder, depth)) = folders.pop() {
        for entry in folder.read_dir()? {
            let entry = entry?;
            let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
            let is_skipped = name.starts_with('.') || ["target", "node_modules"].contains(&name.as_str());
            if path.is_file() && is_wanted(&path) {
                files.push(path);
            } else if entry.file_type()?.is_dir()
                && !is_skipped
                && depth < MAX_DEPTH
                && !path.join(super::run_folder::RESULTS).exists()
            {
                folders.push((path, depth + 1));
            }
        }
    }
    files.sort();
    Ok(files)
}
