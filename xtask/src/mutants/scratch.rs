//! The copy of the working tree that has all drawn mutations, and its build.

use super::sites::{self, Mutation};
use crate::run::{cargo, code_and_output_of, command, output_of};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

const MUTATED: [&str; 4] =
    ["broker/core/src/", "broker/node/src/remote/", "broker/node/src/storage/", "broker/node/src/drivers/"];
const OF_TESTS: [&str; 4] = ["tests", "group/inspect.rs", "fuzz.rs", "hosted/properties.rs"];

/// The content of each file of the working tree.
pub(super) struct Sources(BTreeMap<String, Vec<u8>>);

impl Sources {
    pub(super) fn read(root: &Path) -> Result<Self> {
        let mut git = command("git");
        git.current_dir(root).args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"]);
        let mut files = BTreeMap::new();
        for file in output_of(git)?.split('\0').filter(|file| root.join(file).is_file()) {
            files.insert(file.to_owned(), fs::read(root.join(file))?);
        }
        files.insert("broker/types/src/mutant.rs".to_owned(), include_bytes!("switch.rs").to_vec());
        files.entry("broker/types/src/lib.rs".to_owned()).or_default().extend(b"pub mod mutant;\n");
        Ok(Sources(files))
    }

    /// All mutations, shuffled.
    pub(super) fn mutations(&self) -> Result<Vec<Mutation>> {
        let mut all = Vec::new();
        for (file, bytes) in self.0.iter().filter(|(file, _)| file.ends_with(".rs")) {
            if MUTATED.iter().any(|start| file.starts_with(start)) && !OF_TESTS.iter().any(|part| file.contains(part)) {
                all.extend(sites::find(file, str::from_utf8(bytes)?).with_context(|| file.clone())?);
            }
        }
        all.sort_by_key(|mutation| mutation.hash);
        Ok(all)
    }

    /// Files that have not changed keep their times, so that their crates are not compiled again.
    fn write(&self, folder: &Path, drawn: &BTreeMap<usize, Mutation>) -> Result<()> {
        for (file, original) in &self.0 {
            let mut own: Vec<_> = drawn.iter().filter(|(_, mutation)| mutation.file == *file).collect();
            own.sort_by_key(|(_, mutation)| std::cmp::Reverse(mutation.bytes.start));
            let (mut bytes, path) = (original.clone(), folder.join(file));
            for (number, mutation) in own {
                let mut text = String::from_utf8(bytes)?;
                mutation.apply(*number, &mut text);
                bytes = text.into_bytes();
            }
            if !fs::read(&path).is_ok_and(|old| old == bytes) {
                fs::create_dir_all(path.with_file_name(""))?;
                fs::write(path, bytes)?;
            }
        }
        Ok(())
    }

    /// Builds `trial` and the example `one_run`, and returns the path of the first. Removes the mutations that do not compile.
    pub(super) fn build(&self, folder: &Path, drawn: &mut BTreeMap<usize, Mutation>) -> Result<PathBuf> {
        let (source, target) = (folder.join("source"), folder.join("build"));
        loop {
            self.write(&source, drawn)?;
            let mut build = cargo(&source, &["build", "-p", "scenarios", "--bin", "trial", "--example", "one_run"]);
            build.args(["--message-format", "json", "--target-dir"]).arg(&target);
            let (code, output) = code_and_output_of(build)?;
            if code == 0 {
                return Ok(target.join("debug/trial"));
            }
            let (before, mut errors) = (drawn.len(), String::new());
            let lines = output.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
            for error in lines.filter(|line| line["message"]["level"] == "error") {
                errors += error["message"]["rendered"].as_str().unwrap_or_default();
                for span in error["message"]["spans"].as_array().into_iter().flatten() {
                    let line = span["line_start"].as_u64().unwrap_or(0) as usize;
                    drawn
                        .retain(|_, mutation| span["file_name"] != mutation.file || !mutation.function.contains(&line));
                }
            }
            ensure!(drawn.len() < before, "the copy in {} does not compile\n{errors}", source.display());
            eprintln!("    {} mutations do not compile, and are left out", before - drawn.len());
        }
    }
}
