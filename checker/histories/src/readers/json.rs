//! Jepsen's operations as JSON objects, in an array (elle-cli) or one after the other. Strings stand for keywords.

use super::edn::{Kind, Reader, Value};
use std::borrow::Cow;

/// Returns true if the first object of `text` has a process. The JSON lines of `checker` have sessions instead.
pub(super) fn has_process(text: &str) -> bool {
    Reader::new(text)
        .with_json(true)
        .next()
        .and_then(Result::ok)
        .is_some_and(|map| with_keywords(map).get("process").is_some())
}

/// Converts an object to the map that an EDN history has. Strings that are data stay strings.
pub(super) fn with_keywords(mut map: Value<'_>) -> Value<'_> {
    let Kind::Map(pairs) = &mut map.kind else { return map };
    for (key, value) in pairs {
        make_keyword(key);
        match key.keyword() {
            Some("type" | "f") => make_keyword(value),
            Some("process") if word(value) == Some("nemesis") => make_keyword(value),
            Some("value") => name_steps(value),
            _ => {}
        }
    }
    map
}

fn name_steps(value: &mut Value<'_>) {
    let Kind::Vector(steps) = &mut value.kind else { return };
    for step in steps {
        if let Kind::Vector(items) = &mut step.kind
            && let [name, _, _] = &mut items[..]
            && matches!(word(name), Some("append" | "r" | "w" | "send"))
        {
            make_keyword(name);
        }
    }
}

fn word<'a>(value: &Value<'a>) -> Option<&'a str> {
    match value.kind {
        Kind::Text(Cow::Borrowed(text)) => Some(text.strip_prefix(':').unwrap_or(text)),
        _ => None,
    }
}

fn make_keyword(value: &mut Value<'_>) {
    if let Some(word) = word(value) {
        value.kind = Kind::Keyword(word);
    }
}
