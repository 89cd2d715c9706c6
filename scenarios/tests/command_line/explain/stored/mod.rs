//! Stored runs are read without a simulation, and the text in them stays text.

use super::outcome;
use std::path::Path;
use std::process::Command;

const SMALL: &str = r#"
name = "small"
defaults = "short"
question = "Red\u001b[31m\u001b[2J?\n::error::no ##[error]no"
[[topic]]
name = "t"
[[workload]]
produce = { topic = "t", rate = "5/s" }
[[workload]]
consume = { topic = "t", group = "g" }
[run]
duration = "5s"
"#;

fn run_small(file: &str) -> (tempfile::TempDir, String) {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join(file), SMALL).expect("a file");
    let (text, error, code) = outcome(folder.path(), &["run", file, "--seed", "1", "--out", "run"]);
    assert_eq!(code, Some(0), "{text}{error}");
    (folder, text)
}

#[test]
fn a_run_is_shown_from_its_timeline_alone() {
    let (folder, text) = run_small("small.toml");
    let (folder, run) = (folder.path(), folder.path().join("run"));
    let read = |name: &str| std::fs::read_to_string(run.join(name)).expect("a file");
    let (page, results) = (read("report.html"), read("run.json"));
    for name in ["report.html", "run.json", "scenario.toml", "checkpoints.txt", "history.jsonl"] {
        std::fs::remove_file(run.join(name)).expect("the folder is writable");
    }
    assert_eq!(outcome(folder, &["report", "run"]).0 + "Look closer  run/report.html\n", text);
    assert_eq!(outcome(folder, &["report", "run", "--format", "json"]).0, results);
    assert!(read("report.html") == page);

    let version = outcome(folder, &["--version"]).0;
    let commit = version.trim_end().trim_end_matches(')').split_once("(commit ").expect("a commit").1;
    assert!([text, page].iter().all(|text| text.contains(&format!("commit {commit}"))));
    assert!(results.contains(&format!("\"commit\": \"{commit}\"")));
}

#[test]
fn a_question_and_a_path_stay_text() {
    let (folder, text) = run_small("it's $a file.toml");
    let colored = outcome(folder.path(), &["report", "run", "--color", "always"]).0;
    assert!(colored.starts_with('\u{1b}'), "{colored}");
    for text in [&text, &colored] {
        assert!(text.contains(r"Red\u001b[31m\u001b[2J? ::error::no \u0023#[error]no"), "{text}");
    }
    let line = text.lines().find_map(|line| line.strip_prefix("Run again")).expect("a command");
    let programs = Path::new(env!("CARGO_BIN_EXE_trial")).parent().expect("a folder");
    let again = Command::new("/bin/sh")
        .args(["-c", line])
        .env("PATH", programs)
        .current_dir(&folder)
        .output()
        .expect("a shell");
    let fingerprint = text.lines().find(|line| line.starts_with("Fingerprint")).expect("a fingerprint");
    assert!(String::from_utf8_lossy(&again.stdout).contains(fingerprint), "{again:?}");
}

/// Never write this file again: if it does not open, a new field lacks `#[serde(default)]`.
fn version_1() -> Vec<u8> {
    std::fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/command_line/explain/stored/version-1.jsonl.gz"))
        .expect("a file")
}

fn with_timeline(bytes: &[u8], words: &[&str]) -> (String, String, Option<i32>) {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("timeline.jsonl.gz"), bytes).expect("a file");
    outcome(folder.path(), words)
}

#[test]
fn a_timeline_of_version_1_opens() {
    for (words, part) in [
        (&["report", ".", "-v"][..], "becomes leader of"),
        (&["explain", ".", "t-0@1"], "acknowledged"),
        (&["export", ".", "--to", "perfetto"], "run.pftrace"),
    ] {
        let (text, error, code) = with_timeline(&version_1(), words);
        assert_eq!((code, text.contains(part)), (Some(0), true), "{text}{error}");
    }
}

#[test]
fn a_damaged_or_oversized_timeline_is_refused() {
    let (whole, mut changed) = (version_1(), version_1());
    changed[whole.len() / 2] ^= 1;
    for bytes in [&whole[..0], &whole[..whole.len() / 2], &whole[..whole.len() - 1], &changed[..]] {
        let (_, error, code) = with_timeline(bytes, &["report", "."]);
        assert_eq!((code, error.contains("timeline.jsonl.gz: it is damaged")), (Some(14), true), "{error}");
    }
    let (_, error, code) = with_timeline(&whole, &["report", ".", "--max-timeline-mib", "0"]);
    assert_eq!((code, error.contains("raise --max-timeline-mib")), (Some(14), true), "{error}");
}

#[test]
fn a_failed_boot_is_not_blamed_on_the_steps() {
    let folder = tempfile::tempdir().expect("a folder");
    let more = "[network]\nlatency = \"40s\"\n[[step]]\nat = \"1s\"\ncrash = { node = \"broker-1\", down = \"1s\" }\n";
    std::fs::write(folder.path().join("slow.toml"), format!("{SMALL}{more}")).expect("a file");
    let (text, error, code) = outcome(folder.path(), &["run", "slow.toml", "--seed", "1", "--out", "run"]);
    assert_eq!((code, text.contains("trial explain")), (Some(11), false), "{text}{error}");
    let (text, error, code) = outcome(folder.path(), &["explain", "run"]);
    assert_eq!((code, text.contains("`[network]`")), (Some(0), true), "{text}{error}");
}
