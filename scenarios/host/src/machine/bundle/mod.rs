//! A run with all that it has read, in a tar archive.
//!
//! The entry `format` comes first. `run/` has the files that `replay` needs of the run's folder, and `files/` those of the guests.
//! The last entry, `checksum`, has a hash of all bytes before it.

mod reading;
#[cfg(test)]
mod tests;
mod writing;

pub use reading::Bundle;
pub use writing::Writer;

use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::Xxh3;

const FORMAT: &str = "format";
const VERSION: &[u8] = b"kafka-trial bundle 1\n";
/// The folder with the files of the run.
const RUN: &str = "run";

/// A replay holds all of it in memory.
const MAX_BYTES: u64 = 4 << 30;
const MAX_ENTRIES: usize = 100_000;

fn too_large() -> io::Error {
    io::Error::other(format!("a bundle has at most {} GiB in {MAX_ENTRIES} files", MAX_BYTES >> 30))
}

/// The entry for a file of the guests.
fn entry_of(path: &Path) -> PathBuf {
    Path::new("files").join(path.strip_prefix("/").unwrap_or(path))
}

fn append(archive: &mut tar::Builder<impl Write>, name: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::Regular);
    header.set_size(bytes.len() as u64);
    header.set_mode(0o600);
    header.set_uid(0);
    header.set_gid(0);
    archive.append_data(&mut header, name, bytes)
}

fn append_checksum(archive: &mut tar::Builder<impl Write>, hash: u128) -> io::Result<()> {
    append(archive, "checksum".as_ref(), format!("{hash:032x}\n").as_bytes())
}

/// Hashes and counts the bytes that pass through.
struct Hashed<T> {
    inner: T,
    hash: Xxh3,
    bytes: u64,
}

impl<T> Hashed<T> {
    fn new(inner: T) -> Self {
        Hashed { inner, hash: Xxh3::new(), bytes: 0 }
    }

    fn add(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.hash.update(bytes);
        self.bytes += bytes.len() as u64;
        if self.bytes > MAX_BYTES { Err(too_large()) } else { Ok(bytes.len()) }
    }
}

impl<T: Read> Read for Hashed<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.inner.read(buffer).and_then(|count| self.add(&buffer[..count]))
    }
}

impl<T: Write> Write for Hashed<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.inner.write(bytes).and_then(|count| self.add(&bytes[..count]))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}
