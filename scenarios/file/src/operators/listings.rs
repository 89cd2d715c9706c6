//! The settings as Kafka prints them: in the log of a node, and with `kafka-configs --describe`.

use super::{Found, Properties};
use std::collections::BTreeMap;

const LOGGED: &str = "KafkaConfig values:";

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
    let (mut blocks, mut open) = (vec![Properties::new()], BTreeMap::new());
    open.extend((!text.contains(LOGGED)).then_some(("", 0)));
    for line in without_comments(text) {
        let (service, line) = line.split_once('|').filter(|(name, _)| !name.trim().contains(' ')).unwrap_or(("", line));
        if let Some((index, (key, value))) = open.get(service).zip(logged_setting(line)) {
            blocks[*index].insert(key.to_owned(), value);
        }

        if line.contains(LOGGED) {
            open.insert(service, blocks.len());
            blocks.push(Properties::new());
        } else if line.contains("Config values:") || line.trim_end().ends_with("Config)") {
            open.remove(service);
        }
    }

    let nodes = blocks.into_iter().filter(|block| !block.is_empty()).map(|block| {
        let id = ["node.id", "broker.id"].iter().find_map(|key| block.get(*key)?.parse::<u32>().ok());
        (format!("node {}", id.unwrap_or(0)), block)
    });
    Found { nodes: BTreeMap::from_iter(nodes).into_iter().collect(), has_defaults: true, ..Found::default() }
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

/// Whom the next lines describe: `broker 1`, `brokers in the cluster` or `topic orders`.
fn heading(line: &str) -> Option<&str> {
    let (kind, rest) = line.trim().split_once(" for ")?;
    rest.strip_suffix(" are:")
        .filter(|_| ["All configs", "Dynamic configs", "Default configs", "Configs"].contains(&kind))
}

pub(super) fn described(text: &str) -> Result<Found, String> {
    let (mut sections, mut name) = (BTreeMap::<&str, Properties>::new(), "a broker");
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim_start().starts_with('#')) {
        if let Some(next) = heading(line) {
            name = next;
            sections.entry(name).or_default();
        } else if let Some((setting, _)) = line.split_once(" sensitive=false") {
            // The last line of a value with several lines has no key.
            let Some((key, value)) = setting.split_once('=').filter(|(_, value)| value.trim() != "null") else {
                continue;
            };
            sections.entry(name).or_default().insert(key.trim().to_owned(), value.trim().to_owned());
        } else if let Some((key, _)) = line.split_once('=').filter(|_| !line.contains(" sensitive=true"))
            && broker_node::KafkaKey::all().iter().any(|known| known.name == key.trim() && !known.is_for_security())
        {
            return Err(format!(
                "line {number} of the output of kafka-configs is cut off or wrapped; redirect it into a file"
            ));
        }
    }

    let (shared, count) = (sections.remove("brokers in the cluster"), sections.len());
    sections.retain(|name, _| name.split(' ').any(|word| word == "broker"));
    let mut notes = Vec::from_iter(
        (sections.len() < count)
            .then(|| "What is not about brokers was not read; --set takes the keys of topics.".to_owned()),
    );
    if sections.is_empty() {
        let why = "this output of kafka-configs describes no broker; use --entity-type brokers, or --set for the keys of topics";
        sections.insert("", shared.clone().ok_or(why)?);
    }
    if !text.contains("All configs") {
        notes.push("Without --all, kafka-configs lists only what was changed at run time. All other keys have Kafka's defaults here.".to_owned());
    }

    let assumptions = notes.into_iter().map(|text| reports::AssumptionKind::Setting.decisive(text)).collect();
    let nodes = sections
        .into_iter()
        .map(|(name, own)| (name.to_owned(), shared.clone().into_iter().flatten().chain(own).collect()));
    Ok(Found { nodes: nodes.collect(), has_defaults: text.contains("All configs"), assumptions, ..Found::default() })
}
