//! Reads values that several tables have.

use super::table::{Fields, Value};
use crate::diagnostics::{Diagnostic, DiagnosticKind};
use crate::grammar::cluster::{Cluster, Config, Omitted, Topic};
use crate::grammar::kafka_configs::{self, ConfigScope};
use crate::grammar::values::config_value::ConfigValue;
use crate::grammar::values::quantity::{Bytes, Proportion, SimDuration};
use crate::suggestions;
use toml::de::DeValue;

/// Kafka's configuration, each key checked by name, type and range.
pub(crate) fn read_config(value: &Value<'_>, scope: ConfigScope) -> Config {
    let mut config = Config::new();
    let Some(fields) = value.table(format!("`{}`", value.name)) else {
        return config;
    };
    for entry in fields.dotted_entries() {
        if fields.errors().is_full() {
            break;
        }
        let known = match kafka_configs::find(scope, &entry.name) {
            Ok(known) => known,
            Err((message, help)) => {
                entry.report(Diagnostic::new(DiagnosticKind::Shape, Some(entry.key_span.clone()), message).help(help));
                continue;
            }
        };
        let Some(kafka_value) = read_config_value(&entry) else {
            continue;
        };
        match known.accepts(&kafka_value) {
            Ok(()) if config.contains_key(&entry.name) => {
                entry.wrong(format!("duplicate key `{}`", suggestions::shortened(&entry.name)), "remove one of them");
            }
            Ok(()) => {
                config.insert(entry.name.clone(), kafka_value);
            }
            Err((message, help)) => entry.wrong(message, help),
        }
    }
    config
}

fn read_config_value(value: &Value<'_>) -> Option<ConfigValue> {
    match value.raw() {
        DeValue::Boolean(boolean) => Some(ConfigValue::Boolean(*boolean)),
        DeValue::Integer(_) => value.integer(i128::from(i64::MIN)..=i128::from(i64::MAX)).map(ConfigValue::Integer),
        DeValue::Float(float) => Some(ConfigValue::Text(float.as_str().to_string())),
        DeValue::String(text) => Some(ConfigValue::Text(text.trim().to_string())),
        DeValue::Array(_) => {
            let items: Option<Vec<_>> = value.list("strings")?.iter().map(Value::text).collect();
            Some(ConfigValue::Text(items?.join(",")))
        }
        _ => {
            value.wrong(
                format!("`{}` must be a number, a boolean, a string or a list", value.name),
                "write the value as in server.properties, in quotes",
            );
            None
        }
    }
}

/// Reads a topic; leaves unknown keys to the caller's `finish`.
pub(crate) fn read_topic(fields: &mut Fields<'_>) -> Option<Topic> {
    let name = fields.need("name", "give it a name: `name = \"orders\"`").and_then(|value| {
        let text = value.text()?;
        let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        if text.is_empty() || text.len() > 249 || text == "." || text == ".." || !text.chars().all(legal) {
            value.wrong(
                format!("invalid topic name `{}`", suggestions::shortened(text)),
                "use at most 249 letters, digits, `.`, `_` and `-`",
            );
            return None;
        }
        if text.starts_with("__") {
            value.wrong(
                format!("`{}` is reserved for internal topics", suggestions::shortened(text)),
                "choose a name that does not start with two underscores",
            );
            return None;
        }
        Some(text.to_string())
    });
    let replicas = fields.or("replicas", Vec::new(), read_replicas);
    let listed = replicas.first().map(|first| (replicas.len() as u32, first.len() as u32));
    let is_omitted = |key| listed.is_none() && !fields.has(key);
    let omitted =
        Omitted { partitions: is_omitted("partitions"), replication_factor: is_omitted("replication-factor") };
    let defaults = listed.unwrap_or((1, 3));
    let partitions = fields.or("partitions", defaults.0, |value| value.integer(1..=Topic::MAX_PARTITIONS.into()));
    let replication_factor =
        fields.or("replication-factor", defaults.1, |value| value.integer(1..=i128::from(Cluster::MAX_BROKERS)));
    let config = fields.or("config", Config::new(), |value| Some(read_config(value, ConfigScope::Topic)));
    if listed.is_some_and(|listed| listed != (partitions, replication_factor)) {
        fields
            .get("replicas")?
            .contradicts("`replicas` has other sizes than the topic", "remove `partitions` and `replication-factor`");
    }
    Some(Topic { name: name?, partitions, replication_factor, replicas, omitted, config })
}

fn read_replicas(value: &Value<'_>) -> Option<Vec<Vec<u32>>> {
    let broker = |id: &Value<'_>| id.integer(1..=i128::from(Cluster::MAX_BROKERS));
    let lists = value.list("lists of the ids of brokers")?;
    let all = lists
        .iter()
        .map(|list| list.list("ids of brokers")?.iter().map(broker).collect())
        .collect::<Option<Vec<Vec<u32>>>>()?;
    let is_valid = |list: &Vec<u32>| {
        !list.is_empty()
            && list.len() == all[0].len()
            && list.iter().enumerate().all(|(index, id)| !list[..index].contains(id))
    };
    if !(1..=Topic::MAX_PARTITIONS as usize).contains(&all.len()) || !all.iter().all(is_valid) {
        value.wrong(
            "invalid `replicas`",
            "expected 1 to 9900 lists of the same length, each with different brokers: `[[1, 2], [2, 3]]`",
        );
        return None;
    }
    Some(all)
}

/// `"5%"`, or a fraction: `0.05`.
pub(crate) fn read_proportion(value: &Value<'_>) -> Option<Proportion> {
    let digits = match value.raw() {
        DeValue::Float(float) => float.as_str(),
        DeValue::Integer(integer) if integer.radix() == 10 => integer.as_str(),
        _ => return value.parse(),
    };
    match crate::grammar::values::quantity::scaled_decimal(digits, 1_000_000) {
        Some(ppm) if ppm <= 1_000_000 => Some(Proportion { ppm: u32::try_from(ppm).ok()? }),
        _ => {
            value.wrong(format!("invalid `{}`", value.name), "expected `\"0%\"` to `\"100%\"`, or 0 to 1");
            None
        }
    }
}

/// A time within these milliseconds.
pub(crate) fn read_time(value: &Value<'_>, millis: std::ops::RangeInclusive<u64>) -> Option<SimDuration> {
    let time = value.parse_with(SimDuration::parse_unbounded)?;
    let least = SimDuration::from_millis(*millis.start());
    let most = SimDuration::from_millis(*millis.end()).min(SimDuration::MAX);

    if time < least || time > most {
        value.wrong(format!("`{}` is out of range", value.name), format!("choose {least} to {most}"));
        return None;
    }
    Some(time)
}

/// `"64KiB"`, or a number of bytes.
pub(crate) fn read_bytes(value: &Value<'_>, least: u64) -> Option<Bytes> {
    let bytes = match value.raw() {
        DeValue::Integer(_) => Bytes(value.integer(0..=1 << 50)?),
        _ => value.parse()?,
    };
    if bytes.0 < least {
        value.wrong(format!("`{}` is too small", value.name), format!("the minimum is {}", Bytes(least)));
        return None;
    }
    Some(bytes)
}
