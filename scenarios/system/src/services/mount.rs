//! A mount of a container.

use crate::error::ServiceError;
use scenarios_host::images::{Access, Content, Image};
use serde::{Deserialize, Serialize};
use sim_guest::Storage;
use std::path::{Component, Path, PathBuf};

/// The permissions of a tmpfs at a path that the image lacks.
const OF_TMPFS: u32 = 0o1777;
const NEW_FOLDER: Access = Access { mode: 0o755, owner: (0, 0) };

#[derive(Clone, Serialize, Deserialize)]
pub struct Mount {
    /// The path in the container.
    pub target: PathBuf,
    pub kind: Kind,
    pub is_read_only: bool,
    /// What identifies its files, if other containers see their changes.
    pub shared_as: Option<PathBuf>,
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Kind {
    /// A relative source counts from the folder of its member.
    Bind(PathBuf),
    /// An anonymous volume has no name.
    Volume { name: Option<String>, content: Content },
    /// A tmpfs. Without a `mode`, it has that of the image's folder.
    Memory { mode: Option<u32>, owner: (u32, u32), is_executable: bool },
    /// A config or a secret that the engine copies into the container.
    Text(String, Access),
}

impl Kind {
    /// `is_copy`: the volume begins with the files of the image.
    pub(crate) fn volume(name: Option<String>, is_copy: bool) -> Self {
        Kind::Volume { name, content: if is_copy { Content::Image } else { Content::Empty(NEW_FOLDER) } }
    }
}

impl Mount {
    pub fn new(target: impl Into<PathBuf>, kind: Kind) -> Self {
        Mount { target: target.into(), kind, is_read_only: false, shared_as: None }
    }

    /// Follows the image's links in the target, and takes the defaults that depend on the image.
    pub fn resolve(&mut self, image: &Image) -> Result<(), ServiceError> {
        self.target = image.resolve(&self.target.to_string_lossy()).map_err(ServiceError::ImageContent)?.into();
        if let Kind::Memory { mode: mode @ None, .. } = &mut self.kind {
            *mode = image.mode_of(&self.target);
        }
        self.target.parent().map(drop).ok_or(ServiceError::MountAtRoot)
    }

    /// Whether its files outlive their container.
    pub(crate) fn is_durable(&self) -> bool {
        matches!(self.kind, Kind::Bind(_) | Kind::Volume { .. })
    }

    /// `folder` is that of its member.
    pub fn content(&self, folder: &Path) -> Content {
        match &self.kind {
            Kind::Bind(source) => Content::Bind(beside(folder, source)),
            Kind::Volume { content, .. } => content.clone(),
            Kind::Memory { mode, owner, .. } => {
                Content::Empty(Access { mode: mode.unwrap_or(OF_TMPFS), owner: *owner })
            }
            Kind::Text(text, access) => Content::Text(text.clone(), *access),
        }
    }

    /// `None` for a copied file, which is no mount for the kernel.
    pub(crate) fn for_guest(&self) -> Option<sim_guest::Mount> {
        let (storage, is_executable) = match (&self.kind, &self.shared_as) {
            (Kind::Text(..), _) => return None,
            (Kind::Memory { is_executable, .. }, _) => (Storage::Memory, *is_executable),
            (_, Some(source)) => (Storage::Shared { source: source.clone() }, true),
            (_, None) => (Storage::Disk, true),
        };
        Some(sim_guest::Mount { path: self.target.clone(), storage, is_read_only: self.is_read_only, is_executable })
    }
}

/// Joins two paths, and removes each `..` together with the name before it.
pub fn beside(folder: &Path, path: impl AsRef<Path>) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in folder.join(path).components() {
        if part == Component::ParentDir { _ = plain.pop() } else { plain.push(part) }
    }
    plain
}
