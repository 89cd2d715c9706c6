//! Parses EDN, the data notation of Clojure, which Jepsen writes.
//!
//! A [`Reader`] returns one form after the other. Line breaks do not matter. It does not recurse, and [`DEPTH`] limits the
//! nesting, so no input can exhaust the stack. Strings without escapes, keywords and symbols are borrowed from the text. The
//! parser also accepts what Clojure prints beyond the specification: hexadecimal integers, octal escapes, `##Inf`, and records
//! (`#jepsen.history.Op{...}`), which become maps.

use std::borrow::Cow;
use std::fmt;

mod reader;
mod words;

pub use reader::Source;
pub use reader::{Error, Reader};

/// The maximum nesting of collections, tags and discards in one form.
pub const DEPTH: usize = 128;

/// One form. Comparisons ignore the line.
#[derive(Clone, Debug)]
pub struct Value<'a> {
    /// The first line of the form, from 1.
    pub line: u32,
    pub kind: Kind<'a>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Kind<'a> {
    Nil,
    Bool(bool),
    /// An integer that fits into 64 bits, with or without `N`.
    Integer(i64),
    /// The text of any other number: a float, a ratio, or a longer integer.
    Number(&'a str),
    /// A string with resolved escapes.
    Text(Cow<'a, str>),
    /// `\a`, `\newline`, `\u00e9`.
    Char(char),
    /// `:append`, without the colon.
    Keyword(&'a str),
    /// Any other word.
    Symbol(&'a str),
    /// `(...)`.
    List(Box<[Value<'a>]>),
    /// `[...]`.
    Vector(Box<[Value<'a>]>),
    /// `#{...}`, in the order of the text.
    Set(Box<[Value<'a>]>),
    /// `{...}`, in the order of the text.
    Map(Box<[(Value<'a>, Value<'a>)]>),
    /// `#tag form`. If the form is a map, the tag is dropped.
    Tagged(&'a str, Box<Value<'a>>),
}

impl PartialEq for Value<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.kind == other.kind
    }
}

impl Eq for Value<'_> {}

impl PartialOrd for Value<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Value<'_> {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.kind.cmp(&other.kind)
    }
}

impl std::hash::Hash for Value<'_> {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.kind.hash(state);
    }
}

impl<'a> Value<'a> {
    /// Returns the value of the keyword `key` in a map; `None` if it is missing or this is not a map.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&Value<'a>> {
        let Kind::Map(pairs) = &self.kind else { return None };
        pairs.iter().find(|(k, _)| k.keyword() == Some(key)).map(|(_, value)| value)
    }

    #[must_use]
    pub fn keyword(&self) -> Option<&'a str> {
        match self.kind {
            Kind::Keyword(name) => Some(name),
            _ => None,
        }
    }

    #[must_use]
    pub fn integer(&self) -> Option<i64> {
        match self.kind {
            Kind::Integer(value) => Some(value),
            _ => None,
        }
    }

    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match &self.kind {
            Kind::Text(text) => Some(text),
            _ => None,
        }
    }

    /// The items of a list or a vector.
    #[must_use]
    pub fn items(&self) -> Option<&[Value<'a>]> {
        match &self.kind {
            Kind::List(items) | Kind::Vector(items) => Some(items),
            _ => None,
        }
    }

    #[must_use]
    pub fn is_nil(&self) -> bool {
        self.kind == Kind::Nil
    }
}

/// Writes EDN.
impl fmt::Display for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fn all(f: &mut fmt::Formatter<'_>, open: &str, items: &[Value<'_>], close: &str) -> fmt::Result {
            f.write_str(open)?;
            for (at, item) in items.iter().enumerate() {
                f.write_str(if at == 0 { "" } else { " " })?;
                item.fmt(f)?;
            }
            f.write_str(close)
        }
        // The recursion is limited by DEPTH.
        match &self.kind {
            Kind::Nil => f.write_str("nil"),
            Kind::Bool(value) => write!(f, "{value}"),
            Kind::Integer(value) => write!(f, "{value}"),
            Kind::Number(text) | Kind::Symbol(text) => f.write_str(text),
            Kind::Text(text) => {
                f.write_str("\"")?;
                for c in text.chars() {
                    match c {
                        '"' | '\\' => write!(f, "\\{c}")?,
                        '\n' => f.write_str("\\n")?,
                        '\r' => f.write_str("\\r")?,
                        '\t' => f.write_str("\\t")?,
                        c if c.is_control() => write!(f, "\\u{:04x}", u32::from(c))?,
                        c => write!(f, "{c}")?,
                    }
                }
                f.write_str("\"")
            }
            Kind::Char(c) => match NAMED_CHARS.iter().find(|(_, named)| named == c) {
                Some((name, _)) => write!(f, "\\{name}"),
                None if c.is_control() || c.is_whitespace() => write!(f, "\\u{:04x}", u32::from(*c)),
                None => write!(f, "\\{c}"),
            },
            Kind::Keyword(name) => write!(f, ":{name}"),
            Kind::List(items) => all(f, "(", items, ")"),
            Kind::Vector(items) => all(f, "[", items, "]"),
            Kind::Set(items) => all(f, "#{", items, "}"),
            Kind::Map(pairs) => {
                f.write_str("{")?;
                for (at, (key, value)) in pairs.iter().enumerate() {
                    write!(f, "{}{key} {value}", if at == 0 { "" } else { ", " })?;
                }
                f.write_str("}")
            }
            Kind::Tagged(tag, value) => write!(f, "#{tag} {value}"),
        }
    }
}

const NAMED_CHARS: [(&str, char); 6] =
    [("newline", '\n'), ("space", ' '), ("tab", '\t'), ("return", '\r'), ("backspace", '\u{8}'), ("formfeed", '\u{c}')];
