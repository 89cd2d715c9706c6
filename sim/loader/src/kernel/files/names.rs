//! The calls that create, move and remove names.

use super::path_text::is_within;
use super::paths::DELETED;
use crate::kernel::prelude::*;

/// A name in a folder. A link at its end is not followed.
pub(crate) struct Entry {
    pub(crate) path: Vec<u8>,
    pub(crate) node: Option<Node>,
    /// It was given with a slash at its end.
    needs_folder: bool,
    /// 1 or 2 if its last name was given as `.` or `..`, and otherwise 0.
    dots: usize,
}

impl Kernel {
    pub(crate) fn entry(&mut self, folder: Fd, given: &[u8]) -> Answer<Entry> {
        let trimmed = &given[..given.iter().rposition(|byte| *byte != b'/').map_or(given.len(), |last| last + 1)];
        let (path, node) = self.resolve(folder, trimmed, false)?;
        let dots = if let name @ (b"." | b"..") = last_name(trimmed) { name.len() } else { 0 };
        Ok(Entry { path, node, needs_folder: trimmed.len() < given.len(), dots })
    }

    fn entry_at(&mut self, place: Place) -> Answer<Entry> {
        self.entry(place.folder, &place.path.path()?)
    }

    /// Makes all of these changes, or none if the disk fails.
    pub(crate) fn change(&mut self, volume: Volume, changes: impl IntoIterator<Item = Change> + Clone) -> Answer<()> {
        let mut records = Vec::new();
        changes.clone().into_iter().for_each(|change| change.put(&mut records));
        if volume == Volume::Disk && !records.is_empty() {
            self.ask_disk(DiskWork::Journal { records })?;
        }

        for change in changes {
            if volume == Volume::Shared {
                self.share(SharedChange::Name { change: change.clone() });
            }
            self.tree.apply(change);
        }
        Ok(())
    }

    pub(crate) fn check_count(&mut self) -> Answer<()> {
        if self.tree.count() < MAX_FILES { Ok(()) } else { self.reached(Bound::Files, ENOSPC) }
    }

    /// Checks that the folder of a name may be changed, and returns its status.
    fn check_folder(&mut self, path: &[u8]) -> Answer<Status> {
        let folder = self.look_up(parent(path))?.ok_or(ENOENT)?.status;
        self.tree.check_changeable(parent(path), &folder)?;
        self.allows(&folder, W_OK)?;
        require(self.tree.are_on_same_mount(parent(path), path) && path != b"/", EBUSY).map(|()| folder)
    }

    /// In a sticky folder, only the owner of a name or of the folder may remove the name.
    fn check_sticky(&mut self, path: &[u8], node: Option<Node>) -> Answer<()> {
        let folder = self.check_folder(path)?;
        let owns = |status: Status| self.credentials().owns(&status);
        require(folder.mode & S_ISVTX == 0 || owns(folder) || node.is_none_or(|node| owns(node.status)), EPERM)
    }

    fn folder_changed(&mut self, path: &[u8], status: Status, event: u32, cookie: u32) {
        self.tree.status_mut(parent(path)).into_iter().for_each(Status::touch);
        self.announce_in_folder(path, status, event, cookie);
    }

    /// Creates a file, a folder, a link, a pipe or a socket where there is nothing.
    pub(crate) fn create(&mut self, path: &[u8], mode: u32, target: Vec<u8>) -> Answer<u32> {
        let folder = self.check_folder(path)?;
        self.check_count()?;

        let volume = self.tree.volume_of(path);
        let mut mode = mode & !when(target.is_empty(), self.process().umask);
        let mut owner = self.credentials().owner();
        if folder.mode & S_ISGID != 0 {
            owner.group = self.credentials().owner_of(&folder).group;
            mode |= when(mode & S_IFMT == S_IFDIR, S_ISGID);
        }
        let inode = self.tree.next_inode(volume);
        let owned = self.command.is_container.then_some(Change::Owner { inode, user: owner.user, group: owner.group });
        let changes = [Change::Inode { inode, mode, target }, Change::Link { path: path.to_vec(), inode }];
        self.change(volume, changes.into_iter().chain(owned))?;
        self.tree.shared.touch(inode);
        self.folder_changed(path, self.tree.inodes[&inode].status, IN_CREATE, 0);
        Ok(inode)
    }

    fn vacant(&mut self, place: Place, is_folder: bool) -> Answer<Vec<u8>> {
        let entry = self.entry_at(place)?;
        require(entry.node.is_none(), EEXIST)?;
        require(is_folder || !entry.needs_folder, ENOENT).map(|()| entry.path)
    }

    pub(crate) fn make_folder(&mut self, place: Place, mode: u32) -> Answer<()> {
        let path = self.vacant(place, true)?;
        self.create(&path, S_IFDIR | mode & 0o1777, Vec::new()).map(drop)
    }

    pub(crate) fn make_node(&mut self, place: Place, mode: u32) -> Answer<()> {
        let kind = match mode & S_IFMT {
            0 => S_IFREG,
            kind @ (S_IFREG | S_IFIFO | S_IFSOCK) => kind,
            S_IFCHR | S_IFBLK | S_IFDIR => return Err(EPERM),
            _ => return Err(EINVAL),
        };
        let path = self.vacant(place, false)?;
        self.create(&path, kind | mode & 0o7777, Vec::new()).map(drop)
    }

    pub(crate) fn make_link(&mut self, target: Ptr<u8>, place: Place) -> Answer<()> {
        let target = target.path()?;
        require(!target.is_empty(), ENOENT)?;
        let path = self.vacant(place, false)?;
        self.create(&path, S_IFLNK | 0o777, target).map(drop)
    }

    pub(crate) fn link(&mut self, from: Place, to: Place, flags: u32) -> Answer<()> {
        only(flags, AT_SYMLINK_FOLLOW | AT_EMPTY_PATH)?;
        let (from, node) =
            self.existing(from, flags & AT_EMPTY_PATH | when(flags & AT_SYMLINK_FOLLOW == 0, AT_SYMLINK_NOFOLLOW))?;
        let (path, status) = (self.vacant(to, false)?, node.status);
        require(status.volume == self.tree.volume_of(&path) && self.tree.are_on_same_mount(&from, &path), EXDEV)?;
        self.check_folder(&path)?;
        require(!status.is(S_IFDIR), EPERM)?;
        require(status.links > 0, ENOENT)?;
        self.check_count()?;

        let inode = self.make_own(&from, node)?;
        self.change(status.volume, [Change::Link { path: path.clone(), inode }])?;
        self.announce_itself(status, IN_ATTRIB);
        self.folder_changed(&path, status, IN_CREATE, 0);
        Ok(())
    }

    /// Checks that a name can be removed by a call for folders, or by one for files.
    fn check_removal(&mut self, path: &[u8], node: Option<Node>, as_folder: bool) -> Answer<()> {
        self.check_sticky(path, node)?;
        require(node.is_none_or(|node| node.status.is(S_IFDIR) == as_folder), if as_folder { ENOTDIR } else { EISDIR })
    }

    fn check_empty(&mut self, path: &[u8], node: Node) -> Answer<()> {
        self.await_host(path, true)?;
        require(!node.status.is(S_IFDIR) || self.tree.list(path)?.is_empty(), ENOTEMPTY)
    }

    pub(crate) fn unlink(&mut self, place: Place, flags: u32) -> Answer<()> {
        only(flags, AT_REMOVEDIR)?;
        let (Entry { path, node, needs_folder, dots }, as_folder) = (self.entry_at(place)?, flags != 0);
        let node = node.ok_or(ENOENT)?;
        match (as_folder, dots) {
            (true, 1) => return Err(EINVAL),
            (true, 2) => return Err(ENOTEMPTY),
            (false, _) if needs_folder || dots > 0 => {
                return Err(if node.status.is(S_IFDIR) { EISDIR } else { ENOTDIR });
            }
            _ => self.check_removal(&path, Some(node), as_folder)?,
        }
        self.check_empty(&path, node)?;

        self.change(node.status.volume, [Change::Unlink { path: path.clone() }])?;
        self.follow_removal(&path, node.status);
        self.folder_changed(&path, node.status, IN_DELETE, 0);
        Ok(())
    }

    pub(crate) fn rename(&mut self, from: Place, to: Place, flags: u32) -> Answer<()> {
        require(matches!(flags, 0 | RENAME_NOREPLACE | RENAME_EXCHANGE), EINVAL)?;
        let (from, to) = (self.entry_at(from)?, self.entry_at(to)?);
        let Some(node) = self.check_rename(&from, &to, flags)? else { return Ok(()) };
        let (other, replaced) = if flags == RENAME_EXCHANGE { (to.node, None) } else { (None, to.node) };
        let moves = [Some((&from.path, &to.path, node)), other.map(|other| (&to.path, &from.path, other))];
        for (path, _, node) in moves.into_iter().flatten() {
            // As in Linux's overlay file system.
            if node.status.is(S_IFDIR) && node.inode.is_none() {
                return self.unsupported(format_args!("rename of a real folder"), EXDEV);
            }
            self.make_own(path, node)?;
        }

        // No path of a program has a zero.
        let aside = [&to.path[..], b"\0"].concat();
        let steps =
            [other.map(|_| (&to.path, &aside)), Some((&from.path, &to.path)), other.map(|_| (&aside, &from.path))]
                .into_iter()
                .flatten();
        self.change(
            node.status.volume,
            steps.clone().map(|(from, to)| Change::Move { from: from.clone(), to: to.clone() }),
        )?;
        replaced.into_iter().for_each(|replaced| self.follow_removal(&to.path, replaced.status));
        steps.for_each(|(from, to)| self.follow_move(from, to, None));

        for (from, to, Node { status, .. }) in moves.into_iter().flatten() {
            let cookie = self.objects.new_number() as u32;
            self.folder_changed(from, status, IN_MOVED_FROM, cookie);
            self.folder_changed(to, status, IN_MOVED_TO, cookie);
            self.announce_itself(status, IN_MOVE_SELF);
        }
        Ok(())
    }

    /// Returns what is moved, or `None` if both names have the same file. The errors come in Linux's order.
    fn check_rename(&mut self, from: &Entry, to: &Entry, flags: u32) -> Answer<Option<Node>> {
        let exchanges = flags == RENAME_EXCHANGE;
        require(self.tree.are_on_same_mount(parent(&from.path), parent(&to.path)), EXDEV)?;
        require(from.dots == 0, EBUSY)?;
        require(to.dots == 0, if flags == RENAME_NOREPLACE { EEXIST } else { EBUSY })?;
        let node = from.node.ok_or(ENOENT)?;
        require(flags != RENAME_NOREPLACE || to.node.is_none(), EEXIST)?;

        let (is_folder, at_target) = (node.status.is(S_IFDIR), if exchanges { to.node.ok_or(ENOENT)? } else { node });
        require((is_folder || !from.needs_folder) && (at_target.status.is(S_IFDIR) || !to.needs_folder), ENOTDIR)?;
        if to.node.is_some_and(|other| other.status.number == node.status.number) {
            return Ok(None);
        }
        require(!is_within(&to.path, &from.path), EINVAL)?;
        require(!is_within(&from.path, &to.path), if exchanges { EINVAL } else { ENOTEMPTY })?;

        let replaced = to.node.filter(|_| !exchanges);
        self.check_sticky(&from.path, Some(node))?;
        self.check_removal(&to.path, replaced, is_folder)?;
        // A folder that gets another parent changes its own entry `..`.
        for Node { status, .. } in [node, at_target] {
            self.allows(&status, when(status.is(S_IFDIR) && parent(&from.path) != parent(&to.path), W_OK))?;
        }
        replaced.map_or(Ok(()), |replaced| self.check_empty(&to.path, replaced)).map(|()| Some(node))
    }

    pub(super) fn follow_removal(&mut self, path: &[u8], status: Status) {
        self.follow_move(path, &[path, DELETED].concat(), Some(status));
        self.announce_itself(status, when(!status.is(S_IFDIR), IN_ATTRIB));
        self.announce_itself(status, when(status.links == 1, IN_DELETE_SELF));
    }

    /// Open files and working folders have paths, which follow their names.
    pub(super) fn follow_move(&mut self, from: &[u8], to: &[u8], removed: Option<Status>) {
        let open = self.objects.all_mut().filter_map(|object| match &mut object.kind {
            Kind::Name { path, status, .. } | Kind::File(File { path, source: Source::Real { status, .. }, .. }) => {
                if let Some(last) = removed.filter(|_| path == from) {
                    *status = Status { links: 0, ..last };
                }
                Some(path)
            }
            Kind::File(file) => Some(&mut file.path),
            _ => None,
        });
        for path in open.chain(self.processes.values_mut().map(|process| &mut process.folder)) {
            if path == from || removed.is_none() && is_within(path, from) {
                *path = [to, &path[from.len()..]].concat();
            }
        }
    }
}
