//! Named services: a client that repeats each row until a store has confirmed it.

mod connections;

use crate::user::User;
use std::process::Command;

const SYSTEM: &str = r#"
[service.load]
setup = "bash app.sh 0"
command = "echo $API_TOKEN; bash app.sh 1 2 3"
once = true
after = ["db"]
environment = { API_TOKEN = "hunter2" }

[service.db]
command = "./store"
port = 7000

[check]
command = "rows=$(cat $KAFKA_TRIAL_HOSTS/db/rows | tr -d '\\n'); echo rows $rows; test $rows = 0123"
"#;
const CLIENT: &str =
    "for row; do until (exec 3<>/dev/tcp/db/7000 && echo $row >&3 && read -t 3 <&3); do sleep 1; done; done";
const RUN: &str = "run one.toml --seed 1 --system shop.toml";

pub fn user(steps: &str) -> User {
    let user = crate::guests::user(steps, CLIENT);
    user.write("shop.toml", SYSTEM);
    assert!(Command::new("cc").args(["-o", "store", "store.c"]).current_dir(&user.0).status().unwrap().success());
    user
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_hunt_finds_a_lost_answer_and_a_new_process_repeats_it() {
    let user = user("");
    let hunt = user.json("hunt one.toml --runs 1 --tries 1 --system shop.toml");
    let failure = &hunt["failures"][0];
    assert_eq!(failure["rate"]["faults"].as_array().map(Vec::len), Some(1), "{hunt:#}");
    let [line, fingerprint] = ["reproduce", "fingerprint"].map(|key| failure["witness"][key].as_str().unwrap());
    user.sees(line.strip_prefix("trial ").unwrap(), 10, &[fingerprint, "a message from db to load is lost"]);

    let folder = failure["folder"].as_str().unwrap();
    user.sees(&format!("replay {folder}"), 2, &[&format!("trial replay {folder} --system shop.toml")]);
    crate::schemas::assert_matches("run", &serde_json::from_str(&user.read(&format!("{folder}/run.json"))).unwrap());
    assert!(user.read(&format!("{folder}/service-load.log")).contains("s $API_TOKEN"));
    for file in std::fs::read_dir(user.0.path().join(folder)).unwrap().map(|entry| entry.unwrap().path()) {
        assert!(!String::from_utf8_lossy(&std::fs::read(&file).unwrap()).contains("hunter2"), "{file:?}");
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn each_kind_of_fault_reaches_a_service() {
    let at = |nth, action| format!("[[step]]\non = {{ event = 'message', to = 'db', nth = {nth} }}\n{action}\n");
    let steps = [
        at(1, "cut-connection = {}"),
        at(2, "power-off-command = { service = 'db', down = '1s' }"),
        at(3, "full-disk = { node = 'service(db)', for = '500ms' }"),
        at(4, "partition = { groups = [['service(db)'], ['service(load)']], for = '1s' }"),
        at(5, "delay-message = { by = '1s' }"),
        at(5, "clock-step = { node = 'service(db)', by = '1h' }"),
    ];
    // A step without an effect would make it inconclusive.
    let user = user(&steps.concat());
    user.sees(&format!("-v {RUN}"), 0, &["The check passed: rows 0123.", "db starts again", "the disk of db is full"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_pause_does_not_use_up_the_time_to_become_ready() {
    let user = user("[[step]]\nat = '1s'\npause-command = { service = 'db', for = '130s' }\n");
    user.edit("shop.toml", "\"./store\"", "'sleep 2; sleep 2; exec ./store'");
    user.sees(RUN, 0, &["The check passed: rows 0123."]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_system_that_cannot_work_gets_its_cause() {
    let user = user("");
    for (service, code, why) in [
        (
            "command = './store'\nport = 7001",
            11,
            "did not listen on port 7001 within 120s, so it never became ready; it listens on 7000",
        ),
        ("command = 'true'\nport = 7001", 11, "before it listened on port 7001"),
        ("command = './store'\nport = 9092", 11, "port 9092 is used twice"),
        ("command = './missing'", 11, "./missing: "),
        ("command = 'true'\nsetup = 'echo no table; false'", 11, "no table"),
        ("command = 'echo broken; false'", 10, "The service db failed with exit code 1"),
        ("command = 'true'\nafter = ['db']", 14, "db waits for db"),
    ] {
        user.write("shop.toml", &format!("check.command = 'true'\n[service.db]\n{service}"));
        user.sees(RUN, code, &[why]);
    }

    user.write("shop.toml", "service.db.command = 'true'");
    user.write("one.toml", "name = 'one'\n[[step]]\nat = '1s'\nkill-command = { service = 'web' }");
    user.sees(RUN, 14, &["unknown service `web`; expected one of db"]);
    user.sees("run one.toml", 14, &["this step needs services"]);
    user.sees(&format!("{RUN} --images shop.tar"), 2, &["shop.toml: --images has no use"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn renaming_a_service_to_one_of_our_words_changes_only_its_name() {
    let result = |name: &str| {
        let user = user(&format!(
            "[[step]]\non = {{ event = 'message', to = '{name}' }}\nkill-command = {{ service = '{name}', down = '3s' }}\n"
        ));
        user.edit("shop.toml", "db", name);
        user.edit("app.sh", "db", name);
        let text = user.sees(&format!("{RUN} --no-files"), 0, &[]);
        let (story, _) = text.split_once("Run again").unwrap();
        // The name of a host also decides its random delays.
        story.replace(|letter: char| letter.is_ascii_digit(), "")
    };

    let plain = result("rrrrr");
    assert!(plain.contains("rrrrr"), "{plain}");
    for name in ["topic", "reads", "of-at"] {
        assert_eq!(result(name), plain.replace("rrrrr", name));
    }
}
