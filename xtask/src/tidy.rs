//! `cargo xtask tidy`: rules that the compiler and Clippy cannot check.
//!
//! Each rule is a function from texts to findings, with tests.

mod change;
mod density;
mod imports;
mod manifests;
mod prose;
mod sources;
mod text;

use anyhow::{Context, Result, bail};
use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::path::Path;

/// A violation of a rule.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Finding {
    /// The path in the repository.
    file: String,
    /// Starts at 1. 0 means the whole file.
    line: usize,
    what: String,
}

impl Finding {
    fn new(file: &str, line: usize, what: impl Into<String>) -> Self {
        Finding { file: file.to_owned(), line, what: what.into() }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => write!(f, "{}: {}", self.file, self.what),
            line => write!(f, "{}:{line}: {}", self.file, self.what),
        }
    }
}

/// Whether a file belongs to the catalog of scenarios.
pub(crate) fn is_catalog(file: &str) -> bool {
    file.starts_with("scenarios/catalog/") && !file.starts_with("scenarios/catalog/release/") && file.ends_with(".toml")
}

/// All files of the repository, sorted, with forward slashes.
pub(crate) fn files(root: &Path) -> Result<Vec<String>> {
    let mut found = Vec::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        let entries = fs::read_dir(&folder).with_context(|| folder.display().to_string())?;
        for entry in entries {
            let entry = entry?;
            let path = entry.path();
            let name = entry.file_name();
            if entry.file_type()?.is_dir() {
                if !matches!(name.to_str(), Some("target" | ".git" | "__pycache__" | "node_modules")) {
                    folders.push(path);
                }
            } else if name == ".git" {
                // In an additional Git worktree, this is a file that contains an absolute path.
            } else if let Ok(inside) = path.strip_prefix(root) {
                found.push(inside.to_string_lossy().replace('\\', "/"));
            }
        }
    }
    found.sort();
    Ok(found)
}

pub(crate) fn tidy(root: &Path) -> Result<()> {
    let mut texts = BTreeMap::new();
    for file in files(root)? {
        // Binary files (pictures, golden files, fuzzing seeds) have no text, but links may point to them.
        let text = String::from_utf8(fs::read(root.join(&file))?).unwrap_or_default();
        texts.insert(file, text);
    }

    let base = std::env::var("TIDY_BASE").ok().filter(|base| !base.is_empty());
    let change = change::check(root, base.as_deref())?;
    eprintln!("    {}", change.scope);

    let mut findings = check_all(&texts);
    findings.extend(change.findings);
    if findings.is_empty() {
        eprintln!("    {} files checked", texts.len());
        return Ok(());
    }
    findings.sort();
    for finding in &findings {
        eprintln!("{finding}");
    }
    bail!("{} problems", findings.len())
}

/// All findings in these files.
fn check_all(texts: &BTreeMap<String, String>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (file, text) in texts {
        findings.extend(text::check(file, text, texts));
        if file.ends_with(".rs") {
            findings.extend(sources::check(file, text, texts));
            findings.extend(prose::check(file, text));
        }
        if file.ends_with("Cargo.toml") {
            findings.extend(manifests::check(file, text));
        }
    }
    findings.extend(imports::check(texts));
    findings.extend(manifests::clippy_files(texts));
    findings
}
