//! Writes a bundle.

use super::{FORMAT, Hashed, MAX_ENTRIES, RUN, VERSION, append, append_checksum, entry_of, too_large};
use crate::machine::{MACHINE, Record};
use std::fs::File;
use std::io;
use std::path::Path;

pub struct Writer<'a> {
    archive: tar::Builder<Hashed<&'a File>>,
    entries: usize,
}

impl<'a> Writer<'a> {
    pub fn new(file: &'a File, record: &Record) -> io::Result<Self> {
        let mut writer = Writer { archive: tar::Builder::new(Hashed::new(file)), entries: 0 };
        writer.add(FORMAT.as_ref(), VERSION)?;
        writer.add_of_run(MACHINE, &record.encode()?)?;
        Ok(writer)
    }

    fn add(&mut self, name: &Path, bytes: &[u8]) -> io::Result<()> {
        self.entries += 1;
        if self.entries > MAX_ENTRIES { Err(too_large()) } else { append(&mut self.archive, name, bytes) }
    }

    pub fn add_of_run(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.add(&Path::new(RUN).join(name), bytes)
    }

    pub fn add_of_guests(&mut self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        self.add(&entry_of(path), bytes)
    }

    /// Returns its size.
    pub fn finish(mut self) -> io::Result<u64> {
        let hash = self.archive.get_ref().hash.digest128();
        append_checksum(&mut self.archive, hash)?;
        let Hashed { inner: file, bytes, .. } = self.archive.into_inner()?;
        file.sync_all().map(|()| bytes)
    }
}
