//! Applies the rules of `density` to the Rust lines that a change adds, so that existing code needs no cleanup.
//!
//! The change is the difference between a base commit and the working tree, including untracked files. A line that the
//! change only moves or indents does not count as added.

use super::{Finding, density};
use crate::run::command;
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::path::Path;

pub(super) struct Checked {
    /// A sentence that says which lines were checked.
    pub(super) scope: String,
    pub(super) findings: Vec<Finding>,
}

pub(super) fn check(root: &Path, requested_base: Option<&str>) -> Result<Checked> {
    // Without `.git`, Git might find an unrelated repository around an unpacked archive.
    if !root.join(".git").exists() || git(root, &["rev-parse", "HEAD"]).is_err() {
        let scope = "style not checked: Git or the history is not available".to_owned();
        return Ok(Checked { scope, findings: Vec::new() });
    }

    let (base, scope) = choose_base(root, requested_base)?;
    let mut change = Change::since(root, &base)?;
    let mut findings = Vec::new();
    for (file, mut added) in std::mem::take(&mut change.added) {
        added.retain(|_, line| !change.take_removed(line));
        let text = std::fs::read_to_string(root.join(&file))?;
        findings.extend(density::check(&file, &text).into_iter().filter(|finding| added.contains_key(&finding.line)));
    }
    Ok(Checked { scope, findings })
}

/// Returns the commit at which HEAD left the requested base or `main`, and a sentence that explains the choice.
fn choose_base(root: &Path, requested: Option<&str>) -> Result<(String, String)> {
    let candidates = match requested {
        Some(base) => vec![base],
        None if git(root, &["branch", "--show-current"])? == "main" => vec!["origin/main"],
        None => vec!["main", "origin/main"],
    };

    // With both branches, `merge-base` returns the later fork point, so a stale branch does no harm.
    let mut arguments = vec!["merge-base", "HEAD"];
    arguments.extend(candidates.iter().filter(|name| git(root, &["rev-parse", "--verify", name]).is_ok()));
    let Ok(fork) = git(root, &arguments) else {
        let is_shallow = git(root, &["rev-parse", "--is-shallow-repository"])? == "true";
        let clone = if is_shallow { "shallow clone" } else { "repository" };
        let names = candidates.join(" or ");
        let scope = format!("style checked in uncommitted lines only: this {clone} has no merge base with {names}");
        return Ok(("HEAD".to_owned(), scope));
    };

    // Commits from before this check existed are exempt.
    let introduced = git(root, &["log", "--diff-filter=A", "--format=%H", &format!("{fork}..HEAD"), "--", file!()])?;
    let base = introduced.lines().last().unwrap_or(&fork);
    Ok((base.to_owned(), format!("style checked in the lines added since {base:.8}")))
}

#[derive(Default)]
struct Change {
    /// The added lines of each file, by line number.
    added: BTreeMap<String, BTreeMap<usize, String>>,
    /// The removed lines of all files, without indentation.
    removed: Vec<String>,
}

impl Change {
    fn since(root: &Path, base: &str) -> Result<Change> {
        let list = |arguments: &[&str]| git(root, &[arguments, &["-z", "--", "*.rs"]].concat());
        let mut change = Change::default();

        for file in list(&["diff", "--name-only", "--no-renames", base])?.split_terminator('\0') {
            change.read_diff(file, &git(root, &["diff", "--no-color", "--no-ext-diff", "-U0", base, "--", file])?)?;
        }
        for file in list(&["ls-files", "--others", "--exclude-standard"])?.split_terminator('\0') {
            let text = std::fs::read_to_string(root.join(file)).with_context(|| file.to_owned())?;
            change.added.insert(file.to_owned(), (1..).zip(text.lines().map(str::to_owned)).collect());
        }
        Ok(change)
    }

    fn read_diff(&mut self, file: &str, diff: &str) -> Result<()> {
        for hunk in diff.split("\n@@ ").skip(1) {
            // A hunk begins like `-7,2 +9,3 @@`, where 9 is its first line in the new file.
            let start = hunk.split_once('+').and_then(|(_, rest)| rest.split([',', ' ']).next());
            let mut number: usize = start.context("a hunk has no line number")?.parse()?;

            for line in hunk.lines().skip(1) {
                match line.split_at_checked(1) {
                    Some(("+", text)) => {
                        self.added.entry(file.to_owned()).or_default().insert(number, text.to_owned());
                        number += 1;
                    }
                    Some(("-", text)) => self.removed.push(text.trim().to_owned()),
                    Some(("\\", _)) => {}
                    _ => number += 1,
                }
            }
        }
        Ok(())
    }

    /// Returns whether the change removed this line elsewhere. Each removal accounts for a single added line.
    fn take_removed(&mut self, line: &str) -> bool {
        let line = line.trim();
        let Some(index) = self.removed.iter().position(|removed| removed == line) else { return false };
        self.removed.swap_remove(index);
        true
    }
}

fn git(root: &Path, arguments: &[&str]) -> Result<String> {
    let mut git = command("git");
    // A Git hook sets these variables, which would override `root`.
    git.env_remove("GIT_DIR").env_remove("GIT_WORK_TREE").env_remove("GIT_INDEX_FILE");

    let output = git.current_dir(root).args(arguments).output().context("cannot start git")?;
    ensure!(output.status.success(), "git {}: {}", arguments.join(" "), String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "fn old(one: u8) {}\n";
    const FAULTY: &str = "fn new() { let (a, b) = (1, 2); }\n";

    struct Repository(tempfile::TempDir);

    impl Repository {
        fn empty() -> Self {
            Repository(tempfile::tempdir().unwrap())
        }

        /// A repository whose `main` already breaks a rule.
        fn new() -> Self {
            let repository = Repository::empty();
            repository.git("init -b main");
            repository.commit("a.rs", OLD);
            repository
        }

        fn cloned(&self, option: &str) -> Self {
            let clone = Repository::empty();
            git(clone.0.path(), &["clone", "--no-local", option, self.0.path().to_str().unwrap(), "."]).unwrap();
            clone
        }

        fn git(&self, line: &str) {
            git(self.0.path(), &Vec::from_iter(line.split(' '))).unwrap();
        }

        fn write(&self, file: &str, text: &str) {
            let path = self.0.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }

        fn commit(&self, file: &str, text: &str) {
            self.write(file, text);
            self.git("add .");
            self.git("-c user.name=Test -c user.email=test@example.com commit --no-gpg-sign --no-verify -m Change");
        }

        /// Asserts the positions of all findings, and returns the scope.
        #[track_caller]
        fn expect(&self, base: Option<&str>, positions: &[(&str, usize)]) -> String {
            let checked = check(self.0.path(), base).unwrap();
            let found: Vec<_> = checked.findings.iter().map(|finding| (finding.file.as_str(), finding.line)).collect();
            assert_eq!(found, positions);
            checked.scope
        }
    }

    #[test]
    fn uncommitted_and_untracked_lines_fail_until_they_are_corrected() {
        let repository = Repository::new();
        repository.write("a.rs", &format!("// Comment\n{OLD}{FAULTY}"));
        repository.write("src/new µ.rs", &"/".repeat(121));
        repository.expect(None, &[("a.rs", 3), ("src/new µ.rs", 1)]);

        repository.write("a.rs", &format!("{OLD}fn new() {{ let a = 1; let b = 2; }}\n"));
        repository.write("src/new µ.rs", &"/".repeat(120));
        repository.expect(None, &[]);
    }

    #[test]
    fn the_commits_of_a_branch_count_even_if_the_remote_is_stale() {
        let repository = Repository::new().cloned("--quiet");
        repository.commit("b.rs", FAULTY);
        repository.expect(None, &[("b.rs", 1)]);

        repository.git("switch -c topic");
        repository.commit("c.rs", FAULTY);
        repository.expect(None, &[("c.rs", 1)]);
    }

    #[test]
    fn a_fresh_clone_passes_unless_ci_names_an_earlier_base() {
        let repository = Repository::new();
        repository.commit("b.rs", FAULTY);
        let clone = repository.cloned("--quiet");
        clone.expect(None, &[]);
        clone.expect(Some("HEAD^"), &[("b.rs", 1)]);

        clone.commit(file!(), "// The commit that introduces the check.\n");
        clone.commit("c.rs", FAULTY);
        clone.expect(Some("HEAD~3"), &[("c.rs", 1)]);
    }

    #[test]
    fn a_moved_line_passes_but_pays_for_no_other_line() {
        let repository = Repository::new();
        repository.git("rm a.rs");
        repository.write("b.rs", &format!("fn other(one: u8) {{}}\n    {OLD}{OLD}"));
        repository.expect(None, &[("b.rs", 1), ("b.rs", 3)]);
    }

    #[test]
    fn missing_history_narrows_the_check_and_is_reported() {
        let repository = Repository::new();
        repository.git("switch -c topic");
        repository.commit("b.rs", FAULTY);

        let shallow = repository.cloned("--depth=1");
        shallow.write("c.rs", FAULTY);
        for base in [None, Some("HEAD^"), Some("0".repeat(40).as_str())] {
            assert!(shallow.expect(base, &[("c.rs", 1)]).contains("uncommitted lines only: this shallow clone"));
        }

        let archive = Repository::empty();
        archive.write("a.rs", FAULTY);
        assert!(archive.expect(None, &[]).contains("not checked"));
    }
}
