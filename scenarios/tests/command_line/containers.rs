//! Services from a Compose file and an image.

use crate::user::{User, printed};
use std::process::Command;

/// A resolved file, because these tests must not need Compose. The service counts its starts in the file `$STATE`, and
/// then copies the input.
const COMPOSE: &str = r#"
name: shop
volumes: { data: { name: shop_data } }
services:
  kafka:
    image: apache/kafka:4.3.1
    networks: { default: null }
    environment: { KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka:29092" }
  app:
    image: shell:1
    networks: { default: null }
    command: [sh, /app.sh]
    environment: { KAFKA_BOOTSTRAP_SERVERS: "kafka:9092", STATE: /data/starts }
    volumes: [{ type: volume, source: data, target: /data }, { type: bind, source: app.sh, target: /app.sh }]
"#;
const APP: &str = "trap exit TERM; echo $(id -un) $$ $FROM $(od -An -N8 -tx8 /dev/urandom) >> $STATE
    exec 3<>/dev/tcp/kafka/29092 && copy; while :; do sleep 1; done";
const REPLACE: &str = "[[step]]\nat = '1s'\nreplace-command = { service = 'app' }\n";
const CHECK: &str = "cd $KAFKA_TRIAL_HOSTS/app/data; cat starts; test $(sort -u starts | grep -c '^app 1 image') = 2";
const PROGRAMS: &str = "--compose shop.yaml --check ./check.sh";

fn user() -> User {
    let user = crate::guests::user(REPLACE, APP);
    user.write("shop.yaml", COMPOSE);
    user.write("check.sh", &format!("#!/bin/sh\n{CHECK}"));
    build(&user, "shell.tar amd64");
    user
}

fn build(user: &User, words: &str) {
    assert!(
        Command::new("bash").arg("image.sh").args(words.split(' ')).current_dir(&user.0).status().unwrap().success()
    );
}

/// No test may reach a real engine, or fill the user's cache.
fn sees_with(user: &User, words: &str, variables: &[(&str, &str)], code: i32, phrases: &[&str]) -> String {
    let mut command = user.command(words);
    let path = format!("{}:/usr/bin:/bin", user.0.path().display());
    command.env("XDG_CACHE_HOME", user.0.path().join("cache")).env("PATH", path).envs(variables.iter().copied());
    let text = printed(command, code).concat().split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(phrases.iter().all(|phrase| text.contains(phrase)), "{words} lacks one of {phrases:?}\n{text}");
    text
}

fn run(more: &str) -> String {
    format!("-v run one.toml --seed 1 --topic in --topic out {PROGRAMS} {more}")
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_memory_limit_a_secure_listener_and_a_power_loss_on_a_shared_volume_need_waivers() {
    let user = user();
    let sees = |flags: &str, code, phrases: &[&str]| {
        sees_with(&user, &run(&format!("--images shell.tar {flags}")), &[], code, phrases)
    };
    user.write("shop.yaml", &format!("{COMPOSE}    mem_limit: \"1073741824\"\n"));
    sees("", 11, &["add --waive memory-limit:app"]);
    sees("--waive memory-limit:app", 0, &["waived: memory-limit:app"]);

    user.write("shop.yaml", &COMPOSE.replace("PLAINTEXT://", "SASL_PLAINTEXT://"));
    sees("", 11, &["needs a login", "add --waive listener-security:kafka"]);

    let backup = "  backup:
    image: shell:1
    networks: { default: null }
    command: [sh, -c, 'trap exit TERM; while :; do sleep 1; done']
    volumes: [{ type: volume, source: data, target: /data, read_only: true }]\n";
    user.write("shop.yaml", &format!("{COMPOSE}{backup}"));
    sees("", 0, &[]);
    user.edit("one.toml", "replace-command", "power-off-command");
    sees("", 11, &["add --waive shared-volume:/data"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn the_exit_code_says_whether_the_file_a_flag_or_the_machine_is_at_fault() {
    let user = crate::guests::user(REPLACE, APP);
    user.write("shop.yaml", COMPOSE);
    sees_with(&user, &run("--without web"), &[], 2, &["shop.yaml: unknown service `web`; expected one of app, kafka"]);

    let file_as_cache = user.0.path().join("shop.yaml");
    sees_with(&user, &run(""), &[("XDG_CACHE_HOME", file_as_cache.to_str().unwrap())], 75, &["set XDG_CACHE_HOME"]);

    user.write("shop.yaml", &format!("{COMPOSE}    pid: host\n"));
    sees_with(&user, &run(""), &[], 14, &["shop.yaml: service `app`: a run cannot simulate `pid`"]);
}

/// The two starts differ only in their random bytes.
#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_new_container_keeps_only_its_volumes_and_draws_new_random_bytes() {
    let user = user();
    sees_with(&user, &run("--images shell.tar"), &[], 0, &["app gets a new container"]);

    user.write("app.sh", &APP.replace("exec 3<>", "cat $STATE > /data/starts; exec 3<>"));
    user.edit("shop.yaml", "/data/starts", "/etc/starts");
    sees_with(&user, &run("--images shell.tar"), &[], 10, &["own-check"]);
    user.edit("one.toml", "replace-command", "restart-command");
    sees_with(&user, &run("--images shell.tar"), &[], 0, &["app restarts"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_run_replays_in_another_folder_with_the_same_image_and_names_another_image() {
    let [user, other] = [user(), user()];
    sees_with(&user, &run("--images shell.tar --out run"), &[], 0, &[]);
    let [folder, image] = ["run", "shell.tar"].map(|name| user.0.path().join(name).display().to_string());
    sees_with(
        &other,
        &format!("replay {folder}"),
        &[],
        2,
        &["--compose shop.yaml --images shell.tar --check ./check.sh"],
    );
    sees_with(&other, &format!("replay {folder} {PROGRAMS} --images {image}"), &[], 0, &["The check passed"]);

    let changed = ["containers with another command or other variables: app"];
    other.edit("shop.yaml", "/data/starts", "/data/x");
    sees_with(&other, &format!("replay {folder} {PROGRAMS} --images {image}"), &[], 13, &changed);
    other.write("shop.yaml", COMPOSE);
    other.edit("image.sh", "FROM=image", "FROM=other");
    build(&other, "other.tar");
    sees_with(
        &other,
        &format!("replay {folder} {PROGRAMS} --images other.tar"),
        &[],
        13,
        &["images that have changed: shell:1"],
    );

    sees_with(&user, "pack run --out run.bundle", &[], 0, &[]);
    for file in ["shop.yaml", "app.sh", "check.sh"] {
        std::fs::remove_file(user.0.path().join(file)).unwrap();
    }
    sees_with(
        &user,
        &format!("replay --bundle run.bundle {PROGRAMS} --images shell.tar"),
        &[],
        0,
        &["The check passed"],
    );
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn an_image_comes_from_the_engine_once_and_a_missing_one_is_named() {
    let user = user();
    user.write("docker", "#!/bin/sh\necho 'No such image' >&2; exit 1");
    user.write("podman", "#!/bin/sh\nexit 1");
    sees_with(&user, &run(""), &[], 14, &["service `app`: image shell:1: docker says: No such image", "--images"]);

    // The engine's archive has another tag of the image first.
    let id = "tar -xOf shell.tar config.json | sha256sum | cut -c-64";
    user.write("podman", &format!("#!/bin/sh\necho $1 >> calls; [ $1 = save ] && exec cp all.tar $3; {id}"));
    user.edit("image.sh", "FROM=image", "FROM=other");
    build(&user, "all.tar");
    sees_with(&user, &run(""), &[], 14, &["the engine has saved an archive without the image sha256:"]);
    let tag = |config, layer| format!(r#"{{"Config": "{config}", "Layers": ["{layer}"]}}"#);
    user.write(
        "manifest.json",
        &format!("[{}, {}]", tag("config.json", "layer.tar"), tag("a/config.json", "a/layer.tar")),
    );
    let script = "mkdir a; tar -C a -xf shell.tar; tar -cf all.tar manifest.json config.json layer.tar a; rm calls";
    assert!(Command::new("sh").args(["-ec", script]).current_dir(&user.0).status().unwrap().success());
    (0..2).for_each(|_| drop(sees_with(&user, &run(""), &[], 0, &[])));
    assert_eq!(user.read("calls"), "image\nsave\nimage\n");

    build(&user, "arm.tar arm64");
    sees_with(&user, &run("--images arm.tar"), &[], 14, &["service `app`: image shell:1: it is for linux/arm64"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn without_compose_a_file_that_is_not_resolved_gets_both_remedies() {
    let user = user();
    user.write("compose.yaml", COMPOSE);
    user.write("compose.override.yml", "services: {}");
    user.write("short.yaml", "services: { kafka: { image: apache/kafka } }");
    user.write("variables.yaml", &COMPOSE.replace("/data/starts", "$STATE"));
    for (flags, why) in [
        ("--compose compose.yaml", "compose.override.yml overrides it"),
        ("--compose short.yaml", "it is not in Compose's normalized form"),
        ("--config short.yaml", "it is not in Compose's normalized form"),
        ("--compose variables.yaml", "it has variables"),
        ("--compose shop.yaml --compose short.yaml", "only Compose can merge several files"),
    ] {
        let phrases = [why, "install Docker Compose", "`docker compose config --no-path-resolution` prints"];
        sees_with(&user, &format!("run one.toml {flags}"), &[("PATH", "")], 14, &phrases);
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_service_waits_for_a_health_check_and_one_that_never_passes_is_named() {
    let user = user();
    let db = "    depends_on: { db: { condition: service_healthy } }\n  db:\n    image: shell:1\n    init: true\n    \
              networks: { default: null }\n    command: [sh, -c, 'sleep 3; echo > /data/ready; sleep 999']\n    \
              healthcheck: { test: [CMD-SHELL, cat /data/ready] }\n";
    user.write("shop.yaml", &[COMPOSE, db].concat());
    let text = sees_with(&user, &run("--images shell.tar"), &[], 0, &[]);
    assert!(text.find("db passes its health check").unwrap() < text.find("app starts").unwrap(), "{text}");

    user.edit("shop.yaml", "cat /data/ready", "cat /data/never");
    let phrases = ["did not pass its health check within 120s", "/data/never: No such file"];
    sees_with(&user, &run("--images shell.tar"), &[], 11, &phrases);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn services_of_a_system_file_can_have_an_image_a_list_of_arguments_and_the_same_port() {
    let user = crate::systems::user("");
    build(&user, "shell.tar");
    user.edit("shop.toml", "[service.db]", "[service.other]\ncommand = ['./store']\nport = 7000\n[service.db]");
    user.edit(
        "shop.toml",
        "command = \"echo $API_TOKEN; bash app.sh 1 2 3\"",
        "image = 'shell:1'\ncommand = ['bash', '-c', 'ROWS', 'load', '1', '2', '3']",
    );
    user.edit("shop.toml", "setup = \"bash app.sh 0\"", "setup = 'set 0; ROWS'");
    user.edit("shop.toml", "ROWS", &user.read("app.sh"));
    sees_with(&user, "run one.toml --seed 1 --system shop.toml --images shell.tar", &[], 0, &["rows 0123"]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn the_secrets_of_a_compose_project_are_in_no_folder_or_bundle() {
    let user = user();
    let command = r#"[sh, -c, 'echo $$0 $$(cat /run/secrets/db); false', MADEUP41x]"#;
    user.edit("shop.yaml", "[sh, /app.sh]", &format!("{command}\n    secrets: [{{ source: db }}]"));
    user.write("shop.yaml", &(user.read("shop.yaml") + "secrets: { db: { file: db.sh } }"));
    user.write(".env", "CACHE_PASSWORD=MADEUP41x");
    user.write("db.sh", "MADEUP43x\n");

    assert!(!sees_with(&user, &run("--images shell.tar --out red"), &[], 10, &[]).contains("MADEUP"));
    assert!(user.read("red/command.log").contains("$CACHE_PASSWORD ***"));
    sees_with(&user, "pack red --out red/run.tar", &[], 0, &["/db.sh", "/shop.yaml"]);
    assert_eq!(crate::secrets::leaks(&user.0.path().join("red")), [""; 0]);

    let programs = format!("{PROGRAMS} --images shell.tar");
    sees_with(&user, &format!("replay red {programs}"), &[], 10, &[]);
    sees_with(&user, &format!("replay --bundle red/run.tar {programs}"), &[], 13, &["the bundle lacks", "/db.sh"]);
}
