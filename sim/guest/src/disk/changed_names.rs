//! The names that a guest finds changed by earlier starts on its host, or by other guests.

use super::changes;
use crate::mounts::{Mount, Storage};
use crate::paths::bytes;
use crate::protocol::{Change, Setup};
use crate::real_files::FileStatus;
use std::collections::BTreeSet;

/// The paths that earlier starts on a host, or other guests, have changed.
#[derive(Default)]
pub struct ChangedNames {
    paths: BTreeSet<Vec<u8>>,
    /// The highest inode on the host's disk.
    pub(crate) last_inode: u32,
    /// Whether a new container has taken the place of an old one.
    pub(crate) has_replacement: bool,
}

impl FromIterator<Vec<u8>> for ChangedNames {
    fn from_iter<I: IntoIterator<Item = Vec<u8>>>(paths: I) -> Self {
        ChangedNames { paths: paths.into_iter().collect(), ..Self::default() }
    }
}

impl ChangedNames {
    /// `of_host` has the messages that restore the host's files.
    pub(crate) fn new<'a>(of_host: impl Iterator<Item = &'a Setup>, mounts: &[Mount]) -> Self {
        let shared = mounts.iter().filter(|mount| matches!(mount.storage, Storage::Shared { .. }));
        let mut names = ChangedNames::from_iter(shared.map(|mount| bytes(&mount.path)));
        for message in of_host {
            match message {
                Setup::Journal { records } => changes(records).for_each(|change| names.add(change)),
                Setup::Size { inode, .. } => names.last_inode = names.last_inode.max(*inode),
                // The times of a folder change with each name in it, and those names count by themselves.
                Setup::Status { mode, .. } if mode & FileStatus::KIND == FileStatus::FOLDER => {}
                Setup::Status { path, .. } | Setup::InMemory { path, .. } => _ = names.paths.insert(path.clone()),
                _ => {}
            }
        }
        names
    }

    fn add(&mut self, change: Change) {
        match change {
            Change::Link { path, .. } | Change::Unlink { path } | Change::Folder { path, .. } => {
                _ = self.paths.insert(path);
            }
            Change::Move { from, to } => self.paths.extend([from, to]),
            Change::Inode { inode: inode @ ..super::FIRST_VOLATILE, .. } => {
                self.last_inode = self.last_inode.max(inode);
            }
            Change::Replace { .. } => self.has_replacement = true,
            _ => {}
        }
    }

    /// Whether the name or a folder above it has changed. With `lists`, the names below it count too.
    pub fn affect(&self, path: &[u8], lists: bool) -> bool {
        let folder = [path.strip_suffix(b"/").unwrap_or(path), b"/"].concat();
        let mut ends = (0..folder.len()).filter(|at| folder[*at] == b'/');
        ends.any(|end| self.paths.contains(&folder[..end]))
            || lists && self.paths.range(folder.clone()..).next().is_some_and(|next| next.starts_with(&folder))
    }
}
