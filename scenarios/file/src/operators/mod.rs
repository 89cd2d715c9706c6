//! The files in which operators keep the settings of brokers. Any value can be a secret, so no message here has one.

mod compose;
mod images;
mod listings;
mod roles;
mod strimzi;
#[cfg(test)]
mod tests;
mod yaml;

use super::properties::other_format;
use super::words;
use serde_json::Value;
use std::collections::BTreeMap;

type Properties = BTreeMap<String, String>;

/// The most nodes or clusters in one file.
const MAX_NODES: usize = 1000;

#[derive(Default)]
pub(super) struct Found {
    /// The settings of each node or cluster, with what the file calls it.
    nodes: Vec<(String, Properties)>,
    /// The file also lists the keys that nobody has set.
    pub(super) has_defaults: bool,
    /// A cluster that began with Kafka 4.1 or later takes `min.insync.replicas` from its first controller (KIP-966).
    has_minimum_of_controllers: bool,
    /// A Compose file or a resource describes a cluster even without any key.
    pub(super) may_be_empty: bool,
    pub(super) notes: Vec<String>,
    pub(super) assumptions: Vec<reports::Assumption>,
}

/// Recognizes the format by the content.
pub(super) fn read(bytes: &[u8]) -> Result<Found, String> {
    let text = decode(bytes).trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");
    // Text that was copied from a web page can have spaces that do not break.
    let text = text.replace('\u{a0}', " ");
    let found = match other_format(&text) {
        _ if listings::is_log(&text) => listings::logged(&text),
        _ if listings::is_description(&text) => listings::described(&text)?,
        Some("YAML" | "JSON") => yaml::read(&text)?,
        _ if text.lines().any(|line| line.starts_with("services:") || line.starts_with("apiVersion:")) => {
            yaml::read(&text)?
        }
        _ => Found { nodes: vec![(String::new(), super::read_properties(bytes)?)], ..Found::default() },
    };
    if found.nodes.len() > MAX_NODES {
        return Err(format!("it describes more than {MAX_NODES} nodes"));
    }
    Ok(found)
}

/// PowerShell saves the output of a command as UTF-16.
fn decode(bytes: &[u8]) -> String {
    let unit = match bytes {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => return String::from_utf8_lossy(bytes).into_owned(),
    };
    String::from_utf16_lossy(&bytes.as_chunks().0.iter().copied().map(unit).collect::<Vec<_>>())
}

/// A value as in server.properties. `None` if it is null or a table.
fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::Null | Value::Object(_) => None,
        Value::String(text) => Some(text.trim().to_owned()),
        Value::Array(items) => Some(items.iter().map(scalar).collect::<Option<Vec<_>>>()?.join(",")),
        other => Some(other.to_string()),
    }
}
