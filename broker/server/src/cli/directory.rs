//! Locks on a node's log directories.

use anyhow::{Context, bail};
use broker_node::Config;
use rustix::fs::{Access, FlockOperation, access, fcntl_lock};
use rustix::io::Errno;
use std::fs::File;
use std::path::Path;

pub(super) fn is_formatted(dir: &Path) -> bool {
    dir.join("meta.properties").exists()
}

/// Keeps other processes out of a directory until it is dropped. The kernel releases it when the process ends.
pub(super) struct Lock {
    _file: File,
}

/// Locks every directory of a node like Kafka does (`.lock`, fcntl). Fails if one is not formatted or is in use.
/// The broker leaves those offline that it cannot use.
pub(super) fn take(config: &Config) -> anyhow::Result<Vec<Lock>> {
    let mut dirs = config.directories();
    dirs.retain(|dir| config.more_log_dirs.is_empty() || *dir == config.metadata_log_dir || !has_failed(dir));
    if let Some(dir) = dirs.iter().find(|dir| !is_formatted(dir)) {
        bail!("{} is not formatted; run `broker format` first", dir.display());
    }
    dirs.iter().for_each(|dir| super::privacy::protect(dir));
    dirs.iter().map(|dir| lock(dir)).collect()
}

/// Linux makes a file system read-only after errors.
fn has_failed(dir: &Path) -> bool {
    let unwritable = [Errno::ROFS, Errno::IO, Errno::ACCESS, Errno::NOTDIR];
    dir.join("meta.properties").try_exists().is_err()
        || access(dir, Access::WRITE_OK).is_err_and(|error| unwritable.contains(&error))
}

pub(super) fn lock(dir: &Path) -> anyhow::Result<Lock> {
    let path = dir.join(".lock");
    let file = File::options().create(true).truncate(false).write(true).open(&path);
    let file = file.with_context(|| format!("cannot open {}", path.display()))?;
    if fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive).is_err() {
        bail!("{} is in use by another process; stop it first, or choose another log.dirs", dir.display());
    }
    Ok(Lock { _file: file })
}
