//! A folder that guests share. Others get a file whole when it is closed, and can read or delete it.

use super::tree::{SharedFolder, Tree};
use crate::kernel::prelude::*;

impl SharedFolder {
    pub(crate) fn touch(&mut self, path: &[u8]) {
        if self.root.as_ref().is_some_and(|root| path.starts_with(root)) {
            self.changed.insert(path.to_vec());
        }
    }
}

impl Tree {
    pub(crate) fn share(&mut self, root: &[u8]) {
        self.shared.root = Some(join(root, b""));
    }

    /// Call this before the change.
    pub(crate) fn note_shared(&mut self, change: &Change) {
        match change {
            Change::Link { path, .. } | Change::Unlink { path } => self.shared.touch(path),
            Change::Move { from, to } => {
                let moved: Vec<_> = self.below(from).map(|(name, _)| [to, &name[from.len()..]].concat()).collect();
                moved.iter().chain([from, to]).for_each(|path| self.shared.touch(path));
            }
            _ => {}
        }
    }

    pub(crate) fn take_shared(&mut self) -> Vec<ToWorld> {
        let mut messages = Vec::new();
        for path in core::mem::take(&mut self.shared.changed) {
            let (kind, content) =
                match self.names.get(&path).copied().flatten().map(|number| (number, &self.inodes[&number])) {
                    None => (0, Vec::new()),
                    Some((_, inode)) if !inode.status.is(S_IFREG) => (inode.status.mode & S_IFMT, inode.target.clone()),
                    Some((number, inode)) if inode.users == 0 => (
                        S_IFREG,
                        self.read(Source::Own(number), 0, inode.status.size).expect("no memory for a shared file"),
                    ),
                    Some(_) => {
                        self.shared.changed.insert(path);
                        continue;
                    }
                };
            messages.push(ToWorld::Shared { path, kind, content });
        }
        messages
    }

    /// Applies the change of another guest.
    pub(crate) fn put_shared(&mut self, path: &[u8], kind: u32, content: &[u8]) {
        match kind {
            0 => self.unlink(path),
            // A new folder would hide the files of this one.
            S_IFDIR if self.names.contains_key(path) => {}
            _ => self.give(path, kind, content),
        }
    }
}
