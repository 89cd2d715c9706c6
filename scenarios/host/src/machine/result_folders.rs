//! Recognizes the folders in which campaigns keep their shards. Each shard can have its own, so they are no input.

use std::path::Path;

/// The most folders between a listed folder and a shard, as in `target/trial/nightly/0`.
const MAX_DEPTH: usize = 4;

pub fn is_shard(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("shard-"))
        && path.extension().is_some_and(|extension| extension == "jsonl")
}

/// Whether a folder contains a shard, or only leads to such folders.
pub(super) fn is_result_folder(path: &Path) -> bool {
    has_shards(path, MAX_DEPTH)
}

fn has_shards(folder: &Path, depth: usize) -> bool {
    let Ok(entries) = folder.read_dir() else { return false };
    let entries = Vec::from_iter(entries.flatten().map(|entry| entry.path()));
    entries.iter().any(|entry| is_shard(entry))
        || depth > 1 && !entries.is_empty() && entries.iter().all(|entry| has_shards(entry, depth - 1))
}
