//! `cargo broker` compiles nothing that `cargo trial` has compiled.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

/// The features of each package that a program needs. A package can have one set for the program, and one for its build.
fn features(program: &str) -> BTreeMap<String, BTreeSet<String>> {
    let tree = [
        "tree",
        "--locked",
        "--edges=normal,build",
        "--prefix=none",
        "--color=never",
        "--format={p}|{f}|",
        "-p",
        program,
    ];
    let output = Command::new(env!("CARGO")).args(tree).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let mut all = BTreeMap::<_, BTreeSet<_>>::new();
    for line in String::from_utf8(output.stdout).unwrap().lines() {
        let [package, features, _] = line.split('|').collect::<Vec<_>>()[..] else { panic!("{line}") };
        all.entry(package.to_owned()).or_default().insert(features.to_owned());
    }
    all
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "other systems have other dependencies")]
fn both_programs_need_their_common_packages_with_the_same_features() {
    let (trial, broker) = (features("scenarios"), features("broker-server"));
    let common: Vec<&String> = trial.keys().filter(|package| broker.contains_key(*package)).collect();
    assert!(common.iter().any(|package| package.starts_with("broker-node ")), "{common:?}");

    let different = common.into_iter().filter(|package| trial[*package] != broker[*package]);
    let lines: Vec<_> =
        different.map(|one| format!("{one}: {:?} in trial, {:?} in broker", trial[one], broker[one])).collect();
    assert!(lines.is_empty(), "add the missing features to broker/features/Cargo.toml:\n{}", lines.join("\n"));
}
