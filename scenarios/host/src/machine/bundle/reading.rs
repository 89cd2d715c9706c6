//! Reads a bundle into memory, and answers the questions of guests from it alone. No name in it is ever used as a real path.

use super::{FORMAT, Hashed, MAX_BYTES, MAX_ENTRIES, RUN, VERSION, append_checksum, entry_of, too_large};
use crate::machine::local::{bytes_of, in_memory, lock};
use crate::machine::record::{NOT_FOUND, error};
use crate::machine::{MACHINE, Record, Text};
use sim_guest::{FileStatus, LocalFiles, RealFiles};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Mutex};

/// The entry with the checksum, and the two empty blocks that end an archive.
const END_BYTES: usize = 2048;
/// From this size on, an entry keeps a descriptor, so that all guests share its pages. A process often has only 1,024.
const LARGE: u64 = 1 << 20;
const MAX_DESCRIPTORS: usize = 500;
const MAX_RECORD_BYTES: u64 = 256 << 20;
const MAX_UNKNOWN: usize = 100;

enum Content {
    Bytes(Vec<u8>),
    Open(Arc<File>),
}

struct Entries(BTreeMap<Text, Content>);

impl Entries {
    fn read(from: impl Read) -> io::Result<Self> {
        let (mut all, mut descriptors) = (BTreeMap::new(), 0);
        for entry in tar::Archive::new(from).entries()? {
            let mut entry = entry?;
            // A sparse entry could be far larger than the archive.
            if !entry.header().entry_type().is_file() || all.len() >= MAX_ENTRIES {
                return Err(io::ErrorKind::InvalidData.into());
            }

            let (name, size) = (Text::of(&*entry.path()?), entry.size());
            let content = if size >= LARGE && descriptors < MAX_DESCRIPTORS {
                descriptors += 1;
                let mut file = sim_guest::memory_file()?;
                io::copy(&mut BufReader::with_capacity(1 << 17, entry), &mut file)?;
                Content::Open(file.into())
            } else {
                let mut bytes = Vec::with_capacity(size.min(LARGE) as usize);
                entry.read_to_end(&mut bytes)?;
                Content::Bytes(bytes)
            };
            all.insert(name, content);
        }
        Ok(Entries(all))
    }

    fn open(&self, name: &Path) -> io::Result<Arc<File>> {
        match self.0.get(name.as_os_str()).ok_or_else(|| error(NOT_FOUND))? {
            Content::Bytes(bytes) => in_memory(bytes),
            Content::Open(file) => Ok(file.clone()),
        }
    }
}

pub struct Bundle {
    pub record: Arc<Record>,
    entries: Entries,
    /// The first paths that guests have asked for, and those of the recorded run had not.
    unknown: Mutex<Vec<String>>,
}

fn check_start(file: &File) -> io::Result<()> {
    let mut start = [0; 1024];
    let count = file.read_at(&mut start, 0)?;
    let is_compressed =
        [&b"\x1f\x8b"[..], b"PK", b"\x28\xb5", b"\xfd7z", b"BZh"].iter().any(|magic| start.starts_with(magic));
    Err(io::Error::other(match () {
        () if is_compressed => "it is compressed; unpack it to the tar archive that `trial pack` wrote",
        () if !start.starts_with(FORMAT.as_bytes()) => "it is not a bundle as `trial pack` writes it",
        () if count == start.len() && !start[512..].starts_with(VERSION) => "this build does not read its version",
        () => return Ok(()),
    }))
}

/// Fails unless each byte is as it was written.
fn read_whole(file: &File) -> io::Result<Entries> {
    let damaged = || io::Error::other("it was cut or changed after `trial pack` wrote it");
    let size = Some(file.metadata()?.len()).filter(|size| *size <= MAX_BYTES).ok_or_else(too_large)?;
    let body_bytes = size.checked_sub(END_BYTES as u64).ok_or_else(damaged)?;

    let mut body = Hashed::new(BufReader::new(file).take(body_bytes));
    let entries =
        Entries::read(&mut body).map_err(|error| if error.raw_os_error().is_some() { error } else { damaged() })?;

    let (mut end, mut expected) = ([0; END_BYTES], tar::Builder::new(Vec::new()));
    file.read_exact_at(&mut end, body_bytes)?;
    append_checksum(&mut expected, body.hash.digest128())?;
    if body.bytes == body_bytes && expected.into_inner()? == end { Ok(entries) } else { Err(damaged()) }
}

impl Bundle {
    pub fn read(path: &Path) -> io::Result<Self> {
        if !path.metadata()?.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        let file = LocalFiles.content(path)?;
        check_start(&file)?;
        let entries = read_whole(&file)?;

        let bytes = entries.open(&Path::new(RUN).join(MACHINE)).ok().and_then(|file| bytes_of(&file, MAX_RECORD_BYTES));
        let record = bytes
            .ok_or("it is missing or too large".to_owned())
            .and_then(|bytes| user_text::decode(&bytes).map_err(|why| why.to_string()))
            .and_then(|text| Record::decode(&text));
        let record = record.map_err(|why| io::Error::other(format!("{MACHINE}: {why}")))?;
        Ok(Bundle { record: record.into(), entries, unknown: Mutex::default() })
    }

    /// Opens a file of the run's folder.
    pub fn file_of_run(&self, name: &str) -> io::Result<File> {
        File::open(sim_guest::path_of_open(&*self.entries.open(&Path::new(RUN).join(name))?))
    }

    /// The files that the recorded run has read, and that were not packed.
    pub fn left_out(&self) -> Vec<String> {
        let absent = self.record.files.read().filter(|path| !self.entries.0.contains_key(entry_of(path).as_os_str()));
        absent.map(|path| path.display().to_string()).collect()
    }

    /// The paths that seemed to be missing, because the recorded run never asked for them.
    pub fn unknown(&self) -> Vec<String> {
        lock(&self.unknown).clone()
    }

    fn lacks<T>(&self, path: &Path) -> io::Result<T> {
        let (mut unknown, path) = (lock(&self.unknown), path.display().to_string());
        if unknown.len() < MAX_UNKNOWN && !unknown.contains(&path) {
            unknown.push(path);
        }
        Err(error(NOT_FOUND))
    }
}

impl RealFiles for Bundle {
    fn status(&self, path: &Path) -> io::Result<FileStatus> {
        self.record.files.status(path).unwrap_or_else(|| self.lacks(path))
    }

    fn names(&self, path: &Path) -> io::Result<Vec<(OsString, u32)>> {
        self.record.files.names(path).unwrap_or_else(|| self.lacks(path))
    }

    fn content(&self, path: &Path) -> io::Result<Arc<File>> {
        self.record.files.check_readable(path)?;
        if self.record.files.contents.contains_key(path.as_os_str()) {
            self.entries.open(&entry_of(path))
        } else {
            self.lacks(path)
        }
    }
}
