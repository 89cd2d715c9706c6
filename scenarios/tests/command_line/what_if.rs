//! Campaigns of a user's own files: their accounts, and what a CI server gets.

use crate::user::User;
use std::process::{Command, Stdio};

#[test]
fn the_worst_seed_of_a_campaign_has_its_worst_figure() {
    let user = User::new();
    let campaign = user.json("explore leader-down.toml --runs 3");
    let outage = campaign["account"].as_array().unwrap().iter().find(|one| one["kind"] == "without_writes_ms").unwrap();
    let run = user.json(outage["worst_run"]["reproduce"].as_str().unwrap().strip_prefix("trial").unwrap());
    assert_eq!(run["account"]["totals"]["without_writes_ms"], outage["worst"]);
    let page = user.read("target/trial/campaign-0000000000000000.html");
    assert!(page.contains(outage["worst_run"]["seed"].as_str().unwrap()) && !page.contains("bit-rot"));
}

#[test]
fn values_are_compared_side_by_side() {
    let user = User::new();
    let phrases = ["min.insync.replicas=1 min.insync.replicas=2 records lost", "in 2 of 2 runs none without writes"];
    user.sees("explore leader-alone --runs 2 --no-shrink --compare min.insync.replicas=1,2", 10, &phrases);
    assert!(user.read("target/trial/campaign-0000000000000000.html").contains("<svg"));
}

#[test]
fn junit_has_one_failure_for_one_cause() {
    for words in ["explore acks-one.toml --runs 2 --no-shrink", "run acks-one.toml --seed 1"] {
        let phrases = [
            "name=\"lost-write\" classname=\"acks-one\"> <failure",
            "loses power",
            "--seed",
            "name=\"nonmonotonic-send\"",
        ];
        assert_eq!(User::new().sees(&format!("{words} --format junit"), 10, &phrases).matches("<failure").count(), 1);
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "it waits for another process")]
fn an_unfinished_campaign_is_red_in_each_format() {
    let user = User::new();
    user.sees("explore leader-down.toml --runs 2 --shard 0/2 --out all/results-0", 0, &[]);
    for (format, phrase) in [("text", "1 run (2 planned)"), ("github", "::error"), ("junit", "<failure")] {
        user.sees(&format!("merge all --format {format}"), 11, &[phrase]);
    }
    user.sees("verify --time 1s --format junit", 11, &["<failure", "Too few runs"]);

    let mut command = user.command("explore leader-down.toml --runs 500000 --jobs 1 --format junit --out ended");
    let mut trial = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // A finished run after the header shows that it handles signals.
    let shard = user.0.path().join("ended/shard-0-of-1.jsonl");
    while std::fs::read_to_string(&shard).unwrap_or_default().lines().count() < 2 {
        assert_eq!(trial.try_wait().unwrap(), None);
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    assert!(Command::new("kill").arg(trial.id().to_string()).status().unwrap().success());
    let output = trial.wait_with_output().unwrap();
    assert!(
        output.status.code() == Some(143) && String::from_utf8_lossy(&output.stdout).contains("<failure"),
        "{output:?}"
    );
}

#[test]
fn scenarios_are_selected_by_tag_and_by_folder() {
    let user = User::new();
    assert!(!user.sees("scenario list groups", 0, &["expired-offsets"]).contains("money-transfers"));
    user.sees("explore replication --tag fails-on-purpose --runs 1 --no-shrink", 10, &["acks-1-power-loss"]);
    user.sees("explore --tag no-such", 4, &["tag"]);
    let folder = user.0.path().join("chaos");
    std::fs::create_dir(&folder).unwrap();
    std::fs::write(folder.join("own.toml"), user.read("one-broker.toml")).unwrap();
    user.sees("explore chaos --runs 900 --fail-fast --no-shrink", 10, &["chaos/own.toml", "(900 planned)"]);
}
