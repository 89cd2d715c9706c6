//! What `--kafka` refuses. Scripts stand for Java and Maven; `../clients/test_apache.py` runs the real Kafka.

use crate::user::User;
use std::fs;
use std::os::unix::fs::PermissionsExt;

/// An empty zip file.
const JAR: &str = "PK\x05\x06\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";

pub fn file(user: &User, name: &str, text: &str) {
    let path = user.0.path().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

pub fn java(user: &User, version: &str) {
    let home = user.0.path().display();
    let script = format!(
        "#!/bin/sh\necho '  java.home = {home}\n  java.version = {version}\nError: no class' >&2; [ $2 = -version ]"
    );
    file(user, "bin/java", &script);
}

#[track_caller]
fn refuses(user: &User, kafka: &str, phrase: &str) {
    refuses_with_agent(user, &format!("{kafka} --no-agent"), phrase);
}

#[track_caller]
fn refuses_with_agent(user: &User, kafka: &str, phrase: &str) {
    let mut command = user.command(&format!("run leader-crash --kafka {kafka}"));
    command.env("PATH", user.0.path().join("bin")).env("XDG_CACHE_HOME", user.0.path()).env_remove("JAVA_HOME");
    let output = command.output().unwrap();
    let (printed, phrase) =
        (String::from_utf8_lossy(&output.stderr), if sim_guest::probe().is_ok() { phrase } else { "torture" });
    assert!(output.status.code() == Some(2) && printed.contains(phrase), "{phrase}: {printed}");
}

#[test]
fn a_missing_or_old_java_and_a_wrong_folder_get_their_remedies() {
    let user = User::new();
    refuses(&user, "4.3.1", "install Java 17 or later, or set JAVA_HOME");
    java(&user, "1.8.0_402");
    refuses(&user, "latest", "neither a version such as 4.3.1 nor a folder");
    refuses(&user, "3.5.2", "use 3.6.0 or later");
    refuses(&user, "bin", "has no jar of Kafka's broker; name a distribution");
    file(&user, "kafka/libs/kafka_2.13-4.3.1.jar", "PK");
    refuses(&user, "kafka", "kafka_2.13-4.3.1.jar is cut off");
    file(&user, "kafka/libs/kafka_2.13-4.3.1.jar", JAR);
    refuses(&user, "kafka", "4.3.1 needs Java 17 or later");
    java(&user, "21.0.1");
    refuses_with_agent(&user, "kafka", "install `mvn`, or add --no-agent");
    refuses(&user, "kafka", "kafka.tools.StorageTool fails: Error: no class");
    for name in ["4.4.0-SNAPSHOT", "4.4.0-SNAPSHOT-test", "4.2.0"] {
        file(&user, &format!("checkout/core/build/libs/kafka_2.13-{name}.jar"), JAR);
    }
    refuses(&user, "checkout", "several versions: 4.2.0, 4.4.0-SNAPSHOT; remove");
}

/// Writes a jar with one class of Kafka.
fn jar(user: &User, name: &str, class: &str) {
    file(user, name, "");
    let mut archive = rawzip::ZipArchiveWriter::new(fs::File::create(user.0.path().join(name)).unwrap());
    let (mut entry, config) = archive.new_file("kafka/Log.class").start().unwrap();
    let mut writer = config.wrap(&mut entry);
    std::io::Write::write_all(&mut writer, class.as_bytes()).unwrap();
    let (_, written) = writer.finish().unwrap();
    entry.finish(written).unwrap();
    archive.finish().unwrap();
}

#[test]
fn a_patch_counts_or_is_refused() {
    // The script that stands for Java fails only after the classes were accepted.
    const ACCEPTED: &str = "StorageTool fails";
    let user = User::new();
    java(&user, "17");
    jar(&user, "kafka/libs/kafka_2.13-4.3.1.jar", "old");
    jar(&user, "kafka/libs/copy.jar", "old");
    refuses(&user, "kafka", ACCEPTED);
    refuses(&user, "kafka --patch kafka/libs/copy.jar", "--patch changes no class");

    jar(&user, "kafka/libs/patch.jar", "new");
    refuses(&user, "kafka", "patch.jar have different copies of kafka.Log; give the one that must count to --patch");
    refuses(&user, "kafka --patch kafka/libs/patch.jar", ACCEPTED);

    file(&user, "build/main/kafka/Log.class", "\x01\0\x09kafka/Log");
    refuses(&user, "kafka --patch build/main --patch kafka/libs/patch.jar", "give only one of them");
    refuses(&user, "kafka --patch build", "the folder in which the packages begin");
    refuses(&user, "kafka --patch bin", "has no classes");
    refuses(&user, "kafka --patch missing.jar", "the patch missing.jar: ");
}

#[test]
fn no_option_hides_the_log_from_the_judge() {
    let user = User::new();
    user.sees("run idle --kafka 4.3.1 --kafka-log kafka=OFF", 2, &["the checker needs the warnings"]);
    user.sees("run idle --kafka 4.3.1 --jvm-option -Dlog4j2.configurationFile=x", 2, &["use --kafka-log"]);
    user.sees("run idle --patch x.jar", 2, &["--kafka"]);
}

#[test]
fn a_failed_download_says_why_and_leaves_nothing_in_the_cache() {
    let user = User::new();
    java(&user, "17");
    refuses(&user, "4.3.1", "needs Maven; install `mvn`");
    for (script, phrase) in [
        ("echo '[ERROR] Could not find artifact org.apache.kafka:x'; exit 1", "Maven has no Apache Kafka 4.3.1"),
        ("echo '[ERROR] Unknown lifecycle'; exit 1", "Maven says: Unknown lifecycle"),
        ("echo PK > kafka_2.13-4.3.1.jar", "is cut off"),
    ] {
        file(&user, "bin/mvn", &format!("#!/bin/sh\n{script}"));
        refuses(&user, "4.3.1", phrase);
        assert_eq!(fs::read_dir(user.0.path().join("kafka-trial/kafka")).map_or(0, Iterator::count), 0);
    }
}

#[test]
fn a_stored_run_never_chooses_its_kafka() {
    let user = User::new();
    user.sees("run idle --seed 1 --out run", 0, &[]);
    user.edit("run/run.json", "\"bug\":", "\"kafka\": { \"version\": \"./$(x)\" }, \"bug\":");
    user.sees("replay run", 2, &["trial replay run --kafka './$(x)'"]);
    user.sees("shrink run", 2, &["trial shrink run --kafka './$(x)'"]);
    user.sees("export run --to pcap", 2, &["needs Apache Kafka again"]);
    user.sees("serve --port 0 --kafka 4.3.1", 2, &["do not apply in real time"]);
}

#[test]
fn derived_facts_refuse_what_they_cannot_judge_and_list_the_checks_that_are_off() {
    let user = User::new();
    user.sees("run operator-damages-files --derive-facts", 14, &["the step `damage-file` does not work"]);
    let run = "-v run crash-at-new-log --seed 1 --out run --derive-facts";
    user.sees(
        run,
        0,
        &["off log-answers files and messages do not show it", "off the rule that a deposed", "--derive-facts"],
    );
    let line = "Not checked: promptness, error codes, query answers, compaction rules, ACLs and quotas, \
                nodes' inner state, client-progress, controller-handover, coordinator-failover, isr-shrink, \
                leader-failover.";
    user.sees("replay run", 0, &["--derive-facts", line]);
    user.sees("explore crash-at-new-log --runs 1 --derive-facts", 0, &["log-answers"]);
}

#[test]
fn a_story_names_the_minimum_of_its_time() {
    let user = User::new();
    file(&user, "own.toml", include_str!("../../../docs/findings/offline-partition-forgets-its-leaders.toml"));
    user.sees("-v run own.toml --seed 1", 0, &["1 in sync, below min.insync.replicas=2"]);
}
