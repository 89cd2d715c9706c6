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

/// Compares the help of each released command with what `help_of` returns for its words.
pub fn assert_flags_kept(program: &str, help_of: impl Fn(Vec<&str>) -> String) {
    for (release, dir) in releases(2..).zip(unpacked(program, 2..)) {
        // The archive of a release can lack the help of the subcommands.
        let whole = Some(release.join(format!("{program}-help.json"))).filter(|file| file.exists());
        for (command, released) in json(&whole.unwrap_or(dir.path().join("help.json"))).as_object().unwrap() {
            let help = help_of(command.split_whitespace().collect());
            let mut released = flags(released.as_str().unwrap());
            // A verdict after a fixed time depended on the machine. The changelog has this correction.
            released.retain(|flag| command != "verify" || flag != "--time default: 30m");
            assert_kept(&format!("`{program} {command}`"), &released, &flags(&help));
        }
    }
}

/// The flags in a help text, with their short forms, variables, defaults and possible values.
pub fn flags(help: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    // Descriptions continue on lines that are indented further than any flag.
    let help = help.replace("\n\n       ", " ").replace("\n       ", " ");
    for line in help.lines().filter(|line| line.trim_start().starts_with('-')) {
        let words: Vec<_> = line.split_whitespace().collect();
        let Some(at) = words.iter().position(|word| word.starts_with("--")) else { continue };
        let flag = words[at];
        let takes_value = words.get(at + 1).is_some_and(|word| word.starts_with('<'));
        found.insert(format!("{flag}{}", if takes_value { " VALUE" } else { "" }));
        found.extend(words[..at].iter().map(|short| format!("{short} {flag}")));
        // The long help has a list for values with descriptions.
        let listed = words.windows(2).filter(|pair| pair[0] == "-").map(|pair| pair[1].trim_end_matches(':'));
        found.extend(listed.map(|value| format!("{flag} possible values: {value}")));
        let line = words.join(" ");
        for (kind, end) in [("env", '='), ("default", ']'), ("possible values", ']')] {
            if let Some((values, _)) = line.split_once(&format!("[{kind}: ")).and_then(|(_, rest)| rest.split_once(end))
            {
                found.extend(values.split(", ").map(|value| format!("{flag} {kind}: {value}")));
            }
        }
    }
    found
}
