//! The calls on the bytes of open files, and on the entries of open folders.

use super::paths::Found;
use super::proc::Item;
use super::shared::is_shared;
use super::tree::{Entry, is_stored};
use crate::kernel::access::{Access, CHUNK, Producer};
use crate::kernel::prelude::*;

/// How often the changes of mapped files reach the disk's cache, which then writes them back like any others.
const WRITE_BACK: u64 = 5 * SECOND;
/// With `relatime`, a read sets the time of access only after a change, or after this long.
const DAY: i64 = 86_400 * SECOND as i64;

impl Kernel {
    fn file_of(&mut self, id: Id) -> Answer<&mut File> {
        if let Kind::File(file) = &mut self.objects.get(id).kind { Ok(file) } else { Err(EINVAL) }
    }

    pub(crate) fn file(&mut self, fd: Fd) -> Answer<&mut File> {
        self.object_id(fd).and_then(|id| self.file_of(id))
    }

    pub(crate) fn read_file(&mut self, id: Id, into: &Buffers, access: Access) -> Answer {
        let file = self.file_of(id)?;
        let start = access.position.unwrap_or(file.position);
        if start == 0 && file.path.starts_with(b"/proc/") {
            self.renew_snapshot(id)?;
        }

        let source = self.file_of(id)?.source;
        let ((file, origin), mut done) = (self.tree.place_of(source), 0);
        for (address, length) in into.part(0, self.tree.size(source).saturating_sub(start)) {
            let count = memory::read_file(address, length as u64, (file, origin + start + done))?;
            done += count;
            if count < length as u64 {
                break;
            }
        }

        if access.position.is_none() {
            self.file_of(id)?.position += done;
        }
        if let Source::Own(inode) = source
            && self.objects.get(id).flags & O_NOATIME == 0
        {
            let (status, now) = (&mut self.tree.inode(inode).status, clock::wall() as i64);
            if status.accessed <= status.modified.max(status.changed).max(now - DAY) {
                status.accessed = now;
            }
        }
        self.announce_object(id, when(done > 0, IN_ACCESS));
        Ok(done)
    }

    /// Monitors keep a file of `/proc` open, and read it from its start again.
    fn renew_snapshot(&mut self, id: Id) -> Answer<()> {
        let path = self.file_of(id)?.path.clone();
        if let Some(new) = self.snapshot_of_proc(&path).map(|inode| self.tree.hold(inode)) {
            let old = core::mem::replace(&mut self.file_of(id)?.source, new);
            self.tree.close(old);
        }
        Ok(())
    }

    /// Checks a new length against the limits of the process and of the guest.
    fn check_size(&mut self, inode: u32, size: u64) -> Answer<()> {
        if size > self.process().limit(RLIMIT_FSIZE).rlim_cur {
            self.raise(SIGXFSZ);
            return Err(EFBIG);
        }
        if size > MAX_FILE_SIZE && is_stored(inode) {
            self.reached(Bound::FileSize, EFBIG)
        } else {
            require(size as i64 >= 0, EFBIG)
        }
    }

    /// Returns how many of the bytes the disk has taken. The file has exactly those.
    pub(crate) fn store(&mut self, inode: u32, position: u64, data: &[u8]) -> Answer {
        let (contents, mut count) = (&self.tree.contents, data.len() as u64);
        if contents.used_bytes + contents.growth(inode, position, count) > MAX_FILE_BYTES {
            return self.reached(Bound::FileBytes, ENOSPC);
        }
        if is_stored(inode) {
            count = self.ask_disk(DiskWork::Write { inode, position, data: data.to_vec() })?;
        } else if is_shared(inode) {
            self.share(SharedChange::Write { inode, position, data: data.to_vec() });
        }
        self.tree.write(inode, position, &data[..count as usize]);
        Ok(count)
    }

    pub(crate) fn write_file(&mut self, id: Id, length: u64, access: Access, from: Producer<'_>) -> Answer {
        let appends = (self.objects.get(id).flags | access.flags) & O_APPEND != 0;
        let limit = self.process().limit(RLIMIT_FSIZE).rlim_cur;
        while self.call.done < length {
            let &mut File { source: source @ Source::Own(inode), position, .. } = self.file_of(id)? else {
                return Err(EINVAL);
            };
            let position = if appends {
                self.tree.size(source)
            } else {
                access.position.map_or(position, |at| at + self.call.done)
            };
            let wanted = CHUNK.min(length - self.call.done);
            let allowed = wanted.min(limit.saturating_sub(position).max(1));

            let data = self.check_size(inode, position + allowed).and_then(|()| from(self, self.call.done, allowed));
            let count = match data.and_then(|data| self.store(inode, position, &data)) {
                Ok(count) => count,
                Err(errno) => return self.progress_or(errno),
            };

            self.call.done += count;
            if access.position.is_none() {
                self.file_of(id)?.position = position + count;
            }
            self.announce_object(id, IN_MODIFY);
            if count < wanted {
                break;
            }
        }
        Ok(self.call.done)
    }

    /// Returns `count`, after a sync if the flags ask for one.
    pub(crate) fn finish_write(&mut self, id: Id, access: Access, count: u64) -> Answer {
        let object = self.objects.get(id);
        match object.kind {
            Kind::File(File { source: Source::Own(inode), .. })
                if (object.flags | access.flags) & O_DSYNC != 0 && is_stored(inode) =>
            {
                self.sync_files([inode], count)
            }
            _ => Ok(count),
        }
    }

    pub(crate) fn resize(&mut self, path: &[u8], inode: u32, size: u64) -> Answer<()> {
        let status = self.tree.inode(inode).status;
        if size > status.size {
            self.check_size(inode, size)?;
        }
        if is_stored(inode) && size != status.size {
            self.ask_disk(DiskWork::Resize { inode, size })?;
        } else if is_shared(inode) {
            self.share(SharedChange::Size { inode, size });
        }
        self.tree.resize(inode, size);
        self.announce(path, status, IN_MODIFY);
        Ok(())
    }

    pub(crate) fn truncate(&mut self, fd: Fd, size: i64) -> Answer<()> {
        require(size >= 0, EINVAL)?;
        let (path, node) = self.usable(fd)?;
        if path == NOTES.as_bytes() {
            return Ok(());
        }
        require(self.object(fd)?.writes() && node.status.is(S_IFREG), EINVAL)?;
        self.resize(&path, node.inode.ok_or(EINVAL)?, size as u64)
    }

    pub(crate) fn truncate_path(&mut self, (path, node): Found, size: i64) -> Answer<()> {
        require(!node.status.is(S_IFDIR), EISDIR)?;
        require(size >= 0 && node.status.is(S_IFREG), EINVAL)?;
        self.writable(&path, node).and_then(|inode| self.resize(&path, inode, size as u64))
    }

    pub(crate) fn allocate(&mut self, fd: Fd, mode: u32, start: i64, length: i64) -> Answer<()> {
        let status = self.usable(fd)?.1.status;
        require(start >= 0 && length > 0, EINVAL)?;
        require(self.object(fd)?.writes(), EBADF)?;
        require(status.is(S_IFREG), if status.is(S_IFIFO) { ESPIPE } else { ENODEV })?;
        if mode != 0 {
            return self.absent("fallocate with a mode", EOPNOTSUPP);
        }

        let end = start.checked_add(length).ok_or(EFBIG)?;
        if end as u64 > status.size { self.truncate(fd, end) } else { Ok(()) }
    }

    /// Checks the arguments of a hint about the cache.
    pub(crate) fn advise(&mut self, fd: Fd, is_valid: bool) -> Answer<()> {
        require(!self.usable(fd)?.1.status.is(S_IFIFO), ESPIPE)?;
        require(is_valid, EINVAL)
    }

    pub(crate) fn seek(&mut self, fd: Fd, offset: i64, whence: u32) -> Answer {
        let id = self.object_id(fd)?;
        require(whence <= SEEK_HOLE, EINVAL)?;
        let file = match &mut self.objects.get(id).kind {
            Kind::File(file) => file,
            Kind::Name { entries, position, .. } => {
                if whence == SEEK_SET {
                    *position = usize::try_from(offset).or(Err(EINVAL))?;
                    entries.take_if(|_| offset == 0);
                }
                return Ok(*position as u64);
            }
            Kind::Pipe(_) | Kind::Socket(_) | Kind::Process(_) | Kind::Device(Device::Output) => return Err(ESPIPE),
            _ => return Ok(0),
        };

        let size = self.tree.size(file.source);
        let position = match whence {
            SEEK_DATA | SEEK_HOLE if offset as u64 >= size => return Err(ENXIO),
            SEEK_CUR => file.position.checked_add_signed(offset),
            SEEK_END => size.checked_add_signed(offset),
            SEEK_HOLE => Some(size),
            _ => offset.try_into().ok(),
        };
        file.position = position.filter(|position| *position as i64 >= 0).ok_or(EINVAL)?;
        Ok(file.position)
    }

    pub(crate) fn sync(&mut self, (path, Node { inode, status }): Found) -> Answer {
        match status.volume {
            _ if path == NOTES.as_bytes() => Ok(0),
            _ if !status.is(S_IFREG) && !status.is(S_IFDIR) => Err(EINVAL),
            Volume::Disk => self.sync_files([inode.unwrap_or(0)], 0),
            volume => require(volume != Volume::Proc, EINVAL).map(|()| 0),
        }
    }

    pub(crate) fn sync_all(&mut self) -> Answer {
        let stored: Vec<u32> = self.tree.inodes.keys().copied().filter(|inode| is_stored(*inode)).collect();
        self.sync_files(stored.into_iter().chain([0]), 0)
    }

    /// Copies what any process has stored through a mapping of a file to the host's disk, or to other guests.
    pub(crate) fn write_back(&mut self, inode: u32) {
        let Some(status) =
            self.tree.inodes.get_mut(&inode).map(|one| &mut one.status).filter(|status| status.links > 0)
        else {
            return;
        };
        self.tree.contents.take_changes(inode, &mut |position, page| {
            status.touch();
            let data = page.to_vec();
            self.link.send(&if is_shared(inode) {
                ToWorld::Shared { change: SharedChange::Write { inode, position, data } }
            } else {
                ToWorld::WriteBack { inode, position, data }
            });
        });
    }

    pub(crate) fn write_back_all(&mut self) {
        self.tree.contents.mapped_files().collect::<Vec<_>>().into_iter().for_each(|inode| self.write_back(inode));
    }

    /// Returns when it is due next.
    pub(crate) fn write_back_if_due(&mut self) -> u64 {
        if self.tree.contents.mapped_files().next().is_none() {
            return NEVER;
        }
        if clock::now() >= self.tree.contents.next_write_back {
            self.write_back_all();
            self.tree.contents.next_write_back = clock::now() + WRITE_BACK;
        }
        self.tree.contents.next_write_back
    }

    fn entries_of(&mut self, path: &[u8]) -> Answer<Vec<Entry>> {
        let mut names = vec![(b".".to_vec(), path.to_vec()), (b"..".to_vec(), parent(path).to_vec())];
        if let Some(Item::Folder(more)) = self.proc_item(path) {
            names.extend(more.into_iter().map(|name| (name.clone().into_bytes(), join(path, name.as_bytes()))));
        }

        let mut entries = Vec::new();
        for (name, path) in names {
            let Status { number, mode, .. } = self.look_up(&path)?.ok_or(ENOENT)?.status;
            entries.push(Entry { name, number, mode });
        }
        self.await_host(path, true)?;
        entries.extend(self.tree.list(path)?);
        if self.tree.find(path)?.is_some_and(|node| node.inode.is_none()) {
            self.notify(ToWorld::Read { path: path.to_vec() });
        }
        Ok(entries)
    }

    pub(crate) fn list(&mut self, fd: Fd, to: Ptr<u8>, room: u32) -> Answer {
        let Kind::Name { path, status, entries, position } = &mut self.object(fd)?.kind else { return Err(ENOTDIR) };
        let (path, status, known, mut position) = (path.clone(), *status, entries.take(), *position);
        let (entries, mut out) = (known.map_or_else(|| self.entries_of(&path), Ok)?, Vec::new());

        while let Some(Entry { name, number, mode }) = entries.get(position) {
            let size = (core::mem::offset_of!(linux_dirent64, d_name) + name.len() + 1).next_multiple_of(8);
            let end = out.len() + size;
            if end > room as usize {
                break;
            }
            position += 1;
            out.extend(
                [bytes_of(number), bytes_of(&(position as u64)), bytes_of(&(size as u16)), &[(mode >> 12) as u8], name]
                    .concat(),
            );
            out.resize(end, 0);
        }

        let is_too_small = out.is_empty() && position < entries.len();
        self.object(fd)?.kind = Kind::Name { path, status, entries: Some(entries), position };
        if is_too_small { Err(EINVAL) } else { to.put(&out) }
    }
}
