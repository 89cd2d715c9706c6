//! Made-up secrets must be in nothing that `trial` prints or writes.

use crate::user::{User, printed};
use serde_json::Value;
use std::path::Path;

const URL: &str = "postgres://shop:MADEUP30@db/shop";

/// Returns what it has printed.
#[track_caller]
fn with_secret(user: &User, words: &str, code: i32) -> String {
    let mut command = user.command(words);
    command.env("DATABASE_URL", URL);
    let text = printed(command, code).concat();
    assert!(!text.contains("MADEUP"), "{text}");
    text
}

/// The names of the files at or below a path that have a secret.
pub fn leaks(path: &Path) -> Vec<String> {
    if path.is_dir() {
        return path.read_dir().unwrap().flat_map(|entry| leaks(&entry.unwrap().path())).collect();
    }
    let mut bytes = std::fs::read(path).unwrap();
    if path.ends_with("timeline.jsonl.gz") {
        bytes = serde_json::to_vec(&reports::stored::read(&mut &bytes[..], u64::MAX).unwrap()).unwrap();
    }
    Vec::from_iter(
        String::from_utf8_lossy(&bytes).contains("MADEUP").then(|| path.file_name().unwrap().display().to_string()),
    )
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn an_inherited_password_is_in_no_folder_shard_or_bundle_and_the_run_repeats() {
    let user = crate::guests::user("", "echo $DATABASE_URL; echo denied for $1; false");
    let app = "-- bash connect.sh sh app.sh MADEUP30";
    assert!(with_secret(&user, &format!("run one.toml --seed 1 --out all/red {app}"), 10).contains("denied for ***"));
    with_secret(&user, "pack all/red --out all/red.tar", 0);
    with_secret(&user, &format!("replay --bundle all/red.tar {app}"), 10);
    with_secret(&user, &format!("replay all/red --output all/output --calls all/calls {app}"), 10);
    with_secret(
        &user,
        &format!("explore one.toml --runs 1 --no-shrink --shard 0/1 --format junit --out all/shard {app}"),
        10,
    );
    with_secret(&user, &format!("hunt one.toml --real-time --runs 1 --format github --out all/hunt {app}"), 10);

    assert_eq!(leaks(&user.0.path().join("all")), [""; 0]);
    let record: Value = serde_json::from_str(&user.read("all/red/machine.json")).unwrap();
    assert_eq!(record["variables"]["DATABASE_URL"]["hash"], "withheld");
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_password_in_json_is_hidden_and_the_name_of_a_topic_is_not() {
    let user = crate::guests::user("", "echo $APPLICATION_JSON $PASSENGER_TOPIC; false");
    let mut command =
        user.command("run one.toml --seed 1 --out red --topic passengers.v1:1 -- bash connect.sh sh app.sh");
    command.env("APPLICATION_JSON", r#"{"password":"MADEUP12"}"#).env("PASSENGER_TOPIC", "passengers.v1");
    let text = printed(command, 10).concat();

    assert!(!text.contains("MADEUP") && !text.contains("do not publish"), "{text}");
    assert_eq!(leaks(&user.0.path().join("red")), [""; 0]);
    assert!(user.read("red/command.log").contains("$APPLICATION_JSON passengers.v1"));
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_secret_in_the_input_is_not_stored_and_a_replay_asks_for_it() {
    let user = crate::guests::user("", "");
    user.write("input.tsv", "MADEUP30\tvalue\n");
    let run = "run one.toml --seed 1 --out red --copies in:out --expect at-least-once --input input.tsv -- bash connect.sh true";
    with_secret(&user, run, 10);
    user.sees("pack red --out red/run.tar", 0, &[]);
    assert_eq!(leaks(&user.0.path().join("red")), [""; 0]);

    for replay in ["replay red -- bash connect.sh true", "replay --bundle red/run.tar -- bash connect.sh true"] {
        user.sees(replay, 2, &["supply the variable DATABASE_URL"]);
        with_secret(&user, replay, 10);
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn the_passwords_of_a_users_files_and_command_reach_no_worker_output_and_no_file() {
    let user = crate::guests::user("", ". ./.env; echo $CACHE_PASSWORD $*; false");
    user.write(".env", "CACHE_PASSWORD=MADEUP41x");
    user.write("server.properties", "ssl.key.password=MADEUP51x");
    let app = "-- bash connect.sh sh app.sh MADEUP51x --requirepass MADEUP pg://shop:MADEUPS@db";
    let explore = format!("explore one.toml --config server.properties --runs 1 --out all {app}");
    assert!(!user.sees(&explore, 10, &[]).contains("MADEUP"));
    let log = user.read("all/one-d0a66a65c7528968/command.log");
    assert!(log.contains("$CACHE_PASSWORD *** --requirepass *** pg://shop:***@db"), "{log}");
    assert_eq!(leaks(&user.0.path().join("all")), [""; 0]);

    user.sees(&format!("run one.toml --seed 1 --out red {app}"), 10, &[]);
    user.sees("replay red", 2, &["Type the secrets in the place of ***"]);
    user.sees(&format!("replay red {app}"), 10, &[]);
    assert!(!user.sees("run idle --kafka 4.3.1 --jvm-option sasl.password=MADEUP81x", 2, &[]).contains("MADEUP"));
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn pack_takes_untracked_programs_but_no_untracked_data() {
    let user = crate::guests::user("", "cat .env notes .git/config >/dev/null; false");
    user.write(".env", "A=MADEUP01");
    user.write("notes", "the door opens with MADEUP02");
    let mut git = watchdog::command("sh");
    git.args(["-c", "unset $(git rev-parse --local-env-vars); git init -q && git add connect.sh"]).current_dir(&user.0);
    printed(git, 0);
    user.sees("run one.toml --seed 1 --out red -- bash connect.sh sh app.sh", 10, &[]);

    let path = |name: &str| user.0.path().canonicalize().unwrap().join(name).display().to_string();
    let run: Value = serde_json::from_str(&user.read("red/run.json")).unwrap();
    let hashes = &run["guests"]["inputs"]["files"];
    assert_eq!(
        (hashes[path(".env")].as_str(), hashes[path("notes")].as_str().map(str::len)),
        (Some("withheld"), Some(4))
    );

    let packed = user.json("pack red --out all.tar");
    assert_eq!(packed["untracked_files"], serde_json::json!([path("app.sh")]));
    assert!(packed["files_left_out"][path(".git/config")].is_string(), "{packed:#}");
    user.sees("replay --bundle all.tar -- bash connect.sh sh app.sh", 13, &["files that the bundle lacks", "/notes"]);
    assert!(user.json("pack red --only-tracked --out tracked.tar")["files_left_out"][path("app.sh")].is_string());
    user.sees("pack red --with-file notes --out chosen.tar", 0, &[]);

    std::fs::remove_dir_all(path(".git/objects")).unwrap();
    user.sees("pack red --out without-git.tar", 0, &["neither installed nor tracked by git; to include it"]);
    assert_eq!(["all.tar", "chosen.tar", "without-git.tar"].map(|name| leaks(path(name).as_ref()).len()), [0, 1, 0]);
}
