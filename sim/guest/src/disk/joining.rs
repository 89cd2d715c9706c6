//! Puts the files of several guests on one disk, so that another guest can look at all of them.

use super::journal::{self, FOLDER, JOURNAL};
use super::{FIRST_VOLATILE, changes};
use crate::protocol::{Change, Wire};
use bytes::Bytes;

/// The files of a host's disk, by path.
pub type DiskContent = Vec<(String, Bytes)>;

const SYMBOLIC_LINK: u32 = 0o120_777;

/// The disk of one guest, and where another guest sees it.
pub struct GuestDisk {
    /// One of the `empty_folders` of the other guest's program.
    pub place: String,
    /// The folder that appears there. It is empty for the root of a container.
    pub folder: String,
    /// All files of the disk.
    pub content: DiskContent,
}

/// Returns a disk with the folder of each guest at its place. Unless the first guest is a container, all its files are
/// also under their own names. No file has an owner.
#[must_use]
pub fn join_guests(disks: Vec<GuestDisk>) -> DiskContent {
    let (mut joined, mut records, mut last_inode) = (Vec::new(), Vec::new(), 0);
    let first = disks.first().filter(|disk| !disk.folder.is_empty());
    let first = first.map(|disk| (disk.place.clone(), disk.folder.clone()));
    for (index, GuestDisk { place, folder, content: files }) in disks.into_iter().enumerate() {
        let offset = last_inode;
        let mut renumber = |inode: u32| match inode {
            FIRST_VOLATILE.. => u32::MAX,
            _ => {
                last_inode = last_inode.max(inode + offset);
                inode + offset
            }
        };
        // Other names are kept below a folder that does not exist, because a later change may move them into view.
        let relocate = |path: &mut Vec<u8>| match path.strip_prefix(folder.as_bytes()) {
            _ if index == 0 && first.is_some() => {}
            Some(rest @ ([] | [b'/', ..])) => *path = [place.as_bytes(), rest].concat(),
            _ => *path = [place.as_bytes(), b".hidden", path].concat(),
        };

        for (path, content) in files {
            if path == JOURNAL {
                let own = journal::read(&content).0.concat();
                let own = changes(&own).filter_map(|change| translated(change, &mut renumber, &relocate));
                own.for_each(|change| change.put(&mut records));
            } else if let Some(inode) = path.strip_prefix(FOLDER).and_then(|rest| rest.get(1..)?.parse().ok()) {
                joined.push((format!("{FOLDER}/{}", renumber(inode)), content));
            }
        }
    }

    if let Some((place, folder)) = first {
        Change::Inode { inode: last_inode + 1, mode: SYMBOLIC_LINK, target: folder.into() }.put(&mut records);
        Change::Link { path: place.into(), inode: last_inode + 1 }.put(&mut records);
    }
    joined.push((JOURNAL.to_owned(), journal::frame(records, 0).0.into()));
    joined
}

fn translated(
    mut change: Change,
    renumber: &mut dyn FnMut(u32) -> u32,
    relocate: &dyn Fn(&mut Vec<u8>),
) -> Option<Change> {
    match &mut change {
        Change::Link { path, inode } => {
            relocate(path);
            *inode = renumber(*inode);
        }
        Change::Owner { .. } | Change::Folder { .. } => return None,
        Change::Unlink { path } | Change::Replace { root: path, .. } => relocate(path),
        Change::Move { from, to } => [from, to].into_iter().for_each(relocate),
        Change::Inode { inode, .. }
        | Change::Number { inode, .. }
        | Change::Attribute { inode, .. }
        | Change::NoAttribute { inode, .. } => *inode = renumber(*inode),
    }
    Some(change)
}
