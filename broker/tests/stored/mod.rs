//! Unpacks the data directories that `store.py` saved. The tests of `broker/server` include this module.
#![allow(dead_code, reason = "each test program uses a part of this module")]

use serde_json::Value;
use std::ops::RangeBounds;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// The commit and the number of each release that changed what the broker stores.
const RELEASES: [(&str, u8); 5] = [("7e41871", 1), ("154ba51", 2), ("55cbfc5", 3), ("7e3fd76", 4), ("e153dd3", 5)];

/// A copy of the samples of each release whose number is in the range.
pub fn unpacked(numbers: impl RangeBounds<u8>) -> impl Iterator<Item = TempDir> {
    RELEASES.iter().filter(move |(_, number)| numbers.contains(number)).map(|(commit, _)| {
        let archive = format!("{}/../tests/stored/{commit}.tar.gz", env!("CARGO_MANIFEST_DIR"));
        let dir = tempfile::tempdir().unwrap();
        assert!(Command::new("tar").arg("-xmzf").arg(archive).current_dir(&dir).status().unwrap().success());
        dir
    })
}

/// Like [`unpacked`], but skips the releases that lack `sample`. Panics if all of them lack it.
pub fn unpacked_with(numbers: impl RangeBounds<u8>, sample: &str) -> Vec<TempDir> {
    let dirs: Vec<_> = unpacked(numbers).filter(|dir| dir.path().join(sample).exists()).collect();
    assert!(!dirs.is_empty(), "no release has {sample}");
    dirs
}

pub fn json(path: &Path) -> Value {
    let bytes = std::fs::read(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    serde_json::from_slice(&bytes).unwrap()
}
