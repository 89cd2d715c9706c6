//! `[expect] at-most`: limits on the entries of a run's account.

use super::fields::references::{Reference, References};
use super::fields::table::Value;
use super::values::quantity::SimDuration;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::Serialize;
use std::collections::BTreeMap;
use toml::de::DeValue;

const COUNTS: &[&str] = &[
    "lost",
    "written-twice",
    "deleted-early",
    "never-delivered",
    "given-up",
    "missed-deletions",
    "out-of-order",
    "failed-sends",
    "unknown-sends",
    "delivered-again",
    "never-sent",
    "full-disks",
    "lag",
    "errors",
];
const TIMES: &[&str] = &[
    "without-writes",
    "without-leader",
    "below-min-isr",
    "without-consumer",
    "blocked-readers",
    "without-reads",
    "worst-latency",
    "usual-latency",
];

/// The largest amount with which a run passes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(untagged)]
pub enum Limit {
    Count(u64),
    Time(SimDuration),
}

/// These are about nodes, so their limits cannot name a topic.
const OF_CLUSTER: [&str; 2] = ["full-disks", "errors"];

/// Splits the key of a limit into its measure and its topic: `lag(orders)`.
#[must_use]
pub fn limited_topic(key: &str) -> (&str, Option<&str>) {
    let parts = key.strip_suffix(')').and_then(|key| key.split_once('('));
    parts.map_or((key, None), |(measure, topic)| (measure, Some(topic)))
}

pub(crate) fn read_limits<'a>(value: &Value<'a>, references: &References<'a>) -> Option<BTreeMap<String, Limit>> {
    let mut limits = BTreeMap::new();
    let measures = || COUNTS.iter().chain(TIMES).copied();
    for value in value.table("`at-most`".to_owned())?.entries() {
        let (measure, topic) = limited_topic(&value.name);
        if !measures().any(|known| known == measure) {
            value.report_unknown_key("`at-most`", measure, &Vec::from_iter(measures()));
            continue;
        }
        match topic {
            Some(_) if OF_CLUSTER.contains(&measure) => {
                value.contradicts(format!("`{measure}` is not counted by topic"), "remove the topic");
            }
            Some(topic) => references.note(&value, Reference::Topic(topic.to_owned())),
            None => {}
        }
        let limit = match value.raw() {
            _ if COUNTS.contains(&measure) => value.integer(0..=i64::MAX.into()).map(Limit::Count),
            // Zero needs no unit.
            DeValue::Integer(number) if number.as_str() == "0" => Some(Limit::Time(SimDuration::default())),
            _ => value.parse().map(Limit::Time),
        };
        limits.extend(limit.map(|limit| (value.name.clone(), limit)));
    }
    Some(limits)
}

pub(crate) fn schema(generator: &mut SchemaGenerator) -> Schema {
    let count = json_schema!({ "type": "integer", "minimum": 0 });
    let time = json_schema!({ "anyOf": [generator.subschema_for::<SimDuration>(), { "const": 0 }] });
    let properties: BTreeMap<_, _> =
        COUNTS.iter().map(|key| (key, &count)).chain(TIMES.iter().map(|key| (key, &time))).collect();
    let with_topic = |keys: &[&str]| format!(r"^({})\(.+\)$", keys.join("|"));
    let patterns = BTreeMap::from([(with_topic(COUNTS), &count), (with_topic(TIMES), &time)]);
    json_schema!({
        "type": "object",
        "properties": properties,
        "patternProperties": patterns,
        "additionalProperties": false,
    })
}
