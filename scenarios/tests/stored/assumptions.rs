//! Stored results still state each assumption that their release recorded.

use crate::samples::{json, unpacked_with};
use crate::{column, trial_json};
use serde_json::Value;
use std::collections::BTreeSet;

/// The samples whose run folders and shards have assumptions.
const SAMPLES: [&str; 3] = ["topics", "brokers", "input"];

/// Returns the kinds of the released assumptions.
fn assert_texts_kept(released: &Value, current: &Value) -> BTreeSet<String> {
    let current = current.to_string();
    for text in column(&released["assumptions"], "text") {
        assert!(current.contains(&text), "{text}: {current}");
    }
    column(&released["assumptions"], "kind")
}

#[test]
fn a_run_folder_keeps_its_assumptions() {
    for dir in unpacked_with(8.., "runs/input") {
        let mut kinds = BTreeSet::new();
        for name in SAMPLES {
            let results = dir.path().join(format!("runs/{name}/run.json"));
            let released = json(&results);
            std::fs::remove_file(results).unwrap();
            kinds.extend(assert_texts_kept(&released, &trial_json(dir.path(), &format!("report runs/{name}"), 0)));
        }
        assert_eq!(Vec::from_iter(kinds), ["default", "ignored", "setting", "unknown"]);
    }
}

#[test]
fn shards_keep_their_assumptions() {
    for dir in unpacked_with(8.., "input-shards") {
        let mut kinds = BTreeSet::new();
        for name in SAMPLES {
            let released = json(&dir.path().join(format!("{name}-merged.json")));
            let merged = trial_json(dir.path(), &format!("merge {name}-shards --out merged"), 0);
            kinds.extend(assert_texts_kept(&released, &merged));
        }
        assert_eq!(Vec::from_iter(kinds), ["default", "ignored", "not-searched", "setting", "unknown"]);
    }
}
