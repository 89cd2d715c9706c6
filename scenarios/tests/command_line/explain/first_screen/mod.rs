//! The first screen names the cause, and `trial check` agrees with it.

use super::outcome;
use serde_json::Value;

/// Runs a scenario, and compares the results with those of `trial check`. Returns the report as one line.
fn screen(scenario: &str, exit_code: i32) -> String {
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    std::fs::write(folder.join("file.toml"), scenario).expect("a file");
    let (text, error, code) = outcome(folder, &["run", "file.toml", "--seed", "1", "--out", "run"]);
    assert_eq!(code, Some(exit_code), "{text}{error}");
    let (checked, error, code) = outcome(folder, &["check", "run", "--format", "json"]);
    assert_eq!(code, Some(exit_code), "{checked}{error}");
    let run = std::fs::read_to_string(folder.join("run/run.json")).expect("a file");
    let [run, checked] = [run, checked].map(|text| serde_json::from_str::<Value>(&text).expect("JSON"));
    for key in ["verdict", "reasons", "checks", "violations", "allowed"] {
        assert_eq!(run[key], checked[0][key], "{key}");
    }
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("`{part}` is missing or too early: {text}")).1;
    }
}

#[test]
fn a_partition_without_writes_shows_its_isr_and_the_minimum() {
    let text = screen(include_str!("leader-without-followers.toml"), 10);
    assert_in_order(
        &text,
        &["1 in sync, below min.insync.replicas=2; eligible: ", "the ISR of orders-0 was", "log ends"],
    );
    assert!(!text.contains("Old bugs"), "{text}");
}

#[test]
fn a_hanging_transaction_is_traced_to_its_removed_marker() {
    let scenario = include_str!("marker-removed.toml");
    let parts = [
        "Not every guarantee held",
        "removed the marker",
        "KAFKA-20716",
        "unclean.leader.election.enable=false",
        "with 1 transaction marker",
    ];
    assert_in_order(&screen(scenario, 0), &parts);
    let strict = screen(&format!("{scenario}allowed = \"none\"\n"), 10);
    assert_in_order(&strict, &["FAIL", "Known", "KAFKA-20716"]);
}

#[test]
fn a_pass_with_losses_claims_nothing_that_was_refuted() {
    let text = screen(include_str!("not-whole.toml"), 0);
    assert_in_order(
        &text,
        &["records lost", "the last leader is elected", "only a part of a transaction", "flush.messages=1"],
    );
    for claim in ["Yes", "as a whole", "unclean"] {
        assert!(!text.contains(claim), "{claim}: {text}");
    }
}

#[test]
fn an_inconclusive_run_stays_so_when_it_is_checked() {
    let scenario = r#"
        name = "no-election"
        defaults = "short"
        topic = [{ name = "orders" }]
        workload = [{ produce = { topic = "orders" } }]
        run = { duration = "1s" }
        expect = { marks = ["leader-elected"] }
    "#;
    assert_in_order(&screen(scenario, 11), &["INCONCLUSIVE", "leader-elected"]);
}

#[test]
fn clients_have_names_and_causes_come_before_their_effects() {
    let folder = tempfile::tempdir().expect("a folder");
    let (text, ..) = outcome(folder.path(), &["run", "acks-1-power-loss", "--seed", "7", "--no-files", "-v"]);
    assert!(text.contains("producer-1 sent value") && !text.contains(": session "), "{text}");
    assert_in_order(&text, &["What happened", "is fenced", "leaves the ISR", "becomes leader"]);
}

#[test]
fn a_stuck_group_shows_the_partition_that_it_does_not_read() {
    let text = screen(include_str!("copier-never-commits.toml"), 10);
    assert_in_order(&text, &["its position in t-0", " t-0 at the end: leader"]);
}
