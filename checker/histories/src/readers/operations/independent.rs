//! Jepsen's independent keys: each value is `[key value]`, and each key is an object of its own.

use crate::readers::atoms::shortened;
use crate::readers::edn::{Kind, Value};
use crate::readers::{Operation, Operations, Outcome};

fn pair<'v, 'a>(value: &'v Value<'a>) -> Option<(&'v Value<'a>, &'v Value<'a>)> {
    match value.items()? {
        [key, value] => Some((key, value)),
        _ => None,
    }
}

fn is_read(operation: &Operation<'_>) -> bool {
    matches!(operation.name, "read" | "get")
}

/// Returns whether the invocations have independent keys; `None` if they also fit one object whose values are pairs.
pub(crate) fn detect(operations: &Operations<'_>) -> Option<bool> {
    // The model reports an operation that it does not have.
    if !operations.names().all(|name| matches!(name, "read" | "write" | "cas" | "get" | "put" | "append")) {
        return Some(false);
    }
    let mut has_pairs = false;
    for operation in operations.iter() {
        if operation.call.get("key").is_some() {
            return Some(false);
        }
        match pair(operation.asked()) {
            None if is_read(&operation) => {}
            None => return Some(false),
            Some((_, value)) if operation.name == "cas" && pair(value).is_none() => return Some(false),
            Some((key, value)) if is_read(&operation) && value.is_nil() && !key.is_nil() => return Some(true),
            Some(_) => has_pairs = true,
        }
    }
    (!has_pairs).then_some(false)
}

/// Fails unless the invocation and the result of an operation have the same key. A read may have it only in its result.
pub(super) fn validate(operation: &Operation<'_>) -> Result<(), String> {
    let (asked, answered) = (operation.asked(), operation.answered());
    let wrong = |line: u32, value: &Value<'_>| {
        Err(format!(
            "line {line}: expected [key value], not `{}`; if the values have no keys, pass --independent=false",
            shortened(value)
        ))
    };
    let (invoked, returned) = (operation.line(), operation.lines().1.unwrap_or_default());
    match (pair(asked), pair(answered)) {
        (None, _) if !(is_read(operation) && asked.is_nil()) => wrong(invoked, asked),
        _ if operation.outcome != Outcome::Ok => Ok(()),
        (_, None) if is_read(operation) || !answered.is_nil() => wrong(returned, answered),
        (Some((key, _)), Some((other, _))) if key != other => {
            Err(format!("line {returned}: key {other} was returned, but key {key} was invoked in line {invoked}"))
        }
        _ => Ok(()),
    }
}

/// Moves the key from the values of an operation to `:key`.
pub(super) fn split(mut operation: Operation<'_>) -> Operation<'_> {
    let key = pair(operation.asked()).or_else(|| pair(operation.answered())).map(|(key, _)| key.clone());
    let Some(key) = key else { return operation };
    for map in std::iter::once(&mut operation.call).chain(&mut operation.completion) {
        let Kind::Map(fields) = &mut map.kind else { continue };
        let mut split = vec![(Value { line: map.line, kind: Kind::Keyword("key") }, key.clone())];
        for (name, value) in std::mem::take(fields) {
            let inner = pair(&value).filter(|_| name.keyword() == Some("value")).map(|(_, inner)| inner.clone());
            split.push((name, inner.unwrap_or(value)));
        }
        *fields = split.into();
    }
    operation
}
