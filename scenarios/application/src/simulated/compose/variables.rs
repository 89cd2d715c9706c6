//! The variables of a Compose file: `${NAME}` in its values, and files such as `.env`. No error quotes a value.

use broker_types::lean::{LeanMap, LeanSet};
use serde_json::Value;

const MAX_DEPTH: usize = 16;
/// Linux starts no program with a longer argument or variable.
const MAX_BYTES: usize = 128 << 10;

#[derive(Clone, Default)]
pub(super) struct Variables {
    pub(super) values: LeanMap<String, String>,
    /// The variables that were used without a value or a default.
    pub(super) unset: LeanSet<String>,
}

fn name_length(text: &str) -> usize {
    let length = text.find(|char: char| !char.is_ascii_alphanumeric() && char != '_').unwrap_or(text.len());
    if text.starts_with(|char: char| char.is_ascii_digit()) { 0 } else { length }
}

/// Splits a text at the brace that closes an expression.
fn split_at_brace(text: &str) -> Option<(&str, &str)> {
    let mut depth = 1;
    let end = text.bytes().position(|byte| {
        depth += i32::from(byte == b'{') - i32::from(byte == b'}');
        depth == 0
    })?;
    Some((&text[..end], &text[end + 1..]))
}

impl Variables {
    /// Replaces the variables in all texts of a document.
    pub(super) fn fill(&mut self, value: &mut Value) -> Result<(), String> {
        match value {
            Value::String(text) => self.expand(text, 0).map(|expanded| *text = expanded),
            Value::Array(items) => items.iter_mut().try_for_each(|item| self.fill(item)),
            Value::Object(table) => {
                table.iter_mut().try_for_each(|(key, item)| self.fill(item).map_err(|why| format!("{key:.60}: {why}")))
            }
            _ => Ok(()),
        }
    }

    fn expand(&mut self, mut text: &str, depth: usize) -> Result<String, String> {
        let mut expanded = String::new();
        while let Some((before, rest)) = text.split_once('$') {
            expanded += before;
            let (expression, rest) = match rest.strip_prefix('{') {
                Some(rest) => split_at_brace(rest).ok_or("a `${` has no `}`; write `$$` for a dollar sign")?,
                None if name_length(rest) > 0 => rest.split_at(name_length(rest)),
                None => {
                    expanded.push('$');
                    text = rest.strip_prefix('$').unwrap_or(rest);
                    continue;
                }
            };
            expanded += &self.evaluate(expression, depth)?;
            if expanded.len() > MAX_BYTES || depth > MAX_DEPTH {
                return Err(format!("a value expands to more than {} KiB or {MAX_DEPTH} levels", MAX_BYTES >> 10));
            }
            text = rest;
        }
        Ok(expanded + text)
    }

    /// The text between the braces.
    fn evaluate(&mut self, expression: &str, depth: usize) -> Result<String, String> {
        let (name, rest) = expression.split_at(name_length(expression));
        let value = self.values.get(name).filter(|value| !value.is_empty() || !rest.starts_with(':')).cloned();
        let operation = rest.strip_prefix(':').unwrap_or(rest).split_at_checked(1);
        match (operation, value) {
            _ if name.is_empty() || depth > MAX_DEPTH => Err("invalid `${...}`; write `$$` for a dollar sign".into()),
            (None, value) if rest.is_empty() => {
                self.unset.extend(value.is_none().then(|| name.to_owned()));
                Ok(value.unwrap_or_default())
            }
            (Some(("-" | "?", _)), Some(value)) => Ok(value),
            (Some(("-", other)), None) | (Some(("+", other)), Some(_)) => self.expand(other, depth + 1),
            (Some(("+", _)), None) => Ok(String::new()),
            (Some(("?", _)), None) => Err(format!("the variable {name} is required; set it, or add it to .env")),
            _ => Err(format!("invalid `${{{name}...}}`; write `$$` for a dollar sign")),
        }
    }

    /// Reads a file of `NAME=VALUE` lines. Its values can use these variables, and its own earlier ones.
    pub(super) fn read_file(&self, text: &str) -> Result<Vec<(String, String)>, String> {
        let text = text.replace("\r\n", "\n");
        let mut known = self.clone();
        let mut found = Vec::new();
        let mut rest = text.trim_start();
        while !rest.is_empty() {
            let number = text[..text.len() - rest.len()].matches('\n').count() + 1;
            let entry = known.read_entry(&mut rest).map_err(|why| format!("line {number}: {why}"))?;
            if let Some((name, value)) = &entry
                && !self.values.contains_key(name)
            {
                known.values.insert(name.clone(), value.clone());
            }
            found.extend(entry);
            rest = rest.split_once('\n').map_or("", |(_, next)| next.trim_start());
        }
        Ok(found)
    }

    /// Leaves `rest` in the last line of the entry.
    fn read_entry(&mut self, rest: &mut &str) -> Result<Option<(String, String)>, String> {
        if rest.starts_with('#') {
            return Ok(None);
        }
        let entry = rest.strip_prefix("export ").unwrap_or(rest);
        let (name, after) = entry.split_at(entry.find(['=', ':', '\n']).unwrap_or(entry.len()));
        let name = name.trim().to_owned();
        if name.is_empty() || !name.chars().all(|char| char.is_alphanumeric() || "_.-[]".contains(char)) {
            return Err("expected NAME=VALUE".to_owned());
        }
        let Some(value) = after.strip_prefix(['=', ':']).map(|value| value.trim_start_matches([' ', '\t'])) else {
            return Ok(self.values.get(&name).map(|value| (name, value.clone())));
        };

        let Some(quote) = value.chars().next().filter(|first| "'\"".contains(*first)) else {
            let line = value.lines().next().unwrap_or_default();
            return Ok(Some((name, self.expand(line.split(" #").next().unwrap_or(line).trim_end(), 0)?)));
        };
        let mut chars = value[1..].chars();
        let mut text = String::new();
        loop {
            match (chars.next().ok_or("a quote is not closed")?, chars.clone().next()) {
                (char, _) if char == quote => break,
                ('\\', Some(next)) if next == quote || quote == '"' && "\\nrt$".contains(next) => {
                    chars.next();
                    let escapes = [('n', "\n"), ('r', "\r"), ('t', "\t"), ('$', "$$")];
                    text += &escapes
                        .iter()
                        .find(|(known, _)| *known == next)
                        .map_or(next.into(), |escape| escape.1.to_owned());
                }
                (char, _) => text.push(char),
            }
        }
        *rest = chars.as_str();
        Ok(Some((name, if quote == '"' { self.expand(&text, 0)? } else { text })))
    }
}
