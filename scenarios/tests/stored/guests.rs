//! The runs of simulated commands open. With another command or build a run differs (13), but what was stored must apply.

use crate::exits_with;
use crate::samples::{unpacked, unpacked_with};
use serde_json::Value;

#[track_caller]
fn assert_has(printed: &[u8], part: &str) {
    let printed = String::from_utf8_lossy(printed);
    assert!(printed.contains(part), "{part}: {printed}");
}

#[test]
fn the_options_of_a_simulated_command_are_replayed() {
    for dir in unpacked(4..) {
        let replayed = exits_with(dir.path(), "--format json replay runs/simulated -- true", &[13]);
        let current: Value = serde_json::from_slice(&replayed.stdout).unwrap();
        let line = current["reproduce"].as_str().unwrap();
        assert!(line.contains("--copies orders:invoices") && line.contains("--instances 2"), "{line}");
    }
}

#[test]
fn the_feed_the_check_and_the_machine_of_a_command_are_replayed() {
    for dir in unpacked_with(5.., "runs/checked") {
        let dir = dir.path();
        assert_has(&exits_with(dir, "replay runs/checked", &[2]).stderr, "--check 'echo checked'");

        let check = "echo $(wc -l < $KAFKA_TRIAL_INPUT) records";
        let mut replay = watchdog::command(crate::TRIAL);
        replay.args(["replay", "runs/checked", "--output", "printed", "--check", check, "--", "printenv", "LANG"]);
        let replayed = replay.env("LANG", "POSIX").current_dir(dir).output().unwrap();
        assert_eq!(replayed.status.code(), Some(13), "{replayed:?}");
        assert_has(&replayed.stdout, "--feed orders");
        assert_has(&replayed.stdout, "The check passed: 7 records");
        // Only machine.json has the language of the recorded run.
        assert_has(&std::fs::read(dir.join("printed")).unwrap(), "C.UTF-8");
    }
}

#[test]
fn the_date_of_a_command_is_replayed() {
    for dir in unpacked(6..) {
        exits_with(dir.path(), "replay runs/simulated --output printed -- date -u +%F", &[13]);
        assert_has(&std::fs::read(dir.path().join("printed")).unwrap(), "2026-03-02");
    }
}

#[test]
fn a_system_is_replayed() {
    for dir in unpacked_with(5.., "runs/system") {
        let words = "replay runs/system --system system.toml";
        assert_has(&exits_with(dir.path(), "replay runs/system", &[2]).stderr, words);
        assert_has(&exits_with(dir.path(), words, &[0, 13]).stdout, "The check passed: booked");
    }
}

/// A folder never supplies a program, so the replay only prints the flags that the user must type again.
#[test]
fn the_flags_of_containers_are_printed() {
    for dir in unpacked_with(7.., "runs/compose") {
        let flags = "--compose compose.yaml --service writer --images images.tar --check";
        assert_has(&exits_with(dir.path(), "replay runs/compose", &[2]).stderr, flags);
    }
}

/// The program is not a client, so the recorded run is inconclusive (11).
#[test]
fn a_bundle_runs_the_program_that_only_it_has() {
    for dir in unpacked_with(5.., "bundle.tar") {
        assert!(!dir.path().join("hello").exists());
        exits_with(dir.path(), "replay --bundle bundle.tar --output printed -- ./hello", &[11, 13]);
        assert_has(&std::fs::read(dir.path().join("printed")).unwrap(), "hello from the bundle");
    }
}
