//! Shards, merging, worker processes and `trial verify`, from the command line.

#[cfg(target_os = "linux")]
mod processes;

use serde_json::{Value, json};
use std::process::Command;

const SCENARIO: &str = "cluster = { brokers = 1, controllers = 0 }\nrun.duration = '1s'\n\
                        [[topic]]\nname = 'a'\nreplication-factor = 1\n[[workload]]\nproduce.topic = 'a'\n";

/// A working directory with good.toml and bad.toml.
struct Folder(tempfile::TempDir);

impl Folder {
    fn new() -> Self {
        let folder = Folder(tempfile::tempdir().unwrap());
        folder.write("good.toml", &format!("name = 'good'\n{SCENARIO}"));
        folder.write("bad.toml", &format!("name = 'bad'\n{SCENARIO}[expect]\nby = {{ 1s = 'a-0.acked >= 9999' }}"));
        folder
    }

    fn write(&self, file: &str, text: &str) {
        std::fs::write(self.0.path().join(file), text).unwrap();
    }

    /// Empty if the file does not exist.
    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.0.path().join(file)).unwrap_or_default()
    }

    fn command(&self, words: &str) -> Command {
        let mut command = crate::user::trial(&self.0, words);
        command.env("TRIAL_JOBS", "1");
        command
    }

    /// Returns stdout and stderr.
    #[track_caller]
    fn printed(&self, words: &str, code: i32) -> [String; 2] {
        crate::user::printed(self.command(words), code)
    }

    #[track_caller]
    fn json(&self, words: &str, code: i32) -> Value {
        let value = serde_json::from_str(&self.printed(&format!("{words} --format json"), code)[0]).unwrap();
        assert_matches(&value);
        value
    }

    #[track_caller]
    fn refuses(&self, words: &str, code: i32, part: &str) {
        let [stdout, stderr] = self.printed(words, code);
        assert!(stdout.is_empty() && stderr.lines().count() == 1 && stderr.contains(part), "{part}: {stderr}");
    }
}

/// Checks a value against the schema that it names.
fn assert_matches(value: &Value) {
    let name = value["schema"].as_str().unwrap().split('/').nth(1).unwrap();
    let path = format!("{}/../reports/schemas/{name}.v1.json", env!("CARGO_MANIFEST_DIR"));
    let schema = serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
    jsonschema::draft7::validate(&schema, value).unwrap();
}

#[test]
fn shards_in_any_order_and_with_retries_equal_the_whole_campaign() {
    let folder = Folder::new();
    let explore = "explore good.toml bad.toml --runs 4 --no-shrink";
    for (shard, out, code) in [(0, "a", 10), (1, "b", 10), (2, "b", 0), (0, "retry", 10)] {
        folder.printed(&format!("{explore} --shard {shard}/3 --out {out}"), code);
    }
    let merged = folder.json("merge a b", 10);
    let kept = merged["failures"][0]["folder"].as_str().unwrap();
    assert!(folder.read(&format!("{kept}/report.html")).contains("<html"));
    assert!(merged["failures"][0]["smallest"].is_null());
    assert_eq!(merged, folder.json("merge retry b a a", 10));
    assert_eq!(merged, folder.json(explore, 10));
    assert_eq!(folder.json("merge a", 10)["missing_shards"], json!([1, 2]), "a violation wins");
}

#[test]
fn every_format_names_missing_shards() {
    let folder = Folder::new();
    // Shard 3 has no runs.
    folder.printed("explore good.toml --runs 3 --shard 1/4 --out a", 0);
    assert_eq!(folder.json("merge a", 11)["missing_shards"], json!([0, 2]));
    let [text, _] = folder.printed("merge a", 11);
    let [junit, _] = folder.printed("merge a --format junit", 11);
    assert!(junit.contains("<failure"), "{junit}");
    for output in [text, junit, folder.read("target/trial/campaign-0000000000000000.html")] {
        assert!(output.contains("Shards 0 and 2 of 4 are missing."), "{output}");
    }
}

#[test]
fn a_cut_or_foreign_shard_is_refused_in_one_sentence() {
    let folder = Folder::new();
    folder.printed("explore good.toml --runs 2 --out a", 0);
    let text = folder.read("a/shard-0-of-1.jsonl");
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    for (changed, code, part) in [
        (String::new(), 14, "header of a shard"),
        (text.replace("shard/v1", "shard/v9"), 14, "header of a shard"),
        (text.replace("[0,1]", "[0,0]"), 14, "header of a shard"),
        (text[..text.len() - 100].to_owned(), 14, "cut off in line 3"),
        ([lines[0], "{}\n"].concat(), 14, "line 2 is damaged"),
        ([lines[0], lines[1], lines[3]].concat(), 14, "checksum"),
        (text.repeat(2), 14, "checksum"),
        (text.replace("\"k\":1", "\"k\":0"), 14, "a run of another shard"),
        (text.replace("\"good\"", "\"../good\""), 14, "a run of another shard"),
        (text.replace("\"build\":\"", "\"build\":\"0"), 13, "the build differs"),
        (text.replace("\"campaign\":0", "\"campaign\":1"), 14, "--campaign differs"),
        (text.replace("[0,1]", "[1,2]"), 14, "the number of shards differs"),
    ] {
        folder.write("other", &changed);
        folder.refuses("merge a other", code, part);
    }
    let empty = tempfile::tempdir().expect("a folder");
    folder.refuses(&format!("merge a {}", empty.path().display()), 14, "no shard-*.jsonl");
    folder.refuses("merge a gone", 14, "gone");

    folder.refuses("explore good.toml --out good.toml", 2, "good.toml");
    assert_eq!(folder.read("a/shard-0-of-1.jsonl"), text);
    folder.printed("explore good.toml --runs 2 --out a", 0);

    let mut run: Value = serde_json::from_str(lines[1]).unwrap();
    run["run"]["fingerprint"] = "0".repeat(32).into();
    folder.write("other", &format!("{}{run}\n", lines[0]));
    assert_eq!(folder.json("merge a other", 12)["verdicts"], json!({ "pass": 1, "non-deterministic": 1 }));
}

#[test]
fn the_same_command_continues_a_cut_shard() {
    let folder = Folder::new();
    let explore = "explore good.toml --runs 3 --out a";
    let file = "a/shard-0-of-1.jsonl";
    let whole = folder.json(explore, 0);
    let text = folder.read(file);
    folder.write(file, &text[..text.len() - 100]);
    assert_eq!(folder.json(explore, 0), whole);
    assert!(folder.read(file).lines().take(3).eq(text.lines().take(3)), "finished runs are kept as they are");
    assert_eq!((folder.read(file).lines().count(), folder.json("merge a", 0)), (5, whole));
}

#[test]
fn a_fault_that_never_fires_is_drawn_but_has_no_effect() {
    let folder = Folder::new();
    let steps = "[[step]]\nat = '300ms'\ncrash = { node = 'broker-1', down = '10ms' }\n\
                 [[step]]\nwhen = 'a-0.acked >= 9999'\nrequired = false\nisolate.node = 'broker-1'\n";
    folder.write("good.toml", &(folder.read("good.toml") + steps));
    let faults = &folder.json("explore good.toml --runs 1", 0)["faults"];
    for (kind, drawn, took_effect) in [("crash", 1, 1), ("isolate", 1, 0), ("wipe", 0, 0)] {
        assert_eq!(faults[kind], json!({ "drawn": drawn, "took_effect": took_effect }), "{kind}");
    }
}

#[test]
fn a_run_of_the_swarm_is_the_run_of_its_seed() {
    let folder = Folder::new();
    folder.refuses("explore --swarm --set min.insync.replicas=1", 2, "give the settings of brokers to --config");
    folder.printed("explore --swarm good.toml", 2);
    // Any verdict is fine here.
    let json = |words: &str| serde_json::from_slice::<Value>(&folder.command(words).output().unwrap().stdout).unwrap();
    let size = |campaign: &u64| {
        let scenario = scenarios::swarm::draw(scenarios::explore::seed_of(*campaign, 0));
        (scenario.cluster.brokers, scenario.run.duration.0)
    };
    let campaign = (0..5).min_by_key(size).unwrap();
    let summary = json(&format!("explore --swarm --campaign {campaign} --runs 1 --no-shrink --out a --format json"));
    assert_matches(&summary);
    assert_eq!(summary["swarm"]["runs"], 1);
    let line: Value = serde_json::from_str(folder.read("a/shard-0-of-1.jsonl").lines().nth(1).unwrap()).unwrap();
    let words = line["run"]["reproduce"].as_str().unwrap().split_once("trial ").unwrap().1;
    assert_eq!(json(&format!("{words} --no-files --format json"))["fingerprint"], line["run"]["fingerprint"]);
}

#[test]
fn a_verification_with_too_little_evidence_is_inconclusive() {
    let folder = Folder::new();
    folder.printed("verify --time 0s", 2);
    folder.refuses("verify --out good.toml", 2, "good.toml");
    let result = folder.json("verify --time 0.001ms --out a", 11);
    assert_matches(&result["campaign"]);
    assert_eq!(result["verdict"], "inconclusive");
    let page = folder.read("a/verify.html");
    let parts = ["INCONCLUSIVE", "Too few runs in the swarm part", "power-loss", "isr-shrunk"];
    for part in checker::CHECKS.iter().map(|check| check.id).chain(parts) {
        assert!(page.contains(part), "{part}");
    }
}

#[test]
fn one_run_of_each_failure_is_shrunk_and_reaches_the_merge() {
    let folder = Folder::new();
    let step = "\n[[step]]\nat = '100ms'\nrequired = false\nclock-freeze.node = 'broker-1'\n";
    folder.write("bad.toml", &(folder.read("bad.toml") + step));
    folder.printed("explore bad.toml --runs 2 --out a", 10);
    let failure = &folder.json("merge a", 10)["failures"][0];
    let file = failure["smallest"].as_str().unwrap();
    assert!(!folder.read(file).contains("clock-freeze"));
    assert_eq!(folder.json(&format!("run {file} --no-files"), 10)["violations"][0]["check"], failure["check"]);
}

#[test]
fn no_run_starts_if_the_default_folder_cannot_be_written() {
    let folder = Folder::new();
    folder.write("target", "This file takes the place of the default folder.");
    for command in ["run good.toml", "explore good.toml --runs 1"] {
        let [stdout, stderr] = folder.printed(command, 75);
        assert!(stdout.is_empty() && stderr.contains("trial: cannot write target/trial"), "{stdout}{stderr}");
    }
}
