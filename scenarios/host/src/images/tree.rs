//! The files of an image, by path.

use super::archive::invalid;
use super::digest::Digest;
use serde::{Deserialize, Serialize};
use sim_guest::FileStatus;
use std::collections::BTreeMap;
use std::io;

/// As in Linux.
const MAX_LINKS: u32 = 40;
const MAX_PATH: usize = 4096;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The type and the permissions.
    pub(crate) mode: u32,
    pub(crate) owner: (u32, u32),
    pub(crate) size: u64,
    /// Seconds since 1970.
    pub(crate) modified: u32,
    /// Of a symbolic link.
    pub(crate) target: Vec<u8>,
    pub(crate) content: Digest,
    /// The last layer that has this name or one below it.
    #[serde(skip)]
    pub(crate) layer: usize,
}

impl Entry {
    pub(crate) fn folder() -> Self {
        Entry { mode: FileStatus::FOLDER | 0o755, ..Entry::default() }
    }

    pub(crate) fn kind(&self) -> u32 {
        self.mode & FileStatus::KIND
    }
}

/// Each path has a slash before each of its names, so the root is the empty path.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Tree(pub(crate) BTreeMap<Vec<u8>, Entry>);

/// Splits a path into its folder and its last name.
pub(crate) fn split(path: &[u8]) -> (&[u8], &[u8]) {
    path.iter().rposition(|byte| *byte == b'/').map_or((b"", path), |slash| (&path[..slash], &path[slash + 1..]))
}

impl Tree {
    /// Follows all links, and never leaves the image. Names that do not exist stay as they are.
    pub(crate) fn resolve<'a>(&'a self, given: &'a [u8]) -> io::Result<Vec<u8>> {
        let names = |path: &'a [u8]| path.rsplit(|byte| *byte == b'/');
        let mut path = Vec::new();
        let mut rest = Vec::from_iter(names(given));
        let mut links = 0;
        while let Some(name) = rest.pop() {
            let folder = path.len();
            match name {
                b"" | b"." => continue,
                b".." => path.truncate(split(&path).0.len()),
                _ => path.extend([b"/", name].concat()),
            }
            if let Some(link) = self.0.get(&path).filter(|entry| entry.kind() == FileStatus::LINK) {
                path.truncate(if link.target.starts_with(b"/") { 0 } else { folder });
                rest.extend(names(&link.target));
                links += 1;
            }
            if links > MAX_LINKS || path.len() > MAX_PATH {
                return Err(invalid(format!("a path has more than {MAX_LINKS} links or {MAX_PATH} bytes")));
            }
        }
        Ok(path)
    }

    /// Like [`Tree::resolve`], but a link at the end is not followed.
    pub(crate) fn resolve_folder(&self, given: &[u8]) -> io::Result<Vec<u8>> {
        let end = given.iter().rposition(|byte| *byte != b'/').map_or(0, |last| last + 1);
        match split(&given[..end]) {
            (_, b"" | b"." | b"..") => self.resolve(given),
            (_, name) if name.len() > 255 => Err(invalid("a name has more than 255 bytes")),
            (folder, name) => Ok([&self.resolve(folder)?, &b"/"[..], name].concat()),
        }
    }

    fn range_below(path: &[u8]) -> std::ops::Range<Vec<u8>> {
        // This digit follows the slash in ASCII.
        [path, b"/"].concat()..[path, b"0"].concat()
    }

    /// The names in a folder.
    pub(crate) fn children(&self, path: &[u8]) -> impl Iterator<Item = (&[u8], &Entry)> {
        let start = path.len() + 1;
        let below = self.0.range(Self::range_below(path)).map(move |(name, entry)| (&name[start..], entry));
        below.filter(|(name, _)| !name.contains(&b'/'))
    }

    /// Removes what the layers before `layer` have below a path.
    pub(crate) fn clear(&mut self, path: &[u8], layer: usize) {
        self.0.extract_if(Self::range_below(path), |_, entry| entry.layer < layer).for_each(drop);
    }

    /// Adds an entry, and the folders above it that are missing. Only a folder keeps the names below its path.
    /// Returns how many names are new.
    pub(crate) fn insert(&mut self, path: Vec<u8>, entry: Entry) -> io::Result<usize> {
        let mut folder = &path[..];
        let before = self.0.len();
        if path.is_empty() && entry.kind() != FileStatus::FOLDER {
            return Err(invalid("its root is not a folder"));
        }
        while !folder.is_empty() {
            folder = split(folder).0;
            let above = self.0.entry(folder.to_vec()).or_insert_with(Entry::folder);
            if above.kind() != FileStatus::FOLDER {
                return Err(invalid(format!("{:.200?} is below a file", String::from_utf8_lossy(&path))));
            } else if std::mem::replace(&mut above.layer, entry.layer) == entry.layer {
                break;
            }
        }
        let added = self.0.len() - before + 1;
        if entry.kind() != FileStatus::FOLDER {
            self.clear(&path, usize::MAX);
        }
        self.0.insert(path, entry);
        Ok(added)
    }
}
