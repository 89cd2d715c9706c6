//! Files and directories.

use crate::Completion;
use bytes::Bytes;
use std::any::Any;
use std::path::Path;
use std::sync::Arc;

/// A node's file system. In a simulated world, each node has its own.
///
/// Durability follows POSIX: written bytes are durable once [`File::sync_data`] has returned, and a created, renamed or
/// removed name once [`Disk::sync_dir`] of its directory has returned. Before that, they survive a process crash, but
/// not a power loss. Only the user of the process can read new files and directories.
pub trait Disk: Send + Sync {
    /// Opens a file. Errors: `NotFound`, `AlreadyExists` (for `CreateNew`), `StorageFull`, other I/O errors.
    fn open(&self, path: &Path, mode: OpenMode) -> Completion<Arc<dyn File>>;
    /// Creates a directory and its missing parents.
    fn create_dir_all(&self, path: &Path) -> Completion<()>;
    /// Lists a directory, sorted by name. Error: `NotFound`.
    fn list(&self, path: &Path) -> Completion<Vec<DirEntry>>;
    /// Renames a file or directory. Replaces an existing file atomically.
    fn rename(&self, from: &Path, to: &Path) -> Completion<()>;
    /// Removes a file. Error: `NotFound`.
    fn remove_file(&self, path: &Path) -> Completion<()>;
    /// Removes a directory and its contents. Error: `NotFound`.
    fn remove_dir_all(&self, path: &Path) -> Completion<()>;
    /// Makes the directory's entries durable.
    fn sync_dir(&self, path: &Path) -> Completion<()>;
    /// Returns the size of the device that holds `path`.
    fn space(&self, path: &Path) -> Completion<DiskSpace>;
}

/// The size of a device in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskSpace {
    /// Used and free space.
    pub total: u64,
    /// What can still be written.
    pub free: u64,
}

/// How to open a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OpenMode {
    /// Read only. The file must exist.
    Read,
    /// Read and write. The file must exist.
    Write,
    /// Read and write. Creates the file if it is missing.
    Create,
    /// Read and write. The file must not exist.
    CreateNew,
}

/// A file or directory in a directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DirEntry {
    /// The name, without its directory.
    pub name: String,
    /// Whether the entry is a directory.
    pub is_dir: bool,
    /// The length in bytes. 0 for a directory.
    pub len: u64,
}

/// An open file. As in POSIX, it remains usable after its name was removed.
pub trait File: Send + Sync {
    /// Returns the length in bytes, without I/O.
    fn len(&self) -> u64;
    /// Whether the file is empty.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }
    /// Reads `len` bytes at `position`, or fewer at the end of the file. The result is ready immediately if the bytes
    /// are in the page cache.
    fn read_at(&self, position: u64, len: usize) -> Completion<Bytes>;
    /// Appends all `buffers` in order and returns the position of the first byte. The result is ready immediately,
    /// unless the page cache is full. After an error, part of the bytes may be in the file: the caller should truncate
    /// it.
    fn append(&self, buffers: Vec<Bytes>) -> Completion<u64>;
    /// Writes at a position inside the file, or at its end.
    fn write_at(&self, position: u64, bytes: Bytes) -> Completion<()>;
    /// Sets the length of the file. A longer file is filled with zeros.
    fn truncate(&self, len: u64) -> Completion<()>;
    /// Makes the current contents and length of the file durable. After an error, all bytes that were not durable may
    /// be lost, even if a later call succeeds, as on Linux.
    fn sync_data(&self) -> Completion<()>;
    /// Runs a read that needs the implementation's own type, such as `sendfile`. A file that wraps another lends that one.
    ///
    /// # Errors
    /// Those of `read`, and of opening the file again.
    fn lend(&self, read: &mut dyn FnMut(&dyn Any) -> std::io::Result<usize>) -> std::io::Result<usize> {
        read(self.as_any())
    }
    /// Lets the implementation that created the file recover its own type.
    fn as_any(&self) -> &dyn Any;
}
