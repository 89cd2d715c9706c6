//! A user's folder with the files of `tests/inputs`.

use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

/// A short run that passes, for a test that needs any such run.
pub const PASSES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/inputs/tiny.toml");
/// A short run that loses records with acks=1, and so fails.
pub const LOSES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/inputs/acks-one.toml");

/// The program in a folder. Its test fails if it hangs.
pub fn trial(folder: impl AsRef<Path>, words: &str) -> Command {
    let mut trial = watchdog::command(env!("CARGO_BIN_EXE_trial"));
    trial.args(words.split_whitespace()).current_dir(folder).env_remove("GITHUB_STEP_SUMMARY");
    trial
}

/// Checks the exit code, and returns stdout and stderr.
#[track_caller]
pub fn printed(mut command: Command, code: i32) -> [String; 2] {
    let Output { status, stdout, stderr } = command.output().unwrap();
    let texts = [stdout, stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert_eq!(status.code(), Some(code), "{command:?}\n{}", texts.concat());
    texts
}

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
        trial(&self.0, words)
    }

    /// Checks the exit code and the phrases. Returns all output, in one line with single spaces.
    #[track_caller]
    pub fn sees(&self, words: &str, code: i32, phrases: &[&str]) -> String {
        let text = printed(self.command(words), code).concat();
        let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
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

    /// Removes the last line of a shard, as if its job had been killed just before its end.
    pub fn interrupt(&self, shard: &str) {
        let text = self.read(shard);
        fs::write(self.0.path().join(shard), &text[..text.rfind("{\"end\":").unwrap()]).unwrap();
    }

    pub fn edit(&self, file: &str, old: &str, new: &str) {
        assert!(self.read(file).contains(old), "{file} lacks {old}");
        fs::write(self.0.path().join(file), self.read(file).replace(old, new)).unwrap();
    }
}
