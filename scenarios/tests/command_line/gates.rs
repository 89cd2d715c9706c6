//! `--accept`, `--swarm --config`, and the steps of an upgrade without a second version.

use crate::user::User;

#[test]
fn an_accepted_failure_is_printed_and_fails_neither_its_shard_nor_the_merge() {
    let user = User::new();
    let workload = "topic = [{ name = 't' }]\nworkload = [{ produce = { topic = 't', rate = '5/s' } }]";
    user.write("a.toml", &format!("name = 'a'\n{workload}\nrun.duration = '2s'\nexpect.by.1s = 't-0.acked >= 99'"));
    let line = "explore a.toml --runs 1 --no-shrink --accept list";
    for (list, code, phrase) in
        [("b / expected-by", 10, "FAIL"), ("expected", 14, "line 1"), ("a / expected-by", 0, "ACCEPTED")]
    {
        user.write("list", list);
        user.sees(&format!("{line} --out {code}"), code, &[phrase]);
    }

    let junit = user.sees("merge 0 --format junit", 0, &["accepted: The file of --accept"]);
    assert!(!junit.contains("<failure"), "{junit}");
    user.sees("merge 0 10", 14, &["cannot be merged"]);
}

#[test]
fn without_a_second_version_an_upgrade_is_a_restart_and_must_still_finish() {
    let user = User::new();
    user.sees(
        "run rolling-upgrade --seed 1 -v",
        0,
        &["No version was changed", "restarts broker-3 with the same version"],
    );
    user.write(
        "a.toml",
        "name = 'a'\nrun.duration = '3s'\nstep = [{ at = '1s', rolling-upgrade = { nodes = 'all', pause = '50s' } }]",
    );
    user.sees("run a.toml --seed 1", 11, &["before the required rolling-upgrade was done"]);
    user.sees("run rolling-upgrade --upgrade-to 4.3.1", 2, &["--kafka"]);
    user.sees("verify --baseline 4.3.1", 2, &["--kafka"]);
}

#[test]
fn a_draw_with_a_teams_settings_is_the_same_in_a_campaign_and_alone() {
    let user = User::new();
    user.write("own", "min.insync.replicas=1\nnum.partitions=4\nbroker.session.timeout.ms=7777");
    user.sees("explore --swarm --runs 1 --config own --out all", 0, &[]);
    let line: serde_json::Value = user.read("all/shard-0-of-1.jsonl").lines().nth(1).unwrap().parse().unwrap();
    let [command, fingerprint] = ["reproduce", "fingerprint"].map(|key| line["run"][key].as_str().unwrap());
    user.sees(&format!("{} --out one", command.split_once("trial ").unwrap().1), 0, &[fingerprint]);
    assert!(user.read("one/scenario.toml").contains("7777"));
}

#[test]
fn an_accepted_failure_hides_neither_a_later_one_nor_a_fault_that_never_came() {
    let user = User::new();
    user.write("list", "expected-by");
    let start = "name = 'a'\ntopic = [{ name = 't' }]\nworkload = [{ produce = { topic = 't', rate = '5/s' } }]\n\
        run.duration = '2s'\nexpect.by.1s = 't-0.acked >= 99'";
    for (rest, code, phrase) in [
        ("expect.converges-within = '1s'\nstep = [{ at = '1900ms', crash = { node = 'all' } }]", 10, "NEW converges"),
        ("step = [{ when = 't-0.acked >= 999', crash = { node = 'all' } }]", 11, "fault without effect"),
    ] {
        user.write("a.toml", &format!("{start}\n{rest}"));
        user.sees("explore a.toml --runs 1 --no-shrink --accept list", code, &[phrase, "ACCEPTED expected-by"]);
    }
}

#[test]
fn a_shard_of_a_verification_passes_alone_and_the_merge_needs_all() {
    let user = User::new();
    for shard in [0, 1, 1] {
        let text = user.sees(&format!("verify --shard {shard}/5000 --out all"), 0, &["This shard", "guarantees held"]);
        assert!(text.contains("1 run (1 needed)"), "{text}");
    }
    user.sees("merge all", 11, &["Too few runs in the swarm part: 2 of", "are missing"]);
    crate::schemas::assert_matches("verify", &user.json("merge all"));
    user.sees("verify --shard 0/5000 --out all --campaign 1", 0, &["--campaign differs"]);
    user.sees("merge all", 14, &["cannot be merged, because --campaign differs"]);
}
