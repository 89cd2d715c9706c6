//! Hashes of what a run of guests depended on.
#![allow(clippy::disallowed_methods, reason = "the world has ended")]

use crate::outside::MAX_FILES;
use crate::outside::guests::{Application, RUNS};
use reports::guests::Inputs;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

/// Of a larger file, only the size and this many bytes count.
const MAX_HASHED_BYTES: u64 = 1 << 30;

/// The device, the inode, the size and the time of the last change.
type Version = (u64, u64, u64, i64, i64);

/// The hashes of files that earlier runs of this process have read. A JDK has hundreds of megabytes.
static KNOWN: Mutex<BTreeMap<Version, u64>> = Mutex::new(BTreeMap::new());

pub(super) fn inputs(application: &Application, files: &BTreeSet<PathBuf>) -> Inputs {
    let runs = Path::new(&application.folder).join(RUNS);
    let file = |path: &PathBuf| {
        let hash = hash(path, &runs).map_or_else(|_| "unreadable".to_owned(), |hash| format!("{hash:016x}"));
        (path.display().to_string(), hash)
    };
    // A value can be a password, so its hash is too short to identify it.
    let variables = application.environment.iter().map(|(name, value)| {
        (name.to_string_lossy().into_owned(), format!("{:04x}", xxh3_64(value.as_bytes()) & 0xffff))
    });
    Inputs {
        command: application.command.clone(),
        check: application.options.check.clone(),
        folder: application.folder.to_string_lossy().into_owned(),
        environment: variables.collect(),
        files: files.iter().map(file).collect(),
        cpu_features: sim_guest::cpu_features().into_iter().map(str::to_owned).collect(),
    }
}

/// A guest always sees `runs` and the folders above it, so they do not count.
fn hash(path: &Path, runs: &Path) -> io::Result<u64> {
    let metadata = path.metadata()?;
    if metadata.is_dir() {
        let entries = path.read_dir()?.flatten().filter(|entry| !runs.starts_with(entry.path()));
        return Ok(entries.map(|entry| xxh3_64(entry.file_name().as_bytes())).fold(0, u64::wrapping_add));
    }
    if !metadata.is_file() {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    let version = (metadata.dev(), metadata.ino(), metadata.len(), metadata.ctime(), metadata.ctime_nsec());
    let known = || KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(hash) = known().get(&version) {
        return Ok(*hash);
    }
    let mut file = std::fs::File::open(path)?.take(MAX_HASHED_BYTES);
    let (mut hash, mut buffer) = (Xxh3::with_seed(metadata.len()), vec![0; 1 << 16]);
    while let read @ 1.. = file.read(&mut buffer)? {
        hash.update(&buffer[..read]);
    }
    let mut known = known();
    if known.len() >= MAX_FILES {
        known.clear();
    }
    Ok(*known.entry(version).or_insert(hash.digest()))
}
