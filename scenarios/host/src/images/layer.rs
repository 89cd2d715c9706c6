//! Applies the layers of an image to its tree, as "Image Layer Filesystem Changeset" of the OCI specification
//! describes.

use super::archive::{Metered, decompressed, invalid, too_large};
use super::cache::Cache;
use super::digest::{Digest, Hashed};
use super::tree::{Entry, Tree, split};
use super::{MAX_BYTES, MAX_ENTRIES, MAX_METADATA_BYTES, MAX_NAME_BYTES};
use sim_guest::FileStatus;
use std::cell::Cell;
use std::io::{self, Read};
use tar::EntryType;

const WHITEOUT: &[u8] = b".wh.";
const OPAQUE: &[u8] = b".wh..wh..opq";

pub(crate) struct Layers<'a> {
    cache: &'a Cache,
    pub(crate) tree: Tree,
    /// The number of the current layer, from 1.
    layer: usize,
    /// What all layers so far have used of the limits.
    entries: usize,
    name_bytes: usize,
    bytes: u64,
}

impl<'a> Layers<'a> {
    pub(crate) fn new(cache: &'a Cache) -> Self {
        let tree = Tree([(Vec::new(), Entry::folder())].into());
        Layers { cache, tree, layer: 0, entries: 0, name_bytes: 0, bytes: 0 }
    }

    /// Returns the digest of the layer after decompression.
    pub(crate) fn apply(&mut self, layer: impl Read) -> io::Result<Digest> {
        self.layer += 1;
        let mut hashed = Hashed::new(decompressed(layer)?);
        let allowance = Cell::new(MAX_METADATA_BYTES);
        let mut archive = tar::Archive::new(Metered(&mut hashed, &allowance));
        for entry in archive.entries()? {
            let mut entry = entry?;
            let headers = MAX_METADATA_BYTES.saturating_sub(allowance.replace(u64::MAX));
            self.bytes = self.bytes.saturating_add(headers).saturating_add(entry.size());
            if self.bytes > MAX_BYTES {
                return Err(too_large());
            }
            self.add(&mut entry)?;
            io::copy(&mut entry, &mut io::sink())?;
            allowance.set(MAX_METADATA_BYTES);
        }
        // The digest covers the padding too.
        io::copy(&mut archive.into_inner(), &mut io::sink())?;
        Ok(hashed.digest())
    }

    fn add(&mut self, from: &mut tar::Entry<'_, impl Read>) -> io::Result<()> {
        let path = self.tree.resolve_folder(&from.path_bytes())?;
        let (folder, name) = split(&path);
        let target = from.link_name_bytes().unwrap_or_default().into_owned();
        if path.contains(&0) || target.len() > 4096 {
            return Err(invalid("a path has a zero byte, or a link has more than 4096 bytes"));
        }

        let mut names = 1;
        if name == OPAQUE {
            self.tree.clear(folder, self.layer);
        } else if let Some(hidden) = name.strip_prefix(WHITEOUT) {
            let hidden = [folder, b"/", hidden].concat();
            self.tree.clear(&hidden, self.layer);
            if self.tree.0.get(&hidden).is_some_and(|entry| entry.layer < self.layer) {
                self.tree.0.remove(&hidden);
            }
        } else if let Some(entry) = self.entry(from, &target)? {
            names = self.tree.insert(path.clone(), Entry { layer: self.layer, ..entry })?;
        }

        self.entries += names;
        self.name_bytes += names * path.len() + target.len();
        if self.entries > MAX_ENTRIES || self.name_bytes > MAX_NAME_BYTES {
            return Err(invalid(format!(
                "it has more than {MAX_ENTRIES} files, or {} MiB of names",
                MAX_NAME_BYTES >> 20
            )));
        }
        Ok(())
    }

    /// `None` for a device or a pipe. A guest has devices of its own.
    fn entry(&self, from: &mut tar::Entry<'_, impl Read>, target: &[u8]) -> io::Result<Option<Entry>> {
        let header = from.header();
        let size = from.size();
        // Some tools leave fields empty.
        let id =
            |id: io::Result<u64>| u32::try_from(id.unwrap_or(0)).map_err(|_| invalid("an owner's id is too large"));
        let owner = (id(header.uid())?, id(header.gid())?);
        let mode = header.mode().unwrap_or(0) & 0o7777;
        let modified = header.mtime().unwrap_or(0).try_into().unwrap_or(0);
        let of_kind = |kind: u32| Entry { mode: kind | mode, owner, ..Entry::default() };
        Ok(Some(match header.entry_type() {
            EntryType::Directory => of_kind(FileStatus::FOLDER),
            EntryType::Symlink => {
                Entry { target: target.to_vec(), size: target.len() as u64, ..of_kind(FileStatus::LINK | 0o777) }
            }
            EntryType::Link => {
                let original = self.tree.0.get(&self.tree.resolve_folder(target)?);
                let missing =
                    || invalid(format!("a hard link leads to no file: {:.200?}", String::from_utf8_lossy(target)));
                original.filter(|entry| entry.kind() != FileStatus::FOLDER).ok_or_else(missing)?.clone()
            }
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                Entry { size, modified, content: self.cache.store(from, size)?, ..of_kind(FileStatus::FILE) }
            }
            _ => return Ok(None),
        }))
    }
}
