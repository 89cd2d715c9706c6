//! `trial shrink` with real runs.

use crate::user::trial;
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use tempfile::TempDir;

/// With any seed, the only replica loses its records. The clock has no part in it.
const LOSS: &str = r#"
name = "loss"
defaults = "short"
cluster = { brokers = 1, controllers = 1 }
topic = [{ name = "a", replication-factor = 1 }]
workload = [{ produce = { topic = "a", rate = "10/s", compression = "lz4" } }]
step = [{ at = "2s", wipe = { node = "broker-1", down = "1s" } }]
nemesis = [{ clock-skew = { nodes = "any broker", every = "1s..2s", by = "1ms..5ms", for = "500ms" } }]
run = { duration = "8s" }
expect = { allowed = "none" }
"#;

fn folder() -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("loss.toml"), LOSS).expect("a file");
    folder
}

fn json(folder: &TempDir, words: &str, code: i32) -> Value {
    let output = trial(folder, words).args(["--format", "json"]).output().expect("trial runs");
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

#[test]
fn the_smallest_file_has_only_the_cause_and_repeats_the_reported_run() {
    let folder = folder();
    let shrunk = json(&folder, "shrink loss.toml --seed 1 --out out --set replica.lag.time.max.ms=9000", 0);
    let schema = serde_json::from_str(include_str!("../../../../../reports/schemas/shrink.v1.json")).expect("JSON");
    jsonschema::draft7::new(&schema).expect("a schema").validate(&shrunk).expect("valid");
    assert_eq!(shrunk["faults"], serde_json::json!([{ "kind": "wipe", "without": { "verdict": "pass" } }]));
    assert!(shrunk["original"]["settings"] == 1 && shrunk["seeds"]["tried"] == 20, "{shrunk:#}");
    let text = std::fs::read_to_string(folder.path().join("out/smallest.toml")).expect("the file");
    for gone in ["nemesis", "compression", "replica.lag", "[network]", "acks =", "\"8s\""] {
        assert!(!text.contains(gone), "{gone}: {text}");
    }
    assert_eq!(json(&folder, "run out/smallest.toml", 10)["fingerprint"], shrunk["fingerprint"]);
}

#[test]
fn bad_input_gets_one_sentence_and_changes_no_file() {
    let folder = folder();
    let unreached = "name = 'a'\ndefaults = 'short'\nrun.duration = '1s'\nexpect.marks = ['rebalance']";
    std::fs::write(folder.path().join("smallest.toml"), unreached).expect("a file");
    for (words, code, sentence) in [
        ("shrink idle --seed 1", 4, "nothing to shrink"),
        ("shrink smallest.toml --seed 1", 11, "mark not reached"),
        ("shrink swarm", 2, "add --seed"),
        ("shrink loss.toml", 2, "add --seed"),
        ("shrink loss.toml --seed 1 --out .", 2, "already exists"),
        ("shrink loss.toml --seed 1 --out loss.toml", 2, "cannot write to loss.toml"),
    ] {
        let output = trial(&folder, words).output().expect("trial runs");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), stderr.lines().count()), (Some(code), 1), "{words}: {stderr}");
        assert!(stderr.contains(sentence), "{words}: {stderr}");
    }
    assert_eq!(std::fs::read_dir(&folder).expect("a folder").count(), 2);
    assert_eq!(std::fs::read_to_string(folder.path().join("smallest.toml")).expect("the file"), unreached);
}

#[test]
fn a_signal_leaves_a_file_that_fails() {
    let folder = folder();
    let mut command = trial(&folder, "shrink loss.toml --seed 1 --out out --jobs 1");
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("trial starts");
    let progress = BufReader::new(child.stderr.take().expect("a pipe")).lines().nth(1);
    watchdog::command("sh").args(["-c", &format!("kill -INT {}", child.id())]).status().expect("sh runs");
    let output = child.wait_with_output().expect("trial ends");
    assert!(progress.expect("a line").expect("text").starts_with("shrinking"));
    // On a busy machine, the search may end before the signal arrives.
    let is_complete = String::from_utf8_lossy(&output.stdout).contains("of 20 seeds");
    assert!(is_complete || output.status.code() == Some(130), "{output:?}");
    assert_eq!(json(&folder, "run out/smallest.toml", 10)["verdict"], "violation");
}
