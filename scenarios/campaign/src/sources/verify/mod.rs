//! `trial verify`: the release suite with fresh seeds, and one verdict.

mod branch_index;
mod kafka;
mod release_suite;
mod removed_conditions;

pub use branch_index::Index;
pub(crate) use kafka::CRASHES;
pub use kafka::kafka_scenarios;
pub use release_suite::ReleaseSuite;

use std::path::PathBuf;

/// The cache keeps this many indexes, and the outcomes of as many baselines.
const CACHED: usize = 8;

/// The folder in the cache for `key`. The oldest others of its kind make room.
///
/// # Errors
/// It cannot be created.
fn cache_folder(kind: &str, key: &str) -> std::io::Result<PathBuf> {
    let all = scenarios_agent::cache().map_err(std::io::Error::other)?.join(kind);
    let own = all.join(format!("{:016x}", xxhash_rust::xxh3::xxh3_64(key.as_bytes())));
    std::fs::create_dir_all(&own)?;

    let dated = |entry: std::fs::DirEntry| Some((entry.metadata().ok()?.modified().ok()?, entry.path()));
    let folders: std::collections::BTreeSet<_> = all.read_dir()?.flatten().filter_map(dated).collect();
    for (_, old) in folders.iter().rev().filter(|(_, folder)| *folder != own).skip(CACHED - 1) {
        // Another process can have been faster.
        let _ = std::fs::remove_dir_all(old);
    }
    Ok(own)
}

/// The folder for how scenarios end on a baseline. Another build or Java can give other results.
pub fn outcomes_folder(build: &str, baseline: &scenarios_file::Software) -> Option<PathBuf> {
    cache_folder("outcomes", &format!("{build} {baseline:?}")).ok()
}
