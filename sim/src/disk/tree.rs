//! The directories and files of a disk.

use super::crash::{Losses, content_after_power_loss, draw_prefix};
use super::page_cache::{FileData, What};
use crate::time::SimTime;
use broker_types::lean::LeanMap;
use rand_chacha::ChaCha8Rng;
use std::borrow::Cow;
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::path::{Component, Path};

pub(crate) type InodeId = u64;
pub(crate) const ROOT: InodeId = 0;

/// An atomic change of a directory. A rename within a directory is a single change.
struct DirChange {
    due: SimTime,
    names: Vec<(String, Option<InodeId>)>,
}

pub(crate) struct Dir {
    /// What processes see.
    pub(crate) entries: LeanMap<String, InodeId>,
    durable: LeanMap<String, InodeId>,
    /// Changes that are not durable yet, oldest first. As with a journal, a prefix of them survives a power loss.
    pending: VecDeque<DirChange>,
    /// The number of changes so far.
    changes: u64,
}

impl Dir {
    fn new() -> Self {
        Dir { entries: LeanMap::new(), durable: LeanMap::new(), pending: VecDeque::new(), changes: 0 }
    }

    fn change(&mut self, due: SimTime, names: Vec<(String, Option<InodeId>)>) {
        apply(&mut self.entries, &names);
        self.pending.push_back(DirChange { due, names });
        self.changes += 1;
    }

    /// The number of the next change. A sync covers all changes with lower numbers.
    pub(crate) fn next_change(&self) -> u64 {
        self.changes
    }

    fn settle(&mut self, count: usize) {
        for change in self.pending.drain(..count) {
            apply(&mut self.durable, &change.names);
        }
    }

    pub(crate) fn synced(&mut self, end: u64) {
        let first = self.changes - self.pending.len() as u64;
        self.settle(end.saturating_sub(first) as usize);
    }

    fn settle_due(&mut self, now: SimTime) {
        let due = self.pending.iter().rposition(|change| change.due <= now).map_or(0, |index| index + 1);
        self.settle(due);
    }

    fn power_loss(&mut self, now: SimTime, rng: &mut ChaCha8Rng, losses: &mut Losses) {
        self.settle_due(now);
        let kept = draw_prefix(rng, 0, self.pending.len());
        losses.names += (self.pending.len() - kept) as u64;
        self.settle(kept);
        self.pending.clear();
        self.changes = 0;
        self.entries = self.durable.clone();
    }
}

fn apply(entries: &mut LeanMap<String, InodeId>, names: &[(String, Option<InodeId>)]) {
    for (name, to) in names {
        match to {
            Some(inode) => entries.insert(name.clone(), *inode),
            None => entries.remove(name),
        };
    }
}

/// Boxed, so that a search among the inodes touches little memory.
pub(crate) enum Inode {
    Dir(Box<Dir>),
    File(Box<FileNode>),
}

pub(crate) struct FileNode {
    pub(crate) data: FileData,
    /// The number of open handles, from any incarnation.
    pub(crate) handles: u32,
    /// A removed file does not count as used space, even while it is open.
    has_name: bool,
}

/// The file system of a host.
pub(crate) struct Tree {
    pub(crate) inodes: LeanMap<InodeId, Inode>,
    next: InodeId,
    /// The number of names that were removed or replaced since the last call of `collect`.
    removed: usize,
    /// The total size of all files that have a name.
    pub(crate) used: u64,
}

/// The parent directory and the name of a path.
pub(crate) type ParentAndName = (InodeId, String);

fn names(path: &Path) -> Vec<Cow<'_, str>> {
    let mut names = Vec::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => names.push(name.to_string_lossy()),
            Component::ParentDir => drop(names.pop()),
            Component::RootDir | Component::CurDir | Component::Prefix(_) => {}
        }
    }
    names
}

impl Tree {
    pub(crate) fn new() -> Self {
        Tree { inodes: LeanMap::from([(ROOT, Inode::Dir(Dir::new().into()))]), next: 1, removed: 0, used: 0 }
    }

    pub(crate) fn dir(&mut self, inode: InodeId) -> io::Result<&mut Dir> {
        match self.inodes.get_mut(&inode) {
            Some(Inode::Dir(dir)) => Ok(dir),
            Some(Inode::File(_)) => Err(ErrorKind::NotADirectory.into()),
            None => Err(ErrorKind::NotFound.into()),
        }
    }

    pub(crate) fn file(&mut self, inode: InodeId) -> io::Result<&mut FileNode> {
        match self.inodes.get_mut(&inode) {
            Some(Inode::File(file)) => Ok(file),
            Some(Inode::Dir(_)) => Err(ErrorKind::IsADirectory.into()),
            None => Err(ErrorKind::NotFound.into()),
        }
    }

    fn walk(&mut self, names: &[Cow<'_, str>]) -> io::Result<InodeId> {
        let mut at = ROOT;
        for name in names {
            at = *self.dir(at)?.entries.get(&**name).ok_or(ErrorKind::NotFound)?;
        }
        Ok(at)
    }

    pub(crate) fn find(&mut self, path: &Path) -> io::Result<InodeId> {
        self.walk(&names(path))
    }

    /// Splits a path into its parent directory, which must exist, and its last name.
    pub(crate) fn parent_and_name(&mut self, path: &Path) -> io::Result<ParentAndName> {
        let mut names = names(path);
        let last = names.pop().ok_or(ErrorKind::InvalidInput)?;
        let parent = self.walk(&names)?;
        self.dir(parent)?;
        Ok((parent, last.into_owned()))
    }

    fn add(&mut self, (parent, name): ParentAndName, inode: Inode, due: SimTime) -> io::Result<InodeId> {
        let id = self.next;
        self.dir(parent)?.change(due, vec![(name, Some(id))]);
        self.next += 1;
        self.inodes.insert(id, inode);
        Ok(id)
    }

    pub(crate) fn create_file(&mut self, entry: ParentAndName, due: SimTime) -> io::Result<InodeId> {
        self.add(entry, Inode::File(FileNode { data: FileData::empty(), handles: 0, has_name: true }.into()), due)
    }

    pub(crate) fn create_dir_all(&mut self, path: &Path, due: SimTime) -> io::Result<()> {
        let mut at = ROOT;
        for name in names(path) {
            at = match self.dir(at)?.entries.get(&*name) {
                Some(inode) => *inode,
                None => self.add((at, name.into_owned()), Inode::Dir(Dir::new().into()), due)?,
            };
            self.dir(at)?;
        }
        Ok(())
    }

    pub(crate) fn rename(&mut self, from: ParentAndName, to: ParentAndName, due: SimTime) -> io::Result<()> {
        let moved = *self.dir(from.0)?.entries.get(&from.1).ok_or(ErrorKind::NotFound)?;
        if from == to {
            return Ok(());
        }
        let replaced = self.dir(to.0)?.entries.get(&to.1).copied();
        if let Some(replaced) = replaced {
            let moves_dir = self.dir(moved).is_ok();
            match &self.inodes[&replaced] {
                Inode::Dir(dir) if !moves_dir || !dir.entries.is_empty() => {
                    return Err(if moves_dir { ErrorKind::DirectoryNotEmpty } else { ErrorKind::IsADirectory }.into());
                }
                Inode::File(_) if moves_dir => return Err(ErrorKind::NotADirectory.into()),
                _ => {}
            }
            self.unlink(replaced);
        }
        if from.0 == to.0 {
            self.dir(from.0)?.change(due, vec![(from.1, None), (to.1, Some(moved))]);
            return Ok(());
        }
        // A journal would commit the changes of both directories atomically. We make both durable immediately, together
        // with all earlier changes.
        self.dir(to.0)?.change(due, vec![(to.1, Some(moved))]);
        self.dir(from.0)?.change(due, vec![(from.1, None)]);
        for dir in [from.0, to.0] {
            let dir = self.dir(dir)?;
            dir.synced(dir.next_change());
        }
        Ok(())
    }

    pub(crate) fn remove(&mut self, (parent, name): ParentAndName, due: SimTime) -> io::Result<()> {
        let dir = self.dir(parent)?;
        let inode = *dir.entries.get(&name).ok_or(ErrorKind::NotFound)?;
        dir.change(due, vec![(name, None)]);
        self.unlink(inode);
        Ok(())
    }

    /// Removes a directory with its content, for good.
    pub(crate) fn destroy(&mut self, path: &Path, now: SimTime) -> io::Result<()> {
        let (parent, name) = self.parent_and_name(path)?;
        self.remove((parent, name), now)?;
        let dir = self.dir(parent)?;
        dir.synced(dir.next_change());
        Ok(())
    }

    /// All files with their paths, as processes see them.
    pub(crate) fn files(&self) -> Vec<(String, InodeId)> {
        let mut found = Vec::new();
        let mut open = vec![(String::new(), ROOT)];
        while let Some((path, inode)) = open.pop() {
            match self.inodes.get(&inode) {
                Some(Inode::Dir(dir)) => {
                    open.extend(dir.entries.iter().rev().map(|(name, id)| (format!("{path}/{name}"), *id)));
                }
                Some(Inode::File(_)) => found.push((path, inode)),
                None => {}
            }
        }
        found
    }

    /// Counts a file as lost if it has no durable name. What the kernel has written back by itself may count as unsynced.
    pub(crate) fn unsynced_files(&self, folder: InodeId) -> Vec<(String, u64)> {
        let Some(Inode::Dir(dir)) = self.inodes.get(&folder) else { return Vec::new() };
        let unsynced = dir.entries.iter().filter_map(|(name, inode)| {
            let Inode::File(file) = self.inodes.get(inode)? else { return None };
            let has_name = dir.pending.is_empty()
                || dir.durable.contains_key(name)
                || dir.durable.values().any(|other| other == inode);
            let changes = file.data.dirty.iter().map(|write| match write.what {
                What::Data { position, .. } | What::Length(position) => position,
            });
            let safe = if has_name { changes.min()? } else { 0 };
            (safe < file.data.cache.len()).then(|| (name.clone(), safe))
        });
        unsynced.collect()
    }

    pub(crate) fn unsynced_cuts(&self, folder: InodeId) -> Vec<String> {
        let Some(Inode::Dir(dir)) = self.inodes.get(&folder) else { return Vec::new() };
        let is_cut = |inode: &InodeId| match self.inodes.get(inode) {
            Some(Inode::File(file)) => file.data.dirty.iter().any(|write| matches!(write.what, What::Length(_))),
            _ => false,
        };
        dir.entries.iter().filter(|(_, inode)| is_cut(inode)).map(|(name, _)| name.clone()).collect()
    }

    /// Frees the space of a file or a whole directory that has lost its name.
    fn unlink(&mut self, inode: InodeId) {
        self.removed += 1;
        let mut open = vec![inode];
        while let Some(inode) = open.pop() {
            match self.inodes.get_mut(&inode) {
                Some(Inode::Dir(dir)) => open.extend(dir.entries.values()),
                Some(Inode::File(file)) => {
                    file.has_name = false;
                    self.used -= file.data.cache.len();
                }
                None => {}
            }
        }
    }

    /// Changes the content of a file, and counts the space that it takes.
    pub(crate) fn change_file(&mut self, inode: InodeId, change: impl FnOnce(&mut FileData)) -> io::Result<()> {
        let file = self.file(inode)?;
        let before = file.data.cache.len();
        change(&mut file.data);
        let after = file.data.cache.len();
        if file.has_name {
            self.used = self.used - before + after;
        }
        Ok(())
    }

    /// Removes files and directories that are not reachable through a name, a pending change or an open handle.
    pub(crate) fn collect(&mut self, now: SimTime, at_once: bool) {
        // This visits every inode, so a large tree waits for more removals.
        if self.removed < (self.inodes.len() / 8).max(64) && !at_once {
            return;
        }
        self.removed = 0;
        let mut reached = LeanMap::new();
        let mut open = vec![ROOT];
        while let Some(id) = open.pop() {
            if reached.insert(id, ()).is_some() {
                continue;
            }
            if let Some(Inode::Dir(dir)) = self.inodes.get_mut(&id) {
                dir.settle_due(now);
                open.extend(dir.entries.values().chain(dir.durable.values()));
                open.extend(dir.pending.iter().flat_map(|change| change.names.iter().filter_map(|(_, to)| *to)));
            }
        }
        self.inodes
            .retain(|id, inode| reached.contains_key(id) || matches!(inode, Inode::File(file) if file.handles > 0));
    }

    pub(crate) fn power_loss(&mut self, now: SimTime, orders_appends: bool, rng: &mut ChaCha8Rng) -> Losses {
        let mut losses = Losses::default();
        for inode in self.inodes.values_mut() {
            match inode {
                Inode::Dir(dir) => dir.power_loss(now, rng, &mut losses),
                Inode::File(file) => {
                    let content = content_after_power_loss(&mut file.data, now, orders_appends, rng, &mut losses);
                    file.data = FileData::found(content);
                    (file.handles, file.has_name) = (0, true);
                }
            }
        }
        self.collect(now, true);
        let len = |inode: &Inode| if let Inode::File(file) = inode { file.data.cache.len() } else { 0 };
        self.used = self.inodes.values().map(len).sum();
        losses
    }
}
