//! Reads the scenarios that earlier releases have stored, in run folders, bundles, corpora, shards and links.
//!
//! A stored scenario keeps its meaning when a default changes: each key in [`FORMER_DEFAULTS`] that it omits gets the
//! former value. This needs no version number, because [`Scenario::to_toml`] writes each of these keys unless the
//! former value is the right one. A file that a user has written takes today's defaults.

use crate::document::{Field, Node};
use crate::grammar::scenario::Scenario;
use std::path::Path;

/// The path of each key whose default has changed, and its default up to release 0.5.0.
const FORMER_DEFAULTS: [(&[&str], &str); 4] = [
    (&["defaults"], "short"),
    (&["disk", "model"], "torn"),
    (&["expect", "allowed"], "counted"),
    (&["workload", "consume", "auto-offset-reset"], "earliest"),
];

/// Up to release 0.6.0, only its name showed that a scenario was generated. [`Scenario::to_toml`] writes the key
/// `generated` for each of these names.
pub(crate) fn was_generated(name: &str) -> bool {
    match name.split_once('-') {
        Some(("draw" | "storm", number)) => number.parse::<u32>().is_ok(),
        _ => ["swarm", "variant"].contains(&name),
    }
}

/// Adds the former defaults to the text of a stored scenario, and keeps only its leading comment. An invalid text is
/// left for the parser to report.
#[must_use]
pub fn with_former_defaults(text: &str) -> String {
    let Some(Node::Table(mut entries)) = Node::parse(text) else { return text.to_owned() };
    for section in ["disk", "expect"] {
        add_if_omitted(&mut entries, section, Node::Table(Vec::new()));
    }
    if entries.iter().any(|(key, value)| key == "name" && matches!(value, Node::Text(name) if was_generated(name))) {
        add_if_omitted(&mut entries, "generated", Node::Literal("true".to_owned()));
    }
    let mut file = Node::Table(entries);
    for (path, value) in FORMER_DEFAULTS {
        add_at(&mut file, path, value);
    }

    let comment: String = text.split_inclusive('\n').take_while(|line| line.starts_with('#')).collect();
    comment + &file.to_toml()
}

/// Follows the path through tables and through each item of a list.
fn add_at(node: &mut Node, path: &[&str], value: &str) {
    match (node, path) {
        (Node::List(items), _) => items.iter_mut().for_each(|(_, item)| add_at(item, path, value)),
        (Node::Table(entries), [key]) => add_if_omitted(entries, key, Node::Text(value.to_owned())),
        (Node::Table(entries), [key, rest @ ..]) => {
            if let Some((_, inner)) = entries.iter_mut().find(|(name, _)| name == key) {
                add_at(inner, rest, value);
            }
        }
        _ => {}
    }
}

fn add_if_omitted(entries: &mut Vec<(String, Node)>, key: &str, value: Node) {
    if entries.iter().all(|(name, _)| name != key) {
        entries.push((key.to_owned(), value));
    }
}

impl Node {
    /// Like [`Node::short`], for a file in the folder of a run. Keeps each default that differs from the former one.
    pub fn saved(scenario: &Scenario) -> Node {
        let would_change = |field: &Field<'_>| {
            let former = FORMER_DEFAULTS.iter().find(|(path, _)| path.last() == Some(&field.key));
            field.section == "generated"
                || former.is_some_and(|(_, former)| *field.value != Node::Text((*former).to_owned()))
        };
        Node::shortened(scenario, |field| would_change(field) || field.value.fields().iter().any(would_change))
    }
}

/// Whether `trial` has written this scenario file: for a run, a shrunk failure, a campaign's variant or a corpus.
#[allow(clippy::disallowed_methods, reason = "the command line reads a user's file before any simulation starts")]
pub(crate) fn is_stored(path: &Path, text: &str) -> bool {
    let is_of_run = path.ends_with("scenario.toml") && path.with_file_name("run.json").exists();
    let is_shrunk = path.ends_with("smallest.toml") && text.contains("# Shrunk from ");
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let is_variant = path.parent().is_some_and(|folder| folder.ends_with("variants"))
        && stem.len() == 16
        && u64::from_str_radix(&stem, 16).is_ok();
    is_of_run || is_shrunk || is_variant || text.starts_with("# kafka-trial/corpus/")
}

/// The key had no effect in any release, because the simulated page cache holds every file.
const READ_LATENCY: &str = "read-latency";
/// Earlier releases wrote this value into each scenario that they saved.
const SAVED_READ_LATENCY: &str = "100us..1ms";

/// A warning if the author of this scenario file has set a key that has no effect.
#[must_use]
pub fn obsolete_key(text: &str) -> Option<&'static str> {
    let table: toml::Table = text.contains(READ_LATENCY).then(|| text.parse().ok())??;
    let is_chosen = table.get("disk")?.get(READ_LATENCY)?.as_str() != Some(SAVED_READ_LATENCY);
    is_chosen.then_some("`read-latency` has no effect; remove it, and use the step `slow-disk` to delay reads")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Allowed, DiskModel, Preset};

    fn stored(text: &str) -> Scenario {
        with_former_defaults(text).parse().unwrap()
    }

    #[test]
    fn omitted_keys_get_their_former_defaults_in_each_form_of_table() {
        for rest in ["", "disk.write-back = '1s'", "expect = { verdict = 'pass' }", "[disk]\n[expect.at-most]"] {
            let scenario = stored(&format!("name = 'a'\n{rest}"));
            let values = (scenario.defaults, scenario.disk.model, scenario.expect.allowed);
            assert_eq!(values, (Preset::Short, Some(DiskModel::Torn), Allowed::Counted), "{rest}");
        }
    }

    #[test]
    fn consumers_with_productions_timers_keep_starting_at_the_earliest_offset() {
        let head = "name = 'a'\ndefaults = 'production'\ntopic = [{ name = 'a' }]";
        let stated =
            stored(&format!("{head}\n[[workload]]\nconsume = {{ topic = 'a', auto-offset-reset = 'earliest' }}"));
        for workload in ["[[workload]]\nconsume = { topic = 'a' }", "workload = [{ consume.topic = 'a' }]"] {
            assert_eq!(stored(&format!("{head}\n{workload}")), stated, "{workload}");
        }
    }

    #[test]
    fn only_the_scenario_of_an_earlier_release_is_generated_because_of_its_name() {
        for name in ["swarm", "variant", "draw-05", "storm-1"] {
            let text = format!("name = '{name}'");
            assert!(stored(&text).is_generated, "{name}");

            let written: Scenario = text.parse().unwrap();
            let saved = [written.to_toml(), Node::saved(&written).to_toml()];
            assert!(!written.is_generated && saved.iter().all(|text| !stored(text).is_generated), "{name}");
        }
        assert!(!stored("name = 'storm-at-night'").is_generated);
    }

    #[test]
    fn a_scenario_that_is_saved_today_keeps_its_meaning() {
        for rest in ["", "defaults = 'short'", "disk.model = 'ordered'", "expect.allowed = 'none'", "generated = true"]
        {
            let traffic = "topic = [{ name = 'a' }]\nworkload = [{ consume = { topic = 'a', group = 'g' } }]";
            let mut scenario: Scenario = format!("name = 'a'\n{traffic}\n{rest}").parse().unwrap();
            let texts = [scenario.to_toml(), Node::saved(&scenario).to_toml()];

            scenario.disk.model = Some(scenario.disk_model());
            assert_eq!(texts.map(|text| stored(&text)), [scenario.clone(), scenario], "{rest}");
        }
    }
}
