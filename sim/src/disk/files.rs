//! The disk interface of a process: implements [`Disk`] and [`File`].

use super::faults::Operation;
use super::tree::{Inode, InodeId, Tree};
use super::{DiskFault, DiskPoint, HostDisk, State, io_error};
use crate::alarm::lock;
use crate::process::Life;
use crate::seed::below;
use broker_env::{Completion, DirEntry, Disk, DiskSpace, File, OpenMode};
use bytes::Bytes;
use std::any::Any;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::{Arc, MutexGuard};

/// Linux's EMFILE.
const TOO_MANY_OPEN_FILES: i32 = 24;

/// The disk interface of one process.
pub(crate) struct SimDisk {
    pub(crate) disk: Arc<HostDisk>,
    pub(crate) life: Arc<Life>,
}

/// The error for operations of a process that has ended.
fn dead() -> io::Error {
    ErrorKind::BrokenPipe.into()
}

impl SimDisk {
    /// Runs an operation on the file system. It completes immediately unless a fault delays it.
    fn act<T: Send + 'static>(&self, path: &Path, act: impl FnOnce(&mut State) -> io::Result<T>) -> Completion<T> {
        if !self.life.is_alive() {
            return Completion::ready(Err(dead()));
        }
        let mut state = lock(&self.disk.state);
        let outcome = act(&mut state);
        self.disk.answer(&mut state, Operation::Change, path, outcome)
    }

    /// Removes a file or directory if `check` accepts it.
    fn remove(&self, path: &Path, check: impl FnOnce(&mut Tree, InodeId) -> io::Result<()>) -> Completion<()> {
        self.act(path, |state| {
            let inode = state.tree.find(path)?;
            check(&mut state.tree, inode)?;
            let entry = state.tree.parent_and_name(path)?;
            let due = self.disk.due(state);
            state.tree.remove(entry, due)?;
            state.is_held = state.reach(DiskPoint::Removal, path);
            state.announce(path);
            state.tree.collect(self.disk.alarm.now(), false);
            Ok(())
        })
    }

    fn open_in(&self, state: &mut State, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        if state.open_files >= state.max_open_files {
            return Err(io::Error::from_raw_os_error(TOO_MANY_OPEN_FILES));
        }
        let found = state.tree.find(path);
        let inode = match (found, mode) {
            (Ok(_), OpenMode::CreateNew) => return Err(ErrorKind::AlreadyExists.into()),
            (Ok(inode), _) => inode,
            (Err(error), OpenMode::Read | OpenMode::Write) => return Err(error),
            (Err(_), OpenMode::Create | OpenMode::CreateNew) => {
                let entry = state.tree.parent_and_name(path)?;
                if let Some(id) = state.faults.full(path) {
                    self.disk.count(id, "operations-failed", 1);
                    return Err(self.disk.no_space(state, path));
                }
                let due = self.disk.due(state);
                state.announce(path);
                state.tree.create_file(entry, due)?
            }
        };
        state.tree.file(inode)?.handles += 1;
        state.open_files += 1;
        let writable = mode != OpenMode::Read;
        let generation = state.generation;
        Ok(Arc::new(SimFile {
            disk: Arc::clone(&self.disk),
            life: Arc::clone(&self.life),
            inode,
            path: path.into(),
            writable,
            generation,
        }))
    }
}

impl Disk for SimDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> Completion<Arc<dyn File>> {
        self.act(path, |state| self.open_in(state, path, mode))
    }

    fn create_dir_all(&self, path: &Path) -> Completion<()> {
        self.act(path, |state| {
            let due = self.disk.due(state);
            state.tree.create_dir_all(path, due)
        })
    }

    fn list(&self, path: &Path) -> Completion<Vec<DirEntry>> {
        self.act(path, |state| {
            let inode = state.tree.find(path)?;
            let entries = state.tree.dir(inode)?.entries.clone();
            let entry = |(name, inode)| match state.tree.inodes.get(&inode) {
                Some(Inode::File(file)) => DirEntry { name, is_dir: false, len: file.data.cache.len() },
                _ => DirEntry { name, is_dir: true, len: 0 },
            };
            Ok(entries.into_iter().map(entry).collect())
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> Completion<()> {
        self.act(from, |state| {
            state.announce(from);
            state.announce(to);
            let (old, new) = (state.tree.parent_and_name(from)?, state.tree.parent_and_name(to)?);
            let due = self.disk.due(state);
            state.tree.rename(old, new, due)?;
            state.is_held = state.reach(DiskPoint::Rename, to);
            state.tree.collect(self.disk.alarm.now(), false);
            Ok(())
        })
    }

    fn remove_file(&self, path: &Path) -> Completion<()> {
        self.remove(path, |tree, inode| tree.file(inode).map(drop))
    }

    fn remove_dir_all(&self, path: &Path) -> Completion<()> {
        self.remove(path, |tree, inode| tree.dir(inode).map(drop))
    }

    fn sync_dir(&self, path: &Path) -> Completion<()> {
        if !self.life.is_alive() {
            return Completion::ready(Err(dead()));
        }
        let mut state = lock(&self.disk.state);
        let (inode, end) =
            match state.tree.find(path).and_then(|inode| Ok((inode, state.tree.dir(inode)?.next_change()))) {
                Ok(found) => found,
                Err(error) => return self.disk.answer(&mut state, Operation::Sync, path, Err(error)),
            };
        let (generation, disk) = (state.generation, Arc::clone(&self.disk));
        state.reach(DiskPoint::Sync, path);
        let delay = self.disk.sync_time(&mut state, path, 0);
        let (completer, completion) = Completion::pending();
        self.disk.after(&mut state, Operation::Sync, path.into(), delay, move || {
            let mut state = lock(&disk.state);
            if state.generation == generation
                && let Ok(dir) = state.tree.dir(inode)
            {
                dir.synced(end);
            }
            drop(state);
            completer.complete(Ok(()));
        });
        completion
    }

    fn space(&self, path: &Path) -> Completion<DiskSpace> {
        self.act(path, |state| Ok(DiskSpace { total: self.disk.config.capacity, free: self.disk.free(state, path) }))
    }
}

struct SimFile {
    disk: Arc<HostDisk>,
    life: Arc<Life>,
    inode: InodeId,
    /// Its name when it was opened, for faults of one directory.
    path: Arc<Path>,
    writable: bool,
    /// The disk's generation when the file was opened. Open files become invalid after a power loss.
    generation: u64,
}

impl SimFile {
    fn state(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = lock(&self.disk.state);
        if !self.life.is_alive() || state.generation != self.generation {
            return Err(dead());
        }
        Ok(state)
    }

    fn act<T: Send + 'static>(
        &self,
        operation: Operation,
        act: impl FnOnce(&mut State) -> io::Result<T>,
    ) -> Completion<T> {
        match self.state() {
            Ok(mut state) => {
                let outcome = act(&mut state);
                if operation == Operation::Change {
                    state.announce_file(&self.path, self.inode);
                }
                self.disk.answer(&mut state, operation, &self.path, outcome)
            }
            Err(error) => Completion::ready(Err(error)),
        }
    }

    /// Writes as much of the buffers as possible, by default at the end, and returns their position. Returns an error if that is
    /// not everything.
    fn put(&self, state: &mut State, position: Option<u64>, buffers: Vec<Bytes>) -> io::Result<u64> {
        if !self.writable {
            return Err(ErrorKind::PermissionDenied.into());
        }
        let len = state.tree.file(self.inode)?.data.cache.len();
        let mut position = position.unwrap_or(len);
        if position > len {
            return Err(ErrorKind::InvalidInput.into());
        }
        let total: u64 = buffers.iter().map(|buffer| buffer.len() as u64).sum();
        let grows = (position + total).saturating_sub(len);
        let mut takes = total;
        let mut outcome = Ok(position);
        if self.disk.fails(state, &self.path, "operations-failed", |fault| match fault {
            DiskFault::WriteError { ppm } => Some(*ppm),
            _ => None,
        }) {
            takes = below(&mut state.rng, total + 1);
            // Linux fails between pages, and programs rely on that when they overwrite a small file.
            if position + takes < len {
                takes = takes.saturating_sub((position + takes) % super::crash::PAGE);
            }
            outcome = Err(io_error());
        } else if grows > self.disk.free(state, &self.path) {
            takes = total - grows + self.disk.free(state, &self.path);
            outcome = Err(self.disk.no_space(state, &self.path));
            state.has_filled_up |= state.faults.full(&self.path).is_none();
            if let Some(id) = state.faults.full(&self.path) {
                self.disk.count(id, "operations-failed", 1);
            }
        }
        let now = self.disk.alarm.now();
        state.tree.change_file(self.inode, |data| {
            for mut buffer in buffers {
                buffer.truncate(usize::try_from(takes).unwrap_or(usize::MAX));
                let step = buffer.len() as u64;
                self.disk.trace.absorb(now, &buffer);
                data.write(position, buffer, now + self.disk.config.write_back.draw(&mut state.rng));
                takes -= step;
                position += step;
            }
            data.settle_due(now);
        })?;
        state.is_held = outcome.is_err() && state.reach(DiskPoint::FailedWrite, &self.path);
        outcome
    }
}

impl File for SimFile {
    fn len(&self) -> u64 {
        self.state().map_or(0, |mut state| state.tree.file(self.inode).map_or(0, |file| file.data.cache.len()))
    }

    fn read_at(&self, position: u64, len: usize) -> Completion<Bytes> {
        self.act(Operation::Read, |state| {
            if self.disk.fails(state, &self.path, "operations-failed", |fault| match fault {
                DiskFault::ReadError { ppm } => Some(*ppm),
                _ => None,
            }) {
                return Err(io_error());
            }
            Ok(state.tree.file(self.inode)?.data.cache.read(position, len))
        })
    }

    fn append(&self, buffers: Vec<Bytes>) -> Completion<u64> {
        self.act(Operation::Change, |state| self.put(state, None, buffers))
    }

    fn write_at(&self, position: u64, bytes: Bytes) -> Completion<()> {
        self.act(Operation::Change, |state| self.put(state, Some(position), vec![bytes]).map(drop))
    }

    fn truncate(&self, len: u64) -> Completion<()> {
        self.act(Operation::Change, |state| {
            if !self.writable {
                return Err(ErrorKind::PermissionDenied.into());
            }
            let before = state.tree.file(self.inode)?.data.cache.len();
            let grows = len.saturating_sub(before);
            if grows > self.disk.free(state, &self.path) {
                return Err(self.disk.no_space(state, &self.path));
            }
            let due = self.disk.due(state);
            state.tree.change_file(self.inode, |data| data.set_len(len, due))
        })
    }

    fn sync_data(&self) -> Completion<()> {
        let mut state = match self.state() {
            Ok(state) => state,
            Err(error) => return Completion::ready(Err(error)),
        };
        let (end, dirty) = match state.tree.file(self.inode) {
            Ok(file) => (file.data.next_write(), file.data.dirty_bytes()),
            Err(error) => return Completion::ready(Err(error)),
        };
        let fault = state.faults.find(&self.path, |fault| match fault {
            DiskFault::SyncError { ppm } => Some(*ppm),
            _ => None,
        });
        let fails = self.disk.fails(&mut state, &self.path, "operations-failed", |fault| match fault {
            DiskFault::SyncError { ppm } => Some(*ppm),
            _ => None,
        });
        state.reach(DiskPoint::Sync, &self.path);
        let delay = self.disk.sync_time(&mut state, &self.path, dirty);
        let (generation, disk, inode, path) = (self.generation, Arc::clone(&self.disk), self.inode, self.path.clone());
        let (completer, completion) = Completion::pending();
        self.disk.after(&mut state, Operation::Sync, self.path.clone(), delay, move || {
            let mut state = lock(&disk.state);
            let void = state.generation != generation;
            if let (false, Ok(file)) = (void, state.tree.file(inode)) {
                if fails {
                    let lost = file.data.sync_failed(end);
                    if let Some((id, _)) = fault {
                        disk.count(id, "bytes-lost", lost);
                    }
                } else {
                    file.data.synced(end);
                    state.announce_file(&path, inode);
                }
            }
            drop(state);
            completer.complete(match (void, fails) {
                (true, _) => Err(dead()),
                (false, true) => Err(io_error()),
                (false, false) => Ok(()),
            });
        });
        completion
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

impl Drop for SimFile {
    fn drop(&mut self) {
        let mut state = lock(&self.disk.state);
        state.open_files -= 1;
        if state.generation == self.generation
            && let Ok(file) = state.tree.file(self.inode)
        {
            file.handles = file.handles.saturating_sub(1);
        }
    }
}
