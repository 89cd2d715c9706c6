//! Reads forms from a text, one after the other.

use super::{DEPTH, Kind, Value};
use std::fmt;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Error {
    /// The line, from 1.
    pub line: u32,
    /// The column in characters, from 1.
    pub column: u32,
    pub what: String,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}: {}", self.line, self.column, self.what)
    }
}

impl std::error::Error for Error {}

/// A position in the text.
#[derive(Clone, Copy)]
pub(super) struct Position {
    /// The offset in bytes.
    pub(super) at: usize,
    pub(super) line: u32,
    /// The offset of the start of the line, in bytes.
    pub(super) line_start: usize,
}

/// A form that contains others.
#[derive(Clone, Copy)]
enum What<'a> {
    List,
    Vector,
    Set,
    /// Alternating keys and values.
    Map,
    /// Applies to the next form.
    Tag(&'a str),
    /// `#_`, which drops the next form.
    Discard,
}

impl What<'_> {
    fn closed_by(self) -> Option<u8> {
        match self {
            What::List => Some(b')'),
            What::Vector => Some(b']'),
            What::Set | What::Map => Some(b'}'),
            What::Tag(_) | What::Discard => None,
        }
    }

    fn name(self) -> String {
        match self {
            What::List => "the list".to_owned(),
            What::Vector => "the vector".to_owned(),
            What::Set => "the set".to_owned(),
            What::Map => "the map".to_owned(),
            What::Tag(tag) => format!("the tag #{tag}"),
            What::Discard => "the discard #_".to_owned(),
        }
    }
}

/// A form that has begun and not ended yet.
#[derive(Clone, Copy)]
struct Open<'a> {
    what: What<'a>,
    position: Position,
    /// The index in [`Reader::items`] of the first item.
    first: usize,
    /// The syntax is checked, but the collection is returned empty. Only the last item is kept, until the next one.
    is_skimmed: bool,
    /// The number of items is odd so far. In a map, the last key has no value yet.
    is_odd: bool,
}

/// The start of a form, from which it can be read again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Source {
    /// The offset in bytes.
    pub at: usize,
    /// From 1.
    pub line: u32,
}

/// Returns the forms of a text one after the other. After an error it returns nothing more.
pub struct Reader<'a> {
    pub(super) text: &'a str,
    pub(super) position: Position,
    /// The open forms, outermost first. Between two results, this is empty or the collection whose items are returned.
    open: Vec<Open<'a>>,
    /// The finished items of all open forms.
    items: Vec<Value<'a>>,
    mode: Mode,
    pub(super) is_json: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Forms,
    /// See [`Reader::of_operations`].
    Operations,
}

impl<'a> Reader<'a> {
    #[must_use]
    pub fn new(text: &'a str) -> Self {
        let position = Position { at: 0, line: 1, line_start: 0 };
        Reader { text, position, open: Vec::new(), items: Vec::new(), mode: Mode::Forms, is_json: false }
    }

    /// A reader for one line of a longer text. `line` is the number used in errors.
    pub fn at_line(text: &'a str, line: u32) -> Self {
        let mut reader = Reader::new(text);
        reader.position.line = line;
        reader
    }

    /// A reader that finds the operations of a long text. It returns the items of an outermost list or vector one by one. If a
    /// returned map has a collection under `:value`, that collection is empty. Errors are the same as with [`Reader::new`].
    pub fn of_operations(text: &'a str) -> Self {
        Reader { mode: Mode::Operations, ..Reader::new(text) }
    }

    /// Also reads JSON, which is EDN with `null`, the escape `\/`, and a colon after each key.
    pub(crate) fn with_json(self, is_json: bool) -> Self {
        Reader { is_json, ..self }
    }

    /// The text after the last form that was returned.
    pub(crate) fn rest(&self) -> &'a str {
        &self.text[self.position.at..]
    }

    /// Returns the next form and its start; `None` at the end of the text.
    ///
    /// # Errors
    /// Fails on a syntax error.
    pub fn next_form(&mut self) -> Result<Option<(Source, Value<'a>)>, Error> {
        self.form().map_err(|error| {
            self.position.at = self.text.len();
            self.open.clear();
            self.items.clear();
            *error
        })
    }

    /// Reads the form at `source` again.
    ///
    /// # Panics
    /// Panics if no form begins there.
    pub fn reread(&mut self, source: Source) -> Value<'a> {
        let Source { at, line } = source;
        self.position = Position { at, line, line_start: at };
        match self.form() {
            Ok(Some((_, value))) => value,
            other => panic!("line {line} was a form before, but now it is {other:?}"),
        }
    }

    pub(super) fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.position.at).copied()
    }

    /// The error is boxed because it is larger than a form, and many functions return both.
    pub(super) fn error(&self, position: Position, what: impl Into<String>) -> Box<Error> {
        let before = &self.text[position.line_start..position.at];
        Box::new(Error { line: position.line, column: before.chars().count() as u32 + 1, what: what.into() })
    }

    /// Describes the next character, for errors.
    fn found(&self) -> String {
        match self.text[self.position.at..].chars().next() {
            Some(c) => format!("`{}`", c.escape_debug()),
            None => "the end of the text".to_owned(),
        }
    }

    fn skip_space(&mut self) {
        let bytes = self.text.as_bytes();
        while let Some(byte) = self.peek() {
            match byte {
                b'\n' => {
                    self.position.at += 1;
                    self.position.line += 1;
                    self.position.line_start = self.position.at;
                }
                b';' => {
                    let rest = &bytes[self.position.at..];
                    self.position.at += rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len());
                }
                b':' if self.is_json
                    && self.open.last().is_some_and(|open| matches!(open.what, What::Map) && open.is_odd) =>
                {
                    self.position.at += 1;
                }
                byte if is_space(byte) => self.position.at += 1,
                _ => break,
            }
        }
    }

    fn form(&mut self) -> Result<Option<(Source, Value<'a>)>, Box<Error>> {
        loop {
            self.skip_space();
            let start = self.position;
            let Some(byte) = self.peek() else {
                return match self.open.pop() {
                    None => Ok(None),
                    Some(Open { what, position, .. }) => {
                        let name = what.name();
                        Err(self.error(position, format!("{name} that begins here has no end")))
                    }
                };
            };
            let opened = match byte {
                b'(' => Some(What::List),
                b'[' => Some(What::Vector),
                b'{' => Some(What::Map),
                b'#' => self.dispatch()?,
                _ => None,
            };
            if let Some(what) = opened {
                if self.position.at == start.at {
                    self.position.at += 1;
                }
                if self.open.len() == DEPTH {
                    return Err(self.error(start, format!("forms are nested more than {DEPTH} levels deep")));
                }
                let (first, is_skimmed) = (self.items.len(), self.skims());
                self.open.push(Open { what, position: start, first, is_skimmed, is_odd: false });
                if matches!(what, What::List | What::Vector) && !self.returns_items() {
                    self.integers(is_skimmed);
                }
                continue;
            }
            let (begins, kind) = match byte {
                b')' | b']' | b'}' => match self.close()? {
                    Some(closed) => closed,
                    None => continue,
                },
                b'"' => (start, Kind::Text(self.string()?)),
                b'\\' => (start, Kind::Char(self.char()?)),
                b'#' => (start, Kind::Number(self.word())),
                _ => match self.atom()? {
                    Kind::Symbol("null") if self.is_json => (start, Kind::Nil),
                    Kind::Symbol(word) if self.is_json => {
                        return Err(self.error(start, format!("`{word}` is not a JSON value")));
                    }
                    kind => (start, kind),
                },
            };
            if let Some(form) = self.finish(begins, kind) {
                return Ok(Some(form));
            }
        }
    }

    /// Returns true if the items of the open collection are returned one by one.
    fn returns_items(&self) -> bool {
        let [open] = self.open[..] else { return false };
        self.mode == Mode::Operations && matches!(open.what, What::List | What::Vector)
    }

    /// Returns true if a form that begins here is skimmed, see [`Open::is_skimmed`].
    fn skims(&self) -> bool {
        let Some((inner, outer)) = self.open.split_last().filter(|_| self.mode == Mode::Operations) else {
            return false;
        };
        if inner.is_skimmed {
            // Keys are kept, because errors contain them.
            return !matches!(inner.what, What::Map) || inner.is_odd;
        }
        let is_value = || self.items.last().and_then(Value::keyword) == Some("value");
        let is_returned = |(at, open): (usize, &Open<'a>)| match open.what {
            What::Tag(_) => true,
            What::List | What::Vector => at == 0,
            What::Set | What::Map | What::Discard => false,
        };
        matches!(inner.what, What::Map) && inner.is_odd && is_value() && outer.iter().enumerate().all(is_returned)
    }

    /// Reads the integers at the start of a list or a vector. In a long history, most items are read here.
    fn integers(&mut self, is_skimmed: bool) {
        let line = self.position.line;
        while let Some(value) = self.plain_integer() {
            if !is_skimmed {
                self.items.push(Value { line, kind: Kind::Integer(value) });
            }
            while self.peek() == Some(b' ') {
                self.position.at += 1;
            }
        }
    }

    /// Adds a finished form to the innermost open form. Returns it if no form is open.
    fn finish(&mut self, mut begins: Position, mut kind: Kind<'a>) -> Option<(Source, Value<'a>)> {
        while let depth @ 1.. = self.open.len() {
            if self.returns_items() {
                break;
            }
            let open = &mut self.open[depth - 1];
            match open.what {
                What::List | What::Vector | What::Set | What::Map => {
                    open.is_odd = !open.is_odd;
                    if open.is_skimmed {
                        self.items.truncate(open.first);
                    }
                    self.items.push(Value { line: begins.line, kind });
                    return None;
                }
                What::Tag(tag) => {
                    begins = open.position;
                    if !matches!(kind, Kind::Map(_)) || tag.starts_with(':') {
                        kind = Kind::Tagged(tag, Box::new(Value { line: begins.line, kind }));
                    }
                    self.open.pop();
                }
                What::Discard => {
                    self.open.pop();
                    return None;
                }
            }
        }
        let line = begins.line;
        Some((Source { at: begins.at, line }, Value { line, kind }))
    }

    /// Reads a `#` and returns the form that it begins. Returns `None` for numbers like `##Inf`, which are not consumed.
    fn dispatch(&mut self) -> Result<Option<What<'a>>, Box<Error>> {
        let start = self.position;
        let next = self.text.as_bytes().get(start.at + 1).copied();
        match next {
            Some(b'{') => {
                self.position.at += 2;
                Ok(Some(What::Set))
            }
            Some(b'_') => {
                self.position.at += 2;
                Ok(Some(What::Discard))
            }
            Some(b'#') => {
                let word = self.word();
                if !matches!(word, "##Inf" | "##-Inf" | "##NaN") {
                    return Err(self.error(start, format!("unknown number `{word}`; expected ##Inf, ##-Inf or ##NaN")));
                }
                self.position = start;
                Ok(None)
            }
            Some(byte) if byte.is_ascii_alphabetic() || byte == b':' || byte >= 0x80 => {
                self.position.at += 1;
                Ok(Some(What::Tag(self.word())))
            }
            _ => {
                self.position.at += 1;
                let found = self.found();
                Err(self.error(start, format!("expected a tag, `{{` or `_` after `#`, not {found}")))
            }
        }
    }

    /// Ends a collection, and returns it with its start. Returns `None` if its items were returned one by one.
    fn close(&mut self) -> Result<Option<(Position, Kind<'a>)>, Box<Error>> {
        let here = self.position;
        let found = self.peek().unwrap_or_default();
        let returns_items = self.returns_items();
        let Some(Open { what, position: opened, first, is_skimmed, is_odd }) = self.open.pop() else {
            return Err(self.error(here, format!("`{}` has no opening bracket", char::from(found))));
        };
        let since = || {
            let since = self.error(opened, "");
            format!("{} of line {}, column {}", what.name(), since.line, since.column)
        };
        match what.closed_by() {
            Some(wanted) if wanted == found => {}
            Some(wanted) => {
                let (wanted, found, since) = (char::from(wanted), char::from(found), since());
                return Err(self.error(here, format!("expected `{wanted}` to close {since}, not `{found}`")));
            }
            None => return Err(self.error(here, format!("{} is not followed by a form", since()))),
        }
        if matches!(what, What::Map) && is_odd {
            let key = self.items.last().map(Value::to_string).unwrap_or_default();
            return Err(self.error(here, format!("key {key} of {} has no value", since())));
        }
        self.position.at += 1;
        if returns_items {
            return Ok(None);
        }
        if is_skimmed {
            self.items.truncate(first);
        }
        // The collection gets its exact size, and `items` is reused for all forms.
        let mut items = self.items.drain(first..);
        let kind = match what {
            What::List => Kind::List(items.collect()),
            What::Vector => Kind::Vector(items.collect()),
            What::Set => Kind::Set(items.collect()),
            What::Map => {
                let mut pairs = Vec::with_capacity(items.len() / 2);
                while let (Some(key), Some(value)) = (items.next(), items.next()) {
                    pairs.push((key, value));
                }
                Kind::Map(pairs.into())
            }
            What::Tag(_) | What::Discard => Kind::Nil,
        };
        Ok(Some((opened, kind)))
    }
}

impl<'a> Iterator for Reader<'a> {
    type Item = Result<Value<'a>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_form().map(|form| form.map(|(_, value)| value)).transpose()
    }
}

fn is_space(byte: u8) -> bool {
    byte.is_ascii_whitespace() || byte == b',' || byte == 0x0b
}
