//! Keeps some folders of a guest under their own names, so that others can read them and faults can aim at them.
//!
//! Each folder stands for one file system. As on ext4, any sync in it also makes its earlier changes of names durable.

use super::{Done, Work, restored, write};
use crate::machine::{bytes, path_from};
use crate::protocol::{Change, DiskWork, Setup, Wire};
use broker_env::{File, OpenMode, SharedEnv};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use xxhash_rust::xxh3::xxh3_64_with_seed;

const FOLDER: u32 = 0o040_755;
const FILE: u32 = 0o100_644;
/// The bits of a mode that hold the type.
const TYPE: u32 = 0o170_000;

/// The folders whose names have changed since their last sync, each with the number of its last change.
#[derive(Clone, Default)]
struct Unsynced(Arc<Mutex<BTreeMap<PathBuf, u64>>>);

impl Unsynced {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<PathBuf, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Inode {
    /// The index of its file system.
    root: usize,
    /// `None` for a folder.
    file: Option<Arc<dyn File>>,
    /// The number of its changes, and how many of them are synced. A former process may have made the first.
    changes: u64,
    synced: Arc<AtomicU64>,
    /// A hash of its last change, if that was a write that succeeded.
    last_write: Option<u64>,
}

impl Inode {
    fn new(root: usize, file: Option<Arc<dyn File>>) -> Self {
        Inode { root, file, changes: 1, synced: Arc::default(), last_write: None }
    }

    fn change(&mut self) -> Option<Arc<dyn File>> {
        (self.changes, self.last_write) = (self.changes + 1, None);
        self.file.clone()
    }
}

pub(super) struct Folders {
    env: SharedEnv,
    roots: Vec<PathBuf>,
    inodes: BTreeMap<u32, Inode>,
    /// The last inode that was created, and its mode. Its first name follows.
    newest: (u32, u32),
    unsynced: Unsynced,
    changes: u64,
}

impl Folders {
    pub(super) async fn open(env: &SharedEnv, roots: &[PathBuf], setup: &mut Vec<Setup>) -> io::Result<Self> {
        let (disk, mut inodes, unsynced) = (env.disk(), BTreeMap::new(), Unsynced::default());
        let (mut records, mut contents, mut inode) = (Vec::new(), Vec::new(), 0);
        for (root, path) in roots.iter().enumerate() {
            disk.create_dir_all(path).await?;
            let mut open = vec![(path.clone(), true)];
            while let Some((path, is_folder)) = open.pop() {
                inode += 1;
                Change::Inode { inode, mode: if is_folder { FOLDER } else { FILE }, target: Vec::new() }
                    .put(&mut records);
                Change::Link { path: bytes(&path), inode }.put(&mut records);
                let file = if is_folder {
                    open.extend(disk.list(&path).await?.into_iter().map(|one| (path.join(one.name), one.is_dir)));
                    // The former process may have changed it.
                    unsynced.lock().insert(path, 0);
                    None
                } else {
                    let file = disk.open(&path, OpenMode::Write).await?;
                    contents.push(restored(inode, &file).await?);
                    Some(file)
                };
                inodes.insert(inode, Inode::new(root, file));
            }
            disk.sync_dir(path.parent().unwrap_or(path)).await?;
        }
        setup.push(Setup::Journal { records });
        setup.extend(contents);
        Ok(Folders { env: env.clone(), roots: roots.to_vec(), inodes, newest: (0, 0), unsynced, changes: 0 })
    }

    pub(super) async fn execute(&mut self, work: DiskWork) -> Done {
        match work {
            DiskWork::Journal { records } => {
                let mut rest = &records[..];
                while let Some(change) = Change::take(&mut rest) {
                    self.change(change).await?;
                }
            }
            DiskWork::Write { inode, position, data } => {
                // Each `msync` sends the whole mapping, also if no page is dirty.
                let hash = Some(xxh3_64_with_seed(&data, position));
                if let Some(inode) = self.inodes.get_mut(&inode).filter(|inode| inode.last_write != hash)
                    && let Some(file) = inode.change()
                {
                    write(&file, position, data).await?;
                    inode.last_write = hash;
                }
            }
            DiskWork::Resize { inode, size } => {
                if let Some(file) = self.inodes.get_mut(&inode).and_then(Inode::change) {
                    // A hole needs no space. The next write makes the file long enough.
                    let is_full = |error: &io::Error| error.kind() == ErrorKind::StorageFull;
                    file.truncate(size).await.or_else(|error| if is_full(&error) { Ok(()) } else { Err(error) })?;
                }
            }
            DiskWork::Discard { inode } => drop(self.inodes.remove(&inode)),
            DiskWork::Sync { inode } => return Ok(self.inodes.get(&inode).map(|inode| self.sync(inode))),
            DiskWork::Confirm { .. } => {}
        }
        Ok(None)
    }

    fn root_of(&self, path: &Path) -> Option<usize> {
        self.roots.iter().position(|root| path.starts_with(root))
    }

    fn changed(&mut self, path: &Path) {
        self.changes += 1;
        self.unsynced.lock().extend(path.parent().map(|folder| (folder.to_owned(), self.changes)));
    }

    async fn change(&mut self, change: Change) -> io::Result<()> {
        let env = self.env.clone();
        match change {
            Change::Inode { inode, .. } if self.inodes.contains_key(&inode) => {}
            Change::Inode { inode, mode, .. } => self.newest = (inode, mode & TYPE),
            Change::Link { path, inode } => {
                let path = path_from(path);
                let Some(root) = self.root_of(&path) else { return Ok(()) };
                let file = match std::mem::take(&mut self.newest) {
                    newest if newest == (inode, FILE & TYPE) => Some(env.disk().open(&path, OpenMode::Create).await?),
                    newest if newest == (inode, FOLDER & TYPE) => {
                        env.disk().create_dir_all(&path).await.map(|()| None)?
                    }
                    // The disk has no links.
                    _ => return Err(ErrorKind::Unsupported.into()),
                };
                self.inodes.insert(inode, Inode::new(root, file));
                self.changed(&path);
            }
            Change::Unlink { path } => {
                let path = path_from(path);
                if self.root_of(&path).is_some() {
                    match env.disk().remove_file(&path).await {
                        Err(error) if error.kind() == ErrorKind::IsADirectory => {
                            env.disk().remove_dir_all(&path).await?;
                        }
                        result => result?,
                    }
                    self.changed(&path);
                }
            }
            Change::Move { from, to } => self.rename(&path_from(from), &path_from(to)).await?,
        }
        Ok(())
    }

    async fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        match (self.root_of(from), self.root_of(to)) {
            (None, None) => return Ok(()),
            (old, new) if old != new => return Err(ErrorKind::CrossesDevices.into()),
            _ => self.env.disk().rename(from, to).await?,
        }
        let mut unsynced = self.unsynced.lock();
        let moved =
            unsynced.iter().filter_map(|(path, change)| Some((to.join(path.strip_prefix(from).ok()?), *change)));
        let moved: Vec<_> = moved.collect();
        unsynced.extend(moved);
        drop(unsynced);
        self.changed(from);
        self.changed(to);
        Ok(())
    }

    fn sync(&self, inode: &Inode) -> Work<io::Result<()>> {
        let (unsynced, changes, synced) = (self.unsynced.clone(), inode.changes, inode.synced.clone());
        // Linux has nothing to write for a file without changes.
        let content = inode.file.as_ref().filter(|_| synced.load(Relaxed) < changes).map(|file| file.sync_data());
        let own = |(path, _): &(PathBuf, u64)| path.starts_with(&self.roots[inode.root]);
        let folders = unsynced.lock().clone().into_iter().filter(own);
        let folders: Vec<_> = folders.map(|(path, change)| (self.env.disk().sync_dir(&path), path, change)).collect();
        Box::pin(async move {
            for (sync, path, change) in folders {
                // A folder that has been removed since needs no sync.
                sync.await.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })?;
                unsynced.lock().retain(|other, last| *other != path || *last != change);
            }
            match content {
                Some(sync) => sync.await.map(|()| _ = synced.fetch_max(changes, Relaxed)),
                None => Ok(()),
            }
        })
    }
}
