//! Notices that one log directory hangs or cannot read, whatever the others do.

use super::stall::Operations;
use super::{later, then};
use crate::storage::StorageError;
use broker_env::{Completion, DirEntry, Disk, DiskSpace, File, OpenMode, SharedEnv};
use bytes::Bytes;
use std::any::Any;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// EIO. Other errors of a read can be those of a socket, or of a file that was deleted.
const DEVICE_FAILED: i32 = 5;

pub(crate) struct WatchedDisk {
    env: SharedEnv,
    directories: Vec<Arc<Directory>>,
}

struct Directory {
    env: SharedEnv,
    root: PathBuf,
    /// By [`Kind`]. The page cache can answer one kind while the device hangs.
    operations: [Operations; 3],
    failed_reads: mpsc::Sender<StorageError>,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Read,
    Change,
    Sync,
}

impl WatchedDisk {
    /// Also returns the errors of reads. Their callers only pass them on to clients.
    pub(crate) fn new(env: &SharedEnv, roots: Vec<PathBuf>) -> (Arc<Self>, mpsc::Receiver<StorageError>) {
        let (failed_reads, errors) = mpsc::channel(64);
        let directory = |root| {
            Arc::new(Directory {
                env: env.clone(),
                root,
                operations: Default::default(),
                failed_reads: failed_reads.clone(),
            })
        };
        (Arc::new(WatchedDisk { env: env.clone(), directories: roots.into_iter().map(directory).collect() }), errors)
    }

    /// The directories that have not answered for `limit`.
    pub(crate) fn stalled(&self, limit: Duration) -> impl Iterator<Item = &Path> {
        let now = self.env.mono();
        let stalled =
            self.directories.iter().filter(move |one| one.operations.iter().any(|kind| kind.have_stalled(now, limit)));
        stalled.map(|one| &*one.root)
    }

    fn holding(&self, path: &Path) -> Option<&Arc<Directory>> {
        self.directories.iter().find(|one| path.starts_with(&one.root))
    }

    fn watch<T: Send + Unpin + 'static>(
        &self,
        path: &Path,
        kind: Kind,
        act: &dyn Fn(&dyn Disk) -> Completion<T>,
    ) -> Completion<T> {
        match self.holding(path) {
            Some(directory) => directory.watch(kind, || act(self.env.disk())),
            None => act(self.env.disk()),
        }
    }
}

impl Directory {
    fn watch<T: Send + Unpin + 'static>(
        self: &Arc<Self>,
        kind: Kind,
        act: impl FnOnce() -> Completion<T>,
    ) -> Completion<T> {
        // First, because a real disk blocks the calling thread.
        self.operations[kind as usize].begin(&*self.env);
        self.follow(kind, act())
    }

    fn follow<T: Send + Unpin + 'static>(self: &Arc<Self>, kind: Kind, operation: Completion<T>) -> Completion<T> {
        match operation.now() {
            Ok(result) => Completion::ready(self.ended(kind, result)),
            Err(pending) => {
                let directory = self.clone();
                later(&*self.env, async move { directory.ended(kind, pending.await) })
            }
        }
    }

    fn ended<T>(&self, kind: Kind, result: io::Result<T>) -> io::Result<T> {
        self.operations[kind as usize].end(&*self.env);
        if kind == Kind::Read && result.as_ref().is_err_and(|error| error.raw_os_error() == Some(DEVICE_FAILED)) {
            let source = io::Error::from_raw_os_error(DEVICE_FAILED);
            let _ = self.failed_reads.try_send(StorageError::Io { doing: "read", path: self.root.clone(), source });
        }
        result
    }
}

impl Disk for WatchedDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> Completion<Arc<dyn File>> {
        let opened = self.watch(path, Kind::Change, &|disk| disk.open(path, mode));
        let Some(directory) = self.holding(path).cloned() else { return opened };
        then(&*self.env, opened, |file| {
            Completion::ready(file.map(|file| Arc::new(WatchedFile { file, directory }) as Arc<dyn File>))
        })
    }

    fn create_dir_all(&self, path: &Path) -> Completion<()> {
        self.watch(path, Kind::Change, &|disk| disk.create_dir_all(path))
    }

    fn list(&self, path: &Path) -> Completion<Vec<DirEntry>> {
        self.watch(path, Kind::Read, &|disk| disk.list(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> Completion<()> {
        self.watch(from, Kind::Change, &|disk| disk.rename(from, to))
    }

    fn remove_file(&self, path: &Path) -> Completion<()> {
        self.watch(path, Kind::Change, &|disk| disk.remove_file(path))
    }

    /// Not watched, because it takes long for a large partition.
    fn remove_dir_all(&self, path: &Path) -> Completion<()> {
        self.env.disk().remove_dir_all(path)
    }

    fn sync_dir(&self, path: &Path) -> Completion<()> {
        self.watch(path, Kind::Sync, &|disk| disk.sync_dir(path))
    }

    fn space(&self, path: &Path) -> Completion<DiskSpace> {
        self.env.disk().space(path)
    }
}

struct WatchedFile {
    file: Arc<dyn File>,
    directory: Arc<Directory>,
}

impl File for WatchedFile {
    fn len(&self) -> u64 {
        self.file.len()
    }

    fn read_at(&self, position: u64, len: usize) -> Completion<Bytes> {
        self.directory.watch(Kind::Read, || self.file.read_at(position, len))
    }

    fn append(&self, buffers: Vec<Bytes>) -> Completion<u64> {
        self.directory.watch(Kind::Change, || self.file.append(buffers))
    }

    fn write_at(&self, position: u64, bytes: Bytes) -> Completion<()> {
        self.directory.watch(Kind::Change, || self.file.write_at(position, bytes))
    }

    fn truncate(&self, len: u64) -> Completion<()> {
        self.directory.watch(Kind::Change, || self.file.truncate(len))
    }

    fn sync_data(&self) -> Completion<()> {
        self.directory.watch(Kind::Sync, || self.file.sync_data())
    }

    fn lend(&self, read: &mut dyn FnMut(&dyn Any) -> io::Result<usize>) -> io::Result<usize> {
        self.directory.operations[Kind::Read as usize].begin(&*self.directory.env);
        self.directory.ended(Kind::Read, self.file.lend(read))
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}
