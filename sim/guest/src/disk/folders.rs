//! Keeps some folders of a guest under their own names, so that others can read them and faults can aim at them.
//!
//! Each folder stands for one file system. As on ext4, any sync in it also makes its earlier changes of names durable.

use super::{OpenFiles, Work, changes};
use crate::paths::{bytes, path_from};
use crate::protocol::{Change, DiskWork, Setup, Wire};
use broker_env::{OpenMode, SharedEnv};
use broker_types::lean::LeanMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const FOLDER: u32 = 0o040_755;
const FILE: u32 = 0o100_644;
/// The bits of a mode that hold the type.
const TYPE: u32 = 0o170_000;

/// The folders whose names have changed since their last sync, each with the number of its last change.
#[derive(Clone, Default)]
struct Unsynced(Arc<Mutex<LeanMap<PathBuf, u64>>>);

impl Unsynced {
    fn lock(&self) -> MutexGuard<'_, LeanMap<PathBuf, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) struct Folders {
    env: SharedEnv,
    roots: Vec<PathBuf>,
    /// The index of the file system of each inode.
    inodes: LeanMap<u32, usize>,
    files: OpenFiles,
    /// The last inode that was created, and its mode. Its first name follows.
    newest: (u32, u32),
    unsynced: Unsynced,
    changes: u64,
}

impl Folders {
    pub(super) async fn open(
        env: &SharedEnv,
        roots: &[PathBuf],
        files: &OpenFiles,
        setup: &mut Vec<Setup>,
    ) -> io::Result<Self> {
        let (disk, mut inodes, unsynced) = (env.disk(), LeanMap::new(), Unsynced::default());
        let (mut records, mut contents, mut inode) = (Vec::new(), Vec::new(), 0);
        for (root, path) in roots.iter().enumerate() {
            disk.create_dir_all(path).await?;
            let mut open = vec![(path.clone(), true)];
            while let Some((path, is_folder)) = open.pop() {
                inode += 1;
                Change::Inode { inode, mode: if is_folder { FOLDER } else { FILE }, target: Vec::new() }
                    .put(&mut records);
                Change::Link { path: bytes(&path), inode }.put(&mut records);
                if is_folder {
                    open.extend(disk.list(&path).await?.into_iter().map(|one| (path.join(one.name), one.is_dir)));
                    // The former process may have changed it.
                    unsynced.lock().insert(path, 0);
                } else {
                    files.restore(inode, disk.open(&path, OpenMode::Write).await?, &mut contents).await?;
                }
                inodes.insert(inode, root);
            }
            disk.sync_dir(path.parent().unwrap_or(path)).await?;
        }
        setup.push(Setup::Journal { records });
        setup.extend(contents);
        Ok(Folders {
            env: env.clone(),
            roots: roots.to_vec(),
            inodes,
            files: files.clone(),
            newest: (0, 0),
            unsynced,
            changes: 0,
        })
    }

    /// The file system that some work is for. `None` if the disk does not keep it.
    pub(super) fn root_for(&self, work: &DiskWork) -> Option<&Path> {
        let root = match work {
            DiskWork::Write { inode, .. } | DiskWork::Resize { inode, .. } | DiskWork::Secure { inode } => {
                *self.inodes.get(inode)?
            }
            DiskWork::Space { path } => self.root_of(&path_from(path.clone()))?,
            DiskWork::Journal { records } => changes(records).find_map(|change| match change {
                Change::Link { path, .. } | Change::Unlink { path } | Change::Move { from: path, .. } => {
                    self.root_of(&path_from(path))
                }
                _ => None,
            })?,
        };
        Some(&self.roots[root])
    }

    pub(super) fn discard(&mut self, inode: u32) {
        self.inodes.remove(&inode);
    }

    fn root_of(&self, path: &Path) -> Option<usize> {
        self.roots.iter().position(|root| path.starts_with(root))
    }

    fn changed(&mut self, path: &Path) {
        self.changes += 1;
        self.unsynced.lock().extend(path.parent().map(|folder| (folder.to_owned(), self.changes)));
    }

    pub(super) async fn change(&mut self, change: Change) -> io::Result<()> {
        let env = self.env.clone();
        match change {
            Change::Inode { inode, .. } if self.inodes.contains_key(&inode) => {}
            Change::Inode { inode, mode, .. } => self.newest = (inode, mode & TYPE),
            Change::Link { path, inode } => {
                let path = path_from(path);
                let Some(root) = self.root_of(&path) else { return Ok(()) };
                match std::mem::take(&mut self.newest) {
                    newest if newest == (inode, FILE & TYPE) => {
                        self.files.insert(inode, env.disk().open(&path, OpenMode::Create).await?);
                    }
                    newest if newest == (inode, FOLDER & TYPE) => env.disk().create_dir_all(&path).await?,
                    // The disk has no links.
                    _ => return Err(ErrorKind::Unsupported.into()),
                }
                self.inodes.insert(inode, root);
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
            Change::Attribute { inode, .. } if self.inodes.contains_key(&inode) => {
                return Err(ErrorKind::Unsupported.into());
            }
            Change::Move { from, to } => self.rename(&path_from(from), &path_from(to)).await?,
            _ => {}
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

    pub(super) fn sync(&self, inode: u32) -> Work<io::Result<()>> {
        let (unsynced, content) = (self.unsynced.clone(), self.files.sync(inode));
        let own = |(path, _): &(PathBuf, u64)| {
            self.inodes.get(&inode).is_some_and(|root| path.starts_with(&self.roots[*root]))
        };
        let folders = unsynced.lock().clone().into_iter().filter(own);
        let folders: Vec<_> = folders.map(|(path, change)| (self.env.disk().sync_dir(&path), path, change)).collect();
        Box::pin(async move {
            for (sync, path, change) in folders {
                // A folder that has been removed since needs no sync.
                sync.await.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })?;
                unsynced.lock().retain(|other, last| *other != path || *last != change);
            }
            match content {
                Some(sync) => sync.await,
                None => Ok(()),
            }
        })
    }
}
