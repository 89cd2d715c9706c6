//! Paths, and what they lead to.

use super::proc::Item;
use crate::kernel::prelude::*;

const MAX_LINKS: u32 = 40;
/// Follows the path of an open file or a working folder whose name is gone.
pub(crate) const DELETED: &[u8] = b" (deleted)";

/// A path in the guest's memory, and the folder from which it counts.
#[derive(Clone, Copy)]
pub(crate) struct Place {
    pub(crate) folder: Fd,
    pub(crate) path: Ptr<u8>,
}

impl Place {
    pub(crate) fn at(folder: Fd, path: Ptr<u8>) -> Self {
        Place { folder, path }
    }

    pub(crate) fn here(path: Ptr<u8>) -> Self {
        Place { folder: Fd::WORKING_FOLDER, path }
    }
}

/// An absolute path without links, and what is there.
pub(crate) type Found = (Vec<u8>, Node);

/// The last one comes first.
fn components(path: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    path.rsplit(|byte| *byte == b'/').filter(|name| !name.is_empty()).map(<[u8]>::to_vec)
}

impl Kernel {
    pub(crate) fn look_up(&mut self, path: &[u8]) -> Answer<Option<Node>> {
        self.await_host(path, false)?;
        let node = self.tree.find(path)?.or_else(|| self.proc_item(path).map(|item| item.node(path)));
        if node.is_none() {
            self.note_missing(path);
        }
        Ok(node)
    }

    pub(crate) fn target_of(&mut self, path: &[u8], node: Node) -> Answer<Vec<u8>> {
        match (node.inode, self.proc_item(path)) {
            (Some(inode), _) => Ok(self.tree.inodes.get(&inode).ok_or(ENOENT)?.target.clone()),
            (_, Some(Item::Link(target))) => Ok(target),
            (_, Some(Item::Descriptor(id))) => Ok(self.describe(id).0),
            _ => questions::read_link(path),
        }
    }

    fn start_of(&mut self, folder: Fd, given: &[u8]) -> Answer<Vec<u8>> {
        match given {
            [] => Err(ENOENT),
            [b'/', ..] => Ok(b"/".to_vec()),
            _ if folder == Fd::WORKING_FOLDER => Ok(self.process().folder.clone()),
            _ => {
                let (path, node) = self.opened(folder)?;
                require(node.status.is(S_IFDIR), ENOTDIR)?;
                // A removed folder has no path at which its mode could be checked later.
                self.allows(&node.status, X_OK).map(|()| path)
            }
        }
    }

    /// Returns the absolute path without links, and what is there. Only its last name may be missing.
    pub(crate) fn resolve(&mut self, folder: Fd, given: &[u8], follows: bool) -> Answer<(Vec<u8>, Option<Node>)> {
        let mut path = self.start_of(folder, given)?;
        let (mut rest, needs_folder): (Vec<_>, _) = (components(given).collect(), given.ends_with(b"/"));
        let (mut node, mut links) = (self.look_up(&path)?, 0);
        while let Some(name) = rest.pop() {
            let status = node.ok_or(ENOENT)?.status;
            require(status.is(S_IFDIR), ENOTDIR)?;
            self.allows(&status, X_OK)?;
            path = match &name[..] {
                b"." => continue,
                b".." => parent(&path).to_vec(),
                _ if name.len() > NAME_MAX as usize => return Err(ENAMETOOLONG),
                _ => join(&path, &name),
            };
            node = self.look_up(&path)?;

            let is_followed = |node: &Node| node.status.is(S_IFLNK) && (follows || needs_folder || !rest.is_empty());
            let Some(link) = node.filter(is_followed) else { continue };
            links += 1;
            require(links <= MAX_LINKS, ELOOP)?;
            if let Some(Item::Descriptor(id)) = self.proc_item(&path) {
                // It leads to the object itself, which need not have a name.
                let found = self.describe(id);
                (path, node) = (found.0, Some(found.1));
                continue;
            }
            let target = self.target_of(&path, link)?;
            path = if target.starts_with(b"/") { b"/" } else { parent(&path) }.to_vec();
            node = self.look_up(&path)?;
            rest.extend(components(&target));
        }
        require(!needs_folder || node.is_none_or(|node| node.status.is(S_IFDIR)), ENOTDIR).map(|()| (path, node))
    }

    /// What a descriptor refers to. It may have `O_PATH`.
    pub(crate) fn opened(&mut self, fd: Fd) -> Answer<Found> {
        self.any_object_id(fd).map(|id| self.describe(id))
    }

    /// The same without `O_PATH`.
    pub(crate) fn usable(&mut self, fd: Fd) -> Answer<Found> {
        self.object_id(fd).map(|id| self.describe(id))
    }

    /// With `AT_EMPTY_PATH`, an empty or null path means the folder itself, which may be any descriptor.
    pub(crate) fn existing(&mut self, Place { folder, path }: Place, flags: u32) -> Answer<Found> {
        only(flags, AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT)?;
        let may_be_empty = flags & AT_EMPTY_PATH != 0;
        let mut given = if path.is_null() && may_be_empty { Vec::new() } else { path.path()? };
        if given.is_empty() && may_be_empty {
            if folder != Fd::WORKING_FOLDER {
                return self.opened(folder);
            }
            given.push(b'.');
        }

        let (path, node) = self.resolve(folder, &given, flags & AT_SYMLINK_NOFOLLOW == 0)?;
        Ok((path, node.ok_or(ENOENT)?))
    }

    pub(crate) fn named(&mut self, path: Ptr<u8>) -> Answer<Found> {
        self.existing(Place::here(path), 0)
    }

    /// The same, but a link at its end is not followed.
    pub(crate) fn link_named(&mut self, path: Ptr<u8>) -> Answer<Found> {
        self.existing(Place::here(path), AT_SYMLINK_NOFOLLOW)
    }

    pub(crate) fn report_folder(&mut self, to: Ptr<u8>, room: u64) -> Answer {
        let path = self.process().folder.clone();
        self.look_up(&path)?.ok_or(ENOENT)?;
        require(path.len() < PATH_MAX as usize, ENAMETOOLONG)?;
        require((path.len() as u64) < room, ERANGE)?;
        to.put(&[&path[..], &[0]].concat())
    }

    pub(crate) fn change_folder(&mut self, (path, node): Found) -> Answer<()> {
        require(node.status.is(S_IFDIR), ENOTDIR)?;
        self.allows(&node.status, X_OK)?;
        self.process().folder = path;
        Ok(())
    }

    pub(crate) fn read_link(&mut self, place: Place, to: Ptr<u8>, room: i32) -> Answer {
        require(room > 0, EINVAL)?;
        let (path, node) =
            self.existing(place, AT_SYMLINK_NOFOLLOW | when(place.folder != Fd::WORKING_FOLDER, AT_EMPTY_PATH))?;
        require(node.status.is(S_IFLNK), EINVAL)?;
        let target = self.target_of(&path, node)?;
        to.put(&target[..target.len().min(room as usize)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_ends_at_a_slash() {
        let volumes = ["/dev/shm", "/dev/shm/a", "/dev/shmem", "/device", "/"].map(|path| Volume::of(path.as_bytes()));
        assert!(volumes == [Volume::Memory, Volume::Memory, Volume::Devices, Volume::Disk, Volume::Disk]);
        assert_eq!([parent(b"/a/b"), parent(b"/a"), parent(b"/")], [&b"/a"[..], b"/", b"/"]);
    }
}
