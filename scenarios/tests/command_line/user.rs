//! A user's folder with the files of `tests/inputs`.

use serde_json::Value;
use std::fs;
use std::process::{Command, Output};

/// A short run that passes, for a test that needs any such run.
pub const PASSES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/inputs/tiny.toml");
/// A short run that loses records with acks=1, and so fails.
pub const LOSES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/inputs/acks-one.toml");

pub struct User(pub tempfile::TempDir);

impl User {
    pub fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        for file in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/inputs")).unwrap().map(Result::unwrap) {
            fs::copy(file.path(), folder.path().join(file.file_name())).unwrap();
        }
        User(folder)
    }

    pub fn command(&self, words: &str) -> Command {
        let mut trial = crate::watchdog::command(env!("CARGO_BIN_EXE_trial"));
        trial.args(words.split_whitespace()).current_dir(&self.0).env_remove("GITHUB_STEP_SUMMARY");
        trial
    }

    /// Checks the exit code and the phrases. Returns all output, in one line with single spaces.
    #[track_caller]
    pub fn sees(&self, words: &str, code: i32, phrases: &[&str]) -> String {
        let Output { status, stdout, stderr } = self.command(words).output().unwrap();
        let text = String::from_utf8([stdout, stderr].concat()).unwrap();
        let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(status.code(), Some(code), "{words}\n{text}");
        for phrase in phrases {
            assert!(line.contains(phrase), "{words} lacks `{phrase}`\n{text}");
        }
        line
    }

    #[track_caller]
    pub fn json(&self, words: &str) -> Value {
        let output = self.command(&format!("--format json {words}")).output().unwrap();
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{words}: {output:?}"))
    }

    /// The file is executable.
    pub fn write(&self, file: &str, text: &str) {
        fs::write(self.0.path().join(file), text).unwrap();
        fs::set_permissions(self.0.path().join(file), std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    }

    pub fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.path().join(file)).unwrap()
    }

    pub fn edit(&self, file: &str, old: &str, new: &str) {
        assert!(self.read(file).contains(old), "{file} lacks {old}");
        fs::write(self.0.path().join(file), self.read(file).replace(old, new)).unwrap();
    }
}
