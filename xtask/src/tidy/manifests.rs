//! Rules for Cargo.toml and clippy.toml: which crate may import which.

use super::Finding;
use std::collections::BTreeMap;
use toml::{Table, Value};

/// The crates of this workspace, and the others that each may import. `dev-dependencies` are not restricted.
const MAY_IMPORT: &[(&str, &[&str])] = &[
    ("broker-types", &[]),
    ("broker-planted", &[]),
    ("broker-wire", &["broker-types"]),
    ("broker-core", &["broker-planted", "broker-types", "broker-wire"]),
    ("broker-env", &["broker-types"]),
    ("broker-security", &["broker-types", "broker-wire", "broker-env"]),
    ("broker-node", &["broker-planted", "broker-types", "broker-wire", "broker-core", "broker-env", "broker-security"]),
    (
        "broker-server",
        &[
            "broker-types",
            "broker-wire",
            "broker-core",
            "broker-env",
            "broker-security",
            "broker-node",
            "broker-planted",
            "commit",
        ],
    ),
    ("broker-client", &["broker-planted", "broker-types", "broker-wire", "broker-env", "broker-security"]),
    ("partition-search", &["broker-planted", "broker-types", "broker-wire", "broker-core"]),
    ("sim", &["broker-types", "broker-env"]),
    ("sim-loader", &[]),
    ("sim-guest", &["broker-types", "broker-env", "sim-loader"]),
    ("checker", &["broker-types", "checker-histories"]),
    ("checker-histories", &[]),
    ("commit", &[]),
    ("reports", &["broker-types", "checker"]),
    ("reports-tools", &["broker-types", "checker", "reports"]),
    ("xtask", &[]),
];

/// The crates of `trial`, and those of them that each may import. All may import the crates above.
const TRIAL_MAY_IMPORT: &[(&str, &[&str])] = &[
    ("scenarios-program", &[]),
    ("scenarios-host", &["program"]),
    ("scenarios-file", &["program"]),
    ("scenarios-runner", &["program", "file"]),
    ("scenarios-requests", &["file", "runner"]),
    ("scenarios-agent", &["program"]),
    ("scenarios-apache", &["program", "host", "agent", "file", "runner"]),
    ("scenarios-system", &["program", "host", "file", "runner", "requests"]),
    ("scenarios-results", &["program"]),
    ("scenarios-stores", &[]),
    (
        "scenarios-application",
        &["program", "host", "agent", "file", "runner", "requests", "system", "results", "stores"],
    ),
    ("scenarios-playground", &["file", "runner", "requests"]),
    (
        "scenarios-spec",
        &["program", "host", "file", "runner", "requests", "apache", "system", "results", "application"],
    ),
    ("scenarios-campaign", &["program", "host", "agent", "file", "runner", "apache", "system", "application", "spec"]),
    (
        "scenarios-cli",
        &[
            "program",
            "host",
            "file",
            "runner",
            "requests",
            "apache",
            "system",
            "application",
            "playground",
            "spec",
            "campaign",
        ],
    ),
    ("scenarios", &["program", "file", "runner", "spec", "campaign", "cli"]),
];

/// Crates that may only use these external dependencies.
const ALLOWED: &[(&str, &[&str])] = &[
    ("broker-types", &["serde"]),
    (
        "broker-core",
        &[
            "bytes",
            "imbl",
            "rangemap",
            "rand_chacha",
            "rand_core",
            "regex-automata",
            "regex-syntax",
            "thiserror",
            "tracing",
            "xxhash-rust",
        ],
    ),
    ("checker", &["rangemap", "serde", "serde_json", "serde_with", "user-text"]),
    ("checker-histories", &["petgraph", "serde", "user-text"]),
];

/// Dependencies that only some crates may use.
const ONLY_IN: &[(&str, &[&str])] = &[
    ("madsim", &["sim"]),
    ("proto-kafka", &["broker-wire"]),
    (
        "tokio",
        &[
            "broker-env",
            "broker-node",
            "broker-server",
            "broker-client",
            "sim",
            "scenarios",
            "scenarios-runner",
            "scenarios-apache",
            "scenarios-stores",
            "scenarios-application",
            "scenarios-cli",
        ],
    ),
    ("anyhow", &["broker-server", "xtask"]),
    ("rand", &[]),
    ("chrono", &[]),
];

/// Dependencies that only the `broker` program may use, and not the node that it shares with the simulation.
const BINARY_ONLY: &[&str] = &["anyhow", "clap", "rustix", "tempfile", "tracing-subscriber"];

const PLANTED: &str = "planted-bugs";

pub(super) fn check(file: &str, text: &str) -> Vec<Finding> {
    let manifest: Table = match text.parse() {
        Ok(manifest) => manifest,
        Err(error) => return vec![Finding::new(file, 0, format!("invalid TOML: {error}"))],
    };
    let Some(name) = manifest.get("package").and_then(|package| package.get("name")).and_then(Value::as_str) else {
        return Vec::new();
    };
    let mut findings = Vec::new();
    let mut find = |what: String| findings.push(Finding::new(file, 0, what));
    let empty = Table::new();
    let dependencies = manifest.get("dependencies").and_then(Value::as_table).unwrap_or(&empty);
    // Other packages, such as the fuzz targets, have no import rules.
    let ours = || MAY_IMPORT.iter().chain(TRIAL_MAY_IMPORT);
    let Some((_, own)) = ours().find(|(known, _)| *known == name) else { return planted(file, &manifest) };
    for (dependency, spec) in dependencies {
        let is_ours = ours().any(|(known, _)| known == dependency);
        let is_free = name.starts_with("scenarios") && !dependency.starts_with("scenarios");
        if is_ours && !is_free && !own.contains(&dependency.trim_start_matches("scenarios-")) {
            find(format!("{name} may not import {dependency}"));
        }
        let only = ALLOWED.iter().find(|(known, _)| *known == name);
        if !is_ours && only.is_some_and(|(_, list)| !list.contains(&dependency.as_str())) {
            find(format!("{name} may not use {dependency}"));
        }
        if ONLY_IN.iter().any(|(outside, homes)| outside == dependency && !homes.contains(&name)) {
            find(format!("{name} may not use {dependency}"));
        }
        if name == "broker-node" && BINARY_ONLY.contains(&dependency.as_str()) {
            find(format!("only broker-server may use {dependency}"));
        }
        // The programs `broker` and `planted-broker` have a runtime, and `trial serve` starts processes.
        let has_runtime = ["broker-server", "scenarios", "scenarios-application"].contains(&name);
        if dependency == "tokio" && !has_runtime && spec.get("features").is_some() {
            find("libraries may only use the features `sync` and `io-util` of tokio".to_owned());
        }
    }
    let inherits = |key: &str| manifest.get(key).and_then(|table| table.get("workspace")).and_then(Value::as_bool);
    if inherits("lints") != Some(true) {
        find("missing: [lints] workspace = true".to_owned());
    }
    findings.extend(planted(file, &manifest));
    findings
}

/// Finds manifests that enable planted bugs. Only the command line may do so, because Cargo would otherwise enable the
/// feature for all crates.
fn planted(file: &str, manifest: &Table) -> Vec<Finding> {
    let mut findings = Vec::new();
    let contains_feature = |list: Option<&Value>| {
        list.and_then(Value::as_array)
            .into_iter()
            .flatten()
            .any(|name| name.as_str().is_some_and(|name| name.contains(PLANTED)))
    };
    for section in ["dependencies", "dev-dependencies", "build-dependencies"] {
        let table = manifest.get(section).and_then(Value::as_table);
        for (dependency, spec) in table.into_iter().flatten() {
            if contains_feature(spec.get("features")) {
                findings.push(Finding::new(file, 0, format!("{section}.{dependency} enables {PLANTED}")));
            }
        }
    }
    if contains_feature(manifest.get("features").and_then(|features| features.get("default"))) {
        findings.push(Finding::new(file, 0, format!("{PLANTED} is enabled by default")));
    }
    findings
}

/// Checks that each clippy.toml repeats the entries of the root's, because Clippy reads only the nearest one.
pub(super) fn clippy_files(texts: &BTreeMap<String, String>) -> Vec<Finding> {
    let Some(root) = texts.get("clippy.toml") else { return vec![Finding::new("clippy.toml", 0, "missing")] };
    let entries: Vec<&str> = root.lines().filter(|line| line.trim_start().starts_with('{')).collect();
    let mut findings = Vec::new();
    for (file, text) in texts.iter().filter(|(file, _)| file.ends_with("/clippy.toml")) {
        let missing = entries.iter().filter(|entry| !text.lines().any(|line| line == **entry));
        findings.extend(
            missing.map(|entry| Finding::new(file, 0, format!("missing an entry of the root's clippy.toml:{entry}"))),
        );
    }
    for folder in ["broker/types", "broker/wire", "broker/core", "broker/env", "broker/node", "broker/client", "sim"] {
        if !texts.contains_key(&format!("{folder}/clippy.toml")) {
            findings.push(Finding::new(folder, 0, "missing clippy.toml, which forbids real files and sockets"));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(name: &str, rest: &str) -> usize {
        let text = format!("[package]\nname = \"{name}\"\n[lints]\nworkspace = true\n{rest}");
        check("Cargo.toml", &text).len()
    }

    #[test]
    fn finds_forbidden_imports() {
        assert_eq!(found("broker-core", "[dependencies]\nbroker-types.workspace = true\n"), 0);
        assert_eq!(found("broker-core", "[dependencies]\nbroker-server.workspace = true\n"), 1);
        assert_eq!(found("broker-client", "[dependencies]\nbroker-core.workspace = true\n"), 1);
        assert_eq!(found("scenarios-runner", "[dependencies]\nscenarios-apache.workspace = true\n"), 1);
        assert_eq!(found("sim", "[dependencies]\nbroker-wire.workspace = true\n"), 1);
    }

    #[test]
    fn finds_forbidden_dependencies() {
        assert_ne!(found("broker-core", "[dependencies]\ntokio.workspace = true\n"), 0);
        assert_eq!(found("sim", "[dependencies]\nmadsim.workspace = true\n"), 0);
        assert_eq!(found("scenarios", "[dependencies]\nmadsim.workspace = true\n"), 1);
    }

    #[test]
    fn finds_runtime_features_in_a_library() {
        assert_eq!(found("broker-client", "[dependencies]\ntokio = { workspace = true, features = [\"rt\"] }\n"), 1);
    }

    #[test]
    fn finds_enabled_planted_bugs() {
        let rest = "[dev-dependencies]\nbroker-core = { workspace = true, features = [\"planted-bugs\"] }\n";
        assert_eq!(found("broker-server", rest), 1);
        assert_eq!(found("scenarios", "[features]\ndefault = [\"planted-bugs\"]\n"), 1);
        assert_eq!(found("scenarios", "[features]\nplanted-bugs = []\n"), 0);
    }

    #[test]
    fn finds_missing_lints() {
        assert_eq!(check("Cargo.toml", "[package]\nname = \"sim\"\n").len(), 1);
    }

    #[test]
    fn finds_missing_entries_of_clippy_files() {
        let line = "    { path = \"std::thread::spawn\", reason = \"...\" },";
        let mut texts = BTreeMap::from([("clippy.toml".to_owned(), format!("disallowed-methods = [\n{line}\n]\n"))]);
        for folder in
            ["broker/types", "broker/wire", "broker/core", "broker/env", "broker/node", "broker/client", "sim"]
        {
            texts.insert(format!("{folder}/clippy.toml"), format!("{line}\n"));
        }
        assert_eq!(clippy_files(&texts), []);
        texts.insert("sim/clippy.toml".to_owned(), String::new());
        assert_eq!(clippy_files(&texts).len(), 1);
    }
}
