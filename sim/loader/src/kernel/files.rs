//! Opening files, and the calls on open files.

use super::Kernel;
use super::objects::{Family, File, Kind};
use super::state::Id;
use super::transfer::Buffers;
use super::tree::{Node, Source, Status};
use crate::abi::{
    AT_FDCWD, Answer, EACCES, EEXIST, EINVAL, EISDIR, ELOOP, ENOENT, ENOSPC, ENOTDIR, ENXIO, EOPNOTSUPP, ESPIPE,
    O_ACCMODE, O_APPEND, O_CLOEXEC, O_CREAT, O_DIRECTORY, O_DSYNC, O_EXCL, O_NOFOLLOW, O_PATH, O_RDONLY, O_RDWR,
    O_TMPFILE, O_TRUNC, S_IFCHR, S_IFDIR, S_IFIFO, S_IFLNK, S_IFMT, S_IFREG, S_IFSOCK,
};
use crate::protocol::{Bound, Change, DiskWork, MAX_FILE_BYTES, MAX_FILES, ToWorld};
use crate::real::memory;
use alloc::format;
use alloc::vec::Vec;

/// The most that is in the loader's memory at once while a file is read or copied.
const CHUNK: u64 = 1 << 20;

impl Kernel {
    pub(super) fn file(&mut self, descriptor: u64) -> Answer<&mut File> {
        if let Kind::File(file) = &mut self.object(descriptor)?.kind { Ok(file) } else { Err(EINVAL) }
    }

    fn file_of(&mut self, id: Id) -> &mut File {
        if let Kind::File(file) = &mut self.objects.get(id).kind {
            file
        } else {
            unreachable!("the object is not a file")
        }
    }

    pub(super) fn status_of_object(&mut self, id: Id) -> Status {
        let mode = match &self.objects.get(id).kind {
            Kind::File(file) => return self.tree.node(file.source).status,
            Kind::Folder { path, .. } => match self.tree.find(path) {
                Ok(Some(node)) => return node.status,
                _ => S_IFDIR | 0o755,
            },
            Kind::Null | Kind::Zero | Kind::Random => S_IFCHR | 0o666,
            Kind::Stream(stream) if !matches!(stream.family, Family::PipeReader | Family::PipeWriter) => {
                S_IFSOCK | 0o777
            }
            Kind::Stream(_) | Kind::Output => S_IFIFO | 0o600,
            Kind::Event { .. } | Kind::Timer { .. } | Kind::Epoll(_) => 0o600,
        };
        Status { number: 1 << 49 | u64::from(id), mode, links: 1, size: 0, modified: 0 }
    }

    /// Creates a file, a folder or a link of the guest's own.
    pub(super) fn create(&mut self, path: Option<&[u8]>, mode: u32, target: Vec<u8>) -> Answer<u32> {
        if self.tree.count() >= MAX_FILES {
            return self.reached(Bound::Files, ENOSPC);
        }
        let inode = self.tree.create(mode, target);
        if let Some(path) = path {
            self.tree.change(Change::Link { path: path.to_vec(), inode });
        }
        Ok(inode)
    }

    /// Returns the inode of a file or link, which is a new copy if it was real.
    pub(super) fn make_own(&mut self, path: &[u8], node: Node, keeps_content: bool) -> Answer<u32> {
        let Status { mode, size, modified, .. } = node.status;
        match (node.inode, mode & S_IFMT) {
            (Some(inode), _) => Ok(inode),
            (_, S_IFLNK) => self.target_of(path, node).and_then(|target| self.create(Some(path), mode, target)),
            (_, S_IFREG) if !keeps_content => self.create(Some(path), mode, Vec::new()),
            (_, S_IFREG) => {
                self.check_room(0, size)?;
                let source = self.open_source(path, node)?;
                let copy = self.create(None, mode, Vec::new()).and_then(|inode| {
                    for position in (0..size).step_by(CHUNK as usize) {
                        let data = self.tree.read(source, position, CHUNK)?;
                        self.tree.write(inode, position, &data)?;
                        self.store(DiskWork::Write { inode, position, data });
                    }
                    // The real file was durable, so a power loss may not leave the name with less.
                    self.store(DiskWork::Sync { inode });
                    self.tree.change(Change::Link { path: path.to_vec(), inode });
                    self.tree.inode(inode).status.modified = modified;
                    Ok(inode)
                });
                self.tree.close(source);
                copy
            }
            _ => Err(EACCES),
        }
    }

    fn open_source(&mut self, path: &[u8], node: Node) -> Answer<Source> {
        let source = self.tree.open(path, node)?;
        if node.inode.is_none() {
            self.notify(ToWorld::Read { path: path.to_vec() });
        }
        Ok(source)
    }

    /// Returns the file and its path without links.
    pub(super) fn open_executable(&mut self, path: &[u8]) -> Answer<(Source, Vec<u8>)> {
        let (path, node) = self.resolve(AT_FDCWD, path, true)?;
        let node = node.ok_or(ENOENT)?;
        if !node.status.is(S_IFREG) || node.status.mode & 0o111 == 0 {
            return Err(EACCES);
        }
        Ok((self.open_source(&path, node)?, path))
    }

    /// The inode of a file that is about to be written. Files that are given at each start cannot be.
    fn writable(&mut self, path: &[u8], node: Node, keeps_content: bool) -> Answer<u32> {
        if node.status.mode & 0o200 == 0 || node.inode.is_some_and(|inode| !self.tree.is_stored(inode)) {
            return Err(EACCES);
        }
        self.make_own(path, node, keeps_content)
    }

    pub(super) fn open(&mut self, folder: u64, path: u64, flags: u64, mode: u64) -> Answer {
        let (given, flags) = (memory::text(path, 4096)?, u64::from(flags as u32));
        let is_exclusive = flags & (O_CREAT | O_EXCL) == O_CREAT | O_EXCL;
        let (path, node) = self.resolve(folder, &given, flags & O_NOFOLLOW == 0 && !is_exclusive)?;
        let (writes, kept) = (flags & O_ACCMODE != O_RDONLY, flags & !(O_CREAT | O_EXCL | O_TRUNC));
        self.free_descriptor(0)?;
        if let Some(descriptor) = Self::descriptor_at(&path) {
            return self.duplicate(descriptor, 0, flags & O_CLOEXEC != 0).or(Err(ENOENT));
        }
        let inode = match node.map(|node| (node, node.status.mode & S_IFMT)) {
            _ if flags & O_TMPFILE != 0 => return Err(EOPNOTSUPP),
            None if flags & O_CREAT == 0 => return Err(ENOENT),
            None if given.ends_with(b"/") => return Err(EISDIR),
            None => {
                let mode = mode as u32 & 0o7777 & !self.process().umask;
                self.create(Some(&path), S_IFREG | mode, Vec::new())?
            }
            Some(_) if is_exclusive => return Err(EEXIST),
            Some((_, S_IFDIR)) if writes || flags & O_CREAT != 0 => return Err(EISDIR),
            Some((_, S_IFDIR)) => return self.install(Kind::Folder { path, entries: None, position: 0 }, kept),
            Some(_) if flags & O_DIRECTORY != 0 => return Err(ENOTDIR),
            Some((_, S_IFLNK)) => return Err(ELOOP),
            Some((node, S_IFREG)) if writes && flags & O_PATH == 0 => {
                let inode = self.writable(&path, node, flags & O_TRUNC == 0)?;
                if flags & O_TRUNC != 0 {
                    self.resize(inode, 0)?;
                }
                inode
            }
            Some((node, S_IFREG)) => {
                let source = self.open_source(&path, node)?;
                return self.install(Kind::File(File { source, path, position: 0 }), kept);
            }
            Some((node, _)) => {
                let kind = match node.inode.map(|inode| &self.tree.inode(inode).target[..]) {
                    Some(b"null") => Kind::Null,
                    Some(b"zero") => Kind::Zero,
                    Some(b"random") => Kind::Random,
                    Some(_) => return Err(ENXIO),
                    None => {
                        self.notify(ToWorld::Outside { place: path });
                        return Err(ENXIO);
                    }
                };
                return self.install(kind, kept);
            }
        };
        self.install_own(inode, path, kept)
    }

    fn install_own(&mut self, inode: u32, path: Vec<u8>, flags: u64) -> Answer {
        self.tree.inode(inode).opens += 1;
        self.install(Kind::File(File { source: Source::Own(inode), path, position: 0 }), flags)
    }

    pub(super) fn create_memory_file(&mut self, flags: u64) -> Answer {
        self.free_descriptor(0)?;
        let inode = self.create(None, S_IFREG | 0o777, Vec::new())?;
        self.install_own(inode, Vec::new(), O_RDWR | if flags & 1 == 0 { 0 } else { O_CLOEXEC })
    }

    pub(super) fn read_file(&mut self, id: Id, into: &Buffers, at: Option<u64>) -> Answer {
        let &mut File { source, position, .. } = self.file_of(id);
        let (start, mut done) = (at.unwrap_or(position), 0);
        if (start as i64) < 0 {
            return Err(EINVAL);
        }
        while let more @ 1.. =
            into.scatter(done, &self.tree.read(source, start + done, CHUNK.min(into.length() - done))?)?
        {
            done += more;
        }
        if at.is_none() {
            self.file_of(id).position += done;
        }
        Ok(done)
    }

    fn check_room(&mut self, old: u64, new: u64) -> Answer<()> {
        if new.saturating_sub(old) > MAX_FILE_BYTES.saturating_sub(self.tree.bytes) {
            self.reached(Bound::FileBytes, ENOSPC)
        } else {
            Ok(())
        }
    }

    pub(super) fn write_file(&mut self, id: Id, data: Vec<u8>, at: Option<u64>) -> Answer {
        let (flags, length) = (self.objects.get(id).flags, data.len() as u64);
        let &mut File { source: source @ Source::Own(inode), position, .. } = self.file_of(id) else {
            return Err(EINVAL);
        };
        let size = self.tree.size(source);
        let position = if flags & O_APPEND == 0 { at.unwrap_or(position) } else { size };
        if length == 0 {
            return Ok(0);
        }
        self.check_room(size, position.saturating_add(length))?;
        self.tree.write(inode, position, &data)?;
        if at.is_none() {
            self.file_of(id).position = position + length;
        }
        if self.tree.is_stored(inode) {
            self.store(DiskWork::Write { inode, position, data });
            if flags & O_DSYNC != 0 {
                self.store(DiskWork::Sync { inode });
            }
        }
        Ok(length)
    }

    fn resize(&mut self, inode: u32, size: u64) -> Answer {
        if (size as i64) < 0 {
            return Err(EINVAL);
        }
        self.check_room(self.tree.size(Source::Own(inode)), size)?;
        self.tree.resize(inode, size);
        if self.tree.is_stored(inode) {
            self.store(DiskWork::Resize { inode, size });
        }
        Ok(0)
    }

    pub(super) fn truncate(&mut self, descriptor: u64, size: u64, only_grows: bool) -> Answer {
        let writes = self.object(descriptor)?.flags & O_ACCMODE != O_RDONLY;
        let source = self.file(descriptor)?.source;
        match source {
            _ if only_grows && size <= self.tree.size(source) => Ok(0),
            Source::Own(inode) if writes => self.resize(inode, size),
            _ => Err(EINVAL),
        }
    }

    pub(super) fn truncate_path(&mut self, path: u64, size: u64) -> Answer {
        let (path, node) = self.existing(AT_FDCWD, path, 0)?;
        if !node.status.is(S_IFREG) {
            return Err(if node.status.is(S_IFDIR) { EISDIR } else { EINVAL });
        }
        self.writable(&path, node, size > 0).and_then(|inode| self.resize(inode, size))
    }

    pub(super) fn seek(&mut self, descriptor: u64, offset: i64, whence: i32) -> Answer {
        const START: i32 = 0;
        const CURRENT: i32 = 1;
        const END: i32 = 2;
        const DATA: i32 = 3;
        const HOLE: i32 = 4;
        let id = self.object_id(descriptor)?;
        let file = match &mut self.objects.get(id).kind {
            Kind::File(file) => file,
            Kind::Folder { entries, position, .. } => {
                if whence == START {
                    *position = usize::try_from(offset).or(Err(EINVAL))?;
                    entries.take_if(|_| offset == 0);
                }
                return Ok(*position as u64);
            }
            Kind::Stream(_) | Kind::Output => return Err(ESPIPE),
            _ => return Ok(0),
        };
        let size = self.tree.size(file.source);
        let position = match whence {
            DATA | HOLE if offset as u64 >= size => return Err(ENXIO),
            START | DATA => 0_u64.checked_add_signed(offset),
            CURRENT => file.position.checked_add_signed(offset),
            END => size.checked_add_signed(offset),
            HOLE => Some(size),
            _ => None,
        };
        file.position = position.filter(|position| *position as i64 >= 0).ok_or(EINVAL)?;
        Ok(file.position)
    }

    pub(super) fn sync_descriptor(&mut self, descriptor: u64) -> Answer {
        let inode = match &self.object(descriptor)?.kind {
            Kind::File(File { source: Source::Own(inode), .. }) => *inode,
            Kind::File(_) => 0,
            Kind::Folder { path, .. } => {
                let path = path.clone();
                self.tree.find(&path)?.and_then(|node| node.inode).unwrap_or(0)
            }
            _ => return Err(EINVAL),
        };
        self.flush_mappings(|mapping| mapping.inode == inode);
        self.store(DiskWork::Sync { inode });
        Ok(0)
    }

    pub(super) fn sync_all(&mut self) -> Answer {
        self.flush_mappings(|_| true);
        self.tree.stored_files().into_iter().chain([0]).for_each(|inode| self.store(DiskWork::Sync { inode }));
        Ok(0)
    }

    fn entries_of(&mut self, path: &[u8]) -> Answer<Vec<(Vec<u8>, u8)>> {
        let kind = |mode: u32| (mode >> 12) as u8;
        let mut entries = Vec::from([(b".".to_vec(), kind(S_IFDIR)), (b"..".to_vec(), kind(S_IFDIR))]);
        if path == b"/proc/self/fd" {
            entries.extend(
                self.process().descriptors.keys().map(|number| (format!("{number}").into_bytes(), kind(S_IFLNK))),
            );
        }
        entries.extend(self.tree.list(path)?);
        if self.tree.find(path)?.is_some_and(|node| node.inode.is_none()) {
            self.notify(ToWorld::Read { path: path.to_vec() });
        }
        Ok(entries)
    }

    pub(super) fn list(&mut self, descriptor: u64, to: u64, room: u32) -> Answer {
        let Kind::Folder { path, entries, position } = &mut self.object(descriptor)?.kind else { return Err(ENOTDIR) };
        let (path, known, mut position) = (path.clone(), entries.take(), *position);
        let (entries, mut out) = (known.map_or_else(|| self.entries_of(&path), Ok)?, Vec::new());
        while let Some((name, kind)) = entries.get(position) {
            let (start, size) = (out.len(), (20 + name.len()).next_multiple_of(8));
            if start + size > room as usize {
                break;
            }
            position += 1;
            let number = (position as u64).to_le_bytes();
            out.extend([&number[..], &number, &(size as u16).to_le_bytes(), &[*kind], name].concat());
            out.resize(start + size, 0);
        }
        let is_too_small = out.is_empty() && position < entries.len();
        self.object(descriptor)?.kind = Kind::Folder { path, entries: Some(entries), position };
        if is_too_small { Err(EINVAL) } else { memory::write(to, &out).map(|()| out.len() as u64) }
    }
}
