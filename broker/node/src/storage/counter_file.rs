//! A file with one number that is written often. After a power loss it may have an earlier value, or none.

use super::error::{Doing, StorageError};
use broker_env::{Disk, File, OpenMode};
use std::path::PathBuf;
use std::sync::Arc;

const DIGITS: usize = 20;

pub(crate) struct CounterFile {
    path: PathBuf,
    file: Arc<dyn File>,
    value: i64,
}

/// The number and its CRC-32C, always of the same length.
fn line(value: i64) -> String {
    format!("{value:0DIGITS$} {:08x}\n", crc_fast::crc32_iscsi(&value.to_be_bytes()))
}

impl CounterFile {
    /// A missing or damaged file counts as 0.
    pub(crate) async fn open(disk: &dyn Disk, path: PathBuf) -> Result<Self, StorageError> {
        let file = disk.open(&path, OpenMode::Create).await.doing("open", &path)?;
        let bytes = file.read_at(0, line(0).len()).await.doing("read", &path)?;
        let value = bytes.get(..DIGITS).and_then(|digits| str::from_utf8(digits).ok()?.parse().ok());
        Ok(CounterFile { path, file, value: value.filter(|value| bytes == line(*value)).unwrap_or(0) })
    }

    pub(crate) fn get(&self) -> i64 {
        self.value
    }

    /// Only a lower value is synced. So the file never has more than the last one.
    pub(crate) async fn set(&mut self, value: i64) -> Result<(), StorageError> {
        self.file.write_at(0, line(value).into()).await.doing("write", &self.path)?;
        if value < std::mem::replace(&mut self.value, value) {
            self.file.sync_data().await.doing("sync", &self.path)?;
        }
        Ok(())
    }
}
