//! `--corpus`, with the files in tests/corpus. An earlier build has written them, so they must stay as they are.

use crate::user::User;
use serde_json::Value;

const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/corpus");

fn runs(user: &User, file: &str) -> Vec<Value> {
    let lines = Vec::from_iter(user.read(file).lines().map(|line| line.parse::<Value>().unwrap()["run"].take()));
    lines.into_iter().filter(Value::is_object).collect()
}

#[test]
fn a_variant_of_a_stored_scenario_repeats_from_its_file_also_after_a_merge() {
    let user = User::new();
    assert!(user.command("merge --corpus kept").arg(STORED).status().unwrap().success());
    user.write("kept/own.toml", "name = 'own'\nrun.duration = '1s'");
    let line = "explore --swarm --corpus kept --runs 4 --no-shrink --out a";
    user.sees(line, 0, &["The corpus has", "The runs reached"]);
    user.interrupt("a/shard-0-of-1.jsonl");
    user.sees(&line.replace("--corpus kept", "--time 0.001ms"), 11, &["was of another campaign"]);
    user.sees(line, 0, &["continues after 4 runs"]);

    let runs = runs(&user, "a/shard-0-of-1.jsonl");
    let of = |k: u64| runs.iter().find(|run| run["k"] == k).unwrap();
    assert_eq!([0, 1, 2, 3].map(|k| of(k)["scenario"].clone()), ["swarm", "own", "swarm", "variant"]);

    let merged = user.json("merge a kept --out b --corpus all");
    crate::schemas::assert_matches("explore", &merged);
    assert!(merged["reach"]["signals"].as_u64() > Some(100), "{merged}");
    let command =
        of(3)["reproduce"].as_str().unwrap().split_once("trial ").unwrap().1.replace("a/variants", "b/variants");
    assert!(merged.to_string().contains(&command), "{merged}");
    assert_eq!(user.json(&format!("{command} --no-files"))["fingerprint"], of(3)["fingerprint"]);
}

#[test]
fn a_folder_that_cannot_be_a_corpus_is_refused_before_any_run() {
    let user = User::new();
    user.write("a.toml", "nmae = 'a'");
    user.sees("explore idle --corpus kept", 2, &["--corpus"]);
    user.sees("explore --corpus kept", 2, &["--swarm"]);
    user.sees("explore --swarm --corpus a.toml", 2, &["cannot write into this folder"]);
    user.sees("explore --swarm --corpus .", 14, &["a.toml", "nmae"]);
}
