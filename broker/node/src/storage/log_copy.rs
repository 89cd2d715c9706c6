//! Copies the files of a partition to another log directory, while the log accepts appends.
//!
//! The files of segments only grow, so each round copies what is new in them. The caller must begin again after a truncation, and
//! keep the log cleaner away.

use super::error::{Doing, StorageError};
use super::segment::{CopiedFiles, FILES, parse_file_name};
use super::whole_file::remove_if_there;
use broker_env::{OpenMode, SharedEnv};
use broker_types::lean::LeanSet;
use std::io;
use std::path::{Path, PathBuf};

/// The most bytes that are read at once.
const CHUNK: u64 = 1 << 20;

pub(crate) struct LogCopy {
    env: SharedEnv,
    from: PathBuf,
    to: PathBuf,
    files: CopiedFiles,
    unsynced: LeanSet<String>,
}

impl LogCopy {
    /// Creates the directory `to`.
    pub(crate) async fn begin(env: SharedEnv, from: PathBuf, to: PathBuf) -> Result<Self, StorageError> {
        env.disk().create_dir_all(&to).await.doing("create", &to)?;
        Ok(LogCopy { env, from, to, files: CopiedFiles::new(), unsynced: LeanSet::new() })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.to
    }

    /// The files of the segments.
    pub(crate) async fn segment_files(&self) -> Result<Vec<String>, StorageError> {
        Ok(self.names().await?.into_iter().filter(|name| is_of_segment(name)).collect())
    }

    /// Copies the next bytes of a file, and returns their number. It is 0 at the end, and if retention has deleted the file.
    pub(crate) async fn advance(&mut self, name: &str, max_bytes: u64) -> Result<u64, StorageError> {
        let (disk, from, to) = (self.env.disk(), self.from.join(name), self.to.join(name));
        let source = match disk.open(&from, OpenMode::Read).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
            opened => opened.doing("open", &from)?,
        };
        if !self.files.contains_key(name) {
            self.files.insert(name.to_owned(), disk.open(&to, OpenMode::CreateNew).await.doing("create", &to)?);
            self.unsynced.insert(name.to_owned());
        }
        let copy = &self.files[name];
        let wanted = source.len().saturating_sub(copy.len()).min(max_bytes).min(CHUNK);
        if wanted == 0 {
            return Ok(0);
        }
        let bytes = source.read_at(copy.len(), wanted as usize).await.doing("read", &from)?;
        let count = bytes.len() as u64;
        copy.append(vec![bytes]).await.doing("append to", &to)?;
        self.unsynced.insert(name.to_owned());
        Ok(count)
    }

    pub(crate) async fn sync(&mut self) -> Result<(), StorageError> {
        while let Some(name) = self.unsynced.pop_first() {
            self.files[&name].sync_data().await.doing("sync", &self.to.join(name))?;
        }
        Ok(())
    }

    /// Makes the copy equal to the log, and durable. No file of the log may change meanwhile.
    pub(crate) async fn complete(&mut self) -> Result<CopiedFiles, StorageError> {
        let mut names = self.names().await?;
        let is_state = |name: &str| {
            name.ends_with(".snapshot")
                || [
                    "partition.metadata",
                    "leader-epoch-checkpoint",
                    super::checksums::CHECKSUMS,
                    super::prefix_file::CURRENT,
                ]
                .contains(&name)
        };
        names.retain(|name| is_of_segment(name) || is_state(name));
        for name in &names {
            while self.advance(name, CHUNK).await? > 0 {}
        }
        self.sync().await?;
        let deleted: Vec<_> = self.files.extract_if(|name, _| !names.contains(name)).collect();
        for (name, _) in deleted {
            remove_if_there(self.env.disk(), &self.to.join(name)).await?;
        }
        self.env.disk().sync_dir(&self.to).await.doing("sync", &self.to)?;
        Ok(std::mem::take(&mut self.files))
    }

    async fn names(&self) -> Result<LeanSet<String>, StorageError> {
        let entries = self.env.disk().list(&self.from).await.doing("list", &self.from)?;
        Ok(entries.into_iter().filter(|entry| !entry.is_dir).map(|entry| entry.name).collect())
    }
}

fn is_of_segment(name: &str) -> bool {
    parse_file_name(name).is_some_and(|(_, suffix)| FILES.contains(&suffix))
}
