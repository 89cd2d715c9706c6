//! Paths, and the calls on them.

use super::Kernel;
use super::objects::Kind;
use super::time::{span, split};
use super::tree::{Node, Status, join, parent};
use crate::abi::{
    AT_EMPTY_PATH, AT_FDCWD, AT_REMOVEDIR, AT_SYMLINK_NOFOLLOW, Answer, EACCES, EEXIST, EINVAL, EISDIR, ELOOP,
    ENAMETOOLONG, ENOENT, ENOSPC, ENOTDIR, ENOTEMPTY, EPERM, ERANGE, EXDEV, PAGE, S_IFDIR, S_IFLNK, S_IFMT, USER, int,
};
use crate::protocol::{Bound, Change, MAX_FILE_BYTES, MAX_FILES};
use crate::real::{calls, clock, memory};
use alloc::format;
use alloc::vec::Vec;

const MAX_LINKS: u32 = 40;

/// A descriptor of a folder, and the address of a path.
type Place = (u64, u64);

fn components(path: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    path.rsplit(|byte| *byte == b'/').filter(|name| !name.is_empty()).map(<[u8]>::to_vec)
}

impl Kernel {
    /// The number in a path below /proc/self/fd.
    pub(super) fn descriptor_at(path: &[u8]) -> Option<u64> {
        core::str::from_utf8(path.strip_prefix(b"/proc/self/fd/")?).ok()?.parse().ok()
    }

    fn path_of(&mut self, descriptor: u64) -> Answer<Vec<u8>> {
        if int(descriptor) == int(AT_FDCWD) {
            return Ok(self.process().folder.clone());
        }
        match &self.object(descriptor)?.kind {
            Kind::Folder { path, .. } => Ok(path.clone()),
            Kind::File(file) if !file.path.is_empty() => Ok(file.path.clone()),
            _ => Err(ENOTDIR),
        }
    }

    /// The target of a link in /proc that depends on the process.
    fn process_link(&mut self, path: &[u8]) -> Option<Vec<u8>> {
        match path.strip_prefix(b"/proc/")? {
            b"self/exe" => Some(self.process().program.clone()),
            b"self/cwd" => Some(self.process().folder.clone()),
            name if name == format!("{}", self.process_id()).as_bytes() => Some(b"self".to_vec()),
            _ => self.path_of(Self::descriptor_at(path)?).ok(),
        }
    }

    fn look_up(&mut self, path: &[u8]) -> Answer<Option<Node>> {
        if let Some(target) = self.process_link(path) {
            let status =
                Status { number: 1 << 50, mode: S_IFLNK | 0o777, links: 1, size: target.len() as u64, modified: 0 };
            return Ok(Some(Node { inode: None, status }));
        }
        match Self::descriptor_at(path).map(|descriptor| self.object_id(descriptor)) {
            Some(Ok(id)) => Ok(Some(Node { inode: None, status: self.status_of_object(id) })),
            _ => self.tree.find(path),
        }
    }

    pub(super) fn target_of(&mut self, path: &[u8], node: Node) -> Answer<Vec<u8>> {
        match (self.process_link(path), node.inode) {
            (Some(target), _) => Ok(target),
            (None, Some(inode)) => Ok(self.tree.inode(inode).target.clone()),
            (None, None) => calls::read_link(path),
        }
    }

    /// Returns the absolute path without links, and what is there. Only its last name may be missing.
    pub(super) fn resolve(&mut self, folder: u64, given: &[u8], follows: bool) -> Answer<(Vec<u8>, Option<Node>)> {
        let mut path = if *given.first().ok_or(ENOENT)? == b'/' { b"/".to_vec() } else { self.path_of(folder)? };
        let (mut rest, needs_folder): (Vec<_>, _) = (components(given).collect(), given.ends_with(b"/"));
        let (mut node, mut links) = (self.tree.find(&path)?, 0);
        while let Some(name) = rest.pop() {
            if !node.ok_or(ENOENT)?.status.is(S_IFDIR) {
                return Err(ENOTDIR);
            }
            path = match &name[..] {
                b"." => continue,
                b".." => parent(&path).to_vec(),
                _ if name.len() > 255 => return Err(ENAMETOOLONG),
                _ => join(&path, &name),
            };
            node = self.look_up(&path)?;
            if let Some(link) =
                node.filter(|node| node.status.is(S_IFLNK) && (follows || needs_folder || !rest.is_empty()))
            {
                links += 1;
                if links > MAX_LINKS {
                    return Err(ELOOP);
                }
                let target = self.target_of(&path, link)?;
                path = if target.starts_with(b"/") { b"/" } else { parent(&path) }.to_vec();
                node = self.tree.find(&path)?;
                rest.extend(components(&target));
            }
        }
        if needs_folder && node.is_some_and(|node| !node.status.is(S_IFDIR)) { Err(ENOTDIR) } else { Ok((path, node)) }
    }

    fn resolve_place(&mut self, (folder, path): Place) -> Answer<(Vec<u8>, Option<Node>)> {
        self.resolve(folder, &memory::text(path, 4096)?, false)
    }

    /// With `AT_EMPTY_PATH`, an empty or null path means `folder` itself, which may be any descriptor.
    pub(super) fn existing(&mut self, folder: u64, path: u64, flags: u64) -> Answer<(Vec<u8>, Node)> {
        let mut given = if path == 0 && flags & AT_EMPTY_PATH != 0 { Vec::new() } else { memory::text(path, 4096)? };
        if given.is_empty() && flags & AT_EMPTY_PATH != 0 {
            if int(folder) != int(AT_FDCWD) && !matches!(self.object(folder)?.kind, Kind::Folder { .. }) {
                let (id, source) = (self.object_id(folder)?, self.file(folder).map(|file| file.source));
                let node = match source {
                    Ok(source) => self.tree.node(source),
                    Err(_) => Node { inode: None, status: self.status_of_object(id) },
                };
                return Ok((self.path_of(folder).unwrap_or_default(), node));
            }
            given.push(b'.');
        }
        let (path, node) = self.resolve(folder, &given, flags & AT_SYMLINK_NOFOLLOW == 0)?;
        Ok((path, node.ok_or(ENOENT)?))
    }

    pub(super) fn stat(&mut self, folder: u64, path: u64, to: u64, flags: u64) -> Answer {
        let Status { number, mode, links, size, modified } = self.existing(folder, path, flags)?.1.status;
        let [s, ns] = split(modified, 1);
        let head = [1, number, links.into(), u64::from(mode) | USER << 32, USER, 0, size, PAGE, size.div_ceil(512)];
        memory::put_words(to, head)?;
        memory::put_words(to + 72, [s, ns, s, ns, s, ns, 0, 0, 0]).map(|()| 0)
    }

    pub(super) fn statx(&mut self, folder: u64, path: u64, flags: u64, to: u64) -> Answer {
        const BASIC_FIELDS: u64 = 0x7ff;
        let Status { number, mode, links, size, modified } = self.existing(folder, path, flags)?.1.status;
        let [s, ns] = split(modified, 1);
        let (owner, group) = (u64::from(links) | USER << 32, USER | u64::from(mode) << 32);
        memory::put_words(to, [0; 32])?;
        memory::put_words(to, [BASIC_FIELDS | PAGE << 32, 0, owner, group, number, size, size.div_ceil(512), 0])?;
        memory::put_words(to + 64, [s, ns, 0, 0, s, ns, s, ns, 0, 1 << 32]).map(|()| 0)
    }

    pub(super) fn report_space(&mut self, folder: u64, path: u64, to: u64, flags: u64) -> Answer {
        const EXT4: u64 = 0xef53;
        self.existing(folder, path, flags)?;
        let (free, files) = (MAX_FILE_BYTES.saturating_sub(self.tree.bytes) / PAGE, MAX_FILES as u64);
        let free_files = files.saturating_sub(self.tree.count() as u64);
        memory::put_words(
            to,
            [EXT4, PAGE, MAX_FILE_BYTES / PAGE, free, free, files, free_files, 0, 255, PAGE, 0, 0, 0, 0, 0],
        )
        .map(|()| 0)
    }

    /// Each file belongs to the guest's user.
    pub(super) fn access(&mut self, folder: u64, path: u64, wanted: u64, flags: u64) -> Answer {
        let allowed = u64::from(self.existing(folder, path, flags)?.1.status.mode >> 6);
        if wanted & 7 & !allowed == 0 { Ok(0) } else { Err(EACCES) }
    }

    pub(super) fn report_folder(&mut self, to: u64, room: u64) -> Answer {
        let path = [&self.process().folder[..], &[0]].concat();
        if path.len() as u64 > room { Err(ERANGE) } else { memory::write(to, &path).map(|()| path.len() as u64) }
    }

    pub(super) fn change_folder(&mut self, folder: u64, path: u64, flags: u64) -> Answer {
        let (path, node) = self.existing(folder, path, flags)?;
        if !node.status.is(S_IFDIR) {
            return Err(ENOTDIR);
        }
        self.process().folder = path;
        Ok(0)
    }

    pub(super) fn read_link(&mut self, folder: u64, path: u64, to: u64, room: u64) -> Answer {
        let (path, node) = self.existing(folder, path, AT_SYMLINK_NOFOLLOW)?;
        if !node.status.is(S_IFLNK) || int(room) <= 0 {
            return Err(EINVAL);
        }
        let mut target = self.target_of(&path, node)?;
        target.truncate(int(room) as usize);
        memory::write(to, &target).map(|()| target.len() as u64)
    }

    fn vacant(&mut self, place: Place) -> Answer<Vec<u8>> {
        match self.resolve_place(place)? {
            (_, Some(_)) => Err(EEXIST),
            _ if self.tree.count() >= MAX_FILES => self.reached(Bound::Files, ENOSPC),
            (path, None) => Ok(path),
        }
    }

    pub(super) fn make_folder(&mut self, folder: u64, path: u64, mode: u64) -> Answer {
        let (path, mode) = (self.vacant((folder, path))?, mode as u32 & 0o1777 & !self.process().umask);
        self.create(Some(&path), S_IFDIR | mode, Vec::new()).map(|_| 0)
    }

    pub(super) fn make_link(&mut self, target: u64, folder: u64, path: u64) -> Answer {
        let (target, path) = (memory::text(target, 4096)?, self.vacant((folder, path))?);
        if target.is_empty() { Err(ENOENT) } else { self.create(Some(&path), S_IFLNK | 0o777, target).map(|_| 0) }
    }

    pub(super) fn link(&mut self, from: Place, to: Place) -> Answer {
        let ((from, node), path) = (self.existing(from.0, from.1, AT_SYMLINK_NOFOLLOW)?, self.vacant(to)?);
        if node.status.is(S_IFDIR) {
            return Err(EPERM);
        }
        let inode = self.make_own(&from, node, true)?;
        self.tree.change(Change::Link { path, inode });
        Ok(0)
    }

    /// Checks that a name can be removed by a call for folders, or by one for files.
    fn check_removal(&mut self, path: &[u8], node: Node, as_folder: bool) -> Answer<()> {
        match (node.status.is(S_IFDIR), as_folder) {
            (true, true) if !self.tree.list(path)?.is_empty() => Err(ENOTEMPTY),
            (true, false) => Err(EISDIR),
            (false, true) => Err(ENOTDIR),
            _ => Ok(()),
        }
    }

    pub(super) fn unlink(&mut self, folder: u64, path: u64, flags: u64) -> Answer {
        let (path, node) = self.existing(folder, path, AT_SYMLINK_NOFOLLOW)?;
        self.check_removal(&path, node, flags & AT_REMOVEDIR != 0)?;
        self.tree.change(Change::Unlink { path });
        Ok(0)
    }

    /// A real folder is on another device, as in Linux's overlay file system.
    pub(super) fn rename(&mut self, from: Place, to: Place, flags: u64) -> Answer {
        const NO_REPLACE: u64 = 1;
        let ((from, node), (to, replaced)) =
            (self.existing(from.0, from.1, AT_SYMLINK_NOFOLLOW)?, self.resolve_place(to)?);
        let is_folder = node.status.is(S_IFDIR);
        match replaced {
            _ if flags as u32 > 1 || to.starts_with(&join(&from, b"")) => return Err(EINVAL),
            Some(_) if flags & NO_REPLACE != 0 => return Err(EEXIST),
            Some(replaced) if replaced.status.number == node.status.number => return Ok(0),
            Some(replaced) => self.check_removal(&to, replaced, is_folder)?,
            None => {}
        }
        if is_folder && node.inode.is_none() {
            return Err(EXDEV);
        }
        self.make_own(&from, node, true)?;
        self.follow_move(&from, &to);
        self.tree.change(Change::Move { from, to });
        Ok(0)
    }

    /// Open files and working folders keep their paths.
    fn follow_move(&mut self, from: &[u8], to: &[u8]) {
        let open = self.objects.all_mut().filter_map(|object| match &mut object.kind {
            Kind::Folder { path, .. } => Some(path),
            Kind::File(file) => Some(&mut file.path),
            _ => None,
        });
        for path in open.chain(self.processes.values_mut().map(|process| &mut process.folder)) {
            if let Some(rest @ ([] | [b'/', ..])) = path.strip_prefix(from) {
                *path = [to, rest].concat();
            }
        }
    }

    /// The inode whose mode or time is about to change. `None` for a real folder, a pipe and the like, which keep theirs.
    fn changeable(&mut self, folder: u64, path: u64, flags: u64) -> Answer<Option<u32>> {
        let (path, node) = self.existing(folder, path, flags)?;
        if node.inode.is_none() && (path.is_empty() || node.status.is(S_IFDIR)) {
            Ok(None)
        } else {
            self.make_own(&path, node, true).map(Some)
        }
    }

    pub(super) fn change_mode(&mut self, folder: u64, path: u64, mode: u64, flags: u64) -> Answer {
        if let Some(inode) = self.changeable(folder, path, flags)? {
            let mode = self.tree.inode(inode).status.mode & S_IFMT | mode as u32 & 0o7777;
            self.tree.change(Change::Inode { inode, mode, target: Vec::new() });
        }
        Ok(0)
    }

    /// `unit` is the nanoseconds of a part of a second.
    pub(super) fn change_time(&mut self, folder: u64, path: u64, times: u64, flags: u64, unit: u64) -> Answer {
        const NOW: u64 = (1 << 30) - 1;
        const OMIT: u64 = (1 << 30) - 2;
        let time = match memory::optional_words(times)? {
            None | Some([_, _, _, NOW]) => clock::wall(),
            Some([_, _, _, OMIT]) => return Ok(0),
            Some([_, _, seconds, parts]) => span([seconds, parts], unit)?,
        };
        if let Some(inode) = self.changeable(folder, path, if path == 0 { AT_EMPTY_PATH } else { flags })? {
            self.tree.inode(inode).status.modified = time;
        }
        Ok(0)
    }
}
