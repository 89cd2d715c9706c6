//! `cargo trial`, `cargo broker` and `cargo test --workspace` compile nothing that one of the others has compiled.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

/// The features of each package. A package can have one set for a program, and one for its build.
type Features = BTreeMap<String, BTreeSet<String>>;

fn features(program: &str) -> Features {
    features_of(&["--edges=normal,build", "-p", program])
}

fn features_of(selection: &[&str]) -> Features {
    let tree = ["tree", "--locked", "--prefix=none", "--color=never", "--format={p}|{f}|"];
    let output = Command::new(env!("CARGO")).args(tree).args(selection).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let mut all = Features::new();
    for line in String::from_utf8(output.stdout).unwrap().lines().filter(|line| !line.is_empty()) {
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
    assert!(lines.is_empty(), "add the missing features to broker/support/features/Cargo.toml:\n{}", lines.join("\n"));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "other systems have other dependencies")]
fn the_tests_add_no_feature_to_the_packages_of_a_program() {
    let tests = features_of(&["--edges=normal,build,dev", "--workspace"]);
    let needed = features("scenarios").into_iter().chain(features("broker-server"));

    let different = needed.filter(|(package, sets)| !sets.is_subset(&tests[package]));
    let lines: Vec<_> =
        different.map(|(one, sets)| format!("{one}: {sets:?}, but {:?} in tests", tests[&one])).collect();
    assert!(lines.is_empty(), "add the missing features to broker/support/features/Cargo.toml:\n{}", lines.join("\n"));
}

#[test]
fn the_aliases_have_the_profile_of_the_tests() {
    let config: toml::Table = include_str!("../../.cargo/config.toml").parse().unwrap();
    for name in ["trial", "broker"] {
        let alias = config["alias"][name].as_str().unwrap();
        assert!(!alias.contains("--release") && !alias.contains("--profile"), "{alias}");
    }

    let manifest: toml::Table = include_str!("../../Cargo.toml").parse().unwrap();
    assert_eq!(manifest["profile"].get("test"), None);
    assert_eq!(manifest["profile"]["dev"]["overflow-checks"].as_bool(), Some(true));
}
