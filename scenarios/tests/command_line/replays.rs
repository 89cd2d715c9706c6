//! A recorded run in another checkout and from a bundle, and looks inside it.

use crate::guests::{COPIES, user};
use crate::user::User;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Output;

const REPLAY: &str = "replay run -- sh app.sh";
const FROM_BUNDLE: &str = "replay --bundle run.tar -- sh app.sh";

#[track_caller]
fn with_variables(user: &User, words: &str, variables: &[(&str, &str)], code: i32) -> String {
    let Output { status, stdout, stderr } = user.command(words).envs(variables.iter().copied()).output().unwrap();
    let printed = String::from_utf8([stdout, stderr].concat()).unwrap();
    assert_eq!(status.code(), Some(code), "{words}\n{printed}");
    printed
}

fn record(user: &User, variables: &[(&str, &str)]) {
    with_variables(user, &format!("run one.toml --seed 1 --out run {COPIES} -- sh app.sh"), variables, 0);
}

/// Another folder with new copies of these files.
fn checkout(from: &User, names: &[&str]) -> User {
    let to = User(tempfile::TempDir::with_prefix("another checkout").unwrap());
    assert!(
        std::process::Command::new("cp")
            .arg("-r")
            .args(names)
            .arg(to.0.path())
            .current_dir(&from.0)
            .status()
            .unwrap()
            .success()
    );
    to
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_run_repeats_in_another_checkout_and_what_really_differs_is_named() {
    let script = "pwd; ls; date -r app.sh; echo $HOME $LANG $NEW $MODE; cat data; exec ./copy";
    let ci = user("", script);
    ci.write("data", "one");
    record(&ci, &[("HOME", "/ci"), ("LANG", "C"), ("TZ", "UTC"), ("JOB", "hunter2"), ("MODE", "fast")]);
    assert!(!ci.read("run/machine.json").contains("hunter2"));

    let user = checkout(&ci, &["run", "app.sh", "copy", "data"]);
    let own = [("LANG", "de"), ("TZ", "CET-1"), ("NEW", "1"), ("MODE", "fast")];
    assert!(with_variables(&user, REPLAY, &own, 0).contains("lacked their values: NEW"));
    user.sees(REPLAY, 13, &["no longer set: JOB, MODE", "files mention: MODE"]);

    // The former checkout still has it.
    fs::remove_file(user.0.path().join("data")).unwrap();
    let missing = format!("files that are missing: {}/data", user.0.path().display());
    assert!(with_variables(&user, REPLAY, &own, 13).contains(&missing));
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn the_folder_of_a_run_cannot_choose_a_program() {
    let user = user("", "exec ./copy");
    record(&user, &[]);
    fs::create_dir(user.0.path().join("bin")).unwrap();
    user.write("bin/sh", "#!/bin/sh\necho chosen");
    let (root, honest) = (user.0.path().canonicalize().unwrap(), user.read("run/machine.json"));
    let [mut by_path, mut by_link] = [(); 2].map(|()| serde_json::from_str::<Value>(&honest).unwrap());
    by_path["variables"]["PATH"]["value"] = json!(format!("{}/bin:/bin", root.display()));
    by_link["files"]["statuses"][format!("{}/copy", root.display())] =
        json!({ "Ok": { "mode": 0o120_777, "size": 6, "modified": 0, "target": "bin/sh" } });

    for (name, record) in [("path", by_path), ("link", by_link)] {
        user.write("run/machine.json", &record.to_string());
        user.command(&format!("replay run --output {name} -- sh app.sh")).output().unwrap();
        assert!(user.read(name).contains("20 records") && !user.read(name).contains("chosen"), "{name}");
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_bundle_has_a_secret_only_when_it_is_named_and_uses_no_real_file() {
    let ci = user("", "cksum .env; echo $MODE | cksum; exec ./copy");
    ci.write(".env", "A=hunter2");
    record(&ci, &[("MODE", "hunter3")]);
    let archive = ci.0.path().join("run.tar");

    ci.sees("pack run --out run.tar", 0, &["/app.sh", "--with-file", "--with-variable MODE", FROM_BUNDLE]);
    assert!(!String::from_utf8_lossy(&fs::read(&archive).unwrap()).contains("hunter"));
    assert_eq!(archive.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert!(with_variables(&ci, FROM_BUNDLE, &[("MODE", "hunter3")], 13).contains("/.env"));
    ci.sees("pack run --out run.tar", 2, &["already exists"]);
    fs::remove_file(&archive).unwrap();

    let pack = "pack run --out run.tar --with-file .env --with-variable MODE";
    ci.sees(pack, 2, &["set MODE to the value"]);
    with_variables(&ci, pack, &[("MODE", "hunter3")], 0);
    let user = checkout(&ci, &["run.tar"]);
    ci.edit("app.sh", "cksum", "cat");
    ci.sees("pack run --out second.tar", 13, &["have changed since the run", "/app.sh"]);
    assert!(!ci.0.path().join("second.tar").exists());

    user.sees("replay --bundle run.tar", 2, &["only runs if you type it", FROM_BUNDLE]);
    user.sees(FROM_BUNDLE, 0, &["out has 20 of 20 keys"]);
    assert_eq!(user.0.path().read_dir().unwrap().count(), 1);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_system_repeats_with_its_setup_in_another_checkout_and_from_a_bundle() {
    let ci = crate::systems::user("");
    ci.sees("run one.toml --seed 1 --out run --system shop.toml", 0, &[]);
    crate::schemas::assert_matches("pack", &ci.json("pack run --out run.tar --with-file shop.toml"));
    let [full, empty] = [&["run", "shop.toml", "app.sh", "store"][..], &["run.tar"]].map(|names| checkout(&ci, names));
    drop(ci);

    full.sees("replay run --output --system shop.toml", 0, &["The check passed"]);
    assert!(full.read("output.log").contains("load $API_TOKEN"));
    empty.sees("replay --bundle run.tar --system shop.toml", 0, &["The check passed"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn looks_show_a_host_at_their_time_and_keep_the_verdict() {
    let script = "trap 'echo stacks' USR1; d=$KAFKA_TRIAL_DIR; ln -s /etc $d/link; mkdir $d/a; echo early > $d/a/state\n\
                  mv $d/a $d/b; sleep 2; echo late | tee $d/b/state; sleep 2 & wait; exec ./copy";
    let user = user("", script);
    user.write("show", "cat $KAFKA_TRIAL_DIR/b/state; exit 3");
    record(&user, &[]);

    user.sees("replay run --files one@1s --files end --calls --output -- sh app.sh", 0, &[]);
    let copied = |folder, name| user.read(&format!("{folder}/instance-1/kafka-trial/data/{name}"));
    assert_eq!(
        [copied("one", "b/state"), copied("end", "b/state"), copied("one", "link.symlink")],
        ["early\n", "late\n", "/etc"]
    );
    assert!(user.read("calls.log").lines().any(|line| line.contains("openat(") && line.ends_with("a/state")));
    assert!(
        user.read("output.log").lines().any(|line| line.trim().starts_with("2.0") && line.ends_with("instance-1 late"))
    );

    let visits = "replay run --exec ./show@1s --signal USR1@3s -- sh app.sh";
    user.sees(visits, 0, &["exited with code 3, and printed this: early", "it printed this: stacks"]);
    user.sees(
        "replay run --signal KILL@1s --exec ./show@1h -- sh app.sh",
        11,
        &["PASS", "instance-1 runs no program at"],
    );
    user.sees("replay run --files one -- sh app.sh", 2, &["one already exists"]);
    user.sees("replay run --exec ls@1s --on db -- sh app.sh", 2, &["expected one of instance-1"]);
}
