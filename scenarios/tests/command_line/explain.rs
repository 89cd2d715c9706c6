//! The commands that read the folder of a run.

mod first_screen;
mod histories;
mod stored;

use crate::user::{LOSES, PASSES};
use std::path::Path;

/// Returns what `trial` prints to stdout and stderr, and its exit code.
fn outcome(folder: &Path, words: &[&str]) -> (String, String, Option<i32>) {
    let output =
        crate::user::trial(folder, "--progress none").env_remove("CARGO_MANIFEST_DIR").args(words).output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (text(&output.stdout), text(&output.stderr), output.status.code())
}

#[test]
fn the_life_of_a_lost_record_comes_from_the_files_of_its_run() {
    let folder = tempfile::tempdir().expect("a folder");
    let (_, _, code) = outcome(folder.path(), &["run", LOSES, "--seed", "1", "--out", "run"]);
    assert_eq!(code, Some(10));
    let (life, _, code) = outcome(folder.path(), &["explain", "run"]);
    assert_eq!(code, Some(0));
    assert!(life.starts_with("orders-0@"), "{life}");
    assert!(life.contains("acknowledged (acks=1); only broker-"), "{life}");
    assert!(life.contains("writes another record at offset"), "{life}");

    let (again, _, code) = outcome(folder.path(), &["replay", "run"]);
    assert_eq!((code, again.starts_with("FAIL  acks-one")), (Some(10), true), "{again}");

    let (_, error, code) = outcome(folder.path(), &["explain", "run", "orders-9@1"]);
    assert_eq!((code, error.contains("not a record of this run")), (Some(4), true), "{error}");

    // Another build has another fingerprint.
    let json = folder.path().join("run/run.json");
    let text = std::fs::read_to_string(&json).expect("a file");
    let results: serde_json::Value = text.parse().expect("JSON");
    let changed = text.replace(results["fingerprint"].as_str().expect("a fingerprint"), &"f".repeat(32));
    std::fs::write(&json, changed).expect("the file is writable");
    assert_eq!(outcome(folder.path(), &["explain", "run"]).0, life);
    let (_, error, code) = outcome(folder.path(), &["export", "run", "--to", "pcap"]);
    assert_eq!((code, error.contains("check out the same commit")), (Some(13), true), "{error}");

    let (_, error, code) = outcome(folder.path(), &["replay", "run"]);
    assert_eq!((code, error.contains("not the recorded run")), (Some(13), true), "{error}");

    std::fs::write(&json, &text[..text.len() / 2]).expect("the file is writable");
    let (_, error, code) = outcome(folder.path(), &["explain", "run"]);
    assert_eq!((code, error.contains("run.json")), (Some(14), true), "{error}");
}

/// The procedure in docs/RUNNING.md.
#[test]
fn the_log_of_all_nodes_shows_each_batch_in_order_of_time() {
    let folder = tempfile::tempdir().expect("a folder");
    let (_, error, code) =
        outcome(folder.path(), &["run", "leader-crash", "--seed", "42", "--log", "debug", "--out", "look"]);
    assert_eq!(code, Some(0), "{error}");
    let log = std::fs::read_to_string(folder.path().join("look/all.log")).expect("a log");
    let lines: Vec<&str> = log.lines().filter(|line| line.contains("partition=orders-0")).collect();
    let times = lines.iter().map(|line| line.split_whitespace().next()?.parse::<f64>().ok());
    let times: Vec<f64> = times.collect::<Option<_>>().expect("each line starts with a time");
    assert!(times.is_sorted() && times.len() > 1000, "{} lines", times.len());
    for text in ["appended offsets", "acknowledged", "became leader in epoch 1", "broker-1", "broker-3"] {
        assert!(lines.iter().any(|line| line.contains(text)), "no line with `{text}`");
    }
}

#[test]
fn a_check_is_explained_with_an_example() {
    let folder = tempfile::tempdir().expect("a folder");
    let (text, _, code) = outcome(folder.path(), &["explain", "lost-write"]);
    assert_eq!(code, Some(0));
    assert!(text.contains("An example: ") && text.contains("cargo museum run R01"), "{text}");
    let (_, error, code) = outcome(folder.path(), &["explain", "lost-wri"]);
    assert_eq!((code, error.contains("did you mean lost-write")), (Some(4), true), "{error}");
}

#[test]
fn a_run_that_proved_nothing_says_which_line_to_change() {
    let folder = tempfile::tempdir().expect("a folder");
    let scenario = r#"
name = "mine"
defaults = "short"
[[topic]]
name = "orders"
partitions = 1
[[workload]]
produce = { topic = "orders" }
[[workload]]
consume = { topic = "orders" }
[[step]]
when = "orders-0.acked >= 1000000"
crash = { node = "leader(orders-0)", down = "3s" }
[[step]]
at = "1s"
drop-request = { api = "JoinGroup", node = "broker-1" }
[run]
duration = "3s"
[expect]
marks = ["leader-elected"]
"#;
    std::fs::write(folder.path().join("mine.toml"), scenario).expect("the folder is writable");
    let (_, _, code) = outcome(folder.path(), &["run", "mine.toml", "--seed", "1", "--out", "run"]);
    assert_eq!(code, Some(11));
    let (text, _, code) = outcome(folder.path(), &["explain", "run"]);
    assert_eq!(code, Some(0));
    let written = std::fs::read_to_string(folder.path().join("run/scenario.toml")).expect("a file");
    let steps: Vec<usize> =
        (1..).zip(written.lines()).filter(|(_, line)| *line == "[[step]]").map(|(number, _)| number).collect();
    for (line, part) in [
        (format!("scenario.toml:{}\n", steps[0]), "`orders-0.acked >= 1000000` was never true"),
        (format!("scenario.toml:{}\n", steps[1]), "drop-request of JoinGroup at broker-1 had no effect"),
    ] {
        let (_, after) = text.split_once(&line).unwrap_or_else(|| panic!("{line}{text}"));
        assert!(
            after.trim_start().starts_with(part) || after.lines().next().is_some_and(|first| first.contains(part)),
            "{text}"
        );
    }
    assert!(text.contains("To reach it, stop or isolate the leader"), "{text}");
    let (text, _, code) = outcome(folder.path(), &["explain", "isr-shrunk"]);
    assert_eq!((code, text.contains("leader-crash")), (Some(0), true), "{text}");
}

#[test]
fn recorded_runs_can_be_rendered_compared_and_exported() {
    let folder = tempfile::tempdir().expect("a folder");
    for (seed, out) in [("1", "first"), ("2", "second")] {
        assert_eq!(outcome(folder.path(), &["run", PASSES, "--seed", seed, "--out", out]).2, Some(0));
    }
    let page = folder.path().join("first/report.html");
    let before = std::fs::read(&page).expect("a page");
    std::fs::remove_file(&page).expect("the folder is writable");
    assert_eq!(outcome(folder.path(), &["report", "first"]).2, Some(0));
    assert!(std::fs::read(&page).expect("it was written again") == before, "the same run has the same page");

    let (text, _, code) = outcome(folder.path(), &["diff", "first", "second"]);
    assert_eq!(code, Some(0));
    assert!(text.contains("Scenario\n  the same\n") && text.contains('≠'), "{text}");
    let (text, _, _) = outcome(folder.path(), &["diff", "first", "first"]);
    assert!(!text.contains('≠') && text.lines().skip(2).all(|line| !line.starts_with(['-', '+'])), "{text}");

    for (format, file, begin) in [
        ("perfetto", "run.pftrace", &[0x0a][..]),
        ("shiviz", "run.shiviz.log", b"(?<host>"),
        ("pcap", "run.pcap", &[0x4d, 0x3c, 0xb2, 0xa1]),
    ] {
        let (_, errors, code) = outcome(folder.path(), &["export", "first", "--to", format]);
        assert_eq!(code, Some(0), "{errors}");
        let bytes = std::fs::read(folder.path().join("first").join(file)).expect("the file exists");
        assert!(bytes.starts_with(begin) && bytes.len() > 1000, "{format}");
    }
    let (_, error, code) = outcome(folder.path(), &["export", "first", "--to", "pcap", "--from", "1s"]);
    assert_eq!((code, error.contains("only the format shiviz")), (Some(2), true), "{error}");
}
