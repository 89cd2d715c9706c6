//! The common part of a segment's indexes: a file of sorted entries of equal size, which is only appended to or truncated.
//! Searches read the file. Only the last entry is kept in memory.

use super::error::{Doing, StorageError};
use broker_env::{Disk, File, OpenMode};
use bytes::{Bytes, BytesMut};
use std::io;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(super) trait Entry: Copy {
    /// The size of an entry in bytes.
    const LEN: usize;
    fn put(self, into: &mut BytesMut);
    /// `bytes` has exactly `LEN` bytes.
    fn get(bytes: &[u8]) -> Self;
}

pub(super) struct IndexFile<E> {
    path: PathBuf,
    file: Arc<dyn File>,
    /// The number of entries, including those in `unwritten`.
    count: usize,
    last: Option<E>,
    /// Entries that are not in the file yet.
    unwritten: BytesMut,
}

/// A snapshot of an index for readers.
pub(super) struct IndexView<E> {
    file: Arc<dyn File>,
    count: usize,
    entry: PhantomData<fn() -> E>,
}

impl<E> Clone for IndexView<E> {
    fn clone(&self) -> Self {
        IndexView { file: self.file.clone(), count: self.count, entry: PhantomData }
    }
}

impl<E: Entry> IndexFile<E> {
    /// Opens or creates the file without checking its contents.
    pub(super) async fn open(disk: &dyn Disk, path: PathBuf) -> Result<Self, StorageError> {
        let file = disk.open(&path, OpenMode::Create).await.doing("open", &path)?;
        let count = usize::try_from(file.len()).unwrap_or(usize::MAX) / E::LEN;
        let mut index = IndexFile { path, file, count, last: None, unwritten: BytesMut::new() };
        index.read_last().await?;
        Ok(index)
    }

    /// Whether the file contains only complete entries.
    pub(super) fn is_whole(&self) -> bool {
        self.file.len() == (self.count * E::LEN) as u64
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    pub(super) fn last(&self) -> Option<E> {
        self.last
    }

    pub(super) fn file(&self) -> &Arc<dyn File> {
        &self.file
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Records that the file is renamed.
    pub(super) fn set_path(&mut self, path: PathBuf) {
        self.path = path;
    }

    /// Continues in a file with the same contents.
    pub(super) fn set_file(&mut self, file: Arc<dyn File>) {
        self.file = file;
    }

    /// Adds an entry. [`IndexFile::write`] writes it.
    pub(super) fn push(&mut self, entry: E) {
        entry.put(&mut self.unwritten);
        self.count += 1;
        self.last = Some(entry);
    }

    pub(super) async fn write(&mut self) -> Result<(), StorageError> {
        if self.unwritten.is_empty() {
            return Ok(());
        }
        let bytes = self.unwritten.split().freeze();
        self.file.append(vec![bytes]).await.doing("append to", &self.path).map(drop)
    }

    /// Keeps the leading entries for which `keep` is true.
    pub(super) async fn truncate(&mut self, keep: impl Fn(E) -> bool) -> Result<(), StorageError> {
        self.write().await?;
        let kept = self.view().partition(keep).await.doing("read", &self.path)?;
        self.cut(kept).await
    }

    pub(super) async fn clear(&mut self) -> Result<(), StorageError> {
        self.unwritten.clear();
        self.cut(0).await
    }

    async fn cut(&mut self, count: usize) -> Result<(), StorageError> {
        self.count = count;
        let len = (count * E::LEN) as u64;
        if self.file.len() != len {
            self.file.truncate(len).await.doing("truncate", &self.path)?;
        }
        self.read_last().await
    }

    async fn read_last(&mut self) -> Result<(), StorageError> {
        self.last = match self.count.checked_sub(1) {
            None => None,
            Some(at) => Some(self.view().entry(at).await.doing("read", &self.path)?),
        };
        Ok(())
    }

    pub(super) fn view(&self) -> IndexView<E> {
        let count = self.count - self.unwritten.len() / E::LEN;
        IndexView { file: self.file.clone(), count, entry: PhantomData }
    }
}

/// Once a search is down to this many entries, one read loads them all.
const CHUNK: usize = 256;

impl<E: Entry> IndexView<E> {
    /// The number of leading entries for which `holds` is true. It must be true for a prefix.
    pub(super) async fn partition(&self, holds: impl Fn(E) -> bool) -> io::Result<usize> {
        let (mut from, mut to) = (0, self.count);
        while to - from > CHUNK {
            let middle = from + (to - from) / 2;
            if holds(self.entry(middle).await?) {
                from = middle + 1;
            } else {
                to = middle;
            }
        }
        let chunk = self.entries(from, to).await?;
        Ok(from + chunk.chunks_exact(E::LEN).take_while(|bytes| holds(E::get(bytes))).count())
    }

    /// The last entry for which `holds` is true. It must be true for a prefix.
    pub(super) async fn floor(&self, holds: impl Fn(E) -> bool) -> io::Result<Option<E>> {
        match self.partition(holds).await? {
            0 => Ok(None),
            count => self.entry(count - 1).await.map(Some),
        }
    }

    /// The next entries from the one at `from` on; empty at the end.
    pub(super) async fn read_from(&self, from: usize) -> io::Result<Vec<E>> {
        let bytes = self.entries(from.min(self.count), self.count.min(from + CHUNK)).await?;
        Ok(bytes.chunks_exact(E::LEN).map(E::get).collect())
    }

    async fn entry(&self, at: usize) -> io::Result<E> {
        self.entries(at, at + 1).await.map(|bytes| E::get(&bytes))
    }

    async fn entries(&self, from: usize, to: usize) -> io::Result<Bytes> {
        let len = (to - from) * E::LEN;
        let bytes = self.file.read_at((from * E::LEN) as u64, len).await?;
        // There are fewer only after a concurrent truncation.
        if bytes.len() < len { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(bytes) }
    }
}
