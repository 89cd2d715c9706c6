//! Reads a host's disk as its guest would see it.

use super::journal::{self, FOLDER, JOURNAL};
use super::{DiskContent, changes};
use crate::paths::path_from;
use crate::protocol::{Change, is_replaced};
use crate::real_files::FileStatus;
use broker_types::lean::LeanMap;
use bytes::Bytes;
use std::path::{Path, PathBuf};

/// Removes a name and all names below it, and returns them.
fn take_tree(names: &mut LeanMap<PathBuf, u32>, root: &Path) -> Vec<(PathBuf, u32)> {
    let below = names.range(root.to_owned()..).take_while(|(path, _)| path.starts_with(root));
    let paths: Vec<PathBuf> = below.map(|(path, _)| path.clone()).collect();
    paths.iter().filter_map(|path| names.remove_entry(path)).collect()
}

/// A name that a guest has created or changed.
pub struct WrittenFile {
    /// The absolute path.
    pub path: PathBuf,
    /// [`FileStatus::kind`]
    pub kind: u32,
    /// The same in each start of the guest.
    pub inode: u32,
    /// For a link, its target.
    pub content: Bytes,
}

/// What a host has written.
#[must_use]
pub fn written_files(disk: DiskContent) -> Vec<WrittenFile> {
    let disk = LeanMap::from_iter(disk);
    let Some(records) = disk.get(JOURNAL).map(|bytes| journal::read(bytes).0.concat()) else {
        let file =
            |(path, content): (String, _)| WrittenFile { path: path.into(), kind: FileStatus::FILE, inode: 0, content };
        return disk.into_iter().map(file).collect();
    };
    files_after(changes(&records), &|inode| disk.get(&format!("{FOLDER}/{inode}")).cloned())
}

/// The names that these changes leave. `content` returns the bytes of an inode, if it has any.
pub(crate) fn files_after(
    changes: impl Iterator<Item = Change>,
    content: &dyn Fn(u32) -> Option<Bytes>,
) -> Vec<WrittenFile> {
    let (mut names, mut inodes) = (LeanMap::new(), LeanMap::new());
    for change in changes {
        match change {
            Change::Inode { inode, mode, target } => {
                inodes.entry(inode).or_insert((mode & FileStatus::KIND, Bytes::from(target)));
            }
            Change::Link { path, inode } => drop(names.insert(path_from(path), inode)),
            Change::Unlink { path } => drop(take_tree(&mut names, &path_from(path))),
            Change::Move { from, to } => {
                for (path, inode) in take_tree(&mut names, &path_from(from.clone())) {
                    names.insert(path_from([&to, &path.as_os_str().as_encoded_bytes()[from.len()..]].concat()), inode);
                }
            }
            Change::Replace { root, volumes } => {
                names.retain(|path, _| !is_replaced(path.as_os_str().as_encoded_bytes(), &root, &volumes));
            }
            _ => {}
        }
    }

    let described = |(path, inode)| {
        let (kind, target) = inodes.get(&inode)?;
        Some(WrittenFile { path, kind: *kind, inode, content: content(inode).unwrap_or_else(|| target.clone()) })
    };
    names.into_iter().filter_map(described).collect()
}
