//! Asks Compose for the variables of a project, so that the filter for secrets knows each of them wherever it is used.

use super::program::Program;
use crate::error::SystemError;
use broker_types::lean::LeanMap;
use regex_lite::Regex;
use scenarios_program::secrets::{self, learn};
use serde_json::{Map, Value, json};
use std::path::Path;

/// Surrounds the number of a variable in the text that stands in for its value.
const MARK: &str = "7trial7";

/// Learns the secrets in the `.env` of a folder. Many programs load that file themselves.
#[allow(clippy::disallowed_methods, reason = "the command line reads a user's file before any simulation starts")]
pub fn learn_env_file(folder: &Path) {
    let path = folder.join(".env");
    // A virtualenv is often called `.env`, and some password managers put a pipe there.
    if path.is_file()
        && let Ok(file) = std::fs::File::open(path)
        && let Ok(text) = user_text::read_from(file, scenarios_file::MAX_FILE_BYTES as u64)
    {
        dotenvy::from_read_iter(text.as_bytes()).flatten().for_each(|(name, value)| learn(&name, &value));
        secrets::learn_settings("the file .env", &text);
    }
}

/// The variables of this process.
pub(super) fn of_process() -> LeanMap<String, String> {
    std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok())).collect()
}

/// The variables of this process, and those that the project's `.env` adds.
pub(super) fn of_project(compose: &Program) -> Result<LeanMap<String, String>, SystemError> {
    let mut all = of_process();
    let listing = compose.config(&["--environment"], "")?.text;
    let is_name = |name: &&str| {
        name.starts_with(|first: char| !first.is_ascii_digit())
            && name.chars().all(|char| char.is_ascii_alphanumeric() || char == '_')
    };
    let names = listing.lines().filter_map(|line| Some(line.split_once('=')?.0)).filter(is_name);
    let uses = names.filter(|name| !all.contains_key(*name)).map(|name| (name.into(), format!("${{{name}-}}").into()));
    let uses: Map<String, Value> = uses.collect();
    if uses.is_empty() {
        return Ok(all);
    }

    // The listing does not show where a value of several lines ends, but a document that uses the variables does.
    let question = json!({ "name": "variables", "services": {}, "x-values": uses });
    let (answer, _) = compose.with_files(vec!["-".into()]).json(&[], &question.to_string())?;
    for (name, value) in answer["x-values"].as_object().into_iter().flatten() {
        let value = value.as_str().unwrap_or_default().replace("$$", "$");
        learn(name, &value);
        all.insert(name.clone(), value);
    }
    Ok(all)
}

/// Learns the secret variables whose values come from a default, or from the `.env` of an included project. Compose
/// lists only their names, so the values are read from the places at which marks appear in a second resolution.
pub(super) fn learn_unlisted(
    compose: &Program,
    listed: &LeanMap<String, String>,
    resolve: &dyn Fn(&Program) -> Result<Value, SystemError>,
    resolved: &Value,
) -> Result<(), SystemError> {
    let (used, _) = compose.json(&["--variables"], "")?;
    let is_unlisted = |name: &&String| listed.get(*name).is_none_or(String::is_empty) && secrets::is_secret(name, MARK);
    let names: Vec<&String> = used.as_object().into_iter().flat_map(Map::keys).filter(is_unlisted).collect();
    if names.is_empty() {
        return Ok(());
    }

    let marks = names.iter().enumerate().map(|(number, name)| ((*name).clone(), format!("{MARK}{number}{MARK}")));
    // Compose refuses a mark in place of a number or a switch, but then the variables of services are still learned.
    if let Ok(marked) = resolve(&compose.with_variables(marks.collect())) {
        compare(&marked, resolved, &mut |number, value| learn(names[number], value));
    }
    Ok(())
}

/// A text, or a list of texts as one line, because a value with spaces can fill several words of a command.
fn line(value: &Value) -> Option<String> {
    let words = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    Some(words.iter().map(Value::as_str).collect::<Option<Vec<_>>>()?.join(" ").replace("$$", "$"))
}

/// Reports the number of each mark with the text that the real document has in its place.
fn compare(marked: &Value, real: &Value, found: &mut dyn FnMut(usize, &str)) {
    match (marked, line(marked).zip(line(real))) {
        (_, Some((marked, real))) if marked.contains(MARK) => {
            let parts: Vec<&str> = marked.split(MARK).collect();
            let literals: Vec<String> = parts.iter().step_by(2).map(|part| regex_lite::escape(part)).collect();
            let pattern = Regex::new(&format!("(?s)^{}$", literals.join("(.*?)")));
            let Some(values) = pattern.ok().and_then(|pattern| pattern.captures(&real)) else { return };
            for (number, value) in parts.iter().skip(1).step_by(2).zip(values.iter().skip(1).flatten()) {
                number.parse().into_iter().for_each(|number| found(number, value.as_str()));
            }
        }
        (Value::Array(items), None) => {
            items.iter().enumerate().for_each(|(index, item)| compare(item, &real[index], found));
        }
        (Value::Object(table), _) => table.iter().for_each(|(key, item)| compare(item, &real[key], found)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_found_where_its_mark_stands() {
        let [first, second] = [0, 1].map(|number| format!("{MARK}{number}{MARK}"));
        let marked =
            json!({ "command": ["run", format!("-a={first}"), "x"], "list": [{ "url": format!("({second})") }] });
        let real = json!({ "command": ["run", "-a=made", "up", "x"], "list": [{ "url": "(a$$b)" }] });
        let mut found = Vec::new();
        compare(&marked, &real, &mut |number, value| found.push(format!("{number}:{value}")));
        assert_eq!(found, ["0:made up", "1:a$b"]);
    }
}
