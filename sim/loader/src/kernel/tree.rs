//! The guest's own files, as a layer over those of the real machine. A real file is only ever read.
//!
//! The contents are in one sparse file in memory, so that they can be mapped. The host's disk has a copy, and a journal of the names.

mod shared;

use super::state::mix;
use crate::abi::{Answer, ENOENT, ENOTDIR, S_IFDIR, S_IFLNK, S_IFMT, S_IFREG, SECOND, page_up};
use crate::protocol::{Change, MAX_FILE_BYTES, Wire};
use crate::real::{calls, clock};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// From here on, inodes are given at each start, and are not on the disk.
const FIRST_GIVEN: u32 = 1 << 31;
/// The time of everything real but regular files, because it changes with their neighbors.
const LONG_AGO: u64 = 1_600_000_000 * SECOND;
const MAX_CACHED: usize = 100_000;

/// Where the content of an open file is.
#[derive(Clone, Copy)]
pub(super) enum Source {
    Real { file: u64, status: Status },
    Own(u32),
}

/// What `stat` shows.
#[derive(Clone, Copy)]
pub(super) struct Status {
    pub(super) number: u64,
    pub(super) mode: u32,
    pub(super) links: u32,
    pub(super) size: u64,
    pub(super) modified: u64,
}

impl Status {
    pub(super) fn is(&self, kind: u32) -> bool {
        self.mode & S_IFMT == kind
    }
}

/// What a name refers to.
#[derive(Clone, Copy)]
pub(super) struct Node {
    /// `None` for a real one.
    pub(super) inode: Option<u32>,
    pub(super) status: Status,
}

pub(super) struct Inode {
    pub(super) status: Status,
    /// Of a symbolic link; the name of a device.
    pub(super) target: Vec<u8>,
    pub(super) opens: u32,
    pub(super) is_mapped: bool,
    /// The copy on the host's disk has only zeros from here on.
    pub(super) written: u64,
}

#[derive(Default)]
pub(super) struct Tree {
    /// By absolute path. `None` hides a real name.
    names: BTreeMap<Vec<u8>, Option<u32>>,
    inodes: BTreeMap<u32, Inode>,
    real: BTreeMap<Vec<u8>, Answer<Status>>,
    store: u64,
    last_inode: u32,
    given: u32,
    pub(super) bytes: u64,
    /// Changes and inodes that the world has not received yet.
    pub(super) journal: Vec<u8>,
    pub(super) discarded: Vec<u32>,
    shared: shared::Folder,
}

pub(super) fn join(folder: &[u8], name: &[u8]) -> Vec<u8> {
    [folder.strip_suffix(b"/").unwrap_or(folder), b"/", name].concat()
}

pub(super) fn parent(path: &[u8]) -> &[u8] {
    &path[..path.iter().rposition(|byte| *byte == b'/').unwrap_or(0).max(1)]
}

impl Tree {
    pub(super) fn create_store(&mut self) {
        self.store = calls::memory_file(MAX_FILE_BYTES << 32).expect("cannot create a file in memory");
    }

    pub(super) fn count(&self) -> usize {
        self.inodes.len().max(self.names.len())
    }

    pub(super) fn inode(&mut self, inode: u32) -> &mut Inode {
        self.inodes.get_mut(&inode).expect("a name has no inode")
    }

    /// Whether the host's disk has a copy of it.
    pub(super) fn is_stored(&self, inode: u32) -> bool {
        inode < FIRST_GIVEN && self.inodes.get(&inode).is_some_and(|inode| inode.status.links > 0)
    }

    pub(super) fn stored_files(&self) -> Vec<u32> {
        self.inodes
            .iter()
            .filter(|(number, inode)| inode.status.is(S_IFREG) && self.is_stored(**number))
            .map(|(number, _)| *number)
            .collect()
    }

    fn real_status(&mut self, path: &[u8]) -> Answer<Status> {
        if let Some(known) = self.real.get(path) {
            return *known;
        }
        let status = calls::lstat(path).map(|words| {
            let number = path.iter().fold(0, |hash, byte| mix(hash, (*byte).into())) >> 16 | 1 << 48;
            let status = Status { number, mode: words[3] as u32, links: 1, size: words[6], modified: LONG_AGO };
            match status.mode & S_IFMT {
                // Caches of byte code compare it.
                S_IFREG => Status { modified: words[11].wrapping_mul(SECOND).wrapping_add(words[12]), ..status },
                S_IFDIR => Status { size: 4096, ..status },
                _ => status,
            }
        });
        if self.real.len() >= MAX_CACHED {
            self.real.clear();
        }
        self.real.insert(path.to_vec(), status);
        status
    }

    /// Looks up a path without links in it. A folder of the guest's own hides all real names below it.
    pub(super) fn find(&mut self, path: &[u8]) -> Answer<Option<Node>> {
        if let Some(name) = self.names.get(path) {
            return Ok(name.map(|inode| Node { inode: Some(inode), status: self.inodes[&inode].status }));
        }
        if self.names.contains_key(parent(path)) {
            return Ok(None);
        }
        match self.real_status(path) {
            Err(ENOENT | ENOTDIR) => Ok(None),
            status => Ok(Some(Node { inode: None, status: status? })),
        }
    }

    fn below(&self, path: &[u8]) -> impl Iterator<Item = (&Vec<u8>, &Option<u32>)> {
        let prefix = join(path, b"");
        self.names.range(prefix.clone()..).take_while(move |(name, _)| name.starts_with(&prefix))
    }

    /// The names in a folder with their `d_type`, sorted.
    pub(super) fn list(&self, path: &[u8]) -> Answer<Vec<(Vec<u8>, u8)>> {
        let mut entries = BTreeMap::new();
        if !self.names.contains_key(path) {
            entries.extend(calls::list(path)?.into_iter().filter(|(name, _)| name != b"." && name != b".."));
        }
        for (name, inode) in self.below(path).filter(|(name, _)| parent(name) == path) {
            let name = name[join(path, b"").len()..].to_vec();
            match inode {
                Some(inode) => entries.insert(name, (self.inodes[inode].status.mode >> 12) as u8),
                None => entries.remove(&name),
            };
        }
        Ok(entries.into_iter().collect())
    }

    /// Changes the names, and records that in the journal.
    pub(super) fn change(&mut self, change: Change) {
        change.put(&mut self.journal);
        self.note_shared(&change);
        self.apply(change);
    }

    /// Creates an inode without a name.
    pub(super) fn create(&mut self, mode: u32, target: Vec<u8>) -> u32 {
        self.change(Change::Inode { inode: self.last_inode + 1, mode, target });
        self.last_inode
    }

    /// After a disk error, the journal may lack changes that later ones refer to.
    fn apply(&mut self, change: Change) {
        match change {
            Change::Inode { inode, mode, target } => {
                let size = if mode & S_IFMT == S_IFDIR { 4096 } else { target.len() as u64 };
                let status = Status { number: inode.into(), mode, links: 0, size, modified: clock::wall() };
                self.inodes
                    .entry(inode)
                    .or_insert(Inode { status, target, opens: 0, is_mapped: false, written: 0 })
                    .status
                    .mode = mode;
                if inode < FIRST_GIVEN {
                    self.last_inode = self.last_inode.max(inode);
                }
            }
            Change::Link { path, inode } if self.inodes.contains_key(&inode) => {
                self.inode(inode).status.links += 1;
                self.unlink(&path);
                self.names.insert(path, Some(inode));
            }
            Change::Link { .. } => {}
            Change::Unlink { path } => self.unlink(&path),
            Change::Move { from, to } => {
                let own = self.names.get_key_value(&from).into_iter().chain(self.below(&from));
                let moved: Vec<_> =
                    own.filter_map(|(name, inode)| Some(([&to, &name[from.len()..]].concat(), (*inode)?))).collect();
                moved.into_iter().for_each(|(path, inode)| self.apply(Change::Link { path, inode }));
                self.unlink(&from);
            }
        }
    }

    fn unlink(&mut self, path: &[u8]) {
        let names: Vec<_> = self.below(path).map(|(name, _)| name.clone()).chain([path.to_vec()]).collect();
        for name in names {
            if let Some(Some(inode)) = self.names.remove(&name) {
                self.inode(inode).status.links -= 1;
                self.discard_if_unused(inode);
            }
        }
        if matches!(self.find(path), Ok(Some(_))) {
            self.names.insert(path.to_vec(), None);
        }
    }

    fn discard_if_unused(&mut self, number: u32) {
        let Inode { status, opens: 0, is_mapped, .. } = *self.inode(number) else { return };
        if status.links == 0 {
            self.inodes.remove(&number);
            if status.is(S_IFREG) {
                self.bytes -= status.size;
                self.discarded.push(number);
                if !is_mapped {
                    calls::punch(self.store, u64::from(number) * MAX_FILE_BYTES, MAX_FILE_BYTES);
                }
            }
        }
    }

    /// Adds a name that exists at each start, and the folders above it that are missing.
    pub(super) fn give(&mut self, path: &[u8], kind: u32, content: &[u8]) {
        if !matches!(self.find(parent(path)), Ok(Some(_))) {
            self.give(parent(path), S_IFDIR, b"");
        }
        let inode = FIRST_GIVEN + self.given;
        self.given += 1;
        let (permissions, target) = match kind {
            S_IFREG => (0o444, Vec::new()),
            S_IFDIR | S_IFLNK => (0o755, content.to_vec()),
            _ => (0o666, content.to_vec()),
        };
        self.apply(Change::Inode { inode, mode: kind | permissions, target });
        self.apply(Change::Link { path: path.to_vec(), inode });
        if kind == S_IFREG {
            self.restore(inode, content, content.len() as u64);
        }
        self.inode(inode).status.modified = LONG_AGO;
    }

    pub(super) fn replay(&mut self, mut records: &[u8]) {
        while let Some(change) = Change::take(&mut records) {
            self.apply(change);
        }
    }

    /// Takes a file's content from the host's disk.
    pub(super) fn restore(&mut self, inode: u32, content: &[u8], size: u64) {
        if self.inodes.contains_key(&inode) {
            self.write(inode, 0, content).expect("no memory for the guest's files");
            self.resize(inode, size);
        } else {
            self.last_inode = self.last_inode.max(inode);
            self.discarded.push(inode);
        }
    }

    pub(super) fn drop_orphans(&mut self) {
        self.inodes.keys().copied().collect::<Vec<_>>().into_iter().for_each(|inode| self.discard_if_unused(inode));
    }

    pub(super) fn open(&mut self, path: &[u8], node: Node) -> Answer<Source> {
        let Some(inode) = node.inode else { return Ok(Source::Real { file: calls::open(path)?, status: node.status }) };
        self.inode(inode).opens += 1;
        if inode < FIRST_GIVEN {
            self.shared.touch(path);
        }
        Ok(Source::Own(inode))
    }

    pub(super) fn close(&mut self, source: Source) {
        match source {
            Source::Real { file, .. } => calls::close(file),
            Source::Own(inode) => {
                self.inode(inode).opens -= 1;
                self.discard_if_unused(inode);
            }
        }
    }

    pub(super) fn node(&self, source: Source) -> Node {
        match source {
            Source::Real { status, .. } => Node { inode: None, status },
            Source::Own(inode) => Node { inode: Some(inode), status: self.inodes[&inode].status },
        }
    }

    pub(super) fn size(&self, source: Source) -> u64 {
        self.node(source).status.size
    }

    fn place_of(&self, source: Source) -> (u64, u64) {
        match source {
            Source::Real { file, .. } => (file, 0),
            Source::Own(inode) => (self.store, u64::from(inode) * MAX_FILE_BYTES),
        }
    }

    /// The real descriptor and the position from which a file is mapped.
    pub(super) fn backing(&mut self, source: Source) -> (u64, u64) {
        if let Source::Own(inode) = source {
            self.inode(inode).is_mapped = true;
        }
        self.place_of(source)
    }

    pub(super) fn read(&self, source: Source, position: u64, length: u64) -> Answer<Vec<u8>> {
        let (file, origin) = self.place_of(source);
        calls::read_at(file, origin.wrapping_add(position), length.min(self.size(source).saturating_sub(position)))
    }

    /// What a mapping may have changed in a part of a file. Kafka maps megabytes that are nearly all zeros, and syncs them often.
    pub(super) fn read_mapped(&mut self, inode: u32, position: u64, length: u64) -> Answer<Vec<u8>> {
        let (origin, written) = (u64::from(inode) * MAX_FILE_BYTES, self.inode(inode).written);
        let end = position.saturating_add(length).min(self.size(Source::Own(inode)));
        // Which pages are in memory depends on the machine, but the result does not.
        let used = calls::end_of_data(self.store, origin + position, origin + end) - origin;
        let mut data = self.read(Source::Own(inode), position, used.max(written).min(end).saturating_sub(position))?;
        let filled = data.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        data.truncate(filled.max(written.saturating_sub(position) as usize));
        if filled > 0 {
            self.inode(inode).written = written.max(position + filled as u64);
        }
        Ok(data)
    }

    /// The caller has checked the limit of bytes.
    pub(super) fn write(&mut self, inode: u32, position: u64, data: &[u8]) -> Answer<()> {
        calls::write_at(self.store, u64::from(inode) * MAX_FILE_BYTES + position, data)?;
        let end = position + data.len() as u64;
        self.resize(inode, self.size(Source::Own(inode)).max(end));
        let written = &mut self.inode(inode).written;
        *written = end.max(*written);
        Ok(())
    }

    pub(super) fn resize(&mut self, inode: u32, size: u64) {
        let status = &mut self.inode(inode).status;
        let old = core::mem::replace(&mut status.size, size);
        status.modified = clock::wall();
        self.bytes = self.bytes + size - old;
        if size < old {
            calls::punch(self.store, u64::from(inode) * MAX_FILE_BYTES + size, page_up(old) - size);
        }
    }
}
