//! The files of the host's disk that have the contents of a guest's files.

use super::Work;
use crate::protocol::Setup;
use broker_env::File;
use broker_types::lean::LeanMap;
use bytes::Bytes;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A start reads files in pieces of this size, and leaves out the pages of zeros.
const PIECE: usize = 16 << 20;
const ZEROS: [u8; 4096] = [0; 4096];
/// The most bytes in one message to the loader. Small messages reuse their memory, which stays in the CPU's cache.
const MESSAGE_BYTES: usize = 32 << 10;

struct OpenFile {
    file: Arc<dyn File>,
    /// The number of its changes, and how many of them are synced. A former process may have made the first.
    changes: u64,
    synced: u64,
    /// Of a write that no call has waited for.
    error: Option<io::Error>,
    /// What a former start has left and the loader has not received yet, by position.
    restored: Vec<(u64, Bytes)>,
}

/// The parts of a piece between its pages of zeros, each with its offset in the piece.
fn filled_parts(piece: &Bytes) -> Vec<(usize, Bytes)> {
    let mut ranges: Vec<std::ops::Range<usize>> = Vec::new();
    let pages = (0..).step_by(ZEROS.len()).zip(piece.chunks(ZEROS.len()));
    for (at, page) in pages.filter(|(_, page)| **page != ZEROS[..page.len()]) {
        match ranges.last_mut() {
            Some(last) if last.end == at => last.end += page.len(),
            _ => ranges.push(at..at + page.len()),
        }
    }

    // A slice keeps the whole piece in memory, and Kafka has many large indexes that are nearly empty.
    let is_sparse = ranges.iter().map(ExactSizeIterator::len).sum::<usize>() < piece.len() / 8;
    let part = |range| if is_sparse { Bytes::copy_from_slice(&piece.slice(range)) } else { piece.slice(range) };
    ranges.into_iter().map(|range| (range.start, part(range))).collect()
}

/// By inode. Clones are the same table.
#[derive(Clone, Default)]
pub(crate) struct OpenFiles(Arc<Mutex<LeanMap<u32, OpenFile>>>);

impl OpenFiles {
    fn lock(&self) -> MutexGuard<'_, LeanMap<u32, OpenFile>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn insert(&self, inode: u32, file: Arc<dyn File>) {
        self.lock().insert(inode, OpenFile { file, changes: 1, synced: 0, error: None, restored: Vec::new() });
    }

    pub(super) fn contains(&self, inode: u32) -> bool {
        self.lock().contains_key(&inode)
    }

    pub(super) fn len_of(&self, inode: u32) -> u64 {
        self.lock().get(&inode).map_or(0, |open| open.file.len())
    }

    pub(super) fn remove(&self, inode: u32) -> bool {
        self.lock().remove(&inode).is_some()
    }

    /// Adds a file that a former start has left, and its size to `setup`. [`OpenFiles::take_contents`] has its bytes.
    pub(super) async fn restore(&self, inode: u32, file: Arc<dyn File>, setup: &mut Vec<Setup>) -> io::Result<()> {
        setup.push(Setup::Size { inode, size: file.len() });
        let mut restored = Vec::new();
        for start in (0..file.len()).step_by(PIECE) {
            let parts = filled_parts(&file.read_at(start, PIECE).await?);
            restored.extend(parts.into_iter().map(|(at, part)| (start + at as u64, part)));
        }
        self.insert(inode, file);
        self.lock().entry(inode).and_modify(|open| open.restored = restored);
        Ok(())
    }

    /// The messages that give the loader the restored files. Building them one by one saves a copy of the disk.
    pub(crate) fn take_contents(&self) -> impl Iterator<Item = Setup> + use<> {
        let mut parts = Vec::new();
        for (inode, open) in self.lock().iter_mut() {
            parts.extend(std::mem::take(&mut open.restored).into_iter().map(|part| (*inode, part)));
        }
        parts.into_iter().flat_map(|(inode, (start, part))| {
            (0..part.len()).step_by(MESSAGE_BYTES).map(move |at| {
                let data = part[at..part.len().min(at + MESSAGE_BYTES)].to_vec();
                Setup::Content { inode, position: start + at as u64, data }
            })
        })
    }

    /// `None` if the disk does not keep this file.
    pub(super) fn to_change(&self, inode: u32) -> Option<Arc<dyn File>> {
        let mut all = self.lock();
        let open = all.get_mut(&inode)?;
        open.changes += 1;
        Some(open.file.clone())
    }

    /// Returns fewer bytes if the disk has filled up. After an error, the file has its former length.
    pub(super) async fn write(&self, inode: u32, position: u64, data: Bytes) -> io::Result<u64> {
        let count = data.len() as u64;
        let Some(file) = self.to_change(inode) else { return Ok(count) };
        let before = file.len();
        if before < position {
            file.truncate(position).await?;
        }
        match file.write_at(position, data).await {
            Ok(()) => Ok(count),
            Err(error) if error.kind() == ErrorKind::StorageFull && file.len() > position => Ok(file.len() - position),
            Err(error) => file.truncate(before).await.and(Err(error)),
        }
    }

    /// The disk's cache takes the bytes at once, also while the disk hangs.
    pub(crate) fn write_back(&self, inode: u32, position: u64, data: Vec<u8>) {
        let Some(file) = self.to_change(inode) else { return };
        let grown = (file.len() < position).then(|| file.truncate(position));
        if let Some(error) =
            grown.into_iter().chain([file.write_at(position, data.into())]).find_map(|step| step.now().ok()?.err())
        {
            self.lock().entry(inode).and_modify(|open| open.error = Some(error));
        }
    }

    /// Starts a sync. `None` for a file without changes, for which Linux has nothing to write.
    pub(super) fn sync(&self, inode: u32) -> Option<Work<io::Result<()>>> {
        let mut all = self.lock();
        let open = all.get_mut(&inode).filter(|open| open.synced < open.changes)?;
        let (files, changes, error, sync) = (self.clone(), open.changes, open.error.take(), open.file.sync_data());
        Some(Box::pin(async move {
            sync.await?;
            files.lock().entry(inode).and_modify(|open| open.synced = open.synced.max(changes));
            error.map_or(Ok(()), Err)
        }))
    }
}
