//! The budget of file descriptors.
//!
//! A quarter of the limit is for files. Beyond that, those that were not used for the longest time are closed, and opened again when
//! they are needed. Half is for the connections of clients, a sixteenth for running syncs, and the rest for connections between nodes.

use super::{later, then};
use broker_env::{Completion, DirEntry, Disk, DiskSpace, File, OpenMode, SharedEnv};
use broker_types::lean::{LeanMap, LeanSet};
use bytes::Bytes;
use std::any::Any;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Semaphore;

pub(crate) fn max_connections(limit: u32) -> i64 {
    i64::from(limit / 2).max(1)
}

/// A disk with any number of open files, above one that has a limit.
pub(crate) struct OpenFiles(Arc<Budget>);

struct Budget {
    env: SharedEnv,
    max_open: usize,
    syncs: Semaphore,
    table: Mutex<Table>,
    /// Held while a name changes, and while a file is opened again by its name.
    names: Mutex<()>,
}

#[derive(Default)]
struct Table {
    entries: LeanMap<u64, Entry>,
    by_path: LeanSet<(PathBuf, u64)>,
    open: usize,
    /// Grows with each use. It also numbers the entries.
    clock: u64,
}

#[derive(Default)]
struct Entry {
    /// `None` once the file is deleted or replaced. If it is then closed, reading it fails with `NotFound`.
    path: Option<PathBuf>,
    file: Option<Arc<dyn File>>,
    /// When it was closed.
    len: u64,
    used: u64,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Table {
    fn touch(&mut self, id: u64) -> &mut Entry {
        self.clock += 1;
        let entry = self.entries.entry(id).or_default();
        entry.used = self.clock;
        entry
    }

    /// Follows the renaming or the removal of a file or a folder.
    fn moved(&mut self, from: &Path, to: Option<&Path>) {
        let below = self.by_path.range((from.to_owned(), 0)..).take_while(|(path, _)| path.starts_with(from));
        for key in below.cloned().collect::<Vec<_>>() {
            self.by_path.remove(&key);
            let path: Option<PathBuf> = to.map(|to| to.iter().chain(key.0.iter().skip(from.iter().count())).collect());
            self.by_path.extend(path.clone().map(|path| (path, key.1)));
            self.touch(key.1).path = path;
        }
    }

    /// Takes out the idle files that were not used for the longest time, until `kept` are open.
    fn shrink(&mut self, kept: usize) -> Vec<Arc<dyn File>> {
        let is_idle = |entry: &&mut Entry| entry.file.as_ref().is_some_and(|file| Arc::strong_count(file) == 1);
        let mut idle: Vec<_> = self.entries.values_mut().filter(is_idle).collect();
        idle.sort_by_key(|entry| entry.used);
        idle.truncate(self.open - kept);
        self.open -= idle.len();
        idle.into_iter().filter_map(|entry| entry.file.take().inspect(|file| entry.len = file.len())).collect()
    }
}

impl OpenFiles {
    pub(crate) fn new(env: SharedEnv, limit: u32) -> Self {
        let (max_open, syncs) = (limit as usize / 4, Semaphore::new((limit as usize / 16).max(1)));
        OpenFiles(Arc::new(Budget { env, max_open, syncs, table: Mutex::default(), names: Mutex::default() }))
    }

    /// A disk changes a name at once, even if it answers later.
    fn change_name(&self, from: &Path, to: Option<&Path>, act: &dyn Fn(&dyn Disk) -> Completion<()>) -> Completion<()> {
        let _names = lock(&self.0.names);
        let result = act(self.0.env.disk()).now();
        if !matches!(result, Ok(Err(_))) {
            let mut table = lock(&self.0.table);
            to.into_iter().for_each(|replaced| table.moved(replaced, None));
            table.moved(from, to);
        }
        result.map_or_else(|pending| pending, Completion::ready)
    }
}

impl Disk for OpenFiles {
    fn open(&self, path: &Path, mode: OpenMode) -> Completion<Arc<dyn File>> {
        let mut table = lock(&self.0.table);
        let id = table.clock;
        table.touch(id).path = Some(path.to_owned());
        table.by_path.insert((path.to_owned(), id));
        drop(table);
        let again = if mode == OpenMode::Read { mode } else { OpenMode::Write };
        let handle = Arc::new(Handle { budget: self.0.clone(), id, mode: again });
        then(&*self.0.env, self.0.env.disk().open(path, mode), |file| {
            Completion::ready(file.map(|file| {
                handle.keep(file);
                Arc::new(BudgetedFile(handle)) as Arc<dyn File>
            }))
        })
    }

    fn create_dir_all(&self, path: &Path) -> Completion<()> {
        self.0.env.disk().create_dir_all(path)
    }

    fn list(&self, path: &Path) -> Completion<Vec<DirEntry>> {
        self.0.env.disk().list(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> Completion<()> {
        self.change_name(from, Some(to), &|disk| disk.rename(from, to))
    }

    fn remove_file(&self, path: &Path) -> Completion<()> {
        self.change_name(path, None, &|disk| disk.remove_file(path))
    }

    fn remove_dir_all(&self, path: &Path) -> Completion<()> {
        self.change_name(path, None, &|disk| disk.remove_dir_all(path))
    }

    fn sync_dir(&self, path: &Path) -> Completion<()> {
        let (budget, path) = (self.0.clone(), path.to_owned());
        later(&*self.0.env, async move {
            let _turn = budget.syncs.acquire().await;
            budget.env.disk().sync_dir(&path).await
        })
    }

    fn space(&self, path: &Path) -> Completion<DiskSpace> {
        self.0.env.disk().space(path)
    }
}

/// Owns an entry of the table.
struct Handle {
    budget: Arc<Budget>,
    id: u64,
    mode: OpenMode,
}

impl Handle {
    /// Files are closed outside the lock, because that takes long for a large one that is deleted.
    fn keep(&self, file: Arc<dyn File>) -> Arc<dyn File> {
        let (mut table, most) = (lock(&self.budget.table), self.budget.max_open);
        table.open += usize::from(table.touch(self.id).file.is_none());
        let file = table.touch(self.id).file.get_or_insert(file).clone();
        let _closed = (table.open > most).then(|| table.shrink(most - most / 8));
        drop(table);
        file
    }

    fn file(self: &Arc<Self>) -> Completion<Arc<dyn File>> {
        if let Some(file) = &lock(&self.budget.table).touch(self.id).file {
            return Completion::ready(Ok(file.clone()));
        }
        let names = lock(&self.budget.names);
        let Some(path) = lock(&self.budget.table).touch(self.id).path.clone() else {
            return Completion::ready(Err(io::ErrorKind::NotFound.into()));
        };
        let (opened, handle) = (self.budget.env.disk().open(&path, self.mode), self.clone());
        drop(names);
        then(&*self.budget.env, opened, move |file| Completion::ready(file.map(|file| handle.keep(file))))
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        let mut table = lock(&self.budget.table);
        let Entry { path, file, .. } = table.entries.remove(&self.id).unwrap_or_default();
        table.open -= usize::from(file.is_some());
        path.map(|path| table.by_path.remove(&(path, self.id)));
        drop(table);
    }
}

struct BudgetedFile(Arc<Handle>);

impl BudgetedFile {
    fn with<T: Send + Unpin + 'static>(
        &self,
        act: impl FnOnce(&dyn File) -> Completion<T> + Send + 'static,
    ) -> Completion<T> {
        then(&*self.0.budget.env, self.0.file(), |file| {
            file.map_or_else(|error| Completion::ready(Err(error)), |file| act(&*file))
        })
    }
}

impl File for BudgetedFile {
    fn len(&self) -> u64 {
        let table = lock(&self.0.budget.table);
        let Entry { file, len, .. } = &table.entries[&self.0.id];
        let (file, len) = (file.clone(), *len);
        drop(table);
        file.map_or(len, |file| file.len())
    }

    fn read_at(&self, position: u64, len: usize) -> Completion<Bytes> {
        self.with(move |file| file.read_at(position, len))
    }

    fn append(&self, buffers: Vec<Bytes>) -> Completion<u64> {
        self.with(|file| file.append(buffers))
    }

    fn write_at(&self, position: u64, bytes: Bytes) -> Completion<()> {
        self.with(move |file| file.write_at(position, bytes))
    }

    fn truncate(&self, len: u64) -> Completion<()> {
        self.with(move |file| file.truncate(len))
    }

    fn sync_data(&self) -> Completion<()> {
        let handle = self.0.clone();
        later(&*self.0.budget.env, async move {
            let _turn = handle.budget.syncs.acquire().await;
            match handle.file().await {
                // The node has deleted it, so there is nothing to keep.
                Err(_) if lock(&handle.budget.table).entries[&handle.id].path.is_none() => Ok(()),
                file => file?.sync_data().await,
            }
        })
    }

    fn lend(&self, read: &mut dyn FnMut(&dyn Any) -> io::Result<usize>) -> io::Result<usize> {
        self.0.file().now().unwrap_or_else(|_| Err(io::ErrorKind::Unsupported.into()))?.lend(read)
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}
