//! Parses words, strings and characters: the forms that contain no others.

use super::reader::{Error, Position, Reader};
use super::{Kind, NAMED_CHARS};
use std::borrow::Cow;
use std::str::FromStr;

/// For each byte, whether it ends a word.
const ENDS: [bool; 256] = {
    let mut ends = [false; 256];
    let ending = b" \t\n\x0b\x0c\r,()[]{}\";";
    let mut at = 0;
    while at < ending.len() {
        ends[ending[at] as usize] = true;
        at += 1;
    }
    ends
};

/// A number with this many digits always fits into 64 bits.
const SAFE_DIGITS: usize = 18;

impl<'a> Reader<'a> {
    /// Reads up to the next byte that ends a word. `#` and `'` do not end it.
    pub(super) fn word(&mut self) -> &'a str {
        let rest = &self.text[self.position.at..];
        let length = rest.bytes().position(|byte| ENDS[usize::from(byte)]).unwrap_or(rest.len());
        self.position.at += length;
        &rest[..length]
    }

    /// Reads an integer of plain digits. Returns `None` for any other word, and then consumes nothing. This is the fast path for
    /// nearly all numbers.
    pub(super) fn plain_integer(&mut self) -> Option<i64> {
        let rest = &self.text.as_bytes()[self.position.at..];
        let is_negative = rest.first() == Some(&b'-');
        let digits = &rest[usize::from(is_negative)..];
        let mut value = 0;
        let mut length = 0;
        while let Some(digit @ b'0'..=b'9') = digits.get(length) {
            if length == SAFE_DIGITS {
                return None;
            }
            value = value * 10 + i64::from(digit - b'0');
            length += 1;
        }
        let is_whole = length > 0 && digits.get(length).is_none_or(|byte| ENDS[usize::from(*byte)]);
        if !is_whole {
            return None;
        }
        self.position.at += usize::from(is_negative) + length;
        Some(if is_negative { -value } else { value })
    }

    pub(super) fn string(&mut self) -> Result<Cow<'a, str>, Box<Error>> {
        let start = self.position;
        self.position.at += 1;
        let mut from = self.position.at;
        let mut unescaped = String::new();
        loop {
            match self.peek() {
                None => return Err(self.error(start, "the string that begins here has no end")),
                Some(b'"') => {
                    let last = &self.text[from..self.position.at];
                    self.position.at += 1;
                    return Ok(if unescaped.is_empty() { Cow::Borrowed(last) } else { Cow::Owned(unescaped + last) });
                }
                Some(b'\\') => {
                    unescaped.push_str(&self.text[from..self.position.at]);
                    unescaped.push(self.escape()?);
                    from = self.position.at;
                }
                Some(byte) => {
                    self.position.at += 1;
                    if byte == b'\n' {
                        self.position.line += 1;
                        self.position.line_start = self.position.at;
                    }
                }
            }
        }
    }

    /// Reads an escape in a string.
    fn escape(&mut self) -> Result<char, Box<Error>> {
        let start = self.position;
        let escaped = self.text[start.at + 1..].chars().next();
        self.position.at += 1 + escaped.map_or(0, char::len_utf8);
        match escaped {
            Some('t') => Ok('\t'),
            Some('r') => Ok('\r'),
            Some('n') => Ok('\n'),
            Some('b') => Ok('\u{8}'),
            Some('f') => Ok('\u{c}'),
            Some(c @ ('"' | '\\' | '\'')) => Ok(c),
            Some('/') if self.is_json => Ok('/'),
            Some('u') => {
                let first = self.hex(start)?;
                let is_pair = (0xd800..0xdc00).contains(&first) && self.text[self.position.at..].starts_with("\\u");
                if !is_pair {
                    return char::from_u32(first).ok_or_else(|| self.error(start, "incomplete surrogate pair"));
                }
                self.position.at += 2;
                let second = self.hex(start)?;
                let is_low = (0xdc00..0xe000).contains(&second);
                let joined = is_low.then(|| 0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00));
                joined.and_then(char::from_u32).ok_or_else(|| self.error(start, "incomplete surrogate pair"))
            }
            Some('0'..='7') => {
                let rest = &self.text[start.at + 1..];
                let digits = rest.bytes().take(3).take_while(|byte| matches!(byte, b'0'..=b'7')).count();
                self.position.at = start.at + 1 + digits;
                let value = u32::from_str_radix(&rest[..digits], 8).unwrap_or(0);
                char::from_u32(value).ok_or_else(|| self.error(start, "this number is not a character"))
            }
            Some(c) => Err(self.error(start, format!("unknown escape `\\{}`", c.escape_debug()))),
            None => Err(self.error(start, "the text ends inside an escape")),
        }
    }

    /// Reads four hexadecimal digits.
    fn hex(&mut self, start: Position) -> Result<u32, Box<Error>> {
        let digits = self.text.get(self.position.at..self.position.at + 4);
        let digits = digits.filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let value = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok());
        self.position.at += 4;
        value.ok_or_else(|| self.error(start, "`\\u` must be followed by four hexadecimal digits"))
    }

    pub(super) fn char(&mut self) -> Result<char, Box<Error>> {
        let start = self.position;
        self.position.at += 1;
        let Some(first) = self.text[self.position.at..].chars().next() else {
            return Err(self.error(start, "the text ends inside a character"));
        };
        self.position.at += first.len_utf8();
        // The first character may be anything, even a bracket or a quote. The rest is a word.
        if first.is_whitespace() {
            return Err(self.error(start, "`\\` must be followed by a character"));
        }
        let word = self.word();
        if word.is_empty() {
            return Ok(first);
        }
        let whole = &self.text[start.at + 1..self.position.at];
        let named = NAMED_CHARS.iter().find(|(name, _)| *name == whole).map(|(_, c)| *c);
        let by_number = || match first {
            'u' if word.len() == 4 => u32::from_str_radix(word, 16).ok().and_then(char::from_u32),
            'o' if word.len() <= 3 => u32::from_str_radix(word, 8).ok().and_then(char::from_u32),
            _ => None,
        };
        named.or_else(by_number).ok_or_else(|| self.error(start, format!("unknown character `\\{whole}`")))
    }

    pub(super) fn atom(&mut self) -> Result<Kind<'a>, Box<Error>> {
        if let Some(value) = self.plain_integer() {
            return Ok(Kind::Integer(value));
        }
        let start = self.position;
        let word = self.word();
        let unsigned = word.strip_prefix(['+', '-']).unwrap_or(word);
        if unsigned.starts_with(|c: char| c.is_ascii_digit()) {
            return number(word).ok_or_else(|| self.error(start, format!("invalid number `{word}`")));
        }
        match word {
            "nil" => Ok(Kind::Nil),
            "true" => Ok(Kind::Bool(true)),
            "false" => Ok(Kind::Bool(false)),
            _ => match word.strip_prefix(':') {
                Some("") => Err(self.error(start, "`:` must be followed by a name")),
                Some(name) => Ok(Kind::Keyword(name)),
                None if word.chars().any(char::is_control) => {
                    Err(self.error(start, format!("expected a form, not `{}`", word.escape_debug())))
                }
                None => Ok(Kind::Symbol(word)),
            },
        }
    }
}

/// Parses a word that begins with a digit. Returns `None` if it is not a number.
fn number(word: &str) -> Option<Kind<'_>> {
    let integer = word.strip_suffix('N').unwrap_or(word);
    if let Ok(value) = i64::from_str(integer) {
        return Some(Kind::Integer(value));
    }
    let unsigned = word.strip_prefix(['+', '-']).unwrap_or(word);
    if let Some(digits) = unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X")) {
        let is_hex = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        let sign = if word.starts_with('-') { "-" } else { "" };
        let value = is_hex.then(|| i64::from_str_radix(&format!("{sign}{digits}"), 16));
        return value.map(|value| value.map_or(Kind::Number(word), Kind::Integer));
    }
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_long = is_digits(unsigned.strip_suffix('N').unwrap_or(unsigned));
    let is_ratio = || unsigned.split_once('/').is_some_and(|(over, under)| is_digits(over) && is_digits(under));
    let float = unsigned.strip_suffix('M').unwrap_or(unsigned);
    let is_float = || float.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-'));
    let is_number = is_long || is_ratio() || (is_float() && f64::from_str(float).is_ok());
    is_number.then_some(Kind::Number(word))
}
