//! Commands inside the simulated world.

use crate::user::User;
use serde_json::{Value, json};
use std::process::Command;

pub const COPIES: &str = "--topic in --topic out --copies in:out --expect at-least-once --records 20";

/// A folder with the scenario `one.toml`, which has one broker and these steps, and with `app.sh`.
pub fn user(steps: &str, script: &str) -> User {
    let user = User::new();
    // Without the factor, a hunt would add two brokers.
    let cluster = "{ brokers = 1, controllers = 1, config = { 'default.replication.factor' = 1 } }";
    let scenario = format!("name = 'one'\ndefaults = 'short'\ncluster = {cluster}\n{steps}");
    std::fs::write(user.0.path().join("one.toml"), scenario).unwrap();
    std::fs::write(user.0.path().join("app.sh"), script).unwrap();
    assert_eq!(sim_guest::probe(), Ok(()));
    assert!(Command::new("cc").args(["-o", "copy", "copy.c"]).current_dir(&user.0).status().unwrap().success());
    user
}

fn stored(user: &User, folder: &str) -> Value {
    serde_json::from_str(&user.read(&format!("{folder}/run.json"))).unwrap()
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_hunt_finds_a_lost_write_and_its_line_repeats_the_run() {
    let user = user("", "");
    let hunt = user.json(&format!("hunt one.toml --runs 2 --tries 2 {COPIES} -- ./copy careless"));
    let failure = &hunt["failures"][0];
    let (line, folder) = (failure["witness"]["reproduce"].as_str().unwrap(), failure["folder"].as_str().unwrap());
    let found = stored(&user, folder);
    crate::schemas::assert_matches("run", &found);
    assert_eq!(
        found["failure"],
        "The application lost records: out lacks 20 of 20 keys of in. Their last copies were refused with UNKNOWN_SERVER_ERROR."
    );
    assert!(
        failure["test_fix"].as_str().unwrap().starts_with(&format!("trial explore {folder}/scenario.toml --runs "))
    );
    assert!(user.read(&format!("{folder}/command.log")).contains("<20 records from 0: error -1>"));
    assert!(user.read(&format!("{folder}/report.html")).contains("&lt;20 records from 0: error -1&gt;"));
    let line = line.strip_prefix("trial ").unwrap();
    user.sees(line, 10, &[found["fingerprint"].as_str().unwrap()]);
    user.sees(line.strip_suffix(" careless").unwrap(), 0, &["out has 20 of 20 keys of in, each once"]);
    user.sees(&line.replace(" careless", " skips-invalid"), 0, &["out has 20 of 20 keys of in, each once"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_campaign_keeps_and_shrinks_a_failure_of_the_command() {
    let steps = "[[step]]\nat = '0s'\nrefuse-requests = { api = 'Produce', error = 'INVALID_RECORD' }\n\
                 [[step]]\nat = '0s'\npause-client = { group = 'g', for = '1s' }";
    let user = user(steps, "");
    let campaign = user.json(&format!("explore one.toml --runs 2 --no-shrink {COPIES} -- ./copy careless"));
    let failure = &campaign["failures"][0];
    assert_eq!((&failure["check"], &failure["count"]), (&json!("copies-complete"), &json!(2)), "{campaign:#}");
    let folder = failure["folder"].as_str().unwrap();
    user.sees(&format!("shrink {folder}"), 2, &[&format!("trial shrink {folder} -- ./copy careless")]);
    let shrunk = user.json(&format!("shrink {folder} --runs 10 -- ./copy careless"));
    assert_eq!(shrunk["faults"].as_array().unwrap().len(), 1, "{shrunk:#}");
    let line = shrunk["reproduce"].as_str().unwrap().strip_prefix("trial ").unwrap();
    user.sees(line, 10, &[shrunk["fingerprint"].as_str().unwrap()]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn replay_runs_only_a_typed_command_and_names_what_has_changed() {
    let user = user("", "echo one; exec ./copy");
    let run = format!("run one.toml --seed 1 --out first {COPIES} -- sh app.sh it's");
    assert!(user.command(&run).env("SECRET", "hunter2").output().unwrap().status.success());
    assert!(!user.read("first/run.json").contains("hunter2"));
    user.sees("replay first", 2, &[r"trial replay first -- sh app.sh 'it'\''s'"]);
    user.sees("export first --to pcap", 2, &["needs the run's command"]);
    let replay = "replay first -- sh app.sh it's";
    let again = user.command(replay).env("SECRET", "hunter2").output().unwrap();
    assert!(again.status.success(), "{again:?}");
    user.edit("app.sh", "one", "two");
    user.sees(replay, 13, &["have changed: /", "app.sh", "variables that are no longer set: SECRET"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_fault_hits_one_instance_and_its_folder_survives() {
    let steps = "[[step]]\nat = '5s'\nkill-command = { instance = 2, down = '1s' }\n\
                 [[step]]\nat = '5s'\npower-off-command = { instance = 3, down = '1s' }\n\
                 [[step]]\nat = '0s'\nisolate-command = { instance = 1, for = '2s' }";
    let script = "cd $KAFKA_TRIAL_DIR; test -e mark && echo $KAFKA_TRIAL_INSTANCE again; : > mark; sync mark .\n\
                  cd - >/dev/null; ./copy >/dev/null; sleep 10";
    let user = user(steps, script);
    user.sees("run one.toml --instances 2 -- sh app.sh", 14, &["the command has no instance 3"]);
    user.sees("serve one.toml --port 0", 14, &["`isolate-command` needs a command in the simulation"]);
    let phrases = ["instance-1 is cut off", "instance-2 is killed", "instance-3 loses power"];
    user.sees("run one.toml --seed 1 --out run --instances 3 --topic in --topic out -- sh app.sh", 0, &phrases);
    let mut lines: Vec<String> = user.read("run/command.log").lines().map(str::to_owned).collect();
    lines.sort();
    assert_eq!(lines, ["instance-2: 2 again", "instance-3: 3 again"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn nobody_waits_for_the_write_of_an_instance_that_has_lost_power() {
    let steps = "[[step]]\non = { event = 'request', api = 'Produce' }\npower-off-command = { down = '30s' }";
    // `copy` keeps the producer id of its input, so a second process would send a retry.
    let user = user(steps, "if mkdir $KAFKA_TRIAL_DIR/first; then sync; exec ./copy; fi");
    let printed = user.sees(&format!("run one.toml --seed 1 {COPIES} -- sh app.sh"), 10, &["loses power"]);
    assert!(!printed.contains("took no writes"), "{printed}");
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn what_the_simulation_refuses_is_named_and_is_not_called_a_loss() {
    let user = user("", "KAFKA_BOOTSTRAP_SERVERS=:5432 exec ./copy");
    for (command, code, phrase) in [
        ("./missing", 11, "cannot start \"./missing\""),
        ("sh app.sh", 10, "it tried to reach 127.0.0.1:5432, which is outside the simulation"),
        ("ipcmk -Q", 11, "the simulation may be why: it made the system call msgget"),
        ("sleep 3600", 10, "had not caught up at the time limit"),
    ] {
        let printed =
            user.sees(&format!("run one.toml --seed 1 --time-limit 20s {COPIES} -- {command}"), code, &[phrase]);
        assert!(!printed.contains("lost records"), "{printed}");
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_harmless_notice_does_not_hide_a_loss() {
    let steps = "[[step]]\nat = '0s'\nrefuse-requests = { api = 'Produce', error = 'INVALID_RECORD' }";
    let script = "KAFKA_BOOTSTRAP_SERVERS=:5432 ./copy & sleep 1; exec ./copy careless";
    let user = user(steps, script);
    user.sees(&format!("run one.toml --seed 1 {COPIES} -- sh app.sh"), 10, &["copies-complete", "127.0.0.1:5432"]);
}

#[test]
fn options_that_do_not_apply_are_refused_by_name() {
    let user = User::new();
    user.sees("run idle --instances 2", 2, &["--instances needs a command"]);
    user.sees("explore idle --topic t", 2, &["--topic needs a command"]);
    user.sees("hunt --real-time --tls -- true", 2, &["--tls needs the simulation"]);
    if sim_guest::probe().is_ok() {
        user.sees("run idle --until 1s -- true", 2, &["--until does not apply"]);
        user.sees("explore --swarm -- true", 2, &["the swarm takes no command"]);
    } else {
        user.sees("run idle -- true", 2, &["`trial serve`"]);
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn the_first_run_in_a_folder_has_the_inodes_of_the_next() {
    let user = user("", "touch /dev/shm/a; stat -c '%d %i' /dev/shm/a target target/trial");
    user.sees("run one.toml --seed 1 --out before -- sh app.sh", 11, &[]);
    user.sees("run one.toml --seed 1 -- sh app.sh", 11, &[]);
    user.sees("run one.toml --seed 1 --out after -- sh app.sh", 11, &[]);

    assert_eq!(user.read("before/command.log").lines().count(), 3);
    assert_eq!(user.read("before/command.log"), user.read("after/command.log"));
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_full_disk_fails_the_command_only_if_the_scenario_asks_for_it() {
    let run = "run one.toml --seed 1 -- sh app.sh";
    for script in ["truncate -s 2G large", "echo a | dd of=large bs=1M seek=2048 conv=notrunc"] {
        let user = user("", script);
        user.sees(run, 11, &["--max-size"]);
    }

    let fault = "[[step]]\nat = '0s'\nfull-disk = { node = 'service(app)', for = '1m' }";
    for steps in ["disk.capacity = '64MiB'", fault] {
        let user = user(steps, "sleep 5; truncate -s 100M large");
        std::fs::write(user.0.path().join("app.toml"), "service.app = { command = 'sh app.sh', once = true }").unwrap();
        user.sees("run one.toml --seed 1 --system app.toml", 10, &["No space left"]);
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_write_behind_a_hole_gets_the_space_of_removed_files() {
    let script = "for n in 1 2 3; do echo a | dd of=a bs=1M seek=600 conv=notrunc status=none && rm a && echo $n; done";
    let user = user("", script);
    user.sees("run one.toml --seed 1 --out out -- sh app.sh", 11, &[]);
    assert_eq!(user.read("out/command.log"), "1\n2\n3\n");
}
