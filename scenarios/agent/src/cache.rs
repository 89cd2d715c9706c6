//! The cache of jars and images.

use std::path::PathBuf;

/// The folder for downloads and for what was found out about them.
pub fn cache() -> Result<PathBuf, String> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let home = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
    let folder = home.ok_or("there is no folder for a cache; set XDG_CACHE_HOME")?.join("kafka-trial/kafka");
    std::fs::create_dir_all(&folder).map_err(|error| format!("{}: {error}; set XDG_CACHE_HOME", folder.display()))?;
    Ok(folder)
}
