//! The guest's own files, as a layer over those of the real machine. A real file is only ever read.
//!
//! The host's disk has a copy of the contents, and a journal of the names. The tree takes a change after the disk has.

use super::contents::Contents;
use super::path_text::is_within;
use super::shared::{FIRST_SHARED, SharedState, is_shared};
use crate::kernel::prelude::*;

/// From here on, inodes are not on the disk: those in memory, and those that are given at each start.
const FIRST_VOLATILE: u32 = 1 << 31;
/// The time of everything real but regular files, because it changes with their neighbors.
const LONG_AGO: i64 = 1_600_000_000 * SECOND as i64;
const MAX_CACHED: usize = 100_000;

pub(crate) struct Mount {
    /// Empty for the root.
    pub(super) path: Vec<u8>,
    pub(super) volume: Volume,
    pub(super) is_read_only: bool,
    pub(super) is_executable: bool,
}

/// A file system, with the minor number of its device.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Volume {
    Disk = 1,
    Memory,
    Devices,
    Proc,
    Sys,
    /// Of pipes, sockets and the like.
    None,
    /// The volumes that guests share.
    Shared,
}

impl Volume {
    /// Where each is mounted, its type, and the number of that type. Inner ones come later.
    pub(crate) const MOUNTS: [(Volume, &str, &str, u32); 5] = [
        (Volume::Disk, "/", "ext4", EXT4_SUPER_MAGIC),
        (Volume::Proc, "/proc", "proc", PROC_SUPER_MAGIC),
        (Volume::Sys, "/sys", "sysfs", SYSFS_MAGIC),
        (Volume::Devices, "/dev", "devtmpfs", TMPFS_MAGIC),
        (Volume::Memory, "/dev/shm", "tmpfs", TMPFS_MAGIC),
    ];

    /// Whether the guest's own files can be a layer over real ones.
    pub(crate) fn has_real_files(self) -> bool {
        matches!(self, Volume::Disk | Volume::Shared | Volume::Memory)
    }

    /// The file system of a path without the mounts of a container, which [`Tree::volume_of`] includes.
    pub(crate) fn of(path: &[u8]) -> Volume {
        Self::MOUNTS
            .iter()
            .rfind(|(_, root, ..)| is_within(path, root.as_bytes()))
            .map_or(Volume::Disk, |mount| mount.0)
    }
}

/// Where the content of an open file is.
#[derive(Clone, Copy)]
pub(crate) enum Source {
    Real { file: u64, status: Status },
    Own(u32),
}

/// What `stat` shows. Times are nanoseconds of the wall clock.
#[derive(Clone, Copy)]
pub(crate) struct Status {
    pub(crate) volume: Volume,
    pub(crate) number: u64,
    pub(crate) mode: u32,
    /// `None` if the file belongs to whoever asks. Only the files of a container have owners.
    pub(crate) owner: Option<Owner>,
    pub(crate) links: u32,
    pub(crate) size: u64,
    pub(crate) accessed: i64,
    pub(crate) modified: i64,
    pub(crate) changed: i64,
    /// The major and the minor number of a device file.
    pub(crate) device: [u8; 2],
}

impl Status {
    pub(crate) fn new(volume: Volume, number: u64, mode: u32) -> Self {
        let size = if mode & S_IFMT == S_IFDIR { PAGE } else { 0 };
        Status {
            volume,
            number,
            mode,
            owner: None,
            links: 1,
            size,
            accessed: LONG_AGO,
            modified: LONG_AGO,
            changed: LONG_AGO,
            device: [0; 2],
        }
    }

    pub(crate) fn is(&self, kind: u32) -> bool {
        self.mode & S_IFMT == kind
    }

    pub(crate) fn touch(&mut self) {
        [self.modified, self.changed] = [clock::wall() as i64; 2];
    }

    fn with_time(self, time: i64) -> Self {
        Status { accessed: time, modified: time, changed: time, ..self }
    }
}

/// What a name refers to.
#[derive(Clone, Copy)]
pub(crate) struct Node {
    /// `None` for a real one, and in `/proc`.
    pub(crate) inode: Option<u32>,
    pub(crate) status: Status,
}

/// A name in a folder.
pub(crate) struct Entry {
    pub(crate) name: Vec<u8>,
    pub(crate) number: u64,
    pub(crate) mode: u32,
}

pub(crate) struct Inode {
    pub(crate) status: Status,
    /// Of a symbolic link.
    pub(crate) target: Vec<u8>,
    /// Its open files and its shared mappings.
    pub(crate) users: u32,
    pub(crate) attributes: BTreeMap<Vec<u8>, Vec<u8>>,
}

#[derive(Default)]
pub(crate) struct Tree {
    /// By absolute path. `None` hides a real name.
    pub(crate) names: BTreeMap<Vec<u8>, Option<u32>>,
    pub(crate) inodes: BTreeMap<u32, Inode>,
    pub(crate) contents: Contents,
    real: BTreeMap<Vec<u8>, Answer<Status>>,
    /// The real folders whose mode or times the guest has changed.
    changed_folders: BTreeMap<Vec<u8>, Status>,
    pub(crate) last_stored: u32,
    volatile: u32,
    last_shared: u32,
    pub(super) mounts: Vec<Mount>,
    /// The inodes whose end the world has not learned yet.
    pub(crate) discarded: Vec<u32>,
    pub(crate) shared: SharedState,
}

/// Whether the host's disk has a copy of it.
pub(crate) fn is_stored(inode: u32) -> bool {
    inode < FIRST_VOLATILE
}

/// Whether the changes of an inode outlive the guest, on the host's disk or on a shared volume.
pub(crate) fn is_kept(inode: u32) -> bool {
    is_stored(inode) || is_shared(inode)
}

/// The number of something without an inode of the guest's own.
pub(crate) fn number_of_path(path: &[u8]) -> u64 {
    path.iter().fold(0, |hash, byte| mix(hash, (*byte).into())) >> 16 | 1 << 48
}

pub(crate) fn number_of_object(id: Id) -> u64 {
    1 << 49 | u64::from(id)
}

impl Tree {
    pub(crate) fn count(&self) -> usize {
        self.inodes.len().max(self.names.len())
    }

    pub(crate) fn inode(&mut self, inode: u32) -> &mut Inode {
        self.inodes.get_mut(&inode).expect("a name has no inode")
    }

    pub(crate) fn next_inode(&mut self, volume: Volume) -> u32 {
        let (last, first) = match volume {
            Volume::Disk => (&mut self.last_stored, 0),
            Volume::Shared => (&mut self.last_shared, FIRST_SHARED),
            _ => (&mut self.volatile, FIRST_VOLATILE),
        };
        *last += 1;
        first + *last
    }

    fn real_status(&mut self, path: &[u8]) -> Answer<Status> {
        if let Some(known) = self.changed_folders.get(path).copied().map(Ok).or_else(|| self.real.get(path).copied()) {
            return known;
        }
        let status = questions::status(path).map(|(mode, size, modified, owner)| {
            let status = Status { owner, ..Status::new(self.volume_of(path), number_of_path(path), mode) };
            match status.mode & S_IFMT {
                // Caches of byte code compare the time.
                S_IFREG => Status { size, ..status }.with_time(modified),
                S_IFDIR => status,
                _ => Status { size, ..status },
            }
        });

        if self.real.len() >= MAX_CACHED {
            self.real.clear();
        }
        self.real.insert(path.to_vec(), status);
        status
    }

    /// Looks up a path without links in it. A folder of the guest's own hides all real names below it.
    pub(crate) fn find(&mut self, path: &[u8]) -> Answer<Option<Node>> {
        if let Some(name) = self.names.get(path) {
            return Ok(name.map(|inode| self.node(Source::Own(inode))));
        }
        if self.names.contains_key(parent(path)) || Volume::of(path) != Volume::Disk {
            return Ok(None);
        }
        match self.real_status(path) {
            Err(ENOENT | ENOTDIR) => Ok(None),
            status => Ok(Some(Node { inode: None, status: status? })),
        }
    }

    /// The status of a name of the guest's own, or of a real folder.
    pub(crate) fn status_mut(&mut self, path: &[u8]) -> Option<&mut Status> {
        match self.find(path).ok()?? {
            Node { inode: Some(inode), .. } => Some(&mut self.inode(inode).status),
            Node { status, .. } => {
                status.is(S_IFDIR).then(|| self.changed_folders.entry(path.to_vec()).or_insert(status))
            }
        }
    }

    /// Each name whose status differs from what the next start would give it.
    pub(crate) fn changed_names(&self) -> impl Iterator<Item = (&Vec<u8>, Node)> {
        let own = self.names.iter().filter_map(|(path, inode)| Some((path, self.node(Source::Own((*inode)?)))));
        let real = self.changed_folders.iter().map(|(path, status)| (path, Node { inode: None, status: *status }));
        let is_shared = |node: &Node| node.status.volume == Volume::Shared || node.inode.is_some_and(is_shared);
        own.chain(real).filter(move |(_, node)| node.status.changed != LONG_AGO && !is_shared(node))
    }

    pub(crate) fn below(&self, path: &[u8]) -> impl Iterator<Item = (&Vec<u8>, &Option<u32>)> {
        let prefix = join(path, b"");
        self.names.range(prefix.clone()..).take_while(move |(name, _)| name.starts_with(&prefix))
    }

    /// The names in a folder, sorted.
    pub(crate) fn list(&self, path: &[u8]) -> Answer<Vec<Entry>> {
        let mut entries = BTreeMap::new();
        if !self.names.contains_key(path) && Volume::of(path) == Volume::Disk {
            for (name, kind) in questions::list(path)? {
                let number = number_of_path(&join(path, &name));
                entries.insert(name, (number, kind));
            }
        }
        for (name, inode) in self.below(path).filter(|(name, _)| parent(name) == path) {
            match inode.map(|inode| self.inodes[&inode].status) {
                Some(status) => entries.insert(last_name(name).to_vec(), (status.number, status.mode)),
                None => entries.remove(last_name(name)),
            };
        }
        Ok(entries.into_iter().map(|(name, (number, mode))| Entry { name, number, mode }).collect())
    }

    /// A change of the journal may refer to a given inode that this start lacks.
    pub(crate) fn apply(&mut self, change: Change) {
        let now = clock::wall() as i64;
        match change {
            Change::Inode { inode, mode, target } => {
                let volume = match inode {
                    ..FIRST_VOLATILE => Volume::Disk,
                    FIRST_VOLATILE..FIRST_SHARED => Volume::Memory,
                    FIRST_SHARED.. => Volume::Shared,
                };
                let mut status = Status { links: 0, ..Status::new(volume, inode.into(), mode).with_time(now) };
                status.size += target.len() as u64;
                let status = &mut self
                    .inodes
                    .entry(inode)
                    .or_insert(Inode { status, target, users: 0, attributes: BTreeMap::new() })
                    .status;
                (status.mode, status.changed) = (mode, now);
                self.last_stored = self.last_stored.max(when(is_stored(inode), inode));
                self.last_shared = self.last_shared.max(inode.saturating_sub(FIRST_SHARED));
            }
            Change::Link { inode, .. }
            | Change::Number { inode, .. }
            | Change::Owner { inode, .. }
            | Change::Attribute { inode, .. }
            | Change::NoAttribute { inode, .. }
                if !self.inodes.contains_key(&inode) => {}
            Change::Link { path, inode } => {
                let volume = self.volume_of(&path);
                let status = &mut self.inode(inode).status;
                (status.links, status.changed, status.volume) = (status.links + 1, now, volume);
                // A run must not depend on the real file that this name hides.
                self.remove_own_names(&path);
                self.names.insert(path, Some(inode));
            }
            Change::Unlink { path } => self.unlink(&path),
            Change::Move { from, to } => {
                let own = self.names.get_key_value(&from).into_iter().chain(self.below(&from));
                let moved: Vec<_> =
                    own.filter_map(|(name, inode)| Some(([&to, &name[from.len()..]].concat(), (*inode)?))).collect();
                moved.into_iter().for_each(|(path, inode)| self.apply(Change::Link { path, inode }));
                self.unlink(&from);
            }
            Change::Owner { inode, user, group } => self.inode(inode).status.owner = Some(Owner { user, group }),
            Change::Folder { path, mode, user, group } => {
                if let Some(status) = self.status_mut(&path).filter(|status| status.is(S_IFDIR)) {
                    *status = Status { mode, owner: Some(Owner { user, group }), changed: now, ..*status };
                }
            }
            Change::Replace { root, volumes } => self.replace(&root, &volumes),
            Change::Number { inode, number } => self.inode(inode).status.number = number,
            Change::Attribute { inode, name, value } => _ = self.inode(inode).attributes.insert(name, value),
            Change::NoAttribute { inode, name } => _ = self.inode(inode).attributes.remove(&name),
        }
    }

    /// Undoes all changes that [`is_replaced`] selects. The names that are given at each start stay.
    fn replace(&mut self, root: &[u8], volumes: &[u8]) {
        self.changed_folders.retain(|path, _| !is_replaced(path, root, volumes));
        let is_gone =
            |path: &Vec<u8>, inode: &mut Option<u32>| inode.is_none_or(is_stored) && is_replaced(path, root, volumes);
        let inodes: Vec<u32> = self.names.extract_if(.., is_gone).filter_map(|(_, inode)| inode).collect();
        inodes.into_iter().for_each(|inode| self.lose_name(inode));
    }

    fn lose_name(&mut self, inode: u32) {
        let status = &mut self.inode(inode).status;
        (status.links, status.changed) = (status.links - 1, clock::wall() as i64);
        self.discard_if_unused(inode);
    }

    fn remove_own_names(&mut self, path: &[u8]) {
        let names: Vec<_> = self.below(path).map(|(name, _)| name.clone()).chain([path.to_vec()]).collect();
        for name in names {
            if let Some(Some(inode)) = self.names.remove(&name) {
                self.lose_name(inode);
            }
        }
        self.changed_folders.remove(path);
    }

    pub(crate) fn unlink(&mut self, path: &[u8]) {
        self.remove_own_names(path);
        if matches!(self.find(path), Ok(Some(_))) {
            self.names.insert(path.to_vec(), None);
        }
    }

    pub(crate) fn discard_if_unused(&mut self, inode: u32) {
        if let Inode { status: Status { links: 0, .. }, users: 0, .. } = self.inode(inode) {
            self.inodes.remove(&inode);
            self.contents.remove(inode);
            self.discarded.extend(is_stored(inode).then_some(inode));
        }
    }

    /// Creates an inode that is not on the disk, and has no name yet.
    pub(crate) fn create_volatile(&mut self, mode: u32, content: &[u8]) -> u32 {
        let (inode, is_file) = (self.next_inode(Volume::Memory), mode & S_IFMT == S_IFREG);
        self.apply(Change::Inode { inode, mode, target: if is_file { Vec::new() } else { content.to_vec() } });
        if is_file {
            self.write(inode, 0, content);
        }
        inode
    }

    /// Adds a name that exists at each start, and the folders above it that are missing.
    pub(crate) fn give(&mut self, path: &[u8], kind: u32, content: &[u8]) {
        if !matches!(self.find(parent(path)), Ok(Some(_))) {
            self.give(parent(path), S_IFDIR, b"");
        }
        let permissions = match (kind, Volume::of(path)) {
            (S_IFREG, _) => 0o444,
            (S_IFDIR, Volume::Disk) => 0o755,
            (S_IFDIR, Volume::Memory) => 0o1777,
            (S_IFDIR, _) => 0o555,
            (S_IFLNK, _) => 0o777,
            _ => 0o666,
        };

        let inode = self.create_volatile(kind | permissions, content);
        self.apply(Change::Link { path: path.to_vec(), inode });
        let status = &mut self.inode(inode).status;
        *status = status.with_time(LONG_AGO);
        // The folder may be real in the next run, so it gets the number that a real one has.
        if kind == S_IFDIR && Volume::of(path) == Volume::Disk {
            status.number = number_of_path(path);
        }
    }

    /// The first run in a folder creates `target`. So that the next run has the same inodes, each folder above `path` uses up a
    /// number, whether it is real or has to be added.
    fn give_empty_folder(&mut self, path: &[u8]) {
        let mut existing = parent(path);
        while !matches!(self.find(existing), Ok(Some(_))) {
            existing = parent(existing);
        }
        self.volatile += existing.split(|byte| *byte == b'/').filter(|name| !name.is_empty()).count() as u32;

        self.give(path, S_IFDIR, b"");
    }

    /// Takes a message of the first turn about files.
    pub(crate) fn restore(&mut self, message: Setup) {
        match message {
            Setup::File { path, content } => self.give(&path, S_IFREG, &content),
            Setup::Mount { path, storage, is_read_only, is_executable } => {
                self.mount(path, &storage, is_read_only, is_executable);
                self.real.clear();
            }
            Setup::EmptyFolder { path } => self.give_empty_folder(&path),
            Setup::Journal { records } => {
                let mut rest = &records[..];
                while let Some(change) = Change::take(&mut rest) {
                    self.apply(change);
                }
            }
            Setup::Size { inode, size } if self.inodes.contains_key(&inode) => self.resize(inode, size),
            Setup::Content { inode, position, data } if self.inodes.contains_key(&inode) => {
                self.write(inode, position, &data);
            }
            // The journal has lost its name.
            Setup::Size { inode, .. } => {
                self.last_stored = self.last_stored.max(inode);
                self.discarded.push(inode);
            }
            Setup::InMemory { path, mode, target, size } => {
                let inode = self.create_volatile(mode, &target);
                self.apply(Change::Link { path, inode });
                self.resize(inode, size);
            }
            Setup::MemoryContent { path, position, data } => {
                if let Some(&Some(inode)) = self.names.get(&path) {
                    self.write(inode, position, &data);
                }
            }
            Setup::Status { path, mode, accessed, modified, changed } => {
                if let Some(status) = self.status_mut(&path).filter(|status| status.is(mode & S_IFMT)) {
                    *status = Status { mode, accessed, modified, changed, ..*status };
                }
            }
            _ => {}
        }
    }

    pub(crate) fn drop_orphans(&mut self) {
        self.inodes.keys().copied().collect::<Vec<_>>().into_iter().for_each(|inode| self.discard_if_unused(inode));
    }

    pub(crate) fn hold(&mut self, inode: u32) -> Source {
        self.inode(inode).users += 1;
        Source::Own(inode)
    }

    pub(crate) fn close(&mut self, source: Source) {
        match source {
            Source::Real { file, .. } => calls::close(file),
            Source::Own(inode) => {
                self.inode(inode).users -= 1;
                self.discard_if_unused(inode);
            }
        }
    }

    pub(crate) fn node(&self, source: Source) -> Node {
        match source {
            Source::Real { status, .. } => Node { inode: None, status },
            Source::Own(inode) => Node { inode: Some(inode), status: self.inodes[&inode].status },
        }
    }

    pub(crate) fn size(&self, source: Source) -> u64 {
        self.node(source).status.size
    }

    pub(crate) fn place_of(&self, source: Source) -> memory::Backing {
        match source {
            Source::Real { file, .. } => (file, 0),
            Source::Own(inode) => self.contents.place_of(inode),
        }
    }

    pub(crate) fn read(&self, source: Source, position: u64, length: u64) -> Answer<Vec<u8>> {
        let (file, origin) = self.place_of(source);
        calls::read_at(file, origin.wrapping_add(position), length.min(self.size(source).saturating_sub(position)))
    }

    /// The caller has checked the limit of bytes.
    pub(crate) fn write(&mut self, inode: u32, position: u64, data: &[u8]) {
        self.resize(inode, self.size(Source::Own(inode)).max(position + data.len() as u64));
        self.contents.write(inode, position, data);
    }

    pub(crate) fn resize(&mut self, inode: u32, size: u64) {
        let status = &mut self.inode(inode).status;
        status.size = size;
        status.touch();
        self.contents.resize(inode, size);
    }
}
