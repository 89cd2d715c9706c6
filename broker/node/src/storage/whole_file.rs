//! Small files that are replaced as a whole.
//!
//! After a power loss the file has either the old or the new contents. The new contents are written to a temporary file, which is
//! synced and renamed over the old one; then the directory is synced. Without the first sync, the rename could become durable
//! before the data and leave an empty file (KAFKA-1539).

use super::error::{Doing, StorageError};
use broker_env::{Disk, OpenMode};
use broker_planted::{Bug, planted};
use bytes::Bytes;
use std::io;
use std::path::{Path, PathBuf};

/// The suffix of the temporary file. One that exists at the start is a leftover.
pub(super) const TEMPORARY: &str = ".tmp";

/// Replaces the contents of `path` durably. After an error, the file has either the old or the new contents.
pub(crate) async fn write_whole(disk: &dyn Disk, path: &Path, bytes: Bytes) -> Result<(), StorageError> {
    let beside = with_suffix(path, TEMPORARY);
    let file = disk.open(&beside, OpenMode::Create).await.doing("create", &beside)?;
    if !file.is_empty() {
        file.truncate(0).await.doing("truncate", &beside)?;
    }
    file.append(vec![bytes]).await.doing("write", &beside)?;
    if !planted(Bug::L04) {
        file.sync_data().await.doing("sync", &beside)?;
    }
    drop(file);
    disk.rename(&beside, path).await.doing("replace", path)?;
    let dir = parent(path);
    disk.sync_dir(dir).await.doing("sync", dir)
}

/// Replaces the contents of a file that may be lost or torn.
pub(crate) async fn write_unsynced(disk: &dyn Disk, path: &Path, bytes: Bytes) -> Result<(), StorageError> {
    let file = disk.open(path, OpenMode::Create).await.doing("create", path)?;
    file.truncate(0).await.doing("truncate", path)?;
    file.append(vec![bytes]).await.doing("write", path).map(drop)
}

/// Reads a whole file; `None` if it is missing.
pub async fn read_whole(disk: &dyn Disk, path: &Path) -> Result<Option<Bytes>, StorageError> {
    let file = match disk.open(path, OpenMode::Read).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.doing("open", path)?,
    };
    let len = usize::try_from(file.len()).map_err(|_| StorageError::corrupt(path, "too large"))?;
    let bytes = file.read_at(0, len).await.doing("read", path)?;
    Ok(Some(bytes))
}

pub(super) async fn read_text(disk: &dyn Disk, path: &Path) -> Result<Option<String>, StorageError> {
    match read_whole(disk, path).await? {
        None => Ok(None),
        Some(bytes) => match String::from_utf8(bytes.into()) {
            Ok(text) => Ok(Some(text)),
            Err(_) => Err(StorageError::corrupt(path, "not UTF-8")),
        },
    }
}

/// Removes a file durably, if it exists.
pub(crate) async fn remove_durably(disk: &dyn Disk, path: &Path) -> Result<(), StorageError> {
    remove_if_there(disk, path).await?;
    let dir = parent(path);
    disk.sync_dir(dir).await.doing("sync", dir)
}

/// Removes a file, if it exists. The next sync of the directory makes that durable.
pub(super) async fn remove_if_there(disk: &dyn Disk, path: &Path) -> Result<(), StorageError> {
    match disk.remove_file(path).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.doing("remove", path),
    }
}

/// Renames a file, if it exists. Returns whether it did.
pub(super) async fn rename_if_there(disk: &dyn Disk, from: &Path, to: &Path) -> Result<bool, StorageError> {
    match disk.rename(from, to).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        renamed => renamed.doing("rename", from).map(|()| true),
    }
}

pub(super) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut longer = path.as_os_str().to_owned();
    longer.push(suffix);
    longer.into()
}

/// Creates a directory and its missing parents durably.
pub(super) async fn create_dir_durably(disk: &dyn Disk, path: &Path) -> Result<(), StorageError> {
    disk.create_dir_all(path).await.doing("create", path)?;
    // Each parent may be new.
    for above in path.ancestors().skip(1).filter(|above| !above.as_os_str().is_empty()) {
        disk.sync_dir(above).await.doing("sync", above)?;
    }
    Ok(())
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}
