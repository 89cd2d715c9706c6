//! The settings as Kafka prints them: in the log of a node, and with `kafka-configs --describe`.

use super::node::{DESCRIPTION, Gap};
use super::{Found, Node, Properties, versions};
use crate::import::key_effects::known;
use std::collections::BTreeMap;

const LOGGED: &str = "KafkaConfig values:";
/// How a heading of `kafka-configs` begins with `--all`.
const ALL: &str = "All configs";
/// The subject of the values for the whole cluster.
const CLUSTER: &str = "brokers in the cluster";

fn without_comments(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.trim_start().starts_with(['#', '!']))
}

/// The settings can also be copied without their first line.
pub(super) fn is_log(text: &str) -> bool {
    without_comments(text).any(|line| line.contains(LOGGED) || line.contains("log.cleanup.policy = ["))
}

pub(super) fn is_description(text: &str) -> bool {
    without_comments(text)
        .any(|line| line.contains(" sensitive=") && line.contains(" synonyms=") || heading(line).is_some())
}

/// A node logs its settings again after each change and restart. The last ones count.
pub(super) fn logged(text: &str) -> Found {
    // `docker compose logs` mixes the lines of all services, each after its name.
    let mut blocks = vec![("", Properties::new())];
    let mut open = BTreeMap::new();
    let mut releases = BTreeMap::new();
    open.extend((!text.contains(LOGGED)).then_some(("", 0)));
    for line in without_comments(text) {
        let (service, line) = line.split_once('|').filter(|(name, _)| !name.trim().contains(' ')).unwrap_or(("", line));
        if let Some((index, (key, value))) = open.get(service).zip(logged_setting(line)) {
            blocks[*index].1.insert(key.to_owned(), value);
        }
        releases.extend(versions::of_log_line(line).map(|version| (service, version)));

        if line.contains(LOGGED) {
            open.insert(service, blocks.len());
            blocks.push((service, Properties::new()));
        } else if line.contains("Config values:") || line.trim_end().ends_with("Config)") {
            open.remove(service);
        }
    }

    let nodes = blocks.into_iter().filter(|(_, block)| !block.is_empty()).map(|(service, block)| {
        let id = ["node.id", "broker.id"].iter().find_map(|key| block.get(*key)?.parse::<u32>().ok());
        let name = format!("node {}", id.unwrap_or(0));
        (name.clone(), Node { version: releases.get(service).copied(), ..Node::new(name, block) })
    });
    Found { nodes: BTreeMap::from_iter(nodes).into_values().collect(), has_defaults: true, ..Found::default() }
}

/// `None` also for a key without a value, and for a secret.
fn logged_setting(line: &str) -> Option<(&str, String)> {
    let (before, value) = line.split_once('=')?;
    // A timestamp can come before the tab.
    let key = before.trim_end().rsplit('\t').next()?.trim();
    let value = value.trim().trim_start_matches("class ").trim_end_matches("(kafka.server.KafkaConfig)").trim_end();
    let list = value.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).map(|items| items.replace(", ", ","));
    (!key.contains(' ') && !["null", "[hidden]"].contains(&value))
        .then(|| (key, list.unwrap_or_else(|| value.to_owned())))
}

/// The first words of a heading, and whom the next lines describe: `broker 1`, `brokers in the cluster` or `topic orders`.
fn heading(line: &str) -> Option<(&str, &str)> {
    let (kind, rest) = line.trim().split_once(" for ")?;
    let subject = rest.strip_suffix(" are:")?;
    [ALL, "Dynamic configs", "Default configs", "Configs"].contains(&kind).then_some((kind, subject))
}

/// The value that a key has from one source. `synonyms` is `{SOURCE:key=value, SOURCE:key=value}`, and a value can be a list.
fn value_from<'a>(synonyms: &'a str, source: &str, key: &str) -> Option<&'a str> {
    let (_, rest) = synonyms.split_once(&format!("{source}:{key}="))?;
    let ends = [", DYNAMIC_", ", STATIC_", ", DEFAULT_"].iter().filter_map(|next| rest.find(next));
    Some(rest[..ends.min().or(rest.rfind('}'))?].trim())
}

fn is_about_broker(subject: &str) -> bool {
    subject.split(' ').any(|word| word == "broker")
}

/// A node without settings yet. `kind` is that of its heading.
fn described_node(kind: &str, subject: &str) -> Node {
    let cause = "Without --all, kafka-configs lists only what was changed at run time".to_owned();
    let gap = (kind != ALL).then_some(Gap { cause, missing_file: DESCRIPTION, hides_all: false });
    Node { gap, ..Node::new(subject.to_owned(), Properties::new()) }
}

pub(super) fn described(text: &str) -> Result<Found, String> {
    let is_plain_key = |name: &str| {
        broker_node::KafkaKey::all().iter().any(|known| known.name == name.trim() && !known.is_for_security())
    };
    let mut found = Found { has_defaults: true, ..Found::default() };
    let mut nodes = BTreeMap::new();
    let mut has_others = false;
    // The lines can also be copied without their heading.
    let (mut kind, mut subject) = ("", "a broker");

    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim_start().starts_with('#')) {
        if let Some(next) = heading(line) {
            (kind, subject) = next;
            if is_about_broker(subject) {
                let node = nodes.entry(subject).or_insert_with(|| described_node(kind, subject));
                if kind == ALL {
                    node.gap = None;
                }
            }
            found.shows_cluster_wide |= subject == CLUSTER || is_about_broker(subject) && kind == ALL;
            has_others |= subject != CLUSTER && !is_about_broker(subject);
            continue;
        }

        let parts = line.split_once(" sensitive=false");
        // The last line of a value with several lines has no key.
        let Some((key, value)) = parts.map_or(line, |(setting, _)| setting).split_once('=') else { continue };
        let is_whole = parts.is_some_and(|(_, synonyms)| synonyms.contains('}'));
        if !is_whole && is_plain_key(key) && !line.contains(" sensitive=true") {
            return Err(format!(
                "line {number} of the output of kafka-configs is cut off or wrapped; redirect it into a file"
            ));
        }
        let (key, value) = (key.trim(), value.trim());
        let Some((_, synonyms)) = parts else { continue };
        // Kafka 4's table lacks the defaults of the keys that it has dropped. Only one of them matters, as the version.
        let is_dropped_default = synonyms.contains("synonyms={DEFAULT_CONFIG:") && known(key).is_none();
        if value == "null" || is_dropped_default && key != "inter.broker.protocol.version" {
            continue;
        }

        if subject == CLUSTER {
            found.cluster_wide.insert(key.to_owned(), value.to_owned());
        } else if is_about_broker(subject) {
            let shared = value_from(synonyms, "DYNAMIC_DEFAULT_BROKER_CONFIG", key);
            found.cluster_wide.extend(shared.map(|value| (key.to_owned(), value.to_owned())));

            let node = nodes.entry(subject).or_insert_with(|| described_node(kind, subject));
            let is_dynamic = ![ALL, ""].contains(&kind) || value_from(synonyms, "DYNAMIC_BROKER_CONFIG", key).is_some();
            let settings = if is_dynamic { &mut node.dynamic } else { &mut node.properties };
            settings.insert(key.to_owned(), value.to_owned());
        }
    }

    if nodes.is_empty() && !found.shows_cluster_wide {
        return Err("this output of kafka-configs describes no broker; use --entity-type brokers, or --set for the keys of topics".to_owned());
    }
    if has_others {
        return Err("it also describes topics or clients; keep only the brokers, and add the output of \
            `kafka-topics --describe` for the topics"
            .to_owned());
    }
    found.nodes = nodes.into_values().collect();
    Ok(found)
}
