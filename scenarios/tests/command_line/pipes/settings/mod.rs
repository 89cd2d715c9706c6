//! `--set`, `--config` and `--max-memory`, from the command line to the stored run.

use crate::user;
use std::path::Path;

const SCENARIO: &str = "name = 'own'\ncluster = { brokers = 1, controllers = 0 }\nrun.duration = '1sec'\n\
                        [[topic]]\nname = 'a'\nreplication-factor = 1\n[[workload]]\nproduce.topic = 'a'\n";
const PROPERTIES: &[u8] = b"# Z\xfcrich\nlisteners=SSL://:9093\nssl.key.password=hunter2\nlog.retention.hours=1\n\
                            authorizer.class.name=x\nnum.partitons=1\nmin.insync.replicas=2\n";
const FLAGS: &str = "--set unclean.leader.election.enable=TRUE --config server.properties";

fn folder(more: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("own.toml"), format!("{SCENARIO}{more}")).expect("written");
    std::fs::write(folder.path().join("server.properties"), PROPERTIES).expect("written");
    folder
}

/// Returns all output, without the shell's quotes.
fn unquoted_output(folder: &Path, arguments: &str, code: i32) -> String {
    user::printed(user::trial(folder, arguments), code).concat().replace('\'', "")
}

#[test]
fn a_stored_run_has_the_settings_but_no_passwords() {
    let folder = folder("");
    let text = unquoted_output(folder.path(), &format!("run own.toml --seed 1 --out out {FLAGS}"), 0);
    for part in [
        FLAGS,
        "applied: log.retention.hours, min.insync.replicas",
        "harmless: authorizer.class.name, listeners",
        "4: num.partitons",
        "ssl.key.password",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let stored = std::fs::read_to_string(folder.path().join("out/scenario.toml")).expect("stored");
    assert!(stored.contains("\"min.insync.replicas\" = 2, \"unclean.leader.election.enable\" = true"), "{stored}");
    assert!(!stored.contains("hunter2") && !text.contains("hunter2"));
    std::fs::remove_file(folder.path().join("server.properties")).expect("removed");
    unquoted_output(folder.path(), "replay out", 0);
}

#[test]
fn a_campaign_repeats_a_failure_with_the_same_settings() {
    let folder = folder("[expect]\nby = { 1s = 'a-0.acked >= 9999' }");
    // Without the settings, the other process would have another fingerprint: exit code 12.
    let text = unquoted_output(folder.path(), &format!("explore own.toml --runs 1 --no-shrink {FLAGS}"), 10);
    assert!(text.contains(FLAGS), "{text}");
}

#[test]
fn a_run_that_needs_too_much_memory_does_not_start() {
    let folder = folder("");
    for command in ["scenario check", "run", "explore"] {
        let text = unquoted_output(folder.path(), &format!("{command} own.toml --max-memory 1MiB"), 14);
        assert!(text.contains("--max-memory 66MiB"), "{text}");
    }
    unquoted_output(folder.path(), "scenario check own.toml --max-memory 66MiB", 0);
}
