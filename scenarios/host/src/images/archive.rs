//! The files of a tar archive or of an OCI layout, without unpacking them.

use super::digest::Digest;
use super::{MAX_BYTES, MAX_ENTRIES, MAX_METADATA_BYTES};
use serde::de::DeserializeOwned;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

const GZIP: &[u8] = &[0x1f, 0x8b];
const ZSTD: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];

pub(crate) enum Archive {
    Layout(PathBuf),
    /// With the position and the size of each file.
    Tar(File, BTreeMap<String, (u64, u64)>),
}

pub(crate) fn invalid(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.into())
}

pub(crate) fn too_large() -> io::Error {
    invalid(format!("it has more than {} GiB after decompression", MAX_BYTES >> 30))
}

/// Recognizes gzip and zstd by their first bytes.
pub(crate) fn decompressed<'a>(from: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut from = BufReader::with_capacity(1 << 16, from);
    let start = from.fill_buf()?;
    Ok(if start.starts_with(GZIP) {
        Box::new(flate2::bufread::MultiGzDecoder::new(from))
    } else if start.starts_with(ZSTD) {
        Box::new(zstd::Decoder::with_buffer(from)?)
    } else {
        Box::new(from)
    })
}

/// Fails when more than an allowance is read. The crate `tar` reads long names and extended headers of any size into
/// memory.
pub(crate) struct Metered<'a, R>(pub(crate) R, pub(crate) &'a Cell<u64>);

impl<R: Read> Read for Metered<'_, R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(into)?;
        let too_long = || invalid(format!("an entry has more than {} MiB of headers", MAX_METADATA_BYTES >> 20));
        self.1.set(self.1.get().checked_sub(count as u64).ok_or_else(too_long)?);
        Ok(count)
    }
}

impl<R: Seek> Seek for Metered<'_, R> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.0.seek(to)
    }
}

/// A name inside an archive, without `.` and `..`.
fn plain(name: &str) -> String {
    let mut parts = Vec::new();
    for part in name.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            _ => parts.push(part),
        }
    }
    parts.join("/")
}

impl Archive {
    /// A compressed archive is decompressed into a nameless file in `scratch`.
    pub(crate) fn open(path: &Path, scratch: &Path) -> io::Result<Self> {
        match path.metadata()? {
            status if status.is_dir() => return Ok(Archive::Layout(path.to_owned())),
            status if !status.is_file() => return Err(invalid("it is neither a regular file nor a folder")),
            _ => {}
        }

        let mut file = File::open(path)?;
        let mut start = Vec::new();
        (&file).take(4).read_to_end(&mut start)?;
        file.rewind()?;
        if start.starts_with(GZIP) || start.starts_with(ZSTD) {
            let mut copy = tempfile::tempfile_in(scratch)?;
            if io::copy(&mut decompressed(file)?.take(MAX_BYTES + 1), &mut copy)? > MAX_BYTES {
                return Err(too_large());
            }
            copy.rewind()?;
            file = copy;
        }
        let damaged = |error| invalid(format!("it is not a complete tar archive ({error})"));
        Self::list(&file).map(|files| Archive::Tar(file, files)).map_err(damaged)
    }

    fn list(file: &File) -> io::Result<BTreeMap<String, (u64, u64)>> {
        let allowance = Cell::new(MAX_METADATA_BYTES);
        let length = file.metadata()?.len();
        let mut files = BTreeMap::new();
        let mut links = Vec::new();
        for entry in tar::Archive::new(Metered(file, &allowance)).entries_with_seek()? {
            let entry = entry?;
            allowance.set(MAX_METADATA_BYTES);
            let name = plain(&String::from_utf8_lossy(&entry.path_bytes()));
            let target = entry.link_name_bytes().map(|target| String::from_utf8_lossy(&target).into_owned());
            if files.len() + links.len() >= MAX_ENTRIES {
                return Err(invalid(format!("it has more than {MAX_ENTRIES} entries")));
            } else if entry.raw_file_position().saturating_add(entry.size()) > length {
                return Err(invalid("its end is missing"));
            }
            match target {
                // No file of an image has such a long name.
                _ if name.len() + target.as_ref().map_or(0, String::len) > 400 => {}
                // `docker save` stores a layer that occurs twice as a link.
                Some(target) if entry.header().entry_type().is_symlink() => {
                    links.push((plain(&format!("{name}/../{target}")), name));
                }
                Some(target) => links.push((plain(&target), name)),
                None => drop(files.insert(name, (entry.raw_file_position(), entry.size()))),
            }
        }
        for (target, name) in links {
            files.extend(files.get(&target).copied().map(|place| (name, place)));
        }
        Ok(files)
    }

    pub(crate) fn file(&self, name: &str) -> io::Result<io::Take<File>> {
        let missing = || io::Error::new(io::ErrorKind::NotFound, format!("it lacks the file {name:.100}"));
        match self {
            Archive::Tar(file, files) => {
                let &(start, size) = files.get(&plain(name)).ok_or_else(missing)?;
                let mut file = file.try_clone()?;
                file.seek(SeekFrom::Start(start))?;
                Ok(file.take(size))
            }
            Archive::Layout(folder) => {
                let path = match name.strip_prefix("blobs/sha256/").and_then(Digest::parse) {
                    Some(digest) => folder.join(blob(digest)),
                    None if name == "index.json" => folder.join("index.json"),
                    None => return Err(missing()),
                };
                let status = path.symlink_metadata().ok().filter(std::fs::Metadata::is_file).ok_or_else(missing)?;
                Ok(File::open(path)?.take(status.len()))
            }
        }
    }

    /// Returns a JSON file with its digest.
    pub(crate) fn json<T: DeserializeOwned>(&self, name: &str) -> io::Result<(T, Digest)> {
        let mut file = self.file(name)?;
        let mut bytes = Vec::new();
        if file.limit() > MAX_METADATA_BYTES {
            return Err(invalid(format!("{name:.100} has more than {} MiB", MAX_METADATA_BYTES >> 20)));
        }
        file.read_to_end(&mut bytes)?;
        let value = serde_json::from_slice(&bytes).map_err(|error| invalid(format!("{name:.100}: {error:.200}")))?;
        Ok((value, Digest::of(&bytes)))
    }
}

/// The name of a file in an OCI layout.
pub(crate) fn blob(digest: Digest) -> String {
    format!("blobs/sha256/{digest}")
}
