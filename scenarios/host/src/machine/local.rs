//! The files of this machine, as the guests of a new run see them.

use super::record::{NOT_FOUND, error};
use super::{Text, python_caches};
use sim_guest::{FileStatus, LocalFiles, RealFiles};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use xxhash_rust::xxh3::Xxh3;

/// Of a larger file, only the size and this many bytes count.
pub(crate) const MAX_HASHED_BYTES: u64 = 1 << 30;
const MAX_KNOWN_HASHES: usize = 100_000;
/// The time of each mounted file, in nanoseconds.
const LONG_AGO: i64 = 1_600_000_000_000_000_000;

/// The device, the inode, the size and the time of the last change.
type Version = (u64, u64, u64, i64, i64);

/// The hashes of files that earlier runs of this process have read. A JDK has hundreds of megabytes.
static KNOWN: Mutex<BTreeMap<Version, u64>> = Mutex::new(BTreeMap::new());

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn hash_of_bytes(bytes: &[u8]) -> String {
    format!("{:016x}", xxhash_rust::xxh3::xxh3_64_with_seed(bytes, bytes.len() as u64))
}

pub(crate) fn hash_of(file: &File) -> io::Result<String> {
    let real = file.metadata()?;
    let version = (real.dev(), real.ino(), real.len(), real.ctime(), real.ctime_nsec());
    if let Some(hash) = lock(&KNOWN).get(&version) {
        return Ok(format!("{hash:016x}"));
    }

    let length = real.len().min(MAX_HASHED_BYTES);
    let (mut hash, mut buffer, mut done) = (Xxh3::with_seed(real.len()), vec![0; length.min(1 << 16) as usize], 0);
    while done < length
        && let read @ 1.. = file.read_at(&mut buffer, done)?
    {
        hash.update(&buffer[..read]);
        done += read as u64;
    }

    let mut known = lock(&KNOWN);
    if known.len() >= MAX_KNOWN_HASHES {
        known.clear();
    }
    Ok(format!("{:016x}", known.entry(version).or_insert(hash.digest())))
}

pub(crate) fn in_memory(bytes: &[u8]) -> io::Result<Arc<File>> {
    let mut file = sim_guest::memory_file()?;
    file.write_all(bytes).map(|()| Arc::new(file))
}

/// `None` if the file has more than `limit` bytes.
pub(crate) fn bytes_of(file: &File, limit: u64) -> Option<Vec<u8>> {
    let mut bytes = vec![0; Some(file.metadata().ok()?.len()).filter(|size| *size <= limit)? as usize];
    file.read_exact_at(&mut bytes, 0).ok().map(|()| bytes)
}

/// The same path below another root.
pub(crate) fn moved(path: &Path, from: &Path, to: &Path) -> Option<PathBuf> {
    Some(to.components().chain(path.strip_prefix(from).ok()?.components()).collect())
}

#[derive(Default)]
pub(crate) struct Local {
    /// The real path behind each path of the guests.
    pub(crate) mounts: Mutex<BTreeMap<Text, Text>>,
}

impl Local {
    /// The real path of a mounted one.
    pub(crate) fn mounted(&self, path: &Path) -> Option<PathBuf> {
        let mounts = Some(lock(&self.mounts)).filter(|mounts| !mounts.is_empty())?;
        path.ancestors().find_map(|root| moved(path, root, mounts.get(root.as_os_str())?.path()))
    }
}

impl RealFiles for Local {
    fn status(&self, path: &Path) -> io::Result<FileStatus> {
        if let Some(real) = self.mounted(path) {
            let status = LocalFiles.status(&real.canonicalize()?)?;
            return Ok(FileStatus { mode: status.kind() | 0o755, modified: LONG_AGO, ..status });
        }
        if path.parent().is_some() && lock(&self.mounts).keys().any(|root| root.path().starts_with(path)) {
            return Ok(FileStatus { mode: FileStatus::FOLDER | 0o755, ..FileStatus::default() });
        }
        if python_caches::is_hidden(path) { Err(error(NOT_FOUND)) } else { LocalFiles.status(path) }
    }

    fn names(&self, path: &Path) -> io::Result<Vec<(OsString, u32)>> {
        let mut names = LocalFiles.names(self.mounted(path).as_deref().unwrap_or(path))?;
        names.retain(|(name, _)| name != python_caches::CACHE || !python_caches::is_hidden(&path.join(name)));
        Ok(names)
    }

    fn content(&self, path: &Path) -> io::Result<Arc<File>> {
        LocalFiles.content(self.mounted(path).as_deref().unwrap_or(path))
    }
}
