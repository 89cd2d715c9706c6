//! The files of the host's disk that have the contents of a guest's files.

use super::Work;
use crate::protocol::Setup;
use broker_env::File;
use broker_types::lean::LeanMap;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A start reads files in pieces of this size, and leaves out the pages of zeros.
const PIECE: usize = 16 << 20;
const ZEROS: [u8; 4096] = [0; 4096];

struct OpenFile {
    file: Arc<dyn File>,
    /// The number of its changes, and how many of them are synced. A former process may have made the first.
    changes: u64,
    synced: u64,
    /// Of a write that no call has waited for.
    error: Option<io::Error>,
}

/// By inode. Clones are the same table.
#[derive(Clone, Default)]
pub(crate) struct OpenFiles(Arc<Mutex<LeanMap<u32, OpenFile>>>);

impl OpenFiles {
    fn lock(&self) -> MutexGuard<'_, LeanMap<u32, OpenFile>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn insert(&self, inode: u32, file: Arc<dyn File>) {
        self.lock().insert(inode, OpenFile { file, changes: 1, synced: 0, error: None });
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

    /// Adds a file that a former start has left, and the messages that give the loader its content.
    pub(super) async fn restore(&self, inode: u32, file: Arc<dyn File>, setup: &mut Vec<Setup>) -> io::Result<()> {
        setup.push(Setup::Size { inode, size: file.len() });
        for start in (0..file.len()).step_by(PIECE) {
            let piece = file.read_at(start, PIECE).await?;
            let pages = (start..).step_by(ZEROS.len()).zip(piece.chunks(ZEROS.len()));
            for (at, page) in pages.filter(|(_, page)| **page != ZEROS[..page.len()]) {
                match setup.last_mut() {
                    Some(Setup::Content { position, data, .. })
                        if *position + data.len() as u64 == at && data.len() < 1 << 20 =>
                    {
                        data.extend_from_slice(page);
                    }
                    _ => setup.push(Setup::Content { inode, position: at, data: page.to_vec() }),
                }
            }
        }
        self.insert(inode, file);
        Ok(())
    }

    /// `None` if the disk does not keep this file.
    pub(super) fn to_change(&self, inode: u32) -> Option<Arc<dyn File>> {
        let mut all = self.lock();
        let open = all.get_mut(&inode)?;
        open.changes += 1;
        Some(open.file.clone())
    }

    /// Returns fewer bytes if the disk has filled up. After an error, the file has its former length.
    pub(super) async fn write(&self, inode: u32, position: u64, data: bytes::Bytes) -> io::Result<u64> {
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
