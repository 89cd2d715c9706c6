//! Exit code 0 needs evidence: for the application as it is now, for the campaign that was asked for, and for each result.

mod declared;
mod drawn_scenarios;
mod property;

use crate::guests::user;
use crate::user::User;
use serde_json::Value;

const TOPICS: &str = "--topic in:2 --topic out:2";
const COPIES: &str = "--copies in:out --expect at-least-once";
/// Both scripts read the whole input. They have the same size, so that only their contents differ.
const COPIES_ALL: &str = "PARTITION=0 ./copy\nPARTITION=1 COPYING=1 ./copy\n";
const DROPS_HALF: &str = "PARTITION=0 ./copy\nPARTITION=1 DISCARD=1 ./copy\n";
const NOT_JUDGED: &str = "the result of the application was not checked; add --check";

fn explore(flags: &str) -> String {
    format!("explore one.toml --runs 2 --no-shrink {TOPICS} {COPIES} {flags} -- sh app.sh")
}

const SHARD: &str = "o/shard-0-of-1.jsonl";

/// The status of each requirement with this name.
fn statuses<'a>(verdict: &'a Value, name: &str) -> Vec<&'a str> {
    let own = verdict["requirements"].as_array().unwrap().iter().filter(|listed| listed["name"] == name);
    own.map(|listed| listed["status"].as_str().unwrap()).collect()
}

/// A file for `--accept` that tolerates every guarantee of the cluster.
fn all_guarantees() -> String {
    checker::CHECKS.iter().map(|check| format!("{}\n", check.id)).collect()
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn stored_runs_count_only_until_the_application_changes() {
    let user = user("", COPIES_ALL);
    let line = explore("--records 20 --out o");
    user.sees(&line, 0, &[]);
    user.interrupt(SHARD);
    user.sees(&line, 0, &["continues after 2 runs"]);

    // Only the contents show this change.
    let file = user.0.path().join("app.sh");
    let modified = file.metadata().unwrap().modified().unwrap();
    std::fs::write(&file, DROPS_HALF).unwrap();
    std::fs::File::open(&file).unwrap().set_modified(modified).unwrap();
    user.interrupt(SHARD);
    user.sees(&line, 10, &["app.sh has changed", "lacks 10 of 20 keys"]);
    user.sees("merge o", 10, &["lacks 10 of 20 keys"]);

    user.write("app.sh", COPIES_ALL);
    user.interrupt(SHARD);
    user.sees(&line, 0, &["app.sh has changed"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn stored_runs_count_only_until_the_check_the_input_or_a_variable_changes() {
    let user = user("", &format!("{COPIES_ALL}test -z \"$BROKEN\""));
    user.write("check.sh", "true");
    user.write("input", "a\t1\nb\t2\n");
    let line = explore("--input input --check ./check.sh --out o");
    user.sees(&line, 0, &[]);

    user.write("input", "a\t1\nb\t3\n");
    user.interrupt(SHARD);
    user.sees(&line, 0, &["the input has changed"]);

    let mut with_variable = user.command(&line);
    with_variable.env("BROKEN", "1");
    user.interrupt(SHARD);
    assert!(crate::user::printed(with_variable, 10)[1].contains("the variable BROKEN has changed"));
    user.interrupt(SHARD);
    user.sees(&line, 0, &["the variable BROKEN has changed"]);

    user.write("check.sh", "false");
    user.interrupt(SHARD);
    user.sees(&line, 10, &["check.sh has changed", "own-check"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn shards_of_two_versions_of_an_application_are_not_merged() {
    for command in ["explore one.toml --runs 2", "hunt one.toml --runs 2"] {
        let user = user("", COPIES_ALL);
        let shard = |index| {
            user.json(&format!("{command} --shard {index}/2 --out o {TOPICS} {COPIES} --records 20 -- sh app.sh"))
        };
        shard(0);
        user.write("app.sh", &format!("{COPIES_ALL}true\n"));
        shard(1);
        user.sees("merge o", 14, &["app.sh differs between runs"]);
        shard(0);
        user.sees("merge o", 0, &[]);
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn shards_that_list_different_names_are_not_merged_but_each_may_have_its_own_results() {
    let user = user("", &format!("echo *\n{COPIES_ALL}"));
    let shard = |index| explore(&format!("--records 20 --shard {index}/2 --out shard-{index}"));
    user.sees(&shard(0), 0, &[]);
    user.sees(&shard(1), 0, &[]);
    user.sees("--quiet merge shard-0 shard-1", 0, &[]);

    user.write("skip-invoices.flag", "");
    user.sees(&shard(1), 0, &[]);
    user.sees("merge shard-0 shard-1", 14, &["the list of files in . differs between runs"]);
}

#[test]
fn a_finished_shard_is_run_again() {
    let user = User::new();
    let line = "explore tiny.toml --runs 1 --out o";
    user.sees(line, 0, &[]);
    assert!(!user.sees(line, 0, &["1 run: 1 pass"]).contains("continues"));
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_secret_of_the_same_length_is_neither_resumed_nor_merged() {
    let user = user("", "test $PARTITION_KEY = user");
    let with_key = |key: &str, flags: &str, code| {
        let mut command = user.command(&format!("explore one.toml --no-shrink {flags} -- bash connect.sh sh app.sh"));
        command.env("PARTITION_KEY", key);
        crate::user::printed(command, code).concat()
    };
    with_key("user", "--runs 1 --out o", 0);
    user.interrupt(SHARD);
    assert!(with_key("cart", "--runs 1 --out o", 10).contains("a secret or the set of variables has changed"));

    with_key("user", "--runs 2 --shard 0/2 --out both", 0);
    with_key("cart", "--runs 2 --shard 1/2 --out both", 10);
    user.sees("merge both", 14, &["a secret or the set of variables differs"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn shards_of_a_real_time_hunt_are_not_merged_into_a_pass() {
    let user = user("", ". ./module.sh");
    for (index, module) in ["true", "true; true"].into_iter().enumerate() {
        user.write("module.sh", module);
        user.json(&format!(
            "hunt one.toml --real-time --runs 1 --shard {index}/2 --out o -- bash connect.sh sh app.sh"
        ));
    }
    user.sees("merge o", 11, &["The shards may have tested different programs"]);
}

#[test]
fn the_shard_of_another_campaign_is_set_aside_where_no_merge_reads_it() {
    let user = User::new();
    let line = "explore tiny.toml --runs 1 --out o";
    user.sees(line, 0, &[]);
    user.interrupt(SHARD);
    let failing = "explore acks-one.toml --runs 1 --no-shrink --out o";
    user.sees(failing, 10, &["was of another campaign, because the hash of scenarios and settings differs"]);
    user.sees("merge o", 10, &["1 run: 1 violation"]);

    user.interrupt(SHARD);
    user.sees(line, 0, &["continues after 1 run"]);
    user.sees("merge o", 0, &["1 run: 1 pass"]);
    user.sees(failing, 10, &["continues after 1 run"]);
}

#[test]
fn a_merge_leaves_out_a_shard_that_an_earlier_release_has_marked_as_refused() {
    let user = User::new();
    let line = "explore tiny.toml --runs 1 --out o";
    user.sees(line, 0, &[]);
    user.write("o/shard-0-of-1.refused", "--runs differs (1 and 2)\n");
    user.sees("merge o", 11, &["a later command asked for another campaign", "there is no verdict"]);
    user.sees(line, 0, &[]);
    user.sees("merge o", 0, &[]);
}

#[test]
fn a_merge_takes_only_the_shards_of_its_ci_build() {
    let user = User::new();
    let shard = |index, id| {
        user.sees(&format!("explore tiny.toml --runs 2 --shard {index}/2 --out o --ci-build-id {id}"), 0, &[])
    };
    shard(0, "old");
    shard(1, "old");
    user.sees("merge o --ci-build-id new", 11, &["does not have this --ci-build-id", "there is no verdict"]);
    shard(0, "new");
    user.sees("merge o --ci-build-id new", 11, &["Shard 1 of 2 is missing"]);
    user.interrupt("o/shard-1-of-2.jsonl");
    assert!(shard(1, "new").contains("continues after 1 run"));
    user.sees("merge o --ci-build-id new", 0, &["2 runs: 2 pass"]);
}

#[test]
fn the_recipe_for_slurm_judges_only_the_campaign_of_its_call() {
    let user = User::new();
    let sbatch = "#!/bin/sh\nwhile [ \"$1\" != /dev/stdin ]; do shift; done\nshift\nSLURM_ARRAY_TASK_ID=0 SLURM_ARRAY_TASK_COUNT=1 \"$@\"\n";
    user.write("sbatch", sbatch);
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_trial"), user.0.path().join("trial")).unwrap();
    let call = |code| {
        let mut recipe = watchdog::command(concat!(env!("CARGO_MANIFEST_DIR"), "/recipes/slurm.sh"));
        let path = format!("{}:{}", user.0.path().display(), std::env::var("PATH").unwrap());
        recipe.args(["1", "results", "tiny.toml", "--runs", "1"]).current_dir(&user.0).env_clear().env("PATH", path);
        crate::user::printed(recipe, code)
    };
    call(0);
    call(0);
    user.write("tiny.toml", &user.read("acks-one.toml"));
    assert!(call(10)[0].contains("1 violation"));
    // With an invalid file, the job never reaches its shard.
    user.write("tiny.toml", "name =");
    assert!(call(11)[1].contains("there is no verdict"));
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_run_that_feeds_and_checks_nothing_is_inconclusive_in_every_format_and_counts_no_lost_records() {
    let user = user("", "PARTITION=0 DISCARD=1 ./copy\nPARTITION=1 DISCARD=1 ./copy\n");
    let printed = |format: &str, command: &str| {
        let trial = user.command(&format!("--format {format} {command} {TOPICS} --feed in --records 20 -- sh app.sh"));
        crate::user::printed(trial, 11)[0].split_whitespace().collect::<Vec<_>>().join(" ")
    };
    for command in ["run one.toml --seed 1", "explore one.toml --runs 1", "hunt one.toml --runs 1"] {
        for format in ["text", "junit", "github"] {
            let text = printed(format, command);
            assert!(text.contains(NOT_JUDGED) && !text.contains("records lost"), "{command}: {text}");
        }
        let verdict: Value = printed("json", command).parse().unwrap();
        assert_eq!((&verdict["verdict"], statuses(&verdict, "result")), (&"inconclusive".into(), vec!["not-checked"]));
    }
    assert!(printed("text", "--quiet run one.toml --seed 1").starts_with("INCONCLUSIVE"));
    for page in ["hunt.html", "campaign-0000000000000000.html", "one-0000000000000001/report.html"] {
        assert!(user.read(&format!("target/trial/{page}")).contains(NOT_JUDGED), "{page}");
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn an_accepted_crash_passes_only_if_each_copy_is_there() {
    let user = user("", &format!("{DROPS_HALF}exit 1"));
    let line = explore("--records 20 --accept list");
    for list in ["command", "command\ninconclusive"] {
        user.write("list", list);
        let gap = "Not checked (copies-complete): in 2 runs, the run ended while 10 of 20 keys had no copy.";
        assert!(!user.sees(&line, 11, &["ACCEPTED command", gap]).contains("records lost"));
    }
    user.sees(&format!("--format junit {line}"), 11, &["<failure message=\"Not checked (copies-complete)"]);
    let verdict = user.json(&line);
    crate::schemas::assert_matches("explore", &verdict);
    assert_eq!([statuses(&verdict, "command"), statuses(&verdict, "copies-complete")], [["violated"], ["not-checked"]]);

    user.write("app.sh", &format!("{COPIES_ALL}exit 1"));
    user.sees(&line, 0, &["ACCEPTED command", "records lost 0 of 2"]);
}

#[test]
fn a_gate_checks_the_rest_of_a_run_that_fail_fast_would_end() {
    let user = User::new();
    user.write("list", &all_guarantees());
    let line = "explore unclean-early.toml --runs 1 --no-shrink --accept list";
    user.sees(line, 0, &["ACCEPTED", "unclean-election"]);

    user.edit("unclean-early.toml", ">= 1", ">= 9999");
    let witness = &user.json(line)["failures"][0]["witness"];
    user.sees(line, 10, &["NEW expected-by"]);
    let again = witness["reproduce"].as_str().unwrap().split_once("trial ").unwrap().1;
    user.sees(again, 10, &["--run-to-end", witness["fingerprint"].as_str().unwrap()]);
}

#[test]
fn a_campaign_does_not_pass_without_the_runs_that_its_time_has_left_out() {
    let user = User::new();
    for words in ["explore tiny.toml --runs 99999 --time 1s --jobs 1 --out o", "merge o"] {
        user.sees(words, 11, &["The campaign ended without", "of the 99,999 planned runs. Raise --time"]);
    }
    user.sees("explore tiny.toml --runs 2 --time 1h", 0, &["2 runs: 2 pass"]);
}

#[test]
fn a_shard_without_time_keeps_its_merge_from_passing() {
    let user = User::new();
    let shard = |index, time| format!("explore tiny.toml --runs 2 --shard {index}/2 --time {time} --out o");
    user.sees(&shard(0, "1h"), 0, &[]);
    user.sees(&shard(1, "0.001ms"), 11, &["without 1 of the 1 planned runs"]);
    user.sees("merge o", 11, &["without 1 of the 2 planned runs"]);
    user.sees(&shard(1, "1h"), 0, &[]);
    user.sees("merge o", 0, &[]);
}

#[test]
fn a_resumed_campaign_still_needs_its_remaining_runs() {
    let user = User::new();
    let line = "explore tiny.toml --runs 2 --jobs 1 --out o";
    user.sees(line, 0, &[]);
    let text = user.read(SHARD);
    user.write(SHARD, &text[..text.rfind("{\"run\":").unwrap()]);
    user.sees(&format!("{line} --time 0.001ms"), 11, &["continues after 1 run", "without 1 of the 2 planned runs"]);
}

#[test]
fn a_campaign_without_records_counts_no_lost_ones() {
    let user = User::new();
    user.write("empty.toml", "name = 'empty'\nrun.duration = '1s'");
    assert!(!user.sees("explore empty.toml --runs 1", 0, &[]).contains("records lost"));
    user.sees("explore empty.toml tiny.toml --runs 2", 0, &["records lost 0 of 1"]);
}
