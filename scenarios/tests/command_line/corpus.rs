//! The corpus in tests/corpus. An earlier build has written its files, so they must stay as they are.

use crate::user::User;

const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/corpus");

#[test]
fn a_stored_corpus_runs_as_a_folder_of_scenarios() {
    let user = User::new();
    std::os::unix::fs::symlink(STORED, user.0.path().join("kept")).unwrap();
    user.sees("explore kept --runs 3 --no-shrink --out a", 0, &["3 runs over 3 scenarios", "3 runs: 3 pass"]);

    let merged = user.json("merge a --out b");
    crate::schemas::assert_matches("explore", &merged);
    assert_eq!(merged["verdicts"]["pass"], 3, "{merged}");
    assert!(merged["reach"]["signals"].as_u64() > Some(100), "{merged}");
}
