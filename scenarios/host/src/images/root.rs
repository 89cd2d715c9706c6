//! What a container sees below its own changes: its image, and the files of this machine that are mounted into it.

use super::image::Image;
use super::tree::Entry;
use serde::{Deserialize, Serialize};
use sim_guest::{FileStatus, RealFiles};
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Linux's number for a missing file.
const NOT_FOUND: i32 = 2;

/// A bind mount. Its files belong to whoever asks, and the container's changes stay on its simulated disk.
#[derive(Clone, Serialize, Deserialize)]
pub struct Bind {
    pub source: PathBuf,
    /// Absolute, and without links.
    pub target: PathBuf,
}

pub struct Root {
    pub image: Arc<Image>,
    pub binds: Vec<Bind>,
    /// A volume shows the files of the image, also inside a bind mount.
    pub volumes: Vec<PathBuf>,
    pub working_folder: PathBuf,
    /// Answers for the sources of the binds.
    pub machine: Arc<dyn RealFiles>,
}

fn key(path: &Path) -> &[u8] {
    let bytes = path.as_os_str().as_bytes();
    bytes.strip_suffix(b"/").unwrap_or(bytes)
}

fn not_found() -> io::Error {
    io::Error::from_raw_os_error(NOT_FOUND)
}

impl Root {
    /// The path on this machine of a path in a bind mount.
    #[must_use]
    pub fn source_of(&self, path: &Path) -> Option<PathBuf> {
        let inside = self.binds.iter().filter_map(|bind| Some((bind, path.strip_prefix(&bind.target).ok()?)));
        let (bind, rest) = inside.min_by_key(|(_, rest)| rest.as_os_str().len())?;
        if self.volumes.iter().any(|volume| path.starts_with(volume) && !bind.target.starts_with(volume)) {
            return None;
        }
        Some(bind.source.components().chain(rest.components()).collect())
    }

    fn entry(&self, path: &Path) -> Option<&Entry> {
        self.image.tree.0.get(key(path))
    }

    /// The paths that exist even if the image lacks them.
    fn mount_points(&self) -> impl Iterator<Item = &PathBuf> {
        self.volumes.iter().chain([&self.working_folder]).chain(self.binds.iter().map(|bind| &bind.target))
    }
}

impl RealFiles for Root {
    fn status(&self, path: &Path) -> io::Result<FileStatus> {
        let of_image = |entry: &Entry| FileStatus {
            mode: entry.mode,
            size: entry.size,
            modified: i64::from(entry.modified) * 1_000_000_000,
            target: OsStr::from_bytes(&entry.target).into(),
        };
        let status = match self.source_of(path) {
            Some(source) => self.machine.status(&source),
            None => self.entry(path).map(of_image).ok_or_else(not_found),
        };
        match status {
            // An engine creates such folders.
            Err(error)
                if error.kind() == ErrorKind::NotFound && self.mount_points().any(|point| point.starts_with(path)) =>
            {
                Ok(of_image(&Entry::folder()))
            }
            status => status,
        }
    }

    fn names(&self, path: &Path) -> io::Result<Vec<(OsString, u32)>> {
        let of_image = |(name, entry): (&[u8], &Entry)| (OsStr::from_bytes(name).to_owned(), entry.kind());
        let mut names: BTreeMap<_, _> = match self.source_of(path).map(|source| self.machine.names(&source)) {
            Some(Err(error)) if error.kind() == ErrorKind::NotFound => BTreeMap::new(),
            Some(names) => names?.into_iter().collect(),
            None => self.image.tree.children(key(path)).map(of_image).collect(),
        };
        for name in self.mount_points().filter_map(|point| point.strip_prefix(path).ok()?.iter().next()) {
            names.insert(name.to_owned(), self.status(&path.join(name))?.kind());
        }
        Ok(names.into_iter().collect())
    }

    fn content(&self, path: &Path) -> io::Result<Arc<File>> {
        if let Some(source) = self.source_of(path) {
            return self.machine.content(&source);
        }
        let file = self.entry(path).filter(|entry| entry.kind() == FileStatus::FILE).ok_or_else(not_found)?;
        File::open(self.image.cache().content(file.content)).map(Arc::new)
    }

    fn owner(&self, path: &Path) -> Option<(u32, u32)> {
        self.source_of(path).is_none().then(|| self.entry(path).map_or((0, 0), |entry| entry.owner))
    }
}
