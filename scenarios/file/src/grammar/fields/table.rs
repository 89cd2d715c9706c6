//! Reads a TOML document by hand, so that one wrong value does not hide the next.
//!
//! A reader asks [`Fields`] for each key that it knows. All other keys are unknown, and reported. After an error, the reader
//! goes on with a default.

use crate::diagnostics::{Diagnostic, DiagnosticKind};
use crate::suggestions;
use std::cell::RefCell;
use std::ops::{Range, RangeInclusive};
use std::str::FromStr;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// The errors of one file so far.
#[derive(Default)]
pub(crate) struct Errors(RefCell<Vec<Diagnostic>>);

/// A limit, because a hostile file can have an error in every five bytes.
pub(crate) const MAX_ERRORS: usize = 1000;

/// The most topics, workloads, steps or nemeses.
const MAX_TABLES: usize = 50_000;

impl Errors {
    pub(crate) fn push(&self, error: Diagnostic) {
        if !self.is_full() {
            self.0.borrow_mut().push(error);
        }
    }

    /// Whether further errors are dropped.
    pub(crate) fn is_full(&self) -> bool {
        self.0.borrow().len() >= MAX_ERRORS
    }

    pub(crate) fn into_vec(self) -> Vec<Diagnostic> {
        self.0.into_inner()
    }
}

/// A table while it is read.
pub(crate) struct Fields<'a> {
    errors: &'a Errors,
    table: &'a DeTable<'a>,
    span: Range<usize>,
    /// The name of the table in messages: "`[cluster]`".
    what: String,
    asked: Vec<&'static str>,
}

impl<'a> Fields<'a> {
    pub(crate) fn of_document(document: &'a Spanned<DeTable<'a>>, errors: &'a Errors) -> Self {
        Fields { errors, table: document.get_ref(), span: 0..0, what: "a scenario".to_string(), asked: Vec::new() }
    }

    pub(crate) fn get(&mut self, key: &'static str) -> Option<Value<'a>> {
        self.asked.push(key);
        let (name, value) = self.table.get_key_value(key)?;
        Some(Value { errors: self.errors, name: key.to_string(), key_span: name.span(), value })
    }

    /// Returns the value of a required key, or reports that it is missing.
    pub(crate) fn need(&mut self, key: &'static str, help: &str) -> Option<Value<'a>> {
        let found = self.get(key);
        if found.is_none() {
            self.missing(&format!("`{key}` is missing in {}", self.what), help);
        }
        found
    }

    pub(crate) fn missing(&self, message: &str, help: &str) {
        self.errors.push(Diagnostic::new(DiagnosticKind::Missing, Some(self.span.clone()), message).help(help));
    }

    /// Returns the default if the key is missing or `read` fails.
    pub(crate) fn or<T>(&mut self, key: &'static str, default: T, read: impl FnOnce(&Value<'a>) -> Option<T>) -> T {
        self.get(key).and_then(|value| read(&value)).unwrap_or(default)
    }

    /// Does not count as asking for the key.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.table.contains_key(key)
    }

    pub(crate) fn span(&self) -> Range<usize> {
        self.span.clone()
    }

    pub(crate) fn errors(&self) -> &'a Errors {
        self.errors
    }

    /// Every key and value, in the order of the file.
    pub(crate) fn entries(&self) -> Vec<Value<'a>> {
        let mut entries: Vec<Value<'a>> = self
            .table
            .iter()
            .map(|(key, value)| Value {
                errors: self.errors,
                name: key.get_ref().to_string(),
                key_span: key.span(),
                value,
            })
            .collect();
        entries.sort_by_key(|entry| entry.key_span.start);
        entries
    }

    /// Like [`Fields::entries`], but `a.b = 1`, which TOML reads as a table in a table, is one entry named `a.b`.
    pub(crate) fn dotted_entries(&self) -> Vec<Value<'a>> {
        const LONGEST_KEY: usize = 250;
        let (mut open, mut found) = (self.entries(), Vec::new());
        while let Some(entry) = open.pop() {
            match entry.raw() {
                DeValue::Table(table) if !table.is_empty() && entry.name.len() < LONGEST_KEY => {
                    open.extend(table.iter().map(|(key, value)| Value {
                        errors: self.errors,
                        name: format!("{}.{}", entry.name, key.get_ref()),
                        key_span: key.span(),
                        value,
                    }));
                }
                _ => found.push(entry),
            }
        }
        found.sort_by_key(|entry| entry.key_span.start);
        found
    }

    /// Reports every key that the reader did not ask for.
    pub(crate) fn finish(self) {
        let known = &self.asked;
        for entry in self.entries() {
            if known.contains(&entry.name.as_str()) {
                continue;
            }
            if self.errors.is_full() {
                break;
            }
            let mut listed = std::collections::BTreeSet::new();
            let known = Vec::from_iter(known.iter().copied().filter(|key| listed.insert(*key)));
            entry.report_unknown_key(&self.what, &entry.name, &known);
        }
    }
}

/// A value while it is read.
#[derive(Clone)]
pub(crate) struct Value<'a> {
    errors: &'a Errors,
    /// Its key, or the key of the list that contains it.
    pub(crate) name: String,
    pub(crate) key_span: Range<usize>,
    value: &'a Spanned<DeValue<'a>>,
}

impl<'a> Value<'a> {
    pub(crate) fn span(&self) -> Range<usize> {
        self.value.span()
    }

    pub(crate) fn raw(&self) -> &'a DeValue<'a> {
        self.value.get_ref()
    }

    /// Reports that `table` has no key `name`, which is this value's key or the beginning of that key.
    pub(crate) fn report_unknown_key(&self, table: &str, name: &str, known: &[&'static str]) {
        let message = format!("unknown key `{}` in {table}", suggestions::shortened(name));
        let label = suggestions::closest(name, known.iter().copied())
            .map_or_else(String::new, |near| format!("did you mean `{near}`?"));
        let help = if known.is_empty() { "this table has no keys".to_string() } else { suggestions::expected(known) };
        self.report(
            Diagnostic::new(DiagnosticKind::Shape, Some(self.key_span.clone()), message).label(label).help(help),
        );
    }

    pub(crate) fn report(&self, error: Diagnostic) {
        self.errors.push(error);
    }

    /// Reports that the value itself is wrong.
    pub(crate) fn wrong(&self, message: impl Into<String>, help: impl Into<String>) {
        self.errors.push(Diagnostic::new(DiagnosticKind::Shape, Some(self.span()), message).help(help));
    }

    /// Reports that the value contradicts another part of the file.
    pub(crate) fn contradicts(&self, message: impl Into<String>, help: impl Into<String>) {
        self.errors.push(Diagnostic::new(DiagnosticKind::Reference, Some(self.span()), message).help(help));
    }

    fn expected<T>(&self, what: &str) -> Option<T> {
        let kind = match self.raw() {
            DeValue::String(_) => "a string",
            DeValue::Integer(_) => "a whole number",
            DeValue::Float(_) => "a fraction",
            DeValue::Boolean(_) => "a boolean",
            DeValue::Datetime(_) => "a date",
            DeValue::Array(_) => "a list",
            DeValue::Table(_) => "a table",
        };
        let error =
            Diagnostic::new(DiagnosticKind::Shape, Some(self.span()), format!("`{}` must be {what}", self.name));
        self.errors.push(error.label(format!("this is {kind}")));
        None
    }

    pub(crate) fn text(&self) -> Option<&'a str> {
        match self.raw() {
            DeValue::String(text) => Some(text),
            _ => self.expected("a string"),
        }
    }

    pub(crate) fn boolean(&self) -> Option<bool> {
        match self.raw() {
            DeValue::Boolean(value) => Some(*value),
            _ => self.expected("`true` or `false`"),
        }
    }

    /// A whole number within bounds.
    pub(crate) fn integer<T: TryFrom<i128>>(&self, allowed: RangeInclusive<i128>) -> Option<T> {
        let (least, most) = (*allowed.start(), *allowed.end());
        let DeValue::Integer(number) = self.raw() else {
            return self.expected(&format!("a whole number from {least} to {most}"));
        };
        match i128::from_str_radix(number.as_str(), number.radix()) {
            Ok(number) if allowed.contains(&number) => T::try_from(number).ok(),
            _ => {
                self.wrong(
                    format!("`{}` is out of range", self.name),
                    format!("expected a whole number from {least} to {most}"),
                );
                None
            }
        }
    }

    /// A value that is written as a string.
    pub(crate) fn parse<T: FromStr<Err = String>>(&self) -> Option<T> {
        self.parse_with(str::parse)
    }

    pub(crate) fn parse_with<T>(&self, parse: fn(&str) -> Result<T, String>) -> Option<T> {
        let DeValue::String(text) = self.raw() else {
            // The error for an empty string explains the format.
            let shape = parse("").err().unwrap_or_default();
            let message = format!("`{}` must be a string", self.name);
            self.errors.push(Diagnostic::new(DiagnosticKind::Shape, Some(self.span()), message).help(shape));
            return None;
        };
        match parse(text) {
            Ok(value) => Some(value),
            Err(why) => {
                self.explain(&why);
                None
            }
        }
    }

    /// Reports an error. The part of `why` after the first semicolon becomes help.
    pub(crate) fn explain(&self, why: &str) {
        let (message, help) = why.split_once("; ").unwrap_or((why, ""));
        self.wrong(format!("`{}`: {message}", self.name), help);
    }

    /// One of a few words.
    pub(crate) fn choice<T: Copy>(&self, choices: &[(&str, T)]) -> Option<T> {
        let text = self.text()?;
        if let Some((_, value)) = choices.iter().find(|(word, _)| *word == text) {
            return Some(*value);
        }
        let words = || choices.iter().map(|(word, _)| *word);
        let message = format!("invalid `{}`: `{}`", self.name, suggestions::shortened(text));
        let error = Diagnostic::new(DiagnosticKind::Shape, Some(self.span()), message);
        let label =
            suggestions::closest(text, words()).map_or_else(String::new, |near| format!("did you mean `{near}`?"));
        self.errors.push(error.label(label).help(suggestions::expected(words())));
        None
    }

    pub(crate) fn list(&self, of_what: &str) -> Option<Vec<Value<'a>>> {
        match self.raw() {
            DeValue::Array(items) => Some(
                items
                    .iter()
                    .map(|value| Value {
                        errors: self.errors,
                        name: self.name.clone(),
                        key_span: self.key_span.clone(),
                        value,
                    })
                    .collect(),
            ),
            _ => self.expected(&format!("a list of {of_what}")),
        }
    }

    /// The tables of a list such as `[[topic]]`.
    pub(crate) fn tables(&self) -> Vec<Value<'a>> {
        match self.raw() {
            DeValue::Array(_) => {
                let mut items = self.list("tables").unwrap_or_default();
                if items.len() > MAX_TABLES {
                    let (name, count) = (&self.name, items.len());
                    self.wrong(format!("too many `[[{name}]]`: {count}"), format!("the maximum is {MAX_TABLES}"));
                    items.truncate(MAX_TABLES);
                }
                items
            }
            DeValue::Table(_) => {
                let name = &self.name;
                self.errors.push(
                    Diagnostic::new(
                        DiagnosticKind::Shape,
                        Some(self.span()),
                        format!("`{name}` must be a list of tables"),
                    )
                    .help(format!("write `[[{name}]]` with two brackets, once for each table")),
                );
                Vec::new()
            }
            _ => self.expected(&format!("a list of tables: `[[{}]]`", self.name)).unwrap_or_default(),
        }
    }

    pub(crate) fn table(&self, what: String) -> Option<Fields<'a>> {
        match self.raw() {
            DeValue::Table(table) => {
                Some(Fields { errors: self.errors, table, span: self.span(), what, asked: Vec::new() })
            }
            _ => self.expected("a table"),
        }
    }
}
