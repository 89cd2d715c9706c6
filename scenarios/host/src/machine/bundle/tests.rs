#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

use super::{Bundle, Writer};
use crate::machine::Machine;
use crate::machine::local::bytes_of;
use sim_guest::RealFiles;
use std::os::unix::fs::FileExt;
use tempfile::NamedTempFile;

/// A bundle, and the one real file that its run has read.
fn packed() -> (NamedTempFile, NamedTempFile) {
    let (archive, read) = (NamedTempFile::new().unwrap(), NamedTempFile::with_prefix("long".repeat(40)).unwrap());
    let machine = Machine::default();
    std::fs::write(&read, "old").unwrap();
    machine.content(read.path()).unwrap();

    let mut writer = Writer::new(archive.as_file(), &machine.record()).unwrap();
    writer.add_of_guests(read.path(), b"old").unwrap();
    writer.finish().unwrap();
    (archive, read)
}

#[test]
fn a_bundle_shows_no_real_file() {
    let (archive, read) = packed();
    std::fs::write(&read, "changed").unwrap();
    let bundle = Bundle::read(archive.path()).unwrap();
    assert_eq!(bytes_of(&bundle.content(read.path()).unwrap(), 9).unwrap(), b"old");
    assert!(bundle.status(archive.path()).is_err() && bundle.content(archive.path()).is_err());
    assert!(bundle.names("/".as_ref()).is_err());
}

#[test]
fn a_change_of_any_byte_and_any_other_length_is_refused() {
    let (archive, _) = packed();
    let (bytes, file) = (std::fs::read(&archive).unwrap(), archive.as_file());
    for (at, byte) in (0..).zip(&bytes) {
        file.write_all_at(&[byte ^ 1], at).unwrap();
        assert!(Bundle::read(archive.path()).is_err(), "byte {at}");
        file.write_all_at(&[*byte], at).unwrap();
    }
    for length in (0..bytes.len() + 1024).step_by(64).rev() {
        file.set_len(length as u64).unwrap();
        assert_eq!(Bundle::read(archive.path()).is_ok(), length == bytes.len(), "{length} bytes");
    }
}
