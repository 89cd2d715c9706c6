//! `[expect] at-most`: limits on the entries of a run's account.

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

pub(crate) fn read_limits(value: &Value<'_>) -> Option<BTreeMap<String, Limit>> {
    let (mut fields, mut limits) = (value.table("`at-most`".to_owned())?, BTreeMap::new());
    for key in COUNTS.iter().chain(TIMES) {
        let Some(value) = fields.get(key) else { continue };
        let limit = match value.raw() {
            _ if COUNTS.contains(key) => value.integer(0..=i64::MAX.into()).map(Limit::Count),
            // Zero needs no unit.
            DeValue::Integer(number) if number.as_str() == "0" => Some(Limit::Time(SimDuration::default())),
            _ => value.parse().map(Limit::Time),
        };
        limits.extend(limit.map(|limit| ((*key).to_owned(), limit)));
    }
    fields.finish();
    Some(limits)
}

pub(crate) fn schema(generator: &mut SchemaGenerator) -> Schema {
    let count = json_schema!({ "type": "integer", "minimum": 0 });
    let time = json_schema!({ "anyOf": [generator.subschema_for::<SimDuration>(), { "const": 0 }] });
    let properties: BTreeMap<_, _> =
        COUNTS.iter().map(|key| (key, &count)).chain(TIMES.iter().map(|key| (key, &time))).collect();
    json_schema!({ "type": "object", "properties": properties, "additionalProperties": false })
}
