//! `trial` must not panic when the reader of its output goes away, and its exit code must not change.

mod campaigns;
mod settings;
mod shrink;

use crate::user::{LOSES, PASSES};
use std::process::Stdio;

/// Runs `trial` with a closed pipe as its output. Returns the exit code and the text on stderr.
fn trial_unread(arguments: &[&str]) -> (Option<i32>, String) {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let folder = tempfile::tempdir().expect("a folder");
    let mut trial = watchdog::command(env!("CARGO_BIN_EXE_trial"));
    trial.args(arguments).current_dir(&folder).stdout(writer).stderr(Stdio::piped());
    let output = trial.output().expect("trial runs");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn a_closed_pipe_changes_nothing() {
    for (arguments, wanted) in [
        (&["scenario", "list"][..], 0),
        (&["bugs", "list"], 0),
        (&["completions", "bash"], 0),
        (&["run", PASSES, "--seed", "1"], 0),
        (&["run", LOSES, "--seed", "1"], 10),
        (&["run", LOSES, "--seed", "1", "--format", "json"], 10),
        (&["explore", PASSES, "--runs", "1"], 0),
    ] {
        let (code, stderr) = trial_unread(arguments);
        assert_eq!(code, Some(wanted), "{arguments:?}: {stderr}");
        assert!(!stderr.contains("panicked"), "{arguments:?}: {stderr}");
    }
}

#[test]
fn a_closed_stderr_changes_nothing() {
    for (words, wanted) in
        [("run no-such", 4), ("report no-such", 14), ("run idle --seed 1", 0), ("explore idle --runs 1", 0)]
    {
        let (_, writer) = std::io::pipe().expect("a pipe");
        let folder = tempfile::tempdir().expect("a folder");
        let mut trial = watchdog::command(env!("CARGO_BIN_EXE_trial"));
        trial.args(words.split(' ')).current_dir(&folder).stdout(Stdio::null()).stderr(writer);
        assert_eq!(trial.status().expect("trial runs").code(), Some(wanted), "{words}");
    }
}

#[test]
fn a_campaign_writes_its_page_in_every_format_and_keeps_stdout_for_the_format() {
    for format in ["text", "json", "junit", "github"] {
        let folder = tempfile::tempdir().expect("a folder");
        let mut trial = watchdog::command(env!("CARGO_BIN_EXE_trial"));
        trial.args(["explore", "idle", "--runs", "1", "--campaign", "1", "--format", format]);
        let output = trial.current_dir(&folder).env_remove("GITHUB_STEP_SUMMARY").output().expect("trial runs");
        let page = "target/trial/campaign-0000000000000001.html";
        assert!(folder.path().join(page).is_file(), "{format}: {output:?}");
        assert_eq!(String::from_utf8_lossy(&output.stdout).contains(page), format == "text", "{format}");
    }
}
