//! The files below a guest's own layer.

use crate::paths::{bytes, path_from};
use crate::protocol::{Question, Reply};
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The only way in which a guest reaches the real machine. Each path is absolute, and has a link at most at its end.
pub trait RealFiles: Send + Sync {
    /// Does not follow a link.
    fn status(&self, path: &Path) -> io::Result<FileStatus>;
    /// The names in a folder in any order, each with its [`FileStatus::kind`].
    fn names(&self, path: &Path) -> io::Result<Vec<(OsString, u32)>>;
    /// Opens a regular file. The guest does not use its position.
    fn content(&self, path: &Path) -> io::Result<Arc<File>>;
    /// The user and the group of a file in an image. `None` if the file belongs to whoever asks.
    fn owner(&self, _path: &Path) -> Option<(u32, u32)> {
        None
    }
}

/// What a guest sees of a real name. Only regular files have a time, and folders have no size.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct FileStatus {
    /// The type and the permissions.
    pub mode: u32,
    /// In bytes.
    pub size: u64,
    /// Nanoseconds since 1970.
    pub modified: i64,
    /// Of a symbolic link.
    pub target: PathBuf,
}

impl FileStatus {
    /// `S_IFREG`
    pub const FILE: u32 = 0o100_000;
    /// `S_IFDIR`
    pub const FOLDER: u32 = 0o040_000;
    /// `S_IFLNK`
    pub const LINK: u32 = 0o120_000;
    /// `S_IFMT`
    pub const KIND: u32 = 0o170_000;

    /// The type in its mode.
    #[must_use]
    pub fn kind(&self) -> u32 {
        self.mode & Self::KIND
    }
}

/// The files of this machine, as they are.
pub struct LocalFiles;

impl RealFiles for LocalFiles {
    fn status(&self, path: &Path) -> io::Result<FileStatus> {
        let real = path.symlink_metadata()?;
        let modified = real.mtime().wrapping_mul(1_000_000_000).wrapping_add(real.mtime_nsec());
        Ok(FileStatus {
            mode: real.mode(),
            size: if real.is_dir() { 0 } else { real.len() },
            modified: if real.is_file() { modified } else { 0 },
            target: if real.is_symlink() { path.read_link()? } else { PathBuf::new() },
        })
    }

    fn names(&self, path: &Path) -> io::Result<Vec<(OsString, u32)>> {
        let kind_of = |entry: &std::fs::DirEntry| match entry.file_type() {
            Ok(kind) if kind.is_file() => FileStatus::FILE,
            Ok(kind) if kind.is_dir() => FileStatus::FOLDER,
            _ => entry.metadata().map_or(0, |real| real.mode() & FileStatus::KIND),
        };
        path.read_dir()?.map(|entry| entry.map(|entry| (entry.file_name(), kind_of(&entry)))).collect()
    }

    fn content(&self, path: &Path) -> io::Result<Arc<File>> {
        // Opening a pipe would wait.
        if !path.metadata()?.is_file() {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        File::open(path).map(Arc::new)
    }
}

/// A path under which this process and its children find a file while it is open.
#[must_use]
pub fn path_of_open(file: &File) -> PathBuf {
    format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd()).into()
}

/// Creates a file that has no name, and is only in memory.
///
/// # Errors
/// The machine has no descriptor left, or cannot run guests.
pub fn memory_file() -> io::Result<File> {
    #[cfg(has_guests)]
    return Ok(rustix::fs::memfd_create("guest", rustix::fs::MemfdFlags::CLOEXEC)?.into());
    #[cfg(not(has_guests))]
    Err(io::Error::other("this needs Linux on x86-64"))
}

/// `held` keeps a file open until the loader has opened it too.
pub(crate) fn reply(files: &dyn RealFiles, question: Question, held: &mut Option<Arc<File>>) -> io::Result<Vec<Reply>> {
    Ok(match question {
        Question::Status { path } => {
            let path = path_from(path);
            let FileStatus { mode, size, modified, target } = files.status(&path)?;
            let owner = files.owner(&path).map(|(user, group)| Reply::Owner { user, group });
            owner.into_iter().chain([Reply::Status { mode, size, modified, target: bytes(target) }]).collect()
        }
        Question::Names { path } => {
            let names = files.names(&path_from(path))?.into_iter();
            names.map(|(name, kind)| Reply::Name { name: name.into_encoded_bytes(), kind }).collect()
        }
        Question::Content { path } => {
            vec![Reply::Content { place: bytes(path_of_open(held.insert(files.content(&path_from(path))?))) }]
        }
        Question::Setup | Question::Unchanged { .. } => Vec::new(),
    })
}
