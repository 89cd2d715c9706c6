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

/// What a host has written: each path with its [`FileStatus::kind`], and its content or the target of its link.
#[must_use]
pub fn written_files(disk: DiskContent) -> Vec<(PathBuf, u32, Bytes)> {
    let disk = LeanMap::from_iter(disk);
    let Some(records) = disk.get(JOURNAL).map(|bytes| journal::read(bytes).0.concat()) else {
        return disk.into_iter().map(|(path, content)| (path.into(), FileStatus::FILE, content)).collect();
    };

    let (mut names, mut inodes) = (LeanMap::new(), LeanMap::new());
    for change in changes(&records) {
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
        Some((path, *kind, disk.get(&format!("{FOLDER}/{inode}")).unwrap_or(target).clone()))
    };
    names.into_iter().filter_map(described).collect()
}
