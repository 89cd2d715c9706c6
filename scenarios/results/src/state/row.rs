//! One record, row, document, request or line, as named fields.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// The most words of a text that are compared one by one.
const MAX_WORDS: usize = 200;
/// The length of a UUID in a binary column.
const UUID_BYTES: usize = 16;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) enum Field {
    /// The indexes of the inputs whose identifiers the row contains.
    Inputs,
    /// The key of a record, a document or a request. Later rows with the same key replace earlier ones.
    Key,
    /// A column, or a path in JSON.
    Named(String),
    /// One word of a named text, so that a timestamp in a line does not make the whole line volatile.
    Word(String, usize),
}

impl Field {
    /// `None` for a field that only supports the comparison.
    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Field::Key => Some("key"),
            Field::Named(name) => Some(name),
            Field::Inputs | Field::Word(..) => None,
        }
    }

    /// The name of this field, or of the text of which it is a word.
    pub(crate) fn outer_name(&self) -> &str {
        if let Field::Word(name, _) = self { name } else { self.name().unwrap_or_default() }
    }

    /// Whether this is the named field, or a part of it.
    pub(crate) fn is_in(&self, outer: &str) -> bool {
        let name = if let Field::Word(name, _) = self { Some(name.as_str()) } else { self.name() };
        name.and_then(|name| name.strip_prefix(outer)).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Row {
    pub(crate) fields: BTreeMap<Field, Bytes>,
    /// Bytes that are searched for identifiers, but not compared.
    pub(crate) context: Bytes,
}

/// A value for a sentence.
pub(crate) fn shown(value: &[u8]) -> String {
    const LENGTH: usize = 80;
    // The filter for secrets would not recognize one that is cut off.
    let text = String::from_utf8_lossy(value);
    let text = scenarios_program::secrets::known().hide(&text).into_owned();
    let text = broker_types::OneLine(&text[..text.floor_char_boundary(4 * LENGTH)]).to_string();
    if text.chars().count() > LENGTH { format!("{text:.LENGTH$}…") } else { text }
}

pub(super) fn as_text(value: &[u8]) -> Option<&str> {
    str::from_utf8(value)
        .ok()
        .filter(|text| !text.contains(|letter: char| letter.is_control() && !letter.is_whitespace()))
}

/// Whether this is a JSON object in base64. A JSON Web Token has dots between its parts.
fn is_encoded_json(value: &[u8]) -> bool {
    value.starts_with(b"eyJ") && !value.contains(&b'.')
}

impl Row {
    /// Adds a value. JSON becomes one field for each of its leaves.
    pub fn add(&mut self, name: &str, value: &[u8]) {
        let Some(text) = as_text(value) else {
            return self.insert(name, value);
        };
        if text.trim_start().starts_with(['{', '['])
            && let Ok(json) = serde_json::from_str(text)
        {
            return self.add_json(name, &json);
        }
        self.insert(name, value);

        let is_separator = |letter: char| letter.is_whitespace() || ",;|&=<>\"'/()[]{}".contains(letter);
        let words = text.split(is_separator).flat_map(|word| {
            let has_clock =
                word.split(':').skip(1).any(|part| part.bytes().take_while(u8::is_ascii_digit).count() == 2);
            word.split(move |letter| letter == ':' && !has_clock)
        });
        let words = words.filter(|word| !word.is_empty() && word.len() < text.len());
        for (index, word) in words.take(MAX_WORDS).enumerate() {
            self.fields.insert(Field::Word(name.to_owned(), index), Bytes::copy_from_slice(word.as_bytes()));
        }
    }

    pub(super) fn add_json(&mut self, name: &str, json: &Value) {
        let below =
            |part: &dyn std::fmt::Display| if name.is_empty() { part.to_string() } else { format!("{name}.{part}") };
        match json {
            Value::Null => {}
            Value::String(text) => self.add(name, text.as_bytes()),
            Value::Array(items) if !items.is_empty() => {
                items.iter().enumerate().for_each(|(index, item)| self.add_json(&below(&index), item));
            }
            Value::Object(members) if !members.is_empty() => {
                members.iter().for_each(|(part, item)| self.add_json(&below(part), item));
            }
            Value::Number(_) => self.add(name, json.to_string().as_bytes()),
            Value::Bool(_) | Value::Array(_) | Value::Object(_) => self.insert(name, json.to_string().as_bytes()),
        }
    }

    /// A name can occur more than once, as that of a header does.
    fn insert(&mut self, name: &str, value: &[u8]) {
        let mut field = Field::Named(name.to_owned());
        if self.fields.contains_key(&field) {
            field = Field::Named(format!("{name}.{}", self.fields.len()));
        }
        self.fields.insert(field, Bytes::copy_from_slice(value));
    }

    pub fn set_key(&mut self, key: &[u8]) {
        self.fields.insert(Field::Key, Bytes::copy_from_slice(key));
    }

    /// One row for each item of a JSON array, for a JSON document, or else for each line. Each row starts as `self`.
    pub(super) fn for_each_item(&self, name: &str, content: &[u8]) -> Vec<Row> {
        let with = |add: &dyn Fn(&mut Row)| {
            let mut row = self.clone();
            add(&mut row);
            row
        };
        // A power loss can leave zeros in place of unsynced lines.
        let content = Vec::from_iter(content.split(|byte| *byte == 0).filter(|part| !part.is_empty()))
            .iter()
            .map(|part| as_text(part).filter(|text| text.ends_with('\n')))
            .collect::<Option<String>>()
            .map_or(content.to_vec(), String::into_bytes);
        match (as_text(&content), serde_json::from_slice(&content)) {
            (_, Ok(Value::Array(items))) => items.iter().map(|item| with(&|row| row.add_json(name, item))).collect(),
            (Some(text), Err(_)) => {
                let lines = text.lines().filter(|line| !line.trim().is_empty());
                lines.map(|line| with(&|row| row.add(name, line.as_bytes()))).collect()
            }
            (None, _) | (_, Ok(_)) => vec![with(&|row| row.add(name, content.trim_ascii()))],
        }
    }

    /// The values with their names, without the fields that only support the comparison.
    pub(crate) fn named(&self) -> impl Iterator<Item = (&str, &Bytes)> {
        self.fields.iter().filter_map(|(field, value)| Some((field.name()?, value)))
    }

    pub(crate) fn inputs(&self) -> impl Iterator<Item = usize> {
        let indexes = self.fields.get(&Field::Inputs).map_or(&[][..], |bytes| bytes.as_chunks().0);
        indexes.iter().map(|bytes| u32::from_le_bytes(*bytes) as usize)
    }

    pub(crate) fn set_inputs(&mut self, mut inputs: Vec<usize>) {
        inputs.sort_unstable();
        inputs.dedup();
        if !inputs.is_empty() {
            self.fields.insert(Field::Inputs, inputs.iter().flat_map(|input| (*input as u32).to_le_bytes()).collect());
        }
    }

    /// The fields in a binary format, which can hold several values that cannot be told apart.
    pub(crate) fn binary_fields(&self) -> impl Iterator<Item = &Field> {
        let is_binary = |(field, value): &(&Field, &Bytes)| {
            matches!(field, Field::Named(_))
                && !field.is_in("header")
                && value.len() != UUID_BYTES
                && (as_text(value).is_none() || is_encoded_json(value))
        };
        self.fields.iter().filter(is_binary).map(|(field, _)| field)
    }
}
