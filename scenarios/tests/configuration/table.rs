//! The table of keys, against the tests, the docs and the programs.
#![allow(clippy::disallowed_methods, reason = "these tests read the repository and run no simulation")]

use broker_node::{Config, KafkaKey, KeyState, parse_properties};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn keys(state: KeyState) -> impl Iterator<Item = &'static KafkaKey> {
    KafkaKey::all().iter().filter(move |key| key.state == state)
}

fn sources(path: &Path) -> Vec<String> {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| sources(&entry.unwrap().path())).collect(),
        Err(_) if path.extension().is_some_and(|end| end == "rs") => vec![std::fs::read_to_string(path).unwrap()],
        Err(_) => Vec::new(),
    }
}

#[test]
fn each_key_that_works_names_a_test_that_sets_it() {
    let sources =
        ["broker/node", "broker/server", "scenarios/tests"].map(|folder| sources(&repository().join(folder))).concat();
    for key in keys(KeyState::Works) {
        let test = format!("fn {}()", key.note);
        let file = sources.iter().find(|file| file.contains(&test)).unwrap_or_else(|| panic!("no test for {key:?}"));
        let (line, field) = (format!("{}=", key.name), format!("{} = ", key.name.replace('.', "_")));
        assert!(file.contains(&line) || file.contains(&field), "the test does not set {key:?}");
    }
}

#[test]
fn kafkas_default_of_each_key_is_accepted() {
    for key in KafkaKey::all().iter().filter(|key| !["null", "(required)"].contains(&key.default)) {
        assert_eq!(Config::check_key(key.name, key.default.trim_matches('"')), Ok(()));
    }
    assert_eq!(Config::check_key("ssl.enabled.protocols", "TLSv1.2, TLSv1.3"), Ok(()));
    assert_eq!(Config::check_key("listener.name.out.ssl.client.auth", "none"), Ok(()));
}

#[test]
fn a_protective_key_is_refused_in_each_form_and_no_password_is_printed() {
    for key in keys(KeyState::Refused) {
        let value = if key.kind == "BOOLEAN" { "true" } else { "4711" };
        for prefix in ["", "listener.name.out.", "listener.name.out.scram-sha-256."] {
            let error = Config::check_key(&format!("{prefix}{}", key.name), value).expect_err(key.name).to_string();
            assert!(error.contains(key.name) && error.contains(key.note), "{error}");
            assert!(key.kind != "PASSWORD" || !error.contains(value), "{error}");
        }
    }
    for key in ["authorizer.class.name", "config.providers", "listener.name.out.max.connections"] {
        assert!(Config::check_key(key, "1").is_err(), "{key}");
    }
}

#[test]
fn keys_without_an_effect_share_one_warning() {
    let properties = parse_properties(
        "num.io.threads=8\nlistener.name.out.num.network.threads=1\nnum.partitions=3\nnum.partitons=3\n\
         log.retention.hours=1\ngroup.coordinator.rebalance.protocols=classic,consumer,streams",
    );
    let expected = ["these keys of Kafka have no effect here: listener.name.out.num.network.threads, num.io.threads"];
    assert_eq!(Config::warnings(&properties), expected);
}

#[test]
fn trial_refuses_and_warns_as_the_broker_does() {
    let folder = tempfile::tempdir().unwrap();
    for (setting, passes, expected) in [
        ("'authorizer.class.name' = 'Strict'", false, "the workload `access`"),
        ("'log.cleaner.threads' = 0", true, "a real cluster refuses: log.cleaner.threads"),
        ("'num.io.threads' = 4", true, "no effect on our broker: num.io.threads"),
        ("'group.coordinator.rebalance.protocols' = 'classic,consumer,share'", true, "`share` has no effect"),
    ] {
        let text = format!(
            "name = 'a'\n[cluster]\nconfig = {{ {setting} }}\n[[topic]]\nname = 't'\n\
             [[workload]]\nproduce = {{ topic = 't', rate = '5/s' }}\n[run]\nduration = '2s'\n"
        );
        std::fs::write(folder.path().join("a.toml"), text).unwrap();
        for arguments in [["scenario", "check", "a.toml"], ["run", "a.toml", "--seed=1"]] {
            let output =
                Command::new(env!("CARGO_BIN_EXE_trial")).args(arguments).current_dir(&folder).output().unwrap();
            let stderr = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success() == passes && stderr.contains(expected), "{arguments:?}: {output:?}");
        }
    }
}

/// One section of the page, with a row for each test or reason.
fn section(title: &str, column: &str, states: &[KeyState]) -> String {
    let mut rows: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for key in states.iter().copied().flat_map(keys) {
        rows.entry(key.note).or_default().push(format!("`{}`", key.name));
    }
    let count: usize = rows.values().map(Vec::len).sum();
    let quote = if states == [KeyState::Works] { "`" } else { "" };
    let mut text = format!("\n## {title} ({count})\n\n| keys | {column} |\n|---|---|\n");
    text.extend(rows.iter().map(|(note, keys)| format!("| {} | {quote}{note}{quote} |\n", keys.join(", "))));
    text
}

#[test]
fn the_page_about_configuration_matches_the_table() {
    const MARKER: &str = "<!-- The rest is generated from broker/node/src/config/kafka-keys.tsv. -->\n";
    let path = repository().join("docs/CONFIGURATION.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let expected = [
        page.split_once(MARKER).expect("the marker").0,
        MARKER,
        &section("Keys that work", "test that shows the effect", &[KeyState::Works]),
        &section("Keys without an effect", "reason", &[KeyState::NoEffect]),
        &section("Keys that must have their default", "reason", &[KeyState::Refused]),
    ]
    .concat();
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(&path, expected).unwrap();
    } else {
        assert!(page == expected, "docs/CONFIGURATION.md is stale; run the test with UPDATE_DOCS=1");
    }
}

#[test]
fn with_eligible_leaders_the_minimum_of_a_topic_is_described_as_that_of_the_cluster() {
    use broker_wire::messages::describe_configs_request::{DescribeConfigsRequest, DescribeConfigsResource};
    use broker_wire::{Request, Response, messages::convert::text};
    const DYNAMIC_DEFAULT_BROKER_CONFIG: i8 = 3;
    assert!(super::cluster::ONE.run("", |c| Box::pin(async {
        let topic = DescribeConfigsResource::default().with_resource_type(2).with_resource_name(text("t"));
        let resources = vec![topic.with_configuration_keys(Some(vec![text("min.insync.replicas")]))];
        let body =
            super::requests::ask!(c, DescribeConfigs, 4, DescribeConfigsRequest::default().with_resources(resources));
        body.results[0].configs[0].config_source == DYNAMIC_DEFAULT_BROKER_CONFIG
    })));
}
