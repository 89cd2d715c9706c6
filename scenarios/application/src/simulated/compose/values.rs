//! The forms in which a Compose file writes texts, lists, commands, times and ports.

use serde_json::Value;
use std::time::Duration;

/// A number or a switch counts as its text.
pub(super) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

pub(super) fn is_true(value: &Value) -> bool {
    text(value).is_some_and(|text| ["true", "yes", "on"].contains(&text.to_ascii_lowercase().as_str()))
}

/// A single value counts as a list of one.
pub(super) fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        single => std::slice::from_ref(single),
    }
}

pub(super) fn texts(value: &Value) -> Vec<String> {
    items(value).iter().filter_map(text).collect()
}

/// The entries of a table, or of a list of `NAME=VALUE`.
pub(super) fn pairs(value: &Value) -> Vec<(String, Option<String>)> {
    let of_item = |item: String| match item.split_once('=') {
        Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
        None => (item, None),
    };
    match value {
        Value::Object(table) => table.iter().map(|(name, value)| (name.clone(), text(value))).collect(),
        list => texts(list).into_iter().map(of_item).collect(),
    }
}

/// A list of arguments, or a line that is split as a shell would split it. No shell runs it.
pub(super) fn words(service: &Value, key: &str) -> Result<Option<Vec<String>>, String> {
    match &service[key] {
        Value::Null => Ok(None),
        Value::String(line) => shlex::split(line).map(Some).ok_or_else(|| format!("`{key}` has an unclosed quote")),
        Value::Array(items) if items.iter().all(|item| text(item).is_some()) => Ok(Some(texts(&service[key]))),
        _ => Err(format!("`{key}` must be a text or a list of texts")),
    }
}

/// Reads a time such as `1m30s`. A missing one is zero.
pub(super) fn duration(table: &Value, key: &str) -> Result<Duration, String> {
    match text(&table[key]).unwrap_or_default().as_str() {
        "" => Ok(Duration::ZERO),
        given => humantime::parse_duration(given).map_err(|_| format!("`{key}` must be a time such as 10s or 1m30s")),
    }
}

/// The TCP ports of `ports`: the one on the host, or 0 if the engine chooses it, and the one in the container.
pub(super) fn ports(service: &Value) -> Result<Vec<(u16, u16)>, String> {
    let range = |text: &str| {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        Some(first.parse::<u16>().ok()?..=last.parse().ok()?)
    };
    let mut all = Vec::new();
    for entry in items(&service["ports"]) {
        let field = |key: &str| text(&entry[key]).unwrap_or_default();
        let short = text(entry).unwrap_or(format!("{}:{}/{}", field("published"), field("target"), field("protocol")));
        let (numbers, protocol) = short.split_once('/').unwrap_or((&short, ""));
        let mut parts = numbers.rsplit(':').map(str::trim);
        let own = parts.next().and_then(range).ok_or("an entry of `ports` is invalid; expected HOST:CONTAINER")?;
        let published = parts.next().and_then(range).into_iter().flatten().chain(std::iter::repeat(0));
        if protocol != "udp" {
            all.extend(published.zip(own).take(1024));
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn durations_have_the_units_and_fractions_of_compose() {
        let read = |given: Value| duration(&json!({ "interval": given }), "interval").map(|time| time.as_micros());
        let cases = [
            (json!("1h1m30s"), 3_690_000_000),
            (json!("0.5m"), 30_000_000),
            (json!("1.5s"), 1_500_000),
            (json!("20ms5us"), 20_005),
            (json!(0), 0),
            (Value::Null, 0),
        ];
        for (given, micros) in cases {
            assert_eq!(read(given.clone()), Ok(micros), "{given}");
        }
        for given in [json!(10), json!("-1s"), json!("soon"), json!("99999999999999999999h")] {
            assert_eq!(read(given), Err("`interval` must be a time such as 10s or 1m30s".to_owned()));
        }
    }
}
