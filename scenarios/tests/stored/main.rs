//! `trial` opens the data that each of its releases stored.

mod assumptions;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod guests;
mod samples;

use samples::{assert_kept, json, unpacked, unpacked_with};
use scenarios_application::simulated::CommandOptions;
use scenarios_application::{Recording, ResultCheck};
use scenarios_file::{Allowed, ClientKind, DiskModel, Preset};
use scenarios_system::system_file::read_system;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Output;

const TRIAL: &str = env!("CARGO_BIN_EXE_trial");

/// Runs `trial` in `dir`, and expects one of these exit codes.
fn exits_with(dir: &Path, words: &str, codes: &[i32]) -> Output {
    let output = watchdog::command(TRIAL).args(words.split(' ')).current_dir(dir).output().unwrap();
    assert!(codes.contains(&output.status.code().unwrap()), "trial {words}: {output:?}");
    output
}

fn trial_json(dir: &Path, words: &str, code: i32) -> Value {
    serde_json::from_slice(&exits_with(dir, &format!("{words} --format json"), &[code]).stdout).unwrap()
}

/// The names in a folder, without their extensions.
fn stems(dir: &Path) -> BTreeSet<String> {
    let paths = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| path.file_stem().unwrap().to_str().unwrap().to_owned()).collect()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn column(list: &Value, key: &str) -> BTreeSet<String> {
    items(list).map(|item| item[key].as_str().unwrap().to_owned()).collect()
}

#[test]
fn the_catalog_keeps_its_names_and_exported_scenarios_stay_valid() {
    let catalog = column(&trial_json(Path::new("."), "scenario list", 0), "name");
    let mut checked = BTreeSet::new();
    for dir in unpacked(..) {
        let dir = dir.path();
        let names = stems(&dir.join("catalog"));
        assert_kept("the catalog", &names, &catalog);
        let mut files: Vec<_> = names.iter().map(|name| format!("catalog/{name}.toml")).collect();
        files.retain(|file| checked.insert(std::fs::read(dir.join(file)).unwrap()));
        exits_with(dir, &format!("scenario check {}", files.join(" ")), &[0]);
    }
}

#[test]
fn the_scenarios_among_the_examples_stay_valid() {
    for dir in samples::releases(5..).map(|release| release.join("examples/operators")).filter(|dir| dir.exists()) {
        let files: String = stems(&dir).iter().map(|name| format!(" {name}.toml")).collect();
        exits_with(&dir, &format!("scenario check{files}"), &[0]);
    }
}

#[test]
fn a_system_file_keeps_its_services() {
    let file = samples::releases(5..=5).next().unwrap().join("examples/shop/shop.toml");
    let members = read_system(&file).unwrap().members;
    let services: Vec<_> = members.iter().filter_map(|member| member.service.as_deref()).collect();
    assert_eq!(services, ["db", "api", "intake", "relay", "ledger", "ledger"]);
}

#[test]
fn a_run_keeps_its_checks_and_its_files() {
    for dir in unpacked(2..) {
        let (dir, released) = (dir.path(), dir.path().join("runs/no-fault"));
        let current = trial_json(dir, "run no-fault.toml --seed 1 --out new", 0);
        assert_kept(
            "a run",
            &column(&json(&released.join("run.json"))["checks"], "id"),
            &column(&current["checks"], "id"),
        );
        assert_kept("the folder of a run", &stems(&released), &stems(&dir.join("new")));
    }
}

#[test]
fn histories_keep_their_verdicts_and_their_allowed_losses() {
    let findings = |judged: &Value| {
        let found = items(&judged["checks"]).filter(|check| check["allowed"] != 0 || check["violations"] != 0);
        found.map(|check| ["id", "allowed", "violations"].map(|key| check[key].to_string())).collect::<BTreeSet<_>>()
    };
    let first = unpacked(..2).map(|dir| (dir, false));
    for (dir, keeps_names) in first.chain(unpacked(2..).map(|dir| (dir, true))) {
        let dir = dir.path();
        for name in stems(&dir.join("runs")) {
            let [of_file, of_folder] = ["json", "folder.json"].map(|end| dir.join(format!("verdicts/{name}.{end}")));
            let of_folder = if of_folder.exists() { &of_folder } else { &of_file };
            for (history, verdict) in
                [(format!("runs/{name}"), of_folder), (format!("runs/{name}/history.jsonl"), &of_file)]
            {
                let released = json(verdict);
                let code = i32::try_from(released["exit"].as_i64().unwrap()).unwrap();
                let current = &trial_json(dir, &format!("check {history}"), code)[0];
                for key in ["verdict", "model", "operations"] {
                    assert_eq!(current[key], released[key], "{key} of {history}");
                }
                assert_eq!(findings(current), findings(&released), "{history}");
                if keeps_names {
                    assert_kept(&history, &column(&released["checks"], "id"), &column(&current["checks"], "id"));
                }
            }
        }
    }
}

/// A seed belongs to one build, so the run may differ (13). The folder must not be invalid (14).
#[test]
fn the_folder_of_a_run_is_replayed() {
    for dir in unpacked(2..) {
        let replayed = exits_with(dir.path(), "replay runs/no-fault", &[0, 13]);
        assert!(replayed.stdout.starts_with(b"PASS  no-fault"), "{replayed:?}");
        for name in stems(&dir.path().join("runs")) {
            exits_with(dir.path(), &format!("scenario check runs/{name}/scenario.toml"), &[0]);
        }
    }
}

#[test]
fn stored_scenarios_keep_the_former_defaults_and_the_files_of_users_do_not() {
    let read = |path: &Path| scenarios_file::check_for(ClientKind::Outside, path, None).unwrap().scenario;
    for dir in unpacked(2..8) {
        let dir = dir.path();
        let stored = read(&dir.join("runs/no-fault/scenario.toml"));
        assert_eq!(stored.disk.model, Some(DiskModel::Torn));
        assert_eq!(stored.expect.allowed, Allowed::Counted);
        let is_stated = std::fs::read_to_string(dir.join("runs/no-fault/scenario.toml")).unwrap().contains("defaults");
        assert_eq!(stored.defaults, if is_stated { Preset::Production } else { Preset::Short });

        assert_eq!(read(&dir.join("no-fault.toml")).defaults, Preset::Production);
    }
    for dir in unpacked(7..8) {
        for file in
            ["shrunk-shards/acks-1-forbidden-a9c537f75b27a974/smallest.toml", "corpus/kept-da60919fac0b7032.toml"]
        {
            assert_eq!(read(&dir.path().join(file)).defaults, Preset::Short, "{file}");
        }
    }
}

#[test]
fn saved_scenarios_keep_the_defaults_that_they_state() {
    let read = |path: &Path| scenarios_file::check_for(ClientKind::Outside, path, None).unwrap().scenario;
    for dir in unpacked(8..) {
        for file in ["runs/no-fault/scenario.toml", "shrunk-shards/acks-1-forbidden-a9c537f75b27a974/smallest.toml"] {
            let stored = read(&dir.path().join(file));
            assert_eq!(stored.defaults, Preset::Production, "{file}");
            assert_eq!(stored.disk.model, Some(DiskModel::Ordered), "{file}");
            assert_eq!(stored.expect.allowed, Allowed::NoLoss, "{file}");
        }
    }
}

#[test]
fn the_spec_of_a_folder_chooses_its_seed() {
    for dir in unpacked(5..) {
        let file = dir.path().join("runs/no-fault/run.json");
        let mut results = json(&file);
        let seed = std::mem::replace(&mut results["seed"], "f".repeat(16).into());
        std::fs::write(file, results.to_string()).unwrap();

        let replayed = exits_with(dir.path(), "replay runs/no-fault --format json", &[0, 13]);
        assert_eq!(serde_json::from_slice::<Value>(&replayed.stdout).unwrap()["seed"], seed);
    }
}

#[test]
fn a_replay_keeps_the_verdict_and_the_assumptions_of_its_folder() {
    for dir in unpacked(6..) {
        for (name, code) in [("no-fault", 0), ("violation", 10), ("inconclusive", 11)] {
            let released = json(&dir.path().join(format!("runs/{name}/run.json")));
            let replayed = exits_with(dir.path(), &format!("replay runs/{name} --format json"), &[code, 13]);
            let current: Value = serde_json::from_slice(&replayed.stdout).unwrap();

            assert_eq!(current["verdict"], released["verdict"], "{name}");
            // The released notes about short timers are gone, but the timers stay.
            let mut assumptions = column(&released["assumptions"], "text");
            assumptions
                .retain(|text| !text.contains(" in production") && !text.contains("Kafka's default is the latest"));
            assert!(assumptions.is_subset(&column(&current["assumptions"], "text")), "{name}: {assumptions:?}");
        }
    }
}

#[test]
fn the_folder_of_a_run_without_a_timeline_is_reported_as_it_was_written() {
    for dir in unpacked(..3) {
        let runs = dir.path().join("runs");
        for name in stems(&runs) {
            let (words, folder) = (format!("report {name}"), runs.join(&name));
            let written = std::fs::read_to_string(folder.join("report.txt")).unwrap();
            assert_eq!(String::from_utf8(exits_with(&runs, &words, &[0]).stdout).unwrap(), written);
            assert_eq!(trial_json(&runs, &words, 0), json(&folder.join("run.json")));
        }
    }
}

/// Accepts new fields, a headline that counts the lost records, and another choice of the events after the first.
fn assert_values_kept(path: &str, released: &Value, current: &Value) {
    match (released, current) {
        _ if path == "acks-1-forbidden.failure" => {
            assert_eq!(current, "9 acknowledged records are gone, the first in t-0, offset 6.");
        }
        // Not each abort is the clients' own. The released reads and lags counted the runner's final read.
        (Value::String(released), Value::String(current)) if path.ends_with(".traffic") => {
            let numbers = |text: &str| {
                let is_kept = |one: &&str| !one.starts_with("They read") && !one.starts_with("Consumers were");
                let text = Vec::from_iter(text.split(". ").filter(is_kept)).join(" ");
                text.replace(|c: char| !c.is_ascii_digit(), " ").split_whitespace().collect::<Vec<_>>().join(" ")
            };
            assert_eq!(numbers(current), numbers(released), "{path}");
        }
        // The parts of an outage have become sentences.
        (Value::String(released), Value::String(current)) if path.ends_with(".causes.sentence") => {
            assert!(current.contains(released), "{path}: {current}");
        }
        (Value::String(released), _) if path.ends_with(".story") => {
            assert_eq!(*current, released.replace("stands still", "is paused"), "{path}");
        }
        (Value::String(released), _) if path.ends_with(".guarantee") => {
            assert_eq!(*current, released.replace("is active, writes", "is active, reads, writes"), "{path}");
        }
        // Assumptions have become notes, whose kinds sort in another order. A limit of the search is never minor now.
        (Value::Array(released), Value::Array(current)) if path.ends_with(".assumptions") => {
            let migrated = |note: &Value| {
                let kind = match note["kind"].as_str().unwrap() {
                    "not-searched" => "not-searched",
                    _ if note["is_minor"] == true => "detail",
                    _ => "remark",
                };
                serde_json::json!({ "is_minor": kind == "detail", "kind": kind, "text": note["text"] })
            };
            assert_eq!(current.len(), released.len(), "{path}");
            assert!(released.iter().all(|note| current.contains(&migrated(note))), "{path}: {current:?}");
        }
        _ if path == "transactions-power-loss.story" => assert_eq!(current[0], released[0]),
        (Value::Object(fields), Value::Object(_)) => {
            fields.iter().for_each(|(key, value)| assert_values_kept(&format!("{path}.{key}"), value, &current[key]));
        }
        (Value::Array(released), Value::Array(current)) if released.len() == current.len() => {
            released.iter().zip(current).for_each(|(released, current)| assert_values_kept(path, released, current));
        }
        _ => assert_eq!(current, released, "{path}"),
    }
}

#[test]
fn a_timeline_gives_the_results_and_the_page_of_its_run() {
    for dir in unpacked(3..) {
        let runs = dir.path().join("runs");
        for name in stems(&runs) {
            let (words, folder) = (format!("report {name}"), runs.join(&name));
            let released = json(&folder.join("run.json"));
            std::fs::remove_file(folder.join("run.json")).unwrap();
            assert_values_kept(&name, &released, &trial_json(&runs, &words, 0));
            exits_with(&runs, &words, &[0]);
            let page = std::fs::read_to_string(folder.join("report.html")).unwrap();
            assert!(page.contains(released["fingerprint"].as_str().unwrap()), "{name}");
        }
    }
}

/// With another build the responses may differ (13), but the recorded requests must arrive.
#[test]
fn the_recording_of_outside_clients_is_replayed() {
    for dir in unpacked(3..5) {
        let printed = String::from_utf8(exits_with(dir.path(), "replay runs/serve", &[0, 13]).stdout).unwrap();
        assert!(printed.contains("billing-in and billing-out ("), "{printed}");
    }
}

#[test]
fn a_recording_keeps_its_check_and_its_assertions() {
    for dir in unpacked(5..) {
        let printed = String::from_utf8(exits_with(dir.path(), "replay runs/serve", &[10, 13]).stdout).unwrap();
        for part in ["billing-in and billing-out (", "The check passed: checked", "failed: balanced"] {
            assert!(printed.contains(part), "{part}: {printed}");
        }
    }
}

#[test]
fn a_stored_input_keeps_its_headers_its_times_and_its_bursts() {
    for dir in unpacked(6..) {
        let read = |file: &str| std::fs::read(dir.path().join(file)).unwrap();
        let recording = Recording::decode(&read("runs/serve/outside.bin")).unwrap();
        let options = CommandOptions::decode(&read("runs/simulated/guests.bin")).unwrap();

        for feed in [recording.plan.goal.feed().unwrap(), options.goal.feed().unwrap()] {
            let (first, second) = (&feed.details[0], &feed.details[1]);
            assert_eq!((feed.records.len(), feed.burst), (4, Some(2)));
            assert_eq!((first.timestamp, second.partition), (Some(1_772_352_000_000), Some(1)));
            // The headers are private.
            assert!(format!("{first:?}").contains("OrderPlaced"), "{first:?}");
        }
    }
}

#[test]
fn a_recording_and_a_command_keep_whether_the_application_changes_values() {
    for (number, changes_values) in [(6, false), (7, true), (8, true)] {
        let dir = unpacked(number..=number).next().unwrap();
        let read = |file: &str| std::fs::read(dir.path().join(file)).unwrap();
        let recording = Recording::decode(&read("runs/serve/outside.bin")).unwrap();
        let options = CommandOptions::decode(&read("runs/simulated/guests.bin")).unwrap();

        for check in [recording.plan.goal.check, options.goal.check] {
            let Some(ResultCheck::Copies(copies)) = check else { panic!("{check:?}") };
            assert_eq!(copies.changes_values, changes_values);
        }
    }
}

#[test]
fn the_folder_of_a_run_on_apache_kafka_keeps_its_version_and_its_log() {
    for dir in unpacked_with(4.., "runs/kafka") {
        let refused = String::from_utf8(exits_with(dir.path(), "replay runs/kafka", &[2]).stderr).unwrap();
        assert!(refused.contains("replay runs/kafka --kafka 4.3.1"), "{refused}");

        let folder = dir.path().join("runs/kafka");
        let timeline = std::fs::File::open(folder.join("timeline.jsonl.gz")).unwrap();
        let timeline = reports::stored::read(&mut &timeline, u64::MAX).unwrap().run;
        let log = timeline.kafka.as_ref().unwrap().text(|node| timeline.node_name(node));
        assert_eq!(log, std::fs::read_to_string(folder.join("kafka.log")).unwrap());
    }
}

#[test]
fn shards_are_merged_with_the_same_results() {
    for dir in unpacked(3..) {
        let merged = trial_json(dir.path(), "merge shards --out merged", 10);
        assert_values_kept("merged", &json(&dir.path().join("merged.json")), &merged);
        exits_with(dir.path(), &format!("check {}", merged["failures"][0]["folder"].as_str().unwrap()), &[10]);
    }
}

#[test]
fn shards_without_a_violation_keep_their_verdict() {
    for dir in unpacked(6..) {
        for (verdict, code) in [("pass", 0), ("inconclusive", 11)] {
            let merged = trial_json(dir.path(), &format!("merge {verdict}-shards --out merged"), code);
            assert_values_kept("merged", &json(&dir.path().join(format!("{verdict}-merged.json"))), &merged);
        }
    }
}

#[test]
fn the_shards_of_a_hunt_keep_their_reduced_failure() {
    for dir in unpacked(5..) {
        let merged = trial_json(dir.path(), "merge hunt-shards --out merged", 10);
        // Printed commands have the documented spelling of a flag.
        let released = json(&dir.path().join("hunt-merged.json")).to_string().replace(" --seeds ", " --runs ");
        assert_values_kept("merged", &serde_json::from_str(&released).unwrap(), &merged);
        assert_eq!(items(&merged["failures"][0]["rate"]["faults"]).count(), 1);
    }
}

#[test]
fn the_shards_of_each_kind_of_campaign_are_merged_with_the_same_results() {
    for dir in unpacked(7..) {
        for (kind, code) in [("shrunk", 10), ("accept", 0), ("swarm", 0), ("verify", 11), ("application", 0)] {
            let merged = trial_json(dir.path(), &format!("merge {kind}-shards --out merged"), code);
            assert_values_kept(kind, &json(&dir.path().join(format!("{kind}-merged.json"))), &merged);
        }
    }
}

#[test]
fn the_shards_of_suggested_fixes_keep_their_comparison() {
    for dir in unpacked_with(8.., "cures-shards") {
        let merged = trial_json(dir.path(), "merge cures-shards --out merged", 0);
        assert_values_kept("cures", &json(&dir.path().join("cures-merged.json")), &merged);
        assert_eq!(merged["cures"][0]["cure"], "acks=all");
    }
}

#[test]
fn the_failure_of_a_generated_scenario_is_merged_and_replayed() {
    for dir in unpacked_with(8.., "generated-shards") {
        let merged = trial_json(dir.path(), "merge generated-shards --out merged", 10);
        assert_values_kept("generated", &json(&dir.path().join("generated-merged.json")), &merged);

        let folder = merged["failures"][0]["folder"].as_str().unwrap();
        exits_with(dir.path(), &format!("check {folder}"), &[10]);
        exits_with(dir.path(), &format!("replay {folder}"), &[10, 13]);
    }
}

#[test]
fn shards_keep_their_ci_build() {
    for dir in unpacked(7..) {
        exits_with(dir.path(), "merge pass-shards --out merged --ci-build-id build-7", &[0]);
        exits_with(dir.path(), "merge pass-shards --out merged --ci-build-id build-8", &[11]);
    }
}

#[test]
fn an_accept_file_still_tolerates_its_failures() {
    for dir in unpacked(7..) {
        let explore = "explore acks-1-forbidden.toml --runs 2 --no-shrink";
        exits_with(dir.path(), explore, &[10]);
        exits_with(dir.path(), &format!("{explore} --accept accept.txt"), &[0]);
    }
}

#[test]
fn a_corpus_runs_as_a_folder_of_scenarios() {
    for dir in unpacked_with(5.., "corpus") {
        let files = stems(&dir.path().join("corpus")).len();
        let found = trial_json(dir.path(), &format!("explore corpus --runs {files} --no-shrink"), 0);
        assert_eq!(found["verdicts"]["pass"], files, "{found}");
    }
}

/// The histories cover 0 and 10.
#[test]
fn exit_codes_are_kept() {
    for dir in unpacked(2..) {
        let dir = dir.path();
        std::fs::write(dir.join("empty.edn"), "").unwrap();
        std::fs::write(dir.join("invalid.toml"), "name =").unwrap();
        let results = dir.join("runs/no-fault/run.json");
        let mut of_another_build = json(&results);
        of_another_build["fingerprint"] = "0".repeat(32).into();
        std::fs::write(results, of_another_build.to_string()).unwrap();
        for (words, code) in [
            ("run --no-such-flag", 2),
            ("run no-such-scenario", 4),
            ("check empty.edn", 11),
            ("replay runs/no-fault", 13),
            ("run invalid.toml", 14),
        ] {
            exits_with(dir, words, &[code]);
        }
    }
}
