//! Unpacks the samples that `store.py` saved in `releases/`.
//!
//! A release stores only the formats that it changed, so a test must read the samples of all releases.

use serde_json::Value;
use std::collections::BTreeSet;
use std::ops::RangeBounds;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// The commit and the number of each release.
const RELEASES: [(&str, u8); 8] = [
    ("7e41871", 1),
    ("154ba51", 2),
    ("55cbfc5", 3),
    ("7e3fd76", 4),
    ("e153dd3", 5),
    ("8a84836", 6),
    ("18879126", 7),
    ("1d0bb619", 8),
];

/// The folder of each release whose number is in the range.
pub fn releases(numbers: impl RangeBounds<u8>) -> impl Iterator<Item = PathBuf> {
    let chosen = RELEASES.iter().filter(move |(_, number)| numbers.contains(number));
    chosen.map(|(commit, _)| Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/releases").join(commit))
}

/// A copy of the samples of each release whose number is in the range.
pub fn unpacked(numbers: impl RangeBounds<u8>) -> impl Iterator<Item = TempDir> {
    releases(numbers).map(|release| {
        let archive = release.join("trial.tar.gz");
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

/// Asserts that `current` contains all of `released`. It may contain more.
pub fn assert_kept(what: &str, released: &BTreeSet<String>, current: &BTreeSet<String>) {
    assert!(!released.is_empty(), "{what}: nothing to compare");
    let removed: Vec<_> = released.difference(current).collect();
    assert!(removed.is_empty(), "{what} no longer has {removed:#?}");
}
