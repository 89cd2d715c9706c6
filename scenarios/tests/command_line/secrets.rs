//! Made-up secrets must be in nothing that `trial` prints or writes, unless it names that file.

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
fn leaks(path: &Path) -> Vec<String> {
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
fn a_file_that_a_replay_needs_keeps_its_secret_and_is_named() {
    let user = crate::guests::user("", "");
    user.write("input.tsv", "MADEUP30\tvalue\n");
    let run = "run one.toml --seed 1 --out red --copies in:out --expect at-least-once --input input.tsv -- bash connect.sh true";
    let text = with_secret(&user, run, 10);

    let [file] = &leaks(&user.0.path().join("red"))[..] else { panic!("{:?}", leaks(&user.0.path().join("red"))) };
    assert!(text.contains(&format!("{file} has a secret")), "{text}");
    assert!(with_secret(&user, "pack red --out red.tar", 0).contains("the bundle has a secret in"));
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn pack_names_an_untracked_file_and_can_leave_it_out() {
    let user = crate::guests::user("", "cat .env notes .git/config >/dev/null; false");
    user.write(".env", "A=MADEUP01");
    user.write("notes", "the door opens with MADEUP02");
    let mut git = watchdog::command("sh");
    git.args(["-c", "unset $(git rev-parse --local-env-vars); git init -q && git add app.sh connect.sh"])
        .current_dir(&user.0);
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
    assert_eq!(packed["untracked_files"], serde_json::json!([path("notes")]));
    assert!(packed["files_left_out"][path(".git/config")].is_string(), "{packed:#}");
    user.sees("pack red --only-tracked --out tracked.tar", 0, &["neither installed nor tracked by git; to include it"]);
    user.sees("pack red --only-tracked --with-file notes --out chosen.tar", 0, &[]);
    assert_eq!(["tracked.tar", "chosen.tar"].map(|name| leaks(path(name).as_ref()).len()), [0, 1]);
}
