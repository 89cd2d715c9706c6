//! The cache of jars and images.

use std::path::PathBuf;

/// The folder for downloads and for what was found out about them.
pub fn cache() -> Result<PathBuf, String> {
    scenarios_program::cache::folder("kafka")
}
