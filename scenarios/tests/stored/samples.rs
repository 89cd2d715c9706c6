//! Reads what `freeze.py` recorded of each release. The tests of both programs include this module.
//!
//! A release has only what differs from the earlier ones, so a test must read all of them.
#![allow(dead_code, reason = "each test uses a part of this module")]

use serde_json::Value;
use std::collections::BTreeSet;
use std::ops::RangeBounds;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// Each release with its number, which up to 5 is also the version of its run folders. Of the first, only the data is kept.
const RELEASES: [(&str, u8); 6] =
    [("7e41871", 1), ("154ba51", 2), ("55cbfc5", 3), ("7e3fd76", 4), ("e153dd3", 5), ("8a84836", 6)];

/// The root of the repository.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().find(|dir| dir.join("released").is_dir()).unwrap()
}

pub fn releases(versions: impl RangeBounds<u8>) -> impl Iterator<Item = PathBuf> {
    let chosen = RELEASES.iter().filter(move |(_, version)| versions.contains(version));
    chosen.map(|(name, _)| root().join("released").join(name))
}

/// A copy of what `program` wrote, for each release with one of these versions.
pub fn unpacked(program: &str, versions: impl RangeBounds<u8>) -> impl Iterator<Item = TempDir> {
    releases(versions).map(move |release| {
        let (dir, archive) = (tempfile::tempdir().unwrap(), release.join(format!("{program}.tar.gz")));
        assert!(Command::new("tar").arg("-xmzf").arg(archive).current_dir(&dir).status().unwrap().success());
        dir
    })
}

/// The same for those of them that have this sample. At least one must have it.
pub fn unpacked_with(program: &str, versions: impl RangeBounds<u8>, sample: &str) -> Vec<TempDir> {
    let dirs: Vec<_> = unpacked(program, versions).filter(|dir| dir.path().join(sample).exists()).collect();
    assert!(!dirs.is_empty(), "no release has {sample}");
    dirs
}

pub fn json(path: &Path) -> Value {
    let bytes = std::fs::read(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    serde_json::from_slice(&bytes).unwrap()
}

/// Accepts additions and refuses removals.
pub fn assert_kept(what: &str, released: &BTreeSet<String>, current: &BTreeSet<String>) {
    assert!(!released.is_empty(), "{what}: nothing to compare");
    let removed: Vec<_> = released.difference(current).collect();
    assert!(removed.is_empty(), "{what} no longer has {removed:#?}");
}
