//! The user's cache.

use std::path::PathBuf;

/// Creates the folder of one kind of cached files.
///
/// # Errors
/// The cause, and the remedy.
pub fn folder(kind: &str) -> Result<PathBuf, String> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let home = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
    let folder = home.ok_or("there is no folder for a cache; set XDG_CACHE_HOME")?.join("kafka-trial").join(kind);
    std::fs::create_dir_all(&folder).map_err(|error| format!("{}: {error}; set XDG_CACHE_HOME", folder.display()))?;
    Ok(folder)
}
